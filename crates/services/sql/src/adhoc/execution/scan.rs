//! Makes rows of the records of a stream or table.
use super::Execution;
use crate::{
    adhoc::{
        batch::Batch,
        control::count_cut_fraction,
        pushdown::{StreamBounds, key_filter},
        tables::{Origin, SourceTable},
        topic_columns::Part,
        topic_read::TopicRead,
        topic_rows::{PartReader, column_value},
    },
    cluster::interface::{Read, Reader, StartAt, TopicRecord},
    eval::RowError,
    format::format_of,
    request::failure::Failure,
    rights::credentials::PeerCredentials,
    runtime::{outage::RegistryWait, row_memory::Reservation},
    tables::{
        inference::{FAILS_ON_BAD_RECORD, HOW_TO_SKIP},
        reader::TableRead,
    },
    text::SourceKind,
    topology::{Host, RowScanner},
};
use postgres_wire::{Database, codes};
use query::{Error, Result, Scan, ScanRequest, SqlState, Value};
use schema::data::Value as SqlValue;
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

enum Input {
    Topic(Box<TopicRead>),
    Table(TableRead),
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
                .map(|(batch, end)| Batch::of_fetched(batch, end)),
            Self::Table(read) => {
                let records = read.next().await.map_err(Failure::internal)?;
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

pub(super) struct RecordScan {
    execution: Arc<Execution>,
    table: Arc<SourceTable>,
    /// The wanted columns that the scanner reads.
    columns: Vec<usize>,
    /// The other wanted columns.
    part_columns: Vec<usize>,
    /// Set for a topic.
    parts: Option<PartReader>,
    input: Input,
    batch: Batch,
    scanner: RowScanner,
    registry_wait: Arc<RegistryWait>,
    uncounted_bytes: u64,
    /// The bytes since the last report of the progress, and the offsets that were left then.
    unreported_bytes: u64,
    remaining_offsets: u64,
    buffer: Reservation,
}

impl RecordScan {
    pub(super) fn open(
        table: Arc<SourceTable>,
        request: &ScanRequest,
        execution: Arc<Execution>,
    ) -> Result<Self> {
        let control = Arc::clone(&execution.control);
        let may_wait = move |waited| {
            control.end_turn();
            waited < REGISTRY_TIMEOUT
                && !control.is_canceled.load(Relaxed)
                && control.check_not_stopped().is_ok()
        };
        let registry_wait = RegistryWait::new(may_wait, drop);
        let scanner = scanner(&table, &request.columns, &execution, &registry_wait)?;
        let input = open_input(&table, request, &execution)?;
        let mut buffer = Reservation::default();
        if let Input::Topic(read) = &input {
            execution.reserve(&mut buffer, read.buffer_bytes)?;
        }

        let mut parts = None;
        if table.origin != Origin::Declaration {
            let registry = execution.adhoc.environment.host.registry.as_ref();
            let reader = PartReader::new(
                &table,
                &request.columns,
                registry.map(|it| registry_wait.around(it)),
            );
            parts = Some(reader.map_err(|error| Error::new(codes::SYSTEM_ERROR, error))?);
        }
        for warning in request
            .columns
            .iter()
            .filter_map(|it| table.fields[*it].warning.clone())
        {
            execution.control.warnings.push(warning);
        }

        let (columns, part_columns) = request
            .columns
            .iter()
            .partition(|it| table.fields[**it].is_scanned);
        let remaining_offsets = input.remaining_offsets();
        execution.progress.lock().offsets_total += remaining_offsets;

        let batch = Batch::empty();
        Ok(Self {
            execution,
            table,
            columns,
            part_columns,
            parts,
            input,
            batch,
            scanner,
            registry_wait,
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
        self.unreported_bytes += self.uncounted_bytes;
        if self.unreported_bytes >= PROGRESS_BYTES {
            self.report_progress();
        }

        self.execution
            .count_read(std::mem::take(&mut self.uncounted_bytes))?;
        self.execution.check_interrupt()
    }

    /// Returns `false` at the end.
    #[inline(never)]
    fn next_batch(&mut self) -> Result<bool> {
        self.check_limits()?;
        let Some(batch) = self
            .execution
            .wait(pin!(self.input.next(&self.table.source.topic)))?
        else {
            self.input = Input::Finished;
            self.report_progress();
            self.batch = Batch::empty();
            return self.execution.reserve(&mut self.buffer, 0).map(|()| false);
        };
        self.batch = batch?;
        Ok(true)
    }

    /// An outage of the registry is no fault of a record.
    fn check_registry(&self) -> Result<()> {
        let Some(failure) = self.registry_wait.failure() else {
            return Ok(());
        };
        self.execution.control.check()?;
        Err(Error::new(
            codes::SYSTEM_ERROR,
            format!("the schema registry has failed: {failure}"),
        ))
    }

    /// Fills the columns that the scanner does not read.
    fn read_parts(&self, record: Option<&InputRecord>, row: &mut [Value]) -> Result<()> {
        let (Some(parts), Some(record), false) =
            (&self.parts, record, self.part_columns.is_empty())
        else {
            return Ok(());
        };

        let partition = self.batch.partition;
        let misfits = parts.read((partition, record), &self.part_columns, row);
        self.check_registry()?;
        for misfit in misfits {
            let place = || {
                format!(
                    "offset {} of {}-{partition}: {}",
                    record.offset, self.table.source.topic, misfit.detail
                )
            };
            self.execution.control.count_misfit(misfit.what, &place);
        }
        Ok(())
    }

    /// Reads a record that differs from the sample, if the wanted columns hold it unchanged.
    #[cold]
    fn read_unsampled(&self, record: Option<&InputRecord>, row: &mut [Value]) -> bool {
        self.parts
            .as_ref()
            .zip(record)
            .is_some_and(|(parts, record)| {
                parts.has_object(record)
                    && parts
                        .read((self.batch.partition, record), &self.columns, row)
                        .is_empty()
            })
    }

    /// Counts a record that cannot be read, or fails.
    #[cold]
    fn skip(&self, partition: i32, offset: i64, error: &RowError) -> Result<()> {
        let Execution {
            adhoc,
            engine,
            session,
            control,
            ..
        } = &*self.execution;

        self.check_registry()?;

        let reason = || {
            format!(
                "offset {offset} of {}-{partition}: {error}",
                self.table.source.topic
            )
        };

        // A record that does not fit inferred columns is not a bad one.
        let may_be_good = self.table.origin == Origin::Topic
            && !session.properties.contains_key(FAILS_ON_BAD_RECORD);
        if may_be_good || engine.is_enabled(session, FAILS_ON_BAD_RECORD) {
            return Err(Error::new(
                SqlState::DATA_EXCEPTION,
                format!("cannot read {}", reason()),
            )
            .with_hint(HOW_TO_SKIP));
        }

        adhoc.counters.skipped_records.fetch_add(1, Relaxed);
        control.count_skipped(1, &reason);
        Ok(())
    }
}

fn scanner(
    table: &SourceTable,
    columns: &[usize],
    execution: &Execution,
    wait: &Arc<RegistryWait>,
) -> Result<RowScanner> {
    if let Some((_, scanner)) = table
        .scanner
        .lock()
        .as_ref()
        .filter(|(known, _)| known == columns)
    {
        return Ok(scanner.clone());
    }

    let formats = &table.source.formats;
    let has_schemas = [&formats.key_format, &formats.value_format]
        .iter()
        .any(|it| format_of(it.format).is_some());
    let registry = execution
        .adhoc
        .environment
        .host
        .registry
        .as_ref()
        .filter(|_| has_schemas)
        .map(|it| wait.around(it));

    let host = Host {
        now: Box::new(|| 0),
        log: Box::new(drop),
        registry,
    };
    let is_wanted = |name: &str| {
        columns
            .iter()
            .any(|index| table.fields[*index].name == name)
    };
    let scanner = RowScanner::watching_fractions(
        &table.source,
        &host,
        &is_wanted,
        Arc::new(count_cut_fraction),
    )
    .map_err(|error| Error::new(codes::SYSTEM_ERROR, error))?;

    // A scanner that waits for the registry belongs to its statement.
    if !has_schemas {
        *table.scanner.lock() = Some((columns.to_vec(), scanner.clone()));
    }
    Ok(scanner)
}

fn open_input(table: &SourceTable, request: &ScanRequest, execution: &Execution) -> Result<Input> {
    let Execution {
        adhoc,
        access,
        engine,
        session,
        ..
    } = execution;
    let source = &table.source;

    if source.kind == SourceKind::Table {
        let keys = key_filter(table, &request.constraints);
        let credentials = PeerCredentials::of(&access.caller);
        if !keys.is_lookup() {
            execution.require_setting("ksql.query.pull.table.scan.enabled")?;
        }

        let read = adhoc
            .tables
            .read_table(access, engine, source, &keys, session, &credentials);
        let read = execution.wait(pin!(read))?;
        if !keys.is_lookup()
            && let count @ 1.. = adhoc.views.unreadable_records(source)
        {
            execution.control.count_skipped(count, &|| {
                format!(
                    "in the topic {}, and the processing log says why",
                    source.topic
                )
            });
        }
        return Ok(Input::Table(read));
    }

    execution.require_setting("ksql.query.pull.stream.enabled")?;
    let cluster = &adhoc.environment.cluster;
    let Some(client) = cluster.client() else {
        return Ok(Input::Reader(
            cluster.read(vec![source.topic.clone()], StartAt::Beginning),
        ));
    };

    let ends = execution.ends(&source.topic);
    let bounds = StreamBounds::new(table, &request.constraints);
    execution.wait(pin!(async {
        Ok(Input::Topic(Box::new(
            TopicRead::open(client, ends, &bounds, request.limit).await?,
        )))
    }))
}

impl Scan for RecordScan {
    fn next(&mut self, row: &mut [Value]) -> Result<bool> {
        loop {
            let mut record = InputRecord::default();
            if !(self.batch.next)(&mut record)? {
                if self.next_batch()? {
                    continue;
                }
                return Ok(false);
            }

            let length =
                |part: &Option<bytes::Bytes>| part.as_ref().map_or(0, |bytes| bytes.len() as u64);
            self.uncounted_bytes += length(&record.key) + length(&record.value);
            if self.uncounted_bytes >= CHECK_BYTES {
                self.check_limits()?;
            }

            if self.table.origin == Origin::Records {
                return self.read_parts(Some(&record), row).map(|()| true);
            }

            let partition = self.batch.partition;
            let offset = record.offset;
            let copy = self.parts.as_ref().map(|_| record.clone());
            match self.scanner.read(partition, record) {
                Ok(Some(values)) => {
                    for column in &self.columns {
                        let field = &self.table.fields[*column];
                        // A column mostly has the variant of the previous row, which is then
                        // reused.
                        match &mut values[field.index] {
                            SqlValue::Int64(number)
                                if !field.is_time
                                    && let Value::Int(old) = &mut row[*column] =>
                            {
                                *old = *number;
                            }
                            SqlValue::Int32(number) if let Value::Int(old) = &mut row[*column] => {
                                *old = (*number).into();
                            }
                            SqlValue::String(text)
                                if !field.is_json
                                    && !text.as_utf8().contains(&0)
                                    && let Value::Text(old) = &mut row[*column] =>
                            {
                                std::mem::swap(old, text);
                            }
                            SqlValue::Null
                                if let Some(Part::Decoded(_, default)) = &field.part
                                    && !default.is_null() =>
                            {
                                row[*column] = Value::Null;
                                let what = format!(
                                    "{} is NULL, where the schema topics has its default",
                                    field.name
                                );
                                self.execution.control.count_misfit(what, &|| {
                                    format!("offset {offset} of partition {partition}")
                                });
                            }
                            value => row[*column] = column_value(field, value)?,
                        }
                    }
                    return self.read_parts(copy.as_ref(), row).map(|()| true);
                }
                Ok(None) => {}
                Err(error) => {
                    if self.read_unsampled(copy.as_ref(), row) {
                        return self.read_parts(copy.as_ref(), row).map(|()| true);
                    }
                    self.skip(partition, offset, &error)?;
                }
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
