//! Reads changelogs into the stores of a task: up to their ends before the task begins, or for ever
//! for a standby.
//!
//! Both write to the state that the task will use, so a standby that becomes active only reads what
//! it still lacks.

use super::{logs, watermark_tracker::changelog_watermarks};
use crate::{
    instance::{
        changelogs::{Event, Subscription},
        failures,
        listeners::RestoreEvent,
        shared::{Shared, now_ms},
    },
    model::{error::Error, ids::TaskId, record::InputRecord},
    planning::restore::{Log, Restoration},
    state::store::ChangeBudget,
};
use client::{
    TopicPartition,
    admin::{IsolationLevel, OffsetSpec},
};
use std::{
    collections::BTreeMap,
    pin::pin,
    sync::atomic::{AtomicI64, Ordering},
    time::{Duration, Instant},
};
use tokio::time::{MissedTickBehavior, interval, sleep};

/// How often a standby writes what it has read, so that queries see it.
const SAVE_INTERVAL: Duration = Duration::from_millis(100);
/// How often a standby without new records writes its checkpoints, so that they do not age.
const IDLE_SAVE_INTERVAL: Duration = Duration::from_secs(60);
/// How often the ends of changelogs are looked up. That confirms the lag, and logs can be
/// truncated.
const END_INTERVAL: Duration = Duration::from_secs(1);
/// How often listeners hear how far a restore is.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);
/// How far before a checkpoint its last record is looked for. Markers of transactions lie in
/// between.
const LOOK_BACK: i64 = 16;
/// The end is the high watermark, not the last stable offset: an open transaction may be committed
/// in a moment.
const END: IsolationLevel = IsolationLevel::ReadUncommitted;

/// Reads what the stores of a task do not have yet of their changelogs.
pub(crate) async fn restore(shared: &Shared, id: TaskId) -> Result<(), Error> {
    loop {
        let Some(mut reading) = ChangelogRestore::begin(shared, id).await? else {
            return Ok(());
        };
        match reading.catch_up().await {
            Ok(()) => return reading.restoration.save(),
            Err(error) => reading.recover(error)?,
        }
    }
}

/// Keeps the stores of a task up to date until `stop` is ready. `lag` is -1 while it is not known.
pub(crate) async fn follow(
    shared: &Shared,
    id: TaskId,
    stop: impl Future<Output = ()>,
    lag: &AtomicI64,
) -> Result<(), Error> {
    let mut stop = pin!(stop);
    loop {
        let begun = tokio::select! {
            () = &mut stop => return Ok(()),
            begun = ChangelogRestore::begin(shared, id) => begun?,
        };
        let Some(mut reading) = begun else {
            lag.store(0, Ordering::Relaxed);
            stop.await;
            return Ok(());
        };

        let error = tokio::select! {
            biased;
            () = &mut stop => None,
            followed = reading.follow(lag) => followed.err(),
        };
        let Some(error) = error else {
            return reading.restoration.save();
        };

        lag.store(-1, Ordering::Relaxed);
        reading.recover(error)?;
    }
}

/// The stores of a task while their changelogs are read.
struct ChangelogRestore<'a> {
    shared: &'a Shared,
    id: TaskId,
    restoration: Restoration,
    /// Tells the restores of other applications in the same state what this one holds.
    budget: ChangeBudget,
    /// When the brokers were last asked for the ends.
    confirmed: Instant,
}

impl<'a> ChangelogRestore<'a> {
    /// Finds out where to read, and clears the stores that must be rebuilt. `None` if the task has
    /// no changelogs.
    async fn begin(shared: &'a Shared, id: TaskId) -> Result<Option<Self>, Error> {
        let config = &shared.config;
        let mut restoration =
            Restoration::open(&shared.topology, id, &config.application_id, &config.state)?;
        let changelogs = restoration.changelogs();
        if changelogs.is_empty() {
            return Ok(None);
        }

        let confirmed = Instant::now();
        let now = now_ms();
        let logs = Box::pin(logs::describe(shared, &changelogs, END)).await?;
        for (at, offset) in restoration.without_topic_id()? {
            let Some(log) = logs.get(&at) else { continue };
            let last = last_record_before(shared, &at, log, offset).await?;
            restoration.adopt((&at, offset), log, last.as_ref())?;
        }

        // Queries must not read a store while it is cleared.
        shared.changelogs.forget_lag(id);
        restoration.begin(&logs, now)?;

        // Nothing expires until the watermarks are known, also if there is nothing to restore.
        changelogs
            .iter()
            .for_each(|at| restoration.set_watermark(at, -1));

        let reading = Self {
            shared,
            id,
            restoration,
            budget: config.state.restore_budget(),
            confirmed,
        };
        reading.publish_lag();
        Ok(Some(reading))
    }

    /// Reads up to the ends of the changelogs.
    async fn catch_up(&mut self) -> Result<(), Error> {
        let records = self.restoration.missing();
        if records == 0 {
            return Ok(());
        }

        let shared = self.shared;
        let id = self.id;
        let unlimited = self
            .restoration
            .latest_times()
            .into_iter()
            .map(|(at, _)| (at, i64::MAX))
            .collect();
        self.set_watermarks(look_up_watermarks(shared, unlimited, Duration::ZERO).await?);
        tracing::info!("task {id}: restoring up to {records} records");

        let task = id;
        shared.restore_event(RestoreEvent::Started { task, records });
        let mut reported = Instant::now();
        let changelogs = self.restoration.changelogs();
        let mut subscription = shared
            .changelogs
            .subscribe(&shared.restore, self.restoration.positions());
        let mut ends = Box::pin(look_up_ends(shared, &changelogs));

        while self.restoration.missing() > 0 {
            tokio::select! {
                event = subscription.next() => self.apply(event?, &subscription)?,
                found = &mut ends => {
                    self.set_ends(found?);
                    ends = Box::pin(look_up_ends(shared, &changelogs));
                }
            }

            if reported.elapsed() >= PROGRESS_INTERVAL {
                let remaining = self.restoration.missing();
                shared.restore_event(RestoreEvent::Progress {
                    task,
                    restored: records.saturating_sub(remaining),
                    remaining,
                });
                reported = Instant::now();
            }
        }

        shared.restore_event(RestoreEvent::Finished { task });
        Ok(())
    }

    /// Reads until something fails. It can be dropped at any time.
    async fn follow(&mut self, lag: &AtomicI64) -> Result<(), Error> {
        let shared = self.shared;
        let changelogs = self.restoration.changelogs();
        let mut subscription = shared
            .changelogs
            .subscribe(&shared.restore, self.restoration.positions());
        let mut ends = Box::pin(look_up_ends(shared, &changelogs));

        // A task may begin to wait for watermarks with any commit. So entries expire only when the
        // offsets have been looked at.
        let next_watermarks = |restoration: &Restoration| {
            Box::pin(look_up_watermarks(
                shared,
                restoration.latest_times(),
                END_INTERVAL,
            ))
        };

        let mut watermarks = next_watermarks(&self.restoration);
        let mut ticks = interval(SAVE_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut saved: Option<Instant> = None;
        loop {
            tokio::select! {
                event = subscription.next() => {
                    let event = event?;
                    if let Event::Batch(batch) = &event {
                        self.restoration.raise_end(&batch.at, batch.high_watermark);
                    }
                    self.apply(event, &subscription)?;
                }
                found = &mut ends => {
                    self.set_ends(found?);
                    ends = Box::pin(look_up_ends(shared, &changelogs));
                }
                found = &mut watermarks => {
                    // After an error, entries only stay longer.
                    self.set_watermarks(found.unwrap_or_default());
                    watermarks = next_watermarks(&self.restoration);
                }
                _ = ticks.tick() => {
                    if self.restoration.has_advanced() || saved.is_none_or(|at| at.elapsed() >= IDLE_SAVE_INTERVAL) {
                        self.restoration.save()?;
                        self.budget.set(0);
                        saved = Some(Instant::now());
                    }
                    let known = self.publish_lag().and_then(|lag| i64::try_from(lag).ok());
                    lag.store(known.unwrap_or(-1), Ordering::Relaxed);
                }
            }
        }
    }

    fn apply(&mut self, event: Event, subscription: &Subscription) -> Result<(), Error> {
        match event {
            Event::Reached(at, position) => self.restoration.reach(&at, position),
            Event::Batch(batch) => {
                let budget =
                    subscription.share_of(self.shared.config.state.uncommitted_budget() / 2);
                for record in batch.records() {
                    self.restoration.apply(&batch.at, logs::copy(&record?))?;
                    self.shared.metrics.restored.increment();
                    if self.restoration.unsaved_bytes() >= budget {
                        self.restoration.save()?;
                    }
                }
                if self.budget.set(self.restoration.unsaved_bytes()) {
                    self.restoration.save()?;
                    self.budget.set(0);
                }
            }
        }

        self.publish_lag();
        Ok(())
    }

    fn set_watermarks(&mut self, times: Vec<(TopicPartition, i64)>) {
        for (at, time) in times {
            self.restoration.set_watermark(&at, time);
        }
    }

    fn set_ends(
        &mut self,
        Ends {
            offsets,
            asked,
            asked_ms,
        }: Ends,
    ) {
        for (at, end) in offsets {
            self.restoration.set_end(&at, end, asked_ms);
        }
        self.confirmed = asked;
        self.publish_lag();
    }

    /// Tells queries the lag, and returns it if it is known.
    fn publish_lag(&self) -> Option<u64> {
        let lag = self.restoration.lag();
        self.shared
            .changelogs
            .set_lag(self.id, lag, self.confirmed)
            .then_some(lag)
    }

    /// Prepares another attempt if a changelog has lost the position of its store. Returns any
    /// other error.
    fn recover(self, error: Error) -> Result<(), Error> {
        let Error::Client(cause) = &error else {
            return Err(error);
        };
        let changelogs = self.restoration.changelogs();
        let Some(at) = changelogs
            .iter()
            .find(|at| failures::has_lost_position(cause, at))
        else {
            return Err(error);
        };
        tracing::warn!("task {}: {cause}", self.id);
        self.shared.changelogs.forget_lag(self.id);
        self.restoration.distrust(at)
    }
}

/// The ends of changelogs, and when they were asked for.
struct Ends {
    offsets: BTreeMap<TopicPartition, i64>,
    asked: Instant,
    asked_ms: i64,
}

async fn look_up_ends(
    shared: &Shared,
    changelogs: &[TopicPartition],
) -> Result<Ends, client::Error> {
    sleep(END_INTERVAL).await;
    let asked = Instant::now();
    let asked_ms = now_ms();
    Ok(Ends {
        offsets: logs::offsets(shared, changelogs, OffsetSpec::Latest, END).await?,
        asked,
        asked_ms,
    })
}

/// After a pause, replaces the times of the changelogs whose task has committed a watermark.
async fn look_up_watermarks(
    shared: &Shared,
    mut times: Vec<(TopicPartition, i64)>,
    pause: Duration,
) -> Result<Vec<(TopicPartition, i64)>, client::Error> {
    sleep(pause).await;
    if !times.is_empty() {
        let committed = changelog_watermarks(&shared.admin, &shared.config.application_id).await?;
        for (at, time) in &mut times {
            *time = committed.get(at).copied().unwrap_or(*time);
        }
    }
    Ok(times)
}

async fn last_record_before(
    shared: &Shared,
    at: &TopicPartition,
    log: &Log,
    offset: i64,
) -> Result<Option<InputRecord>, client::Error> {
    if offset <= log.first || offset > log.end {
        return Ok(None);
    }
    let start = (offset - LOOK_BACK).max(log.first);
    let mut subscription = shared
        .changelogs
        .subscribe(&shared.restore, vec![(at.clone(), start)]);
    let mut last = None;

    loop {
        match subscription.next().await? {
            Event::Reached(_, position) if position >= offset => return Ok(last),
            Event::Reached(..) => {}
            Event::Batch(batch) => {
                for record in batch.records() {
                    let record = record?;
                    if record.offset.0 >= offset {
                        return Ok(last);
                    }
                    last = Some(logs::copy(&record));
                }
            }
        }
    }
}
