//! Connects to PostgreSQL as pgjdbc does: the choice among hosts, TLS, and authentication by
//! password.

use super::{
    super::{
        Error, ErrorClass, dial,
        tls::{Stream, Tls, Verification},
    },
    session::{self, Event, Session},
};
use crate::database::address::{Address, SYSTEM_ISSUERS};
use bytes::{Buf, BytesMut};
use postgres_protocol::{
    authentication::{
        md5_hash,
        sasl::{ChannelBinding, SCRAM_SHA_256, SCRAM_SHA_256_PLUS, ScramSha256},
    },
    message::frontend,
};
use rand::seq::SliceRandom;
use ring::digest::{SHA256, SHA384, SHA512, digest};
use std::{io, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};
use transport::tls::CertificateFields;

/// Connects to the first host that has the role which `targetServerType` asks for.
pub(super) async fn connect(address: &Address, is_replication: bool) -> Result<Session, Error> {
    let (attempts, tls) = encryption(address)?;
    let (wants_primary, is_required) = target(address)?;
    let seconds = |name| {
        address
            .parameter(name)?
            .parse()
            .ok()
            .filter(|seconds| *seconds > 0)
    };

    let limit = Duration::from_secs(
        seconds("connectTimeout")
            .or(seconds("loginTimeout"))
            .unwrap_or(10),
    );
    let mut hosts = address.hosts.clone();
    if address.flag("loadBalanceHosts") == Some(true) {
        hosts.shuffle(&mut rand::rng());
    }

    let place = address.to_string();
    let mut outcome = Err(Error::unreachable(&place, "the URL names no server"));
    for host in &hosts {
        let attempt = async {
            let mut session = Login {
                address,
                host,
                tls: &tls,
                is_replication,
            }
            .try_each(attempts)
            .await?;
            let fits =
                wants_primary.is_none() || wants_primary == Some(is_primary(&mut session).await?);
            Ok((session, fits))
        };

        let late = |_| {
            Err(Error::unreachable(
                &place,
                format!("no response in {limit:?}"),
            ))
        };

        match timeout(limit, attempt).await.unwrap_or_else(late) {
            Ok((session, true)) => return Ok(session),
            _ if outcome.is_ok() => {}
            Ok((session, false)) if !is_required => outcome = Ok(session),
            Ok(_) => {
                outcome = Err(Error::unreachable(
                    &place,
                    "no server has the role in `targetServerType`",
                ));
            }
            Err(error) => outcome = Err(error),
        }
    }
    outcome
}

/// Reads `targetServerType`: whether the server must be a primary, and whether no other will do.
fn target(address: &Address) -> Result<(Option<bool>, bool), Error> {
    Ok(
        match address.parameter("targetServerType").unwrap_or("any") {
            "any" => (None, true),
            "primary" | "master" => (Some(true), true),
            "secondary" | "slave" => (Some(false), true),
            "preferPrimary" => (Some(true), false),
            "preferSecondary" | "preferSlave" => (Some(false), false),
            other => {
                let known = "any, primary, secondary, preferPrimary or preferSecondary";
                return Err(Error::permanent(format!(
                    "targetServerType=`{other}` is not one of {known}"
                )));
            }
        },
    )
}

async fn is_primary(session: &mut Session) -> Result<bool, Error> {
    // A connection for replication takes only simple queries.
    frontend::query("SHOW transaction_read_only", &mut session.requests)
        .expect("it has no zero byte");
    session.send().await?;
    let mut is_primary = false;
    loop {
        match session.event().await? {
            Event::Row(row) => {
                is_primary = row.values().iter().flatten().any(|value| value == "off");
            }
            Event::Ready => return Ok(is_primary),
            _ => {}
        }
    }
}

/// Reads `sslmode`, `ssl`, `sslrootcert`, `sslcert` and `sslkey`. Returns for each attempt whether
/// it uses TLS.
fn encryption(address: &Address) -> Result<(&'static [bool], Tls), Error> {
    let issuer = address.parameter("sslrootcert").filter(|it| !it.is_empty());
    let trusts_system = issuer == Some(SYSTEM_ISSUERS);
    let (attempts, verification): (&[bool], _) = match address
        .parameter("sslmode")
        .map(str::to_ascii_lowercase)
        .as_deref()
    {
        None if address.flag("ssl") == Some(true) => (&[true], Verification::Host),
        // Anybody gets a certificate from a public issuer, so only its host name proves something.
        None | Some("prefer" | "allow" | "require" | "verify-ca") if trusts_system => {
            (&[true], Verification::Host)
        }
        // Whoever names an issuer wants it checked, and a fallback to plain text would undo that.
        None | Some("prefer" | "allow" | "require") if issuer.is_some() => {
            (&[true], Verification::Issuer)
        }
        // `allow` differs only in the order, and some servers take either.
        None | Some("prefer" | "allow") => (&[true, false], Verification::None),
        Some("disable") => (&[false], Verification::None),
        Some("require") => (&[true], Verification::None),
        Some("verify-ca") => (&[true], Verification::Issuer),
        Some("verify-full") => (&[true], Verification::Host),
        Some(other) => {
            let known = "disable, allow, prefer, require, verify-ca or verify-full";
            return Err(Error::refused(format!(
                "sslmode=`{other}` is not one of {known}"
            )));
        }
    };

    let identity = address
        .parameter("sslcert")
        .zip(address.parameter("sslkey"));
    let file = issuer.filter(|_| !trusts_system);
    Ok((attempts, Tls::new(verification, file, identity)?))
}

/// Returns whether the login must prove that both ends have the same TLS connection.
fn requires_binding(address: &Address) -> Result<bool, Error> {
    let written = address
        .parameter("channelBinding")
        .or(address.parameter("channel_binding"));
    match written.map(str::to_ascii_lowercase).as_deref() {
        None | Some("disable" | "prefer") => Ok(false),
        Some("require") => Ok(true),
        Some(other) => Err(Error::refused(format!(
            "channelBinding=`{other}` is not one of disable, prefer or require"
        ))),
    }
}

/// Returns `tls-server-end-point` (RFC 5929): a certificate's hash by the function of its signature.
fn end_point(certificate: &[u8]) -> Vec<u8> {
    const RSA: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01";
    const ECDSA: &[u8] = b"\x06\x08\x2a\x86\x48\xce\x3d\x04\x03";

    let named = CertificateFields::parse(certificate).map(|it| it.signature_algorithm);
    let variant = |family: &[u8]| named?.strip_prefix(family)?.first().copied();
    let function = match (variant(RSA), variant(ECDSA)) {
        (Some(12), _) | (_, Some(3)) => &SHA384,
        (Some(13), _) | (_, Some(4)) => &SHA512,
        _ => &SHA256,
    };
    digest(function, certificate).as_ref().to_vec()
}

/// A connection, and the server's certificate if it has TLS.
type Channel = (Stream, Option<Vec<u8>>);

struct Login<'a> {
    address: &'a Address,
    host: &'a (String, u16),
    tls: &'a Tls,
    is_replication: bool,
}

impl Login<'_> {
    /// `pg_hba.conf` can refuse a connection with TLS that it allows without.
    async fn try_each(&self, attempts: &[bool]) -> Result<Session, Error> {
        let may_be_plain = attempts.contains(&false);
        let channel = self.open(attempts.contains(&true), may_be_plain).await?;
        let is_encrypted = channel.1.is_some();
        match self.log_in(channel).await {
            Err(error) if is_encrypted && may_be_plain && error.message.contains("pg_hba.conf") => {
                self.log_in(self.open(false, true).await?)
                    .await
                    .map_err(|_| error)
            }
            outcome => outcome,
        }
    }

    async fn open(&self, wants_tls: bool, may_be_plain: bool) -> Result<Channel, Error> {
        let open = async {
            let mut socket = dial(self.host).await?;
            if wants_tls {
                let mut request = BytesMut::new();
                frontend::ssl_request(&mut request);
                socket.write_all(&request).await?;
                if socket.read_u8().await? == b'S' {
                    let (stream, certificate) = self.tls.connect(&self.host.0, socket).await?;
                    return Ok((stream, Some(certificate)));
                }
                if !may_be_plain {
                    return Err(io::Error::other(
                        "the server has no TLS, which `sslmode` or `sslrootcert` requires",
                    ));
                }
            }

            let plain: Stream = Box::new(socket);
            Ok((plain, None))
        };
        open.await
            .map_err(|error| Error::unreachable(self.address, error))
    }

    async fn log_in(&self, (stream, certificate): Channel) -> Result<Session, Error> {
        let address = self.address;
        let failed =
            |error: io::Error| Error::refused(format!("cannot log in to {address}: {error}"));
        let binding = match (requires_binding(address)?, certificate) {
            (false, _) => None,
            (true, Some(certificate)) => Some(end_point(&certificate)),
            (true, None) => return Err(failed(io::Error::other("channel binding needs TLS"))),
        };

        let user = address.user.clone().or_else(|| std::env::var("USER").ok());
        let user = user.ok_or_else(|| failed(io::Error::other("no user is set")))?;
        let mut options = address.parameter("options").unwrap_or_default().to_owned();

        if let Some(schema) = address.parameter("currentSchema") {
            options += &format!(
                " -c search_path={}",
                schema.replace('\\', "\\\\").replace(' ', "\\ ")
            );
        }

        let parameters = [
            ("user", user.as_str()),
            ("database", &address.database),
            ("client_encoding", "UTF8"),
            (
                "application_name",
                address.parameter("ApplicationName").unwrap_or("mainstem"),
            ),
            ("options", options.trim()),
            (
                "replication",
                if self.is_replication { "database" } else { "" },
            ),
        ];

        let mut session = Session::new(stream, address.to_string());
        // A pooler refuses even empty options.
        let parameters = parameters
            .into_iter()
            .filter(|(_, value)| !value.is_empty());
        frontend::startup_message(parameters, &mut session.requests).map_err(failed)?;

        let mut authentication = Authentication {
            user: &user,
            password: address.password.as_deref(),
            binding,
            scram: None,
        };
        loop {
            session.send().await?;
            match session.message().await? {
                (b'R', body) => authentication
                    .respond(&body, &mut session.requests)
                    .map_err(failed)?,
                (b'E', body) => {
                    let error = session::error(&body);
                    // A pooler has no state of its own for a wrong password.
                    let is_login = error.message.contains("authentication failed");
                    return Err(if is_login {
                        Error {
                            class: ErrorClass::Authentication,
                            ..error
                        }
                    } else {
                        error
                    });
                }
                (b'K', mut body) => session.process_id = body.try_get_i32().ok(),
                (b'Z', _) if authentication.is_complete() => return Ok(session),
                (b'Z', _) => {
                    return Err(failed(io::Error::other(
                        "the server has not proved that it knows the password",
                    )));
                }
                _ => {}
            }
        }
    }
}

fn offers(mechanisms: &[u8], wanted: &str) -> bool {
    mechanisms
        .split(|byte| *byte == 0)
        .any(|name| name == wanted.as_bytes())
}

struct Authentication<'a> {
    user: &'a str,
    password: Option<&'a str>,
    /// The hash of the server's certificate, until an exchange that must be bound to it begins.
    binding: Option<Vec<u8>>,
    /// An exchange that has begun, until the server has proved itself.
    scram: Option<ScramSha256>,
}

impl Authentication<'_> {
    fn is_complete(&self) -> bool {
        self.binding.is_none() && self.scram.is_none()
    }

    /// Responds to a request for authentication.
    fn respond(&mut self, mut request: &[u8], response: &mut BytesMut) -> io::Result<()> {
        const OK: i32 = 0;
        const CLEARTEXT: i32 = 3;
        const MD5: i32 = 5;
        const SASL: i32 = 10;
        const SASL_CONTINUE: i32 = 11;
        const SASL_FINAL: i32 = 12;
        let missing = || io::Error::other("the server asks for a password, and none is set");
        let password = self.password.map(str::as_bytes).ok_or_else(missing);

        let method = request.try_get_i32()?;
        if let Some(hash) = self.binding.take() {
            if method != SASL || !offers(request, SCRAM_SHA_256_PLUS) {
                return Err(io::Error::other(
                    "channel binding is required, and the server does not offer it",
                ));
            }
            let binding = ChannelBinding::tls_server_end_point(hash);
            let scram = self.scram.insert(ScramSha256::new(password?, binding));
            return frontend::sasl_initial_response(SCRAM_SHA_256_PLUS, scram.message(), response);
        }

        match (method, &mut self.scram) {
            (OK, _) => Ok(()),
            (CLEARTEXT, None) => frontend::password_message(password?, response),
            (MD5, None) => {
                let hash = md5_hash(
                    self.user.as_bytes(),
                    password?,
                    request.try_get_u32()?.to_be_bytes(),
                );
                frontend::password_message(hash.as_bytes(), response)
            }
            (SASL, None) if offers(request, SCRAM_SHA_256) => {
                let scram = self
                    .scram
                    .insert(ScramSha256::new(password?, ChannelBinding::unsupported()));
                frontend::sasl_initial_response(SCRAM_SHA_256, scram.message(), response)
            }
            (SASL_CONTINUE, Some(scram)) => {
                scram.update(request)?;
                frontend::sasl_response(scram.message(), response)
            }
            (SASL_FINAL, Some(scram)) => scram.finish(request).map(|()| self.scram = None),
            _ => Err(io::Error::other(
                "the server asks for a method other than scram-sha-256, md5, password or cert",
            )),
        }
    }
}
