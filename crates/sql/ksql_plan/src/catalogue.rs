//! Pure: what exists, and what may change.
//!
//! The [`Catalogue`] holds streams, tables, named types and running queries. It changes only by
//! [`Catalogue::apply`], which applies a [`DdlCommand`] as the command topic has it.
mod encodings;
mod evolution;
mod formats;
mod properties;
mod schema;
mod timing;
mod views;

pub use self::encodings::ColumnEncoding;
pub use self::formats::{
    EARLIER_ENCODING, ENVELOPE, Feature, Format, FormatInfo, Formats, READER_SCHEMA_ID,
};
pub(crate) use self::formats::{has_map, map_key};
pub(crate) use self::properties::feature;
pub use self::properties::{SourceProperties, WindowInfo, WindowKind};
pub use self::schema::{PSEUDO_COLUMNS, Schema, WINDOW_BOUNDS, is_system_column};

pub use self::timing::DeclaredTiming;

use crate::{
    plan::DdlCommand,
    text::{Column, Error, Field, SourceKind, SqlType, nearest, quoted},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};

/// The column that a record's timestamp comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimestampColumn {
    /// The name of the column.
    pub column: String,
    /// The date pattern, if the column is a STRING.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<String>,
}

/// A stream or a table.
#[derive(Clone, Debug, PartialEq)]
pub struct Source {
    /// The name in statements.
    pub name: String,
    /// Whether it is a stream or a table.
    pub kind: SourceKind,
    /// The columns.
    pub schema: Schema,
    /// The name of the topic.
    pub topic: String,
    /// The formats of keys and values.
    pub formats: Formats,
    /// The window in its keys, if it is windowed.
    pub window: Option<WindowInfo>,
    /// The column that replaces the timestamp of each record.
    pub timestamp: Option<TimestampColumn>,
    /// Made by CREATE SOURCE: nothing may be written to it.
    pub read_only: bool,
    /// Made by a query, and not from a topic that others write.
    pub derived: bool,
}

/// The streams, tables and named types, and which of them the persistent queries use.
#[derive(Clone, Debug, Default)]
pub struct Catalogue {
    sources: BTreeMap<String, Arc<Source>>,
    types: BTreeMap<String, SqlType>,
    views: BTreeMap<String, Arc<crate::text::Query>>,
    /// What each running query reads and writes.
    queries: BTreeMap<String, QueryUsage>,
}

/// The sources that a persistent query keeps from being dropped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryUsage {
    /// The names of the sources that it reads.
    pub reads: Vec<String>,
    /// The stream that an INSERT INTO query writes.
    pub writes: Option<String>,
}

impl Catalogue {
    /// Returns the stream or table with this name.
    pub fn source(&self, name: &str) -> Option<&Arc<Source>> {
        self.sources.get(name)
    }

    /// Returns all streams and tables, ordered by name.
    pub fn sources(&self) -> impl Iterator<Item = &Arc<Source>> {
        self.sources.values()
    }

    /// Returns the types of CREATE TYPE, ordered by name.
    pub fn types(&self) -> impl Iterator<Item = (&str, &SqlType)> {
        self.types.iter().map(|(name, kind)| (name.as_str(), kind))
    }

    /// The source whose name was most likely meant.
    pub fn near(&self, name: &str) -> Option<String> {
        let upper = name.to_uppercase();
        if upper != name && self.sources.contains_key(&upper) {
            return Some(format!(
                "Did you mean {upper}? Hint: try removing double quotes from the source name."
            ));
        }

        if let Some(known) = self
            .sources
            .keys()
            .find(|known| known.to_uppercase() == name && *known != name)
        {
            return Some(format!(
                "Did you mean \"{known}\"? Hint: wrap the source name in double quotes to make \
                 it case-sensitive."
            ));
        }

        let near = nearest(name, self.sources.keys().map(String::as_str))?;
        Some(format!("Did you mean {near}?"))
    }

    /// Puts the types that CREATE TYPE has made in the place of their names.
    pub fn resolved(&self, kind: &SqlType) -> Result<SqlType, Error> {
        Ok(match kind {
            SqlType::Named(name) => match self.types.get(name) {
                Some(kind) => kind.clone(),
                None => {
                    let basic = [
                        "BOOLEAN",
                        "INTEGER",
                        "BIGINT",
                        "DOUBLE",
                        "STRING",
                        "BYTES",
                        "TIMESTAMP",
                        "DECIMAL",
                    ];
                    let near = nearest(name, self.types.keys().map(String::as_str).chain(basic));
                    let message = format!("Cannot resolve unknown type: {name}");
                    return Err(Error::new(message).suggest(near));
                }
            },
            SqlType::Array(item) => SqlType::array(self.resolved(item)?),
            SqlType::Map(key, value) => SqlType::map(self.resolved(key)?, self.resolved(value)?),
            SqlType::Struct(fields) => {
                let field = |field: &Field| {
                    Ok(Field {
                        name: field.name.clone(),
                        kind: self.resolved(&field.kind)?,
                    })
                };
                SqlType::Struct(
                    fields
                        .iter()
                        .map(field)
                        .collect::<Result<Vec<_>, Error>>()?
                        .into(),
                )
            }
            plain => plain.clone(),
        })
    }

    /// Notes a query that runs.
    pub fn start_query(&mut self, id: impl Into<String>, uses: QueryUsage) {
        self.queries.insert(id.into(), uses);
    }

    /// Forgets a query, so that its sources can be dropped.
    pub fn end_query(&mut self, id: &str) {
        self.queries.remove(id);
    }

    /// Applies a command. An error leaves everything as it was.
    pub fn apply(&mut self, command: &DdlCommand) -> Result<(), Error> {
        match command {
            DdlCommand::CreateStream(create) => {
                self.create(create.source(SourceKind::Stream), create.or_replace)
            }
            DdlCommand::CreateTable(create) => {
                self.create(create.source(SourceKind::Table), create.or_replace)
            }
            DdlCommand::DropSource { source_name } => self.drop_source(source_name),
            DdlCommand::RegisterType { type_name, kind } => {
                if let Some(known) = self.types.get(type_name) {
                    return Err(Error::new(format!(
                        "Cannot register custom type '{type_name}' since it is already \
                         registered with type: {known}"
                    )));
                }
                self.types.insert(type_name.clone(), kind.0.clone());
                Ok(())
            }
            DdlCommand::DropType { type_name } => match self.types.remove(type_name) {
                Some(_) => Ok(()),
                None => Err(Error::new(format!("Type '{type_name}' does not exist."))),
            },
            DdlCommand::AlterSource {
                source_name,
                new_columns,
                ..
            } => self.alter(source_name, &new_columns.0),
        }
    }

    /// Puts the result of a rebuilt query in the place of the old one. The caller has checked that
    /// it fits.
    pub fn swap(&mut self, command: &DdlCommand) {
        if let Some(new) = command.created_source() {
            self.sources.insert(
                new.name.clone(),
                Arc::new(Source {
                    derived: true,
                    ..new
                }),
            );
        }
    }

    /// Adds or replaces the table that a materialized view publishes. While something reads the
    /// earlier one, the new one must fit in its place.
    pub fn publish(&mut self, table: Source) -> Result<(), Error> {
        let may_be_read = self.drop_source(&table.name).is_err();
        self.create(table, may_be_read)
    }

    /// Names the column of a stream that equals the timestamps of its records.
    pub fn set_event_time(&mut self, name: &str, column: String) {
        if let Some(source) = self.sources.get_mut(name) {
            Arc::make_mut(source).timestamp = Some(TimestampColumn {
                column,
                format: None,
            });
        }
    }

    fn create(&mut self, new: Source, or_replace: bool) -> Result<(), Error> {
        if self.views.contains_key(&new.name) {
            let kind = new.kind.to_string().to_lowercase();
            return Err(Error::new(format!(
                "Cannot add {kind} '{}': A view with the same name already exists",
                new.name
            )));
        }

        if let Some(old) = self.sources.get(&new.name) {
            let kind = new.kind.to_string().to_lowercase();
            let old_kind = old.kind.to_string().to_lowercase();
            let name = &new.name;
            if !or_replace {
                let message = format!(
                    "Cannot add {kind} '{name}': A {old_kind} with the same name already exists"
                );
                return Err(Error::new(message));
            }
            // A persistent query keeps its plan, and would skip the numbers that no longer fit it.
            let is_read = self.queries.values().any(|it| it.reads.contains(name));
            let widened = (!is_read).then(|| old.widened_like(&new));
            if let Some(reason) = widened.as_ref().unwrap_or(old).difference(&new) {
                return Err(Error::new(format!("Cannot upgrade data source: {reason}")));
            }
        }

        self.sources.insert(new.name.clone(), Arc::new(new));
        Ok(())
    }

    fn drop_source(&mut self, name: &str) -> Result<(), Error> {
        if !self.sources.contains_key(name) {
            return Err(Error::new(format!("Source {name} does not exist.")).hint(self.near(name)));
        }
        let list = |uses: &dyn Fn(&QueryUsage) -> bool| {
            let ids: Vec<&str> = self
                .queries
                .iter()
                .filter(|(_, it)| uses(it))
                .map(|(id, _)| id.as_str())
                .collect();
            ids.join(", ")
        };

        let readers = list(&|it| it.reads.iter().any(|read| read == name));
        let writers = list(&|it| it.writes.as_deref() == Some(name));
        let mut users = self
            .queries
            .values()
            .filter(|it| it.reads.iter().any(|read| read == name));

        if !readers.is_empty() && writers.is_empty() && users.all(|it| it.writes.is_none()) {
            // The id of such a query is `CSAS_NAME_NUMBER`.
            let sinks = readers
                .split(", ")
                .filter_map(|id| Some(id.split_once('_')?.1.rsplit_once('_')?.0));
            return Err(Error::new(format!(
                "Cannot drop {name}.\nThe following streams and/or tables read from this source: [{}].\nYou need to drop \
                 them before dropping {name}.",
                sinks.collect::<Vec<_>>().join(", ")
            ))
            .hint(Some(format!("Or terminate their queries: [{readers}]."))));
        }

        if !(readers.is_empty() && writers.is_empty()) {
            return Err(Error::new(format!(
                "Cannot drop {name}.\nThe following queries read from this source: [{readers}].\nThe following queries \
                 write into this source: [{writers}].\nYou need to terminate them before dropping {name}."
            )));
        }

        self.check_no_view_reads(name)?;
        self.sources.remove(name);
        Ok(())
    }

    fn alter(&mut self, name: &str, added: &[Column]) -> Result<(), Error> {
        let old = self
            .sources
            .get(name)
            .ok_or_else(|| Error::new(format!("Source {name} does not exist.")))?;
        let mut new = Source::clone(old);
        for column in added {
            if new.schema.column(&column.name).is_some() {
                let message = format!(
                    "Cannot add column {} to schema. A column with the same name already exists.",
                    quoted(&column.name)
                );
                return Err(Error::new(message));
            }
            new.schema.0.push(column.clone());
        }

        self.sources.insert(name.to_owned(), Arc::new(new));
        Ok(())
    }
}

impl Source {
    /// Why another source cannot take the place of this one.
    fn difference(&self, new: &Source) -> Option<String> {
        let mut reasons = Vec::new();
        if self.kind != new.kind {
            reasons.push(self.not_upgradeable(
                "type",
                &format!("K{}", self.kind),
                &format!("K{}", new.kind),
            ));
        }

        if (&self.topic, self.formats.to_string(), self.window)
            != (&new.topic, new.formats.to_string(), new.window)
        {
            let topic = |source: &Source| {
                let formats = &source.formats;
                let window = source
                    .window
                    .map_or_else(String::new, |window| format!(" {window:?}"));
                format!("{} {formats}{window}", source.topic)
            };
            reasons.push(self.not_upgradeable("topic", &topic(self), &topic(new)));
        }

        let was = &self.schema;
        let is = &new.schema;
        let changed = |old: &mut dyn Iterator<Item = &Column>,
                       new: &mut dyn Iterator<Item = &Column>| {
            old.filter(|column| new.next() != Some(column))
                .map(schema::column)
                .collect::<Vec<_>>()
        };
        let keys = changed(&mut was.key(), &mut is.key());
        let values = if self.follows_registry() && !new.derived {
            Vec::new()
        } else {
            changed(&mut was.value(), &mut is.value())
        };
        let others = [values, changed(&mut was.headers(), &mut is.headers())].concat();
        let columns = if !keys.is_empty() || was.key().count() != is.key().count() {
            Some(("Key columns must be identical. The following key", keys))
        } else {
            Some(("The following", others)).filter(|(_, others)| !others.is_empty())
        };

        if let Some((start, columns)) = columns {
            let schema = self.not_upgradeable("schema", &was.to_string(), &is.to_string());
            reasons.push(format!(
                "{schema}. ({start} columns are changed, missing or reordered: [{}])",
                columns.join(", ")
            ));
        }
        Some(reasons.join("\n\tAND ")).filter(|reasons| !reasons.is_empty())
    }

    pub(crate) fn not_upgradeable(&self, property: &str, old: &str, new: &str) -> String {
        format!(
            "DataSource '{}' has {property} = {old} which is not upgradeable to {new}",
            quoted(&self.name)
        )
    }
}
