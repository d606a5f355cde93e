//! Writes the [log](super::trunk_log) of a trunk, and keeps its current rows for snapshots.
use super::{
    encoding::{Area, split_number, write_number},
    error::{Error, Result},
    exchange::{MAX_PACK_BYTES, append_to_pack, unpack},
    job::ViewJob,
    pieces::PIECE_BYTES,
    results::{FAILURE, ResultChange},
    store::{Context, successor},
    trunk_log::{Kind, Positions, TABLES_HEADER, TrunkMarker},
};
use bytes::Bytes;
use incremental::{Coverage, State};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use streams::{Headers, OutputRecord, Partitioning, WorkerContext};

const PAGE_ENTRIES: usize = 256;
/// A branch decodes a record at once, and keeps room for its rows in each operator until it commits.
/// All branches do so at the same time. Fewer rows could not be divided between two threads.
const MAX_RECORD_CHANGES: usize = 2048;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct TrunkWriter {
    next_sequence: u64,
    /// The latest snapshot begins at this offset or after it.
    snapshot_offset: Option<i64>,
    /// The key from which an unfinished snapshot goes on.
    cursor: Option<Vec<u8>>,
    has_unmarked_records: bool,
    /// Those of the last marker. Each start repeats them.
    #[serde(skip)]
    positions: Positions,
}

impl TrunkWriter {
    /// Whether a branch starts too late for the snapshots so far.
    pub(crate) fn owes_snapshot(&self, job: &ViewJob) -> bool {
        self.snapshot_offset < Some(job.latest_branch_start.latest())
    }

    /// Whether its inputs have moved since the last marker, if only past the ends of transactions.
    pub(crate) fn has_moved(&self, task: &WorkerContext<'_>) -> bool {
        self.positions != positions(task)
    }

    /// Takes a pack of rows and failures.
    pub(crate) fn accept(
        &mut self,
        job: &ViewJob,
        pack: &[u8],
        context: &mut Context<'_, '_>,
    ) -> Result<()> {
        let rows = unpack(pack)?;
        let mut changes = Vec::new();
        for &(bytes, weight) in &rows {
            changes.push((ResultChange::read(bytes).ok_or(Error::Damaged)?, weight));
        }

        // The sort is stable, so the last text of a failure counts.
        changes.sort_by_key(|(change, _)| change.key);
        for same in changes.chunk_by(|one, next| one.0.key == next.0.key) {
            let (last, _) = same[same.len() - 1];
            let key = stored_key(last.key);
            if last.key.starts_with(&[FAILURE]) {
                context.set(&key, Some(last.value).filter(|it| !it.is_empty()))?;
            } else {
                add_copies(&key, same.iter().map(|(_, weight)| weight).sum(), context)?;
            }
        }

        // No branch would take the changes before the first snapshot.
        if self.snapshot_offset.is_some() {
            for changes in rows.chunks(MAX_RECORD_CHANGES) {
                let mut part = Vec::new();
                for &(bytes, weight) in changes {
                    append_to_pack(&mut part, 0, bytes, weight);
                }
                self.write(job, Kind::Changes, part.into(), context);
            }
        }
        Ok(())
    }

    /// Writes the next record of a snapshot, if one is due. Returns whether it was.
    pub(crate) fn continue_snapshot(
        &mut self,
        job: &ViewJob,
        context: &mut Context<'_, '_>,
    ) -> Result<bool> {
        let Some(mut from) = self.cursor.take() else {
            let is_due = self.owes_snapshot(job);
            if is_due {
                self.snapshot_offset = Some(job.latest_branch_start.latest());
                self.cursor = Some(stored_key(&[]));
                self.write(job, Kind::SnapshotStart, Bytes::new(), context);
            }
            return Ok(is_due);
        };

        let pack = next_pack(&mut from, context)?;
        if pack.is_empty() {
            return Ok(false);
        }
        self.cursor = Some(from);
        self.write(job, Kind::Snapshot, pack.into(), context);
        Ok(true)
    }

    /// Ends an epoch. Without changes, it needs a marker only if it covers further offsets.
    pub(crate) fn mark(
        &mut self,
        job: &ViewJob,
        coverage: &Coverage,
        covers_more: bool,
        context: &mut Context<'_, '_>,
    ) -> Result<()> {
        if covers_more || self.has_unmarked_records || self.has_moved(context.task) {
            self.positions = positions(context.task);
            let marker = TrunkMarker {
                coverage: coverage.clone(),
                positions: self.positions.clone(),
            };
            let mut headers = Headers::default();
            if !coverage.tables().is_empty() {
                headers.push(TABLES_HEADER, serde_json::to_vec(coverage.tables())?);
            }
            self.write_with_headers(
                job,
                Kind::Marker,
                serde_json::to_vec(&marker)?.into(),
                headers,
                context,
            );
        }
        Ok(())
    }

    fn write(&mut self, job: &ViewJob, kind: Kind, value: Bytes, context: &mut Context<'_, '_>) {
        self.write_with_headers(job, kind, value, Headers::default(), context);
    }

    fn write_with_headers(
        &mut self,
        job: &ViewJob,
        kind: Kind,
        mut value: Bytes,
        headers: Headers,
        context: &mut Context<'_, '_>,
    ) {
        while value.len() > PIECE_BYTES {
            self.write(job, Kind::Fragment, value.split_to(PIECE_BYTES), context);
        }

        let record = OutputRecord {
            topic: Arc::clone(&job.result_log),
            partition: Partitioning::ByKey,
            timestamp: context.task.wall_time(),
            key: Some(kind.key(self.next_sequence).into()),
            value: Some(value),
            headers,
        };
        context.task.write_records([record]);
        self.next_sequence += 1;
        self.has_unmarked_records = kind != Kind::Marker;
    }
}

fn positions(task: &WorkerContext<'_>) -> Positions {
    let mut positions = Positions::new();
    for input in &task.sources {
        let at = input.partition();
        let of_topic = positions.entry(at.topic.to_string()).or_default();
        of_topic.extend(input.position().map(|offset| (at.partition, offset)));
    }
    positions
}

/// The value is the number of a row's copies, or the text of a failure.
fn stored_key(key: &[u8]) -> Vec<u8> {
    Area::Staged.key(0, key)
}

fn copies(mut stored: &[u8]) -> Result<i64> {
    split_number(&mut stored).ok_or(Error::Damaged)
}

fn add_copies(key: &[u8], weight: i64, context: &mut Context<'_, '_>) -> Result<()> {
    let count = context.get(key)?.as_deref().map_or(Ok(0), copies)? + weight;
    let mut value = Vec::new();
    write_number(count, &mut value);
    Ok(context.set(key, (count != 0).then_some(&value[..]))?)
}

/// Packs the entries from a key on, and moves that key past them.
fn next_pack(from: &mut Vec<u8>, context: &mut Context<'_, '_>) -> Result<Vec<u8>> {
    let end = stored_key(&[u8::MAX]);
    let mut pack = Vec::new();
    loop {
        let page = context.scan(from, &end, PAGE_ENTRIES)?;
        let Some((last, _)) = page.last() else {
            return Ok(pack);
        };
        *from = successor(last);

        for (stored, value) in &page {
            if !pack.is_empty() && pack.len() + stored.len() > MAX_PACK_BYTES {
                from.clone_from(stored);
                return Ok(pack);
            }

            let key = &stored[end.len() - 1..];
            let (value, weight) = match key {
                [FAILURE, ..] => (&value[..], 1),
                _ => (&[][..], copies(value)?),
            };
            let change = ResultChange {
                key,
                value,
                ..ResultChange::default()
            };
            append_to_pack(&mut pack, 0, &change.to_bytes(), weight);
        }
    }
}
