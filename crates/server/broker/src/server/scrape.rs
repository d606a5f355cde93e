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

use self::{groups::GroupMetrics, share::ShareProgress};
use crate::{api::services::Services, context::metrics::Totals};
use std::time::{Duration, Instant};
use telemetry::{Encoder, collect_process};

/// How long a scrape waits for a coordinator. Its responses wait for the high watermark, which stands
/// still while too few replicas are in sync, and the node's other metrics matter most just then.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(3);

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
    let (groups, shares) = tokio::join!(
        GroupMetrics::collect(services),
        ShareProgress::collect(services)
    );
    groups::write(services, groups.as_ref(), &mut encoder);
    share::write(services, &shares, &mut encoder);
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::TestServer;
    use testkit::commit_request;

    const OFFSET: &str = "kafka_consumergroup_current_offset{";
    const GROUP_COUNT: &str = "kafka_coordinator_group_groupmetadatamanager_numgroups ";

    #[tokio::test(flavor = "multi_thread")]
    async fn a_coordinator_that_cannot_commit_costs_only_the_metrics_of_groups() {
        let server = TestServer::start(&[
            ("offsets.topic.num.partitions", "1"),
            ("offsets.commit.timeout.ms", "600000"),
        ])
        .await;
        let scrape = || text(server.services(), PartitionScope::All);
        let mut wire = server.connect();
        wire.create("t", 1);
        wire.find_coordinator("readers");
        wire.ask(8, &commit_request("readers", "t", 0, 1));
        assert!(scrape().await.contains(OFFSET));

        let disk = server.hold_disk("__consumer_offsets", 0);
        wire.send(8, &commit_request("readers", "t", 0, 2));
        assert!(!wire.has_bytes_within(Duration::from_millis(500)));

        let page = tokio::time::timeout(10 * COORDINATOR_TIMEOUT, scrape())
            .await
            .unwrap();
        assert!(page.contains("kafka_controller_kafkacontroller_activecontrollercount 1"));
        assert!(!page.contains(OFFSET) && !page.contains(GROUP_COUNT));

        drop(disk);
        wire.receive::<protocol::OffsetCommitRequest>(8);
        let page = scrape().await;
        assert!(page.contains(OFFSET) && page.contains(GROUP_COUNT));
    }
}
