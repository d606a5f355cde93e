//! What every other layer may use: the node's settings, ids, metadata and metrics, and a few small
//! tools.
pub(crate) mod access_control;
pub(crate) mod audit_topic;
pub(crate) mod client_metrics;
pub(crate) mod clock;
pub(crate) mod config_view;
pub(crate) mod contact;
pub(crate) mod error;
pub(crate) mod error_message;
mod group_settings;
pub(crate) mod internal_topics;
pub(crate) mod limits;
pub(crate) mod live_settings;
pub(crate) mod marks;
pub(crate) mod metrics;
pub(crate) mod part_states;
pub(crate) mod part_topics;
pub(crate) mod principal;
pub(crate) mod progress;
pub(crate) mod quotas;
pub(crate) mod read_threads;
pub(crate) mod replica_fetchers;
pub(crate) mod security;
pub(crate) mod tasks;
pub(crate) mod write_gate;
pub(crate) mod zookeeper;

use self::security::Security;
use ::metadata::{MetadataImage, Partition};
use access_control::AccessControl;
use base::{BrokerEpoch, NodeId, Offset};
use client_metrics::ClientMetrics;
use clock::Clock;
use config::ServerConfig;
use contact::Contact;
use group_settings::GroupSettingsCache;
use host::Host;
use metrics::Metrics;
use quorum::MetadataFeed;
use quotas::Quotas;
use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicI64, AtomicU8, Ordering},
};
use tokio::sync::watch;
use wire::Text;
use write_gate::WriteGate;

/// The facts about this node that every service needs. It owns no service, so any service can hold
/// it.
#[derive(Debug)]
pub(crate) struct NodeContext {
    pub host: Host,
    pub config: ServerConfig,
    pub security: Arc<Security>,
    pub node_id: NodeId,
    pub cluster_id: Text,
    /// Names of the listeners, by the index that a connection carries.
    pub listener_names: Vec<Text>,
    /// The metadata of the cluster. Whoever only reads it need not know where it comes from.
    pub metadata: MetadataFeed,
    pub metrics: Metrics,
    /// `None` without an authorizer: everybody may do everything.
    pub access_control: Option<AccessControl>,
    pub quotas: Quotas,
    pub client_metrics: ClientMetrics,
    /// The id of the remote store, which is known before the registration.
    pub store_id: std::sync::OnceLock<String>,
    pub parts: part_states::PartStates,
    pub clock: Arc<Clock>,
    pub writes: Arc<WriteGate>,
    broker_epoch: AtomicI64,
    backup_horizon_ms: AtomicI64,
    /// The offset after the last metadata record that is applied here.
    applied: watch::Sender<Offset>,
    running: AtomicBool,
    /// A [`Contact`]. Each produce and fetch reads it.
    contact: AtomicU8,
    group_settings: GroupSettingsCache,
}

impl NodeContext {
    pub(crate) fn new(
        host: Host,
        config: ServerConfig,
        security: Arc<Security>,
        cluster_id: Text,
        listener_names: Vec<Text>,
        metadata: MetadataFeed,
        access_control: Option<AccessControl>,
    ) -> Self {
        let shards = match usize::try_from(config.node.mainstem_shards) {
            Ok(count @ 1..) => count,
            _ => host.threads.cores(),
        };
        Self {
            node_id: config.node.node_id,
            metrics: Metrics::new(shards, listener_names.len()),
            quotas: Quotas::new(&config),
            client_metrics: ClientMetrics::new(&config),
            broker_epoch: AtomicI64::new(BrokerEpoch::NONE.0),
            backup_horizon_ms: AtomicI64::new(
                config
                    .backup()
                    .mainstem_backup_url
                    .map_or(i64::MAX, |_| i64::MIN),
            ),
            applied: watch::Sender::new(Offset::ZERO),
            running: AtomicBool::new(false),
            store_id: Default::default(),
            parts: Default::default(),
            clock: Arc::new(Clock::new(config.node.node_id)),
            writes: Arc::new(WriteGate::new(config.backup().mainstem_site.is_some())),
            contact: AtomicU8::new(Contact::Controller as u8),
            group_settings: GroupSettingsCache::default(),
            host,
            config,
            security,
            cluster_id,
            listener_names,
            metadata,
            access_control,
        }
    }

    /// The newest committed metadata.
    pub(crate) fn image(&self) -> Arc<MetadataImage> {
        self.metadata.image()
    }

    /// Whoever deletes by time asks [`Clock::expiry_ms`] instead.
    pub(crate) fn now_ms(&self) -> i64 {
        self.clock.now_ms()
    }

    pub(crate) fn broker_epoch(&self) -> BrokerEpoch {
        BrokerEpoch(self.broker_epoch.load(Ordering::Acquire))
    }

    pub(crate) fn set_broker_epoch(&self, epoch: BrokerEpoch) {
        self.broker_epoch.store(epoch.0, Ordering::Release);
    }

    /// No restore point names an object that tiered storage has dropped before this time.
    pub(crate) fn backup_horizon_ms(&self) -> i64 {
        self.backup_horizon_ms.load(Ordering::Relaxed)
    }

    pub(crate) fn set_backup_horizon_ms(&self, time_ms: i64) {
        self.backup_horizon_ms.store(time_ms, Ordering::Relaxed);
    }

    /// Waits until the metadata up to `offset` is applied on this broker.
    pub(crate) async fn wait_until_applied(&self, offset: Offset) {
        let mut applied = self.applied.subscribe();
        // The sender lives in `self`.
        let _ = applied.wait_for(|next| *next > offset).await;
    }

    /// Waits until the metadata meets a condition, and it is applied on this broker.
    pub(crate) async fn wait_for_metadata(&self, has: impl Fn(&MetadataImage) -> bool) {
        let mut changes = self.metadata.changes();
        while !has(changes.image()) {
            if changes.next_image().await.is_none() {
                return;
            }
        }
        self.wait_until_applied(changes.image().last_offset()).await;
    }

    /// Everything below `offset` is applied.
    pub(crate) fn set_applied(&self, offset: Offset) {
        self.applied.send_replace(offset);
    }

    /// The last offset applied.
    pub(crate) fn applied_offset(&self) -> Offset {
        Offset(self.applied.borrow().0 - 1)
    }

    pub(crate) fn contact(&self) -> Contact {
        [Contact::Controller, Contact::BrokersOnly, Contact::Isolated]
            [usize::from(self.contact.load(Ordering::Relaxed))]
    }

    /// Returns the former value. Only one task calls this.
    pub(crate) fn replace_contact(&self, contact: Contact) -> Contact {
        let former = self.contact();
        self.contact.store(contact as u8, Ordering::Relaxed);
        former
    }

    /// The number of threads that serve connections. Other pools grow with it.
    pub(crate) fn shard_count(&self) -> usize {
        self.metrics.shards.len()
    }

    /// Whether other brokers may lead this one's partitions by now. It then serves only those
    /// without other replicas.
    pub(crate) fn is_isolated(&self) -> bool {
        self.contact() == Contact::Isolated
    }

    /// The leader of a partition that clients are sent to.
    pub(crate) fn leader_for_clients(&self, partition: &Partition) -> Option<NodeId> {
        if self.is_isolated() {
            contact::leader_without(self.node_id, partition)
        } else {
            partition.leader
        }
    }

    pub(crate) fn set_running(&self, running: bool) {
        self.running.store(running, Ordering::Release);
    }

    /// Whether the start is complete, and the shutdown has not begun.
    pub(crate) fn is_running(&self) -> bool {
        self.running.load(Ordering::Acquire)
    }

    /// Returns the rules of the audit topic, if it is turned on and has this name.
    pub(crate) fn audit_topic_named(&self, name: &str) -> Option<&audit_topic::AuditTopic> {
        self.access_control
            .as_ref()?
            .audit_topic
            .as_ref()
            .filter(|_| name == telemetry::audit::TOPIC)
    }
}
