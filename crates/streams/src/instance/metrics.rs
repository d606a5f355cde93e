//! The metrics of an application. Those that Kafka Streams has go by its names, as the usual rules
//! of the JMX exporter spell them. The others begin with `mainstem_streams_`.

use super::{
    health::{Health, Status},
    listeners::RestoreEvent,
};
use crate::model::{drops::DropReason, ids::TaskId, sync::lock, watermark::TaskWatermark};
use client::TopicPartition;
use std::{
    collections::{BTreeMap, HashMap},
    sync::Mutex,
    time::Duration,
};
use telemetry::{Counter, Encoder, Kind, Number};

#[derive(Debug, Default)]
pub(crate) struct Metrics {
    /// Records that the consumers returned.
    pub(crate) polled: Counter,
    pub(crate) processed: Counter,
    pub(crate) restored: Counter,
    pub(crate) created: Counter,
    pub(crate) closed: Counter,
    /// How often a stream thread has begun again from its last commit.
    pub(crate) restarts: Counter,
    commits: Counter,
    commit_us: Counter,
    dropped: Mutex<HashMap<&'static str, u64>>,
    tasks: Mutex<BTreeMap<TaskId, TaskGauges>>,
    /// How many records each task that restores its state still has to read.
    restoring: Mutex<BTreeMap<TaskId, u64>>,
}

/// The present values of an active task.
#[derive(Clone, Debug)]
pub(crate) struct TaskGauges {
    /// How many records of each input are not processed yet, as far as that is known.
    pub(crate) lags: Vec<(TopicPartition, i64)>,
    pub(crate) buffered: usize,
    pub(crate) uncommitted_bytes: usize,
    pub(crate) stream_time: i64,
    pub(crate) watermark: i64,
    pub(crate) held_by: Option<String>,
    pub(crate) skipped: BTreeMap<String, u64>,
}

/// What is known of an instance outside its metrics.
pub(crate) struct Overview<'a> {
    pub(crate) application: &'a str,
    pub(crate) health: Health,
    pub(crate) threads: usize,
    pub(crate) active: usize,
    pub(crate) standbys: Vec<(TaskId, Option<u64>)>,
    pub(crate) state_bytes: Option<u64>,
}

impl Metrics {
    pub(crate) fn committed(&self, took: Duration) {
        self.commits.increment();
        self.commit_us
            .add(u64::try_from(took.as_micros()).unwrap_or(u64::MAX));
    }

    pub(crate) fn count_drops(&self, drops: Vec<(DropReason, u64)>) {
        for (reason, count) in drops {
            *lock(&self.dropped).entry(reason.name()).or_default() += count;
        }
    }

    pub(crate) fn restoring(&self, event: RestoreEvent) {
        let mut restoring = lock(&self.restoring);
        match event {
            RestoreEvent::Started {
                task,
                records: remaining,
            }
            | RestoreEvent::Progress {
                task, remaining, ..
            } => restoring.insert(task, remaining),
            RestoreEvent::Finished { task } => restoring.remove(&task),
        };
    }

    pub(crate) fn set_task(&self, task: TaskId, gauges: TaskGauges) {
        lock(&self.tasks).insert(task, gauges);
    }

    pub(crate) fn watermarks(&self) -> Vec<TaskWatermark> {
        let watermark = |(task, gauges): (&TaskId, &TaskGauges)| TaskWatermark {
            task: *task,
            time: (gauges.watermark >= 0).then_some(gauges.watermark),
            held_by: gauges.held_by.clone(),
        };
        lock(&self.tasks).iter().map(watermark).collect()
    }

    pub(crate) fn skipped_records(&self) -> BTreeMap<String, u64> {
        let mut totals = BTreeMap::new();
        for (name, count) in lock(&self.tasks).values().flat_map(|task| &task.skipped) {
            *totals.entry(name.clone()).or_insert(0_u64) += count;
        }
        totals
    }

    pub(crate) fn forget_task(&self, task: TaskId) {
        lock(&self.tasks).remove(&task);
        lock(&self.restoring).remove(&task);
    }

    pub(crate) fn encode(&self, overview: &Overview<'_>) -> String {
        let mut page = Encoder::default();
        self.encode_counters(&mut page, overview.application);
        self.encode_instance(&mut page, overview);
        self.encode_tasks(&mut page, overview);
        page.into_text()
    }

    fn encode_counters(&self, page: &mut Encoder, application: &str) {
        let dropped = lock(&self.dropped).clone();
        let counters = [
            (
                java("thread_", "poll_records_total"),
                "Records that were read.",
                self.polled.get(),
            ),
            (
                java("thread_", "process_total"),
                "Records that were processed.",
                self.processed.get(),
            ),
            (
                java("thread_", "commit_total"),
                "Commits.",
                self.commits.get(),
            ),
            (
                java("thread_", "task_created_total"),
                "Tasks that have begun here.",
                self.created.get(),
            ),
            (
                java("thread_", "task_closed_total"),
                "Tasks that have ended here.",
                self.closed.get(),
            ),
            (
                java("task_", "restore_total"),
                "Records of changelogs that were read.",
                self.restored.get(),
            ),
            (
                java("task_", "dropped_records_total"),
                "Records that were dropped.",
                dropped.values().sum(),
            ),
            (
                own("restarts_total"),
                "Restarts of a thread from its last commit.",
                self.restarts.get(),
            ),
        ];

        for (name, help, count) in counters {
            page.family(&name, Kind::Counter, help)
                .sample(&[("application_id", application)], count);
        }

        let name = own("dropped_records_total");
        let mut family = page.family(
            &name,
            Kind::Counter,
            "Records that were dropped, by reason.",
        );

        for reason in DropReason::ALL.iter().map(|reason| reason.name()) {
            let count = dropped.get(reason).copied().unwrap_or(0);
            family.sample(
                &[("application_id", application), ("reason", reason)],
                count,
            );
        }
    }

    fn encode_instance(&self, page: &mut Encoder, overview: &Overview<'_>) {
        let application = ("application_id", overview.application);
        let health = overview.health;
        let average = self.commit_us.get() as f64 / 1000.0 / self.commits.get().max(1) as f64;
        let alive = if health.status() == Status::NotRunning {
            0
        } else {
            overview.threads
        };
        let mut gauges: Vec<(String, &str, Number)> = vec![
            (
                java("thread_", "commit_latency_avg"),
                "Average time of a commit in milliseconds.",
                average.into(),
            ),
            (
                java("", "alive_stream_threads"),
                "Threads that run.",
                alive.into(),
            ),
            (
                java("", "failed_stream_threads"),
                "Whether the application has failed.",
                (health == Health::Failed).into(),
            ),
            (
                own("active_tasks"),
                "Tasks that run here.",
                overview.active.into(),
            ),
            (
                own("standby_tasks"),
                "Standby and warm-up tasks.",
                overview.standbys.len().into(),
            ),
        ];
        gauges.extend(overview.state_bytes.map(|bytes| {
            (
                own("state_bytes"),
                "Size of the state on disk.",
                bytes.into(),
            )
        }));

        for (name, help, value) in gauges {
            page.family(&name, Kind::Gauge, help)
                .sample(&[application], value);
        }

        page.family(
            &java("", "state"),
            Kind::Gauge,
            "The state of the application.",
        )
        .sample(
            &[application, ("state", &health.status().to_string())],
            1_u64,
        );
        page.family(&own("health"), Kind::Gauge, "The health of the instance.")
            .sample(&[application, ("health", &health.to_string())], 1_u64);
    }

    fn encode_tasks(&self, page: &mut Encoder, overview: &Overview<'_>) {
        let application = ("application_id", overview.application);
        let tasks = lock(&self.tasks).clone();
        let of_tasks = |value: fn(&TaskGauges) -> Number| -> Vec<(TaskId, Number)> {
            tasks
                .iter()
                .map(|(task, gauges)| (*task, value(gauges)))
                .collect()
        };
        let restoring = lock(&self.restoring)
            .iter()
            .map(|(task, left)| (*task, (*left).into()))
            .collect();
        let standbys = overview
            .standbys
            .iter()
            .filter_map(|(task, lag)| Some((*task, (*lag)?.into())))
            .collect();
        let families = [
            (
                java("task_", "active_buffer_count"),
                "Records that wait in memory.",
                of_tasks(|task| task.buffered.into()),
            ),
            (
                java("task_", "cache_size_bytes_total"),
                "Changes of the stores that wait for a commit, in bytes.",
                of_tasks(|task| task.uncommitted_bytes.into()),
            ),
            (
                own("stream_time_ms"),
                "The largest timestamp that was processed.",
                of_tasks(|task| task.stream_time.into()),
            ),
            (
                java("task_", "restore_remaining_records_total"),
                "Records that a restore has yet to read.",
                restoring,
            ),
            (
                own("watermark_ms"),
                "The time by which windows close.",
                of_tasks(|task| task.watermark.into()),
            ),
            (
                own("standby_lag_records"),
                "Records that a standby has yet to read.",
                standbys,
            ),
        ];

        for (name, help, samples) in families {
            let mut family = page.family(&name, Kind::Gauge, help);
            for (task, value) in samples {
                family.sample(&[application, ("task_id", &task.to_string())], value);
            }
        }

        let name = own("watermark_held");
        let mut family = page.family(
            &name,
            Kind::Gauge,
            "What the watermark of a task waits for.",
        );

        for (task, gauges) in &tasks {
            if let Some(cause) = &gauges.held_by {
                family.sample(
                    &[
                        application,
                        ("task_id", &task.to_string()),
                        ("held_by", cause),
                    ],
                    1_u64,
                );
            }
        }

        let name = own("input_lag_records");
        let mut family = page.family(
            &name,
            Kind::Gauge,
            "Records that are not processed yet, as of the last fetch.",
        );

        for (at, lag) in tasks.values().flat_map(|task| &task.lags) {
            family.sample(
                &[
                    application,
                    ("topic", &at.topic),
                    ("partition", &at.partition.to_string()),
                ],
                *lag,
            );
        }
    }
}

fn java(group: &str, name: &str) -> String {
    format!("kafka_streams_stream_{group}metrics_{name}")
}

fn own(name: &str) -> String {
    format!("mainstem_streams_{name}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_of_kafka_streams() {
        let metrics = Metrics::default();
        metrics.processed.add(3);
        metrics.committed(Duration::from_millis(5));
        metrics.count_drops(vec![(DropReason::NullKey, 2), (DropReason::Late, 1)]);

        let standbys = vec![(
            TaskId {
                subtopology: 0,
                partition: 1,
            },
            Some(9),
        )];

        let health = Health::Paused;
        let page = metrics.encode(&Overview {
            application: "app",
            health,
            threads: 2,
            active: 0,
            standbys,
            state_bytes: None,
        });

        for line in [
            r#"kafka_streams_stream_thread_metrics_process_total{application_id="app"} 3"#,
            r#"kafka_streams_stream_thread_metrics_commit_latency_avg{application_id="app"} 5"#,
            r#"kafka_streams_stream_metrics_state{application_id="app",state="RUNNING"} 1"#,
            r#"kafka_streams_stream_task_metrics_dropped_records_total{application_id="app"} 3"#,
            r#"mainstem_streams_dropped_records_total{application_id="app",reason="null_key"} 2"#,
            r#"mainstem_streams_standby_lag_records{application_id="app",task_id="0_1"} 9"#,
            r#"mainstem_streams_health{application_id="app",health="PAUSED"} 1"#,
        ] {
            assert!(page.lines().any(|found| found == line), "{page}");
        }
    }
}
