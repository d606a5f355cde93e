//! What must be true of every change of the metadata, whoever decided it.
//!
//! Debug builds check it where a change is applied, so that a test finds a wrong decision at once
//! and not by its consequences.
use super::MIN_IN_SYNC_REPLICAS;
use crate::{Change, Changes, MetadataImage, Partition, PartitionUpdate, Topic};
use base::NodeId;

/// Returns what is wrong with the step from one image to a later one.
pub fn breach(before: &MetadataImage, after: &MetadataImage) -> Option<String> {
    let changes = Changes::between(before, after);
    let reused = changes
        .topics_created
        .iter()
        .filter(|topic| {
            after
                .config(&crate::ConfigResource::undo(topic.id))
                .is_none()
        })
        .find(|topic| before.was_deleted(topic.id));
    if let Some(topic) = reused {
        return Some(format!(
            "topic `{}` has the id of a deleted topic: {}",
            topic.name, topic.id
        ));
    }

    for change in &changes.brokers {
        if let Change::Updated { before, after } = change
            && before.epoch != after.epoch
            && (after.epoch < before.epoch || !after.fenced)
        {
            return Some(format!(
                "the new process of a broker takes part at once: {before:?}, {after:?}"
            ));
        }
    }

    let wrong = |update: &PartitionUpdate| {
        let wrong =
            wrong_step(update).or_else(|| wrong_state(after, &update.topic, &update.partition));
        describe(&update.topic, update.index, &update.partition, wrong?)
    };
    if let Some(wrong) = changes.partitions.iter().find_map(wrong) {
        return Some(wrong);
    }

    // A broker that cannot lead any more must have left partitions, also those that did not change.
    let is_lost = |id: NodeId| before.is_active(id) && !after.is_active(id);
    if !after.brokers().any(|broker| is_lost(broker.id)) {
        return None;
    }

    after.topics().find_map(|topic| {
        topic.partitions.iter().find_map(|(index, partition)| {
            describe(topic, *index, partition, wrong_member(after, partition)?)
        })
    })
}

fn describe(topic: &Topic, index: i32, partition: &Partition, wrong: &str) -> Option<String> {
    let eligible = &partition.eligible_leader_replicas;
    Some(format!(
        "{}-{index}: {wrong}: {partition}, eligible {eligible:?}",
        topic.name
    ))
}

fn wrong_step(update: &PartitionUpdate) -> Option<&'static str> {
    let before = update.before.as_ref()?;
    let after = &update.partition;
    if after.partition_epoch <= before.partition_epoch {
        return Some("a change without a new partition epoch");
    }
    if after.leader_epoch < before.leader_epoch {
        return Some("the leader epoch went back");
    }
    (after.leader != before.leader && after.leader_epoch == before.leader_epoch)
        .then_some("two leaders in one epoch")
}

fn wrong_state(
    image: &MetadataImage,
    topic: &Topic,
    partition: &Partition,
) -> Option<&'static str> {
    let Partition {
        isr,
        eligible_leader_replicas: eligible,
        replicas,
        leader,
        ..
    } = partition;

    if leader.is_some_and(|leader| !isr.contains(&leader)) {
        return Some("the leader is not in sync");
    }
    if isr.iter().chain(eligible).any(|id| !replicas.contains(id)) {
        return Some("a broker without a replica is in sync or eligible");
    }
    if eligible.iter().any(|id| isr.contains(id)) {
        return Some("a replica is in sync and eligible");
    }

    let needed = image
        .min_in_sync_replicas(&topic.name)
        .min(partition.replication_factor());
    let is_minimum_known = image
        .topic_setting(&topic.name, MIN_IN_SYNC_REPLICAS)
        .is_some();
    if is_minimum_known && !eligible.is_empty() && isr.len() >= needed {
        return Some("replicas are eligible although enough are in sync");
    }
    wrong_member(image, partition)
}

/// Without eligible leader replicas, the last member of the ISR stays in it, to be remembered.
fn wrong_member(image: &MetadataImage, partition: &Partition) -> Option<&'static str> {
    let is_lost = |id: &NodeId| image.broker(*id).is_some_and(|broker| !broker.is_active());
    let is_remembered = partition.leader.is_none() && partition.isr.len() == 1;
    (!is_remembered && partition.isr.iter().any(is_lost))
        .then_some("a broker that is fenced or shuts down is in sync")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Record,
        controller::{
            cluster_min_in_sync_replicas,
            testing::{broker, cluster},
        },
        feature,
    };
    use base::BrokerEpoch;
    use protocol::metadata_records::{
        BrokerRegistrationChangeRecord, FeatureLevelRecord, PartitionChangeRecord, PartitionRecord,
        RemoveTopicRecord, TopicRecord,
    };
    use uuid::Uuid;
    use wire::Text;

    const ID: Uuid = Uuid::from_u128(500);

    /// Partition 0 of a topic on brokers 1 and 2, both in sync.
    fn image() -> MetadataImage {
        let mut image = cluster(&[1, 2, 3]);
        let name = Text::from(feature::ELIGIBLE_LEADER_REPLICAS_VERSION);
        let partition = PartitionRecord {
            topic_id: ID,
            replicas: vec![1, 2],
            isr: vec![1, 2],
            leader: 1,
            leader_epoch: 5,
            partition_epoch: 9,
            ..Default::default()
        };

        let topic = TopicRecord {
            name: Text::from("t"),
            topic_id: ID,
        };
        let eligible_replicas = FeatureLevelRecord {
            name,
            feature_level: 1,
        };
        let minimum = cluster_min_in_sync_replicas(1);
        image
            .apply_all(&[
                eligible_replicas.into(),
                minimum,
                topic.into(),
                partition.into(),
            ])
            .unwrap();
        image
    }

    #[track_caller]
    fn check(records: &[Record], expected: Option<&str>) {
        let before = image();
        let mut after = before.clone();
        after.apply_all(records).unwrap();
        let found = breach(&before, &after);
        let has = |expected| found.as_ref().is_some_and(|found| found.contains(expected));
        assert!(
            expected.map_or(found.is_none(), has),
            "{found:?}, expected {expected:?}"
        );
    }

    #[test]
    fn wrong_changes_are_named() {
        let change = || PartitionChangeRecord {
            topic_id: ID,
            ..Default::default()
        };
        let isr = |isr: &[i32], leader| PartitionChangeRecord {
            isr: Some(isr.to_vec()),
            leader,
            ..change()
        };
        check(&[isr(&[2], 2).into()], None);
        check(&[isr(&[2], -2).into()], Some("the leader is not in sync"));
        check(&[isr(&[1, 3], -2).into()], Some("without a replica"));
        let eligible = |isr, eligible: &[i32]| PartitionChangeRecord {
            eligible_leader_replicas: Some(eligible.to_vec()),
            isr,
            ..change()
        };
        check(&[eligible(None, &[2]).into()], Some("in sync and eligible"));
        check(
            &[eligible(Some(vec![1]), &[2]).into()],
            Some("although enough are in sync"),
        );
        let again = |partition_epoch, leader_epoch, leader| PartitionRecord {
            topic_id: ID,
            replicas: vec![1, 2],
            isr: vec![1, 2],
            leader,
            leader_epoch,
            partition_epoch,
            ..Default::default()
        };
        check(
            &[again(9, 6, 1).into()],
            Some("without a new partition epoch"),
        );
        check(&[again(10, 4, 1).into()], Some("went back"));
        check(&[again(10, 5, 2).into()], Some("two leaders in one epoch"));

        let fence = BrokerRegistrationChangeRecord {
            broker_id: 2,
            broker_epoch: broker(2).epoch.0,
            fenced: 1,
            ..Default::default()
        };
        check(&[fence.clone().into()], Some("fenced or shuts down"));
        check(&[isr(&[1], -2).into(), fence.into()], None);
        let mut process = broker(3);
        process.epoch = BrokerEpoch(process.epoch.0 + 1);
        check(&[process.to_record().into()], Some("takes part at once"));
        process.fenced = true;
        check(&[process.to_record().into()], None);
    }

    #[test]
    fn no_topic_gets_the_id_of_a_deleted_one() {
        let mut before = image();
        before
            .apply(&RemoveTopicRecord { topic_id: ID }.into())
            .unwrap();
        let mut after = before.clone();
        after
            .apply(
                &TopicRecord {
                    name: Text::from("u"),
                    topic_id: ID,
                }
                .into(),
            )
            .unwrap();
        assert!(breach(&before, &after).unwrap().contains("deleted topic"));
    }
}
