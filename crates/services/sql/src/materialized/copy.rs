//! A server's copy of a view's result log, from which scans read one epoch.
//!
//! Nothing follows the log in the background. Each statement reads what has come since the last
//! one, up to a marker, and takes a snapshot of the copy there.
use super::brokers::{NOT_READY, system_error};
use crate::{
    cluster::kafka::{offsets, reader_with},
    context::blocking::blocking,
    engine::definition::Definition,
    runtime::storage::{Storage, Temporary},
};
use base::CollectOrdered;
use bytes::Bytes;
use client::{
    Cluster, TopicPartition,
    admin::OffsetSpec,
    consumer::{End, FetchedBatch, OnOutOfRange, Start},
};
use query::{Condition, Error, Result, Scan, ScanRequest, SqlState, Type, Value};
use sql_topology::view::results::{FAILURE, Failure, LoggedRow, MARKER, Marker, ROW, row_key};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};
use streams::{
    State,
    backend::{Order, Snapshot, WriteBatch},
};
use tokio::sync::Mutex;

/// The `delete.retention.ms` of result logs. A copy that is half as old is read anew.
pub(super) const TOMBSTONE_RETENTION_MS: i64 = 7 * 24 * 3_600_000;
const FETCH_BYTES: usize = 4 << 20;
/// A position that only passes a transaction marker ends no poll.
const POLL_TIMEOUT: Duration = Duration::from_millis(2);
/// A generation may have stopped within an epoch, and its successor needs the copy, too.
const MARKER_TIMEOUT: Duration = Duration::from_secs(2);
const PAGE_ROWS: usize = 256;
const MAX_WARNINGS: usize = 5;

pub(crate) struct ResultCopy {
    cluster: Cluster,
    log: TopicPartition,
    storage: Arc<Storage>,
    content: Mutex<Option<Content>>,
}

/// The rows and failures of the log up to an offset.
#[derive(Clone)]
pub(super) struct Content {
    pub state: State,
    _namespace: Arc<Temporary>,
    position: i64,
    /// The latest one that was read.
    pub marker: Option<Marker>,
    /// Whether no record has followed it.
    is_at_marker: bool,
    /// When the copy was begun, or last had all of the log.
    complete_ms: i64,
}

impl ResultCopy {
    pub(super) fn new(cluster: &Cluster, topic: &str, storage: &Arc<Storage>) -> Self {
        Self {
            cluster: cluster.clone(),
            log: TopicPartition::new(topic, 0),
            storage: Arc::clone(storage),
            content: Mutex::default(),
        }
    }

    /// Reads the log to its present end, which may lie within an epoch.
    pub(super) async fn latest(&self) -> Result<Content> {
        let mut slot = self.content.lock().await;
        Box::pin(self.catch_up(&mut slot)).await.cloned()
    }

    /// Returns `None` unless the log ends with a whole epoch of this generation or a later one.
    pub(super) async fn snapshot(&self, view: &Definition) -> Result<Option<ViewSnapshot>> {
        let mut slot = self.content.lock().await;
        let content = Box::pin(self.catch_up(&mut slot)).await?;
        let marker = content
            .marker
            .filter(|it| content.is_at_marker && it.generation >= view.generation);

        match marker {
            None => Ok(None),
            Some(marker) if marker.layout == view.layout => {
                ViewSnapshot::new(&content.state, view).map(Some)
            }
            Some(_) => Err(Error::new(
                NOT_READY,
                "the materialized view has just got other columns",
            )
            .with_hint("Run the statement again.")),
        }
    }

    /// Reads to the present end, and on to the next marker if that comes soon.
    async fn catch_up<'a>(&self, slot: &'a mut Option<Content>) -> Result<&'a Content> {
        let now = host::clock::now_ms();
        let ends = offsets(
            &self.cluster,
            std::slice::from_ref(&self.log),
            OffsetSpec::Latest,
        )
        .await;
        let end = ends.map_err(system_error)?.remove(&self.log).unwrap_or(0);

        let usable = slot
            .take()
            .filter(|it| it.position <= end && now - it.complete_ms < TOMBSTONE_RETENTION_MS / 2);
        let content = slot.insert(usable.map_or_else(|| Content::empty(&self.storage, now), Ok)?);
        if content.position < end {
            self.read(content, end).await?;
        }
        content.complete_ms = now;
        Ok(content)
    }

    async fn read(&self, content: &mut Content, end: i64) -> Result<()> {
        let mut consumer = reader_with(&self.cluster, FETCH_BYTES, OnOutOfRange::Fail);
        let start = [(self.log.clone(), Start::Offset(content.position))];
        consumer
            .assign(&start, End::Never)
            .await
            .map_err(system_error)?;

        let mut last_batch = Instant::now();
        while content.position < end
            || (!content.is_at_marker && last_batch.elapsed() < MARKER_TIMEOUT)
        {
            if let Some(batch) = consumer.poll(POLL_TIMEOUT).await.map_err(system_error)? {
                blocking(|| content.apply(batch, end))?;
                last_batch = Instant::now();
            } else if let Some(next) = consumer.position(&self.log) {
                content.position = next.offset;
            }
        }
        Ok(())
    }
}

impl Content {
    fn empty(storage: &Arc<Storage>, now: i64) -> Result<Self> {
        let (state, namespace) = storage.temporary().map_err(system_error)?;
        Ok(Self {
            state,
            _namespace: Arc::new(namespace),
            position: 0,
            marker: None,
            is_at_marker: false,
            complete_ms: now,
        })
    }

    /// Applies a batch, but nothing that follows both `end` and a marker. An error changes nothing.
    fn apply(&mut self, batch: FetchedBatch, end: i64) -> Result<()> {
        let mut next = self.clone();
        let mut changes = BTreeMap::new();
        for record in batch.into_records() {
            let record = record.map_err(system_error)?;
            if next.is_at_marker && record.offset >= end {
                next.position = record.offset;
                break;
            }

            next.position = record.offset + 1;
            let key = record.key.ok_or_else(damaged)?;
            next.is_at_marker = key == MARKER;
            if next.is_at_marker {
                let json = record.value.unwrap_or_default();
                next.marker = Some(serde_json::from_slice(&json).map_err(system_error)?);
            } else {
                // A part of the batch would keep all of the broker's response in memory.
                let value = record.value.as_deref().map(Bytes::copy_from_slice);
                changes.insert(Bytes::copy_from_slice(&key), value);
            }
        }

        let batch = WriteBatch {
            cleared: Vec::new(),
            entries: changes.into_iter().collect(),
        };
        self.state.backend().write(batch).map_err(system_error)?;
        *self = next;
        Ok(())
    }
}

/// The rows of a materialized view at the end of one epoch.
#[derive(Clone)]
pub(crate) struct ViewSnapshot {
    entries: Arc<dyn Snapshot>,
    /// The first column of the key, if its values can be looked up.
    lookup_column: Option<usize>,
    /// What the rows lack.
    pub warnings: Vec<String>,
}

impl ViewSnapshot {
    /// Fails if the view's query fails in this epoch.
    fn new(state: &State, view: &Definition) -> Result<Self> {
        let entries: Arc<dyn Snapshot> = state.backend().snapshot().into();
        let warnings = check_failures(&*entries)?;

        let has_plain_values = |column: &usize| {
            let kind = view.plan.columns()[*column].kind;
            matches!(
                kind,
                Type::Int2 | Type::Int4 | Type::Int8 | Type::Text | Type::Date | Type::TimestampTz
            )
        };
        let first = view.plan.key().and_then(|key| key.first().copied());
        Ok(Self {
            entries,
            lookup_column: first.filter(has_plain_values),
            warnings,
        })
    }

    pub(crate) fn scan(&self, request: &ScanRequest) -> Box<dyn Scan> {
        let mut prefixes = vec![vec![ROW]];
        for constraint in &request.constraints {
            if let Condition::In(values) = &constraint.condition
                && Some(constraint.column) == self.lookup_column
            {
                prefixes = values
                    .chunks(1)
                    .map(row_key)
                    .collect_set()
                    .into_iter()
                    .rev()
                    .collect();
            }
        }

        Box::new(SnapshotScan {
            entries: Arc::clone(&self.entries),
            ranges: prefixes.into_iter().map(range_of).collect(),
            page: VecDeque::new(),
        })
    }
}

/// Returns the first error of an epoch, or else some of its warnings.
fn check_failures(entries: &dyn Snapshot) -> Result<Vec<String>> {
    // Several workers can report the same message.
    let mut counts = BTreeMap::<String, i64>::new();
    for entry in entries.scan(
        vec![FAILURE].into(),
        vec![FAILURE + 1].into(),
        Order::Ascending,
    ) {
        let (_, json) = entry.map_err(system_error)?;
        let failure: Failure = serde_json::from_slice(&json).map_err(system_error)?;
        if !failure.is_warning {
            let hint = "Correct the rows that the materialized view reads, or replace it \
                WITH (on_error = 'skip').";
            return Err(
                Error::new(SqlState::from_code(&failure.code), failure.message).with_hint(hint),
            );
        }

        let is_named = counts.len() < MAX_WARNINGS || counts.contains_key(&failure.message);
        let reason = if is_named {
            failure.message
        } else {
            "other reasons".to_owned()
        };
        *counts.entry(reason).or_default() += failure.count;
    }

    let warnings = counts.iter().map(|(reason, count)| {
        format!("rows that the materialized view lacks, wholly or in part: {count} ({reason})")
    });
    Ok(warnings.collect())
}

/// Returns the keys that begin with the prefix of a row's key.
fn range_of(prefix: Vec<u8>) -> (Bytes, Bytes) {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX).unwrap_or(0);
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    (prefix.into(), end.into())
}

struct SnapshotScan {
    entries: Arc<dyn Snapshot>,
    /// The last one is read next.
    ranges: Vec<(Bytes, Bytes)>,
    page: VecDeque<Bytes>,
}

impl Scan for SnapshotScan {
    fn next(&mut self, row: &mut [Value]) -> Result<bool> {
        while self.page.is_empty()
            && let Some((from, to)) = self.ranges.pop()
        {
            for entry in self.entries.scan(from, to.clone(), Order::Ascending) {
                let (key, value) = entry.map_err(system_error)?;
                if self.page.len() == PAGE_ROWS {
                    self.ranges.push((key, to));
                    break;
                }
                self.page.push_back(value);
            }
        }

        let Some(value) = self.page.pop_front() else {
            return Ok(false);
        };
        let logged = LoggedRow::read(&value).ok_or_else(damaged)?;
        let values = incremental::decode_row(logged.columns).map_err(system_error)?;
        for (slot, value) in row.iter_mut().zip(values) {
            *slot = value;
        }
        Ok(true)
    }
}

fn damaged() -> Error {
    system_error("the result log of the materialized view has a record that no server has written")
}
