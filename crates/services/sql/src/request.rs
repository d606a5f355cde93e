//! Statements and their kinds, replies, failures, and their JSON.

pub(crate) mod dialect;
pub(crate) mod failure;
pub(crate) mod reply;
pub(crate) mod script;
pub(crate) mod statement;
