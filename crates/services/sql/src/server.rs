//! A server for SQL: the [`Engine`] with a cluster around it.
//!
//! | modules | what they do |
//! |---|---|
//! | `commands`, `statements` | follow the command topic, and write to it |
//! | `applications` | runs the persistent queries |
//! | `select`, `ordered`, `runner` | run push queries and pull queries in this process |
//! | `adhoc`, `postgres` | run ad-hoc queries, and serve PostgreSQL's protocol |
//! | `tables`, `views`, `peers` | find the rows of a table: in a query's state, on any server, or in a view |
//! | `access`, `rights`, `owner`, `user_limits` | decide what a caller, or the owner of a query, may do |
//! | `storage` | has the state of all of them, under one memory budget |
//! | `observer`, `outage`, `processing_log` | decide about rows that fail, and tell people |
//!
//! The cluster and the queries are behind the traits [`Cluster`] and [`Queries`]: [`KafkaCluster`] and [`Applications`] in
//! production, and [`MemoryCluster`] in tests, which is both.
mod access;
mod adhoc;
mod applications;
mod assertions;
mod cluster;
mod commands;
mod connect;
mod deletion;
mod dry_run;
mod failure;
mod failure_policy;
mod growth;
mod guarantee;
mod headless_windows;
mod inference;
mod info;
mod kafka;
mod memory;
mod metrics;
pub(crate) mod modules;
mod new_features;
mod observer;
mod ordered;
mod outage;
mod owner;
mod peers;
mod postgres;
mod print;
mod processing_log;
mod query_status;
mod read_only;
mod retention;
mod rights;
mod row_memory;
mod runner;
mod schema_access;
mod select;
mod services;
mod shared_readers;
mod start_offsets;
mod statements;
mod statistics;
mod storage;
mod tables;
mod takeover;
mod termination;
mod transactions;
mod user_limits;
mod views;
mod watermarks;

pub use crate::engine::{client_config, review_settings};
pub use access::open_security;
pub use adhoc::is_adhoc_query;
pub use applications::Applications;
pub use cluster::{
    BoxFuture, Cluster, ClusterError, CommandWrite, Queries, QueryChange, Read, Reader, Replay,
    StartAt, TopicRecord,
};
pub(crate) use dry_run::DryRun;
pub use failure::{ExecutionError, Failure, FailureKind};
pub use kafka::KafkaCluster;
pub use memory::MemoryCluster;
pub(crate) use peers::{Caller, PAGES_ROUTE, STATUS_PATH};
pub use runner::Runner;
pub use select::{Item, Rows};
pub use statements::StatementResponse;

// Earlier names.
pub use self::{BoxFuture as Later, ClusterError as Problem, TopicRecord as Received};

use crate::{
    engine::{Engine, Session},
    topology::Host,
};
use config::policy::Notice;
use metrics::Metrics;
use parking_lot::{Mutex, MutexGuard};
use select::Selects;
use services::Services;
use shared_readers::SharedReaders;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};
use tokio::{
    runtime::{Handle, RuntimeFlavor},
    sync::{Mutex as AsyncMutex, Semaphore, watch},
    time::timeout,
};
use views::Views;

/// How long a statement waits for the schema registry.
const REGISTRY_TIMEOUT: Duration = Duration::from_secs(10);

/// What a server needs to run.
#[derive(Clone, Debug)]
pub struct Parts {
    /// The Kafka cluster.
    pub cluster: Arc<dyn Cluster>,
    /// Runs the persistent queries.
    pub queries: Arc<dyn Queries>,
    /// The clock, the processing log and the schema registry.
    pub host: Arc<Host>,
    /// By ksqlDB's names.
    pub settings: BTreeMap<String, String>,
}

/// A handle on a running server. Copies are the same server. Those of the REST API have the rights of their caller.
#[derive(Clone)]
pub struct Server(Arc<Inner>, web::Caller);

struct Inner {
    engine: Mutex<Arc<Engine>>,
    parts: Parts,
    /// The topic that all servers of this service read.
    commands: Option<String>,
    /// One statement is written at a time, so that each is validated with all before it.
    writing: AsyncMutex<()>,
    /// The offset after the last command that was applied; `None` until all old ones are.
    applied_offset: watch::Sender<Option<i64>>,
    /// Why the command topic is read no more.
    command_failure: std::sync::OnceLock<String>,
    services: Arc<Services>,
    /// Set when the REST API starts.
    security: std::sync::OnceLock<web::Security>,
    metrics: Metrics,
    /// The other servers, each with the time at which it has last responded.
    known_peers: Mutex<BTreeMap<streams::Host, i64>>,
    readers: SharedReaders,
    views: Views,
    adhoc: adhoc::AdHocQueries,
    pulls: Arc<Semaphore>,
    pushes: Arc<Semaphore>,
    user_limits: user_limits::UserLimits,
    selects: Selects,
    next_select: AtomicU64,
    /// The settings of requests that were logged as having no effect.
    logged_settings: Mutex<BTreeSet<String>>,
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Server")
            .field("commands", &self.0.commands)
            .finish_non_exhaustive()
    }
}

impl Server {
    async fn new(parts: Parts, commands: Option<String>) -> Self {
        let engine = Engine::new(parts.settings.clone()).with_registry(parts.host.registry.clone());
        let engine = engine
            .with_seed(crate::topology::random_seed())
            .with_library(modules::open(&parts));
        let session = Session::default();
        let limit = |name: &str| {
            let limit = engine.number::<usize>(&session, name);
            Arc::new(Semaphore::new(
                limit.unwrap_or(usize::MAX).min(Semaphore::MAX_PERMITS),
            ))
        };
        let pulls = limit("ksql.query.pull.max.concurrent.requests");
        let pushes = limit("ksql.max.push.queries");
        let services = Arc::new(Services::start(&parts, &engine).await);
        if let Some(applications) = parts.queries.applications() {
            applications.attach(&services);
        }

        let inner = Inner {
            security: Default::default(),
            command_failure: Default::default(),
            readers: SharedReaders::new(Arc::clone(&parts.cluster)),
            views: Views::new(
                Arc::clone(&parts.cluster),
                Arc::clone(&parts.host),
                Arc::clone(&services),
            ),
            services,
            adhoc: adhoc::AdHocQueries::new(&engine),
            metrics: Metrics::default(),
            known_peers: Mutex::default(),
            engine: Mutex::new(Arc::new(engine)),
            parts,
            commands,
            writing: AsyncMutex::new(()),
            applied_offset: watch::Sender::new(None),
            pulls,
            pushes,
            user_limits: Default::default(),
            selects: Selects::default(),
            logged_settings: Mutex::default(),
            next_select: AtomicU64::new(1),
        };
        Self(Arc::new(inner), web::Caller::unrestricted())
    }

    /// The engine as it is now. Nobody waits for statements that are validated on it.
    fn engine(&self) -> Arc<Engine> {
        Arc::clone(&self.locked())
    }

    fn change<R>(&self, change: impl FnOnce(&mut Engine) -> R) -> R {
        change(Arc::make_mut(&mut self.locked()))
    }

    fn locked(&self) -> MutexGuard<'_, Arc<Engine>> {
        // The engine changes only by commands, and a panic in one leaves what was before it.
        self.0.engine.lock()
    }

    /// Does what may ask the schema registry. That blocks, so it has a thread of its own, and a limit.
    pub(crate) async fn with_registry<R: Send + 'static>(
        &self,
        work: impl FnOnce() -> R + Send + 'static,
    ) -> Result<R, Failure> {
        if self.0.parts.host.registry.is_none() {
            return Ok(work());
        }
        match timeout(REGISTRY_TIMEOUT, tokio::task::spawn_blocking(work)).await {
            Ok(done) => done.map_err(|error| Failure::internal(error.to_string())),
            Err(_) => {
                let seconds = REGISTRY_TIMEOUT.as_secs();
                let message =
                    format!("The schema registry has not answered within {seconds} seconds.");
                Err(Failure::internal(
                    message
                        + " Check the setting ksql.schema.registry.url. A slow function in WebAssembly can also be the cause.",
                ))
            }
        }
    }

    /// Returns a setting of the server, or its default.
    pub(crate) fn setting(&self, name: &str) -> Option<String> {
        self.engine()
            .setting(&Session::default(), name)
            .map(str::to_owned)
    }

    fn service_id(&self) -> &str {
        service_id(&self.0.parts)
    }

    fn now(&self) -> i64 {
        (self.0.parts.host.now)()
    }
}

fn service_id(parts: &Parts) -> &str {
    parts
        .settings
        .get("ksql.service.id")
        .map_or("default_", String::as_str)
}

/// Makes a call that may block, as on the disk or the schema registry, without holding up the other tasks of the runtime.
fn blocking<R>(call: impl FnOnce() -> R) -> R {
    match Handle::try_current() {
        Ok(runtime) if runtime.runtime_flavor() == RuntimeFlavor::MultiThread => {
            tokio::task::block_in_place(call)
        }
        _ => call(),
    }
}

fn log(notice: &Notice) {
    tracing::warn!("{notice}");
}

#[cfg(test)]
mod tests;
