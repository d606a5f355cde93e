//! Distributed mode: connectors and tasks run on one of its workers each, and move to others when
//! one is lost.
//!
//! Everything that the workers agree on is in topics ([`crate::distributed::state`]), and the
//! leader decides who runs what ([`crate::distributed::balance`]). Both are as in Kafka Connect, so
//! its workers and ours can share a group.

pub(crate) mod actor;
pub(crate) mod balance;
pub(crate) mod config;
pub(crate) mod connector_offsets;
mod encryption;
pub(crate) mod forward;
pub(crate) mod link;
mod part;
mod release_level;
pub(crate) mod state;
pub(crate) mod topics;
mod transactional;
