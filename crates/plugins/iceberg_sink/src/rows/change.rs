//! Tells what a record does to a table with upserts.

use super::lookup;
use connect_api::record::Record;
use file_io::format::excerpt;
use schema::data::View;

/// The commit time and the log position of a change in its database. Both grow from one change of a
/// row to the next.
pub(crate) type LogPosition = [i64; 2];

#[derive(Clone, Copy)]
pub(crate) enum Change<'a> {
    Write(View<'a>),
    /// With the old row, or the record's key.
    Delete(View<'a>),
    Truncate,
}

/// A change, with what its record says about it.
#[derive(Clone, Copy)]
pub(crate) struct Event<'a> {
    pub(crate) change: Change<'a>,
    pub(crate) record: &'a Record,
    pub(crate) before: Option<View<'a>>,
    /// The field `source` of Debezium.
    pub(crate) source: Option<View<'a>>,
}

impl<'a> Event<'a> {
    pub(crate) fn append(record: &'a Record) -> Self {
        Self {
            change: Change::Write(record.value.view()),
            record,
            before: None,
            source: None,
        }
    }

    /// Understands tombstones, Debezium's change events, and rows with their operation in
    /// `cdc_field`.
    pub(crate) fn upsert(record: &'a Record, cdc_field: Option<&str>) -> Result<Self, String> {
        let key = record.key.view();
        let value = record.value.view();
        let mut event = Self::append(record);
        if value.value.is_null() {
            return Ok(Self {
                change: Change::Delete(key),
                ..event
            });
        }

        let (field, old, new) = if let Some([source, before, after]) = envelope(value) {
            (event.source, event.before) =
                (Some(source), Some(before).filter(|it| !it.value.is_null()));
            ("op", event.before.unwrap_or(key), after)
        } else {
            // `DebeziumTransform` adds this header, and its deletes would otherwise be written as
            // rows.
            event.source = record
                .header("__debezium.source")
                .map(|source| source.view());
            let implied = event
                .source
                .and_then(|_| value.get("_cdc"))
                .map(|_| "_cdc.op");
            let Some(field) = cdc_field.or(implied) else {
                return Ok(event);
            };
            (field, value, value)
        };

        let operation = lookup(value, field)
            .and_then(|it| it.value.as_str())
            .unwrap_or_default();
        let is_one_of = |words: &[&str]| {
            words
                .iter()
                .any(|word| word.eq_ignore_ascii_case(operation))
        };
        event.change = if is_one_of(&["c", "u", "r", "i", "insert", "update"]) {
            Change::Write(new)
        } else if is_one_of(&["d", "delete"]) {
            Change::Delete(old)
        } else if is_one_of(&["t"]) && event.source.is_some() {
            Change::Truncate
        } else {
            return Err(format!(
                "the operation in {field} is {}; the sink applies c, r, i, u and d, so filter \
                 the others out",
                excerpt(operation)
            ));
        };
        Ok(event)
    }

    pub(crate) fn position(&self) -> Option<LogPosition> {
        let number = |name: &str| self.source?.get(name)?.value.as_i64();
        Some([number("ts_ms")?, number("lsn").or_else(|| number("pos"))?])
    }

    /// Returns the position if this is the delete or the create of an update that has changed the
    /// key. The two share it.
    pub(crate) fn key_change(&self) -> Option<LogPosition> {
        self.record
            .header("__debezium.newkey")
            .or(self.record.header("__debezium.oldkey"))?;
        self.position()
    }

    /// Returns `PREFIX.SCHEMA.TABLE`, which is the topic unless a transformation has renamed that.
    pub(crate) fn logical_name(&self) -> Option<String> {
        let prefix = self.source?.get("name")?.value.as_str()?;
        Some(format!("{prefix}.{}", self.source_table()?))
    }

    /// Returns `SCHEMA.TABLE` in the database.
    pub(crate) fn source_table(&self) -> Option<String> {
        let text = |name: &str| self.source?.get(name)?.value.as_str();
        Some(format!(
            "{}.{}",
            text("schema").or(text("db"))?,
            text("table")?
        ))
    }
}

/// Returns the source and the rows before and after, if the value is a change event of Debezium.
fn envelope(value: View<'_>) -> Option<[View<'_>; 3]> {
    value.get("op")?;
    let source = value
        .get("source")
        .filter(|source| source.get("connector").is_some())?;
    let before = value.get("before");
    let after = value.get("after");
    let absent = View {
        schema: None,
        value: &schema::data::Value::Null,
    };
    before
        .or(after)
        .map(|_| [source, before.unwrap_or(absent), after.unwrap_or(absent)])
}
