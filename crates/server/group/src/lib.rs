//! The group coordinator: who is in a consumer group, who does what, and how far each partition was
//! read.
//!
//! A [`GroupShard`] is the core of one partition of `__consumer_offsets` (see [`coordinator`] for
//! the contract and the shell that drives it). Requests and replies are domain types, one
//! [`GroupOperation`] per thing a client can ask. It knows topics, settings and features from a
//! [`Cluster`]. A [`Shard`] is the same core for classic groups alone.
//!
//! # Model
//!
//! A group has committed offsets, and members of one [`GroupType`]. Offsets are changed by
//! replaying records only, and stay when the kind of the group changes. Each kind whose assignment
//! the broker computes has a module of its own, such as [`consumer`].
//!
//! Members of a classic group meet in rounds: all join, the broker picks a protocol and a leader,
//! the leader decides who does what, and everyone learns its part by sync. What the log keeps of
//! that is the outcome of a round ([`records`]); a round under way, its waiting joins and syncs,
//! and every timer are in memory and start over on another broker.
//!
//! ```text
//!          join                  all joined, or time is up            leader's sync is in the log
//!  Empty ───────► PreparingRebalance ───────► CompletingRebalance ───────► Stable
//!    ▲ nobody left        ▲   │                       │ join, leave, silence  │
//!    └────────────────────┼───┘                       │                       │
//!                         └───────────────────────────┴───────────────────────┘
//! ```
//!
//! # Invariants
//!
//! - A member in a stable classic group has the assignment that the last group record in the log
//!   gives it.
//! - A join or sync that waits is answered: by the end of its round, by a newer request of the same
//!   member, when the member is removed, or when the round is abandoned.
//! - Every member of a classic group with members supports at least one protocol that all support.
//! - Silence is judged by a tick that is on time. After a late one, as when the process was
//!   stopped, nothing is judged for a second: what members sent meanwhile comes first.
//! - Equal histories give equal actions: members are kept in order, and nothing here draws random
//!   numbers. The random part of a member id comes with the request.
//! - Compaction of the log changes nothing, and leaves nothing of what expired or was deleted: each
//!   record has its tombstone one day, with the same key. So a shard is loaded in the time that its
//!   live groups and offsets take.
//! - A client decides neither what this panics on nor how much it allocates.
//!
//! # Deliberately absent
//!
//! A record for a classic group that has only begun to form: Kafka writes an empty one so that its
//! snapshots know the group. Here such a group vanishes with its last pending member.
//!
//! Sources: KIP-62, KIP-134 (initial delay), KIP-211 (expiry of offsets), KIP-345 and KIP-814
//! (static members), KIP-389 (size limit), KIP-394 (member id first), KIP-447 (stable offsets),
//! KIP-496 (deletion of offsets), KIP-518 and KIP-848 (list filters), KIP-559 (protocol in sync),
//! KIP-800 (reasons).
#![warn(missing_docs)]

mod classic;
mod cluster;
mod config;
pub mod consumer;
mod counts;
mod epochs;
mod error;
mod expiry;
mod failure;
mod group_shard;
mod groups;
mod ids;
mod kept_offsets;
mod kind;
mod membership;
mod offsets;
mod operations;
mod partition;
pub mod records;
mod requests;
mod rewind;
mod sessions;
mod shard;
pub mod share;
pub mod streams;
mod subscription;
#[cfg(test)]
pub(crate) mod tests;
mod timers;
mod turn;

pub use classic::State;
pub use cluster::{Cluster, Topic};
pub use config::GroupConfig;
pub use error::Error;
pub use failure::Failure;
pub use group_shard::GroupShard;
pub use ids::{Generation, GroupId, InstanceId, MemberId};
pub use kept_offsets::KeptTopic;
pub use kind::{GroupSummary, GroupType};
pub use operations::*;
pub use partition::partition_for;
pub use requests::{
    AnyReply, AnyRequest, CommitWithoutEpoch, Effect, GroupOperation, ListAll, SetCluster,
    SubscribedTopics,
};
pub use rewind::{RewindOffsets, UncheckedOffset};
pub use shard::Shard;
pub use turn::Notice;
