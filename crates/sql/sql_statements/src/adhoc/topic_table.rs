//! The tables of topics for which nobody has declared columns: in the schema `topics`, and under
//! their bare names.
use super::topic_ends::TopicEnds;
use parking_lot::Mutex;
use postgres_wire::{PUBLIC, Relation, TOPICS, table_oid};
use query::Table;
use row_formats::{
    inference::{self, TopicShape, columns::Naming},
    source::undeclared::{Place, UndeclaredTopic},
};
use sql_catalog::catalog::{definition::ViewSource, relation::Target};
use sql_runtime::{
    cluster::{sample::sample, topic_names::topic_named},
    request::failure::Failure,
    rights::access::Access,
    service::Service,
};
use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
};

const MAX_CACHED_TOPICS: usize = 2000;

/// A topic, as a query sees it.
pub(super) struct TopicTable {
    pub table: Arc<Table>,
    pub naming: Naming,
    /// How it is read, as a materialized view stores that.
    pub source: ViewSource,
    /// What each query on it is told.
    pub warning: Option<String>,
}

impl TopicTable {
    pub(super) fn topic(&self) -> &str {
        self.source.topic()
    }

    pub(super) fn target(&self) -> Target {
        let topic = self.topic().to_owned();
        match self.naming {
            Naming::Qualified => Target::Records(topic),
            Naming::Bare => Target::BareTopic(topic),
            Naming::FormerBare => Target::Topic(topic),
        }
    }

    /// Returns `None` for the table of a stored view of an earlier release, which no query scans.
    pub(super) fn reading(&self) -> Option<&UndeclaredTopic> {
        match &self.source {
            ViewSource::Undeclared(topic) => Some(topic),
            _ => None,
        }
    }

    pub(super) fn column_at(&self, place: Place) -> Option<usize> {
        self.reading()?.places.iter().position(|it| *it == place)
    }

    fn is_named(&self, name: &str, naming: Naming) -> bool {
        self.table.name == name && self.naming == naming
    }
}

/// What a sample has shown.
struct SampledTopic {
    shape: TopicShape,
    record_count: usize,
    is_whole: bool,
}

/// Infers the tables of topics, and remembers them.
pub(crate) struct TopicTables {
    service: Arc<Service>,
    /// Inferred columns hold for as long as their topic gets no record.
    cache: Mutex<VecDeque<(TopicEnds, Arc<TopicTable>)>>,
}

impl TopicTables {
    pub(super) fn new(service: &Arc<Service>) -> Self {
        Self {
            service: Arc::clone(service),
            cache: Mutex::default(),
        }
    }

    /// Returns the topics that the caller may read, apart from internal ones, without columns.
    pub(super) async fn relations(&self, access: &Access) -> Result<Vec<Relation>, Failure> {
        let topics = self.service.environment.cluster.topics().await?;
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
    pub(super) fn cached(&self, name: &str) -> Option<Arc<Table>> {
        let cache = self.cache.lock();
        let (_, found) = cache
            .iter()
            .find(|(_, it)| it.is_named(name, Naming::Qualified))?;
        Some(Arc::clone(&found.table))
    }

    /// Returns the table of the topic with this name, if the caller may read it.
    pub(super) async fn table(
        &self,
        access: &Access,
        name: &str,
        naming: Naming,
    ) -> Result<Option<Arc<TopicTable>>, Failure> {
        let cluster = &*self.service.environment.cluster;
        let topics = cluster.topics().await?;
        let topic =
            topic_named(name, &topics).or_else(|| topic_named(&name.to_ascii_uppercase(), &topics));
        let Some(topic) = topic else { return Ok(None) };
        if !access.may_read_topic(topic).await? {
            return Ok(None);
        }

        // An empty topic can get a schema at any time, so only the catalog reuses its columns.
        let ends = TopicEnds::look_up(cluster, topic).await?;
        let has_records = ends.offsets.values().any(|end| *end > 0);
        if has_records
            && let Some((_, table)) = self
                .cache
                .lock()
                .iter()
                .find(|(known, it)| it.is_named(name, naming) && *known == ends)
        {
            return Ok(Some(Arc::clone(table)));
        }

        let sampled = Box::pin(self.infer(access, topic)).await?;
        let table = Arc::new(sampled.table(name, topic, naming)?);
        if has_records || naming == Naming::Qualified {
            let mut cache = self.cache.lock();
            cache.retain(|(_, it)| !it.is_named(name, naming));
            cache.push_front((ends, Arc::clone(&table)));
            cache.truncate(MAX_CACHED_TOPICS);
        }
        Ok(Some(table))
    }

    /// The caller checks the right to read the topic.
    pub(crate) async fn shape(&self, access: &Access, topic: &str) -> Result<TopicShape, Failure> {
        Ok(Box::pin(self.infer(access, topic)).await?.shape)
    }

    async fn infer(&self, access: &Access, topic: &str) -> Result<SampledTopic, Failure> {
        let environment = &self.service.environment;
        let sample = sample(&*environment.cluster, topic).await?;
        let record_count = sample.records.len();
        let records = Vec::from_iter(sample.records.into_iter().map(|(_, record)| record));

        let topic = topic.to_owned();
        let registry = environment.host.registry.clone();
        let infer = move || TopicShape::infer(&topic, records, registry.as_ref());
        let shape = self.service.user_limits.compute(access, infer).await?;
        let shape = shape.map_err(|error| match error {
            inference::Error::Registry(_) => Failure::internal(error),
            inference::Error::SeveralTypes { .. } => Failure::bad_request(error),
        })?;

        Ok(SampledTopic {
            shape,
            record_count,
            is_whole: sample.is_whole,
        })
    }
}

impl SampledTopic {
    fn table(&self, name: &str, topic: &str, naming: Naming) -> Result<TopicTable, Failure> {
        let is_bare = naming != Naming::Qualified;
        if is_bare && self.record_count == 0 && self.shape.columns.is_empty() {
            return Err(Failure::bad_request(format!(
                "The topic '{topic}' has neither records nor a schema yet, so declare its columns \
                 with CREATE SOURCE."
            )));
        }

        let may_lack_fields = is_bare && !self.is_whole && self.shape.is_sampled();
        let warning = may_lack_fields.then(|| {
            format!(
                "the columns of {topic} come from a sample of {} records; other fields are in \
                 rowvalue",
                self.record_count
            )
        });

        let (columns, reading) = self.shape.table(topic, naming);
        let table = Table {
            oid: topic_oid(topic, 0),
            schema: if is_bare { PUBLIC } else { TOPICS }.to_owned(),
            name: name.to_owned(),
            columns,
            key: Vec::new(),
        };
        Ok(TopicTable {
            table: Arc::new(table),
            naming,
            source: ViewSource::Undeclared(Box::new(reading)),
            warning,
        })
    }
}

/// No stream or table has such an OID, nor has its index or key.
fn topic_oid(topic: &str, attempt: u32) -> u32 {
    table_oid(topic, attempt) + 3
}
