//! Sets a push query or a pull query up: its topology, its state, and where its records come from.
use super::{SelectOptions, TransientQueries};
use crate::{
    inference::unknown_sources,
    planner::{KsqlPlanner, limit_of, row_of_no_input},
    reading::{
        ordered::{self, Extent, Input, WatermarkGate},
        run::{Produced, Records, Run, Steps},
        watermarks::watermarks_for,
        workers,
    },
    request::reply::{Item, PULL_QUERY, Rows},
    rights::required,
    runner::{Inputs, Runner},
    runtime::{
        failure_policy::FailurePolicy,
        inline::InlineQuery,
        observer::Observer,
        omissions::{Omissions, warn_of_limits},
        results::{Results, Stop},
    },
    state::{KeyFilter, KsqlEngine, Refusal, Scope, Selection, aggregate_options},
    watermarks::sorts_by_time,
};
use ksql_plan::{
    catalogue::{Format, Schema, Source},
    functions::Functions,
    plan::{Sorting, Step},
    text::{Error, Query, SourceKind},
};
use ksql_topology::topology::{
    Host, Layout, Projection, ResultRow, START_TOPIC, SourceReader, keyed_transient,
};
use sql_catalog::{
    catalog::errors::explain,
    engine::{Engine, Session, find_setting, starts_at_latest},
};
use sql_runtime::{
    cluster::interface::{BoxFuture, StartAt},
    request::{
        failure::{Failure, FailureKind},
        reply::MAX_BUFFERED_ROWS,
    },
    rights::{access::Access, user_limits::Activity},
    runtime::{
        omissions::{HOW_TO_SKIP, Omission},
        outage::RegistryWait,
        row_memory::RowMemory,
    },
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use streams::{InputRecord, TaskOptions, TopicPartition, Topology};
use tokio::sync::mpsc;

/// How often a push query sends what its caches hold, unless `commit.interval.ms` is set.
const COMMIT_INTERVAL: Duration = Duration::from_millis(100);
/// How long a pull query waits for the schema registry.
const PULL_REGISTRY_TIMEOUT: Duration = Duration::from_secs(10);

type Settings = BTreeMap<String, String>;

/// A SELECT that is planned, and that its caller may run.
struct PlannedQuery<'a> {
    /// With the streams that were inferred for this query, if any.
    engine: &'a Engine,
    session: &'a Session,
    /// The settings of the server, with those of the session over them.
    settings: Settings,
    /// The query without its ORDER BY, which `sorting` applies.
    query: &'a Query,
    sorting: Option<&'a Sorting>,
    limit: Option<u64>,
    selection: Selection,
    has_inferred_columns: bool,
    /// The caller's share of the memory for rows.
    memory: Arc<RowMemory>,
}

impl PlannedQuery<'_> {
    fn is_push(&self) -> bool {
        self.selection.scope == Scope::Changes
    }

    fn steps(&self) -> &Step {
        &self.selection.plan.physical_plan
    }

    fn sources(&self) -> impl Iterator<Item = &Arc<Source>> {
        let names = self.selection.plan.sources.iter();
        names.filter_map(|name| self.engine.ksql().catalogue().source(name))
    }

    /// Returns the columns that the client gets. Those that only ORDER BY needs are left out.
    fn visible_schema(&self) -> Schema {
        let hidden = self.sorting.map_or(0, Sorting::hidden_columns);
        let mut schema = self.selection.schema.clone();
        schema.0.truncate(schema.0.len().saturating_sub(hidden));
        schema
    }

    /// Whether the client gets only the last row of each key, once the input has ended.
    fn keeps_latest_rows(&self) -> bool {
        let is_table = self.selection.plan.is_table;
        match self.selection.scope {
            Scope::Changes => false,
            Scope::UntilEnd => is_table,
            Scope::Latest => is_table && self.steps().has_state(),
        }
    }

    /// Whether updates of a key are merged in caches before they become rows.
    fn uses_caches(&self) -> bool {
        // The rows of a shared reader have been through the caches of their persistent query.
        let is_off = find_setting(&self.settings, "statestore.cache.max.bytes") == Some("0")
            || self.selection.is_shared;
        self.selection.plan.is_table && (self.keeps_latest_rows() || !is_off)
    }
}

/// Decides what a client is told at the end of its query.
struct Ending {
    has_inferred_columns: bool,
    reports_success: bool,
}

impl Ending {
    fn last_item(&self, end: Result<(), Stop>) -> Option<Item> {
        match end {
            Err(Stop::BadRecord(reason)) if self.has_inferred_columns => {
                Some(Item::Failed(format!("{reason}.\n{HOW_TO_SKIP}")))
            }
            Err(Stop::BadRecord(reason) | Stop::Failed(reason)) => Some(Item::Failed(reason)),
            Err(Stop::Disconnected) => None,
            _ if !self.reports_success => None,
            Ok(()) => Some(Item::Final("Query Completed")),
            Err(Stop::LimitReached) => Some(Item::Final("Limit Reached")),
        }
    }
}

impl TransientQueries {
    /// Plans a SELECT, checks the caller's rights, and starts it.
    pub(super) async fn start_query(
        &self,
        access: &Access,
        piece: &str,
        query: &Query,
        session: &Session,
        options: &SelectOptions,
    ) -> Result<Rows, Failure> {
        // A name that is no stream or table may be a topic.
        let current = self.engine.current();
        let mut inferred = None;
        if !unknown_sources(query, &current).is_empty() {
            inferred = self
                .inference
                .with_topics(access, piece, query, session, &options.warnings)
                .await?;
        }
        let (engine, session) = match &inferred {
            Some((engine, session)) => (engine, session),
            None => (&current, session),
        };

        // The planner's errors name columns, so rights are checked before it runs, too.
        if !access.caller.is_unrestricted() {
            access
                .require(required::before_selecting(engine, query))
                .await?;
        }

        let sorting = Sorting::of(query).map_err(|error| Failure::statement(piece, &error))?;
        let limit = limit_of(query).map_err(|error| Failure::statement(piece, &error))?;
        let query = sorting.as_ref().map_or(query, Sorting::query);
        let selection = KsqlPlanner::new(engine)
            .select(query, session)
            .map_err(|refusal| {
                // A column may be missing only because the sample lacks it.
                let mut failure = refused(piece, &refusal);
                failure
                    .message
                    .extend(options.warnings.pop().map(|it| format!("\nNote: {it}")));
                failure
            })?;
        access.require(required::of_selection(&selection)).await?;
        let memory = self.services.row_memory.of_caller(access).await?;

        let planned = PlannedQuery {
            engine,
            session,
            settings: engine.settings_for(session).0,
            query,
            sorting: sorting.as_ref(),
            limit,
            selection,
            has_inferred_columns: inferred.is_some(),
            memory,
        };
        warn_of_limits(
            piece,
            aggregate_options(&planned.settings),
            &options.warnings,
        );
        self.launch(access, &planned, options).await
    }

    /// Admits a query, opens its input, and lets it run.
    async fn launch(
        &self,
        access: &Access,
        planned: &PlannedQuery<'_>,
        options: &SelectOptions,
    ) -> Result<Rows, Failure> {
        let scope = planned.selection.scope;
        let (id_prefix, activity) = match scope {
            Scope::Changes if planned.selection.is_shared => {
                ("SCALABLE_PUSH_QUERY", Activity::PushQuery)
            }
            Scope::Changes => ("transient", Activity::PushQuery),
            Scope::Latest | Scope::UntilEnd => (PULL_QUERY, Activity::PullQuery),
        };
        let permit = self.user_limits.admit(access, activity).await?;
        let timing = (!planned.is_push()).then(|| self.pull_metrics.time_pull_query());
        for source in planned.sources() {
            access.caller.audit_read(&source.topic);
        }

        let id = self
            .selects
            .new_id(access, id_prefix, &planned.query.first_source());
        let (sender, items) = mpsc::channel(MAX_BUFFERED_ROWS);
        let omissions = Arc::<Omissions>::default();
        let observer = omissions.observe(&id, &self.services.host, |host| {
            self.services.observer(&id, host, planned.steps().topics())
        });
        let mut run = self.open_run(planned, &id, &observer, &sender).await?;

        // Opened before the response begins, so that the client misses nothing that is written from
        // then on.
        let records = self
            .open_records(access, planned, options, &mut run)
            .await?;

        // A caller that polls the query itself also limits its input.
        let read_bytes = options.inline.is_some().then(Arc::default);
        run.read_bytes.clone_from(&read_bytes);

        let ending = Ending {
            has_inferred_columns: planned.has_inferred_columns,
            // ksqlDB says nothing more when it has sent the rows of a table.
            reports_success: scope != Scope::Latest || options.needs_final_item,
        };
        let last_sender = sender.clone();
        let warnings = options.warnings.clone();
        let is_inline = options.inline.is_some();
        let running = Box::pin(async move {
            let _permit = permit;
            let end = tokio::select! {
                end = run.until_end(records, scope) => end,
                never = omissions.report_forever(&warnings), if scope == Scope::Changes => never,
            };
            if is_inline {
                omissions.forget_unreadable();
            }
            omissions.report(&warnings);

            if let Some(timing) = timing {
                timing.finish(!matches!(end, Err(Stop::BadRecord(_) | Stop::Failed(_))));
            }
            if let Some(item) = ending.last_item(end) {
                let _ = last_sender.send(item).await;
            }
        });

        match options.inline.as_ref().zip(read_bytes) {
            Some((slot, read_bytes)) => {
                *slot.0.lock() = Some(InlineQuery {
                    future: Some(running),
                    read_bytes,
                    observer,
                });
            }
            None => self.spawn(access, &planned.selection, id.clone(), sender, running),
        }

        Ok(Rows {
            id,
            schema: Some(planned.visible_schema()),
            items,
        })
    }

    fn spawn(
        &self,
        access: &Access,
        selection: &Selection,
        id: String,
        sender: mpsc::Sender<Item>,
        running: BoxFuture<'static, ()>,
    ) {
        let reads_table = selection.scope == Scope::Latest;

        // A lookup by key does not wait behind slow queries.
        let runtime = if reads_table && selection.key.is_some() {
            tokio::runtime::Handle::current()
        } else {
            workers::runtime()
        };

        if reads_table {
            self.selects
                .finish_or_spawn(&runtime, id, &access.caller, sender, running);
        } else {
            self.selects
                .spawn(&runtime, id, &access.caller, sender, running);
        }
    }

    /// A push query waits for the schema registry for as long as its client does.
    fn registry_wait(
        &self,
        id: &str,
        scope: Scope,
        sender: &mpsc::Sender<Item>,
    ) -> Arc<RegistryWait> {
        let is_push = scope == Scope::Changes;
        let sender = sender.downgrade();
        let selects = Arc::clone(&self.selects);
        let id = Arc::<str>::from(id);
        let query = Arc::clone(&id);
        let may_wait = move |waited: Duration| {
            let is_open = is_push && selects.is_running(&id);
            // The first records of a push query may be read a moment before it is registered.
            let limit = if is_push {
                Duration::from_secs(1)
            } else {
                PULL_REGISTRY_TIMEOUT
            };
            sender.upgrade().is_some_and(|sender| !sender.is_closed())
                && (is_open || waited < limit)
        };
        RegistryWait::new(may_wait, move |reason| match reason {
            Some(reason) => tracing::warn!("query {query} is {reason}"),
            None => tracing::info!("query {query} goes on"),
        })
    }

    /// Builds what turns records into rows: a projection if that is enough, and otherwise a
    /// topology.
    async fn open_run(
        &self,
        planned: &PlannedQuery<'_>,
        id: &str,
        observer: &Arc<Observer>,
        sender: &mpsc::Sender<Item>,
    ) -> Result<Run, Failure> {
        let scope = planned.selection.scope;
        let wait = self.registry_wait(id, scope, sender);
        let host = observer.host(&wait);
        let results = Results::new(
            sender.clone(),
            planned.limit,
            planned.sorting.cloned(),
            self.row_if_empty(planned)?,
            Arc::clone(&planned.memory),
            Arc::clone(observer),
        );

        if scope == Scope::Latest
            && let Some(projection) = Projection::new(planned.steps(), &host).map_err(invalid)?
        {
            let steps = Steps::Projection(Box::new(projection));
            return Ok(Run::new(steps, host, Produced::default(), results));
        }

        let mut policy = FailurePolicy::new(&planned.settings, planned.steps());
        policy.fails_on_panic = true;
        let options = TaskOptions {
            errors: observer.policy(&wait, policy),
            ..TaskOptions::new(id)
        };
        self.open_topology(planned, options, host, results).await
    }

    /// Returns the row that a pull query with aggregates has even without input, such as a count of
    /// 0.
    fn row_if_empty(&self, planned: &PlannedQuery<'_>) -> Result<Option<ResultRow>, Failure> {
        if planned.is_push() {
            return Ok(None);
        }

        let row = row_of_no_input(
            planned.query,
            &planned.selection.schema,
            self.engine.current().ksql().functions(),
            self.environment.now(),
        );
        row.transpose().map_err(Failure::bad_request)
    }

    async fn open_topology(
        &self,
        planned: &PlannedQuery<'_>,
        mut options: TaskOptions,
        host: Arc<Host>,
        results: Results,
    ) -> Result<Run, Failure> {
        let produced = Produced::default();
        let topology = build_topology(planned, &host, &produced, &results.memory)?;

        let mut inputs = Inputs {
            partitions: 1,
            have_plain_keys: true,
        };
        let mut state = None;
        if planned.steps().has_state() {
            let topics = self.environment.cluster.topics().await?;
            for source in planned.sources() {
                let partitions = topics
                    .get(&source.topic)
                    .and_then(|topic| usize::try_from(topic.partitions).ok());
                inputs.partitions = inputs.partitions.max(partitions.unwrap_or(1));
                inputs.have_plain_keys &=
                    source.formats.key_format.format == Format::Kafka && source.window.is_none();
            }

            let storage = &self.services.storage;
            let (namespace, guard) = storage.temporary().map_err(Failure::internal)?;
            options.state = namespace;
            options.caches = planned.uses_caches();
            state = Some(guard);
        }

        let failed = |error: streams::Error| Failure::internal(explain(&error));
        let mut runner = Runner::partitioned(&topology, &options, inputs).map_err(failed)?;
        if !planned.is_push() && sorts_by_time(planned.steps()) {
            runner.wait_for_end();
        } else if !planned.is_push() {
            // All input is there already, so none of it is late.
            runner.wait_for_watermarks();
        }

        let start = InputRecord {
            value: Some(bytes::Bytes::new()),
            ..InputRecord::default()
        };
        runner
            .process(START_TOPIC, start, self.environment.now())
            .map_err(failed)?;

        let commit_interval = find_setting(&planned.settings, "commit.interval.ms")
            .and_then(|ms| ms.parse().ok())
            .map_or(COMMIT_INTERVAL, Duration::from_millis);
        Ok(Run {
            commit_interval: options.caches.then_some(commit_interval),
            state,
            ..Run::new(Steps::Topology(runner), host, produced, results)
        })
    }

    /// Opens the input: the present rows of a table for a pull query on one, and otherwise topics.
    async fn open_records(
        &self,
        access: &Access,
        planned: &PlannedQuery<'_>,
        options: &SelectOptions,
        run: &mut Run,
    ) -> Result<Records, Failure> {
        let PlannedQuery {
            engine,
            session,
            query,
            ..
        } = *planned;
        let scope = planned.selection.scope;

        if scope == Scope::Latest
            && let Some(table) = engine.ksql().catalogue().source(&query.from.name)
        {
            let keys = KeyFilter::new(query.filter.as_ref(), table);
            let read = self
                .tables
                .read_table(access, engine, table, &keys, session, &options.credentials)
                .await?;
            if !keys.is_lookup()
                && let count @ 1.. = self.tables.views.unreadable_records(table)
            {
                options
                    .warnings
                    .push(Omission::Unreadable.warning(count, "see the processing log"));
            }
            if !keys.is_lookup()
                && let Some(warning) = self.tables.views.keyless_warning(table)
            {
                options.warnings.push(warning);
            }

            let partition = TopicPartition::new(table.topic.as_str(), 0);
            return Ok(Records::Table(partition, read));
        }

        let look_up = watermarks_for(
            &self.environment,
            &*self.queries,
            planned.steps(),
            &planned.settings,
        );
        let watermarks = Box::pin(look_up).await;
        let gate = watermarks.and_then(|watermarks| run.wait_for(watermarks, scope));
        self.open_topics(planned, &run.host, gate).await
    }

    async fn open_topics(
        &self,
        planned: &PlannedQuery<'_>,
        host: &Host,
        gate: Option<WatermarkGate>,
    ) -> Result<Records, Failure> {
        let selection = &planned.selection;
        let settings = &planned.settings;
        let plan = &selection.plan;
        let topics = plan.physical_plan.topics();
        if let (true, [topic]) = (selection.is_shared, &topics[..]) {
            return Ok(Records::Shared(self.readers.follow(topic).await?));
        }

        // A join or an aggregate needs all rows of a table. `latest` can only hide them from a
        // query that shows them.
        let hides_rows =
            starts_at_latest(settings) == Some(true) && only_shows_rows(&plan.physical_plan);
        let fails_on_gap = find_setting(settings, ordered::FAILS_ON_GAP)
            .is_some_and(|it| it.eq_ignore_ascii_case("true"));
        let mut inputs: Vec<Input> = Vec::new();

        for source in planned.sources() {
            let is_table = source.kind == SourceKind::Table;
            let from_beginning = selection.from_beginning || (is_table && !hides_rows);
            let times = source
                .timestamp
                .as_ref()
                .map(|_| SourceReader::new(source, host))
                .transpose();
            let times = times.map_err(invalid)?;
            let from = if from_beginning {
                StartAt::Beginning
            } else {
                StartAt::End
            };

            if inputs.iter().all(|input| input.topic != source.topic) {
                inputs.push(Input {
                    topic: source.topic.clone(),
                    from,
                    is_table,
                    times,
                    fails_on_gap,
                });
            }
        }

        let (extent, buffer_bytes) = if planned.is_push() {
            (
                Extent::Endless,
                KsqlPlanner::new(planned.engine).push_buffer_bytes(),
            )
        } else {
            (Extent::UntilEnd, usize::MAX)
        };
        let cluster = &self.environment.cluster;
        let reader = ordered::read(cluster, inputs, extent, buffer_bytes, gate).await?;
        Ok(Records::Own(reader))
    }
}

/// Builds a topology that leaves its rows in `produced`.
fn build_topology(
    planned: &PlannedQuery<'_>,
    host: &Arc<Host>,
    produced: &Produced,
    memory: &Arc<RowMemory>,
) -> Result<Topology, Failure> {
    let keeps_latest = planned.keeps_latest_rows();
    let produced = Arc::clone(produced);
    let memory = Arc::clone(memory);
    let take_row = move |key: &dyn std::fmt::Debug, row| {
        let key = keeps_latest.then(|| format!("{key:?}"));
        produced.lock().push(key, row, &memory);
    };

    let layout = Layout {
        is_pull_query: !planned.is_push(),
        aggregate_options: aggregate_options(&planned.settings),
        ..Layout::transient()
    };
    keyed_transient(
        &planned.selection.plan,
        Functions::built_in(),
        Arc::clone(host),
        layout,
        Arc::new(take_row),
    )
    .map_err(invalid)
}

fn invalid(error: Error) -> Failure {
    Failure::bad_request(error.message)
}

/// Whether a step only filters and projects the rows of its source.
fn only_shows_rows(step: &Step) -> bool {
    match step {
        Step::StreamSelect(it) | Step::TableSelect(it) => only_shows_rows(&it.source),
        Step::StreamFilter(it) | Step::TableFilter(it) => only_shows_rows(&it.source),
        Step::TableSource(_) | Step::TableSourceV1(_) => true,
        other => !other.has_state(),
    }
}

fn refused(piece: &str, refusal: &Refusal) -> Failure {
    let failure = Failure::statement(piece, &refusal.error);
    if refusal.names_statement {
        failure
    } else {
        Failure {
            kind: FailureKind::BadRequest,
            statement: None,
            ..failure
        }
    }
}
