//! Runs persistent queries on a cluster: each is one application of Streams.
//!
//! All servers of a service start the same queries under the same names, so they divide the partitions of each among them.
//! When one dies, the others take over. What a query has read and counted is in the cluster, and outlives every server.
//!
//! A query that fails starts again after a backoff, which doubles up to five minutes.
use super::{
    cluster::{BoxFuture, Queries, QueryChange},
    retention,
    runner::skip_and_log,
    takeover::{Prepared, Takeover},
};
use crate::{
    engine::{is_exactly_once, streams_settings},
    plan::QueryPlan,
    topology::Host,
};
use client::Admin;
use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    time::{Duration, Instant},
};
use streams::Application;
use tokio::sync::{Mutex as AsyncMutex, mpsc, watch};

const INITIAL_BACKOFF: Duration = Duration::from_secs(10);
const MAX_BACKOFF: Duration = Duration::from_secs(300);
/// How often results are committed, unless a setting says otherwise. People wait for them at a prompt.
const DEFAULT_COMMIT_INTERVAL: Duration = Duration::from_secs(2);
/// How long a server may be silent until the others take over, unless a setting says otherwise. After `kill -9`, a server that
/// starts again waits for so long, too.
const DEFAULT_SESSION_TIMEOUT: Duration = Duration::from_secs(10);

type Settings = BTreeMap<String, String>;

/// Runs each persistent query as a Streams application.
pub struct Applications {
    shared: Arc<Shared>,
    running: Mutex<BTreeMap<String, watch::Sender<TargetState>>>,
    changes: AsyncMutex<mpsc::UnboundedReceiver<QueryChange>>,
}

struct Shared {
    cluster: client::Cluster,
    /// Begins the names of all applications.
    prefix: String,
    host: Arc<Host>,
    changed: mpsc::UnboundedSender<QueryChange>,
    /// The topics with windows of each query, and for how long they keep them.
    windows: Mutex<BTreeMap<String, BTreeMap<String, Duration>>>,
}

/// The state that a query should reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TargetState {
    Run,
    Pause,
    /// End, and leave nothing behind.
    Forget,
}

impl fmt::Debug for Applications {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Applications").field("prefix", &self.shared.prefix).finish_non_exhaustive()
    }
}

impl Applications {
    /// Runs queries for the service with this id (`ksql.service.id`). Must be called on a runtime of tokio.
    pub fn new(cluster: client::Cluster, service: &str, host: Arc<Host>) -> Self {
        let (changed, changes) = mpsc::unbounded_channel();
        let prefix = prefix(service);
        let shared = Arc::new(Shared { cluster, prefix, host, changed, windows: Mutex::default() });
        tokio::spawn(remove_old_windows(Arc::downgrade(&shared)));
        Self { shared, running: Mutex::default(), changes: AsyncMutex::new(changes) }
    }

    fn set_target(&self, id: &str, target: TargetState) {
        if let Some(query) = self.running.lock().unwrap_or_else(PoisonError::into_inner).get(id) {
            query.send_replace(target);
        }
    }
}

impl Queries for Applications {
    fn start(&self, query: &Arc<QueryPlan>, settings: Settings) {
        let (sender, targets) = watch::channel(TargetState::Run);
        let mut running = self.running.lock().unwrap_or_else(PoisonError::into_inner);
        // The sender of an earlier query with this id goes, which ends it. Its state stays for this one.
        running.insert(query.query_id.clone(), sender);
        tokio::spawn(keep_running(Arc::clone(&self.shared), Arc::clone(query), settings, targets));
    }

    fn stop(&self, id: &str) {
        self.set_target(id, TargetState::Forget);
        self.running.lock().unwrap_or_else(PoisonError::into_inner).remove(id);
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
        let Some(shared) = shared.upgrade() else { return };
        let topics: BTreeMap<_, _> =
            shared.windows().values().flatten().map(|(topic, kept)| (topic.clone(), *kept)).collect();
        if topics.is_empty() {
            continue;
        }
        if let Err(error) = retention::remove_old(&Admin::new(&shared.cluster), &topics).await {
            tracing::info!("old windows were not removed: {error}");
        }
    }
}

/// Runs a query for as long as somebody wants it.
async fn keep_running(
    shared: Arc<Shared>,
    query: Arc<QueryPlan>,
    settings: Settings,
    mut targets: watch::Receiver<TargetState>,
) {
    let id = &query.query_id;
    let mut backoff = INITIAL_BACKOFF;
    let mut takeover = Takeover::default();
    loop {
        let target = *targets.borrow_and_update();
        match target {
            TargetState::Forget => return shared.forget(id).await,
            TargetState::Pause => {
                if targets.changed().await.is_err() {
                    return;
                }
                continue;
            }
            TargetState::Run => {}
        }
        let started = Instant::now();
        let error = match shared.start(&query, &settings, &mut takeover).await {
            Ok(application) => {
                let _ = shared.changed.send(QueryChange { id: id.clone(), error: None });
                let ended = application.run_until(targets.changed()).await;
                match ended {
                    // Whether the sender is gone or has a new target state shows in the next iteration.
                    Ok(()) if targets.has_changed().is_err() && *targets.borrow() != TargetState::Forget => {
                        return;
                    }
                    Ok(()) => continue,
                    Err(_) if takeover.wants_restart() => continue,
                    Err(error) => {
                        let causes =
                            std::iter::successors(Some(&error as &dyn std::error::Error), |it| it.source());
                        causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
                    }
                }
            }
            Err(error) => error,
        };
        let _ = shared.changed.send(QueryChange { id: id.clone(), error: Some(error) });
        if started.elapsed() > MAX_BACKOFF {
            // It ran well for a while, so this is another failure than the last one.
            backoff = INITIAL_BACKOFF;
        }
        tokio::select! {
            () = tokio::time::sleep(backoff) => backoff = (backoff * 2).min(MAX_BACKOFF),
            changed = targets.changed() => if changed.is_err() { return },
        }
    }
}

impl Shared {
    fn windows(&self) -> MutexGuard<'_, BTreeMap<String, BTreeMap<String, Duration>>> {
        self.windows.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn start(
        &self,
        query: &QueryPlan,
        settings: &Settings,
        takeover: &mut Takeover,
    ) -> Result<Application, String> {
        let (admin, id) = (Admin::new(&self.cluster), format!("{}{}", self.prefix, query.query_id));
        let Prepared { topology, application_id: id, is_rebuilt, notices } =
            takeover.prepare(&admin, query, &id, &self.host).await.map_err(|error| error.0)?;
        for notice in &notices {
            tracing::warn!("query {}: {notice}", query.query_id);
        }
        let config =
            streams::Config::new(id, self.cluster.config().clone()).map_err(|error| error.to_string())?;
        let windows = retention::windows_of(&query.physical_plan, &topology, &config.application_id);
        retention::lift_limits(&Admin::new(&self.cluster), &windows, &config.application_id).await;
        self.windows().insert(query.query_id.clone(), windows);
        let config = streams::Config { errors: skip_and_log(Arc::clone(&self.host)), ..config };
        let mut settings = configured(config, settings)?;
        let plan = &query.physical_plan;
        for topic in if is_rebuilt { plan.topics() } else { plan.table_topics() } {
            settings.read_from_start(topic);
        }
        Application::start_with(&topology, settings).await.map_err(|error| error.to_string())
    }

    /// Deletes the topics of a query that nobody wants any more.
    async fn forget(&self, id: &str) {
        self.windows().remove(id);
        let admin = Admin::new(&self.cluster);
        let prefix = format!("{}{id}-", self.prefix);
        let topics = match admin.list_topics().await {
            Ok(topics) => topics,
            Err(error) => return tracing::warn!("the topics of query {id} are still there: {error}"),
        };
        for topic in topics.iter().filter(|topic| topic.name.starts_with(&prefix)) {
            // Another server may have been faster.
            if let Err(error) = admin.delete_topic(&topic.name).await {
                tracing::info!("topic {} was not deleted: {error}", topic.name);
            }
        }
    }
}

/// Returns what the names of a service's applications begin with.
pub(super) fn prefix(service: &str) -> String {
    format!("_confluent-ksql-{service}query_")
}

/// Returns why no query can run with these settings.
pub(super) fn check(settings: &Settings) -> Result<(), String> {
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
    given.entry("isolation.level".to_owned()).or_insert_with(|| "read_committed".to_owned());
    // Those without effect were reported when they were set.
    configured.apply(given).map_err(|refusals| refusals.to_string())?;
    Ok(configured)
}

#[cfg(test)]
mod tests {
    use super::*;
    use streams::Guarantee;

    fn configured_with(settings: &[(&str, &str)]) -> Result<streams::Config, String> {
        let settings =
            settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        configured(streams::Config::new("a", "localhost:9092").unwrap(), &settings).map(|it| it.config)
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
        assert_eq!((config.session_timeout, config.replication_factor), (Duration::from_secs(6), Some(3)));
    }

    #[test]
    fn exactly_once_commits_as_often_as_streams_does() {
        assert_eq!(configured_with(&[]).unwrap().commit_interval, Some(DEFAULT_COMMIT_INTERVAL));
        let config = configured_with(&[("processing.guarantee", "exactly_once_v2")]).unwrap();
        assert_eq!((config.guarantee, config.commit_interval), (Guarantee::ExactlyOnce, None));
    }

    #[test]
    fn a_wrong_setting_is_named() {
        for (name, value) in [("commit.interval.ms", "soon"), ("processing.guarantee", "twice")] {
            assert!(configured_with(&[(name, value)]).unwrap_err().contains(name));
        }
    }
}
