//! Pure: how the workers of a group share connectors and tasks.
//!
//! The workers are members of a Kafka group of the kind `connect`. Each tells the others where its
//! REST API is, how far it has read the topic of configurations, and what it runs. The leader
//! decides who starts and stops what:
//!
//! * [`assignor`] moves as little as possible and leaves work for a while to a worker that may come
//!   back (KIP-415).
//! * [`eager`] divides everything anew. The group does so while one of its workers is older than
//!   Kafka 2.3.
//!
//! [`messages`] has what they say as bytes. A worker keeps a [`Membership`], and a [`Leader`] for
//! the time when it leads. All follow Kafka Connect 4.4.0, so workers of both kinds can share a
//! group, and either can lead it.
pub(crate) mod assignor;
pub(crate) mod eager;
pub(crate) mod leader;
pub(crate) mod membership;
pub(crate) mod messages;
#[cfg(test)]
mod tests;

pub(crate) use assignor::Assignor;
pub(crate) use leader::Leader;
pub(crate) use membership::Membership;
