//! Pure: makes the rows of a table from records, and the table's schema from theirs.

pub(super) mod change;
pub(super) mod column_types;
pub(super) mod convert;
mod document;
pub(super) mod evolve;
pub(super) mod scalar;

use super::spec::column::Column;
use connect_api::table_sink::{INSTANT_MICROS, LOCAL_MICROS};
use schema::data::{Kind, Text, Value, View};

/// What becomes of `+02:00` in a time whose column has no zone.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TimeOffsets {
    /// As `Utc`, but nobody has chosen that.
    Warn,
    Utc,
    Drop,
}

/// How the fields of records meet the columns.
#[derive(Clone, Copy)]
pub(crate) struct Rules {
    pub(super) ignores_case: bool,
    pub(super) forces_optional: bool,
    pub(super) replaces_null: bool,
    pub(super) rounds: bool,
    /// Whether the records are events of SQL. A new column then has the type that it has there,
    /// with its precision.
    pub(super) has_sql_events: bool,
    /// The nanoseconds that a plain integer counts in a timestamp. `None` is for milliseconds.
    pub(super) timestamp_unit: Option<i64>,
    pub(super) time_offsets: TimeOffsets,
}

impl Rules {
    /// Finds the column of a field. It is usually at the field's own index.
    pub(super) fn position(self, columns: &[Column], name: &Text, index: usize) -> Option<usize> {
        let is_same = |column: &Column| column.name.as_bytes() == name.as_utf8();
        if columns.get(index).is_some_and(is_same) {
            return Some(index);
        }
        let is_alias = |column: &Column| column.aliases.iter().any(|alias| alias == name.as_str());
        columns
            .iter()
            .position(is_same)
            .or_else(|| columns.iter().position(is_alias))
            .or_else(|| {
                let name = self.ignores_case.then(|| name.to_lowercase())?;
                columns
                    .iter()
                    .position(|column| column.name.to_lowercase() == name)
            })
    }
}

/// Returns the fields of a struct, or the entries of a JSON object.
pub(super) fn members<'a>(view: View<'a>) -> impl Iterator<Item = (&'a Text, View<'a>)> {
    let entries = view
        .value
        .as_map()
        .unwrap_or_default()
        .iter()
        .filter_map(move |(key, value)| match key {
            Value::String(name) => Some((name, part(view, 1, value))),
            _ => None,
        });
    view.fields().chain(entries)
}

/// Returns an element of an array, or a key (0) or a value (1) of a map, with its schema.
fn part<'a>(parent: View<'a>, index: usize, value: &'a Value) -> View<'a> {
    let schema = parent.schema.and_then(|schema| match schema.kind() {
        Kind::Array(items) => Some(items),
        Kind::Map(keys, values) => Some([keys, values][index]),
        _ => None,
    });
    View { schema, value }
}

/// Finds a field by its name, with dots between nested ones.
pub(super) fn lookup<'a>(view: View<'a>, path: &str) -> Option<View<'a>> {
    view.get(path)
        .or_else(|| path.split('.').try_fold(view, View::get))
}

/// Returns the name of one of Debezium's types, such as `time.MicroTimestamp`, or that of one of
/// SQL's timestamps.
fn debezium_name(view: View<'_>) -> &str {
    match view
        .schema
        .and_then(|schema| schema.name())
        .unwrap_or_default()
    {
        name @ (INSTANT_MICROS | LOCAL_MICROS) => name,
        name => name.strip_prefix("io.debezium.").unwrap_or_default(),
    }
}
