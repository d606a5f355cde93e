//! What both dialects of SQL's server need: Kafka, the command topic, rights, state and memory.
//!
//! It knows the syntax and the plans of neither. Both reach the other servers through the trait
//! `ServiceMember`.
//!
//! Each module uses only those before it in this table, which `cargo xtask tidy` checks.
//!
//! | layer | what it has |
//! |---|---|
//! | `subjects` (each one module) | Deletes the subjects of a topic in the schema registry. |
//! | `cluster`, `request`, `context`, `rights`, `runtime` | Kafka, warnings, the current catalog, rights, state and memory. |
//! | `commands` | The command topic, and the release levels of the servers that read it. |
//! | `connect_worker` | Requests to Kafka Connect. |
//! | `service` | The parts of these layers that a server has once. |
//!
//! This crate is internal. Programs depend on `mainstem-sql`.
#![allow(
    missing_debug_implementations,
    reason = "the crate is internal, and its types hold credentials and records"
)]

pub mod cluster;
pub mod commands;
pub mod connect_worker;
pub mod context;
pub mod request;
pub mod rights;
pub mod runtime;
pub mod service;
pub mod subjects;
