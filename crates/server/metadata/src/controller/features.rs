//! Finalized feature levels (KIP-584).
use super::{Decision, MIN_IN_SYNC_REPLICAS, configs};
use crate::{
    ConfigResource, ConfigResourceType, Error, MetadataImage, Record, VersionRange, feature,
};
use protocol::metadata_records::{ClearElrRecord, FeatureLevelRecord};
use wire::Text;

/// The level of `metadata.version` that eligible leader replicas need: Kafka's 4.0-IV1.
const ELIGIBLE_LEADER_REPLICAS_LEVEL: i16 = 23;

/// In which direction a feature level may change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpgradeType {
    /// Only up.
    Upgrade,
    /// Down, if no metadata is lost.
    SafeDowngrade,
    /// Down, even if metadata is lost.
    UnsafeDowngrade,
}

impl UpgradeType {
    /// Reads the number that the protocol uses. `None` if it is unknown.
    pub fn from_wire(value: i8) -> Option<Self> {
        match value {
            1 => Some(Self::Upgrade),
            2 => Some(Self::SafeDowngrade),
            3 => Some(Self::UnsafeDowngrade),
            _ => None,
        }
    }
}

/// A request for another level of a feature.
#[derive(Clone, Debug)]
pub struct FeatureUpdate {
    /// The name of the feature.
    pub name: Text,
    /// 0 turns the feature off.
    pub level: i16,
    /// In which direction the level may change.
    pub upgrade_type: UpgradeType,
}

/// The first records of a new cluster. The metadata version is the very first, as readers of the
/// log expect.
pub fn bootstrap(features: &[(&'static str, i16)]) -> Vec<Record> {
    let others = features
        .iter()
        .copied()
        .filter(|(name, _)| *name != feature::METADATA_VERSION);
    let metadata_version = (feature::METADATA_VERSION, feature::METADATA_VERSION_LEVEL);
    std::iter::once(metadata_version)
        .chain(others)
        .map(|(name, level)| record(&Text::from_static(name), level))
        .collect()
}

/// What belongs to [`bootstrap`] when eligible leader replicas are on: they are judged by the
/// minimum of in-sync replicas, so that all nodes must know the same one (KIP-966).
pub fn cluster_min_in_sync_replicas(minimum: i32) -> Record {
    let value = Text::from(minimum.to_string());
    configs::record(
        &ConfigResource::CLUSTER,
        &Text::from_static(MIN_IN_SYNC_REPLICAS),
        Some(&value),
    )
}

/// All of the updates or none.
///
/// `supported` says what the controllers can work with; every registered broker is asked by its
/// registration.
pub fn update_features(
    image: &MetadataImage,
    updates: &[FeatureUpdate],
    supported: &dyn Fn(&str) -> Option<VersionRange>,
    validate_only: bool,
) -> Result<Decision<()>, Error> {
    let mut records = Vec::new();
    for update in updates {
        check(image, update, supported)?;
        check_dependency(image, update, updates)?;
        let current = image.feature_level(&update.name);
        if update.level == current {
            continue;
        }
        if &*update.name == feature::ELIGIBLE_LEADER_REPLICAS_VERSION {
            match update.level {
                0 => records.push(ClearElrRecord::default().into()),
                _ => records.extend(one_minimum(image)),
            }
        }
        records.push(record(&update.name, update.level));
    }

    if validate_only {
        records.clear();
    }
    Ok(Decision { records, reply: () })
}

/// What must come before eligible leader replicas are turned on: all brokers go by the minimum of
/// the cluster (KIP-966).
fn one_minimum(image: &MetadataImage) -> Vec<Record> {
    let mut records = Vec::new();
    if image
        .config_value(&ConfigResource::CLUSTER, MIN_IN_SYNC_REPLICAS)
        .is_none()
    {
        let minimum = image.election_defaults.0.min_in_sync_replicas;
        records.push(cluster_min_in_sync_replicas(
            i32::try_from(minimum).unwrap_or(i32::MAX),
        ));
    }

    let is_of_broker = |resource: &ConfigResource| {
        resource.resource_type == ConfigResourceType::Broker && !resource.name.is_empty()
    };
    let of_brokers = image.configs().filter(|(resource, values)| {
        is_of_broker(resource) && values.contains_key(MIN_IN_SYNC_REPLICAS)
    });
    let key = Text::from_static(MIN_IN_SYNC_REPLICAS);
    records.extend(of_brokers.map(|(resource, _)| configs::record(resource, &key, None)));
    records
}

/// Refuses a level that needs a higher `metadata.version` than the cluster has after all `updates`.
fn check_dependency(
    image: &MetadataImage,
    update: &FeatureUpdate,
    updates: &[FeatureUpdate],
) -> Result<(), Error> {
    let FeatureUpdate { name, level, .. } = update;
    if **name != *feature::ELIGIBLE_LEADER_REPLICAS_VERSION || *level <= image.feature_level(name) {
        return Ok(());
    }
    let raised = updates
        .iter()
        .find(|update| *update.name == *feature::METADATA_VERSION);
    match raised.map_or(image.feature_level(feature::METADATA_VERSION), |update| {
        update.level
    }) {
        ELIGIBLE_LEADER_REPLICAS_LEVEL.. => Ok(()),
        found => Err(Error::InvalidFeatureLevel(format!(
            "level {level} of feature `{name}` needs level {ELIGIBLE_LEADER_REPLICAS_LEVEL} of \
             `metadata.version`, which is at {found}; raise that first"
        ))),
    }
}

fn record(name: &Text, feature_level: i16) -> Record {
    FeatureLevelRecord {
        name: name.clone(),
        feature_level,
    }
    .into()
}

fn check(
    image: &MetadataImage,
    update: &FeatureUpdate,
    supported: &dyn Fn(&str) -> Option<VersionRange>,
) -> Result<(), Error> {
    let FeatureUpdate {
        name,
        level,
        upgrade_type,
    } = update;
    let refuse = |text| Err(Error::InvalidFeatureLevel(text));
    if *level < 0 {
        return refuse(format!("level {level} of feature `{name}` is negative"));
    }

    let current = image.feature_level(name);
    match upgrade_type {
        UpgradeType::Upgrade if *level < current => {
            return refuse(format!(
                "feature `{name}` is at {current}; going down to {level} must be asked for as such"
            ));
        }
        UpgradeType::SafeDowngrade | UpgradeType::UnsafeDowngrade if *level > current => {
            return refuse(format!(
                "feature `{name}` is at {current}; {level} is no downgrade"
            ));
        }
        _ => {}
    }

    let one_way = [feature::METADATA_VERSION, feature::KRAFT_VERSION].contains(&&**name);
    if one_way && *level < current {
        return refuse(format!(
            "feature `{name}` cannot go back from level {current}"
        ));
    }

    match supported(name) {
        Some(range) if *level == 0 || range.contains(*level) => {}
        Some(range) => {
            let VersionRange { min, max } = range;
            return refuse(format!(
                "controllers support levels {min} to {max} of feature `{name}`, not {level}"
            ));
        }
        // What is on can be turned off, and Kafka's tool turns off all that it knows.
        None if *level == 0 && (current > 0 || feature::OF_COORDINATORS.contains(&&**name)) => {}
        None if feature::OF_COORDINATORS.contains(&&**name) => {
            return refuse(format!(
                "the controllers do not support feature `{name}`; leave it out"
            ));
        }
        None => return refuse(format!("feature `{name}` is not known")),
    }

    let lacks = |broker: &crate::BrokerRegistration| {
        let range = broker
            .features
            .get(name)
            .copied()
            .unwrap_or(VersionRange { min: 0, max: 0 });
        *level != 0 && !range.contains(*level)
    };

    match image.brokers().find(|broker| lacks(broker)) {
        Some(broker) => refuse(format!(
            "broker {} does not support level {level} of feature `{name}`; upgrade or unregister \
             it first",
            broker.id
        )),
        None => Ok(()),
    }
}
