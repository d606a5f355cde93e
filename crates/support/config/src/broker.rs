//! The settings of brokers and controllers, in one file for each area.
//!
//! Settings that the code acts on are typed fields. [`ServerConfig`] has all of them, and the
//! listeners. The other settings are only checked and shown.

mod access;
mod backup;
mod cleaner;
mod group;
mod http;
mod ldap;
mod log;
mod log_defaults;
mod metrics;
mod missing;
mod modern_groups;
mod network;
mod node;
mod quorum;
mod quota;
mod remote;
mod replication;
mod sasl;
mod security;
mod server;
mod share_coordinator;
mod silence;
mod ssl;
mod transaction;

pub use access::{AuthorizerConfig, DelegationTokenConfig};
pub use backup::BackupConfig;
pub use cleaner::CleanerConfig;
pub use group::GroupConfig;
pub use ldap::LdapConfig;
pub use log::LogConfig;
pub use missing::{MissingFeature, WithoutEffect};
pub use modern_groups::ModernGroupConfig;
pub use network::NetworkConfig;
pub use node::NodeConfig;
pub use quorum::QuorumConfig;
pub use quota::{ClientQuotaConfig, QuotaConfig};
pub use replication::{ReplicaSelector, ReplicationConfig};
pub use sasl::{OAuthBearerConfig, SaslConfig};
pub(crate) use security::{is_for_listeners, names_java_code};
pub use server::ServerConfig;
pub use share_coordinator::ShareCoordinatorConfig;
pub use silence::SilenceConfig;
pub use ssl::SslConfig;
pub use transaction::TransactionConfig;

use crate::Setting;
use base::ColdSort;
use std::sync::LazyLock;

/// The settings by area, in the order of the reference page: first the areas whose settings have an
/// effect.
pub(crate) static SECTIONS: LazyLock<Vec<(&'static str, Vec<Setting>)>> = LazyLock::new(|| {
    let both = |typed: &[Setting], known: Vec<Setting>| [typed.to_vec(), known].concat();
    vec![
        (
            "The node",
            [
                NodeConfig::settings(),
                SilenceConfig::settings(),
                &node::known(),
            ]
            .concat(),
        ),
        (
            "Listeners and connections",
            both(NetworkConfig::settings(), network::known()),
        ),
        ("Logs", both(LogConfig::settings(), log::known())),
        ("Defaults for topics", log_defaults::known()),
        (
            "Compaction",
            both(CleanerConfig::settings(), cleaner::known()),
        ),
        (
            "Groups and offsets",
            both(GroupConfig::settings(), group::known()),
        ),
        (
            "The metadata quorum",
            both(QuorumConfig::settings(), quorum::known()),
        ),
        (
            "Replication",
            both(ReplicationConfig::settings(), replication::known()),
        ),
        (
            "Quotas",
            [
                QuotaConfig::settings(),
                ClientQuotaConfig::settings(),
                &quota::known(),
            ]
            .concat(),
        ),
        (
            "Transactions",
            both(TransactionConfig::settings(), transaction::known()),
        ),
        (
            "Consumer, share and streams groups",
            both(ModernGroupConfig::settings(), modern_groups::known()),
        ),
        (
            "Share state",
            both(
                ShareCoordinatorConfig::settings(),
                share_coordinator::known(),
            ),
        ),
        ("TLS", both(SslConfig::settings(), ssl::known())),
        (
            "SASL",
            [
                SaslConfig::settings(),
                OAuthBearerConfig::settings(),
                &sasl::known(),
            ]
            .concat(),
        ),
        ("LDAP", LdapConfig::settings().to_vec()),
        (
            "Access control",
            [
                AuthorizerConfig::settings(),
                DelegationTokenConfig::settings(),
            ]
            .concat(),
        ),
        ("Tiered storage", remote::known()),
        ("Backup", BackupConfig::settings().to_vec()),
        ("Security of the admin port", http::known()),
        ("Metrics", metrics::known()),
    ]
});

pub(crate) static ALL: LazyLock<Vec<Setting>> = LazyLock::new(|| {
    let mut all: Vec<Setting> = SECTIONS
        .iter()
        .flat_map(|(_, settings)| settings)
        .cloned()
        .collect();
    all.cold_sort_by_key(|setting| setting.key);
    all
});
