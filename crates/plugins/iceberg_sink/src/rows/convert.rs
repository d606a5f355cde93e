//! Converts the value of a record to a row.

use super::{Rules, TimeOffsets, document, members, part, scalar};
use crate::spec::column::{Column, Type};
use connect_api::placeholder::is_placeholder;
use file_io::format::{excerpt, or_default};
use schema::data::{Text, Value, View};

#[derive(Default)]
pub(crate) struct Row {
    pub(crate) values: Vec<Value>,
    /// The indexes of columns for which a change event has a placeholder. They keep their values.
    pub(crate) unchanged: Vec<usize>,
    /// Whether those are the columns that an update has left out. A new row has null in them.
    pub(crate) is_partial: bool,
    /// The fields that have a value and no column.
    pub(crate) unknown: Vec<Text>,
    /// Describes the first value that its column shows as something else.
    pub(crate) altered: Option<String>,
    /// Whether a time was moved to UTC although nobody has chosen that.
    pub(crate) has_shifted_time: bool,
}

impl Row {
    pub(crate) fn new(
        schema: &Type,
        view: View<'_>,
        rules: Rules,
        is_upsert: bool,
    ) -> Result<Self, String> {
        let mut converter = Converter {
            rules,
            unchanged: Vec::new(),
            unknown: Vec::new(),
            altered: None,
            has_shifted_time: false,
        };
        let values = converter
            .fields(schema.children(), view, is_upsert)
            .map_err(|reason| format!("value{reason}"))?;
        Ok(Self {
            values,
            unchanged: converter.unchanged,
            is_partial: false,
            unknown: converter.unknown,
            altered: converter.altered,
            has_shifted_time: converter.has_shifted_time,
        })
    }

    /// Lets the columns keep their values which a partial update neither sets nor removes.
    pub(crate) fn keep_others(&mut self, schema: &Type, removed: &[String], rules: Rules) {
        let column = |name: &String| rules.position(schema.children(), &name.clone().into(), 0);
        let removed: Vec<_> = removed.iter().filter_map(column).collect();
        let is_kept = |at: &usize| self.values[*at].is_null() && !removed.contains(at);
        self.unchanged = (0..self.values.len()).filter(is_kept).collect();
        self.is_partial = true;
    }
}

/// Returns the values of the id columns. They are fields of `view`, or `view` itself is the only
/// one.
pub(crate) fn ids(columns: &[Column], view: View<'_>, rules: Rules) -> Result<Vec<Value>, String> {
    let mut converter = Converter {
        rules,
        unchanged: Vec::new(),
        unknown: Vec::new(),
        altered: None,
        has_shifted_time: false,
    };

    // Debezium's key of a document has `_id` as `id`.
    let is_document_key =
        matches!(columns, [column] if column.name == "_id") && members(view).count() == 1;
    let view = view.get("id").filter(|_| is_document_key).unwrap_or(view);
    let values = match columns {
        [column] if !is_object(view.value) => {
            converter.value(column, view).map(|value| vec![value])
        }
        _ => converter.fields(columns, view, false),
    };
    values.map_err(|reason| format!("key{reason}"))
}

/// Its errors begin with the path to the wrong value.
struct Converter {
    rules: Rules,
    unchanged: Vec<usize>,
    unknown: Vec<Text>,
    altered: Option<String>,
    has_shifted_time: bool,
}

impl Converter {
    fn fields(
        &mut self,
        columns: &[Column],
        view: View<'_>,
        has_placeholders: bool,
    ) -> Result<Vec<Value>, String> {
        if !is_object(view.value) {
            return Err(mismatch(view, "struct"));
        }
        let mut values = Vec::from_iter(columns.iter().map(|_| Value::Null));
        for (index, (name, field)) in members(view).enumerate() {
            match self.rules.position(columns, name, index) {
                Some(at) if has_placeholders && is_placeholder(field) => self.unchanged.push(at),
                Some(at) if !values[at].is_null() => {
                    return Err(format!(" has two fields for the column {name}"));
                }
                Some(at) => {
                    values[at] = self
                        .value(&columns[at], field)
                        .map_err(|reason| format!(".{name}{reason}"))?;
                }
                None if field.value.is_null() => {}
                None => self.unknown.push(name.clone()),
            }
        }

        for (at, (column, value)) in columns.iter().zip(&values).enumerate() {
            if column.is_required
                && value.is_null()
                && !(has_placeholders && self.unchanged.contains(&at))
            {
                return Err(format!(
                    ".{} is missing, but the column is required",
                    column.name
                ));
            }
        }
        Ok(values)
    }

    fn value(&mut self, column: &Column, mut view: View<'_>) -> Result<Value, String> {
        if self.rules.replaces_null {
            view = view.or_default();
        } else {
            view.value = or_default(view.schema.map(|schema| &**schema), view.value);
        }

        if matches!(column.kind, Type::Timestamp)
            && self.rules.time_offsets != TimeOffsets::Utc
            && let Some(local) = view.value.as_str().and_then(scalar::without_offset)
        {
            if self.rules.time_offsets == TimeOffsets::Drop {
                return self.value(
                    column,
                    View {
                        schema: None,
                        value: &local,
                    },
                );
            }
            self.has_shifted_time = true;
        }

        Ok(match (&column.kind, view.value) {
            (_, Value::Null) if column.is_required => {
                return Err(" is null, but the column is required".to_owned());
            }
            (_, Value::Null) => Value::Null,
            (Type::Struct(columns), _) => Value::Struct(self.fields(columns, view, false)?.into()),
            (Type::List(parts), Value::Array(items)) => Value::Array(
                items
                    .iter()
                    .map(|item| self.value(&parts[0], part(view, 0, item)))
                    .collect::<Result<_, _>>()?,
            ),
            (Type::Map(parts), Value::Map(entries)) => {
                let mut converted = Vec::with_capacity(entries.len());
                for (key, value) in entries {
                    converted.push((
                        self.value(&parts[0], part(view, 0, key))?,
                        self.value(&parts[1], part(view, 1, value))?,
                    ));
                }
                Value::unique_map(converted.into())
            }
            (Type::String, _) if let Some(text) = document::text(view) => text.into(),
            _ => self.scalar(column, view)?,
        })
    }

    fn scalar(&mut self, column: &Column, view: View<'_>) -> Result<Value, String> {
        let kind = &column.kind;
        if self.altered.is_none() && scalar::changes_meaning(kind, view.value) {
            let value = excerpt(&view.to_data().to_string());
            self.altered = Some(format!(
                "{value} in {} to {}",
                excerpt(&column.name),
                kind.name()
            ));
        }

        let time = scalar::timestamp_text(kind, view, self.rules.timestamp_unit);
        let view = time.as_ref().map_or(view, |value| View {
            schema: None,
            value,
        });
        scalar::convert(kind, view).map_or_else(|| self.round(kind, view), Ok)
    }

    fn round(&self, kind: &Type, view: View<'_>) -> Result<Value, String> {
        match scalar::round(kind, view) {
            Some(value) if self.rules.rounds => Ok(value),
            Some(_) => {
                Err(mismatch(view, &kind.name())
                    + "; iceberg.tables.rounding-enabled=true rounds it")
            }
            None => Err(mismatch(view, &kind.name()) + advice(kind, view.value)),
        }
    }
}

fn advice(kind: &Type, value: &Value) -> &'static str {
    match (kind, value) {
        (Type::Timestamp | Type::TimestampTz, Value::Int64(_)) => {
            "; iceberg.tables.timestamp-unit says what it counts"
        }
        (Type::Int | Type::Long, Value::Float64(_) | Value::Decimal(_)) => {
            "; fractions need a new table, for which iceberg.tables.column-types names the type"
        }
        _ => "",
    }
}

fn is_object(value: &Value) -> bool {
    match value {
        Value::Map(entries) => entries
            .iter()
            .all(|(key, _)| matches!(key, Value::String(_))),
        other => matches!(other, Value::Struct(_)),
    }
}

#[cold]
fn mismatch(view: View<'_>, kind: &str) -> String {
    format!(
        " is {}, which the type {kind} cannot hold; convert it with a transform, or change the \
         column",
        excerpt(&view.to_data().to_string())
    )
}
