//! How much memory, disk, input, time and CPU ad-hoc queries may use.
use super::spill::SpillFolder;
use crate::engine::{Engine, Session};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::sync::Semaphore;

pub(crate) const MEMORY: &str = "mainstem.sql.adhoc.memory.bytes";

pub(crate) const MAX_READ: &str = "mainstem.sql.adhoc.max.read.bytes";

pub(crate) const TIMEOUT: &str = "mainstem.sql.adhoc.timeout.ms";

/// Maximum number of ad-hoc queries over HTTP at a time.
pub(crate) const MAX_THREADS: usize = 100;

pub(crate) struct AdHocLimits {
    /// Maximum memory of one query.
    pub max_memory_bytes: usize,
    /// Maximum size of the records that one query reads.
    pub max_read_bytes: u64,
    pub(super) spill: Arc<SpillFolder>,
    pub timeout: Duration,
    /// A long query computes only while it has one of these permits.
    pub turns: Arc<Semaphore>,
    /// A query over HTTP holds one of these permits for as long as its thread lives.
    pub http_threads: Arc<Semaphore>,
}

impl AdHocLimits {
    /// Reads the settings of the server. A session cannot change them.
    pub(crate) fn new(engine: &Engine, settings: &BTreeMap<String, String>) -> Self {
        let session = Session::default();
        let half_of_cores =
            || std::thread::available_parallelism().map_or(1, |cores| cores.get().div_ceil(2));
        let threads = engine
            .number(&session, "mainstem.sql.adhoc.threads")
            .unwrap_or_else(half_of_cores);

        Self {
            max_memory_bytes: engine.number(&session, MEMORY).unwrap_or(usize::MAX),
            max_read_bytes: engine.number(&session, MAX_READ).unwrap_or(u64::MAX),
            timeout: engine
                .number(&session, TIMEOUT)
                .map_or(Duration::MAX, Duration::from_millis),
            spill: Arc::new(SpillFolder::new(engine, settings)),
            turns: Arc::new(Semaphore::new(threads)),
            http_threads: Arc::new(Semaphore::new(MAX_THREADS)),
        }
    }
}
