//! Runs the checks that are due, each in a task of its own.
use super::{
    CheckError, Part, Platform, Report,
    checks::{Cache, Check},
    results::{self, CheckState},
};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{sync::watch, time::timeout};

const CHECK_TIMEOUT: Duration = Duration::from_secs(120);

/// The latest results for one platform and one user. Its clones share them.
#[derive(Clone, Debug, Default)]
pub struct Monitor {
    states: watch::Sender<Vec<CheckState>>,
    cache: Arc<Cache>,
}

impl Monitor {
    /// Starts the checks that are due, and returns what is known when all have ended, or after
    /// `max_wait`. The others go on, and a later call has their results. Each call must name the
    /// same servers.
    pub async fn check(&self, platform: &Platform, max_wait: Duration) -> Report {
        self.start(platform);
        let _ = timeout(max_wait, self.wait_for(Part::ALL)).await;
        self.report()
    }

    /// Waits until no check of these parts runs. A check ends after two minutes at the latest.
    pub async fn wait_for(&self, parts: &[Part]) {
        let is_awaited = |state: &CheckState| state.is_running() && parts.contains(&state.part);
        let _ = self
            .states
            .subscribe()
            .wait_for(|all| !all.iter().any(is_awaited))
            .await;
    }

    /// Returns what is known now.
    pub fn report(&self) -> Report {
        results::report(&self.states.borrow(), Instant::now())
    }

    /// Returns the time until the next of the running checks becomes overdue, which changes the
    /// report.
    pub fn time_until_overdue(&self) -> Option<Duration> {
        results::time_until_overdue(&self.states.borrow(), Instant::now())
    }

    /// Starts the checks that are due, and does not wait.
    pub fn start(&self, platform: &Platform) {
        self.states.send_modify(|states| {
            for (index, check) in platform.checks().into_iter().enumerate() {
                // The first call creates the state of each check.
                if index == states.len() {
                    states.push(check.initial_state());
                }
                if states[index].start_if_due(Instant::now()) {
                    tokio::spawn(Box::pin(self.clone().run(index, check, platform.clone())));
                }
            }
        });
    }

    async fn run(self, index: usize, check: Check, platform: Platform) {
        let requests = Box::pin(check.run(&platform, &self.cache));
        let outcome = timeout(CHECK_TIMEOUT, requests).await.unwrap_or_else(|_| {
            let reason = format!("no response for {} s", CHECK_TIMEOUT.as_secs());
            Err(CheckError::Failed(reason))
        });

        self.states
            .send_modify(|states| states[index].end(Instant::now(), outcome));
    }
}
