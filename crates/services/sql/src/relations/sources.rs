//! The relations of `CREATE SOURCE`, which give a topic PostgreSQL's types.
//!
//! Queries, materialized views, subscriptions and webhooks share one `decoder`. It builds only the
//! values that its reader wants, but checks all columns, so that readers agree on which records are
//! bad. A source with a key has a `copy` on each server that is asked for its rows.
pub(crate) mod avro;
pub(crate) mod copy;
mod decimals;
pub(crate) mod decoder;
mod expressions;
mod field_names;
mod hidden_rows;
mod layout;
pub(crate) mod options;
mod protobuf;
pub(crate) mod sample_check;
pub(crate) mod secrets;
pub(crate) mod service;
mod shortcuts;
mod values;
pub(crate) mod webhook;
