//! All settings of the broker, its topics, groups and client metrics.
//!
//! Each setting is declared once, with its key, type, default, bounds and description. From that
//! come the typed field, the check of new values, the response to DescribeConfigs and the page
//! `docs/reference/configuration.md`, so they cannot differ.
//!
//! - [`config!`] declares settings that the code acts on. Each one is a field of a struct. The
//!   field is called like its key, with `_` in place of `.`: `segment.ms` is `segment_ms`.
//! - [`known!`] declares settings that are only checked and shown. They are marked "not acted on
//!   yet", or "without effect here" if Mainstem has nothing that they could change. Those that
//!   protect data or change results are refused; see [`ServerConfig::missing_feature`] and
//!   [`ServerConfig::review_changes`].
//!
//! The other parts of the platform describe their settings in a [`policy::Policy`].
//!
//! Values are text in Kafka's form until they are read: times in milliseconds, sizes in bytes,
//! lists with commas. Where `-1` means "no limit", the field is `None`.
//!
//! This crate reads no files, no environment variables and no clock. Callers pass the text.
//! Sources: KIP-226 (settings that change at run time), KIP-339 (incremental changes), KIP-524
//! (documentation and type in DescribeConfigs).
#![warn(missing_docs)]

mod alter;
mod broker;
mod error;
mod group;
mod layers;
mod listener;
mod macros;
mod names;
pub mod policy;
mod properties;
mod reference;
mod removed;
mod setting;
#[cfg(test)]
mod tests;
mod topic;
mod topic_rules;
mod unsupported;
mod value;

pub use alter::{Target, check_all, check_changes};
pub use broker::{
    AuthorizerConfig, BackupConfig, CleanerConfig, ClientQuotaConfig, DelegationTokenConfig,
    GroupConfig, LdapConfig, LogConfig, MissingFeature, ModernGroupConfig, NetworkConfig,
    NodeConfig, OAuthBearerConfig, QuorumConfig, QuotaConfig, ReplicaSelector, ReplicationConfig,
    SaslConfig, ServerConfig, ShareCoordinatorConfig, SilenceConfig, SslConfig, TransactionConfig,
    WithoutEffect,
};
pub use error::Error;
pub use group::{GroupSettings, ShareOffsetReset};
pub use layers::{Entry, Layers, Source, Synonym, describe_client_metrics};
pub use listener::{
    ConnectionOverrides, Listener, ProcessRoles, ProtocolMap, SecurityProtocol, Voter, Voters,
};
pub use names::{is_definition_topic, is_part_topic, matches_name};
pub use properties::{from_environment, parse_properties, read_properties};
pub use reference::reference_markdown;
pub use setting::{Bound, Effect, Importance, Scope, Setting, Type, Update};
pub use topic::{
    CleanupPolicy, Durability, RecordLimits, ReplicationPath, TimestampType, TopicCompression,
    TopicConfig,
};
pub use topic_rules::{TopicRules, TopicShape};
pub use value::Value;

/// Values by key, as text from a file, a record or a request.
pub type Properties = std::collections::BTreeMap<String, String>;

/// Names for use in declarations. `config!` and `known!` import them for their rows.
pub mod notation {
    pub use crate::setting::Importance::{High as HIGH, Low as LOW, Medium as MEDIUM};
    pub use crate::setting::Type::{
        Boolean as BOOLEAN, Class as CLASS, Double as DOUBLE, Int as INT, List as LIST,
        Long as LONG, Password as PASSWORD, Short as SHORT, String as STRING,
    };
    pub use crate::setting::Update::{ClusterWide as CLUSTER_WIDE, PerBroker as PER_BROKER};
    pub use crate::setting::{
        ACTED_ON, INTERNAL, MEANINGLESS, NO_DEFAULT, NOT_YET, also, at_least, at_most, between,
        falls_back_to, form, list_of, non_empty, one_of, one_of_ignoring_case, some_of,
    };
}

/// Returns all settings of a kind of resource, sorted by key.
pub fn settings(scope: Scope) -> &'static [Setting] {
    match scope {
        Scope::Broker => &broker::ALL,
        Scope::Topic => &topic::ALL,
        Scope::Group => &group::GROUP,
        Scope::ClientMetrics => &group::CLIENT_METRICS,
    }
}

/// Returns the setting with this key. A broker's setting can also be set for one listener, or for a
/// SASL mechanism of a listener: `listener.name.NAME.KEY`, `listener.name.NAME.MECHANISM.KEY`.
pub fn lookup(scope: Scope, key: &str) -> Result<&'static Setting, Error> {
    let settings = settings(scope);
    let exact = |key: &str| {
        settings
            .binary_search_by_key(&key, |setting| setting.key)
            .ok()
            .map(|at| &settings[at])
    };
    let under_listener = || {
        let (_listener, rest) = key
            .strip_prefix("listener.name.")
            .filter(|_| scope == Scope::Broker)?
            .split_once('.')?;
        exact(rest).or_else(|| exact(rest.split_once('.')?.1))
    };
    exact(key)
        .or_else(under_listener)
        .ok_or_else(|| unknown_key(settings, key))
}

/// Checks a broker setting that was given after `--override`. An unknown key is an error there, not
/// only a warning.
pub fn check_override(key: &str, value: &str) -> Result<(), Error> {
    lookup(Scope::Broker, key)?.check(value)
}

/// Returns the setting with this key. The error for an unknown key suggests the most similar one.
pub fn find<'a>(settings: &'a [Setting], key: &str) -> Result<&'a Setting, Error> {
    settings
        .iter()
        .find(|setting| setting.key == key)
        .ok_or_else(|| unknown_key(settings, key))
}

fn unknown_key(settings: &[Setting], key: &str) -> Error {
    let listed = settings
        .iter()
        .filter(|setting| !setting.internal)
        .map(|setting| setting.key);
    let nearest = policy::nearest(key, listed).filter(|_| removed::why_removed(key).is_none());
    Error::UnknownKey {
        key: key.to_owned(),
        nearest,
    }
}

/// Parses a value that was checked.
#[doc(hidden)]
pub fn typed<T: Value>(setting: &Setting, text: &str) -> Result<T, Error> {
    T::parse(text).ok_or_else(|| setting.bad_value(text))
}
