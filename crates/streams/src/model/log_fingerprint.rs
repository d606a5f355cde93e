//! Tells the topic of a committed offset from a later one of the same name.
use client::TopicId;

/// Hashes of a cluster id and a topic id, which fit into one entry of an offset's metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogFingerprint(pub(crate) i64);

impl LogFingerprint {
    /// Returns `None` for old brokers, whose topics have no ids.
    pub(crate) fn new(cluster_id: &str, topic_id: TopicId) -> Option<Self> {
        let cluster = i64::from(java::hash_code(cluster_id));
        // The last bytes of an id are random.
        let topic = i64::from(topic_id.0.as_u128() as u32);
        (!topic_id.is_none()).then_some(Self(cluster << 32 | topic))
    }

    /// Whether this is another topic of the same cluster. An offset from another cluster fits,
    /// because a mirror translates it, and copies its metadata.
    pub(crate) fn replaces(self, earlier: Self) -> bool {
        self != earlier && self.0 >> 32 == earlier.0 >> 32
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use uuid::Uuid;

    #[test]
    fn a_mirrored_topic_is_no_replacement() {
        let log =
            |cluster, topic| LogFingerprint::new(cluster, TopicId(Uuid::from_u128(topic))).unwrap();
        assert!(log("east", u128::MAX).replaces(log("east", 7)));
        assert!(!log("east", 7).replaces(log("east", 7)));
        assert!(!log("west", 8).replaces(log("east", 7)));
    }
}
