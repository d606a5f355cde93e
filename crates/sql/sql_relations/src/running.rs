//! The parts of a server that keep tables, sources, views and sinks running.
use crate::{
    connectors::service::ManagedConnectors,
    relations::{sources::service::Sources, tables::journals::StoredTables},
    views::run::service::MaterializedViews,
};
use sql_runtime::service::Service;
use std::sync::Arc;

/// Reads and writes relations, and cannot run a query. Upkeep holds it weakly, and so ends with the
/// server. A function that needs one or two parts takes those.
pub struct Relations {
    pub service: Arc<Service>,
    pub views: Arc<MaterializedViews>,
    pub tables: Arc<StoredTables>,
    pub sources: Arc<Sources>,
    pub connectors: Arc<ManagedConnectors>,
}
