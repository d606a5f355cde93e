//! Pure: reads `jdbc:` addresses as the JDBC drivers of PostgreSQL, MySQL, MariaDB and SQLite do.
//!
//! An address can have a password. So nothing here prints one: errors and [`Address`]' own text
//! leave out everything behind `?` and before `@`.

use base::CollectOrdered;
use std::{collections::BTreeMap, fmt};

/// The value of `sslrootcert` that names the issuers of the operating system, as in libpq 16.
pub(crate) const SYSTEM_ISSUERS: &str = "system";

/// A kind of database, with a way of its own to write SQL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dialect {
    Postgres,
    /// MySQL and MariaDB.
    Mysql,
    Sqlite,
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Address {
    pub(crate) dialect: Dialect,
    /// Whether the URL begins with `jdbc:mariadb:`. Some parameters mean more to MariaDB's driver
    /// than to MySQL's.
    pub(crate) is_mariadb: bool,
    /// Servers to try in turn. Empty for SQLite.
    pub(crate) hosts: Vec<(String, u16)>,
    /// The database on the server, or the file of SQLite. Empty for the user's default.
    pub(crate) database: String,
    /// What stands behind `?`, with the settings `connection.*` that the connector does not define.
    pub(crate) parameters: BTreeMap<String, String>,
    pub(crate) user: Option<String>,
    pub(crate) password: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Error {
    #[error("must begin with `jdbc:`, as in jdbc:postgresql://localhost:5432/shop")]
    NotJdbc,
    #[error(
        "databases of `jdbc:{0}:` are not supported; use jdbc:postgresql:, jdbc:mysql:, \
         jdbc:mariadb: or jdbc:sqlite:, or add the Java connector and its driver with \
         `mainstem connect install`"
    )]
    Unsupported(String),
    // What stands in the place of the port can be the beginning of a password.
    #[error(
        "has a port that is not a number; if a password stands before the host, put it into \
         connection.password"
    )]
    Port,
    #[error(
        "has parameters without `?` before them, as in \
         jdbc:mysql://localhost/shop?user=me&sslMode=REQUIRED"
    )]
    Parameters,
    #[error("names no file, as in jdbc:sqlite:/var/lib/shop.db")]
    NoFile,
    #[error(
        "this failover mode is not supported; use `sequential:`, `failover:`, `loadbalance:` or \
         `replication:` before `//`"
    )]
    Mode,
}

impl Address {
    pub(crate) fn parse(text: &str) -> Result<Self, Error> {
        let rest = text.trim().strip_prefix("jdbc:").ok_or(Error::NotJdbc)?;
        let (kind, rest) = rest.split_once(':').ok_or(Error::NotJdbc)?;
        let (dialect, port) = match kind {
            "postgresql" => (Dialect::Postgres, 5432),
            "mysql" | "mariadb" => (Dialect::Mysql, 3306),
            "sqlite" => (Dialect::Sqlite, 0),
            other => return Err(Error::Unsupported(other.chars().take(20).collect())),
        };
        let is_mariadb = kind == "mariadb";
        let (place, query) = rest.split_once('?').unwrap_or((rest, ""));
        let pairs = query.split('&').filter(|pair| !pair.is_empty());
        let mut parameters: BTreeMap<String, String> = pairs
            .map(|pair| pair.split_once('=').unwrap_or((pair, "")))
            .map(|(key, value)| (decode(key), decode(value)))
            .collect_map();

        if dialect == Dialect::Sqlite {
            if place.is_empty() {
                return Err(Error::NoFile);
            }
            let database = place.to_owned();
            return Ok(Self {
                dialect,
                is_mariadb,
                hosts: Vec::new(),
                database,
                parameters,
                user: None,
                password: None,
            });
        }

        if place
            .rsplit('@')
            .next()
            .is_some_and(|rest| rest.contains('='))
            || place.contains("password=")
        {
            return Err(Error::Parameters);
        }

        let mut user = parameters.remove("user");
        let mut password = parameters.remove("password");

        // Drivers for MySQL have a failover mode before the hosts.
        let (max_hosts, place) = match place.split_once("://").filter(|_| !place.starts_with("//"))
        {
            None => (usize::MAX, place),
            Some((mode, _)) => (hosts_in_mode(dialect, mode)?, &place[mode.len() + 1..]),
        };

        let Some(place) = place.strip_prefix("//") else {
            // `jdbc:postgresql:shop` is a database on this machine.
            let hosts = vec![("localhost".to_owned(), port)];
            let database = decode(place.trim_start_matches('/'));
            return Ok(Self {
                dialect,
                is_mariadb,
                hosts,
                database,
                parameters,
                user,
                password,
            });
        };

        let (hosts, database) = place.split_once('/').unwrap_or((place, ""));
        let hosts = match hosts.rsplit_once('@') {
            Some((login, hosts)) => {
                let (name, secret) = login
                    .split_once(':')
                    .map_or((login, None), |(name, secret)| (name, Some(secret)));
                user = user.or_else(|| Some(decode(name)));
                password = password.or_else(|| secret.map(decode));
                hosts
            }
            None => hosts,
        };

        let hosts = hosts
            .split(',')
            .take(max_hosts)
            .map(|host| parse_host(host, port))
            .collect::<Result<_, _>>()?;
        Ok(Self {
            dialect,
            is_mariadb,
            hosts,
            database: decode(database),
            parameters,
            user,
            password,
        })
    }

    /// The value of a parameter, whatever the case of its name.
    pub(crate) fn parameter(&self, name: &str) -> Option<&str> {
        let found = self
            .parameters
            .iter()
            .find(|(key, _)| key.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }

    /// Returns whether a parameter is on. `None` if it is not there.
    pub(crate) fn flag(&self, name: &str) -> Option<bool> {
        let is_off = |value: &str| {
            ["false", "no", "off", "0"]
                .iter()
                .any(|off| value.eq_ignore_ascii_case(off))
        };
        self.parameter(name).map(|value| !is_off(value))
    }
}

/// Gives a URL as other clients take it, such as `postgres://host/shop`, the scheme of JDBC.
pub(crate) fn with_jdbc_scheme(url: &str) -> String {
    match url.trim().split_once(':') {
        Some(("postgres", rest)) => format!("jdbc:postgresql:{rest}"),
        Some((kind @ ("postgresql" | "mysql" | "mariadb" | "sqlite"), rest)) => {
            format!("jdbc:{kind}:{rest}")
        }
        _ => url.to_owned(),
    }
}

/// Returns how many of the hosts a failover mode may use. They are tried in their order.
fn hosts_in_mode(dialect: Dialect, mode: &str) -> Result<usize, Error> {
    match (dialect, mode.to_ascii_lowercase().as_str()) {
        (Dialect::Mysql, "sequential" | "failover" | "loadbalance" | "load-balance") => {
            Ok(usize::MAX)
        }
        // The other hosts are replicas, which the drivers use only for connections that are
        // read-only.
        (Dialect::Mysql, "replication") => Ok(1),
        _ => Err(Error::Mode),
    }
}

fn parse_host(text: &str, default_port: u16) -> Result<(String, u16), Error> {
    let (host, port) = match text.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((host, port)) => (host, port.strip_prefix(':')),
        None => text
            .split_once(':')
            .map_or((text, None), |(host, port)| (host, Some(port))),
    };
    let port = match port.filter(|port| !port.is_empty()) {
        Some(port) => port.parse().map_err(|_| Error::Port)?,
        None => default_port,
    };
    Ok((
        if host.is_empty() {
            "localhost".to_owned()
        } else {
            decode(host)
        },
        port,
    ))
}

/// Replaces `%20` and the like. What is no such code stays.
fn decode(text: &str) -> String {
    percent_encoding::percent_decode_str(text)
        .decode_utf8_lossy()
        .into_owned()
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.dialect {
            Dialect::Postgres => "postgresql://",
            Dialect::Mysql => "mysql://",
            Dialect::Sqlite => return write!(f, "jdbc:sqlite:{}", self.database),
        };
        // A password with `/` makes its user look like a host, and its rest like a database.
        if let Some((_, rest)) = self.database.rsplit_once('@') {
            return write!(f, "jdbc:{kind}...@{rest}");
        }
        let hosts: Vec<String> = self
            .hosts
            .iter()
            .map(|(host, port)| format!("{host}:{port}"))
            .collect();
        write!(f, "jdbc:{kind}{}/{}", hosts.join(","), self.database)
    }
}

impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(text: &str, shown: &str, user: Option<&str>, password: Option<&str>) {
        let address = Address::parse(text).expect("it is an address");
        assert_eq!(address.to_string(), shown);
        assert_eq!(
            (address.user.as_deref(), address.password.as_deref()),
            (user, password),
            "{text}"
        );
    }

    #[test]
    fn addresses_are_read_as_the_drivers_do() {
        check(
            "jdbc:postgresql://db:5433/shop",
            "jdbc:postgresql://db:5433/shop",
            None,
            None,
        );
        check(
            "jdbc:postgresql:shop",
            "jdbc:postgresql://localhost:5432/shop",
            None,
            None,
        );
        check(
            "jdbc:postgresql://a,b:1/x",
            "jdbc:postgresql://a:5432,b:1/x",
            None,
            None,
        );
        check(
            "jdbc:postgresql://[::1]:5/x",
            "jdbc:postgresql://::1:5/x",
            None,
            None,
        );
        check(
            "jdbc:mariadb://db/shop?user=me&password=s%26t",
            "jdbc:mysql://db:3306/shop",
            Some("me"),
            Some("s&t"),
        );
        check(
            "jdbc:mysql://me:se:cret@db/shop?useSSL=false",
            "jdbc:mysql://db:3306/shop",
            Some("me"),
            Some("se:cret"),
        );
        check(
            "jdbc:sqlite:/data/a b.db",
            "jdbc:sqlite:/data/a b.db",
            None,
            None,
        );
        check("jdbc:sqlite::memory:", "jdbc:sqlite::memory:", None, None);
    }

    #[test]
    fn parameters_are_found_in_any_case() {
        let address = Address::parse("jdbc:mysql://db/x?useSSL=true&requireSSL=false&verify")
            .expect("it is an address");
        assert_eq!(
            (address.flag("usessl"), address.flag("requireSSL")),
            (Some(true), Some(false))
        );
        assert_eq!(
            (address.flag("verify"), address.flag("other")),
            (Some(true), None)
        );
    }

    #[test]
    fn a_failover_mode_is_no_database() {
        check(
            "jdbc:mariadb:sequential://a:1,b:2/shop",
            "jdbc:mysql://a:1,b:2/shop",
            None,
            None,
        );
        check(
            "jdbc:mysql:loadbalance://a,b/shop",
            "jdbc:mysql://a:3306,b:3306/shop",
            None,
            None,
        );
        check(
            "jdbc:mysql:replication://me@a,b/shop",
            "jdbc:mysql://a:3306/shop",
            Some("me"),
            None,
        );

        for text in [
            "jdbc:mariadb:aurora://a/shop",
            "jdbc:postgresql:sequential://a/shop",
        ] {
            assert_eq!(Address::parse(text), Err(Error::Mode));
        }
    }

    #[test]
    fn errors_do_not_show_the_password() {
        for text in [
            "postgresql://u:secret@h/x",
            "jdbc:oracle:thin:secret",
            "jdbc:postgresql://u:secret@h:port/x",
            "jdbc:mysql://u:secret/9@h/x",
            "jdbc:mysql://u:secret?9@h/x",
            "jdbc:mysql://h/x&user=u&password=secret",
            "jdbc:mysql://h:1;pwd=secret",
        ] {
            let error = Address::parse(text)
                .expect_err("it is no address of ours")
                .to_string();
            assert!(!error.contains("secret"), "{error}");
        }

        let address = Address::parse("jdbc:postgresql://u:secret@h/x?password=secret")
            .expect("it is an address");
        assert!(!format!("{address:?} {address}").contains("secret"));
    }
}
