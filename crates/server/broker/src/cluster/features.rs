//! The features this broker can work with, and at which levels (KIP-584).
//!
//! The ranges and the levels of a new cluster are those of Kafka 4.4, except that
//! `metadata.version` starts lower. A cluster that exists keeps its levels until an operator raises
//! them.
use crate::context::{
    NodeContext,
    error::StartError,
    marks::{CLOCK_MARK, STORE_MARK, WITNESS_MARK},
};
use ::metadata::{
    Error, MetadataImage, Record, VersionRange, controller::LOG_REPORTS_MARK, feature, release,
};
use base::CollectOrdered;
use protocol::{
    metadata_records::{ConfigRecord, FeatureLevelRecord},
    release::OWN_LEVEL,
};
use quorum::VoterSet;
use std::{collections::BTreeMap, time::Duration};
use transport::Address;
use wire::Text;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Feature {
    pub name: &'static str,
    pub range: VersionRange,
    /// The level that a new cluster starts with.
    pub default_level: i16,
}

const fn feature(name: &'static str, min: i16, max: i16, default_level: i16) -> Feature {
    Feature {
        name,
        range: VersionRange { min, max },
        default_level,
    }
}

/// Kafka's 3.3-IV3, the oldest level that Kafka 4 reads.
const OLDEST_METADATA_VERSION: i16 = 7;

pub(crate) const SUPPORTED: &[Feature] = &[
    feature(feature::ELIGIBLE_LEADER_REPLICAS_VERSION, 0, 1, 1),
    feature(feature::GROUP_VERSION, 0, 1, 1),
    feature(feature::KRAFT_VERSION, 0, 1, 1),
    feature(
        feature::METADATA_VERSION,
        OLDEST_METADATA_VERSION,
        feature::MAX_METADATA_VERSION_LEVEL,
        feature::METADATA_VERSION_LEVEL,
    ),
    feature(feature::SHARE_VERSION, 0, 2, 2),
    feature(feature::STREAMS_VERSION, 0, 1, 1),
    feature(feature::TRANSACTION_VERSION, 0, 2, 2),
];

/// Returns the level of `kraft.version`, and the highest one that the quorum can be raised to. A
/// quorum that began with `controller.quorum.voters` has level 1 once a record says so.
pub(crate) fn kraft_version(node: &NodeContext) -> VersionRange {
    match node.metadata.voter_set() {
        VoterSet::InSettings | VoterSet::Fixed => VersionRange {
            min: node.image().feature_level(feature::KRAFT_VERSION),
            max: 1,
        },
        _ if has_one_static_voter(node) => VersionRange { min: 0, max: 1 },
        _ => VersionRange { min: 1, max: 1 },
    }
}

/// Whether the cluster was formatted for the one voter in `controller.quorum.voters`, and has
/// neither been upgraded nor got a second controller.
pub(crate) fn has_one_static_voter(node: &NodeContext) -> bool {
    let image = node.image();
    node.config.quorum.controller_quorum_voters.0.len() == 1
        && image.controllers().count() <= 1
        && image.feature_level(feature::KRAFT_VERSION) == 0
}

/// What a registration says that this server can work with.
pub(crate) fn registered() -> BTreeMap<Text, VersionRange> {
    let offered = SUPPORTED
        .iter()
        .map(|feature| (feature.name, feature.range));
    let marks = [release::MAINSTEM_MARK, undo::FEATURE_MARK, LOG_REPORTS_MARK]
        .map(|name| (name, VersionRange { min: 0, max: 1 }));
    let of_time_and_sites = [CLOCK_MARK, backup::standby::HANDOVER_MARK]
        .map(|name| (name, VersionRange { min: 0, max: 1 }));
    let levels = VersionRange {
        min: 0,
        max: OWN_LEVEL,
    };
    offered
        .chain(marks)
        .chain(of_time_and_sites)
        .chain([(release::MARK, levels)])
        .map(|(name, range)| (Text::from_static(name), range))
        .collect_map()
}

/// What a registration says about the broker's remote store.
pub(crate) fn store_mark(node: &NodeContext) -> Option<(Text, VersionRange)> {
    Some((
        format!("{STORE_MARK}{}", node.store_id.get()?).into(),
        VersionRange { min: 0, max: 1 },
    ))
}

/// What a registration says about keepalives.
pub(crate) fn witness_mark(node: &NodeContext) -> Option<(Text, VersionRange)> {
    let is_witness =
        node.config.node.process_roles.controller && node.config.silence_timeout().is_some();
    is_witness.then(|| {
        (
            Text::from_static(WITNESS_MARK),
            VersionRange { min: 0, max: 1 },
        )
    })
}

/// Waits until the first records of a new cluster are applied. A controller can lead before it has
/// committed them, and a broker that does not know the cluster's features cannot register for them.
pub(crate) async fn wait_for_bootstrap(node: &NodeContext) {
    const TIMEOUT: Duration = Duration::from_secs(30);
    const INTERVAL: Duration = Duration::from_millis(20);
    let applied = async {
        while node.image().features().next().is_none() {
            tokio::time::sleep(INTERVAL).await;
        }
    };
    // After that, the controller's response to the registration says what is wrong.
    let _ = tokio::time::timeout(TIMEOUT, applied).await;
}

/// Finds out whether this broker can be part of the cluster.
pub(crate) fn check_cluster(node: &NodeContext) -> Result<(), StartError> {
    let missing = missing(&node.image());
    // The features of a leading voter's own metadata were checked when it was opened.
    match node.metadata.controller() {
        Some(controller) if !missing.is_empty() => Err(refusal(&missing, &controller.address)),
        _ => Ok(()),
    }
}

fn refusal(missing: &[Missing], controller: &Address) -> StartError {
    let is_one_way = |missing: &&Missing| {
        [feature::METADATA_VERSION, feature::KRAFT_VERSION].contains(&&*missing.name)
    };
    if let Some(Missing {
        name,
        level,
        highest,
    }) = missing.iter().find(is_one_way)
    {
        return StartError::Register(format!(
            "the cluster is at level {level} of `{name}`, and this broker supports levels up to \
             {highest}; that feature cannot be lowered, so use a newer version of Mainstem"
        ));
    }

    let list = |text: fn(&Missing) -> String| missing.iter().map(text).collect::<Vec<_>>();
    StartError::Features {
        missing: list(|feature| format!("{} {}", feature.name, feature.level)).join(", "),
        command: format!(
            "kafka-features --bootstrap-controller {controller} downgrade {}",
            list(|feature| format!("--feature {}={}", feature.name, feature.highest)).join(" ")
        ),
    }
}

/// A feature that the cluster has at a higher level than this broker.
#[derive(Debug, PartialEq, Eq)]
struct Missing {
    name: Text,
    level: i16,
    /// What this broker can work with.
    highest: i16,
}

fn missing(image: &MetadataImage) -> Vec<Missing> {
    let features = image.features().map(|(name, level)| Missing {
        name: name.clone(),
        level,
        highest: max_feature_level(name),
    });
    features
        .filter(|feature| feature.level > feature.highest)
        .collect()
}

/// Whether the leading controller runs Mainstem, if its registration is known.
pub(crate) fn has_own_controllers(node: &NodeContext) -> Option<bool> {
    if node.config.node.process_roles.controller {
        return Some(true);
    }
    let leader = node.metadata.controller()?.id;
    let image = node.image();
    Some(
        image
            .controller(leader)?
            .features
            .contains_key(release::MAINSTEM_MARK),
    )
}

/// Returns the highest level of a feature with which a broker can join a cluster.
pub fn max_feature_level(name: &str) -> i16 {
    supported(name).map_or(0, |range| range.max)
}

pub(crate) fn supported(name: &str) -> Option<VersionRange> {
    SUPPORTED
        .iter()
        .find(|feature| feature.name == name)
        .map(|feature| feature.range)
}

/// What this broker makes of metadata that it `found`, of Kafka or of who formatted the folder:
/// features that it does not know are left out, a level that is older or newer than any here is an
/// error, and what a new cluster here has besides features (`ours`) comes to it where it is not set
/// and eligible leader replicas are on (KIP-966). Only a new cluster counts as created by this release.
///
/// # Errors
/// [`Error::UnsupportedVersion`]
pub(crate) fn adopt(found: Vec<Record>, ours: Vec<Record>) -> Result<Vec<Record>, Error> {
    let fits = |record: Record| match record {
        Record::FeatureLevel(level) => {
            let Some(range) = supported(&level.name) else {
                tracing::warn!(feature = %level.name, level = level.feature_level, "a feature is turned off: it is not known here");
                return Ok(None);
            };
            if !range.contains(level.feature_level) {
                return Err(out_of_range(&level, range));
            }
            Ok(Some(level.into()))
        }
        record => Ok(Some(record)),
    };

    let adopted: Result<Vec<Record>, Error> = found
        .into_iter()
        .filter_map(|record| fits(record).transpose())
        .collect();
    let mut adopted = adopted?;

    // Kafka's log and a restored one have brokers. Without any, the folder was only formatted.
    let creation = release::creation_record();
    let (creation, ours): (Vec<_>, Vec<_>) = ours.into_iter().partition(|it| *it == creation);
    let is_broker = |record: &Record| matches!(record, Record::RegisterBroker(_));
    if !adopted.iter().any(is_broker) {
        adopted.extend(creation);
    }

    let has_eligible_leader_replicas = adopted.iter().any(|record| match record {
        Record::FeatureLevel(level) => {
            &*level.name == feature::ELIGIBLE_LEADER_REPLICAS_VERSION && level.feature_level > 0
        }
        _ => false,
    });

    if has_eligible_leader_replicas {
        let is_missing = |record: &Record| match record {
            Record::Config(ours) => !adopted.iter().any(|found| sets_the_same(found, ours)),
            _ => false,
        };
        let missing: Vec<Record> = ours.into_iter().filter(is_missing).collect();
        adopted.extend(missing);
    }
    Ok(adopted)
}

fn out_of_range(level: &FeatureLevelRecord, range: VersionRange) -> Error {
    let name = &level.name;
    let found = level.feature_level;
    let VersionRange { min, max } = range;
    let advice = match found < min {
        true => {
            "raise it with the Kafka that wrote it (kafka-features upgrade), or format the \
             folder anew"
        }
        false => {
            "nothing was changed; use a newer version of Mainstem, or format the folder anew \
             with a lower --release-version"
        }
    };
    Error::UnsupportedVersion(format!(
        "the folder is at level {found} of `{name}`, and levels {min} to {max} can be read here; \
         {advice}"
    ))
}

fn sets_the_same(record: &Record, other: &ConfigRecord) -> bool {
    let place = |record: &ConfigRecord| {
        (
            record.resource_type,
            record.resource_name.clone(),
            record.name.clone(),
        )
    };
    matches!(record, Record::Config(record) if place(record) == place(other))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ::metadata::controller::{bootstrap, cluster_min_in_sync_replicas};

    #[test]
    fn a_cluster_may_have_features_that_are_missing_here() {
        let mut image = MetadataImage::default();
        for (name, feature_level) in [
            ("group.version", 2),
            ("new.version", 1),
            ("transaction.version", 2),
            (feature::METADATA_VERSION, 30),
            ("kraft.version", 1),
        ] {
            image
                .apply(
                    &FeatureLevelRecord {
                        name: name.into(),
                        feature_level,
                    }
                    .into(),
                )
                .unwrap();
        }

        let feature = |name: &str, level, highest| Missing {
            name: name.into(),
            level,
            highest,
        };
        assert_eq!(
            missing(&image),
            [feature("group.version", 2, 1), feature("new.version", 1, 0)]
        );
    }

    #[test]
    fn only_downgrades_that_kafka_carries_out_are_advised() {
        let feature = |name: &str, level, highest| Missing {
            name: name.into(),
            level,
            highest,
        };
        let advice = |missing: &[Missing]| {
            refusal(
                missing,
                &Address {
                    host: "c".to_owned(),
                    port: 9093,
                },
            )
            .to_string()
        };

        let lowered = advice(&[feature("share.version", 2, 0)]);
        assert!(
            lowered.ends_with("--bootstrap-controller c:9093 downgrade --feature share.version=0"),
            "{lowered}"
        );

        let newer = advice(&[
            feature("share.version", 2, 0),
            feature(feature::METADATA_VERSION, 36, 33),
        ]);
        assert!(
            newer.contains("level 36 of `metadata.version`") && !newer.contains("downgrade"),
            "{newer}"
        );
    }

    #[test]
    fn what_is_adopted_fits_this_broker() {
        let level = |name: &str, feature_level: i16| {
            Record::from(FeatureLevelRecord {
                name: name.into(),
                feature_level,
            })
        };
        let ours = [bootstrap(&[]), vec![cluster_min_in_sync_replicas(2)]].concat();
        let newest = feature::MAX_METADATA_VERSION_LEVEL;
        let elr = feature::ELIGIBLE_LEADER_REPLICAS_VERSION;
        let version = level(feature::METADATA_VERSION, newest);

        for (found, adopted) in [
            (vec![version.clone()], vec![version.clone()]),
            (
                vec![version.clone(), level("no.such", 1)],
                vec![version.clone()],
            ),
            (
                vec![version.clone(), level("transaction.version", 2)],
                vec![version.clone(), level("transaction.version", 2)],
            ),
            (
                vec![level(feature::METADATA_VERSION, 21)],
                vec![level(feature::METADATA_VERSION, 21)],
            ),
            (
                vec![version.clone(), level(elr, 1)],
                vec![
                    version.clone(),
                    level(elr, 1),
                    cluster_min_in_sync_replicas(2),
                ],
            ),
            (
                vec![
                    version.clone(),
                    level(elr, 1),
                    cluster_min_in_sync_replicas(1),
                ],
                vec![version, level(elr, 1), cluster_min_in_sync_replicas(1)],
            ),
        ] {
            assert_eq!(
                adopt(found.clone(), ours.clone()).unwrap(),
                adopted,
                "{found:?}"
            );
        }

        let old = level(feature::METADATA_VERSION, OLDEST_METADATA_VERSION - 1);
        let too_new = adopt(
            vec![level(feature::METADATA_VERSION, newest + 1)],
            Vec::new(),
        )
        .unwrap_err()
        .to_string();
        assert!(
            too_new.contains("at level 34 of `metadata.version`"),
            "{too_new}"
        );

        let refused = adopt(vec![old, level(elr, 1)], ours)
            .unwrap_err()
            .to_string();
        assert!(
            refused.contains("at level 6 of `metadata.version`, and levels 7 to 33"),
            "{refused}"
        );
    }
}
