//! How a program writes a topology, and tests it without a cluster.

pub(crate) mod driver;
pub(crate) mod dsl;
mod workers;
