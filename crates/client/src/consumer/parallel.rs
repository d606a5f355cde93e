//! Hands records to more workers than there are partitions, in order per key.
//!
//! `schedule` decides which record is next, and `progress` what can be committed. `pool` runs the
//! calls as tasks, and `driver` joins it with the consumer.
//!
//! Invariants: a record is committed only after its call has succeeded or its dead letter is
//! written. The calls of a partition have ended or are cancelled before it is handed over.
mod dead_letters;
mod driver;
mod pool;
mod progress;
mod schedule;
mod workers;

use super::{ConsumedRecord, Consumer};
use crate::{BoxError, TopicPartition};
use driver::Driver;
use pool::Handler;
use std::{pin::pin, sync::Arc};
pub use workers::{Order, Workers};

/// What [`Consumer::process`] has done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProcessSummary {
    /// Records whose call has succeeded.
    pub handled: u64,
    /// Attempts that have failed.
    pub failed_attempts: u64,
    /// Records that were written to the dead letter queue.
    pub dead_letters: u64,
}

/// Why [`Consumer::process`] has failed. Unfinished records are read again at the next start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ProcessError {
    /// The workers or the consumer are set up wrongly.
    #[error("{0}")]
    Setup(&'static str),
    /// Reading records or the last commit has failed.
    #[error(transparent)]
    Consumer(#[from] crate::Error),
    /// The dead letter queue refuses a record for good.
    #[error("cannot write offset {offset} of {partition} to the dead letter queue")]
    DeadLetter {
        /// The partition of the record that has failed.
        partition: TopicPartition,
        /// Its offset.
        offset: i64,
        /// The refusal.
        source: Box<crate::Error>,
    },
}

impl Consumer {
    /// Calls `handler` for each record, for many at once, until SIGINT or SIGTERM arrives or all
    /// records up to [`End::Latest`](super::End::Latest) are handled. Then it closes the consumer.
    ///
    /// - Records with the same key in a partition are handled one after the other.
    /// - After an error, a panic or a timeout, only that call is repeated, with back-off. Its key
    ///   waits meanwhile. [`Workers::dead_letters`] limits the attempts.
    /// - Finished records are committed, also those behind an unfinished one. A crash repeats the
    ///   calls since the last commit, so they should be idempotent.
    /// - Each call is a task of tokio, and is [traced](ConsumedRecord::traced).
    ///
    /// If this call is dropped, the handlers are cancelled, and there is no last commit.
    ///
    /// ```no_run
    /// # async fn charge(_: &[u8]) -> std::io::Result<()> { Ok(()) }
    /// # async fn run(mut consumer: mainstem_client::Consumer) -> Result<(), mainstem_client::BoxError> {
    /// use mainstem_client::consumer::Workers;
    ///
    /// consumer.subscribe(["orders"])?;
    /// let workers = Workers::new(256).dead_letters("orders-failed", 10);
    /// consumer
    ///     .process(workers, |order| async move { charge(&order.value.unwrap_or_default()).await })
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn process<R, E>(
        self,
        workers: Workers,
        handler: impl Fn(ConsumedRecord) -> R + Send + Sync + 'static,
    ) -> Result<ProcessSummary, ProcessError>
    where
        R: Future<Output = Result<(), E>> + Send + 'static,
        E: Into<BoxError>,
    {
        self.process_until(crate::shutdown_signal(), workers, handler)
            .await
    }

    /// As [`Consumer::process`], but leaves signals alone, and stops when `stop` is ready.
    pub async fn process_until<R, E>(
        self,
        stop: impl Future<Output = ()> + Send,
        workers: Workers,
        handler: impl Fn(ConsumedRecord) -> R + Send + Sync + 'static,
    ) -> Result<ProcessSummary, ProcessError>
    where
        R: Future<Output = Result<(), E>> + Send + 'static,
        E: Into<BoxError>,
    {
        let handler: Handler = Arc::new(move |record| {
            let call = handler(record);
            Box::pin(async move { call.await.map_err(Into::into) })
        });
        let driver = Driver::new(self, workers, handler)?;
        let stop = pin!(stop);
        Box::pin(driver.run(stop)).await
    }
}
