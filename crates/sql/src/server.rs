//! A server for SQL: the [`Engine`] with a cluster around it.
//!
//! One task reads the command topic and hands each command to the engine. Statements are validated on a copy of the engine
//! first, so a request with a mistake changes nothing. What must change is written into the command topic, and the response
//! waits until this server has read it there, as all others do. If another server's command came first, the statement is planned again.
//!
//! The cluster and the queries are behind the traits [`Cluster`] and [`Queries`]: [`KafkaCluster`] and [`Applications`] in
//! production, and [`MemoryCluster`] in tests, which is both.
mod applications;
mod assertions;
mod cluster;
mod connect;
mod dry_run;
mod failure;
mod guarantee;
mod kafka;
mod memory;
mod print;
mod retention;
mod runner;
mod select;
mod shared_readers;
mod takeover;
mod termination;
mod transactions;
mod views;

pub use crate::engine::{client_config, review_settings};
pub use applications::Applications;
pub use cluster::{
    BoxFuture, Cluster, ClusterError, CommandWrite, Queries, QueryChange, Read, Reader, Replay, StartAt,
    TopicRecord,
};
pub(crate) use dry_run::DryRun;
pub use failure::{ExecutionError, Failure, FailureKind};
pub use kafka::KafkaCluster;
pub use memory::MemoryCluster;
pub use runner::Runner;
pub use select::{Item, Rows};

// Earlier names.
pub use self::{BoxFuture as Later, ClusterError as Problem, TopicRecord as Received};

use crate::{
    catalogue::Source,
    engine::{
        Action, CommandId, Engine, ExternalRequest, Insertion, NewTopic, Outcome, Progress, QueryState,
        Response, Session, StatementError, Topics, Write, find_setting, registry_config, row_from_json,
        with_clause_notices,
    },
    registry::register,
    text::{self, Error, ParsedStatement, SourceNames, Statement},
    topology::Host,
};
use config::policy::Notice;
use schema::registry;
use serde_json::{Value, json};
use shared_readers::SharedReaders;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::{Arc, Mutex, MutexGuard, PoisonError, atomic::AtomicU64},
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio::{
    sync::{Mutex as AsyncMutex, Semaphore, watch},
    task::AbortHandle,
    time::timeout,
};
use views::Views;

/// How long a request waits for its command to be applied.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a statement waits for the schema registry.
const REGISTRY_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of settings that the server remembers as logged. Clients choose their names.
const MAX_LOGGED_SETTINGS: usize = 100;

/// What a server needs to run.
#[derive(Clone, Debug)]
pub struct Parts {
    /// The Kafka cluster.
    pub cluster: Arc<dyn Cluster>,
    /// Runs the persistent queries.
    pub queries: Arc<dyn Queries>,
    /// The clock, the processing log and the schema registry.
    pub host: Arc<Host>,
    /// By ksqlDB's names.
    pub settings: BTreeMap<String, String>,
}

/// The response to one statement of a request.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct StatementResponse {
    /// The text of the statement.
    pub statement: String,
    /// Its result.
    pub response: Response,
    /// The WITH properties of the statement, and the session settings of its new query, that have no effect.
    pub warnings: Vec<Notice>,
}

impl StatementResponse {
    fn new(statement: &str, response: Response) -> Self {
        Self { statement: statement.to_owned(), response, warnings: Vec::new() }
    }
}

/// A handle on a running server. Copies are the same server.
#[derive(Clone)]
pub struct Server(Arc<Inner>);

struct Inner {
    engine: Mutex<Arc<Engine>>,
    parts: Parts,
    /// The topic that all servers of this service read.
    commands: Option<String>,
    /// One statement is written at a time, so that each is validated with all before it.
    writing: AsyncMutex<()>,
    /// The offset after the last command that was applied; `None` until all old ones are.
    applied_offset: watch::Sender<Option<i64>>,
    readers: SharedReaders,
    views: Views,
    pulls: Arc<Semaphore>,
    pushes: Arc<Semaphore>,
    /// SELECTs that have not ended.
    selects: Arc<Mutex<BTreeMap<String, AbortHandle>>>,
    next_select: AtomicU64,
    /// The settings of requests that were logged as having no effect.
    logged_settings: Mutex<BTreeSet<String>>,
}

impl Host {
    /// The clock of this machine. The processing log becomes a part of the program's own.
    pub fn of_this_machine() -> Self {
        let now = || {
            let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
        };
        Self {
            now: Box::new(now),
            log: Box::new(|entry| tracing::warn!("{}: {}", entry.message, entry.cause)),
            registry: None,
        }
    }

    /// Takes the schema registry of the settings `ksql.schema.registry.*`, if there is one.
    pub fn with_registry(self, settings: &BTreeMap<String, String>) -> Result<Self, Error> {
        let client = |config| -> Arc<dyn registry::Registry> { Arc::new(registry::Client::new(config)) };
        Ok(Self { registry: registry_config(settings)?.map(client), ..self })
    }
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Server").field("commands", &self.0.commands).finish_non_exhaustive()
    }
}

impl Server {
    /// Starts a server. It serves requests as soon as it has read all commands.
    ///
    /// Fails if a setting is refused, and logs the settings that have no effect.
    pub async fn start(parts: Parts) -> Result<Self, ClusterError> {
        Self::start_with(parts, None, |notice| log(&notice))
            .await
            .map_err(|failure| ClusterError(failure.message))
    }

    /// Starts a server that runs the statements of a text and takes no others.
    ///
    /// Nothing is written into a command topic: all servers with the same text run the same queries.
    pub async fn headless(parts: Parts, statements: &str) -> Result<Self, Failure> {
        Self::start_with(parts, Some(statements), |notice| log(&notice)).await
    }

    /// Like [`Server::start`], or with statements like [`Server::headless`], but hands the server's settings that have no
    /// effect to `on_notice` instead of logging them. A refused setting fails with [`FailureKind::BadRequest`].
    pub async fn start_with(
        parts: Parts,
        statements: Option<&str>,
        on_notice: impl FnMut(Notice),
    ) -> Result<Self, Failure> {
        match review_settings(&parts.settings) {
            Ok(notices) => notices.into_iter().for_each(on_notice),
            Err(refusals) => return Err(Failure::new(FailureKind::BadRequest, refusals.to_string())),
        }
        match statements {
            Some(statements) => Self::start_headless(parts, statements).await,
            None => Ok(Self::start_interactive(parts).await?),
        }
    }

    async fn start_interactive(parts: Parts) -> Result<Self, ClusterError> {
        let topic = format!("_confluent-ksql-{}_command_topic", service_id(&parts));
        // Every command is needed for ever.
        let configs = [("cleanup.policy", "delete"), ("retention.ms", "-1")];
        let setting = |name| find_setting(&parts.settings, name);
        let min_isr =
            setting("ksql.internal.topic.min.insync.replicas").map(|it| ("min.insync.replicas", it));
        let configs = configs.into_iter().chain(min_isr);
        let configs = configs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let replicas = setting("ksql.internal.topic.replicas").and_then(|replicas| replicas.parse().ok());
        let new = NewTopic { name: topic.clone(), partitions: 1, replicas, configs };
        parts.cluster.create_topic(&new).await?;
        let server = Self::new(parts, Some(topic.clone()));
        let reader = server.0.parts.cluster.read(vec![topic], StartAt::Beginning);
        tokio::spawn(server.clone().follow_commands(reader));
        tokio::spawn(server.clone().follow_queries());
        Ok(server)
    }

    async fn start_headless(parts: Parts, statements: &str) -> Result<Self, Failure> {
        let server = Self::new(parts, None);
        let mut session = Session::default();
        let mut offset = 0;
        for piece in complete(statements)? {
            let parsed = read(&server.engine(), piece, &session)?;
            let failed = |error: &Error| Failure::statement(piece, error);
            let allowed = matches!(
                parsed.statement,
                Statement::CreateSource(_)
                    | Statement::CreateAs(_)
                    | Statement::CreateType { .. }
                    | Statement::InsertInto { .. }
                    | Statement::SetProperty { .. }
                    | Statement::UnsetProperty(_)
                    | Statement::Define { .. }
                    | Statement::Undefine(_)
            );
            if !allowed {
                return Err(failed(&Error::new(
                    "A server with a file of statements runs only CREATE, INSERT INTO ... SELECT, SET, UNSET and DEFINE.",
                )));
            }
            let topics = server.0.parts.cluster.topics().await?;
            let statement = parsed.statement.clone();
            let outcome = server.prepare(parsed, &mut session, topics.clone()).await?;
            match outcome.map_err(|error| failed(&error.into()))? {
                Outcome::Write(mut write) => {
                    with_clause_notices(&statement, &write).iter().for_each(log);
                    server.choose_headless_guarantee(&mut write, &session, &topics).await?;
                    if let Some(topic) = &write.creates {
                        server.0.parts.cluster.create_topic(topic).await?;
                    }
                    server.apply(offset, &write);
                    offset += 1;
                }
                Outcome::Response(Response::Warning(warning)) => tracing::warn!("{warning}"),
                _ => {}
            }
        }
        server.start_all();
        server.0.applied_offset.send_replace(Some(offset));
        tokio::spawn(server.clone().follow_queries());
        Ok(server)
    }

    fn new(parts: Parts, commands: Option<String>) -> Self {
        let engine = Engine::new(parts.settings.clone()).with_registry(parts.host.registry.clone());
        let session = Session::default();
        let limit = |name: &str| {
            let limit = engine.number::<usize>(&session, name);
            Arc::new(Semaphore::new(limit.unwrap_or_default().min(Semaphore::MAX_PERMITS)))
        };
        let (pulls, pushes) =
            (limit("ksql.query.pull.max.concurrent.requests"), limit("ksql.max.push.queries"));
        Self(Arc::new(Inner {
            readers: SharedReaders::new(Arc::clone(&parts.cluster)),
            views: Views::new(Arc::clone(&parts.cluster)),
            engine: Mutex::new(Arc::new(engine)),
            parts,
            commands,
            writing: AsyncMutex::new(()),
            applied_offset: watch::Sender::new(None),
            pulls,
            pushes,
            selects: Arc::default(),
            logged_settings: Mutex::default(),
            next_select: AtomicU64::new(1),
        }))
    }

    /// The engine as it is now. Nobody waits for statements that are validated on it.
    fn engine(&self) -> Arc<Engine> {
        Arc::clone(&self.locked())
    }

    fn change<R>(&self, change: impl FnOnce(&mut Engine) -> R) -> R {
        change(Arc::make_mut(&mut self.locked()))
    }

    fn locked(&self) -> MutexGuard<'_, Arc<Engine>> {
        // The engine changes only by commands, and a panic in one leaves what was before it.
        self.0.engine.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lets the engine validate a statement.
    async fn prepare(
        &self,
        parsed: ParsedStatement,
        session: &mut Session,
        topics: Topics,
    ) -> Result<Result<Outcome, StatementError>, Failure> {
        let (engine, mut own, now) = (self.engine(), session.clone(), self.now());
        let prepare = move || (engine.prepare(&parsed, &mut own, &topics, now), own);
        let (outcome, changed) = self.with_registry(prepare).await?;
        *session = changed;
        Ok(outcome)
    }

    /// Does what may ask the schema registry. That blocks, so it has a thread of its own, and a limit.
    pub(crate) async fn with_registry<R: Send + 'static>(
        &self,
        work: impl FnOnce() -> R + Send + 'static,
    ) -> Result<R, Failure> {
        if self.0.parts.host.registry.is_none() {
            return Ok(work());
        }
        let failed = |message: String| Failure::new(FailureKind::ServerError, message);
        match timeout(REGISTRY_TIMEOUT, tokio::task::spawn_blocking(work)).await {
            Ok(done) => done.map_err(|error| failed(error.to_string())),
            Err(_) => {
                let seconds = REGISTRY_TIMEOUT.as_secs();
                let message = format!("The schema registry has not answered within {seconds} seconds.");
                Err(failed(message + " Check the setting ksql.schema.registry.url."))
            }
        }
    }

    /// Returns a setting of the server, or its default.
    pub(crate) fn setting(&self, name: &str) -> Option<String> {
        self.engine().setting(&Session::default(), name).map(str::to_owned)
    }

    fn service_id(&self) -> &str {
        service_id(&self.0.parts)
    }

    fn now(&self) -> i64 {
        (self.0.parts.host.now)()
    }

    fn apply(&self, offset: i64, write: &Write) -> Vec<Action> {
        let value = serde_json::to_vec(&write.command).unwrap_or_default();
        self.change(|engine| engine.apply(offset, Some(&write.id.as_key()), Some(&value)))
    }

    /// Applies commands for as long as the server runs.
    async fn follow_commands(self, mut reader: Reader) {
        while let Some(read) = reader.recv().await {
            match read {
                Ok(Read::Record(TopicRecord { record, .. })) => {
                    let (key, value) = (record.key.as_deref(), record.value.as_deref());
                    let actions = self.change(|engine| engine.apply(record.offset, key, value));
                    self.0.views.clear();
                    let is_ready = self.0.applied_offset.borrow().is_some();
                    if is_ready {
                        actions.into_iter().for_each(|action| self.act(action));
                        self.0.applied_offset.send_replace(Some(record.offset + 1));
                    }
                    if is_ready && self.engine().is_terminated() {
                        return tracing::warn!("this service was terminated");
                    }
                }
                Ok(Read::End) => {
                    let end = self.engine().next_offset();
                    // Queries that old commands have ended never start.
                    self.start_all();
                    self.0.applied_offset.send_replace(Some(end));
                }
                Err(problem) => tracing::error!("cannot read the command topic: {problem}"),
            }
        }
        tracing::error!("the command topic is read no more, so this server learns of no new queries");
    }

    fn start_all(&self) {
        let queries: Vec<_> =
            self.engine().queries().map(|(_, query)| (Arc::clone(&query.plan), query.state)).collect();
        for (plan, state) in queries {
            self.act(Action::Start(Arc::clone(&plan)));
            if state == QueryState::Paused {
                self.act(Action::Pause(plan.query_id.clone()));
            }
        }
    }

    fn act(&self, action: Action) {
        let queries = &self.0.parts.queries;
        match action {
            Action::Start(plan) => {
                let settings = self.engine().settings_of(&plan.query_id);
                queries.start(&plan, settings);
            }
            Action::Stop(id) => queries.stop(&id),
            Action::Pause(id) => queries.pause(&id),
            Action::Resume(id) => queries.resume(&id),
        }
    }

    async fn follow_queries(self) {
        loop {
            let QueryChange { id, error } = self.0.parts.queries.changed().await;
            if let Some(error) = &error {
                tracing::error!("query {id} has failed: {error}");
            }
            self.change(|engine| engine.query_changed(&id, error));
        }
    }

    /// Waits until all commands before this offset are applied.
    pub async fn wait_for(&self, offset: i64) -> Result<(), Failure> {
        let mut applied_offset = self.0.applied_offset.subscribe();
        let is_reached = |done: &Option<i64>| done.is_some_and(|done| done >= offset);
        let reached = async { applied_offset.wait_for(is_reached).await.is_ok() };
        match timeout(COMMAND_TIMEOUT, reached).await {
            Ok(true) => Ok(()),
            _ if self.0.applied_offset.borrow().is_none() => {
                Err(Failure::new(FailureKind::NotReady, "The server has not read all commands yet."))
            }
            _ => {
                let message = format!(
                    "Timed out while waiting for a previous command to execute. command sequence number: {}",
                    offset - 1
                );
                Err(Failure::new(FailureKind::CommandsBehind, message))
            }
        }
    }

    /// Waits until the server knows all commands that there were when it started. Fails if the service was ended.
    pub(crate) async fn ready(&self) -> Result<(), Failure> {
        self.wait_for(0).await?;
        if self.engine().is_terminated() {
            let message = "The cluster has been terminated. No new request will be accepted.";
            return Err(Failure::new(FailureKind::Terminated, message));
        }
        Ok(())
    }

    /// Reviews the settings of a request. Returns those without effect, and logs each of them once.
    pub(crate) fn review_session(&self, session: &Session) -> Result<Vec<Notice>, Failure> {
        let reviewed = self.engine().review_session(session);
        let notices = reviewed.map_err(|error| Failure::new(FailureKind::BadRequest, error.to_string()))?;
        for notice in &notices {
            let mut logged = self.0.logged_settings.lock().unwrap_or_else(PoisonError::into_inner);
            if logged.len() >= MAX_LOGGED_SETTINGS {
                logged.clear();
            }
            if logged.insert(notice.key.chars().take(200).collect()) {
                log(notice);
            }
        }
        Ok(notices)
    }

    /// Runs statements in order, and returns the responses of those that have one.
    ///
    /// All statements are validated before the first one runs.
    pub async fn run_statements(
        &self,
        statements: &str,
        session: &mut Session,
    ) -> Result<Vec<StatementResponse>, ExecutionError> {
        self.review_session(session)?;
        self.ready().await?;
        let pieces = complete(statements)?;
        let mut topics = self.validate(&pieces, session.clone()).await?;
        // Only those that change something wait for each other.
        let _writing = if topics.is_none() { Some(self.0.writing.lock().await) } else { None };
        let mut responses = Vec::new();
        for piece in pieces {
            match self.run_statement(piece, session, &mut topics).await {
                Ok(response) => responses.extend(response),
                Err(error) => return Err(ExecutionError { responses, ..error }),
            }
        }
        Ok(responses)
    }

    /// Tries statements in a dry run. Returns the cluster's topics, unless a statement changes something.
    async fn validate(&self, pieces: &[&str], session: Session) -> Result<Option<Topics>, ExecutionError> {
        let mut dry_run = self.dry_run(session).await?;
        let pieces: Vec<String> = pieces.iter().map(|piece| (*piece).to_owned()).collect();
        let validate = move || {
            let mut writes = false;
            for piece in &pieces {
                let parsed = read(&dry_run.engine, piece, &dry_run.session)?;
                if matches!(parsed.statement, Statement::Query(_) | Statement::Print(_)) {
                    return Err(ExecutionError::rejected(&parsed.text, StatementError::NeedsQueryEndpoint));
                }
                writes |= dry_run.run(&parsed).map_err(|error| ExecutionError::rejected(piece, error))?;
            }
            Ok(((!writes).then_some(dry_run.topics), dry_run.exactly_once))
        };
        let (topics, exactly_once) = self.with_registry(validate).await??;
        if let Some(statement) = exactly_once
            && !self.has_transactions().await?
        {
            let message = "processing.guarantee cannot be exactly_once_v2 here: this Kafka cluster has no transactions, or does not permit them to this server.";
            return Err(ExecutionError::rejected(&statement, StatementError::Setting(Error::new(message))));
        }
        Ok(topics)
    }

    async fn run_statement(
        &self,
        piece: &str,
        session: &mut Session,
        known: &mut Option<Topics>,
    ) -> Result<Option<StatementResponse>, ExecutionError> {
        let parsed = read(&self.engine(), piece, session)?;
        loop {
            let topics = match known.take() {
                Some(topics) => topics,
                None => self.0.parts.cluster.topics().await?,
            };
            let next_offset = self.engine().next_offset();
            let outcome = self.prepare(parsed.clone(), session, topics.clone()).await?;
            let response = match outcome.map_err(|error| ExecutionError::rejected(piece, error))? {
                Outcome::Response(response) => Some(StatementResponse::new(&parsed.text, response)),
                Outcome::SessionChanged => None,
                Outcome::Insert(record) => {
                    self.0.parts.cluster.write(record).await?;
                    None
                }
                Outcome::InsertAll(records) => {
                    self.write_all(records).await?;
                    None
                }
                Outcome::Write(mut write) => {
                    let mut warnings = with_clause_notices(&parsed.statement, &write);
                    if write.command.plan.as_ref().is_some_and(|plan| plan.query_plan.is_some()) {
                        warnings.extend(self.review_session(session)?);
                    }
                    self.choose_guarantee(&mut write, session).await?;
                    let Some(response) = self.write(piece, *write, next_offset).await? else { continue };
                    return Ok(Some(StatementResponse { warnings, ..response }));
                }
                Outcome::External(request) => {
                    let response = self.run_external(piece, request, &topics).await?;
                    return Ok(Some(StatementResponse::new(piece, response)));
                }
            };
            *known = Some(topics);
            return Ok(response);
        }
    }

    /// Writes the rows of one statement in order. An error says how many were written.
    async fn write_all(&self, records: Vec<Insertion>) -> Result<(), Failure> {
        let count = records.len();
        for (written, record) in records.into_iter().enumerate() {
            let mut failure = match self.0.parts.cluster.write(record).await {
                Ok(_) => continue,
                Err(error) => Failure::from(error),
            };
            failure.message += &format!("\nThe first {written} of {count} rows were written.");
            return Err(failure);
        }
        Ok(())
    }

    /// Writes a command that was planned with all before `next_offset`, and waits until it is applied here.
    ///
    /// Returns `None` if other commands came first, once these are applied.
    async fn write(
        &self,
        piece: &str,
        write: Write,
        next_offset: i64,
    ) -> Result<Option<StatementResponse>, Failure> {
        let Some(topic) = self.0.commands.clone() else {
            let message = "This server runs a file of statements, and takes no others.";
            return Err(Failure::new(FailureKind::BadRequest, message));
        };
        let cluster = &self.0.parts.cluster;
        if let Some(topic) = &write.creates {
            cluster.create_topic(topic).await?;
        }
        if let (Some(registry), Some(plan)) = (self.0.parts.host.registry.clone(), write.command.plan.clone())
        {
            let registered = self.with_registry(move || register(&plan, &registry)).await?;
            registered.map_err(|error| Failure::statement(piece, &error))?;
        }
        let value = serde_json::to_vec(&write.command)
            .map_err(|error| Failure::new(FailureKind::ServerError, error.to_string()))?;
        let record =
            Insertion { topic, timestamp: self.now(), key: Some(write.id.as_key()), value: Some(value) };
        let offset = match cluster.write_command(self.service_id(), record, next_offset).await? {
            // Without its offset, the next command that this server reads is most likely this one.
            CommandWrite::Written(offset) => offset.unwrap_or(next_offset),
            CommandWrite::Outdated { last_offset } => {
                return self.wait_for(last_offset + 1).await.map(|()| None);
            }
        };
        self.wait_for(offset + 1).await?;
        let status = self.engine().status(&write.id).cloned();
        let Some(status) = status else {
            return Err(Failure::new(FailureKind::ServerError, "the result of the command is forgotten"));
        };
        if let Some(topic) = write.deletes.filter(|_| status.status == Progress::Success) {
            cluster.delete_topic(&topic).await?;
        }
        Ok(Some(StatementResponse::new(piece, Response::Command { id: write.id, status, offset })))
    }

    async fn run_external(
        &self,
        piece: &str,
        request: ExternalRequest,
        topics: &Topics,
    ) -> Result<Response, Failure> {
        match request {
            ExternalRequest::AssertTopic { exists, topic, expected, timeout_ms } => {
                let limit = Duration::from_millis(timeout_ms.unsigned_abs());
                self.assert_topic(piece, topics.clone(), (exists, &topic), &expected, limit).await
            }
            ExternalRequest::AssertSchema { exists, subject, id, timeout_ms } => {
                let limit = Duration::from_millis(timeout_ms.unsigned_abs());
                self.assert_schema(piece, exists, subject.as_deref(), id, limit).await
            }
            ExternalRequest::Connect(statement) => {
                let url = self.setting("ksql.connect.url");
                let worker = connect::Worker::new(&url.unwrap_or_default())?;
                let response = worker.run(&statement).await;
                response.map_err(|failure| Failure { statement: Some(piece.to_owned()), ..failure })
            }
        }
    }

    /// Writes a row that a client sends as a JSON object with a field for each column.
    pub async fn insert(&self, target: &str, row: &str) -> Result<(), Failure> {
        self.check_inserts()?;
        let source = self.engine().catalogue().source(target).cloned().ok_or_else(|| {
            let message =
                format!("Cannot insert values into an unknown stream/table: {}", text::quoted(target));
            Failure::new(FailureKind::BadRequest, message)
        })?;
        if source.read_only || source.window.is_some() {
            let message = format!("Cannot insert values into read-only or windowed source {target}");
            return Err(Failure::new(FailureKind::BadRequest, message));
        }
        let (row, now, registry) = (row.to_owned(), self.now(), self.0.parts.host.registry.clone());
        let record = move || row_from_json(&source, &row, now, registry.as_ref());
        let record = self.with_registry(record).await?;
        let record = record.map_err(|error| Failure::new(FailureKind::BadRequest, error.message))?;
        self.0.parts.cluster.write(record).await?;
        Ok(())
    }

    pub(crate) fn check_inserts(&self) -> Result<(), Failure> {
        self.engine()
            .check_inserts()
            .map_err(|error| Failure::new(FailureKind::BadRequest, error.to_string()))
    }

    /// Whether a stream or table is there.
    pub fn has_source(&self, name: &str) -> bool {
        self.engine().catalogue().source(name).is_some()
    }

    /// Streams and tables with their columns, as completion takes them.
    pub fn names(&self) -> Vec<SourceNames> {
        let columns = |source: &Source| source.schema.0.iter().map(|column| column.name.clone()).collect();
        let engine = self.engine();
        let sources = engine.catalogue().sources();
        sources.map(|source| SourceNames { name: source.name.clone(), columns: columns(source) }).collect()
    }

    /// What became of the latest commands.
    pub fn statuses(&self) -> Value {
        let engine = self.engine();
        let statuses: serde_json::Map<String, Value> =
            engine.statuses().map(|(id, status)| (id.0.clone(), json!(status.status))).collect();
        json!({ "commandStatuses": statuses })
    }

    /// Returns the response of `/status/ID`, or `None` if the command is unknown.
    pub fn status(&self, id: &str) -> Option<Value> {
        let engine = self.engine();
        let status = engine.status(&CommandId(id.to_owned()))?;
        Some(json!(status))
    }

    /// Returns the response of `/info`.
    pub async fn info(&self) -> Value {
        let cluster = self.0.parts.cluster.id().await;
        let service = self.setting("ksql.service.id");
        json!({
            "KsqlServerInfo": {
                "version": crate::KSQL_VERSION,
                "kafkaClusterId": cluster,
                "ksqlServiceId": service,
                "serverStatus": if self.is_ready() { "RUNNING" } else { "INITIALIZING" },
            },
        })
    }

    /// Whether all commands are applied that were there when the server started.
    pub fn is_ready(&self) -> bool {
        self.0.applied_offset.borrow().is_some()
    }

    /// Returns whether the server is healthy, and the response of `/healthcheck`.
    pub async fn health(&self) -> (bool, Value) {
        let topics = timeout(Duration::from_secs(5), self.0.parts.cluster.topics()).await;
        let kafka = matches!(topics, Ok(Ok(_)));
        let commands = self.is_ready();
        let healthy = kafka && commands;
        let part = |is_healthy: bool| json!({ "isHealthy": is_healthy });
        let details = json!({
            "metastore": part(true), "kafka": part(kafka), "commandRunner": part(commands),
        });
        (
            healthy,
            json!({ "isHealthy": healthy, "details": details, "serverState": if commands { "READY" } else { "STARTING" } }),
        )
    }

    /// Ends all SELECTs. Persistent queries go on.
    pub fn close_all(&self) {
        let selects = std::mem::take(&mut *self.0.selects.lock().unwrap_or_else(PoisonError::into_inner));
        selects.into_values().for_each(|select| select.abort());
    }
}

fn service_id(parts: &Parts) -> &str {
    parts.settings.get("ksql.service.id").map_or("default_", String::as_str)
}

fn log(notice: &Notice) {
    tracing::warn!("{notice}");
}

/// Cuts a request into statements.
fn complete(statements: &str) -> Result<Vec<&str>, ExecutionError> {
    let script = text::split(statements);
    if let Some(unfinished) = script.unfinished {
        // The parser knows best what is missing.
        let error = text::parse(unfinished).err();
        let error = error.unwrap_or_else(|| Error::new("a statement must end with a semicolon"));
        return Err(ExecutionError::rejected(unfinished, StatementError::Syntax(error)));
    }
    Ok(script.statements)
}

/// Parses one statement, with the values of the session's variables in it.
fn read(engine: &Engine, piece: &str, session: &Session) -> Result<ParsedStatement, ExecutionError> {
    let failed = |error: Error| ExecutionError::rejected(piece, StatementError::Syntax(error));
    let text = engine.substitute(piece, session).map_err(failed)?;
    let parsed = text::parse(&text).map_err(failed)?.pop();
    parsed.ok_or_else(|| failed(Error::new("there is no statement")))
}

#[cfg(test)]
mod tests;
