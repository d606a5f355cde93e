//! Pure: decides what each record of a batch does to which row.
#[cfg(test)]
mod tests;

use super::{
    change_event::{self, ChangeEvent, Target},
    write::{Change, NewColumn, Shape},
};
use crate::{
    cdc::Operation,
    database::{
        address::Dialect,
        cell::{Cell, Zone, fit, fit_epoch, keep_digits},
        column::{Column, Kind},
        names::{TableName, is_simple},
        table::Table,
    },
};
use connect_api::placeholder::is_placeholder;
use connect_api::{connector::Finding, record::SinkRecord};
use schema::data::{Schema, Value, View};
use std::{
    borrow::Cow,
    collections::BTreeMap,
    sync::{Arc, LazyLock},
};

/// `pk.mode`: what identifies a row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum KeyMode {
    #[default]
    None,
    /// The record's topic, partition and offset.
    Kafka,
    RecordKey,
    RecordValue,
}

/// `insert.mode`
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum InsertMode {
    #[default]
    Insert,
    Upsert,
    Update,
}

/// The settings that say where records go.
#[derive(Clone, Debug)]
pub(crate) struct Rules {
    pub(crate) dialect: Dialect,
    /// The database that the connector is connected to. Empty if that is the user's default.
    pub(crate) database: String,
    pub(crate) table_format: String,
    /// Whether simple names of tables go without quotes to a database that makes small letters of
    /// them.
    pub(crate) folds_case: bool,
    pub(crate) normalize: bool,
    pub(crate) insert_mode: InsertMode,
    pub(crate) key_mode: KeyMode,
    /// `pk.fields`
    pub(crate) key_fields: Vec<String>,
    /// `fields.whitelist`; empty for all.
    pub(crate) fields: Vec<String>,
    /// Whether a null in an optional field becomes the default of that field.
    pub(crate) replace_null: bool,
    /// The column for values without fields.
    pub(crate) plain_column: Option<String>,
    pub(crate) delete: bool,
    pub(crate) zone: Zone,
    /// Whether MySQL's `TIMESTAMP` gets what a clock in that zone shows, and not the instant.
    pub(crate) is_zone_set: bool,
    pub(crate) epoch_fields: EpochFields,
    /// Whether the connector has the class of Debezium's sink. Its records are change events, whole
    /// or flattened.
    pub(crate) is_debezium: bool,
    /// Whether all schemas name their types as in change events, which those of SQL's events do.
    pub(crate) has_named_types: bool,
    pub(crate) truncate: bool,
    /// Whether Debezium's class is told to skip these events. Otherwise they are bad records,
    /// unless they are enabled.
    pub(crate) skips_deletes: bool,
    pub(crate) skips_truncates: bool,
    /// `field.include.list` and `field.exclude.list`. A field without a topic counts for all.
    pub(crate) included: Vec<(Option<String>, String)>,
    pub(crate) excluded: Vec<(Option<String>, String)>,
    pub(crate) tables_of_topics: Vec<(String, String)>,
}

/// `timestamp.fields.list`: fields that count the time since 1970, and are written as timestamps.
#[derive(Clone, Debug)]
pub(crate) struct EpochFields {
    pub(crate) names: Vec<String>,
    /// How many of their units make a microsecond.
    pub(crate) per_microsecond: i64,
}

impl EpochFields {
    fn contains(&self, name: &str) -> bool {
        self.names.iter().any(|known| known == name)
    }
}

impl Table {
    pub(super) fn is_unique(&self, names: &[String]) -> bool {
        let same = |unique: &Vec<String>| {
            unique.len() == names.len() && unique.iter().all(|name| names.contains(name))
        };
        self.unique.iter().any(same)
    }

    /// Whether a row with these columns can have a unique value of another row although its key is
    /// new.
    fn has_other_key(&self, keys: &[String], others: &[String]) -> bool {
        let is_other = |unique: &&Vec<String>| {
            unique.len() != keys.len() || unique.iter().any(|name| !keys.contains(name))
        };
        // The database gives new numbers to new rows.
        let is_numbered = |unique: &Vec<String>| {
            unique.iter().eq(self.generated.as_ref())
                && !keys
                    .iter()
                    .chain(others)
                    .any(|name| Some(name) == self.generated.as_ref())
        };
        self.unique
            .iter()
            .filter(is_other)
            .any(|unique| !is_numbered(unique))
    }
}

pub(crate) type Tables = BTreeMap<TableName, Table>;

/// Why a record cannot be written as things are.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub(crate) enum Reason {
    #[error("{0}")]
    Record(String),
    /// The table is not known yet.
    #[error("table `{0}` is missing")]
    NoTable(TableName),
    /// The table has no columns for these fields.
    #[error("table `{table}` has no column for {}", list(.missing))]
    NoColumns {
        table: TableName,
        missing: Vec<String>,
    },
    /// All records of the table fail for it.
    #[error("{0}")]
    Table(String),
}

fn list(names: &[String]) -> String {
    names
        .iter()
        .map(|name| format!("`{name}`"))
        .collect::<Vec<_>>()
        .join(", ")
}

/// A field of a record, or a part of its place in Kafka.
#[derive(Clone, Copy, Debug)]
struct FieldValue<'a> {
    name: &'a str,
    value: View<'a>,
}

/// What a record says about its row.
#[derive(Clone, Debug)]
pub(crate) struct Row<'a> {
    pub(crate) table: &'a TableName,
    rules: &'a Rules,
    change: Change,
    /// Whether it comes from a change event, whose schemas name the types of the source's columns.
    is_event: bool,
    keys: Vec<FieldValue<'a>>,
    others: Vec<FieldValue<'a>>,
}

const SOURCE_PLACEHOLDER: &str = "${source.";

/// The names of the columns for the place of a record in Kafka.
const COORDINATES: [&str; 3] = ["__connect_topic", "__connect_partition", "__connect_offset"];

static COORDINATE_SCHEMAS: LazyLock<[Arc<Schema>; 3]> =
    LazyLock::new(|| [Schema::string(), Schema::int32(), Schema::int64()].map(Arc::new));

/// The place of a record in Kafka as values.
#[derive(Debug)]
pub(crate) struct Coordinates([Value; 3]);

impl Coordinates {
    pub(crate) fn new(record: &SinkRecord, key_mode: KeyMode) -> Self {
        let SinkRecord { at, offset, .. } = record;
        // Only this mode is worth a copy of the name.
        let topic = if key_mode == KeyMode::Kafka {
            Value::string(&*at.topic)
        } else {
            Value::Null
        };
        Self([topic, Value::Int32(at.partition), Value::Int64(*offset)])
    }
}

impl Rules {
    /// Whether each change event names its table, with a placeholder such as `${source.table}`.
    pub(crate) fn names_by_source(&self) -> bool {
        self.table_format.contains(SOURCE_PLACEHOLDER)
    }

    /// Returns `table.name.format` with the fields of a change event's `source` filled in.
    pub(crate) fn format_for(&self, record: &SinkRecord) -> Result<Cow<'_, str>, Reason> {
        let mut parts = self.table_format.split(SOURCE_PLACEHOLDER);
        let mut format = Cow::Borrowed(parts.next().unwrap_or_default());
        for part in parts {
            let (name, rest) = part.split_once('}').unwrap_or((part, ""));
            let source = record.record.value.get("source");
            let value = source
                .and_then(|it| it.get(name)?.value.as_str())
                .ok_or_else(|| {
                    Reason::Table(format!(
                        "the name of the table has \
                     {SOURCE_PLACEHOLDER}{name}}}, which a record of \
                     `{}` \
                     lacks; send whole change events, or use ${{topic}}",
                        record.record.topic
                    ))
                })?;
            format.to_mut().extend([value, rest]);
        }
        Ok(format)
    }

    /// The table for the records of a topic, unless each of them names its own.
    pub(crate) fn table(&self, topic: &str) -> Result<TableName, Reason> {
        if self.names_by_source() {
            return Err(Reason::Record("each event names its table".to_owned()));
        }
        self.table_by(&self.table_format, topic)
    }

    /// The table for a result of [`Rules::format_for`].
    pub(crate) fn table_by(&self, format: &str, topic: &str) -> Result<TableName, Reason> {
        let mut name = match self
            .tables_of_topics
            .iter()
            .find(|(known, _)| known == topic)
        {
            Some((_, table)) => table.clone(),
            None if self.is_debezium => format.replace("${topic}", &topic.replace('.', "_")),
            None => format.replace("${topic}", topic),
        };

        if self.normalize {
            name = name
                .chars()
                .filter(|character| !matches!(character, '"' | '`'))
                .map(|character| {
                    if character.is_ascii_alphanumeric() {
                        character
                    } else {
                        '_'
                    }
                })
                .collect();
        }

        if name.is_empty() {
            return Err(Reason::Record(
                "table.name.format makes an empty name".to_owned(),
            ));
        }

        let mut table = TableName::parse(self.dialect, &name);
        if self.folds_case {
            let parts = table
                .catalog
                .iter_mut()
                .chain(&mut table.schema)
                .chain([&mut table.name]);
            parts
                .filter(|part| is_simple(part))
                .for_each(|part| part.make_ascii_lowercase());
        }

        // PostgreSQL reaches no other database, so what is before the schema belongs to the name,
        // too.
        let is_elsewhere = self.dialect == Dialect::Postgres
            && !self.database.is_empty()
            && table
                .catalog
                .as_ref()
                .is_some_and(|catalog| *catalog != self.database);

        if is_elsewhere {
            return Ok(TableName {
                catalog: None,
                schema: None,
                name: table.to_string(),
            });
        }
        Ok(table)
    }

    /// Returns what is wrong with a table, as far as it can be known before there are records.
    pub(crate) fn mismatches(
        &self,
        name: &TableName,
        table: &Table,
    ) -> impl Iterator<Item = Finding> {
        let keys = if self.key_mode == KeyMode::None {
            &[][..]
        } else {
            self.key_fields.as_slice()
        };
        let missing = |key: &str, names: &[String]| {
            let missing: Vec<String> = names
                .iter()
                .filter(|name| table.column(name).is_none())
                .cloned()
                .collect();
            (!missing.is_empty()).then(|| {
                Finding::new(
                    key,
                    format!("the table `{name}` has no column {}", list(&missing)),
                )
            })
        };
        [
            missing("pk.fields", keys),
            missing("fields.whitelist", &self.fields),
        ]
        .into_iter()
        .flatten()
    }

    /// Returns the change event in a record, unless the table is one that stores whole events.
    pub(crate) fn event<'a>(
        &self,
        record: &'a SinkRecord,
        table: Option<&Table>,
    ) -> Option<ChangeEvent<'a>> {
        let is_stored = |name: &str| self.fields.iter().any(|field| field == name);
        let stores_events = table
            .is_some_and(|table| table.column("after").is_some() && table.column("op").is_some())
            || ["op", "after", "before", "source"]
                .into_iter()
                .any(is_stored);
        ChangeEvent::of(record.record.value.view()).filter(|_| self.is_debezium || !stores_events)
    }

    /// Returns the setting because of which a record is skipped, as Debezium's sink skips it.
    pub(crate) fn skips(
        &self,
        record: &SinkRecord,
        event: Option<ChangeEvent<'_>>,
    ) -> Option<&'static str> {
        let operation = event.map(|event| event.operation);
        let is_delete = operation == Some(Operation::Delete) || record.record.value.value.is_null();
        match operation {
            Some(Operation::Truncate) => self.skips_truncates.then_some("truncate.enabled"),
            _ => (is_delete && self.skips_deletes).then_some("delete.enabled"),
        }
    }

    fn is_written(&self, topic: &str, name: &str) -> bool {
        let of_topic = |(scope, _): &&(Option<String>, String)| {
            scope.as_ref().is_none_or(|scope| scope == topic)
        };
        let mut included = self.included.iter().filter(of_topic).peekable();
        (self.fields.is_empty() || self.fields.iter().any(|field| field == name))
            && (included.peek().is_none() || included.any(|(_, field)| field == name))
            && !self
                .excluded
                .iter()
                .filter(of_topic)
                .any(|(_, field)| field == name)
    }

    /// Decides what a record does to the table of its topic.
    pub(crate) fn row<'a>(
        &'a self,
        table: &'a TableName,
        record: &'a SinkRecord,
        event: Option<ChangeEvent<'a>>,
        place: &'a Coordinates,
    ) -> Result<Row<'a>, Reason> {
        let key = record.record.key.view();
        let value = record.record.value.view();
        let operation = event.map(|event| event.operation);
        let is_event = event.is_some() || self.is_debezium;
        let refuse = |text: &str| Reason::Record(text.to_owned());
        let row = |change, keys, others| Row {
            table,
            rules: self,
            change,
            is_event,
            keys,
            others,
        };

        if operation == Some(Operation::Truncate) {
            let advice = "the record is a truncate event; use Debezium's sink class with \
                 truncate.enabled=true to delete all rows, or with false to skip it";
            return self
                .truncate
                .then(|| row(Change::Delete, Vec::new(), Vec::new()))
                .ok_or_else(|| refuse(advice));
        }

        if value.value.is_null() || operation == Some(Operation::Delete) {
            return match (self.delete, self.key_mode) {
                (true, KeyMode::RecordKey) => {
                    let keys = Some(self.keys_of_record(key)?).filter(|keys| !keys.is_empty());
                    Ok(row(
                        Change::Delete,
                        keys.ok_or_else(|| refuse("the record's key has no fields"))?,
                        Vec::new(),
                    ))
                }
                _ if event.is_some() => Err(refuse(
                    "the record is a delete event; set delete.enabled=true and \
                     pk.mode=record_key to delete its row",
                )),
                _ => Err(refuse(
                    "the record has no value; set delete.enabled=true and pk.mode=record_key to \
                     delete its row, or drop such records with a Filter and the predicate \
                     RecordIsTombstone",
                )),
            };
        }

        // In a change event, a null is what the source has.
        let mut others = event.map_or_else(
            || self.fields_of_value(value),
            |event| fields(event.row, "value"),
        )?;
        let keys: Vec<FieldValue<'_>> = match self.key_mode {
            KeyMode::None => Vec::new(),
            KeyMode::Kafka => {
                let names = (0..3).map(|index| {
                    self.key_fields
                        .get(index)
                        .map_or(COORDINATES[index], String::as_str)
                });
                let values = COORDINATE_SCHEMAS.iter().zip(&place.0);
                let values = values.map(|(schema, value)| View {
                    schema: Some(schema),
                    value,
                });
                names
                    .zip(values)
                    .map(|(name, value)| FieldValue { name, value })
                    .collect()
            }
            KeyMode::RecordKey => self.keys_of_record(key)?,
            KeyMode::RecordValue => self.chosen(&others, "value")?,
        };

        let is_chosen =
            !(self.fields.is_empty() && self.included.is_empty() && self.excluded.is_empty());
        others.retain(|field| {
            (!is_chosen || self.is_written(&record.record.topic, field.name))
                && keys.iter().all(|key| key.name != field.name)
        });

        let is_unchanged = |field: &mut FieldValue<'_>| is_placeholder(field.value);
        let unchanged = if is_event {
            others.extract_if(.., is_unchanged).collect()
        } else {
            Vec::new()
        };

        if let Some(field) = unchanged.first().filter(|_| {
            operation == Some(Operation::Create) && self.insert_mode != InsertMode::Insert
        }) {
            return Err(Reason::Record(format!(
                "the key of a row has changed, and its event lacks the large value of `{}`; give \
                 the source table REPLICA IDENTITY FULL",
                field.name
            )));
        }

        let change = match self.insert_mode {
            // The row is there, and keeps the values that the event lacks.
            InsertMode::Upsert
                if !unchanged.is_empty() && !others.is_empty() && event.is_some() =>
            {
                Change::Update
            }
            InsertMode::Insert if self.key_mode == KeyMode::Kafka => Change::InsertOnce,
            InsertMode::Insert => Change::Insert,
            InsertMode::Upsert => Change::Upsert,
            InsertMode::Update => Change::Update,
        };

        if keys.is_empty() && others.is_empty() || others.is_empty() && change == Change::Update {
            return Err(refuse("the record has no fields to write"));
        }
        Ok(row(change, keys, others))
    }

    fn fields_of_value<'a>(&'a self, value: View<'a>) -> Result<Vec<FieldValue<'a>>, Reason> {
        if let (Some(name), false) = (
            &self.plain_column,
            matches!(value.value, Value::Struct(_) | Value::Map(_)),
        ) {
            return Ok(vec![FieldValue { name, value }]);
        }

        let mut fields = fields(value, "value")?;
        for field in &mut fields {
            let is_required = field.value.schema.is_some_and(|it| !it.is_optional());
            if self.replace_null || is_required {
                field.value = field.value.or_default();
            }
        }
        Ok(fields)
    }

    fn keys_of_record<'a>(&'a self, key: View<'a>) -> Result<Vec<FieldValue<'a>>, Reason> {
        let refuse = |text: &str| Reason::Record(text.to_owned());
        match key.value {
            Value::Null => Err(refuse(
                "the record has no key, and pk.mode=record_key needs one; set it with ValueToKey",
            )),
            Value::Struct(_) | Value::Map(_) => self.chosen(&fields(key, "key")?, "key"),
            _ => match self.key_fields.as_slice() {
                [name] => Ok(vec![FieldValue { name, value: key }]),
                _ => Err(refuse(
                    "the record's key is a plain value; name its column with a single name in \
                     pk.fields",
                )),
            },
        }
    }

    fn chosen<'a>(
        &self,
        fields: &[FieldValue<'a>],
        part: &str,
    ) -> Result<Vec<FieldValue<'a>>, Reason> {
        if self.key_fields.is_empty() {
            return Ok(fields.to_vec());
        }
        let find = |name: &String| {
            let found = fields.iter().find(|field| field.name == name).copied();
            found.ok_or_else(|| {
                Reason::Record(format!(
                    "the record's {part} has no field `{name}`, which pk.fields names"
                ))
            })
        };
        self.key_fields.iter().map(find).collect()
    }
}

/// The fields of a struct or a map.
fn fields<'a>(data: View<'a>, part: &str) -> Result<Vec<FieldValue<'a>>, Reason> {
    match data.value {
        Value::Struct(_) => Ok(data
            .fields()
            .map(|(name, value)| FieldValue { name, value })
            .collect()),
        Value::Map(entries) => {
            let entries = entries.iter().map(|(name, value)| {
                let name = name
                    .as_str()
                    .ok_or_else(|| Reason::Record(format!("a field of the {part} has no name")))?;
                Ok(FieldValue {
                    name,
                    value: View {
                        schema: None,
                        value,
                    },
                })
            });
            entries.collect()
        }
        other => {
            let text: String = other.to_string().chars().take(100).collect();
            Err(Reason::Record(format!(
                "the record's {part} is `{text}`, not an object with fields; put it into one \
                 with HoistField"
            )))
        }
    }
}

impl<'a> Row<'a> {
    pub(crate) fn is_delete(&self) -> bool {
        self.change == Change::Delete
    }

    /// Whether it is the whole row of a change event.
    pub(crate) fn is_captured_upsert(&self) -> bool {
        self.is_event && self.change == Change::Upsert
    }

    /// The columns that a new table needs. A record without a schema has none.
    pub(crate) fn columns(&self) -> Option<Vec<NewColumn<'a>>> {
        let column = |field: &FieldValue<'a>, key| {
            let is_epoch = self.rules.epoch_fields.contains(field.name);
            Some(NewColumn {
                name: field.name,
                schema: field.value.schema?,
                key,
                is_epoch,
                is_event: self.is_event || self.rules.has_named_types,
            })
        };
        let keys = self.keys.iter().map(|field| column(field, true));
        keys.chain(self.others.iter().map(|field| column(field, false)))
            .collect()
    }

    /// Makes the parameters for a table that the database has. The shape is `None` if it is that of
    /// the last row.
    pub(crate) fn fit(
        &self,
        table: Option<&Table>,
        zone: &Zone,
        last: Option<&Shape>,
    ) -> Result<(Option<Shape>, Vec<Cell>), Reason> {
        let table = table.ok_or_else(|| Reason::NoTable(self.table.clone()))?;
        let fields = || self.keys.iter().chain(&self.others);

        // Fields mostly have the order of the columns, so a wide table needs no search for each of
        // them.
        let mut rest = table.columns.iter();
        let mut columns = Vec::with_capacity(self.keys.len() + self.others.len());
        let mut missing = Vec::new();
        for field in fields() {
            let next = rest
                .as_slice()
                .iter()
                .take(self.keys.len() + 1)
                .position(|it| it.name == field.name);
            match next.map_or_else(|| table.column(field.name), |skipped| rest.nth(skipped)) {
                Some(column) => columns.push(column),
                None => missing.push(field.name.to_owned()),
            }
        }

        if !missing.is_empty() {
            return Err(Reason::NoColumns {
                table: self.table.clone(),
                missing,
            });
        }

        let (keys, others) = columns.split_at(self.keys.len());
        let same_names = |names: &[String], columns: &[&Column]| {
            names.iter().eq(columns.iter().map(|column| &column.name))
        };
        let same = last.is_some_and(|last| {
            last.table == *self.table
                && last.change == self.change
                && same_names(&last.keys, keys)
                && same_names(&last.others, others)
        });
        let names = |columns: &[&Column]| {
            columns
                .iter()
                .map(|column| column.name.clone())
                .collect::<Vec<_>>()
        };

        if !same && self.change == Change::Upsert && !table.is_unique(&names(keys)) {
            let keys = list(&names(keys));
            return Err(Reason::Table(format!(
                "table `{}` has no primary key or unique index on {keys}, which \
                 insert.mode=upsert needs; create one, or name the columns of its key in \
                 pk.fields",
                self.table
            )));
        }

        let target = Target {
            table,
            dialect: self.rules.dialect,
            zone,
            is_event: self.is_event,
        };
        let cell = |(field, column): (&FieldValue<'_>, &&Column)| {
            let epoch = &self.rules.epoch_fields;
            let is_plain = !self.is_event && column.kind == Kind::String;
            let cell = if epoch.contains(field.name) {
                fit_epoch(field.value, epoch.per_microsecond, column, zone)
            } else if let Value::Timestamp(millis) = field.value.value
                && !self.rules.is_zone_set
                && table.instants.contains(&column.name)
            {
                Ok(Cell::Instant(millis.saturating_mul(1000)))
            } else if let Some(cell) =
                change_event::meaning(field.value, column, target).filter(|_| !is_plain)
            {
                Ok(cell)
            } else {
                fit(field.value, column, zone)
            };
            cell.and_then(|cell| keep_digits(cell, column, self.rules.dialect))
                .map_err(|mismatch| Reason::Record(format!("field `{}`: {mismatch}", field.name)))
        };

        let mut parameters = Vec::with_capacity(columns.len());
        for pair in fields().zip(&columns) {
            parameters.push(cell(pair)?);
        }
        if self.change == Change::Update {
            parameters.rotate_left(keys.len());
        }

        let shape = || {
            let keys = names(keys);
            let others = names(others);
            let has_other_key = matches!(self.change, Change::Upsert | Change::InsertOnce)
                && table.is_unique(&keys)
                && table.has_other_key(&keys, &others);
            Shape {
                table: self.table.clone(),
                change: self.change,
                keys,
                others,
                has_other_key,
                spares_heirs: false,
            }
        };
        Ok(((!same).then(shape), parameters))
    }
}
