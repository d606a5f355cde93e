//! What the built-in connectors of several systems share.
//!
//! [`kafka`] makes clients for connectors that reach a cluster by themselves. [`service`] sends
//! requests to HTTP services, and tells an outage from a refusal.
//!
//! This crate is internal. Other people's connectors build on `connect_api`.

pub mod kafka;
pub mod service;
