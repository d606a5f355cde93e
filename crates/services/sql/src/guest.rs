//! Lets each dialect read the relations of the other.
//!
//! `dialect` gives ksqlDB's streams, tables and views to PostgreSQL's statements. `guard` and
//! `granted_query` serve ksqlDB's queries on materialized views.
pub(crate) mod dialect;
pub(crate) mod granted_query;
pub(crate) mod guard;
mod keys;
pub(crate) mod reader;
mod stream_decoder;
pub(crate) mod tables;
mod topic_rows;
pub(crate) mod view_source;
