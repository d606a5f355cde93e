//! PostgreSQL: logical replication with the plug-in `pgoutput`.

#[cfg(feature = "postgres")]
mod catalog;
mod column_types;
#[cfg(feature = "postgres")]
mod confirmations;
#[cfg(feature = "postgres")]
pub(super) mod connection;
#[cfg(feature = "postgres")]
mod coverage;
#[cfg(feature = "postgres")]
mod failover;
mod history;
#[cfg(feature = "postgres")]
mod inventory;
#[cfg(feature = "postgres")]
mod new_tables;
pub(super) mod pgoutput;
pub(super) mod position;
#[cfg(feature = "postgres")]
mod publication;
#[cfg(feature = "postgres")]
mod review;
#[cfg(feature = "postgres")]
mod session;
#[cfg(feature = "postgres")]
mod setup;
#[cfg(feature = "postgres")]
mod shapes;
#[cfg(feature = "postgres")]
mod slot_creation;
pub(super) mod synchronous;
#[cfg(feature = "postgres")]
mod visibility;
