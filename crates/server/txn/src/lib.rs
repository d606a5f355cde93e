//! The transaction coordinator: which producer owns a transactional id, and how its transaction
//! ends.
//!
//! A [`Shard`] is the core of one partition of `__transaction_state`. [`coordinator`] has the
//! contract and the driver.
//!
//! ```text
//!          add partitions           end, timeout, new producer            all markers written
//!  Empty ─────────────────► Ongoing ──────────────────────────► Prepare ─────────────────────► Complete
//!    ▲                         ▲          add partitions                                          │
//!    └─── InitProducerId ──────┴──────────────────────────────────────────────────────────────────┘
//! ```
//!
//! # Invariants
//!
//! - The committed `PrepareCommit` record is the commit. Markers only publish it, and are requested
//!   again after each load.
//! - Each new state is one record in Kafka's format, and replaying the records gives the state.
//!   Two facts are in memory alone: which producer may repeat its last InitProducerId, and which
//!   partitions an open transaction has only reserved.
//! - A refused write changes nothing, so it uses up no epoch.
//! - No client gets the epoch 32767. It is kept for the markers of the last transaction of a
//!   producer id.
//! - A request costs a lookup. Timeouts are kept in order; listing and expiry go through the ids in
//!   pages.
//!
//! # Differences from Kafka
//!
//! - A request that only waits for an ending transaction is parked, and handled in the batch that
//!   completes the transaction.
//! - InitProducerId with an outdated epoch is fenced before it can abort its successor's
//!   transaction.
//! - The first record of a transaction also names the partitions of the previous one, so adding them
//!   takes no record. `reservations` says why that is safe.
//! - A commit after the coordinator's own abort is always [`Error::Fenced`].
//!
//! Not here: writing markers, allocating producer ids, matching patterns, and two-phase commit
//! (KIP-939).
//! Sources: KIP-98, KIP-360 (recovery), KIP-664 (list and describe), KIP-890 (version 2), KIP-994
//! (duration filter).
#![warn(missing_docs)]

mod config;
mod decisions;
mod error;
mod history;
mod operations;
mod parked;
mod records;
mod reservations;
mod shard;
mod table;
#[cfg(test)]
mod tests;
mod timeouts;
mod transaction;

pub use config::TransactionConfig;
pub use error::Error;
pub use history::{Inquiry, Resolution};
pub use operations::{Action, Filter, Init, Listing, Marker, Page, Reply, Request, WriteMarkers};
pub use shard::{Counts, Shard};
pub use transaction::{Partitions, State, Transaction, Version};

/// Returns the partition of an internal topic that has a key, such as a transactional id. It is
/// Java's hash, as in Kafka.
///
/// # Panics
/// If `partitions` is not positive.
pub fn partition_for(key: &str, partitions: i32) -> i32 {
    assert!(partitions > 0, "a topic has at least one partition");
    // The absolute value of i32::MIN does not exist; Kafka takes 0 for it.
    java::hash_code(key).checked_abs().unwrap_or(0) % partitions
}
