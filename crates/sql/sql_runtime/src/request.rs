//! Statements and their kinds, replies, failures, and their JSON.

pub mod dialect;
pub mod failure;
pub mod reply;
