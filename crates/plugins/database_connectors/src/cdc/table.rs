//! Pure: a captured table. It has the topic and the schemas of its events, and converts its rows.

use super::{
    field::{Kind, structure},
    flavor::Flavor,
    hiding,
    mask::Mask,
    names::{self, TableId},
    settings::{OnFailure, Settings, UnknownTypes},
};
use bytes::Bytes;
use connect_api::{Error, Result};
use schema::data::{Data, Schema, Value};
use std::sync::Arc;

/// A value as the database delivers it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Raw {
    #[default]
    Null,
    /// The log leaves it out, because it is large and the update did not change it.
    Unchanged,
    /// The log leaves it out, because it does not identify the row.
    Absent,
    Text(Bytes),
}

/// One value for each column of a [`Description`].
pub(super) type Row = Vec<Raw>;

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Column {
    pub(super) name: String,
    pub(super) kind: Kind,
    pub(super) optional: bool,
    /// The text of its default value.
    pub(super) default: Option<Vec<u8>>,
    pub(super) type_name: String,
    /// The declared maximum length of a text.
    pub(super) length: Option<usize>,
    /// The labels of an `ENUM` or `SET` in MySQL's catalog.
    pub(super) labels: Vec<String>,
}

/// What the database says about a table.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Description {
    pub(super) id: TableId,
    pub(super) columns: Vec<Column>,
    /// Indexes of `columns`.
    pub(super) primary_key: Vec<usize>,
    /// Whether PostgreSQL lets rows share that key until a statement or transaction ends.
    pub(super) is_key_deferrable: bool,
    /// How a `FROM` clause names it.
    pub(super) from: String,
    /// The condition for its rows in a publication.
    pub(super) condition: Option<String>,
}

impl Description {
    pub(super) fn position(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| column.name == name)
    }
}

#[derive(Debug)]
struct Field {
    column: usize,
    mask: Option<Mask>,
    /// Its value where the log has none. Null if it is optional.
    fallback: Value,
}

#[derive(Debug)]
pub(super) struct Table {
    pub(super) description: Description,
    pub(super) topic: Arc<str>,
    pub(super) envelope: Arc<Schema>,
    key_schema: Option<Arc<Schema>>,
    key: Vec<Field>,
    fields: Vec<Field>,
    settings: Arc<Settings>,
}

/// Returns the schema of the field `transaction` of an event.
pub fn transaction_block() -> Schema {
    let orders = ["total_order", "data_collection_order"].map(|name| (name, Schema::int64()));
    let fields = [("id", Schema::string())].into_iter().chain(orders);
    structure(fields)
        .with_name("event.block")
        .with_version(1)
        .optional()
}

impl Table {
    pub(super) fn new(mut description: Description, settings: &Arc<Settings>) -> Result<Self> {
        hiding::check_table(&description, settings)?;
        check_key_columns(&description, settings)?;
        if settings.unknown_types == UnknownTypes::Text {
            read_unknown_types_as_text(&mut description, settings);
        }

        let Description { id, columns, .. } = &description;
        let topic = names::topic(
            &[&settings.prefix, &id.namespace, &id.name],
            &settings.delimiter,
        );
        let name = |suffix| {
            settings
                .schema_names
                .schema_name(&format!("{topic}.{suffix}"))
        };
        let build = |indexes: &[usize], is_key| {
            let mut builder = Schema::structure();
            let mut fields = Vec::new();
            for index in indexes {
                let (field, schema) = field(&description, *index, is_key, settings)?;
                builder = builder.field(
                    settings.field_names.field_name(&columns[*index].name),
                    schema,
                );
                fields.push(field);
            }

            let schema = builder.build().map_err(|error| {
                Error::new(format!(
                    "table `{id}`: {error}; choose another field.name.adjustment.mode"
                ))
            })?;
            Ok::<_, Error>((fields, schema))
        };

        let key = key_columns(&description, settings);
        hiding::check_key(&description, &key, settings)?;
        let (key, key_schema) = build(&key, true)?;
        let (fields, row) = build(&value_columns(&description, settings), false)?;
        let row = Arc::new(row.with_name(name("Value")).optional());
        let envelope = Schema::structure()
            .field("before", Arc::clone(&row))
            .field("after", row)
            .field("source", settings.flavor.source_schema())
            .field("transaction", transaction_block())
            .field("op", Schema::string());
        let times = ["ts_ms", "ts_us", "ts_ns"].into_iter();
        let envelope = times
            .fold(envelope, |all, name| {
                all.field(name, Schema::int64().optional())
            })
            .build()?;
        Ok(Self {
            envelope: envelope.with_name(name("Envelope")).with_version(2).into(),
            key_schema: (!key.is_empty()).then(|| key_schema.with_name(name("Key")).into()),
            topic: topic.into(),
            description,
            key,
            fields,
            settings: Arc::clone(settings),
        })
    }

    pub(super) fn id(&self) -> &TableId {
        &self.description.id
    }

    pub(super) fn has_key(&self) -> bool {
        self.key_schema.is_some()
    }

    /// Whether the key of events is a deferrable primary key.
    pub(super) fn has_deferrable_key(&self) -> bool {
        let columns = self.key.iter().map(|field| &field.column);
        self.description.is_key_deferrable
            && self.has_key()
            && columns.eq(&self.description.primary_key)
    }

    /// Whether events have this column.
    pub(super) fn uses(&self, column: usize) -> bool {
        self.fields
            .iter()
            .chain(&self.key)
            .any(|field| field.column == column)
    }

    /// Makes each column optional that is null in this row. The catalog can be newer than the log,
    /// and then says `NOT NULL` too early.
    pub(super) fn admit(&mut self, row: &Row) -> Result<()> {
        let columns = &self.description.columns;
        let is_lenient = self.settings.on_bad_value != OnFailure::Fail;
        let is_null = |index: &usize| {
            !columns[*index].optional
                && (row[*index] == Raw::Null
                    || is_lenient && self.convert(*index, &row[*index]).is_err())
        };
        let nulls: Vec<usize> = self
            .fields
            .iter()
            .chain(&self.key)
            .map(|it| it.column)
            .filter(is_null)
            .collect();

        if !nulls.is_empty() {
            let mut description = self.description.clone();
            nulls
                .into_iter()
                .for_each(|index| description.columns[index].optional = true);
            *self = Self::new(description, &self.settings)?;
        }
        Ok(())
    }

    /// Returns the key of a row. The error says why it has none.
    pub(super) fn key(&self, row: &Row) -> Result<Data, String> {
        let Some(schema) = &self.key_schema else {
            return Ok(Data::null());
        };
        let value = |field: &Field| match &row[field.column] {
            Raw::Absent | Raw::Unchanged => Err(self.left_out(field.column)),
            raw => self
                .convert(field.column, raw)
                .map(|value| field.or_fallback(value)),
        };
        let values = self.key.iter().map(value).collect::<Result<_, _>>()?;
        Ok(Data::new(Arc::clone(schema), Value::Struct(values)))
    }

    /// Returns the struct for `before` or `after`. The error says which value does not fit.
    pub(super) fn value(&self, row: &Row) -> Result<Value, String> {
        let mut values = Vec::with_capacity(self.fields.len());
        for field in &self.fields {
            let raw = &row[field.column];
            let value = match (self.convert(field.column, raw), self.settings.on_bad_value) {
                (Ok(value), _) => value,
                (Err(reason), OnFailure::Fail) => {
                    return Err(format!(
                        "{reason}, or set event.converting.failure.handling.mode=warn for null"
                    ));
                }
                (Err(reason), mode) => {
                    mode.log(&format!("a field is null: {reason}"));
                    Value::Null
                }
            };
            values.push(match &field.mask {
                Some(mask) if *raw != Raw::Unchanged => mask.apply(
                    field.or_fallback(value),
                    self.description.columns[field.column].length,
                ),
                _ => field.or_fallback(value),
            });
        }
        Ok(Value::Struct(values.into()))
    }

    fn convert(&self, index: usize, raw: &Raw) -> Result<Value, String> {
        let column = &self.description.columns[index];
        let modes = &self.settings.modes;
        match raw {
            Raw::Null | Raw::Absent => Ok(Value::Null),
            Raw::Unchanged => column
                .kind
                .placeholder(modes)
                .ok_or_else(|| self.left_out(index)),
            Raw::Text(text) => column.kind.value(text, modes).ok_or_else(|| {
                let shown = String::from_utf8_lossy(&text[..text.len().min(60)]);
                let id = self.id();
                let name = &column.name;
                let advice = column.kind.advice();
                format!("the value `{shown}` of `{id}.{name}` does not fit its field; {advice}")
            }),
        }
    }

    fn left_out(&self, index: usize) -> String {
        let id = self.id();
        let name = &self.description.columns[index].name;
        format!(
            "the log does not have the value of `{id}.{name}`; skip this change with \
             event.processing.failure.handling.mode=warn, and for later ones run: {}",
            self.settings.flavor.full_rows(id)
        )
    }
}

impl Field {
    fn or_fallback(&self, value: Value) -> Value {
        if value.is_null() {
            self.fallback.clone()
        } else {
            value
        }
    }
}

/// The key keeps Debezium's bytes, because they decide the partition of a row.
fn read_unknown_types_as_text(description: &mut Description, settings: &Settings) {
    if description
        .columns
        .iter()
        .all(|it| it.kind != Kind::Unknown)
    {
        return;
    }

    let key = key_columns(description, settings);
    for (index, column) in description.columns.iter_mut().enumerate() {
        if column.kind == Kind::Unknown && !key.contains(&index) {
            column.kind = Kind::Text;
            // Debezium's schema lacks the field, and can gain only an optional one.
            column.optional = true;
        }
    }
}

/// Fails if a table has only some of the columns that `message.key.columns` names for it. Different
/// rows would share the shorter key, and replace each other in a compacted topic or a copy.
fn check_key_columns(description: &Description, settings: &Settings) -> Result<()> {
    let id = description.id.to_string();
    let mut has_any = false;
    let mut missing = None;
    for (tables, name, pattern) in &settings.key_columns {
        if !tables.matches(&id) {
            continue;
        }
        if description
            .columns
            .iter()
            .any(|it| pattern.matches(&it.name))
        {
            has_any = true;
        } else {
            missing = missing.or(Some(name));
        }
    }

    let Some(name) = missing else {
        return Ok(());
    };
    let problem =
        format!("message.key.columns names `{name}`, which the table `{id}` does not have");
    if has_any {
        return Err(Error::new(format!(
            "{problem}, so different rows could get the same key; correct or remove the name, or \
             write (OLD|NEW) for a renamed column"
        ))
        .without_restart());
    }

    // A pattern for many tables can name a column that only some have.
    settings.report.warn(format!(
        "{problem}, so its events have its primary key, if it has one"
    ));
    Ok(())
}

fn key_columns(description: &Description, settings: &Settings) -> Vec<usize> {
    let id = description.id.to_string();
    let mut chosen = Vec::new();
    for (_, _, pattern) in settings
        .key_columns
        .iter()
        .filter(|(tables, ..)| tables.matches(&id))
    {
        let columns = &description.columns;
        let new: Vec<_> = (0..columns.len())
            .filter(|index| pattern.matches(&columns[*index].name))
            .filter(|index| !chosen.contains(index))
            .collect();
        chosen.extend(new);
    }

    if chosen.is_empty() {
        description.primary_key.clone()
    } else {
        chosen
    }
}

fn value_columns(description: &Description, settings: &Settings) -> Vec<usize> {
    let is_wanted = |index: &usize| {
        let Column { name, kind, .. } = &description.columns[*index];

        // MariaDB's log has a hidden column for each unique index on a long text.
        let is_hidden = settings.flavor != Flavor::Postgres && name.starts_with("DB_ROW_HASH_");
        let name = format!("{}.{name}", description.id);
        let is_left_out = *kind == Kind::Unknown && settings.unknown_types == UnknownTypes::LeftOut;
        !is_hidden && !is_left_out && settings.columns.allows(&name)
    };
    (0..description.columns.len()).filter(is_wanted).collect()
}

fn field(
    description: &Description,
    index: usize,
    is_key: bool,
    settings: &Settings,
) -> Result<(Field, Schema)> {
    let column = &description.columns[index];
    let modes = &settings.modes;
    let name = format!("{}.{}", description.id, column.name);
    let mut schema = column.kind.schema(modes).with_optional(column.optional);
    let default = column
        .default
        .as_ref()
        .and_then(|text| column.kind.value(text, modes));
    let default = default.filter(|value| !value.is_null() && schema.kind().is_primitive());
    let mask = mask_of(column, &name, is_key, settings)?;
    if let Some(mask) = mask {
        schema = mask.mark(schema);
    }
    let typed = format!("{}.{}", description.id, column.type_name);
    if !is_key
        && (settings.propagated_columns.matches(&name) || settings.propagated_types.matches(&typed))
    {
        schema = with_source_type(schema, column);
    }

    if let Some(default) = &default {
        schema = schema
            .clone()
            .with_default(default.clone())
            .unwrap_or(schema);
    }

    let fallback = default
        .or_else(|| column.kind.value(column.kind.zero(), modes))
        .filter(|_| !column.optional);
    let field = Field {
        column: index,
        mask: mask.cloned(),
        fallback: fallback.unwrap_or_default(),
    };
    Ok((field, schema))
}

/// Returns the mask of a column with this full name. Fails if that could not hide its values.
fn mask_of<'a>(
    column: &Column,
    name: &str,
    is_key: bool,
    settings: &'a Settings,
) -> Result<Option<&'a Mask>> {
    let Some((_, mask)) = settings.masks.iter().find(|(it, _)| it.matches(name)) else {
        return Ok(None);
    };
    let is_text = matches!(
        column.kind,
        Kind::Text | Kind::Named(_) | Kind::Enum(_) | Kind::Set(_)
    );
    let is_bytes = matches!(column.kind, Kind::Bytes | Kind::HexBytes | Kind::Unknown);

    match mask {
        // It only limits the size of values.
        Mask::Truncate(_) => Ok((!is_key && (is_text || is_bytes)).then_some(mask)),
        _ if is_key => Err(Error::new(format!(
            "`{name}` cannot be masked, because it is in the key of events; choose another key \
             with message.key.columns, or remove the mask"
        ))),
        _ if !is_text => Err(Error::new(format!(
            "`{name}` cannot be masked, because its type {} is no text; name it in \
             column.exclude.list in place of the mask",
            column.type_name
        ))),
        _ => Ok(Some(mask)),
    }
}

fn with_source_type(schema: Schema, column: &Column) -> Schema {
    let (length, scale) = match column.kind {
        Kind::Decimal { precision, scale } => {
            (Some(precision.to_string()), Some(scale.to_string()))
        }
        _ => (column.length.map(|length| length.to_string()), None),
    };
    let kind = Some(column.type_name.to_uppercase());
    let name = Some(column.name.clone());
    let parameters = [
        ("type", kind),
        ("length", length),
        ("scale", scale),
        ("name", name),
    ];
    parameters
        .into_iter()
        .fold(schema, |schema, (key, value)| match value {
            Some(value) => schema.with_parameter(format!("__debezium.source.column.{key}"), value),
            None => schema,
        })
}

/// Returns about how many bytes the record of a row takes.
pub(super) fn size(row: &Row) -> usize {
    row.iter()
        .map(|raw| {
            if let Raw::Text(text) = raw {
                text.len() + 24
            } else {
                24
            }
        })
        .sum()
}
