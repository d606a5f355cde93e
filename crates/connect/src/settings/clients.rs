//! Pure: the prefixes and the rules for the settings of a worker's Kafka clients.

use crate::{
    Result,
    config_def::{Policy, Settings},
};
use client::{
    consumer, producer,
    properties::{self, Properties, admin_policy, consumer_policy, producer_policy},
};

/// The clients that a task can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientType {
    Producer,
    Consumer,
    Admin,
}

impl ClientType {
    pub(crate) const ALL: [Self; 3] = [Self::Producer, Self::Consumer, Self::Admin];

    /// Returns the prefix of its settings in those of the worker.
    pub(crate) fn worker_prefix(self) -> &'static str {
        self.override_prefix().trim_end_matches("override.")
    }

    /// Returns the prefix of its settings in those of a connector.
    pub(crate) fn override_prefix(self) -> &'static str {
        match self {
            Self::Producer => "producer.override.",
            Self::Consumer => "consumer.override.",
            Self::Admin => "admin.override.",
        }
    }

    pub(crate) fn policy(self) -> &'static Policy {
        match self {
            Self::Producer => producer_policy(),
            Self::Consumer => consumer_policy(),
            Self::Admin => admin_policy(),
        }
    }

    /// Returns the rule for a consumer's automatic commits, if the settings behind `prefix` ask for
    /// them.
    pub(crate) fn auto_commit(prefix: &str, settings: &Settings) -> Policy {
        let enable = format!("{prefix}enable.auto.commit");
        let is_enabled = settings
            .get(&enable)
            .is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
        let keys = is_enabled
            .then_some(enable)
            .into_iter()
            .chain([format!("{prefix}auto.commit.interval.ms")]);
        Policy::new().without_effect(
            keys,
            "the worker commits what a sink has flushed, every `offset.flush.interval.ms`",
        )
    }

    /// Returns the rule for a producer's transactional id behind `prefix`.
    pub(crate) fn transactional_id(prefix: &str) -> Policy {
        let reason = "the worker chooses the transactional ids of exactly-once sources";
        Policy::new().without_effect([format!("{prefix}transactional.id")], reason)
    }

    /// Returns the rules for the settings behind `prefix` of a producer that writes transactions.
    pub(crate) fn for_transactions(prefix: &str) -> Policy {
        let reason = "exactly-once sources need an idempotent producer with `acks=all`; remove it";
        Policy::new()
            .refuse_unless(format!("{prefix}acks"), &["all", "-1"], reason)
            .refuse_unless(format!("{prefix}enable.idempotence"), &["true"], reason)
    }

    /// Checks one setting by itself.
    pub(crate) fn check(self, key: &str, value: &str) -> Result<(), properties::Error> {
        let properties = Properties::from_iter([(key, value)]);
        let mut client = client::Config::new(Vec::new());
        let checked = match self {
            Self::Producer => {
                properties.apply_to_producer(&mut client, &mut producer::Config::default())
            }
            Self::Consumer => {
                properties.apply_to_consumer(&mut client, &mut consumer::Config::default())
            }
            Self::Admin => properties.apply(&mut client),
        };

        // Whether settings fit together can only be said of all of them.
        match checked {
            Err(
                error @ (properties::Error::BadValue { .. } | properties::Error::UnknownKey { .. }),
            ) => Err(error),
            _ => Ok(()),
        }
    }
}

/// Returns whether a setting of the worker's file is one of clients.
pub(crate) fn is_client_setting(key: &str) -> bool {
    // A worker in a group has a name for it, which is not that of its consumers.
    key != "group.id"
        && (Properties::known_keys().binary_search(&key).is_ok()
            || admin_policy().obeyed().any(|alias| alias == key))
}
