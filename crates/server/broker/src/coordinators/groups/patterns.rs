//! Runs the pattern searches of consumer groups off their shards.
//!
//! One search runs at a time, for a short slice, and then queues again. So patterns take at most
//! one core, and an expensive one delays only its own group.
use crate::{context::tasks, coordinators::runtime::CoordinatorShard};
use base::LeaderEpoch;
use group::{GroupId, GroupOperation, GroupShard, consumer::PatternSearch};
use host::threads::Threads;
use parking_lot::Mutex;
use std::{
    collections::HashSet,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::sync::Semaphore;

const SLICE: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(super) struct PatternSearcher {
    threads: Threads,
    /// Hands out turns in the order in which they were asked for.
    turn: Semaphore,
    /// The groups with a search under way, each with the leader epoch of its shard.
    running: Mutex<HashSet<(GroupId, LeaderEpoch)>>,
}

impl PatternSearcher {
    pub(super) fn new(threads: Threads) -> Arc<Self> {
        Arc::new(Self {
            threads,
            turn: Semaphore::new(1),
            running: Mutex::default(),
        })
    }

    /// Starts a search, unless the group has one already. It asks again when it gets that one's
    /// result.
    pub(super) fn start(
        self: &Arc<Self>,
        shard: &Arc<CoordinatorShard<GroupShard>>,
        search: PatternSearch,
    ) {
        let key = (search.group_id().clone(), shard.partition.leader_epoch());
        if !self.running.lock().insert(key.clone()) {
            return;
        }
        let searcher = self.clone();
        let shard = shard.clone();
        tasks::spawn(async move {
            let finished = searcher.run(&shard, search).await;
            searcher.running.lock().remove(&key);
            if let Some(search) = finished {
                shard.notify(search.finish().into_request());
            }
        });
    }

    /// Returns `None` if the shard or the broker has gone meanwhile.
    async fn run(
        &self,
        shard: &CoordinatorShard<GroupShard>,
        mut search: PatternSearch,
    ) -> Option<PatternSearch> {
        while !shard.is_closed() {
            let _turn = self.turn.acquire().await.ok()?;
            let slice = tasks::blocking(&self.threads, move || {
                let end = Instant::now() + SLICE;
                (search.run(|| Instant::now() >= end), search)
            });
            match slice.await.ok()? {
                (true, finished) => return Some(finished),
                (false, paused) => search = paused,
            }
        }
        None
    }
}
