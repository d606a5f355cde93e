use std::time::Duration;

/// The settings of a [`Shard`](crate::Shard). The defaults are Kafka's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionConfig {
    /// `transaction.max.timeout.ms`.
    pub max_timeout: Duration,
    /// `transactional.id.expiration.ms`.
    pub id_expiration: Duration,
    /// `transaction.remove.expired.transaction.cleanup.interval.ms`.
    pub expiration_check_interval: Duration,
    /// How long a request waits for the previous transaction to end
    /// (`add.partitions.to.txn.retry.backoff.max.ms`).
    pub max_wait: Duration,
}

impl Default for TransactionConfig {
    fn default() -> Self {
        Self {
            max_timeout: Duration::from_secs(15 * 60),
            id_expiration: Duration::from_secs(7 * 24 * 3600),
            expiration_check_interval: Duration::from_secs(3600),
            max_wait: Duration::from_millis(100),
        }
    }
}
