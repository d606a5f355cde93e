//! Runs persistent queries on a cluster: each is one application of Streams.
//!
//! All servers of a service start the same queries under the same names, so they divide the
//! partitions of each among them. When one dies, the others take over. What a query has read and
//! counted is in the cluster, and outlives every server.
//!
//! Each has a namespace in the server's state, from which it goes on after a restart.
mod cleanup;
mod interface;
mod rules;
mod running;

pub use interface::{Queries, QueryChange};
pub(crate) use running::Phase;

use super::retention::{self, WindowTopics};
use crate::{
    runtime::{instance::Instance, observer::Observer, services::Services},
    state::{flows::sink_topic, rebuild::Role},
};
use client::Admin;
use futures_util::FutureExt as _;
use ksql_plan::{catalogue::DeclaredTiming, plan::QueryPlan};
use ksql_topology::topology::Host;
use parking_lot::{Mutex, MutexGuard};
use running::{RunningQuery, TargetState};
use sql_catalog::engine::{KEEPS_HISTORIES, is_exactly_once, streams_settings};
use sql_runtime::{
    cluster::interface::BoxFuture,
    context::blocking::blocking,
    runtime::applications::{ApplicationHost, DEFAULT_SESSION_TIMEOUT, QueryApplication},
    subjects::delete_subjects,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};
use streams::{Handle, SourceTiming, ThreadPool, Writers};
use tokio::{
    sync::{Mutex as AsyncMutex, mpsc, watch},
    task::JoinHandle,
    time::timeout,
};

/// How long a server waits for queries that stop. Their commits have a shorter limit of their own.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(10);
/// How often results are committed, unless a setting says otherwise. People wait for them at a
/// prompt.
const DEFAULT_COMMIT_INTERVAL: Duration = Duration::from_secs(2);

type Settings = BTreeMap<String, String>;

/// Runs each persistent query as a Streams application.
pub struct Applications {
    shared: Arc<Shared>,
    running: Mutex<BTreeMap<String, Entry>>,
    changes: AsyncMutex<mpsc::UnboundedReceiver<QueryChange>>,
    /// The applications of the materialized views that run on the same threads, by their ids.
    views: Mutex<BTreeMap<String, Handle>>,
}

struct Entry {
    query: Arc<RunningQuery>,
    /// `None` once the query is stopped. It ends when this is dropped.
    target: Option<watch::Sender<TargetState>>,
    task: JoinHandle<()>,
}

struct Shared {
    cluster: client::Cluster,
    owners: web::Owners,
    /// Begins the names of all applications.
    prefix: String,
    host: Arc<Host>,
    /// Without a server, state is in memory, and there is no processing log.
    services: OnceLock<Arc<Services>>,
    changed: mpsc::UnboundedSender<QueryChange>,
    /// The threads of all queries. They start with the first one.
    pool: Mutex<Option<ThreadPool>>,
    /// The ids of the queries that have not been terminated.
    query_ids: Mutex<BTreeSet<String>>,
    /// The topics with windows of each query.
    windows: Mutex<BTreeMap<String, WindowTopics>>,
    /// Which query writes which topic, so that watermarks pass from one to the next.
    writers: Writers,
}

impl fmt::Debug for Applications {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Applications")
            .field("prefix", &self.shared.prefix)
            .finish_non_exhaustive()
    }
}

impl Applications {
    /// Runs queries for the service with this id (`ksql.service.id`). Must be called on a runtime
    /// of tokio.
    pub fn new(cluster: client::Cluster, service: &str, host: Arc<Host>) -> Self {
        let (changed, changes) = mpsc::unbounded_channel();
        let prefix = prefix(service);
        let client::Config {
            bootstrap,
            tls,
            sasl,
            ..
        } = cluster.config().clone();
        let shared = Arc::new(Shared {
            owners: web::Owners::new(bootstrap, tls, sasl),
            cluster,
            prefix,
            host,
            services: OnceLock::new(),
            changed,
            pool: Mutex::default(),
            query_ids: Mutex::default(),
            windows: Mutex::default(),
            writers: Writers::default(),
        });
        tokio::spawn(remove_old_windows(Arc::downgrade(&shared)));
        Self {
            shared,
            running: Mutex::default(),
            changes: AsyncMutex::new(changes),
            views: Mutex::default(),
        }
    }

    /// Gives the queries what they share with the rest of their server.
    pub fn attach(&self, services: &Arc<Services>) {
        self.shared.services.get_or_init(|| Arc::clone(services));
    }

    /// What a query does at present, if it has been started.
    pub(crate) fn phase(&self, id: &str) -> Option<Phase> {
        self.running().get(id).map(|entry| entry.query.phase())
    }

    pub fn observer(&self, id: &str) -> Option<Arc<Observer>> {
        self.running()
            .get(id)
            .map(|entry| Arc::clone(&entry.query.observer))
    }

    /// Notes a query of the command topic. Its results stay out of order when it has ended.
    pub fn note_writer(&self, plan: &QueryPlan) {
        if let Some(topic) = sink_topic(&plan.physical_plan) {
            self.shared.writers.add_written_topic(topic);
        }
    }

    /// Tells all windows what a source has declared about its topic.
    pub fn declare(&self, topic: &str, timing: DeclaredTiming) {
        let timing = SourceTiming::new(timing.lateness, timing.idle_timeout);
        self.shared.writers.declare(topic, timing);
    }

    /// The applications that run.
    pub(crate) fn instances(&self) -> Vec<Arc<Instance>> {
        let instance = |entry: &Entry| {
            if let Phase::Started(it) = entry.query.phase() {
                Some(it)
            } else {
                None
            }
        };
        self.running().values().filter_map(instance).collect()
    }

    /// Lets all queries commit and leave their groups, so that other servers take over at once.
    /// Their state stays.
    pub async fn close(&self) {
        let tasks: Vec<_> = std::mem::take(&mut *self.running())
            .into_values()
            .map(|entry| entry.task)
            .collect();
        let _ = timeout(STOP_TIMEOUT, futures_util::future::join_all(tasks)).await;
    }

    fn has_stopping_query(&self) -> bool {
        self.running()
            .values()
            .any(|entry| entry.target.is_none() && !entry.task.is_finished())
    }

    fn running(&self) -> MutexGuard<'_, BTreeMap<String, Entry>> {
        self.running.lock()
    }

    fn set_target(&self, id: &str, state: TargetState) {
        if let Some(target) = self
            .running()
            .get(id)
            .and_then(|entry| entry.target.as_ref())
        {
            target.send_replace(state);
        }
    }
}

impl ApplicationHost for Applications {
    fn cluster(&self) -> &client::Cluster {
        &self.shared.cluster
    }

    fn prefix(&self) -> &str {
        &self.shared.prefix
    }

    fn owners(&self) -> &web::Owners {
        &self.shared.owners
    }

    fn pool(&self) -> Result<ThreadPool, streams::Error> {
        self.shared.pool()
    }

    fn has_written(&self, topic: &str) -> bool {
        self.shared.writers.has_written(topic)
    }

    fn transient_settings(&self, settings: &Settings) -> Option<streams::Settings> {
        let config =
            streams::Config::new("transient", self.shared.cluster.config().clone()).ok()?;
        let mut settings = settings.clone();
        settings.insert(KEEPS_HISTORIES.to_owned(), "true".to_owned());
        let mut configured =
            configured(config.clone(), &settings).unwrap_or_else(|_| config.into());
        configured.wait_for_writers(&self.shared.writers);
        Some(configured)
    }

    fn views(&self) -> &Mutex<BTreeMap<String, Handle>> {
        &self.views
    }

    fn query_application(&self, query_id: &str) -> Option<QueryApplication> {
        let Phase::Started(instance) = self.phase(query_id)? else {
            return None;
        };

        let sources = instance
            .parts
            .iter()
            .flat_map(|part| &part.repartition_sources);
        Some(QueryApplication {
            id: instance.application_id.clone(),
            repartition_topics: sources.map(|it| it.topic.to_string()).collect(),
        })
    }

    fn wait_for_stopped_queries(&self) -> BoxFuture<'_, ()> {
        let ended = async {
            while self.has_stopping_query() {
                tokio::time::sleep(STOP_CHECK_INTERVAL).await;
            }
        };
        Box::pin(timeout(STOP_TIMEOUT, ended).map(drop))
    }
}

impl Queries for Applications {
    fn applications(&self) -> Option<&Applications> {
        Some(self)
    }

    fn start(&self, plan: &Arc<QueryPlan>, settings: Settings) {
        let (target, targets) = watch::channel(TargetState::Run);
        let shared = Arc::clone(&self.shared);
        let mut running = self.running();
        running.retain(|_, entry| entry.target.is_some() || !entry.task.is_finished());
        shared.query_ids.lock().insert(plan.query_id.clone());

        // After ALTER QUERY, the engine shows the earlier error until this run reports.
        let owner_refusal = running
            .get(&plan.query_id)
            .and_then(|entry| entry.query.observer.owner_refusal());

        // An earlier query with this id ends first. Its state stays for this one, unless it was
        // stopped.
        let earlier = running.remove(&plan.query_id).map(|entry| entry.task);
        if let Some(topic) = sink_topic(&plan.physical_plan)
            && Role::of(&settings).owns_sink()
        {
            shared
                .writers
                .announce(&format!("{}{}", shared.prefix, plan.query_id), topic);
        }

        let observer = match shared.services.get() {
            Some(services) => {
                services.observer(&plan.query_id, &shared.host, plan.physical_plan.topics())
            }
            None => Observer::new(&plan.query_id, &shared.host),
        };
        if let Some(error) = owner_refusal {
            observer.note_owner_refusal(&error);
        }

        let query = Arc::new(RunningQuery::new(
            shared,
            Arc::clone(plan),
            settings,
            observer,
        ));
        let task = tokio::spawn(Arc::clone(&query).keep_running(earlier, targets));
        running.insert(
            plan.query_id.clone(),
            Entry {
                query,
                target: Some(target),
                task,
            },
        );
    }

    fn stop(&self, id: &str) {
        self.shared.query_ids.lock().remove(id);
        self.set_target(id, TargetState::Forget);
        if let Some(entry) = self.running().get_mut(id) {
            entry.target = None;
        }
    }

    fn pause(&self, id: &str) {
        self.set_target(id, TargetState::Pause);
    }

    fn resume(&self, id: &str) {
        self.set_target(id, TargetState::Run);
    }

    fn changed(&self) -> BoxFuture<'_, QueryChange> {
        Box::pin(async {
            let change = self.changes.lock().await.recv().await;
            change.expect("the sender is in the same struct")
        })
    }
}

async fn remove_old_windows(shared: Weak<Shared>) {
    loop {
        tokio::time::sleep(retention::CHECK_INTERVAL).await;
        let Some(shared) = shared.upgrade() else {
            return;
        };

        let queries: Vec<_> = shared
            .windows()
            .values()
            .filter(|it| !it.topics.is_empty())
            .cloned()
            .collect();
        if queries.is_empty() {
            continue;
        }
        if let Err(error) = retention::remove_closed(&Admin::new(&shared.cluster), queries).await {
            tracing::info!("old windows were not removed: {error}");
        }
    }
}

impl Shared {
    fn windows(&self) -> MutexGuard<'_, BTreeMap<String, WindowTopics>> {
        self.windows.lock()
    }

    fn pool(&self) -> Result<ThreadPool, streams::Error> {
        let mut pool = self.pool.lock();
        let found = pool.clone().map_or_else(ThreadPool::new, Ok)?;
        Ok(pool.insert(found).clone())
    }

    /// Deletes the topics and the state of a query that nobody wants any more.
    async fn forget(&self, id: &str) {
        self.writers.remove(&format!("{}{id}", self.prefix));
        if let Some(windows) = self.windows().remove(id) {
            self.writers.remove(&windows.application_id);
        }
        if let Some(services) = self.services.get() {
            services.storage.remove(&namespace(id));
        }

        let admin = Admin::new(&self.cluster);
        if !cleanup::keeps_groups_of(id) {
            self.delete_groups(id);
        }
        let topics = match admin.list_topics().await {
            Ok(topics) => topics,
            Err(error) => {
                return tracing::warn!("the topics of query {id} are still there: {error}");
            }
        };
        let others = self.query_ids.lock().clone();
        let is_own = |name: &str| {
            name.strip_prefix(&self.prefix)
                .is_some_and(|name| belongs_to(name, id, &others))
        };

        for topic in topics.iter().filter(|topic| is_own(&topic.name)) {
            // Another server may have been faster.
            if let Err(error) = admin.delete_topic(&topic.name).await {
                tracing::info!("topic {} was not deleted: {error}", topic.name);
            }
            if let Some(registry) = &self.host.registry
                && let Err(error) = blocking(|| delete_subjects(&topic.name, &**registry))
            {
                tracing::info!("{error}");
            }
        }
    }
}

/// Whether an internal topic, without the prefix of its service, is that of a query.
/// `A-B-changelog` may be that of `A-B`.
pub(crate) fn belongs_to(topic: &str, id: &str, others: &BTreeSet<String>) -> bool {
    let begins_with = |id: &str| {
        topic
            .strip_prefix(id)
            .is_some_and(|rest| rest.starts_with('-'))
    };
    begins_with(id)
        && !others
            .iter()
            .any(|other| other.len() > id.len() && begins_with(other))
}

/// Returns what the names of a service's applications begin with.
pub(crate) fn prefix(service: &str) -> String {
    format!("_confluent-ksql-{service}query_")
}

/// Returns the topic in which the new query of a rebuild collects the rows of its table.
pub(crate) fn staging_topic(prefix: &str, id: &str) -> String {
    format!("{prefix}{id}-staging")
}

/// Returns where a query has its state in the server's.
pub fn namespace(id: &str) -> String {
    format!("query/{id}")
}

/// Returns why no query can run with these settings.
pub(crate) fn check(settings: &Settings) -> Result<(), String> {
    let config = streams::Config::new("check", "localhost:9092").expect("the address is valid");
    configured(config, settings).map(drop)
}

/// Applies the settings of Kafka Streams over the defaults of SQL.
fn configured(config: streams::Config, settings: &Settings) -> Result<streams::Settings, String> {
    let mut configured = streams::Settings::new(streams::Config {
        // Old windows are removed by this server.
        topic_settings: [("retention.ms".to_owned(), "-1".to_owned())].into(),
        commit_interval: (!is_exactly_once(settings)).then_some(DEFAULT_COMMIT_INTERVAL),
        session_timeout: DEFAULT_SESSION_TIMEOUT,
        ..config
    });

    let mut given = streams_settings(settings);
    // Any query can read what an exactly-once query or source writes.
    given
        .entry("isolation.level".to_owned())
        .or_insert_with(|| "read_committed".to_owned());

    // A query of an earlier release keeps its limit on waiting, and thereby on its state.
    if settings.contains_key(KEEPS_HISTORIES) {
        given
            .entry(rules::STALL_TIMEOUT.to_owned())
            .or_insert_with(|| "-1".to_owned());
    }

    // Those without effect were reported when they were set.
    configured
        .apply(given)
        .map_err(|refusals| refusals.to_string())?;
    Ok(configured)
}

#[cfg(test)]
mod tests {
    use super::*;
    use streams::Guarantee;

    fn configured_with(settings: &[(&str, &str)]) -> Result<streams::Config, String> {
        let settings = settings
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect();
        configured(
            streams::Config::new("a", "localhost:9092").unwrap(),
            &settings,
        )
        .map(|it| it.config)
    }

    #[test]
    fn only_a_query_of_this_release_waits_without_a_limit() {
        let waits_for_ever = |settings: &[(&str, &str)]| {
            let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
            let settings: Settings = settings.iter().map(owned).collect();
            let config = streams::Config::new("app", "localhost:9092").unwrap();
            format!("{:?}", configured(config, &settings).unwrap()).contains("stall: Never")
        };

        let is_new = (KEEPS_HISTORIES, "true");
        assert!(waits_for_ever(&[is_new]));
        assert!(!waits_for_ever(&[is_new, (rules::STALL_TIMEOUT, "5")]));
        assert!(!waits_for_ever(&[]));
    }

    #[test]
    fn settings_of_a_session_win_over_the_servers() {
        let config = configured_with(&[
            ("ksql.streams.commit.interval.ms", "500"),
            ("commit.interval.ms", "100"),
            ("ksql.streams.session.timeout.ms", "6000"),
            ("ksql.internal.topic.replicas", "3"),
        ]);
        let config = config.unwrap();
        assert_eq!(config.commit_interval, Some(Duration::from_millis(100)));
        assert_eq!(
            (config.session_timeout, config.replication_factor),
            (Duration::from_secs(6), Some(3))
        );
    }

    #[test]
    fn exactly_once_commits_as_often_as_streams_does() {
        assert_eq!(
            configured_with(&[]).unwrap().commit_interval,
            Some(DEFAULT_COMMIT_INTERVAL)
        );
        let config = configured_with(&[("processing.guarantee", "exactly_once_v2")]).unwrap();
        assert_eq!(
            (config.guarantee, config.commit_interval),
            (Guarantee::ExactlyOnce, None)
        );
    }

    #[test]
    fn a_query_does_not_own_the_topics_of_one_with_a_longer_id() {
        let ids = ["A", "A-B"].map(str::to_owned).into();
        assert!(
            belongs_to("A-Join-repartition", "A", &ids)
                && belongs_to("A-B-Join-repartition", "A-B", &ids)
        );
        assert!(
            !belongs_to("A-B-Join-repartition", "A", &ids)
                && !belongs_to("AB-Join-repartition", "A", &ids)
        );
    }

    #[test]
    fn a_wrong_setting_is_named() {
        for (name, value) in [
            ("commit.interval.ms", "soon"),
            ("processing.guarantee", "twice"),
        ] {
            assert!(
                configured_with(&[(name, value)])
                    .unwrap_err()
                    .contains(name)
            );
        }
    }
}
