//! Writes the batches of a topic from a backup into a log that no client sees yet.
//!
//! A complete log is kept like that of a deleted topic, and returns in the same way.
use super::replica::{await_metadata, on_disk};
use crate::{api::services::Services, context::config_view};
use base::Offset;
use bytes::Bytes;
use std::sync::Arc;
use storage::{CreateLog, Durability, LogConfig, TopicPartition};
use undo::{
    Error,
    catalog::{self, Fact, Layout, Origin},
    messages::{Attempt, Bounds, Reply},
};

/// The content of one request.
pub(super) struct Chunk {
    pub(super) partition: i32,
    pub(super) offset: Offset,
    pub(super) is_first: bool,
    /// Only the last one has them.
    pub(super) bounds: Option<Bounds>,
    pub(super) batches: Bytes,
}

pub(super) async fn fill(
    services: &Arc<Services>,
    attempt: &Attempt,
    chunk: Chunk,
) -> Result<Reply, Error> {
    let node = &services.node;
    let not_reserved = || Error::NotReserved(attempt.name.clone());
    await_metadata(node, |image| {
        catalog::reservation(image, attempt)
            .is_some_and(|reservation| reservation.origin == Origin::Filling)
    })
    .await
    .map_err(|_| not_reserved())?;

    let layout = Layout::of(&node.image(), attempt.id.0).ok_or_else(not_reserved)?;
    let replicas = usize::try_from(chunk.partition)
        .ok()
        .and_then(|index| layout.partitions.get(index));
    if replicas.is_none_or(|replicas| replicas.in_sync != [node.node_id.0])
        || chunk.offset < Offset::ZERO
    {
        return Err(not_reserved());
    }

    // The log is flushed once, at its end, and retention begins when it is a topic.
    let topic = config_view::proposed_topic_config(node, &layout.settings.into_iter().collect());
    let config = LogConfig {
        durability: Durability::Os,
        flush_messages: i64::MAX,
        delete: false,
        ..LogConfig::new(&topic, 1)
    };
    let create = CreateLog {
        partition: TopicPartition::new(attempt.name.as_str(), chunk.partition),
        topic_id: Some(attempt.id.0),
        config,
        directory: None,
    };
    on_disk(services, move |services| write(services, create, chunk)).await
}

fn write(services: &Services, create: CreateLog, chunk: Chunk) -> Result<Reply, storage::Error> {
    let now_ms = services.node.now_ms();
    let log = services.storage.get_or_create(create, now_ms)?;
    if chunk.is_first {
        log.truncate_fully_and_start_at(chunk.offset)?;
    }

    // A restart of this broker can have lost earlier chunks.
    let end = log.log_end_offset();
    if end != chunk.offset || log.has_gap() {
        return Err(storage::Error::UnexpectedOffset {
            base: chunk.offset,
            last: chunk.offset,
            end,
        });
    }
    log.append_as_follower(chunk.batches, now_ms)?;

    let Some(bounds) = chunk.bounds else {
        return Ok(Reply::Done);
    };
    log.set_high_watermark(Offset(bounds.end));
    log.increment_log_start_offset(Offset(bounds.start))?;
    log.purge_removed(i64::MAX)?;
    match services
        .storage
        .keep_all(std::slice::from_ref(log.partition()), true)
        .pop()
    {
        Some((_, error)) => Err(error),
        None => Ok(Reply::Done),
    }
}
