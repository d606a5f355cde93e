//! The broker: everything that a Kafka client can ask, on top of the cores.
//!
//! | layer | what it has |
//! |---|---|
//! | `context` | `NodeContext`: host, settings, ids, metadata feed, broker epoch, metrics. It owns no service |
//! | `cluster` | the controller client, the source of metadata, registration and heartbeats, features, producer ids |
//! | `partitions` | leaders, followers, replication, validation, retention, compaction |
//! | `backups` | restore points: the hold of all high watermarks, and the broker that asks for it |
//! | `coordinators` | the runtime for any coordinator, groups, transactions and their markers |
//! | `api` | `Services`, dispatch, one handler per API |
//! | `server` | start and shutdown, sockets, the admin port, the metadata publisher |
//!
//! A layer uses only those above it in this table, and its modules form no circle.
//! `cargo xtask tidy` checks both. A service gets the handles that it needs when it is made; only
//! handlers see all of them.
//!
//! A connection lives on one shard, a thread with a runtime of its own; what crosses shards is
//! either immutable (the topic table, the metadata image) or short and locked (one partition's
//! append, one group shard's step). Metadata, group timers, retention and the admin port live on
//! the runtime that [`Broker::start`] is called on.
//!
//! Invariants:
//! - What ApiVersions advertises is what `api::dispatch` serves.
//! - Replies leave a connection in the order of its requests.
//! - Record bytes are sliced out of the request and written to the log, and read from the log and
//!   sliced into the reply; they are decoded or copied only where a topic's settings ask for it.
//! - A topic is answered as created when it can be used here.

// The proof that a fetcher is `Send` leads through the tier into the types of the HTTP client.
#![recursion_limit = "256"]
#![warn(missing_docs)]

mod api;
mod backups;
mod cluster;
mod context;
mod coordinators;
mod partitions;
mod server;
#[cfg(test)]
mod testing;

pub use cluster::{
    declared_topics::DeclaredTopic, features::max_feature_level, identity::is_this_machine,
};
pub use context::{
    error::{FatalError, StartError},
    part_states::{PartStates, key_ids},
};
pub use server::{
    broker::Broker,
    empty_folders::check_empty_folders,
    lone_controller::missing_feature,
    rebuild::{Origin, give_up_origin},
    trial_start::try_listeners,
};
