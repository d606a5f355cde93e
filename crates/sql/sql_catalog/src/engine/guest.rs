//! What the catalog and PostgreSQL's dialect know of ksqlDB's state.
//!
//! That is names, topics and functions, and no plan, syntax tree or type of that dialect. The crate
//! `ksql` has the only guest.
use super::{Catalog, Engine, Status};
use crate::catalog::{objects::Objects, relation::Relation};
use query::guest::GuestFunctions;
use sql_values::shared::rejection::Rejection;
use std::{any::Any, fmt::Debug, sync::Arc};

/// The state of the dialect that shares the namespace and the command topic.
pub trait Guest: GuestNames + GuestQueries + Any + Debug + Send + Sync {
    fn boxed_clone(&self) -> Box<dyn Guest>;

    /// Returns the state of the same server before its first command.
    fn without_commands(&self) -> Box<dyn Guest>;

    /// Hears of each command of either dialect before it is applied.
    fn count_command(&mut self);

    /// Applies the value of a command that changes none of PostgreSQL's objects.
    fn apply(&mut self, catalog: &mut Catalog, offset: i64, value: &[u8]) -> Status;

    /// Lists a failed command of the catalog among its own.
    fn note_failure(&mut self, offset: i64, statement: &str, reason: &str);

    /// Follows a change from the `old` relations to the `new` ones, which `objects` has already. It
    /// refuses to lose what its queries and views read.
    fn follow_relations(
        &mut self,
        objects: &Objects,
        old: &[Arc<Relation>],
        new: &[&Relation],
    ) -> Result<(), Rejection>;
}

/// The guest's part of the namespace. Names have its spelling, in which most are in upper case.
pub trait GuestNames {
    /// Returns its streams and tables. The topic of a materialized view is one of them.
    fn sources(&self) -> Vec<GuestSource<'_>>;

    fn source(&self, name: &str) -> Option<GuestSource<'_>>;

    /// Whether it has a stream, a table or a view of this name.
    fn has_relation(&self, name: &str) -> bool;

    /// Returns the names of its streams, tables, views and functions.
    fn names(&self) -> Vec<String>;

    /// Returns the topic of a stream or table, or those that a view reads.
    fn topics_behind(&self, name: &str) -> Vec<String>;

    /// Returns its built-in functions, and those of users.
    fn scalar_functions(&self) -> &dyn GuestFunctions;

    /// Whether it has a function of this name, in any case.
    fn has_function(&self, name: &str) -> bool;

    /// Returns the text of each overload that a user has created.
    fn function_definitions(&self, name: &str) -> Vec<String>;

    /// Says in what a user's function would mean something else in PostgreSQL's dialect.
    fn function_warning(&self, name: &str) -> Option<String>;
}

/// The guest's persistent queries, which read and write topics beside the views.
pub trait GuestQueries {
    /// Returns them all, without those that a rebuild is still building.
    fn persistent_queries(&self) -> Vec<GuestQuery<'_>>;

    /// Returns those that a rebuild is still building.
    fn future_queries(&self) -> Vec<GuestQuery<'_>>;

    fn topics_read_by(&self, query_id: &str) -> Vec<&str>;

    fn dead_letter_topic(&self, catalog: &Catalog, query_id: &str) -> Option<String>;

    /// Returns the principal of a query's owner.
    fn owner_principal(&self, query_id: &str) -> Option<String>;
}

/// A stream or table of the guest.
#[derive(Clone, Copy, Debug)]
pub struct GuestSource<'a> {
    pub name: &'a str,
    pub topic: &'a str,
    /// Whether a query has made it.
    pub is_derived: bool,
    /// Whether it is a table over Debezium's change events.
    pub has_change_events: bool,
}

/// A persistent query of the guest.
#[derive(Clone, Copy, Debug)]
pub struct GuestQuery<'a> {
    pub id: &'a str,
    /// The topic that it writes.
    pub sink: Option<&'a str>,
    pub is_running: bool,
}

impl Clone for Box<dyn Guest> {
    fn clone(&self) -> Self {
        self.boxed_clone()
    }
}

impl Engine {
    /// Returns the streams and tables of ksqlDB's dialect.
    pub fn declared_sources(&self) -> std::vec::IntoIter<GuestSource<'_>> {
        self.guest.sources().into_iter()
    }

    /// Returns the persistent queries that write a topic.
    pub fn queries_into(&self, topic: &str) -> Vec<GuestQuery<'_>> {
        let mut queries = self.guest.persistent_queries();
        queries.retain(|query| query.sink == Some(topic));
        queries
    }

    /// Returns the topics that those queries read.
    pub fn inputs_of_queries_into(&self, topic: &str) -> Vec<&str> {
        let queries = self.queries_into(topic).into_iter();
        queries
            .flat_map(|query| self.guest.topics_read_by(query.id))
            .collect()
    }

    /// Returns the persistent queries, and those that rebuilds are still building.
    pub fn present_and_future_queries(&self) -> Vec<GuestQuery<'_>> {
        [self.guest.persistent_queries(), self.guest.future_queries()].concat()
    }
}
