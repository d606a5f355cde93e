//! Runs a connector of Kafka Connect for each sink, and for each source that follows a database.
//!
//! The catalog says what must run. A connector is created after its command and deleted before it,
//! with the caller's login, so that Connect judges the owner, the addresses and the secrets. A
//! crash in between leaves an object without a connector, and never the reverse. `service` then
//! creates the connector, or `REFRESH` does if that needs a login.
pub mod choice_changes;
pub mod clause;
pub mod connect;
mod event_warnings;
mod lake_types;
pub mod service;
pub mod source_state;
mod source_tables;
pub mod upstream;
