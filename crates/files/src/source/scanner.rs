//! Lists the files of a task, reads them one after the other, and cleans them up once their last offset is committed.

use super::{
    file::{Batch, OpenFile, Stop},
    plan::{Cleanup, Plan, Route, expand},
    progress::Progress,
};
use crate::{
    format::{Fault, Input},
    settings::now_ms,
    store::{self, Entry, ErrorKind, Location, Store, if_found},
};
use connect_api::{
    Error, Result,
    record::{Document, Record, SourceOffsets, SourcePartition, SourceRecord},
};
use schema::data::{Data, Schema};
use std::{
    cmp::Ordering,
    collections::{BTreeMap, HashMap, HashSet, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};

/// How long a poll works at most, apart from one listing or one request.
const POLL_TIME: Duration = Duration::from_millis(500);
/// After so many failed attempts at a file whose store can be listed, the files behind it get their turn.
const MAX_ATTEMPTS: u8 = 3;
/// How many files the status names.
const MAX_SHOWN: usize = 3;

pub(super) struct Scanner {
    plan: Plan,
    /// The index of the task, and the number of tasks.
    share: (u32, u32),
    /// For each root, once it was used.
    stores: Vec<Arc<dyn Store>>,
    /// The roots of the last listing.
    roots: Vec<Location>,
    /// By the name in the source partition.
    files: HashMap<String, Tracked>,
    queue: VecDeque<Queued>,
    open: Option<(usize, OpenFile)>,
    scans: u64,
    scan_at: Instant,
    /// What keeps a file or a folder from being read, by its name.
    problems: BTreeMap<String, String>,
    /// Bad files that were moved away, by their new path.
    set_aside: VecDeque<(usize, String, String)>,
    /// The bad file after whose cleanup the task fails.
    halt_at: Option<String>,
    /// What the next poll returns, since the records before it had to go first.
    error: Option<Error>,
    is_shown: bool,
    pub(super) positions: SourceOffsets,
}

struct Tracked {
    progress: Progress,
    /// Whether the worker has committed `progress`.
    is_committed: bool,
    /// Whether the file ended within a record, and may still be written.
    is_waiting: bool,
    attempts: u8,
    /// When the file was first seen with its size and time.
    seen_at: Instant,
}

struct Queued {
    root: usize,
    entry: Entry,
    route: Route,
}

impl Tracked {
    fn new(progress: Progress) -> Self {
        Self { progress, is_committed: true, is_waiting: false, attempts: 0, seen_at: Instant::now() }
    }

    fn has_ended(&self, entry: &Entry) -> bool {
        self.progress.describes(entry) && (self.progress.is_complete || self.progress.has_failed)
    }

    fn cleanup<'a>(&self, plan: &'a Plan) -> &'a Cleanup {
        if self.progress.has_failed { &plan.error_cleanup } else { &plan.cleanup }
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
            halt_at: None,
            error: None,
            is_shown: false,
            positions: SourceOffsets::new(),
        }
    }

    pub(super) fn start(&mut self, from: &SourceOffsets) -> Result<()> {
        for (partition, offset) in from {
            let Some(name) = self.name_in(partition) else { continue };
            let progress = Progress::from_offset(offset).ok_or_else(|| {
                Error::new(format!("the offset of {name} has no number `offset`; reset it"))
            })?;
            // The settings may have changed, so a bad file gets another attempt.
            self.files.insert(name.to_owned(), Tracked::new(Progress { has_failed: false, ..progress }));
        }
        Ok(())
    }

    /// Makes the task read at once what is there, change nothing, and return what its status would name.
    pub(super) fn only_show(&mut self) {
        (self.is_shown, self.plan.tolerates_errors) = (true, true);
        (self.plan.cleanup, self.plan.error_cleanup) = (Cleanup::Keep, Cleanup::Keep);
        (self.plan.min_age, self.plan.settle_time) = (Duration::ZERO, Duration::ZERO);
    }

    pub(super) fn delivered(&mut self, offsets: &SourceOffsets) {
        for (partition, offset) in offsets {
            if let Some(tracked) = self.name_in(partition).and_then(|name| self.files.get_mut(name)) {
                tracked.is_committed = Progress::from_offset(offset).as_ref() == Some(&tracked.progress);
            }
        }
    }

    /// Returns how long there is nothing to do.
    pub(super) fn idle_time(&self) -> Duration {
        let has_work = self.open.is_some() || !self.queue.is_empty() || self.error.is_some();
        if has_work { Duration::ZERO } else { self.scan_at.saturating_duration_since(Instant::now()) }
    }

    pub(super) fn waits_for(&self) -> Option<String> {
        let problems =
            self.problems.iter().chain(self.set_aside.iter().map(|(_, path, reason)| (path, reason)));
        let shown: Vec<_> =
            problems.take(MAX_SHOWN).map(|(name, reason)| format!("{name}: {reason}")).collect();
        let more = self.problems.len() + self.set_aside.len() - shown.len();
        let more = if more > 0 { format!("; and {more} more, which the log names") } else { String::new() };
        (!shown.is_empty()).then(|| format!("files that cannot be read: {}{more}", shown.join("; ")))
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
        let mut batch =
            Batch { records: Vec::new(), max_records: self.plan.batch_size, room: room.max(1), deadline };
        while self.error.is_none() && !batch.is_full() && Instant::now() < deadline {
            if let Some((root, mut file)) = self.open.take() {
                match file.read(&self.plan, &mut batch) {
                    None => self.open = Some((root, file)),
                    Some(Stop::BadRecord(error)) => {
                        (self.open, self.error) = (Some((root, file)), Some(error));
                    }
                    Some(Stop::End) => self.close(file, None),
                    Some(Stop::Fault(fault)) => self.close(file, Some(fault)),
                }
                continue;
            }
            let Some(queued) = self.queue.pop_front() else { break };
            let name = self.plan.name(&self.roots[queued.root], &queued.entry);
            if let Err(error) = if_found(self.take_up(&name, queued)) {
                self.attempt_failed(&name, &error);
            }
        }
        if self.is_shown
            && self.error.is_none()
            && let Some((name, reason)) = self.problems.pop_first()
        {
            let (record, partition) = (Record::new("", Data::null()), self.partition(&name));
            self.error = Some(Error::new(format!("{name}: {reason}")).about(SourceRecord {
                record,
                partition,
                offset: None,
            }));
        }
        self.error.take_if(|_| batch.records.is_empty()).map_or(Ok(batch.records), Err)
    }

    fn name_in<'a>(&self, partition: &'a Document) -> Option<&'a str> {
        partition.get(self.plan.partition_key())?.as_str()
    }

    fn partition(&self, name: &str) -> SourcePartition {
        Arc::new([(self.plan.partition_key().to_owned(), name.into())].into())
    }

    /// Lists the roots, and queues the files that have something to be done.
    fn scan(&mut self) -> Result<()> {
        let started = Instant::now();
        self.roots = self.plan.roots.iter().map(expand).collect::<Result<_>>()?;
        for root in &self.roots[self.stores.len()..] {
            self.stores.push(self.plan.access.connect(root)?);
        }
        let takes_new = self.plan.max_scans.is_none_or(|max| self.scans < max);
        let (mut queue, mut present, mut missing) = (Vec::new(), HashSet::new(), Vec::new());
        for (index, root) in self.roots.iter().enumerate() {
            let listed = self.stores[index].list(&root.path, self.plan.is_recursive, &mut |entry| {
                let Some(route) = self.plan.route(root, &entry) else { return };
                let name = self.plan.name(root, &entry);
                let hash = route.origin.map_or_else(
                    || java::hash_code(&name),
                    |(partition, _)| java::hash_code(&route.topic).wrapping_add(partition),
                );
                if hash.unsigned_abs() % self.share.1 != self.share.0 {
                    return;
                }
                if self.files.get(&name).map_or(takes_new, |tracked| self.has_work(tracked, index, &entry)) {
                    queue.push(Queued { root: index, entry, route });
                }
                present.extend(self.problems.contains_key(&name).then_some(name));
            });
            if if_found(listed)?.is_none() && *root == self.plan.roots[index] {
                missing.push((root.to_string(), "there is no such folder".to_owned()));
            }
        }
        self.problems.retain(|name, _| present.contains(name));
        self.problems.extend(missing);
        self.set_aside.retain(|(root, path, _)| !matches!(if_found(self.stores[*root].stat(path)), Ok(None)));
        self.halt_at.take_if(|name| !present.contains(name));
        if self.plan.max_scans.is_some() {
            for queued in &queue {
                let name = self.plan.name(&self.roots[queued.root], &queued.entry);
                self.files.entry(name).or_insert_with(|| Tracked::new(Progress::default()));
            }
        }
        queue.sort_unstable_by(|a, b| self.compare(a, b));
        self.queue = queue.into();
        self.scans += 1;
        // Listing a large store must not take most of the time.
        self.scan_at = Instant::now() + self.plan.scan_interval.max(started.elapsed() * 10);
        Ok(())
    }

    fn compare(&self, a: &Queued, b: &Queued) -> Ordering {
        let origin = |queued: &Queued| queued.route.origin.map(|(_, offset)| offset);
        let configured =
            self.plan.order.iter().map(|compare| compare(&a.entry, &b.entry)).find(|order| order.is_ne());
        configured
            .unwrap_or_else(|| (origin(a), a.root, &a.entry.path).cmp(&(origin(b), b.root, &b.entry.path)))
    }

    fn has_work(&self, tracked: &Tracked, root: usize, entry: &Entry) -> bool {
        let is_settled = self.is_settled(Some(tracked), root, entry);
        if tracked.has_ended(entry) {
            return tracked.is_committed && is_settled && *tracked.cleanup(&self.plan) != Cleanup::Keep;
        }
        is_settled || !tracked.is_waiting || !tracked.progress.describes(entry)
    }

    /// The store's clock can be ahead of ours, so a file that we have watched for long enough is settled too.
    fn is_settled(&self, tracked: Option<&Tracked>, root: usize, entry: &Entry) -> bool {
        let watched = tracked.filter(|it| it.progress.describes(entry)).map(|it| it.seen_at.elapsed());
        self.stores[root].has_atomic_writes()
            || age(entry).max(watched.unwrap_or_default()) >= self.plan.settle_time
    }

    /// Opens a queued file, or cleans it up.
    fn take_up(&mut self, name: &str, Queued { root, mut entry, route }: Queued) -> store::Result<()> {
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
        let input = Input::new(reader, entry.size, name.into(), self.is_settled(tracked, root, &entry))?;
        let tracked = self.files.entry(name.to_owned()).or_insert_with(|| Tracked::new(Progress::default()));
        let progress = tracked.progress.resume(&entry, &input, self.plan.cleanup != Cleanup::Keep);
        let progress =
            progress.map_err(|error| store::Error::new(ErrorKind::Unavailable, error.to_string()))?;
        if !tracked.progress.describes(&entry) {
            tracked.seen_at = Instant::now();
        }
        let (name, partition) = (name.to_owned(), self.partition(name));
        // An earlier position would count as lying behind the records that come now.
        self.positions.remove(&partition);
        self.halt_at = None;
        let headers =
            self.plan.envelope.as_ref().map(|it| it.headers(&self.roots[root], &entry)).unwrap_or_default();
        self.open = Some((
            root,
            OpenFile { name, entry, partition, route, input, progress, headers, reader: None, behind: 0 },
        ));
        Ok(())
    }

    fn close(&mut self, mut file: OpenFile, fault: Option<Fault>) {
        let (outage, is_waiting) =
            (file.input.outage(), matches!(fault, Some(Fault::Incomplete(_))) && !file.input.is_settled);
        if outage.is_none() && !is_waiting {
            (file.progress.is_complete, file.progress.has_failed) = (fault.is_none(), fault.is_some());
            self.positions.insert(file.partition.clone(), file.progress.to_offset());
        }
        let tracked = self.files.get_mut(&file.name).expect("an open file is tracked");
        (tracked.progress, tracked.is_committed, tracked.is_waiting) =
            (file.progress.clone(), false, is_waiting);
        if let Some(error) = outage {
            return self.attempt_failed(&file.name, &error);
        }
        tracked.attempts = 0;
        match fault {
            None => drop(self.problems.remove(&file.name)),
            Some(Fault::Incomplete(reason)) if is_waiting => {
                self.problems
                    .insert(file.name, format!("{reason}, and may still be written (file.settle.ms)"));
            }
            Some(Fault::Incomplete(reason) | Fault::Invalid(reason)) => {
                tracing::error!(
                    file = file.name,
                    records = file.progress.records,
                    reason,
                    "cannot read the rest of a file"
                );
                if self.plan.tolerates_errors && !self.is_shown {
                    self.error = Some(file.dead_letter(&reason, Data::new(Schema::string(), &file.name)));
                }
                self.halt_at = (self.plan.halts_on_error && !self.is_shown).then(|| file.name.clone());
                self.problems.insert(file.name, reason);
            }
        }
    }

    /// Begins anew with a listing, so that an outage keeps the order of the files.
    fn attempt_failed(&mut self, name: &str, error: &store::Error) {
        let tracked = self.files.entry(name.to_owned()).or_insert_with(|| Tracked::new(Progress::default()));
        tracked.attempts = tracked.attempts.saturating_add(1);
        if tracked.attempts <= MAX_ATTEMPTS && error.kind != ErrorKind::Refused {
            self.queue.clear();
            (self.scan_at, self.error) = (Instant::now(), Some(Error::retriable(error.to_string())));
        } else if self.problems.insert(name.to_owned(), error.to_string()).is_none() {
            tracing::error!(file = name, %error, "going on with the other files");
        }
    }

    fn clean_up(&mut self, name: &str, root: usize, entry: &Entry) -> store::Result<()> {
        let (store, tracked) = (&self.stores[root], &self.files[name]);
        // A writer can close the file between the first two requests.
        let is_unchanged = || store.stat(&entry.path).map(|now| now == *entry);
        if !is_unchanged()? || store.is_being_written(&entry.path)? || !is_unchanged()? {
            return Ok(());
        }
        match tracked.cleanup(&self.plan) {
            Cleanup::Keep => return Ok(()),
            Cleanup::Delete => store.delete(&entry.path)?,
            Cleanup::Move(to) => {
                let mut path = to.path(&self.roots[root], entry);
                if if_found(store.stat(&path))?.is_some() {
                    path = format!("{path}.{}", now_ms());
                }
                store.rename(&entry.path, &path)?;
                if let Some(reason) = self.problems.get(name).filter(|_| tracked.progress.has_failed) {
                    self.set_aside.push_front((root, path, reason.clone()));
                    self.set_aside.truncate(MAX_SHOWN);
                }
            }
        }
        self.files.remove(name);
        // The next file of this name is another one.
        self.positions.insert(self.partition(name), Progress::default().to_short_offset());
        if let (Some(reason), Some(_)) = (self.problems.remove(name), self.halt_at.take()) {
            self.error = Some(Error::new(format!(
                "{name}: {reason}; the file is in error.path now, and halt.on.error is true"
            )));
        }
        Ok(())
    }
}

fn age(entry: &Entry) -> Duration {
    Duration::from_millis(now_ms().saturating_sub(entry.modified_ms).try_into().unwrap_or(0))
}
