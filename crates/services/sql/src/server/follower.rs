//! Follows the command topic, and starts and stops the queries that its commands name.
use ksql::{
    persistent::applications::{self, Queries, QueryChange},
    rebuilds::Rebuilder,
    runtime::services::Services,
    state::{Action, KsqlEngine, new_engine},
    tables::cache::{self, Views},
};
use ksql_plan::catalogue::DeclaredTiming;
use sql_catalog::{engine::Engine, views::family::trunks_and_views};
use sql_relations::{
    relations::{copy_namespaces, sources::service::Sources, tables::journals::StoredTables},
    view_swaps,
    views::{self, run::service::MaterializedViews},
};
use sql_runtime::{
    cluster::interface::{ClusterError, Read, Reader, TopicRecord},
    commands::{log::CommandLog, reencryption::CommandSequence},
    context::shared_engine::SharedEngine,
    runtime::applications::ApplicationHost,
};
use std::sync::Arc;
use streams::InputRecord;
use tokio::task::{JoinError, JoinHandle};

/// Applies the commands of all servers to this one.
pub(crate) struct CommandFollower {
    pub engine: Arc<SharedEngine>,
    pub services: Arc<Services>,
    pub queries: Arc<dyn Queries>,
    pub views: Arc<Views>,
    pub materialized: Arc<MaterializedViews>,
    pub stored: Arc<StoredTables>,
    pub sources: Arc<Sources>,
    pub commands: Arc<CommandLog>,
}

impl CommandFollower {
    /// Follows the command topic, and makes the server unhealthy when that ends.
    pub(crate) async fn supervise_commands(self: Arc<Self>, reader: Reader) {
        let ended = self.spawn_reader(reader).await;
        self.report_end(ended);
    }

    pub(super) fn spawn_reader(
        self: &Arc<Self>,
        reader: Reader,
    ) -> JoinHandle<Result<(), ClusterError>> {
        let has_cluster = self.queries.applications().is_some();
        self.engine
            .change(|engine| engine.ksql_mut().can_rebuild = has_cluster);

        tokio::spawn(Arc::clone(self).follow_commands(reader))
    }

    /// Stops all views and queries without deleting anything, and leaves an empty catalog.
    pub(super) async fn forget_catalog(&self) {
        if let Some(applications) = self.queries.applications() {
            tokio::join!(applications.close(), self.materialized.close());
        }

        let before = self.engine.current();
        self.engine
            .change(|engine| *engine = engine.without_commands());
        self.views.remove_outdated(
            before.ksql().catalogue(),
            self.engine.current().ksql().catalogue(),
        );
    }

    pub(super) fn report_end(&self, ended: Result<Result<(), ClusterError>, JoinError>) {
        let reason = match ended {
            Ok(Ok(())) => return tracing::warn!("this service was terminated"),
            Ok(Err(error)) => error.0,
            Err(error) if error.is_cancelled() => return,
            Err(panic) => panic.to_string(),
        };
        let message = format!(
            "This server no longer reads its command topic, and must be restarted: {reason}"
        );
        tracing::error!("{message}");
        self.engine.change(|engine| engine.is_outdated = true);
        self.commands.mark_reader_failed(message);
    }

    /// Applies commands until the service is terminated, or the reader ends.
    async fn follow_commands(self: Arc<Self>, mut reader: Reader) -> Result<(), ClusterError> {
        let mut last_error = ClusterError("the reader has ended".to_owned());
        let mut sequence = CommandSequence::default();
        while let Some(read) = reader.recv().await {
            match read {
                Ok(Read::Record(TopicRecord { record, .. })) => {
                    // Skipping a command would give this server another catalog than the others.
                    let offset = record.offset;
                    let Some(record) = sequence.accept(&self.commands, record)? else {
                        self.pass_copy(offset);
                        continue;
                    };

                    let is_ready = self.commands.is_ready();
                    if is_ready {
                        self.apply_new(&record);
                    } else {
                        self.replay(&record);
                    }

                    if is_ready && self.engine.current().is_terminated() {
                        return Ok(());
                    }
                }
                Ok(Read::End) => {
                    let end = self.engine.current().next_offset();
                    if self.commands.has_started_over() {
                        self.materialized.reopen();
                    }
                    // Queries that old commands have ended never start.
                    self.start_all();
                    self.commands.mark_applied(end);
                }
                Err(problem) => {
                    tracing::error!("cannot read the command topic: {problem}");
                    last_error = problem;
                }
            }
        }
        Err(last_error)
    }

    /// Moves past the copy of a command that is applied already.
    fn pass_copy(&self, offset: i64) {
        self.engine.change(|engine| engine.pass(offset));
        if self.commands.is_ready() {
            self.commands.mark_applied(offset + 1);
        }
    }

    /// Applies a command from before the start. It starts no query, because a later command may end
    /// it.
    fn replay(&self, record: &InputRecord) {
        let actions = self.apply_to_engine(record);
        let Some(applications) = self.queries.applications() else {
            return;
        };

        for action in &actions {
            if let Action::Start(plan) = action {
                applications.note_writer(plan);
            }
        }
    }

    /// Applies a command that has just been written, with its effects on views and queries.
    fn apply_new(&self, record: &InputRecord) {
        let before = self.engine.current();
        let actions = self.apply_to_engine(record);

        self.views.remove_outdated(
            before.ksql().catalogue(),
            self.engine.current().ksql().catalogue(),
        );
        self.follow_changes(&before);
        for action in actions {
            self.act(action);
        }

        // Last, so that the request that waits for this command sees all its effects.
        self.commands
            .mark_applied(self.engine.current().next_offset());
    }

    fn apply_to_engine(&self, record: &InputRecord) -> Vec<Action> {
        let key = record.key.as_deref();
        let value = record.value.as_deref();
        self.engine
            .change(|engine| engine.apply_record(record.offset, key, value))
    }

    /// Starts the queries that the engine has, and discards the local state of all others.
    pub(crate) fn start_all(&self) {
        let engine = self.engine.current();
        let tables = engine
            .ksql()
            .catalogue()
            .sources()
            .map(|source| cache::namespace(source));
        let generations = trunks_and_views(&engine)
            .into_iter()
            .flat_map(|view| views::context::kept_namespaces(&view));
        self.services.storage.keep_only(
            engine
                .ksql()
                .plans()
                .map(|plan| applications::namespace(&plan.query_id))
                .chain(tables)
                .chain(copy_namespaces(engine.objects()))
                .chain([sql_relations::upkeep::erasure_report::NAMESPACE.to_owned()])
                .chain(generations),
        );

        self.follow_changes(&new_engine(Default::default()));
        for action in engine
            .ksql()
            .queries()
            .flat_map(|(id, _)| engine.ksql().restart(id))
        {
            self.act(action);
        }
        for rebuild in engine.ksql().rebuilds() {
            self.act(Action::Start(Arc::clone(&rebuild.new)));
        }
    }

    /// Starts and stops materialized views, hands on the declared timings, and attends to the
    /// rebuilds that an earlier engine lacks.
    fn follow_changes(&self, before: &Engine) {
        self.materialized.reconcile();
        self.stored.forget_dropped();
        let copies = copy_namespaces(self.engine.current().objects());
        self.sources.retain_copies(&copies);
        self.services.storage.retain_copies(copies);
        view_swaps::attend(before, &self.engine, &self.commands, &self.materialized);

        let Some(applications) = self.queries.applications() else {
            return;
        };
        let engine = self.engine.current();

        let mut timings = before.ksql().timings_by_topic();
        timings
            .values_mut()
            .for_each(|timing| *timing = DeclaredTiming::default());
        timings.extend(engine.ksql().timings_by_topic());
        for (topic, timing) in timings {
            applications.declare(&topic, timing);
        }

        for id in engine
            .ksql()
            .rebuilds()
            .map(|rebuild| &rebuild.new.query_id)
        {
            if before
                .ksql()
                .rebuilds()
                .all(|known| known.new.query_id != *id)
            {
                let rebuilder = Rebuilder {
                    id: id.clone(),
                    prefix: applications.prefix().to_owned(),
                    cluster: applications.cluster().clone(),
                    engine: Arc::clone(&self.engine),
                    commands: Arc::clone(&self.commands),
                    storage: Arc::clone(&self.services.storage),
                };
                tokio::spawn(rebuilder.run());
            }
        }
    }

    fn act(&self, action: Action) {
        let queries = &self.queries;
        match action {
            Action::Start(plan) => {
                let settings = self.engine.current().settings_of(&plan.query_id);
                queries.start(&plan, settings);
            }
            Action::Stop(id) => queries.stop(&id),
            Action::Pause(id) => queries.pause(&id),
            Action::Resume(id) => queries.resume(&id),
        }
    }

    /// Keeps the state of each query in the engine up to date, and logs new errors.
    pub(crate) async fn follow_queries(self: Arc<Self>) {
        loop {
            let QueryChange { id, error } = self.queries.changed().await;
            // A query that waits gives its reason again and again.
            let is_known = self
                .engine
                .current()
                .ksql()
                .queries()
                .any(|(known, query)| known == id && query.error == error);

            if let Some(error) = error.as_ref().filter(|_| !is_known) {
                let observer = self.queries.observer(&id);
                let error = observer.map_or(error.as_str(), |observer| observer.loggable(error));
                tracing::error!("query {id} does not run: {error}");
            }
            self.engine
                .change(|engine| engine.ksql_mut().query_changed(&id, error));
        }
    }
}
