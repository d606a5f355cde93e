//! The transaction coordinator and its topic.

use crate::{Scope, config, known};
use base::ByteCount;
use std::time::Duration;

config! {
    /// The settings of the transaction coordinator, and of partitions that take part in transactions.
    #[non_exhaustive]
    pub struct TransactionConfig: Scope::Broker {
        /// How long the broker tries to add a partition to a transaction while the previous transaction is still
        /// ending.
        "add.partitions.to.txn.retry.backoff.max.ms" => add_partitions_to_txn_retry_backoff_max_ms: Duration =
            Duration::from_millis(100), at_least(0), HIGH, INT;
        /// Pause between two attempts to add a partition to a transaction while the previous transaction is still
        /// ending.
        "add.partitions.to.txn.retry.backoff.ms" => add_partitions_to_txn_retry_backoff_ms: Duration =
            Duration::from_millis(20), at_least(1), HIGH, INT;
        /// Longest transaction timeout that a producer can ask for.
        "transaction.max.timeout.ms" => transaction_max_timeout_ms: Duration = Duration::from_secs(900),
            at_least(1), HIGH, INT;
        /// Whether the leader of a partition asks the coordinator if a transaction has begun before it accepts its
        /// records (KIP-890).
        "transaction.partition.verification.enable" => transaction_partition_verification_enable: bool = true,
            LOW, CLUSTER_WIDE;
        /// How often the broker looks for unused transactional ids to forget.
        "transaction.remove.expired.transaction.cleanup.interval.ms"
            => transaction_remove_expired_transaction_cleanup_interval_ms: Duration =
            Duration::from_secs(3600), at_least(1), LOW, INT;
        /// Bytes that are read at once from `__transaction_state` when transactions are loaded.
        "transaction.state.log.load.buffer.size" => transaction_state_log_load_buffer_size: ByteCount =
            ByteCount::mib(5), at_least(1), HIGH, INT;
        /// How long an unused transactional id is remembered.
        "transactional.id.expiration.ms" => transactional_id_expiration_ms: Duration = Duration::from_secs(604_800),
            at_least(1), HIGH, INT;
    }
}

known! {
    pub(super) fn known: Scope::Broker {
        /// How often Kafka looks for transactions that have timed out. Mainstem aborts each one at its timeout.
        "transaction.abort.timed.out.transaction.cleanup.interval.ms": INT = "10000", at_least(1), LOW, MEANINGLESS;
        /// `min.insync.replicas` of `__transaction_state`, and at most its number of replicas.
        "transaction.state.log.min.isr": INT = "2", at_least(1), HIGH, ACTED_ON;
        /// Number of partitions of `__transaction_state`. Do not change it after the topic was created.
        "transaction.state.log.num.partitions": INT = "50", at_least(1), HIGH, ACTED_ON;
        /// Number of replicas of `__transaction_state`, and at most the number of brokers.
        "transaction.state.log.replication.factor": SHORT = "3", at_least(1), HIGH, ACTED_ON;
        /// Segment size of `__transaction_state`.
        "transaction.state.log.segment.bytes": INT = "104857600", at_least(1), HIGH, ACTED_ON;
        /// Whether a producer can keep a transaction open across a restart (KIP-939).
        "transaction.two.phase.commit.enable": BOOLEAN = "false", LOW;
    }
}
