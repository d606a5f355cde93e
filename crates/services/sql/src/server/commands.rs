//! Starts a server, follows the command topic, and starts and stops the queries that its commands name.
use super::{
    ClusterError, Failure, FailureKind, Parts, QueryChange, Read, Reader, Server, TopicRecord,
    applications,
    headless_windows::ignore_window_signs,
    kafka::await_brokers,
    log,
    read_only::check_writable,
    review_settings, service_id,
    statements::{complete, read},
    views,
};
use crate::{
    engine::{
        Action, NewTopic, Outcome, QueryState, Response, Session, find_setting, with_clause_notices,
    },
    text::{Error, Statement},
};
use base::CollectOrdered;
use config::policy::Notice;
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, timeout};

/// How long a request waits for its command to be applied.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a start waits for enough brokers. A cluster that starts at the same time answers before all of them have registered.
const BROKERS_TIMEOUT: Duration = Duration::from_secs(60);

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
            Err(refusals) => return Err(Failure::bad_request(refusals.to_string())),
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
        let min_isr = setting("ksql.internal.topic.min.insync.replicas")
            .map(|it| ("min.insync.replicas", it));
        let configs = configs.into_iter().chain(min_isr);
        let configs = configs
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect_map();
        let replicas =
            setting("ksql.internal.topic.replicas").and_then(|replicas| replicas.parse().ok());
        let new = NewTopic {
            name: topic.clone(),
            partitions: 1,
            replicas,
            configs,
        };
        await_brokers(&*parts.cluster, &new, Instant::now() + BROKERS_TIMEOUT).await;
        parts.cluster.create_topic(&new).await?;

        let server = Self::new(parts, Some(topic.clone())).await;
        let reader = server.0.parts.cluster.read_new_topic(topic);
        tokio::spawn(server.clone().supervise_commands(reader));
        tokio::spawn(server.clone().follow_queries());
        if server.0.services.log.is_created_at_start() {
            Box::pin(server.set_up_processing_log()).await;
        }
        Ok(server)
    }

    async fn start_headless(parts: Parts, statements: &str) -> Result<Self, Failure> {
        let server = Self::new(parts, None).await;
        server.change(|engine| engine.is_headless = true);
        let cluster = &*server.0.parts.cluster;
        let deadline = Instant::now() + BROKERS_TIMEOUT;
        Box::pin(server.set_up_processing_log()).await;

        let mut session = Session::default();
        for piece in complete(statements)? {
            let mut parsed = read(&server.engine(), piece, &session)?;
            ignore_window_signs(&mut parsed.statement);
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

            if !allowed
                && parsed.statement.as_function_text().is_none()
                && parsed.statement.as_view().is_none()
            {
                return Err(failed(&Error::new(
                    "A server with a file of statements runs only CREATE, INSERT INTO ... SELECT, SET, UNSET and DEFINE.",
                )));
            }

            let topics = cluster.topics().await?;
            let outcome = server
                .prepare(parsed.clone(), &mut session, topics.clone())
                .await?;
            match outcome.map_err(|error| failed(&error.into()))? {
                Outcome::Write(mut write) => {
                    check_writable(&Outcome::Write(write.clone()), &server.engine())
                        .map_err(|error| failed(&error))?;
                    with_clause_notices(&parsed.statement, &write)
                        .iter()
                        .for_each(log);

                    let marker = server
                        .keep_headless_windows(&mut write, parsed, &session, &topics)
                        .await?;
                    if let Some(topic) = &write.creates {
                        await_brokers(cluster, topic, deadline).await;
                        cluster.create_topic(topic).await?;
                    }

                    server
                        .choose_headless_guarantee(&mut write, &session, &topics, deadline)
                        .await?;
                    if let Some(marker) = &marker {
                        cluster.create_topic(marker).await?;
                    }
                    server.change(|engine| engine.apply_next(&write));
                }
                Outcome::Response(Response::Warning(warning)) => tracing::warn!("{warning}"),
                _ => {}
            }
        }

        server.start_all();
        server
            .0
            .applied_offset
            .send_replace(Some(server.engine().next_offset()));
        tokio::spawn(server.clone().follow_queries());
        Ok(server)
    }

    /// Follows the command topic, and makes the server unhealthy when that ends.
    pub(super) async fn supervise_commands(self, reader: Reader) {
        let reason = match tokio::spawn(self.clone().follow_commands(reader)).await {
            Ok(Ok(())) => return tracing::warn!("this service was terminated"),
            Ok(Err(error)) => error.0,
            Err(error) if error.is_cancelled() => return,
            Err(panic) => panic.to_string(),
        };
        let message = format!(
            "This server no longer reads its command topic, and must be restarted: {reason}"
        );
        tracing::error!("{message}");
        self.0.command_failure.get_or_init(|| message);
    }

    /// Fails if this server cannot learn of new commands.
    pub(crate) fn check_command_reader(&self) -> Result<(), Failure> {
        self.0
            .command_failure
            .get()
            .map_or(Ok(()), |message| Err(Failure::internal(message)))
    }

    /// Applies commands until the service is terminated, or the reader ends.
    async fn follow_commands(self, mut reader: Reader) -> Result<(), ClusterError> {
        let mut last_error = ClusterError("the reader has ended".to_owned());
        while let Some(read) = reader.recv().await {
            match read {
                Ok(Read::Record(TopicRecord { record, .. })) => {
                    let key = record.key.as_deref();
                    let value = record.value.as_deref();
                    let is_ready = self.is_ready();
                    let before = is_ready.then(|| self.engine().catalogue().clone());
                    let actions = self.change(|engine| engine.apply(record.offset, key, value));
                    if let Some(before) = before {
                        self.0
                            .views
                            .remove_outdated(&before, self.engine().catalogue());
                        actions.into_iter().for_each(|action| self.act(action));
                        self.0.applied_offset.send_replace(Some(record.offset + 1));
                    } else if let Some(applications) = self.0.parts.queries.applications() {
                        for action in &actions {
                            if let Action::Start(plan) = action {
                                applications.note_writer(plan);
                            }
                        }
                    }

                    if is_ready && self.engine().is_terminated() {
                        return Ok(());
                    }
                }
                Ok(Read::End) => {
                    let end = self.engine().next_offset();
                    // Queries that old commands have ended never start.
                    self.start_all();
                    self.0.applied_offset.send_replace(Some(end));
                }
                Err(problem) => {
                    tracing::error!("cannot read the command topic: {problem}");
                    last_error = problem;
                }
            }
        }
        Err(last_error)
    }

    fn start_all(&self) {
        let engine = self.engine();
        let tables = engine
            .catalogue()
            .sources()
            .map(|source| views::namespace(source));
        self.0.services.storage.keep_only(
            engine
                .queries()
                .map(|(id, _)| applications::namespace(id))
                .chain(tables),
        );

        for (id, query) in engine.queries() {
            self.act(Action::Start(Arc::clone(
                engine.replacement(id).unwrap_or(&query.plan),
            )));
            if query.state == QueryState::Paused {
                self.act(Action::Pause(id.to_owned()));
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
            // A query that waits gives its reason again and again.
            let is_known = self
                .engine()
                .queries()
                .any(|(known, query)| known == id && query.error == error);

            if let Some(error) = error.as_ref().filter(|_| !is_known) {
                let observer = self
                    .0
                    .parts
                    .queries
                    .applications()
                    .and_then(|all| all.observer(&id));
                let error = observer.map_or(error.as_str(), |observer| observer.loggable(error));
                tracing::error!("query {id} does not run: {error}");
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
            _ if self.0.applied_offset.borrow().is_none() => Err(Failure::new(
                FailureKind::NotReady,
                "The server has not read all commands yet.",
            )),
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
        if !self.is_ready() {
            self.check_command_reader()?;
            self.wait_for(0).await?;
        }
        if self.engine().is_terminated() {
            let message = "The cluster has been terminated. No new request will be accepted.";
            return Err(Failure::new(FailureKind::Terminated, message));
        }
        Ok(())
    }

    /// Stops the persistent queries of this server in good order, for its shutdown.
    pub async fn stop_queries(&self) {
        if let Some(applications) = self.0.parts.queries.applications() {
            applications.close().await;
        }
    }
}
