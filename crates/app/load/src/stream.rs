//! Pure: the statements for a plan, and whether an existing stream can hold its rows.

use crate::{Column, Plan, options::NamedType};
use ksql_plan::text::{self, ColumnRole, SqlType, Statement, quoted};
use serde_json::Value;

impl Plan {
    pub(crate) fn stream_name(&self) -> String {
        self.name.to_ascii_uppercase()
    }

    /// Returns the CREATE STREAM.
    pub fn declaration(&self) -> String {
        let columns = self.columns.iter().enumerate().map(|(index, column)| {
            let role = if Some(index) == self.key { " KEY" } else { "" };
            format!("{} {}{role}", quoted(&column.declared_name()), column.kind)
        });

        let has_json_key = self
            .key
            .is_some_and(|key| self.columns[key].kind != SqlType::String);
        let key_format = if has_json_key { "JSON" } else { "KAFKA" };
        let mut properties = format!(
            "KAFKA_TOPIC='{}', KEY_FORMAT='{key_format}', VALUE_FORMAT='JSON'",
            self.name
        );
        if let Some(time) = self.time {
            let name = quoted(&self.columns[time].declared_name());
            properties += &format!(", TIMESTAMP='{}'", name.replace('\'', "''"));
        }

        format!(
            "CREATE STREAM {} ({}) WITH ({properties});",
            quoted(&self.stream_name()),
            Vec::from_iter(columns).join(", ")
        )
    }

    /// Keeps the cells of a column as they are if the stream has it as text, even if this file
    /// happens to have only numbers there.
    pub(crate) fn adopt_text_columns(&mut self, description: &Value) {
        for column in &mut self.columns {
            let is_guessed = !column.is_named && column.kind != SqlType::String;
            if is_guessed && described_type(description, column) == Some(SqlType::String) {
                column.kind = SqlType::String;
                column.notes = vec!["text, as in the stream".to_owned()];
            }
        }
    }

    /// Returns the stream's type for each column that only its odd cells have made text.
    pub(crate) fn types_hidden_by_odd_cells(
        &self,
        description: &Value,
    ) -> Vec<(String, NamedType)> {
        let without_codes = (0..self.columns.len())
            .filter(|it| !self.source.code_columns.contains(it))
            .map(|it| &self.columns[it]);
        let guessed = without_codes.filter(|it| {
            it.kind == SqlType::String && it.has_values && !it.is_named && !it.is_declared
        });
        let named = |column: &Column| {
            let kind = match described_type(description, column)? {
                // The numbers choose their type, so that one with too many digits is no odd cell.
                SqlType::Bigint | SqlType::Double | SqlType::Decimal { .. } => NamedType::Number,
                SqlType::String => return None,
                kind => NamedType::Exact(kind),
            };
            Some((column.field.clone(), kind))
        };
        guessed.filter_map(named).collect()
    }

    /// Says why the stream of this description would misread the rows, if it would.
    pub(crate) fn conflict_with(&self, description: &Value) -> Option<String> {
        let parsed =
            text::parse(description["statement"].as_str().unwrap_or_default()).unwrap_or_default();
        let Some(Statement::CreateSource(stream)) = parsed.first().map(|it| &it.statement) else {
            return Some("is written by a query".to_owned());
        };
        if description["valueFormat"] != "JSON" {
            return Some(format!("has the format {}", description["valueFormat"]));
        }

        let key = stream
            .columns
            .iter()
            .find(|it| it.role == ColumnRole::Key)
            .map(|it| it.name.clone());
        let time = description["timestamp"]
            .as_str()
            .filter(|it| !it.is_empty())
            .map(str::to_owned);
        let name_of = |index: Option<usize>| index.map(|index| self.columns[index].declared_name());
        if key != name_of(self.key) || time != name_of(self.time) {
            return Some("has another --key or --time".to_owned());
        }

        self.columns
            .iter()
            .filter(|column| column.has_values)
            .find_map(|column| {
                // The statement lacks the columns that ALTER STREAM has added since.
                let declared = stream
                    .columns
                    .iter()
                    .find(|it| it.name.eq_ignore_ascii_case(&column.member));
                let kind = declared
                    .map(|it| it.kind.clone())
                    .or_else(|| described_type(description, column));
                match kind {
                    None => Some(format!(
                        "lacks the column {} (ALTER STREAM {} ADD COLUMN {} {}; adds it)",
                        column.field,
                        quoted(&self.stream_name()),
                        quoted(&column.declared_name()),
                        column.kind
                    )),
                    Some(found) if holds(&found, column) => None,
                    Some(found) => Some(format!(
                        "has {} as {}, and the file needs {}",
                        column.field, found, column.kind
                    )),
                }
            })
    }
}

/// Returns the type that a described stream has for a column.
fn described_type(description: &Value, column: &Column) -> Option<SqlType> {
    let has_name = |field: &&Value| {
        field["name"]
            .as_str()
            .is_some_and(|name| name.eq_ignore_ascii_case(&column.member))
    };
    let field = description["fields"].as_array()?.iter().find(has_name)?;
    type_of(&field["schema"])
}

/// Reads a type as DESCRIBE gives it.
fn type_of(schema: &Value) -> Option<SqlType> {
    let member = || type_of(&schema["memberSchema"]);
    let parameter = |name: &str| schema["parameters"][name].as_u64()?.try_into().ok();
    let field = |field: &Value| {
        Some(text::Field {
            name: field["name"].as_str()?.to_owned(),
            kind: type_of(&field["schema"])?,
        })
    };

    Some(match schema["type"].as_str()? {
        "ARRAY" => SqlType::array(member()?),
        "MAP" => SqlType::Map(SqlType::String.into(), member()?.into()),
        "STRUCT" => {
            let fields = schema["fields"].as_array()?.iter().map(field);
            SqlType::Struct(fields.collect::<Option<_>>()?)
        }
        "DECIMAL" => SqlType::Decimal {
            precision: parameter("precision")?,
            scale: parameter("scale")?,
        },
        name => text::parse_columns(&format!("C {name}")).ok()?.pop()?.kind,
    })
}

fn holds(declared: &SqlType, column: &Column) -> bool {
    let needed = &column.kind;
    match (declared, needed) {
        (SqlType::Double, SqlType::Bigint | SqlType::Decimal { .. }) => {
            column.digits.is_some_and(|digits| digits.are_doubles)
        }
        (SqlType::Decimal { scale, .. }, SqlType::Decimal { scale: needed, .. }) => scale >= needed,
        (SqlType::Decimal { .. }, SqlType::Bigint) | (SqlType::Timestamp, SqlType::Date) => true,
        _ => declared == needed,
    }
}
