//! The metrics of a worker as a whole: what it runs, and the rebalances of its group.
//!
//! Each worker knows the statuses of its whole group. It reports only its own, because dashboards
//! add up the workers.

use crate::{
    catalogue::Kind,
    herder::{Herder, State, Status},
};
use std::time::{Duration, Instant};
use telemetry::{Encoder, Kind::Gauge};

/// The place of a worker in its group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Membership {
    /// `None` in standalone mode.
    pub(crate) worker_id: Option<String>,
    is_leader: bool,
    rebalancing_since: Option<Instant>,
    last_rebalance: Option<Instant>,
    rebalances: u64,
    rebalance_time: Duration,
}

impl Membership {
    pub(crate) fn begin_rebalance(&mut self, now: Instant) {
        self.rebalancing_since.get_or_insert(now);
    }

    pub(crate) fn end_rebalance(&mut self, now: Instant, is_leader: bool) {
        self.rebalances += 1;
        self.rebalance_time += now - self.rebalancing_since.take().unwrap_or(now);
        (self.last_rebalance, self.is_leader) = (Some(now), is_leader);
    }

    /// Whether this worker counts a connector or a task. The leader counts those that have no
    /// worker.
    pub(super) fn reports(&self, status: &Status) -> bool {
        match status.state {
            _ if self.worker_id.is_none() => true,
            State::Unassigned => self.is_leader,
            _ => status.worker_id == self.worker_id,
        }
    }

    pub(super) fn write(&self, page: &mut Encoder, herder: &Herder, now: Instant) {
        let mut family = page.family("kafka_connect_app", Gauge, "The version of the worker.");
        family.sample(
            &[
                ("client_id", "connect"),
                ("version", env!("CARGO_PKG_VERSION")),
            ],
            1_u64,
        );
        self.write_connectors(page, herder);
        self.write_tasks(page, herder);
        if self.worker_id.is_some() {
            self.write_rebalances(page, now);
        }
    }

    /// The attributes are text in Kafka, and exporters turn them into labels.
    fn write_connectors(&self, page: &mut Encoder, herder: &Herder) {
        const LABELS: [&str; 4] = [
            "status",
            "connector_type",
            "connector_class",
            "connector_version",
        ];
        let mut own: Vec<(&str, [String; 4])> = Vec::new();

        for (name, connector) in herder
            .connectors()
            .filter(|(_, it)| self.reports(&it.status))
        {
            let kind = if connector.kind == Kind::Sink {
                "sink"
            } else {
                "source"
            };
            let class = connector
                .config
                .get("connector.class")
                .map_or("unknown", String::as_str);
            let state = word(connector.status.state);
            own.push((
                name,
                [state.as_str(), kind, class, connector.version.as_str()].map(str::to_owned),
            ));
        }

        write_count(page, "connector", own.len());
        let help = "An attribute of a connector.";
        let mut family = page.family("kafka_connect_connector_metrics", Gauge, help);
        for (name, values) in &own {
            for (label, value) in LABELS.into_iter().zip(values) {
                family.sample(&[("connector", *name), (label, value.as_str())], 1_u64);
            }
        }

        for (index, label) in LABELS.into_iter().enumerate() {
            let mut family = page.family(&format!("kafka_connect_connector_{label}"), Gauge, help);
            for (name, values) in &own {
                family.sample(
                    &[("connector", *name), (label, values[index].as_str())],
                    1_u64,
                );
            }
        }
    }

    fn write_tasks(&self, page: &mut Encoder, herder: &Herder) {
        let mut own: Vec<(&str, Vec<String>)> = Vec::new();
        let mut family = page.family(
            "kafka_connect_connector_task_status",
            Gauge,
            "The state of a task.",
        );

        for (name, connector) in herder.connectors() {
            let mut states = Vec::new();
            for (id, task) in connector
                .tasks
                .iter()
                .enumerate()
                .filter(|(_, it)| self.reports(&it.status))
            {
                let state = word(task.status.state);
                family.sample(
                    &[
                        ("connector", name),
                        ("task", &id.to_string()),
                        ("status", &state),
                    ],
                    1_u64,
                );
                states.push(state);
            }
            own.push((name, states));
        }

        write_count(
            page,
            "task",
            own.iter().map(|(_, states)| states.len()).sum(),
        );
        for state in [
            "total",
            "running",
            "paused",
            "failed",
            "unassigned",
            "restarting",
            "destroyed",
        ] {
            let name = format!("kafka_connect_connect_worker_metrics_connector_{state}_task_count");
            let mut family = page.family(&name, Gauge, "Tasks of this worker in this state.");
            for (name, states) in &own {
                let count = states
                    .iter()
                    .filter(|it| state == "total" || it.as_str() == state)
                    .count();
                family.sample(&[("connector", *name)], count);
            }
        }
    }

    fn write_rebalances(&self, page: &mut Encoder, now: Instant) {
        let name = |rest: &str| format!("kafka_connect_connect_worker_rebalance_metrics_{rest}");
        let millis = |time: Duration| time.as_secs_f64() * 1000.0;
        page.gauge(
            &name("rebalancing"),
            "1 during a rebalance.",
            self.rebalancing_since.is_some(),
        );
        page.gauge(
            &name("completed_rebalances"),
            "Rebalances of this worker.",
            self.rebalances,
        );

        if let Some(last) = self.last_rebalance {
            let average = millis(self.rebalance_time) / self.rebalances as f64;
            page.gauge(
                &name("rebalance_avg_time_ms"),
                "Average time of a rebalance.",
                average,
            );
            page.gauge(
                &name("time_since_last_rebalance_ms"),
                "Time since the last one.",
                millis(now - last),
            );
        }
    }
}

fn write_count(page: &mut Encoder, what: &str, count: usize) {
    let help = format!("The {what}s of this worker.");
    page.gauge(
        &format!("kafka_connect_connect_worker_metrics_{what}_count"),
        &help,
        count,
    );
    page.gauge(
        &format!("kafka_connect_connect_coordinator_metrics_assigned_{what}s"),
        &help,
        count,
    );
}

fn word(state: State) -> String {
    format!("{state:?}").to_lowercase()
}
