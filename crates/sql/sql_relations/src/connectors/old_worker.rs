//! Finds the settings that a Connect worker of an earlier release would accept and then ignore.
//!
//! During a rolling upgrade, the SQL servers can be newer than the workers.
use super::source_settings::{CONNECTIONS, REPLICA_IDENTITY};
use connect_api::{
    config_def::Settings,
    table_sink::{DECIMALS, EVENT_TARGET, ZERO_DATES},
};

/// The settings of release 0.4.0, with what a user calls them.
const NEW_SETTINGS: [(&str, &str); 5] = [
    (EVENT_TARGET, "a sink of events"),
    (DECIMALS, "the option decimals"),
    (ZERO_DATES, "the option zero_dates"),
    (CONNECTIONS, "the option connections"),
    (REPLICA_IDENTITY, "the option replica_identity"),
];
const EARLIER_RELEASES: [&str; 3] = ["0.1.", "0.2.", "0.3."];

/// Returns the first feature in the settings that needs a worker of release 0.4.0.
pub(super) fn new_feature(settings: &Settings) -> Option<&'static str> {
    NEW_SETTINGS
        .into_iter()
        .find(|(key, _)| settings.contains_key(*key))
        .map(|(_, feature)| feature)
}

pub(super) fn is_earlier_release(version: &str) -> bool {
    EARLIER_RELEASES.iter().any(|it| version.starts_with(it))
}
