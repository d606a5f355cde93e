//! Sockets: who listens, which thread serves a connection, how bytes become frames and replies
//! become bytes.

mod closed;
mod connection;
mod due;
mod frames;
mod incoming;
mod listener;
mod outbox;
mod sasl;
mod shards;
mod socket;
mod tls;

pub(crate) use listener::{BoundSocket, advertised_host};
pub(crate) use shards::Shards;
