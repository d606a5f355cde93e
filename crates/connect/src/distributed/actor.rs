//! One task, the [`Actor`], owns all of this worker's state. Its parts are in modules of their own:
//!
//! | module | what the actor does there |
//! |---|---|
//! | `joining` | opens the topics, and says in the group what this worker has |
//! | `rounds` | acts on the decisions of the group |
//! | `shared_configs`, `shared_statuses` | reads and writes what all workers know |
//! | `lost_workers` | says when the work of a lost worker moves, and moves it early on request |
//! | `task_configs` | tells the leader how connectors divide their work |
//! | `key_rotation` | encrypts the configurations again with a new key |
//! | `fencing` | fences the earlier tasks of exactly-once sources |
//! | `requests` | carries out requests. The leader alone writes configurations; `forward` passes on what others get |
mod assigned;
mod fencing;
mod joining;
mod key_rotation;
mod lost_workers;
mod requests;
mod rounds;
mod shared_configs;
mod shared_statuses;
mod task_configs;

use super::{
    balance::messages::Protocol,
    config::{GroupConfig, RETRY_BACKOFF},
    forward::GroupView,
    link::{GroupLink, GroupMessage},
    part::Part,
    state::statuses::Statuses,
};
use crate::{
    herder::{Action, Herder},
    runtime::{context::WorkerContext, messages::Message, task::Event, worker::Worker},
    settings::exactly_once::SourceSupport,
};
use assigned::LocalWork;
use client::{
    Cluster, Producer, Replay, group::Member, producer::TransactionalProducer,
    restores::RestoreWatch,
};
use host::clock::now_ms;
use joining::{GroupClients, Workers, open};
use shared_statuses::note;
use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    select,
    sync::{mpsc, oneshot, watch},
    task::JoinHandle,
    time::{sleep, timeout},
};

const MAX_BACKOFF: Duration = Duration::from_secs(10);

/// How the worker reaches the rest of the program.
pub(crate) struct Channels {
    pub(crate) requests: mpsc::Receiver<GroupMessage>,
    pub(crate) changed: watch::Sender<u64>,
    pub(crate) group_view: watch::Sender<GroupView>,
}

/// Runs a worker until somebody stops it.
pub(crate) async fn run(
    shared: Arc<WorkerContext>,
    link: Arc<GroupLink>,
    mut channels: Channels,
    mut inbox: mpsc::Receiver<Message>,
) {
    while let Some(kept) = Box::pin(run_until_restore(
        shared.clone(),
        link.clone(),
        channels,
        &mut inbox,
    ))
    .await
    {
        shared.offsets.reopen().await;
        channels = kept;
    }
}

/// Returns `None` when the worker is stopped. If the cluster is restored, it ends all work and
/// returns the channels, because all that it has read may be newer than the cluster. It does the
/// same if it lacks the key of a record.
async fn run_until_restore(
    shared: Arc<WorkerContext>,
    link: Arc<GroupLink>,
    channels: Channels,
    inbox: &mut mpsc::Receiver<Message>,
) -> Option<Channels> {
    let config = link.config.clone();
    shared.metrics.membership().worker_id = Some(config.worker_id().to_owned());
    let (reports, mut reported) = mpsc::unbounded_channel();
    let mut waiting = Vec::new();
    let GroupClients {
        cluster,
        configs,
        statuses,
        producer,
        member,
        known,
    } = {
        let opened = open(&shared, &config, &channels.group_view);
        tokio::pin!(opened);
        loop {
            select! {
                opened = &mut opened => break opened,
                message = inbox.recv() => match message {
                    None => return None,
                    Some(Message::Stop(done)) => {
                        let _ = done.send(());
                        return None;
                    }
                    Some(message) => waiting.push(message),
                },
            }
        }
    };

    let mut restores = RestoreWatch::new(&cluster);
    let mut actor = Actor {
        worker: Worker::new(shared.clone(), link.clone(), reports),
        link,
        assigned: LocalWork::new(config.exactly_once == SourceSupport::Enabled),
        shared,
        config,
        channels,
        member,
        cluster,
        configs,
        statuses,
        known,
        producer,
        leader_producer: None,
        generation: None,
        is_leader: false,
        is_rejoining: false,
        protocol: Protocol::Eager,
        planned: BTreeSet::new(),
        submissions: HashMap::new(),
        awaited: Vec::new(),
        view: Herder::default(),
        is_stale: true,
    };

    for message in waiting {
        if let Some(done) = actor.message(message).await {
            actor.stop(done).await;
            return None;
        }
    }

    let mut health_checks = tokio::time::interval(HEALTH_INTERVAL);
    let mut key_checks = tokio::time::interval(key_rotation::CHECK_INTERVAL);
    key_checks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        if let Err(error) = actor.member.protocol().encryption.check() {
            tracing::error!("the worker leaves its group: {error}");
            actor.leave().await;
            let (done, _) = oneshot::channel();
            return Some(actor.stop(done).await);
        }

        if restores.is_restored() {
            tracing::warn!(
                "Kafka was restored; all connectors start again from its settings and offsets"
            );
            let (done, _) = oneshot::channel();
            return Some(actor.stop(done).await);
        }

        let pause = actor.pause();
        select! {
            event = actor.member.next() => actor.event(event).await,
            record = actor.configs.next() => match record {
                Ok(record) => {
                    let change = actor.member.protocol_mut().read(&record);
                    actor.react(change.into_iter().collect()).await;
                }
                Err(error) => not_readable(&mut actor.configs, &error).await,
            },
            record = actor.statuses.next() => match record {
                Ok(record) => {
                    if let Some(part) = note(&mut actor.known, &record) {
                        actor.correct_status(part);
                    }
                }
                Err(error) => not_readable(&mut actor.statuses, &error).await,
            },
            Some(event) = reported.recv() => match event {
                Event::Report(report) => actor.report(report).await,
                Event::TaskFailure(id, run, cause) => actor.assigned.failed(Instant::now(), &id, run, cause),
            },
            Some(request) = actor.channels.requests.recv() => Box::pin(actor.group_message(request)).await,
            message = inbox.recv() => {
                let Some(message) = message else {
                    let (done, _) = oneshot::channel();
                    actor.stop(done).await;
                    return None;
                };
                if let Some(done) = actor.message(message).await {
                    actor.stop(done).await;
                    return None;
                }
            },
            _ = health_checks.tick() => {
                actor.assigned.note_problems(|id| {
                    actor.shared.metrics.find(id)?.health().shared_problem(Instant::now())
                });
            }
            _ = key_checks.tick() => Box::pin(actor.follow_active_key()).await,
            () = sleep(pause) => actor.tick().await,
        }
        actor.publish().await;
        actor.release_awaited();
        actor.is_stale = true;
        actor.channels.changed.send_modify(|number| *number += 1);
    }
}

/// How often the health of the tasks is compared with their statuses.
const HEALTH_INTERVAL: Duration = Duration::from_secs(2);

async fn not_readable(replay: &mut Replay, error: &client::Error) {
    tracing::warn!(%error, "cannot read a topic of the group");
    replay.skip_unreadable();
    sleep(RETRY_BACKOFF).await;
}

struct Actor {
    shared: Arc<WorkerContext>,
    config: GroupConfig,
    channels: Channels,
    link: Arc<GroupLink>,
    worker: Worker,
    assigned: LocalWork,
    member: Member<Workers>,
    cluster: Cluster,
    configs: Replay,
    statuses: Replay,
    known: Statuses,
    producer: Producer,
    /// Writes what only the leader may write, unless `exactly.once.source.support` is `disabled`.
    leader_producer: Option<TransactionalProducer>,
    /// The last round. `None` outside the group.
    generation: Option<i32>,
    is_leader: bool,
    /// Whether this worker has asked for another round.
    is_rejoining: bool,
    protocol: Protocol,
    /// What was configured when the worker acted on the last round.
    planned: BTreeSet<Part>,
    /// Divisions of work on their way to the leader, by connector.
    submissions: HashMap<String, JoinHandle<()>>,
    /// Whom to tell when no other worker runs a task of a connector any longer. Dropping the sender
    /// tells it.
    awaited: Vec<(String, watch::Sender<()>)>,
    /// All connectors as the topics describe them.
    view: Herder,
    is_stale: bool,
}

impl Actor {
    /// Returns how long nothing happens by itself.
    fn pause(&self) -> Duration {
        let now = Instant::now();
        let due = self
            .member
            .protocol()
            .membership
            .due()
            .map(|due| due.saturating_duration_since(now));
        let leads = self.is_leader && self.protocol == Protocol::Sessioned;
        let key = self.key_age().map_or(RETRY_BACKOFF, |age| {
            self.config.key_lifetime.saturating_sub(age)
        });
        let key = leads.then_some(key);
        let pauses = [
            due.filter(|_| !self.is_rejoining),
            self.assigned.next_tick(now),
            key,
        ];
        pauses
            .into_iter()
            .flatten()
            .min()
            .unwrap_or(Duration::from_secs(3600))
            .max(Duration::from_millis(1))
    }

    async fn tick(&mut self) {
        let actions = self.assigned.tick(Instant::now());
        self.carry_out(actions).await;
        self.renew_key().await;
        self.step().await;
    }

    async fn carry_out(&mut self, actions: Vec<Action>) {
        let mut ends = Vec::new();
        for action in actions {
            match action {
                Action::StartConnector { name, run } => {
                    self.cancel_submission(&name);
                    if let Some(config) = self.assigned.connector_config(&name) {
                        self.worker.start_connector(&name, run, config.clone());
                    }
                }
                Action::StopConnector { name, is_deleted } => {
                    self.cancel_submission(&name);
                    let deleted = self.assigned.take_given_up(&name).filter(|_| is_deleted);
                    self.worker.stop_connector(&name, deleted);
                }
                Action::StartTask { id, run, is_paused } => {
                    if let Some((connector, own)) = self.assigned.task_config(&id).cloned() {
                        self.worker.start_task(id, run, is_paused, connector, own);
                    }
                }
                Action::StopTask(id) => ends.extend(self.worker.stop_task(&id)),
                Action::PauseTask(id) => self.worker.set_paused(&id, true),
                Action::ResumeTask(id) => self.worker.set_paused(&id, false),
            }
        }

        for end in ends {
            end.wait().await;
        }
    }

    /// Carries out a message. Returns whom to tell when the worker has stopped, if it must.
    async fn message(&mut self, message: Message) -> Option<oneshot::Sender<()>> {
        match message {
            Message::Inspection(look) => look(self.view()),
            Message::Ends(connector, response) => drop(response.send(self.ends(&connector).await)),
            Message::Request(request, response) => drop(response.send(self.request(request).await)),
            Message::Stop(done) => return Some(done),
        }
        None
    }

    async fn group_message(&mut self, message: GroupMessage) {
        match message {
            GroupMessage::Tasks(name, tasks, response) => {
                drop(response.send(self.put_tasks(name, tasks).await));
            }
            GroupMessage::LogLevel(logger, level, response) => {
                drop(response.send(self.set_log_level(logger, level).await));
            }
            GroupMessage::Reassign(response) => drop(response.send(self.reassign())),
            GroupMessage::PlanFencing(connector, response) => {
                drop(response.send(self.plan_round(connector).await));
            }
            GroupMessage::CompleteFencing(round, response) => {
                drop(response.send(self.complete_round(round).await));
            }
            GroupMessage::VerifyTask(id, run, response) => {
                _ = response.send(self.may_write(&id, run).await);
            }
        }

        // All of them read the topic of configurations.
        self.step().await;
    }

    /// Stops everything and leaves the group, so that others get the work at once.
    async fn stop(mut self, done: oneshot::Sender<()>) -> Channels {
        self.submissions.values().for_each(JoinHandle::abort);
        let actions = self
            .assigned
            .give_up(|_| true, &self.member.protocol().configs);
        self.carry_out(actions).await;
        self.publish().await;
        self.worker.stop().await;
        let _ = timeout(RETRY_BACKOFF, self.producer.flush()).await;
        let _ = timeout(RETRY_BACKOFF, self.member.leave()).await;
        let _ = done.send(());
        self.channels
    }
}
