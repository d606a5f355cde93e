//! Settings as text, by the names that Kafka's Java clients and librdkafka use.
//!
//! An unknown key is an error, which suggests the most similar one. A setting that has no effect,
//! or that is for another kind of client, gives a warning with the reason. A setting that protects
//! data or changes results, and that the client cannot obey, is an error. [`producer_policy`] and
//! its siblings have these rules.
//!
//! ```
//! use mainstem_client::{Config, Properties, consumer};
//!
//! let properties = Properties::parse("bootstrap.servers=localhost:9092\ngroup.id=billing\nfetch.wait.max.ms=100")?;
//! let (mut config, mut consumer) = (Config::new(Vec::new()), consumer::Config::default());
//! let warnings = properties.apply_to_consumer(&mut config, &mut consumer)?;
//! assert!(warnings.is_empty());
//! assert_eq!(consumer.group_id.as_deref(), Some("billing"));
//!
//! let mistyped = Properties::from_iter([("gruop.id", "billing")]);
//! let error = mistyped.apply_to_consumer(&mut config, &mut consumer).unwrap_err();
//! assert_eq!(error.to_string(), "unknown setting `gruop.id`, did you mean `group.id`?");
//! # Ok::<(), mainstem_client::properties::Error>(())
//! ```
//!
//! Values have Kafka's form: times in milliseconds, sizes in bytes, lists with commas. Files that a
//! setting names, such as certificates, are read by [`Cluster::connect`](crate::Cluster::connect).
mod clients;
mod msk;
mod policy;

use crate::{
    Config, config, consumer, producer,
    setting::{Setting, fill},
    share,
};
use ::config::policy::{Notice, Policy};
use base::{ColdSort, CollectOrdered};
pub use clients::CreateError;
pub use policy::{admin_policy, consumer_policy, producer_policy, share_consumer_policy};
use std::{collections::BTreeMap, fmt};
pub use transport::settings::Error;
#[cfg(feature = "oauth")]
pub use transport::settings::oauth_locations;

const AUTO_OFFSET_STORE: &str = "enable.auto.offset.store";

/// Settings as text, by the names that Kafka's Java clients and librdkafka use.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Properties(BTreeMap<String, String>);

/// A setting that has no effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// The key as it was given.
    pub key: String,
    /// Why it has no effect.
    pub reason: String,
}

impl From<Notice> for Warning {
    fn from(notice: Notice) -> Self {
        Self {
            key: notice.key,
            reason: notice.reason,
        }
    }
}

impl From<Warning> for Notice {
    fn from(warning: Warning) -> Self {
        Self::new(&warning.key, warning.reason)
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` has no effect: {}", self.key, self.reason)
    }
}

impl Properties {
    /// Parses the text of a `.properties` file. If a key appears more than once, its last value
    /// counts.
    pub fn parse(text: &str) -> Result<Self, Error> {
        Self::read(text.as_bytes())
    }

    /// Parses the bytes of a `.properties` file. They are UTF-8, or what a byte order mark names.
    pub fn read(bytes: &[u8]) -> Result<Self, Error> {
        match ::config::read_properties(bytes) {
            Ok(pairs) => Ok(Self(pairs)),
            Err(::config::Error::Syntax { line, reason }) => Err(Error::Syntax { line, reason }),
            Err(other) => Err(Error::Syntax {
                line: 0,
                reason: other.to_string(),
            }),
        }
    }

    /// Sets a value. It replaces an earlier value of the same key.
    pub fn set(&mut self, key: impl Into<String>, value: impl Into<String>) {
        self.0.insert(key.into(), value.into());
    }

    /// Returns the value of a key.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }

    /// Returns the keys of all settings that have an effect, sorted. Of several names for a
    /// setting, it has only the first.
    pub fn known_keys() -> Vec<&'static str> {
        let mut keys: Vec<_> = transport::settings::known_keys()
            .chain(first_names(config::SETTINGS))
            .chain(first_names(producer::SETTINGS))
            .chain(first_names(consumer::SETTINGS))
            .chain(first_names(share::SETTINGS))
            .collect();
        keys.cold_sort();
        keys.dedup();
        keys
    }

    /// Applies the settings of connections to `client`, for example for [`crate::Admin`].
    pub fn apply(&self, client: &mut Config) -> Result<Vec<Warning>, Error> {
        self.apply_common(admin_policy(), client)
    }

    /// Applies the settings of connections to `client`, and those of producers to `producer`. Other
    /// fields stay as they are.
    pub fn apply_to_producer(
        &self,
        client: &mut Config,
        producer: &mut producer::Config,
    ) -> Result<Vec<Warning>, Error> {
        let warnings = self.apply_common(producer_policy(), client)?;
        fill(producer::SETTINGS, &self.0, producer)?;
        self.reconcile_producer(client, producer)?;
        Ok(warnings)
    }

    /// Checks combinations of settings. If the program set both, they must fit together. Otherwise
    /// the default is adapted.
    fn reconcile_producer(
        &self,
        client: &Config,
        producer: &mut producer::Config,
    ) -> Result<(), Error> {
        if self.get("enable.idempotence").is_some() && producer.idempotent {
            if producer.retries == 0 {
                let reason = "an idempotent producer must be able to repeat requests";
                return conflict("retries", "enable.idempotence", reason);
            }

            if producer.acks != producer::Acks::All {
                return conflict(
                    "enable.idempotence",
                    "acks",
                    "an idempotent producer needs `acks=all`",
                );
            }

            if producer.max_in_flight > 5 {
                let key = "max.in.flight.requests.per.connection";
                return conflict(
                    "enable.idempotence",
                    key,
                    "an idempotent producer can have 5 requests in flight at most",
                );
            }
        }

        let one_attempt = producer.linger.saturating_add(client.request_timeout);
        if self.get("delivery.timeout.ms").is_some() {
            if producer.delivery_timeout < one_attempt {
                let reason = "the first must be at least the second plus `linger.ms`";
                return conflict("delivery.timeout.ms", "request.timeout.ms", reason);
            }
        } else if self.get("message.timeout.ms").is_some() {
            // As in librdkafka, this time can be shorter than one attempt.
            if producer.delivery_timeout <= producer.linger {
                let reason = "the first must be larger, or records would fail before they are sent";
                return conflict("message.timeout.ms", "linger.ms", reason);
            }
        } else if [
            "linger.ms",
            "queue.buffering.max.ms",
            "request.timeout.ms",
            "socket.timeout.ms",
        ]
        .iter()
        .any(|key| self.get(key).is_some())
        {
            producer.delivery_timeout = producer.delivery_timeout.max(one_attempt);
        }
        Ok(())
    }

    /// Applies the settings of connections to `client`, and those of consumers to `consumer`. Other
    /// fields stay as they are.
    pub fn apply_to_consumer(
        &self,
        client: &mut Config,
        consumer: &mut consumer::Config,
    ) -> Result<Vec<Warning>, Error> {
        let warnings = self.apply_common(consumer_policy(), client)?;
        fill(consumer::SETTINGS, &self.0, consumer)?;
        self.check_consumer(consumer)?;
        Ok(warnings)
    }

    fn stores_offsets_manually(&self) -> bool {
        self.get(AUTO_OFFSET_STORE)
            .is_some_and(|value| value.trim().eq_ignore_ascii_case("false"))
    }

    fn check_consumer(&self, consumer: &consumer::Config) -> Result<(), Error> {
        if consumer.group_protocol == consumer::GroupProtocol::Consumer {
            let of_broker = [
                (
                    "session.timeout.ms",
                    "with the protocol `consumer`, the broker decides; remove the first, or set \
                     `consumer.session.timeout.ms` for the group",
                ),
                (
                    "heartbeat.interval.ms",
                    "with the protocol `consumer`, the broker decides; remove the first, or set \
                     `consumer.heartbeat.interval.ms` for the group",
                ),
                (
                    "partition.assignment.strategy",
                    "with the protocol `consumer`, the broker assigns partitions; remove the \
                     first, or choose one of the broker's assignors with `group.remote.assignor`",
                ),
            ];

            if let Some((key, reason)) = of_broker
                .into_iter()
                .find(|(key, _)| self.get(key).is_some())
            {
                return conflict(key, "group.protocol", reason);
            }
        }

        if self.get("heartbeat.interval.ms").is_some()
            && consumer.heartbeat_interval >= consumer.session_timeout
        {
            let reason = "the first must be smaller, so that several heartbeats fit into a session";
            return conflict("heartbeat.interval.ms", "session.timeout.ms", reason);
        }

        if self.stores_offsets_manually()
            && consumer.group_id.is_some()
            && consumer.auto_commit_interval.is_some()
        {
            let reason = "automatic commits include all records of earlier polls; set \
                 `enable.auto.commit=false` and commit offsets in your program, or create the \
                 consumer with `Properties::consumer`";
            return conflict(AUTO_OFFSET_STORE, "enable.auto.commit", reason);
        }
        Ok(())
    }

    /// Applies the settings of connections to `client`, and those of share consumers to `share`.
    /// Other fields stay as they are.
    pub fn apply_to_share_consumer(
        &self,
        client: &mut Config,
        share: &mut share::Config,
    ) -> Result<Vec<Warning>, Error> {
        let warnings = self.apply_common(share_consumer_policy(), client)?;
        fill(share::SETTINGS, &self.0, share)?;
        Ok(warnings)
    }

    /// Judges all settings by the policy, and applies those of connections.
    fn apply_common(&self, policy: &Policy, client: &mut Config) -> Result<Vec<Warning>, Error> {
        let policies = [producer_policy, consumer_policy, share_consumer_policy];
        let mut suggestions = policies.into_iter().flat_map(|policy| policy().obeyed());
        let mut notices = transport::settings::review(policy, &self.0, &mut suggestions)?;
        for (key, by, reason) in OVERRULED {
            if let (Some(value), Some(other)) = (self.get(key), self.get(by))
                && value.trim() != other.trim()
            {
                notices.push(Notice::new(key, *reason));
            }
        }

        fill(config::SETTINGS, &self.0, client)?;
        let security = msk::translate(&self.0, &mut client.sasl)?;
        notices.extend(transport::settings::apply(
            &security,
            &mut client.tls,
            &mut client.sasl,
        )?);
        Ok(notices.into_iter().map(Warning::from).collect())
    }
}

fn first_names<C>(table: &'static [Setting<C>]) -> impl Iterator<Item = &'static str> {
    table.iter().map(|setting| setting.key)
}

fn conflict(first: &'static str, second: &'static str, reason: &str) -> Result<(), Error> {
    Err(Error::Conflict {
        first,
        second,
        reason: reason.to_owned(),
    })
}

/// Pairs of librdkafka's settings that are one setting here: the key that is ignored, the key that
/// counts, and the reason.
const OVERRULED: &[(&str, &str, &str)] = &[
    (
        "metadata.max.age.ms",
        "topic.metadata.refresh.interval.ms",
        "`topic.metadata.refresh.interval.ms` counts",
    ),
    (
        "request.timeout.ms",
        "socket.timeout.ms",
        "`socket.timeout.ms` counts",
    ),
];

/// Shows only the keys, because values can be secret.
impl fmt::Debug for Properties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl<K: Into<String>, V: Into<String>> FromIterator<(K, V)> for Properties {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(pairs: I) -> Self {
        Self(
            pairs
                .into_iter()
                .map(|(key, value)| (key.into(), value.into()))
                .collect_map(),
        )
    }
}

#[cfg(test)]
mod tests;
