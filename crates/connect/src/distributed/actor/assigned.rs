//! Pure: what runs on this worker, and what must start or stop here.
//!
//! [`LocalWork::follow`] compares the topic of configurations and this worker's part of the work
//! with what runs. Whatever others must know about it comes out as [`StatusUpdate`], for the topic
//! of statuses.
#[cfg(test)]
mod tests;

use crate::{
    config_def::Settings,
    distributed::{
        part::Part,
        state::configs::{Configs, Restart},
    },
    herder::{
        Action, State, Status, Target, TaskId,
        restarts::{Cause, RestartTimer, Restarts},
    },
};
use base::CollectOrdered;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

/// The connectors and tasks of this worker.
#[derive(Debug, Default)]
pub(crate) struct LocalWork {
    connectors: BTreeMap<String, Connector>,
    tasks: BTreeMap<TaskId, Task>,
    /// The number of the last start.
    run: u64,
    updates: Vec<StatusUpdate>,
    /// The last status of each connector and task that is here.
    statuses: BTreeMap<Part, Status>,
    /// The last configurations of connectors that were given up.
    given_up: BTreeMap<String, Settings>,
    /// Whether a new generation fences all earlier tasks, so that also those with unchanged
    /// settings must start again.
    is_exactly_once: bool,
}

#[derive(Debug)]
struct Connector {
    run: u64,
    config: Settings,
    target: Target,
    state: State,
}

#[derive(Debug)]
struct Task {
    run: u64,
    /// The configuration of the connector, and the task's own part of it.
    config: (Settings, Settings),
    generation: Option<i64>,
    is_paused: bool,
    state: State,
    timer: RestartTimer,
}

/// A status that others should know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StatusUpdate {
    pub(crate) part: Part,
    pub(crate) status: Status,
}

impl StatusUpdate {
    /// Whether this reports a failure or an end. Then another worker may already know better.
    pub(crate) fn is_end(&self) -> bool {
        matches!(self.status.state, State::Failed | State::Unassigned)
    }
}

impl LocalWork {
    pub(crate) fn new(is_exactly_once: bool) -> Self {
        Self {
            is_exactly_once,
            ..Self::default()
        }
    }

    /// Whether this run of a task is still here, and belongs to the newest generation of its
    /// connector's tasks.
    pub(crate) fn is_current(&self, id: &TaskId, run: u64, configs: &Configs) -> bool {
        self.tasks.get(id).is_some_and(|task| {
            task.run == run && task.generation == configs.generation(&id.connector)
        })
    }

    /// Returns what others must know since the last call.
    pub(crate) fn take_updates(&mut self) -> Vec<StatusUpdate> {
        std::mem::take(&mut self.updates)
    }

    fn set_status(&mut self, part: Part, status: impl Into<Status>) {
        let status = status.into();
        self.statuses.insert(part.clone(), status.clone());
        self.updates.push(StatusUpdate { part, status });
    }

    /// Tells others the last status of a connector or task again, if it is here.
    pub(crate) fn repeat_status(&mut self, part: Part) {
        self.updates.extend(
            self.statuses
                .get(&part)
                .cloned()
                .map(|status| StatusUpdate { part, status }),
        );
    }

    /// Starts and stops what differs from `parts` and their configurations. `restarts` reads from a
    /// connector's configuration when its failed tasks start again.
    pub(crate) fn follow(
        &mut self,
        now: Instant,
        configs: &Configs,
        parts: &[Part],
        restarts: impl Fn(&Settings) -> Restarts,
    ) -> Vec<Action> {
        let is_configured = |part: &&Part| match part {
            Part::Connector(name) => configs.connector(name).is_some(),
            Part::Task(id) => configs
                .connector(&id.connector)
                .is_some_and(|connector| id.task < connector.tasks.len()),
        };
        let wanted: BTreeSet<_> = parts.iter().filter(is_configured).cloned().collect_set();
        let mut actions = self.give_up(|part| !wanted.contains(part), configs);

        for part in wanted {
            match part {
                Part::Connector(name) => actions.extend(self.follow_connector(&name, configs)),
                Part::Task(id) => {
                    let connector = configs
                        .connector(&id.connector)
                        .expect("it was looked for above");

                    // With another configuration, the connector first divides its work anew.
                    let divided = connector.divided.as_ref().unwrap_or(&connector.config);
                    let config = (divided.clone(), connector.tasks[id.task].clone());
                    let is_paused = configs.are_tasks_paused(&id.connector);
                    let generation = configs
                        .generation(&id.connector)
                        .filter(|_| self.is_exactly_once);

                    match self.tasks.get_mut(&id) {
                        Some(task) if task.config == config && task.generation == generation => {
                            if std::mem::replace(&mut task.is_paused, is_paused) != is_paused {
                                let action = if is_paused {
                                    Action::PauseTask
                                } else {
                                    Action::ResumeTask
                                };
                                actions.push(action(id));
                            }
                        }
                        _ => {
                            let restarts = restarts(&connector.config);
                            let task = Task {
                                run: 0,
                                config,
                                generation,
                                is_paused,
                                state: State::Unassigned,
                                timer: RestartTimer::new(restarts, now),
                            };
                            self.tasks.insert(id.clone(), task);
                            actions.extend(self.start_task(now, &id));
                        }
                    }
                }
            }
        }
        actions
    }

    fn follow_connector(&mut self, name: &str, configs: &Configs) -> Option<Action> {
        let config = &configs.connector(name)?.config;
        let target = configs.target(name);
        let before = self.connectors.get(name);
        if before.is_some_and(|before| before.target == target && before.config == *config) {
            return None;
        }

        let did_run = before.is_some_and(|before| before.target == Target::Running);
        self.run += 1;
        let state = target.initial_state();
        let connector = Connector {
            run: self.run,
            config: config.clone(),
            target,
            state,
        };
        self.connectors.insert(name.to_owned(), connector);

        if target == Target::Running {
            return Some(Action::StartConnector {
                name: name.to_owned(),
                run: self.run,
            });
        }

        self.set_status(Part::Connector(name.to_owned()), state);
        did_run.then(|| Action::StopConnector {
            name: name.to_owned(),
            is_deleted: false,
        })
    }

    /// Stops what others may get.
    pub(crate) fn give_up(
        &mut self,
        is_over: impl Fn(&Part) -> bool,
        configs: &Configs,
    ) -> Vec<Action> {
        let connectors = self.connectors.keys().cloned().map(Part::Connector);
        let parts: Vec<_> = self
            .tasks
            .keys()
            .cloned()
            .map(Part::Task)
            .chain(connectors)
            .filter(is_over)
            .collect();

        let mut actions = Vec::new();
        for part in parts {
            let is_deleted = configs.connector(part.connector()).is_none();
            actions.push(match &part {
                Part::Connector(name) => {
                    let connector = self.connectors.remove(name);
                    self.given_up
                        .extend(connector.map(|connector| (name.clone(), connector.config)));
                    Action::StopConnector {
                        name: name.clone(),
                        is_deleted,
                    }
                }
                Part::Task(id) => {
                    self.tasks.remove(id);
                    Action::StopTask(id.clone())
                }
            });

            // The statuses of a deleted connector are deleted, too.
            if !is_deleted {
                self.set_status(part.clone(), State::Unassigned);
            }
            self.statuses.remove(&part);
        }
        actions
    }

    fn start_task(&mut self, now: Instant, id: &TaskId) -> Option<Action> {
        self.run += 1;
        let task = self.tasks.get_mut(id)?;
        (task.run, task.state) = (self.run, State::Unassigned);
        task.timer.note_start(now);
        Some(Action::StartTask {
            id: id.clone(),
            run: self.run,
            is_paused: task.is_paused,
        })
    }

    /// Returns the configurations with which a task starts: its connector's, and its own.
    pub(crate) fn task_config(&self, id: &TaskId) -> Option<&(Settings, Settings)> {
        self.tasks.get(id).map(|task| &task.config)
    }

    pub(crate) fn connector_config(&self, name: &str) -> Option<&Settings> {
        self.connectors.get(name).map(|connector| &connector.config)
    }

    /// Returns the last configuration of a connector that was given up.
    pub(crate) fn take_given_up(&mut self, name: &str) -> Option<Settings> {
        self.given_up.remove(name)
    }

    /// Carries out the part of a restart that concerns this worker.
    pub(crate) fn restart(&mut self, now: Instant, restart: &Restart) -> Vec<Action> {
        let is_wanted = |state| !restart.only_failed || state == State::Failed;
        let mut actions = Vec::new();
        if let Some(connector) = self.connectors.get_mut(&restart.connector)
            && connector.target == Target::Running
            && is_wanted(connector.state)
        {
            self.run += 1;
            (connector.run, connector.state) = (self.run, State::Restarting);
            actions.push(Action::StartConnector {
                name: restart.connector.clone(),
                run: self.run,
            });
            self.set_status(
                Part::Connector(restart.connector.clone()),
                State::Restarting,
            );
        }

        let tasks = self.tasks.iter().filter(|(id, task)| {
            restart.includes_tasks && id.connector == restart.connector && is_wanted(task.state)
        });
        let tasks: Vec<_> = tasks.map(|(id, _)| id.clone()).collect();
        actions.extend(tasks.iter().filter_map(|id| self.restart_task(now, id)));
        actions
    }

    /// Starts a task anew. Returns `None` if it is not here.
    pub(crate) fn restart_task(&mut self, now: Instant, id: &TaskId) -> Option<Action> {
        let action = self.start_task(now, id)?;
        self.set_status(Part::Task(id.clone()), State::Restarting);
        Some(action)
    }

    /// Notes that a connector has divided its work, or why it cannot. Returns whether this start of
    /// it is the present one.
    pub(crate) fn divided(&mut self, name: &str, run: u64, failure: Option<String>) -> bool {
        let Some(connector) = self
            .connectors
            .get_mut(name)
            .filter(|connector| connector.run == run)
        else {
            return false;
        };

        let state = if failure.is_some() {
            State::Failed
        } else {
            State::Running
        };
        if std::mem::replace(&mut connector.state, state) != state || failure.is_some() {
            self.set_status(
                Part::Connector(name.to_owned()),
                Status {
                    state,
                    trace: failure,
                    worker_id: None,
                },
            );
        }
        true
    }

    /// Notes that a task works, or has paused.
    pub(crate) fn started(&mut self, id: &TaskId, run: u64, is_paused: bool) {
        let state = if is_paused {
            State::Paused
        } else {
            State::Running
        };
        if let Some(task) = self.tasks.get_mut(id).filter(|task| task.run == run) {
            task.state = state;
            self.set_status(Part::Task(id.clone()), state);
        }
    }

    /// Tells others when a running task stops getting its work done, when the reason changes, and
    /// when that is over. `problem` returns what it waits for.
    pub(crate) fn note_problems(&mut self, problem: impl Fn(&TaskId) -> Option<String>) {
        for (part, status) in &mut self.statuses {
            let (Part::Task(id), State::Running) = (part, status.state) else {
                continue;
            };
            let trace = problem(id).map(|what| format!("waits for {what}"));
            if trace != status.trace {
                status.trace = trace;
                self.updates.push(StatusUpdate {
                    part: part.clone(),
                    status: status.clone(),
                });
            }
        }
    }

    /// Notes that a task has ended for a reason of its own.
    pub(crate) fn failed(&mut self, now: Instant, id: &TaskId, run: u64, cause: Cause) {
        if let Some(task) = self.tasks.get_mut(id).filter(|task| task.run == run) {
            task.state = State::Failed;
            let trace = task.timer.note_failure(now, cause);
            self.set_status(Part::Task(id.clone()), Status::failed(trace));
        }
    }

    /// Starts the failed tasks again whose pause is over.
    pub(crate) fn tick(&mut self, now: Instant) -> Vec<Action> {
        let due = self
            .tasks
            .iter()
            .filter(|(_, task)| task.timer.due().is_some_and(|at| at <= now));
        let due: Vec<_> = due.map(|(id, _)| id.clone()).collect();
        due.iter()
            .filter_map(|id| self.restart_task(now, id))
            .collect()
    }

    /// Returns how long the caller can wait until it must call [`LocalWork::tick`]. `None` if
    /// nothing is planned.
    pub(crate) fn next_tick(&self, now: Instant) -> Option<Duration> {
        let next = self
            .tasks
            .values()
            .filter_map(|task| task.timer.due())
            .min()?;
        Some(next.saturating_duration_since(now))
    }
}
