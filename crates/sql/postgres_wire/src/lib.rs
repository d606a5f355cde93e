//! Pure: the server's side of PostgreSQL's protocol, version 3.0, and PostgreSQL's system catalog.
//!
//! A [`Connection`] takes the bytes of one client. It runs queries with `query`, and has settings,
//! transaction status, cursors and `COPY`. Its [`Backend`] has the socket, the logins, the clock,
//! and the engine for statements of ksqlDB's dialect. A [`Context`] adds `pg_catalog` and
//! `information_schema` to the tables of a [`Database`]. [`syntax`] describes each statement for
//! people.
//!
//! Invariants: the length of a message is checked before its body is kept. What a client can make a
//! connection keep has a limit. Describe runs nothing. Queries of the catalog are ordinary queries:
//! none is recognized by its text.
//!
//! Not here: replication, notifications, and cursors that move backward.
#![warn(missing_docs)]

mod backend;
mod binary;
mod catalog;
mod command;
mod connection;
mod copy;
mod error;
mod literals;
mod message;
mod names;
mod settings;
pub mod syntax;

pub use backend::{
    Backend, CancelKey, Database, Description, Event, Index, Login, ParameterSets, Relation, Rows,
    Signal, Subscription, TableReader, ViewDetails, WriteDescription, WriteRequest,
};
pub use catalog::{
    Context, DATABASE, PUBLIC, QueryProgress, SessionState, TOPICS, is_built_in_schema,
    system_table, table_oid,
};
pub use command::{
    WriteTarget, WriteVerb, count_tokens, explained_query, is_query, only_reads_views,
    parse_definition,
};
pub use connection::{Connection, Next};
pub use error::{codes, internal_error, shifted, without_offset};
