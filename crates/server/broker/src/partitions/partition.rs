//! One partition that this broker leads: its log, who follows it, and who waits for it.
//!
//! [`replication::Leader`] decides what is committed: the records that all in-sync replicas have.
//! With one replica, these are the durable records. When the high watermark moves, producers whose
//! records are below it get their responses, and waiting consumers wake. Followers wake at each
//! append.
//!
//! When another broker leads, or the topic is deleted, [`Partition::close`] ends the leadership for
//! good. Events that arrive later change nothing.
//!
//! This module has the state and the leadership. `appending` has the producers' side, and
//! `followers` the other replicas'.
mod appending;
mod followers;

use crate::partitions::{
    isr_proposals::Proposals,
    log_ends::WholeLog,
    refused_batches::ExcusedGaps,
    tiering::RemoteLog,
    waiters::{FollowerWaiters, Waiter, Waiters},
};
use ::metadata::{MetadataImage, UncleanElection};
use base::{LeaderEpoch, NodeId, Offset, PartitionEpoch, ProducerId, TopicId};
use parking_lot::Mutex;
use protocol::ErrorCode;
use replication::{CommitQueue, InSyncReplica, IsrChange, Leader, Progress, Settings};
use std::{
    collections::BTreeSet,
    ops::Range,
    sync::{
        Arc, OnceLock,
        atomic::{
            AtomicBool, AtomicI16, AtomicI32, AtomicI64,
            Ordering::{Acquire, Relaxed, Release},
        },
    },
    time::Instant,
};
use storage::{Durability, EpochEndOffset, Log};
use tokio::sync::oneshot;

#[derive(Debug)]
pub(crate) struct Partition {
    pub index: i32,
    pub log: Arc<Log>,
    pub topic_id: TopicId,
    /// Set once the topic is tiered.
    pub tier: OnceLock<Arc<RemoteLog>>,
    leader_epoch: AtomicI32,
    /// The offset at which the leader epoch began.
    epoch_start: AtomicI64,
    /// Taken to move the high watermark. `None` once this broker leads no longer.
    leader: Mutex<Option<Leader>>,
    /// Whether there are other replicas.
    has_followers: AtomicBool,
    has_enough_replicas: AtomicBool,
    proposals: Arc<Proposals>,
    /// Producers that wait until their records are committed.
    commits: Mutex<CommitQueue<oneshot::Sender<Result<(), ErrorCode>>>>,
    /// Consumers and coordinators, which wait for the high watermark.
    waiters: Waiters,
    /// Followers, which wait for the end of the log.
    followers: FollowerWaiters,
    /// The offsets of the newest markers that have no records between them.
    last_markers: Mutex<Range<Offset>>,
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
    /// Whether the log's high watermark stands still for a restore point. Changed under the lock of
    /// `leader`.
    is_held: AtomicBool,
    /// The replicas that followers have waited for at a gap, so that each is logged once.
    awaited_replicas: Mutex<BTreeSet<NodeId>>,
    /// The error code that says why nothing more will be committed: a flush failed, or the
    /// leadership has ended. 0 until then.
    commit_error: AtomicI16,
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
            followers: FollowerWaiters::default(),
            last_markers: Mutex::new(Offset::ZERO..Offset::ZERO),
            tells_commits: AtomicBool::new(false),
            is_throttled: AtomicBool::new(false),
            excused_gaps: Mutex::default(),
            in_doubt: Mutex::default(),
            has_doubts: AtomicBool::new(false),
            is_held: AtomicBool::new(false),
            awaited_replicas: Mutex::default(),
            commit_error: AtomicI16::new(0),
        });
        partition.begin_epoch(leadership);
        partition
    }

    pub(crate) fn leader_epoch(&self) -> LeaderEpoch {
        LeaderEpoch(self.leader_epoch.load(Acquire))
    }

    /// Applies the controller's state of the partition. A newer leader epoch means that this broker
    /// was elected again.
    pub(crate) fn decided(self: &Arc<Self>, leadership: Leadership) {
        if leadership.partition.leader_epoch > self.leader_epoch() {
            return self.begin_epoch(leadership);
        }
        self.update(|leader| {
            let progress = leader.decided(&leadership.partition);
            self.cache_replica_state(leader);
            progress
        });
        // A follower that has left the in-sync replicas may come back with its next fetch.
        self.followers.mark_all();
    }

    /// Applies the controller's response to a proposal, unless a newer state is known.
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
            self.cache_replica_state(leader);
            progress
        });
        self.followers.mark_all();
    }

    /// Applies changed settings of the topic.
    pub(crate) fn configure(&self, settings: Settings) {
        self.update(|leader| {
            let progress = leader.configure(settings);
            self.cache_replica_state(leader);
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
            let mut leader = Leader::new(
                me,
                partition,
                &WholeLog(&self.log),
                settings,
                Instant::now(),
            );
            for offsets in self.log.abandoned_offsets() {
                leader.note_abandoned(offsets.from..offsets.to, offsets.decided_in);
            }

            self.epoch_start.store(leader.epoch_start().0, Release);
            self.cache_replica_state(&leader);
            *present = Some(leader);
        }
        self.leader_epoch.store(epoch.0, Release);
        // The epoch that a consumer's session has is outdated now.
        self.waiters.wake_all();

        // Records that were recovered after a crash are committed like new ones, once they are
        // flushed.
        self.request_flush();
    }

    /// Copies what every produce request asks for out of the leader, so that it needs no lock.
    fn cache_replica_state(&self, leader: &Leader) {
        self.has_followers
            .store(leader.partition().replicas.len() > 1, Release);
        self.has_enough_replicas
            .store(leader.has_enough_replicas(), Release);
        self.log.set_only_copy(leader.partition().isr.len() == 1);
    }

    /// Fails if the leader epoch that a client has sent is not the current one (KIP-320).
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

    /// Removes the records below `offset` from view, here and then on the followers.
    pub(crate) fn delete_records(&self, offset: Offset) -> Result<(), storage::Error> {
        self.log.increment_log_start_offset(offset)?;
        self.waiters.wake_all();
        self.followers.wake_all();
        Ok(())
    }

    /// Takes note that another broker led until now.
    pub(crate) fn note_takeover(&self) {
        *self.excused_gaps.lock() = Some(ExcusedGaps::default());
    }

    /// Whether an append may have failed only because the batch before it went to the former
    /// leader.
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

    /// Whether an append has failed because its producer has used those sequence numbers before,
    /// and has no transaction open here.
    pub(crate) fn is_reused_sequence(&self, error: &storage::Error) -> bool {
        matches!(
            *error,
            storage::Error::Producer(storage::ProducerError::OutOfOrderSequence {
                producer_id,
                sent,
                expected,
            }) if !super::refused_batches::is_ahead(sent, expected) && self.log.ongoing_transaction(producer_id).is_none()
        )
    }

    /// Returns the last election that may have cost records. A leader that comes back with a whole,
    /// flushed log has lost none.
    pub(crate) fn last_loss<'a>(&self, image: &'a MetadataImage) -> Option<&'a UncleanElection> {
        self.last_lossy_election(image, self.log.config().durability == Durability::Flush)
    }

    /// Like [`Self::last_loss`], for the batches and markers of transactions alone.
    pub(crate) fn last_loss_of_transactions<'a>(
        &self,
        image: &'a MetadataImage,
    ) -> Option<&'a UncleanElection> {
        self.last_lossy_election(image, self.log.config().durability != Durability::Os)
    }

    fn last_lossy_election<'a>(
        &self,
        image: &'a MetadataImage,
        was_flushed: bool,
    ) -> Option<&'a UncleanElection> {
        let is_whole = || was_flushed && !self.log.has_gap();
        let mut elections = image.unclean_elections(self.topic_id, self.index).iter();
        elections.rfind(|election| !election.is_same_leader || !is_whole())
    }

    /// Whether the batches and markers of a producer must wait until its open transaction is
    /// resolved.
    pub(crate) fn is_in_doubt(&self, producer: ProducerId) -> bool {
        self.has_doubts.load(Acquire) && self.in_doubt.lock().contains(&producer)
    }

    /// Marks a producer's transaction as in doubt or as resolved. Returns whether that is a change.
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

    /// Reads the leader's state under its lock. Returns `None` if this broker no longer leads.
    pub(crate) fn inspect<T>(&self, look: impl FnOnce(&Leader) -> T) -> Option<T> {
        self.leader.lock().as_ref().map(look)
    }

    pub(crate) fn leads(&self) -> bool {
        self.leader.lock().is_some()
    }

    pub(crate) fn high_watermark(&self) -> Offset {
        self.log.high_watermark()
    }

    /// Whether `min.insync.replicas` are in sync. If not, batches with `acks=all` are refused
    /// before they are written.
    pub(crate) fn has_enough_replicas(&self) -> bool {
        self.has_enough_replicas.load(Acquire)
    }

    /// Whether this leader has committed everything that it found in its log. Before that, an
    /// earlier leader may have shown consumers more than the high watermark.
    pub(crate) fn knows_high_watermark(&self) -> bool {
        self.high_watermark().0 >= self.epoch_start.load(Acquire)
    }

    /// Commits nothing more until [`Self::release`], and returns the high watermark. Appends and
    /// replication go on.
    pub(crate) fn hold(&self) -> Offset {
        let _leader = self.leader.lock();
        self.is_held.store(true, Relaxed);
        self.high_watermark()
    }

    /// Ends a [hold](Self::hold), and commits what has been replicated meanwhile.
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

    /// Whether the log up to the high watermark is all that was ever committed, and no transaction
    /// there is in doubt.
    pub(crate) fn is_settled(&self) -> bool {
        self.knows_high_watermark()
            && !self.has_doubts.load(Acquire)
            && self.check_complete().is_ok()
    }

    /// Wakes `waiter` with this number when the high watermark moves. The caller must check again
    /// after the call, to miss no change.
    pub(crate) fn watch(&self, waiter: &Arc<Waiter>, number: usize) {
        self.waiters.register(waiter, number);
    }

    /// Wakes all who wait for the high watermark.
    pub(crate) fn wake_readers(&self) {
        self.waiters.wake_all();
    }

    /// Returns the remote tier, while the topic is tiered.
    pub(crate) fn remote(&self) -> Option<&Arc<RemoteLog>> {
        self.tier.get().filter(|_| self.log.is_tiered())
    }

    /// Forgets a proposal that the controller will never carry out.
    pub(crate) fn refused(&self, change: &IsrChange) {
        self.update(|leader| leader.refused(change));
        self.followers.mark_all();
    }

    /// Ends the leadership. Waiting producers get an error, and waiting fetches wake to find the
    /// partition gone.
    pub(crate) fn close(&self) {
        *self.leader.lock() = None;
        self.tier.get().inspect(|tier| tier.end());
        self.fail_commits(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        self.waiters.wake_all();
        self.followers.wake_all();
    }

    /// Passes an event to the leader, and carries out its decision: a new high watermark, or a
    /// proposal to change the in-sync replicas. Returns whether this broker leads.
    fn update(&self, event: impl FnOnce(&mut Leader) -> Progress) -> bool {
        let Progress {
            high_watermark,
            propose,
        } = {
            let mut leader = self.leader.lock();
            let Some(leader) = &mut *leader else {
                return false;
            };

            let mut progress = event(leader);
            if self.is_held.load(Relaxed) {
                progress.high_watermark = None;
            }
            if let Some(high_watermark) = progress.high_watermark {
                self.log.set_high_watermark(high_watermark);
            }
            progress
        };

        if let Some(change) = propose {
            self.proposals.add((self.topic_id, self.index), change);
        }

        if high_watermark.is_some() {
            // Sessions learn it first, so that the fetch after an acknowledgement need not wait.
            self.waiters.wake_all();
            self.complete_commits();

            if self.tells_commits.load(Relaxed) {
                self.followers.wake_all();
            } else if self.has_followers() {
                // They learn the high watermark with their next response, which saves a round trip.
                self.followers.mark_all();
            }
        }
        true
    }
}

/// Fails if a client's leader epoch differs from the current one. A client may send none.
pub(crate) fn compare_epochs(sent: LeaderEpoch, current: LeaderEpoch) -> Result<(), ErrorCode> {
    match sent {
        LeaderEpoch::NONE => Ok(()),
        _ if sent < current => Err(ErrorCode::FENCED_LEADER_EPOCH),
        _ if sent > current => Err(ErrorCode::UNKNOWN_LEADER_EPOCH),
        _ => Ok(()),
    }
}

/// Returns the error code that a client gets for an error of storage.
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

    /// Deleting many topics takes long. Meanwhile the controller must go on, or it would lose its
    /// term.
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
