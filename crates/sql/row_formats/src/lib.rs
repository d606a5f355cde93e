//! Turns records into rows with PostgreSQL's types, and such rows into records.
//!
//! Each module uses only those before it in this table, which `cargo xtask tidy` checks.
//!
//! | layer | what it has |
//! |---|---|
//! | `errors`, `record_parts` | Errors of the system; a record's time, headers and raw JSON. |
//! | `source`, `target` | What commands store about how a topic is read or written. |
//! | `findings` | What readers notice in records that still become rows. |
//! | `decoding`, `encoder` | The decoder of sources, and the encoder of sinks. |
//! | `inference` | The formats and the columns of a topic that nobody has declared. |
//!
//! It opens no connection. It blocks only on the schema registry that its caller passes in.
//!
//! This crate is internal. Programs depend on `mainstem-sql`.
#![allow(
    missing_debug_implementations,
    reason = "the crate is internal, and its types hold records"
)]

pub mod decoding;
pub mod encoder;
pub mod errors;
pub mod findings;
pub mod inference;
pub mod record_parts;
pub mod source;
pub mod target;
