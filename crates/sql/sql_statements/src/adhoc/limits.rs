//! How much memory, disk, input, time and CPU ad-hoc queries may use.
use super::spill::SpillFolder;
use host::memory::Pool;
use postgres_wire::count_tokens;
use query::{Error, Result, SqlState};
use sql_catalog::engine::{Engine, Session};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::sync::Semaphore;

/// The tokens, the tree and the plan of a list of digits take so much for each byte of its text.
pub const PLAN_BYTES_PER_CHARACTER: usize = 256;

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

/// Refuses a statement whose plan could take more than half of the process. A plan cannot spill, so
/// waiting for a turn would not help.
pub fn check_plan_fits(text: &str) -> Result<()> {
    check_token_count(text, Pool::process().budget().limit())
}

fn check_token_count(text: &str, process_bytes: usize) -> Result<()> {
    /// The plan of the longest statement that the parser accepts fits into such a process.
    const AMPLE_BYTES: usize = 512 << 20;

    // A character costs most where it is a whole token.
    let max_tokens = process_bytes / 2 / PLAN_BYTES_PER_CHARACTER;
    if process_bytes >= AMPLE_BYTES || text.len() <= max_tokens || count_tokens(text) <= max_tokens
    {
        return Ok(());
    }

    let message = format!(
        "the statement has more than {max_tokens} tokens, which is the limit of a server with \
         {process_bytes} bytes of memory"
    );
    Err(
        Error::new(SqlState::STATEMENT_TOO_COMPLEX, message).with_hint(
            "Split the statement, pass a long list as an array, or give the server more memory.",
        ),
    )
}

fn default_scan_workers(cores: usize, threads: Option<usize>) -> usize {
    // Fetching keeps the second processor busy, so handing rows to it costs more than it saves.
    if cores <= 2 {
        return 0;
    }
    // Whoever has limited the threads does not want one query to take more.
    threads.unwrap_or(cores).clamp(1, cores) - 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_statement_follows_the_memory_of_the_process() {
        let list = format!("SELECT 1 IN ({}7)", "7,".repeat(490_000));
        let string = format!("SELECT '{}'", "7,".repeat(490_000));
        for (text, process_mib, expected) in [
            (&list, 512, None),
            (&list, 256, Some(SqlState::STATEMENT_TOO_COMPLEX)),
            (&string, 256, None),
        ] {
            let outcome = check_token_count(text, process_mib << 20);
            assert_eq!(outcome.err().map(|it| it.code()), expected);
        }
    }
}
