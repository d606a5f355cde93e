//! Tells the workers of a view when the queries and views before a source have caught up.
use incremental::WatermarkRules;
use query::Result;
use sql_catalog::catalog::errors::system_error;
use sql_runtime::cluster::interface::BoxFuture;
use sql_topology::view::{SettledTime, SourceWriters};
use std::{
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{runtime::Handle, sync::watch, time::sleep};

/// The head start for a source that is never idle.
const DEFAULT_HEAD_START: Duration = Duration::from_secs(3);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const WATERMARK_INTERVAL: Duration = Duration::from_millis(500);

/// Knows the persistent queries and the views of a service.
pub trait WriterDirectory: Send + Sync {
    /// Whether one of them writes a topic, or has written it.
    fn has_writers(&self, topic: &str) -> bool;

    /// Waits until a topic has the results of all their present input.
    fn until_written<'a>(&'a self, topic: &'a str) -> BoxFuture<'a, Result<()>>;

    /// Returns the watermark of the view that keeps its events in a topic. Earlier events may still
    /// be on their way.
    fn watermark<'a>(&'a self, topic: &'a str) -> BoxFuture<'a, Result<Option<i64>>>;
}

#[derive(Clone)]
pub(super) struct TopicWriters {
    directory: Weak<dyn WriterDirectory>,
    topic: String,
    /// For how long the producers of the writers' input may be behind each other.
    head_start: Duration,
    runtime: Handle,
}

impl TopicWriters {
    /// Must be called on the server's runtime.
    pub(super) fn new(
        directory: &Weak<dyn WriterDirectory>,
        topic: &str,
        rules: &WatermarkRules,
    ) -> Self {
        let idle_timeout = rules.idle_timeout_micros.map(i64::unsigned_abs);
        Self {
            directory: Weak::clone(directory),
            topic: topic.to_owned(),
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
        let head_start = self.head_start;
        self.settle(async move {
            sleep(head_start).await;
            time_micros
        })
    }

    fn next_watermark(&self, last: Option<i64>) -> SettledTime {
        let writers = self.clone();
        self.settle(async move { writers.until_watermark_passes(last).await })
    }
}
