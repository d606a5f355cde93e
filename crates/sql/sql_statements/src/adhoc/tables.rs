//! Streams, tables and topics with PostgreSQL's names and types.
use super::{
    topic_columns::{self, Part},
    topic_ends::TopicEnds,
};
use base::CollectOrdered;
use parking_lot::Mutex;
use postgres_wire::{PUBLIC, Relation, TOPICS, table_oid};
use query::{Column, Result, Table, Type};
use sql_catalog::engine::{Engine, Session};
use sql_plan::{
    catalogue::{Format, PSEUDO_COLUMNS, Schema, Source, WINDOW_BOUNDS},
    postgres::KsqlType,
    text::{self, SourceKind, SqlType, Statement, quoted},
};
use sql_runtime::{
    context::{environment::Environment, ksql_planning::KsqlPlanning},
    inference::{Inference, TopicName, topic_named},
    request::failure::Failure,
    rights::access::Access,
};
use sql_topology::topology::RowScanner;
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Arc, Weak},
};

const MAX_CACHED_TOPICS: usize = 2000;

/// A stream or table, as a query sees it.
pub(super) struct SourceTable {
    pub source: Arc<Source>,
    pub table: Arc<Table>,
    /// One for each column of the table.
    pub fields: Vec<SourceField>,
    pub origin: Origin,
    /// What each query on it is told.
    pub warning: Option<String>,
    /// Those whose rights it has.
    pub topics: Vec<String>,
    /// The columns of the latest scan, and an unused scanner for them. Building one costs more than
    /// a lookup by key.
    pub scanner: Mutex<Option<(Vec<usize>, RowScanner)>>,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Origin {
    Declaration,
    /// Its columns come from a sample or from the schema registry.
    Topic,
    /// A table of the schema `topics`. Each record is a row, also a tombstone.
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
    /// What a query that reads it is told.
    pub warning: Option<String>,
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

pub(super) type SourceTables = BTreeMap<String, Arc<SourceTable>>;

impl SourceTable {
    fn new(name: &str, oid: u32, source: &Arc<Source>) -> Self {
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
                warning: None,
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
            warning: None,
            topics: vec![source.topic.clone()],
            scanner: Mutex::default(),
        }
    }

    /// Nested JSON stays as it was written. As a struct, it would lose the case of its names, and
    /// what the sample lacks.
    fn of_topic(name: &str, oid: u32, source: &Arc<Source>) -> Self {
        let mut topic = Self {
            origin: Origin::Topic,
            ..Self::new(name, oid, source)
        };
        for (column, field) in Arc::make_mut(&mut topic.source)
            .schema
            .0
            .iter_mut()
            .zip(&mut topic.fields)
        {
            let info = if source.schema.is_key(&column.name) {
                &source.formats.key_format
            } else {
                &source.formats.value_format
            };
            if info.format == Format::Json && Type::of(&column.kind).0 == Type::Jsonb {
                column.kind = SqlType::String;
                field.is_json = true;
            }
        }
        topic
    }

    /// Returns `None` for a view that no pull query can read.
    fn of_view(
        name: &str,
        oid: u32,
        view: &str,
        engine: &Engine,
        planning: &dyn KsqlPlanning,
    ) -> Option<Self> {
        let Statement::Query(query) = text::parse(&select_all(view)).ok()?.pop()?.statement else {
            return None;
        };
        let query = engine.catalogue().without_views(&query).ok()?;
        let selection = planning
            .select_without_key(engine, &query, &Session::default())
            .ok()?;
        let first = Source::clone(engine.catalogue().source(selection.plan.sources.first()?)?);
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
            warning: None,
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

    fn is_named(&self, name: &str, naming: TopicName) -> bool {
        self.table.name == name
            && (self.origin == Origin::Records) == (naming == TopicName::Qualified)
    }

    pub(super) fn rights(&self, operation: web::Operation) -> Vec<web::Right> {
        self.topics
            .iter()
            .map(|topic| operation.on_topic(topic))
            .collect()
    }
}

/// Returns the columns of a result of the engine.
pub fn columns_of(schema: &Schema) -> Vec<Column> {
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
fn folded_names(names: &[&str]) -> Vec<String> {
    let all = names.iter().copied().collect_set();
    let fold = |name: &&str| {
        let lower = name.to_ascii_lowercase();
        let stays =
            name.bytes().any(|byte| byte.is_ascii_lowercase()) || all.contains(lower.as_str());
        if stays { (*name).to_owned() } else { lower }
    };
    names.iter().map(fold).collect()
}

#[derive(Default)]
pub(super) struct TableCache {
    /// Of the latest engine.
    sources: Mutex<(Weak<Engine>, Arc<SourceTables>)>,
    /// Inferred columns hold for as long as their topic gets no record.
    topics: Mutex<VecDeque<(TopicEnds, Arc<SourceTable>)>>,
}

impl TableCache {
    pub(super) fn of(
        &self,
        engine: &Arc<Engine>,
        planning: &dyn KsqlPlanning,
    ) -> Arc<SourceTables> {
        let mut cached = self.sources.lock();
        if cached.0.as_ptr() != Arc::as_ptr(engine) {
            let mut names: Vec<&str> = engine
                .catalogue()
                .sources()
                .map(|source| &*source.name)
                .collect();
            names.extend(engine.catalogue().views().map(|(name, _)| name));

            let mut tables = SourceTables::new();
            let mut oids = BTreeSet::new();
            for (name, shown) in names.iter().zip(folded_names(&names)) {
                let oid = (0..)
                    .map(|attempt| table_oid(name, attempt))
                    .find(|oid| oids.insert(*oid))
                    .expect("some OID is free");
                let source = engine.catalogue().source(name);
                let schema = engine.objects().schema_of(name);

                // Each statement of a transaction has its own engine, and changes few of them.
                let earlier = cached.1.get(&shown).filter(|it| {
                    source.is_some_and(|source| Arc::ptr_eq(source, &it.source))
                        && it.table.oid == oid
                        && it.table.schema == schema.unwrap_or(PUBLIC)
                });
                if let Some(earlier) = earlier {
                    tables.insert(shown, Arc::clone(earlier));
                    continue;
                }

                let table = match source {
                    Some(source) => Some(SourceTable::new(&shown, oid, source)),
                    None => SourceTable::of_view(&shown, oid, name, engine, planning),
                };
                let Some(mut table) = table else { continue };
                if let Some(schema) = schema {
                    let own = Arc::make_mut(&mut table.table);
                    schema.clone_into(&mut own.schema);
                    own.name = folded_names(&[&name[schema.len() + 1..]]).concat();
                }
                tables.insert(shown, Arc::new(table));
            }
            *cached = (Arc::downgrade(engine), Arc::new(tables));
        }
        Arc::clone(&cached.1)
    }
}

/// Finds the tables that ad-hoc queries name.
pub(crate) struct AdHocTables {
    environment: Arc<Environment>,
    pub(super) inference: Arc<Inference>,
    cache: TableCache,
}

impl AdHocTables {
    pub(crate) fn new(environment: &Arc<Environment>, inference: &Arc<Inference>) -> Self {
        Self {
            environment: Arc::clone(environment),
            inference: Arc::clone(inference),
            cache: TableCache::default(),
        }
    }

    /// Returns the declared streams, tables and views of an engine.
    pub(super) fn of(&self, engine: &Arc<Engine>) -> Arc<SourceTables> {
        self.cache.of(engine, self.inference.planning)
    }

    /// Returns the topics that the caller may read, apart from internal ones, without columns.
    pub(super) async fn topic_relations(&self, access: &Access) -> Result<Vec<Relation>, Failure> {
        let topics = self.environment.cluster.topics().await?;
        let names = Vec::from_iter(topics.keys().filter(|name| !name.starts_with('_')));
        let rights = Vec::from_iter(
            names
                .iter()
                .map(|name| web::Operation::Read.on_topic(*name)),
        );
        let granted = access.caller.has(&rights).await?;

        let mut oids = BTreeSet::new();
        let mut relations = Vec::new();
        for (name, _) in names
            .into_iter()
            .zip(granted)
            .filter(|(_, may_read)| *may_read)
        {
            let oid = (0..)
                .map(|attempt| topic_oid(name, attempt))
                .find(|oid| oids.insert(*oid))
                .expect("some OID is free");
            let table = Table {
                oid,
                schema: TOPICS.to_owned(),
                name: name.clone(),
                columns: Vec::new(),
                key: Vec::new(),
            };
            relations.push(Relation {
                table: Arc::new(table),
                listed_columns: 0,
                view: None,
                comment: format!("Records of the topic {name}"),
                may_select: true,
                may_insert: false,
            });
        }
        Ok(relations)
    }

    /// Returns a table of the schema `topics` as it was last inferred.
    pub(super) fn cached_topic(&self, name: &str) -> Option<Arc<Table>> {
        let cache = self.cache.topics.lock();
        let (_, found) = cache
            .iter()
            .find(|(_, it)| it.is_named(name, TopicName::Qualified))?;
        Some(Arc::clone(&found.table))
    }

    /// Returns the topic of this name as a stream, if the caller may read it.
    pub(super) async fn topic_table(
        &self,
        access: &Access,
        name: &str,
        naming: TopicName,
    ) -> Result<Option<Arc<SourceTable>>, Failure> {
        let topics = self.environment.cluster.topics().await?;
        let cache = &self.cache.topics;
        let topic =
            topic_named(name, &topics).or_else(|| topic_named(&name.to_ascii_uppercase(), &topics));
        let Some(topic) = topic else { return Ok(None) };
        if !access.may_read_topic(topic).await? {
            return Ok(None);
        }

        let ends = TopicEnds::look_up(&*self.environment.cluster, topic).await?;

        // An empty topic can get a schema at any time, so only the catalog reuses its columns.
        let has_records = ends.offsets.values().any(|end| *end > 0);
        if has_records
            && let Some((_, table)) = cache
                .lock()
                .iter()
                .find(|(known, it)| it.is_named(name, naming) && *known == ends)
        {
            return Ok(Some(Arc::clone(table)));
        }

        let Some((source, survey)) = Box::pin(self.inference.infer_source(
            access,
            (topic, naming),
            &topics,
        ))
        .await?
        else {
            return Ok(None);
        };

        let registry = self.environment.host.registry.clone();
        let described = Arc::clone(&source);
        let look_up = move || topic_columns::latest_schema(&described, registry.as_ref());
        let latest = self
            .inference
            .user_limits
            .compute(access, look_up)
            .await?
            .map_err(Failure::internal)?;
        let columns = topic_columns::of(&source, &survey, latest.as_ref());

        let oid = topic_oid(topic, 0);
        let mut table = match naming {
            TopicName::Bare => SourceTable::of_topic(name, oid, &source),
            TopicName::Qualified => SourceTable::new(name, oid, &source),
        };
        if naming == TopicName::Qualified {
            table.replace_columns(&columns);
        } else {
            table.annotate(&columns, &survey);
            table.add_hidden_columns(&columns);
            table.warning = survey.sample_warning();
        }

        let table = Arc::new(table);
        if has_records || naming == TopicName::Qualified {
            let mut cache = cache.lock();
            cache.retain(|(_, it)| !it.is_named(name, naming));
            cache.push_front((ends, Arc::clone(&table)));
            cache.truncate(MAX_CACHED_TOPICS);
        }
        Ok(Some(table))
    }
}

pub(super) fn select_all(view: &str) -> String {
    format!("SELECT * FROM {};", quoted(view))
}

/// No stream or table has such an OID, nor has its index or key.
fn topic_oid(topic: &str, attempt: u32) -> u32 {
    table_oid(topic, attempt) + 3
}
