//! Reads a topic, a stream or a table for a query: fetches its records, has them decoded, keeps the limits,
//! and reports what is wrong with them.
use super::Execution;
use crate::adhoc::{
    batch::{Batch, record_bytes},
    guest::{GuestKind, GuestTable, TableRecords},
    morsel::{MAX_DECODED_BYTES, MORSEL_BYTES, Morsel, Outcome},
    problem::Problem,
    pushdown::{PositionColumns, StreamBounds},
    read_ahead::{Action, ReadAhead},
    record_decoder::{RecordDecoder, RowReader},
    topic_read::TopicRead,
    topic_table::TopicTable,
};
use postgres_wire::Database;
use query::{Error, Result, Scan, ScanRequest, SqlState, Value};
use row_formats::source::undeclared::Place;
use sql_runtime::{
    cluster::interface::{Read, Reader, StartAt, TopicRecord},
    request::failure::Failure,
    runtime::{
        omissions::{FAILS_ON_BAD_RECORD, HOW_TO_SKIP},
        outage::RegistryWait,
        row_memory::Reservation,
    },
};
use std::{
    pin::pin,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};
use streams::InputRecord;

const REGISTRY_TIMEOUT: Duration = Duration::from_secs(10);
/// The limits are checked after so many bytes, and after each batch.
const CHECK_BYTES: u64 = 64 << 10;
/// The progress looks at every partition, so it is reported only after so many bytes.
const PROGRESS_BYTES: u64 = 1 << 20;
/// A scan reads one more morsel ahead each time that it has read so much. So a short scan starts no
/// thread, and one that a `LIMIT` ends has wasted little.
const RAMP_UP_BYTES: u64 = 512 << 10;
/// No scan reads ahead while queries use so much of the memory that they share.
const MAX_USED_PERCENT: usize = 25;

enum Input {
    Topic(Box<TopicRead>),
    Table(Box<dyn TableRecords>),
    /// Of a cluster without a client, as the one in memory.
    Reader(Reader),
    Finished,
}

impl Input {
    fn remaining_offsets(&self) -> u64 {
        match self {
            Self::Topic(read) => read.remaining_offsets(),
            Self::Table(_) | Self::Reader(_) | Self::Finished => 0,
        }
    }

    async fn next(&mut self, topic: &str) -> Result<Option<Result<Batch>>, Failure> {
        Ok(match self {
            Self::Topic(read) => read
                .next(topic)
                .await?
                .map(|(batch, end)| Batch::of_fetched(&batch, end)),
            Self::Table(read) => {
                let records = read.next_batch().await?;
                records.map(|all| Ok(Batch::of_records(0, all)))
            }
            Self::Reader(reader) => match reader
                .recv()
                .await
                .ok_or_else(|| Failure::internal("the reader of the topic has ended"))??
            {
                Read::Record(TopicRecord {
                    partition, record, ..
                }) => Some(Ok(Batch::of_records(partition, vec![record]))),
                Read::End => None,
            },
            Self::Finished => None,
        })
    }
}

pub(super) enum ScannedTable {
    Topic(Arc<TopicTable>),
    /// A stream or a table of ksqlDB's dialect.
    Declared(Arc<GuestTable>),
}

impl ScannedTable {
    fn topic(&self) -> &str {
        match self {
            Self::Topic(table) => table.topic(),
            Self::Declared(table) => table.topic(),
        }
    }
}

pub(super) struct RecordScan {
    execution: Arc<Execution>,
    table: ScannedTable,
    input: Input,
    decoder: RecordDecoder,
    /// The one that the query is reading.
    morsel: Morsel,
    read_ahead: ReadAhead,
    read_ahead_memory: Reservation,
    /// The size of the memory that all queries share. Only a long scan looks it up.
    shared_limit: Option<usize>,
    counted_bytes: u64,
    uncounted_bytes: u64,
    /// The bytes since the last report of the progress, and the offsets that were left then.
    unreported_bytes: u64,
    remaining_offsets: u64,
    buffer: Reservation,
}

impl RecordScan {
    pub(super) fn open(
        table: ScannedTable,
        request: &ScanRequest,
        execution: Arc<Execution>,
    ) -> Result<Self> {
        let decoder = decoder(&table, &Arc::new(request.clone()), &execution)?;
        let input = open_input(&table, request, &execution)?;
        let mut buffer = Reservation::default();
        if let Input::Topic(read) = &input {
            execution.reserve(&mut buffer, read.buffer_bytes)?;
        }

        let remaining_offsets = input.remaining_offsets();
        execution.progress.lock().offsets_total += remaining_offsets;

        Ok(Self {
            execution,
            table,
            input,
            decoder,
            morsel: Morsel::default(),
            read_ahead: ReadAhead::default(),
            read_ahead_memory: Reservation::default(),
            shared_limit: None,
            counted_bytes: 0,
            uncounted_bytes: 0,
            unreported_bytes: 0,
            remaining_offsets,
            buffer,
        })
    }

    fn report_progress(&mut self) {
        let taken = self
            .remaining_offsets
            .saturating_sub(self.input.remaining_offsets());
        self.execution.progress.lock().offsets_read += taken;
        self.remaining_offsets -= taken;
        self.unreported_bytes = 0;
    }

    fn check_limits(&mut self) -> Result<()> {
        self.counted_bytes += self.uncounted_bytes;
        self.unreported_bytes += self.uncounted_bytes;
        if self.unreported_bytes >= PROGRESS_BYTES {
            self.report_progress();
        }

        self.execution
            .count_read(std::mem::take(&mut self.uncounted_bytes))?;
        self.execution.check_interrupt()
    }

    /// Returns `None` at the end, also if it is called again.
    fn fetch(&mut self) -> Result<Option<Batch>> {
        let topic = self.table.topic();
        let batch = self.execution.wait(pin!(self.input.next(topic)))?;
        if batch.is_none() {
            self.input = Input::Finished;
            self.report_progress();
            self.execution.reserve(&mut self.buffer, 0)?;
        }
        batch.transpose()
    }

    /// Replaces the morsel that the query has finished. Returns `false` at the end.
    #[inline(never)]
    fn next_morsel(&mut self) -> Result<bool> {
        self.check_limits()?;
        while self.reserve_morsel() && self.fetch_ahead()? {}

        if let Some(morsel) = self.take_pending_morsel()? {
            self.uncounted_bytes += morsel.read_bytes;
            self.morsel = morsel;
            return Ok(true);
        }

        self.read_ahead_memory = Reservation::default();
        let Some(batch) = self.fetch()? else {
            self.morsel = Morsel::default();
            return Ok(false);
        };
        self.morsel.batches.push_back(batch);
        Ok(true)
    }

    /// Returns whether to read one more morsel ahead, and reserves its memory if so.
    fn reserve_morsel(&mut self) -> bool {
        let limits = &self.execution.runner.limits;
        // Each thread has a morsel to work on, and one that waits for it.
        let useful_morsels = 2 * (limits.max_scan_workers as u64 + 1);
        let max_morsels = useful_morsels.min(self.counted_bytes / RAMP_UP_BYTES);
        if limits.max_scan_workers == 0 || self.read_ahead.morsel_count() as u64 >= max_morsels {
            return false;
        }

        // No query needs this memory, so it must not take much of what queries do need.
        let shared = &self.execution.row_memory;
        let shared_limit = *self.shared_limit.get_or_insert_with(|| shared.limit());
        let budget = (limits.max_memory_bytes / 4).min(shared_limit / 16);
        let bytes = self.read_ahead.memory_bytes() + MORSEL_BYTES + MAX_DECODED_BYTES;
        bytes <= budget
            && shared.used_percent(shared_limit) < MAX_USED_PERCENT
            && self.read_ahead_memory.resize(shared, bytes)
    }

    /// Offers a further morsel to the workers. Returns `false` at the end.
    fn fetch_ahead(&mut self) -> Result<bool> {
        let morsel = Morsel::collect(|| self.fetch().inspect_err(|_| self.input = Input::Finished));
        if morsel.batches.is_empty() {
            return Ok(false);
        }

        let needs_worker = self.read_ahead.push(morsel);
        if needs_worker {
            self.start_worker()?;
        }
        Ok(true)
    }

    /// Starts a worker if one is free. The query can do without.
    fn start_worker(&self) -> Result<()> {
        let permits = Arc::clone(&self.execution.runner.limits.scan_workers);
        let Ok(permit) = permits.try_acquire_owned() else {
            return Ok(());
        };

        let decoder = decoder(&self.table, &self.decoder.request, &self.execution)?;
        let work = self.read_ahead.worker(decoder);
        let started = self.execution.control.spawn(Box::new(move || {
            work();
            drop(permit);
        }));
        if let Err(error) = started {
            tracing::debug!("a scan goes on without a further thread: {error}");
        }
        Ok(())
    }

    fn take_pending_morsel(&mut self) -> Result<Option<Morsel>> {
        loop {
            match self.read_ahead.next_action() {
                None => return Ok(None),
                Some(Action::Read(morsel)) => return Ok(Some(morsel)),
                Some(Action::Help(job)) => {
                    self.execution.check_interrupt()?;
                    job.run(&mut self.decoder);
                }
                Some(Action::Wait(decoded)) => {
                    let failed = |_| Failure::internal("a thread that decodes records has failed");
                    let morsel = async { decoded.await.map(Some).map_err(failed) };
                    return self.execution.wait(pin!(morsel));
                }
            }
        }
    }

    /// Counts a problem for the warnings of the query, or fails.
    #[cold]
    fn report(&self, problem: Problem) -> Result<()> {
        let control = &self.execution.control;
        match problem {
            Problem::CutFraction(message) => control.count_cut_fraction(message),
            Problem::Misfit { what, place } => control.count_misfit(what, place),
            Problem::Unreadable(reason) => self.skip(&reason)?,
            // Only the session's own choice skips it, and not the server's default.
            Problem::Unfit(reason)
                if !self
                    .execution
                    .session
                    .properties
                    .contains_key(FAILS_ON_BAD_RECORD) =>
            {
                return Err(unreadable(&reason));
            }
            Problem::Unfit(reason) => self.skip(&reason)?,
            // A cancel also ends the wait for the registry, and is then the real cause.
            Problem::Failure(error) => return control.check().and(Err(error)),
        }
        Ok(())
    }

    /// Counts a record that cannot be read, or fails.
    fn skip(&self, reason: &str) -> Result<()> {
        let Execution {
            runner,
            engine,
            session,
            control,
            ..
        } = &*self.execution;

        if engine.is_enabled(session, FAILS_ON_BAD_RECORD) {
            return Err(unreadable(reason));
        }

        runner.counters.skipped_records.fetch_add(1, Relaxed);
        control.count_skipped(1, &|| reason.to_owned());
        Ok(())
    }
}

fn unreadable(reason: &str) -> Error {
    Error::new(SqlState::DATA_EXCEPTION, format!("cannot read {reason}")).with_hint(HOW_TO_SKIP)
}

/// Returns a decoder for one thread. It shares no lock with those of other threads.
fn decoder(
    table: &ScannedTable,
    request: &Arc<ScanRequest>,
    execution: &Execution,
) -> Result<RecordDecoder> {
    // A worker can outlive its session by a moment, and must not keep the connection open.
    let control = Arc::downgrade(&execution.control);
    let may_wait = move |waited: Duration| {
        control.upgrade().is_some_and(|control| {
            control.end_turn();
            waited < REGISTRY_TIMEOUT
                && !control.is_canceled.load(Relaxed)
                && control.check_not_stopped().is_ok()
        })
    };

    let registry = execution.runner.service.environment.host.registry.as_ref();
    let wait = RegistryWait::new(may_wait, drop);
    let reader = match table {
        ScannedTable::Topic(table) => {
            let topic = table.reading().ok_or_else(postgres_wire::internal_error)?;
            let columns = (&table.table.columns[..], &request.columns[..]);
            RowReader::Topic(Box::new(wait.undeclared_decoder(topic, columns, registry)?))
        }
        ScannedTable::Declared(table) => {
            RowReader::Stream(table.reader.decoder(request, registry, wait)?)
        }
    };
    Ok(RecordDecoder::new(request, reader))
}

fn open_input(table: &ScannedTable, request: &ScanRequest, execution: &Execution) -> Result<Input> {
    let positions = match table {
        ScannedTable::Topic(table) => PositionColumns {
            time: table.column_at(Place::Time),
            partition: table.column_at(Place::Partition),
            offset: table.column_at(Place::Offset),
        },
        ScannedTable::Declared(table) if table.kind == GuestKind::Table => {
            return open_table(table, request, execution);
        }
        ScannedTable::Declared(table) => table.positions,
    };

    execution.require_setting("ksql.query.pull.stream.enabled")?;
    let cluster = &execution.runner.service.environment.cluster;
    let Some(client) = cluster.client() else {
        return Ok(Input::Reader(
            cluster.read(vec![table.topic().to_owned()], StartAt::Beginning),
        ));
    };

    let ends = execution.ends(table.topic());
    let bounds = StreamBounds::new(&positions, &request.constraints);
    execution.wait(pin!(async {
        Ok(Input::Topic(Box::new(
            TopicRead::open(client, ends, &bounds, request.limit).await?,
        )))
    }))
}

fn open_table(table: &GuestTable, request: &ScanRequest, execution: &Execution) -> Result<Input> {
    let read = table
        .reader
        .read_table(execution.read_request(), &request.constraints);
    if !read.is_lookup {
        execution.require_setting("ksql.query.pull.table.scan.enabled")?;
    }

    let scan = execution.wait(pin!(read.start))?;
    if scan.unreadable > 0 {
        execution.control.count_skipped(scan.unreadable, &|| {
            format!(
                "in the topic {}, and the processing log says why",
                table.topic()
            )
        });
    }
    if let Some(warning) = scan.warning {
        execution.control.warnings.push(warning);
    }
    Ok(Input::Table(scan.records))
}

impl Scan for RecordScan {
    fn next(&mut self, row: &mut [Value]) -> Result<bool> {
        loop {
            while let Some(outcome) = self.morsel.outcomes.pop_front() {
                match outcome {
                    Outcome::Problem(problem) => self.report(*problem)?,
                    Outcome::Row => {
                        self.morsel.take_row(&self.decoder.request.columns, row);
                        return Ok(true);
                    }
                }
            }

            // What was not decoded ahead goes straight into the query's row.
            let mut record = InputRecord::default();
            let Some(partition) = self.morsel.next_record(&mut record)? else {
                if self.next_morsel()? {
                    continue;
                }
                return Ok(false);
            };

            self.uncounted_bytes += record_bytes(&record) as u64;
            if self.uncounted_bytes >= CHECK_BYTES {
                self.check_limits()?;
            }

            let has_row = self.decoder.decode(partition, record, row);
            while !self.decoder.problems.is_empty() {
                let problem = self.decoder.problems.remove(0);
                self.report(problem)?;
            }
            if has_row {
                return Ok(true);
            }
        }
    }
}

impl Drop for RecordScan {
    fn drop(&mut self) {
        // The next check of another scan finds a limit that this exceeds.
        let _ = self.execution.count_read(self.uncounted_bytes);
    }
}
