//! A persistent query that has started on this server.
use ksql_topology::topology::StoredTable;
use std::sync::Arc;
use streams::{Handle, Subtopology};

/// The application of a query.
#[derive(Debug)]
pub struct Instance {
    pub query_id: String,
    pub application_id: String,
    pub handle: Handle,
    pub parts: Vec<Subtopology>,
    /// Set if pull queries can read the query's table from its state.
    pub table: Option<Arc<StoredTable>>,
    /// What the operator should know about its state.
    pub notices: Vec<String>,
}
