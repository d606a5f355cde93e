//! Pure: turns a request and a state into records to write and a response. It never changes the
//! state.
//!
//! Sources: the behaviour of the REST API of Confluent's Schema Registry 8.

mod compatibility;
mod delete;
mod parse;
mod register;
mod scopes;

pub(crate) use compatibility::Level;
pub(crate) use parse::SchemaCache;
pub(crate) use register::{Proposal, SchemaRequest};

use crate::{record::Record, state::State};

/// The settings that decisions depend on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rules {
    pub(crate) default_level: Level,
    pub(crate) is_mode_mutable: bool,
    /// Whether a new schema must have valid names and defaults, and must not reference deleted
    /// versions.
    pub(crate) validates_new_schemas: bool,
    pub(crate) max_record_bytes: usize,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Decider<'a> {
    pub(crate) state: &'a State,
    pub(crate) rules: Rules,
    pub(crate) cache: &'a SchemaCache,
}

/// The response is valid when the records are in the topic, in their order.
#[derive(Debug)]
pub(crate) struct Decision<T> {
    pub(crate) records: Vec<Record>,
    pub(crate) response: T,
}

impl<T> Decision<T> {
    pub(crate) fn map<U>(self, change: impl FnOnce(T) -> U) -> Decision<U> {
        Decision {
            records: self.records,
            response: change(self.response),
        }
    }
}
