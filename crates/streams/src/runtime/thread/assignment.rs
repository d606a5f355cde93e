//! Opens and closes the tasks of a stream thread, as its group and the topics say.

use super::{
    StreamThread,
    active::{ActiveTask, Feed},
    committing::Scope,
    step_size::StepSize,
};
use crate::{
    TaskHost,
    assign::{TaskAssignment, TaskId, Tasks},
    error::Error,
    runtime::{
        layout::Layout,
        marks::Mark,
        membership::GroupEvent,
        opening::{self, OpenTask},
        shared::now_ms,
    },
};
use client::{OnUnknownTopic, consumer::End};
use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::task::JoinError;

pub(super) type Opened = (TaskId, Result<OpenTask, Error>);

/// When a stream thread asks its classic group for another round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NextRound {
    Never,
    /// When a warm-up task has caught up or a history is read, and at this time at the latest.
    WhenAdvanced(Instant),
    /// It has asked, and the round has not ended yet.
    Requested,
}

/// The records that the tasks of a unit found when they all came to this stream thread.
pub(super) struct History {
    since: Instant,
    /// Where it ends, as soon as that is known.
    end: Option<Arc<Mark>>,
}

impl StreamThread {
    /// Whether the stream thread knows its tasks, and no round is near.
    pub(super) fn is_settled(&self) -> bool {
        let is_near = match self.next_round {
            NextRound::Never => false,
            // An empty history is over at once.
            NextRound::WhenAdvanced(_) => self.histories.values().any(|history| history.end.is_none()),
            NextRound::Requested => true,
        };
        self.has_joined && !self.is_rejoining && !is_near && self.given.len() == self.assigned.0.len()
    }

    pub(super) async fn follow(&mut self, event: GroupEvent) -> Result<(), Error> {
        match event {
            GroupEvent::Given { generation, given } => {
                (self.has_joined, self.is_rejoining) = (true, false);
                self.accept(generation, given).await
            }
            GroupEvent::Hosts(hosts) => {
                self.shared.set_hosts(hosts);
                Ok(())
            }
            GroupEvent::Rejoining => {
                self.is_rejoining = true;
                self.report_activity();
                self.tell_progress();
                if self.is_exactly_once() {
                    // An open transaction would not outlive a long round. So the tasks rest until it has ended.
                    self.commit(Scope::All).await?;
                    self.commit_at = Instant::now();
                }
                Ok(())
            }
            GroupEvent::Lost => {
                tracing::warn!("{}: the group has given the tasks to others", self.name);
                self.forget();
                Ok(self.outputs.open(&self.name).await?)
            }
            GroupEvent::Failed(error) => {
                self.forget();
                Err(error.into())
            }
            GroupEvent::Stuck(reason) => Err(self.stuck(reason)),
        }
    }

    fn stuck(&self, reason: String) -> Error {
        Error::Group { application: self.shared.config.application_id.clone(), reason }
    }

    /// Forgets everything that the group has given.
    fn forget(&mut self) {
        (self.has_joined, self.is_rejoining, self.next_round) = (false, false, NextRound::Never);
        self.assigned = (Tasks::new(), -1);
        self.given.clear();
        self.histories.clear();
        self.drop_tasks();
        self.update_member();
    }

    async fn accept(&mut self, generation: i32, given: TaskAssignment) -> Result<(), Error> {
        let TaskAssignment { tasks, mut standbys, hosts, next_round, .. } = given;
        if let Some(hosts) = hosts {
            self.shared.set_hosts(hosts);
        }
        self.assigned = (tasks, generation);
        self.update_member();
        // A standby lets go of the state first, so that its task can open.
        standbys.retain(|id| self.layout.part(id.subtopology).is_some() && !self.assigned.0.contains_key(id));
        self.standbys.keep(&standbys);
        let adopted = self.adopt().await;
        self.next_round = match next_round {
            i64::MAX => NextRound::Never,
            at => {
                let after = u64::try_from(at.saturating_sub(now_ms())).unwrap_or(0);
                // The leader may have any clock.
                NextRound::WhenAdvanced(
                    Instant::now() + Duration::from_millis(after).min(Duration::from_secs(3600)),
                )
            }
        };
        self.request_round_if_due(Instant::now());
        adopted
    }

    /// Takes over a new layout, and lets the group divide its tasks.
    pub(super) async fn follow_layout(&mut self) -> Result<(), Error> {
        let layout = self.shared.layout();
        // A task whose inputs change must commit first.
        if Arc::ptr_eq(&layout, &self.layout) || self.is_rejoining {
            return Ok(());
        }
        self.layout = layout;
        self.request_round("the input topics have changed");
        self.adopt().await
    }

    /// Begins and ends tasks, until the stream thread has what the group has given to it.
    async fn adopt(&mut self) -> Result<(), Error> {
        let given = self.layout.runnable(&self.assigned.0).map_err(|reason| self.stuck(reason))?;
        if given.len() < self.assigned.0.len() {
            self.shared.look_at_topics.notify_one();
        }
        let before = std::mem::replace(&mut self.given, given);
        self.begin_histories(&before);
        let changed = |of: &Tasks, other: &Tasks| -> Vec<TaskId> {
            of.iter().filter(|(id, inputs)| other.get(id) != Some(inputs)).map(|(id, _)| *id).collect()
        };
        let (ends, begins) = (changed(&before, &self.given), changed(&self.given, &before));
        if ends.iter().any(|id| self.tasks.contains_key(id)) {
            self.commit_or_fail().await?;
        }
        for id in ends {
            self.close(id);
        }
        for id in begins {
            self.open_task(id);
        }
        Ok(())
    }

    /// Notes the ordered units whose tasks have all come here at once, and forgets those that are not all here.
    fn begin_histories(&mut self, before: &Tasks) {
        for part in &self.shared.flow.ordered {
            let parts = self.shared.flow.parts(*part);
            let tasks = || self.layout.tasks.keys().filter(|id| parts.contains(&id.subtopology));
            if tasks().count() < 2 || !tasks().all(|id| self.given.contains_key(id)) {
                self.histories.remove(part);
            } else if !tasks().any(|id| before.contains_key(id)) {
                self.histories.insert(*part, History { since: Instant::now(), end: None });
            }
        }
    }

    /// Finds out where the histories end, and forgets those that are read.
    pub(super) fn follow_histories(&mut self) {
        let count = self.histories.len();
        self.histories.retain(|part, history| {
            let of_unit = self.given.keys().filter(|id| self.shared.flow.unit(id.subtopology) == *part);
            let mut tasks = of_unit.map(|id| self.tasks.get(id));
            if history.end.is_none() && tasks.clone().all(|running| running.is_some()) {
                history.end = self.shared.marks.last(*part).filter(|mark| mark.began >= history.since);
                if history.end.is_none() {
                    self.shared.marks.request(*part);
                }
            }
            let Some(end) = &history.end else { return true };
            !tasks.all(|running| running.is_some_and(|running| running.has_passed(end, &self.consumer)))
        });
        if self.histories.len() < count {
            self.request_round_if_due(Instant::now());
        }
    }

    /// Returns whether the leader has yet to learn of something that lets tasks move.
    fn tell_progress(&mut self) -> bool {
        self.member.advance(&self.standbys.lags(), self.histories.keys().copied().collect::<BTreeSet<_>>())
    }

    pub(super) fn request_round_if_due(&mut self, now: Instant) {
        let has_advanced = self.tell_progress();
        if matches!(self.next_round, NextRound::WhenAdvanced(latest) if has_advanced || now >= latest)
            && !self.is_rejoining
        {
            self.request_round("tasks can move now");
        }
    }

    fn request_round(&mut self, reason: &str) {
        if self.member.rejoin(reason) {
            self.next_round = NextRound::Requested;
        }
    }

    /// Tells the member what the stream thread has, for the next round.
    fn update_member(&mut self) {
        let (tasks, generation) = &self.assigned;
        self.member.has(tasks.values().flatten().cloned().collect(), *generation);
    }

    pub(super) fn open_task(&mut self, id: TaskId) {
        let Some(inputs) = self.given.get(&id).cloned() else { return };
        let shared = Arc::clone(&self.shared);
        let opening = self.opening.spawn(async move { (id, opening::open(shared, id, inputs).await) });
        self.aborts.insert(id, opening);
    }

    /// Begins with a task whose state is up to date.
    pub(super) async fn begin(
        &mut self,
        opened: Result<(tokio::task::Id, Opened), JoinError>,
    ) -> Result<(), Error> {
        let (job, (id, opened)) = match opened {
            Ok(opened) => opened,
            Err(error) if error.is_cancelled() => return Ok(()),
            Err(error) => return Err(Error::Thread(error.into())),
        };
        // It may have been given to others meanwhile, and come back.
        if self.aborts.get(&id).is_none_or(|opening| opening.id() != job) {
            return Ok(());
        }
        self.aborts.remove(&id);
        // It was opened for a newer topology than this stream thread has followed, which lacks one of its topics.
        if let Err(Error::UnknownTopic(topic)) = &opened
            && !Arc::ptr_eq(&self.layout, &self.shared.layout())
        {
            return Err(client::Error::UnknownTopic(topic.to_string()).into());
        }
        let OpenTask { mut task, starts, has_new_start, committed, ownership } = opened?;
        task.attach(self.task_host().await?);
        let is_outdated = |layout: &Layout| starts.iter().any(|(at, _)| !layout.inputs.contains(&at.topic));
        tokio::select! {
            biased;
            assigned = self.consumer.assign(&starts, End::Never) => assigned?,
            () = self.shared.wait_for_layout(is_outdated) => {
                return Err(client::Error::Awaited { what: "a task without the deleted topic".to_owned() }.into());
            }
        }
        if has_new_start {
            self.commit_at = Instant::now();
        }
        self.readers.extend(starts.iter().map(|(at, _)| (at.clone(), id)));
        let running = ActiveTask {
            task,
            inputs: starts.into_iter().map(|(at, _)| (at, Feed::default())).collect(),
            committed,
            // The first step finds out when the timers are due.
            timer: Some(Instant::now()),
            has_worked: has_new_start,
            uncommitted: 0,
            step_size: StepSize::new(),
            idle_since: None,
            _ownership: ownership,
        };
        self.tasks.insert(id, running);
        // The task may be behind the span of its circle.
        self.spans.remove(&self.shared.flow.unit(id.subtopology));
        self.member.runs(id, true);
        self.shared.started(id, self.session.clone());
        self.shared.metrics.created.increment();
        tracing::info!("{}: task {id} begins", self.name);
        Ok(())
    }

    /// Async calls run in the instance's runtime. Partitioners get the numbers of partitions that the producer knows.
    async fn task_host(&mut self) -> Result<TaskHost, client::Error> {
        let cluster = self.shared.producer.cluster.clone();
        for topic in self.layout.topology.partitioned_topics(&self.shared.config.application_id) {
            cluster.topic(&topic, OnUnknownTopic::Create).await?;
        }
        let partitions =
            move |topic: &str| u32::try_from(cluster.metadata().topics.get(topic)?.partitions.len()).ok();
        let host = TaskHost::new(tokio::runtime::Handle::current(), Arc::clone(&self.wake));
        Ok(host.partition_counts(partitions).interrupt(Arc::clone(&self.control.interrupt)))
    }

    /// Ends a task. What it did since the last commit is gone.
    fn close(&mut self, id: TaskId) {
        if let Some(opening) = self.aborts.remove(&id) {
            opening.abort();
        }
        self.shared.metrics.forget_task(id);
        let Some(running) = self.tasks.remove(&id) else { return };
        for at in running.inputs.keys() {
            self.consumer.unassign(at);
            self.readers.remove(at);
        }
        self.uncommitted -= running.uncommitted;
        self.budget.set(self.uncommitted);
        self.member.runs(id, false);
        self.shared.ended(id);
        self.shared.metrics.closed.increment();
        self.closing.spawn(running.task.close());
    }

    /// Ends all tasks, and drops what they have written as far as it is not sent yet.
    pub(super) fn drop_tasks(&mut self) {
        self.outputs.close();
        self.pending = None;
        let all: Vec<TaskId> = self.tasks.keys().chain(self.aborts.keys()).copied().collect();
        for id in all {
            self.close(id);
        }
    }
}
