//! One execution of an ad-hoc query: the tables that its caller may see, and its limits.
use super::{
    Control, MAX_READ, MEMORY, RightsWatch, SessionEntry, TIMEOUT, error_of,
    scan::RecordScan,
    tables::{Origin, SourceTable, SourceTables},
    topic_read::TopicEnds,
    view_scan::ViewScan,
};
use crate::{
    engine::{Engine, Session},
    functions::Functions,
    server::{Failure, Server, row_memory::Reservation, user_limits::Activity},
    text::{SourceKind, quoted},
    topology::random_seed,
};
use parking_lot::Mutex;
use postgres_wire::{Database, Relation, SessionState, Signal, codes};
use query::{Error, Options, Result, Scan, ScanRequest, SqlState, Table, Zone};
use std::{
    collections::BTreeMap,
    pin::{Pin, pin},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::sync::OwnedSemaphorePermit;
use web::Operation::{Describe, Read, Write};

pub(in crate::server) struct Execution {
    /// Acts for the caller.
    pub(super) server: Server,
    pub(super) engine: Arc<Engine>,
    pub(super) session: Arc<Session>,
    pub(super) control: Arc<Control>,
    /// The entry of a query that came over HTTP.
    pub(super) http_session: Option<Arc<SessionEntry>>,
    /// The tables that were looked up, so that a name means the same until the end.
    resolved: Mutex<SourceTables>,
    admission: OnceLock<Admission>,
    read_bytes: AtomicU64,
    memory: Mutex<Reservation>,
}

/// What a query has from its start.
struct Admission {
    /// By topic. All scans of a stream end at the same offsets.
    ends: BTreeMap<String, TopicEnds>,
    rights: RightsWatch,
    _permits: [Option<OwnedSemaphorePermit>; 2],
}

impl Execution {
    pub(in crate::server) fn new(
        server: Server,
        session: Arc<Session>,
        control: Arc<Control>,
    ) -> Result<Self> {
        let ready = async {
            // A user who was deleted loses open connections, too.
            server.require(Vec::new()).await?;
            server.ready().await
        };
        control
            .wait(ready)?
            .map_err(|failure| error_of(&server, &failure))?;

        let (resolved, admission, read_bytes, memory) = Default::default();
        Ok(Self {
            engine: server.engine(),
            server,
            session,
            control,
            http_session: None,
            resolved,
            admission,
            read_bytes,
            memory,
        })
    }

    /// Fails if the query must end. Otherwise returns how long it has run.
    fn check(&self) -> Result<Duration> {
        let elapsed = self.control.check()?;
        let timeout = self.server.0.adhoc.timeout;
        if elapsed >= timeout {
            let message = format!(
                "the query has run for {} ms, which is the limit of {TIMEOUT}",
                timeout.as_millis()
            );
            return Err(Error::new(SqlState::QUERY_CANCELED, message));
        }
        self.admission
            .get()
            .map_or(Ok(()), |admission| admission.rights.check())
            .map(|()| elapsed)
    }

    pub(super) fn wait<T>(
        &self,
        future: Pin<&mut (dyn Future<Output = Result<T, Failure>> + '_)>,
    ) -> Result<T> {
        self.control
            .wait_checking(future, &|| self.check())?
            .map_err(|failure| error_of(&self.server, &failure))
    }

    fn has(&self, rights: &[web::Right]) -> Result<Vec<bool>> {
        self.wait(pin!(async { Ok(self.server.1.has(rights).await?) }))
    }

    pub(super) fn require_setting(&self, name: &str) -> Result<()> {
        if self.engine.is_enabled(&self.session, name) {
            return Ok(());
        }
        Err(Error::new(
            codes::NOT_IN_PREREQUISITE_STATE,
            format!("this query needs the setting {name}=true"),
        ))
    }

    pub(super) fn ends(&self, topic: &str) -> &TopicEnds {
        &self
            .admission
            .get()
            .expect("a query is admitted before it scans")
            .ends[topic]
    }

    pub(super) fn count_read(&self, bytes: u64) -> Result<()> {
        let shared = &self.server.0.adhoc;
        shared.counters.read_bytes.fetch_add(bytes, Relaxed);
        if self.read_bytes.fetch_add(bytes, Relaxed) + bytes <= shared.max_read_bytes {
            return Ok(());
        }
        let message = format!(
            "the query reads more than {} bytes, which is the limit of {MAX_READ}",
            shared.max_read_bytes
        );
        let hint = "Select fewer records by key, rowtime, rowpartition or rowoffset, or raise the setting.";
        Err(Error::new(codes::CONFIGURATION_LIMIT_EXCEEDED, message).with_hint(hint))
    }

    /// Takes memory from what all push and pull queries share.
    pub(super) fn reserve(&self, reservation: &mut Reservation, bytes: usize) -> Result<()> {
        let memory = &self.server.0.services.row_memory;
        if reservation.resize(memory, bytes) {
            Ok(())
        } else {
            Err(Error::new(SqlState::OUT_OF_MEMORY, memory.refusal()))
        }
    }

    fn resolve(&self, name: &str) -> Result<Option<Arc<SourceTable>>> {
        let find = |engine: &Arc<Engine>| {
            let tables = self.server.0.adhoc.tables.of(engine);
            tables
                .get(name)
                .or_else(|| tables.values().find(|it| it.source.name == name))
                .cloned()
        };

        let mut found = find(&self.engine);
        if found.is_none() {
            self.wait(pin!(
                self.server
                    .provide_log_stream(&format!("FROM {}", quoted(name)))
            ))?;
            found = find(&self.server.engine());
        }

        match found {
            Some(table) => {
                Ok((!self.has(&table.rights(Describe))?.contains(&false)).then_some(table))
            }
            None => self.wait(pin!(self.server.topic_table(name))),
        }
    }

    fn source_of(&self, table: &Table) -> Arc<SourceTable> {
        Arc::clone(&self.resolved.lock()[&table.name])
    }

    async fn admit(&self, tables: &[Arc<SourceTable>]) -> Result<Admission, Failure> {
        let server = &self.server;
        let mut ends = BTreeMap::new();
        server
            .require(tables.iter().flat_map(|table| table.rights(Read)).collect())
            .await?;

        let permits = server.admit(Activity::PullQuery).await?;
        for source in tables
            .iter()
            .filter(|table| table.origin != Origin::View)
            .map(|table| &table.source)
        {
            if source.kind == SourceKind::Stream && !ends.contains_key(&source.topic) {
                let found =
                    Box::pin(TopicEnds::look_up(&*server.0.parts.cluster, &source.topic)).await?;
                ends.insert(source.topic.clone(), found);
            }
        }

        Ok(Admission {
            ends,
            rights: RightsWatch::start(server),
            _permits: permits,
        })
    }
}

impl Database for Execution {
    fn table(&self, name: &str) -> Result<Option<Arc<Table>>> {
        if let Some(known) = self.resolved.lock().get(name) {
            return Ok(Some(Arc::clone(&known.table)));
        }
        let Some(found) = self.resolve(name)? else {
            return Ok(None);
        };
        Ok(Some(Arc::clone(
            &self
                .resolved
                .lock()
                .entry(found.table.name.clone())
                .or_insert(found)
                .table,
        )))
    }

    fn is_folded(&self, name: &str) -> bool {
        let resolved = self.resolved.lock();
        let has = |name: &str| {
            resolved
                .values()
                .any(|it| it.source.name == name || it.source.schema.column(name).is_some())
        };
        !has(name) && has(&name.to_ascii_uppercase())
    }

    fn relations(&self) -> Result<Vec<Relation>> {
        let tables = self.server.0.adhoc.tables.of(&self.engine);
        let rights = tables
            .values()
            .flat_map(|table| [Describe, Read, Write].map(|it| table.rights(it)).concat());
        let mut granted = self.has(&Vec::from_iter(rights))?.into_iter();
        let relation = |found: &Arc<SourceTable>| {
            let SourceTable {
                source,
                table,
                origin,
                topics,
                ..
            } = &**found;

            let [may_describe, may_read, may_write] = [(); 3].map(|()| {
                granted
                    .by_ref()
                    .take(topics.len())
                    .filter(|has| !has)
                    .count()
                    == 0
            });

            let (noun, unlisted) = match (origin, source.kind) {
                (Origin::View, _) => ("View", 0),
                (_, SourceKind::Stream) => ("Stream", 0),
                (_, SourceKind::Table) => ("Table", 1),
            };
            may_describe.then(|| Relation {
                table: Arc::clone(table),
                listed_columns: table.columns.len() - unlisted,
                view: self
                    .engine
                    .catalogue()
                    .view(&source.name)
                    .map(ToString::to_string),
                comment: format!("{noun} of the topic {}", topics.join(", ")),
                may_select: may_read,
                may_insert: may_write && !source.read_only && source.window.is_none(),
            })
        };
        Ok(tables.values().filter_map(relation).collect())
    }

    fn functions(&self) -> (&Functions, i64) {
        (self.engine.functions(), self.engine.next_offset())
    }

    fn sessions(&self) -> Result<Vec<Arc<SessionState>>> {
        self.wait(pin!(self.server.visible_sessions()))
    }

    fn signal(&self, process_id: i32, signal: Signal) -> Result<bool> {
        // A console that is read-only lets every SELECT through.
        if self.http_session.is_some() {
            return Err(Error::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                "only the PostgreSQL port can end a session",
            ));
        }
        self.wait(pin!(self.server.signal_session(process_id, signal)))
    }

    fn options(&self) -> Options {
        Options {
            zone: Zone::utc(),
            now_micros: self.server.now().saturating_mul(1000),
            seed: random_seed(),
            max_memory_bytes: self.server.0.adhoc.max_memory_bytes,
            memory_setting: MEMORY,
        }
    }

    fn open(&self, tables: &[&Table]) -> Result<()> {
        self.server.0.adhoc.counters.queries.fetch_add(1, Relaxed);
        if !tables.is_empty() {
            self.require_setting("ksql.pull.queries.enable")?;
            let tables: Vec<_> = tables.iter().map(|table| self.source_of(table)).collect();
            let admission = self.wait(pin!(self.admit(&tables)))?;
            assert!(
                self.admission.set(admission).is_ok(),
                "an execution has one query"
            );
        }
        Ok(())
    }

    fn scan(self: Arc<Self>, request: &ScanRequest) -> Result<Box<dyn Scan>> {
        let table = self.source_of(&request.table);
        if table.origin == Origin::View {
            return Ok(Box::new(ViewScan::open(table, self)?));
        }
        Ok(Box::new(RecordScan::open(table, request, self)?))
    }

    fn check_interrupt(&self) -> Result<()> {
        self.control.take_turn(&|| self.check())
    }

    fn reserve_memory(&self, bytes: usize) -> Result<()> {
        self.reserve(&mut self.memory.lock(), bytes)
    }

    fn sleep(&self, time: Duration) -> Result<()> {
        self.control
            .wait_checking(tokio::time::sleep(time), &|| self.check())
    }
}
