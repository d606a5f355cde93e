//! Runs the statements about schemas, tables and views, which have PostgreSQL's dialect.
//!
//! `routing` tells them from ksqlDB's. They run on the thread of an ad-hoc query, and block. A
//! `session` keeps the edits of its transaction: `editor` makes one for each statement, and `commit`
//! writes them all and waits for the materialized views. `script` does the same for HTTP.
//! `writes` changes the rows of stored tables, and `table_commit` commits those around the edits.
//! `load` replaces the rows that are from one file.
pub(crate) mod commit;
pub(crate) mod connectors;
pub(crate) mod database_sources;
pub(crate) mod editor;
pub(crate) mod export;
pub(crate) mod inspection;
mod kafka_sinks;
mod late_rows;
pub(crate) mod load;
mod rejected_rows;
pub(crate) mod rollback;
pub(crate) mod routing;
pub(crate) mod scope;
pub(crate) mod script;
pub(crate) mod session;
mod sink_flush;
mod sink_topics;
pub(crate) mod source_flush;
pub(crate) mod subscription;
mod table_commit;
mod view_status;
mod writes;
