//! Reads records of topics into rows, and writes rows back.
use super::{
    Host, ResultRow,
    failures::{RecordError, Target},
    rows::{Row, TimestampAt, row_size},
};
use crate::{
    catalogue::WindowInfo,
    eval::RowError,
    format::{Codec, Topic, for_shared_topic},
    plan::{KeyPart, SinkStep, SourceStep},
    text::{Column, ColumnRole, Error, Field},
};
use bytes::Bytes;
use schema::data::Value;
use std::{
    collections::BTreeSet,
    sync::{Arc, OnceLock},
};
use streams::{
    BoxError, FailedResult, Headers, InputRecord, StreamRecord, Window,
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
        has_key(&columns).then(|| Self {
            columns: columns.into(),
            window,
        })
    }
}

fn has_key(columns: &[Value]) -> bool {
    columns.len() > 1 || columns.first().is_some_and(|part| !part.is_null())
}

/// Turns the columns of a key into bytes and back.
pub(super) trait KeyCodec: Send + Sync + 'static {
    fn write_key(&self, columns: &[Value]) -> Result<Vec<u8>, SerdeError>;
    fn read_key(&self, bytes: &[u8]) -> Result<Option<Row>, SerdeError>;
    /// See [`Serde::try_append`].
    fn try_append_key(&self, columns: &[Value], buffer: &mut Vec<u8>) -> bool;

    fn has_schema_id(&self) -> bool {
        false
    }
}

impl KeyCodec for Codec {
    fn try_append_key(&self, columns: &[Value], buffer: &mut Vec<u8>) -> bool {
        self.try_append(columns, buffer)
    }

    fn write_key(&self, columns: &[Value]) -> Result<Vec<u8>, SerdeError> {
        Ok(self.write(Some(columns))?.unwrap_or_default())
    }

    fn read_key(&self, bytes: &[u8]) -> Result<Option<Row>, SerdeError> {
        Ok(self.read_row(bytes, 0)?)
    }

    fn has_schema_id(&self) -> bool {
        Codec::has_schema_id(self)
    }
}

pub(super) fn source_key_codec(step: &SourceStep, host: &Host) -> Result<Codec, Error> {
    let key = step.source_schema.key_fields();
    let formats = &step.formats;
    Codec::for_topic(
        &formats.key_format,
        &formats.key_features,
        key,
        host.topic(&step.topic_name, true),
    )
}

/// Keys as bytes: the columns, and behind them the window as Kafka Streams writes it.
pub(super) struct KeySerde {
    codec: Box<dyn KeyCodec>,
    window: Option<WindowInfo>,
    width: usize,
}

impl KeySerde {
    pub(super) fn new(codec: impl KeyCodec, columns: &[Field], window: Option<WindowInfo>) -> Self {
        Self {
            codec: Box::new(codec),
            window,
            width: columns.len(),
        }
    }

    /// For the topic of a source.
    pub(super) fn of_source(step: &SourceStep, host: &Host) -> Result<Self, Error> {
        Ok(Self::new(
            source_key_codec(step, host)?,
            &step.source_schema.key_fields(),
            step.window_info,
        ))
    }

    /// For the stores and internal topics of earlier releases and of transient queries.
    pub(super) fn internal(columns: &[Field], window: Option<WindowInfo>) -> Self {
        Self::new(Codec::internal_key(columns.to_vec()), columns, window)
    }

    fn suffix(&self) -> usize {
        self.window.map_or(0, WindowInfo::key_bytes)
    }

    #[inline]
    fn append_window(&self, key: &Key, bytes: &mut Vec<u8>) {
        if let Some(window) = &key.window {
            if self.suffix() == 16 {
                bytes.extend(window.end.to_be_bytes());
            }
            if self.suffix() > 0 {
                bytes.extend(window.start.to_be_bytes());
            }
        }
    }
}

impl Serde<Key> for KeySerde {
    fn serialize(&self, _: &str, key: &Key) -> Result<Bytes, SerdeError> {
        let mut bytes = self.codec.write_key(&key.columns)?;
        self.append_window(key, &mut bytes);
        Ok(bytes.into())
    }

    fn try_append(&self, key: &Key, buffer: &mut Vec<u8>) -> bool {
        let is_appended = self.codec.try_append_key(&key.columns, buffer);
        self.append_window(key, buffer);
        is_appended
    }

    fn deserialize(&self, _: &str, bytes: &Bytes) -> Result<Key, SerdeError> {
        let length = bytes
            .len()
            .checked_sub(self.suffix())
            .ok_or("a windowed key is too short")?;
        let (key, suffix) = bytes.split_at(length);
        let mut times = suffix
            .as_chunks::<8>()
            .0
            .iter()
            .rev()
            .map(|time| i64::from_be_bytes(*time));
        let window = self.window.map(|info| {
            let start = times.next().unwrap_or_default();
            Window {
                start,
                end: times
                    .next()
                    .unwrap_or_else(|| start.saturating_add(info.size_ms())),
            }
        });

        let columns = self
            .codec
            .read_key(key)?
            .unwrap_or_else(|| vec![Value::Null; self.width].into());
        Ok(Key { columns, window })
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
    fn try_append(&self, key: &Key, buffer: &mut Vec<u8>) -> bool {
        self.0.try_append(key, buffer)
    }

    fn serialize(&self, topic: &str, key: &Key) -> Result<Bytes, SerdeError> {
        let unwritable =
            |error: SerdeError| RecordError::Unwritable(Target::Key, error.to_string().into());
        Ok(self.0.serialize(topic, key).map_err(unwritable)?)
    }

    fn deserialize(&self, topic: &str, bytes: &Bytes) -> Result<Key, SerdeError> {
        let unreadable =
            |error: SerdeError| RecordError::Unreadable(Target::Key, error.to_string().into());
        Ok(self.0.deserialize(topic, bytes).map_err(unreadable)?)
    }

    fn partition_bytes(&self, key: &Bytes) -> Bytes {
        self.0.partition_bytes(key)
    }

    fn has_schema_id(&self) -> bool {
        self.0.has_schema_id()
    }
}

/// The value of a record as a row with room for what [`Reader::row`] adds. `None` if the bytes say
/// NULL.
///
/// An error is raised only in the next step, so that the record gets a time that moves no clock.
pub(super) type DecodedValue = Result<Option<Row>, RowError>;

/// The values of a source.
pub(super) struct EdgeValues(pub Arc<Reader>);

impl Serde<DecodedValue> for EdgeValues {
    fn serialize(&self, topic: &str, _: &DecodedValue) -> Result<Bytes, SerdeError> {
        Err(format!("the values of a source cannot be written to `{topic}`").into())
    }

    fn deserialize(&self, _: &str, bytes: &Bytes) -> Result<DecodedValue, SerdeError> {
        Ok(self.0.decode(bytes))
    }

    fn has_schema_id(&self) -> bool {
        self.0.has_schema_id()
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
    fn try_append(&self, row: &Row, buffer: &mut Vec<u8>) -> bool {
        self.0.try_append(row, buffer)
    }

    fn serialize(&self, _: &str, row: &Row) -> Result<Bytes, SerdeError> {
        Ok(self.0.write(Some(row))?.unwrap_or_default().into())
    }

    fn deserialize(&self, _: &str, bytes: &Bytes) -> Result<Row, SerdeError> {
        Ok(self.0.read_row(bytes, 0)?.unwrap_or_default())
    }

    fn size_in_memory(&self) -> Option<fn(&Row) -> usize> {
        Some(row_size)
    }
}

/// Reads values, and appends what expressions can see besides.
pub(super) struct Reader {
    codec: Codec,
    /// Takes the place of `codec` once it is known which columns the query uses.
    pruned: OnceLock<Codec>,
    timestamp: Option<TimestampAt>,
    /// For each column of headers, the name of its header. `None` takes all.
    headers: Vec<Option<String>>,
    is_windowed: bool,
    /// The number of columns behind those of the value.
    extra: usize,
}

impl Reader {
    pub(super) fn new(step: &SourceStep, key: &[Field], topic: Topic<'_>) -> Result<Self, Error> {
        const PSEUDOCOLUMNS: usize = 3;
        let columns = step.source_schema.fields();
        let formats = &step.formats;
        let header = |column: &Column| match &column.role {
            ColumnRole::Headers(name) => name.clone(),
            _ => None,
        };
        let headers: Vec<_> = step.source_schema.headers().map(header).collect();
        let is_windowed = step.window_info.is_some();
        Ok(Self {
            timestamp: TimestampAt::new(step.timestamp_column.as_ref(), key, &columns)?,
            codec: Codec::for_topic(
                &formats.value_format,
                &formats.value_features,
                columns,
                topic,
            )?,
            pruned: OnceLock::new(),
            extra: headers.len() + PSEUDOCOLUMNS + 2 * usize::from(is_windowed) + key.len(),
            headers,
            is_windowed,
        })
    }

    pub(super) fn watching_fractions(mut self, log: crate::format::FractionLog) -> Self {
        self.codec.watch_fractions(log);
        self
    }

    /// Lets the other columns of the value be read as NULL.
    pub(super) fn read_only(&self, used: &BTreeSet<&str>) {
        self.pruned.get_or_init(|| {
            self.codec
                .reading_only(&|column| used.contains(&*column.name))
        });
    }

    pub(super) fn has_schema_id(&self) -> bool {
        self.codec.has_schema_id()
    }

    pub(super) fn decode(&self, bytes: &[u8]) -> DecodedValue {
        self.pruned
            .get()
            .unwrap_or(&self.codec)
            .read_row(bytes, self.extra)
    }

    /// The number of columns of a complete row.
    pub(super) fn width(&self) -> usize {
        self.codec.width() + self.extra
    }

    /// Fills a row of NULLs as [`row`](Self::row) would, and returns its time. It gives up on all
    /// but the usual records.
    #[inline]
    pub(super) fn read_quickly(
        &self,
        input: &InputRecord,
        partition: i32,
        keys: &Codec,
        row: &mut [Value],
    ) -> Option<i64> {
        let has_id_in_header = !input.headers.is_empty()
            && input
                .headers
                .iter()
                .any(|(name, _)| name.ends_with("_schema_id"));
        let codec = self.pruned.get().unwrap_or(&self.codec);

        if self.is_windowed
            || !self.headers.is_empty()
            || has_id_in_header
            || !codec.can_read_quickly()
        {
            return None;
        }

        let (value, [row_time, row_partition, row_offset, key @ ..]) =
            row.split_at_mut(codec.width())
        else {
            return None;
        };

        let bytes = input.value.as_deref()?;
        row_partition.set_with(|| Value::Int32(partition));
        row_offset.set_with(|| Value::Int64(input.offset));
        keys.read_into(input.key.as_deref(), key).ok()?;
        codec.read_quickly(bytes, value).then_some(())?;

        let time = match &self.timestamp {
            Some(timestamp) => timestamp.read(key, value).ok()?,
            None => input.timestamp,
        };
        row_time.set_with(|| Value::Int64(time));
        Some(time)
    }

    /// The time of a record. `None` if it has none, so that [`row`](Self::row) fails.
    pub(super) fn time(&self, record: &StreamRecord<Key, DecodedValue>) -> Option<i64> {
        let Some(timestamp) = &self.timestamp else {
            return Some(record.timestamp);
        };
        let key = columns_of(record.key.as_ref());
        match &record.value {
            Some(Err(_)) => None,
            Some(Ok(Some(row))) => timestamp.read(key, row).ok(),
            // A tombstone has no value to take a time from.
            Some(Ok(None)) | None => Some(timestamp.read(key, &[]).unwrap_or(record.timestamp)),
        }
    }

    /// Gives a record its complete row.
    pub(super) fn row(
        &self,
        mut record: StreamRecord<Key, DecodedValue>,
        (partition, offset): (i32, i64),
    ) -> Result<StreamRecord<Key, Row>, RecordError> {
        let read = record.value.take().unwrap_or(Ok(None));
        let Some(mut row) = read.map_err(|error| RecordError::Unreadable(Target::Value, error))?
        else {
            return Ok(record.with_value(None));
        };

        let key = columns_of(record.key.as_ref());
        if let Some(timestamp) = &self.timestamp {
            timestamp
                .read(key, &row)
                .map_err(RecordError::NoTimestamp)?;
        }

        let first = row.len() - self.extra;
        let mut slots = Arc::make_mut(&mut row)[first..].iter_mut();
        let mut add = |value| {
            if let Some(slot) = slots.next() {
                *slot = value;
            }
        };
        self.headers
            .iter()
            .for_each(|name| add(header_column(&record.headers, name.as_deref())));
        add(Value::Int64(record.timestamp));
        add(Value::Int32(partition));
        add(Value::Int64(offset));
        if self.is_windowed {
            let window = record.key.as_ref().and_then(|key| key.window);
            add(window.map_or(Value::Null, |window| Value::Int64(window.start)));
            add(window.map_or(Value::Null, |window| Value::Int64(window.end)));
        }

        key.iter().cloned().for_each(add);
        Ok(record.with_value(Some(row)))
    }
}

fn columns_of(key: Option<&Key>) -> &[Value] {
    key.map_or(&[], |key| &key.columns)
}

/// The last header with a name, or without one, all headers.
fn header_column(headers: &Headers, wanted: Option<&str>) -> Value {
    let bytes = |value: &Option<Bytes>| value.as_deref().map_or(Value::Null, Value::from);
    let headers = headers.iter();
    match wanted {
        Some(wanted) => headers
            .filter(|(name, _)| name == wanted)
            .last()
            .map_or(Value::Null, |(_, value)| bytes(value)),
        None => Value::array(
            headers.map(|(name, value)| Value::Struct([name.as_str().into(), bytes(value)].into())),
        ),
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
            codec: Codec::for_topic(
                &for_shared_topic(&formats.value_format),
                &formats.value_features,
                columns.to_vec(),
                topic,
            )?,
            timestamp: TimestampAt::new(step.timestamp_column.as_ref(), key, columns)?,
        })
    }

    /// As [`encode`](Self::encode), for a row whose input record is no longer known. An error has
    /// the row, as these codecs write it.
    pub(super) fn encode_result(
        &self,
        record: StreamRecord<Key, Row>,
        [keys, values]: &[Codec; 2],
    ) -> Result<StreamRecord<Key, Bytes>, BoxError> {
        let key = record.key.clone();
        let row = record.value.clone();
        let timestamp = record.timestamp;
        self.encode(record).map_err(|error| {
            let key = keys
                .write(key.as_ref().map(|key| &*key.columns))
                .ok()
                .flatten()
                .map(Bytes::from);
            let value = values.write(row.as_deref()).ok().flatten().map(Bytes::from);
            FailedResult::new(
                error,
                InputRecord {
                    timestamp,
                    key,
                    value,
                    ..InputRecord::default()
                },
            )
            .into()
        })
    }

    pub(super) fn encode(
        &self,
        mut record: StreamRecord<Key, Row>,
    ) -> Result<StreamRecord<Key, Bytes>, RecordError> {
        if let (Some(timestamp), Some(row)) = (&self.timestamp, &record.value) {
            record.timestamp = timestamp
                .read(columns_of(record.key.as_ref()), row)
                .map_err(RecordError::NoTimestamp)?;
        }
        let value = self.codec.write(record.value.as_deref());
        let value = value.map_err(|error| RecordError::Unwritable(Target::Value, error))?;
        let key = record.key.take().filter(|key| has_key(&key.columns));
        Ok(record.with_key(key).with_value(value.map(Bytes::from)))
    }
}

/// Takes the rows of a query that no topic gets. The text of their keys is the same for all rows of
/// a key.
pub type RowCallback = Arc<dyn Fn(&dyn std::fmt::Debug, ResultRow) + Send + Sync>;

pub(super) struct RowSink {
    /// Which columns a deleted row still has.
    pub key_parts: Vec<Option<KeyPart>>,
    pub is_table: bool,
    pub take: RowCallback,
}

impl RowSink {
    fn deleted(&self, key: Option<&Key>) -> Vec<Value> {
        let window = key.and_then(|key| key.window);
        let part = |part: &Option<KeyPart>| match part {
            Some(KeyPart::Column(index)) => key
                .and_then(|key| key.columns.get(*index).cloned())
                .unwrap_or_default(),
            Some(KeyPart::WindowStart) => {
                window.map_or(Value::Null, |window| Value::Int64(window.start))
            }
            Some(KeyPart::WindowEnd) => {
                window.map_or(Value::Null, |window| Value::Int64(window.end))
            }
            None => Value::Null,
        };
        self.key_parts.iter().map(part).collect()
    }

    pub(super) fn add(&self, record: &StreamRecord<Key, Row>) {
        match &record.value {
            Some(row) => (self.take)(
                &record.key,
                ResultRow {
                    columns: row.to_vec(),
                    is_tombstone: false,
                },
            ),
            None if self.is_table => {
                (self.take)(
                    &record.key,
                    ResultRow {
                        columns: self.deleted(record.key.as_ref()),
                        is_tombstone: true,
                    },
                );
            }
            None => {}
        }
    }
}
