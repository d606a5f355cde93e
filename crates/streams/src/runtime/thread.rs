//! A stream thread: a member of the group, with its consumer, its producer and its tasks.
//!
//! It is one loop: take what the brokers have sent (`fetching`), let each task take a step (`stepping`), commit when it is
//! time (`committing`), and follow what the group says (`assignment`). A step is bounded in time and in bytes.
//!
//! Tasks go on while the group begins a new round. Only commits wait until it has ended, because the group refuses them
//! meanwhile; if one falls due before, the tasks rest. They also rest while the session is not alive, because another
//! instance may have them by then.
//!
//! When the cluster refuses something for a time, the stream thread gives its tasks up and opens them again from the
//! last commit. What a task did since then is in its memory and in transactions that nobody sees, or, without
//! transactions, comes again.

mod active;
mod assignment;
mod circles;
mod committing;
mod fetching;
mod idling;
mod step_size;
mod stepping;

use super::{
    health::Activity,
    layout::Layout,
    membership::Membership,
    outputs::{self, Outputs, is_about_membership},
    shared::{Shared, now_ms},
    standbys::Standbys,
};
use crate::{
    assign::{TaskId, Tasks},
    drops::Drops,
    error::Error,
};
use active::ActiveTask;
use assignment::{History, NextRound, Opened};
use circles::Span;
use client::{Consumer, TopicPartition, group::Session};
use committing::{Pending, Scope};
use std::{
    collections::{BTreeMap, HashMap},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::{
    sync::{Notify, watch},
    task::{AbortHandle, JoinSet},
    time::{sleep, timeout},
};

/// Pause after something that does not work at present.
const PAUSE: Duration = Duration::from_millis(100);
/// Pause while records are on their way.
const SHORT_PAUSE: Duration = Duration::from_millis(10);
/// How long an idle stream thread sleeps at most.
const MAX_SLEEP: Duration = Duration::from_secs(1);
/// Pause before a stream thread begins again after an error.
const RESTART_PAUSE: Duration = Duration::from_secs(1);

pub(super) struct StreamThread {
    shared: Arc<Shared>,
    number: usize,
    name: String,
    control: Arc<Control>,
    stop: watch::Receiver<bool>,
    /// Tells that an async call has ended, or that something in `shared` has changed.
    wake: Arc<Notify>,
    /// The layout that the tasks were opened for.
    layout: Arc<Layout>,
    member: Membership,
    session: Session,
    consumer: Consumer,
    outputs: Outputs,
    tasks: BTreeMap<TaskId, ActiveTask>,
    readers: HashMap<TopicPartition, TaskId>,
    /// What the group has given to this stream thread, and in which generation.
    assigned: (Tasks, i32),
    /// The part of it that the layout has.
    given: Tasks,
    opening: JoinSet<Opened>,
    aborts: BTreeMap<TaskId, AbortHandle>,
    /// Processors of tasks that have ended, while they close.
    closing: JoinSet<()>,
    standbys: Standbys,
    /// The units whose tasks stay together here until they have read their history.
    histories: BTreeMap<i32, History>,
    /// A commit that is sent, but not confirmed by the group. The tasks rest until it is.
    pending: Option<Pending>,
    /// The bytes of all changes that wait for a commit.
    uncommitted: usize,
    /// Tells the other applications in the same state about these bytes.
    budget: crate::ChangeBudget,
    commit_at: Instant,
    /// When tasks that others wait for commit next.
    progress_at: Instant,
    report_at: Instant,
    /// Since when tasks of a unit wait for one of them.
    waiting_since: HashMap<i32, Instant>,
    /// How far the tasks of each circle may go.
    spans: HashMap<i32, Span>,
    has_joined: bool,
    is_rejoining: bool,
    is_paused: bool,
    next_round: NextRound,
    trouble: Option<Trouble>,
    /// Since when the session is not alive, although the group has not said that it rebalances.
    lapsed_since: Option<Instant>,
    activity: Activity,
    /// Offsets before which nobody needs the records of repartition topics.
    processed: BTreeMap<TopicPartition, i64>,
    purge_at: Instant,
    /// When it last had something to do or to watch.
    busy_at: Instant,
    drops: Drops,
}

/// Errors that may pass, without progress between them.
#[derive(Clone, Copy)]
struct Trouble {
    since: Instant,
    /// When the stream thread began again last.
    restarted: Instant,
    /// Whether something was away, as opposed to a rebalance or a refused record.
    is_outage: bool,
}

/// Lets a stop be bounded in time, from outside the stream thread.
#[derive(Debug, Default)]
pub(super) struct Control {
    is_in_record: AtomicBool,
    /// Ends a step before its next record.
    interrupt: Arc<AtomicBool>,
    cancelled: watch::Sender<bool>,
}

impl Control {
    /// Whether a step of a single record is in progress. Tasks with slow functions take such steps.
    pub(super) fn is_in_record(&self) -> bool {
        self.is_in_record.load(Ordering::Relaxed)
    }

    /// Lets the stream thread give up its last commit.
    pub(super) fn cancel(&self) {
        self.cancelled.send_replace(true);
        self.interrupt.store(true, Ordering::Relaxed);
    }
}

impl StreamThread {
    pub(super) async fn open(shared: Arc<Shared>, number: usize) -> Result<Self, Error> {
        let config = &shared.config;
        let name = format!("{}-{}-{}", config.application_id, shared.process, number + 1);
        let member = Membership::join(&shared, number);
        let mut outputs = Outputs::new(&shared, member.session());
        outputs.open(&name).await?;
        let mut standbys = Standbys::new(Arc::clone(&shared));
        if number == 0 && shared.tuning.follows_at_start {
            // The first assignment ends them.
            standbys.keep(&super::member::offset_sums(&shared).into_keys().collect());
        }
        let now = Instant::now();
        Ok(Self {
            number,
            name,
            control: Arc::default(),
            stop: shared.stop_signal(),
            wake: Arc::clone(&shared.wakers[number]),
            layout: shared.layout(),
            session: member.session(),
            member,
            consumer: idling::consumer(&shared),
            outputs,
            tasks: BTreeMap::new(),
            readers: HashMap::new(),
            assigned: (Tasks::new(), -1),
            given: Tasks::new(),
            opening: JoinSet::new(),
            aborts: BTreeMap::new(),
            closing: JoinSet::new(),
            standbys,
            histories: BTreeMap::new(),
            pending: None,
            uncommitted: 0,
            budget: shared.config.state.change_budget(),
            commit_at: now + config.commit_interval(),
            progress_at: now,
            report_at: now,
            waiting_since: HashMap::new(),
            spans: HashMap::new(),
            has_joined: false,
            is_rejoining: false,
            is_paused: false,
            next_round: NextRound::Never,
            trouble: None,
            lapsed_since: None,
            activity: Activity::Rebalancing,
            processed: BTreeMap::new(),
            purge_at: now + shared.tuning.purge_interval,
            busy_at: now,
            drops: Drops::default(),
            shared,
        })
    }

    pub(super) fn control(&self) -> Arc<Control> {
        Arc::clone(&self.control)
    }

    /// Works until the instance stops, or until something fails permanently.
    pub(super) async fn run(mut self) -> Result<(), Error> {
        let (mut cancelled, mut aborted) = (self.control.cancelled.subscribe(), self.shared.abort_signal());
        let limit = self.shared.tuning.stop_timeout;
        let ended = tokio::select! {
            biased;
            _ = aborted.wait_for(|aborted| *aborted) => Some(Ok(())),
            outcome = Box::pin(self.work()) => Some(outcome),
            _ = cancelled.wait_for(|cancelled| *cancelled) => None,
        };
        let outcome = match ended {
            Some(Err(_)) if *cancelled.borrow() => Err(not_committed(limit)),
            Some(outcome) => outcome,
            None if self.has_uncommitted_work() => Err(not_committed(limit)),
            None => Ok(()),
        };
        self.shared.request_stop();
        self.drop_tasks();
        let Self { member, mut standbys, mut opening, closing, .. } = self;
        let cleanup = async {
            tokio::join!(member.leave(), standbys.shut_down(), opening.shutdown(), closing.join_all())
        };
        let overdue = async {
            let _ = cancelled.wait_for(|cancelled| *cancelled).await;
            sleep(limit / 20).await;
        };
        // If the coordinator is not told, the session times out. An instance that was dropped has nobody who cancels.
        tokio::select! {
            _ = timeout(limit, cleanup) => {}
            () = overdue => {}
        }
        outcome
    }

    async fn work(&mut self) -> Result<(), Error> {
        let outcome = self.work_until_stop().await;
        // The transaction was aborted, so the next owner of the tasks does that work, and only once.
        let is_taken_over = matches!(&outcome, Err(Error::Client(error)) if is_about_membership(error));
        if is_taken_over && self.is_exactly_once() && self.is_stopping() { Ok(()) } else { outcome }
    }

    async fn work_until_stop(&mut self) -> Result<(), Error> {
        while !self.is_stopping() {
            if let Err(error) = self.turn().await {
                self.start_over(error).await?;
            }
        }
        self.finish().await
    }

    fn is_stopping(&self) -> bool {
        *self.stop.borrow()
    }

    /// Does what there is to do, and waits if that is nothing.
    async fn turn(&mut self) -> Result<(), Error> {
        self.follow_layout().await?;
        self.follow_pause();
        self.fetch().await?;
        let is_idle = self.is_idle();
        let mut pause = PAUSE;
        if self.check_session()? {
            pause = self.step().await?;
            if let Some(scope) = self.due_commit() {
                self.commit(scope).await?;
                pause = Duration::ZERO;
            }
        }
        let mut pause = pause.min(self.report());
        if is_idle && self.is_idle() {
            pause = idling::SLEEP;
        }
        tokio::select! {
            biased;
            _ = self.stop.changed() => {}
            event = self.member.next() => self.follow(event).await?,
            Some(opened) = self.opening.join_next_with_id() => self.begin(opened).await?,
            error = self.standbys.failure() => return Err(error),
            () = self.wake.notified() => {}
            polled = self.consumer.poll(pause) => {
                self.take(polled)?;
            }
        }
        Ok(())
    }

    fn follow_pause(&mut self) {
        let was_paused = std::mem::replace(&mut self.is_paused, self.shared.is_paused());
        if self.is_paused && !was_paused {
            self.commit_at = Instant::now();
        }
    }

    /// Returns whether the tasks are certainly still those of this stream thread. Fails if that has been in doubt for
    /// `task.timeout.ms`.
    fn check_session(&mut self) -> Result<bool, Error> {
        let is_alive = self.session.is_alive();
        if is_alive || !self.has_joined || self.is_rejoining {
            self.lapsed_since = None;
            return Ok(is_alive);
        }
        let since = *self.lapsed_since.get_or_insert_with(|| {
            tracing::warn!(
                "{}: no heartbeat was accepted for a session timeout; the tasks rest until one is",
                self.name
            );
            Instant::now()
        });
        if since.elapsed() <= self.shared.config.patience {
            return Ok(false);
        }
        // The time for retries is used up.
        self.trouble = Some(Trouble { since, restarted: since, is_outage: true });
        Err(client::Error::GaveUp { after: since.elapsed(), last: Box::new(outputs::lapsed()) }.into())
    }

    /// Tells the instance and the group how far this stream thread is. Returns when to do that again.
    fn report(&mut self) -> Duration {
        /// Standbys and histories are looked at this often while tasks wait for them to move.
        const INTERVAL: Duration = Duration::from_millis(100);
        let now = Instant::now();
        self.follow_histories();
        if now >= self.report_at {
            self.report_at = now + if self.next_round == NextRound::Never { MAX_SLEEP / 2 } else { INTERVAL };
            for (id, running) in &self.tasks {
                self.shared.metrics.set_task(*id, running.gauges(&self.consumer));
            }
            while self.closing.try_join_next().is_some() {}
            self.drops.report(now_ms());
            self.request_round_if_due(now);
        }
        self.report_activity();
        if self.next_round == NextRound::Never {
            MAX_SLEEP
        } else {
            self.report_at.saturating_duration_since(now)
        }
    }

    fn report_activity(&mut self) {
        let activity = if self.lapsed_since.is_some() || self.trouble.is_some_and(|trouble| trouble.is_outage)
        {
            Activity::Unavailable
        } else if !self.is_settled() {
            Activity::Rebalancing
        } else if self.tasks.len() < self.given.len() {
            Activity::Restoring
        } else {
            Activity::Running
        };
        if std::mem::replace(&mut self.activity, activity) != activity {
            self.shared.report(|reports| reports.threads[self.number] = activity);
        }
    }

    /// Opens all tasks again from the last commit, if the error may pass. Else returns it.
    async fn start_over(&mut self, mut error: Error) -> Result<(), Error> {
        loop {
            let (is_refused, is_rebalance, may_pass) = match &error {
                Error::Client(error) => {
                    (self.outputs.suspect(error), is_about_membership(error), is_transient(error))
                }
                error => (false, false, error.is_outage()),
            };
            let now = Instant::now();
            let since = self.trouble.map_or(now, |trouble| trouble.since);
            if !(may_pass || is_refused) || now - since > self.shared.config.patience {
                return Err(error);
            }
            tracing::warn!(
                "{}: beginning again from the last commit: {}",
                self.name,
                transport::Chain(&error)
            );
            let pause = if is_refused { Duration::ZERO } else { RESTART_PAUSE };
            self.trouble =
                Some(Trouble { since, restarted: now + pause, is_outage: !is_refused && !is_rebalance });
            self.shared.metrics.restarts.increment();
            self.shared.look_at_topics.notify_one();
            self.drop_tasks();
            self.report_activity();
            if timeout(pause, self.stop.wait_for(|stop| *stop)).await.is_ok() {
                return Err(error);
            }
            match self.outputs.open(&self.name).await {
                Ok(()) => break,
                Err(again) => error = again.into(),
            }
        }
        for id in self.given.keys().copied().collect::<Vec<_>>() {
            self.open_task(id);
        }
        self.commit_at = self.commit_at.min(Instant::now() + RESTART_PAUSE);
        Ok(())
    }

    /// Commits the last work before the stream thread leaves its group. A new round may be going on: the group takes
    /// the commit only after this member has heard how it ended.
    async fn finish(&mut self) -> Result<(), Error> {
        while self.commit(Scope::All).await?.is_some() {
            // When the group has given the tasks to others, they do this work again.
            if let Ok(event) = timeout(PAUSE, self.member.next()).await
                && event.takes_tasks()
            {
                return self.follow(event).await;
            }
        }
        Ok(())
    }
}

/// The error of a stop that has run out of time.
pub(super) fn not_committed(limit: Duration) -> Error {
    let reason = format!(
        "its last work was not committed within {limit:?} of the stop, and will be processed again; \
         `Settings::stop_timeout` allows more time"
    );
    Error::Thread(reason.into())
}

/// Whether the same work can succeed later.
pub(super) fn is_transient(error: &client::Error) -> bool {
    use client::Error::{ProducerFailed, ProducerFenced, TransactionAborted, UnknownTopic};
    // The monitor decides what a missing topic means.
    matches!(
        error,
        TransactionAborted { .. } | ProducerFenced { .. } | ProducerFailed { .. } | UnknownTopic(_)
    ) || error.is_retriable()
        || error.is_connection()
        || error.is_timeout()
        || is_about_membership(error)
}
