//! Throttles and moves of replicas.
use crate::api::services::Services;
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
}
