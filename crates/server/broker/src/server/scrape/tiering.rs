//! Tiered storage, as Kafka tells of it, and the requests that a cloud charges for. A broker
//! without a remote store has none of these.
use crate::{
    api::services::Services,
    partitions::tiering::{Counters, RemoteLog},
};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use telemetry::{Encoder, Kind};

type Metric<Value> = (&'static str, &'static str, Value);
type Counter = fn(&Counters) -> &AtomicU64;
type Gauge = fn(&RemoteLog) -> u64;

const COUNTERS: [Metric<Counter>; 10] = [
    ("remotecopyrequests", "Uploads of objects.", |all| {
        &all.copy_requests
    }),
    (
        "remotecopybytes",
        "Bytes of records that were uploaded.",
        |all| &all.copy_bytes,
    ),
    (
        "remotecopyerrors",
        "Failed rounds of work on the remote tier.",
        |all| &all.copy_errors,
    ),
    (
        "remotefetchrequests",
        "Reads from the remote tier.",
        |all| &all.fetch_requests,
    ),
    (
        "remotefetchbytes",
        "Bytes that those reads returned.",
        |all| &all.fetch_bytes,
    ),
    (
        "remotefetcherrors",
        "Failed reads from the remote tier.",
        |all| &all.fetch_errors,
    ),
    ("remotedeleterequests", "Deleted objects.", |all| {
        &all.delete_requests
    }),
    ("remotedeleteerrors", "Failed rounds of deletions.", |all| {
        &all.delete_errors
    }),
    (
        "buildremotelogauxstaterequests",
        "Attempts of followers to begin behind the remote tier.",
        |all| &all.resume_requests,
    ),
    (
        "buildremotelogauxstateerrors",
        "Those that have failed.",
        |all| &all.resume_errors,
    ),
];

const GAUGES: [Metric<Gauge>; 6] = [
    (
        "remotecopylagsegments",
        "Closed segments that are not uploaded.",
        |remote| remote.copy_lag.lock().count,
    ),
    ("remotecopylagbytes", "Their size.", |remote| {
        remote.copy_lag.lock().bytes
    }),
    (
        "remotedeletelagsegments",
        "Expired objects that this leader has not deleted or postponed yet.",
        |remote| remote.delete_lag.lock().count,
    ),
    ("remotedeletelagbytes", "Their size.", |remote| {
        remote.delete_lag.lock().bytes
    }),
    (
        "remotelogsizebytes",
        "Bytes of records in the remote tier.",
        |remote| remote.manifest().map_or(0, |manifest| manifest.size()),
    ),
    (
        "remotelogmetadatacount",
        "Objects with those records.",
        |remote| remote.manifest().map_or(0, |manifest| manifest.objects()),
    ),
];

pub(super) fn write(services: &Services, encoder: &mut Encoder) {
    let Some(tiering) = &services.tiering else {
        return;
    };
    let table = services.topics.load();
    let topics = || table.iter().filter(|topic| topic.is_tiered());
    for (name, help, counter) in COUNTERS {
        let mut family = encoder.family(
            &format!("kafka_server_brokertopicmetrics_{name}_total"),
            Kind::Counter,
            help,
        );
        for topic in topics() {
            family.sample(
                &[("topic", &*topic.name)],
                counter(&topic.tier_counters).load(Relaxed),
            );
        }
    }

    for (name, help, gauge) in GAUGES {
        let mut family = encoder.family(
            &format!("kafka_server_brokertopicmetrics_{name}"),
            Kind::Gauge,
            help,
        );
        for topic in topics() {
            let sum: u64 = topic
                .partitions
                .values()
                .filter_map(|led| led.remote())
                .map(|remote| gauge(remote))
                .sum();
            family.sample(&[("topic", &*topic.name)], sum);
        }
    }

    let counts = tiering.store.counts();
    let mut family = encoder.family(
        "mainstem_remote_requests_total",
        Kind::Counter,
        "Requests to the remote store.",
    );

    for (operation, count) in [
        ("get", &counts.get),
        ("put", &counts.put),
        ("list", &counts.list),
        ("delete", &counts.delete),
    ] {
        family.sample(&[("operation", operation)], count.load(Relaxed));
    }

    encoder.gauge(
        "mainstem_remote_cache_bytes",
        "Memory with what was read from the remote store.",
        tiering.cache.bytes(),
    );
    encoder.gauge(
        "mainstem_remote_problems",
        "Findings about the remote tier that `doctor` shows.",
        tiering.problems(&table).len(),
    );
}
