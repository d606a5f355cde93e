//! Pure: connection strings. Each option is obeyed, named as having no effect, or refused.

use super::{compression::Compressor, preference::ReadPreference};
use connect_api::{Error, Result};
use percent_encoding::percent_decode_str;
use std::{collections::BTreeMap, time::Duration};

const TEXTS: &str = "appname authsource replicaset srvservicename tlscafile tlscertificatekeyfile \
     tlscertificatekeyfilepassword";
const FLAGS: &str = "directconnection journal retrywrites tls tlsallowinvalidhostnames";
const MILLISECONDS: &str = "connecttimeoutms sockettimeoutms wtimeoutms";
const READ_PREFERENCE: &str = "maxstalenessseconds readpreference readpreferencetags";
/// An unknown option with one of these in its name would protect data or choose a route.
const PROTECTIVE_PARTS: &str = "auth cert proxy ssl tls tsl";
/// Java's driver ignores them too, and still checks the certificate.
const RELAXATIONS: &str =
    "ssl_cert_reqs sslvalidate tlsallowinvalidcertificates tlsdisableocspendpointcheck";

#[derive(Clone, Default)]
pub(crate) struct Uri {
    pub(crate) is_srv: bool,
    /// As they were written, with or without a port.
    pub(crate) hosts: Vec<String>,
    pub(crate) user: String,
    pub(crate) password: String,
    pub(super) database: String,
    pub(super) read_preference: ReadPreference,
    /// They tune pools or belong to other drivers. Java's driver also accepts options that it does
    /// not know.
    pub(crate) options_without_effect: Vec<String>,
    /// By their names in lower case.
    options: BTreeMap<String, String>,
}

impl Uri {
    /// No error quotes the text, which can have a password.
    pub(crate) fn parse(text: &str) -> Result<Self> {
        let Some((scheme @ ("mongodb" | "mongodb+srv"), rest)) = text.trim().split_once("://")
        else {
            return Err(Error::new(
                "the connection string must begin with mongodb:// or mongodb+srv://",
            ));
        };

        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, database) = rest.split_once('/').unwrap_or((rest, ""));
        let (login, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let mut uri = Self {
            is_srv: scheme != "mongodb",
            hosts: hosts.split(',').map(str::to_owned).collect(),
            user: decode(user),
            password: decode(password),
            database: decode(database),
            ..Self::default()
        };

        let has_cut_password = database.contains('@')
            || query
                .split('=')
                .next()
                .is_some_and(|name| name.contains('@'));
        if has_cut_password
            || uri
                .hosts
                .iter()
                .any(|host| split_address(&with_port(host)).is_none())
        {
            return Err(Error::new(
                "the connection string has an invalid host or port; percent-encode its password",
            ));
        }

        if uri.is_srv && hosts.contains([',', ':']) {
            return Err(Error::new("mongodb+srv:// takes one name without a port"));
        }
        for option in query.split(['&', ';']).filter(|option| !option.is_empty()) {
            let (name, value) = option.split_once('=').unwrap_or((option, ""));
            uri.set(name, &decode(value))?;
        }
        Ok(uri)
    }

    pub(crate) fn set(&mut self, name: &str, value: &str) -> Result<()> {
        let lowercase = name.to_ascii_lowercase();
        let key = match lowercase.as_str() {
            "ssl" => "tls",
            "wtimeout" => "wtimeoutms",
            "sslinvalidhostnameallowed" | "tlsinsecure" => "tlsallowinvalidhostnames",
            other => other,
        };
        let is_valid = match key {
            "w" => value != "0",
            "authmechanism" => has(
                "DEFAULT SCRAM-SHA-1 SCRAM-SHA-256 MONGODB-X509 PLAIN",
                value,
            ),
            "loadbalanced" => value == "false",
            "compressors" => value
                .split_terminator(',')
                .all(|name| has("none disabled", name) || Compressor::parse(name).is_some()),
            _ if has(READ_PREFERENCE, key) => self.read_preference.set(key, value).is_some(),
            _ if has(FLAGS, key) => has("true false", &value.to_ascii_lowercase()),
            _ if has(MILLISECONDS, key) => value.parse::<u32>().is_ok(),
            _ if has(TEXTS, key) => true,
            _ if value.contains('@') || name.contains('@') => {
                return Err(Error::new(
                    "the connection string has an `@` in an option; percent-encode its password",
                ));
            }
            _ if PROTECTIVE_PARTS.split(' ').any(|part| key.contains(part))
                && !has(RELAXATIONS, key) =>
            {
                return Err(Error::new(format!(
                    "the option `{name}` is not supported; remove it"
                )));
            }
            _ => {
                self.options_without_effect.push(name.to_owned());
                true
            }
        };

        if !is_valid {
            return Err(Error::new(format!(
                "the option `{name}={value}` is not supported; change or remove it"
            )));
        }

        self.options.insert(key.to_owned(), value.to_owned());
        Ok(())
    }

    pub(crate) fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(String::as_str)
    }

    pub(super) fn flag(&self, name: &str) -> Option<bool> {
        self.option(name)
            .map(|value| value.eq_ignore_ascii_case("true"))
    }

    pub(super) fn timeout(&self, name: &str) -> Option<Duration> {
        self.option(name)?
            .parse::<u64>()
            .ok()
            .filter(|millis| *millis > 0)
            .map(Duration::from_millis)
    }

    /// As in Java's driver, one host without `replicaSet` means that server, whatever its role.
    pub(super) fn is_direct(&self) -> bool {
        self.flag("directconnection")
            .unwrap_or(!self.is_srv && self.hosts.len() == 1 && self.option("replicaset").is_none())
    }
}

fn has(words: &str, word: &str) -> bool {
    words.split(' ').any(|it| it == word)
}

/// Java's driver reads a plus as a space.
fn decode(text: &str) -> String {
    percent_decode_str(&text.replace('+', " "))
        .decode_utf8_lossy()
        .into_owned()
}

pub(super) fn with_port(host: &str) -> String {
    if host.ends_with(']') || !host.contains(':') {
        format!("{host}:27017")
    } else {
        host.to_owned()
    }
}

pub(super) fn split_address(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address
        .rsplit_once(':')
        .filter(|(host, _)| !host.is_empty() && !host.contains('%'))?;
    Some((host.trim_matches(['[', ']']), port.parse().ok()?))
}
