//! Reads records as fast as possible.
use super::interrupted;
use client::{Consumer, Error};
use std::time::{Duration, Instant};
use terminal::Interrupt;

/// When a run ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// After exactly this many records, or at the end of the consumer's assignment.
    AtMost(u64),
    /// After the batch that reaches a number of records, as in Kafka's tool.
    AtLeast {
        /// The number to reach.
        records: u64,
        /// The run also ends if no record arrives for longer than this. If it is negative, nothing
        /// is read.
        idle_timeout_ms: i64,
    },
}

/// Receives the measurements of a run.
pub trait Observer {
    /// The error of the run.
    type Error: From<Error>;

    /// Called before the records of each batch.
    fn batch_started(&mut self) {}

    /// Called for every record, with the size of its key and value.
    fn record(&mut self, bytes: u64) -> Result<(), Self::Error>;

    /// Called after the records of each batch.
    fn batch_ended(&mut self) {}
}

/// Reads until the limit or a signal. The consumer must have an assignment or a subscription.
pub async fn run<O: Observer>(
    consumer: &mut Consumer,
    limit: Limit,
    mut interrupt: Option<Interrupt>,
    observer: &mut O,
) -> Result<(), O::Error> {
    let poll_timeout = match limit {
        Limit::AtMost(_) => Duration::from_secs(1),
        // The idle timeout is checked only between polls.
        Limit::AtLeast { .. } => Duration::from_millis(100),
    };
    let mut count = 0;
    let mut last_batch_at = Instant::now();
    let mut idle_ms = 0;

    loop {
        let is_done = match limit {
            Limit::AtMost(records) => count >= records || consumer.is_finished(),
            Limit::AtLeast {
                records,
                idle_timeout_ms,
            } => count >= records || idle_ms > idle_timeout_ms,
        };
        if is_done || interrupt.as_ref().is_some_and(Interrupt::is_requested) {
            return Ok(());
        }

        let polled = tokio::select! {
            polled = consumer.poll(poll_timeout) => polled?,
            () = interrupted(interrupt.as_mut()) => return Ok(()),
        };
        let Some(batch) = polled else {
            idle_ms = i64::try_from(last_batch_at.elapsed().as_millis()).unwrap_or(i64::MAX);
            continue;
        };
        last_batch_at = Instant::now();
        idle_ms = 0;

        observer.batch_started();
        for record in batch.records() {
            let record = record?;
            let bytes = record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len);
            observer.record(bytes as u64)?;

            count += 1;
            if limit == Limit::AtMost(count) {
                break;
            }
        }
        observer.batch_ended();
    }
}
