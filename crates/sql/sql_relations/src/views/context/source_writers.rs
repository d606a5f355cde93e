//! Tells the workers of a view when the queries and views before a source have caught up.
use query::Result;
use row_formats::source::watermark::SourceWatermark;
use sql_catalog::catalog::errors::system_error;
use sql_runtime::cluster::interface::BoxFuture;
use sql_views::{SettledTime, SourceWriters};
use std::{
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{
    runtime::Handle,
    sync::watch,
    time::{Instant, sleep},
};

/// The head start for a source that is never idle.
const DEFAULT_HEAD_START: Duration = Duration::from_secs(3);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const WATERMARK_INTERVAL: Duration = Duration::from_millis(500);
/// A wait for a join ends after this time, because the reader may have seen a later time by then.
const MAX_JOIN_WAIT: Duration = Duration::from_secs(2);

/// Knows the persistent queries and the views of a service.
pub trait WriterDirectory: Send + Sync {
    /// Whether one of them writes a topic, or has written it.
    fn has_writers(&self, topic: &str) -> bool;

    /// Waits until a topic has the results of all their present input.
    fn until_written<'a>(&'a self, topic: &'a str) -> BoxFuture<'a, Result<()>>;

    /// Returns the watermark of the view that keeps its events in a topic. Earlier events may still
    /// be on their way.
    fn watermark<'a>(&'a self, topic: &'a str) -> BoxFuture<'a, Result<Option<i64>>>;

    /// Returns the earliest time in a column of the pairs that joins of streams can still write to a
    /// topic. `seen_micros` is the latest time there.
    fn earliest_pair<'a>(
        &'a self,
        topic: &'a str,
        column: &'a str,
        seen_micros: i64,
    ) -> BoxFuture<'a, Result<EarliestPair>>;
}

/// What the joins before a topic can still write. The least of several is the most cautious.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EarliestPair {
    /// One of them has no watermark yet.
    Unknown,
    At(i64),
    /// No writer is such a join.
    Never,
}

#[derive(Clone)]
pub(crate) struct TopicWriters {
    directory: Weak<dyn WriterDirectory>,
    topic: String,
    /// That of the source that reads the topic.
    watermark: SourceWatermark,
    /// For how long the producers of the writers' input may be behind each other.
    head_start: Duration,
    runtime: Handle,
}

impl TopicWriters {
    /// Must be called on the server's runtime.
    pub(crate) fn new(
        directory: &Weak<dyn WriterDirectory>,
        topic: &str,
        watermark: &SourceWatermark,
    ) -> Self {
        let idle_timeout = watermark.rules.idle_timeout_micros.map(i64::unsigned_abs);
        Self {
            directory: Weak::clone(directory),
            topic: topic.to_owned(),
            watermark: watermark.clone(),
            head_start: idle_timeout.map_or(DEFAULT_HEAD_START, Duration::from_micros),
            runtime: Handle::current(),
        }
    }

    /// A writer that is paused or has failed holds the watermark for as long as that lasts.
    async fn until_caught_up(&self) {
        while let Err(error) = Box::pin(self.follow()).await {
            tracing::debug!("the watermark of {} waits: {error}", self.topic);
            sleep(RETRY_INTERVAL).await;
        }
    }

    async fn follow(&self) -> Result<()> {
        self.directory()?.until_written(&self.topic).await
    }

    async fn until_watermark_passes(&self, last: Option<i64>) -> i64 {
        loop {
            let lookup = async { self.directory()?.watermark(&self.topic).await };
            match lookup.await {
                Ok(Some(time)) if Some(time) > last => return time,
                Ok(_) => {}
                Err(error) => tracing::debug!("the watermark of {} waits: {error}", self.topic),
            }
            sleep(WATERMARK_INTERVAL).await;
        }
    }

    /// Returns the latest time up to `seen_micros` that makes no pair of a join late, once that is
    /// after `last`. If it does not get there soon, it returns `last`.
    async fn until_joins_pass(&self, last: Option<i64>, seen_micros: i64) -> i64 {
        let SourceWatermark { column, rules } = &self.watermark;
        let began = Instant::now();
        loop {
            let lookup = async {
                let directory = self.directory()?;
                directory
                    .earliest_pair(&self.topic, column, seen_micros)
                    .await
            };
            match lookup.await {
                Ok(EarliestPair::Never) => return seen_micros,
                Ok(EarliestPair::At(earliest)) => {
                    let time = seen_micros.min(earliest.saturating_add(rules.lateness_micros));
                    if Some(time) > last {
                        return time;
                    }
                }
                Ok(EarliestPair::Unknown) => {}
                Err(error) => tracing::debug!("the watermark of {} waits: {error}", self.topic),
            }

            if let Some(last) = last.filter(|_| began.elapsed() >= MAX_JOIN_WAIT) {
                return last;
            }
            sleep(WATERMARK_INTERVAL).await;
        }
    }

    fn directory(&self) -> Result<Arc<dyn WriterDirectory>> {
        self.directory
            .upgrade()
            .ok_or_else(|| system_error("the server stops".to_owned()))
    }

    /// Waits in the background for a time, and then for the writers.
    fn settle(&self, time: impl Future<Output = i64> + Send + 'static) -> SettledTime {
        let (sender, settled) = watch::channel(None);
        let writers = self.clone();
        self.runtime.spawn(async move {
            let wait = async {
                let time = time.await;
                writers.until_caught_up().await;
                sender.send_replace(Some(time));
            };
            tokio::select! {
                () = wait => {}
                () = sender.closed() => {}
            }
        });
        Box::new(move || *settled.borrow())
    }
}

impl SourceWriters for TopicWriters {
    fn exist(&self) -> bool {
        self.directory
            .upgrade()
            .is_some_and(|it| it.has_writers(&self.topic))
    }

    fn catch_up(&self, time_micros: i64) -> SettledTime {
        self.catch_up_after(None, time_micros)
    }

    fn catch_up_after(&self, last: Option<i64>, time_micros: i64) -> SettledTime {
        let writers = self.clone();
        self.settle(async move {
            sleep(writers.head_start).await;
            writers.until_joins_pass(last, time_micros).await
        })
    }

    fn next_watermark(&self, last: Option<i64>) -> SettledTime {
        let writers = self.clone();
        self.settle(async move { writers.until_watermark_passes(last).await })
    }
}
