//! Follows the journals of database sources, and writes their tables into the catalog.

use super::{service::ManagedConnectors, source_state::Journal};
use query::Result;
use sql_catalog::{
    catalog::{connectors::ManagedConnector, relation::Relation},
    engine::object_changes::Edit,
};
use sql_runtime::{
    cluster::brokers::{pause, topic_id},
    commands::objects,
};
use std::{collections::BTreeMap, time::Duration};
use table::{
    Directory, TopicIdentity,
    source::{journal_name, lookup_topic, topic_prefix},
};

impl ManagedConnectors {
    /// Gives the catalog the tables of a source's last moment. Returns whether there is one.
    pub async fn follow_source(&self, id: u64) -> Result<bool> {
        let mut journals = self.sources.journals.lock().await;
        loop {
            // The journal is read after the catalog, so no server takes another one's news back.
            let engine = self.engine.current();
            let before = engine.objects();
            journals.retain(|id, _| before.connectors.contains_key(id));
            self.sources
                .moments
                .lock()
                .retain(|id, _| before.connectors.contains_key(id));

            let Some(source) = before.connectors.get(&id) else {
                return Ok(false);
            };
            let Some(journal) = Box::pin(self.read_journal(source, journals.remove(&id))).await?
            else {
                return Ok(false);
            };
            let journal = journals.entry(id).or_insert(journal);
            if journal.directory.moment().number == 0 {
                return Ok(false);
            }
            if journal.matched_at == Some(engine.next_offset()) {
                return Ok(true);
            }
            self.sources
                .moments
                .lock()
                .insert(id, journal.directory.moment().clone());

            let mut after = before.clone();
            after.follow_source(
                source,
                &journal.tables,
                journal.directory.moment().lacks_tables,
            );
            let edit = Edit::new("", before, &after);
            if !edit.has_changes() {
                journal.matched_at = Some(engine.next_offset());
                return Ok(true);
            }

            let outcome = Box::pin(objects::commit(&self.engine, &self.commands, &[edit])).await;
            if self.engine.current().next_offset() == engine.next_offset() {
                outcome?;
            }
        }
    }

    /// Returns the journal of a dropped source, unless its connector deletes that in time.
    pub async fn await_removal(&self, source: &ManagedConnector) -> Result<Option<TopicIdentity>> {
        const TIMEOUT: Duration = Duration::from_secs(20);

        let name = journal_name(&source.schema, source.id);
        let began = tokio::time::Instant::now();
        while let Some(id) = topic_id(self.applications()?.cluster(), &name).await? {
            if began.elapsed() >= TIMEOUT {
                return Ok(Some(TopicIdentity { name, id }));
            }
            pause(began).await;
        }
        Ok(None)
    }

    /// Returns the topic through which lookups ask the writer of a journal, if that exists.
    pub async fn find_lookup_topic(&self, journal: &str) -> Result<Option<TopicIdentity>> {
        let name = lookup_topic(journal);
        let id = topic_id(self.applications()?.cluster(), &name).await?;
        Ok(id.map(|id| TopicIdentity { name, id }))
    }

    /// Returns what the source of a table has to say about its rows.
    pub fn table_warnings(&self, source: &ManagedConnector, view: &Relation) -> Vec<String> {
        let moments = self.sources.moments.lock();
        let (Some(moment), Some(table)) = (moments.get(&source.id), view.stored()) else {
            return Vec::new();
        };
        let own = moment
            .tables
            .get(&table.id)
            .and_then(|it| it.warning.as_ref());
        own.into_iter().chain(&moment.warning).cloned().collect()
    }

    async fn read_journal(
        &self,
        source: &ManagedConnector,
        known: Option<Journal>,
    ) -> Result<Option<Journal>> {
        let known_offset = known.as_ref().map(|it| it.directory.moment_offset());
        let mut journal = if let Some(mut journal) = known
            && journal.directory.refresh().await.is_ok()
        {
            if known_offset == Some(journal.directory.moment_offset()) {
                return Ok(Some(journal));
            }
            journal.matched_at = None;
            journal
        } else {
            let name = journal_name(&source.schema, source.id);
            let Some(directory) = Directory::open(self.applications()?.cluster(), &name).await?
            else {
                return Ok(None);
            };
            Journal {
                directory,
                tables: BTreeMap::new(),
                matched_at: None,
            }
        };

        journal.list_tables(&topic_prefix(&source.schema));
        Ok(Some(journal))
    }
}
