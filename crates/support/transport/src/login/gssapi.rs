//! Sends the messages of SASL/GSSAPI.
use super::{exchange, lifetime};
use crate::{Address, Connection, Error, Sasl, sasl::Kerberos};
use host::gssapi;
use protocol::ErrorCode;
use std::{io, sync::Arc, time::Duration};

/// Returns how long the authentication lasts, if the broker limits it.
pub(super) async fn authenticate(
    connection: &Connection,
    sasl: &Sasl,
    kerberos: Kerberos,
) -> Result<Option<Duration>, Error> {
    let address = connection.address();
    let failed = |error| failure(address, &error);
    let host = address
        .parse::<Address>()
        .map(|it| it.host)
        .unwrap_or_default();

    // Only the first step asks the KDC.
    let turn = kerberos.turn.clone().lock_owned().await;
    let started = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        let mut initiator = kerberos.begin(&host)?;
        initiator.respond(&[]).map(|first| (initiator, first))
    });
    let gone = |_| Error::Disconnected {
        address: address.clone(),
    };
    let (mut initiator, mut message) = started.await.map_err(gone)?.map_err(failed)?;

    loop {
        let response = exchange(connection, sasl, message.bytes).await?;
        if message.is_last {
            return Ok(lifetime(response.session_lifetime_ms));
        }
        message = initiator.respond(&response.auth_bytes).map_err(failed)?;
    }
}

/// The errors of [`crate::sasl`] cannot name GSSAPI, so its refusals are told by their code.
pub(super) fn refusal(address: &str, code: ErrorCode, reason: &str) -> Error {
    let subject = format!("cannot authenticate to {address} with GSSAPI");
    Error::refused(subject, code.0, Some(reason))
}

/// Reports an outage of the KDC like one of the broker, so that callers wait for its end.
fn failure(address: &Arc<str>, error: &gssapi::Error) -> Error {
    if error.is_outage() {
        return Error::Connect {
            address: address.clone(),
            source: Arc::new(io::Error::other(error.clone())),
        };
    }

    let reason = format!(
        "{error}; check the keytab or run `kinit`, and use the host name of the broker's principal"
    );
    refusal(address, ErrorCode::SASL_AUTHENTICATION_FAILED, &reason)
}
