//! The fast way from Avro and Protobuf records to rows. What it gives up on is read as a struct,
//! which also explains the errors.
use super::registered::{RegistryCodec, column, position};
use crate::text::{Field, SqlType};
use schema::{
    FieldReader,
    data::{Kind, Logical, Schema, Value},
};

use parking_lot::RwLock;
use std::sync::Arc;

/// The most schemas whose plans are kept. They are searched one by one.
pub(super) const MAX_PLANS: usize = 32;

/// Reads records into known columns, whichever schema has written them.
#[derive(Debug)]
pub(super) struct Fields {
    /// For each column, whether it is built. The others are checked, but may be read as NULL.
    wanted: Box<[bool]>,
    /// The oldest comes first.
    plans: RwLock<Vec<Plan>>,
}

/// How the records of one schema become rows.
#[derive(Debug)]
struct Plan {
    reader: FieldReader,
    /// The resolved schema. It may have more fields than the records.
    schema: Arc<Schema>,
    /// The column of each field. `None` if the schema is no struct, or if two columns have one
    /// field.
    columns: Option<Box<[Option<usize>]>>,
    /// The fields whose values are not yet those of their columns.
    converted: Vec<usize>,
}

impl Fields {
    pub(super) fn new(columns: &[Field], wanted: &dyn Fn(&Field) -> bool) -> Self {
        Self {
            wanted: columns.iter().map(wanted).collect(),
            plans: RwLock::default(),
        }
    }

    /// Fills a row of NULLs. Returns `false` if it gives up, as it does for the first record of a
    /// schema.
    pub(super) fn read(
        &self,
        codec: &RegistryCodec,
        bytes: &[u8],
        columns: &[Field],
        row: &mut [Value],
    ) -> bool {
        let plans = self.plans.read();
        if let Some(plan) = plans.iter().rev().find(|plan| plan.reader.accepts(bytes)) {
            return plan.read(bytes, columns, row).is_some();
        }

        drop(plans);
        let Some(reader) = codec.field_reader(bytes) else {
            return false;
        };
        let Ok(schema) = codec.resolve(reader.schema()) else {
            return false;
        };

        let plan = Plan::new(reader, schema, columns, &self.wanted);
        let is_read = plan.read(bytes, columns, row).is_some();
        let mut plans = self.plans.write();
        if plans.len() >= MAX_PLANS {
            plans.remove(0);
        }

        plans.push(plan);
        is_read
    }
}

impl Plan {
    fn new(reader: FieldReader, schema: Arc<Schema>, columns: &[Field], wanted: &[bool]) -> Self {
        let mut converted = Vec::new();
        let columns = schema.fields().and_then(|fields| {
            let mut found = vec![None; fields.len()];
            for (index, column) in columns.iter().enumerate() {
                let Some(field) = position(&schema, &column.name) else {
                    continue;
                };
                // A conversion that can fail also runs for a column that nobody wants.
                let written = &fields[field].schema;
                let is_converted = !is_same(written, &column.kind)
                    && (wanted[index] || !always_fits(written, &column.kind));
                converted.extend(is_converted.then_some(field));
                if (is_converted || wanted[index]) && found[field].replace(index).is_some() {
                    return None;
                }
            }
            Some(found.into())
        });
        Self {
            reader,
            schema,
            columns,
            converted,
        }
    }

    fn read(&self, bytes: &[u8], columns: &[Field], row: &mut [Value]) -> Option<()> {
        let indexes = self.columns.as_deref()?;
        self.reader
            .read(bytes, &indexes[..self.reader.schema().fields()?.len()], row)
            .then_some(())?;
        for field in &self.converted {
            let schema = &self.schema.fields()?[*field].schema;
            let index = indexes[*field]?;
            row[index] = column(schema, &row[index], &columns[index].kind).ok()?;
        }
        Some(())
    }
}

/// Whether [`column()`] accepts each value of a schema, and its default.
fn always_fits(schema: &Schema, kind: &SqlType) -> bool {
    if schema.is_json() || column(schema, &Value::Null, kind).is_err() {
        return false;
    }
    match (kind, schema.kind(), schema.logical()) {
        (SqlType::Boolean, Kind::Boolean, None)
        | (SqlType::Integer, Kind::Int8 | Kind::Int16 | Kind::Int32, None)
        | (SqlType::Bigint, Kind::Int8 | Kind::Int16 | Kind::Int32 | Kind::Int64, None)
        | (SqlType::Double, Kind::Float32 | Kind::Float64, None)
        | (SqlType::String, Kind::String, None)
        | (SqlType::Bytes, Kind::Bytes, None)
        | (SqlType::Date, Kind::Int32, None | Some(Logical::Date))
        | (SqlType::Timestamp, Kind::Int64, None | Some(Logical::Timestamp)) => true,
        (SqlType::Array(kind), Kind::Array(items), _) => always_fits(items, kind),
        (SqlType::Map(key, value), Kind::Map(keys, values), _) => {
            always_fits(keys, key) && always_fits(values, value)
        }
        (SqlType::Struct(columns), Kind::Struct(fields), _) => columns.iter().all(|column| {
            position(schema, &column.name)
                .is_none_or(|index| always_fits(&fields[index].schema, &column.kind))
        }),
        _ => false,
    }
}

/// Whether [`column()`] returns each value of a schema as it is.
fn is_same(schema: &Schema, kind: &SqlType) -> bool {
    if schema.is_json() || schema.default().is_some_and(|default| !default.is_null()) {
        return false;
    }
    match (kind, schema.kind(), schema.logical()) {
        (SqlType::Boolean, Kind::Boolean, None)
        | (SqlType::Integer, Kind::Int32, None)
        | (SqlType::Bigint, Kind::Int64, None)
        | (SqlType::Double, Kind::Float64, None)
        | (SqlType::String, Kind::String, None)
        | (SqlType::Bytes, Kind::Bytes, None)
        | (SqlType::Date, Kind::Int32, Some(Logical::Date))
        | (SqlType::Time, Kind::Int32, Some(Logical::Time))
        | (SqlType::Timestamp, Kind::Int64, Some(Logical::Timestamp)) => true,
        (SqlType::Array(kind), Kind::Array(items), _) => is_same(items, kind),
        (SqlType::Map(key, value), Kind::Map(keys, values), _) => {
            is_same(keys, key) && is_same(values, value)
        }
        (SqlType::Struct(columns), Kind::Struct(fields), _) => {
            columns.len() == fields.len()
                && columns.iter().zip(fields).all(|(column, field)| {
                    position(schema, &column.name) == Some(field.index)
                        && is_same(&field.schema, &column.kind)
                })
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests;
