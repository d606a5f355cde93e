//! Enters deleted topics into the catalog, and lets them expire.
use super::is_supported;
use crate::{
    catalog::{self, Draft, Fact, KeptTopic, Layout, Replicas, Reservation},
    messages::Id,
};
use base::NodeId;
use metadata::{
    ConfigResource, MetadataImage, Partition, Record, Topic,
    controller::{Decision, MAX_RECORDS_PER_REQUEST, UndoPolicy},
};

/// Returns the records that go before the deletion of a topic.
pub fn keep(image: &MetadataImage, topic: &Topic, policy: UndoPolicy) -> Vec<Record> {
    let mut draft = Draft::new(image);
    let positions_ms = policy.records_ms.max(policy.backups_ms);
    if positions_ms == 0 || !is_supported(image) {
        draft.forget(topic.id);
        return draft.records;
    }

    let records_ms = retention_ms(image, &topic.name, policy.records_ms);
    let until = |ms: i64| (ms > 0).then(|| policy.now_ms.saturating_add(ms));
    let kept = KeptTopic {
        id: Id(topic.id),
        name: topic.name.to_string(),
        partitions: topic.partitions.len(),
        deleted_ms: policy.now_ms,
        records_until_ms: until(records_ms),
        positions_until_ms: until(positions_ms),
    };
    draft.set(topic.id, &kept);
    if kept.records_until_ms.is_some() {
        draft.set(topic.id, &layout(image, topic));
    }
    draft.records
}

/// Returns how long the deleted records of a topic are kept: `usual_ms`, unless the topic has a
/// shorter deadline for erasure (KIP-354).
pub fn retention_ms(image: &MetadataImage, topic: &str, usual_ms: i64) -> i64 {
    let settings = image.config(&ConfigResource::topic(topic));
    let deadline = settings.and_then(|settings| settings.get("max.compaction.lag.ms"));
    let deadline_ms = deadline.and_then(|ms| ms.trim().parse().ok());
    usual_ms.min(deadline_ms.unwrap_or(i64::MAX))
}

pub(super) fn layout(image: &MetadataImage, topic: &Topic) -> Layout {
    let own = image.config(&ConfigResource::topic(topic.name.clone()));
    // A reassignment does not go on, so nothing would remove its throttles.
    let settings = own
        .into_iter()
        .flatten()
        .filter(|(key, _)| !key.ends_with(".replication.throttled.replicas"));
    let above = |epoch: fn(&Partition) -> i32| {
        let epochs = topic.partitions.values().map(|partition| epoch(partition));
        epochs.max().unwrap_or(0).saturating_add(1)
    };

    Layout {
        settings: settings
            .map(|(key, value)| (key.to_string(), value.to_string()))
            .collect(),
        partitions: topic
            .partitions
            .values()
            .map(|partition| replicas(partition))
            .collect(),
        leader_epoch: above(|partition| partition.leader_epoch.0),
        partition_epoch: above(|partition| partition.partition_epoch.0),
    }
}

fn replicas(partition: &Partition) -> Replicas {
    let matching = |is_wanted: &dyn Fn(&NodeId) -> bool| -> Vec<i32> {
        partition
            .replicas
            .iter()
            .filter(|id| is_wanted(id))
            .map(|id| id.0)
            .collect()
    };

    // An election prefers them in this order.
    let ranks = [
        &partition.isr,
        &partition.eligible_leader_replicas,
        &partition.last_known_elr,
    ];
    let best = ranks
        .into_iter()
        .find(|ids| !ids.is_empty())
        .unwrap_or(&partition.replicas);
    Replicas {
        assigned: matching(&|id| !partition.adding_replicas.contains(id)),
        in_sync: matching(&|id| best.contains(id)),
    }
}

/// Ends the reservations and removes the topics whose time is over, as far as one batch allows.
/// What is to stay for more than `longest_ms` after the deletion is left alone.
pub fn expire(image: &MetadataImage, now_ms: i64, longest_ms: i64) -> Decision<()> {
    let mut draft = Draft::new(image);
    for mut topic in catalog::all::<KeptTopic>(image) {
        let id = topic.id.0;
        let limit_ms = now_ms.min(topic.deleted_ms.saturating_add(longest_ms));
        match Reservation::of(image, id) {
            Some(reservation) if limit_ms < reservation.until_ms => continue,
            Some(_) => draft.remove::<Reservation>(id),
            None => {}
        }

        if topic
            .positions_until_ms
            .is_none_or(|until| until <= limit_ms)
        {
            draft.forget(id);
        } else if topic
            .records_until_ms
            .take_if(|until| *until <= limit_ms)
            .is_some()
        {
            draft.set(id, &topic);
            draft.remove::<Layout>(id);
        }

        if draft.records.len() >= MAX_RECORDS_PER_REQUEST {
            break;
        }
    }
    Decision {
        records: draft.records,
        reply: (),
    }
}
