//! Owns the running connectors and tasks: starts and stops them, and sees how they end.
//!
//! Each task is a future of its own. A panic ends only that task, and one that does not stop in time is dropped. A task of
//! the same id starts only after the one before has ended.

use crate::{
    Error, Result,
    catalogue::Catalogue,
    config_def::{Config, ConfigDef, Settings},
    connector::{Connector, SourceTask},
    distributed::fencing::{GroupLink, StartingTask},
    plugins::providers::Providers,
    runtime::{
        budget::Budget,
        chain::Chain,
        clients::Clients,
        connector_offsets::{self, TransactionalOffsets},
        dead_letters::DeadLetters,
        exactly_once::{self, Boundary, SourceSupport},
        failures::{Policy, Restarts, with_next_start},
        herder::{Report, TaskConfigs, TaskId},
        metrics::{Metrics, Startup},
        offsets::OffsetStore,
        review,
        secrets::Secrets,
        settings::Defaults,
        sink::{self, Sink},
        source::{Source, transactional::TransactionalSource},
        task::{Command, Context, Reports},
        topics::{TopicRules, Topics},
        validation,
    },
};
use connect_api::{plugin::Task, transactions::ExactlyOnceSupport};
use std::{any::Any, collections::HashMap, sync::Arc, time::Duration};
use tokio::{
    select,
    sync::{mpsc, watch},
    task::{JoinError, JoinHandle, spawn_blocking},
    time::{Instant, sleep, timeout},
};

/// What all connectors of a worker share.
#[derive(Debug)]
pub(crate) struct WorkerContext {
    pub(crate) catalogue: Catalogue,
    pub(crate) config: Config,
    pub(crate) defaults: Defaults,
    pub(crate) providers: Providers,
    pub(crate) clients: Clients,
    pub(crate) offsets: Arc<dyn OffsetStore>,
    /// `None` in standalone mode.
    pub(crate) group: Option<GroupLink>,
    pub(crate) budget: Budget,
    pub(crate) metrics: Metrics,
    /// The TLS and the login of the REST API.
    pub(crate) security: web::Security,
}

impl WorkerContext {
    /// Looks up the references in a configuration.
    pub(crate) async fn resolve(self: &Arc<Self>, settings: &Settings) -> Result<Settings> {
        let (shared, settings) = (self.clone(), settings.clone());
        let resolved = spawn_blocking(move || shared.providers.resolve(&settings)).await;
        let resolved = resolved.unwrap_or_else(|error| Err(Error::new(panic_message(error))))?;
        super::oauth_allowlist::check(&self.config, &resolved)?;
        Ok(resolved)
    }

    pub(crate) fn definition(&self, settings: &Settings) -> Result<ConfigDef> {
        validation::definition(&self.catalogue, &self.defaults, settings)
    }

    /// Creates the connector that a resolved configuration names.
    pub(crate) fn connector(&self, settings: &Settings) -> Result<Box<dyn Connector>> {
        validation::plugin(&self.catalogue, settings)?
            .create_connector(settings, self.clients.settings(settings))
    }

    /// Creates a task of that connector with its `own` settings.
    pub(crate) fn task(&self, settings: &Settings, own: &Settings) -> Result<Task> {
        validation::plugin(&self.catalogue, settings)?.create_task(own, self.clients.settings(settings))
    }

    /// Returns the worker's group if its sources write in transactions.
    pub(crate) fn exactly_once(&self) -> Option<&GroupLink> {
        self.group.as_ref().filter(|group| group.config.exactly_once == SourceSupport::Enabled)
    }

    fn grace(&self) -> Duration {
        self.config.millis("task.shutdown.graceful.timeout.ms").unwrap_or_default()
    }
}

pub(crate) struct Worker {
    shared: Arc<WorkerContext>,
    reports: Reports,
    connectors: HashMap<String, watch::Sender<Command>>,
    tasks: HashMap<TaskId, TaskHandle>,
    /// The ends of tasks that were told to stop, by connector.
    ending: HashMap<String, Vec<EndSignal>>,
}

struct TaskHandle {
    commands: watch::Sender<Command>,
    end: EndSignal,
}

/// The end of something that runs. Its other half is dropped then.
#[derive(Clone)]
pub(crate) struct EndSignal(watch::Receiver<()>);

impl EndSignal {
    /// Returns an end together with what must be dropped when it comes.
    pub(crate) fn channel() -> (watch::Sender<()>, Self) {
        let (running, end) = watch::channel(());
        (running, Self(end))
    }

    pub(crate) async fn wait(mut self) {
        while self.0.changed().await.is_ok() {}
    }

    fn has_come(&self) -> bool {
        self.0.has_changed().is_err()
    }
}

impl Worker {
    pub(crate) fn new(shared: Arc<WorkerContext>, reports: Reports) -> Self {
        let (connectors, tasks, ending) = Default::default();
        Self { shared, reports, connectors, tasks, ending }
    }

    pub(crate) fn start_connector(&mut self, name: &str, run: u64, written: Settings) {
        let (commands, command) = watch::channel(Command::Run);
        if let Some(before) = self.connectors.insert(name.to_owned(), commands) {
            before.send_replace(Command::Stop);
        }
        let (shared, reports, name) = (self.shared.clone(), self.reports.clone(), name.to_owned());
        let startup = Startup::new(&shared.metrics.connector_starts);
        tokio::spawn(async move {
            let (secrets, resolved) = match resolve(&shared, &written).await {
                Ok(resolved) => resolved,
                Err(error) => {
                    startup.end(false);
                    log_failure(&name, &error.trace());
                    let _ = reports.send(TaskConfigs { name, run, tasks: Err(error.trace()) });
                    return;
                }
            };
            let report = |tasks: Result<Vec<Settings>, String>| {
                startup.end(tasks.is_ok());
                let tasks = tasks
                    .map_err(|trace| secrets.hide(&trace))
                    .inspect_err(|trace| log_failure(&name, trace));
                let tasks = tasks
                    .map(|tasks| tasks.into_iter().map(|own| as_written(own, &written, &resolved)).collect());
                let _ = reports.send(TaskConfigs { name: name.clone(), run, tasks });
            };
            let mut attempts = Attempts::default();
            loop {
                let (sender, task_configs) = mpsc::unbounded_channel();
                let work = tokio::spawn(generate_task_configs(
                    shared.clone(),
                    resolved.clone(),
                    command.clone(),
                    sender,
                ));
                let Some(trace) = follow(work, task_configs, &report).await else { return };
                let pause = attempts.pause(&shared, &resolved);
                report(Err(with_next_start(trace, pause)));
                let Some(pause) = pause else { return };
                let mut command = command.clone();
                select! {
                    () = sleep(pause) => {}
                    _ = command.wait_for(|command| *command == Command::Stop) => return,
                }
            }
        });
    }

    /// Stops a connector. One that was deleted may remove what it made in its other system, once its tasks have ended.
    pub(crate) fn stop_connector(&mut self, name: &str, deleted: Option<Settings>) {
        if let Some(commands) = self.connectors.remove(name) {
            commands.send_replace(Command::Stop);
        }
        let Some(written) = deleted else { return };
        self.shared.metrics.forget(name);
        let (shared, ends, name) = (self.shared.clone(), self.ends(name), name.to_owned());
        tokio::spawn(async move {
            for end in ends {
                end.wait().await;
            }
            let stays = async {
                let (_, resolved) = resolve(&shared, &written).await?;
                Ok::<_, Error>(shared.connector(&resolved)?.removed().await)
            };
            match stays.await {
                Ok(stays) => stays.iter().for_each(|what| tracing::warn!(connector = name, "{what}")),
                Err(error) => tracing::warn!(connector = name, error = error.trace(), "cannot clean up"),
            }
        });
    }

    /// Returns the ends of a connector's tasks that were told to stop.
    pub(crate) fn ends(&mut self, connector: &str) -> Vec<EndSignal> {
        self.ending.retain(|_, ends| {
            ends.retain(|end| !end.has_come());
            !ends.is_empty()
        });
        self.ending.get(connector).cloned().unwrap_or_default()
    }

    pub(crate) fn start_task(
        &mut self,
        id: TaskId,
        run: u64,
        is_paused: bool,
        written: Settings,
        own: Settings,
    ) {
        let before = self.stop_task(&id);
        let (commands, command) = watch::channel(if is_paused { Command::Pause } else { Command::Run });
        let (running, end) = EndSignal::channel();
        let (shared, reports) = (self.shared.clone(), self.reports.clone());
        self.tasks.insert(id.clone(), TaskHandle { commands, end });
        let startup = Startup::new(&shared.metrics.task_starts);
        tokio::spawn(async move {
            if let Some(before) = before {
                before.wait().await;
            }
            let trace = match resolve(&shared, &written).await {
                Ok((secrets, resolved)) => {
                    let start = Start {
                        id: id.clone(),
                        run,
                        command: command.clone(),
                        reports: reports.clone(),
                        startup: startup.clone(),
                    };
                    let work = run_task(shared.clone(), start, resolved, own, secrets.clone());
                    supervise(&id, tokio::spawn(work), command, shared.grace())
                        .await
                        .map(|trace| secrets.hide(&trace))
                }
                Err(error) => Some(error.trace()),
            };
            if let Some(trace) = trace {
                startup.end(false);
                tracing::error!(task = %id, error = trace, "the task has failed");
                let _ = reports.send(Report::Failed { id, run, trace });
            }
            drop(running);
        });
    }

    /// Tells a task to stop, and returns its end.
    pub(crate) fn stop_task(&mut self, id: &TaskId) -> Option<EndSignal> {
        let TaskHandle { commands, end } = self.tasks.remove(id)?;
        commands.send_replace(Command::Stop);
        let ending = self.ending.entry(id.connector.clone()).or_default();
        ending.retain(|end| !end.has_come());
        ending.push(end.clone());
        Some(end)
    }

    pub(crate) fn set_paused(&self, id: &TaskId, is_paused: bool) {
        if let Some(task) = self.tasks.get(id) {
            task.commands.send_replace(if is_paused { Command::Pause } else { Command::Run });
        }
    }

    /// Stops everything and waits for it.
    pub(crate) async fn stop(mut self) {
        for commands in self.connectors.values() {
            commands.send_replace(Command::Stop);
        }
        let ids: Vec<_> = self.tasks.keys().cloned().collect();
        ids.iter().for_each(|id| drop(self.stop_task(id)));
        for end in self.ending.into_values().flatten() {
            end.wait().await;
        }
    }
}

fn log_failure(connector: &str, trace: &str) {
    tracing::error!(connector, error = trace, "the connector has failed");
}

async fn resolve(shared: &Arc<WorkerContext>, written: &Settings) -> Result<(Secrets, Settings)> {
    let resolved = shared.resolve(written).await?;
    let definition = shared.definition(&resolved).ok();
    Ok((Secrets::new(definition.as_ref(), written, &resolved), resolved))
}

/// Puts references back where a connector handed on what they stand for, so that nobody sees secrets in a task's settings.
fn as_written(mut own: Settings, written: &Settings, resolved: &Settings) -> Settings {
    for (key, value) in &mut own {
        if let Some(reference) = written.get(key).filter(|_| resolved.get(key) == Some(value)) {
            value.clone_from(reference);
        }
    }
    own
}

/// The pauses between attempts of a connector to divide its work.
#[derive(Default)]
struct Attempts(Option<(Restarts, Instant)>);

impl Attempts {
    fn pause(&mut self, shared: &WorkerContext, settings: &Settings) -> Option<Duration> {
        let now = Instant::now();
        if self.0.is_none() {
            let config = shared.definition(settings).ok()?.parse(settings).ok()?;
            self.0 = Some((Restarts::new(&config), now));
        }
        let (restarts, last) = self.0.as_mut()?;
        let ran = now.duration_since(std::mem::replace(last, now));
        restarts.failed_after(ran)
    }
}

/// Passes on how a connector divides its work until it ends. Returns the reason if it failed.
async fn follow(
    mut work: JoinHandle<Result<()>>,
    mut task_configs: mpsc::UnboundedReceiver<Vec<Settings>>,
    report: &impl Fn(Result<Vec<Settings>, String>),
) -> Option<String> {
    while let Some(tasks) = task_configs.recv().await {
        report(Ok(tasks));
    }
    match (&mut work).await {
        Ok(Ok(())) => None,
        Ok(Err(error)) => Some(error.trace()),
        Err(error) => Some(panic_message(error)),
    }
}

/// Lets a connector divide its work, and again whenever that changes.
async fn generate_task_configs(
    shared: Arc<WorkerContext>,
    settings: Settings,
    mut command: watch::Receiver<Command>,
    task_configs: mpsc::UnboundedSender<Vec<Settings>>,
) -> Result<()> {
    let notices = review::stored(&shared.catalogue, &shared.defaults, &settings)?;
    // In standalone mode, the request that created the connector has just logged them.
    if shared.config.optional_string("group.id").is_some() {
        notices.iter().for_each(|notice| tracing::warn!(connector = settings.get("name"), "{notice}"));
    }
    let definition = shared.definition(&settings)?;
    let max_tasks = usize::try_from(definition.parse(&settings)?.int("tasks.max")).unwrap_or(1);
    let mut connector = shared.connector(&settings)?;
    let work = async {
        loop {
            let tasks = connector.tasks(max_tasks).await?;
            if task_configs.send(tasks).is_err() {
                return Ok(());
            }
            connector.changed().await?;
        }
    };
    select! {
        ended = work => ended,
        _ = command.wait_for(|command| *command == Command::Stop) => Ok(()),
    }
}

/// Waits until a task ends. Returns the reason if it failed.
async fn supervise(
    id: &TaskId,
    mut work: JoinHandle<Result<()>>,
    mut command: watch::Receiver<Command>,
    grace: Duration,
) -> Option<String> {
    let overdue = async {
        let _ = command.wait_for(|command| *command == Command::Stop).await;
        sleep(grace).await;
    };
    select! {
        ended = &mut work => match ended {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(error.trace()),
            Err(error) => Some(panic_message(error)),
        },
        () = overdue => {
            tracing::warn!(task = %id, ?grace, "the task did not stop in time and is dropped");
            work.abort();
            // It ends at its next `await`. One that blocks its thread does not hold up its successor for long.
            let _ = timeout(grace, work).await;
            None
        }
    }
}

/// Returns the text of a panic.
pub(crate) fn panic_message(error: JoinError) -> String {
    let Ok(panic) = error.try_into_panic() else { return "the task was cancelled".to_owned() };
    let text = |panic: &Box<dyn Any + Send>| {
        let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
        text.or_else(|| panic.downcast_ref::<String>().cloned())
    };
    format!("panicked: {}", text(&panic).unwrap_or_else(|| "for an unknown reason".to_owned()))
}

struct Start {
    id: TaskId,
    run: u64,
    command: watch::Receiver<Command>,
    reports: Reports,
    startup: Arc<Startup>,
}

/// Runs a task until it must stop or fails.
async fn run_task(
    shared: Arc<WorkerContext>,
    start: Start,
    settings: Settings,
    own: Settings,
    secrets: Secrets,
) -> Result<()> {
    // In distributed mode, tasks start from stored settings, also if their connector has failed.
    review::stored(&shared.catalogue, &shared.defaults, &settings)?;
    let config = shared.definition(&settings)?.parse(&settings)?;
    let Start { id, run, command, reports, startup } = start;
    let name = id.connector.clone();
    let context = Context {
        chain: Chain::new(&shared.catalogue, &shared.config, &settings)?,
        policy: Policy::new(&config),
        stall: config.millis("task.stall.timeout.ms"),
        flush_interval: shared.config.millis("offset.flush.interval.ms").unwrap_or(Duration::MAX),
        flush_timeout: shared.config.millis("offset.flush.timeout.ms").unwrap_or_default(),
        budget: shared.budget.clone(),
        metrics: shared.metrics.of(&id),
        startup,
        commands: command,
        reported: None,
        has_offsets: None,
        reports,
        secrets,
        id,
        run,
    };
    let own = shared.resolve(&own).await?;
    match shared.task(&settings, &own)? {
        Task::Source(task) => Box::pin(run_source(&shared, context, task, &config)).await,
        Task::Sink(task) => {
            let dead_letters = DeadLetters::open(&shared.clients, &config, &settings).await?;
            let consumer = shared.clients.consumer(&name, &settings).await?;
            let topics = match config.string("topics.regex") {
                "" => sink::Topics::Named(config.list("topics").to_vec()),
                pattern => sink::Topics::Matching(pattern.to_owned()),
            };
            Sink::new(context, task, dead_letters).run(consumer, topics).await
        }
    }
}

async fn run_source(
    shared: &Arc<WorkerContext>,
    context: Context,
    task: Box<dyn SourceTask>,
    config: &Config,
) -> Result<()> {
    let settings = config.settings();
    let mut support = ExactlyOnceSupport::Unknown;
    if shared.exactly_once().is_some() || exactly_once::is_required(config) {
        // A worker with other settings may have accepted the configuration.
        let connector = shared.connector(settings)?;
        if let Some(finding) =
            exactly_once::findings(&shared.defaults, config, &*connector).into_iter().next()
        {
            return Err(Error::new(format!("{}: {}", finding.key, finding.message)));
        }
        support = connector.exactly_once_support();
    }
    let rules = match shared.config.boolean("topic.creation.enable") {
        true => TopicRules::new(settings)?,
        false => TopicRules::default(),
    };
    let admin = if rules.is_empty() { None } else { Some(shared.clients.admin(settings).await?) };
    let topics = Topics::new(rules, admin);
    let dead_letters = DeadLetters::open(&shared.clients, config, settings).await?;
    let Some(group) = shared.exactly_once() else {
        let producer = shared.clients.producer(settings).await?;
        let offsets = connector_offsets::store(shared, settings).await?;
        return Source { context, producer, topics, offsets, dead_letters }.run(task).await;
    };
    let boundary = Boundary::new(config, context.flush_interval);
    let starting = StartingTask {
        id: context.id.clone(),
        run: context.run,
        metrics: context.metrics.clone(),
        stall: context.stall,
    };
    let start = async {
        let producer =
            group.start_producer(shared, &starting, settings, boundary.transaction_timeout()).await?;
        starting
            .metrics
            .waits(Some("the end of open transactions in the topic of source offsets".to_owned()));
        let offsets =
            TransactionalOffsets::read(shared, &group.offsets, &starting.id.connector, settings).await?;
        starting.metrics.waits(None);
        Ok::<_, Error>((producer, offsets))
    };
    // The worker waits for the end of a task that it stops, and does not answer it meanwhile.
    let mut commands = context.commands.clone();
    let stop = async { drop(commands.wait_for(|command| *command == Command::Stop).await) };
    let (producer, offsets) = select! {
        biased;
        () = stop => return Ok(()),
        started = start => started?,
    };
    let waits_for_offsets = support == ExactlyOnceSupport::Supported;
    TransactionalSource { context, producer, topics, offsets, dead_letters, boundary, waits_for_offsets }
        .run(task)
        .await
}
