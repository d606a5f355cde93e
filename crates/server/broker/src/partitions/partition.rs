//! One partition that this broker leads: its log, who follows it, and who waits for it.
//!
//! [`replication::Leader`] decides what is committed: what all in-sync replicas have. With one replica, that is what is
//! durable. When the high watermark moves, producers whose records are below it get their answers, and whoever else waits looks
//! again. Followers look again at each append.
//!
//! When another broker leads, or the topic is deleted, [`Partition::close`] ends the role for good: whatever comes late changes
//! nothing.
use crate::partitions::{
    isr_proposals::Proposals,
    log_ends::WholeLog,
    refused_batches::ExcusedGaps,
    tiering::RemoteLog,
    waiters::{Waiter, Waiters},
};
use ::metadata::{MetadataImage, UncleanElection};
use base::{BrokerEpoch, LeaderEpoch, NodeId, Offset, PartitionEpoch, ProducerId, TopicId};
use coordinator::EndOfTransaction;
use parking_lot::Mutex;
use protocol::ErrorCode;
use records::control::{EndTransactionMarker, Placement, end_transaction};
use replication::{
    CommitQueue, EpochEnd, FetchPosition, InSyncReplica, IsrChange, Leader, Mismatch, Progress,
    Registration, Settings,
};
use std::{
    collections::BTreeSet,
    sync::{
        Arc, OnceLock,
        atomic::{
            AtomicBool, AtomicI16, AtomicI32, AtomicI64,
            Ordering::{AcqRel, Acquire, Relaxed, Release},
        },
    },
    time::Instant,
};
use storage::{Append, AppendInfo, AppendOrigin, Durability, EpochEndOffset, Log};
use tokio::sync::oneshot;
use txn::Marker;

#[derive(Debug)]
pub(crate) struct Partition {
    pub index: i32,
    pub log: Arc<Log>,
    pub topic_id: TopicId,
    /// Set once the topic is tiered.
    pub tier: OnceLock<Arc<RemoteLog>>,
    leader_epoch: AtomicI32,
    /// Where the leader epoch began.
    epoch_start: AtomicI64,
    /// Taken to move the high watermark. `None` once this broker leads no longer.
    leader: Mutex<Option<Leader>>,
    /// Whether there are other replicas.
    has_followers: AtomicBool,
    has_enough_replicas: AtomicBool,
    proposals: Arc<Proposals>,
    /// Producers that wait until their records are committed.
    commits: Mutex<CommitQueue<oneshot::Sender<Result<(), ErrorCode>>>>,
    /// Who waits for the high watermark.
    waiters: Waiters,
    /// Followers, which wait for the end of the log.
    followers: Waiters,
    /// Whether followers are told at once what is committed, because consumers read from them.
    tells_commits: AtomicBool,
    /// Whether this replica is in `leader.replication.throttled.replicas`.
    is_throttled: AtomicBool,
    /// `None` unless this broker has taken over from another leader.
    excused_gaps: Mutex<Option<ExcusedGaps>>,
    /// The producers whose open transactions may have lost their markers.
    in_doubt: Mutex<BTreeSet<ProducerId>>,
    /// Whether there are any, so that a produce request takes no lock for them.
    has_doubts: AtomicBool,
    /// Whether the log's high watermark stands still for a restore point. Changed under the lock of `leader`.
    is_held: AtomicBool,
    /// Why nothing more will be committed here: a flush failed, or the role has ended. 0 as long as there is no reason.
    ended: AtomicI16,
}

/// What this broker must know to lead a partition.
#[derive(Clone, Debug)]
pub(crate) struct Leadership {
    pub me: InSyncReplica,
    pub partition: replication::Partition,
    pub settings: Settings,
    /// Whether consumers read from followers.
    pub tells_commits: bool,
}

impl Partition {
    /// Begins to lead. Changes of the in-sync replicas are handed to `proposals`.
    pub(crate) fn new(
        (topic_id, index): (TopicId, i32),
        log: Arc<Log>,
        leadership: Leadership,
        proposals: Arc<Proposals>,
    ) -> Arc<Self> {
        log.require_admission();
        let partition = Arc::new(Self {
            index,
            log,
            topic_id,
            leader_epoch: AtomicI32::new(LeaderEpoch::NONE.0),
            epoch_start: AtomicI64::new(0),
            tier: OnceLock::new(),
            leader: Mutex::default(),
            has_followers: AtomicBool::new(false),
            has_enough_replicas: AtomicBool::new(false),
            proposals,
            commits: Mutex::default(),
            waiters: Waiters::default(),
            followers: Waiters::default(),
            tells_commits: AtomicBool::new(false),
            is_throttled: AtomicBool::new(false),
            excused_gaps: Mutex::default(),
            in_doubt: Mutex::default(),
            has_doubts: AtomicBool::new(false),
            is_held: AtomicBool::new(false),
            ended: AtomicI16::new(0),
        });
        partition.begin_epoch(leadership);
        partition
    }

    pub(crate) fn leader_epoch(&self) -> LeaderEpoch {
        LeaderEpoch(self.leader_epoch.load(Acquire))
    }

    /// Takes over what the controller has decided. In a newer epoch this broker was elected once more.
    pub(crate) fn decided(self: &Arc<Self>, leadership: Leadership) {
        if leadership.partition.leader_epoch > self.leader_epoch() {
            return self.begin_epoch(leadership);
        }
        self.update(|leader| {
            let progress = leader.decided(&leadership.partition);
            self.note_replicas(leader);
            progress
        });
        // A follower that has left the in-sync replicas may come back with its next fetch.
        self.followers.mark_all();
    }

    /// Takes over the controller's answer to a proposal, unless something newer is known.
    pub(crate) fn altered(
        &self,
        leader_epoch: LeaderEpoch,
        partition_epoch: PartitionEpoch,
        isr: Vec<NodeId>,
    ) {
        self.update(|leader| {
            let altered = leader
                .partition()
                .altered(leader_epoch, partition_epoch, isr);
            let progress = leader.decided(&altered);
            self.note_replicas(leader);
            progress
        });
        self.followers.mark_all();
    }

    /// Takes over changed settings of the topic.
    pub(crate) fn configure(&self, settings: Settings) {
        self.update(|leader| {
            let progress = leader.configure(settings);
            self.note_replicas(leader);
            progress
        });
    }

    fn begin_epoch(self: &Arc<Self>, leadership: Leadership) {
        let Leadership {
            me,
            partition,
            settings,
            tells_commits,
        } = leadership;
        self.tells_commits.store(tells_commits, Relaxed);

        let epoch = partition.leader_epoch;
        // From now on, the log refuses what comes from an earlier epoch.
        self.log.start_leader_epoch(epoch);
        {
            let mut present = self.leader.lock();
            let leader = Leader::new(
                me,
                partition,
                &WholeLog(&self.log),
                settings,
                Instant::now(),
            );
            self.epoch_start.store(leader.epoch_start().0, Release);
            self.note_replicas(&leader);
            *present = Some(leader);
        }
        self.leader_epoch.store(epoch.0, Release);

        // What a crash left behind is as good as new once the disk has it.
        self.request_flush();
    }

    /// Commits what is durable, and the rest of the log once it is flushed.
    pub(crate) fn request_flush(self: &Arc<Self>) {
        let end = self.log.log_end_offset();
        if self.log.durable_end_offset() < end {
            self.commit_once_flushed(end);
        }
        self.advance();
    }

    fn note_replicas(&self, leader: &Leader) {
        self.has_followers
            .store(leader.partition().replicas.len() > 1, Release);
        self.has_enough_replicas
            .store(leader.has_enough_replicas(), Release);
    }

    /// Whether a client that knows this partition under `sent` may go on (KIP-320).
    pub(crate) fn check_epoch(&self, sent: LeaderEpoch) -> Result<(), ErrorCode> {
        compare_epochs(sent, self.leader_epoch())
    }

    /// Returns the largest epoch of the log that is not above `epoch`, and its end.
    pub(crate) fn end_of_epoch(&self, epoch: LeaderEpoch) -> Option<EpochEndOffset> {
        if epoch == self.leader_epoch() {
            // The newest epoch has no end yet: it reaches to the end of the log, records or not.
            return Some(EpochEndOffset {
                leader_epoch: epoch,
                end_offset: self.log.log_end_offset(),
            });
        }
        self.log.end_offset_for_epoch(epoch)
    }

    /// Another replica in this rack that a consumer should read from at an offset. `None` if the leader is as near (KIP-392).
    pub(crate) fn nearest(
        &self,
        rack: &str,
        offset: Offset,
        image: &MetadataImage,
    ) -> Option<NodeId> {
        // Only the leader reads from the tier, and a follower may have deleted whatever is there.
        if self.remote().is_some_and(|remote| {
            remote
                .manifest()
                .is_none_or(|manifest| offset < manifest.end)
        }) {
            return None;
        }

        let is_there = |id: NodeId| {
            image
                .broker(id)
                .is_some_and(|broker| broker.is_active() && broker.rack.as_deref() == Some(rack))
        };
        let leader = self.leader.lock();
        let leader = leader.as_ref().filter(|leader| !is_there(leader.me()))?;
        let near = leader.readable_at(offset).filter(|(id, _)| is_there(*id));
        near.max_by_key(|(id, end)| (*end, std::cmp::Reverse(*id)))
            .map(|(id, _)| id)
    }

    /// Removes the records below `offset` from view, here and then on the followers.
    pub(crate) fn delete_records(&self, offset: Offset) -> Result<(), storage::Error> {
        self.log.increment_log_start_offset(offset)?;
        self.followers.wake_all();
        Ok(())
    }

    pub(crate) fn is_in_sync(&self, replica: NodeId) -> bool {
        self.leader
            .lock()
            .as_ref()
            .is_some_and(|leader| leader.partition().isr.contains(&replica))
    }

    /// Takes note that another broker led until now.
    pub(crate) fn note_takeover(&self) {
        *self.excused_gaps.lock() = Some(ExcusedGaps::default());
    }

    /// Whether an append may have failed only because the batch before it went to the former leader.
    pub(crate) fn excuses(&self, error: &storage::Error) -> bool {
        let storage::Error::Producer(storage::ProducerError::OutOfOrderSequence {
            producer_id,
            sent,
            expected,
        }) = *error
        else {
            return false;
        };
        self.excused_gaps
            .lock()
            .as_mut()
            .is_some_and(|gaps| gaps.excuse(producer_id, sent, expected))
    }

    /// Returns the last election that may have cost records. A leader that comes back with a whole, flushed log has lost none.
    pub(crate) fn last_loss<'a>(&self, image: &'a MetadataImage) -> Option<&'a UncleanElection> {
        let is_whole = || self.log.config().durability == Durability::Flush && !self.log.has_gap();
        let mut elections = image.unclean_elections(self.topic_id, self.index).iter();
        elections.rfind(|election| !election.is_same_leader || !is_whole())
    }

    /// Whether the batches and markers of a producer must wait until its open transaction is resolved.
    pub(crate) fn is_in_doubt(&self, producer: ProducerId) -> bool {
        self.has_doubts.load(Acquire) && self.in_doubt.lock().contains(&producer)
    }

    /// Returns whether that is a change.
    pub(crate) fn set_in_doubt(&self, producer: ProducerId, is_in_doubt: bool) -> bool {
        let mut all = self.in_doubt.lock();
        let has_changed = if is_in_doubt {
            all.insert(producer)
        } else {
            all.remove(&producer)
        };
        self.has_doubts.store(!all.is_empty(), Release);
        has_changed
    }

    pub(crate) fn set_throttled(&self, is_throttled: bool) {
        self.is_throttled.store(is_throttled, Relaxed);
    }

    /// Whether the throttle limits what a follower gets. It never does for one that producers wait for.
    pub(crate) fn throttles(&self, follower: NodeId) -> bool {
        self.is_throttled.load(Relaxed)
            && self
                .leader
                .lock()
                .as_ref()
                .is_some_and(|leader| !leader.waits_for(follower))
    }

    /// Looks at the leader's decisions. `None` if this broker leads no longer.
    pub(crate) fn inspect<T>(&self, look: impl FnOnce(&Leader) -> T) -> Option<T> {
        self.leader.lock().as_ref().map(look)
    }

    /// Whether another replica could lead at once.
    pub(crate) fn has_others_in_sync(&self) -> bool {
        self.leader
            .lock()
            .as_ref()
            .is_some_and(|leader| leader.partition().isr.len() > 1)
    }

    /// Whether every other replica that could lead goes on fetching from this one since then.
    pub(crate) fn all_fetched_since(&self, time: Instant) -> bool {
        self.leader
            .lock()
            .as_ref()
            .is_some_and(|leader| leader.all_fetched_since(time))
    }

    pub(crate) fn leads(&self) -> bool {
        self.leader.lock().is_some()
    }

    /// The offset below which no live replica has records any more. `None` while one has not said that, or another broker leads.
    pub(crate) fn low_watermark(&self, image: &MetadataImage) -> Option<Offset> {
        let is_alive = |id| image.broker(id).is_some_and(|broker| !broker.fenced);
        self.leader
            .lock()
            .as_ref()?
            .low_watermark(self.log.earliest_offset(), is_alive)
    }

    pub(crate) fn high_watermark(&self) -> Offset {
        self.log.high_watermark()
    }

    /// Whether `min.insync.replicas` are in sync. If not, what waits for all of them is refused before it is written.
    pub(crate) fn has_enough_replicas(&self) -> bool {
        self.has_enough_replicas.load(Acquire)
    }

    /// Whether this leader has committed everything that it found in its log. Before that, an earlier leader may have shown
    /// consumers more than the high watermark.
    pub(crate) fn knows_high_watermark(&self) -> bool {
        self.high_watermark().0 >= self.epoch_start.load(Acquire)
    }

    /// Commits nothing more until [`Self::release`], and returns the high watermark. Appends and replication go on.
    pub(crate) fn hold(&self) -> Offset {
        let _leader = self.leader.lock();
        self.is_held.store(true, Relaxed);
        self.high_watermark()
    }

    pub(crate) fn release(&self) {
        self.update(|leader| {
            self.is_held.store(false, Relaxed);
            let high_watermark =
                Some(leader.high_watermark()).filter(|new| *new > self.high_watermark());
            Progress {
                high_watermark,
                propose: None,
            }
        });
    }

    /// Whether the log up to the high watermark is all that was ever committed, and no transaction there is in doubt.
    pub(crate) fn is_settled(&self) -> bool {
        self.knows_high_watermark()
            && !self.has_doubts.load(Acquire)
            && self.check_complete().is_ok()
    }

    /// Appends and, once the append is committed, lets readers see it.
    pub(crate) fn append(self: &Arc<Self>, append: Append) -> Result<AppendInfo, storage::Error> {
        self.append_all(vec![append])
            .pop()
            .expect("one batch has one result")
    }

    /// Appends without a flush of its own. If the batch needs one, it is committed with the next append or [`Self::request_flush`].
    pub(crate) fn append_unflushed(&self, append: Append) -> Result<AppendInfo, storage::Error> {
        self.append_all_unflushed(vec![append])
            .pop()
            .expect("one batch has one result")
    }

    /// Appends the marker that ends a transaction. Returns the offset after it.
    pub(crate) fn append_marker(
        self: &Arc<Self>,
        marker: &Marker,
        now_ms: i64,
    ) -> Result<Offset, ErrorCode> {
        let Marker {
            producer,
            end,
            coordinator_epoch,
            version,
        } = *marker;
        if producer.id.0 < 0 || producer.epoch.0 < 0 {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        if !self.has_enough_replicas() {
            return Err(ErrorCode::NOT_ENOUGH_REPLICAS);
        }

        let epoch = self.leader_epoch();
        let placement = Placement {
            base_offset: Offset::ZERO,
            partition_leader_epoch: epoch,
            timestamp: now_ms,
        };
        let committed = end == EndOfTransaction::Commit;
        let record = EndTransactionMarker {
            committed,
            coordinator_epoch: coordinator_epoch.0,
        };
        let mut append = Append::new(
            end_transaction(placement, producer.id, producer.epoch, record),
            epoch,
            now_ms,
        );
        append.origin = AppendOrigin::Coordinator;
        append.transaction_version = version.number().into();
        self.append(append)
            .map(|info| info.last_offset.next())
            .map_err(|error| storage_error_code(&error))
    }

    /// Appends batches in order; as many results, of which each stands alone.
    pub(crate) fn append_all(
        self: &Arc<Self>,
        appends: Vec<Append>,
    ) -> Vec<Result<AppendInfo, storage::Error>> {
        let results = self.append_all_unflushed(appends);
        let flushed = results.iter().flatten().filter(|info| !info.durable);
        if let Some(last) = flushed.map(|info| info.last_offset).max() {
            self.commit_once_flushed(last.next());
        }
        results
    }

    fn append_all_unflushed(
        &self,
        appends: Vec<Append>,
    ) -> Vec<Result<AppendInfo, storage::Error>> {
        let results = self.log.append_all_as_leader(appends);
        let appended = || results.iter().flatten();
        if self.has_followers.load(Relaxed) && appended().next().is_some() {
            self.followers.wake_all();
        }
        if appended().any(|info| info.durable) {
            self.advance();
        }
        results
    }

    /// Wakes `waiter` when the high watermark moves, and tells it this number. Look once more after the call.
    pub(crate) fn watch(&self, waiter: &Arc<Waiter>, number: usize) {
        self.waiters.register(waiter, number);
    }

    /// Has those look again who wait for records.
    pub(crate) fn wake_readers(&self) {
        self.waiters.wake_all();
    }

    /// Returns the remote tier, while the topic is tiered.
    pub(crate) fn remote(&self) -> Option<&Arc<RemoteLog>> {
        self.tier.get().filter(|_| self.log.is_tiered())
    }

    /// The same for a follower, which waits for the end of the log.
    pub(crate) fn watch_end(&self, waiter: &Arc<Waiter>, number: usize) {
        self.followers.register(waiter, number);
    }

    /// Tells the receiver when everything below `end` is committed, or an error if it never will be.
    pub(crate) fn committed(&self, end: Offset) -> oneshot::Receiver<Result<(), ErrorCode>> {
        let (sender, receiver) = oneshot::channel();
        self.commits.lock().push(end, sender);
        // It may have been committed, or have failed, before it was in the queue.
        self.answer_producers();
        receiver
    }

    /// Tells the receiver when this broker's disk has everything below `end`, whatever the followers have.
    pub(crate) fn flushed(&self, end: Offset) -> oneshot::Receiver<Result<(), ErrorCode>> {
        if !self.has_followers.load(Relaxed) {
            return self.committed(end);
        }
        let (sender, receiver) = oneshot::channel();
        let done = move |flushed: Result<(), storage::Error>| {
            // Nobody listens any more when the time of the request is over.
            let _ = sender.send(flushed.map_err(|_| ErrorCode::KAFKA_STORAGE_ERROR));
        };
        self.log.request_flush(end, Box::new(done));
        receiver
    }

    /// Takes note of what a follower has, which it says by the position that it fetches from. Returns where the two logs part,
    /// if they do. `request` numbers the follower's requests in the order of their arrival.
    pub(crate) fn fetched(
        &self,
        (from, request): (InSyncReplica, u64),
        position: &FetchPosition,
        image: &MetadataImage,
    ) -> Result<Option<EpochEnd>, ErrorCode> {
        let registration = |id| {
            let broker = image.broker(id)?;
            Some(Registration {
                epoch: broker.epoch,
                is_active: broker.is_active(),
            })
        };

        if from.epoch != BrokerEpoch::NONE
            && registration(from.broker).is_some_and(|known| from.epoch < known.epoch)
        {
            // Sent before the broker started again.
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }

        let mut fits = Ok(());
        let mut has_deleted = false;
        let leads = self.update(|leader| {
            let is_replica = leader.partition().replicas.contains(&from.broker);
            let fetch = match is_replica {
                true => leader.accept(from, position, &WholeLog(&self.log)),
                // It may know of a reassignment that is not known here yet.
                false => Err(Mismatch::UnknownLeaderEpoch),
            };

            match fetch {
                Ok(fetch) => {
                    let start = leader.log_start_of(from.broker);
                    let progress =
                        leader.fetched(&fetch.in_request(request), &registration, Instant::now());
                    has_deleted = leader.log_start_of(from.broker) != start;
                    progress
                }
                Err(mismatch) => {
                    fits = Err(mismatch);
                    Progress::default()
                }
            }
        });

        if has_deleted {
            // Somebody may wait for it who deletes records.
            self.waiters.wake_all();
        }

        match fits {
            _ if !leads => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            Ok(()) => Ok(None),
            Err(Mismatch::Diverging(end)) => Ok(Some(end)),
            Err(Mismatch::FencedLeaderEpoch) => Err(ErrorCode::FENCED_LEADER_EPOCH),
            Err(Mismatch::UnknownLeaderEpoch) => Err(ErrorCode::UNKNOWN_LEADER_EPOCH),
            Err(Mismatch::OffsetOutOfRange) => Err(ErrorCode::OFFSET_OUT_OF_RANGE),
        }
    }

    /// Whether there are other replicas.
    pub(crate) fn has_followers(&self) -> bool {
        self.has_followers.load(Relaxed)
    }

    /// Looks for followers that are behind for too long.
    pub(crate) fn check_followers(&self, now: Instant) {
        if self.has_followers() {
            self.update(|leader| leader.tick(now));
        }
    }

    /// Forgets a proposal that the controller will never carry out.
    pub(crate) fn refused(&self, change: &IsrChange) {
        self.update(|leader| leader.refused(change));
        self.followers.mark_all();
    }

    /// The partition is led elsewhere, or gone: whoever waits finds out for itself.
    pub(crate) fn close(&self) {
        *self.leader.lock() = None;
        self.tier.get().inspect(|tier| tier.end());
        self.end(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        self.waiters.wake_all();
        self.followers.wake_all();
    }

    /// Answers everybody who waits for a commit, now and later.
    fn end(&self, code: ErrorCode) {
        // The first reason is the one to tell.
        let _ = self.ended.compare_exchange(0, code.0, AcqRel, Acquire);
        self.answer_producers();
    }

    fn answer_producers(&self) {
        let mut commits = self.commits.lock();
        if commits.is_empty() {
            return;
        }
        // Nobody listens any more when the time of a request is over or its connection has gone.
        for sender in commits.committed(self.high_watermark()) {
            let _ = sender.send(Ok(()));
        }
        let ended = ErrorCode(self.ended.load(Acquire));
        if ended != ErrorCode::NONE {
            for sender in commits.resign() {
                let _ = sender.send(Err(ended));
            }
        }
    }

    fn commit_once_flushed(self: &Arc<Self>, end: Offset) {
        let partition = self.clone();
        self.log.request_flush(
            end,
            Box::new(move |flushed| match flushed {
                Ok(()) => partition.advance(),
                Err(_) => {
                    partition.end(ErrorCode::KAFKA_STORAGE_ERROR);
                    partition.waiters.wake_all();
                }
            }),
        );
    }

    /// More may be durable.
    fn advance(&self) {
        self.update(|leader| leader.appended(self.log.durable_end_offset()));
    }

    /// Has the leader decide on news, and does what follows. Returns whether this broker leads.
    fn update(&self, news: impl FnOnce(&mut Leader) -> Progress) -> bool {
        let Progress {
            high_watermark,
            propose,
        } = {
            let mut leader = self.leader.lock();
            let Some(leader) = &mut *leader else {
                return false;
            };
            let mut progress = news(leader);
            progress
                .high_watermark
                .take_if(|_| self.is_held.load(Relaxed));
            if let Some(high_watermark) = progress.high_watermark {
                self.log.set_high_watermark(high_watermark);
            }
            progress
        };

        if let Some(change) = propose {
            self.proposals.add((self.topic_id, self.index), change);
        }
        if high_watermark.is_some() {
            self.answer_producers();
            self.waiters.wake_all();
            match self.tells_commits.load(Relaxed) {
                true => self.followers.wake_all(),
                false if self.has_followers.load(Relaxed) => self.followers.mark_all(),
                false => {}
            }
        }
        true
    }
}

/// Whether a client that knows a partition under one leader epoch may go on under the current one.
pub(crate) fn compare_epochs(sent: LeaderEpoch, current: LeaderEpoch) -> Result<(), ErrorCode> {
    match sent {
        LeaderEpoch::NONE => Ok(()),
        _ if sent < current => Err(ErrorCode::FENCED_LEADER_EPOCH),
        _ if sent > current => Err(ErrorCode::UNKNOWN_LEADER_EPOCH),
        _ => Ok(()),
    }
}

/// What a client is told when storage refuses.
pub(crate) fn storage_error_code(error: &storage::Error) -> ErrorCode {
    use storage::{Error, ProducerError};
    match error {
        Error::OffsetOutOfRange { .. } => ErrorCode::OFFSET_OUT_OF_RANGE,
        // Storage has logged which file is damaged, and where.
        Error::InvalidBatch(_) | Error::Corrupt { .. } => ErrorCode::CORRUPT_MESSAGE,
        Error::BatchTooLarge { .. } => ErrorCode::RECORD_LIST_TOO_LARGE,
        Error::StaleLeaderEpoch { .. } => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        Error::Producer(ProducerError::OutOfOrderSequence { .. }) => {
            ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER
        }
        Error::Producer(ProducerError::InvalidProducerEpoch { .. }) => {
            ErrorCode::INVALID_PRODUCER_EPOCH
        }
        Error::Producer(ProducerError::InvalidTxnState { .. }) => ErrorCode::INVALID_TXN_STATE,
        Error::Producer(ProducerError::TransactionCoordinatorFenced { .. }) => {
            ErrorCode::TRANSACTION_COORDINATOR_FENCED
        }
        Error::Producer(ProducerError::MalformedMarker { .. }) => ErrorCode::INVALID_RECORD,
        Error::Closed(_) | Error::NoLog(_) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        Error::NoSpace(_)
        | Error::DirectoryOffline { .. }
        | Error::UnexpectedOffset { .. }
        | Error::SegmentGone(_)
        | Error::InconsistentTopicId { .. }
        | Error::Locked(_)
        | Error::Malformed { .. }
        | Error::Duplicate { .. }
        | Error::NoDirectory => ErrorCode::KAFKA_STORAGE_ERROR,
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::TestServer;
    use protocol::{DeleteTopicsRequest, InitProducerIdRequest};
    use std::time::Duration;

    /// Deleting many topics takes long. Meanwhile the controller must go on, or it would lose its term.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_deletion_that_takes_long_holds_up_no_decision() {
        let server = TestServer::start(&[]).await;
        let mut admin = server.connect();
        let mut producer = server.connect();
        admin.create("t", 1);

        let partition = server.services().topics.partition("t", 0).unwrap();
        let held = partition.commits.lock();
        let topic_names = vec!["t".into()];
        admin.send(
            5,
            &DeleteTopicsRequest {
                topic_names,
                timeout_ms: 30_000,
                ..Default::default()
            },
        );
        testkit::eventually("the topic is deleted", || {
            server.node().image().topic_id("t").is_none().then_some(())
        });

        let request = InitProducerIdRequest {
            transactional_id: None,
            ..Default::default()
        };
        assert_eq!(producer.latest(&request).error_code, 0);
        assert!(!admin.has_bytes_within(Duration::from_millis(20)));
        drop(held);
        assert_eq!(
            admin.receive::<DeleteTopicsRequest>(5).1.responses[0].error_code,
            0
        );
    }
}
