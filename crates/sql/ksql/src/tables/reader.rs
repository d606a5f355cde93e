//! Reads the rows of a table for a pull query: from the state store of the query that writes it, or
//! else from a view.
//!
//! Each partition of a store is read on the server that runs its task. If that one is away, a
//! standby responds that is near enough. If none does, although the query runs, a view of the
//! table's topic stands in.
use super::{
    cache::{Purpose, ViewRead, Views},
    errors::ReadError,
};
use crate::{
    persistent::{
        applications::{Phase, Queries},
        peers::Peers,
    },
    planner::KsqlPlanner,
    rights::checks::may_read_stores,
    runtime::instance::Instance,
    state::{KeyFilter, KeySpan, KsqlEngine},
};
use bytes::Bytes;
use ksql_plan::catalogue::Source;
use ksql_topology::topology::StoredTable;
use sql_catalog::{
    catalog::errors::explain,
    engine::{Engine, Session},
};
use sql_runtime::{
    context::environment::Environment,
    request::failure::{Failure, FailureKind},
    rights::{access::Access, credentials::PeerCredentials},
};
use std::{
    collections::VecDeque,
    ops::Bound,
    sync::Arc,
    time::{Duration, Instant},
};
use streams::{InputRecord, QueryError, QueryStore, Scan, Status, StoreEntry};
use tokio::time::{sleep, timeout};

/// Rows that are read at a time.
const BATCH: usize = 500;
const BACKOFF: Duration = Duration::from_millis(20);
/// For so long a store may be out of reach before a view is built. The view then gets so long to
/// catch up, before the store is tried again.
const STAND_IN_AFTER: Duration = Duration::from_secs(1);

/// The rows of a table that a query has yet to read, as the records of its topic.
pub enum TableRead {
    Store(Box<StoreRead>),
    View(ViewRead),
}

impl TableRead {
    /// Returns the next rows, which may be none, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Vec<InputRecord>>, ReadError> {
        match self {
            Self::Store(read) => read.next().await,
            Self::View(read) => read.next(BATCH),
        }
    }
}

/// Chooses where the rows of a table are read.
pub struct TableReader {
    pub environment: Arc<Environment>,
    pub queries: Arc<dyn Queries>,
    pub views: Arc<Views>,
}

impl TableReader {
    /// Waits until the first rows of a table can be read.
    pub async fn read_table(
        &self,
        access: &Access,
        engine: &Engine,
        source: &Arc<Source>,
        keys: &KeyFilter,
        session: &Session,
        credentials: &PeerCredentials,
    ) -> Result<TableRead, Failure> {
        let view = async |purpose| {
            let staleness = Duration::from_millis(
                engine
                    .number(session, "mainstem.sql.pull.max.staleness.ms")
                    .unwrap_or(0),
            );
            self.views
                .read(source, purpose, staleness, keys)
                .await
                .map(TableRead::View)
                .map_err(Failure::internal)
        };

        let began = Instant::now();
        let limit = Duration::from_millis(
            engine
                .number(session, "ksql.query.pull.forwarding.timeout.ms")
                .unwrap_or(0),
        );

        loop {
            // Either this returns, or the store is out of reach for a reason that may pass.
            let (reason, is_settled) = match self.phase_of_writer(engine, source) {
                None => return view(Purpose::OnlyCopy).await,
                Some(Phase::Down) => return view(Purpose::StandIn).await,
                Some(Phase::Starting) => ("its query is starting".to_owned(), false),
                Some(Phase::Started(instance)) => {
                    let Some(table) = &instance.table else {
                        return view(Purpose::OnlyCopy).await;
                    };

                    // Other servers would refuse this caller their parts of the store.
                    if !may_read_stores(access, &instance.query_id).await?
                        && instance.handle.hosts().len() > 1
                    {
                        return view(Purpose::OnlyCopy).await;
                    }

                    let max_lag = KsqlPlanner::new(engine).max_standby_lag(session);
                    let peers = Peers::new(&self.environment, credentials);
                    match StoreRead::open(&instance, table, keys, max_lag, limit, peers).await {
                        Ok(read) => return Ok(TableRead::Store(Box::new(read))),
                        Err(error)
                            if error.is_retriable()
                                || matches!(error, QueryError::Remote { .. }) =>
                        {
                            (explain(&error), instance.handle.status() == Status::Running)
                        }
                        Err(error) => return Err(Failure::internal(explain(&error))),
                    }
                }
            };

            // A new view reads the whole topic, so none is built while the query only starts or
            // rebalances.
            let has_stand_in = self.views.has_stand_in(source);
            if has_stand_in || (is_settled && began.elapsed() >= STAND_IN_AFTER) {
                if !has_stand_in {
                    tracing::warn!(
                        "pull queries read the topic of {} for now, because {reason}",
                        source.name
                    );
                }
                if let Ok(read) = timeout(STAND_IN_AFTER, view(Purpose::StandIn)).await {
                    return read;
                }
            }

            if began.elapsed() >= limit {
                let message = format!(
                    "The table {} cannot be read at present: {reason}. Try again later.",
                    source.name
                );
                return Err(Failure::new(FailureKind::NotReady, message));
            }
            sleep(BACKOFF).await;
        }
    }

    /// Returns what the query does whose state may have all rows of a table. Its stores keep only
    /// recent windows.
    fn phase_of_writer(&self, engine: &Engine, source: &Source) -> Option<Phase> {
        let applications = self
            .queries
            .applications()
            .filter(|_| source.derived && source.window.is_none())?;
        let (id, _) = engine
            .ksql()
            .queries()
            .find(|(_, query)| query.plan.sink == source.name)?;
        // Another plan has written the old rows, so they cannot be computed from the state.
        if engine.ksql().replacement(id).is_some() {
            return None;
        }
        // The engine knows a query a moment before it starts.
        Some(applications.phase(id).unwrap_or(Phase::Starting))
    }
}

type Store = QueryStore<Bytes, Bytes>;
type Entry = StoreEntry<Bytes, Bytes>;

/// Reads a store of a persistent query, on whichever servers it is.
pub struct StoreRead {
    table: Arc<StoredTable>,
    store: Store,
    max_standby_lag: u64,
    timeout: Duration,
    spans: VecDeque<KeySpan>,
    /// Of the first span.
    scan: Option<Scan<Bytes, Bytes>>,
    entries: Vec<Entry>,
}

impl StoreRead {
    async fn open(
        instance: &Instance,
        table: &Arc<StoredTable>,
        keys: &KeyFilter,
        max_standby_lag: u64,
        timeout: Duration,
        peers: Peers,
    ) -> Result<Self, QueryError> {
        let queries = instance
            .handle
            .queries()
            .with_timeout(Duration::ZERO)
            .with_transport(Arc::new(peers));
        let store = queries.raw_store(table.store())?;
        let spans = keys.spans(&|key| table.key_bytes(key)).into();
        let table = Arc::clone(table);
        let mut read = Self {
            table,
            store,
            max_standby_lag,
            timeout,
            spans,
            scan: None,
            entries: Vec::new(),
        };
        read.fill().await.map(|()| read)
    }

    async fn next(&mut self) -> Result<Option<Vec<InputRecord>>, ReadError> {
        let began = Instant::now();
        while let Err(error) = self.fill().await {
            if !error.is_retriable() || began.elapsed() >= self.timeout {
                return Err(error.into());
            }
            sleep(BACKOFF).await;
        }

        // Another partition may have the last key, too.
        let last = if self.spans.is_empty() {
            None
        } else {
            self.entries.pop()
        };
        let entries = std::mem::replace(&mut self.entries, last.into_iter().collect());
        let record = |entry: &Entry| {
            self.table
                .record(&entry.key, &entry.value, entry.timestamp.unwrap_or(0))
                .transpose()
        };
        let records = entries
            .iter()
            .filter_map(record)
            .collect::<Result<_, _>>()
            .map_err(ReadError::State)?;
        Ok((!entries.is_empty()).then_some(records))
    }

    /// Reads a batch from the active tasks, or else from standbys.
    async fn fill(&mut self) -> Result<(), QueryError> {
        match self.fill_from(None).await {
            Err(QueryError::Unavailable { .. }) => {
                self.fill_from(Some(self.store.clone().with_standbys(self.max_standby_lag)))
                    .await
            }
            filled => filled,
        }
    }

    /// After a failure, the next call goes on after the last key.
    async fn fill_from(&mut self, with_standbys: Option<Store>) -> Result<(), QueryError> {
        let store = with_standbys.as_ref().unwrap_or(&self.store);
        while self.entries.len() <= BATCH
            && let Some(span) = self.spans.front_mut()
        {
            let found = match (self.scan.take(), span.only_key()) {
                (None, Some(key)) => {
                    let found = look_up(store, key, self.table.is_aggregate).await?;
                    self.spans.pop_front();
                    found
                }
                (scan, _) => {
                    let to = span.to.clone().map_or(Bound::Unbounded, Bound::Included);
                    let mut scan = scan
                        .unwrap_or_else(|| store.range((Bound::Included(span.from.clone()), to)));
                    let found = scan.next().await?;
                    match &found {
                        Some(entry) => {
                            span.from = entry.key.clone();
                            self.scan = Some(scan);
                        }
                        None => drop(self.spans.pop_front()),
                    }
                    found.into_iter().collect()
                }
            };

            for entry in found {
                // Producers with different partitioners put a key into two partitions. Its latest
                // row counts.
                match self.entries.last_mut().filter(|last| last.key == entry.key) {
                    Some(last) if last.timestamp < entry.timestamp => *last = entry,
                    Some(_) => {}
                    None => self.entries.push(entry),
                }
            }
        }
        Ok(())
    }
}

/// Finds a key. It lies where the producer of the query's input has put it, which need not be the
/// partition of its hash.
async fn look_up(
    store: &Store,
    key: &Bytes,
    is_in_one_partition: bool,
) -> Result<Vec<Entry>, QueryError> {
    if is_in_one_partition && let Some(entry) = store.entry(key).await? {
        return Ok(vec![entry]);
    }
    store
        .clone()
        .in_all_partitions()
        .key(key)
        .take(usize::MAX)
        .await
}
