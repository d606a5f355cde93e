//! Fits the schema that has written a record to the columns of a stream, as a consumer with the
//! stream's schema would.
//!
//! A column takes the field with its Protobuf number, or else with its name, or else with an alias
//! of Avro. Without such a field, it has its default in the stream's schema.
use super::registered::position;
use crate::text::{Field, SqlType};
use schema::{
    avro::{ALIASES, LOGICAL_TYPE},
    data::{self, Kind, Schema},
};
use std::sync::Arc;

const PROTOBUF_NUMBER: &str = "io.confluent.connect.protobuf.Tag";

/// Returns the writer's schema with the names of the columns. Fields that have only a default
/// follow those of the record.
pub(super) fn resolved(
    writer: &Arc<Schema>,
    reader: Option<&Schema>,
    kind: &SqlType,
) -> Arc<Schema> {
    let inner = reader.and_then(|reader| match reader.kind() {
        Kind::Array(inner) | Kind::Map(_, inner) => Some(&**inner),
        _ => None,
    });
    let changed = match (writer.kind(), kind) {
        (Kind::Struct(_), SqlType::Struct(columns)) => structure(writer, reader, columns),
        (Kind::Array(items), SqlType::Array(kind)) => {
            Some(Schema::array(resolved(items, inner, kind)))
        }
        (Kind::Map(keys, values), SqlType::Map(_, kind)) => {
            Some(Schema::map(Arc::clone(keys), resolved(values, inner, kind)))
        }
        _ => None,
    };

    let with_default = |schema: Schema| match writer.default() {
        Some(default) => schema
            .clone()
            .with_default(default.clone())
            .unwrap_or(schema),
        None => schema,
    };
    changed.map_or_else(
        || Arc::clone(writer),
        |schema| with_default(schema.optional()).into(),
    )
}

fn structure(writer: &Schema, reader: Option<&Schema>, columns: &[Field]) -> Option<Schema> {
    let written = writer.fields()?;
    // A topic can have records of several types, whose fields have nothing to do with each other.
    let same_type = reader.filter(|reader| reader.name() == writer.name());

    // The messages that SQL generates have no name, and their numbers only count the columns.
    let numbered = same_type
        .filter(|_| writer.name().is_some())
        .and_then(Schema::fields);
    let renamed = |field: &data::Field| {
        numbered?
            .iter()
            .find(|it| has_same_number(&it.schema, &field.schema))
    };
    let mut fields: Vec<_> = written
        .iter()
        .map(|it| (it.name.to_string(), Arc::clone(&it.schema)))
        .collect();
    let is_column = |name: &str| {
        columns
            .iter()
            .any(|column| column.name.eq_ignore_ascii_case(name))
    };

    for (field, name) in written
        .iter()
        .filter_map(|it| Some((it, renamed(it)?.name.as_str())))
    {
        if name != field.name.as_str() && is_column(name) {
            // Its new name may have been that of another field.
            fields
                .iter_mut()
                .filter(|it| it.0 == name)
                .for_each(|it| it.0.push('#'));
            name.clone_into(&mut fields[field.index].0);
        }
    }

    let named = struct_of(&fields)?;
    for column in columns {
        let wanted = reader
            .and_then(|reader| Some(&*reader.fields()?[position(reader, &column.name)?].schema));
        let is_alias = |field: &&data::Field| {
            !is_column(&field.name)
                && (has_alias(&field.schema, &column.name)
                    || wanted.is_some_and(|it| has_alias(it, &field.name)))
        };

        if let Some(index) = position(&named, &column.name) {
            fields[index].1 = resolved(&written[index].schema, wanted, &column.kind);
        } else if let Some(field) = written.iter().find(is_alias) {
            fields[field.index] = (
                column.name.clone(),
                resolved(&field.schema, wanted, &column.kind),
            );
        } else if let Some(wanted) = same_type
            .and(wanted)
            .filter(|it| it.default().is_some_and(|it| !it.is_null()))
        {
            fields.push((column.name.clone(), wanted.clone().into()));
        }
    }
    struct_of(&fields)
}

fn struct_of(fields: &[(String, Arc<Schema>)]) -> Option<Schema> {
    fields
        .iter()
        .fold(Schema::structure(), |all, (name, schema)| {
            all.field(name.as_str(), Arc::clone(schema))
        })
        .build()
        .ok()
}

fn has_alias(field: &Schema, name: &str) -> bool {
    field
        .parameter(ALIASES)
        .is_some_and(|all| all.split(',').any(|alias| alias.eq_ignore_ascii_case(name)))
}

/// A `oneof` has no number, so its members decide.
fn has_same_number(one: &Schema, other: &Schema) -> bool {
    match (
        one.parameter(PROTOBUF_NUMBER),
        other.parameter(PROTOBUF_NUMBER),
        one.fields(),
        other.fields(),
    ) {
        (Some(one), Some(other), ..) => one == other,
        (None, None, Some(members), Some(others)) => {
            let mut numbers = members
                .iter()
                .filter_map(|it| it.schema.parameter(PROTOBUF_NUMBER));
            numbers.any(|number| {
                others
                    .iter()
                    .any(|it| it.schema.parameter(PROTOBUF_NUMBER) == Some(number))
            })
        }
        _ => false,
    }
}

/// Returns how many of a time's units make a millisecond, by Avro's logical type or Debezium's
/// name.
pub(super) fn units_per_millisecond(schema: &Schema) -> i64 {
    let logical = schema
        .parameter(LOGICAL_TYPE)
        .and_then(|name| name.rsplit('-').next());
    match logical.or_else(|| schema.name()?.strip_prefix("io.debezium.time.")) {
        Some("micros" | "MicroTimestamp" | "MicroTime") => 1_000,
        Some("nanos" | "NanoTimestamp" | "NanoTime") => 1_000_000,
        _ => 1,
    }
}

/// Returns the field that has a primitive type in the struct for a union of Avro.
pub(super) fn union_branch(schema: &Schema, branches: &[Field]) -> Option<usize> {
    const NUMBERS: [&str; 4] = ["int", "long", "float", "double"];
    let names: &[&str] = match schema.kind() {
        Kind::Boolean => &["boolean"],
        Kind::Int32 => &NUMBERS,
        Kind::Int64 => &NUMBERS[1..],
        Kind::Float32 => &NUMBERS[2..],
        Kind::Float64 => &NUMBERS[3..],
        Kind::String => &["string", "bytes"],
        Kind::Bytes => &["bytes", "string"],
        _ => &[],
    };
    names.iter().find_map(|name| {
        branches
            .iter()
            .position(|branch| branch.name.eq_ignore_ascii_case(name))
    })
}
