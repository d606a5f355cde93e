//! The statements that begin with ASSERT.
use super::{
    Bench, Result,
    records::{Part, shown, window_bytes},
};
use crate::{
    planner::insertion,
    registry::with_columns,
    state::{ExternalRequest, KsqlEngine},
};
use ksql_plan::{
    catalogue::{Catalogue, Source, WindowInfo, WindowKind},
    eval::{Scope, Scratch, compile, parse_timestamp},
    functions::Functions,
    plan::{DdlCommand, Planner, TypeText},
    text::{CreateSource, Error, Expression, InsertValues, ParsedStatement, Statement, quoted},
};
use schema::{data::Value, registry::Registry};
use serde_json::Value as Json;
use sql_catalog::engine::{Engine, Session};
use std::sync::Arc;
use streams::InputRecord;

/// Shows one property of a source.
type Property = (&'static str, fn(&Source) -> String);

const PROPERTIES: [Property; 11] = [
    ("schema", |it| it.schema.to_string()),
    ("type", |it| format!("K{}", it.kind)),
    ("kafka topic", |it| it.topic.clone()),
    ("key format", |it| it.formats.key_format.format.to_string()),
    ("key format properties", |it| {
        format!("{:?}", it.formats.key_format.as_declared().properties)
    }),
    ("value format", |it| {
        it.formats.value_format.format.to_string()
    }),
    ("value format properties", |it| {
        format!("{:?}", it.formats.value_format.as_declared().properties)
    }),
    ("value serde features", |it| {
        format!("{:?}", it.formats.value_features)
    }),
    ("timestamp column", |it| {
        it.timestamp
            .as_ref()
            .map_or("none", |it| &it.column)
            .to_owned()
    }),
    ("timestamp format", |it| {
        it.timestamp
            .as_ref()
            .and_then(|it| it.format.clone())
            .unwrap_or("none".into())
    }),
    ("window", |it| {
        it.window
            .map_or("none".to_owned(), |window| format!("{window:?}"))
    }),
];

impl Bench {
    pub(super) fn judge(&self) -> Judge<'_> {
        Judge {
            engine: &self.engine,
            session: &self.session,
            registry: self.registry(),
        }
    }

    /// ASSERT TOPIC and ASSERT SCHEMA. Nothing changes while a test waits, so they do not wait.
    pub(super) fn assert_resource(&self, request: &ExternalRequest) -> Result<()> {
        let (what, is_found, exists) = match request {
            ExternalRequest::AssertTopic {
                exists,
                topic,
                expected,
                ..
            } => {
                let found = self.topics.get(topic);
                for (name, wanted) in expected {
                    let actual = found.map(|it| {
                        if name == "partitions" {
                            it.partitions
                        } else {
                            it.replicas
                        }
                    });
                    if let Some(actual) = actual.filter(|actual| *exists && actual != wanted) {
                        return Err(Error::new(format!(
                            "Mismatched configuration for topic {topic}: For config {name}, expected {wanted} got {actual}"
                        )));
                    }
                }
                (format!("Topic {topic}"), found.is_some(), *exists)
            }
            ExternalRequest::AssertSchema {
                exists,
                subject,
                id,
                ..
            } => {
                let is_found = match (subject, id) {
                    (Some(subject), _) => (1..)
                        .map_while(|version| self.registry.version(subject, version).ok())
                        .any(|version| id.is_none_or(|id| id == version.id)),
                    (None, id) => id.is_some_and(|id| self.registry.schema(id).is_ok()),
                };
                let subject = subject
                    .as_ref()
                    .map(|name| format!(" subject name {name}"))
                    .unwrap_or_default();
                let id = id.map(|id| format!(" id {id}")).unwrap_or_default();
                (format!("Schema with{subject}{id}"), is_found, *exists)
            }
            ExternalRequest::Connect(_) => return Ok(()),
        };

        match (is_found, exists) {
            (false, true) => Err(Error::new(format!("{what} does not exist"))),
            (true, false) => Err(Error::new(format!("{what} exists"))),
            _ => Ok(()),
        }
    }
}

/// Checks sources and records, of a bench or of a server.
pub struct Judge<'a> {
    pub engine: &'a Engine,
    pub session: &'a Session,
    pub registry: Arc<dyn Registry>,
}

impl Judge<'_> {
    fn source(&self, name: &str) -> Result<&Source> {
        let source = self
            .engine
            .ksql()
            .catalogue()
            .source(name)
            .map(|source| &**source);
        source.ok_or_else(|| Error::new(format!("Source {} does not exist.", quoted(name))))
    }

    /// ASSERT STREAM and ASSERT TABLE: the statement would make an equal source, if it were not an assertion.
    pub fn assert_source(&self, parsed: &ParsedStatement, expected: &CreateSource) -> Result<()> {
        let found = self.source(&expected.name)?;
        let mut catalogue = Catalogue::default();
        for (name, kind) in self.engine.ksql().catalogue().types() {
            catalogue.apply(&DdlCommand::RegisterType {
                type_name: name.into(),
                kind: TypeText(kind.clone()),
            })?;
        }

        let settings = self.engine.settings_for(self.session);
        let create = ParsedStatement {
            statement: Statement::CreateSource(expected.clone()),
            ..parsed.clone()
        };
        let create = with_columns(&create, &settings, &self.registry)?;
        let planner = Planner {
            catalogue: &catalogue,
            functions: Functions::built_in(),
            settings: &settings,
        };
        if let Some(command) = planner.plan(&create, 0)?.and_then(|plan| plan.ddl_command) {
            catalogue.apply(&command)?;
        }

        let wanted = catalogue
            .source(&expected.name)
            .ok_or_else(|| Error::new("the assertion names no source"))?;

        // ksqlDB does not compare windows, so its tests leave them out.
        let compared = PROPERTIES
            .iter()
            .filter(|(name, _)| *name != "window" || wanted.window.is_some());
        for (name, property) in compared {
            let wanted = property(wanted);
            let actual = property(found);
            if wanted != actual {
                return Err(Error::new(format!(
                    "Expected {name} does not match actual for source {}.\n\tExpected: {wanted}\n\tActual: {actual}",
                    found.name
                )));
            }
        }
        Ok(())
    }

    /// ASSERT VALUES and ASSERT NULL VALUES: compares the named columns of the record that follows `seen` others.
    pub fn assert_record(
        &self,
        values: &InsertValues,
        is_tombstone: bool,
        (seen, next): (usize, Option<&InputRecord>),
    ) -> Result<()> {
        let source = self.source(&values.target)?;
        let registry = Arc::clone(&self.registry);
        let width = source.schema.key().count()
            + if is_tombstone {
                0
            } else {
                source.schema.value().count()
            };
        let width = if values.columns.is_empty() {
            width
        } else {
            values.columns.len()
        };

        if values.values.len() != width {
            let given = values.values.len();
            return Err(Error::new(format!(
                "Expected a value for each column. Expected {width}, got {given}"
            )));
        }

        if is_tombstone
            && source
                .schema
                .value()
                .any(|column| values.columns.contains(&column.name))
        {
            return Err(Error::new(
                "Unexpected value columns specified in ASSERT NULL VALUES.",
            ));
        }

        let bounds = Bounds::read(values).map_err(Error::new)?;
        let mut row = values.clone();
        if source.window.is_some() && !row.columns.is_empty() {
            let pairs = row.columns.into_iter().zip(row.values);
            (row.columns, row.values) = pairs.filter(|(name, _)| !Bounds::has(name)).unzip();
        }

        let inserted = insertion(
            source,
            &row,
            self.engine.ksql().functions(),
            0,
            Some(&registry),
        )?;
        let Some(found) = next else {
            return Err(Error::new(format!(
                "Expected another record, but all records have already been read: {} has only {seen} records",
                quoted(&source.name)
            )));
        };

        let mut key = inserted.key;
        if let (Some(window), Some(key)) = (source.window, &mut key) {
            key.extend(bounds.suffix(window, found.key.as_deref().unwrap_or_default()));
        }

        let has_time = values.columns.iter().any(|column| column == "ROWTIME");
        let wanted = InputRecord {
            timestamp: if has_time {
                inserted.timestamp
            } else {
                found.timestamp
            },
            key: key.map(Into::into),
            value: inserted.value.filter(|_| !is_tombstone).map(Into::into),
            ..found.clone()
        };

        if self
            .has_columns(source, (found, &wanted), &values.columns)
            .map_err(Error::new)?
        {
            return Ok(());
        }

        let shown = |record: &InputRecord| shown(record, Some(source), &registry);
        Err(Error::new(format!(
            "Expected record does not match actual.\nfound  {}\nwanted {}",
            shown(found),
            shown(&wanted)
        )))
    }

    /// Whether two records agree in their time, their window and some columns. No names stand for all columns.
    fn has_columns(
        &self,
        source: &Source,
        (found, wanted): (&InputRecord, &InputRecord),
        names: &[String],
    ) -> std::result::Result<bool, String> {
        let registry = Arc::clone(&self.registry);
        let keys = Part::key(source, &registry)?;
        let values = Part::value(source, &registry)?;
        let compared = |record: &InputRecord| {
            let key = record.key.as_deref();
            let parts =
                key.map(|key| key.split_at(key.len().saturating_sub(window_bytes(Some(source)))));
            let (key, window) = parts.unzip();
            let mut columns: Vec<Json> = Vec::new();
            for (part, bytes) in [(&keys, key), (&values, record.value.as_deref())] {
                let row = part.columns(bytes)?.unwrap_or_default();
                let named = part
                    .columns
                    .iter()
                    .filter(|it| names.is_empty() || names.contains(&it.name));
                columns.extend(named.map(|column| row[&column.name].clone()));
            }
            let window = window.unwrap_or_default().to_vec();
            Ok::<_, String>((record.timestamp, record.value.is_some(), window, columns))
        };
        Ok(compared(found)? == compared(wanted)?)
    }
}

/// The window that an assertion names. What it leaves out can be anything.
struct Bounds {
    start: Option<i64>,
    end: Option<i64>,
}

impl Bounds {
    fn has(name: &str) -> bool {
        matches!(name, "WINDOWSTART" | "WINDOWEND")
    }

    fn read(values: &InsertValues) -> std::result::Result<Self, String> {
        let find = |wanted: &str| {
            let index = values.columns.iter().position(|name| name == wanted);
            index
                .and_then(|index| values.values.get(index))
                .map(time)
                .transpose()
        };
        Ok(Self {
            start: find("WINDOWSTART")?,
            end: find("WINDOWEND")?,
        })
    }

    /// The end of the key of a record in this window. `found` is the key that it is compared with.
    fn suffix(&self, window: WindowInfo, found: &[u8]) -> Vec<u8> {
        let number = |from_end: usize| {
            let bytes = found
                .len()
                .checked_sub(from_end)
                .and_then(|at| found.get(at..at + 8));
            bytes
                .and_then(|bytes| bytes.try_into().ok())
                .map_or(0, i64::from_be_bytes)
        };

        if window.kind == WindowKind::Session {
            let start = self.start.unwrap_or(number(8));
            let end = self.end.unwrap_or(number(16));
            return [end.to_be_bytes(), start.to_be_bytes()].concat();
        }

        // The key has only the start. If the assertion names both bounds, the wrong one shows.
        let found = number(8);
        let size = window.size_ms();
        let by_start = self.start.unwrap_or(found);
        let by_end = self.end.map_or(found, |end| end - size);
        let start = if by_start == found { by_end } else { by_start };
        start.to_be_bytes().to_vec()
    }
}

/// A bound of a window: milliseconds since 1970, or text such as `2026-01-31T10:00`.
fn time(bound: &Expression) -> std::result::Result<i64, String> {
    let program = compile(bound, &Scope::new(&[], Functions::built_in()))
        .map_err(|error| error.to_string())?;
    let value = program
        .run(&[], &mut Scratch::new(0, 0))
        .map_err(|error| error.to_string())?;
    match &value {
        Value::String(text) => parse_timestamp(text).map_err(|error| error.to_string()),
        value => value
            .as_i64()
            .ok_or_else(|| format!("{bound} is not a time of a window")),
    }
}
