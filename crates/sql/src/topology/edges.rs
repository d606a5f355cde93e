//! Reads records of topics into rows, and writes rows back.
use super::{
    ResultRow,
    failures::{RecordError, Tally, Target},
    rows::{Row, TimestampAt},
};
use crate::{
    catalogue::{WindowInfo, WindowKind},
    format::{Codec, Topic},
    plan::{KeyPart, SinkStep, SourceStep},
    text::{ColumnRole, Error, Field},
};
use bytes::Bytes;
use schema::data::Value;
use std::sync::Arc;
use streams::{
    BoxError, Processor, ProcessorContext, StreamRecord, Window,
    serde::{Serde, SerdeError},
};

/// The key of a record: its columns, and the window that it belongs to.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Key {
    pub columns: Row,
    pub window: Option<Window>,
}

impl Key {
    /// `None` without columns, and for one that is NULL: the record then has no key.
    pub(super) fn of(columns: Vec<Value>, window: Option<Window>) -> Option<Self> {
        has_key(&columns).then(|| Self { columns: columns.into(), window })
    }
}

fn has_key(columns: &[Value]) -> bool {
    columns.len() > 1 || columns.first().is_some_and(|part| !part.is_null())
}

/// Turns the columns of a key into bytes and back.
pub(super) trait KeyCodec: Send + Sync + 'static {
    fn write_key(&self, columns: &[Value]) -> Result<Vec<u8>, SerdeError>;
    fn read_key(&self, bytes: &[u8]) -> Result<Option<Vec<Value>>, SerdeError>;

    fn has_schema_id(&self) -> bool {
        false
    }
}

impl KeyCodec for Codec {
    fn write_key(&self, columns: &[Value]) -> Result<Vec<u8>, SerdeError> {
        Ok(self.write(Some(columns))?.unwrap_or_default())
    }

    fn read_key(&self, bytes: &[u8]) -> Result<Option<Vec<Value>>, SerdeError> {
        Ok(self.read(Some(bytes))?)
    }

    fn has_schema_id(&self) -> bool {
        Codec::has_schema_id(self)
    }
}

/// Keys as bytes: the columns, and behind them the window as Kafka Streams writes it.
pub(super) struct KeySerde {
    codec: Box<dyn KeyCodec>,
    window: Option<WindowInfo>,
    width: usize,
}

impl KeySerde {
    pub(super) fn new(codec: impl KeyCodec, columns: &[Field], window: Option<WindowInfo>) -> Self {
        Self { codec: Box::new(codec), window, width: columns.len() }
    }

    /// For the stores and internal topics of earlier releases and of transient queries.
    pub(super) fn internal(columns: &[Field], window: Option<WindowInfo>) -> Self {
        Self::new(Codec::internal_key(columns.to_vec()), columns, window)
    }

    fn suffix(&self) -> usize {
        match self.window {
            None => 0,
            Some(WindowInfo { kind: WindowKind::Session, .. }) => 16,
            Some(_) => 8,
        }
    }
}

impl Serde<Key> for KeySerde {
    fn serialize(&self, _: &str, key: &Key) -> Result<Bytes, SerdeError> {
        let mut bytes = self.codec.write_key(&key.columns)?;
        if let Some(window) = &key.window {
            if self.suffix() == 16 {
                bytes.extend(window.end.to_be_bytes());
            }
            if self.suffix() > 0 {
                bytes.extend(window.start.to_be_bytes());
            }
        }
        Ok(bytes.into())
    }

    fn deserialize(&self, _: &str, bytes: &Bytes) -> Result<Key, SerdeError> {
        let length = bytes.len().checked_sub(self.suffix()).ok_or("a windowed key is too short")?;
        let (key, suffix) = bytes.split_at(length);
        let mut times = suffix.as_chunks::<8>().0.iter().rev().map(|time| i64::from_be_bytes(*time));
        let window = self.window.map(|info| {
            let start = times.next().unwrap_or_default();
            let size = (info.size.unwrap_or_default() * 1000.0) as i64;
            Window { start, end: times.next().unwrap_or_else(|| start.saturating_add(size)) }
        });
        let columns = self.codec.read_key(key)?.unwrap_or_else(|| vec![Value::Null; self.width]);
        Ok(Key { columns: columns.into(), window })
    }

    fn partition_bytes(&self, key: &Bytes) -> Bytes {
        key.slice(..key.len().saturating_sub(self.suffix()))
    }

    fn has_schema_id(&self) -> bool {
        self.codec.has_schema_id()
    }
}

/// The keys of a source or a sink. Their errors say which of the two has failed.
pub(super) struct EdgeKeys(pub KeySerde);

impl Serde<Key> for EdgeKeys {
    fn serialize(&self, topic: &str, key: &Key) -> Result<Bytes, SerdeError> {
        let unwritable = |error: SerdeError| RecordError::Unwritable(Target::Key, error.to_string().into());
        Ok(self.0.serialize(topic, key).map_err(unwritable)?)
    }

    fn deserialize(&self, topic: &str, bytes: &Bytes) -> Result<Key, SerdeError> {
        let unreadable = |error: SerdeError| RecordError::Unreadable(Target::Key, error.to_string().into());
        Ok(self.0.deserialize(topic, bytes).map_err(unreadable)?)
    }

    fn partition_bytes(&self, key: &Bytes) -> Bytes {
        self.0.partition_bytes(key)
    }

    fn has_schema_id(&self) -> bool {
        self.0.has_schema_id()
    }
}

/// The values of a source as bytes, which a [`Reader`] reads in the next step.
pub(super) struct EdgeValues {
    has_schema_id: bool,
}

impl Serde<Bytes> for EdgeValues {
    fn serialize(&self, _: &str, bytes: &Bytes) -> Result<Bytes, SerdeError> {
        Ok(bytes.clone())
    }

    fn deserialize(&self, _: &str, bytes: &Bytes) -> Result<Bytes, SerdeError> {
        Ok(bytes.clone())
    }

    fn has_schema_id(&self) -> bool {
        self.has_schema_id
    }
}

/// Rows in stores and internal topics. JSON can hold every type.
pub(super) struct RowSerde(Codec);

impl RowSerde {
    pub(super) fn new(columns: &[Field]) -> Self {
        Self(Codec::internal(columns.to_vec()))
    }
}

impl Serde<Row> for RowSerde {
    fn serialize(&self, _: &str, row: &Row) -> Result<Bytes, SerdeError> {
        Ok(self.0.write(Some(row))?.unwrap_or_default().into())
    }

    fn deserialize(&self, _: &str, bytes: &Bytes) -> Result<Row, SerdeError> {
        Ok(self.0.read(Some(bytes))?.unwrap_or_default().into())
    }
}

/// Reads values, and appends what expressions can see besides.
pub(super) struct Reader {
    step: SourceStep,
    codec: Codec,
    timestamp: Option<TimestampAt>,
    key_width: usize,
}

impl Reader {
    pub(super) fn new(step: &SourceStep, key: &[Field], topic: Topic<'_>) -> Result<Self, Error> {
        let columns = step.source_schema.fields();
        let formats = &step.formats;
        Ok(Self {
            timestamp: TimestampAt::new(step.timestamp_column.as_ref(), key, &columns)?,
            codec: Codec::for_topic(&formats.value_format, &formats.value_features, columns, topic)?,
            key_width: key.len(),
            step: step.clone(),
        })
    }

    pub(super) fn values(&self) -> EdgeValues {
        EdgeValues { has_schema_id: self.codec.has_schema_id() }
    }

    fn key(&self, key: Option<&Key>) -> Row {
        key.map_or_else(|| vec![Value::Null; self.key_width].into(), |key| Arc::clone(&key.columns))
    }

    /// The time of a record. `None` if it has none, so that [`row`](Self::row) fails.
    pub(super) fn time(&self, record: &StreamRecord<Key, Bytes>) -> Option<i64> {
        let Some(timestamp) = &self.timestamp else { return Some(record.timestamp) };
        let key = self.key(record.key.as_ref());
        match self.codec.read(record.value.as_deref()).ok()? {
            Some(row) => timestamp.read(&key, &row).ok(),
            // A tombstone has no value to take a time from.
            None => Some(timestamp.read(&key, &[]).unwrap_or(record.timestamp)),
        }
    }

    pub(super) fn row(
        &self,
        record: &StreamRecord<Key, Bytes>,
        (partition, offset): (i32, i64),
    ) -> Result<Option<Row>, RecordError> {
        let read = self.codec.read(record.value.as_deref());
        let Some(mut row) = read.map_err(|error| RecordError::Unreadable(Target::Value, error))? else {
            return Ok(None);
        };
        if let Some(timestamp) = &self.timestamp {
            timestamp.read(&self.key(record.key.as_ref()), &row).map_err(RecordError::NoTimestamp)?;
        }
        let bytes = |value: &Option<Bytes>| value.as_deref().map_or(Value::Null, Value::from);
        for column in self.step.source_schema.headers() {
            let headers = record.headers.iter();
            row.push(match &column.role {
                ColumnRole::Headers(Some(wanted)) => {
                    let found = headers.filter(|(name, _)| name == wanted).last();
                    found.map_or(Value::Null, |(_, value)| bytes(value))
                }
                _ => Value::array(
                    headers.map(|(name, value)| Value::Struct([name.as_str().into(), bytes(value)].into())),
                ),
            });
        }
        row.extend([Value::Int64(record.timestamp), Value::Int32(partition), Value::Int64(offset)]);
        if self.step.window_info.is_some() {
            let window = record.key.as_ref().and_then(|key| key.window);
            let bound = |of: fn(Window) -> i64| window.map_or(Value::Null, |window| Value::Int64(of(window)));
            row.extend([bound(|window| window.start), bound(|window| window.end)]);
        }
        row.extend_from_slice(&self.key(record.key.as_ref()));
        Ok(Some(row.into()))
    }
}

pub(super) struct Read(pub Arc<Reader>, pub Arc<Tally>);

impl Processor<Key, Bytes> for Read {
    type Key = Key;
    type Value = Row;

    fn process(
        &mut self,
        context: &mut ProcessorContext<'_, '_, Key, Row>,
        record: StreamRecord<Key, Bytes>,
    ) -> Result<(), BoxError> {
        let origin = context.origin().map_or((0, 0), |(at, offset)| (at.partition, offset));
        let row = self.0.row(&record, origin)?;
        self.1.add(context.wall_time());
        context.forward(record.with_value(row))
    }
}

pub(super) struct Writer {
    codec: Codec,
    timestamp: Option<TimestampAt>,
}

impl Writer {
    pub(super) fn new(
        step: &SinkStep,
        key: &[Field],
        columns: &[Field],
        topic: Topic<'_>,
    ) -> Result<Self, Error> {
        let formats = &step.formats;
        Ok(Self {
            codec: Codec::for_topic(&formats.value_format, &formats.value_features, columns.to_vec(), topic)?,
            timestamp: TimestampAt::new(step.timestamp_column.as_ref(), key, columns)?,
        })
    }

    pub(super) fn encode(
        &self,
        mut record: StreamRecord<Key, Row>,
    ) -> Result<StreamRecord<Key, Bytes>, RecordError> {
        if let (Some(timestamp), Some(row)) = (&self.timestamp, &record.value) {
            let key = record.key.as_ref().map_or(&[][..], |key| &key.columns[..]);
            record.timestamp = timestamp.read(key, row).map_err(RecordError::NoTimestamp)?;
        }
        let value = self.codec.write(record.value.as_deref());
        let value = value.map_err(|error| RecordError::Unwritable(Target::Value, error))?;
        let key = record.key.take().filter(|key| has_key(&key.columns));
        Ok(record.with_key(key).with_value(value.map(Bytes::from)))
    }
}

pub(super) struct Write(pub Arc<Writer>, pub Arc<Tally>);

impl Processor<Key, Row> for Write {
    type Key = Key;
    type Value = Bytes;

    fn process(
        &mut self,
        context: &mut ProcessorContext<'_, '_, Key, Bytes>,
        record: StreamRecord<Key, Row>,
    ) -> Result<(), BoxError> {
        let record = self.0.encode(record)?;
        self.1.add(context.wall_time());
        context.forward(record)
    }
}

/// Takes the rows of a query that no topic gets. The text of their keys is the same for all rows of a key.
pub(crate) type RowCallback = Arc<dyn Fn(&dyn std::fmt::Debug, ResultRow) + Send + Sync>;

pub(super) struct RowSink {
    /// Which columns a deleted row still has.
    pub key_parts: Arc<[Option<KeyPart>]>,
    pub is_table: bool,
    pub take: RowCallback,
}

impl RowSink {
    fn deleted(&self, key: Option<&Key>) -> Vec<Value> {
        let window = key.and_then(|key| key.window);
        let part = |part: &Option<KeyPart>| match part {
            Some(KeyPart::Column(index)) => {
                key.and_then(|key| key.columns.get(*index).cloned()).unwrap_or_default()
            }
            Some(KeyPart::WindowStart) => window.map_or(Value::Null, |window| Value::Int64(window.start)),
            Some(KeyPart::WindowEnd) => window.map_or(Value::Null, |window| Value::Int64(window.end)),
            None => Value::Null,
        };
        self.key_parts.iter().map(part).collect()
    }
}

impl Processor<Key, Row> for RowSink {
    type Key = Key;
    type Value = Row;

    fn process(
        &mut self,
        _: &mut ProcessorContext<'_, '_, Key, Row>,
        record: StreamRecord<Key, Row>,
    ) -> Result<(), BoxError> {
        match &record.value {
            Some(row) => (self.take)(&record.key, ResultRow { columns: row.to_vec(), is_tombstone: false }),
            None if self.is_table => {
                (self.take)(
                    &record.key,
                    ResultRow { columns: self.deleted(record.key.as_ref()), is_tombstone: true },
                );
            }
            None => {}
        }
        Ok(())
    }
}
