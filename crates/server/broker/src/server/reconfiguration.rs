//! Hands broker settings that change at run time to the services that read them (KIP-226).
use crate::{
    cluster::{cordons, dynamic_config},
    context::{
        NodeContext,
        limits::{ConnectionLimits, Limits},
        live_settings,
    },
    coordinators::transactions::TransactionCoordinator,
    partitions::{cleaning::Cleaning, replicas::Fetchers, replication_state::ReplicationState},
};
use ::metadata::MetadataImage;
use std::sync::Arc;
use storage::LogManager;

#[derive(Clone, Debug)]
pub(crate) struct Reconfigurer {
    pub node: Arc<NodeContext>,
    pub connection_limits: Arc<ConnectionLimits>,
    pub cleaning: Arc<Cleaning>,
    pub fetchers: Arc<Fetchers>,
    pub replication: Arc<ReplicationState>,
    pub storage: Arc<LogManager>,
    pub transactions: Arc<TransactionCoordinator>,
}

impl Reconfigurer {
    pub(crate) fn apply(&self, image: &MetadataImage) {
        self.storage
            .set_cordoned(cordons::configured(&self.node, image, &self.storage));
        self.storage
            .set_keeps_removed(live_settings::undo_retention_ms(&self.node) > 0);

        let config = match dynamic_config::current(&self.node, image) {
            Ok(config) => config,
            Err(error) => {
                tracing::error!(%error, "the broker's settings that were made at run time are not in force");
                return;
            }
        };
        self.connection_limits
            .configure(Limits::of(&config, &self.node.listener_names));
        self.node.security.configure(&config);
        self.cleaning.configure(&live_settings::of_cleaner(&config));
        self.fetchers.configure(&config);
        self.replication.configure(&config);
        self.transactions.set_verification(
            config
                .transactions()
                .transaction_partition_verification_enable,
        );
        self.storage
            .set_threads_per_directory(config.log.num_recovery_threads_per_data_dir);
        self.storage
            .set_producer_id_expiration(config.log.producer_id_expiration_ms);
    }
}
