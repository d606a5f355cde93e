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
        sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256},
    },
    message::frontend,
};
use rand::seq::SliceRandom;
use std::{io, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};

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
        let (stream, is_encrypted) = self.open(attempts.contains(&true), may_be_plain).await?;
        match self.log_in(stream).await {
            Err(error) if is_encrypted && may_be_plain && error.message.contains("pg_hba.conf") => {
                self.log_in(self.open(false, true).await?.0)
                    .await
                    .map_err(|_| error)
            }
            outcome => outcome,
        }
    }

    async fn open(&self, wants_tls: bool, may_be_plain: bool) -> Result<(Stream, bool), Error> {
        let open = async {
            let mut socket = dial(self.host).await?;
            if wants_tls {
                let mut request = BytesMut::new();
                frontend::ssl_request(&mut request);
                socket.write_all(&request).await?;
                if socket.read_u8().await? == b'S' {
                    return Ok((self.tls.connect(&self.host.0, socket).await?, true));
                }
                if !may_be_plain {
                    return Err(io::Error::other(
                        "the server has no TLS, which `sslmode` or `sslrootcert` requires",
                    ));
                }
            }

            let plain: Stream = Box::new(socket);
            Ok((plain, false))
        };
        open.await
            .map_err(|error| Error::unreachable(self.address, error))
    }

    async fn log_in(&self, stream: Stream) -> Result<Session, Error> {
        let address = self.address;
        let failed =
            |error: io::Error| Error::refused(format!("cannot log in to {address}: {error}"));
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
                (b'Z', _) if authentication.scram.is_none() => return Ok(session),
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

struct Authentication<'a> {
    user: &'a str,
    password: Option<&'a str>,
    /// An exchange that has begun, until the server has proved itself.
    scram: Option<ScramSha256>,
}

impl Authentication<'_> {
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

        match (request.try_get_i32()?, &mut self.scram) {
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
            (SASL, None)
                if request
                    .split(|byte| *byte == 0)
                    .any(|name| name == SCRAM_SHA_256.as_bytes()) =>
            {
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
