//! The tables of each sink, as SQL's servers tell them to Connect's workers. This is a stored format.
//!
//! A service has one compacted topic for that. A key is the id of a sink, and its value is a
//! [`Manifest`] in JSON. So a sink gets new tables and columns without a change of its connector,
//! for which a server would need the login of its owner.
use crate::{Loss, Result, TableColumn, TableId, TopicIdentity, journal::to_json, log::Log};
use client::{Cluster, admin::IsolationLevel::ReadCommitted, consumer::ConsumedRecord};
use serde::{Deserialize, Serialize};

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
    },
}

impl Manifest {
    /// Returns the value of its record.
    pub fn to_bytes(&self) -> Vec<u8> {
        to_json(self)
    }
}

/// Follows the manifest of one sink.
#[derive(Debug)]
pub struct ManifestReader {
    log: Log,
    sink: String,
    position: i64,
    latest: Option<Manifest>,
}

impl ManifestReader {
    /// Returns a reader that has read nothing.
    pub fn new(cluster: &Cluster, topic: &TopicIdentity, sink: &str) -> Self {
        Self {
            log: Log::new(cluster, topic),
            sink: sink.to_owned(),
            position: 0,
            latest: None,
        }
    }

    /// Fails if the topic was deleted, also if another one has its name now.
    pub async fn check_identity(&self) -> Result<()> {
        self.log.check_identity().await
    }

    /// Reads to the end of the topic. Returns `None` if no server lists the sink.
    pub async fn latest(&mut self) -> Result<Option<&Manifest>> {
        let end = self.log.end(ReadCommitted).await?;
        if end < self.position {
            return Err(self.log.shortened());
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
                    self.latest = Some(manifest);
                }
            }
            Ok(())
        };
        self.log.read(&mut self.position, end, apply).await?;
        Ok(self.latest.as_ref())
    }
}
