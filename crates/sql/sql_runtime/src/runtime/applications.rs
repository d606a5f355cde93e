//! The applications of Streams on this server. Materialized views and ksqlDB's persistent queries
//! share their cluster, their threads and the prefix of their names.
use crate::cluster::interface::BoxFuture;
use parking_lot::Mutex;
use std::{collections::BTreeMap, time::Duration};
use streams::{Handle, ThreadPool};

/// How long a server may be silent until the others take over, unless a setting says otherwise.
/// After `kill -9`, a server that starts again waits for so long, too.
pub const DEFAULT_SESSION_TIMEOUT: Duration = Duration::from_secs(10);

/// Ends the application id of a query whose state was built anew.
pub const REBUILT: &str = "-rebuilt";

/// What the applications of a server share, and what the readers of their results wait for.
pub trait ApplicationHost: Send + Sync {
    fn cluster(&self) -> &client::Cluster;

    /// What the names of its applications begin with.
    fn prefix(&self) -> &str;

    fn owners(&self) -> &web::Owners;

    fn pool(&self) -> Result<ThreadPool, streams::Error>;

    /// The applications of the materialized views, by their ids.
    fn views(&self) -> &Mutex<BTreeMap<String, Handle>>;

    /// Returns the application of a persistent query that has started.
    fn query_application(&self, query_id: &str) -> Option<QueryApplication>;

    /// Whether a persistent query writes a topic, or has written it.
    fn has_written(&self, topic: &str) -> bool;

    /// The settings by which a transient query waits for persistent ones.
    fn transient_settings(&self, settings: &BTreeMap<String, String>) -> Option<streams::Settings>;

    /// Waits until the persistent queries that were terminated have ended on this server.
    fn wait_for_stopped_queries(&self) -> BoxFuture<'_, ()>;
}

/// What a view must know to wait for a persistent query.
#[derive(Debug)]
pub struct QueryApplication {
    /// Also the id of its group.
    pub id: String,
    pub repartition_topics: Vec<String>,
}
