//! Pure: what the operator allows the connectors of teams, and how a configuration names its owner.
//!
//! `mainstem.team.NAME.members` lists principals, and the other settings of that name list what
//! these may use.

use crate::{
    config_def::{Refusal, Settings, Verdict, with_prefix},
    plugins::lookup::list,
};
use connect_api::resources::Resource;

/// The owner, in a stored configuration. Only the worker sets it.
pub(crate) const OWNER: &str = "mainstem.owner";
/// Is beside [`OWNER`] if that was no administrator. Such a connector stays limited, whatever
/// rights its owner gets later.
pub(crate) const TEAM_MARK: &str = "mainstem.owner.is.team";
pub(crate) const OWNER_KEYS: [&str; 2] = [OWNER, TEAM_MARK];

pub(crate) const PREFIX: &str = "mainstem.team.";
const LISTS: [&str; 6] = [
    "members",
    "paths",
    "addresses",
    "secrets",
    "cloud.roles",
    "features",
];

/// The settings of all teams, without [`PREFIX`].
#[derive(Debug)]
pub(crate) struct Teams(Settings);

impl Teams {
    pub(crate) fn new(worker: &Settings) -> Self {
        Self(with_prefix(worker, PREFIX))
    }

    /// Returns the entries of one list, from all teams that have one of these principals.
    pub(crate) fn entries(&self, principals: &[String], name: &str) -> Vec<String> {
        let is_member = |member: &String| member == "User:*" || principals.contains(member);
        let teams = self.0.keys().filter_map(|key| key.strip_suffix(".members"));
        let own = teams.filter(|team| {
            list(&self.0, &format!("{team}.members"))
                .iter()
                .any(is_member)
        });
        own.flat_map(|team| list(&self.0, &format!("{team}.{name}")))
            .collect()
    }
}

/// Returns the list that can allow a resource, and the entry for it.
pub(crate) fn entry_for(resource: &Resource) -> (&'static str, String) {
    match resource {
        Resource::Path(path) => ("paths", path.display().to_string()),
        Resource::SqliteFile(_) => ("features", "sqlite".to_owned()),
        Resource::Address(address) => ("addresses", address.clone()),
        Resource::Secret(reference) => ("secrets", reference.clone()),
        Resource::CloudRole(role) => ("cloud.roles", role.clone()),
        Resource::Feature(name) => ("features", name.clone()),
        other => ("features", format!("{other:?}")),
    }
}

/// Whether a name is the entry, or begins with what the entry has before a final `*`.
pub(crate) fn allows_name(entry: &str, name: &str) -> bool {
    entry == name
        || entry
            .strip_suffix('*')
            .is_some_and(|start| name.starts_with(start) && !name.contains(".."))
}

/// Compares names and never looks them up, so that nobody reaches a host by pointing a name of
/// their own at it.
pub(crate) fn allows_address(entry: &str, address: &str) -> bool {
    let entry = entry.to_ascii_lowercase();
    let address = address.to_ascii_lowercase();
    let (Some((hosts, ports)), Some((host, port))) =
        (entry.rsplit_once(':'), address.rsplit_once(':'))
    else {
        return false;
    };

    let is_name = host
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte));
    let is_in_domain = is_name
        && hosts
            .strip_prefix('*')
            .is_some_and(|domain| host.ends_with(domain));
    (hosts == host || hosts == "*" || is_in_domain)
        && (ports == port || ports == "*" && port.parse::<u16>().is_ok())
}

/// Refuses the settings of teams that would allow nothing, or not what they seem to.
pub(super) fn review(settings: &Settings) -> Vec<Verdict> {
    let refusal = |(key, value): (&String, &String)| {
        let (team, name) = key
            .strip_prefix(PREFIX)?
            .split_once('.')
            .unwrap_or_default();
        let entries = list(settings, key);
        let has_only = |is_valid: fn(&str) -> bool| entries.iter().all(|entry| is_valid(entry));
        let reason = match name {
            _ if !LISTS.contains(&name) => {
                format!("expected `{PREFIX}NAME.` and one of {}", LISTS.join(", "))
            }
            _ if !settings.contains_key(&format!("{PREFIX}{team}.members")) => {
                format!("set `{PREFIX}{team}.members`, too")
            }
            _ if value.contains("${") => "write the entries without `${` and `}`".to_owned(),
            "members"
                if !has_only(|entry| entry.starts_with("User:") || entry.starts_with("Group:")) =>
            {
                "expected User:NAME or Group:NAME".to_owned()
            }
            "addresses" if !has_only(is_address_entry) => {
                "expected HOST:PORT, *.DOMAIN:PORT or HOST:*".to_owned()
            }
            "paths" if value.contains('*') => {
                "name folders without `*`; each stands for all below it".to_owned()
            }
            _ => return None,
        };
        Some(Verdict::Refused(Refusal::new(key, value, reason)))
    };
    settings.iter().filter_map(refusal).collect()
}

fn is_address_entry(entry: &str) -> bool {
    entry.rsplit_once(':').is_some_and(|(host, port)| {
        let name = host.strip_prefix("*.").unwrap_or(host);
        (host == "*" || !name.is_empty() && !name.contains(['*', '/']))
            && (port == "*" || port.parse::<u16>().is_ok())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_needs_its_host_and_its_port() {
        for (entry, address, expected) in [
            ("db.test:5432", "DB.test:5432", true),
            ("db.test:5432", "db.test:5433", false),
            ("db.test:*", "db.test:1", true),
            ("db.test:*", "db.test:1 other.test", false),
            ("*.shop.test:443", "a.shop.test:443", true),
            ("*.shop.test:443", "myshop.test:443", false),
            ("*.shop.test:443", "other.test/.shop.test:443", false),
            ("[::1]:80", "[::1]:80", true),
        ] {
            assert_eq!(
                allows_address(entry, address),
                expected,
                "{entry} {address}"
            );
        }
    }

    #[test]
    fn a_secret_stays_below_its_entry() {
        assert!(allows_name("file:/s/shop/*", "file:/s/shop/db:password"));
        assert!(!allows_name(
            "file:/s/shop/*",
            "file:/s/shop/../hr/db:password"
        ));
        assert!(!allows_name("env:SHOP", "env:SHOP_KEY"));
    }

    #[test]
    fn wrong_settings_are_refused() {
        for (key, value, refusals) in [
            ("shop.addresses", "db:1, *.shop.test:*", 0),
            ("shop.addresses", "db", 1),
            ("shop.addresses", "*shop.test:1", 1),
            ("shop.path", "/data", 1),
            ("shop.secrets", "${env:A}", 1),
            ("hr.paths", "/data", 1),
            ("hr.members", "hr", 1),
        ] {
            let settings = [("shop.members", "Group:shop"), (key, value)];
            let settings = settings
                .map(|(key, value)| (format!("{PREFIX}{key}"), value.to_owned()))
                .into();
            assert_eq!(review(&settings).len(), refusals, "{key}={value}");
        }
    }
}
