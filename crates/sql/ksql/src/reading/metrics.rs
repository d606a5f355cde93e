//! Counts pull queries and measures how long they take.
use parking_lot::Mutex;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

/// The upper bounds of the buckets of pull queries, in seconds.
const BUCKETS: [f64; 8] = [0.001, 0.005, 0.025, 0.1, 0.5, 2.5, 10.0, f64::INFINITY];

#[derive(Debug, Default)]
pub struct PullMetrics {
    pulls: Arc<Mutex<PullQueries>>,
}

#[derive(Clone, Debug, Default)]
pub struct PullQueries {
    pub failed: u64,
    time: Duration,
    /// How many took at most as long as each bound.
    buckets: [u64; BUCKETS.len()],
}

impl PullMetrics {
    pub fn snapshot(&self) -> PullQueries {
        self.pulls.lock().clone()
    }

    pub(crate) fn time_pull_query(&self) -> Timing {
        Timing {
            queries: Arc::clone(&self.pulls),
            began: Instant::now(),
            has_succeeded: false,
        }
    }
}

/// Counts a pull query when it is dropped.
pub(crate) struct Timing {
    queries: Arc<Mutex<PullQueries>>,
    began: Instant,
    has_succeeded: bool,
}

impl Timing {
    pub(crate) fn finish(mut self, has_succeeded: bool) {
        self.has_succeeded = has_succeeded;
    }
}

impl Drop for Timing {
    fn drop(&mut self) {
        let took = self.began.elapsed();
        let mut queries = self.queries.lock();
        queries.failed += u64::from(!self.has_succeeded);
        queries.time += took;
        for (count, bound) in queries.buckets.iter_mut().zip(BUCKETS) {
            *count += u64::from(took.as_secs_f64() <= bound);
        }
    }
}

/// Returns the durations as a histogram in Prometheus' text format.
pub fn histogram(pulls: &PullQueries) -> String {
    let name = "mainstem_sql_pull_query_seconds";
    let bucket = |(count, bound): (&u64, f64)| {
        let bound = if bound.is_finite() {
            bound.to_string()
        } else {
            "+Inf".to_owned()
        };
        format!("{name}_bucket{{le=\"{bound}\"}} {count}\n")
    };
    let buckets: String = pulls.buckets.iter().zip(BUCKETS).map(bucket).collect();
    let sum = pulls.time.as_secs_f64();
    let count = pulls.buckets[BUCKETS.len() - 1];
    format!(
        "# HELP {name} How long pull queries have taken.\n# TYPE {name} \
         histogram\n{buckets}{name}_sum {sum}\n{name}_count {count}\n"
    )
}
