//! Pure: validates and plans the statements of ksqlDB's dialect.
//!
//! [`KsqlPlanner::prepare`] returns a typed response, or the command that must go into the command
//! topic, or why the statement is rejected. [`KsqlPlanner::select`] plans a push query or pull query.
mod alteration;
mod describe;
mod insert;
mod memory;
mod prepare;
mod pull;
mod select;
mod table_listing;
mod topics;
mod views;
mod warnings;

pub use insert::{insertion, insertions, row_from_json};
pub(crate) use pull::row_of_no_input;
pub(crate) use select::limit_of;
pub(crate) use topics::with_clause_notices;

use ksql_plan::text::Error;
use sql_catalog::engine::Engine;

type Result<T, E = Error> = std::result::Result<T, E>;

/// Plans statements against one state of the catalog, which it never changes.
#[derive(Clone, Copy, Debug)]
pub struct KsqlPlanner<'a> {
    engine: &'a Engine,
}

impl<'a> KsqlPlanner<'a> {
    pub fn new(engine: &'a Engine) -> Self {
        Self { engine }
    }
}

#[cfg(test)]
mod tests;
