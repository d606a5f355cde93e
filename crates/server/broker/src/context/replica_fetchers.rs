//! Pure: how many loops copy from each leader.
use config::ServerConfig;

pub(crate) const SETTING: &str = "num.replica.fetchers";

/// Each loop takes a connection and a fetch session of its leader, and has a response in memory.
const MAX_DEFAULT_LOOPS: usize = 8;

/// Returns the setting, or else the default of a node with so many shards.
pub(crate) fn loops(config: &ServerConfig, shards: usize) -> u32 {
    if config.properties.contains_key(SETTING) {
        config
            .replication
            .num_replica_fetchers
            .unsigned_abs()
            .max(1)
    } else {
        default_loops(shards)
    }
}

/// With it, the two leaders of the smallest cluster get threads for half of the shards.
pub(crate) fn default_loops(shards: usize) -> u32 {
    (shards / 4).clamp(1, MAX_DEFAULT_LOOPS) as u32
}
