//! Pure: turns the changes of a table into records, for the sinks that keep no tables.

use crate::{Error, Result, config_def::Settings, record::Record};
use connect_api::table_sink::{self, RowOperation, TableLayout, TargetColumn, TextRow};
use schema::data::{Data, Logical, Schema, Value};
use sql_values::{Type, Zone};
use std::sync::Arc;

/// What a column with a fixed scale gets for a `numeric` that declares none. It holds a quotient.
const DEFAULT_DIGITS: (i32, i32) = (38, 20);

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

/// The types that a target has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Types {
    /// Times are text.
    Json,
    /// Times have milliseconds.
    Bson,
    /// Times have microseconds, and a column of decimals has one scale.
    Columnar,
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
        let types = match settings.get(table_sink::VALUES).map(String::as_str) {
            Some("bson") => Types::Bson,
            Some("columnar") => Types::Columnar,
            _ => Types::Json,
        };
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
            let column_type = Type::from_name(&column.type_name).unwrap_or(Type::Text);
            let schema = Arc::new(types.schema(column_type, column));
            fields = fields.field(&column.name, Arc::clone(&schema));
            columns.push((column_type, schema));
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
        row: &TextRow,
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
        for (position, cell) in row.iter().enumerate() {
            values.push(
                cell.as_deref()
                    .map_or(Ok(Value::Null), |text| self.value(position, text))?,
            );
        }
        record.value = Data::new(Arc::clone(&self.value_schema), Value::Struct(values.into()));
        Ok(record)
    }

    /// One integer stays a number. Any other key is a text, which for several columns is a JSON
    /// array.
    fn key(&self, row: &TextRow) -> Data {
        let text = |position: &usize| row[*position].as_deref().unwrap_or_default();
        let key = match &self.layout.key[..] {
            [only]
                if matches!(self.columns[*only].0, Type::Int2 | Type::Int4 | Type::Int8)
                    && let Ok(number) = text(only).parse() =>
            {
                Value::Int64(number)
            }
            [only] => Value::string(text(only)),
            several => serde_json::Value::from_iter(several.iter().map(text))
                .to_string()
                .into(),
        };
        Data::schemaless(match &self.key_field {
            Some(name) => Value::Map(vec![(Value::string(name.as_str()), key)].into()),
            None => key,
        })
    }

    fn value(&mut self, position: usize, text: &str) -> Result<Value> {
        let (kind, schema) = &self.columns[position];
        let name = &self.layout.columns[position].name;
        let parsed = sql_values::Value::parse(text, *kind, &self.utc).ok();

        if self.types == Types::Bson
            && parsed
                .as_ref()
                .is_some_and(|it| has_micros(it) || it.items().iter().any(has_micros))
        {
            self.cut_column.get_or_insert_with(|| name.clone());
        }

        match parsed.and_then(|value| self.convert(&value, *kind, schema)) {
            Some(value) => Ok(value),
            // Such values as NaN, infinity and nested arrays keep their text where a field can have
            // any type.
            None if self.types != Types::Columnar => Ok(Value::string(text)),
            None => Err(Error::new(format!(
                "the value {text:.100} of {name} does not fit its \
                 column in the file; cast it in a view"
            ))),
        }
    }

    fn convert(&self, value: &sql_values::Value, kind: Type, schema: &Schema) -> Option<Value> {
        use sql_values::Value as Sql;
        Some(match (value, kind, self.types) {
            (Sql::Null, ..) => Value::Null,
            (Sql::Bool(truth), ..) => Value::Boolean(*truth),
            (Sql::Int(number), Type::Int2 | Type::Int4, _) => {
                Value::Int32((*number).try_into().ok()?)
            }
            (Sql::Int(number), Type::Int8, _) => Value::Int64(*number),
            (Sql::Float(number), _, Types::Json) if !number.is_finite() => return None,
            (Sql::Float(number), Type::Float4, _) => Value::Float32(*number as f32),
            (Sql::Float(number), ..) => Value::Float64(*number),
            (Sql::Numeric(number), ..) => match schema.logical() {
                Some(Logical::Decimal { scale }) if self.types == Types::Columnar => {
                    number.with_scale(scale)?.into()
                }
                _ => (**number).clone().into(),
            },
            (Sql::Bytes(bytes), ..) => Value::Bytes(bytes.clone()),
            (Sql::Date(i32::MIN | i32::MAX) | Sql::Timestamp(i64::MIN | i64::MAX), ..) => {
                return None;
            }
            (Sql::Date(days), _, Types::Bson | Types::Columnar) => Value::Date(*days),
            (Sql::Timestamp(micros), _, Types::Bson) => Value::Timestamp(micros.div_euclid(1000)),
            (Sql::Timestamp(micros), _, Types::Columnar) => Value::Int64(*micros),
            (Sql::Timestamp(_), _, Types::Json) => value
                .to_text(kind, &self.utc)
                .replacen(' ', "T", 1)
                .replace("+00", "Z")
                .into(),
            (Sql::Array(items), Type::Array(element), _) => {
                let schema::data::Kind::Array(of_items) = schema.kind() else {
                    return None;
                };
                Value::Array(
                    items
                        .iter()
                        .map(|item| self.convert(item, *element, of_items))
                        .collect::<Option<_>>()?,
                )
            }
            _ => value.to_text(kind, &self.utc).into(),
        })
    }
}

fn has_micros(value: &sql_values::Value) -> bool {
    matches!(value, sql_values::Value::Timestamp(micros) if micros % 1000 != 0)
}

impl Types {
    fn schema(self, kind: Type, column: &TargetColumn) -> Schema {
        let schema = match (kind, self) {
            (Type::Bool, _) => Schema::boolean(),
            (Type::Int2 | Type::Int4, _) => Schema::int32(),
            (Type::Int8, _) => Schema::int64(),
            (Type::Float4, _) => Schema::float32(),
            (Type::Float8, _) => Schema::float64(),
            (Type::Numeric, _) => {
                let (precision, scale) = column.digits().unwrap_or(DEFAULT_DIGITS);
                Schema::decimal(scale)
                    .with_parameter("connect.decimal.precision", precision.to_string())
            }
            (Type::Bytea, _) => Schema::bytes(),
            (Type::Date, Self::Bson | Self::Columnar) => Schema::date(),
            (Type::Timestamp | Type::TimestampTz, Self::Bson) => Schema::timestamp(),
            (Type::Timestamp, Self::Columnar) => {
                Schema::int64().with_name(table_sink::LOCAL_MICROS)
            }
            (Type::TimestampTz, Self::Columnar) => {
                Schema::int64().with_name(table_sink::INSTANT_MICROS)
            }
            (Type::Array(element), _) => Schema::array(self.schema(*element, column)),
            _ => Schema::string(),
        };
        schema.optional()
    }
}
