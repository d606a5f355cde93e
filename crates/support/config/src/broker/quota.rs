//! Time windows over which rates are measured.

use crate::{Scope, config, known};
use base::ByteCount;

config! {
    /// Time windows over which rates are measured.
    pub struct QuotaConfig: Scope::Broker {
        /// Number of time windows over which the quotas of clients and the rate of new connections are measured.
        "quota.window.num" => quota_window_num: i32 = 11, at_least(1), LOW;
        /// Length of each window in `quota.window.num`. No new connection has to wait longer than one window for
        /// `max.connection.creation.rate`.
        "quota.window.size.seconds" => quota_window_size_seconds: i32 = 1, at_least(1), LOW;
    }
}

config! {
    /// Limits for changes of metadata, and for the metrics of clients.
    #[non_exhaustive]
    pub struct ClientQuotaConfig: Scope::Broker {
        /// Number of time windows over which changes of metadata are measured (KIP-599).
        "controller.quota.window.num" => controller_quota_window_num: i32 = 11, at_least(1), LOW;
        /// Length of each window in `controller.quota.window.num`.
        "controller.quota.window.size.seconds" => controller_quota_window_size_seconds: i32 = 1, at_least(1), LOW;
        /// Largest number of bytes of metrics that a client can send at once (KIP-714).
        "telemetry.max.bytes" => telemetry_max_bytes: ByteCount = ByteCount::mib(1), at_least(1), INT, LOW;
    }
}

known! {
    pub(super) fn known: Scope::Broker {
        /// Number of time windows over which moves between log directories are measured.
        "alter.log.dirs.replication.quota.window.num": INT = "11", at_least(1), LOW;
        /// Length of each window in `alter.log.dirs.replication.quota.window.num`.
        "alter.log.dirs.replication.quota.window.size.seconds": INT = "1", at_least(1), LOW;
        /// Java class that decides about quotas. Mainstem loads no Java classes.
        "client.quota.callback.class": CLASS, LOW, MEANINGLESS;
        /// Number of time windows over which Kafka measures throttled replication. Mainstem spreads the bytes evenly, and
        /// needs no windows.
        "replication.quota.window.num": INT = "11", at_least(1), LOW, MEANINGLESS;
        /// Length of each window in `replication.quota.window.num`. Mainstem needs no windows.
        "replication.quota.window.size.seconds": INT = "1", at_least(1), LOW, MEANINGLESS;
    }
}
