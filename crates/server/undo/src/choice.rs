//! Chooses, from what the replicas report, which records come back and who has them.
use crate::{
    Error,
    catalog::Layout,
    messages::{EarlierStart, KeptLog, Outcome, Removal},
};
use base::NodeId;
use metadata::{DirectoryId, MetadataImage, Topic};
use std::collections::BTreeMap;

/// Returns, for each partition of a kept topic, the equal logs that become its in-sync replicas.
///
/// A replica that was in sync, and flushed its log at the deletion, has every acknowledged record.
/// Without one, the best log is known only when all of them have reported.
pub fn best_logs<'a>(
    image: &MetadataImage,
    name: &str,
    layout: &Layout,
    logs: &'a [KeptLog],
) -> Result<Vec<Vec<&'a KeptLog>>, Error> {
    let can_lead = |log: &&KeptLog| {
        let directory = DirectoryId(log.directory.0.0);
        let broker = image.broker(NodeId(log.broker));
        broker.is_some_and(|broker| broker.is_active() && broker.has_online(directory))
    };
    let reported: BTreeMap<_, _> = logs
        .iter()
        .filter(can_lead)
        .map(|log| ((log.partition, log.broker), log))
        .collect();

    let mut chosen = Vec::new();
    for (partition, replicas) in (0..).zip(&layout.partitions) {
        let in_sync = replicas.in_sync.iter().copied();
        let mut candidates: Vec<_> = in_sync
            .clone()
            .filter_map(|broker| reported.get(&(partition, broker)).copied())
            .collect();

        let is_offline = |id: &i32| {
            image
                .broker(NodeId(*id))
                .is_some_and(|broker| !broker.is_active())
        };
        if !candidates.iter().any(|log| log.is_complete)
            && let Some(broker) = in_sync.into_iter().find(is_offline)
        {
            return Err(Error::ReplicaOffline {
                topic: name.to_owned(),
                partition,
                broker,
            });
        }

        let progress = |log: &&KeptLog| (log.last_epoch, log.bounds.end);
        let Some(best) = candidates.iter().map(progress).max() else {
            return Err(Error::RecordsGone {
                topic: name.to_owned(),
                partition,
            });
        };
        candidates.retain(|log| progress(log) == best);
        chosen.push(candidates);
    }
    Ok(chosen)
}

/// Returns the earlier start offsets of a topic's partitions, and what they bring back.
///
/// A replica that lacks the records leaves the in-sync replicas, and copies the log anew. So records
/// come back only if most of them have them, and enough for writes to go on.
pub fn earlier_starts(
    topic: &Topic,
    min_in_sync: usize,
    removals: &[Removal],
) -> Result<(BTreeMap<i32, EarlierStart>, Outcome), Error> {
    let reported: BTreeMap<_, _> = removals
        .iter()
        .map(|removal| ((removal.partition, removal.broker), removal))
        .collect();

    let mut starts = BTreeMap::new();
    let mut outcome = Outcome::default();
    for (&index, partition) in &topic.partitions {
        let offline = |broker: NodeId| Error::ReplicaOffline {
            topic: topic.name.to_string(),
            partition: index,
            broker: broker.0,
        };
        let report_of = |broker: NodeId| {
            reported
                .get(&(index, broker.0))
                .ok_or_else(|| offline(broker))
        };
        let leader = partition
            .leader
            .ok_or_else(|| offline(partition.preferred_leader().unwrap_or(NodeId::NONE)))?;
        let leader = report_of(leader)?;

        let in_sync: Vec<&Removal> = partition
            .isr
            .iter()
            .map(|broker| report_of(*broker).copied())
            .collect::<Result<_, _>>()?;

        let least = |offset: fn(&Removal) -> i64| {
            in_sync
                .iter()
                .map(|replica| offset(replica))
                .fold(leader.start, i64::min)
        };
        let wanted = least(|replica| replica.wanted_from);
        let retained = least(|replica| replica.wanted_from.max(replica.retained_from));

        let mut firsts: Vec<_> = in_sync.iter().map(|replica| replica.kept_from).collect();
        firsts.sort_unstable();
        firsts.truncate(min_in_sync.max(in_sync.len() / 2 + 1));
        let start = firsts
            .last()
            .map_or(leader.start, |first| (*first).clamp(retained, leader.start));

        outcome.expired_offsets += retained - wanted;
        outcome.unavailable_offsets += start - retained;
        if start < leader.start {
            outcome.partitions += 1;
            outcome.offsets += leader.start - start;
            let holders = in_sync
                .iter()
                .filter(|replica| replica.kept_from <= start)
                .map(|replica| replica.broker)
                .collect();
            starts.insert(
                index,
                EarlierStart {
                    offset: start,
                    holders,
                },
            );
        }
    }

    match (starts.is_empty(), outcome.expired_offsets) {
        (true, 0) => Err(Error::NotKept(topic.name.to_string())),
        (true, _) => Err(Error::StillExpired(topic.name.to_string())),
        (false, _) => Ok((starts, outcome)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        catalog::Replicas,
        messages::{Bounds, Id},
    };
    use base::TopicId;
    use protocol::metadata_records::RegisterBrokerRecord;

    /// Brokers 1 and 2 were in sync, and 3 was not. A log is its broker, last epoch, end offset, and
    /// whether it is complete.
    fn choose(fenced: &[i32], logs: &[(i32, i32, i64, bool)]) -> Result<Vec<i32>, Error> {
        let mut image = MetadataImage::default();
        for broker_id in 1..=3 {
            let broker = RegisterBrokerRecord {
                broker_id,
                fenced: fenced.contains(&broker_id),
                ..Default::default()
            };
            image.apply(&broker.into()).unwrap();
        }
        let layout = Layout {
            settings: BTreeMap::new(),
            partitions: vec![Replicas {
                assigned: vec![1, 2, 3],
                in_sync: vec![1, 2],
            }],
            leader_epoch: 9,
            partition_epoch: 9,
        };
        let log = |&(broker, last_epoch, end, is_complete): &(i32, i32, i64, bool)| KeptLog {
            id: Id(TopicId::NONE),
            partition: 0,
            broker,
            directory: Id(TopicId::NONE),
            bounds: Bounds { start: 0, end },
            bytes: 0,
            last_epoch,
            is_complete,
            has_open_transaction: false,
        };

        let logs: Vec<_> = logs.iter().map(log).collect();
        let chosen = best_logs(&image, "t", &layout, &logs)?;
        Ok(chosen[0].iter().map(|log| log.broker).collect())
    }

    #[test]
    fn the_newest_logs_are_in_sync() {
        assert_eq!(
            choose(&[], &[(1, 4, 10, true), (2, 4, 10, true)]),
            Ok(vec![1, 2])
        );
        assert_eq!(
            choose(&[], &[(1, 4, 8, false), (2, 4, 10, false)]),
            Ok(vec![2])
        );
        assert_eq!(
            choose(&[], &[(1, 3, 12, true), (2, 4, 10, true)]),
            Ok(vec![2])
        );
        assert_eq!(
            choose(&[2], &[(1, 4, 10, true), (2, 4, 11, true)]),
            Ok(vec![1])
        );
    }

    #[test]
    fn no_log_leads_that_may_lack_acknowledged_records() {
        assert!(matches!(
            choose(&[2], &[(1, 4, 8, false)]),
            Err(Error::ReplicaOffline { broker: 2, .. })
        ));
        assert!(matches!(
            choose(&[], &[(3, 4, 8, true)]),
            Err(Error::RecordsGone { .. })
        ));
    }
}
