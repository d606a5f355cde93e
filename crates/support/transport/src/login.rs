//! Authenticates with a broker, with the requests SaslHandshake and SaslAuthenticate around the
//! mechanisms of [`crate::sasl`].
//!
//! Before the authentication, a connection accepts only short responses. Connecting and
//! authenticating have one time limit. If the broker limits how long an authentication lasts, the
//! connection authenticates again before that (KIP-368). If that fails, the connection is closed.
mod gssapi;

use crate::{
    Error,
    chain::Chain,
    connection::{Connection, RequestClass, WeakConnection},
    sasl::{self, Sasl},
};
use protocol::{
    ApiKey, ErrorCode, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
};
use std::{sync::Arc, time::Duration};

/// Authenticates, and again before each session ends, until the last handle of the connection is
/// dropped.
pub(crate) async fn authenticate_connection(
    connection: &Connection,
    sasl: &Sasl,
) -> Result<(), Error> {
    if let Some(lifetime) = authenticate(connection, sasl).await? {
        let renewal = tokio::spawn(renew(connection.downgrade(), sasl.clone(), lifetime));
        connection.owns_renewal(renewal.abort_handle());
    }
    Ok(())
}

async fn renew(connection: WeakConnection, sasl: Sasl, mut lifetime: Duration) {
    loop {
        tokio::time::sleep(renew_after(lifetime, rand::random())).await;
        let Some(connection) = connection.upgrade() else {
            return;
        };

        match reauthenticate(&connection, &sasl).await {
            Ok(next) => {
                tracing::debug!(address = %connection.address(), "reauthenticated");
                connection.release();
                match next {
                    Some(next) => lifetime = next,
                    None => return,
                }
            }
            Err(error) => {
                tracing::info!(address = %connection.address(), error = %Chain(&error), "cannot reauthenticate");
                let address = connection.address().clone();
                let source = Arc::new(std::io::Error::other(error));
                return connection.close(&Error::ConnectionLost { address, source });
            }
        }
    }
}

/// Holds other requests back, but not while a token is fetched.
async fn reauthenticate(connection: &Connection, sasl: &Sasl) -> Result<Option<Duration>, Error> {
    sasl.prefetch_token(connection.address()).await?;
    // If the broker refuses this password, the next connection tries the file's other one.
    let current = sasl
        .password_file()
        .map(|file| sasl.with_password(&file.attempts()[0]));

    connection.hold().await;
    authenticate(connection, current.as_ref().unwrap_or(sasl)).await
}

/// Returns when to authenticate again: shortly before the end, but not for all connections at the
/// same time. `random_fraction` is a random number in `0.0..1.0`.
fn renew_after(lifetime: Duration, random_fraction: f64) -> Duration {
    const EARLIEST: f64 = 0.85;
    const SPREAD: f64 = 0.10;
    lifetime.mul_f64(EARLIEST + SPREAD * random_fraction.clamp(0.0, 1.0))
}

/// Authenticates once. Returns how long the authentication lasts, if the broker limits it.
async fn authenticate(connection: &Connection, sasl: &Sasl) -> Result<Option<Duration>, Error> {
    let address = connection.address();
    agree(connection, sasl).await?;
    if let Some(kerberos) = sasl.kerberos() {
        return gssapi::authenticate(connection, sasl, kerberos.clone()).await;
    }

    let (mut message, mut client) = sasl.start(address).await?;
    loop {
        let response = exchange(connection, sasl, message).await?;

        // The server decides how many iterations SCRAM takes, so this can be slow.
        let responded = tokio::task::spawn_blocking(move || {
            let result = client.respond(&response.auth_bytes);
            (client, result, response.session_lifetime_ms)
        });
        let gone = |_| Error::Disconnected {
            address: address.clone(),
        };
        let (next, result, lifetime_ms) = responded.await.map_err(gone)?;

        match result.map_err(|source| sasl.failed(address, source))? {
            Some(result) => (message, client) = (result, next),
            None => return Ok(lifetime(lifetime_ms)),
        }
    }
}

/// Sends one message of the mechanism.
async fn exchange(
    connection: &Connection,
    sasl: &Sasl,
    message: Vec<u8>,
) -> Result<SaslAuthenticateResponse, Error> {
    let version = connection.version_of::<SaslAuthenticateRequest>(i16::MAX)?;
    let request = SaslAuthenticateRequest {
        auth_bytes: message.into(),
    };
    let response = connection
        .request_as(&request, version, RequestClass::Session)
        .await?;
    check(connection.address(), sasl, &response)?;
    Ok(response)
}

fn lifetime(session_lifetime_ms: i64) -> Option<Duration> {
    (session_lifetime_ms > 0).then(|| Duration::from_millis(session_lifetime_ms.unsigned_abs()))
}

/// Agrees on the mechanism, in the first version of SaslHandshake that puts the exchange into
/// Kafka's own requests.
async fn agree(connection: &Connection, sasl: &Sasl) -> Result<(), Error> {
    let address = connection.address().clone();
    let mechanism = sasl.mechanism();
    if !connection.has(ApiKey::SaslHandshake) {
        return Err(sasl::Error::NotSasl { address }.into());
    }

    let request = SaslHandshakeRequest {
        mechanism: sasl.mechanism_name().into(),
    };
    let version = connection.version_of::<SaslHandshakeRequest>(1)?;
    let response = connection
        .request_as(&request, version, RequestClass::Session)
        .await?;

    match ErrorCode(response.error_code) {
        ErrorCode::NONE => Ok(()),
        code @ ErrorCode::UNSUPPORTED_SASL_MECHANISM => {
            let offered: Vec<_> = response
                .mechanisms
                .iter()
                .take(20)
                .map(|name| excerpt(name))
                .collect();
            if sasl.kerberos().is_some() {
                let reason = format!("set `sasl.mechanism` to one of {}", offered.join(", "));
                return Err(gssapi::refusal(&address, code, &reason));
            }
            Err(sasl::Error::UnsupportedMechanism {
                address,
                mechanism,
                offered,
            }
            .into())
        }
        ErrorCode::ILLEGAL_SASL_STATE => Err(sasl::Error::NotSasl { address }.into()),
        code => Err(Error::refused(
            format!("{address}: SaslHandshake"),
            code.0,
            None,
        )),
    }
}

fn check(
    address: &Arc<str>,
    sasl: &Sasl,
    response: &SaslAuthenticateResponse,
) -> Result<(), Error> {
    match ErrorCode(response.error_code) {
        ErrorCode::NONE => Ok(()),
        code @ ErrorCode::SASL_AUTHENTICATION_FAILED => {
            let message = response
                .error_message
                .as_deref()
                .filter(|text| !text.is_empty());
            let message =
                excerpt(message.unwrap_or(ErrorCode::SASL_AUTHENTICATION_FAILED.message()));
            if sasl.kerberos().is_some() {
                return Err(gssapi::refusal(address, code, &message));
            }
            let mechanism = sasl.mechanism();
            Err(sasl::Error::Refused {
                address: address.clone(),
                mechanism,
                message,
            }
            .into())
        }
        code => {
            let message = response.error_message.as_deref();
            Err(Error::refused(
                format!("{address}: SaslAuthenticate"),
                code.0,
                message,
            ))
        }
    }
}

/// Shortens a text of an unknown server, so that it fits on a line.
pub(crate) fn excerpt(text: &str) -> String {
    text.chars()
        .map(|c| if c.is_control() { ' ' } else { c })
        .take(500)
        .collect()
}

#[cfg(test)]
mod tests;
