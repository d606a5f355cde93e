//! The metadata log as openraft wants it: entries by index.
//!
//! What is in memory (`log_state`) runs ahead of the disk: an entry can be read as soon as it was
//! appended, and leaves memory only once it is flushed. The files are written by one thread
//! (`writer`), in the order of the calls.
//!
//! Recovery counts indexes from an anchor: without a snapshot the first batch is entry 0; with one,
//! the batch at its end offset follows the last entry that it holds. What lies before is as good as
//! purged, whether its file is gone or not. It has two steps: [`RecoveredLog::read`] changes
//! nothing, so that a folder can still be refused; [`LogStore::open`] cuts off what a crash left
//! behind, and goes on from there.
use crate::{
    disk::{self, invalid},
    entry, flushed_offset,
    log_state::{EntryLocation, PurgedFiles, RollAt, State},
    quorum_state::{self, QuorumState},
    raft_types::{
        Entry, EntryPayload, LogId, Membership, Metadata, MetadataBatch, StoredMembership, Vote,
        VoterKey,
    },
    segments::{self, LogHints},
    writer::{self, Append, Command, Done, Reservation, Write, Writer},
};
use base::{LeaderEpoch, Offset};
use bytes::Bytes;
pub(crate) use host::clock::now_ms;
use host::{
    Host,
    files::{self, FileSystem},
    threads::Worker,
};
use openraft::{
    OptionalSend,
    storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage},
};
use parking_lot::Mutex;
use records::RecordBatch;
use std::{
    fmt::Debug,
    io,
    ops::{Bound, RangeBounds},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::sync::oneshot;

/// Pause before a file is opened again for reading when there were too many open ones.
const RETRY: Duration = Duration::from_millis(100);

/// Where a snapshot ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Anchor {
    pub(crate) last_log_id: LogId,
    pub(crate) end_offset: Offset,
}

/// A log that was read and not changed yet.
#[derive(Debug)]
pub(crate) struct RecoveredLog {
    dir: PathBuf,
    state: State,
    quorum_state: Option<QuorumState>,
    is_torn: bool,
    /// The end of what a snapshot holds, as the log has it: offset and epoch of its last batch
    /// there.
    end_in_snapshot: Option<(Offset, LeaderEpoch)>,
    /// Whether a snapshot of another controller has taken the place of the log, and a crash came
    /// before the files were removed.
    is_superseded: bool,
    /// The newest membership in the log.
    pub(crate) membership: Option<StoredMembership>,
    /// Whether the log says the level of `kraft.version`.
    pub(crate) has_kraft_version: bool,
}

impl RecoveredLog {
    /// Reads the log in `dir`. `anchor` is the end of the snapshot there, if there is one.
    /// `is_clean` says that the server stopped in order, where the log itself does not know how far
    /// it was written.
    pub(crate) fn read(
        fs: &dyn FileSystem,
        dir: &Path,
        anchor: Option<Anchor>,
        is_clean: bool,
    ) -> io::Result<Self> {
        let quorum_state = quorum_state::read(fs, dir)?;
        let start = anchor.map_or(Offset::ZERO, |anchor| anchor.end_offset);
        let vote = quorum_state.as_ref().and_then(|state| state.vote);
        let flushed = flushed_offset::read(fs, dir)?;
        let known = LogHints {
            start,
            last_epoch: vote.map(|vote| epoch_of(vote.leader_id.term)).transpose()?,
            flushed,
            is_clean: is_clean && flushed.is_none(),
        };
        let last_purged = anchor.map(|anchor| anchor.last_log_id);
        let state = State::from(vote, last_purged, start);
        let mut recovered = Self {
            state,
            quorum_state,
            ..Self::empty(dir)
        };
        let end_of_snapshot = match anchor {
            Some(anchor) => Some((start, epoch_of(anchor.last_log_id.leader_id.term)?)),
            None => None,
        };
        let log = segments::read(fs, dir, &known, |found| {
            recovered.take(end_of_snapshot, &found)
        })?;
        let is_other =
            recovered.end_in_snapshot.is_some() && recovered.end_in_snapshot != end_of_snapshot;
        let state = &mut recovered.state;
        state.segments = log.segments.into();
        state.segment_is_behind = log.is_behind || is_other && state.places.is_empty();
        state.next_offset = if recovered.is_superseded {
            start
        } else {
            log.next_offset
        };
        state.flushed = state.next_index();
        state.look_at_last_segment();

        if let (Some(vote), Some(last)) = (state.vote, state.last_log_id())
            && vote.leader_id.term < last.leader_id.term
        {
            let text = format!(
                "{} knows of epoch {}, and the metadata log has epoch {}; nothing was changed; \
                 restore the file from a backup, or remove it: a quorum of one voter does without",
                dir.join(quorum_state::FILE_NAME).display(),
                vote.leader_id.term,
                last.leader_id.term
            );
            return Err(invalid(text));
        }

        recovered.is_torn = log.is_torn;
        Ok(recovered)
    }

    /// The log of a folder that is still to be made.
    pub(crate) fn empty(dir: &Path) -> Self {
        Self {
            dir: dir.to_owned(),
            state: State::default(),
            quorum_state: None,
            is_torn: false,
            end_in_snapshot: None,
            is_superseded: false,
            membership: None,
            has_kraft_version: false,
        }
    }

    /// `end_of_snapshot` says where the log goes on behind the snapshot, and with which epoch that
    /// ends.
    fn take(
        &mut self,
        end_of_snapshot: Option<(Offset, LeaderEpoch)>,
        found: &segments::LocatedBatch,
    ) -> io::Result<()> {
        let start = end_of_snapshot.map_or(Offset::ZERO, |(offset, _)| offset);
        let header = found.batch.header();
        let state = &mut self.state;
        if found.position == 0 {
            state.segment_begun_ms = header.base_timestamp;
        }

        if header.next_offset() <= start {
            self.end_in_snapshot = Some((header.next_offset(), header.partition_leader_epoch));
            return Ok(());
        }

        // A file that the snapshot reaches into has the snapshot's last batch, or it tells another
        // story.
        self.is_superseded |= found.segment < start && self.end_in_snapshot != end_of_snapshot;
        if self.is_superseded && found.segment != start {
            return Ok(());
        }

        let is_older =
            end_of_snapshot.is_some_and(|(_, epoch)| header.partition_leader_epoch < epoch);
        if self.is_superseded || is_older {
            let text = format!(
                "{} does not go on where the newest snapshot ends; nothing was changed; restore \
                 the folder from a backup",
                segments::path(&self.dir, found.segment).display()
            );
            return Err(invalid(text));
        }

        if header.base_offset != state.next_offset {
            let base_offset = header.base_offset;
            let expected = state.next_offset;
            let text = format!(
                "{} has a batch with offset {base_offset} where {expected} comes next",
                segments::path(&self.dir, found.segment).display()
            );
            return Err(invalid(text));
        }

        let index = state.next_index();
        let entry = entry::decode(&found.batch, index)?;
        match &entry.payload {
            EntryPayload::Membership(membership) => {
                self.membership = Some(StoredMembership::new(
                    Some(entry.log_id),
                    membership.clone(),
                ));
            }
            EntryPayload::Normal(MetadataBatch {
                kraft_version: Some(_),
                ..
            }) => {
                self.has_kraft_version = true;
            }
            _ => {}
        }

        let place = EntryLocation {
            term: entry.log_id.leader_id.term,
            base_offset: header.base_offset,
            segment: found.segment,
            position: found.position,
            size: found.batch.bytes().len(),
        };
        state.add(entry, place);
        state.flushed = index + 1;
        state.shrink_cache();
        Ok(())
    }

    /// Whether there is any entry, be it only in a snapshot.
    pub(crate) fn has_entries(&self) -> bool {
        self.state.last_log_id().is_some()
    }

    /// Whether there is an entry of a leader. Before that, nobody was elected whom this voter could
    /// have voted for.
    pub(crate) fn has_followed(&self) -> bool {
        self.state
            .last_log_id()
            .is_some_and(|last| last.leader_id.term > 0)
    }

    /// The cluster that this log belongs to, if it was written here.
    pub(crate) fn cluster_id(&self) -> Option<&str> {
        self.quorum_state.as_ref()?.cluster_id.as_deref()
    }

    /// Whether the voter knows its last vote.
    pub(crate) fn has_quorum_state(&self) -> bool {
        self.quorum_state.is_some()
    }

    /// Who got the last vote of this voter.
    pub(crate) fn voted_for(&self) -> Option<VoterKey> {
        self.state.vote.map(|vote| vote.leader_id.voted_for)
    }

    /// A lone voter that does not know its last vote has at least voted for itself in the newest
    /// epoch of the log.
    fn complete_vote(&mut self, key: VoterKey) {
        let Some(last) = self
            .state
            .last_log_id()
            .filter(|_| self.quorum_state.is_none())
        else {
            return;
        };
        tracing::warn!(dir = %self.dir.display(), "quorum-state is missing; its vote is taken from the metadata log");
        self.state.vote = Some(Vote::new(last.leader_id.term, key));
    }
}

fn epoch_of(term: u64) -> io::Result<LeaderEpoch> {
    i32::try_from(term).map(LeaderEpoch).map_err(invalid)
}

#[derive(Clone)]
pub(crate) struct LogStore(Arc<Inner>);

struct Inner {
    host: Host,
    dir: PathBuf,
    roll_at: RollAt,
    state: Arc<Mutex<State>>,
    /// `None` once the log is closed.
    writer: Mutex<Option<Worker<Command>>>,
    is_stopping: Arc<AtomicBool>,
    /// Held while a vote is written, so that an older one never replaces a newer one.
    voting: tokio::sync::Mutex<()>,
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.is_stopping.store(true, Relaxed);
    }
}

impl LogStore {
    /// Goes on with a log that was read. `keep_from` is where the older of two snapshots ends.
    pub(crate) fn open(
        host: &Host,
        mut recovered: RecoveredLog,
        key: VoterKey,
        cluster_id: &str,
        roll_at: RollAt,
        keep_from: Offset,
    ) -> io::Result<Self> {
        recovered.complete_vote(key);
        let RecoveredLog {
            dir,
            mut state,
            is_torn,
            is_superseded,
            ..
        } = recovered;

        if let Some(last) = state.segments.back().filter(|_| is_torn) {
            let path = segments::path(&dir, last.base_offset);
            tracing::warn!(path = %path.display(), from = last.size, "a crash tore the last write to the metadata log; it is cut off");
            segments::truncate(&*host.files, &path, last.size)?;
        }

        state.keep_from = keep_from;
        sync_what_was_read(&*host.files, &dir, &state)?;
        let mut flushed = flushed_offset::FlushedOffset::new(host.files.clone(), &dir);
        flushed.set(state.next_offset);
        if is_superseded || state.next_offset == Offset::ZERO {
            flushed.sync();
        }

        if is_superseded {
            tracing::info!(dir = %dir.display(), "the metadata log goes on behind a snapshot of another controller");
            let files = state.segments.drain(..).map(|segment| segment.base_offset);
            segments::remove_last(&*host.files, &dir, &files.collect::<Vec<_>>())?;
        }

        host.files.sync_folder(&dir)?;
        let state = Arc::new(Mutex::new(state));
        let on_flushed = {
            let state = state.clone();
            Box::new(move |last_index| {
                let mut state = state.lock();
                state.flushed = state.flushed.max(last_index + 1);
                state.shrink_cache();
            })
        };

        let is_stopping = Arc::new(AtomicBool::new(false));
        let writer = Writer {
            fs: host.files.clone(),
            dir: dir.clone(),
            cluster_id: cluster_id.to_owned(),
            on_flushed,
            is_stopping: is_stopping.clone(),
        };

        let writer = Mutex::new(Some(writer::spawn(&host.threads, writer)?));
        Ok(Self(Arc::new(Inner {
            host: host.clone(),
            dir,
            roll_at,
            state,
            writer,
            is_stopping,
            voting: Default::default(),
        })))
    }

    /// An append that waits for room fails from now on, so that nobody waits for it at a shutdown.
    pub(crate) fn stop_waiting(&self) {
        self.0.is_stopping.store(true, Relaxed);
    }

    /// Writes what was asked for, and lets go of the files.
    pub(crate) async fn close(&self) {
        self.stop_waiting();
        let writer = self.0.writer.lock().take();
        if let Some(writer) = writer {
            writer.finish().await;
        }
    }

    pub(crate) fn host(&self) -> &Host {
        &self.0.host
    }

    pub(crate) fn last_log_id(&self) -> Option<LogId> {
        self.0.state.lock().last_log_id()
    }

    /// The offset that the next record will have.
    pub(crate) fn log_end_offset(&self) -> Offset {
        self.0.state.lock().next_offset
    }

    /// The first offset that is not only in a snapshot.
    pub(crate) fn log_start_offset(&self) -> Offset {
        self.0.state.lock().start_offset()
    }

    /// See [`State::end_of_epoch`].
    pub(crate) fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        let (term, end) = self
            .0
            .state
            .lock()
            .end_of_epoch(u64::try_from(epoch.0).ok()?)?;
        Some((LeaderEpoch(i32::try_from(term).ok()?), end))
    }

    /// Reads batches from the one that holds `from` up to `end`: as many as have room, but at least
    /// one.
    pub(crate) fn read(
        &self,
        from: Offset,
        end: Offset,
        max_bytes: usize,
    ) -> io::Result<Vec<Bytes>> {
        let mut batches = Vec::new();
        let mut size = 0;
        let mut next = from;
        while next < end {
            let (place, cached, leader, after) = {
                let state = self.0.state.lock();
                let Some(index) = state.index_at(next) else {
                    break;
                };
                let Some(place) = state.place(index).copied() else {
                    break;
                };
                let after = state
                    .place(index + 1)
                    .map_or(state.next_offset, |next| next.base_offset);
                (place, state.cached(index).cloned(), state.leader(), after)
            };
            size += place.size;
            if size > max_bytes && !batches.is_empty() {
                break;
            }

            // What is committed may still be on its way to this disk, but it is in memory as long.
            batches.push(match cached {
                Some(entry) => entry::encode(&entry, place.base_offset, leader, now_ms())?,
                None => self.read_batch(&place)?.bytes().clone(),
            });
            next = after;
        }
        Ok(batches)
    }

    /// Says where a snapshot ends that another controller has sent. The log goes on from there when
    /// what came before is purged.
    pub(crate) fn installed(&self, anchor: Option<Anchor>, keep_from: Offset) {
        let mut state = self.0.state.lock();
        (state.installed, state.keep_from) = (anchor, keep_from);
    }

    /// The offset after the last record of an entry; `None` if the log does not hold it.
    pub(crate) fn end_offset_of(&self, index: u64) -> Option<Offset> {
        let state = self.0.state.lock();
        state.place(index)?;
        Some(
            state
                .place(index + 1)
                .map_or(state.next_offset, |next| next.base_offset),
        )
    }

    /// Size of the log that no snapshot holds yet.
    pub(crate) fn unsnapshotted_bytes(&self) -> u64 {
        self.0.state.lock().bytes
    }

    /// From now on, files before this offset may go when a snapshot holds what they say.
    pub(crate) fn keep_from(&self, offset: Offset) {
        self.0.state.lock().keep_from = offset;
    }

    /// Writes the present vote, in case its file is damaged.
    pub(crate) async fn write_vote_again(&self) -> io::Result<()> {
        let _voting = self.0.voting.lock().await;
        let Some(vote) = self.0.state.lock().vote else {
            return Ok(());
        };
        self.execute(|done| Command::SaveVote { vote, done }).await
    }

    /// Lets the next batch begin a segment. Returns its offset.
    pub(crate) fn close_segment(&self) -> Offset {
        let mut state = self.0.state.lock();
        state.segment_is_behind |= state.segments.back().is_some_and(|last| last.size > 0);
        state.next_offset
    }

    /// How much the disk of the log has left for others. Fails where no file can be opened any
    /// more.
    pub(crate) fn free_bytes(&self) -> io::Result<u64> {
        disk::free_bytes(&*self.0.host.files, &self.0.dir)
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.0.dir
    }

    /// Makes sure that the next batch can be written if it has at most so many bytes, and begins
    /// the next segment if it is time. Where there is no room for a new segment, the last one goes
    /// on.
    ///
    /// # Errors
    /// Only a shortage. What is broken is found by the write.
    pub(crate) async fn make_room(&self, bytes: u64, may_use_reserve: bool) -> io::Result<()> {
        let (next_offset, last, is_due) = {
            let state = self.0.state.lock();
            let last = state.segments.back().copied().filter(|_| state.can_stay());
            (
                state.next_offset,
                last,
                state.wants_segment(bytes, self.0.roll_at, now_ms()),
            )
        };

        let ask = |segment, position| async move {
            let room = Reservation {
                segment,
                position,
                bytes,
                may_use_reserve,
            };
            match self.execute(|done| Command::MakeRoom { room, done }).await {
                Err(error) if disk::shortage(&error).is_some() => Err(error),
                _ => Ok(()),
            }
        };

        if is_due {
            match (ask(next_offset, 0).await, last) {
                (Err(_), Some(_)) => {}
                (Err(error), None) => return Err(error),
                (Ok(()), _) => {
                    self.choose_segment(next_offset, true);
                    return Ok(());
                }
            }
        }

        let last = last.expect("the next segment is due where there is none");
        ask(last.base_offset, last.size).await?;
        self.choose_segment(next_offset, false);
        Ok(())
    }

    fn choose_segment(&self, next_offset: Offset, is_new: bool) {
        let mut state = self.0.state.lock();
        // Else something was appended meanwhile, and the room is of no use.
        if state.next_offset == next_offset {
            state.choose_segment(is_new);
        }
    }

    fn entry(&self, index: u64) -> io::Result<Option<Entry>> {
        let place = {
            let state = self.0.state.lock();
            if let Some(entry) = state.cached(index) {
                return Ok(Some(entry.clone()));
            }
            let Some(place) = state.place(index) else {
                return Ok(None);
            };
            *place
        };
        entry::decode(&self.read_batch(&place)?, index).map(Some)
    }

    fn read_batch(&self, place: &EntryLocation) -> io::Result<RecordBatch> {
        segments::read_batch(
            &*self.0.host.files,
            &self.0.dir,
            place.segment,
            place.position,
            place.size,
        )
    }

    fn send(&self, command: Command) -> io::Result<()> {
        let writer = self.0.writer.lock();
        let sent = writer
            .as_ref()
            .is_some_and(|writer| writer.send(command).is_ok());
        if sent {
            Ok(())
        } else {
            Err(io::Error::other("the metadata log is closed"))
        }
    }

    async fn execute(&self, command: impl FnOnce(Done) -> Command) -> io::Result<()> {
        let (done, finished) = oneshot::channel();
        self.send(command(done))?;
        finished
            .await
            .map_err(|_| io::Error::other("the thread of the metadata log is gone"))?
    }
}

impl RaftLogReader<Metadata> for LogStore {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<Entry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (first, next) = {
            let state = self.0.state.lock();
            (state.first_index(), state.next_index())
        };
        let start = match range.start_bound() {
            Bound::Included(&index) => index,
            Bound::Excluded(&index) => index + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(&index) => index + 1,
            Bound::Excluded(&index) => index,
            Bound::Unbounded => u64::MAX,
        };
        let mut entries = Vec::new();

        for index in start.max(first)..end.min(next) {
            let entry = loop {
                match self.entry(index) {
                    Err(error) if disk::shortage(&error).is_some() => {
                        tokio::time::sleep(RETRY).await;
                    }
                    other => break other?,
                }
            };
            entries.extend(entry);
        }
        Ok(entries)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.0.state.lock().vote)
    }
}

impl RaftLogStorage<Metadata> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Metadata>> {
        let state = self.0.state.lock();
        Ok(LogState {
            last_purged_log_id: state.last_purged,
            last_log_id: state.last_log_id(),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let _voting = self.0.voting.lock().await;
        self.execute(|done| Command::SaveVote { vote: *vote, done })
            .await?;
        self.0.state.lock().vote = Some(*vote);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Metadata>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let now_ms = now_ms();
        let mut state = self.0.state.lock();
        let mut writes = Vec::new();
        for entry in entries {
            if entry.log_id.index != state.next_index() {
                let index = entry.log_id.index;
                let next = state.next_index();
                return Err(invalid(format!(
                    "entry {index} was appended where {next} comes next"
                )));
            }
            let leader = state.leader();
            let batch = entry::encode(&entry, state.next_offset, leader, now_ms)?;
            let place = state.push(entry, batch.len(), self.0.roll_at, now_ms);
            writes.push(Write {
                segment: place.segment,
                position: place.position,
                batch,
            });
        }

        let last_index = state.next_index().saturating_sub(1);
        let next_offset = state.next_offset;

        // Sent under the lock, so that the writer sees appends in the order of their places.
        self.send(Command::Append(Append {
            writes,
            last_index,
            next_offset,
            flushed,
        }))
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> io::Result<()> {
        let (remove, cut, next_offset) = {
            let mut state = self.0.state.lock();
            let (remove, cut) = state.truncate(last_log_id.map_or(0, |id| id.index + 1));
            (remove, cut, state.next_offset)
        };
        self.execute(|done| Command::Truncate {
            remove,
            cut,
            next_offset,
            done,
        })
        .await
    }

    async fn purge(&mut self, id: LogId) -> io::Result<()> {
        let (purged, next_offset) = {
            let mut state = self.0.state.lock();
            (state.purge(id), state.next_offset)
        };
        let command = |done| match purged {
            PurgedFiles::Oldest(remove) => Command::Purge { remove, done },
            PurgedFiles::All(remove) => Command::Truncate {
                remove,
                cut: None,
                next_offset,
                done,
            },
        };
        self.execute(command).await
    }
}

/// Makes durable what a process wrote that was killed before it could. From now on it counts: the
/// other voters may hear of it.
fn sync_what_was_read(fs: &dyn FileSystem, dir: &Path, state: &State) -> io::Result<()> {
    let last = state
        .segments
        .back()
        .map(|last| segments::path(dir, last.base_offset));
    for path in last.into_iter().chain([dir.join(quorum_state::FILE_NAME)]) {
        if files::exists(fs, &path) {
            files::sync_file(fs, &path)?;
        }
    }
    Ok(())
}

/// A quorum of one.
pub(crate) fn is_sole_voter(membership: &Membership, key: &crate::raft_types::VoterKey) -> bool {
    matches!(&membership.get_joint_config()[..], [voters] if voters.len() == 1 && voters.contains(key))
}
