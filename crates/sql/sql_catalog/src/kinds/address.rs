//! Tells whether two URLs name the same database or folder, however they spell it. It resolves no
//! name.
use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
};

const LOCALHOST: &str = "localhost";

/// The parts of a URL of PostgreSQL or MySQL that say where its database is.
pub(super) struct DatabaseAddress {
    /// Each as `host:port`. A URL can list the servers of a failover.
    servers: BTreeSet<String>,
    pub(super) database: String,
}

impl DatabaseAddress {
    pub(super) fn of(url: &str) -> Self {
        let url = url.trim();
        let Some((scheme, rest)) = url.split_once("://") else {
            // A secret has no parts, and equals only itself.
            return Self {
                servers: BTreeSet::from([url.to_owned()]),
                database: String::new(),
            };
        };

        let rest = rest.split_once('?').map_or(rest, |(start, _)| start);
        let place = rest.rsplit_once('@').map_or(rest, |(_, place)| place);
        let (servers, database) = place.split_once('/').unwrap_or((place, ""));
        let default_port = if scheme.contains("postgres") {
            "5432"
        } else {
            "3306"
        };

        let servers = servers.split(',').map(|it| server(it, default_port));
        Self {
            servers: servers.collect(),
            database: database.to_owned(),
        }
    }

    pub(super) fn has_server_of(&self, other: &Self) -> bool {
        !self.servers.is_disjoint(&other.servers)
    }
}

/// Whether the user who logs in has a say in where the rows go, as by PostgreSQL's `search_path`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum UserRole {
    ChoosesSchema,
    OnlyLogsIn,
}

/// Returns one spelling for all URLs that reach the same tables. An unknown parameter stays,
/// because it could choose a server or a schema.
pub(super) fn canonical_url(url: &str, role: UserRole) -> String {
    let Some((scheme, rest)) = url.trim().split_once("://") else {
        return url.to_owned();
    };
    let system = if scheme.contains("postgres") {
        "postgresql"
    } else {
        "mysql"
    };

    let (place, parameters) = rest.split_once('?').unwrap_or((rest, ""));
    let login = place.rsplit_once('@').map_or("", |(login, _)| login);
    let mut user = login.split_once(':').map_or(login, |(user, _)| user);

    let mut parameters = Vec::from_iter(parameters.split('&').filter(|it| !is_tuning(it)));
    if role == UserRole::OnlyLogsIn {
        user = "";
        parameters.retain(|it| !it.starts_with("user="));
    }
    parameters.sort_unstable();

    let DatabaseAddress { servers, database } = DatabaseAddress::of(url);
    let servers = Vec::from_iter(servers).join(",");
    format!(
        "{system}://{user}@{servers}/{database}?{}",
        parameters.join("&")
    )
}

/// Whether two paths are the same in some working directory. Only the worker knows its own.
pub(super) fn may_be_same_path(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(|it| it.trim_start_matches("file:"));
    let own_names = names_in_path(one);
    let other_names = names_in_path(other);

    let is_relative = |path: &str| !path.starts_with('/') && !path.contains(':');
    own_names == other_names
        || (is_relative(one) && other.starts_with('/') && other_names.ends_with(&own_names))
        || (is_relative(other) && one.starts_with('/') && own_names.ends_with(&other_names))
}

fn names_in_path(path: &str) -> Vec<&str> {
    let mut names = Vec::new();
    for name in path.split('/') {
        match name {
            "" | "." => {}
            ".." => _ = names.pop(),
            _ => names.push(name),
        }
    }
    names
}

/// Whether a parameter such as `sslmode=require` has no say in where the rows go.
fn is_tuning(parameter: &str) -> bool {
    const WORDS: [&str; 4] = ["password", "ssl", "timeout", "application"];

    let name = parameter
        .split_once('=')
        .map_or(parameter, |(name, _)| name);
    let name = name.to_ascii_lowercase();
    name.is_empty() || WORDS.iter().any(|word| name.contains(word))
}

fn server(text: &str, default_port: &str) -> String {
    // The colons of an IPv6 address are in brackets.
    let with_port = text.rsplit_once(':').filter(|_| !text.ends_with(']'));
    let (host, port) = with_port.unwrap_or((text, default_port));
    let host = host.trim_matches(['[', ']', '.']).to_ascii_lowercase();

    let host = match host.parse::<IpAddr>() {
        Ok(address) if is_localhost(address.to_canonical()) => LOCALHOST.to_owned(),
        Ok(address) => address.to_canonical().to_string(),
        Err(_) if host.is_empty() => LOCALHOST.to_owned(),
        Err(_) => host,
    };
    format!("{host}:{port}")
}

/// Another server can listen on `127.0.0.2`, so not every loopback address counts.
fn is_localhost(address: IpAddr) -> bool {
    address == Ipv4Addr::LOCALHOST || address == Ipv6Addr::LOCALHOST || address.is_unspecified()
}
