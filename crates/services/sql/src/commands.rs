//! The command topic, through which all servers of a service get the same catalog.

pub(crate) mod log;
pub(crate) mod new_features;
pub(crate) mod objects;
pub(crate) mod reencryption;
pub(crate) mod view_swaps;
