//! Reads records, either from partitions that the program names, or as a member of a consumer
//! group.
//!
//! [`Consumer::poll`] returns one batch at a time, without copying it. The next records are fetched
//! meanwhile, up to [`Config::prefetch`] bytes. [`Consumer::next`] and [`Consumer::stream`] return
//! single records that own their memory.
//!
//! Each call can be dropped at any time, for example in a `select!`. Nothing is lost: `state` keeps
//! what is in progress, and the next call continues with it. The modules `fetcher`, `queue`,
//! `session`, `aborted` and `unreadable` decide about reading, `membership` and `rebalance` about
//! groups. This module has the calls, and waits for them.
mod aborted;
pub mod assignor;
mod batch;
mod committer;
mod config;
mod control;
mod coordinator;
mod event;
mod fetcher;
mod group;
mod idle;
mod listener;
mod member;
mod membership;
mod offset_store;
mod offsets;
mod old_messages;
mod overdue;
mod parallel;
mod position;
mod queue;
mod rebalance;
mod replay;
mod requests;
mod reset;
mod session;
mod sessions;
mod state;
mod stats;
mod stream;
mod subscription;
mod unreadable;

use crate::{
    Admin, Cluster, Error, FOREVER, OnUnknownTopic, TopicPartition, admin::IsolationLevel,
    future::BoxFuture,
};
pub use assignor::Assignor;
pub use batch::FetchedBatch;
pub(crate) use config::SETTINGS;
pub use config::{Config, GroupProtocol, OnOutOfRange};
pub use event::Event;
use group::{ChangeNotification, Group};
use listener::ListenerCall;
pub use listener::{ListenerFuture, RebalanceListener};
use membership::Change;
pub use offset_store::OffsetStore;
pub use offsets::{End, Start};
use offsets::{bounds, look_up, out_of_range};
pub use parallel::{Order, ProcessError, ProcessSummary, Workers};
pub use position::Position;
pub use records::{Record, RecordBatch, TimestampType};
pub use replay::Replay;
use state::State;
pub use stats::Stats;
use std::{
    future::poll_fn,
    sync::{Arc, Mutex, MutexGuard},
    time::{Duration, Instant},
};
pub use stream::{ConsumedHeader, ConsumedRecord};

/// Reads records from topics.
///
/// Heartbeats to the group come from a separate thread. So your program can compute for up to
/// [`Config::max_poll_interval`] between two polls, even if its runtime has only one thread.
#[derive(Debug)]
pub struct Consumer {
    /// Shared with the handle that a listener gets during a rebalance.
    state: Arc<Mutex<State>>,
    listener_call: Option<ListenerCall>,
    /// Whether the program was told of a change by [`Consumer::next_event`]. Its next call shows
    /// that it has carried it out.
    is_program_notified: bool,
    /// Whether this handle belongs to a listener. Then the partitions do not change.
    is_of_listener: bool,
}

/// What a call waits for.
struct WaitCondition<T, E> {
    find: fn(&mut State) -> Option<T>,
    /// Makes a result of a change of the partitions, for a program that has no listener.
    change: Option<fn(Change) -> T>,
    /// Whether nothing more comes.
    has_ended: E,
}

/// What to do after looking at the state.
enum PollStep<T> {
    Found(T),
    /// Look again. There may be more without waiting.
    Again,
    /// Wait. The first value is the present time. The second is when something happens by itself.
    Wait(Instant, Option<Instant>),
    Fail(Error),
    /// Fail, and do so again in each call until the program reacts.
    FailAgain(Error),
}

impl Consumer {
    /// Creates a consumer. Call [`Consumer::subscribe`] or [`Consumer::assign_topic`] next.
    pub fn new(cluster: &Cluster, config: Config) -> Self {
        Self {
            state: Arc::new(Mutex::new(State::new(cluster, config))),
            listener_call: None,
            is_program_notified: false,
            is_of_listener: false,
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state
            .lock()
            .expect("nothing panics while it holds this lock")
    }

    fn cluster(&self) -> Cluster {
        let mut state = self.state();
        // The caller's requests would wait behind them.
        state.interrupt_long_fetches(Instant::now());
        state.cluster.clone()
    }

    fn config(&self) -> Arc<Config> {
        self.state().config.clone()
    }

    /// Reads these partitions of a topic, or all of them if `partitions` is empty. If this call is
    /// dropped, nothing is assigned.
    pub async fn assign_topic(
        &mut self,
        topic: &str,
        partitions: &[i32],
        start: Start,
        end: End,
    ) -> Result<(), Error> {
        let cluster = self.cluster();
        let found = cluster.fresh_topic(topic, OnUnknownTopic::Fail).await?;
        let mut wanted = Vec::new();
        for &partition in partitions {
            wanted.push(cluster.partition_of(&found, partition)?.index);
        }
        if partitions.is_empty() {
            wanted.extend(found.partitions.iter().map(|partition| partition.index));
        }
        let assigned: Vec<_> = wanted
            .into_iter()
            .map(|p| (TopicPartition::new(topic, p), start))
            .collect();
        self.assign(&assigned, end).await
    }

    /// Reads partitions, each from its start. They are added to those that are already assigned. If
    /// this call is dropped, nothing is assigned.
    pub async fn assign(
        &mut self,
        partitions: &[(TopicPartition, Start)],
        end: End,
    ) -> Result<(), Error> {
        self.assign_boxed(partitions, end).await
    }

    fn assign_boxed<'a>(
        &'a mut self,
        partitions: &'a [(TopicPartition, Start)],
        end: End,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            self.state().check_not_subscribed()?;
            let admin = Admin::new(&self.cluster());
            let config = self.config();
            let mut found = Vec::with_capacity(partitions.len());
            for (at, span) in look_up(&admin, config.isolation, partitions, end).await {
                found.push((at, span?));
            }

            for (at, start) in partitions {
                if let (Start::Offset(offset), OnOutOfRange::Fail) =
                    (*start, config.on_out_of_range)
                {
                    // An offset after the last committed record is allowed. The consumer waits
                    // there.
                    let bounds = bounds(&admin, IsolationLevel::ReadUncommitted, at).await?;
                    if !(bounds.0..=bounds.1).contains(&offset) {
                        return Err(out_of_range(at, offset, bounds));
                    }
                }
            }

            let mut state = self.state();
            for (at, (first, stop_at)) in found {
                state.place(at, Some(first.into()), stop_at);
            }
            Ok(())
        })
    }

    /// Reads partitions from the offsets that the group has committed. Without one,
    /// `auto.offset.reset` decides. They are added to those that are already assigned.
    pub fn assign_committed(
        &mut self,
        partitions: impl IntoIterator<Item = TopicPartition>,
    ) -> Result<(), Error> {
        let mut state = self.state();
        state.check_not_subscribed()?;
        if state.group.is_none() {
            return Err(Error::NoGroup);
        }
        for at in partitions {
            state.place(at, None, None);
        }
        Ok(())
    }

    /// Stops reading a partition.
    pub fn unassign(&mut self, at: &TopicPartition) {
        self.state().unassign(at);
    }

    /// Whether all records up to [`End::Latest`] were returned. Partitions that have failed are not
    /// waited for. It is always false for a subscription.
    pub fn is_finished(&self) -> bool {
        self.state().is_finished()
    }

    /// Returns the next batch of records. `None` if `timeout` has passed or the end was reached.
    ///
    /// Rebalances happen in this call. They do not extend it: the next call continues with them. If
    /// this call is dropped, nothing is lost.
    ///
    /// A batch that cannot be read is fetched again. If that does not help, each poll fails until
    /// the program continues behind the batch, with [`Consumer::skip_unreadable`] or
    /// [`Consumer::seek`].
    pub async fn poll(&mut self, timeout: Duration) -> Result<Option<FetchedBatch>, Error> {
        let wanted = WaitCondition {
            find: State::next_batch,
            change: None,
            has_ended: State::has_ended,
        };
        self.wait_for(timeout, wanted).await
    }

    /// Continues behind batches that polls could not read. Returns `false` if there are none, or if
    /// the next batch cannot be found.
    pub fn skip_unreadable(&mut self) -> bool {
        self.state().skip_unreadable()
    }

    /// Does all pending work until there is something that is wanted, `timeout` has passed, or
    /// nothing more comes.
    async fn wait_for<T>(
        &mut self,
        timeout: Duration,
        wanted: WaitCondition<T, impl Fn(&State) -> bool>,
    ) -> Result<Option<T>, Error> {
        let timeout = timeout.min(FOREVER);
        // Records are usually available. Then the clock is not needed.
        let mut deadline = None;
        loop {
            if self.listener_call.is_some() || self.is_program_notified {
                let deadline = *deadline.get_or_insert_with(|| Instant::now() + timeout);
                if !self.finish_notification(deadline).await {
                    return Ok(None);
                }
            }

            match self.look(wanted.find, wanted.change) {
                PollStep::Found(found) => return Ok(Some(found)),
                PollStep::Again => {}
                PollStep::Fail(error) => return Err(error),
                PollStep::FailAgain(error) => {
                    // A program that polls in a loop despite errors must let other tasks run.
                    tokio::task::yield_now().await;
                    return Err(error);
                }
                PollStep::Wait(now, wake_at) => {
                    let deadline = *deadline.get_or_insert(now + timeout);
                    if now >= deadline || (wanted.has_ended)(&self.state()) {
                        // Tasks do the work for polls. They must be able to run even if no poll
                        // waits.
                        tokio::task::yield_now().await;
                        return Ok(None);
                    }
                    self.wait(wake_at.map_or(deadline, |moment| moment.min(deadline)))
                        .await;
                }
            }
        }
    }

    fn look<T>(
        &mut self,
        find: fn(&mut State) -> Option<T>,
        of_change: Option<fn(Change) -> T>,
    ) -> PollStep<T> {
        let mut state = self.state();
        if let Some(error) = state.errors.pop_front() {
            return PollStep::Fail(error);
        }

        if self.is_of_listener {
            state.follow_group_in_listener();
        } else {
            match state.follow_group(of_change.is_some()) {
                Ok(None) => {}
                Ok(Some(ChangeNotification {
                    listener: Some(listener),
                    change,
                })) => {
                    drop(state);
                    self.notify(listener, change);
                    return PollStep::Again;
                }
                Ok(Some(ChangeNotification {
                    listener: None,
                    change,
                })) => {
                    drop(state);
                    self.is_program_notified = true;
                    return of_change.map_or(PollStep::Again, |of_change| {
                        PollStep::Found(of_change(change))
                    });
                }
                Err(error) => return PollStep::FailAgain(error),
            }
        }

        if let Some(error) = state.unreadable() {
            return PollStep::FailAgain(error);
        }
        if let Some(found) = find(&mut state) {
            return PollStep::Found(found);
        }

        let now = state.work();
        if state.has_news() {
            return PollStep::Again;
        }

        // Only polls of the program commit offsets, not those of a listener.
        let group = state.group.as_ref().filter(|_| !self.is_of_listener);
        let commits_at = group.and_then(Group::wake_at);
        PollStep::Wait(now, state.wake_at(now).into_iter().chain(commits_at).min())
    }

    /// Waits until a job ends or the group changes something, at most until this time.
    fn wait(&self, until: Instant) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            // For a listener, the partitions do not change.
            let view = self
                .state()
                .group
                .as_ref()
                .filter(|_| !self.is_of_listener)
                .and_then(Group::view);
            let group_changes = async {
                let is_news = match view {
                    Some(mut view) => view.changed().await.is_ok(),
                    None => false,
                };
                if !is_news {
                    std::future::pending::<()>().await;
                }
            };
            tokio::select! {
                () = poll_fn(|context| self.state().poll_jobs(context)) => {}
                () = group_changes => {}
                () = tokio::time::sleep_until(until.into()) => {}
            }
        })
    }
}

#[cfg(test)]
mod tests;
