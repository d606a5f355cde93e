//! What the server needs of whatever runs its persistent queries.
use super::Applications;
use crate::runtime::{instance::Instance, observer::Observer};
use ksql_plan::plan::QueryPlan;
use sql_runtime::cluster::interface::BoxFuture;
use std::{collections::BTreeMap, fmt, sync::Arc};

/// A query has started to run well, or has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryChange {
    /// The id of the query.
    pub id: String,
    /// Why the query has failed; `None` if it runs.
    pub error: Option<String>,
}

/// Runs persistent queries. No call waits for them.
pub trait Queries: fmt::Debug + Send + Sync + 'static {
    /// Returns the Streams applications, if the queries run as such. The server then reads their
    /// state and their metrics.
    fn applications(&self) -> Option<&Applications> {
        None
    }

    /// Starts a query, or continues it where it was. One with the same id ends before.
    ///
    /// The settings have ksqlDB's names.
    fn start(&self, query: &Arc<QueryPlan>, settings: BTreeMap<String, String>);

    /// Ends a query for good, with its state.
    fn stop(&self, id: &str);

    /// Stops a query, and keeps its state.
    fn pause(&self, id: &str);

    /// Restarts a paused query.
    fn resume(&self, id: &str);

    /// The next change of any query.
    fn changed(&self) -> BoxFuture<'_, QueryChange>;
}

impl dyn Queries {
    /// Returns what a query has done on this server, if it runs as a Streams application.
    pub fn observer(&self, id: &str) -> Option<Arc<Observer>> {
        self.applications()?.observer(id)
    }

    /// Returns the applications of all queries and materialized views on this server.
    pub fn handles(&self) -> Vec<streams::Handle> {
        let mut handles: Vec<_> = self
            .instances()
            .iter()
            .map(|it| it.handle.clone())
            .collect();
        if let Some(applications) = self.applications() {
            handles.extend(applications.views.lock().values().cloned());
        }
        handles
    }

    /// Returns the Streams applications that run on this server.
    pub fn instances(&self) -> Vec<Arc<Instance>> {
        self.applications()
            .map(Applications::instances)
            .unwrap_or_default()
    }
}
