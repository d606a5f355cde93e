//! What all parts of an instance use.

use super::{
    ApplicationFailure, Config, GroupProtocol, Health, RestoreEvent, Settings,
    changelogs::ChangelogReader,
    flow::Flow,
    health::{Activity, Reports},
    layout::Layout,
    listeners::Event,
    marks::Marks,
    metrics::{Metrics, Overview},
    own_topics,
    settings::{Client, Clients, Tuning},
};
use crate::{
    Host,
    assign::{
        TaskId, Tasks,
        messages::{Hosts, PartitionsByHost},
    },
    error::Error,
    sync::lock,
    topology::Topology,
};
use client::{Admin, Cluster, TopicPartition, consumer, group::Session, producer};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{
        Arc, Mutex,
        atomic::{AtomicI64, Ordering},
        mpsc,
    },
    time::{SystemTime, UNIX_EPOCH},
};
use tokio::sync::{Notify, OwnedMutexGuard, watch};
use uuid::Uuid;

pub(crate) struct Shared {
    pub(crate) config: Config,
    /// As it was written. [`Shared::current_topology`] also has the topics that its patterns match.
    pub(crate) topology: Topology,
    pub(crate) tuning: Tuning,
    pub(crate) producer: ConnectedClient<producer::Config>,
    /// Reads the inputs of tasks. Its connections also serve the membership in the group.
    pub(crate) main: ConnectedClient<consumer::Config>,
    pub(crate) restore: ConnectedClient<consumer::Config>,
    pub(crate) global: ConnectedClient<consumer::Config>,
    pub(crate) admin: Admin,
    /// Tells the members of this program from others.
    pub(crate) process: Uuid,
    /// Topics that only this application reads, so that it deletes what it has processed.
    pub(crate) repartitions: BTreeSet<Arc<str>>,
    pub(crate) metrics: Metrics,
    pub(crate) changelogs: ChangelogReader,
    pub(super) flow: Flow,
    pub(super) marks: Marks,
    /// Lets the monitor look at the topics at once.
    pub(super) look_at_topics: Notify,
    /// Each tells a stream thread that something has changed.
    pub(super) wakers: Vec<Arc<Notify>>,
    layout: watch::Sender<Arc<Layout>>,
    /// The input partitions that were there at the start.
    first_inputs: BTreeSet<TopicPartition>,
    /// Held by who has the state of a task.
    owners: Mutex<HashMap<TaskId, Arc<tokio::sync::Mutex<()>>>>,
    /// Each task with the session of its stream thread.
    running: Mutex<BTreeMap<TaskId, Session>>,
    /// The lag of each standby; -1 while it is not known.
    standbys: Mutex<BTreeMap<TaskId, Arc<AtomicI64>>>,
    hosts: Mutex<Hosts>,
    reports: watch::Sender<Reports>,
    stop: watch::Sender<bool>,
    abort: watch::Sender<bool>,
    listeners: Option<mpsc::Sender<Event>>,
}

/// The settings of a client, and its connections.
pub(crate) struct ConnectedClient<C> {
    pub(crate) cluster: Cluster,
    pub(crate) config: C,
}

/// Connects clients. Those without connection settings of their own share one [`Cluster`].
struct Connector {
    config: client::Config,
    shared: Option<Cluster>,
}

impl Connector {
    async fn connect<C>(&mut self, client: Client<C>) -> Result<ConnectedClient<C>, Error> {
        let cluster = match (client.cluster, &self.shared) {
            (Some(own), _) => Cluster::connect(own).await?,
            (None, Some(shared)) => shared.clone(),
            (None, None) => self.shared.insert(Cluster::connect(self.config.clone()).await?).clone(),
        };
        Ok(ConnectedClient { cluster, config: client.config })
    }
}

/// The right to use the state of a task.
pub(crate) type Ownership = OwnedMutexGuard<()>;

impl Shared {
    /// Connects to the cluster and creates missing topics.
    pub(crate) async fn open(topology: Topology, settings: Settings) -> Result<Self, Error> {
        let (config, mut tuning, Clients { cluster, admin, producer, main, restore, global }) =
            settings.open()?;
        if topology.has_patterns() && config.protocol == GroupProtocol::Streams {
            let reason =
                "topic patterns need `group.protocol=classic`; set it, or name the topics".to_owned();
            return Err(Error::Group { application: config.application_id, reason });
        }
        let mut connector = Connector { config: cluster, shared: None };
        let admin = Admin::new(&connector.connect(admin).await?.cluster);
        let layout = own_topics::prepare(&admin, &topology, &config, None).await?;
        let repartitions = layout.parts.iter().flat_map(|part| &part.repartition_sources);
        let flow = match tuning.max_task_idle {
            Some(_) => Flow::of(&layout.topology, &layout.parts),
            None => Flow::default(),
        };
        let threads = config.threads.max(1);
        let reports = Reports { threads: vec![Activity::Rebalancing; threads], ..Reports::default() };
        Ok(Self {
            process: Uuid::new_v4(),
            repartitions: repartitions.map(|repartition| Arc::clone(&repartition.topic)).collect(),
            metrics: Metrics::default(),
            changelogs: ChangelogReader::default(),
            marks: Marks::new(&flow),
            flow,
            look_at_topics: Notify::new(),
            wakers: (0..threads).map(|_| Arc::default()).collect(),
            first_inputs: layout.tasks.values().flatten().cloned().collect(),
            layout: watch::Sender::new(Arc::new(layout)),
            owners: Mutex::default(),
            running: Mutex::default(),
            standbys: Mutex::default(),
            hosts: Mutex::default(),
            reports: watch::Sender::new(reports),
            stop: watch::Sender::new(false),
            abort: watch::Sender::new(false),
            listeners: std::mem::take(&mut tuning.listeners).start()?,
            config,
            topology,
            tuning,
            producer: connector.connect(producer).await?,
            main: connector.connect(main).await?,
            restore: connector.connect(restore).await?,
            global: connector.connect(global).await?,
            admin,
        })
    }

    pub(super) fn layout(&self) -> Arc<Layout> {
        Arc::clone(&self.layout.borrow())
    }

    /// Waits until the layout meets a condition.
    pub(super) async fn wait_for_layout(&self, is_wanted: impl Fn(&Layout) -> bool) {
        let _ = self.layout.subscribe().wait_for(|layout| is_wanted(layout)).await;
    }

    pub(super) fn set_layout(&self, layout: Layout) {
        self.layout.send_replace(Arc::new(layout));
        self.wake_threads();
    }

    /// All tasks of the application, here and elsewhere.
    pub(crate) fn tasks(&self) -> Arc<Tasks> {
        Arc::clone(&self.layout.borrow().tasks)
    }

    /// The topology with the topics that its patterns match at present.
    pub(crate) fn current_topology(&self) -> Topology {
        self.layout.borrow().topology.clone()
    }

    /// Whether an input without a committed offset begins at its first record, whatever `auto.offset.reset` says.
    ///
    /// Other tasks may already have written to a repartition topic. And all records of a partition that was added since
    /// the start are new.
    pub(crate) fn reads_from_start(&self, at: &TopicPartition) -> bool {
        self.repartitions.contains(&at.topic)
            || self.tuning.read_from_start.contains(&*at.topic)
            || !self.first_inputs.contains(at)
    }

    pub(super) fn wake_threads(&self) {
        self.wakers.iter().for_each(|waker| waker.notify_one());
    }
}

/// Which tasks are where.
impl Shared {
    /// Waits until nobody else in this program uses the state of a task.
    pub(crate) async fn own(&self, task: TaskId) -> Ownership {
        let owner = Arc::clone(lock(&self.owners).entry(task).or_default());
        owner.lock_owned().await
    }

    pub(super) fn started(&self, task: TaskId, session: Session) {
        lock(&self.running).insert(task, session);
    }

    pub(super) fn ended(&self, task: TaskId) {
        lock(&self.running).remove(&task);
    }

    /// The tasks that run in this program, and that no other instance can have taken over.
    pub(crate) fn running(&self) -> BTreeSet<TaskId> {
        lock(&self.running).iter().filter(|(_, session)| session.is_alive()).map(|(task, _)| *task).collect()
    }

    /// Whether a task is among those of [`running`](Self::running).
    pub(crate) fn is_running(&self, task: TaskId) -> bool {
        lock(&self.running).get(&task).is_some_and(Session::is_alive)
    }

    pub(super) fn standby_started(&self, task: TaskId, lag: Arc<AtomicI64>) {
        lock(&self.standbys).insert(task, lag);
    }

    /// Another stream thread may have started a standby of the same task meanwhile.
    pub(super) fn standby_ended(&self, task: TaskId, lag: &Arc<AtomicI64>) {
        let mut standbys = lock(&self.standbys);
        if standbys.get(&task).is_some_and(|known| Arc::ptr_eq(known, lag)) {
            standbys.remove(&task);
        }
    }

    pub(super) fn standby_lags(&self) -> Vec<(TaskId, Option<u64>)> {
        lock(&self.standbys).iter().map(|(task, lag)| (*task, known_lag(lag))).collect()
    }

    pub(super) fn set_hosts(&self, hosts: Hosts) {
        *lock(&self.hosts) = hosts;
    }

    /// Where the instance is that runs a task, as far as it has given an address.
    pub(crate) fn host_of(&self, task: TaskId) -> Option<Host> {
        self.hosts_with(task, |hosts| &hosts.active).pop()
    }

    /// Where the instances are that have a standby of a task.
    pub(crate) fn standby_hosts_of(&self, task: TaskId) -> Vec<Host> {
        self.hosts_with(task, |hosts| &hosts.standby)
    }

    fn hosts_with(&self, task: TaskId, kind: fn(&Hosts) -> &PartitionsByHost) -> Vec<Host> {
        let (tasks, hosts) = (self.tasks(), lock(&self.hosts));
        let Some(inputs) = tasks.get(&task) else { return Vec::new() };
        let with_task = kind(&hosts).iter().filter(|(_, partitions)| !partitions.is_disjoint(inputs));
        with_task.map(|(host, _)| host.clone()).collect()
    }

    /// All instances that have given an address.
    pub(crate) fn hosts(&self) -> Vec<Host> {
        lock(&self.hosts).active.keys().cloned().collect()
    }
}

/// The health of the instance, and its end.
impl Shared {
    pub(super) fn health(&self) -> Health {
        self.reports.borrow().health()
    }

    pub(super) async fn wait_for_health(&self, is_wanted: impl Fn(Health) -> bool) -> Health {
        let mut reports = self.reports.subscribe();
        let found = reports.wait_for(|reports| is_wanted(reports.health())).await;
        found.expect("the sender is in this struct").health()
    }

    /// Changes the reports, and tells the listeners if the health has changed.
    pub(super) fn report(&self, change: impl FnOnce(&mut Reports)) {
        self.reports.send_if_modified(|reports| {
            let old = reports.health();
            change(reports);
            let new = reports.health();
            if old != new {
                tracing::info!("{}: {old} -> {new}", self.config.application_id);
                self.tell(Event::Health { old, new });
            }
            old != new
        });
    }

    pub(crate) fn restore_event(&self, event: RestoreEvent) {
        self.metrics.restoring(event);
        self.tell(Event::Restore(event));
    }

    fn tell(&self, event: Event) {
        if let Some(listeners) = &self.listeners {
            // The thread of the listeners outlives the sender.
            let _ = listeners.send(event);
        }
    }

    pub(super) fn is_paused(&self) -> bool {
        self.reports.borrow().is_paused
    }

    pub(super) fn set_paused(&self, is_paused: bool) {
        self.report(|reports| reports.is_paused = is_paused);
        self.wake_threads();
    }

    /// Lets all parts commit and end.
    pub(super) fn request_stop(&self) {
        self.report(|reports| reports.is_stopping = true);
        self.stop.send_replace(true);
    }

    /// Lets all parts end without a commit.
    pub(super) fn abort(&self) {
        self.abort.send_replace(true);
        self.request_stop();
    }

    pub(super) fn stop_signal(&self) -> watch::Receiver<bool> {
        self.stop.subscribe()
    }

    pub(super) fn abort_signal(&self) -> watch::Receiver<bool> {
        self.abort.subscribe()
    }

    pub(super) fn end(&self, outcome: Result<(), ApplicationFailure>) {
        if let Err(failure) = &outcome {
            tracing::error!("{}: the instance has failed: {failure}", self.config.application_id);
        }
        self.report(|reports| reports.outcome = Some(outcome));
    }

    pub(super) fn outcome(&self) -> Option<Result<(), ApplicationFailure>> {
        self.reports.borrow().outcome.clone()
    }

    pub(super) fn metrics_page(&self) -> String {
        self.metrics.encode(&Overview {
            application: &self.config.application_id,
            health: self.health(),
            threads: self.wakers.len(),
            active: self.running().len(),
            standbys: self.standby_lags(),
            state_bytes: self.config.state.size_bytes(),
        })
    }
}

fn known_lag(lag: &AtomicI64) -> Option<u64> {
    u64::try_from(lag.load(Ordering::Relaxed)).ok()
}

/// The wall-clock time in milliseconds since 1970.
pub(crate) fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}
