//! Periodic work on logs: retention, checkpoints, and what else is due by time.
use crate::context::{NodeContext, clock::Clock, tasks};
use std::{sync::Arc, time::Duration};
use storage::LogManager;
use tokio::{
    task::JoinHandle,
    time::{Instant, Interval, MissedTickBehavior, interval_at},
};

/// Time between two looks for what is due by time in the logs.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);

type Job = fn(&LogManager, &Clock);

/// Longer than any server runs.
const FAR: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// Starts the jobs, which run until they are aborted. One that is at work then finishes; the
/// storage is ready for that.
pub(crate) fn spawn(node: &NodeContext, storage: &Arc<LogManager>) -> Vec<JoinHandle<()>> {
    let log = &node.config.log;
    let delay = log.log_initial_task_delay_ms;
    let mut tasks = Vec::new();
    let mut every = |delay, period, job: Job| {
        tasks.extend(every(node, storage, delay, period, job));
    };
    every(
        MAINTENANCE_INTERVAL,
        MAINTENANCE_INTERVAL,
        |storage, clock| {
            let expiry_ms = clock.expiry_ms();
            storage.allow_expiry(expiry_ms.is_some());
            storage.maintain(expiry_ms.unwrap_or_else(|| clock.now_ms()));
        },
    );
    every(MAINTENANCE_INTERVAL, MAINTENANCE_INTERVAL, |_, _| {
        telemetry::audit::flush();
    });
    every(
        delay,
        log.log_retention_check_interval_ms,
        |storage, clock| {
            let removed = match clock.expiry() {
                Some(it) => storage.apply_retention_up_to(Some(it.longest_limit), it.now_ms),
                None => storage.apply_retention_up_to(None, clock.now_ms()),
            };
            if removed > 0 {
                tracing::info!(segments = removed, "retention removed segments");
            }
        },
    );

    let period = log.replica_high_watermark_checkpoint_interval_ms;
    every(period, period, |storage, _| {
        report("high watermarks", storage.checkpoint_high_watermarks());
    });
    every(
        delay,
        log.log_flush_offset_checkpoint_interval_ms,
        |storage, _| {
            report("recovery points", storage.checkpoint_recovery_points());
        },
    );

    // At once, because the next start reports the file as missing if there are high watermarks.
    every(
        Duration::ZERO,
        log.log_flush_start_offset_checkpoint_interval_ms,
        |storage, _| {
            report("log start offsets", storage.checkpoint_log_start_offsets());
        },
    );
    tasks
}

/// Does `job` after a delay and again after each period, where it may block, and never twice at a
/// time.
fn every(
    node: &NodeContext,
    storage: &Arc<LogManager>,
    delay: Duration,
    period: Duration,
    job: Job,
) -> Option<JoinHandle<()>> {
    if period.is_zero() {
        return None;
    }
    let threads = node.host.threads.clone();
    let clock = node.clock.clone();
    let storage = storage.clone();
    Some(tasks::spawn(async move {
        let mut ticks = ticks(delay, period);
        loop {
            ticks.tick().await;
            let storage = storage.clone();
            let clock = clock.clone();
            if let Err(error) = tasks::blocking(&threads, move || job(&storage, &clock)).await {
                tracing::error!(%error, "log maintenance failed");
            }
        }
    }))
}

fn ticks(delay: Duration, period: Duration) -> Interval {
    // A delay of Kafka's "never" has no instant.
    let first = Instant::now()
        .checked_add(delay)
        .unwrap_or_else(|| Instant::now() + FAR);
    let mut ticks = interval_at(first, period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

fn report(what: &str, written: Result<(), storage::Error>) {
    match written {
        // The storage says once what is short.
        Ok(()) | Err(storage::Error::NoSpace(_)) => {}
        Err(error) => {
            let error = &error as &dyn std::error::Error;
            tracing::warn!(error, "the checkpoint of {what} was not written");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn jobs_begin_after_the_delay() {
        let begun = Instant::now();
        let ms = Duration::from_millis;
        let mut ticks = ticks(ms(20), ms(5));
        assert!(ticks.tick().await - begun >= ms(20));
        assert!(ticks.tick().await - begun >= ms(25));
        let _never = super::ticks(Duration::MAX, ms(1));
    }
}
