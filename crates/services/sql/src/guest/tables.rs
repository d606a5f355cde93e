//! ksqlDB's streams, tables and views with PostgreSQL's names and types.
use base::CollectOrdered;
use ksql::{planner::KsqlPlanner, state::KsqlEngine};
use ksql_plan::{
    catalogue::{PSEUDO_COLUMNS, Schema, Source, WINDOW_BOUNDS},
    postgres::KsqlType,
    text::{self, SourceKind, SqlType, Statement, quoted},
};
use ksql_topology::topology::RowScanner;
use parking_lot::Mutex;
use postgres_wire::PUBLIC;
use query::{Column, Table, Type};
use schema::data::Value as Datum;
use sql_catalog::engine::{Engine, Session};
use std::sync::Arc;

/// A stream or table, as a query sees it.
pub(super) struct SourceTable {
    pub source: Arc<Source>,
    pub table: Arc<Table>,
    /// One for each column of the table.
    pub fields: Vec<SourceField>,
    pub origin: Origin,
    /// Those whose rights it has.
    pub topics: Vec<String>,
    /// The columns of the latest scan, and an unused scanner for them. Building one costs more than
    /// a lookup by key.
    pub scanner: Mutex<Option<(Vec<usize>, RowScanner)>>,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Origin {
    Declaration,
    /// A topic by its bare name. Only a materialized view of an earlier release has this origin.
    Topic,
    /// The same for the schema `topics`. Each record is a row, also a tombstone.
    Records,
    /// Only the name and the schema of its source mean anything, and it has no fields.
    View,
}

pub(super) struct SourceField {
    /// The name in ksqlDB's dialect.
    pub name: String,
    pub kind: SqlType,
    /// Its index in the source's processing schema.
    pub index: usize,
    /// Whether it is milliseconds there, and a timestamp here.
    pub is_time: bool,
    /// Whether it is the text of JSON there, and `jsonb` here.
    pub is_json: bool,
    /// Whether the source's scanner reads it. Otherwise only its `part` says where it is.
    pub is_scanned: bool,
    pub part: Option<Part>,
}

/// Where in a record a column is.
#[derive(Clone)]
pub(super) enum Part {
    /// A member of a JSON object.
    Member(String),
    /// A value column of the inferred stream, and its value if the record's schema lacks it.
    Decoded(usize, Datum),
    Key(usize),
    Value,
    Headers,
    Time,
    Partition,
    Offset,
    IsDeleted,
}

impl SourceField {
    /// Whether the scanner reads it by a JSON Schema, which need not list all of its members.
    pub(super) fn may_lack_members(&self) -> bool {
        self.is_scanned
            && !self.is_json
            && matches!(self.part, Some(Part::Member(_)))
            && Type::of(&self.kind).0 == Type::Jsonb
    }
}

impl SourceTable {
    pub(super) fn new(name: &str, oid: u32, source: &Arc<Source>) -> Self {
        let is_table = source.kind == SourceKind::Table;
        let declared = source.schema.0.len();
        let mut names: Vec<&str> = source.schema.0.iter().map(|column| &*column.name).collect();
        names.extend(
            WINDOW_BOUNDS
                .map(|(name, _)| name)
                .into_iter()
                .filter(|_| source.window.is_some()),
        );

        let visible = names.len();
        // A row of a table stands for many records, so it has no partition and offset.
        names.extend(
            PSEUDO_COLUMNS
                .map(|(name, _)| name)
                .into_iter()
                .take(if is_table { 1 } else { 3 }),
        );

        let processing = source.schema.processing(source.window.is_some()).fields();
        let mut fields = Vec::new();
        let mut columns = Vec::new();
        let mut key = Vec::new();
        for (number, (name, shown)) in names.iter().zip(folded_names(&names)).enumerate() {
            let index = processing
                .iter()
                .position(|it| it.name == *name)
                .expect("a record has all these columns");
            let kind = processing[index].kind.clone();
            // After the declared columns come the bounds of the window, if any, and ROWTIME.
            let is_time = (declared..=visible).contains(&number);
            let column = column_of(&shown, if is_time { &SqlType::Timestamp } else { &kind });
            columns.push(Column {
                is_hidden: number >= visible,
                ..column
            });
            fields.push(SourceField {
                name: (*name).to_owned(),
                kind,
                index,
                is_time,
                is_json: false,
                is_scanned: true,
                part: None,
            });

            if is_table && (source.schema.is_key(name) || (declared..visible).contains(&number)) {
                key.push(number);
            }
        }

        let table = Arc::new(Table {
            oid,
            schema: PUBLIC.to_owned(),
            name: name.to_owned(),
            columns,
            key,
        });
        Self {
            source: Arc::clone(source),
            table,
            fields,
            origin: Origin::Declaration,
            topics: vec![source.topic.clone()],
            scanner: Mutex::default(),
        }
    }

    /// Returns `None` for a view that no pull query can read.
    pub(super) fn of_view(name: &str, oid: u32, view: &str, engine: &Engine) -> Option<Self> {
        let Statement::Query(query) = text::parse(&select_all(view)).ok()?.pop()?.statement else {
            return None;
        };
        let query = engine.ksql().catalogue().without_views(&query).ok()?;
        let selection = KsqlPlanner::new(engine)
            .select_without_key(&query, &Session::default())
            .ok()?;
        let first = Source::clone(
            engine
                .ksql()
                .catalogue()
                .source(selection.plan.sources.first()?)?,
        );
        let table = Table {
            oid,
            schema: PUBLIC.to_owned(),
            name: name.to_owned(),
            columns: columns_of(&selection.schema),
            key: Vec::new(),
        };
        Some(Self {
            source: Arc::new(Source {
                name: view.to_owned(),
                schema: selection.schema,
                read_only: true,
                ..first
            }),
            table: Arc::new(table),
            fields: Vec::new(),
            origin: Origin::View,
            topics: selection
                .plan
                .physical_plan
                .topics()
                .into_iter()
                .map(str::to_owned)
                .collect(),
            scanner: Mutex::default(),
        })
    }
}

/// Returns the columns of a result of the engine.
pub(crate) fn columns_of(schema: &Schema) -> Vec<Column> {
    let names = folded_names(&Vec::from_iter(schema.0.iter().map(|column| &*column.name)));
    names
        .iter()
        .zip(&schema.0)
        .map(|(name, column)| column_of(name, &column.kind))
        .collect()
}

fn column_of(name: &str, kind: &SqlType) -> Column {
    let (kind, modifier) = Type::of(kind);
    Column {
        modifier,
        ..Column::new(name, kind)
    }
}

/// Puts the names that are in upper case into lower case, unless that is another of the names.
pub(super) fn folded_names(names: &[&str]) -> Vec<String> {
    let all = names.iter().copied().collect_set();
    let fold = |name: &&str| {
        let lower = name.to_ascii_lowercase();
        let stays =
            name.bytes().any(|byte| byte.is_ascii_lowercase()) || all.contains(lower.as_str());
        if stays { (*name).to_owned() } else { lower }
    };
    names.iter().map(fold).collect()
}

pub(super) fn select_all(view: &str) -> String {
    format!("SELECT * FROM {};", quoted(view))
}
