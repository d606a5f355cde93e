//! Pure: whether a node that follows the bucket could also serve.
//!
//! Restore points have no files. So a standby needs its own certificates and keys, and a release
//! that reads what the active site writes. It uses none of them until it takes over.
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, fmt::Debug};

/// The version of this program.
const VERSION: &str = env!("CARGO_PKG_VERSION");
const DAY_SECONDS: i64 = 24 * 3600;
/// A certificate is worth a warning so long before it expires.
const RENEWAL_SECONDS: i64 = 14 * DAY_SECONDS;

/// What a node would start with.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Readiness {
    /// Its version of Mainstem.
    pub version: String,
    /// Its release level. It is 0 for 0.5.0, which does not tell.
    pub level: i16,
    /// Each port with TLS, and when its certificate expires, in seconds since 1970.
    pub certificates: Vec<(String, i64)>,
    /// The keys with which its Connect and SQL decrypt. `None` if it runs neither.
    pub key_ids: Option<BTreeSet<String>>,
    /// Why its start would fail.
    pub failure: Option<String>,
}

/// Looks at the files and ports of a node.
pub trait Inspector: Debug {
    /// Returns what the node would start with now.
    fn readiness(&self) -> Readiness;
}

/// What speaks against a node of a standby. The text completes "node 1 …".
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Objection {
    /// It could not serve.
    Unfit(String),
    /// It could serve now, but somebody should act.
    Warning(String),
}

impl Readiness {
    /// Returns that of a node of this version, without certificates and keys.
    pub fn of_this_version() -> Self {
        Self {
            version: VERSION.to_owned(),
            level: protocol::release::OWN_LEVEL,
            ..Self::default()
        }
    }

    /// Judges a standby's node by itself.
    pub fn objections(&self, now_ms: i64) -> Vec<Objection> {
        let failure = self.failure.iter();
        let failure = failure.map(|why| Objection::Unfit(format!("could not start: {why}")));

        // All ports usually share their certificates, so the first to expire stands for them.
        let first = self.certificates.iter().min_by_key(|(_, expiry)| *expiry);
        let expiry = first.and_then(
            |(port, expiry)| match expiry.saturating_sub(now_ms / 1000) {
                ..0 => Some(Objection::Unfit(format!(
                    "has an expired certificate for {port}"
                ))),
                left @ 0..RENEWAL_SECONDS => Some(Objection::Warning(format!(
                    "has a certificate for {port} that expires within {} days",
                    (left / DAY_SECONDS + 1).max(2)
                ))),
                _ => None,
            },
        );
        expiry.into_iter().chain(failure).collect()
    }

    /// Judges a standby's node beside one of the active site.
    pub fn differences(&self, active: &Self) -> Vec<Objection> {
        let mut found = Vec::new();
        if (self.level, &self.version) != (active.level, &active.version) {
            let text = format!(
                "runs Mainstem {}, and the active site {}",
                self.release(),
                active.release()
            );
            let rank = |node: &Self| (node.level, numbers(&node.version));
            found.push(match rank(self) < rank(active) {
                true => Objection::Unfit(text),
                false => Objection::Warning(text),
            });
        }

        let Some((own, needed)) = self.key_ids.as_ref().zip(active.key_ids.as_ref()) else {
            return found;
        };
        if let Some(id) = needed.difference(own).next() {
            let text = format!("lacks the key {id} of the active site's mainstem.secrets.key.file");
            found.push(Objection::Unfit(text));
        } else if let Some(id) = own.difference(needed).next() {
            let text = format!(
                "has the key {id}, which the active site's mainstem.secrets.key.file lacks"
            );
            found.push(Objection::Warning(text));
        }
        found
    }

    /// A build between two releases has the version of the first, and the level of the second.
    fn release(&self) -> String {
        match self.level {
            0 => self.version.clone(),
            level => format!("{} (release level {level})", self.version),
        }
    }
}

fn numbers(version: &str) -> Vec<u64> {
    let parts = version.split(['.', '-']);
    parts.map_while(|part| part.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(version: &str, keys: &str) -> Readiness {
        Readiness {
            version: version.to_owned(),
            key_ids: Some(keys.split_whitespace().map(str::to_owned).collect()),
            ..Readiness::default()
        }
    }

    fn kinds(objections: &[Objection]) -> Vec<&'static str> {
        let kind = |objection: &Objection| match objection {
            Objection::Unfit(_) => "unfit",
            Objection::Warning(_) => "warning",
        };
        objections.iter().map(kind).collect()
    }

    #[test]
    fn a_standby_needs_the_keys_and_at_least_the_version_of_the_active_site() {
        for (standby, expected) in [
            (node("0.10.0", "a b"), &[][..]),
            (node("0.9.0", "a b"), &["unfit"]),
            (node("0.11.0", "a b"), &["warning"]),
            (node("0.10.0", "a"), &["unfit"]),
            (node("0.10.0", "a b c"), &["warning"]),
        ] {
            let found = standby.differences(&node("0.10.0", "a b"));
            assert_eq!(kinds(&found), expected, "{standby:?}");
        }
    }

    #[test]
    fn a_standby_of_the_same_version_needs_the_level_of_the_active_site() {
        let active = Readiness::of_this_version();
        let standby = Readiness {
            level: 0,
            ..active.clone()
        };

        assert_eq!(kinds(&standby.differences(&active)), ["unfit"]);
        assert_eq!(kinds(&active.differences(&standby)), ["warning"]);
    }

    #[test]
    fn the_first_certificate_to_expire_counts() {
        for (days, expected) in [(-1, &["unfit"][..]), (13, &["warning"]), (15, &[])] {
            let readiness = Readiness {
                certificates: vec![("a".into(), i64::MAX), ("b".into(), days * DAY_SECONDS)],
                ..Readiness::default()
            };
            assert_eq!(kinds(&readiness.objections(0)), expected, "{days}");
        }
    }
}
