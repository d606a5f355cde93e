//! The metrics of a server, in Prometheus' text format.

use super::{Leadership, Shared};
use parking_lot::Mutex;
use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::{Duration, Instant},
};
use telemetry::{Encoder, Histogram, Kind, Recent, Snapshot};

const STATUS_CLASSES: [&str; 3] = ["2xx", "4xx", "5xx"];
const SCHEMA_TYPES: [&str; 3] = ["AVRO", "JSON", "PROTOBUF"];

/// How many requests were answered, by the class of their status.
#[derive(Debug)]
pub(crate) struct Requests {
    counts: [AtomicU64; 3],
    latency: Mutex<Box<Histogram>>,
    recent: Mutex<Recent<Snapshot>>,
}

impl Default for Requests {
    fn default() -> Self {
        Self {
            counts: Default::default(),
            latency: Mutex::default(),
            recent: Mutex::new(Recent::since(Instant::now())),
        }
    }
}

impl Requests {
    /// Returns the recent requests in a second, and the 99th percentile of their times in
    /// milliseconds.
    fn rate_and_latency(&self) -> (f64, f64) {
        let mut all = Snapshot::default();
        let mut recent = self.recent.lock();
        all.add(&self.latency.lock());
        let (earlier, time) = recent.base(Instant::now(), &all);
        let new = all.since(earlier);
        (
            new.count() as f64 / time.as_secs_f64().max(1.0),
            new.quantile(0.99) / 1e6,
        )
    }

    pub(crate) fn count(&self, status: u16, took: Duration) {
        self.latency.lock().record_duration(took);
        self.counts[usize::from(status / 100).saturating_sub(3).min(2)].fetch_add(1, Relaxed);
    }
}

impl Shared {
    pub(crate) fn metrics(&self) -> String {
        let (state, mut encoder) = (self.state(), Encoder::default());
        let (is_leader, has_leader) = match &*self.leadership.borrow() {
            Leadership::Leader { session, .. } => (session.is_alive(), session.is_alive()),
            Leadership::Follower(_) => (false, true),
            Leadership::Unknown(_) => (false, false),
        };

        for (name, help, value) in [
            (
                "mainstem_registry_leader",
                "Whether this server is the one that writes.",
                is_leader,
            ),
            (
                "mainstem_registry_leader_known",
                "Whether this server knows which one writes.",
                has_leader,
            ),
            (
                "mainstem_registry_topic_readable",
                "Whether the topic was read to its end at the last attempt.",
                self.problem().is_none(),
            ),
        ] {
            encoder.gauge(name, help, u64::from(value));
        }

        encoder.gauge(
            "mainstem_registry_next_offset",
            "The offset up to which the topic was read.",
            state.next_offset,
        );

        let help = "Records of the topic that could not be used.";
        encoder.counter(
            "mainstem_registry_skipped_records_total",
            help,
            state.skipped_records,
        );

        let help = "How often this server has seen its topic deleted or truncated.";
        encoder.counter("mainstem_registry_topic_losses_total", help, state.losses);
        let (subjects, schemas) = state.counts(SCHEMA_TYPES);
        encoder.gauge(
            "mainstem_registry_subjects",
            "Subjects that are not deleted.",
            subjects as u64,
        );

        let mut family = encoder.family(
            "mainstem_registry_schemas",
            Kind::Gauge,
            "Schemas that can be read by id.",
        );
        for (schema_type, count) in SCHEMA_TYPES.into_iter().zip(schemas) {
            family.sample(&[("type", schema_type)], count as u64);
        }

        let mut family = encoder.family(
            "mainstem_registry_requests_total",
            Kind::Counter,
            "Requests by their status.",
        );
        for (class, count) in STATUS_CLASSES.into_iter().zip(&self.requests.counts) {
            family.sample(&[("status", class)], count.load(Relaxed));
        }

        // The names of Confluent's registry, for its dashboard.
        let name = |rest: &str| format!("kafka_schema_registry_{rest}");
        encoder.gauge(
            &name("master_slave_role"),
            "1 on the leader.",
            u64::from(is_leader),
        );
        encoder.gauge(
            &name("registered_count"),
            "Schemas of all types.",
            schemas.iter().sum::<usize>(),
        );

        let (rate, latency) = self.requests.rate_and_latency();
        encoder.gauge(
            &name("jersey_metrics_request_rate"),
            "Requests in a second.",
            rate,
        );
        encoder.gauge(
            &name("jersey_metrics_request_latency_99"),
            "99th percentile in milliseconds.",
            latency,
        );

        for (rest, help, counts) in [
            ("schemas", "Schemas by their type.", schemas),
            (
                "schemas_deleted",
                "Versions that are softly deleted.",
                SCHEMA_TYPES.map(|it| state.deleted_versions(it)),
            ),
        ] {
            let mut family = encoder.family(&name(rest), Kind::Gauge, help);
            for (schema_type, count) in SCHEMA_TYPES.into_iter().zip(counts) {
                family.sample(&[("schema_type", &schema_type.to_lowercase())], count);
            }
        }

        telemetry::collect_process(&mut encoder);
        encoder.into_text() + &self.settings.security().metrics("registry")
    }
}
