//! Takes the records of one task through a topology. Nothing here has a socket, so tests run the
//! code that a cluster runs.

pub(crate) mod aggregate_cache;
pub(crate) mod engine;
pub(crate) mod partition_group;
pub(crate) mod punctuation;
pub(crate) mod task;
pub(crate) mod topology;
pub(crate) mod typed_stores;
pub(crate) mod worker;
