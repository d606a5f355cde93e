//! Numbers among the broker's settings that background work reads anew for each step, because they
//! change at run time.
use crate::context::NodeContext;
use ::metadata::ConfigResource;
use base::ByteCount;
use config::{CleanerConfig, ServerConfig};
use host::memory::Pool;

/// Returns the value that is set for this broker, or for the cluster, or in the file, or the
/// default. Without any, it is 0.
pub(crate) fn number(node: &NodeContext, key: &str) -> u64 {
    let image = node.image();
    let set = |resource| image.config(&resource)?.get(key)?.trim().parse().ok();
    let dynamic =
        set(ConfigResource::broker(node.node_id)).or_else(|| set(ConfigResource::CLUSTER));
    dynamic
        .or_else(|| node.config.number(key).ok()?.try_into().ok())
        .unwrap_or(0)
}

/// Returns the size of a buffer. A default is cut to what the process can spare.
pub(crate) fn buffer_bytes(config: &ServerConfig, key: &str) -> u64 {
    let bytes = config.number(key).map_or(0, i64::unsigned_abs);
    if config.properties.contains_key(key) {
        return bytes;
    }
    bytes.min(Pool::process().budget().of_broker_buffer() as u64)
}

/// Returns the settings of the cleaner, with such a buffer.
pub(crate) fn of_cleaner(config: &ServerConfig) -> CleanerConfig {
    let bytes = buffer_bytes(config, "log.cleaner.dedupe.buffer.size");
    CleanerConfig {
        log_cleaner_dedupe_buffer_size: ByteCount(bytes),
        ..config.cleaner.clone()
    }
}

/// Like [`number`], for a switch that is off by default.
pub(crate) fn flag(node: &NodeContext, key: &str) -> bool {
    let image = node.image();
    let is_on = |value: &str| value.trim().eq_ignore_ascii_case("true");
    let set = |resource| Some(is_on(image.config(&resource)?.get(key)?));
    let dynamic =
        set(ConfigResource::broker(node.node_id)).or_else(|| set(ConfigResource::CLUSTER));
    dynamic.unwrap_or_else(|| {
        node.config
            .properties
            .get(key)
            .is_some_and(|value| is_on(value))
    })
}

/// Returns how long deleted data is kept.
pub(crate) fn undo_retention_ms(node: &NodeContext) -> i64 {
    i64::try_from(number(node, "mainstem.undo.retention.ms")).unwrap_or(i64::MAX)
}
