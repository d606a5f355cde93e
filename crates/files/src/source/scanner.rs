//! Lists the files of a task, reads them one after the other, and cleans them up once their last
//! offset is committed.

mod listing;
mod status;

use super::{
    file::{Batch, OpenFile, Stop},
    notes::Notes,
    path_columns::PathColumns,
    plan::{Cleanup, Plan, Route, Selection},
    progress::{MAX_CHECKSUM_BYTES, Progress},
};
use connect_api::{
    Error, Result,
    record::{
        Document, Header, Record, SourceOffsets, SourcePartition, SourceRecord, offset_tombstone,
    },
};
use file_io::{
    format::{CHUNK_SIZE, Fault, Input, json::Survey},
    settings::now_ms,
    store::{self, Entry, ErrorKind, Location, Store, if_found},
};
use schema::data::{Data, Schema};
use std::{
    cell::Cell,
    collections::{BTreeMap, HashMap, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};

/// How long a poll works at most, apart from one listing or one request.
const POLL_TIME: Duration = Duration::from_millis(500);
/// After so many failed attempts at a file whose store can be listed, the files behind it get their
/// turn.
const MAX_ATTEMPTS: u8 = 3;
/// How long a file that [may be partial](Store::may_be_partial) must be watched until its end
/// counts as that of a record.
const PARTIAL_SETTLE_TIME: Duration = Duration::from_secs(3600);
/// How many files the status names.
const MAX_SHOWN: usize = 3;

pub(super) struct Scanner {
    plan: Plan,
    /// The index of the task, and the number of tasks.
    share: (u32, u32),
    /// For each root, once it was used.
    stores: Vec<Arc<dyn Store>>,
    /// The roots of the last listing: all of the plan's for the period before, and then all for the
    /// current time.
    roots: Vec<Location>,
    /// By the name in the source partition.
    files: HashMap<String, FileState>,
    queue: VecDeque<QueuedFile>,
    open: Option<(usize, OpenFile)>,
    scans: u64,
    scan_at: Instant,
    /// What keeps a file or a folder from being read, by its name.
    problems: BTreeMap<String, String>,
    /// Bad files that were moved away, by their new path.
    set_aside: VecDeque<(usize, String, String)>,
    notes: Notes,
    /// When the store last responded.
    last_contact: Option<Instant>,
    /// The bytes of the queued files that are not read yet.
    queued_bytes: u64,
    /// The bad file after whose cleanup the task fails.
    halt_at: Option<String>,
    /// What the next poll returns, since the records before it had to go first.
    error: Option<Error>,
    is_preview: bool,
    has_returned_records: bool,
    pub(super) positions: SourceOffsets,
}

struct FileState {
    progress: Progress,
    /// Whether the worker has committed `progress`.
    is_committed: bool,
    /// Whether the file ended within a record, and may still be written.
    is_waiting: bool,
    attempts: u8,
    /// Kept for a file that grows, so that it is not surveyed from its start each time.
    survey: Option<Box<Survey>>,
    /// When the file was first seen with its size and time.
    seen_at: Instant,
    /// When the file was last known to be there.
    found_at: Cell<Instant>,
}

struct QueuedFile {
    root: usize,
    entry: Entry,
    route: Route,
    unread_bytes: u64,
}

impl FileState {
    fn new(progress: Progress) -> Self {
        let now = Instant::now();
        Self {
            progress,
            is_committed: true,
            is_waiting: false,
            attempts: 0,
            survey: None,
            seen_at: now,
            found_at: now.into(),
        }
    }

    fn has_ended(&self, entry: &Entry) -> bool {
        self.progress.describes(entry) && (self.progress.is_complete || self.progress.has_failed)
    }

    /// Returns how long the file has been seen as it is now.
    fn watched(&self, entry: &Entry) -> Duration {
        if self.progress.describes(entry) {
            self.seen_at.elapsed()
        } else {
            Duration::ZERO
        }
    }

    fn cleanup<'a>(&self, plan: &'a Plan) -> &'a Cleanup {
        if self.progress.has_failed || plan.must_keep(&self.progress) {
            &plan.error_cleanup
        } else {
            &plan.cleanup
        }
    }
}

impl Scanner {
    pub(super) fn new(plan: Plan, share: Option<(u32, u32)>) -> Self {
        Self {
            plan,
            share: share.filter(|(_, count)| *count > 0).unwrap_or((0, 1)),
            stores: Vec::new(),
            roots: Vec::new(),
            files: HashMap::new(),
            queue: VecDeque::new(),
            open: None,
            scans: 0,
            scan_at: Instant::now(),
            problems: BTreeMap::new(),
            set_aside: VecDeque::new(),
            notes: Notes::default(),
            last_contact: None,
            queued_bytes: 0,
            halt_at: None,
            error: None,
            is_preview: false,
            has_returned_records: false,
            positions: SourceOffsets::new(),
        }
    }

    pub(super) fn restore(&mut self, from: &SourceOffsets) -> Result<()> {
        // The files of a backup are shared by their partitions.
        let is_backup = matches!(self.plan.selection, Selection::Backup(_));
        for (partition, offset) in from {
            // All tasks must agree, so the files of the others count too.
            if self
                .name_in(partition)
                .is_some_and(|name| name.contains('='))
                && Progress::from_offset(offset)
                    .is_some_and(|it| it.records > 0 && it.size.is_some() && !it.has_columns)
            {
                self.plan.path_columns.withhold();
            }

            let Some(name) = self
                .name_in(partition)
                .filter(|name| is_backup || self.owns(java::hash_code(name)))
            else {
                continue;
            };

            let progress = Progress::from_offset(offset).ok_or_else(|| {
                Error::new(format!(
                    "the offset of {name} has no number `offset`; reset it"
                ))
            })?;
            if progress.is_complete && self.plan.must_keep(&progress) {
                self.problems
                    .insert(name.to_owned(), status::kept(&progress));
            }

            // The settings may have changed, so a bad file gets another attempt.
            self.files.insert(
                name.to_owned(),
                FileState::new(Progress {
                    has_failed: false,
                    ..progress
                }),
            );
        }
        Ok(())
    }

    /// Makes the task read at once what is there, change nothing, and return what its status would
    /// name.
    pub(super) fn become_preview(&mut self) {
        (self.is_preview, self.plan.tolerates_errors) = (true, true);
        (self.plan.cleanup, self.plan.error_cleanup) = (Cleanup::Keep, Cleanup::Keep);
        (self.plan.min_age, self.plan.settle_time) = (Duration::ZERO, Duration::ZERO);
    }

    pub(super) fn delivered(&mut self, offsets: &SourceOffsets) {
        for (partition, offset) in offsets {
            if let Some(tracked) = self
                .name_in(partition)
                .and_then(|name| self.files.get_mut(name))
            {
                tracked.is_committed =
                    Progress::from_offset(offset).as_ref() == Some(&tracked.progress);
            }
        }
    }

    /// Returns how long there is nothing to do.
    pub(super) fn idle_time(&self) -> Duration {
        let has_work = self.open.is_some() || !self.queue.is_empty() || self.error.is_some();
        if has_work {
            Duration::ZERO
        } else {
            self.scan_at.saturating_duration_since(Instant::now())
        }
    }

    pub(super) fn poll(&mut self, room: usize) -> Result<Vec<SourceRecord>> {
        if self.error.is_none()
            && self.open.is_none()
            && self.queue.is_empty()
            && self.scan_at <= Instant::now()
        {
            self.scan()?;
        }

        let deadline = Instant::now() + POLL_TIME;
        // Dead letters name their offsets. A record that has failed the task is in the first batch
        // of the next one, whose error names it.
        let has_all_offsets = self.plan.tolerates_errors || !self.has_returned_records;
        let mut batch = Batch {
            records: Vec::new(),
            max_records: self.plan.batch_size,
            room: room.max(1),
            deadline,
            has_all_offsets,
        };

        while self.error.is_none() && !batch.is_full() && Instant::now() < deadline {
            if let Some((root, mut file)) = self.open.take() {
                let stop = file.read(&self.plan, &mut batch);
                file.input
                    .take_notes()
                    .into_iter()
                    .for_each(|note| self.notes.add(&file.name, note));
                if file.input.outage().is_none() {
                    self.last_contact = Some(Instant::now());
                }

                match stop {
                    None => self.open = Some((root, file)),
                    Some(Stop::BadRecord(error)) => {
                        (self.open, self.error) = (Some((root, file)), Some(error));
                    }
                    Some(Stop::End) => self.close(file, None),
                    Some(Stop::Fault(fault)) => self.close(file, Some(fault)),
                }
                continue;
            }

            let Some(queued) = self.queue.pop_front() else {
                break;
            };
            self.queued_bytes -= queued.unread_bytes;

            let name = self.plan.name(&self.roots[queued.root], &queued.entry);
            if let Err(error) = if_found(self.open_or_clean_up(&name, queued)) {
                self.attempt_failed(&name, &error);
            }
        }

        if self.is_preview
            && self.error.is_none()
            && let Some((name, reason)) = self.problems.pop_first()
        {
            let record = Record::new("", Data::null());
            let partition = self.partition(&name);
            self.error = Some(Error::new(format!("{name}: {reason}")).about(SourceRecord {
                record,
                partition,
                offset: None,
            }));
        }

        self.has_returned_records |= !batch.records.is_empty();
        self.error
            .take_if(|_| batch.records.is_empty())
            .map_or(Ok(batch.records), Err)
    }

    fn name_in<'a>(&self, partition: &'a Document) -> Option<&'a str> {
        partition.get(self.plan.partition_key())?.as_str()
    }

    fn partition(&self, name: &str) -> SourcePartition {
        Arc::new([(self.plan.partition_key().to_owned(), name.into())].into())
    }

    fn owns(&self, hash: i32) -> bool {
        hash.unsigned_abs() % self.share.1 == self.share.0
    }

    fn has_work(&self, tracked: &FileState, root: usize, entry: &Entry) -> bool {
        if tracked.has_ended(entry) {
            return tracked.is_committed
                && self.is_settled(Some(tracked), root, entry)
                && *tracked.cleanup(&self.plan) != Cleanup::Keep;
        }
        self.is_whole(Some(tracked), root, entry)
            || !tracked.is_waiting
            || !tracked.progress.describes(entry)
    }

    /// Whether the end of a file also ends its last record.
    fn is_whole(&self, tracked: Option<&FileState>, root: usize, entry: &Entry) -> bool {
        let is_watched = tracked.is_some_and(|it| it.watched(entry) >= PARTIAL_SETTLE_TIME);
        self.is_settled(tracked, root, entry)
            && (is_watched || self.is_preview || !self.stores[root].may_be_partial(entry))
    }

    /// The store's clock can be ahead of ours, so a file that we have watched for long enough is
    /// settled too.
    fn is_settled(&self, tracked: Option<&FileState>, root: usize, entry: &Entry) -> bool {
        let watched = tracked.map(|it| it.watched(entry));
        self.stores[root].has_atomic_writes()
            || age(entry).max(watched.unwrap_or_default()) >= self.plan.settle_time
    }

    /// Whether a file that was just opened still had a writer. Only a source that cleans up has the
    /// right to ask.
    fn is_open_for_writing(&self, root: usize, entry: &Entry) -> bool {
        let store = &self.stores[root];
        self.plan.cleanup != Cleanup::Keep
            && !store.has_atomic_writes()
            && (store.is_being_written(&entry.path).unwrap_or(false)
                || store.stat(&entry.path).is_ok_and(|now| now != *entry))
    }

    /// Opens a queued file, or cleans it up.
    fn open_or_clean_up(
        &mut self,
        name: &str,
        QueuedFile {
            root,
            mut entry,
            route,
            ..
        }: QueuedFile,
    ) -> store::Result<()> {
        let tracked = self.files.get(name);
        // Roots can overlap, so the file may have been read since it was listed.
        if self.halt_at.as_ref().is_some_and(|it| it != name)
            || tracked.is_some_and(|it| !self.has_work(it, root, &entry))
        {
            return Ok(());
        } else if tracked.is_some_and(|it| it.has_ended(&entry)) {
            return self.clean_up(name, root, &entry);
        } else if age(&entry) < self.plan.min_age {
            return Ok(());
        }

        let reader = self.stores[root].open(&mut entry)?;
        let is_open = self.is_open_for_writing(root, &entry);
        let input = Input::new(
            reader,
            entry.size,
            name.into(),
            !is_open && self.is_whole(tracked, root, &entry),
        )?;
        let tracked = self
            .files
            .entry(name.to_owned())
            .or_insert_with(|| FileState::new(Progress::default()));
        let is_consumed = self.plan.cleanup != Cleanup::Keep;
        let may_be_touched =
            !(is_consumed || self.is_preview || self.stores[root].has_atomic_writes());
        let max_checksum_bytes = if may_be_touched {
            MAX_CHECKSUM_BYTES
        } else {
            CHUNK_SIZE
        };
        let progress = tracked
            .progress
            .resume(&entry, &input, is_consumed, max_checksum_bytes);
        let mut progress = progress
            .map_err(|error| store::Error::new(ErrorKind::Unavailable, error.to_string()))?;

        // The file gets another time when it is closed, and must not count as a new delivery then.
        progress.modified_ms.take_if(|_| is_open);
        if !tracked.progress.describes(&entry) {
            tracked.seen_at = Instant::now();
        }

        let survey = tracked
            .survey
            .take()
            .filter(|_| progress.records > 0)
            .unwrap_or_default();
        let (name, partition) = (name.to_owned(), self.partition(name));

        // An earlier position would count as lying behind the records that come now.
        self.positions.remove(&partition);
        self.halt_at = None;
        let mut headers = self
            .plan
            .envelope
            .as_ref()
            .map(|it| it.headers(&self.roots[root], &entry))
            .unwrap_or_default();
        let uri = || {
            Data::new(
                Schema::string(),
                format!("{}{}", self.roots[root].store, entry.path),
            )
        };
        headers.extend(self.plan.path_header.as_deref().map(|key| Header {
            key: key.into(),
            value: uri(),
        }));

        let mut columns = PathColumns::new(self.plan.path_columns, &self.roots[root], &entry.path);
        progress.has_columns = self.plan.path_columns.is_on() && name.contains('=');
        if columns
            .take_if(|_| !self.plan.path_columns.is_on())
            .is_some()
        {
            input.note(
                "the records lack the partition columns of their path \
                 (file.partition.columns=below adds them)",
            );
        }

        self.open = Some((
            root,
            OpenFile {
                name,
                entry,
                partition,
                route,
                input,
                progress,
                headers,
                columns,
                survey,
                reader: None,
                behind: 0,
            },
        ));
        Ok(())
    }

    fn close(&mut self, mut file: OpenFile, fault: Option<Fault>) {
        let outage = file.input.outage();
        let is_waiting = matches!(fault, Some(Fault::Incomplete(_))) && !file.input.is_settled;
        if outage.is_none() && !is_waiting {
            (file.progress.is_complete, file.progress.has_failed) =
                (fault.is_none(), fault.is_some());
            self.positions
                .insert(file.partition.clone(), file.progress.to_offset());
        }

        let tracked = self
            .files
            .get_mut(&file.name)
            .expect("an open file is tracked");
        tracked.survey = (tracked.progress.records > 0).then(|| std::mem::take(&mut file.survey));
        (tracked.progress, tracked.is_committed, tracked.is_waiting) =
            (file.progress.clone(), false, is_waiting);
        if let Some(error) = outage {
            return self.attempt_failed(&file.name, &error);
        }

        tracked.attempts = 0;
        match fault {
            None if self.plan.must_keep(&file.progress) => {
                let reason = status::kept(&file.progress);
                tracing::warn!(file = file.name, reason, "keeping a file");
                self.problems.insert(file.name, reason);
            }
            None => drop(self.problems.remove(&file.name)),
            Some(Fault::Incomplete(reason)) if is_waiting => {
                self.problems.insert(
                    file.name,
                    format!("{reason}, and may still be written (file.settle.ms)"),
                );
            }
            Some(Fault::Incomplete(reason) | Fault::Invalid(reason)) => {
                tracing::error!(
                    file = file.name,
                    records = file.progress.records,
                    reason,
                    "cannot read the rest of a file"
                );
                if self.plan.tolerates_errors && !self.is_preview {
                    self.error =
                        Some(file.dead_letter(&reason, Data::new(Schema::string(), &file.name)));
                }
                self.halt_at =
                    (self.plan.halts_on_error && !self.is_preview).then(|| file.name.clone());
                self.problems.insert(file.name, reason);
            }
        }
    }

    /// Begins anew with a listing, so that an outage keeps the order of the files.
    fn attempt_failed(&mut self, name: &str, error: &store::Error) {
        let tracked = self
            .files
            .entry(name.to_owned())
            .or_insert_with(|| FileState::new(Progress::default()));
        tracked.attempts = tracked.attempts.saturating_add(1);
        if tracked.attempts <= MAX_ATTEMPTS && error.kind != ErrorKind::Refused {
            self.queue.clear();
            (self.scan_at, self.error) =
                (Instant::now(), Some(Error::retriable(error.to_string())));
        } else if self
            .problems
            .insert(name.to_owned(), error.to_string())
            .is_none()
        {
            tracing::error!(file = name, %error, "going on with the other files");
        }
    }

    fn clean_up(&mut self, name: &str, root: usize, entry: &Entry) -> store::Result<()> {
        let store = &self.stores[root];
        let tracked = &self.files[name];

        // A writer can close the file between the first two requests.
        let is_unchanged = || store.stat(&entry.path).map(|now| now == *entry);
        if !is_unchanged()? || store.is_being_written(&entry.path)? || !is_unchanged()? {
            return Ok(());
        }

        match tracked.cleanup(&self.plan) {
            Cleanup::Keep => return Ok(()),
            Cleanup::Delete => store.delete(&entry.path)?,
            Cleanup::Move(to) => {
                let mut path = to.path(&self.roots[root], entry, self.plan.path_columns);
                if if_found(store.stat(&path))?.is_some() {
                    path = format!("{path}.{}", now_ms());
                }
                store.rename(&entry.path, &path)?;
                if let Some(reason) = self
                    .problems
                    .get(name)
                    .filter(|_| *tracked.cleanup(&self.plan) == self.plan.error_cleanup)
                {
                    self.set_aside.push_front((root, path, reason.clone()));
                    self.set_aside.truncate(MAX_SHOWN);
                }
            }
        }

        self.files.remove(name);
        // The next file of this name is another one.
        self.positions
            .insert(self.partition(name), offset_tombstone());
        if let (Some(reason), Some(_)) = (self.problems.remove(name), self.halt_at.take()) {
            self.error = Some(Error::new(format!(
                "{name}: {reason}; the file is in error.path now, and halt.on.error is true"
            )));
        }
        Ok(())
    }
}

fn age(entry: &Entry) -> Duration {
    Duration::from_millis(
        now_ms()
            .saturating_sub(entry.modified_ms)
            .try_into()
            .unwrap_or(0),
    )
}
