//! Tells the broker that leads a command what this one keeps.
use crate::{
    api::services::Services,
    context::{NodeContext, internal_topics::OFFSETS_TOPIC, tasks},
    partitions::kept_data,
};
use ::metadata::MetadataImage;
use base::TopicId;
use protocol::ErrorCode;
use std::{sync::Arc, time::Duration};
use tokio::time::Instant;
use undo::{
    Error,
    catalog::{self, Fact, KeptTopic, Origin},
    messages::{Attempt, Bounds, Id, Inquiry, KeptLog, Removal, Reply},
};

/// How long a request waits for the metadata that its sender has seen.
const METADATA_TIMEOUT: Duration = Duration::from_secs(5);
const HIGH_WATERMARK_POLL: Duration = Duration::from_millis(20);

pub(super) async fn answer(services: &Arc<Services>, inquiry: &Inquiry) -> Result<Reply, Error> {
    let node = &services.node;
    match *inquiry {
        Inquiry::KeptLogs { id } => {
            await_metadata(node, |image| {
                id.is_none_or(|id| KeptTopic::of(image, id.0).is_some())
            })
            .await?;
            on_disk(services, move |services| Ok(kept_logs(services, id))).await
        }
        Inquiry::Prepare { ref attempt } => prepare(services, attempt).await,
        Inquiry::Removals { id, since_ms } => {
            await_metadata(node, |_| true).await?;
            on_disk(services, move |services| removals(services, id, since_ms)).await
        }
        Inquiry::AwaitEpoch {
            id,
            partition,
            leader_epoch,
        } => {
            let has_epoch = |image: &MetadataImage| {
                image
                    .partition(id.0, partition)
                    .is_some_and(|known| known.leader_epoch.0 >= leader_epoch)
            };
            let deadline = Instant::now() + METADATA_TIMEOUT;
            await_metadata(node, has_epoch).await?;
            await_high_watermarks(services, id, deadline).await;
            Ok(Reply::Done)
        }
        Inquiry::Purge {
            existing,
            ref forgotten,
        } => {
            await_metadata(node, |image| {
                forgotten
                    .iter()
                    .all(|id| KeptTopic::of(image, id.0).is_none())
            })
            .await?;
            on_disk(services, move |services| purge(services, existing)).await
        }
    }
}

/// Waits until consumers see what came back. Slow followers do not fail the undo, which is done.
async fn await_high_watermarks(services: &Services, id: Id, deadline: Instant) {
    while !knows_high_watermarks(services, id) {
        if Instant::now() >= deadline {
            tracing::warn!(
                topic_id = %id.0,
                "the undo is done, but consumers see all its records only when the followers have fetched them"
            );
            return;
        }
        tokio::time::sleep(HIGH_WATERMARK_POLL).await;
    }
}

/// Whether consumers see all that came back in the partitions of a topic that this broker leads.
/// A kept log can have an old high watermark, which moves only when enough followers have fetched.
fn knows_high_watermarks(services: &Services, id: Id) -> bool {
    let topics = services.topics.load_full();
    topics.by_id(id.0).is_none_or(|topic| {
        topic
            .partitions
            .values()
            .all(|partition| partition.knows_high_watermark())
    })
}

/// Waits until this broker has applied metadata that meets a condition.
pub(super) async fn await_metadata(
    node: &NodeContext,
    condition: impl Fn(&MetadataImage) -> bool,
) -> Result<(), Error> {
    let applied = tokio::time::timeout(METADATA_TIMEOUT, node.wait_for_metadata(condition)).await;
    applied.map_err(|_| not_ready(node, "its metadata is behind"))
}

/// Does work that may wait for the disk.
pub(super) async fn on_disk(
    services: &Arc<Services>,
    work: impl FnOnce(&Services) -> Result<Reply, storage::Error> + Send + 'static,
) -> Result<Reply, Error> {
    let node = &services.node;
    let failed = |error: &dyn std::fmt::Display| {
        Error::refused(
            ErrorCode::KAFKA_STORAGE_ERROR,
            format!("broker {}: {error}", node.node_id),
        )
    };
    let shared = services.clone();
    let done = tasks::blocking(&node.host.threads, move || work(&shared)).await;
    done.map_err(|error| failed(&error))?
        .map_err(|error| failed(&error))
}

fn not_ready(node: &NodeContext, reason: &str) -> Error {
    Error::NotReady {
        broker: node.node_id.0,
        reason: reason.to_owned(),
    }
}

async fn prepare(services: &Arc<Services>, attempt: &Attempt) -> Result<Reply, Error> {
    let is_reserved = |image: &MetadataImage| {
        catalog::reservation(image, attempt)
            .is_some_and(|reservation| reservation.origin != Origin::Filling)
    };
    await_metadata(&services.node, is_reserved).await?;

    let id = attempt.id;
    let offsets = services.node.image().topic_named(OFFSETS_TOPIC).cloned();
    if offsets.is_some_and(|topic| {
        topic
            .partitions
            .values()
            .any(|partition| partition.leader.is_none())
    }) {
        return Err(not_ready(&services.node, "some groups have no coordinator"));
    }
    if !services.groups.has_placed_offsets(id.0) {
        return Err(not_ready(
            &services.node,
            "its groups are loading, or wait for the end of a transaction",
        ));
    }
    on_disk(services, move |services| Ok(kept_logs(services, Some(id)))).await
}

fn kept_logs(services: &Services, id: Option<Id>) -> Reply {
    let mut logs = services.storage.kept_logs();
    if let Some(id) = id {
        logs.retain(|log| log.topic_id == id.0 && services.storage.is_readable(log));
    }

    let report = |log: &storage::KeptLog| KeptLog {
        id: Id(log.topic_id),
        partition: log.partition.partition,
        broker: services.node.node_id.0,
        directory: Id(TopicId(log.directory.0)),
        bounds: Bounds {
            start: log.start.0,
            end: log.end.0,
        },
        bytes: log.bytes,
        last_epoch: log.last_epoch.0,
        is_complete: log.is_complete,
        has_open_transaction: log.has_open_transaction,
    };
    Reply::Logs(logs.iter().map(report).collect())
}

/// Reports every log of one topic, or else those that keep something.
fn removals(
    services: &Services,
    wanted: Option<Id>,
    since_ms: i64,
) -> Result<Reply, storage::Error> {
    let mut removals = Vec::new();
    for log in services.storage.logs() {
        let Some(id) = log.topic_id().map(Id) else {
            continue;
        };
        let moves = log.start_moves();
        let retained_from = match wanted {
            Some(wanted) if wanted == id => log.retained_from(services.node.now_ms())?,
            None if !moves.is_empty() => log.kept_from(),
            _ => continue,
        };

        let start = log.log_start_offset();
        let first_wanted = moves.iter().find(|moved| moved.time_ms >= since_ms);
        removals.push(Removal {
            id,
            partition: log.partition().partition,
            broker: services.node.node_id.0,
            start: start.0,
            kept_from: log.kept_from().0,
            wanted_from: first_wanted.map_or(start, |moved| moved.from).0,
            retained_from: retained_from.0,
            bytes: log.removed_bytes(),
            first_ms: moves.first().map_or(0, |moved| moved.time_ms),
            last_ms: moves.last().map_or(0, |moved| moved.time_ms),
        });
    }
    Ok(Reply::Removals(removals))
}

fn purge(services: &Services, existing: Option<Id>) -> Result<Reply, storage::Error> {
    let Services { node, storage, .. } = services;
    let logs = storage.logs();
    for log in logs
        .iter()
        .filter(|log| existing.is_some_and(|id| log.topic_id() == Some(id.0)))
    {
        if log.log_start_offset() == log.log_end_offset() {
            // Only a closed segment can be deleted.
            log.roll(node.now_ms())?;
        }
        log.purge_removed(i64::MAX)?;
    }

    kept_data::sweep(node, storage);
    storage.remove_deleted_files(node.now_ms());
    Ok(Reply::Done)
}
