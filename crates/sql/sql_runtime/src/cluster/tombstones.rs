//! How long the topic of a table keeps the deletion of a key.
use super::topic_settings::topic_settings;
use client::Cluster;
use std::collections::BTreeMap;

/// Returns `None` if the topic keeps tombstones for ever, or the brokers do not tell.
pub async fn tombstone_retention_ms(cluster: &Cluster, topic: &str) -> Option<i64> {
    retention_of(&topic_settings(cluster, topic).await.ok()?)
}

fn retention_of(settings: &BTreeMap<String, String>) -> Option<i64> {
    let name = if settings.get("cleanup.policy")?.contains("compact") {
        "delete.retention.ms"
    } else {
        "retention.ms"
    };
    let retention_ms: i64 = settings.get(name)?.parse().ok()?;
    (retention_ms >= 0).then_some(retention_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cleanup_policy_decides_how_long_a_tombstone_stays() {
        let retention = |policy: &str, retention_ms: &str| {
            let settings = [
                ("cleanup.policy", policy),
                ("retention.ms", retention_ms),
                ("delete.retention.ms", "5"),
            ];
            let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned()));
            retention_of(&BTreeMap::from(settings))
        };

        assert_eq!(retention("compact", "7"), Some(5));
        assert_eq!(retention("delete", "7"), Some(7));
        assert_eq!(retention("delete", "-1"), None);
        assert_eq!(retention_of(&BTreeMap::new()), None);
    }
}
