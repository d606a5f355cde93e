//! Damage in the logs, the scrubber, and moves between log directories.
use crate::api::services::Services;
use base::ColdSort;
use storage::DamageSummary;
use telemetry::{Encoder, Kind};

type DamageGauge = (&'static str, &'static str, fn(&DamageSummary) -> u64);

const DAMAGE_GAUGES: [DamageGauge; 3] = [
    (
        "mainstem_log_damaged_places",
        "Damaged places that readers cannot pass.",
        |damage| damage.damaged_places,
    ),
    (
        "mainstem_log_missing_offsets",
        "Offsets whose records are lost.",
        |damage| damage.missing_offsets,
    ),
    (
        "mainstem_log_set_aside_bytes",
        "Size of the files that recovery has set aside.",
        |damage| damage.set_aside_bytes,
    ),
];

pub(super) fn write(services: &Services, encoder: &mut Encoder) {
    damage(services, encoder);
    scrubber(services, encoder);
    if let Some(voter) = services.controller.voter() {
        let help = "How often this controller has found its metadata log damaged.";
        encoder.counter(
            "mainstem_metadata_log_damage_total",
            help,
            voter.log_damage().found,
        );
    }

    let of_topics: u64 = services
        .storage
        .kept_logs()
        .iter()
        .map(|log| log.bytes)
        .sum();
    let of_records: u64 = services
        .storage
        .logs()
        .iter()
        .map(|log| log.removed_bytes())
        .sum();
    encoder.gauge(
        "mainstem_undo_kept_bytes",
        "Size of the deleted topics and removed segments that are kept for an undo.",
        of_topics + of_records,
    );

    let moves = services.storage.moves();
    let paused = moves.iter().filter(|described| described.is_paused).count();
    encoder.gauge(
        "mainstem_log_directory_moves",
        "Replicas that move to another log directory.",
        moves.len(),
    );
    encoder.gauge(
        "mainstem_log_directory_moves_paused",
        "Moves that wait for free space.",
        paused,
    );
}

/// Only logs with damage have samples.
fn damage(services: &Services, encoder: &mut Encoder) {
    let logs = services.storage.logs();
    let all = logs.iter().map(|log| (log.partition(), log.damage()));
    let mut damaged: Vec<_> = all
        .filter(|(_, damage)| *damage != DamageSummary::default())
        .collect();
    damaged.cold_sort_by_key(|(partition, _)| *partition);

    for (name, help, gauge) in DAMAGE_GAUGES {
        let mut family = encoder.family(name, Kind::Gauge, help);
        for (partition, damage) in damaged.iter().filter(|(_, damage)| gauge(damage) > 0) {
            let labels = [
                ("topic", &*partition.topic),
                ("partition", &*partition.partition.to_string()),
            ];
            family.sample(&labels, gauge(damage));
        }
    }

    let count = damaged
        .iter()
        .filter(|(_, damage)| damage.damaged_places + damage.missing_offsets > 0)
        .count();
    encoder.gauge(
        "mainstem_damaged_partitions",
        "Partitions with damaged places or missing offsets.",
        count,
    );
}

fn scrubber(services: &Services, encoder: &mut Encoder) {
    let totals = services.storage.scrub_totals();
    for (short, help, count) in [
        (
            "read_bytes",
            "Bytes that the scrubber has read.",
            totals.bytes,
        ),
        (
            "damaged_places",
            "Damaged places that the scrubber has found.",
            totals.damaged_places,
        ),
        (
            "read_errors",
            "Segments that the disk could not read for the scrubber.",
            totals.read_errors,
        ),
        (
            "passes",
            "Passes over a log directory that the scrubber has finished.",
            totals.passes,
        ),
    ] {
        encoder
            .family(
                &format!("mainstem_scrubber_{short}_total"),
                Kind::Counter,
                help,
            )
            .sample(&[], count);
    }

    let help = "When the scrubber has last finished the log directory.";
    let mut family = encoder.family(
        "mainstem_scrubber_last_pass_timestamp_seconds",
        Kind::Gauge,
        help,
    );

    for (path, time_ms) in services.storage.last_scrubs() {
        family.sample(
            &[("logDirectory", &*path.to_string_lossy())],
            time_ms / 1000,
        );
    }
}
