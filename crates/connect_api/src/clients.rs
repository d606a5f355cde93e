//! Pure: the settings with which a connector reaches the Kafka cluster of its worker.

use crate::config_def::Settings;
use std::fmt;

/// The settings of Kafka clients, as the worker uses them for one connector: the worker's own, then
/// those with `producer.`, `consumer.` or `admin.`, then the connector's overrides. The keys have
/// no prefix.
///
/// They can have secrets, so printing them shows no value.
#[derive(Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClientSettings {
    /// The settings of a producer.
    pub producer: Settings,
    /// The settings of a consumer.
    pub consumer: Settings,
    /// The settings of an admin client.
    pub admin: Settings,
}

impl fmt::Debug for ClientSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientSettings").finish_non_exhaustive()
    }
}
