//! Brings the manifests of sinks and the connectors in line with the catalog. Every server does.
use super::{
    connect::{ConnectorClient, Presence, TargetState},
    lake_types::{LakeTypes, takes_shapes},
    source_state::{EventWarnings, SourceTables},
};
use crate::{relations::tables::journals::StoredTables, views::run::service::MaterializedViews};
use client::{
    Producer,
    producer::{Config, Record},
};
use connect_api::table_sink::name_in_schemas;
use query::{Error, Result, SqlState};
use sql_catalog::{
    catalog::{
        connectors::{ManagedConnector, Role},
        errors::system_error,
        objects::Objects,
        relation::{Relation, RelationKind},
    },
    views::quotients::quotient_columns,
};
use sql_runtime::{
    cluster::{interface::BoxFuture, topic_settings::FlushedTopics},
    commands::log::CommandLog,
    connect_worker::Worker,
    context::{environment::Environment, shared_engine::SharedEngine},
    runtime::{applications::ApplicationHost, member::ServiceMember},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Weak},
    time::{Duration, Instant},
};
use table::{
    TableColumn, TopicIdentity,
    manifest::{Manifest, Origin, TOPIC_SUFFIX, TableGrant},
};
use tokio::{sync::Mutex, time::sleep};
use web::Caller;

const CATALOG_INTERVAL: Duration = Duration::from_millis(500);
const REPAIR_INTERVAL: Duration = Duration::from_secs(5);

/// No method checks rights.
pub struct ManagedConnectors {
    pub environment: Arc<Environment>,
    pub engine: Arc<SharedEngine>,
    pub member: Arc<dyn ServiceMember>,
    pub commands: Arc<CommandLog>,
    pub stored: Arc<StoredTables>,
    pub materialized: Arc<MaterializedViews>,
    pub published: Mutex<Published>,
    pub sources: SourceTables,
    pub event_warnings: EventWarnings,
}

/// The manifests that this server has written.
#[derive(Default)]
pub struct Published {
    topic: TopicIdentity,
    /// Without their offsets.
    sinks: BTreeMap<String, Manifest>,
    flushed: FlushedTopics,
    lake_types: LakeTypes,
}

/// What a server remembers from one look at Connect to the next.
#[derive(Default)]
struct Repairs {
    missing: BTreeSet<u64>,
    /// A server that lags can have created one of them after its DROP.
    created: BTreeMap<u64, Arc<ManagedConnector>>,
}

impl ManagedConnectors {
    /// Follows the catalog in the background, until the server ends.
    pub fn start(self) -> Arc<Self> {
        let service = Arc::new(self);
        if service.member.applications().is_some() {
            tokio::spawn(Box::pin(follow_catalog(Arc::downgrade(&service))));
            tokio::spawn(Box::pin(watch_connectors(Arc::downgrade(&service))));
        }
        service
    }

    /// Without a caller, it has only the login that the server's settings give it for Connect.
    pub fn client<'a>(
        &self,
        connector: &'a ManagedConnector,
        caller: Option<&Caller>,
    ) -> Result<ConnectorClient<'a>> {
        let worker = Worker::configured(&self.environment, &self.engine, caller);
        Ok(ConnectorClient {
            worker: worker.map_err(|failure| system_error(failure.message))?,
            connector,
            manifest_topic: self.manifest_topic()?,
            cluster_id: self.applications()?.cluster().metadata().cluster_id.clone(),
        })
    }

    /// Publishes before a request to a sink. The rows that a lake gets for that request can have a
    /// nested field which is newer than the registry's last answer.
    pub fn publish_for(&self, sink: &ManagedConnector) -> BoxFuture<'_, Result<()>> {
        let needs_lookup = takes_shapes(sink);
        Box::pin(async move {
            if needs_lookup {
                self.published.lock().await.lake_types.expire();
            }
            self.publish().await
        })
    }

    /// Writes the manifests that have changed, or all of them if their topic is new.
    pub fn publish(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let mut published = self.published.lock().await;
            let engine = self.engine.current();
            let lake_types = &mut published.lake_types;
            Box::pin(lake_types.refresh(&self.environment, engine.objects())).await;

            let mut wanted = BTreeMap::new();
            for sink in engine.objects().sinks().filter(|it| it.delivers_tables()) {
                let views = engine.objects().delivered_by(&sink.role);
                let grants = views.values().filter_map(|view| grant_on(view)).collect();
                let notices = self.notices(engine.objects(), &views);
                let relations = views.into_iter().filter_map(|(name, view)| {
                    let mut relation = self.relation(name, view, engine.objects())?;
                    if let Some(definition) = view.definition().filter(|_| takes_shapes(sink)) {
                        lake_types.declare(definition, &mut relation.origin);
                    }
                    Some(relation)
                });
                wanted.insert(
                    sink.id_text(),
                    Manifest {
                        catalog_offset: 0,
                        relations: relations.collect(),
                        grants,
                        notices,
                    },
                );
            }
            if wanted.is_empty() && published.sinks.is_empty() {
                return Ok(());
            }

            let topic = self.provide_topic().await?;
            let mut records = BTreeMap::new();
            for id in wanted.keys().chain(published.sinks.keys()) {
                if topic != published.topic || wanted.get(id) != published.sinks.get(id) {
                    let manifest = wanted.get(id).map(|content| Manifest {
                        catalog_offset: engine.next_offset(),
                        ..content.clone()
                    });
                    records.insert(id.clone(), manifest.map(|it| it.to_bytes()));
                }
            }

            if !records.is_empty() {
                let cluster = self.applications()?.cluster();
                published
                    .flushed
                    .ensure(cluster, &topic.name, &topic.id)
                    .await
                    .map_err(system_error)?;

                let producer = Producer::new(cluster, Config::default());
                for (id, value) in &records {
                    let record = Record {
                        topic: &topic.name,
                        partition: Some(0),
                        key: Some(id.as_bytes()),
                        value: value.as_deref(),
                        ..Record::default()
                    };
                    let delivery = producer.send(record).await.map_err(system_error)?;
                    delivery.wait().await.map_err(system_error)?;
                }
            }
            published.topic = topic;
            published.sinks = wanted;
            Ok(())
        })
    }

    /// Returns the names under which a sink's target gets some tables. Behind a secret URL, its
    /// worker may still find a target that merges schemas.
    pub async fn names_in_target(&self, sink: &ManagedConnector, tables: &[&str]) -> Vec<String> {
        let keeps_schemas = sink.jdbc().is_some_and(|it| it.keeps_schemas());
        let (Role::SchemaSink { input, .. }, true) = (&sink.role, keeps_schemas) else {
            return tables.iter().map(|it| (*it).to_owned()).collect();
        };

        let engine = self.engine.current();
        let journals = self.sources.journals.lock().await;
        let source = engine.objects().database_source(input);
        let journal = source.and_then(|it| journals.get(&it.id));
        let name =
            |table: &&str| match journal.and_then(|it| it.directory.name_in_other_schema(table)) {
                Some(original) => name_in_schemas(Some(&original.schema), &original.name),
                None => name_in_schemas(None, table),
            };
        tables.iter().map(name).collect()
    }

    async fn provide_topic(&self) -> Result<TopicIdentity> {
        let name = self.manifest_topic()?;
        let admin = client::Admin::new(self.applications()?.cluster());
        if let Ok(found) = admin.describe_topic(&name).await {
            return Ok(TopicIdentity {
                id: table::log_id::of(&found),
                name,
            });
        }

        match self.stored.create_topic(&name, None).await? {
            Some(created) => Ok(created),
            None => self.stored.identity(&name).await,
        }
    }

    fn relation(
        &self,
        name: &str,
        view: &Relation,
        objects: &Objects,
    ) -> Option<table::manifest::Relation> {
        let origin = match &view.kind {
            RelationKind::MaterializedView(_)
            | RelationKind::FrozenTable(_)
            | RelationKind::Sink(_) => {
                let definition = view.definition()?;
                let columns =
                    (1..)
                        .zip(definition.plan.columns())
                        .map(|(id, column)| TableColumn {
                            modifier: column.modifier,
                            ..TableColumn::new(id, &column.name, column.kind)
                        });
                Origin::View {
                    log: TopicIdentity {
                        name: self.materialized.result_log(definition),
                        id: definition.result_log_id().unwrap_or_default().to_owned(),
                    },
                    layout: definition.layout,
                    columns: columns.collect(),
                    quotients: quotient_columns(definition, objects),
                    shapes: <_>::default(),
                    awaits_shapes: false,
                }
            }
            RelationKind::Table(table) => Origin::Table {
                journal: table.topics.as_ref()?.journal.clone(),
                id: table.id.clone(),
            },
            RelationKind::View | RelationKind::Source(_) => return None,
        };
        Some(table::manifest::Relation {
            name: name.to_owned(),
            topic: view.topic()?.to_owned(),
            origin,
        })
    }

    /// A connector with an owner must come from that owner's login, so it is left to `REFRESH`.
    async fn repair(&self, repairs: &mut Repairs) -> Result<()> {
        let connectors = self.engine.current().objects().connectors.clone();
        for dropped in repairs
            .created
            .values()
            .filter(|it| !connectors.contains_key(&it.id))
        {
            self.client(dropped, None)?.delete().await?;
        }
        repairs.created.retain(|id, _| connectors.contains_key(id));

        // At the first look, a statement may be about to create it, or to write its DROP.
        let were_missing = std::mem::take(&mut repairs.missing);
        for connector in connectors
            .values()
            .filter(|it| it.privileges.owner.is_none())
        {
            let client = self.client(connector, None)?;
            if client.presence().await? != Presence::Missing {
                continue;
            }
            if !were_missing.contains(&connector.id) {
                repairs.missing.insert(connector.id);
                continue;
            }

            let name = connector.connector_name();
            repairs.created.insert(connector.id, Arc::clone(connector));
            match client.provide(TargetState::Running).await {
                Ok(()) => tracing::warn!("the connector {name} was missing, and is created again"),
                Err(error) => tracing::warn!("the connector {name} is missing: {error}"),
            }
        }
        Ok(())
    }

    pub fn is_active(&self) -> bool {
        self.commands.is_ready() && !self.engine.current().is_terminated()
    }

    fn manifest_topic(&self) -> Result<String> {
        Ok(format!("{}{TOPIC_SUFFIX}", self.applications()?.prefix()))
    }

    pub(super) fn applications(&self) -> Result<&dyn ApplicationHost> {
        self.member.applications().ok_or_else(|| {
            Error::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                "sources and sinks need a Kafka cluster",
            )
        })
    }
}

/// Returns the topic of a relation and its grants, if it has any.
fn grant_on(view: &Relation) -> Option<(String, TableGrant)> {
    let grant = TableGrant {
        owner: view.privileges.owner.clone()?,
        grantees: view.privileges.grantees.clone(),
        granted_at_ms: view.privileges.granted_at_ms.clone(),
        is_protected: true,
    };
    let topic = view.topic()?.to_owned();
    (!grant.grantees.is_empty()).then_some((topic, grant))
}

async fn follow_catalog(service: Weak<ManagedConnectors>) {
    let mut known_offset = 0;
    let mut last_attempt = Instant::now();
    loop {
        sleep(CATALOG_INTERVAL).await;
        let Some(service) = service.upgrade() else {
            return;
        };

        let offset = service.engine.current().next_offset();
        if service.is_active()
            && (offset != known_offset || last_attempt.elapsed() >= REPAIR_INTERVAL)
        {
            if let Err(error) = service.publish().await {
                tracing::warn!("cannot tell the sinks their tables: {error}");
            }
            known_offset = offset;
            last_attempt = Instant::now();
        }
    }
}

async fn watch_connectors(service: Weak<ManagedConnectors>) {
    let mut repairs = Repairs::default();
    loop {
        sleep(REPAIR_INTERVAL).await;
        let Some(service) = service.upgrade() else {
            return;
        };

        Box::pin(service.find_halted_sources()).await;

        // SHOW meets the same error, and reports it.
        if service.is_active()
            && let Err(error) = Box::pin(service.repair(&mut repairs)).await
        {
            tracing::debug!("cannot look for missing connectors: {error}");
        }
    }
}
