//! The threads that serve connections: one current-thread runtime per core.
//!
//! A connection is given to the least loaded shard when it is accepted and lives there. What is not
//! the hot path (quorum, timers of groups, cleaning, REST) runs elsewhere.
use crate::context::metrics::ShardCounters;
use host::threads::{TaskThread, Threads};
use std::{
    future::Future,
    io,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};
use tokio::sync::mpsc;

/// Threads of a shard that may wait for a disk. They read what only the disk has. More would only
/// queue there.
const READ_THREADS: usize = 8;

#[derive(Debug)]
struct Shard {
    thread: TaskThread,
    /// Connections living here.
    load: Arc<AtomicUsize>,
    counters: Arc<ShardCounters>,
}

#[derive(Debug)]
pub(crate) struct Shards(Vec<Shard>);

impl Shards {
    /// One for each of the counters.
    pub(crate) fn start(threads: &Threads, counters: &[Arc<ShardCounters>]) -> io::Result<Self> {
        let shards = counters.iter().enumerate().map(|(index, counters)| {
            let thread = threads.tasks(format!("shard-{index}"), READ_THREADS)?;
            counters
                .runtime
                .set(thread.metrics())
                .expect("a shard is started once");
            Ok(Shard {
                thread,
                load: Arc::default(),
                counters: counters.clone(),
            })
        });
        shards.collect::<io::Result<_>>().map(Self)
    }

    /// Runs a connection on the least loaded shard.
    pub(crate) fn spawn<F>(&self, connection: impl FnOnce(Arc<ShardCounters>) -> F + Send + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let shard = self
            .0
            .iter()
            .min_by_key(|shard| shard.load.load(Ordering::Relaxed))
            .expect("there is at least one shard");
        shard.load.fetch_add(1, Ordering::Relaxed);
        let load = shard.load.clone();
        let counters = shard.counters.clone();
        shard.thread.spawn(async move {
            connection(counters).await;
            load.fetch_sub(1, Ordering::Relaxed);
        });
    }

    /// Returns a future that is ready when each shard has run a task.
    pub(crate) fn ping(&self) -> impl Future<Output = ()> + use<> {
        let (sender, mut receiver) = mpsc::channel::<()>(1);
        for shard in &self.0 {
            let sender = sender.clone();
            shard.thread.spawn(async move { drop(sender) });
        }
        async move {
            receiver.recv().await;
        }
    }

    /// Ends every connection and waits for the threads.
    pub(crate) fn stop(&mut self) {
        self.0.iter().for_each(|shard| shard.thread.end());
        self.0.iter_mut().for_each(|shard| shard.thread.stop());
    }
}
