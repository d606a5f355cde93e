//! The operators that the DSL puts into topologies. Each is Kafka's of the same name, with its
//! rules about nulls.

pub(crate) mod aggregate;
mod buffered_change;
pub(crate) mod calls;
pub(crate) mod edges;
pub(crate) mod event_time;
pub(crate) mod foreign_join;
pub(crate) mod multisets;
pub(crate) mod packed;
pub(crate) mod processor;
pub(crate) mod session;
pub(crate) mod sliding;
pub(crate) mod source_steps;
pub(crate) mod stateless;
pub(crate) mod stream_join;
pub(crate) mod suppress;
pub(crate) mod table;
pub(crate) mod table_join;
pub(crate) mod table_lookup;
pub(crate) mod table_reader;
pub(crate) mod windowed;
