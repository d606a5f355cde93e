//! Share groups: what this broker's partitions deliver, and the lag of the groups that it
//! coordinates.
use super::COORDINATOR_TIMEOUT;
use crate::api::{services::Services, share_offsets};
use base::{CollectOrdered, Offset};
use group::{GroupId, GroupType, List, share::ListInitialized};
use std::sync::atomic::Ordering::Relaxed;
use telemetry::{Encoder, Kind};
use wire::Text;

struct Sample {
    group_id: GroupId,
    topic: Text,
    partition: i32,
    value: i64,
}

#[derive(Default)]
pub(super) struct ShareProgress {
    starts: Vec<Sample>,
    lags: Vec<Sample>,
}

impl ShareProgress {
    /// Leaves out the groups whose coordinators and leaders have not responded in time.
    pub(super) async fn collect(services: &Services) -> Self {
        let mut progress = Self::default();
        let collection = collect_progress(services, &mut progress.starts, &mut progress.lags);
        let _ = tokio::time::timeout(COORDINATOR_TIMEOUT, Box::pin(collection)).await;
        progress
    }
}

pub(super) fn write(services: &Services, progress: &ShareProgress, encoder: &mut Encoder) {
    by_partition(
        encoder,
        "kafka_sharegroup_start_offset",
        "Offset below which the share group has completed all records.",
        &progress.starts,
    );
    by_partition(
        encoder,
        "kafka_sharegroup_lag",
        "Committed records that the share group has not completed.",
        &progress.lags,
    );

    let image = services.node.image();
    let in_flight = services
        .share
        .in_flight()
        .into_iter()
        .filter_map(|(key, value)| {
            let topic = image.topic(key.topic_id)?.name.clone();
            Some(Sample {
                group_id: key.group_id,
                topic,
                partition: key.partition,
                value,
            })
        });

    let help = "Offsets from the start offset to the last one that was delivered.";
    by_partition(
        encoder,
        "kafka_server_sharepartitionmetrics_inflightmessagecount",
        help,
        &in_flight.collect::<Vec<_>>(),
    );

    let (sessions, partitions) = services.share.sessions.lock().sizes();
    encoder.gauge(
        "kafka_server_sharesessioncache_sharesessionscount",
        "Open share sessions.",
        sessions,
    );
    encoder.gauge(
        "kafka_server_sharesessioncache_sharepartitionscount",
        "Partitions in share sessions.",
        partitions,
    );
    write_counters(services, encoder);
}

fn write_counters(services: &Services, encoder: &mut Encoder) {
    let counters = services.share.counters();
    let name = "kafka_server_sharegroupmetrics_recordacknowledgements_total";
    let mut family = encoder.family(
        name,
        Kind::Counter,
        "Records that members of share groups acknowledged.",
    );
    let types = [
        ("Accept", &counters.accepted),
        ("Release", &counters.released),
        ("Reject", &counters.rejected),
        ("Renew", &counters.renewed),
    ];
    for (name, counter) in types {
        family.sample(&[("acktype", name)], counter.load(Relaxed));
    }

    let others = [
        (
            "mainstem_share_deliveries_total",
            "Records that members of share groups acquired.",
            &counters.acquired,
        ),
        (
            "mainstem_share_lock_timeouts_total",
            "Records whose lock timed out.",
            &counters.timed_out,
        ),
        (
            "mainstem_share_exhausted_records_total",
            "Records that were given up at the delivery limit.",
            &counters.exhausted,
        ),
        (
            "mainstem_share_skipped_offsets_total",
            "Offsets that were deleted before a share group completed them.",
            &counters.skipped,
        ),
        (
            "mainstem_share_dead_letters_total",
            "Records that were written to dead letter queues.",
            &counters.dead_letters,
        ),
        (
            "mainstem_share_dead_letters_dropped_total",
            "Records that a dead letter queue refused.",
            &counters.dropped_dead_letters,
        ),
        (
            "mainstem_share_failed_state_writes_total",
            "Writes of share state that failed.",
            &counters.failed_writes,
        ),
    ];

    for (name, help, counter) in others {
        encoder.counter(name, help, counter.load(Relaxed));
    }
}

async fn collect_progress(services: &Services, starts: &mut Vec<Sample>, lags: &mut Vec<Sample>) {
    let filter = List {
        types: vec![Text::from_static(GroupType::Share.name())],
        ..List::default()
    };
    for group in services.groups.list(&filter).await.unwrap_or_default() {
        let group_id = group.group_id;
        let topics = services
            .groups
            .execute(&group_id, ListInitialized(group_id.clone()))
            .await
            .unwrap_or_default();
        let partitions = topics.iter().flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(|index| (topic.topic_id, *index))
        });
        let partitions = partitions.collect_set();
        let all = share_offsets::progress(services, &group_id, &partitions).await;

        for topic in &topics {
            for &partition in &topic.partitions {
                let Some(Ok(progress)) = all.get(&(topic.topic_id, partition)) else {
                    continue;
                };
                let sample = |value| Sample {
                    group_id: group_id.clone(),
                    topic: topic.name.clone(),
                    partition,
                    value,
                };
                starts.extend(
                    (progress.start_offset != Offset::NONE)
                        .then(|| sample(progress.start_offset.0)),
                );
                lags.extend(progress.lag.map(sample));
            }
        }
    }
}

fn by_partition(encoder: &mut Encoder, name: &str, help: &str, samples: &[Sample]) {
    let mut family = encoder.family(name, Kind::Gauge, help);
    for Sample {
        group_id,
        topic,
        partition,
        value,
    } in samples
    {
        let labels = [
            ("group", group_id.as_str()),
            ("topic", topic.as_str()),
            ("partition", &partition.to_string()),
        ];
        family.sample(&labels, *value);
    }
}
