//! Materialized views of the tables that no query has in a state store, for pull queries.
//!
//! These are plain tables, tables with windows, results of joins, and tables whose query has ended.
//! The first pull query reads the table's topic into the server's state, and each later one only
//! what has come since. So a query sees all that was written before it, on every server. Queries
//! that wait at the same time share one look at the topic. A query that accepts stale rows needs
//! none if the last one was recent enough.
//!
//! A view can also stand in for a store that is out of reach. It then goes when nobody has needed
//! it for a while.
//!
//! This is no `table::copy::LocalCopy`, because ksqlDB's pull queries take the records themselves,
//! with their windows and partitions, and not rows of PostgreSQL's types.
mod follower;
mod layout;

use super::errors::ReadError;
use crate::{
    runtime::{observer::Observer, services::Services},
    state::{KeyFilter, KeySpan},
};
use bytes::Bytes;
use follower::{Follower, Snapshot};
use ksql_plan::catalogue::{Catalogue, Source};
use ksql_topology::topology::{Host, SourceReader, TableChange};
use parking_lot::{Mutex, MutexGuard};
use serde_json::json;
use sql_catalog::catalog::errors::explain;
use sql_runtime::{cluster::interface::Cluster, context::blocking::blocking};
use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
    sync::Arc,
    time::{Duration, Instant},
};
use streams::{InputRecord, backend::Order};
use tokio::{
    sync::{mpsc, oneshot},
    task::AbortHandle,
    time::timeout,
};

/// A view that nobody asks reads its topic so often, and so misses no deletion.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(60);
/// For so long a view that stands in for a store stays after a query.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);

/// Why a table has a view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Purpose {
    /// No store has its rows.
    OnlyCopy,
    /// A store has its rows, but cannot be read at present.
    StandIn,
}

type Request = oneshot::Sender<Result<Snapshot, String>>;

/// A view with all that its topic had at a time. It is `None` while the view catches up, which can
/// build it anew.
type LatestSnapshot = Arc<Mutex<Option<(Instant, Snapshot)>>>;

#[derive(Debug)]
pub struct Views {
    cluster: Arc<dyn Cluster>,
    host: Arc<Host>,
    services: Arc<Services>,
    /// By the name of the table.
    views: Mutex<BTreeMap<(String, Purpose), Arc<View>>>,
}

struct View {
    source: Arc<Source>,
    namespace: String,
    keys: SourceReader,
    observer: Arc<Observer>,
    requests: mpsc::UnboundedSender<Request>,
    latest: LatestSnapshot,
    task: AbortHandle,
}

impl fmt::Debug for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "View({})", self.source.name)
    }
}

/// Returns the namespace of a table's view. It has all that decides which records are rows.
pub fn namespace(source: &Source) -> String {
    let Source {
        name,
        topic,
        schema,
        formats,
        window,
        timestamp,
        ..
    } = source;
    format!(
        "table/{}",
        json!([name, topic, schema.to_string(), formats, window, timestamp])
    )
}

impl Views {
    pub fn new(cluster: Arc<dyn Cluster>, host: Arc<Host>, services: Arc<Services>) -> Self {
        Self {
            cluster,
            host,
            services,
            views: Mutex::default(),
        }
    }

    /// Brings a view up to date, and begins to read it. If this call is dropped, the view goes on
    /// catching up.
    pub(crate) async fn read(
        &self,
        source: &Arc<Source>,
        purpose: Purpose,
        max_staleness: Duration,
        keys: &KeyFilter,
    ) -> Result<ViewRead, String> {
        let (view, snapshot) = self.catch_up(source, purpose, max_staleness).await?;
        Ok(ViewRead::new(
            snapshot,
            &keys.spans(&|key| view.keys.key_bytes(key)),
            source,
        ))
    }

    /// Returns the partitions and the key bytes of the records with which a table's topic has rows
    /// for these keys.
    pub(crate) async fn places(
        &self,
        source: &Arc<Source>,
        keys: &[Bytes],
    ) -> Result<Vec<(i32, Bytes)>, String> {
        let (view, snapshot) = self
            .catch_up(source, Purpose::OnlyCopy, Duration::ZERO)
            .await?;
        let places = || -> Result<_, streams::BoxError> {
            let backend = snapshot.state.backend();
            let mut places = Vec::new();
            for key in keys {
                let tombstone = InputRecord {
                    key: Some(key.clone()),
                    ..InputRecord::default()
                };
                let Some(TableChange { key, .. }) = view.keys.change(&tombstone)? else {
                    continue;
                };

                let (from, to) = layout::hidden_range(&key);
                let hidden = backend
                    .scan(from, to, Order::Ascending)
                    .map(|entry| entry.map(|(_, row)| row));
                for row in hidden.chain(backend.get(&layout::row_key(&key, &[])).transpose()) {
                    let row = layout::read_row(row?)
                        .filter(|(at, record)| snapshot.has(*at, record.offset));
                    // A tombstone is stored without its key.
                    places
                        .extend(row.and_then(|(partition, record)| Some((partition, record.key?))));
                }
            }
            Ok(places)
        };
        blocking(places).map_err(|error| explain(&*error))
    }

    async fn catch_up(
        &self,
        source: &Arc<Source>,
        purpose: Purpose,
        max_staleness: Duration,
    ) -> Result<(Arc<View>, Snapshot), String> {
        loop {
            let view = self.view(source, purpose)?;
            let recent = view
                .latest
                .lock()
                .as_ref()
                .filter(|(at, _)| at.elapsed() < max_staleness)
                .map(|(_, it)| it.clone());
            if let Some(snapshot) = recent {
                return Ok((view, snapshot));
            }

            let (request, response) = oneshot::channel();
            let _ = view.requests.send(request);

            // Without a response, the view has ended meanwhile.
            if let Ok(snapshot) = response.await {
                return Ok((view, snapshot?));
            }

            if self
                .views()
                .get(&(source.name.clone(), purpose))
                .is_none_or(|it| !Arc::ptr_eq(it, &view))
            {
                return Err(format!("The table {} was dropped or changed.", source.name));
            }

            if purpose == Purpose::OnlyCopy {
                return Err(format!(
                    "The topic of the table {} is read no more.",
                    source.name
                ));
            }
        }
    }

    /// Whether a view stands in for the store of a table.
    pub(crate) fn has_stand_in(&self, source: &Source) -> bool {
        self.views()
            .get(&(source.name.clone(), Purpose::StandIn))
            .is_some_and(|view| !view.requests.is_closed())
    }

    /// Returns how many records the view of a table has skipped since the server's start.
    pub fn unreadable_records(&self, source: &Source) -> u64 {
        let view = self
            .views()
            .get(&(source.name.clone(), Purpose::OnlyCopy))
            .cloned();
        view.map_or(0, |view| view.observer.unreadable_count())
    }

    /// Returns a warning if the view of a table has met records without a key since the server's
    /// start.
    pub fn keyless_warning(&self, source: &Source) -> Option<String> {
        let key = (source.name.clone(), Purpose::OnlyCopy);
        let count = self.views().get(&key)?.observer.keyless.count();
        let records = match count {
            0 => return None,
            1 => "1 record".to_owned(),
            _ => format!("{count} records"),
        };

        Some(format!(
            "the table {} leaves out {records} without a key; if the key is a field of the value, \
             declare a stream and group it by that field",
            source.name
        ))
    }

    pub fn count(&self) -> usize {
        self.views()
            .values()
            .filter(|view| !view.requests.is_closed())
            .count()
    }

    /// Deletes the views of tables that a command has dropped or changed.
    pub fn remove_outdated(&self, before: &Catalogue, catalogue: &Catalogue) {
        let is_outdated = |source: &Arc<Source>| catalogue.source(&source.name) != Some(source);
        for (_, view) in self
            .views()
            .extract_if(.., |_, view| is_outdated(&view.source))
        {
            view.task.abort();
            self.services.storage.remove(&view.namespace);
        }
        // An earlier run of the server may have left one.
        for source in before.sources().filter(|source| is_outdated(source)) {
            self.services.storage.remove(&namespace(source));
        }
    }

    fn views(&self) -> MutexGuard<'_, BTreeMap<(String, Purpose), Arc<View>>> {
        self.views.lock()
    }

    fn view(&self, source: &Arc<Source>, purpose: Purpose) -> Result<Arc<View>, String> {
        let key = (source.name.clone(), purpose);
        let mut views = self.views();
        match views.get(&key) {
            Some(view) if view.source == *source && !view.requests.is_closed() => {
                return Ok(Arc::clone(view));
            }
            Some(view) => view.task.abort(),
            None => {}
        }

        let storage = &self.services.storage;
        let namespace = if purpose == Purpose::OnlyCopy {
            namespace(source)
        } else {
            storage.unique_name()
        };
        let observer = self.services.observer(
            &format!("table_{}", source.name),
            &self.host,
            [&*source.topic],
        );
        let table = follower::Table {
            cluster: Arc::clone(&self.cluster),
            storage: Arc::clone(storage),
            source: Arc::clone(source),
            namespace: namespace.clone(),
            observer: Arc::clone(&observer),
        };

        let keys = SourceReader::new(source, &self.host).map_err(|error| error.to_string())?;
        let (requests, received) = mpsc::unbounded_channel();
        let latest = LatestSnapshot::default();
        let task =
            tokio::spawn(follow(table, purpose, received, Arc::clone(&latest))).abort_handle();
        let view = Arc::new(View {
            source: Arc::clone(source),
            namespace,
            keys,
            observer,
            requests,
            latest,
            task,
        });
        views.insert(key, Arc::clone(&view));
        Ok(view)
    }
}

/// Catches up whenever queries wait, and now and then without them.
async fn follow(
    table: follower::Table,
    purpose: Purpose,
    mut requests: mpsc::UnboundedReceiver<Request>,
    latest: LatestSnapshot,
) {
    let mut follower = None;
    let mut last_used = Instant::now();
    loop {
        let mut waiting = Vec::new();
        match timeout(
            FOLLOW_INTERVAL,
            requests.recv_many(&mut waiting, usize::MAX),
        )
        .await
        {
            Ok(0) => return,
            Ok(_) => last_used = Instant::now(),
            Err(_) if purpose == Purpose::StandIn && last_used.elapsed() >= IDLE_TIMEOUT => {
                return table.storage.remove(&table.namespace);
            }
            Err(_) => {}
        }

        let began = Instant::now();
        *latest.lock() = None;
        let snapshot = Box::pin(Follower::catch_up(&mut follower, &table)).await;
        *latest.lock() = snapshot.clone().ok().map(|snapshot| (began, snapshot));
        for request in waiting {
            let _ = request.send(snapshot.clone());
        }
    }
}

/// The rows of a view that a query has yet to read.
pub struct ViewRead {
    view: Snapshot,
    /// For a scan, which may take long.
    frozen: Option<Box<dyn streams::backend::Snapshot>>,
    /// From where to where, in the keys of the state. Without an end, it is one key.
    ranges: VecDeque<(Bytes, Option<Bytes>)>,
}

impl ViewRead {
    fn new(view: Snapshot, spans: &[KeySpan], source: &Source) -> Self {
        let range = |span: &KeySpan| match span.only_key() {
            Some(key) if source.window.is_none() => (layout::row_key(key, &[]), None),
            _ => (
                layout::row_key(&span.from, &[]),
                Some(layout::after(span.to.as_deref())),
            ),
        };
        let is_short =
            matches!(spans, [span] if span.only_key().is_some() && source.window.is_none());
        let frozen = (!is_short).then(|| view.state.backend().snapshot());
        Self {
            view,
            frozen,
            ranges: spans.iter().map(range).collect(),
        }
    }

    /// Looks at up to `limit` more rows. Returns `None` at the end.
    pub(crate) fn next(&mut self, limit: usize) -> Result<Option<Vec<InputRecord>>, ReadError> {
        let mut rows = Vec::new();
        let had_more = !self.ranges.is_empty();
        while rows.len() < limit
            && let Some((from, to)) = self.ranges.pop_front()
        {
            let (Some(frozen), Some(to)) = (&self.frozen, to) else {
                let found = self
                    .frozen
                    .as_ref()
                    .map_or_else(|| self.view.state.backend().get(&from), |it| it.get(&from));
                rows.extend(found.map_err(ReadError::State)?);
                continue;
            };

            for entry in frozen.scan(from, to.clone(), Order::Ascending) {
                let (key, row) = entry.map_err(ReadError::State)?;
                if rows.len() == limit {
                    self.ranges.push_front((key, Some(to)));
                    break;
                }
                rows.push(row);
            }
        }

        let mut records = Vec::with_capacity(rows.len());
        for row in rows {
            let (partition, record) = layout::read_row(row).ok_or(ReadError::DamagedRow)?;
            let is_row = record.value.is_some() && self.view.has(partition, record.offset);
            records.extend(is_row.then_some(record));
        }
        Ok(had_more.then_some(records))
    }
}
