//! The levels of releases, and the level that each stored object needs.
//!
//! Whoever adds to a stored type something that the release before cannot read, or would ignore,
//! adds a line to a table here. `mainstem upgrade status` then lists the objects that have it.
use super::{
    connectors::{ManagedConnector, Role},
    definition::{Definition, DefinitionKind, ViewSource},
    relation::Relation,
    sink::{RecordLayout, ValueEncoding},
    source::{RecordFormat, TopicSource},
    waiting_sinks::ON_CASCADE,
};
use connect_api::table_sink::{NEW_COLUMNS, SCHEMAS, TRIGGERS};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What a server or a Connect worker understands. It includes all lower levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Level(pub u16);

impl Level {
    /// What ksqlDB has.
    pub const FIRST: Self = Self(1);
    /// Operators, views, functions and envelopes in ksqlDB's dialect.
    pub const OPERATORS: Self = Self(2);
    /// Rebuilds and declared timings.
    pub const REBUILDS: Self = Self(3);
    /// Schemas and views in PostgreSQL's dialect.
    pub const VIEWS: Self = Self(4);
    /// Release 0.3.0: tables, sources and sinks in that dialect, and families of views.
    pub const TABLES: Self = Self(5);
    /// Release 0.4.0: sources and sinks of events, cheaper plans, and optional columns of trunks.
    pub const EVENTS: Self = Self(6);
    /// Records in an application's own formats, retries of rejected rows, and session windows.
    pub const RECORDS: Self = Self(7);

    /// The level of this release. Connect's workers have the same in `release_level::OWN`, and
    /// brokers in `metadata::release`.
    pub const OWN: Self = Self::RECORDS;
    /// The level of the release to which an upgrade can be taken back.
    pub const PREVIOUS: Self = Self::EVENTS;
}

/// A part of a stored object that releases below some level lack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Requirement {
    pub level: Level,
    /// What a user calls it.
    pub feature: &'static str,
    pub effect: Effect,
}

/// What a release below the level does with a feature.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Effect {
    /// It skips the whole command that has stored the object.
    Unreadable,
    /// It runs the object without the feature, and so can give other results.
    Ignored,
}

/// What a user calls the feature that lets a sink outlast its input.
pub(crate) const CASCADE_OPTION: &str = "the option on_cascade";

/// What a user calls the schema in which a source reads all versions of its records.
pub(crate) const READER_SCHEMA: &str = "the reader's schema of a source";

pub(crate) const DELETED_GROUPS: &str = "DELETE on a materialized view";

/// What a user calls the feature that lets a source follow whole schemas.
pub const SCHEMA_CHOICE: &str = "FOR TABLES IN SCHEMA";

/// Whether the settings of a source have [`SCHEMA_CHOICE`], with which release 0.4.0 cannot run it.
pub fn chooses_schemas(settings: &BTreeMap<String, String>) -> bool {
    let setting = settings.get(table::source::CHOICE_SETTING);
    table::source::choice_from_setting(setting.map(String::as_str))
        .is_ok_and(|it| !it.schemas.is_empty())
}

/// Whether an object has a feature, what a user calls that, and its effect on release 0.4.0.
type Feature = (bool, &'static str, Effect);

impl Relation {
    /// Returns what it needs beyond [`Level::PREVIOUS`], also in a generation that is being built.
    pub fn requirements(&self) -> BTreeSet<Requirement> {
        let mut features = Vec::new();
        if let Some(source) = self.source() {
            features.extend(source_features(&source.rows));
        }
        if self.is_unlisted() {
            let queries = [&self.query, self.latest_query()];
            features.push((
                queries.iter().any(|it| it.option(ON_CASCADE).is_some()),
                CASCADE_OPTION,
                Effect::Ignored,
            ));
            features.push((
                self.inputs().any(|it| self.awaited_as(it).is_some()),
                "a sink that waits for its input",
                Effect::Unreadable,
            ));
        }
        for definition in self.definitions() {
            add_view_features(definition, &mut features);
        }

        let used = features.into_iter().filter(|(is_used, ..)| *is_used);
        used.map(|(_, feature, effect)| Requirement {
            level: Level::RECORDS,
            feature,
            effect,
        })
        .collect()
    }
}

impl ManagedConnector {
    /// Returns the features of a sink of tables that release 0.4.0 ignores.
    pub fn copy_features(&self) -> impl Iterator<Item = &'static str> {
        let has = |key: &str, value: &str| self.settings.get(key).is_some_and(|it| it == value);
        let leaves_out =
            matches!(&self.role, Role::SchemaSink { except, .. } if !except.is_empty());
        let features = [
            (leaves_out, "a sink with EXCEPT TABLES"),
            (has(SCHEMAS, "keep"), "schemas = 'keep'"),
            (has(TRIGGERS, "skip"), "triggers = 'skip'"),
            (has(NEW_COLUMNS, "add"), "new_columns = 'add'"),
        ];
        features
            .into_iter()
            .filter_map(|(is_used, feature)| is_used.then_some(feature))
    }
}

fn add_view_features(view: &Definition, features: &mut Vec<Feature>) {
    let branch = view.family().map(|family| &family.branch);
    features.push((
        view.plan.needs_records_release() || branch.is_some_and(|it| it.needs_records_release()),
        "SESSION, late_after, a LEFT JOIN of streams without EMIT ON WINDOW CLOSE, or an edit that \
         has converted a table's numbers or removed a total that can fail",
        Effect::Unreadable,
    ));

    // This covers a deletion that the workers have yet to carry out, which is stored after the note.
    features.push((
        view.history.has_deleted_groups,
        DELETED_GROUPS,
        Effect::Ignored,
    ));

    if let Some(output) = view.output() {
        features.extend(layout_features(&output.layout));
    }
    for source in &view.sources {
        if let ViewSource::Topic(source) = source {
            features.extend(source_features(source));
        }
    }
    if let Some(trunk) = view.trunk() {
        add_view_features(trunk, features);
    }
    if let DefinitionKind::View {
        revision: Some(revision),
        ..
    } = &view.kind
    {
        add_view_features(&revision.earlier, features);
    }
}

fn source_features(source: &TopicSource) -> [Feature; 3] {
    [
        (
            source.key_format == RecordFormat::Kafka,
            "key_format = 'kafka'",
            Effect::Unreadable,
        ),
        (
            !source.key_columns.is_empty(),
            "a source with the option key",
            Effect::Unreadable,
        ),
        (
            source.reader_schema.is_some(),
            READER_SCHEMA,
            Effect::Ignored,
        ),
    ]
}

fn layout_features(layout: &RecordLayout) -> [Feature; 4] {
    [
        (
            layout.encoding == ValueEncoding::Original,
            "format = 'original'",
            Effect::Unreadable,
        ),
        (
            layout.key_format == RecordFormat::Kafka,
            "key_format = 'kafka'",
            Effect::Unreadable,
        ),
        (
            layout.passes_tombstones,
            "tombstones = 'pass'",
            Effect::Unreadable,
        ),
        (
            layout.pinned_schemas().next().is_some(),
            "the option schema or key_schema",
            Effect::Unreadable,
        ),
    ]
}
