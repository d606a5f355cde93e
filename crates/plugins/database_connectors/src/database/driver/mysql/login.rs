//! Connects to MySQL or MariaDB, and prepares the session as their JDBC drivers do.

use super::{
    super::{
        Error, KEEPALIVE,
        tls::{Tls, Verification},
    },
    explain,
    tunnel::Tunnel,
};
use crate::database::address::Address;
use futures_util::FutureExt;
use mysql_async::{Conn, OptsBuilder};
use serde_json::Value as Json;
use std::{panic::AssertUnwindSafe, time::Duration};

/// What the connector relies on, whatever the server's defaults are:
///
/// - Each query sees the rows that were committed before it, and a commit ends a transaction.
/// - A value that a column cannot hold is an error, also in a later row of a statement on a table
///   without transactions.
/// - No result is cut off, and a long one may wait for its reader.
const SESSION: &str = "SET autocommit = 1, completion_type = 'NO_CHAIN', sql_mode = CONCAT_WS(',', \
     'STRICT_ALL_TABLES', NULLIF(@@sql_mode, '')), sql_select_limit = 18446744073709551615, \
     net_write_timeout = CAST(GREATEST(@@net_write_timeout, 600) AS UNSIGNED)";

/// `sslMode`, in the words of MySQL's own programs, from the weakest to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum SslMode {
    Disabled,
    Preferred,
    Required,
    VerifyCa,
    VerifyIdentity,
}

/// Connects to the first host that lets the user in. `max_packet` replaces the server's
/// `max_allowed_packet` as the limit of the client.
pub(super) async fn connect(address: &Address, max_packet: Option<usize>) -> Result<Conn, Error> {
    let mode = ssl_mode(address)?;
    let verification = match mode {
        SslMode::VerifyIdentity if address.flag("disableSslHostnameVerification") != Some(true) => {
            Verification::Host
        }
        SslMode::VerifyIdentity | SslMode::VerifyCa => Verification::Issuer,
        _ => Verification::None,
    };

    let tls = Tls::new(verification, issuer(address), None)?;

    let millis = address
        .parameter("connectTimeout")
        .and_then(|text| text.parse().ok());
    let limit = Duration::from_millis(millis.filter(|millis| *millis > 0).unwrap_or(10_000));
    let mut last = Error::unreachable(address, "the URL names no server");
    for host in &address.hosts {
        match tokio::time::timeout(limit, connect_to(address, host, mode, &tls, max_packet)).await {
            Ok(Ok(server)) => return Ok(server),
            Ok(Err(error)) => last = error,
            Err(_) => last = Error::unreachable(address, format!("no response in {limit:?}")),
        }
    }
    Err(last)
}

async fn connect_to(
    address: &Address,
    host: &(String, u16),
    mode: SslMode,
    tls: &Tls,
    max_packet: Option<usize>,
) -> Result<Conn, Error> {
    let unreachable = |error| Error::unreachable(address, error);
    let tunnel = if mode == SslMode::Disabled {
        None
    } else {
        Tunnel::open(host).await.map_err(unreachable)?
    };
    let options = OptsBuilder::default()
        .ip_or_hostname(&host.0)
        .tcp_port(host.1)
        .tcp_keepalive(Some(KEEPALIVE))
        .socket(tunnel.as_ref().map(Tunnel::socket))
        .user(address.user.as_ref())
        .pass(address.password.as_ref())
        .db_name(Some(&address.database).filter(|name| !name.is_empty()))
        .max_allowed_packet(max_packet)
        .prefer_socket(false)
        .client_found_rows(true)
        .setup(setup(address));

    let log_in = async {
        // The driver panics at a plug-in that it was built without.
        let unknown = |_| {
            let known = "mysql_native_password, caching_sha2_password or ed25519";
            Error::refused(format!(
                "the user's authentication plug-in is not supported; use {known}"
            ))
        };
        let connected = AssertUnwindSafe(Conn::new(options))
            .catch_unwind()
            .await
            .map_err(unknown)?;
        connected.map_err(|error| explain(&error, &address.to_string()))
    };

    match tunnel {
        Some(tunnel) => {
            let carry = async { tunnel.run(&host.0, tls).await.map_err(unreachable) };
            Ok(tokio::try_join!(carry, log_in)?.1)
        }
        None if mode <= SslMode::Preferred => log_in.await,
        None => Err(Error::unreachable(
            address,
            "the server has no TLS, which the URL requires",
        )),
    }
}

/// Returns the statements that prepare a session. Its time zone stays that of the server unless the
/// URL says otherwise.
fn setup(address: &Address) -> Vec<String> {
    let given = |name: &str| {
        address
            .parameter(name)
            .filter(|text| !text.trim().is_empty())
    };

    // A server can ignore the character set of the handshake.
    let mut statements = vec!["SET NAMES utf8mb4".to_owned()];
    statements.extend(
        given("timezone")
            .filter(|zone| zone.eq_ignore_ascii_case("UTC"))
            .map(|_| "SET time_zone = '+00:00'".to_owned()),
    );
    statements.extend(given("sessionVariables").map(|variables| format!("SET {variables}")));
    statements.extend(
        given("initSql")
            .into_iter()
            .chain([SESSION])
            .map(str::to_owned),
    );
    statements
}

/// Returns the file with the certificates to trust.
fn issuer(address: &Address) -> Option<&str> {
    let file = address
        .parameter("serverSslCert")
        .or(address.parameter("sslCa"));
    file.filter(|it| !it.is_empty())
}

/// A named issuer is checked, unless the URL turns TLS or that check off.
fn ssl_mode(address: &Address) -> Result<SslMode, Error> {
    let mode = written_mode(address)?;
    let is_off = mode == SslMode::Disabled
        || address.flag("trustServerCertificate") == Some(true)
        || address.flag("verifyServerCertificate") == Some(false);

    if issuer(address).is_some() && !is_off {
        return Ok(mode.max(SslMode::VerifyCa));
    }
    Ok(mode)
}

fn written_mode(address: &Address) -> Result<SslMode, Error> {
    let mode = match address
        .parameter("sslMode")
        .or(address.parameter("ssl-mode"))
    {
        Some(mode) => named_mode(mode)?,
        None if address.flag("useSSL") == Some(false) => SslMode::Disabled,
        None if address.flag("ssl") == Some(false) => SslMode::Disabled,
        None if address.flag("verifyServerCertificate") == Some(true) => SslMode::VerifyCa,
        None if address.flag("requireSSL") == Some(true) => SslMode::Required,
        None => SslMode::Preferred,
    };
    let mode = mode.max(mode_of_other_clients(address)?);

    // To MariaDB's driver, `useSsl` means that TLS is required and verified. To MySQL's, it only
    // means that TLS may be used.
    if !address.is_mariadb || address.flag("useSSL") != Some(true) {
        return Ok(mode);
    }

    let trusts = address.flag("trustServerCertificate") == Some(true);
    Ok(mode.max(if trusts {
        SslMode::Required
    } else {
        SslMode::VerifyIdentity
    }))
}

/// Reads what the addresses of hosted databases have: `ssl-mode` of MySQL's own client,
/// `sslaccept` of Prisma, `ssl` of Node's driver, and `require_ssl` of Rust's. The strictest one
/// counts.
fn mode_of_other_clients(address: &Address) -> Result<SslMode, Error> {
    let accepted = match address.parameter("sslaccept") {
        None => SslMode::Disabled,
        Some("accept_invalid_certs") => SslMode::Required,
        Some("strict") => SslMode::VerifyIdentity,
        Some(other) => {
            return Err(Error::refused(format!(
                "sslaccept=`{other}` is neither strict nor accept_invalid_certs"
            )));
        }
    };
    let of_node = address.parameter("ssl").map(mode_of_node).transpose()?;
    let of_rust = match address.flag("require_ssl") {
        Some(true) => SslMode::VerifyIdentity,
        _ => SslMode::Disabled,
    };

    let named = address.parameter("ssl-mode").map(named_mode).transpose()?;
    let written = [of_node, named].into_iter().flatten();
    Ok(written.fold(accepted.max(of_rust), SslMode::max))
}

/// Reads `ssl`, which is a flag or an object of options in JSON.
fn mode_of_node(value: &str) -> Result<SslMode, Error> {
    let unsupported = || {
        let message = "this value of `ssl` is not supported; use `sslMode` and `serverSslCert`";
        Error::refused(message.to_owned())
    };
    let options = match serde_json::from_str(value) {
        Ok(Json::Object(options)) => options,
        _ if matches!(value, "true" | "1") => return Ok(SslMode::VerifyIdentity),
        _ if matches!(value, "false" | "0") => return Ok(SslMode::Disabled),
        _ => return Err(unsupported()),
    };

    let mut mode = SslMode::VerifyIdentity;
    for (name, option) in &options {
        match (name.as_str(), option) {
            ("rejectUnauthorized", Json::Bool(true)) => {}
            ("rejectUnauthorized", Json::Bool(false)) => mode = SslMode::Required,
            // No older version is spoken anyway.
            ("minVersion", Json::String(version)) if version == "TLSv1.2" => {}
            _ => return Err(unsupported()),
        }
    }
    Ok(mode)
}

fn named_mode(mode: &str) -> Result<SslMode, Error> {
    Ok(match mode.to_ascii_lowercase().replace('-', "_").as_str() {
        "disabled" | "disable" | "false" | "0" => SslMode::Disabled,
        "preferred" | "prefer" => SslMode::Preferred,
        "required" | "require" | "trust" => SslMode::Required,
        "verify_ca" => SslMode::VerifyCa,
        "verify_identity" | "verify_full" | "true" | "1" => SslMode::VerifyIdentity,
        _ => {
            let known = "DISABLED, PREFERRED, REQUIRED, VERIFY_CA or VERIFY_IDENTITY";
            return Err(Error::refused(format!(
                "sslMode=`{mode}` is not one of {known}"
            )));
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn use_ssl_means_what_the_driver_of_the_url_takes_it_for() {
        for (url, expected) in [
            ("mariadb://db/shop?useSsl=true", SslMode::VerifyIdentity),
            ("mariadb://db/shop?useSsl", SslMode::VerifyIdentity),
            (
                "mariadb://db/shop?useSsl=true&sslMode=disable",
                SslMode::VerifyIdentity,
            ),
            (
                "mariadb://db/shop?useSsl=true&trustServerCertificate=true",
                SslMode::Required,
            ),
            ("mariadb://db/shop?useSsl=0", SslMode::Disabled),
            ("mariadb://db/shop", SslMode::Preferred),
            ("mariadb://db/shop?serverSslCert=ca.pem", SslMode::VerifyCa),
            (
                "mysql://db/shop?sslMode=REQUIRED&sslCa=ca.pem",
                SslMode::VerifyCa,
            ),
            (
                "mysql://db/shop?sslMode=DISABLED&sslCa=ca.pem",
                SslMode::Disabled,
            ),
            ("mysql://db/shop?useSSL=true", SslMode::Preferred),
            ("mysql://db/shop?ssl=false", SslMode::Disabled),
            ("mysql://db/shop?require_ssl=true", SslMode::VerifyIdentity),
            (
                r#"mysql://db/shop?ssl={"minVersion":"TLSv1.2", "rejectUnauthorized": true}"#,
                SslMode::VerifyIdentity,
            ),
            (
                "mysql://db/shop?useSSL=true&requireSSL=true",
                SslMode::Required,
            ),
        ] {
            assert_eq!(
                ssl_mode(&Address::parse(&format!("jdbc:{url}")).unwrap()),
                Ok(expected),
                "{url}"
            );
        }
    }
}
