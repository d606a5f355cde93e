//! Opens and closes the tasks of a stream thread, as its group and the topics say.

use super::{
    StreamThread,
    active::ActiveTask,
    committing::Scope,
    disorder::DisorderMarker,
    group::{GroupPhase, NextRebalance},
};
use crate::{
    cluster::{membership::GroupEvent, opening::OpenTask},
    model::{error::Error, ids::TaskId, sync::boxed},
    planning::{
        assign::{TaskAssignment, Tasks},
        layout::Layout,
    },
    processing::engine::TaskHost,
};
use client::{OnUnknownTopic, consumer::End};
use std::{sync::Arc, time::Instant};

impl StreamThread {
    pub(super) async fn follow(&mut self, event: GroupEvent) -> Result<(), Error> {
        match event {
            GroupEvent::Assigned { generation, given } => self.accept(generation, given).await,
            GroupEvent::Hosts(hosts) => {
                self.shared.set_hosts(hosts);
                Ok(())
            }
            GroupEvent::Rejoining => {
                self.group.phase = GroupPhase::Rebalancing;
                self.report_activity();
                self.tell_progress();
                if self.shared.config.is_exactly_once() {
                    // An open transaction would not outlive a long rebalance. So the tasks rest
                    // until it has ended.
                    self.commit(Scope::All).await?;
                    self.commits.due_at = Instant::now();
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
            GroupEvent::Fatal(reason) => Err(self.group_error(reason)),
        }
    }

    fn group_error(&self, reason: String) -> Error {
        Error::Group {
            application: self.shared.config.application_id.clone(),
            reason,
        }
    }

    /// Forgets everything that the group has given.
    fn forget(&mut self) {
        self.group.lose_assignment();
        self.tasks.runnable.clear();
        self.backlogs.clear();
        self.drop_tasks();
    }

    async fn accept(&mut self, generation: i32, given: TaskAssignment) -> Result<(), Error> {
        let TaskAssignment {
            tasks,
            mut standbys,
            hosts,
            next_rebalance,
            worker_version,
            ..
        } = given;

        if let Some(hosts) = hosts {
            self.shared.set_hosts(hosts);
        }
        self.group.assign(tasks, generation);
        self.group.worker_version = worker_version.try_into().unwrap_or(0);

        // A standby lets go of the state first, so that its task can open.
        standbys.retain(|id| {
            self.tasks.layout.part(id.subtopology).is_some()
                && !self.group.assigned.contains_key(id)
        });
        self.standbys.keep(&standbys);

        let adopted = self.adopt().await;
        self.group.schedule_rebalance(next_rebalance);
        self.request_rebalance_if_due(Instant::now());
        adopted
    }

    /// Takes over a new layout, and lets the group divide its tasks.
    pub(super) async fn follow_layout(&mut self) -> Result<(), Error> {
        let layout = self.shared.layout();
        // A task whose inputs change must commit first.
        if Arc::ptr_eq(&layout, &self.tasks.layout) || self.group.is_rebalancing() {
            return Ok(());
        }
        self.tasks.layout = layout;
        self.group
            .request_rebalance("the input topics have changed");
        self.adopt().await
    }

    /// Begins and ends tasks, until the stream thread has what the group has given to it.
    async fn adopt(&mut self) -> Result<(), Error> {
        let given = self
            .tasks
            .layout
            .runnable(&self.group.assigned)
            .map_err(|reason| self.group_error(reason))?;
        if given.len() < self.group.assigned.len() {
            self.shared.check_topics.notify_one();
        }

        let before = std::mem::replace(&mut self.tasks.runnable, given);
        self.backlogs
            .begin(&self.shared.dataflow, &self.tasks, &before);
        let changed = |of: &Tasks, other: &Tasks| -> Vec<TaskId> {
            of.iter()
                .filter(|(id, inputs)| other.get(id) != Some(inputs))
                .map(|(id, _)| *id)
                .collect()
        };
        let ends = changed(&before, &self.tasks.runnable);
        let begins = changed(&self.tasks.runnable, &before);
        if ends.iter().any(|id| self.tasks.active.contains_key(id)) {
            self.commit_or_fail().await?;
        }
        for id in ends {
            self.close(id);
        }
        for id in begins {
            self.tasks.open(id);
        }
        Ok(())
    }

    /// Returns whether the leader has yet to learn of something that lets tasks move.
    fn tell_progress(&mut self) -> bool {
        self.group
            .member
            .advance(&self.standbys.lags(), self.backlogs.components())
    }

    pub(super) fn request_rebalance_if_due(&mut self, now: Instant) {
        let has_advanced = self.tell_progress();
        if matches!(self.group.next_rebalance, NextRebalance::WhenAdvanced(latest) if has_advanced || now >= latest)
            && !self.group.is_rebalancing()
        {
            self.group.request_rebalance("tasks can move now");
        }

        let claimed_ms = self.shared.claimed_ms();
        if claimed_ms != self.group.claimed_ms && self.group.phase == GroupPhase::Stable {
            self.group.claimed_ms = claimed_ms;
            self.group
                .request_rebalance("this instance claims the workers");
        }
    }

    /// Begins with a task whose state is up to date.
    pub(super) async fn begin(
        &mut self,
        id: TaskId,
        opened: Result<OpenTask, Error>,
    ) -> Result<(), Error> {
        // It was opened for a newer topology than this stream thread has followed, which lacks one
        // of its topics.
        if let Err(Error::UnknownTopic(topic)) = &opened
            && !Arc::ptr_eq(&self.tasks.layout, &self.shared.layout())
        {
            return Err(client::Error::UnknownTopic(topic.to_string()).into());
        }

        let mut opened = opened?;
        opened.task.attach(self.task_host().await?);
        let starts = &opened.starts;
        let is_outdated = |layout: &Layout| {
            starts
                .iter()
                .any(|(at, _)| !layout.inputs.contains(&at.topic))
        };
        tokio::select! {
            biased;
            assigned = self.inputs.consumer.assign(starts, End::Never) => assigned?,
            () = self.shared.wait_for_layout(is_outdated) => {
                return Err(client::Error::Awaited { what: "a task without the deleted topic".to_owned() }.into());
            }
        }

        if opened.has_new_start {
            self.commits.due_at = Instant::now();
        }
        self.inputs
            .readers
            .extend(starts.iter().map(|(at, _)| (at.clone(), id)));
        self.tasks.active.insert(
            id,
            ActiveTask::new(opened, DisorderMarker::of(&self.shared, id)),
        );

        // The task may be behind the slice of its cycle.
        self.cycles
            .reset(self.shared.dataflow.component(id.subtopology));
        self.group.member.set_running(id, true);
        self.shared
            .local_tasks
            .started(id, self.group.session.clone());
        self.shared.metrics.created.increment();
        tracing::info!("{}: task {id} begins", self.name);
        Ok(())
    }

    /// Async calls run in the instance's runtime. Partitioners get the numbers of partitions that
    /// the producer knows.
    async fn task_host(&mut self) -> Result<TaskHost, client::Error> {
        let cluster = self.shared.producer.cluster.clone();
        for topic in self
            .tasks
            .layout
            .topology
            .partitioned_topics(&self.shared.config.application_id)
        {
            cluster.topic(&topic, OnUnknownTopic::Create).await?;
        }

        let partitions = move |topic: &str| {
            u32::try_from(cluster.metadata().topics.get(topic)?.partitions.len()).ok()
        };
        let mut host = TaskHost::new(tokio::runtime::Handle::current(), Arc::clone(&self.wake));
        host.max_outage = super::retry::MAX_CALL_OUTAGE.min(self.shared.config.patience);
        if self.shared.config.is_exactly_once() {
            // The open transaction waits for the call.
            host.max_outage = host
                .max_outage
                .min(self.shared.producer.config.transaction_timeout / 2);
        }
        Ok(host
            .partition_counts(partitions)
            .interrupt(Arc::clone(&self.control.interrupt)))
    }

    /// Ends a task. What it did since the last commit is gone.
    fn close(&mut self, id: TaskId) {
        self.shared.metrics.forget_task(id);
        let Some(running) = self.tasks.take(id) else {
            return;
        };
        self.inputs.unassign(&running);
        self.group.member.set_running(id, false);
        self.shared.local_tasks.ended(id);
        self.shared.metrics.closed.increment();
        self.tasks.closing.spawn(boxed(running.task.close()));
    }

    /// Ends all tasks, and drops what they have written as far as it is not sent yet.
    pub(super) fn drop_tasks(&mut self) {
        self.outputs.close();
        self.commits.pending = None;
        let all: Vec<TaskId> = self
            .tasks
            .active
            .keys()
            .chain(self.tasks.opening())
            .copied()
            .collect();
        for id in all {
            self.close(id);
        }
    }
}
