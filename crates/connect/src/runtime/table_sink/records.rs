//! Pure: turns the changes of a table into records, for the sinks that keep no tables.

use crate::{Error, Result, config_def::Settings, record::Record, runtime::sql_types::Types};
use connect_api::table_sink::{self, RowOperation, TableLayout, TargetRow};
use schema::data::{Data, Schema, Value};
use sql_values::{Type, Zone};
use std::sync::Arc;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RecordKind {
    /// A record replaces the one with its key, and a deletion is a tombstone.
    Documents,
    /// Each change is a record with `_op` and `_sequence`.
    Events,
    /// Each new row is a record.
    Alerts,
}

impl RecordKind {
    pub(super) fn of(settings: &Settings) -> Option<Self> {
        Some(match settings.get(table_sink::RECORDS)?.as_str() {
            "documents" => Self::Documents,
            "alerts" => Self::Alerts,
            _ => Self::Events,
        })
    }
}

pub(super) struct RecordFormat {
    pub layout: TableLayout,
    /// The first column whose time has lost its microseconds.
    pub cut_column: Option<String>,
    kind: RecordKind,
    types: Types,
    topic: Arc<str>,
    columns: Vec<(Type, Arc<Schema>)>,
    value_schema: Arc<Schema>,
    key_field: Option<String>,
    has_table_field: bool,
    utc: Zone,
}

impl RecordFormat {
    pub(super) fn new(layout: &TableLayout, kind: RecordKind, settings: &Settings) -> Result<Self> {
        let types = Types::of(settings);
        // Sinks put the topic of a record into paths and URLs.
        if layout.name.contains(['/', '\\']) || layout.name.trim_matches('.').is_empty() {
            return Err(Error::new(
                "its name cannot be part of a path; give it a sink \
                 of its own, with the option table",
            ));
        }
        let key_field = settings.get(table_sink::KEY_FIELD).cloned();

        let mut fields = Schema::structure();
        let table_field = settings.get(table_sink::TABLE_FIELD);
        if let Some(name) = table_field {
            fields = fields.field(name, Schema::string());
        }
        if kind == RecordKind::Events {
            fields = fields
                .field("_op", Schema::string())
                .field("_sequence", Schema::int64());
        }
        let mut columns = Vec::new();
        for (position, column) in layout.columns.iter().enumerate() {
            let is_reserved = table_field == Some(&column.name)
                || kind == RecordKind::Events
                    && matches!(column.name.as_str(), "_op" | "_sequence")
                || key_field.as_ref() == Some(&column.name) && layout.key != [position];
            if is_reserved {
                return Err(Error::new(format!(
                    "the sink needs the field {} itself; rename that column in a view",
                    column.name
                )));
            }
            let schema = Arc::new(match &column.shape {
                Some(shape) => types.shaped_schema(shape)?,
                None => types.schema(column),
            });
            fields = fields.field(&column.name, Arc::clone(&schema));
            columns.push((column.kind(), schema));
        }

        Ok(Self {
            layout: layout.clone(),
            cut_column: None,
            kind,
            types,
            topic: layout.name.as_str().into(),
            columns,
            value_schema: Arc::new(fields.build()?),
            key_field,
            has_table_field: table_field.is_some(),
            utc: Zone::utc(),
        })
    }

    pub(super) fn record(
        &mut self,
        operation: RowOperation,
        row: &TargetRow,
        sequence: i64,
    ) -> Result<Record> {
        let mut record = Record::new(Arc::clone(&self.topic), Data::null());
        record.key = self.key(row);

        let mut values = match (self.kind, operation) {
            (RecordKind::Documents, RowOperation::Delete) => return Ok(record),
            (RecordKind::Events, RowOperation::Delete) => {
                vec![Value::string("delete"), Value::Int64(sequence)]
            }
            (RecordKind::Events, RowOperation::Upsert) => {
                vec![Value::string("upsert"), Value::Int64(sequence)]
            }
            _ => Vec::new(),
        };
        if self.has_table_field {
            values.insert(0, Value::string(self.layout.name.as_str()));
        }
        for (position, value) in row.iter().enumerate() {
            values.push(self.value(position, value)?);
        }
        record.value = Data::new(Arc::clone(&self.value_schema), Value::Struct(values.into()));
        Ok(record)
    }

    /// One integer stays a number. Any other key is a text, which for several columns is a JSON
    /// array.
    fn key(&self, row: &TargetRow) -> Data {
        let text = |position: &usize| row[*position].to_text(self.columns[*position].0, &self.utc);
        let key = match &self.layout.key[..] {
            [only]
                if self.columns[*only].0.is_integer()
                    && let sql_values::Value::Int(number) = row[*only] =>
            {
                Value::Int64(number)
            }
            [only] => text(only).into(),
            several => serde_json::Value::from_iter(several.iter().map(text))
                .to_string()
                .into(),
        };
        Data::schemaless(match &self.key_field {
            Some(name) => Value::Map(vec![(Value::string(name.as_str()), key)].into()),
            None => key,
        })
    }

    fn value(&mut self, position: usize, value: &sql_values::Value) -> Result<Value> {
        let (kind, schema) = &self.columns[position];
        let column = &self.layout.columns[position];
        let name = &column.name;
        if let Some(shape) = &column.shape {
            return self.types.shaped_value(name, value, shape, schema);
        }
        if self.types.cuts(value) {
            self.cut_column.get_or_insert_with(|| name.clone());
        }

        let converted = self.types.field_value(name, value, *kind, schema);
        converted.map_err(|error| match table_sink::option_for(*kind, value) {
            Some(option) => Error::new(format!("{error}, or create the sink again with {option}")),
            None => error,
        })
    }
}
