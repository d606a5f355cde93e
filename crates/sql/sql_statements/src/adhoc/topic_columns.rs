//! The columns of a topic: its fields as the data spells them, and the other parts of a record.
//!
//! In the schema `topics` they are all of the table. The bare name of a topic keeps the columns of
//! its inferred stream, and has the others as hidden ones.

use query::{Column, Type};
use schema::{
    avro::LOGICAL_TYPE,
    data::{Data, Schema, Value},
    infer::{Shape, Texts},
    registry::Registry,
};
use sql_plan::{
    catalogue::{Format, Source},
    inferred::is_usable_name,
    postgres::KsqlType,
};
use sql_runtime::inference::survey::TopicSurvey;
use sql_topology::format::{format_of, schema_codec};
use std::sync::Arc;

const PROTOBUF_TYPE: &str = "io.confluent.connect.protobuf.Type";

/// Where in a record a column is.
#[derive(Clone)]
pub(super) enum Part {
    /// A member of a JSON object.
    Member(String),
    /// A value column of the inferred stream, and its value if the record's schema lacks it.
    Decoded(usize, Value),
    Key(usize),
    Value,
    Headers,
    Time,
    Partition,
    Offset,
    IsDeleted,
}

impl Part {
    /// Returns the name by which conditions on it narrow a scan.
    pub(super) fn pseudocolumn(&self) -> &'static str {
        match self {
            Self::Time => "ROWTIME",
            Self::Partition => "ROWPARTITION",
            Self::Offset => "ROWOFFSET",
            _ => "",
        }
    }
}

/// Returns the latest schema of a topic's values. For Protobuf, it comes with the values of an empty
/// message. It blocks on the registry.
pub(super) fn latest_schema(
    source: &Source,
    registry: Option<&Arc<dyn Registry>>,
) -> Result<Option<Data>, schema::Error> {
    let info = &source.formats.value_format;
    let (Some(registry), Some(format)) = (registry, format_of(info.format)) else {
        return Ok(None);
    };
    let id = match registry.latest(&format!("{}-value", source.topic)) {
        Err(schema::Error::NotFound(_)) => return Ok(None),
        latest => latest?.id,
    };

    let codec = schema_codec(info, format, registry, false);
    let empty_message = [&[0][..], &id.to_be_bytes(), &[0]].concat();
    if info.format == Format::Protobuf
        && let Ok(empty) = codec.decode(&empty_message.into())
    {
        return Ok(Some(empty));
    }
    Ok(Some(Data::new(codec.schema(id)?, Value::Null)))
}

/// Returns all columns of a topic. A field keeps its name, and another column gives way.
pub(super) fn of(
    source: &Source,
    survey: &TopicSurvey,
    latest: Option<&Data>,
) -> Vec<(Column, Part)> {
    let mut columns = if format_of(source.formats.value_format.format).is_some() {
        registered_fields(source, latest)
    } else {
        let members = survey
            .shape
            .members()
            .iter()
            .filter(|(name, _)| is_usable_name(name));
        members
            .map(|(name, shape)| {
                (
                    Column::new(name, type_of(shape)),
                    Part::Member(name.to_string()),
                )
            })
            .collect()
    };

    let keys = source.schema.key_fields();
    let mut others: Vec<_> = keys
        .iter()
        .enumerate()
        .map(|(index, key)| (key.name.as_str(), Type::of(&key.kind).0, Part::Key(index)))
        .collect();
    others.extend(
        keys.is_empty()
            .then_some(("rowkey", Type::Text, Part::Key(0))),
    );
    others.extend([
        ("rowtime", Type::TimestampTz, Part::Time),
        ("rowpartition", Type::Int4, Part::Partition),
        ("rowoffset", Type::Int8, Part::Offset),
        ("rowheaders", Type::Jsonb, Part::Headers),
        ("rowdeleted", Type::Bool, Part::IsDeleted),
        ("rowvalue", Type::Jsonb, Part::Value),
    ]);

    for (name, kind, part) in others {
        let mut name = name.to_ascii_lowercase();
        while columns.iter().any(|(column, _)| column.name == name) {
            name.push('_');
        }
        columns.push((Column::new(&name, kind), part));
    }
    columns
}

/// Any number is `numeric`, because `10` may be followed by `10.5`.
fn type_of(shape: &Shape) -> Type {
    match shape {
        Shape::Boolean => Type::Bool,
        Shape::Number(_) => Type::Numeric,
        Shape::String(Texts::Dates) => Type::Date,
        Shape::String(Texts::Timestamps) => Type::TimestampTz,
        Shape::String(_) => Type::Text,
        _ => Type::Jsonb,
    }
}

fn registered_fields(source: &Source, latest: Option<&Data>) -> Vec<(Column, Part)> {
    let fields = source.schema.fields();
    let declared = latest
        .and_then(|data| data.schema.as_ref()?.fields())
        .filter(|declared| declared.len() == fields.len());
    let mut columns = Vec::new();

    for (index, field) in fields.iter().enumerate() {
        let declared = declared
            .map(|all| &all[index])
            .filter(|it| it.name.eq_ignore_ascii_case(&field.name));
        let name =
            declared.map_or_else(|| field.name.to_ascii_lowercase(), |it| it.name.to_string());
        let kind = declared
            .and_then(|it| wider_type(&it.schema))
            .unwrap_or(Type::of(&field.kind).0);
        let default = declared
            .and_then(|_| latest?.value.as_struct()?.get(index))
            .cloned()
            .unwrap_or_default();

        // JSON Schema allows properties that it does not list.
        let is_open = source.formats.value_format.format == Format::JsonSr
            && kind == Type::Jsonb
            && declared.is_some();
        let part = if is_open {
            Part::Member(name.clone())
        } else {
            Part::Decoded(index, default)
        };
        columns.push((Column::new(&name, kind), part));
    }
    columns
}

/// Returns the type of a field that Connect's model has as a signed integer.
pub(super) fn wider_type(schema: &Schema) -> Option<Type> {
    match schema
        .parameter(PROTOBUF_TYPE)
        .or(schema.parameter(LOGICAL_TYPE))?
    {
        "uint64" | "fixed64" => Some(Type::Numeric),
        "timestamp-micros" => Some(Type::TimestampTz),
        _ => None,
    }
}
