//! The relations of `CREATE SOURCE`, which give a topic PostgreSQL's types.
//!
//! Queries, materialized views, subscriptions and webhooks share one `decoder`. It always reads all
//! columns, so that they agree on which records are bad. A source with a key has a `copy` on each
//! server that is asked for its rows.
mod avro;
pub(crate) mod copy;
pub(crate) mod decoder;
pub(crate) mod options;
pub(crate) mod secrets;
pub(crate) mod service;
mod values;
pub(crate) mod webhook;
