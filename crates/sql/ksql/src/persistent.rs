//! Persistent queries, on this server and on the others.

pub mod applications;
mod growth;
pub mod guarantee;
pub mod memory;
pub mod ownership;
pub mod peers;
pub(crate) mod result_retention;
mod retention;
pub(crate) mod start_offsets;
pub mod statistics;
pub mod status;
pub(crate) mod takeover;
