//! The tables of each sink, as SQL tells them to Connect's workers. This is a stored format.
//!
//! A service has one compacted topic for that. A key is the id of a sink, and its value is a
//! [`Manifest`] in JSON. So a sink gets new tables and columns without a change of its connector,
//! for which a server would need the login of its owner.
use crate::{
    Loss, Result, TableColumn, TableId, TopicIdentity, journal::to_json, log::Log, source::topics,
};
use client::{Cluster, admin::IsolationLevel::ReadCommitted, consumer::ConsumedRecord};
use serde::{Deserialize, Serialize};
use sql_values::shape::Shapes;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Ends the name of the topic. The result logs of its service begin with the rest.
pub const TOPIC_SUFFIX: &str = "sinks.manifest";

/// What one sink delivers.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Manifest {
    /// How many commands its writer had applied. Every server writes, also one that lags.
    pub catalog_offset: i64,
    /// Its tables and views.
    pub relations: Vec<Relation>,
    /// The grants on these, by their topics.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub grants: BTreeMap<String, TableGrant>,
    /// What only SQL knows about the state of these.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notices: Vec<Notice>,
}

/// Why the rows of some relations may be wrong or out of date.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Notice {
    /// A sentence for the status of the sink.
    pub message: String,
    /// Whether they get no more changes. Such a message quotes no row.
    pub is_error: bool,
    /// Their names in the target.
    pub relations: BTreeSet<String>,
}

/// Who may read a relation without a right on its topic. The worker judges it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TableGrant {
    /// The relation's owner, in its stored form.
    pub owner: String,
    /// Principals.
    pub grantees: BTreeSet<String>,
    /// When these got their grants, in milliseconds since 1970, as far as that is known.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub granted_at_ms: BTreeMap<String, i64>,
    /// Always written as `true`. Workers of 0.5.0 read it, and judge the grant less strictly without.
    pub is_protected: bool,
}

/// A table or a materialized view.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Relation {
    /// Its name in the target.
    pub name: String,
    /// The topic on which its readers need their right.
    pub topic: String,
    /// Where its rows are.
    pub origin: Origin,
}

/// Where the rows of a relation are.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Origin {
    /// A journal describes them.
    Table {
        /// That journal.
        journal: TopicIdentity,
        /// The table in it.
        id: TableId,
    },
    /// In a result log.
    View {
        /// That log.
        log: TopicIdentity,
        /// The generation since which it has these columns.
        layout: u64,
        /// The columns of its rows.
        columns: Vec<TableColumn>,
        /// The positions of those whose decimals the query has rounded already, such as quotients.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        quotients: Vec<usize>,
        /// What a lake gets for its columns of the type `jsonb`.
        #[serde(default, skip_serializing_if = "Shapes::is_empty")]
        shapes: Shapes,
        /// Whether the schema registry has yet to tell those, so that the sink must wait.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        awaits_shapes: bool,
    },
}

impl Origin {
    /// Returns the positions of the columns that a sink may round.
    pub fn quotients(&self) -> &[usize] {
        match self {
            Self::Table { .. } => &[],
            Self::View { quotients, .. } => quotients,
        }
    }
}

impl Manifest {
    /// Returns the value of its record.
    pub fn to_bytes(&self) -> Vec<u8> {
        to_json(self)
    }
}

/// Whether a topic is a result log of the service that has this topic of manifests.
pub fn is_result_log_of(log: &str, manifest_topic: &str) -> bool {
    let service = manifest_topic.strip_suffix(TOPIC_SUFFIX);
    let rest = service.and_then(|prefix| log.strip_prefix(prefix)?.strip_prefix("view."));
    log.starts_with("_confluent-ksql-") && rest.is_some_and(|it| it.ends_with(".results"))
}

/// Whether a topic of manifests is among those that only SQL servers write.
pub fn is_of_service(manifest_topic: &str) -> bool {
    manifest_topic.starts_with("_confluent-ksql-") && manifest_topic.ends_with(TOPIC_SUFFIX)
}

/// Follows the manifest of one sink.
#[derive(Debug)]
pub struct ManifestReader {
    log: Log,
    sink: String,
    position: i64,
    latest: Option<Arc<Manifest>>,
}

impl ManifestReader {
    /// Returns a reader that has read nothing.
    pub fn new(cluster: &Cluster, topic: &str, sink: &str) -> Self {
        let topic = TopicIdentity {
            name: topic.to_owned(),
            id: String::new(),
        };
        Self {
            log: Log::new(cluster, &topic),
            sink: sink.to_owned(),
            position: 0,
            latest: None,
        }
    }

    /// Returns the name of its topic.
    pub fn topic(&self) -> &str {
        &self.log.topic.name
    }

    /// Reads to the end of the topic. Returns `None` if no server lists the sink.
    pub async fn latest(&mut self) -> Result<Option<Arc<Manifest>>> {
        let Some(topic) = topics::find(&self.log.cluster, self.topic()).await? else {
            return Ok(None);
        };
        let end = self.log.end(ReadCommitted).await?;
        if topic != self.log.topic || end < self.position {
            self.log.topic = topic;
            self.position = 0;
            self.latest = None;
        }

        let apply = |records: &[ConsumedRecord]| {
            for record in records
                .iter()
                .filter(|it| it.key.as_deref() == Some(self.sink.as_bytes()))
            {
                let Some(json) = &record.value else {
                    self.latest = None;
                    continue;
                };
                let manifest: Manifest =
                    serde_json::from_slice(json).map_err(|_| Loss::Unreadable)?;
                if self
                    .latest
                    .as_ref()
                    .is_none_or(|it| it.catalog_offset <= manifest.catalog_offset)
                {
                    self.latest = Some(Arc::new(manifest));
                }
            }
            Ok(())
        };
        self.log.read(&mut self.position, end, apply).await?;
        Ok(self.latest.clone())
    }
}
