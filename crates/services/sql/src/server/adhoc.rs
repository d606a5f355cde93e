//! Gives ad-hoc queries, which the crate `query` runs, the server's streams, tables and topics.
//!
//! A query runs on a thread of its own, and blocks while it waits for records. Its `control` ends it, and limits how many
//! queries compute at a time. `execution` checks rights and limits, `tables` has names and types, and `scan` reads what
//! `pushdown` has chosen. `fallback` runs the pull queries of the prompt and the console that the engine refuses.
mod batch;
mod control;
mod execution;
mod fallback;
mod pushdown;
mod rights_watch;
mod scan;
mod sessions;
mod tables;
mod topic_read;
mod view_scan;

pub(super) use control::{Control, error_of};
pub(super) use execution::Execution;
pub use fallback::is_adhoc_query;
pub(super) use rights_watch::RightsWatch;
pub(super) use sessions::SessionEntry;
pub(super) use tables::columns_of;

use super::{BoxFuture, Failure, Rows, Server, ordered::FAILS_ON_GAP, select::InlineSlot};
use crate::engine::{Engine, Session};
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};
use telemetry::{Encoder, Kind};
use tokio::sync::Semaphore;

const MEMORY: &str = "mainstem.sql.adhoc.memory.bytes";
const MAX_READ: &str = "mainstem.sql.adhoc.max.read.bytes";
pub(super) const TIMEOUT: &str = "mainstem.sql.adhoc.timeout.ms";

/// What the ad-hoc queries of a server share.
pub(super) struct AdHocQueries {
    max_memory_bytes: usize,
    max_read_bytes: u64,
    pub timeout: Duration,
    /// A long query computes only while it has one of these.
    turns: Arc<Semaphore>,
    http_threads: Arc<Semaphore>,
    tables: tables::TableCache,
    rights_watches: rights_watch::DelayedTasks,
    pub sessions: sessions::Sessions,
    pub counters: Counters,
}

#[derive(Default)]
pub(super) struct Counters {
    queries: AtomicU64,
    read_bytes: AtomicU64,
    skipped_records: AtomicU64,
    pub connections: AtomicU64,
    /// By SQLSTATE.
    errors: Mutex<BTreeMap<&'static str, u64>>,
}

impl AdHocQueries {
    pub(super) fn new(engine: &Engine) -> Self {
        let number = |name| engine.number::<u64>(&Session::default(), name);
        let half_of_cores =
            || std::thread::available_parallelism().map_or(1, |cores| cores.get().div_ceil(2));
        let threads = engine
            .number(&Session::default(), "mainstem.sql.adhoc.threads")
            .unwrap_or_else(half_of_cores);
        Self {
            max_memory_bytes: engine
                .number(&Session::default(), MEMORY)
                .unwrap_or(usize::MAX),
            max_read_bytes: number(MAX_READ).unwrap_or(u64::MAX),
            timeout: number(TIMEOUT).map_or(Duration::MAX, Duration::from_millis),
            turns: Arc::new(Semaphore::new(threads)),
            http_threads: Arc::new(Semaphore::new(fallback::MAX_THREADS)),
            tables: Default::default(),
            rights_watches: Default::default(),
            sessions: Default::default(),
            counters: Counters::default(),
        }
    }
}

impl Counters {
    pub(super) fn count_error(&self, error: &query::Error) {
        *self.errors.lock().entry(error.code().0).or_default() += 1;
    }

    pub(super) fn encode(&self, page: &mut Encoder) {
        for (name, help, counter) in [
            (
                "mainstem_sql_adhoc_queries_total",
                "Ad-hoc queries that have started.",
                &self.queries,
            ),
            (
                "mainstem_sql_adhoc_read_bytes_total",
                "Bytes of records that ad-hoc queries have read.",
                &self.read_bytes,
            ),
            (
                "mainstem_sql_adhoc_skipped_records_total",
                "Records that ad-hoc queries could not read.",
                &self.skipped_records,
            ),
        ] {
            page.counter(name, help, counter.load(Relaxed));
        }

        page.gauge(
            "mainstem_sql_postgres_connections",
            "Sessions on the PostgreSQL port.",
            self.connections.load(Relaxed),
        );

        let help = "Errors on the PostgreSQL port. 42P01 is an unknown relation, and 42883 an unknown function.";
        let mut family = page.family("mainstem_sql_postgres_errors_total", Kind::Counter, help);
        for (code, count) in &*self.errors.lock() {
            family.sample(&[("sqlstate", *code)], *count);
        }
    }
}

impl Server {
    /// Returns the result of `current_user`, if the caller has logged in.
    pub(super) fn user_name(&self) -> Option<String> {
        self.1.principal().map(|principal| {
            principal
                .strip_prefix("User:")
                .unwrap_or(&principal)
                .to_owned()
        })
    }

    /// Runs a SELECT or PRINT of ksqlDB's dialect so that missing rows are an error.
    pub(super) fn select_completely<'a>(
        &'a self,
        text: &'a str,
        session: &Session,
        inline: Option<InlineSlot>,
    ) -> BoxFuture<'a, Result<Rows, Failure>> {
        let mut session = session.clone();
        if self.engine().setting(&session, FAILS_ON_GAP).is_none() {
            session
                .properties
                .insert(FAILS_ON_GAP.to_owned(), "true".to_owned());
        }
        let caller = super::Caller {
            inline,
            ..self.caller_for_peers()
        };
        Box::pin(async move { self.select_as(text, &session, &caller).await })
    }

    /// Returns the caller's credentials for requests to other servers.
    pub(super) fn caller_for_peers(&self) -> super::Caller {
        super::Caller {
            authorization: self.1.credentials().map(web::Credentials::to_header),
            needs_final_item: true,
            inline: None,
        }
    }
}
