//! The relations of `CREATE SOURCE`, which give a topic PostgreSQL's types.
//!
//! Queries, materialized views, subscriptions and webhooks share one `decoder`. It builds only the
//! values that its reader wants, but checks all columns, so that readers agree on which records are
//! bad. A source with a key has a `copy` on each server that is asked for its rows.
pub mod avro;
pub mod copy;
mod decimals;
pub mod decoder;
mod field_names;
mod hidden_rows;
mod layout;
mod protobuf;
pub mod sample_check;
pub mod secrets;
pub mod service;
mod shortcuts;
mod values;
pub mod webhook;
