//! Turns records into rows with PostgreSQL's types, and such rows into records.
//!
//! Each module uses only those before it in this table, which `cargo xtask tidy` checks.
//!
//! | layer | what it has |
//! |---|---|
//! | `errors`, `record_parts`, `connect_codec` | Errors of the system; a record's time, headers and raw JSON; Connect's types. |
//! | `source`, `target` (each one module) | What commands store about how a topic is read or written. |
//! | `findings` | What readers notice in records that still become rows. |
//! | `decoding` | The decoder of sources. |
//! | `encoder` (each one module) | The encoder of sinks. |
//! | `inference` (each one module) | The formats and the columns of a topic that nobody has declared. |
//! | `lake` (each one module) | The events of a sink into a lake, with the structure that their source's schema declares. |
//! | `view_topic` | The records of a materialized view's topic. |
//!
//! It opens no connection. It blocks only on the schema registry that its caller passes in.
//!
//! This crate is internal. Programs depend on `mainstem-sql`.
#![allow(
    missing_debug_implementations,
    reason = "the crate is internal, and its types hold records"
)]

mod connect_codec;
pub mod decoding;
pub mod encoder;
pub mod errors;
pub mod findings;
pub mod inference;
pub mod lake;
pub mod record_parts;
pub mod source;
pub mod target;
pub mod view_topic;
