//! Follows which tables a journal has, without reading their rows.

use crate::{
    Collation, FormerName, Moment, OriginalName, Result, TableId, TopicIdentity, Versions,
    collations::Collations,
    log::{JournalTail, Log},
    source::topics,
};
use client::{Cluster, admin::IsolationLevel::ReadCommitted};
use std::collections::BTreeMap;

/// The last moment of a journal, and the descriptions of its tables.
#[derive(Debug)]
pub struct Directory {
    journal: Log,
    tail: JournalTail,
    collations: Collations,
    /// The position for which those were read.
    collations_position: i64,
}

impl Directory {
    /// Reads the journal with this name. Returns `None` if there is none.
    pub async fn open(cluster: &Cluster, journal: &str) -> Result<Option<Self>> {
        let Some(identity) = topics::find(cluster, journal).await? else {
            return Ok(None);
        };
        let mut directory = Self {
            journal: Log::new(cluster, &identity),
            tail: JournalTail::default(),
            collations: Collations::default(),
            collations_position: 0,
        };
        directory.refresh().await?;
        Ok(Some(directory))
    }

    /// Reads what was committed since the last call. It can be dropped at any point.
    pub async fn refresh(&mut self) -> Result<()> {
        self.journal.check_identity().await?;
        let end = self.journal.end(ReadCommitted).await?;
        if end < self.tail.position {
            self.journal.check_reaches(self.tail.position).await?;
        }
        Box::pin(self.tail.read(&self.journal, end)).await?;

        if self.collations_position != self.tail.position {
            self.collations_position = self.tail.position;
            self.collations.update(&self.tail.entries);
        }
        Ok(())
    }

    /// Returns the topic that it reads.
    pub fn journal(&self) -> &TopicIdentity {
        &self.journal.topic
    }

    /// Returns the last moment. Before the first one, its number is 0.
    pub fn moment(&self) -> &Moment {
        &self.tail.moment
    }

    /// Returns the offset of that moment. A source also writes one again to change its warning.
    pub fn moment_offset(&self) -> i64 {
        self.tail.moment_offset
    }

    /// Returns how the database of a source compares the columns of a table, by their ids.
    pub fn collations(&self, name: &str) -> BTreeMap<u32, Collation> {
        self.collations.of(name)
    }

    /// Returns what the database of a source calls a table, unless that is in its main schema.
    pub fn name_in_other_schema(&self, name: &str) -> Option<OriginalName> {
        let origin = self.tail.entries.get(format!("origin/{name}").as_bytes())?;
        crate::original::original_name(origin)?.outside_main_schema(name)
    }

    /// Returns the names that a table of a source has had in its database.
    pub fn former_names(&self, name: &str) -> Vec<FormerName> {
        let origin = self.tail.entries.get(format!("origin/{name}").as_bytes());
        origin
            .and_then(|it| crate::original::former_names(it))
            .unwrap_or_default()
    }

    /// Returns the descriptions of a table at that moment.
    pub fn versions(&self, table: &TableId) -> Option<Versions> {
        self.tail
            .versions(table, self.tail.moment.tables.get(table)?.version)
    }
}
