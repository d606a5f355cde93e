//! Access to the Kafka cluster: topics, readers and transactions.

pub(crate) mod brokers;
pub(crate) mod first_offsets;
pub(crate) mod interface;
pub(crate) mod kafka;
pub(crate) mod range;
pub(crate) mod tombstones;
pub(crate) mod topic_settings;
mod transactions;
