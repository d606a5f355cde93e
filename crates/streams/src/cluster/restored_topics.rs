//! Notices that an input or an output was restored from a backup, while the rest went on.
//!
//! Such a topic has its old id, and leader epochs that count its restores. Tasks commit no leader
//! epoch, so a restore can mark their offsets with one that no leader has had.

use super::positions::report_lost_position;
use crate::{
    instance::{failures::is_outage, shared::Shared},
    model::error::Error,
    processing::{
        task::Task,
        topology::{PlanKind, SinkTopic},
    },
};
use client::{
    OnUnknownTopic, TopicPartition,
    admin::CommittedOffset,
    protocol::{
        OffsetForLeaderEpochRequest,
        offset_for_leader_epoch::request::{OffsetForLeaderPartition, OffsetForLeaderTopic},
    },
    restores::{TOPIC_RESTORE_STEP, highest_epoch, topic_restores},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::Ordering::Relaxed,
};

type Offsets = BTreeMap<TopicPartition, CommittedOffset>;

/// The rest of a marked epoch, after division by the step, if the offset is from the backup.
const FROM_BACKUP: i32 = 0;
/// The same if it is the task's last one, and lies beyond the restored records.
const BEYOND_END: i32 = TOPIC_RESTORE_STEP - 1;

/// Returns whether the results do not fit a restored input, and reports that. An offset beyond the
/// restored records moves to the first new one.
pub(super) async fn check_inputs(shared: &Shared, committed: &mut Offsets) -> Result<bool, Error> {
    let has_workers = shared.topology.0.workers.is_some();
    let mut is_lost = false;
    for (at, commit) in committed {
        if commit.leader_epoch <= 0 || commit.metadata.is_empty() {
            continue;
        }

        let loss = match commit.leader_epoch % TOPIC_RESTORE_STEP {
            FROM_BACKUP => format!(
                "the committed offset of {at} is from a backup, so the results can count records twice"
            ),
            BEYOND_END => {
                let end = end_of_epoch(shared, at, commit.leader_epoch).await?;
                let processed = std::mem::replace(&mut commit.offset, end);
                truncation(at, processed, end)
            }
            _ => continue,
        };

        // Workers have no place for a lasting loss, so they must not go on.
        if has_workers {
            return Err(Error::Topics(vec![loss]));
        }
        report_lost_position(shared, &loss)?;
        is_lost = true;
    }
    Ok(is_lost)
}

/// Describes the loss of records that the results have.
fn truncation(at: &TopicPartition, processed: i64, end: i64) -> String {
    format!(
        "{at} was processed up to offset {processed}, and was restored from a backup that ends at {end}, so the results have records that it lacks"
    )
}

async fn end_of_epoch(
    shared: &Shared,
    at: &TopicPartition,
    leader_epoch: i32,
) -> Result<i64, client::Error> {
    let partition = OffsetForLeaderPartition {
        partition: at.partition,
        current_leader_epoch: -1,
        leader_epoch,
    };
    let request = OffsetForLeaderEpochRequest {
        replica_id: -1,
        topics: vec![OffsetForLeaderTopic {
            topic: at.topic.as_ref().into(),
            partitions: vec![partition],
        }],
    };

    let cluster = shared.admin.cluster();
    cluster.fresh_topic(&at.topic, OnUnknownTopic::Fail).await?;
    let leader = cluster.leader(&at.topic, at.partition).await?;
    let response = cluster.node(leader).await?.request(&request).await?;

    let mut ends = response.topics.iter().flat_map(|topic| &topic.partitions);
    let end = ends.find(|end| end.error_code == 0 && end.end_offset >= 0);
    end.map(|end| end.end_offset)
        .ok_or_else(|| client::Error::NoLeader {
            subject: at.to_string(),
        })
}

/// Returns whether an output was restored since the task's last commit, and reports that.
pub(super) async fn check_outputs(
    shared: &Shared,
    task: &mut Task,
    committed: &Offsets,
) -> Result<bool, Error> {
    let earlier = committed
        .values()
        .filter_map(|commit| Task::output_restores_in(&commit.metadata))
        .max();
    let present = output_restores(shared).await?.or(earlier).unwrap_or(0);
    task.set_output_restores(present);
    shared.output_restores.fetch_min(present, Relaxed);

    let is_lost = earlier.is_some_and(|earlier| earlier < present);
    if is_lost {
        report_lost_position(shared, &output_loss(shared))?;
    }
    Ok(is_lost)
}

/// Fails if an output was restored since a task was opened. The next start stores the loss.
pub(super) async fn watch_outputs(shared: &Shared) -> Result<(), Error> {
    match output_restores(shared).await {
        Ok(Some(present)) if present > shared.output_restores.load(Relaxed) => {
            Err(Error::Topics(vec![output_loss(shared)]))
        }
        _ => Ok(()),
    }
}

fn output_loss(shared: &Shared) -> String {
    let names = Vec::from_iter(outputs(shared)).join("` or `");
    format!(
        "`{names}` was restored from a backup, so it lacks the results from after the restore point"
    )
}

/// Counts the restores of all outputs. `None` if one of them is missing.
async fn output_restores(shared: &Shared) -> Result<Option<i64>, client::Error> {
    let mut restores = 0;
    for name in outputs(shared) {
        let epoch = match shared
            .admin
            .cluster()
            .fresh_topic(name, OnUnknownTopic::Fail)
            .await
        {
            Ok(topic) => highest_epoch(&topic),
            Err(client::Error::UnknownTopic(_)) => -1,
            Err(error) if is_outage(&error) => return Err(error),
            Err(_) => -1,
        };
        if epoch < 0 {
            return Ok(None);
        }
        restores += i64::from(topic_restores(epoch));
    }
    Ok(Some(restores))
}

/// Returns the topics of others that the topology names as its sinks.
fn outputs(shared: &Shared) -> BTreeSet<&str> {
    let plan = &shared.topology.0;
    let nodes = plan.nodes.iter().filter(|_| plan.workers.is_none());
    nodes
        .filter_map(|node| match &node.kind {
            PlanKind::Sink(SinkTopic::One(topic)) if !topic.internal => Some(&*topic.name),
            _ => None,
        })
        .collect()
}
