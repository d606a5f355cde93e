//! Lets a query see stored tables and the materialized views of them at one moment.
//!
//! The tables are taken first, so they have every acknowledged commit. The views then reach at least
//! that moment. If they have passed it, the changes in between are laid over the tables.
use super::Execution;
use incremental::Coverage;
use query::{Result, Table};
use sql_catalog::catalog::{relation::Relation, stored_table::StoredTable};
use sql_relations::views::copy::ViewSnapshot;
use std::collections::BTreeMap;
use table::{Draft, Moment, TopicIdentity};

/// The tables of a query that must meet its views, by their journal.
pub(super) type MeetingTables = BTreeMap<TopicIdentity, Vec<StoredTable>>;

impl Execution {
    /// Finds the journals of which a query reads one table directly, and any through a view.
    pub(super) fn find_meeting_tables(&self, tables: &[&Table]) {
        let named = self.views_behind(tables);
        let views: Vec<&Relation> = named
            .iter()
            .copied()
            .filter(|it| it.definition().is_some() && !it.emits())
            .collect();
        if views.is_empty() || views.len() == named.len() {
            return;
        }

        let below_views = self.engine.objects().with_inputs(views);
        let topics_below = below_views.values().filter_map(|it| it.table_topics());
        let shared = Vec::from_iter(topics_below.map(|it| &it.journal));

        let mut meeting = MeetingTables::new();
        for relation in named {
            if let Some(table) = relation.stored()
                && let Some(topics) = &table.topics
            {
                meeting
                    .entry(topics.journal.clone())
                    .or_default()
                    .push(table.clone());
            }
        }

        // No view has the rows that the transaction has yet to commit.
        let is_committed =
            |table: &StoredTable| self.control.tables.lock().draft(&table.id).is_none();
        meeting
            .retain(|journal, tables| shared.contains(&journal) && tables.iter().all(is_committed));
        *self.views.meeting_tables.lock() = meeting;
    }

    /// Returns the rows of a table for a scan.
    pub(super) fn rows_to_scan(&self, table: &StoredTable) -> Result<Draft> {
        if !self.views.meeting_tables.lock().is_empty() {
            self.take_snapshots()?;
        }
        Ok(self.stored_rows(table))
    }

    /// Returns the moments at which the tables were taken.
    pub(super) fn moments_of(&self, meeting: &MeetingTables) -> Result<Coverage> {
        let mut moments = Coverage::default();
        for (journal, tables) in meeting {
            let offset = self.stored_rows(&tables[0]).snapshot().moment_offset();
            let read = Box::pin(self.runner.relations.views.table_ends_at(journal, offset));
            let ends = self.control.wait_checking(read, &|| self.check())??;
            moments.set_moment(&journal.id, offset + 1, ends);
        }
        Ok(moments)
    }

    /// Moves the tables on to the moment of the views.
    pub(super) fn advance_tables(
        &self,
        meeting: &MeetingTables,
        taken: &Coverage,
        views: &[Result<ViewSnapshot>],
    ) -> Result<()> {
        let wanted: Coverage = views.iter().flatten().map(|it| &it.coverage).collect();
        for (journal, tables) in meeting {
            let end = wanted.cut(&journal.id, 0).min;
            if end <= taken.cut(&journal.id, 0).min {
                continue;
            }

            let read = Box::pin(self.tables_at(journal, end - 1, tables));
            if let Some(drafts) = self.control.wait_checking(read, &|| self.check())?? {
                let ids = tables.iter().map(|it| it.id.clone());
                self.stored_rows.lock().extend(ids.zip(drafts));
            } else {
                self.control.warnings.push("the tables and their materialized views are at different moments, because the \
                     tables have just changed too much".to_owned());
            }
        }
        Ok(())
    }

    async fn tables_at(
        &self,
        journal: &TopicIdentity,
        offset: i64,
        tables: &[StoredTable],
    ) -> Result<Option<Vec<Draft>>> {
        let cluster = self.runner.relations.sources.cluster()?;
        let Some(moment) = Moment::at(cluster, journal, offset).await? else {
            return Ok(None);
        };

        let mut drafts = Vec::new();
        for table in tables {
            let Some(state) = moment.tables.get(&table.id) else {
                return Ok(None);
            };
            let rows = self.stored_rows(table);
            let codec = table.codec_for(rows.snapshot());
            drafts.push(rows.snapshot().advanced_to(cluster, state, &codec).await?);
        }
        Ok(drafts.into_iter().collect())
    }
}
