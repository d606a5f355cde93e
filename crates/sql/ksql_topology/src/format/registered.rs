//! Keys and values whose schemas are in a registry: AVRO, JSON_SR and PROTOBUF.
use super::{
    exact,
    fields::MAX_PLANS,
    from_json,
    json::Json,
    postgres_values::{POSTGRES_VALUES, nearest_decimals},
    resolution::{resolved, union_branch, units_per_millisecond},
};
use crate::{
    catalogue::{EARLIER_ENCODING, Format, FormatInfo},
    eval::RowError,
    text::{Field, SqlType},
};
use bytes::Bytes;
use parking_lot::Mutex;
use schema::{
    Codec, Error, FieldReader, Mapping, Options, SchemaId, SchemaSource,
    data::{Data, Kind, Schema, Value},
    json_schema::Decimals,
    protobuf::{self, MessageSelector, Nulls, Protobuf},
    registry::{self, Registry},
};
use std::sync::Arc;

/// The namespace and the name of the records that ksqlDB writes, if a statement gives no other.
const NAMESPACE: &str = "io.confluent.ksql.avro_schemas";
const VALUE: &str = "KsqlDataSourceSchema";

/// A property that only [`for_shared_topic`] sets. It is never stored.
const ADOPTS_LATEST: &str = "adoptsLatest";
/// How the fields for the branches of a JSON Schema's `oneOf` are named.
const BRANCH: &str = "io.confluent.connect.json.OneOf.field.";

/// The topic whose keys or values are read and written, and the registry that has their schemas.
#[derive(Clone, Copy, Debug)]
pub struct Topic<'a> {
    /// The schema registry, if the server has one.
    pub registry: Option<&'a Arc<dyn Registry>>,
    /// The name of the topic, with which the subject begins.
    pub name: &'a str,
    /// True for the keys of the topic, and false for its values.
    pub is_key: bool,
}

/// Columns in a format with schemas.
#[derive(Debug)]
pub(super) struct RegistryCodec {
    pub(super) records: Records,
    pub(super) topic: String,
    /// What the columns are for Kafka Connect.
    schema: Arc<Schema>,
    /// Whether the statement has chosen a registered schema.
    has_schema_id: bool,
    /// Whether records are JSON that can be read without its schema.
    pub(super) is_plain_json: bool,
    /// Whether decimals can have more places than their columns; see [`POSTGRES_VALUES`].
    rounds_decimals: bool,
    /// The schema that the topic had when its stream or table was declared.
    reader_id: Option<i32>,
    /// The columns as one type.
    kind: SqlType,
    /// The schemas of recent records, and what they were resolved to.
    schemas: Mutex<Vec<(Arc<Schema>, Arc<Schema>)>>,
}

/// Where the schemas of records come from.
#[derive(Debug)]
pub(super) enum Records {
    Registry {
        codec: Box<Codec>,
        registry: Arc<dyn Registry>,
        is_key: bool,
    },
    /// PROTOBUF_NOSR: both sides know the columns.
    Columns(Protobuf),
}

/// The format as the registry knows it.
pub fn format_of(format: Format) -> Option<registry::Format> {
    match format {
        Format::Avro => Some(registry::Format::Avro),
        Format::JsonSr => Some(registry::Format::Json),
        Format::Protobuf => Some(registry::Format::Protobuf),
        _ => None,
    }
}

/// What the properties of a format say about schemas.
fn options(info: &FormatInfo) -> Options {
    let property = |name: &str| info.properties.get(name).map(String::as_str);
    Options {
        writing: property("schemaId")
            .and_then(|id| id.parse().ok())
            .map_or(SchemaSource::Register, SchemaSource::Id),
        decimals: Decimals::Numeric,
        nulls: match property("nullableRepresentation") {
            Some("optional") => Nulls::Optional,
            Some("wrapper") => Nulls::Wrapper,
            _ => Nulls::Default,
        },
        message: property("fullSchemaName")
            .filter(|_| info.format == Format::Protobuf)
            .map(str::to_owned),
        ..Options::default()
    }
}

/// Returns the format for writing into a topic that may have the schemas of another program.
pub fn for_shared_topic(info: &FormatInfo) -> FormatInfo {
    let mut info = info.clone();
    info.properties
        .insert(ADOPTS_LATEST.to_owned(), "true".to_owned());
    info
}

/// Whether a column stands for a branch of a `oneOf`, or contains one. Only the record's schema
/// tells which branch JSON is.
fn has_branch(column: &Field) -> bool {
    let mut kind = &column.kind;
    while let SqlType::Array(inner) | SqlType::Map(_, inner) = kind {
        kind = inner;
    }
    column
        .name
        .get(..BRANCH.len())
        .is_some_and(|start| start.eq_ignore_ascii_case(BRANCH))
        || matches!(kind, SqlType::Struct(fields) if fields.iter().any(has_branch))
}

/// Returns the codec for the records of a format in a registry.
pub fn schema_codec(
    info: &FormatInfo,
    format: registry::Format,
    registry: &Arc<dyn Registry>,
    is_key: bool,
) -> Codec {
    let unwraps = info
        .properties
        .get("unwrapPrimitives")
        .is_some_and(|value| value == "true");
    let mut mapping = Mapping::default();
    mapping.bytes_with_length = info.properties.contains_key(EARLIER_ENCODING);
    mapping.bytes_without_length = !mapping.bytes_with_length;
    mapping.adopts_latest = info.properties.contains_key(ADOPTS_LATEST);
    Codec::new(Arc::clone(registry), format, is_key, options(info))
        .with_unwrapped_primitives(unwraps)
        .with_mapping(mapping)
        .with_annotations()
}

impl RegistryCodec {
    /// `None` for formats without schemas.
    pub(super) fn new(
        info: &FormatInfo,
        topic: Topic<'_>,
        columns: &[Field],
        bare: bool,
    ) -> Result<Option<Self>, Error> {
        let schema = || schema_of(info, columns, bare).map(Arc::new);
        let (records, schema) = match (format_of(info.format), topic.registry) {
            (None, _) if info.format == Format::ProtobufNosr => {
                let schema = schema()?;
                let nulls = options(info).nulls;
                let is_earlier = info.properties.contains_key(EARLIER_ENCODING);
                let file = if is_earlier {
                    protobuf::earlier_form
                } else {
                    protobuf::from_connect
                }(&schema, nulls)?;
                (
                    Records::Columns(Protobuf::parse(
                        &file,
                        [],
                        MessageSelector::At(&[0]),
                        nulls,
                    )?),
                    schema,
                )
            }
            (None, _) => return Ok(None),
            (Some(_), None) => {
                return Err(Error::Setting(format!(
                    "The format {} needs a schema registry.",
                    info.format
                )));
            }
            (Some(format), Some(registry)) => {
                let codec = Box::new(schema_codec(info, format, registry, topic.is_key));
                (
                    Records::Registry {
                        codec,
                        registry: Arc::clone(registry),
                        is_key: topic.is_key,
                    },
                    schema()?,
                )
            }
        };

        let has_schema_id = info.properties.contains_key("schemaId");
        Ok(Some(Self {
            records,
            topic: topic.name.to_owned(),
            schema,
            has_schema_id,
            is_plain_json: info.format == Format::JsonSr && !columns.iter().any(has_branch),
            rounds_decimals: info.properties.contains_key(POSTGRES_VALUES),
            reader_id: info.reader_schema_id(),
            kind: if bare {
                columns[0].kind.clone()
            } else {
                SqlType::Struct(columns.into())
            },
            schemas: Mutex::default(),
        }))
    }

    /// Registers the schema of the columns.
    pub(super) fn register(&self) -> Result<(), Error> {
        match &self.records {
            Records::Registry {
                codec,
                registry,
                is_key,
            } => {
                let id = codec.register(&self.topic, &self.schema)?;
                if self.has_schema_id {
                    // Readers look for the schema in the topic's subject.
                    let subject =
                        format!("{}-{}", self.topic, if *is_key { "key" } else { "value" });
                    registry.register(&subject, &*registry.schema(id)?)?;
                }
                Ok(())
            }
            Records::Columns(_) => Ok(()),
        }
    }

    pub(super) fn decode(&self, bytes: &[u8]) -> Result<Data, Error> {
        let bytes = Bytes::copy_from_slice(bytes);
        match &self.records {
            Records::Registry { codec, .. } => codec.decode(&bytes),
            Records::Columns(message) => Ok(Data {
                value: message.read(&Arc::new(bytes), 0)?,
                schema: Some(Arc::clone(message.schema())),
            }),
        }
    }

    /// Returns a reader for the schema of a record, if [`read`](Self::read) has seen it.
    pub(super) fn field_reader(&self, bytes: &[u8]) -> Option<FieldReader> {
        match &self.records {
            Records::Registry { codec, .. } => codec.field_reader(bytes),
            Records::Columns(message) => Some(message.clone().into()),
        }
    }

    pub(super) fn read(
        &self,
        bytes: &[u8],
        columns: &[Field],
        bare: bool,
    ) -> Result<Option<Vec<Value>>, RowError> {
        let data = self.decode(bytes).map_err(|error| row_error(&error))?;
        let Some(schema) = data.schema else {
            return Ok(None);
        };

        let schema = self.resolve(&schema).map_err(|error| row_error(&error))?;
        if bare {
            return Ok(Some(vec![column(&schema, &data.value, &columns[0].kind)?]));
        }

        let Value::Struct(values) = &data.value else {
            return Err(format!("{schema} is not a record with columns").into());
        };
        let rounded = self
            .rounds_decimals
            .then(|| with_nearest_decimals(&schema, values, columns));
        let values = rounded.as_deref().unwrap_or(&values[..]);
        let read = |it: &Field| {
            member(&schema, values, it)
                .map_err(|error| RowError::from(format!("{}: {error}", it.name)))
        };
        columns.iter().map(read).collect::<Result<_, _>>().map(Some)
    }

    /// Returns the schema of a record with the names and the defaults of the columns.
    pub(super) fn resolve(&self, writer: &Arc<Schema>) -> Result<Arc<Schema>, Error> {
        if let Some((_, known)) = self
            .schemas
            .lock()
            .iter()
            .find(|(last, _)| Arc::ptr_eq(last, writer))
        {
            return Ok(Arc::clone(known));
        }

        let reader = match (&self.records, self.reader_id) {
            (Records::Registry { codec, .. }, Some(id)) => match codec.schema(id) {
                Ok(reader) => Some(reader),
                Err(error @ (Error::NotFound(_) | Error::Schema(_) | Error::Data(_))) => {
                    tracing::warn!(
                        "the fields of {} are found only by their names: {error}",
                        self.topic
                    );
                    None
                }
                Err(error) => return Err(error),
            },
            _ => None,
        };

        let schema = resolved(writer, reader.as_deref(), &self.kind);
        let mut known = self.schemas.lock();
        known.insert(0, (Arc::clone(writer), Arc::clone(&schema)));
        known.truncate(MAX_PLANS);
        Ok(schema)
    }

    pub(super) fn write(&self, values: &[Value], bare: bool) -> Result<Vec<u8>, RowError> {
        let mut bytes = Vec::new();
        let written = match (&self.records, bare) {
            (Records::Registry { codec, .. }, true) => {
                codec.encode(&self.topic, &self.schema, &values[0])
            }
            (Records::Registry { codec, .. }, false) => {
                codec.encode_fields(&self.topic, &self.schema, values)
            }
            (Records::Columns(message), true) => {
                message.write(&values[0], &mut bytes).map(|()| bytes)
            }
            (Records::Columns(message), false) => {
                message.write_fields(values, &mut bytes).map(|()| bytes)
            }
        };
        written.map_err(|error| row_error(&error))
    }
}

/// Returns the values of a struct, with the decimals that its columns can hold.
fn with_nearest_decimals(schema: &Schema, values: &[Value], columns: &[Field]) -> Vec<Value> {
    let mut rounded = values.to_vec();
    for wanted in columns {
        if let Some(index) = position(schema, &wanted.name)
            && let Some(value) = rounded.get_mut(index)
        {
            *value = nearest_decimals(value, &wanted.kind);
        }
    }
    rounded
}

fn row_error(error: &Error) -> RowError {
    error.to_string().into()
}

/// The place of a field by its name, or else by its name in any case.
pub(super) fn position(schema: &Schema, name: &str) -> Option<usize> {
    let fields = schema.fields()?;
    let found = fields.named(name);
    found
        .or_else(|| {
            fields
                .iter()
                .find(|field| field.name.eq_ignore_ascii_case(name))
        })
        .map(|field| field.index)
}

/// Returns a column of a struct. The values of a resolved schema end before the fields that have
/// only a default.
fn member(schema: &Schema, values: &[Value], wanted: &Field) -> Result<Value, RowError> {
    let Some((fields, index)) = schema.fields().zip(position(schema, &wanted.name)) else {
        return Ok(Value::Null);
    };
    column(
        &fields[index].schema,
        values.get(index).unwrap_or(&Value::Null),
        &wanted.kind,
    )
}

/// A value of Kafka Connect as one of a column.
pub(super) fn column(schema: &Schema, value: &Value, kind: &SqlType) -> Result<Value, RowError> {
    let wrong = || RowError::from(format!("Cannot deserialize type {schema} as type {kind}"));
    Ok(match (kind, value) {
        (_, Value::Null) => match schema.default() {
            Some(default) if !default.is_null() => column(schema, default, kind)?,
            _ => Value::Null,
        },
        (_, Value::String(text)) if schema.is_json() => from_json(&Json::parse(text)?, kind)?,
        (SqlType::Boolean, Value::Boolean(_))
        | (SqlType::Bytes, Value::Bytes(_))
        | (SqlType::String, Value::String(_))
        | (SqlType::Date, Value::Date(_))
        | (SqlType::Time, Value::Time(_))
        | (SqlType::Timestamp, Value::Timestamp(_)) => value.clone(),
        (SqlType::Integer, Value::Date(number) | Value::Time(number)) => Value::Int32(*number),
        (SqlType::Date, Value::Int32(number)) => Value::Date(*number),
        (SqlType::Time, Value::Int32(number)) => super::time_of_day(*number)?,
        (SqlType::Timestamp, Value::Int64(number)) => {
            Value::Timestamp(number.div_euclid(units_per_millisecond(schema)))
        }
        (SqlType::Time, Value::Int64(number)) => super::time_of_day(
            number
                .div_euclid(units_per_millisecond(schema))
                .try_into()
                .map_err(|_| wrong())?,
        )?,
        (SqlType::String, Value::Bytes(bytes)) => {
            std::str::from_utf8(bytes).map_err(|_| wrong())?.into()
        }
        (SqlType::Bytes, Value::String(text)) => text.as_utf8().into(),
        (SqlType::Bigint, Value::Date(number) | Value::Time(number)) => {
            Value::Int64((*number).into())
        }
        (SqlType::String, Value::Float64(number)) => java::double_to_string(*number).into(),
        (SqlType::Integer, _) => {
            let number = value.as_i64().and_then(|number| i32::try_from(number).ok());
            Value::Int32(number.ok_or_else(wrong)?)
        }
        (SqlType::Bigint, Value::Timestamp(number)) => Value::Int64(*number),
        (SqlType::Bigint, _) => Value::Int64(value.as_i64().ok_or_else(wrong)?),
        (
            SqlType::Double,
            Value::Int8(_)
            | Value::Int16(_)
            | Value::Int32(_)
            | Value::Int64(_)
            | Value::Float32(_)
            | Value::Float64(_),
        ) => value.as_f64().map_or(Value::Null, Value::Float64),
        (SqlType::Decimal { precision, scale }, Value::Decimal(decimal)) => {
            exact(decimal, *precision, *scale)?
        }
        // Debezium's form of a NUMERIC without a scale.
        (SqlType::Decimal { precision, scale }, Value::Struct(values)) => {
            let part = |name: &str| values.get(position(schema, name)?);
            let (Some(Value::Int32(own_scale)), Some(bytes)) =
                (part("scale"), part("value").and_then(Value::as_bytes))
            else {
                return Err(wrong());
            };
            exact(
                &super::debezium::decimal(bytes, *own_scale).ok_or_else(wrong)?,
                *precision,
                *scale,
            )?
        }
        (SqlType::Timestamp, Value::String(text))
            if schema.name() == Some("io.debezium.time.ZonedTimestamp") =>
        {
            Value::Timestamp(crate::eval::parse_timestamp(text)?)
        }
        (SqlType::String, Value::Boolean(value)) => value.to_string().into(),
        (SqlType::String, number) if number.as_i64().is_some() => {
            number.as_i64().unwrap_or_default().to_string().into()
        }
        (SqlType::Array(item), Value::Array(values)) => {
            let Kind::Array(schema) = schema.kind() else {
                return Err(wrong());
            };
            Value::Array(
                values
                    .iter()
                    .map(|value| column(schema, value, item))
                    .collect::<Result<_, _>>()?,
            )
        }
        (SqlType::Map(key_kind, value_kind), Value::Map(entries)) => {
            let Kind::Map(keys, values) = schema.kind() else {
                return Err(wrong());
            };
            let entry = |(key, value): &(Value, Value)| {
                Ok((
                    column(keys, key, key_kind)?,
                    column(values, value, value_kind)?,
                ))
            };
            Value::Map(entries.iter().map(entry).collect::<Result<_, RowError>>()?)
        }
        (SqlType::Struct(columns), Value::Struct(values)) => Value::Struct(
            columns
                .iter()
                .map(|wanted| member(schema, values, wanted))
                .collect::<Result<_, _>>()?,
        ),
        // A later version has made the type one branch of a union.
        (SqlType::Struct(branches), _) if let Some(index) = union_branch(schema, branches) => {
            let mut values = vec![Value::Null; branches.len()];
            values[index] = column(schema, value, &branches[index].kind)?;
            Value::Struct(values.into())
        }
        // A column that is declared with the message of a wrapper type, or of the entries of a map.
        (SqlType::Struct(columns), _) if matches!(&columns[..], [only] if only.name.eq_ignore_ascii_case("value")) => {
            Value::Struct([column(schema, value, &columns[0].kind)?].into())
        }
        (SqlType::Array(item), Value::Map(entries)) => {
            let Kind::Map(keys, values) = schema.kind() else {
                return Err(wrong());
            };
            let entry = Schema::structure()
                .field("key", Schema::clone(keys))
                .field("value", Schema::clone(values));
            let entry = entry.build().map_err(|_| wrong())?;
            let items = entries.iter().map(|pair| {
                column(
                    &entry,
                    &Value::Struct(<[Value; 2]>::from(pair.clone()).into()),
                    item,
                )
            });
            Value::Array(items.collect::<Result<_, _>>()?)
        }
        _ => return Err(wrong()),
    })
}

/// The schema that Kafka Connect would have for columns.
pub(crate) fn schema_of(info: &FormatInfo, columns: &[Field], bare: bool) -> Result<Schema, Error> {
    let full = info.properties.get("fullSchemaName").cloned();
    let name = match info.format {
        Format::Avro => Some(full.unwrap_or_else(|| format!("{NAMESPACE}.{VALUE}"))),
        _ => full,
    };

    // Avro's named types need names of their own inside one schema.
    let names = name.as_deref().filter(|_| info.format == Format::Avro);
    if bare {
        // Avro has no union around a whole key or value.
        let optional = info.format != Format::Avro;
        return Ok(connect(&columns[0].kind, names)?.with_optional(optional));
    }

    let schema = structure(columns, names)?;
    Ok(match name {
        Some(name) => schema.with_name(name),
        None => schema,
    })
}

fn structure(fields: &[Field], names: Option<&str>) -> Result<Schema, Error> {
    let mut structure = Schema::structure();
    for Field { name, kind } in fields {
        let inner = names.map(|names| format!("{names}_{name}"));
        structure = structure.field(name, connect(kind, inner.as_deref())?);
    }
    let schema = structure.build()?;
    Ok(match names {
        Some(name) => schema.with_name(name),
        None => schema,
    })
}

fn connect(kind: &SqlType, names: Option<&str>) -> Result<Schema, Error> {
    let schema = match kind {
        SqlType::Boolean => Schema::boolean(),
        SqlType::Integer => Schema::int32(),
        SqlType::Bigint => Schema::int64(),
        SqlType::Double => Schema::float64(),
        SqlType::String => Schema::string(),
        SqlType::Bytes => Schema::bytes(),
        SqlType::Date => Schema::date(),
        SqlType::Time => Schema::time(),
        SqlType::Timestamp => Schema::timestamp(),
        SqlType::Decimal { precision, scale } => {
            let scale = i32::try_from(*scale).unwrap_or(i32::MAX);
            Schema::decimal(scale)
                .with_parameter("connect.decimal.precision", precision.to_string())
        }
        SqlType::Array(item) => Schema::array(connect(item, names)?),
        SqlType::Map(key, value) => {
            let name = |part: &str| names.map(|names| format!("{names}_{part}"));
            let keys = connect(key, name("MapKey").as_deref())?;
            let values = connect(value, name("MapValue").as_deref())?;
            match names {
                Some(name) => Schema::map(keys, values).with_name(name),
                // Keys of JSON and Protobuf are never null.
                None => Schema::map(keys.with_optional(false), values),
            }
        }
        SqlType::Struct(fields) => structure(fields, names)?,
        SqlType::Named(name) => return Err(Error::Schema(format!("the type {name} is not known"))),
    };
    Ok(schema.optional())
}

/// JSON behind the id of its schema. Its types are those of the columns, so the schema is not
/// needed.
pub(super) fn without_id(bytes: &[u8]) -> Result<&[u8], RowError> {
    let json = SchemaId::split(bytes).map(|(_, json)| json);
    json.ok_or_else(|| "the record does not begin with the id of a schema".into())
}
