//! The last hour of a cluster, for rates and charts without another server.
//!
//! The [`Sampler`] starts with the first request that needs it, and ends after an hour without one.
//! It uses only the Kafka protocol, so it works with every cluster.
mod counters;
mod sample;
mod series;
mod store;

pub(crate) use series::Series;
pub(crate) use store::{GroupHistory, History, Progress};

use crate::{Console, Shared, now_ms};
use parking_lot::{Mutex, MutexGuard};
use std::{
    sync::{Arc, Weak},
    time::{Duration, Instant},
};
use tokio::{
    sync::{Notify, watch},
    time::{sleep, timeout},
};

const MIN_INTERVAL: Duration = Duration::from_secs(5);
/// The pause after a sample is at least this many times as long as the sample took, so a large
/// cluster is sampled less often.
const PAUSE_FACTOR: u32 = 5;
const MAX_INTERVAL: Duration = Duration::from_secs(30);
/// Minimum time between two samples, also if one is requested.
const MIN_PAUSE: Duration = Duration::from_millis(500);
const MAX_UNUSED: Duration = Duration::from_secs(3600);
/// How long a request waits for the first sample. It has no numbers if that is late.
const FIRST_SAMPLE_WAIT: Duration = Duration::from_millis(150);

#[derive(Default)]
pub(crate) struct Sampler {
    history: Mutex<History>,
    /// `None` while the task does not run.
    last_used: Mutex<Option<Instant>>,
    has_sampled: watch::Sender<bool>,
    wake: Arc<Notify>,
    pub(crate) page_counters: counters::PageCounters,
}

impl Sampler {
    /// Starts the task unless it runs, and gives it a moment for its first sample.
    pub(crate) async fn ensure_running(console: &Shared) {
        let sampler = &console.sampler;
        let was_stopped = sampler.last_used.lock().replace(Instant::now()).is_none();
        if was_stopped {
            tokio::spawn(run(Arc::downgrade(console), Arc::clone(&sampler.wake)));
        }
        let mut has_sampled = sampler.has_sampled.subscribe();
        let _ = timeout(
            FIRST_SAMPLE_WAIT,
            has_sampled.wait_for(|has_sampled| *has_sampled),
        )
        .await;
    }

    pub(crate) fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock()
    }

    /// Takes the next sample early, so that lists show a change that the console has made.
    pub(crate) fn refresh(&self) {
        self.wake.notify_one();
    }

    /// Forgets the history if nobody has used it for long, and returns whether the task must end.
    fn stop_if_unused(&self) -> bool {
        let mut last_used = self.last_used.lock();
        let is_unused = last_used
            .take_if(|used| used.elapsed() > MAX_UNUSED)
            .is_some();
        if is_unused {
            *self.history.lock() = History::default();
            self.has_sampled.send_replace(false);
        }
        is_unused
    }
}

async fn run(console: Weak<Console>, wake: Arc<Notify>) {
    let mut time_lags = sample::TimeLags::default();
    let mut counters = counters::Counters::default();

    // Rates need two samples, so the second comes soon.
    let mut is_first = true;
    while let Some(console) = console
        .upgrade()
        .filter(|console| !console.sampler.stop_if_unused())
    {
        let started = Instant::now();
        counters.reads = !console.settings.samples_offsets_only;
        let sampled = async {
            sample::fetch(
                &console.cluster(None).await?,
                &mut time_lags,
                &mut counters,
                now_ms(),
            )
            .await
        };

        let mut cost = Duration::ZERO;
        match Box::pin(sampled).await {
            Ok(sample) => {
                cost = started.elapsed();
                console.sampler.history().add(sample);
            }
            Err(error) => {
                tracing::debug!(
                    error = error.message,
                    "the console cannot sample the cluster"
                );
                console.sampler.history().problem = Some(error.message);
            }
        }

        console.sampler.has_sampled.send_replace(true);
        drop(console);
        sleep(MIN_PAUSE).await;
        let pause = if is_first {
            2 * MIN_PAUSE
        } else {
            (cost * PAUSE_FACTOR).clamp(MIN_INTERVAL, MAX_INTERVAL)
        };
        let _ = timeout(pause - MIN_PAUSE, wake.notified()).await;
        is_first = false;
    }
}
