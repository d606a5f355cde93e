//! The replicated log of metadata, and the one way to change it.
//!
//! ```text
//!  decide ──▶ controller actor ──▶ raft ──▶ log (__cluster_metadata-0) ──▶ apply ──▶ image ──▶ whoever watches
//!             speculative image             flushed before it counts         and every so often a snapshot
//! ```
//!
//! openraft decides who leads and what is committed. This crate gives it a log and snapshots in
//! Kafka's own formats, applies what is committed to a [`MetadataImage`](metadata::MetadataImage),
//! and runs the controller: an actor that, while this node leads, takes proposals, decides each
//! against the image that the earlier ones will leave behind, proposes all their records as one
//! batch, and answers when it is committed. A single node is a quorum of one on the same path.
//!
//! A Raft entry is one record batch. Entries that carry no metadata are the control batches that
//! Kafka knows: a blank entry of a new leader is a leader change, a membership is a voters record.
//! Every entry takes at least one offset, so an entry's offset follows from the log alone; the
//! snapshot remembers the index that belongs to its end offset.
//!
//! Damage is never repaired by forgetting: a sole voter refuses a folder that cannot be read whole
//! (`start`, `segments`), one of several gets the log from the others (`refetch`), and one that
//! runs writes it anew from memory (`scrubbing`). A machine that runs short of room or of open
//! files refuses changes and goes on (`room`, `writer`). A log gives way only to one of the same
//! origin (`origin`).
//!
//! Invariants: what was answered survives kill -9; images only move forward; nothing but the
//! controller of the current term proposes, which openraft checks again when it appends (so an
//! entry in the log always fits).
//!
//! A broker whose controllers are other nodes has no voter. It reads the same log from them
//! (`observer`).
//!
//! Several voters talk to one another over a [`ControllerNetwork`], which the caller brings
//! (`network`, `messages`). Brokers read what is committed from the leader (`reading`). A leader
//! without a majority steps down, and one whose process ends is replaced at once (`watchdog`).
//!
//! Absent: connections and listeners.
//! Sources: KIP-595, KIP-630, KIP-631, KIP-853, and openraft's guide to its storage traits.
#![warn(missing_docs)]

pub mod bootstrap;
mod checkpoints;
mod config;
mod controller;
mod disk;
mod empty_log;
mod entry;
mod error;
mod feed;
mod flushed_offset;
mod identity;
mod import;
mod introduction;
mod kraft_version;
mod life;
mod log_state;
mod log_store;
mod messages;
mod network;
mod node;
mod observer;
mod origin;
mod other_quorum;
mod quorum_state;
mod raft_types;
mod readers;
mod reading;
mod refetch;
mod removed;
mod room;
mod scrubbing;
mod second_run;
mod segments;
mod snapshot;
mod snapshots;
mod start;
mod state_machine;
mod takeover;
#[cfg(test)]
mod tests;
mod timeouts;
mod voters;
mod watchdog;
mod writer;

pub use config::{Adopt, QuorumConfig};
pub use controller::CommittedDecision;
pub use error::Error;
pub use feed::{ControllerAt, ImageChanges, ImageUpdate, MetadataFeed, VoterSet};
pub use life::{Life, ReaderLife};
pub use network::{ControllerNetwork, MessagePurpose, NoNetwork};
pub use node::{Quorum, QuorumDescription, ReplicaState};
pub use observer::{
    ControllerAddresses, Observer, ObserverConfig, find_cluster_id, find_cluster_id_with,
};
pub use origin::Origin;
pub use raft_types::{VoterEndpoint, VoterKey};
pub use reading::{LogPart, LogPosition, LogRead, QuorumLeader, SnapshotBytes};
pub use refetch::set_origin_aside;
pub use scrubbing::LogDamage;
pub use start::{LogOwner, owner, read_image};
pub use takeover::ControllerSettings;
pub use timeouts::{QuorumTimeouts, transfer_time};
