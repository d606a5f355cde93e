//! Adds new captured tables to a filtered publication, and tells when to read their earlier rows.
//!
//! The log lacks what is written before a table is published, also by a transaction that commits
//! later. So its incremental snapshot waits for the transactions that were writing at that time.
//! Only then does the offset list the table, so that a restart in between finds it new again.

use super::{
    super::{
        database::{records, rows},
        flavor::Flavor,
        names::TableId,
    },
    connection::Postgres,
    publication::LOCK_TIMEOUT,
};
use connect_api::{Error, Result};

const SQL: Flavor = Flavor::Postgres;
const MODE: &str = "publication.autocreate.mode";

/// Marks a publication that connectors may extend although their settings do not say so.
pub(super) const FILTERED_COMMENT: &str = "Mainstem adds the tables that its connectors capture";

/// A published table whose earlier rows were not asked for yet.
#[derive(Debug)]
pub(super) struct NewTable {
    /// The object id of its entry in the publication.
    pub(super) entry: u32,
    /// The transactions that its snapshot waits for. `None` until they are looked up.
    pub(super) writers: Option<Vec<String>>,
}

impl Postgres {
    /// Whether a plain connector keeps its publication in line with the captured tables.
    pub(super) async fn is_filtered(&mut self) -> Result<bool> {
        let config = &self.settings.config;
        if self.settings.source.is_some() || config.lowercase(MODE) != "filtered" {
            return Ok(false);
        }
        if config.settings().contains_key(MODE) {
            return Ok(true);
        }

        let sql = format!(
            "SELECT pg_catalog.obj_description(oid, 'pg_publication') FROM \
             pg_catalog.pg_publication WHERE pubname = {}",
            SQL.text(self.publication())
        );
        let publication: Option<[String; 1]> = records(self, &sql).await?.pop();
        Ok(publication.is_none_or(|[comment]| comment == FILTERED_COMMENT))
    }

    /// Publishes the captured tables that have never been, unless that would block their updates.
    pub(super) async fn publish_new_tables(&mut self) -> Result<()> {
        if !self.is_filtered().await? || !self.has_publication().await? {
            return Ok(());
        }

        let mut has_added = false;
        for table in self.candidates().await? {
            let is_new = !table.is_covered
                && self.would_publish(&table)
                && self.settings.reads(&table.id)
                && !self.coverage.has_listed(&table.id);
            let is_ready = table.is_owned && table.has_identity && table.new_identity.is_none();
            if !is_new || !is_ready {
                continue;
            }

            let sql = format!(
                "ALTER PUBLICATION {} ADD TABLE ONLY {}",
                SQL.quote(self.publication()),
                SQL.table(&table.id)
            );
            match rows(self, &format!("{LOCK_TIMEOUT}; {sql}")).await {
                Ok(_) => {
                    tracing::info!(connector = self.settings.name, "{sql}");
                    has_added = true;
                }
                // The status names the table, and the next review tries again.
                Err(error) => {
                    tracing::warn!(connector = self.settings.name, "{sql} has failed: {error}");
                }
            }
        }
        if !has_added {
            return Ok(());
        }

        self.publish_partitioned().await?;
        if self.has_stale_publications().await? {
            return Err(Error::retriable(
                "this version of PostgreSQL sends the changes of new tables only to a new connection",
            ));
        }
        Ok(())
    }

    /// Returns the new tables whose snapshot can begin, each once.
    pub(super) async fn take_new_tables(&mut self) -> Result<Vec<TableId>> {
        if self.coverage.new_tables.is_empty() {
            return Ok(Vec::new());
        }
        let open = self.list_writers().await?;
        let open = Vec::from_iter(open.into_iter().map(|writer| writer.transaction));

        let mut due = Vec::new();
        for (id, mut table) in std::mem::take(&mut self.coverage.new_tables) {
            let writers = table.writers.get_or_insert_with(|| open.clone());
            writers.retain(|transaction| open.contains(transaction));
            if writers.is_empty() {
                self.coverage.list(&id, table.entry);
                due.push(id);
            } else {
                self.coverage.new_tables.insert(id, table);
            }
        }
        Ok(due)
    }
}
