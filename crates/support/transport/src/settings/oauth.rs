//! The settings with which a client fetches its tokens. They are read only beside a token endpoint.
use super::{
    ENDPOINT_URL,
    security::{file, text},
    table::{INT, Setting, Value, secret, setting},
};
use crate::{
    oauth::{Authentication, CLIENT_ID, CLIENT_SECRET, Settings},
    sasl::Jaas,
};
use std::{ops::RangeInclusive, time::Duration};

const CA_LOCATION: &str = "https.ca.location";

pub(super) const OAUTH_SETTINGS: &[Setting<Settings>] = &[
    setting(ENDPOINT_URL, &[], |s, v| v.text(&mut s.url)),
    setting(CLIENT_ID, &["sasl.oauthbearer.client.id"], |s, v| {
        v.optional_text(&mut s.client_id)
    }),
    secret(
        CLIENT_SECRET,
        &["sasl.oauthbearer.client.secret"],
        |s, v| v.optional_text(&mut s.client_secret),
    ),
    setting("sasl.oauthbearer.scope", &[], |s, v| {
        v.optional_text(&mut s.scope)
    }),
    setting("sasl.oauthbearer.grant.type", &[], |_, v| {
        v.choice(&mut (), &[("client_credentials", ())])
    }),
    setting("sasl.oauthbearer.header.urlencode", &[], |s, v| {
        v.choice(
            &mut s.authentication,
            &[
                ("true", Authentication::EncodedBasic),
                ("false", Authentication::Basic),
            ],
        )
    }),
    setting(CA_LOCATION, &[], |s, v| file(&mut s.roots, v)),
    secret("https.ca.pem", &[], |s, v| text(&mut s.roots, v)),
    setting("sasl.login.connect.timeout.ms", &[], |s, v| {
        timeout(&mut s.connect_timeout, v)
    }),
    setting("sasl.login.read.timeout.ms", &[], |s, v| {
        timeout(&mut s.timeout, v)
    }),
    setting("sasl.login.retry.backoff.ms", &[], |s, v| {
        v.millis(&mut s.retry.initial, INT)
    }),
    setting("sasl.login.retry.backoff.max.ms", &[], |s, v| {
        v.millis(&mut s.retry.max, INT)
    }),
    setting("sasl.login.refresh.window.factor", &[], |s, v| {
        fraction(&mut s.refresh.window_factor, v, 0.5..=1.0)
    }),
    setting("sasl.login.refresh.window.jitter", &[], |s, v| {
        fraction(&mut s.refresh.window_jitter, v, 0.0..=0.25)
    }),
    setting("sasl.login.refresh.min.period.seconds", &[], |s, v| {
        v.number(&mut s.refresh.min_period_seconds, 0..=900)
    }),
    setting("sasl.login.refresh.buffer.seconds", &[], |s, v| {
        v.number(&mut s.refresh.buffer_seconds, 0..=3600)
    }),
];

/// As in Java, 0 means no timeout.
fn timeout(field: &mut Duration, value: Value<'_>) -> Result<(), String> {
    value.millis(field, INT)?;
    if field.is_zero() {
        *field = crate::FOREVER;
    }
    Ok(())
}

fn fraction(field: &mut f64, value: Value<'_>, range: RangeInclusive<f64>) -> Result<(), String> {
    let number = value
        .as_str()
        .parse()
        .ok()
        .filter(|number| range.contains(number));
    *field = number.ok_or_else(|| format!("a number from {} to {}", range.start(), range.end()))?;
    Ok(())
}

/// Returns the URLs and paths that a setting makes a client open to get a token. The key can have
/// any prefix. The login to Amazon MSK, which uses the machine's role, counts as `aws-msk-iam`.
///
/// A server that takes client settings from its callers must refuse those that its operator has not
/// allowed. Otherwise a caller could have any file sent to a broker as a token, or the server's
/// secret to any URL.
pub fn oauth_locations(key: &str, value: &str) -> Vec<String> {
    let mut locations = Vec::new();
    if key.ends_with(ENDPOINT_URL) || key.ends_with(CA_LOCATION) {
        locations.push(value.trim().to_owned());
    } else if key.ends_with("sasl.jaas.config")
        && let Ok(jaas) = Jaas::parse(value.trim())
        && jaas.module == "OAuthBearerLoginModule"
    {
        let stores = jaas
            .options
            .iter()
            .filter(|(name, _)| name.starts_with("ssl.") && name.ends_with(".location"));
        locations.extend(stores.map(|(_, path)| path.trim().to_owned()));
    }
    if super::selects_msk_login(key, value) {
        locations.push("aws-msk-iam".to_owned());
    }
    locations.retain(|location| !location.is_empty());
    locations
}
