//! Throttles and moves of replicas, and replication between racks.
use crate::{
    api::services::Services,
    partitions::relay::{Relay, health},
};
use std::sync::atomic::Ordering::Relaxed;
use telemetry::{Encoder, Kind};

pub(super) fn write(services: &Services, encoder: &mut Encoder) {
    let state = &services.replication;
    let leader = &state.leader_throttle;
    let follower = &state.follower_throttle;
    let help = "Bytes of throttled replicas that were sent or copied while they were not in sync.";
    encoder
        .family(
            "mainstem_replication_throttled_bytes_total",
            Kind::Counter,
            help,
        )
        .sample(&[("side", "leader")], leader.bytes())
        .sample(&[("side", "follower")], follower.bytes());

    let help = "The rate of the replication throttle, or 0 if there is none.";
    encoder
        .family(
            "mainstem_replication_throttle_bytes_per_second",
            Kind::Gauge,
            help,
        )
        .sample(&[("side", "leader")], leader.rate().unwrap_or(0))
        .sample(&[("side", "follower")], follower.rate().unwrap_or(0));

    let help = "New replicas that are not copied, because their disk is nearly full.";
    encoder.gauge(
        "mainstem_replication_paused_moves",
        help,
        state.paused_moves.load(Relaxed),
    );

    let help = "Bytes that this leader has sent directly to followers in other racks.";
    encoder
        .family(
            "mainstem_replication_cross_rack_bytes_total",
            Kind::Counter,
            help,
        )
        .sample(&[], state.cross_rack_bytes.load(Relaxed));

    let relay = services.relay.as_deref();
    if health::is_wanted(&services.topics.load()) {
        let is_falling_back = health::missing_setting(&services.node, relay).is_some()
            || relay.is_some_and(|relay| relay.health.is_falling_back());
        let help = "1 while replication that should go through the bucket goes directly.";
        encoder.gauge(
            "mainstem_replication_bucket_fallback",
            help,
            u64::from(is_falling_back),
        );
    }
    if let Some(relay) = relay {
        write_transfers(relay, encoder);
    }
}

fn write_transfers(relay: &Relay, encoder: &mut Encoder) {
    let uploads = &relay.health.uploads;
    let downloads = &relay.health.downloads;
    let help = "Bytes that were replicated through the bucket.";
    encoder
        .family(
            "mainstem_replication_bucket_bytes_total",
            Kind::Counter,
            help,
        )
        .sample(&[("direction", "upload")], uploads.bytes.load(Relaxed))
        .sample(&[("direction", "download")], downloads.bytes.load(Relaxed));

    let help = "Transfers for replication that have failed or timed out.";
    encoder
        .family(
            "mainstem_replication_bucket_failures_total",
            Kind::Counter,
            help,
        )
        .sample(&[("direction", "upload")], uploads.failures.load(Relaxed))
        .sample(
            &[("direction", "download")],
            downloads.failures.load(Relaxed),
        );

    let requests = relay.store.counts();
    let help = "Requests to the bucket for replication.";
    encoder
        .family(
            "mainstem_replication_bucket_requests_total",
            Kind::Counter,
            help,
        )
        .sample(&[("operation", "get")], requests.get.load(Relaxed))
        .sample(&[("operation", "put")], requests.put.load(Relaxed))
        .sample(&[("operation", "list")], requests.list.load(Relaxed))
        .sample(&[("operation", "delete")], requests.delete.load(Relaxed));
}
