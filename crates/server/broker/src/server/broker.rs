//! Starts a broker, and stops it.
use super::{
    admin::{AdminPort, Stage},
    audit_destination, empty_folders, lone_controller,
    metadata_publisher::MetadataPublisher,
    network::{BoundSocket, Shards},
    progress_watch,
    reconfiguration::Reconfigurer,
};
use crate::{
    api::{request::Pending, services::Services},
    backups::BackupTarget,
    cluster::{
        auto_join, availability_log, balancer, broker_watch, clocks,
        controller_client::ControllerClient,
        controller_settings, cordons,
        declared_topics::{DeclaredTopic, MissingTopics},
        features, identity, keepalives,
        lifecycle::{Heartbeats, Lifecycle},
        log_reports,
        metadata_source::{MetadataSource, cluster_of_controllers},
        offsets_replicas,
        other_brokers::OtherBrokers,
        part_replicas,
        producer_ids::ProducerIds,
        rolling_upgrade,
        silence::SilenceWatch,
        token_expiry,
        topic_creation::TopicCreator,
        undo_expiry,
    },
    context::{
        NodeContext,
        access_control::AccessControl,
        config_view,
        error::{FatalError, StartError},
        limits::{ClientMemory, ConnectionLimits, Limits, RequestMemory},
        live_settings,
        part_states::PartStates,
        security::Security,
        tasks,
    },
    coordinators::{
        epoch_ends::EpochEnds, groups::GroupCoordinator, persister::Persister,
        share::SharePartitions, transactions::TransactionCoordinator,
    },
    partitions::{
        cleaning::Cleaning,
        directory_assignments::DirectoryAssigner,
        directory_moves,
        fetch_sessions::FetchSessions,
        isr_proposals::Proposals,
        kept_data,
        log_config::log_config,
        maintenance,
        relay::Relay,
        replicas::{Fetchers, LeaderTasks},
        scrubbing,
        tiered_topics::deleted_topics,
        tiering::Tiering,
        topics::Topics,
        validation::DecompressionPool,
    },
};
use config::{Listener, MissingFeature, ServerConfig};
use host::Host;
use host::memory::{Part, Pool};
use parking_lot::Mutex;
use protocol::broker_registration::request::Listener as AdvertisedListener;
use std::{
    io,
    net::SocketAddr,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};
use storage::{LogManager, StorageOptions};
use tokio::{sync::mpsc, task::JoinHandle};
use wire::Text;

/// Fetch sessions remember one partition for each so many bytes of the memory for clients. It takes
/// a tenth of them.
const MEMORY_PER_SESSION_PARTITION: u64 = 2 << 10;

/// A running broker.
#[derive(Debug)]
pub struct Broker {
    pub(crate) services: Arc<Services>,
    source: MetadataSource,
    fetchers: Arc<Fetchers>,
    connection_limits: Arc<ConnectionLimits>,
    /// What requests take together; `None` where it has no bound.
    request_memory: Option<Arc<RequestMemory>>,
    shards: Arc<Mutex<Shards>>,
    kafka_addresses: Vec<(String, SocketAddr)>,
    controller_addresses: Vec<(String, SocketAddr)>,
    admin: AdminPort,
    /// Listeners, the metadata publisher, background work.
    tasks: Vec<JoinHandle<()>>,
    /// From the registration on.
    heartbeats: Option<Heartbeats>,
    audit_writer: Option<web::AuditWriter>,
}

impl Broker {
    /// Starts a broker on the caller's runtime. Clients are served when this returns.
    ///
    /// An empty log directory becomes that of a new cluster.
    pub async fn start(config: ServerConfig) -> Result<Self, StartError> {
        Self::start_on(Host::default(), config).await
    }

    /// As [`Broker::start`], on a machine that may be a simulated one. That has no admin port.
    pub async fn start_on(host: Host, config: ServerConfig) -> Result<Self, StartError> {
        let timeout = config.node.server_max_startup_time_ms;
        let started = tokio::time::timeout(timeout, Self::start_boxed(host, config)).await;
        started.unwrap_or(Err(StartError::TooSlow(timeout)))
    }

    /// The body of an `async fn` is compiled in each crate that polls it. Boxed, it is compiled
    /// once, here.
    #[inline(never)]
    fn start_boxed(host: Host, config: ServerConfig) -> Pending<Result<Self, StartError>> {
        Box::pin(Self::start_without_timeout(host, config))
    }

    async fn start_without_timeout(host: Host, config: ServerConfig) -> Result<Self, StartError> {
        if !host.network.is_simulated() {
            storage::raise_open_file_limit();
        }
        let bound = bind(&host, &config, false)?;
        let roles = config.node.process_roles;
        if bound.is_empty() && roles.broker {
            return Err(StartError::NoListener);
        }
        let served = lone_controller::served_listeners(&host.network, &config);
        let for_controllers = bind(&host, &served, true)?;
        check_features(&served)?;
        if let Some(cordoned) = config.properties.get(cordons::SETTING) {
            cordons::check(&config, cordoned)
                .map_err(|why| identity::unusable(&config.metadata_log_dir(), why))?;
        }
        let access_control = AccessControl::of(&config)?;
        let admin = AdminPort::open(&host, &config)?;
        let security = Arc::new(Security::load(&served)?);
        let last_run_ms = clocks::end_of_last_run(&*host.files, &config);
        let storage = Arc::new(open_storage(&host, &config, &security, &admin).await?);
        let identity = storage
            .meta_properties()
            .expect("the folders are formatted");
        let directory = storage
            .directory_id_of(&config.metadata_log_dir())
            .expect("it is one of the folders");
        let controller_addresses = addresses(&for_controllers);
        admin.set_stage(if roles.controller {
            Stage::ReadingMetadata
        } else {
            Stage::FindingController
        });
        let cluster_id = &identity.cluster_id;
        let credentials = &security.to_controllers;
        let source = MetadataSource::open(
            &host,
            &config,
            credentials,
            cluster_id,
            directory,
            &controller_addresses,
        )
        .await?;

        let all = bound.iter().chain(&for_controllers);
        let names: Vec<_> = all
            .map(|(listener, _)| Text::from(listener.name.clone()))
            .collect();
        let advertised = advertised(&host, &config, &bound);
        let cluster_id = Text::from(identity.cluster_id.clone());
        let node = Arc::new(NodeContext::new(
            host,
            config,
            security,
            cluster_id,
            names,
            source.feed(),
            access_control,
        ));
        if let Some(time_ms) = last_run_ms {
            node.clock.note_last_run(time_ms);
        }
        let flushes = node.metrics.flushes.clone();
        storage.on_flush(move |took| flushes.lock().record_duration(took));
        let request_memory = node.config.network.queued_max_request_bytes;
        let tiering = Tiering::open(&node, source.voter())?;
        let relay = Relay::open(&node, tiering.as_ref())?;
        let services = Arc::new(services(&node, &source, storage, tiering, relay));
        let mut broker = Self {
            fetchers: Arc::new(Fetchers::new(
                &node,
                services.replication.clone(),
                &services.storage,
                services.relay.clone(),
                services.tiering.clone(),
            )),
            audit_writer: audit_destination::start_writer(&services),
            services,
            source,
            connection_limits: ConnectionLimits::new(Limits::of(
                &node.config,
                &node.listener_names,
            )),
            request_memory: request_memory.map(|limit| RequestMemory::new(limit.0)),
            shards: Arc::new(Mutex::new(
                Shards::start(&node.host.threads, &node.metrics.shards)
                    .map_err(StartError::Threads)?,
            )),
            kafka_addresses: addresses(&bound),
            controller_addresses,
            admin,
            tasks: Vec::new(),
            heartbeats: None,
        };
        broker.tasks.push(tasks::spawn(
            node.security.clone().run(node.host.threads.clone()),
        ));
        broker.admin.set_services(broker.services.clone());
        broker.admin.set_stage(Stage::WaitingForQuorum);
        // The other controllers are answered from now on: without them there may be no leader.
        broker.serve(bound.len(), for_controllers)?;
        broker.source.ready().await?;
        // Without a voter there is no listener yet, and the broker catches up before it opens one.
        node.access_control
            .iter()
            .for_each(AccessControl::set_loaded);
        let controller = &broker.services.controller;
        if controller.voter().is_none() {
            features::wait_for_bootstrap(&node).await;
        }
        features::check_cluster(&node)?;
        Box::pin(rolling_upgrade::check_running_brokers(&node)).await?;
        Box::pin(Tiering::check_at_start(
            &node,
            broker.services.tiering.as_deref(),
        ))
        .await?;
        let backup_target = Box::pin(BackupTarget::open(&node)).await?;
        controller_settings::warn_about_stored(&node);
        let proposals = Arc::default();
        if let Some(voter) = broker.source.voter() {
            broker.tasks.push(tasks::spawn(auto_join::run(
                node.clone(),
                controller.clone(),
                voter.clone(),
                directory.0,
            )));
            broker.tasks.push(tasks::spawn(broker_watch::watch_brokers(
                node.clone(),
                voter.clone(),
            )));
        }
        clocks::begin(&node);
        broker
            .tasks
            .push(tasks::spawn(clocks::run(node.clone(), controller.clone())));
        broker.watch_silence();
        broker.admin.set_stage(Stage::RecoveringLogs);
        broker.publish_metadata(&proposals).await?;
        broker.admin.set_stage(Stage::Registering);
        let lifecycle = broker.lifecycle();
        if roles.broker {
            let (heartbeats, reporter) = lifecycle.join(advertised).await?;
            broker.heartbeats = Some(heartbeats);
            broker.tasks.push(tasks::spawn(reporter.run()));
        }
        if let Some(target) = backup_target {
            broker
                .services
                .backups
                .set(target.start(&node, &broker.services.topics)?)
                .expect("a broker starts once");
        }
        broker.serve(0, bound)?;
        broker.start_background_work(proposals);
        node.set_running(true);
        // The broker may lead partitions already, so clients and followers must not wait for the
        // controllers.
        if broker.source.voter().is_some() {
            lifecycle.join_controllers().await?;
        }
        Ok(broker)
    }

    /// Creates those of the topics that do not exist, and logs any refusal. Topics that need
    /// further brokers are created in the background once those have joined.
    pub async fn declare_topics(&mut self, topics: &[DeclaredTopic]) {
        let creator = self.services.topic_creator.clone();
        let mut missing = MissingTopics::find(&self.services.node, creator, topics);
        Box::pin(missing.create()).await;
        self.tasks.push(tasks::spawn(missing.retry()));
    }

    /// Name and address of each listener that clients can connect to.
    pub fn kafka_addresses(&self) -> &[(String, SocketAddr)] {
        &self.kafka_addresses
    }

    /// Name and address of each listener at which other nodes ask this one's controller.
    pub fn controller_addresses(&self) -> &[(String, SocketAddr)] {
        &self.controller_addresses
    }

    /// Where `/livez`, `/readyz` and `/metrics` are; `None` when turned off.
    pub fn admin_address(&self) -> Option<SocketAddr> {
        self.admin.address()
    }

    /// The id of the cluster that this node belongs to.
    pub fn cluster_id(&self) -> &str {
        &self.services.node.cluster_id
    }

    /// Where the other servers of this process note whether they run.
    pub fn part_states(&self) -> PartStates {
        self.services.node.parts.clone()
    }

    /// The log directories of this node.
    pub fn log_dirs(&self) -> Vec<PathBuf> {
        self.services.node.config.log_dirs()
    }

    /// Waits until the broker cannot go on: its metadata log cannot be written, or its last log
    /// directory is offline. As in Kafka a server then stops, so that whoever watches over it
    /// notices.
    pub async fn failed(&self) -> FatalError {
        let (last, mut left) = mpsc::channel(1);
        let online = AtomicUsize::new(self.log_dirs().len());
        self.services.storage.on_offline(move |_, error| {
            if online.fetch_sub(1, Relaxed) == 1 {
                // Nobody listens once the broker is being stopped.
                let _ = last.try_send(error.clone());
            }
        });
        tokio::select! {
            biased;
            error = self.source.stopped() => FatalError::Metadata(error),
            Some(error) = left.recv() => FatalError::LogDirectories(error),
        }
    }

    /// Hands partitions over to other brokers, stops serving, flushes and closes everything. What
    /// was acknowledged is safe either way; after this, the next start has nothing to recover.
    pub async fn shutdown(self) -> Result<(), storage::Error> {
        self.stop_boxed().await
    }

    #[inline(never)]
    fn stop_boxed(self) -> Pending<Result<(), storage::Error>> {
        Box::pin(self.stop())
    }

    async fn stop(self) -> Result<(), storage::Error> {
        self.admin.set_stage(Stage::Stopping);
        self.services.node.set_running(false);
        self.services
            .backups
            .get()
            .inspect(|backups| backups.stop());

        // After the last broker has left, the topic has no leader.
        if let Some(writer) = &self.audit_writer {
            writer.announce_stop().await;
        }
        if let Some(heartbeats) = self.heartbeats {
            heartbeats.leave().await;
        }
        if let Some(writer) = self.audit_writer {
            writer.flush().await;
        }
        for task in &self.tasks {
            task.abort();
        }

        let Self {
            services,
            source,
            fetchers,
            shards,
            admin,
            ..
        } = self;

        let threads = services.node.host.threads.clone();
        let stopped = tasks::blocking(&threads, move || {
            shards.lock().stop();
            // That ends the tasks that write markers.
            services.transactions.runtime.resign_all();
            services.persister.coordinator.runtime.resign_all();
            services.cleaning.stop();
            services.tiering.iter().for_each(|tiering| tiering.stop());
            services.relay.iter().for_each(|relay| relay.stop());
            fetchers.stop();
            services.storage.shutdown(services.node.broker_epoch())
        });

        let stopped = stopped.await.expect("closing logs does not panic");
        source.shutdown().await;
        drop(admin);
        stopped
    }

    /// Opens the logs that are there, and applies committed metadata from now on.
    async fn publish_metadata(&mut self, proposals: &Arc<Proposals>) -> Result<(), StartError> {
        let Services {
            node,
            storage,
            topics,
            cleaning,
            groups,
            ..
        } = &*self.services;

        let reconfigurer = Reconfigurer {
            node: node.clone(),
            connection_limits: self.connection_limits.clone(),
            cleaning: cleaning.clone(),
            fetchers: self.fetchers.clone(),
            replication: self.services.replication.clone(),
            storage: storage.clone(),
            transactions: self.services.transactions.clone(),
        };

        let image = node.image();
        reconfigurer.apply(&image);
        let loading_node = node.clone();
        let loading = storage.clone();
        let config = move |partition: &storage::TopicPartition| {
            let replicas = image
                .topic_named(&partition.topic)
                .map_or(1, |topic| topic.replication_factor());
            let topic = Text::copy_from(&partition.topic);
            log_config(
                &topic,
                &config_view::topic_config(&loading_node, &image, &topic),
                replicas,
            )
        };

        // Recovery can take minutes. This node's controller must go on meanwhile: it may lead.
        let now_ms = node.now_ms();
        storage.allow_expiry(node.clock.expiry_ms().is_some());
        let loaded = tasks::blocking(&node.host.threads, move || loading.load(now_ms, &config));
        loaded.await.expect("opening logs does not panic")?;
        if let Some(tiering) = &self.services.tiering {
            tiering.load_old_disk(storage.clone()).await;
        }

        let publisher = MetadataPublisher::new(
            reconfigurer,
            topics.clone(),
            proposals.clone(),
            groups.clone(),
            self.services.tiering.clone(),
        );
        self.tasks
            .push(tasks::spawn(publisher.run(node.metadata.changes())));
        Ok(())
    }

    /// Sends keepalives, and on a controller watches those of the other nodes.
    fn watch_silence(&mut self) {
        let Services { node, silence, .. } = &*self.services;
        self.tasks.push(tasks::spawn(keepalives::run(
            node.clone(),
            self.source.clone(),
            silence.clone(),
            self.services.lease.clone(),
        )));
        if let Some(watch) = silence {
            let shards = self.shards.clone();
            self.tasks.push(tasks::spawn(
                watch.clone().run_witness(move || shards.lock().ping()),
            ));
            self.tasks.push(tasks::spawn(watch.clone().run_failover()));
        }
    }

    fn lifecycle(&self) -> Lifecycle {
        let Services {
            node,
            controller,
            storage,
            lease,
            ..
        } = &*self.services;
        Lifecycle {
            node: node.clone(),
            controller: controller.clone(),
            storage: storage.clone(),
            lease: lease.clone(),
        }
    }

    fn start_background_work(&mut self, proposals: Arc<Proposals>) {
        let Services {
            node,
            controller,
            storage,
            topics,
            cleaning,
            ..
        } = &*self.services;

        let leader_tasks = LeaderTasks {
            node: node.clone(),
            controller: controller.clone(),
            storage: storage.clone(),
            topics: topics.clone(),
            fetchers: self.fetchers.clone(),
            replication: self.services.replication.clone(),
            lease: self.services.lease.clone(),
            proposals,
        };

        let assigner = DirectoryAssigner {
            node: node.clone(),
            controller: controller.clone(),
            storage: storage.clone(),
            moved: Arc::default(),
        };
        self.tasks.extend(maintenance::spawn(node, storage));
        self.tasks
            .push(tasks::spawn(kept_data::run(node.clone(), storage.clone())));
        self.tasks.push(tasks::spawn(directory_moves::run(
            node.clone(),
            storage.clone(),
            assigner.moved.clone(),
        )));
        self.tasks.push(tasks::spawn(scrubbing::run(
            node.clone(),
            storage.clone(),
            self.fetchers.clone(),
        )));
        self.tasks.extend(leader_tasks.spawn());
        self.tasks.push(tasks::spawn(
            cleaning
                .clone()
                .run(node.clone(), self.services.lease.clone()),
        ));

        if let Some(tiering) = &self.services.tiering {
            // The table may lag behind the metadata, so a topic that it lacks counts as tiered.
            let table = topics.clone();
            let is_local_only = move |id| table.load().by_id(id).is_some_and(|it| !it.is_tiered());
            self.tasks
                .push(tasks::spawn(tiering.clone().keep_custody(is_local_only)));
            self.tasks.push(tasks::spawn(deleted_topics::run(
                tiering.clone(),
                topics.clone(),
            )));
        }

        if let Some(relay) = &self.services.relay {
            self.tasks
                .push(tasks::spawn(relay.clone().run(topics.clone())));
        }

        balancer::warn_about_marks_in_file(node);
        if let Some(voter) = controller.voter() {
            self.tasks
                .push(tasks::spawn(availability_log::run(voter.clone())));
            self.tasks.push(tasks::spawn(scrubbing::run_for_metadata(
                node.clone(),
                voter.clone(),
            )));
            self.tasks
                .push(tasks::spawn(token_expiry::run(node.clone(), voter.clone())));
            self.tasks
                .push(tasks::spawn(undo_expiry::run(node.clone(), voter.clone())));
            self.tasks.push(tasks::spawn(balancer::run(
                node.clone(),
                controller.clone(),
            )));
        }

        if node.config.node.process_roles.broker {
            self.tasks.push(tasks::spawn(log_reports::list_flushed_logs(
                node.clone(),
                storage.clone(),
            )));
            self.tasks.push(tasks::spawn(offsets_replicas::run(
                node.clone(),
                controller.clone(),
            )));
            self.tasks.push(tasks::spawn(part_replicas::run(
                node.clone(),
                controller.clone(),
            )));
        }

        self.tasks.push(tasks::spawn(assigner.run()));
        if !node.host.network.is_simulated() {
            self.tasks
                .push(tasks::spawn(progress_watch::run(self.services.clone())));
        }
    }

    /// Accepts connections. `first` is the place of the first of these listeners among all.
    fn serve(
        &mut self,
        first: usize,
        bound: Vec<(Listener, BoundSocket)>,
    ) -> Result<(), StartError> {
        for (index, (listener, socket)) in (first..).zip(bound) {
            let open = socket.listen().map_err(|source| StartError::Bind {
                address: listener.to_string(),
                source,
            })?;
            let serving = open.serve(
                index,
                self.services.clone(),
                self.shards.clone(),
                self.connection_limits.clone(),
                self.request_memory.clone(),
            );
            self.tasks.push(tasks::spawn(async move {
                if let Err(error) = serving.await {
                    tracing::error!(listener = listener.name, %error, "the listener stopped");
                }
            }));
        }
        Ok(())
    }
}

/// Makes the services that handlers use, each with the handles that it needs.
fn services(
    node: &Arc<NodeContext>,
    source: &MetadataSource,
    storage: Arc<LogManager>,
    tiering: Option<Arc<Tiering>>,
    relay: Option<Arc<Relay>>,
) -> Services {
    let NodeContext { config, host, .. } = &**node;
    let controller = Arc::new(ControllerClient::new(node.clone(), source.voter().cloned()));
    let topics = Arc::new(Topics::default());
    let client_memory = config.network.mainstem_client_memory_bytes.map_or_else(
        || Pool::process().budget().of(Part::Broker) as u64,
        |limit| limit.0,
    );
    let slots =
        usize::try_from(config.network.max_incremental_fetch_session_cache_slots).unwrap_or(0);
    let session_partitions =
        usize::try_from(client_memory / MEMORY_PER_SESSION_PARTITION).unwrap_or(usize::MAX);
    let producer_ids = Arc::new(ProducerIds::new(node.clone(), controller.clone()));
    let topic_creator = Arc::new(TopicCreator::new(node.clone(), controller.clone()));
    let client_memory = ClientMemory::new(client_memory);
    let observed = Arc::downgrade(&client_memory);
    Pool::process().observe(Part::Broker, move || {
        Some(observed.upgrade()?.used() as usize)
    });
    let epoch_ends = Arc::new(EpochEnds::new(node.clone(), topics.clone()));
    let persister = Arc::new(Persister::new(
        node.clone(),
        topic_creator.clone(),
        epoch_ends.clone(),
    ));
    let share = SharePartitions::new(
        node.clone(),
        topics.clone(),
        persister.clone(),
        topic_creator.clone(),
        client_memory.clone(),
    );

    let groups = Arc::new(GroupCoordinator::new(node, persister.clone(), epoch_ends));
    let transactions =
        TransactionCoordinator::new(node, topics.clone(), groups.clone(), producer_ids.clone());
    Services {
        node: node.clone(),
        lease: Arc::default(),
        silence: source
            .voter()
            .and_then(|voter| SilenceWatch::new(node, voter)),
        backups: std::sync::OnceLock::new(),
        other_brokers: OtherBrokers::new(node.clone()),
        producer_ids,
        topic_creator,
        controller,
        storage,
        fetch_sessions: FetchSessions::new(slots, session_partitions),
        replication: Arc::default(),
        tiering,
        relay,
        cleaning: Arc::new(Cleaning::new(
            &live_settings::of_cleaner(config),
            &host.threads,
            topics.clone(),
        )),
        topics,
        decompression_pool: DecompressionPool::new(node),
        groups,
        transactions: Arc::new(transactions),
        persister,
        share: Arc::new(share),
        client_memory,
    }
}

/// Binds every listener for clients or for controllers, before anything else is touched.
fn bind(
    host: &Host,
    config: &ServerConfig,
    for_controllers: bool,
) -> Result<Vec<(Listener, BoundSocket)>, StartError> {
    let mut bound = Vec::new();
    if for_controllers && !config.node.process_roles.controller {
        return Ok(bound);
    }

    for listener in &config.listeners {
        if config.is_controller_listener(&listener.name) != for_controllers {
            continue;
        }
        let socket = BoundSocket::bind(&host.network, config, listener).map_err(|source| {
            StartError::Bind {
                address: listener.to_string(),
                source,
            }
        })?;
        bound.push((listener.clone(), socket));
    }
    Ok(bound)
}

/// A node must not listen with settings that promise a protection that it lacks.
fn check_features(config: &ServerConfig) -> Result<(), StartError> {
    let Some(MissingFeature { what, instead }) = config.missing_feature() else {
        return Ok(());
    };
    let source = io::Error::new(io::ErrorKind::Unsupported, format!("{what}; {instead}"));
    Err(StartError::Bind {
        address: config.network.listeners.join(","),
        source,
    })
}

/// Opens and locks the log directories; new ones become those of a new cluster, or of the
/// controllers' one. Nothing is written to them before it is known whose they are.
async fn open_storage(
    host: &Host,
    config: &ServerConfig,
    security: &Security,
    admin: &AdminPort,
) -> Result<LogManager, StartError> {
    backup::check_finished(&*host.files, config)
        .map_err(|why| identity::unusable(&config.metadata_log_dir(), why))?;
    identity::check_takeover(host, config)?;
    super::identity_copy::restore(host, config);
    empty_folders::check(&*host.files, config)?;

    let mut options = StorageOptions::new(config.log_dirs());
    options.file_system = host.files.clone();
    options.threads = host.threads.clone();
    options.metadata_directory = Some(config.metadata_log_dir());
    options.tail_cache = config.log.mainstem_tail_cache_bytes;
    options.producer_id_expiration = config.log.producer_id_expiration_ms;
    options.producer_id_expiration_check = config.log.producer_id_expiration_check_interval_ms;
    options.recovery_threads_per_directory =
        usize::try_from(config.log.num_recovery_threads_per_data_dir).unwrap_or(1);

    let storage = LogManager::open(options)
        .map_err(|error| identity::explain_damage(&*host.files, config, error))?;
    let cluster_id = match identity::cluster_id(host, config, &storage)? {
        Some(known) => known,
        None if config.quorum.controller_quorum_voters.0.len() > 1
            && config.node.process_roles.controller =>
        {
            let why = "it is new, and several controllers need the same cluster id; format the log \
                 directories of each node with the same one (kafka-storage format --cluster-id ID \
                 --config FILE)";
            return Err(identity::unusable(
                &config.metadata_log_dir(),
                why.to_owned(),
            ));
        }
        None if config.node.process_roles.controller => identity::new_cluster_id(),
        None => {
            admin.set_stage(Stage::FindingController);
            cluster_of_controllers(config, &host.network, &security.to_controllers).await?
        }
    };
    storage.format(&cluster_id, config.node.node_id)?;
    super::identity_copy::save(host, config);
    storage.set_write_ahead_log(config.log.mainstem_write_ahead_log_enable);
    Ok(storage)
}

/// What clients are told to connect to. A port that the system chose and a host that was left open
/// are known only now.
fn advertised(
    host: &Host,
    config: &ServerConfig,
    bound: &[(Listener, BoundSocket)],
) -> Vec<AdvertisedListener> {
    let mut listeners = Vec::new();
    for listener in &config.advertised_listeners {
        let socket = bound.iter().find(|(other, _)| other.name == listener.name);
        let chosen = socket.map_or(0, |(_, socket)| socket.address().port());
        let name = match listener.host.as_str() {
            "" => host.network.own_name(),
            name => name.to_owned(),
        };
        listeners.push(AdvertisedListener {
            name: Text::from(listener.name.clone()),
            host: Text::from(name),
            port: if listener.port == 0 {
                chosen
            } else {
                listener.port
            },
            security_protocol: listener.protocol as i16,
        });
    }
    listeners
}

fn addresses(bound: &[(Listener, BoundSocket)]) -> Vec<(String, SocketAddr)> {
    bound
        .iter()
        .map(|(listener, socket)| (listener.name.clone(), socket.address()))
        .collect()
}

#[cfg(test)]
mod tests;
