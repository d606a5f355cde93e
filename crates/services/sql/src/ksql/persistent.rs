//! Persistent queries, on this server and on the others.

pub(crate) mod applications;
mod growth;
pub(crate) mod guarantee;
pub(crate) mod memory;
pub(crate) mod ownership;
pub(crate) mod peers;
pub(crate) mod result_retention;
mod retention;
pub(crate) mod start_offsets;
pub(crate) mod statistics;
pub(crate) mod status;
pub(crate) mod takeover;
