//! Keeps one persistent query running. One that fails starts again after a backoff, which doubles
//! up to five minutes.
use super::{QueryChange, Settings, Shared, configured, namespace, rules, staging_topic};
use crate::{
    persistent::{
        growth::has_large_results,
        result_retention::{enforce_retention, retention_of},
        retention::WindowTopics,
        start_offsets,
        takeover::{Prepared, Takeover},
    },
    rights::required::of_running,
    runtime::{failure_policy::FailurePolicy, instance::Instance, observer::Observer},
    state::{
        aggregate_options,
        flows::sink_topic,
        rebuild::{REPLACED_QUERY, Role},
    },
    watermarks::{only_repartitions, retimes_results},
};
use client::Admin;
use ksql_plan::plan::QueryPlan;
use parking_lot::Mutex;
use sql_catalog::{
    catalog::errors::explain,
    engine::{
        AWAITS_ALL_SOURCES, KEEPS_HISTORIES, NewTopic, Ownership, WATERMARK_MODE, find_setting,
    },
};
use sql_runtime::{
    cluster::{
        interface::{Cluster as _, ClusterError},
        kafka::KafkaCluster,
        topic_settings::visible_settings,
    },
    rights::owner::OwnerRights,
    runtime::outage::RegistryWait,
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};
use streams::{Application, Handle, Status};
use tokio::{sync::watch, task::JoinHandle};

const FUTURE_LIMIT: &str = "mainstem.timestamp.after.max.ms";
const INITIAL_BACKOFF: Duration = Duration::from_secs(10);
const MAX_BACKOFF: Duration = Duration::from_secs(300);
/// After a query has got a repartition topic, it cannot run beside the servers that have not
/// noticed yet. For so long, a failure is put down to that.
const CHANGEOVER_TIME: Duration = Duration::from_secs(10);
const CHANGEOVER_BACKOFF: Duration = Duration::from_millis(500);

/// A query that a record has stopped will meet that record again. It keeps its error until it has
/// run for so long.
const RECOVERY_TIME: Duration = Duration::from_secs(5);

/// The state that a query should reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TargetState {
    Run,
    Pause,
    /// End, and leave nothing behind.
    Forget,
}

/// What a query does on this server.
#[derive(Clone, Debug)]
pub(crate) enum Phase {
    Starting,
    /// Its application runs, or is paused.
    Started(Arc<Instance>),
    /// It has failed, has ended, or was paused before it began.
    Down,
}

pub(super) struct RunningQuery {
    shared: Arc<Shared>,
    plan: Arc<QueryPlan>,
    settings: Settings,
    role: Role,
    pub observer: Arc<Observer>,
    rights: Arc<OwnerRights>,
    phase: Mutex<Phase>,
    /// Whether a record or the state has stopped the query, and it has not recovered since.
    has_failed: AtomicBool,
}

/// Lets the threads of an application wait for the schema registry until it is dropped.
struct MayWait(Arc<AtomicBool>);

impl Drop for MayWait {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Relaxed);
    }
}

/// Takes the application of a query away from pull queries when it is dropped, so that it ends.
struct Published<'a>(&'a RunningQuery);

impl Drop for Published<'_> {
    fn drop(&mut self) {
        self.0.set_phase(Phase::Down);
    }
}

impl RunningQuery {
    pub(super) fn new(
        shared: Arc<Shared>,
        mut plan: Arc<QueryPlan>,
        settings: Settings,
        observer: Arc<Observer>,
    ) -> Self {
        if settings.contains_key(KEEPS_HISTORIES) {
            let steps = plan.physical_plan.with_stored_groups();
            Arc::make_mut(&mut plan).physical_plan = steps;
        }

        let ownership = Ownership::of(&settings);
        let needed = of_running(&plan.physical_plan, &ownership);
        let owner = ownership.owner.map(str::to_owned);
        let queue = FailurePolicy::new(&settings, &plan.physical_plan).protected_queue();
        let rights =
            Arc::new(OwnerRights::new(shared.owners.clone(), owner, needed).with_queue(queue));
        Self {
            shared,
            plan,
            role: Role::of(&settings),
            settings,
            observer,
            rights,
            phase: Mutex::new(Phase::Starting),
            has_failed: false.into(),
        }
    }

    pub(super) fn phase(&self) -> Phase {
        self.phase.lock().clone()
    }

    fn set_phase(&self, phase: Phase) {
        *self.phase.lock() = phase;
    }

    /// Runs the query for as long as somebody wants it. `earlier` is the task of the query that it
    /// replaces, which must release the state first.
    pub(super) async fn keep_running(
        self: Arc<Self>,
        earlier: Option<JoinHandle<()>>,
        mut targets: watch::Receiver<TargetState>,
    ) {
        if let Some(earlier) = earlier {
            let _ = earlier.await;
        }
        let mut backoff = INITIAL_BACKOFF;
        let mut takeover = Takeover::default();
        let admin = Admin::new(&self.shared.cluster);
        // When the query last started again because its partitioning had changed.
        let mut changed = None;

        loop {
            let target = *targets.borrow_and_update();
            match target {
                TargetState::Forget if self.role.owns_sink() => {
                    return self.shared.forget(&self.plan.query_id).await;
                }
                TargetState::Forget => return self.shared.discard(&self.plan.query_id).await,
                // The sender is gone: the server stops, or another plan replaces this one.
                _ if targets.has_changed().is_err() => return,
                TargetState::Run if self.role.runs() => {}
                TargetState::Run | TargetState::Pause => {
                    self.set_phase(Phase::Down);
                    let _ = targets.changed().await;
                    continue;
                }
            }

            let allowed = tokio::select! {
                biased;
                _ = targets.changed() => continue,
                allowed = self.rights.check_start() => allowed,
            };
            if let Err(error) = allowed {
                self.observer.note_owner_refusal(&error);
                self.set_phase(Phase::Down);
                self.shared.report(&self.plan.query_id, Some(error));
                let _ = tokio::time::timeout(web::Owners::INTERVAL, targets.changed()).await;
                continue;
            }

            let started = Instant::now();
            let outcome = Box::pin(self.run(&admin, &mut targets, &mut takeover)).await;
            let is_wanted =
                targets.has_changed().is_ok() && *targets.borrow() != TargetState::Forget;
            if is_wanted && takeover.wants_restart(&admin).await {
                self.set_phase(Phase::Starting);
                changed = Some(Instant::now());
                continue;
            }

            let Err(error) = outcome else { continue };
            let logged = self.observer.loggable(&error);
            if is_wanted && changed.is_some_and(|changed| changed.elapsed() < CHANGEOVER_TIME) {
                tracing::info!("query {} starts again: {logged}", self.plan.query_id);
                tokio::time::sleep(CHANGEOVER_BACKOFF).await;
                continue;
            }

            if targets.has_changed().is_err() {
                tracing::warn!("query {} has not ended well: {logged}", self.plan.query_id);
                continue;
            }

            self.observer.report_failure(&error);
            self.shared.report(&self.plan.query_id, Some(error));
            if started.elapsed() > MAX_BACKOFF {
                // It ran well for a while, so this is another failure than the last one.
                backoff = INITIAL_BACKOFF;
            }

            tokio::select! {
                () = tokio::time::sleep(backoff) => backoff = (backoff * 2).min(MAX_BACKOFF),
                _ = targets.changed() => {}
            }
        }
    }

    /// Runs the application until it fails, loses a right, needs a repartition topic, or is to end.
    /// While it is paused, it serves pull queries.
    async fn run(
        &self,
        admin: &Admin,
        targets: &mut watch::Receiver<TargetState>,
        takeover: &mut Takeover,
    ) -> Result<(), String> {
        self.set_phase(Phase::Starting);
        let _published = Published(self);
        let may_wait = MayWait(Arc::new(true.into()));
        let wait = {
            let may_wait = Arc::clone(&may_wait.0);
            let shared = Arc::clone(&self.shared);
            let id = self.plan.query_id.clone();
            let targets = targets.clone();
            let is_wanted = move |_| {
                may_wait.load(Ordering::Relaxed)
                    && targets.has_changed().is_ok()
                    && *targets.borrow() != TargetState::Forget
            };
            RegistryWait::new(is_wanted, move |reason| shared.report(&id, reason))
        };

        let (application, instance) = self.start(&wait, takeover).await?;
        if !self.has_failed.load(Ordering::Relaxed) {
            self.shared.report(&self.plan.query_id, None);
        }

        let handle = instance.handle.clone();
        self.set_phase(Phase::Started(Arc::new(instance)));
        let end = async {
            while targets.changed().await.is_ok() {
                match *targets.borrow() {
                    TargetState::Run => handle.resume(),
                    TargetState::Pause => handle.pause(),
                    TargetState::Forget => break,
                }
            }
        };

        let end = async {
            tokio::select! {
                () = end => {}
                () = self.report_recovery(&handle) => {}
                () = self.rights.until_lost() => {}
                () = Box::pin(self.keep_house()) => {}
                () = takeover.until_outdated(admin) => {}
            }
        };

        let outcome = application.run_until(end).await;
        let has_failed = matches!(
            outcome,
            Err(streams::Error::Record { .. } | streams::Error::State(_))
        );
        self.has_failed.fetch_or(has_failed, Ordering::Relaxed);
        outcome.map_err(|error| explain(&error))
    }

    /// Takes the error of the last attempt back once the tasks have run for a while. It never
    /// returns.
    async fn report_recovery(&self, handle: &Handle) {
        let mut since = Instant::now();
        while self.has_failed.load(Ordering::Relaxed) {
            tokio::time::sleep(RECOVERY_TIME / 20).await;
            if handle.status() != Status::Running {
                since = Instant::now();
            } else if since.elapsed() >= RECOVERY_TIME {
                self.has_failed.store(false, Ordering::Relaxed);
                self.shared.report(&self.plan.query_id, None);
            }
        }
        std::future::pending::<()>().await;
    }

    /// Deletes what a rebuild has left, and then old results. It never returns.
    async fn keep_house(&self) {
        /// By then, the replaced query has usually ended and cleaned up by itself.
        const CLEANUP_DELAY: Duration = Duration::from_secs(5);

        let shared = &self.shared;
        if let Some(replaced) = self.settings.get(REPLACED_QUERY) {
            tokio::time::sleep(CLEANUP_DELAY).await;
            shared.clean_up_rebuild(&self.plan.query_id, replaced).await;
        }
        if let Some(retention) = retention_of(&shared.prefix, &self.plan, &self.settings)
            && self.role.owns_sink()
        {
            enforce_retention(&retention, &shared.cluster, &self.rights, &shared.host).await;
        }
        std::future::pending::<()>().await;
    }

    /// The topic has the partitions of the sink, so that each row is compared within its partition.
    async fn create_staging_topic(&self, name: &str) -> Result<(), ClusterError> {
        let cluster = KafkaCluster::new(self.shared.cluster.clone());
        let sink = sink_topic(&self.plan.physical_plan).unwrap_or_default();
        let missing = || ClusterError(format!("the topic `{sink}` does not exist"));
        let like = cluster.topics().await?.remove(sink).ok_or_else(missing)?;

        // A row that the sink would refuse must fail now, and not during the swap.
        let limits = [
            "max.message.bytes",
            "message.timestamp.type",
            "message.timestamp.before.max.ms",
            "message.timestamp.after.max.ms",
        ];
        let mut configs = visible_settings(&self.shared.cluster, sink).await?;
        configs.retain(|name, _| limits.contains(&name.as_str()));
        configs.insert("cleanup.policy".to_owned(), "compact".to_owned());

        let topic = NewTopic {
            name: name.to_owned(),
            partitions: like.partitions,
            replicas: like.replicas.try_into().ok(),
            configs,
        };
        cluster.create_topic(&topic).await
    }

    async fn create_dead_letter_topic(&self, name: &str) -> Result<(), ClusterError> {
        let cluster = KafkaCluster::new(self.shared.cluster.clone());
        if cluster.topics().await?.contains_key(name) {
            return Ok(());
        }

        if Ownership::of(&self.settings).dead_letter_topic.is_some() {
            self.rights
                .check_again(&[web::Operation::Create.on_topic(name)])
                .await
                .map_err(ClusterError)?;
        }

        let replicas = find_setting(&self.settings, "ksql.internal.topic.replicas")
            .and_then(|it| it.parse().ok());

        // A dead letter keeps its timestamp, which may be years old or in the future.
        let configs = [(
            "message.timestamp.type".to_owned(),
            "LogAppendTime".to_owned(),
        )]
        .into();
        cluster
            .create_topic(&NewTopic {
                name: name.to_owned(),
                partitions: 1,
                replicas,
                configs,
            })
            .await
    }

    async fn start(
        &self,
        wait: &Arc<RegistryWait>,
        takeover: &mut Takeover,
    ) -> Result<(Application, Instance), String> {
        let shared = &self.shared;
        let plan = &self.plan.physical_plan;
        let query_id = self.plan.query_id.clone();
        let admin = Admin::new(&shared.cluster);
        let id = format!("{}{query_id}", shared.prefix);
        let staging = staging_topic(&shared.prefix, &query_id);
        if self.role == Role::Staging {
            Box::pin(self.create_staging_topic(&staging))
                .await
                .map_err(|error| error.0)?;
        }

        let row_rules = rules::row_rules(&self.settings, &self.role, staging);
        let prepared = takeover
            .prepare(
                &admin,
                &self.plan,
                &id,
                &self.observer.host(wait),
                &self.observer.rows,
                (aggregate_options(&self.settings), row_rules),
            )
            .await;
        let Prepared {
            topology,
            table,
            application_id,
            is_rebuilt,
            mut notices,
        } = prepared.map_err(|error| error.0)?;
        let mut windows =
            WindowTopics::new(plan, &topology, &application_id, Arc::clone(&self.rights));
        notices.extend(Box::pin(windows.prepare(&admin, Ownership::of(&self.settings).sink)).await);
        for notice in &notices {
            tracing::warn!("query {query_id}: {notice}");
        }
        if self.role.owns_sink() {
            shared.windows().insert(query_id.clone(), windows);
        }
        shared.writers.add(&application_id, &topology);
        if is_rebuilt {
            shared.writers.remove(&id);
        }

        let config = self.streams_config(&application_id, wait).await?;
        let mut settings = self.streams_settings(config)?;

        // New state needs all records. Otherwise only tables are read from their beginning.
        let complete_topics = if is_rebuilt {
            plan.topics()
        } else {
            plan.table_topics()
        };
        for topic in complete_topics {
            settings.read_from_start(topic);
        }
        if !is_rebuilt {
            start_offsets::apply(&self.settings, &mut settings);
        }
        if table.is_some() {
            settings.follow_state_at_start();
        }
        let application = Application::start_with(&topology, settings)
            .await
            .map_err(|error| explain(&error))?;
        let handle = application.handle();
        let parts = topology.subtopologies(&application_id);
        Ok((
            application,
            Instance {
                query_id,
                application_id,
                handle,
                parts,
                table: table.map(Arc::new),
                notices,
            },
        ))
    }

    /// Returns where the application keeps its state and what it does with bad records. Creates its
    /// dead letter queue.
    async fn streams_config(
        &self,
        application_id: &str,
        wait: &Arc<RegistryWait>,
    ) -> Result<streams::Config, String> {
        let shared = &self.shared;
        let plan = &self.plan.physical_plan;
        let config = streams::Config::new(application_id, shared.cluster.config().clone());
        let mut config = config.map_err(|error| error.to_string())?;
        let mut rules = FailurePolicy::new(&self.settings, plan);
        if matches!(self.role, Role::Following(..)) {
            // The old query has dealt with these records.
            rules.dead_letter_topic = None;
        }
        if let Some(topic) = &rules.dead_letter_topic {
            self.create_dead_letter_topic(topic)
                .await
                .map_err(|error| {
                    format!("the dead letter queue `{topic}` cannot be created: {error}")
                })?;
        }
        let has_dead_letters = rules.dead_letter_topic.is_some();
        config.errors = self.observer.policy(wait, rules);
        if has_dead_letters && self.settings.contains_key(KEEPS_HISTORIES) {
            config.errors = config.errors.with_source_records();
        }
        if let Some(services) = shared.services.get() {
            config.host.clone_from(&services.address);
            if plan.has_state() {
                config.state = services
                    .storage
                    .namespace(&namespace(&self.plan.query_id))?;
            }
        }
        Ok(config)
    }

    /// Applies the query's settings, and tells Streams what the plan means for the order and size
    /// of results.
    fn streams_settings(&self, config: streams::Config) -> Result<streams::Settings, String> {
        let shared = &self.shared;
        let plan = &self.plan.physical_plan;
        let mut settings = configured(config, &self.settings)?;

        settings.wait_for_writers(&shared.writers);
        rules::order_inputs(&self.settings, &self.role, plan, &mut settings);
        if only_repartitions(plan) {
            settings.order_results();
        }
        if has_large_results(plan) {
            settings.expect_large_results();
        }
        if retimes_results(plan) {
            settings.results_have_own_timestamps();
        }
        let mode = if self.settings.contains_key(AWAITS_ALL_SOURCES) {
            "always"
        } else {
            "auto"
        };
        let is_written = |topic: &str| shared.writers.has_written(topic);
        let follows = rules::follows_sources(&self.settings, plan, &is_written).to_string();
        for (name, default) in [
            (FUTURE_LIMIT, "topics"),
            (WATERMARK_MODE, mode),
            (rules::FOLLOW_SOURCES, &follows),
        ] {
            if find_setting(&self.settings, name).is_none() {
                settings
                    .apply([(name, default)])
                    .map_err(|refusals| refusals.to_string())?;
            }
        }
        settings.share_threads(&shared.pool().map_err(|error| explain(&error))?);
        Ok(settings)
    }
}

impl Shared {
    fn report(&self, id: &str, error: Option<String>) {
        let _ = self.changed.send(QueryChange {
            id: id.to_owned(),
            error,
        });
    }
}
