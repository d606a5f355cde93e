//! The task of a share partition: loads its state, stores its changes and times its locks out.
//!
//! One write is in flight at a time, and the next takes everything that has changed meanwhile.
//! While the share coordinator is unavailable the task keeps trying. Any other error closes the
//! partition.
use super::{
    dead_letters::DeadLetterWriter,
    partition::{LoadedPartition, Shared},
};
use crate::{
    context::{read_threads::on_read_thread, tasks},
    coordinators::persister::ShareError,
    partitions::partition::storage_error_code,
};
use base::Offset;
use config::ShareOffsetReset;
use group::share::{
    locks::{DeadLetters, SharePartition},
    state::{Operation, ShareState},
};
use protocol::ErrorCode;
use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, Instant},
};
use tokio::sync::mpsc;

/// Time between two looks at whether the partition is still used, led here, and of the current
/// state epoch.
const REVIEW_INTERVAL: Duration = Duration::from_secs(30);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

pub(super) async fn run(
    shared: Arc<Shared>,
    loaded: Arc<LoadedPartition>,
    writer: Arc<DeadLetterWriter>,
) {
    let mut task = Task {
        shared: &shared,
        loaded: &loaded,
        writer,
        dead_letters: None,
        stored: None,
        review_at: Instant::now() + REVIEW_INTERVAL,
    };

    let failure = task.serve().await.err().map(for_consumers);
    loaded.close(failure);
    let mut all = shared.loaded.lock();
    if all
        .get(&loaded.key)
        .is_some_and(|current| Arc::ptr_eq(current, &loaded))
    {
        all.remove(&loaded.key);
    }
}

/// Consumers take other codes of the share coordinator for fatal.
fn for_consumers(error: ShareError) -> ShareError {
    let code = match error.code {
        ErrorCode::FENCED_LEADER_EPOCH | ErrorCode::FENCED_STATE_EPOCH => {
            ErrorCode::NOT_LEADER_OR_FOLLOWER
        }
        ErrorCode::INVALID_REQUEST => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        code @ (ErrorCode::NOT_LEADER_OR_FOLLOWER
        | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        | ErrorCode::KAFKA_STORAGE_ERROR
        | ErrorCode::CORRUPT_MESSAGE) => code,
        _ => ErrorCode::UNKNOWN_SERVER_ERROR,
    };
    ShareError { code, ..error }
}

struct Task<'a> {
    shared: &'a Arc<Shared>,
    loaded: &'a Arc<LoadedPartition>,
    writer: Arc<DeadLetterWriter>,
    /// To the task that writes dead letters, once there have been some. The window bounds what
    /// waits in it.
    dead_letters: Option<mpsc::UnboundedSender<DeadLetters>>,
    /// `None` until the state is loaded.
    stored: Option<Stored>,
    review_at: Instant,
}

/// What the share coordinator is known to have.
#[derive(Clone, Copy)]
struct Stored {
    state_epoch: i32,
    start_offset: Offset,
    /// How many offsets from the start offset on are complete.
    complete_count: i32,
}

impl Task<'_> {
    async fn serve(&mut self) -> Result<(), ShareError> {
        let loaded = self.loaded;
        let mut is_failing = false;
        while !loaded.is_closed() && loaded.partition.leads() {
            if Instant::now() >= self.review_at {
                if loaded.close_if_unused() {
                    break;
                }
                self.review_at = Instant::now() + REVIEW_INTERVAL;
                loaded.request_verification();
            }

            let key = &loaded.key;
            let partition = loaded.partition.log.partition();
            match self.step().await {
                Ok(()) => is_failing = false,
                Err(error)
                    if self
                        .shared
                        .persister
                        .passes(&error, (key.topic_id, key.partition)) =>
                {
                    if !std::mem::replace(&mut is_failing, true) {
                        tracing::warn!(group = %key.group_id, %partition, %error, "the share coordinator is not available; retrying");
                    }
                    tokio::time::sleep(RETRY_BACKOFF).await;
                }
                Err(error) => {
                    tracing::debug!(group = %key.group_id, %partition, %error, "a share partition is unloaded");
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    /// Does the most urgent thing, or waits for one.
    async fn step(&mut self) -> Result<(), ShareError> {
        let loaded = self.loaded;
        let Some(stored) = self.stored else {
            return self.load().await;
        };

        if let Some(number) = loaded.pending_verification() {
            match self.is_current(stored).await? {
                true => loaded.verified(number),
                false => loaded.close(None),
            }
        }

        let changes = loaded.update(|locks, limits| {
            locks.follow_log_start(loaded.partition.log.earliest_offset());
            locks.expire(Instant::now(), limits);
            locks.take_changes()
        });
        let Some(changes) = changes.flatten() else {
            let wake_at = loaded.inspect(SharePartition::wake_at).flatten();
            let until = wake_at.map_or(self.review_at, |at| at.min(self.review_at));
            let _ = tokio::time::timeout_at(until.into(), loaded.has_work.notified()).await;
            return Ok(());
        };

        let state = ShareState {
            state_epoch: stored.state_epoch,
            leader_epoch: loaded.leader_epoch()?,
            start_offset: changes.start_offset,
            complete_count: changes.complete_count,
            batches: changes.batches.clone(),
        };

        if let Err(error) = self.execute(Operation::Write(state)).await {
            self.shared.counters.failed_writes.fetch_add(1, Relaxed);
            loaded.update(|locks, _| locks.not_stored(changes));
            return Err(error);
        }

        self.stored = Some(Stored {
            start_offset: changes.start_offset,
            complete_count: changes.complete_count,
            ..stored
        });
        loaded.update(|locks, _| locks.stored(&changes));
        loaded.set_stored(changes.revision);
        changes
            .dead_letters
            .into_iter()
            .for_each(|letters| self.send_dead_letters(letters));
        Ok(())
    }

    async fn load(&mut self) -> Result<(), ShareError> {
        let loaded = self.loaded;
        let verification = loaded.pending_verification();
        let mut state = self
            .execute(Operation::Read(loaded.leader_epoch()?))
            .await?;
        if state.start_offset == Offset::NONE {
            // Stored at once. Otherwise the next leader would apply `latest` again, and skip what
            // came in between.
            state.start_offset = self.reset_offset().await?;
            let first = ShareState {
                leader_epoch: loaded.leader_epoch()?,
                complete_count: 0,
                ..state.clone()
            };
            self.execute(Operation::Write(first)).await?;
        }

        let locks = SharePartition::new(
            state.start_offset,
            &state.batches,
            &self.shared.limits(&loaded.key),
        );
        let start_offset = state.start_offset;
        let complete_count = locks.complete_count();
        self.stored = Some(Stored {
            state_epoch: state.state_epoch,
            start_offset,
            complete_count,
        });
        verification
            .into_iter()
            .for_each(|number| loaded.verified(number));
        loaded.finish_loading(locks);
        Ok(())
    }

    /// Applies `share.auto.offset.reset`.
    async fn reset_offset(&self) -> Result<Offset, ShareError> {
        let node = &self.shared.node;
        let log = self.loaded.partition.log.clone();
        let latest = log.high_watermark();
        let age = match node
            .group_settings(self.loaded.key.group_id.as_str())
            .share_auto_offset_reset
        {
            ShareOffsetReset::Earliest => return Ok(log.earliest_offset()),
            ShareOffsetReset::ByDuration(age) => age,
            ShareOffsetReset::Latest => return Ok(latest),
        };

        let since = node
            .now_ms()
            .saturating_sub(i64::try_from(age.as_millis()).unwrap_or(i64::MAX))
            .max(0);
        let mut found = on_read_thread(move || log.offset_for_timestamp(since)).await;
        if let (Some(remote), &Ok(local)) = (self.loaded.partition.remote(), &found) {
            found = remote
                .offset_for_timestamp(since)
                .await
                .map(|older| older.or(local));
        }

        let found = found.map_err(|error| ShareError::new(storage_error_code(&error), error))?;
        Ok(found.map_or(latest, |found| found.offset.min(latest)))
    }

    /// Whether nobody else has written the state. A group that is created again repeats a state
    /// epoch if its coordinator is a broker of Apache Kafka, so the progress counts too. It may be
    /// ahead of what is known: a failed write can have been stored.
    async fn is_current(&self, stored: Stored) -> Result<bool, ShareError> {
        let found = self.execute(Operation::Summarize).await?;
        let start_offset = self
            .loaded
            .inspect(SharePartition::start_offset)
            .unwrap_or(stored.start_offset);
        // A negative count is unknown.
        let has_gone_back = found.start_offset == stored.start_offset
            && (0..stored.complete_count).contains(&found.complete_count);
        Ok(found.state_epoch == stored.state_epoch
            && !has_gone_back
            && found.leader_epoch <= self.loaded.leader_epoch()?
            && (stored.start_offset..=start_offset).contains(&found.start_offset))
    }

    async fn execute(&self, operation: Operation) -> Result<ShareState, ShareError> {
        self.shared
            .persister
            .execute_one(&self.loaded.key, operation)
            .await
    }

    fn send_dead_letters(&mut self, letters: DeadLetters) {
        let sender = self.dead_letters.get_or_insert_with(|| {
            let (sender, receiver) = mpsc::unbounded_channel();
            tasks::spawn(self.writer.clone().run(
                self.shared.clone(),
                self.loaded.clone(),
                receiver,
            ));
            sender
        });
        // The receiver goes only when the partition is closed. Whoever loads it next sends the
        // records.
        let _ = sender.send(letters);
    }
}
