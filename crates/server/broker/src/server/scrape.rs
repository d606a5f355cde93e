//! What `/metrics` says: Kafka's names as the common JMX exporter rules spell them, and those of
//! kafka_exporter.
//!
//! Everything is computed at the scrape, from counters and from the state itself. A metric of
//! Kafka's that nothing here could give a true value is not written: a board then shows a gap, not
//! a zero that would be believed.
mod cleaner;
mod clients;
mod cluster;
mod disks;
pub(super) mod groups;
mod health;
mod logs;
mod replication;
mod requests;
mod security;
mod share;
mod tiering;
mod time_lag;
mod transactions;

use crate::{api::services::Services, context::metrics::Totals};
use std::time::{Duration, Instant};
use telemetry::{Encoder, collect_process};

/// The partitions whose leaders and replicas a node reports under the names of kafka_exporter.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PartitionScope {
    All,
    /// Those that it leads, so that sums over all nodes count each once. The live broker with the
    /// lowest id also has those without a leader.
    Own,
}

pub(crate) async fn text(services: &Services, scope: PartitionScope) -> String {
    let mut encoder = Encoder::default();
    {
        let totals = services.node.metrics.totals();
        let mut recent = services.node.metrics.recent.lock();
        let (earlier, elapsed) = recent.base(Instant::now(), &totals);
        let lately = MetricsWindow {
            totals: &totals,
            earlier,
            elapsed,
        };
        requests::write(services, &lately, &mut encoder);
        cluster::write_unclean_elections(&lately, &mut encoder);
        logs::write_flushes(&lately, &mut encoder);
    }
    health::write(services, &mut encoder);
    services.node.parts.write_metrics(&mut encoder);
    security::write(&services.node.security, &mut encoder);
    cluster::write(services, scope, &mut encoder);
    replication::write(services, &mut encoder);
    logs::write(services, &mut encoder);
    disks::write(services, &mut encoder);
    cleaner::write(services, &mut encoder);
    tiering::write(services, &mut encoder);
    if let Some(backups) = services.backups.get() {
        backups.write_metrics(services.node.now_ms(), &mut encoder);
    }

    transactions::write(services, &mut encoder);
    groups::write(services, &mut encoder).await;
    share::write(services, &mut encoder).await;
    clients::write(&services.node, &mut encoder);
    telemetry::audit::collect(&mut encoder);
    collect_process(&mut encoder);
    encoder.into_text()
}

/// The metrics of a node that starts or stops. Its partitions have no roles, and its metadata may
/// be old, so it says nothing about them.
pub(crate) fn text_while_not_running(services: Option<&Services>) -> String {
    let mut encoder = Encoder::default();
    health::write_while_not_running(services, &mut encoder);
    collect_process(&mut encoder);
    encoder.into_text()
}

/// What was counted, and what of it came long ago.
struct MetricsWindow<'a> {
    totals: &'a Totals,
    earlier: &'a Totals,
    /// Since the earlier ones.
    elapsed: Duration,
}
