//! Reads a view's result log into the server's state, and remembers how far it has come.
use super::{TOMBSTONE_RETENTION_MS, watch::Watchers};
use crate::{
    cluster::{
        brokers::system_error,
        kafka::{offsets, reader_with},
    },
    context::blocking::blocking,
    runtime::{
        indexed_rows::{IndexedRows, RowFormat, Upserts},
        storage::Lease,
    },
};
use bytes::Bytes;
use client::{
    Cluster, TopicPartition,
    admin::OffsetSpec,
    consumer::{Consumer, End, FetchedBatch, OnOutOfRange, Start},
};
use incremental::Coverage;
use query::Result;
use serde::{Deserialize, Serialize};
use sql_topology::view::CoveringMarker;
use sql_topology::view::results::{FAILURE, LoggedRow, MARKER, Marker, ROW};
use std::time::{Duration, Instant};

const FETCH_BYTES: usize = 4 << 20;
/// A position that only passes a transaction marker ends no poll.
const POLL_TIMEOUT: Duration = Duration::from_millis(2);
/// A generation may have stopped within an epoch, and its successor needs the copy, too.
const MARKER_TIMEOUT: Duration = Duration::from_secs(2);
const FORMAT: RowFormat = RowFormat {
    prefix: ROW,
    columns: |value| Some(LoggedRow::read(value)?.columns),
};

pub(super) struct ResultLog {
    pub cluster: Cluster,
    pub partition: TopicPartition,
}

/// The rows and failures of the log up to an offset.
pub(super) struct Replica {
    pub namespace: Lease,
    pub rows: IndexedRows<Position>,
    /// It is stored with each batch, and moves on past transaction markers in between.
    pub position: Position,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Position {
    pub next_offset: i64,
    /// The offset and the timestamp of the last record, by which a later run recognizes the log.
    last_record: Option<(i64, i64)>,
    /// The latest one that was read.
    pub marker: Option<Marker>,
    #[serde(default)]
    pub coverage: Coverage,
    /// Whether no record has followed it.
    pub is_at_marker: bool,
    /// When the replica was begun, or last had all of the log.
    complete_ms: i64,
}

impl Position {
    /// Returns the offset after the last record, which is the same on all servers.
    pub(super) fn end(&self) -> i64 {
        self.last_record.map_or(0, |(offset, _)| offset + 1)
    }
}

impl ResultLog {
    /// Returns its last stable offset.
    pub(super) async fn end(&self) -> Result<i64> {
        let partitions = std::slice::from_ref(&self.partition);
        let ends = offsets(&self.cluster, partitions, OffsetSpec::Latest).await;
        Ok(ends
            .map_err(system_error)?
            .remove(&self.partition)
            .unwrap_or(0))
    }

    async fn read_from(&self, offset: i64) -> Result<Consumer> {
        let mut consumer = reader_with(&self.cluster, FETCH_BYTES, OnOutOfRange::Fail);
        let start = [(self.partition.clone(), Start::Offset(offset))];
        consumer
            .assign(&start, End::Never)
            .await
            .map_err(system_error)?;
        Ok(consumer)
    }

    /// Returns the timestamp of the committed record at an offset before the end, if there is one.
    async fn timestamp_at(&self, offset: i64) -> Result<Option<i64>> {
        let mut consumer = self.read_from(offset).await?;
        while (consumer.position(&self.partition)).is_none_or(|next| next.offset <= offset) {
            let batch = consumer.poll(POLL_TIMEOUT).await.map_err(system_error)?;
            if let Some(record) = batch.and_then(|batch| batch.into_records().next()) {
                let record = record.map_err(system_error)?;
                return Ok((record.offset == offset).then_some(record.timestamp));
            }
        }
        Ok(None)
    }
}

impl Replica {
    /// Begins in a namespace that is empty.
    pub(super) fn new(namespace: Lease) -> Self {
        let position = Position {
            complete_ms: host::clock::now_ms(),
            ..Position::default()
        };
        let rows = IndexedRows::new(namespace.state.clone(), FORMAT, position.clone());
        Self {
            namespace,
            rows,
            position,
        }
    }

    /// Returns what an earlier run has stored, if the log still has the last record of that.
    ///
    /// A cluster that was restored from a backup has the same topic with other records.
    pub(super) async fn reopen(
        namespace: Lease,
        log: &ResultLog,
        end: i64,
    ) -> Result<Option<Self>> {
        let Some(rows) = IndexedRows::<Position>::reopen(namespace.state.clone(), FORMAT)? else {
            return Ok(None);
        };
        let position = rows.checkpoint().clone();
        let Some((offset, timestamp)) = position.last_record.filter(|(offset, _)| *offset < end)
        else {
            return Ok(None);
        };

        // What followed that record has not been compared, so it is read again.
        let position = Position {
            next_offset: offset + 1,
            ..position
        };
        let is_same_log = log.timestamp_at(offset).await? == Some(timestamp);
        Ok(is_same_log.then_some(Self {
            namespace,
            rows,
            position,
        }))
    }

    /// Whether the log has not become shorter, and still has all tombstones that are unread.
    pub(super) fn can_continue(&self, end: i64) -> bool {
        let age_ms = host::clock::now_ms() - self.position.complete_ms;
        self.position.next_offset <= end && age_ms < TOMBSTONE_RETENTION_MS / 2
    }

    /// Reads to a recent end of the log, and on to the next marker if that comes soon.
    pub(super) async fn read(
        &mut self,
        log: &ResultLog,
        end: i64,
        watchers: &Watchers,
    ) -> Result<()> {
        let began_ms = host::clock::now_ms();
        if self.position.next_offset < end {
            let mut consumer = log.read_from(self.position.next_offset).await?;
            let mut last_batch = Instant::now();
            while self.position.next_offset < end
                || (!self.position.is_at_marker && last_batch.elapsed() < MARKER_TIMEOUT)
            {
                if let Some(batch) = consumer.poll(POLL_TIMEOUT).await.map_err(system_error)? {
                    blocking(|| self.apply(batch, end, watchers))?;
                    last_batch = Instant::now();
                } else if let Some(next) = consumer.position(&log.partition) {
                    self.position.next_offset = next.offset;
                }
            }
        }
        self.position.complete_ms = began_ms;
        Ok(())
    }

    /// Applies a batch, but nothing that follows both `end` and a marker.
    fn apply(&mut self, batch: FetchedBatch, end: i64, watchers: &Watchers) -> Result<()> {
        let mut position = self.position.clone();
        let mut upserts = Upserts::new();
        for record in batch.into_records() {
            let record = record.map_err(system_error)?;
            if position.is_at_marker && record.offset >= end {
                position.next_offset = record.offset;
                break;
            }

            let key = record.key.as_deref().unwrap_or_default();
            position.next_offset = record.offset + 1;
            position.last_record = Some((record.offset, record.timestamp));
            position.is_at_marker = key == MARKER;
            match key {
                MARKER => {
                    let json = record.value.unwrap_or_default();
                    let CoveringMarker { marker, coverage } =
                        serde_json::from_slice(&json).map_err(system_error)?;
                    position.marker = Some(marker);
                    position.coverage = coverage;

                    if !watchers.is_empty() {
                        self.write(std::mem::take(&mut upserts), position.clone())?;
                        watchers.offer(&self.rows.snapshot(), &position);
                    }
                }
                [ROW | FAILURE, ..] => {
                    // A part of the batch would keep all of the broker's response in memory.
                    let value = record.value.as_deref().map(Bytes::copy_from_slice);
                    upserts.insert(Bytes::copy_from_slice(key), value);
                }
                _ => {
                    return Err(system_error(format!(
                        "the result log of the materialized view has a record that no server has \
                         written, at offset {}",
                        record.offset
                    )));
                }
            }
        }

        self.write(upserts, position)
    }

    fn write(&mut self, upserts: Upserts, position: Position) -> Result<()> {
        self.rows.write(upserts, position.clone())?;
        self.position = position;
        Ok(())
    }
}
