//! How much memory, disk, input, time and CPU ad-hoc queries may use.
use super::spill::SpillFolder;
use host::memory::Pool;
use sql_catalog::engine::{Engine, Session};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::sync::Semaphore;

pub const MEMORY: &str = "mainstem.sql.adhoc.memory.bytes";

pub(crate) const MAX_READ: &str = "mainstem.sql.adhoc.max.read.bytes";

pub const TIMEOUT: &str = "mainstem.sql.adhoc.timeout.ms";

pub const MAX_CONNECTIONS: &str = "mainstem.postgres.max.connections";

/// Maximum number of ad-hoc queries over HTTP at a time.
pub(crate) const MAX_THREADS: usize = 100;

pub struct AdHocLimits {
    /// Maximum memory of one query.
    pub max_memory_bytes: usize,
    /// The same, if the settings name it.
    pub written_memory_bytes: Option<usize>,
    /// Maximum size of the records that one query reads.
    pub(crate) max_read_bytes: u64,
    pub(super) spill: Arc<SpillFolder>,
    pub timeout: Duration,
    /// Maximum number of sessions on the PostgreSQL port, without the reserve for administrators.
    pub max_connections: usize,
    /// A long query computes only while it has one of these permits.
    pub(crate) turns: Arc<Semaphore>,
    /// A thread that decodes records for a scan holds one of these permits.
    pub(crate) scan_workers: Arc<Semaphore>,
    pub(crate) max_scan_workers: usize,
    /// A query over HTTP holds one of these permits for as long as its thread lives.
    pub(crate) http_threads: Arc<Semaphore>,
}

impl AdHocLimits {
    /// Reads the settings of the server. A session cannot change them.
    pub fn new(engine: &Engine, settings: &BTreeMap<String, String>) -> Self {
        let session = Session::default();
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let threads: Option<usize> = engine.number(&session, "mainstem.sql.adhoc.threads");
        let max_scan_workers = engine
            .number(&session, "mainstem.sql.adhoc.scan.workers")
            .unwrap_or(default_scan_workers(cores, threads));

        let written_memory_bytes = engine.number(&session, MEMORY);
        let default_memory_bytes = Pool::process().budget().of_one_statement();

        Self {
            max_memory_bytes: written_memory_bytes.unwrap_or(default_memory_bytes),
            written_memory_bytes,
            max_read_bytes: engine.number(&session, MAX_READ).unwrap_or(u64::MAX),
            timeout: engine
                .number(&session, TIMEOUT)
                .map_or(Duration::MAX, Duration::from_millis),
            max_connections: engine
                .number(&session, MAX_CONNECTIONS)
                .unwrap_or(usize::MAX),
            spill: Arc::new(SpillFolder::new(engine, settings)),
            turns: Arc::new(Semaphore::new(threads.unwrap_or(cores.div_ceil(2)))),
            scan_workers: Arc::new(Semaphore::new(max_scan_workers)),
            max_scan_workers,
            http_threads: Arc::new(Semaphore::new(MAX_THREADS)),
        }
    }
}

fn default_scan_workers(cores: usize, threads: Option<usize>) -> usize {
    // Fetching keeps the second processor busy, so handing rows to it costs more than it saves.
    if cores <= 2 {
        return 0;
    }
    // Whoever has limited the threads does not want one query to take more.
    threads.unwrap_or(cores).clamp(1, cores) - 1
}
