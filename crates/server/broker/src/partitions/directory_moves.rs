//! Drives the moves of replicas between log directories at their rate (KIP-113).
//!
//! The first `num.replica.alter.log.dirs.threads` moves take their steps at the same time, and the
//! others wait. A move that has no room lets the next one have its turn.
use super::rate_limiter::RateLimiter;
use crate::context::{NodeContext, live_settings, tasks};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use storage::{LogManager, MoveProgress, TopicPartition};
use tokio::{sync::Notify, time::Instant};

/// Time between two looks for new moves, and at those that wait for room.
const IDLE: Duration = Duration::from_millis(500);

/// Runs until it is aborted. `moved` is notified when a replica has changed its directory.
pub(crate) async fn run(node: Arc<NodeContext>, storage: Arc<LogManager>, moved: Arc<Notify>) {
    let directories = storage.directories().len();
    if directories < 2 {
        return;
    }

    let threads = match live_settings::number(&node, "num.replica.alter.log.dirs.threads") {
        0 => directories,
        threads => usize::try_from(threads).unwrap_or(usize::MAX),
    };
    let mut limiter = RateLimiter::new("replica.alter.log.dirs.io.max.bytes.per.second");
    let mut running = Vec::<TopicPartition>::new();
    let mut resting = BTreeSet::new();
    let mut looked_at = Instant::now();

    loop {
        let max_bytes = u64::from(limiter.next_chunk(&node).await);
        if running.is_empty() || looked_at.elapsed() >= IDLE {
            if looked_at.elapsed() >= IDLE {
                looked_at = Instant::now();
                resting.clear();
            }
            let all = storage
                .moves()
                .into_iter()
                .map(|described| described.partition);
            running = all
                .filter(|partition| !resting.contains(partition))
                .collect();
        }

        if running.is_empty() {
            tokio::time::sleep(IDLE).await;
            continue;
        }

        let step = |partition: &TopicPartition| {
            let storage = storage.clone();
            let partition = partition.clone();
            let now_ms = node.now_ms();
            tasks::blocking(&node.host.threads, move || {
                storage.continue_move(&partition, max_bytes, now_ms)
            })
        };

        let steps: Vec<_> = running
            .iter()
            .take(threads)
            .map(|partition| (partition.clone(), step(partition)))
            .collect();
        for (partition, step) in steps {
            match step.await {
                Ok(MoveProgress::Copied(bytes)) if bytes > 0 => {
                    limiter.charge(bytes);
                    continue;
                }
                Ok(MoveProgress::Finished(bytes)) => {
                    limiter.charge(bytes);
                    moved.notify_one();
                }
                Ok(_) => {}
                Err(error) => {
                    tracing::error!(
                        %partition,
                        %error,
                        "a step of a move between log directories has failed"
                    );
                }
            }

            running.retain(|other| *other != partition);
            resting.insert(partition);
        }
    }
}
