//! Generates load, to measure the throughput and latency of a cluster.
//!
//! `mainstem perf` and Kafka's performance tools run the same generators. Where they deliberately
//! differ, that is an option here. Each command line observes the single measurements, and
//! summarizes them in its own format.
pub mod consume;
pub mod latency;
mod payloads;
pub mod produce;
mod throttler;

pub use payloads::{Keys, Payloads};
use std::time::Duration;
use terminal::Interrupt;
pub use throttler::Throttler;

/// Returns the time after the start at which a record is due, at this rate per second.
fn due_after(number: u64, rate: u64) -> Duration {
    let nanos = u128::from(number) * 1_000_000_000 / u128::from(rate);
    Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
}

/// Waits for a signal, or for ever if the command does not listen for one.
async fn interrupted(interrupt: Option<&mut Interrupt>) {
    match interrupt {
        Some(interrupt) => {
            interrupt.wait().await;
        }
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_due_at_their_rate() {
        for (number, rate, expected) in [
            (0, 10, 0),
            (1, 10, 100_000),
            (15, 10, 1_500_000),
            (1, 3, 333_333),
        ] {
            assert_eq!(due_after(number, rate).as_micros(), expected);
        }
    }
}
