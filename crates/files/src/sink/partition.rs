//! The open and closed files of one topic partition, and when they are cut.

use super::{
    Target,
    commit_log::{ClosedFile, CommitLog, End, Outcome},
    content::Content,
    origin::{self, Origin},
    partitioner::escape,
    plan::Plan,
    projection,
    reset::Reset,
};
use client::TopicPartition;
use connect_api::{Error, Result, loss::Fingerprint, record::SinkRecord};
use file_io::store::{Store, if_found};
use schema::data::{Schema, Value};
use std::{collections::HashMap, fs::File, sync::Arc};

/// S3 copies at most 5 GB with one request.
const MAX_BYTES: u64 = 4 << 30;

pub(super) struct Partition {
    at: TopicPartition,
    log: CommitLog,
    /// Records before this offset are written.
    floor: i64,
    /// Where the worker must go on. Until it is told, records are passed.
    pub(super) rewind: Option<i64>,
    schema: Option<Arc<Schema>>,
    open: Segment,
    closed: Vec<ClosedFile>,
    /// The offset behind the closed files.
    closed_end: i64,
    /// Of their last record.
    last_closed: Option<Fingerprint>,
    /// The latest timestamp of the records so far, or the latest time at which one came.
    max_timestamp: i64,
    /// Whether a commit has begun and not ended. It must be repeated with the same files, so none
    /// may be added.
    is_committing: bool,
    /// Why the store may lack records, for the status.
    pub(super) warning: Option<String>,
}

/// Files that are closed together.
#[derive(Default)]
struct Segment {
    files: Vec<OpenFile>,
    /// The index of each file, by its folder below `topics.dir`.
    folders: HashMap<Arc<str>, usize>,
    /// The file of the last record.
    current: usize,
    last_record: Option<Fingerprint>,
    records: u64,
    bytes: u64,
    /// The time of the first record, by the timestamp extractor.
    first_time_ms: i64,
    /// When the clock closes the files.
    due_ms: Option<i64>,
    spill: Option<Arc<File>>,
}

struct OpenFile {
    folder: Arc<str>,
    content: Content,
    first_offset: i64,
    last_offset: i64,
}

impl Partition {
    /// Finds out where to go on, given the first record that the worker has brought.
    pub(super) fn recover(
        store: &dyn Store,
        plan: &Plan,
        first: &SinkRecord,
        origin: &Origin,
    ) -> Result<Self> {
        let at = first.at.clone();
        let mut log = CommitLog::open(store, plan, first, origin.identity.clone())?;
        let (mut floor, max_timestamp) = match log.next_offset {
            None if plan.target == Target::Hdfs => offset_in_names(store, plan, first)?,
            offset => (offset.unwrap_or(0), log.max_timestamp),
        };
        let mut rewind = (first.offset < floor).then_some(floor);

        // A record that is newer than all that were written cannot be one of them.
        let is_new = origin.is_truncated()
            || max_timestamp.is_some_and(|max| first.record.timestamp > Some(max));
        let mut repeats = None;
        if rewind.is_some() && is_new {
            return Err(created_anew(&log, floor, first));
        } else if let Some(number) = origin.new_reset(&log).filter(|_| plan.has_commit_log) {
            let old_end = floor.max(log.reset.map_or(0, |reset| reset.old_end));
            let reset = Reset {
                number,
                old_end,
                max_timestamp,
            };
            log.obey(store, plan, reset, first.offset)?;
            (floor, rewind) = (first.offset, None);
            repeats = (floor < old_end).then(|| {
                format!(
                    "{at} is written again from offset {floor}; if earlier files before offset \
                     {old_end} are still there, they can repeat records"
                )
            });
        } else if rewind.is_some() {
            tracing::info!(partition = %at, from = first.offset, to = floor, log = log.folder(), "skipping records that are written already");
        }

        let warning = match (origin.known_end(&log), log.next_offset) {
            (Some(known), Some(end)) if end < known => {
                rewind = Some(end);
                Some(rolled_back(&at, end))
            }
            (Some(known), None) if plan.has_commit_log => Some(emptied(&at, known)),
            _ => None,
        };
        let warning = warning.or(repeats);
        warning.iter().for_each(|text| tracing::warn!("{text}"));
        Ok(Self {
            warning,
            at,
            max_timestamp: log.max_timestamp.unwrap_or(0),
            log,
            floor,
            rewind,
            schema: None,
            open: Segment::default(),
            closed: Vec::new(),
            closed_end: 0,
            last_closed: None,
            is_committing: false,
        })
    }

    /// Takes a record. Returns why it can never be written, if that is so.
    pub(super) fn write(
        &mut self,
        plan: &mut Plan,
        record: &SinkRecord,
        fingerprint: Option<Fingerprint>,
        now_ms: i64,
    ) -> Result<Option<Error>> {
        let data = &record.record.value;
        self.max_timestamp = self
            .max_timestamp
            .max(now_ms)
            .max(record.record.timestamp.unwrap_or(0));
        if self.rewind.is_some() || data.value.is_null() && plan.ignores_tombstones {
            return Ok(None);
        } else if record.offset < self.floor {
            return Err(created_anew(&self.log, self.floor, record));
        } else if let Some(reset) = self.log.reset.filter(|it| it.would_replace_another(record)) {
            return Err(created_anew(&self.log, reset.old_end, record));
        } else if data.value.is_null() {
            return Ok(Some(Error::new(
                "the value is null; behavior.on.null.values=ignore skips tombstones",
            )));
        }

        assert!(
            !self.is_committing,
            "a task takes no records before its commit has ended"
        );

        let is_same = match (&self.schema, &data.schema) {
            (Some(current), Some(schema)) => Schema::same(current, schema),
            (current, schema) => current.is_none() && schema.is_none(),
        };
        let projected = if is_same {
            None
        } else {
            projection::project(plan.compatibility, data, self.schema.as_ref())
        };
        let value = projected.as_ref().unwrap_or(&data.value);
        let (folder, time_ms) = match plan.partitioner.folder(&record.record, now_ms) {
            Ok(found) => found,
            Err(reason) => return Ok(Some(Error::new(reason))),
        };
        if !is_same && projected.is_none()
            || self.open.must_close_before(plan, &folder, time_ms, value)
        {
            self.close(plan)?;
        }

        // Converters share a schema among records, so the next comparison is one of pointers.
        if projected.is_none()
            && self.schema.as_ref().map(Arc::as_ptr) != data.schema.as_ref().map(Arc::as_ptr)
        {
            self.schema.clone_from(&data.schema);
        }

        if let Err(reason) =
            self.open
                .write(plan, folder, self.schema.as_ref(), value, record.offset)
        {
            return Ok(Some(Error::new(reason)));
        }

        self.open.last_record = fingerprint;
        if self.open.records == 1 {
            (self.open.first_time_ms, self.open.due_ms) = (time_ms, plan.due_ms(now_ms));
        }
        if self.open.records >= plan.flush_size || self.open.bytes >= MAX_BYTES {
            self.close(plan)?;
        }
        Ok(None)
    }

    pub(super) fn close(&mut self, plan: &Plan) -> Result<()> {
        // A failure must leave the partition unclean, since its records are gone.
        self.is_committing = true;
        self.last_closed = self.open.last_record.or(self.last_closed);
        for OpenFile {
            folder,
            mut content,
            first_offset,
            last_offset,
        } in std::mem::take(&mut self.open).files
        {
            content
                .flush()
                .map_err(|reason| Error::new(format!("cannot end a file: {reason}")))?;
            let path = plan
                .topics
                .join(&folder)
                .join(&plan.file_name(&self.at, first_offset, last_offset))
                .path;
            self.closed.push(ClosedFile {
                path,
                content,
                staged: None,
            });
            self.closed_end = self.closed_end.max(last_offset + 1);
        }

        self.is_committing = false;
        Ok(())
    }

    /// Closes the open files if their time has come, and commits the closed ones.
    pub(super) fn commit(&mut self, store: &dyn Store, plan: &Plan, now_ms: i64) -> Result<()> {
        if !self.is_committing && self.open.due_ms.is_some_and(|due_ms| due_ms <= now_ms) {
            self.close(plan)?;
        }
        if self.closed.is_empty() {
            return Ok(());
        }

        self.is_committing = true;
        let end = End {
            next_offset: self.closed_end,
            max_timestamp: self.max_timestamp,
            last_record: self.last_closed,
        };
        let outcome = self.log.commit(store, plan, &mut self.closed, end)?;
        (self.closed, self.closed_end, self.is_committing) = (Vec::new(), 0, false);
        self.floor = self.log.next_offset.expect("the log has a commit");
        self.max_timestamp = self.max_timestamp.max(self.log.max_timestamp.unwrap_or(0));

        let at = &self.at;
        let offset = self.floor;
        let warning = match outcome {
            Outcome::Committed => return Ok(()),
            Outcome::CommittedToEmptyLog => emptied(at, offset),
            Outcome::Overtaken => {
                format!("another task has written {at}; going on at offset {offset}")
            }
            Outcome::RolledBack => rolled_back(at, offset),
        };
        tracing::warn!("{warning}");
        if outcome != Outcome::Overtaken {
            self.warning = Some(warning);
        }
        if outcome != Outcome::CommittedToEmptyLog {
            (self.open, self.rewind) = (Segment::default(), Some(offset));
        }
        Ok(())
    }

    /// Returns when [`Partition::commit`] has something to do.
    pub(super) fn due_ms(&self) -> Option<i64> {
        if self.closed.is_empty() && self.rewind.is_none() {
            self.open.due_ms
        } else {
            Some(0)
        }
    }

    /// Lets the next commit close the open files.
    pub(super) fn make_due(&mut self) {
        if self.open.records > 0 {
            self.open.due_ms = Some(0);
        }
    }

    pub(super) fn bookmark(&self) -> Option<String> {
        origin::bookmark(&self.log)
    }

    pub(super) fn last_written(&self) -> Option<Fingerprint> {
        self.log.last_record
    }

    pub(super) fn durable(&self) -> Option<i64> {
        self.log.next_offset
    }

    /// Whether all records that it took are in the store.
    pub(super) fn is_clean(&self) -> bool {
        self.open.files.is_empty()
            && self.closed.is_empty()
            && self.rewind.is_none()
            && !self.is_committing
    }

    pub(super) fn memory(&self) -> usize {
        self.open
            .files
            .iter()
            .map(|file| file.content.buffered())
            .sum()
    }

    pub(super) fn overhead(&self) -> usize {
        self.open
            .files
            .iter()
            .map(|file| file.content.overhead())
            .sum()
    }

    pub(super) fn spill(&mut self) -> Result<()> {
        for file in &mut self.open.files {
            let before = file.content.tail.len();
            file.content.flush().map_err(Error::new)?;
            self.open.bytes += (file.content.tail.len() - before) as u64;
            file.content.spill(&mut self.open.spill).map_err(|error| {
                Error::new(format!(
                    "cannot write a temporary file in {}: {error}; free room there, or set TMPDIR",
                    std::env::temp_dir().display()
                ))
            })?;
        }
        Ok(())
    }
}

impl Segment {
    fn find(&self, folder: &str) -> Option<usize> {
        let is_current = self
            .files
            .get(self.current)
            .is_some_and(|file| *file.folder == *folder);
        if is_current {
            Some(self.current)
        } else {
            self.folders.get(folder).copied()
        }
    }

    fn must_close_before(&self, plan: &Plan, folder: &str, time_ms: i64, value: &Value) -> bool {
        let is_late = plan
            .rotate_interval_ms
            .is_some_and(|interval| time_ms.saturating_sub(self.first_time_ms) >= interval);
        let has_room = match self.find(folder) {
            Some(index) => self.files[index].content.writer.fits(value),
            None => self.files.len() < plan.max_open_files,
        };
        self.records > 0 && (is_late || !has_room)
    }

    fn write(
        &mut self,
        plan: &mut Plan,
        folder: Arc<str>,
        schema: Option<&Arc<Schema>>,
        value: &Value,
        offset: i64,
    ) -> Result<(), String> {
        if let Some(index) = self.find(&folder) {
            let file = &mut self.files[index];
            let before = file.content.tail.len();
            file.content.writer.write(value, &mut file.content.tail)?;
            self.bytes += (file.content.tail.len() - before) as u64;
            (file.last_offset, self.current) = (offset, index);
        } else {
            let mut content = Content::new(plan.format.writer(schema)?, plan.gzip);
            content.writer.write(value, &mut content.tail)?;
            self.current = self.files.len();
            self.folders.insert(folder.clone(), self.current);
            self.files.push(OpenFile {
                folder,
                content,
                first_offset: offset,
                last_offset: offset,
            });
        }

        self.records += 1;
        Ok(())
    }
}

fn rolled_back(at: &TopicPartition, offset: i64) -> String {
    format!("the store has lost commits of {at}, so it is written again from offset {offset}")
}

/// A rule of the bucket may have expired the log of an idle partition, and its files too.
fn emptied(at: &TopicPartition, offset: i64) -> String {
    format!(
        "the commit log of {at} was deleted before offset {offset}; check that the earlier files \
         are there"
    )
}

fn created_anew(log: &CommitLog, floor: i64, record: &SinkRecord) -> Error {
    Error::new(format!(
        "{} is written up to offset {floor}, but has a new record at offset {}, so the topic was \
         created anew or truncated, or is that of another cluster; give the connector another \
         topics.dir, or move away its files and {}",
        record.at,
        record.offset,
        log.folder()
    ))
}

/// Returns the offset behind the files that Confluent's sink for HDFS has written, which keeps its
/// position in their names. Also returns a time that none of their records can be later than.
fn offset_in_names(
    store: &dyn Store,
    plan: &Plan,
    first: &SinkRecord,
) -> Result<(i64, Option<i64>)> {
    let delimiter = &plan.file_delimiter;
    let mut next = 0;
    let mut modified_ms = None;
    let prefix = format!(
        "{}{delimiter}{}{delimiter}",
        first.at.topic, first.at.partition
    );
    if_found(store.list(
        &plan.topics.join(&escape(&first.record.topic, true)).path,
        true,
        &mut |entry| {
            let last = entry.name().strip_prefix(&prefix).and_then(|rest| {
                rest.split_once(delimiter)?
                    .1
                    .split('.')
                    .next()?
                    .parse::<i64>()
                    .ok()
            });
            next = next.max(last.map_or(0, |last| last.saturating_add(1)));
            modified_ms = modified_ms.max(last.map(|_| entry.modified_ms));
        },
    ))?;
    Ok((next, modified_ms))
}
