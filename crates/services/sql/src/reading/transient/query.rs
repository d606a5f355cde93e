//! Sets a push query or a pull query up: its topology, its state, and where its records come from.
use super::{SelectOptions, TransientQueries};
use crate::{
    catalogue::Format,
    cluster::{
        interface::{StartAt, explain},
        ordered::{self, Input, WatermarkGate},
    },
    engine::{
        Engine, KeyFilter, Refusal, Scope, Selection, Session, aggregate_options, find_setting,
        limit_of, row_of_no_input, starts_at_latest,
    },
    functions::Functions,
    plan::{Sorting, Step},
    reading::{
        inline::InlineQuery,
        results::{Results, Stop},
        run::{Produced, Records, Run, Steps},
        selects::MAX_BUFFERED_ROWS,
        watermarks::watermarks_for,
        workers::{self, TimeSlice},
    },
    request::{
        failure::{Failure, FailureKind},
        reply::{Item, PULL_QUERY, Rows},
    },
    rights::{access::Access, required, user_limits::Activity},
    runtime::{
        failure_policy::FailurePolicy,
        outage::RegistryWait,
        runner::{Inputs, Runner},
        watermarks::sorts_by_time,
    },
    tables::inference::{HOW_TO_SKIP, unknown_sources},
    text::{Error, Query, SourceKind},
    topology::{Host, Layout, Projection, START_TOPIC, SourceReader, keyed_transient},
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use streams::{ErrorPolicy, InputRecord, TaskOptions, TopicPartition};
use tokio::sync::mpsc;

/// How often a push query sends what its caches hold, unless `commit.interval.ms` is set.
const COMMIT_INTERVAL: Duration = Duration::from_millis(100);
/// How long a pull query waits for the schema registry.
const PULL_REGISTRY_TIMEOUT: Duration = Duration::from_secs(10);

type Settings = BTreeMap<String, String>;

impl TransientQueries {
    pub(super) async fn start_query(
        &self,
        access: &Access,
        piece: &str,
        query: &Query,
        session: &Session,
        options: &SelectOptions,
    ) -> Result<Rows, Failure> {
        let engine = self.engine.current();
        let mut inferred = None;
        if !unknown_sources(query, &engine).is_empty() {
            inferred = Box::pin(self.inference.with_topics(access, piece, query, session)).await?;
        }
        let (engine, session) = inferred
            .as_ref()
            .map_or((engine, session), |(engine, session)| {
                (Arc::clone(engine), session)
            });
        if !access.caller.is_unrestricted() {
            access
                .require(required::before_selecting(&engine, query))
                .await?;
        }
        let sorting = Sorting::of(query).map_err(|error| Failure::statement(piece, &error))?;
        let limit = limit_of(query).map_err(|error| Failure::statement(piece, &error))?;
        let query = sorting.as_ref().map_or(query, Sorting::query);
        let selection = engine
            .select(query, session)
            .map_err(|refusal| refused(piece, &refusal))?;
        access.require(required::of_selection(&selection)).await?;
        let is_push = selection.scope == Scope::Changes;
        let (kind, activity) = match (is_push, selection.is_shared) {
            (true, true) => ("SCALABLE_PUSH_QUERY", Activity::PushQuery),
            (true, false) => ("transient", Activity::PushQuery),
            (false, _) => (PULL_QUERY, Activity::PullQuery),
        };
        let permit = self.user_limits.admit(access, activity).await?;
        let timing = (!is_push).then(|| self.pull_metrics.time_pull_query());
        let id = self.selects.new_id(access, kind, &query.first_source());
        let (sender, items) = mpsc::channel(MAX_BUFFERED_ROWS);
        let mut schema = selection.schema.clone();
        schema.0.truncate(
            schema
                .0
                .len()
                .saturating_sub(sorting.as_ref().map_or(0, Sorting::hidden_columns)),
        );

        let observer = self.services.observer(
            &id,
            &self.environment.host,
            selection.plan.physical_plan.topics(),
        );
        let wait = self.registry_wait(&id, is_push, &sender);
        let host = observer.host(&wait);
        let settings = engine.settings_for(session).0;
        let errors = observer.policy(
            &wait,
            FailurePolicy::new(&settings, &selection.plan.physical_plan),
        );
        let if_empty = if is_push {
            None
        } else {
            row_of_no_input(
                query,
                &selection.schema,
                self.engine.current().functions(),
                self.environment.now(),
            )
            .transpose()
            .map_err(Failure::bad_request)?
        };
        let results = Results::new(
            sender.clone(),
            limit,
            sorting.clone(),
            if_empty,
            (Arc::clone(&self.services.row_memory), Arc::clone(&observer)),
        );
        let mut run = self
            .open_run(
                &engine,
                &selection,
                (&id, &host, errors),
                &settings,
                results,
            )
            .await?;
        // Opened before the response begins, so that the client misses nothing that is written from then on.
        let records = match engine
            .catalogue()
            .source(&query.from.name)
            .filter(|_| selection.scope == Scope::Latest)
        {
            Some(table) => {
                let keys = KeyFilter::new(query.filter.as_ref(), table);
                let read = self
                    .tables
                    .read_table(access, &engine, table, &keys, session, &options.credentials)
                    .await?;
                Records::Table(TopicPartition::new(table.topic.as_str(), 0), read)
            }
            None => {
                let watermarks = Box::pin(watermarks_for(
                    &self.environment,
                    &*self.queries,
                    &selection.plan.physical_plan,
                    &settings,
                ))
                .await;
                let gate =
                    watermarks.and_then(|watermarks| run.wait_for(watermarks, selection.scope));
                self.open_topics(&engine, &selection, &host, &settings, gate)
                    .await?
            }
        };
        let scope = selection.scope;
        let last = sender.clone();
        let is_inferred = inferred.is_some();
        let needs_final_item = options.needs_final_item;
        let inline = options
            .inline
            .as_ref()
            .map(|slot| (slot, Arc::clone(run.read_bytes.insert(Arc::default()))));
        let running = Box::pin(async move {
            let _permit = permit;
            let end = run.until_end(records, scope).await;
            if let Some(timing) = timing {
                timing.finish(!matches!(end, Err(Stop::BadRecord(_) | Stop::Failed(_))));
            }

            let item = match end {
                Err(Stop::BadRecord(reason)) if is_inferred => {
                    Item::Failed(format!("{reason}.\n{HOW_TO_SKIP}"))
                }
                Err(Stop::BadRecord(reason) | Stop::Failed(reason)) => Item::Failed(reason),
                // ksqlDB says nothing more when it has sent the rows of a table.
                _ if scope == Scope::Latest && !needs_final_item => return,
                Ok(()) => Item::Final("Query Completed"),
                Err(Stop::LimitReached) => Item::Final("Limit Reached"),
                Err(Stop::Disconnected) => return,
            };
            let _ = last.send(item).await;
        });
        if let Some((slot, read_bytes)) = inline {
            *slot.0.lock() = Some(InlineQuery {
                future: Some(running),
                read_bytes,
                observer,
            });
        } else if scope == Scope::Latest {
            // A lookup by key does not wait behind slow queries.
            let runtime = if selection.key.is_some() {
                tokio::runtime::Handle::current()
            } else {
                workers::runtime()
            };
            self.selects
                .finish_or_spawn(&runtime, id.clone(), &access.caller, sender, running);
        } else {
            self.selects.spawn(
                &workers::runtime(),
                id.clone(),
                &access.caller,
                sender,
                running,
            );
        }
        Ok(Rows {
            id,
            schema: Some(schema),
            items,
        })
    }

    /// A push query waits for the schema registry for as long as its client does.
    fn registry_wait(
        &self,
        id: &str,
        is_push: bool,
        sender: &mpsc::Sender<Item>,
    ) -> Arc<RegistryWait> {
        let sender = sender.downgrade();
        let selects = self.selects.clone();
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

    async fn open_run(
        &self,
        engine: &Engine,
        selection: &Selection,
        (id, host, errors): (&str, &Arc<Host>, ErrorPolicy),
        settings: &Settings,
        results: Results,
    ) -> Result<Run, Failure> {
        let plan = &selection.plan;
        let invalid = |error: Error| Failure::bad_request(error.message);
        let host = Arc::clone(host);
        let produced = Produced::default();
        if selection.scope == Scope::Latest
            && let Some(projection) =
                Projection::new(&plan.physical_plan, &host).map_err(invalid)?
        {
            let steps = Steps::Projection(Box::new(projection));
            return Ok(Run {
                steps,
                watermarks: None,
                host,
                produced,
                results,
                slice: TimeSlice::default(),
                read_bytes: None,
                commit_interval: None,
                state: None,
            });
        }

        let mut options = TaskOptions {
            errors,
            ..TaskOptions::new(id)
        };
        let has_state = plan.physical_plan.has_state();
        let keeps_latest = plan.is_table
            && match selection.scope {
                Scope::Changes => false,
                Scope::UntilEnd => true,
                Scope::Latest => has_state,
            };
        let take = {
            let produced = Arc::clone(&produced);
            let memory = Arc::clone(&results.memory);
            move |key: &dyn std::fmt::Debug, row| {
                let key = keeps_latest.then(|| format!("{key:?}"));
                produced.lock().push(key, row, &memory);
            }
        };

        let layout = Layout {
            is_pull_query: selection.scope != Scope::Changes,
            aggregate_options: aggregate_options(settings),
            ..Layout::transient()
        };
        let topology = keyed_transient(
            plan,
            Functions::built_in(),
            Arc::clone(&host),
            layout,
            Arc::new(take),
        )
        .map_err(invalid)?;

        let mut inputs = Inputs {
            partitions: 1,
            have_plain_keys: true,
        };
        let mut state = None;
        if has_state {
            let topics = self.environment.cluster.topics().await?;
            for source in plan
                .sources
                .iter()
                .filter_map(|name| engine.catalogue().source(name))
            {
                let partitions = topics
                    .get(&source.topic)
                    .and_then(|topic| usize::try_from(topic.partitions).ok());
                inputs.partitions = inputs.partitions.max(partitions.unwrap_or(1));
                inputs.have_plain_keys &=
                    source.formats.key_format.format == Format::Kafka && source.window.is_none();
            }

            let (namespace, guard) = self
                .services
                .storage
                .temporary()
                .map_err(Failure::internal)?;
            (options.state, state) = (namespace, Some(guard));

            // The rows of a shared reader have been through the caches of their persistent query.
            let is_off = find_setting(settings, "statestore.cache.max.bytes") == Some("0")
                || selection.is_shared;
            options.caches = plan.is_table && (keeps_latest || !is_off);
        }

        let interval = find_setting(settings, "commit.interval.ms").and_then(|it| it.parse().ok());
        let commit_interval = options
            .caches
            .then(|| interval.map_or(COMMIT_INTERVAL, Duration::from_millis));
        let mut runner = Runner::partitioned(&topology, &options, inputs)
            .map_err(|error| Failure::internal(explain(&error)))?;
        if selection.scope != Scope::Changes && sorts_by_time(&plan.physical_plan) {
            runner.wait_for_end();
        }

        let start = InputRecord {
            value: Some(bytes::Bytes::new()),
            ..InputRecord::default()
        };
        runner
            .process(START_TOPIC, start, self.environment.now())
            .map_err(|error| Failure::internal(explain(&error)))?;
        Ok(Run {
            steps: Steps::Topology(runner),
            watermarks: None,
            host,
            produced,
            results,
            slice: TimeSlice::default(),
            read_bytes: None,
            commit_interval,
            state,
        })
    }

    async fn open_topics(
        &self,
        engine: &Engine,
        selection: &Selection,
        host: &Host,
        settings: &Settings,
        gate: Option<WatermarkGate>,
    ) -> Result<Records, Failure> {
        let plan = &selection.plan;
        let topics = plan.physical_plan.topics();
        if let (true, [topic]) = (selection.is_shared, &topics[..]) {
            return Ok(Records::Shared(self.readers.follow(topic).await?));
        }

        // A join or an aggregate needs all rows of a table. `latest` can only hide them from a query that shows them.
        let hides_rows =
            starts_at_latest(settings) == Some(true) && only_shows_rows(&plan.physical_plan);
        let fails_on_gap = find_setting(settings, ordered::FAILS_ON_GAP)
            .is_some_and(|it| it.eq_ignore_ascii_case("true"));
        let mut inputs: Vec<Input> = Vec::new();

        for source in plan
            .sources
            .iter()
            .filter_map(|name| engine.catalogue().source(name))
        {
            let is_table = source.kind == SourceKind::Table;
            let from_beginning = selection.from_beginning || (is_table && !hides_rows);
            let times = source
                .timestamp
                .as_ref()
                .map(|_| SourceReader::new(source, host))
                .transpose();
            let times = times.map_err(|error| Failure::bad_request(error.message))?;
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

        let until_end = selection.scope != Scope::Changes;
        let buffer_bytes = if until_end {
            usize::MAX
        } else {
            engine.push_buffer_bytes()
        };
        Ok(Records::Own(
            ordered::read(
                &self.environment.cluster,
                inputs,
                until_end,
                buffer_bytes,
                gate,
            )
            .await?,
        ))
    }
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
