//! Appends to a partition that this broker leads, and tells producers when their records are
//! committed.
use super::{Partition, storage_error_code};
use base::Offset;
use coordinator::EndOfTransaction;
use protocol::ErrorCode;
use records::control::{EndTransactionMarker, Placement, end_transaction};
use std::sync::{
    Arc,
    atomic::Ordering::{AcqRel, Acquire, Relaxed},
};
use storage::{Append, AppendInfo, AppendOrigin};
use tokio::sync::oneshot;
use txn::Marker;

impl Partition {
    /// Appends and, once the append is committed, lets readers see it.
    pub(crate) fn append(self: &Arc<Self>, append: Append) -> Result<AppendInfo, storage::Error> {
        self.append_all(vec![append])
            .pop()
            .expect("one batch has one result")
    }

    /// Appends without a flush of its own. If the batch needs one, it is committed with the next
    /// append or [`Self::request_flush`].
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
        let batch = end_transaction(placement, producer.id, producer.epoch, record);

        let mut append = Append::new(batch, epoch, now_ms);
        append.origin = AppendOrigin::Coordinator;
        append.transaction_version = version.number().into();
        let info = self
            .append(append)
            .map_err(|error| storage_error_code(&error))?;
        self.note_marker(info.last_offset);
        Ok(info.last_offset.next())
    }

    /// Appends batches in order, with one flush for all that need it. Each batch succeeds or fails
    /// on its own.
    pub(crate) fn append_all(
        self: &Arc<Self>,
        appends: Vec<Append>,
    ) -> Vec<Result<AppendInfo, storage::Error>> {
        let results = self.append_all_unflushed(appends);

        let unflushed = results.iter().flatten().filter(|info| !info.durable);
        if let Some(last) = unflushed.map(|info| info.last_offset).max() {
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

        // Followers copy the records while this broker still flushes them.
        if self.has_followers.load(Relaxed) && appended().next().is_some() {
            self.followers.for_appends.wake_all();
        }
        if appended().any(|info| info.durable) {
            self.commit_durable();
        }
        results
    }

    /// Commits what is durable, and the rest of the log once it is flushed.
    pub(crate) fn request_flush(self: &Arc<Self>) {
        let end = self.log.log_end_offset();
        if self.log.durable_end_offset() < end {
            self.commit_once_flushed(end);
        }
        self.commit_durable();
    }

    /// Tells the receiver when everything below `end` is committed, or an error if it never will
    /// be.
    pub(crate) fn committed(&self, end: Offset) -> oneshot::Receiver<Result<(), ErrorCode>> {
        let (sender, receiver) = oneshot::channel();
        self.commits.lock().push(end, sender);
        // It may have been committed, or have failed, before it was in the queue.
        self.complete_commits();
        receiver
    }

    /// Tells the receiver when this broker's disk has everything below `end`, whatever the
    /// followers have.
    pub(crate) fn flushed(&self, end: Offset) -> oneshot::Receiver<Result<(), ErrorCode>> {
        if !self.has_followers.load(Relaxed) {
            return self.committed(end);
        }

        let (sender, receiver) = oneshot::channel();
        let done = move |flushed: Result<(), storage::Error>| {
            // The receiver is gone if the request has timed out.
            let _ = sender.send(flushed.map_err(|_| ErrorCode::KAFKA_STORAGE_ERROR));
        };
        self.log.request_flush(end, Box::new(done));
        receiver
    }

    /// Fails all who wait for a commit, now and later.
    pub(super) fn fail_commits(&self, code: ErrorCode) {
        // Only the first reason is kept.
        let _ = self
            .commit_error
            .compare_exchange(0, code.0, AcqRel, Acquire);
        self.complete_commits();
    }

    /// Notifies the producers whose records are committed, or never will be.
    pub(super) fn complete_commits(&self) {
        let mut commits = self.commits.lock();
        if commits.is_empty() {
            return;
        }

        // A receiver is gone if its request has timed out or its connection has closed.
        for sender in commits.committed(self.high_watermark()) {
            let _ = sender.send(Ok(()));
        }

        let commit_error = ErrorCode(self.commit_error.load(Acquire));
        if commit_error != ErrorCode::NONE {
            for sender in commits.resign() {
                let _ = sender.send(Err(commit_error));
            }
        }
    }

    fn commit_once_flushed(self: &Arc<Self>, end: Offset) {
        let partition = self.clone();
        self.log.request_flush(
            end,
            Box::new(move |flushed| match flushed {
                Ok(()) => partition.commit_durable(),
                Err(_) => {
                    partition.fail_commits(ErrorCode::KAFKA_STORAGE_ERROR);
                    partition.waiters.wake_all();
                }
            }),
        );
    }

    /// Tells the leader how much of its own log is durable, which may move the high watermark.
    fn commit_durable(&self) {
        self.update(|leader| leader.appended(self.log.durable_end_offset()));
    }
}
