//! Keeps the groups' view of the cluster in step with the metadata, at a cost that depends on the
//! change alone.
use crate::{
    cluster::dynamic_config,
    context::{NodeContext, config_view},
};
use ::metadata::{
    Change, Changes, ConfigResource, ConfigResourceType, ConfigValues, MetadataImage, Partition,
    Topic,
};
use base::{CollectOrdered, LeaderEpoch, Offset, TopicId};
use group::{Cluster, GroupId};
use std::sync::Arc;
use undo::catalog::{Fact, KeptTopic, Layout, Origin, Reservation};

/// The view before any metadata.
pub(super) fn initial(node: &NodeContext) -> Cluster {
    let mut cluster = Cluster::default();
    read_all_settings(&mut cluster, node, &MetadataImage::default());
    cluster
}

/// Returns `None` if the changes do not concern groups, as those of leaders and in-sync replicas do
/// not.
pub(super) fn updated(
    before: &Cluster,
    node: &NodeContext,
    image: &MetadataImage,
    changes: &Changes,
) -> Option<Cluster> {
    let mut cluster = before.clone();
    changes
        .topics_deleted
        .iter()
        .for_each(|topic| cluster.remove_topic(topic.id));
    for topic in changed_topics(image, changes) {
        cluster.set_topic(with_racks(image, topic));
    }

    let mut has_changed = changes.features || cluster.topics_version() != before.topics_version();
    for resource in &changes.configs {
        match resource.resource_type {
            ConfigResourceType::Group => read_group_settings(&mut cluster, node, image, resource),
            ConfigResourceType::Broker => read_all_settings(&mut cluster, node, image),
            _ => match resource.undo_topic_id() {
                Some(id) => cluster.set_kept_topic(id, kept_topic(image, id)),
                None => continue,
            },
        }
        has_changed = true;
    }

    cluster.set_features(image.features().map(|(name, level)| (name.clone(), level)));
    cluster.set_metadata_offset(image.last_offset().0);
    has_changed.then_some(cluster)
}

/// Returns a deleted topic whose offsets are kept.
fn kept_topic(image: &MetadataImage, id: TopicId) -> Option<group::KeptTopic> {
    let topic = KeptTopic::of(image, id).filter(|topic| topic.positions_until_ms.is_some())?;
    let reservation =
        Reservation::of(image, id).filter(|reservation| reservation.origin != Origin::Filling);

    let truncation = match reservation.as_ref().map(|reservation| &reservation.origin) {
        Some(Origin::Backup(ends)) => {
            let restores = Layout::of(image, id)?.leader_epoch / undo::TOPIC_RESTORE_STEP;
            let before_restore = LeaderEpoch(restores * undo::TOPIC_RESTORE_STEP - 1);
            Some((before_restore, ends.iter().copied().map(Offset).collect()))
        }
        _ => None,
    };
    Some(group::KeptTopic {
        name: topic.name.into(),
        deleted_ms: topic.deleted_ms,
        returns_as: reservation.map(|reservation| reservation.attempt.name.into()),
        truncation,
    })
}

fn read_all_settings(cluster: &mut Cluster, node: &NodeContext, image: &MetadataImage) {
    // Whoever reconfigures the broker reports settings that cannot be used.
    let current = dynamic_config::current(node, image);
    let config = current.as_ref().unwrap_or(&node.config).modern_groups();
    cluster.set_config(
        config,
        config_view::group_settings(node, image, &ConfigValues::default()).0,
    );
    for (resource, _) in image.configs() {
        if resource.resource_type == ConfigResourceType::Group {
            read_group_settings(cluster, node, image, resource);
        }
    }
}

fn read_group_settings(
    cluster: &mut Cluster,
    node: &NodeContext,
    image: &MetadataImage,
    group: &ConfigResource,
) {
    let settings = image
        .config(group)
        .map(|own| config_view::group_settings(node, image, own).0);
    cluster.set_group_settings(GroupId(group.name.detached()), settings);
}

/// The topics whose partitions, replicas or racks may have changed.
fn changed_topics<'a>(image: &'a MetadataImage, changes: &'a Changes) -> Vec<&'a Arc<Topic>> {
    let changes_rack = |change: &Change<Arc<::metadata::BrokerRegistration>>| {
        change.before().and_then(|broker| broker.rack.as_ref())
            != change.after().and_then(|broker| broker.rack.as_ref())
    };
    if changes.brokers.iter().any(changes_rack) {
        return image.topics().collect();
    }

    let moved = changes.partitions.iter().filter(|update| {
        update
            .before
            .as_ref()
            .is_none_or(|before| before.replicas != update.partition.replicas)
    });
    let topics = changes
        .topics_created
        .iter()
        .chain(moved.map(|update| &update.topic));
    topics
        .map(|topic| (topic.id, topic))
        .collect_map()
        .into_values()
        .collect()
}

fn with_racks(image: &MetadataImage, topic: &Topic) -> group::Topic {
    let racks = |partition: &Arc<Partition>| {
        partition
            .replicas
            .iter()
            .filter_map(|replica| image.broker(*replica)?.rack.clone())
            .collect()
    };
    group::Topic::with_racks(
        topic.name.detached(),
        topic.id,
        topic.partitions.values().map(racks).collect(),
    )
}
