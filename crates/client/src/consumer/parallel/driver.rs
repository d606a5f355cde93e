//! The loop of parallel processing: reads records into the pool, follows rebalances, and commits.
use super::{
    ProcessError, ProcessSummary, Workers,
    pool::{Handler, Pool},
    progress::Progress,
    schedule::Backlog,
};
use crate::{
    Chain, Error, ErrorCode, TopicPartition,
    consumer::{Consumer, Event, FetchedBatch, committer::Offsets, group::Group},
};
use std::{
    pin::Pin,
    time::{Duration, Instant},
};
use tokio::{
    task::JoinSet,
    time::{MissedTickBehavior, interval, sleep, timeout},
};

/// The default of the brokers' `offset.metadata.max.bytes`.
const MAX_METADATA_BYTES: usize = 4096;
/// The time for the last commit, and again for leaving the group.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(8);
/// The pause after a request that has failed.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

type Stop<'a> = Pin<&'a mut (dyn Future<Output = ()> + Send + 'a)>;

pub(super) struct Driver {
    consumer: Consumer,
    pool: Pool,
    /// The partitions whose share of the memory is full.
    paused: Vec<TopicPartition>,
    /// The periodic commit that is in progress, if any.
    commit: JoinSet<Result<(), Error>>,
    /// It shrinks if the cluster has a lower limit.
    max_metadata_bytes: usize,
}

impl Driver {
    pub(super) fn new(
        mut consumer: Consumer,
        mut workers: Workers,
        handler: Handler,
    ) -> Result<Self, ProcessError> {
        if workers.calls == 0 || workers.timeout.is_zero() || workers.commit_interval.is_zero() {
            return Err(ProcessError::Setup(
                "the number of workers, their timeout and their commit interval must be above 0",
            ));
        }
        if consumer
            .state()
            .group
            .as_ref()
            .is_some_and(Group::has_listener)
        {
            return Err(ProcessError::Setup(
                "`process` handles rebalances itself; remove the call of `on_rebalance`",
            ));
        }
        if !consumer.state().is_subscribed() && consumer.assignment().is_empty() {
            return Err(ProcessError::Setup(
                "the consumer has nothing to read; call `subscribe` or `assign` first",
            ));
        }

        // The consumer is not polled while calls drain, and must stay in its group.
        workers.drain_timeout = workers
            .drain_timeout
            .min(consumer.config().max_poll_interval / 2);
        consumer.offset_store();
        Ok(Self {
            pool: Pool::new(&consumer.cluster(), workers, handler),
            consumer,
            paused: Vec::new(),
            commit: JoinSet::new(),
            max_metadata_bytes: MAX_METADATA_BYTES,
        })
    }

    pub(super) async fn run(mut self, stop: Stop<'_>) -> Result<ProcessSummary, ProcessError> {
        let worked = self.work(stop).await;

        // Finished work is also committed after an error.
        self.pool
            .drain(&self.consumer.assignment(), self.pool.workers.drain_timeout)
            .await;
        let committed = timeout(CLOSE_TIMEOUT, self.commit_last())
            .await
            .unwrap_or_else(|_| {
                let last = Box::new(Error::Awaited {
                    what: "the last commit".to_owned(),
                });
                Err(Error::GaveUp {
                    after: CLOSE_TIMEOUT,
                    last,
                })
            });
        let closed = self.consumer.close(CLOSE_TIMEOUT).await;

        if let Some(failure) = self.pool.failure {
            return Err(failure);
        }
        worked.and(committed).and(closed)?;
        Ok(self.pool.summary)
    }

    async fn work(&mut self, mut stop: Stop<'_>) -> Result<(), Error> {
        let mut commit_times = interval(self.pool.workers.commit_interval);
        commit_times.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut has_input = true;

        while self.pool.failure.is_none() && (has_input || !self.pool.schedule.is_empty()) {
            tokio::select! {
                () = &mut stop => break,
                () = self.pool.turn() => self.resume_partitions_with_room()?,
                event = self.consumer.next_event(), if has_input => match event {
                    Ok(Some(event)) => self.follow(event).await?,
                    Ok(None) => has_input = false,
                    Err(error) if error.is_retriable() || error.is_timeout() => {
                        tracing::warn!(error = %Chain(&error), "cannot read records; trying again");
                        sleep(RETRY_PAUSE).await;
                    }
                    Err(error) => return Err(error),
                },
                _ = commit_times.tick(), if self.commit.is_empty() => {
                    self.store_progress();
                    let commit = self.consumer.state().commit_changed();
                    self.commit.spawn(commit.result());
                }
                Some(committed) = self.commit.join_next() => {
                    if let Ok(Err(error)) = committed {
                        self.note_failed_commit(&error)?;
                    }
                }
            }
        }
        Ok(())
    }

    async fn follow(&mut self, event: Event) -> Result<(), Error> {
        match event {
            Event::Records(batch) => self.add(batch).await?,
            Event::Assigned(_) => {}
            Event::Revoked(partitions) => {
                self.pool
                    .drain(&partitions, self.pool.workers.drain_timeout)
                    .await;
                let committed = self.commit_now().await;
                self.forget(&partitions).await;
                committed.or_else(|error| self.note_failed_commit(&error))?;
            }
            Event::Lost(partitions) => self.forget(&partitions).await,
        }

        // Partitions that have gone must leave the consumer before the next commit is prepared.
        self.consumer.finish_notification(Instant::now()).await;
        Ok(())
    }

    /// Cancels the calls of some partitions, and drops their records.
    async fn forget(&mut self, partitions: &[TopicPartition]) {
        self.pool.drain(partitions, Duration::ZERO).await;
        self.pool.schedule.remove_drained();
        self.paused.retain(|at| !partitions.contains(at));
    }

    async fn add(&mut self, batch: FetchedBatch) -> Result<(), Error> {
        let partition = [batch.at.clone()];
        let [at] = &partition;
        if self.pool.workers.dead_letter_topic.as_ref() == Some(&at.topic) {
            self.pool.failure = Some(ProcessError::Setup(
                "the consumer reads its own dead letter queue; leave that out of its subscription",
            ));
            return self.consumer.seek(at, batch.from);
        }

        let first = batch.from.max(batch.batch().base_offset.0);
        if first < self.progress(at, first).next() {
            tracing::warn!(partition = %at, offset = first, "the log was truncated or replaced; handling it again from its unfinished records on");
            let resume_at = self.progress(at, first).first_unfinished().min(first);
            self.forget(&partition).await;
            return self.consumer.seek(at, resume_at);
        }

        for record in batch.into_records() {
            match record {
                Ok(record) => self.pool.schedule.add(record),
                Err(error) => {
                    // The rest of the batch must not count as read.
                    let unread = self.progress(at, first).next();
                    return self.consumer.seek(at, unread).and(Err(error));
                }
            }
        }

        if self.used_share(at) >= 1.0 {
            self.consumer.pause(&partition)?;
            self.paused.push(at.clone());
        }
        Ok(())
    }

    /// Returns the progress of a partition. That of a new one begins at `position`.
    fn progress(&mut self, at: &TopicPartition, position: i64) -> &mut Progress {
        let backlog = self
            .pool
            .schedule
            .partitions
            .entry(at.clone())
            .or_insert_with(|| {
                let state = self.consumer.state();
                let committed = state.stored.as_ref().and_then(|stored| stored.get(at));
                Backlog::new(Progress::new(position, committed))
            });
        &mut backlog.progress
    }

    /// Returns how much of its share of the memory a partition uses.
    fn used_share(&self, at: &TopicPartition) -> f64 {
        let partitions = &self.pool.schedule.partitions;
        let workers = &self.pool.workers;
        let records =
            partitions[at].progress.unfinished() as f64 / workers.max_records.max(1) as f64;
        let bytes = partitions[at].bytes as f64 / workers.max_bytes.max(1) as f64;
        records.max(bytes) * partitions.len() as f64
    }

    fn resume_partitions_with_room(&mut self) -> Result<(), Error> {
        let paused = std::mem::take(&mut self.paused);
        let (with_room, full): (Vec<_>, Vec<_>) =
            paused.into_iter().partition(|at| self.used_share(at) < 1.0);
        self.paused = full;
        self.consumer.resume(&with_room)
    }

    /// Stores the offsets for the next commit. Returns how many finished offsets they leave out.
    fn store_progress(&mut self) -> i64 {
        let max_metadata_bytes = self.max_metadata_bytes;
        let mut offsets = Offsets::new();
        let mut unlisted = 0;
        for (at, position) in self.consumer.positions() {
            let progress = self.progress(&at, position.offset);
            // After a truncation, the progress is about records that the log no longer has.
            if position.offset < progress.next() {
                continue;
            }
            progress.advance(position.offset);
            let checkpoint = progress.checkpoint(position.leader_epoch, max_metadata_bytes);
            unlisted += checkpoint.unlisted;
            offsets.insert(at, checkpoint.offset);
        }
        self.consumer
            .state()
            .stored
            .get_or_insert_default()
            .extend(offsets);
        unlisted
    }

    /// Commits before partitions are given up.
    async fn commit_now(&mut self) -> Result<(), Error> {
        loop {
            let unlisted = self.store_progress();
            if unlisted > 0 {
                tracing::warn!(
                    unlisted,
                    "the commit has no room for all finished records, so some will be handled again"
                );
            }
            let commit = self.consumer.state().commit_changed();
            match commit.result().await {
                Err(error)
                    if error.code() == Some(ErrorCode::OFFSET_METADATA_TOO_LARGE)
                        && self.max_metadata_bytes > 0 =>
                {
                    self.note_failed_commit(&error)?;
                }
                result => return result,
            }
        }
    }

    /// A group refuses commits while it rebalances, so the last one may have to see that through.
    async fn commit_last(&mut self) -> Result<(), Error> {
        loop {
            let error = match self.commit_now().await {
                Err(error) if error.code() == Some(ErrorCode::REBALANCE_IN_PROGRESS) => error,
                result => return result,
            };
            self.consumer.pause(&self.consumer.assignment())?;
            if let Ok(event) = timeout(RETRY_PAUSE, self.consumer.next_event()).await {
                match event? {
                    Some(Event::Assigned(_)) => {}
                    Some(Event::Revoked(_)) => return self.commit_now().await,
                    _ => return Err(error),
                }
            }
        }
    }

    /// Fails if no later commit can succeed either.
    fn note_failed_commit(&mut self, error: &Error) -> Result<(), Error> {
        match error.code() {
            Some(ErrorCode::GROUP_AUTHORIZATION_FAILED | ErrorCode::TOPIC_AUTHORIZATION_FAILED) => {
                return Err(error.clone());
            }
            Some(ErrorCode::OFFSET_METADATA_TOO_LARGE) => self.max_metadata_bytes /= 2,
            _ => {}
        }
        tracing::warn!(error = %Chain(error), "cannot commit finished records");
        Ok(())
    }
}
