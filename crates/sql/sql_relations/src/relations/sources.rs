//! The relations of `CREATE SOURCE`, which give a topic PostgreSQL's types.
//!
//! Queries, materialized views, subscriptions and webhooks share one `decoder`. It builds only the
//! values that its reader wants, but checks all columns, so that readers agree on which records are
//! bad. A source with a key has a `copy` on each server that is asked for its rows.
//!
//! The decoder opens a key or a value with a `part_reader`. JSON is scanned by the names of its
//! members, and Avro and Protobuf by their `writer_schema`. `cells` then applies the columns' rules.
pub mod avro;
mod cells;
pub mod copy;
mod decimals;
pub mod decoder;
mod field_names;
mod hidden_rows;
mod kafka_keys;
mod layout;
mod part_reader;
mod protobuf;
pub mod reader_schema;
pub mod sample_check;
pub mod secrets;
pub mod service;
mod shortcuts;
mod typed;
mod values;
pub mod webhook;
mod writer_schema;
mod writer_schemas;
