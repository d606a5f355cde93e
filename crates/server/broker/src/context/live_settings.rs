//! Numbers among the broker's settings that background work reads anew for each step, because they
//! change at run time.
use crate::context::NodeContext;
use ::metadata::ConfigResource;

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

/// The same for a switch that is off by default.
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
