//! Authentications, certificates and keys of the listeners with TLS or SASL.
use crate::context::security::{AuthenticationCounters, Security};
use std::sync::atomic::{AtomicU64, Ordering};
use telemetry::{Encoder, Kind};

type Counter = fn(&AuthenticationCounters) -> &AtomicU64;

const COUNTERS: [(&str, &str, Counter); 5] = [
    (
        "successful_authentication_total",
        "Connections that have authenticated.",
        |all| &all.successes,
    ),
    (
        "failed_authentication_total",
        "Connections whose TLS handshake or SASL authentication failed.",
        |all| &all.failures,
    ),
    (
        "successful_reauthentication_total",
        "SASL sessions that were renewed.",
        |all| &all.reauthentications,
    ),
    (
        "failed_reauthentication_total",
        "Renewals of SASL sessions that failed.",
        |all| &all.failed_reauthentications,
    ),
    (
        "expired_connections_killed_count",
        "Connections that were used after the end of their SASL session.",
        |all| &all.expired_sessions,
    ),
];

pub(super) fn write(security: &Security, encoder: &mut Encoder) {
    let listeners = security.listeners();
    if listeners.is_empty() {
        return;
    }

    for (short, help, counter) in COUNTERS {
        let mut family = encoder.family(
            &format!("kafka_server_socket_server_metrics_{short}"),
            Kind::Counter,
            help,
        );
        for listener in listeners.iter().filter(|listener| listener.is_served) {
            family.sample(
                &[("listener", &listener.name)],
                counter(&listener.counters).load(Ordering::Relaxed),
            );
        }
    }

    let help = "When this node's certificate for a listener expires, in seconds since 1970.";
    let mut family = encoder.family(
        "mainstem_tls_certificate_expiry_timestamp_seconds",
        Kind::Gauge,
        help,
    );

    for listener in listeners {
        if let Some(expiry) = listener
            .tls()
            .and_then(|tls| Some(tls.certificate.as_ref()?.not_after))
        {
            family.sample(&[("listener", &listener.name)], expiry);
        }
    }

    let help = "1 while changed certificates or SASL settings of a listener cannot be used, and the old \
         ones stay.";
    let mut family = encoder.family("mainstem_listener_reload_failed", Kind::Gauge, help);
    for listener in listeners {
        family.sample(&[("listener", &listener.name)], listener.is_outdated());
    }

    let help = "0 if no LDAP server of a listener has responded to its last request.";
    let mut family = encoder.family("mainstem_ldap_available", Kind::Gauge, help);
    for listener in listeners {
        if let Some(is_available) = listener
            .mechanisms()
            .and_then(|it| it.is_directory_available())
        {
            family.sample(&[("listener", &listener.name)], is_available);
        }
    }

    let help = "Keys of the identity provider that a listener validates OAUTHBEARER tokens with.";
    let mut family = encoder.family("mainstem_oauthbearer_keys", Kind::Gauge, help);
    for listener in listeners {
        if let Some(keys) = listener
            .mechanisms()
            .and_then(|mechanisms| mechanisms.token_keys())
        {
            family.sample(&[("listener", &listener.name)], keys);
        }
    }
}
