//! What both dialects of SQL's server need: Kafka, the command topic, rights, state and memory.
//!
//! The dialects do not depend on each other. PostgreSQL's reaches ksqlDB's only through three
//! traits of this crate: `KsqlPlanning` for what is pure, `KsqlBridge` for what awaits, and
//! `ServiceMember` for the other servers.
//!
//! Each module uses only those before it in this table, which `cargo xtask tidy` checks.
//!
//! | layer | what it has |
//! |---|---|
//! | `registry` (each one module) | Takes the columns of a statement from the schema registry, and registers its schemas. |
//! | `cluster`, `request`, `context`, `rights`, `runtime` | Kafka, replies, the current catalog, rights, state and memory. |
//! | `commands` | The command topic, and the release levels of the servers that read it. |
//! | `inference` (each one module) | Finds the columns of a topic that nobody has declared. |
//! | `connect_worker`, `ksql_bridge` | Requests to Kafka Connect, and to ksqlDB's dialect. |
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
pub mod inference;
pub mod ksql_bridge;
pub mod registry;
pub mod request;
pub mod rights;
pub mod runtime;
pub mod service;
