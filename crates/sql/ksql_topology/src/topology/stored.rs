//! What pull queries and push queries need to know about records, outside a topology.
use super::{
    Host, Result,
    edges::{DecodedValue, Key, KeySerde, Reader, Writer},
    failures::{RecordError, Target},
    rows::Row,
};
use crate::{
    catalogue::Source,
    plan::{SourceStep, Step, StepProperties},
    text::Expression,
};
use bytes::Bytes;
use schema::data::Value;
use std::{cell::Cell, fmt, sync::Arc};
use streams::{BoxError, InputRecord, StreamRecord, TableReader, serde::Serde};

thread_local! {
    static IS_READING_STATE: Cell<bool> = const { Cell::new(false) };
}

/// Whether this thread computes a row of a persistent query again, for a pull query. Its errors
/// were logged the first time, and its client does not wait for the schema registry.
pub fn is_reading_state() -> bool {
    IS_READING_STATE.get()
}

fn reading_state<R>(read: impl FnOnce() -> R) -> R {
    struct Reset;

    impl Drop for Reset {
        fn drop(&mut self) {
            IS_READING_STATE.set(false);
        }
    }

    let _reset = Reset;
    IS_READING_STATE.set(true);
    read()
}

/// Whether an expression can have another value each time that it is computed.
pub fn is_volatile(expression: &Expression) -> bool {
    expression.is_volatile()
}

/// The table that a persistent query writes, as it follows from one of the query's state stores.
pub struct StoredTable {
    reader: TableReader<Key, Row>,
    keys: KeySerde,
    writer: Arc<Writer>,
    /// Whether the store has aggregates, so that no key is in two partitions.
    pub is_aggregate: bool,
}

impl StoredTable {
    /// `None` if the rows that `step` has written cannot be computed again.
    pub(super) fn new(
        mut step: &Step,
        reader: TableReader<Key, Row>,
        keys: KeySerde,
        writer: Arc<Writer>,
    ) -> Option<Self> {
        loop {
            step = match step {
                Step::TableSelect(it)
                    if it
                        .select_expressions
                        .iter()
                        .any(|it| is_volatile(&it.expression)) =>
                {
                    return None;
                }
                Step::TableFilter(it) if is_volatile(&it.filter_expression) => return None,
                Step::TableSelect(it) => &it.source,
                Step::TableFilter(it) => &it.source,
                Step::StreamAggregate(it) | Step::TableAggregate(it)
                    if it.aggregation_functions.iter().any(is_volatile) =>
                {
                    return None;
                }
                _ => break,
            };
        }

        let is_aggregate = matches!(step, Step::StreamAggregate(_) | Step::TableAggregate(_));
        Some(Self {
            reader,
            keys,
            writer,
            is_aggregate,
        })
    }

    /// The name of the store.
    pub fn store(&self) -> &str {
        self.reader.store()
    }

    /// Returns the bytes under which the store has a key.
    pub fn key_bytes(&self, columns: &[Value]) -> Option<Bytes> {
        reading_state(|| {
            self.reader
                .key_bytes(&Key {
                    columns: columns.into(),
                    window: None,
                })
                .ok()
        })
    }

    /// Returns the record that the query has written for an entry of the store. `None` if it has
    /// written none.
    pub fn record(
        &self,
        key: &Bytes,
        value: &Bytes,
        timestamp: i64,
    ) -> std::result::Result<Option<InputRecord>, BoxError> {
        reading_state(|| {
            let Some((key, row)) = self.reader.row(key, value)? else {
                return Ok(None);
            };
            let record =
                match self
                    .writer
                    .encode(StreamRecord::new(Some(key), Some(row), timestamp))
                {
                    Err(RecordError::NoTimestamp(_)) => return Ok(None),
                    encoded => encoded?,
                };

            let (Some(key), Some(value)) = (record.key, record.value) else {
                return Ok(None);
            };
            let key = Some(self.keys.serialize("", &key)?);
            let value = Some(value);
            Ok(Some(InputRecord {
                timestamp: record.timestamp,
                key,
                value,
                ..InputRecord::default()
            }))
        })
    }
}

impl fmt::Debug for StoredTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StoredTable({})", self.store())
    }
}

/// Reads the records of a stream or table as a query does.
#[expect(missing_debug_implementations, reason = "serdes cannot be printed")]
pub struct SourceReader {
    keys: KeySerde,
    reader: Reader,
    canonical: KeySerde,
}

/// A record of a table that a query would take.
#[derive(Debug)]
pub struct TableChange {
    /// The same bytes for all records of a key, whatever its format and schema version are. It has
    /// no window.
    pub key: Bytes,
    /// The bytes of the record's key that its partition is chosen by. Its window stands behind
    /// them.
    pub partition_key: Bytes,
    /// Whether the record is a tombstone.
    pub is_deletion: bool,
}

impl SourceReader {
    /// Returns a reader for all columns of a source.
    pub fn new(source: &Source, host: &Host) -> Result<Self> {
        let step = SourceStep {
            properties: StepProperties::new("Source"),
            topic_name: source.topic.clone(),
            formats: source.formats.clone(),
            window_info: source.window,
            timestamp_column: source.timestamp.clone(),
            source_schema: source.schema.clone(),
            pseudo_column_version: 1,
            state_store_formats: None,
            force_changelog: None,
        };
        Self::of_step(&step, host)
    }

    pub(super) fn of_step(step: &SourceStep, host: &Host) -> Result<Self> {
        let key = step.source_schema.key_fields();
        Ok(Self {
            keys: KeySerde::of_source(step, host)?,
            reader: Reader::new(step, &key, host.topic(&step.topic_name, false))?,
            canonical: KeySerde::internal(&key, None),
        })
    }

    pub(super) fn watching_fractions(self, log: crate::format::FractionLog) -> Self {
        Self {
            reader: self.reader.watching_fractions(log),
            ..self
        }
    }

    fn with_key(
        &self,
        record: &InputRecord,
    ) -> std::result::Result<StreamRecord<Key, DecodedValue>, RecordError> {
        let record = record
            .clone()
            .with_schema_ids_in_front(self.keys.has_schema_id(), self.reader.has_schema_id());
        let unreadable =
            |error: BoxError| RecordError::Unreadable(Target::Key, error.to_string().into());
        let key = record
            .key
            .as_ref()
            .map(|key| self.keys.deserialize("", key))
            .transpose()
            .map_err(unreadable)?;
        let value = record.value.map(|value| self.reader.decode(&value));
        let mut decoded = StreamRecord::new(key, value, record.timestamp);
        decoded.headers = record.headers;
        Ok(decoded)
    }

    /// Returns the row of a record with its pseudocolumns. `None` for a tombstone.
    pub(super) fn row(
        &self,
        record: &InputRecord,
    ) -> std::result::Result<Option<Row>, RecordError> {
        let keyed = self.with_key(record)?;
        let time = self.reader.time(&keyed).unwrap_or(record.timestamp);
        Ok(self.reader.row(keyed.at(time), (0, record.offset))?.value)
    }

    /// Returns the event time of a record, or `None` if a query will skip it.
    pub fn time(&self, record: &InputRecord) -> Option<i64> {
        self.reader.time(&self.with_key(record).ok()?)
    }

    /// Returns what a record changes in its table. `None` if it has no key.
    pub fn change(
        &self,
        record: &InputRecord,
    ) -> std::result::Result<Option<TableChange>, RecordError> {
        let keyed = self.with_key(record)?;
        let (Some(key), Some(bytes)) = (keyed.key.clone(), &record.key) else {
            // Debezium's truncate event has no key, and must be reported.
            return match keyed.value {
                Some(Err(error)) => Err(RecordError::Unreadable(Target::Value, error)),
                _ => Ok(None),
            };
        };
        let is_deletion = self.reader.row(keyed, (0, 0))?.value.is_none();
        let partition_key = self.keys.partition_bytes(bytes);
        Ok(self.key_bytes(&key.columns).map(|key| TableChange {
            key,
            partition_key,
            is_deletion,
        }))
    }

    /// Returns [`TableChange::key`] for the columns of a key.
    pub fn key_bytes(&self, columns: &[Value]) -> Option<Bytes> {
        self.canonical
            .serialize(
                "",
                &Key {
                    columns: columns.into(),
                    window: None,
                },
            )
            .ok()
    }
}
