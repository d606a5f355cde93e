//! The command topic, through which all servers of a service get the same catalog.

pub mod log;
pub mod objects;
pub mod reencryption;
pub mod roster;
