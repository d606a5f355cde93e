//! Gives PostgreSQL's statements the relations and statements of ksqlDB's dialect.
use super::{
    reader::{KsqlParts, RelationReader},
    tables::{Origin, SourceTable, folded_names},
};
use crate::export::in_ksql;
use ksql::{
    request::{reply::StatementResponse, statement::KsqlText},
    rights::checks::visible_names,
    state::KsqlEngine,
};
use ksql_plan::{
    catalogue::Source,
    text::{SourceKind, quoted},
};
use parking_lot::Mutex;
use postgres_wire::{PUBLIC, table_oid};
use sql_catalog::engine::{Engine, Session, Topics};
use sql_runtime::rights::access::Access;
use sql_statements::adhoc::{
    guest::{ExportedObject, GuestDialect, GuestKind, GuestTable, GuestTables, Pending},
    pushdown::PositionColumns,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Weak},
};

pub(crate) struct KsqlDialect {
    parts: Arc<KsqlParts>,
    latest: Mutex<CachedTables>,
}

/// The tables of one engine, and the streams and tables of which they were made.
#[derive(Default)]
struct CachedTables {
    engine: Weak<Engine>,
    tables: Arc<GuestTables>,
    sources: BTreeMap<String, Arc<Source>>,
}

impl KsqlDialect {
    pub(crate) fn new(parts: KsqlParts) -> Self {
        Self {
            parts: Arc::new(parts),
            latest: Mutex::default(),
        }
    }

    fn tables_after(&self, earlier: &CachedTables, engine: &Arc<Engine>) -> CachedTables {
        let catalogue = engine.ksql().catalogue();
        let mut names: Vec<&str> = catalogue.sources().map(|source| &*source.name).collect();
        names.extend(catalogue.views().map(|(name, _)| name));

        let mut tables = GuestTables::new();
        let mut sources = BTreeMap::new();
        let mut oids = BTreeSet::new();
        for (name, shown) in names.iter().zip(folded_names(&names)) {
            let oid = (0..)
                .map(|attempt| table_oid(name, attempt))
                .find(|oid| oids.insert(*oid))
                .expect("some OID is free");
            let source = catalogue.source(name);
            let schema = engine.objects().schema_of(name);
            sources.extend(source.map(|it| (shown.clone(), Arc::clone(it))));

            // Each statement of a transaction has its own engine, and changes few of them.
            let has_same_source = source
                .zip(earlier.sources.get(&shown))
                .is_some_and(|(new, old)| Arc::ptr_eq(new, old));
            let unchanged = earlier.tables.get(&shown).filter(|it| {
                has_same_source
                    && it.table.oid == oid
                    && it.table.schema == schema.unwrap_or(PUBLIC)
            });
            if let Some(unchanged) = unchanged {
                tables.insert(shown, Arc::clone(unchanged));
                continue;
            }

            let table = match source {
                Some(source) => Some(SourceTable::new(&shown, oid, source)),
                None => SourceTable::of_view(&shown, oid, name, engine),
            };
            let Some(mut table) = table else { continue };
            if let Some(schema) = schema {
                let own = Arc::make_mut(&mut table.table);
                schema.clone_into(&mut own.schema);
                own.name = folded_names(&[&name[schema.len() + 1..]]).concat();
            }

            let view_text = catalogue.view(name).map(ToString::to_string);
            tables.insert(shown, Arc::new(self.guest_table(table, view_text)));
        }

        CachedTables {
            engine: Arc::downgrade(engine),
            tables: Arc::new(tables),
            sources,
        }
    }

    fn guest_table(&self, table: SourceTable, view_text: Option<String>) -> GuestTable {
        let source = &table.source;
        let named = |name: &str| table.fields.iter().position(|it| it.name == name);

        GuestTable {
            name: source.name.clone(),
            kind: match (table.origin, source.kind) {
                (Origin::View, _) => GuestKind::View,
                (_, SourceKind::Stream) => GuestKind::Stream,
                (_, SourceKind::Table) => GuestKind::Table,
            },
            table: Arc::clone(&table.table),
            column_names: source.schema.0.iter().map(|it| it.name.clone()).collect(),
            positions: PositionColumns {
                // The broker knows nothing of a time that is in a column.
                time: named("ROWTIME").filter(|_| source.timestamp.is_none()),
                partition: named("ROWPARTITION"),
                offset: named("ROWOFFSET"),
            },
            topics: table.topics.clone(),
            view_text,
            takes_inserts: !source.read_only && source.window.is_none(),
            reader: Box::new(RelationReader {
                parts: Arc::clone(&self.parts),
                table: Arc::new(table),
            }),
        }
    }
}

impl GuestDialect for KsqlDialect {
    fn tables(&self, engine: &Arc<Engine>) -> Arc<GuestTables> {
        let mut latest = self.latest.lock();
        if latest.engine.as_ptr() != Arc::as_ptr(engine) {
            *latest = self.tables_after(&latest, engine);
        }
        Arc::clone(&latest.tables)
    }

    fn provide_log_stream<'a>(&'a self, name: &'a str) -> Pending<'a, ()> {
        Box::pin(async move {
            let text = format!("FROM {}", quoted(name));
            self.parts.log_stream.provide_log_stream(&text).await
        })
    }

    fn export<'a>(
        &'a self,
        access: &'a Access,
        engine: &'a Engine,
        topics: &'a Topics,
    ) -> Pending<'a, Vec<ExportedObject>> {
        Box::pin(async move {
            let visible = visible_names(access).await?.into_iter();
            let mut names = Vec::from_iter(visible.map(|it| it.name));
            names.retain(|name| *name != self.parts.log_stream.services.log.stream);
            Ok(in_ksql::relations(engine, &names, topics))
        })
    }

    fn run<'a>(
        &'a self,
        access: &'a Access,
        text: &'a str,
        session: &'a mut Session,
    ) -> Pending<'a, Vec<String>> {
        Box::pin(async move {
            let pieces = [KsqlText::new(text)];
            let responses = self
                .parts
                .executor
                .run_pieces(access, &pieces, session)
                .await?;
            Ok(responses
                .iter()
                .flat_map(StatementResponse::warning_messages)
                .collect())
        })
    }
}
