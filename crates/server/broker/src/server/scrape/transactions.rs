//! Transactions: those that are coordinated here, and how far open ones hold back the readers of
//! the partitions led here.
use crate::api::services::Services;
use std::sync::atomic::Ordering::Relaxed;
use telemetry::{Encoder, Kind};

/// As in Kafka, a transaction is late this long after the longest timeout.
const LATE_PADDING_MS: i64 = 5 * 60 * 1000;

pub(super) fn write(services: &Services, encoder: &mut Encoder) {
    let shards = services.transactions.runtime.shards();
    let counts: Vec<_> = shards
        .iter()
        .filter_map(|shard| shard.inspect(txn::Shard::counts))
        .collect();
    let sum = |count: fn(&txn::Counts) -> usize| counts.iter().map(count).sum::<usize>();
    encoder.gauge(
        "mainstem_transactional_ids",
        "Transactional ids coordinated here.",
        sum(|counts| counts.ids),
    );
    encoder.gauge(
        "mainstem_transactions_open",
        "Open transactions coordinated here.",
        sum(|counts| counts.open),
    );
    let help = "Transactions coordinated here whose markers are being written.";
    encoder.gauge(
        "mainstem_transactions_ending",
        help,
        sum(|counts| counts.ending),
    );
    let help = "Transactions that this broker has ended because their markers were lost.";
    let lost = services.transactions.lost_markers.load(Relaxed);
    encoder.counter("mainstem_transactions_lost_markers_total", help, lost);

    let max_timeout_ms =
        i64::try_from(services.transactions.config.max_timeout.as_millis()).unwrap_or(0);
    let late_since_ms = services.node.now_ms() - max_timeout_ms - LATE_PADDING_MS;
    let mut late = 0_usize;
    let help = "Committed offsets that open transactions hide from read_committed consumers.";
    let mut family = encoder.family(
        "kafka_cluster_partition_laststableoffsetlag",
        Kind::Gauge,
        help,
    );
    for topic in services.topics.load().iter() {
        for (index, partition) in &topic.partitions {
            let lag = (partition.high_watermark() - partition.log.last_stable_offset()).max(0);
            family.sample(
                &[("topic", &*topic.name), ("partition", &*index.to_string())],
                lag,
            );
            late += usize::from(lag > 0 && partition.log.has_transaction_idle_since(late_since_ms));
        }
    }
    let help =
        "Partitions with a transaction that has been open for longer than any timeout allows.";
    encoder.gauge(
        "kafka_server_replicamanager_partitionswithlatetransactionscount",
        help,
        late,
    );
}
