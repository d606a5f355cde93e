//! Pure: keys and rows in stores and repartition topics, in ksqlDB's formats.
//!
//! ksqlDB writes them in the formats of the query's source. These lose values: Protobuf has no
//! NULL, DELIMITED has no empty string, and a sum outgrows its INTEGER. Such a row is written as
//! JSON below the field `MAINSTEM` instead, and the reader tells the two apart by their first
//! bytes.
use super::{
    edges::KeyCodec,
    rows::{Row, row_size},
    states::{Conversion, StoredColumn},
};
use crate::{
    catalogue::{Feature, Format, FormatInfo, Schema},
    format::{Codec, Topic, from_json, json::Json},
    text::{ColumnRole, Field, SqlType},
};
use bytes::Bytes;
use parking_lot::RwLock;
use schema::data::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};
use streams::serde::{DynSerde, Serde, SerdeError};

const EXACT_FIELD: &str = "MAINSTEM";
const EXACT_PREFIX: &[u8] = b"{\"MAINSTEM\"";
/// How the state of an aggregation begins in [`Naming::Released`](super::Naming::Released).
const RELEASED_PREFIX: &[u8] = b"{\"STATE_0\"";

/// The bytes of a schema's id in Confluent's wire format.
pub type SchemaId = [u8; 4];

/// A record that the query cannot continue from, however often it tries.
#[derive(Debug, thiserror::Error)]
pub enum ForeignState {
    /// It has the format of the first releases.
    #[error("it was written by an earlier version of this server")]
    Released,
    /// It cannot be read, for this reason.
    #[error("{0}")]
    Unreadable(String),
}

/// Writes columns as ksqlDB does if that keeps their values, and else as JSON.
pub(super) struct InternalCodec {
    /// `None` if the format cannot hold the columns.
    ksqldb: Option<Codec>,
    format: Format,
    exact: Codec,
    columns: Vec<StoredColumn>,
    converts: bool,
    /// Set when the registry has refused the schema of the rows.
    is_refused: AtomicBool,
    fields: Vec<Field>,
    /// Where the value columns end, if the rows are those of one source. Rows from before ALTER
    /// lack the last ones.
    pub values_end: Option<usize>,
}

impl InternalCodec {
    /// Returns a codec for the rows of a topic. `fields` has the types that the query uses for the
    /// columns.
    pub(super) fn new(
        (info, features): (&FormatInfo, &[Feature]),
        fields: &[Field],
        columns: Vec<StoredColumn>,
        topic: Topic<'_>,
    ) -> Self {
        let mut info = info.as_declared();
        // That schema is the source's, which has other columns.
        info.properties.remove("schemaId");
        info.properties.remove(crate::catalogue::ENVELOPE);

        let stored = columns
            .iter()
            .filter(|column| column.is_stored())
            .map(|column| column.field.clone());
        let stored: Vec<Field> = stored.collect();
        let ksqldb = holds(info.format, &stored)
            .then(|| Codec::for_topic(&info, features, stored, topic).ok());
        let numbered = |(index, field): (usize, &Field)| Field {
            name: index.to_string(),
            kind: field.kind.clone(),
        };
        let kind = SqlType::Struct(fields.iter().enumerate().map(numbered).collect());
        Self {
            ksqldb: ksqldb.flatten(),
            format: info.format,
            exact: Codec::internal(vec![Field {
                name: EXACT_FIELD.to_owned(),
                kind,
            }]),
            converts: columns
                .iter()
                .any(|column| column.conversion != Conversion::Same),
            columns,
            is_refused: AtomicBool::new(false),
            fields: fields.to_vec(),
            values_end: None,
        }
    }

    /// Returns ksqlDB's bytes, or `None` if they would lose something.
    fn write_as_ksqldb(&self, row: &[Value]) -> Result<Option<Vec<u8>>, SerdeError> {
        let Some(codec) = &self.ksqldb else {
            return Ok(None);
        };
        let converted: Option<Vec<Value>>;
        let row = if self.converts {
            let stored = self
                .columns
                .iter()
                .zip(row)
                .filter(|(column, _)| column.is_stored());
            converted = stored
                .map(|(column, value)| column.to_ksqldb(value))
                .collect();
            let Some(converted) = &converted else {
                return Ok(None);
            };
            converted
        } else {
            row
        };

        let bytes = match codec.write(Some(row)) {
            Ok(Some(bytes))
                if !bytes.starts_with(EXACT_PREFIX) && !bytes.starts_with(RELEASED_PREFIX) =>
            {
                bytes
            }
            Err(error) if self.format.infers_schema() => return Err(error.into()),
            _ => return Ok(None),
        };

        let is_exact = match self.format {
            Format::Json | Format::JsonSr | Format::Avro | Format::Kafka => true,
            Format::Protobuf => codec.read(Some(&bytes))?.as_deref() == Some(row),
            _ => codec
                .read(Some(&bytes))
                .is_ok_and(|read| read.as_deref() == Some(row)),
        };
        Ok(is_exact.then_some(bytes))
    }

    /// Appends ksqlDB's bytes, if they need neither a conversion nor a registry.
    #[inline]
    fn try_append_as_ksqldb(&self, row: &[Value], buffer: &mut Vec<u8>) -> bool {
        let start = buffer.len();
        !self.converts
            && self
                .ksqldb
                .as_ref()
                .is_some_and(|codec| codec.try_append(row, buffer))
            && !buffer[start..].starts_with(EXACT_PREFIX)
            && !buffer[start..].starts_with(RELEASED_PREFIX)
    }

    fn write_exactly(&self, row: &[Value]) -> Result<Vec<u8>, SerdeError> {
        Ok(self
            .exact
            .write(Some(&[Value::Struct(row.into())]))?
            .unwrap_or_default())
    }

    fn read_exactly(&self, bytes: &[u8]) -> Result<Row, SerdeError> {
        // A row with a value in its last column lacks none.
        if let Some(Value::Struct(row)) = self
            .exact
            .read(Some(bytes))
            .ok()
            .flatten()
            .and_then(|mut row| row.pop())
            && row.last().is_none_or(|last| !last.is_null())
        {
            return Ok(row.into());
        }

        let json = Json::parse(std::str::from_utf8(bytes)?)?;
        let Some(Json::Object(members)) = json.get(EXACT_FIELD) else {
            return Err(ForeignState::Unreadable(format!("{EXACT_FIELD} is not an object")).into());
        };

        let mut values: Vec<&Json<'_>> = members.iter().map(|(_, value)| value).collect();
        let missing = self.fields.len().saturating_sub(values.len());
        let Some(at) = self.values_end.unwrap_or(0).checked_sub(missing) else {
            return Err(ForeignState::Unreadable(format!("a row lacks {missing} columns")).into());
        };

        values.splice(at..at, std::iter::repeat_n(&Json::Null, missing));
        values
            .into_iter()
            .zip(&self.fields)
            .map(|(json, field)| Ok(from_json(json, &field.kind)?))
            .collect()
    }

    fn read(&self, bytes: &[u8]) -> Result<Row, SerdeError> {
        if bytes.starts_with(EXACT_PREFIX) {
            return self.read_exactly(bytes);
        }
        if bytes.starts_with(RELEASED_PREFIX) {
            return Err(ForeignState::Released.into());
        }

        let unreadable = |reason: String| SerdeError::from(ForeignState::Unreadable(reason));
        let codec = self.ksqldb.as_ref();
        let codec =
            codec.ok_or_else(|| unreadable(format!("{} cannot hold its columns", self.format)))?;
        let row = match codec.read_row(bytes, 0) {
            Ok(row) => row.ok_or_else(|| unreadable("a row is null".to_owned()))?,
            // The registry may be at fault.
            Err(error) if self.format.infers_schema() => return Err(error.into()),
            Err(error) => {
                let shorter = self
                    .values_end
                    .and_then(|end| codec.read_shorter(bytes, end));
                shorter.ok_or_else(|| unreadable(error.to_string()))?.into()
            }
        };

        if !self.converts {
            return Ok(row);
        }
        let mut stored = row.iter().cloned();
        let convert = |column: &StoredColumn| {
            let value = if column.is_stored() {
                stored.next()
            } else {
                None
            };
            column
                .read(value.unwrap_or_default())
                .map_err(|reason| unreadable(reason.to_owned()))
        };
        self.columns.iter().map(convert).collect()
    }
}

impl Serde<Row> for InternalCodec {
    fn try_append(&self, row: &Row, buffer: &mut Vec<u8>) -> bool {
        self.try_append_as_ksqldb(row, buffer)
    }

    fn serialize(&self, topic: &str, row: &Row) -> Result<Bytes, SerdeError> {
        if !self.is_refused.load(Relaxed) {
            match self.write_as_ksqldb(row) {
                Ok(Some(bytes)) => return Ok(bytes.into()),
                Ok(None) => {}
                Err(error) => {
                    tracing::info!(
                        "rows of {topic} are written as JSON, and not as {}: {error}",
                        self.format
                    );
                    self.is_refused.store(true, Relaxed);
                }
            }
        }
        Ok(self.write_exactly(row)?.into())
    }

    fn deserialize(&self, _: &str, bytes: &Bytes) -> Result<Row, SerdeError> {
        self.read(bytes)
    }

    fn size_in_memory(&self) -> Option<fn(&Row) -> usize> {
        Some(row_size)
    }
}

/// Keys of stores and repartition topics. Equal keys always get equal bytes.
pub(super) struct InternalKeys {
    codec: InternalCodec,
    /// The ids under which ksqlDB has registered the same keys, by our ids.
    schema_ids: BTreeMap<SchemaId, SchemaId>,
}

impl InternalKeys {
    /// Uses JSON if the format cannot hold the columns, as ksqlDB does.
    pub(super) fn new(
        info: &FormatInfo,
        fields: &[Field],
        topic: Topic<'_>,
        schema_ids: BTreeMap<SchemaId, SchemaId>,
    ) -> Self {
        let json = FormatInfo::plain(Format::Json);
        let info = if holds(info.format, fields) {
            info
        } else {
            &json
        };
        let features: &[Feature] = if info.format.wraps_and_unwraps() {
            &[Feature::UnwrapSingles]
        } else {
            &[]
        };
        let columns = fields.iter().cloned().map(StoredColumn::same).collect();
        Self {
            codec: InternalCodec::new((info, features), fields, columns, topic),
            schema_ids,
        }
    }
}

impl KeyCodec for InternalKeys {
    fn try_append_key(&self, columns: &[Value], buffer: &mut Vec<u8>) -> bool {
        self.codec.try_append_as_ksqldb(columns, buffer)
    }

    fn write_key(&self, columns: &[Value]) -> Result<Vec<u8>, SerdeError> {
        let Some(mut bytes) = self.codec.write_as_ksqldb(columns)? else {
            return self.codec.write_exactly(columns);
        };
        if self.codec.format.infers_schema()
            && let Some(id) = bytes.get_mut(1..5)
            && let Some(theirs) = self.schema_ids.get(&*id)
        {
            id.copy_from_slice(theirs);
        }
        Ok(bytes)
    }

    fn read_key(&self, bytes: &[u8]) -> Result<Option<Row>, SerdeError> {
        self.codec.read(bytes).map(Some)
    }
}

type MakeSerde<T> = Box<dyn Fn(&str) -> DynSerde<T> + Send + Sync>;

/// Registers a schema under each internal topic that gets its records, as ksqlDB does. The bytes
/// always have the id from the first subject, so that a key has the same partition in all topics.
pub(super) struct InEachSubject<T> {
    application_id: String,
    first: DynSerde<T>,
    for_topic: MakeSerde<T>,
    topics: RwLock<BTreeSet<String>>,
}

impl<T: 'static> InEachSubject<T> {
    /// Returns a serde for this topic, and for others that share it.
    pub(super) fn serde(
        format: Format,
        (application_id, topic): (&str, &str),
        for_topic: impl Fn(&str) -> DynSerde<T> + Send + Sync + 'static,
    ) -> DynSerde<T> {
        let first = for_topic(topic);
        if !format.infers_schema() {
            return first;
        }
        let application_id = application_id.to_owned();
        Arc::new(Self {
            application_id,
            first,
            for_topic: Box::new(for_topic),
            topics: RwLock::default(),
        })
    }
}

impl<T: 'static> Serde<T> for InEachSubject<T> {
    fn serialize(&self, topic: &str, value: &T) -> Result<Bytes, SerdeError> {
        // Streams gives a serde the name of a store, and not that of its changelog.
        let is_store = ["-store", "-Materialize", "-Reduce"]
            .iter()
            .any(|end| topic.ends_with(end));
        if (is_store || topic.ends_with("-repartition")) && !self.topics.read().contains(topic) {
            self.topics.write().insert(topic.to_owned());
            let topic = if is_store {
                &format!("{}-{topic}-changelog", self.application_id)
            } else {
                topic
            };
            if let Err(error) = (self.for_topic)(topic).serialize(topic, value) {
                tracing::info!("no schema is registered for {topic}: {error}");
            }
        }
        self.first.serialize(topic, value)
    }

    fn deserialize(&self, topic: &str, bytes: &Bytes) -> Result<T, SerdeError> {
        self.first.deserialize(topic, bytes)
    }

    fn partition_bytes(&self, key: &Bytes) -> Bytes {
        self.first.partition_bytes(key)
    }

    fn size_in_memory(&self) -> Option<fn(&T) -> usize> {
        self.first.size_in_memory()
    }
}

/// Returns where the value columns end in the rows of one source. Its header columns and its
/// pseudocolumns follow them. A join puts an alias before each name.
pub(super) fn values_end(fields: &[Field], headers: &[String]) -> Option<usize> {
    let mut starts = fields.windows(2).enumerate().filter_map(|(index, pair)| {
        let alias = pair[0].name.strip_suffix("ROWTIME")?;
        (pair[1].name.strip_prefix(alias) == Some("ROWPARTITION")).then_some((index, alias))
    });
    let (index, alias) = starts.next().filter(|_| starts.next().is_none())?;
    let is_header = |field: &&Field| {
        headers
            .iter()
            .any(|name| field.name.strip_prefix(alias) == Some(name))
    };
    Some(index - fields[..index].iter().rev().take_while(is_header).count())
}

/// Whether ksqlDB can write these columns in a format.
fn holds(format: Format, fields: &[Field]) -> bool {
    let mut schema = Schema::default();
    for field in fields {
        if schema.column(&field.name).is_some() || has_other_keys(&field.kind) {
            return false;
        }
        schema.push(&field.name, field.kind.clone(), ColumnRole::Value);
    }
    !fields.is_empty() && format.check(&schema.0.iter().collect::<Vec<_>>()).is_ok()
}

/// Whether a type has a map whose keys are not strings.
fn has_other_keys(kind: &SqlType) -> bool {
    match kind {
        SqlType::Map(keys, values) => **keys != SqlType::String || has_other_keys(values),
        SqlType::Array(item) => has_other_keys(item),
        SqlType::Struct(fields) => fields.iter().any(|field| has_other_keys(&field.kind)),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes a row of a string and a sum of INTEGER, expects how its bytes begin, and reads it
    /// back.
    #[track_caller]
    fn check(format: Format, row: &[Value; 2], start: &[u8]) {
        let field = |name: &str, kind| Field {
            name: name.to_owned(),
            kind,
        };
        let fields = [field("A", SqlType::String), field("B", SqlType::Bigint)];
        let sum = StoredColumn {
            field: field("B", SqlType::Integer),
            conversion: Conversion::Numbers(SqlType::Bigint),
        };
        let columns = vec![StoredColumn::same(fields[0].clone()), sum];
        let topic = Topic {
            registry: None,
            name: "",
            is_key: false,
        };
        let codec = InternalCodec::new((&FormatInfo::plain(format), &[]), &fields, columns, topic);
        let bytes = codec.serialize("", &row.clone().into()).unwrap();
        assert!(bytes.starts_with(start), "{bytes:?}");
        assert_eq!(*codec.deserialize("", &bytes).unwrap(), *row);
    }

    #[test]
    fn rows_have_ksqldbs_format_unless_it_loses_a_value() {
        let small = Value::Int64(7);
        let large = Value::Int64(1 << 40);
        check(
            Format::Json,
            &["a".into(), small.clone()],
            br#"{"A":"a","B":7}"#,
        );
        check(Format::Delimited, &["a".into(), small.clone()], b"a,7");
        check(
            Format::ProtobufNosr,
            &["a".into(), small.clone()],
            b"\x0a\x01a\x10\x07",
        );
        check(Format::Json, &["a".into(), large], EXACT_PREFIX);
        check(
            Format::ProtobufNosr,
            &[Value::Null, small.clone()],
            EXACT_PREFIX,
        );
        check(Format::Kafka, &["a".into(), small.clone()], EXACT_PREFIX);
        for text in ["", "{\"MAINSTEM\""] {
            check(Format::Delimited, &[text.into(), small.clone()], b"");
        }
    }
}
