//! Compaction, as Kafka's log cleaner tells of it.
use crate::api::services::Services;
use telemetry::{Encoder, Kind};

pub(super) fn write(services: &Services, encoder: &mut Encoder) {
    let gauges = services.cleaning.gauges();
    let percent = |ratio: f64| (ratio * 100.0) as u64;
    let mut gauge = |short: &str, help: &str, value: u64| {
        encoder.gauge(&format!("kafka_log_{short}"), help, value);
    };
    let help = "The largest part of a log that is not compacted yet.";
    gauge(
        "logcleanermanager_max_dirty_percent",
        help,
        percent(gauges.max_dirty_ratio),
    );

    let help = "Time since the cleaner last looked for logs to compact.";
    let since_last_look_ms = gauges
        .since_last_look
        .map_or(0, |time| time.as_millis() as u64);
    gauge(
        "logcleanermanager_time_since_last_run_ms",
        help,
        since_last_look_ms,
    );

    let help = "How much the last compactions left of the logs that they read.";
    gauge(
        "logcleaner_cleaner_recopy_percent",
        help,
        percent(gauges.kept_ratio),
    );

    let help = "Duration of the last compaction.";
    gauge(
        "logcleaner_max_clean_time_secs",
        help,
        gauges.max_clean_time.as_secs(),
    );

    let help = "How much of the memory for keys the last compaction used.";
    gauge(
        "logcleaner_max_buffer_utilization_percent",
        help,
        percent(gauges.max_key_map_utilization),
    );

    let help = "Longest time that a record has waited beyond max.compaction.lag.ms.";
    gauge(
        "logcleaner_max_compaction_delay_secs",
        help,
        gauges.max_overdue.as_secs(),
    );

    let help = "Threads that compact nothing any more, because of an error.";
    gauge(
        "logcleaner_deadthreadcount",
        help,
        gauges.dead_threads as u64,
    );
    uncleanable(services, encoder);
}

/// The logs that cannot be compacted, by log directory: how many there are, and the size of their
/// dirty parts.
fn uncleanable(services: &Services, encoder: &mut Encoder) {
    let mut counted = Vec::new();
    for directory in services
        .storage
        .describe()
        .into_iter()
        .filter(|directory| !directory.offline)
    {
        let path = directory.path.to_string_lossy().into_owned();
        counted.push((
            path,
            services.cleaning.uncleanable_in(directory.directory_id),
        ));
    }

    let manager = "kafka_log_logcleanermanager";
    let help = "Partitions that cannot be compacted.";
    let mut family = encoder.family(
        &format!("{manager}_uncleanable_partitions_count"),
        Kind::Gauge,
        help,
    );
    for (path, (count, _)) in &counted {
        family.sample(&[("logDirectory", path)], *count);
    }

    let help = "Size of what is not compacted of partitions that cannot be.";
    let mut family = encoder.family(&format!("{manager}_uncleanable_bytes"), Kind::Gauge, help);
    for (path, (_, bytes)) in &counted {
        family.sample(&[("logDirectory", path)], *bytes);
    }
}
