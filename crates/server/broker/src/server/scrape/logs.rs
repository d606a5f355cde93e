//! Topics and the logs of their partitions.
use super::{MetricsWindow, requests::NANOSECONDS_IN_MS};
use crate::{
    api::services::Services, context::metrics::TopicCounters, partitions::topics::TopicTable,
};
use storage::Log;
use telemetry::{Counter, Encoder, Kind};

pub(super) fn write(services: &Services, encoder: &mut Encoder) {
    let table = services.topics.load();
    topics(services, &table, encoder);
    logs(&table, encoder);
    let offline = services
        .storage
        .describe()
        .iter()
        .filter(|directory| directory.offline)
        .count();
    let name = "kafka_log_logmanager_offlinelogdirectorycount";
    encoder.gauge(name, "Log directories that are offline.", offline);
}

type TopicCounter = (&'static str, &'static str, fn(&TopicCounters) -> &Counter);

const TOPIC_COUNTERS: [TopicCounter; 8] = [
    ("bytesin", "Bytes of record batches produced.", |topic| {
        &topic.bytes_in
    }),
    ("bytesout", "Bytes of record batches fetched.", |topic| {
        &topic.bytes_out
    }),
    ("messagesin", "Records produced.", |topic| {
        &topic.messages_in
    }),
    (
        "bytesrejected",
        "Bytes of record batches refused.",
        |topic| &topic.bytes_rejected,
    ),
    (
        "totalproducerequests",
        "Produce requests, once for each partition.",
        |topic| &topic.produce_requests,
    ),
    (
        "totalfetchrequests",
        "Fetch requests, once for each partition.",
        |topic| &topic.fetch_requests,
    ),
    (
        "failedproducerequests",
        "Produce requests that failed.",
        |topic| &topic.failed_produce_requests,
    ),
    (
        "failedfetchrequests",
        "Fetch requests that failed.",
        |topic| &topic.failed_fetch_requests,
    ),
];

fn topics(services: &Services, table: &TopicTable, encoder: &mut Encoder) {
    for (short, help, counter) in TOPIC_COUNTERS {
        let name = format!("kafka_server_brokertopicmetrics_{short}_total");
        let mut family = encoder.family(&name, Kind::Counter, help);
        // All topics, also those that were deleted: a total must not fall.
        family.sample(&[], services.node.metrics.of_all_topics(counter));
        for topic in table.iter() {
            let count: u64 = topic
                .counters
                .iter()
                .map(|shard| counter(&shard.0).get())
                .sum();
            family.sample(&[("topic", &*topic.name)], count);
        }
    }
}

type LogGauge = (&'static str, &'static str, fn(&Log) -> i64);

const LOG_GAUGES: [LogGauge; 4] = [
    ("kafka_log_log_size", "Bytes of the log.", |log| {
        i64::try_from(log.size_in_bytes()).unwrap_or(i64::MAX)
    }),
    ("kafka_log_log_logendoffset", "Log end offset.", |log| {
        log.log_end_offset().0
    }),
    ("kafka_log_log_logstartoffset", "Log start offset.", |log| {
        log.earliest_offset().0
    }),
    (
        "kafka_log_log_numlogsegments",
        "Segments of the log.",
        |log| i64::try_from(log.segment_count()).unwrap_or(i64::MAX),
    ),
];

/// What only the leader tells.
const PARTITION_GAUGES: [LogGauge; 2] = [
    (
        "kafka_topic_partition_current_offset",
        "High watermark.",
        |log| log.high_watermark().0,
    ),
    (
        "kafka_topic_partition_oldest_offset",
        "Log start offset.",
        |log| log.earliest_offset().0,
    ),
];

fn logs(table: &TopicTable, encoder: &mut Encoder) {
    let mut write = |(name, help, gauge): LogGauge, is_led: bool| {
        let mut family = encoder.family(name, Kind::Gauge, help);
        for topic in table.iter() {
            for (index, log) in topic
                .logs()
                .filter(|(index, _)| !is_led || topic.partitions.contains_key(index))
            {
                let labels = [("topic", &*topic.name), ("partition", &*index.to_string())];
                family.sample(&labels, gauge(log));
            }
        }
    };
    LOG_GAUGES.into_iter().for_each(|gauge| write(gauge, false));
    PARTITION_GAUGES
        .into_iter()
        .for_each(|gauge| write(gauge, true));
}

pub(super) fn write_flushes(lately: &MetricsWindow<'_>, encoder: &mut Encoder) {
    let name = "kafka_log_logflushstats_logflushrateandtimems";
    let mut family = encoder.family(name, Kind::Summary, "Time to make a log's records durable.");
    let all = &lately.totals.flushes;
    family.summary(
        &[],
        &all.since(&lately.earlier.flushes),
        all,
        NANOSECONDS_IN_MS,
    );
}
