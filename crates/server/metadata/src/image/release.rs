//! Up to which release level a cluster may store formats. `protocol::release` has the model.
//!
//! That is the level of the last confirmed upgrade, or of the release that has created the cluster.
//! Both facts are settings of the metadata log's own topic, like those of a restore. A finalized
//! feature would do the same, but Apache Kafka refuses a log with a feature that it does not know.
use super::{ConfigResource, ConfigResourceType, MetadataImage};
use crate::{BrokerRegistration, Record, VersionRange};
use protocol::{
    metadata_records::ConfigRecord,
    release::{OWN_LEVEL, PREVIOUS_LEVEL, UNNAMED_LEVEL, UpgradeState},
};
use std::{collections::BTreeMap, sync::Arc};
use wire::Text;

/// The name among the features of a registration whose highest level is the broker's release
/// level. UpdateFeatures with this name confirms an upgrade.
pub const MARK: &str = "mainstem.release";

/// The name among the features of a registration that tells Mainstem's brokers from Kafka's.
pub const MAINSTEM_MARK: &str = "mainstem.coordinators";

const TOPIC: Text = Text::from_static("__cluster_metadata");
const CREATED: &str = "mainstem.release.created";
const CONFIRMED: &str = "mainstem.release.confirmed";

/// Returns the record which says that this release has created the cluster.
pub fn creation_record() -> Record {
    record(CREATED, OWN_LEVEL)
}

/// Returns the record which says that the upgrade to `level` is confirmed.
pub(crate) fn confirmation_record(level: i16) -> Record {
    record(CONFIRMED, level)
}

fn record(name: &'static str, level: i16) -> Record {
    Record::from(ConfigRecord {
        resource_type: ConfigResourceType::Topic.to_wire(),
        resource_name: TOPIC,
        name: Text::from_static(name),
        value: Some(Text::from(level.to_string())),
    })
}

/// Returns the release level in the features of a registration. Kafka's brokers have none.
pub(crate) fn level_in(features: &BTreeMap<Text, VersionRange>) -> Option<i16> {
    match features.get(MARK) {
        Some(range) => Some(range.max),
        None => features
            .contains_key(MAINSTEM_MARK)
            .then_some(UNNAMED_LEVEL),
    }
}

impl MetadataImage {
    /// Returns what is stored about the upgrade to this release.
    pub fn upgrade_state(&self) -> UpgradeState {
        if self.release_setting(CONFIRMED) >= Some(OWN_LEVEL) {
            UpgradeState::Confirmed
        } else if self.release_setting(CREATED) >= Some(OWN_LEVEL) {
            UpgradeState::NewCluster
        } else {
            UpgradeState::Unconfirmed
        }
    }

    /// Whether a broker may not run beside this release, so that all must stop for the upgrade.
    ///
    /// A rolling upgrade starts only from the previous release, after the upgrade to that is
    /// confirmed. Apache Kafka's brokers always may.
    pub fn needs_full_stop(&self, broker: &BrokerRegistration) -> bool {
        let is_confirmed = self.format_level() >= Some(PREVIOUS_LEVEL);
        let lowest_level = if is_confirmed {
            PREVIOUS_LEVEL
        } else {
            OWN_LEVEL
        };
        level_in(&broker.features).is_some_and(|level| level < lowest_level)
    }

    /// Returns the highest level whose formats the cluster may store.
    pub(crate) fn format_level(&self) -> Option<i16> {
        self.release_setting(CONFIRMED)
            .max(self.release_setting(CREATED))
    }

    /// Returns a registered broker of Mainstem whose release has a lower level.
    pub(crate) fn broker_below(&self, level: i16) -> Option<&Arc<BrokerRegistration>> {
        self.brokers()
            .find(|broker| level_in(&broker.features).is_some_and(|own| own < level))
    }

    fn release_setting(&self, key: &str) -> Option<i16> {
        let values = self.config(&ConfigResource::topic(TOPIC))?;
        values.get(key)?.parse().ok()
    }
}
