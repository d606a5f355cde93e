//! Compares the written tables of a journal with their topics, and plans how to mend them.
use crate::{
    DroppedTable, Error, Loss, Moment, Result, Rewrite, Survey, TableId, TableState, TopicIdentity,
    Versions,
    journal::{dropped_key, from_json},
    log::{JournalTail, Log},
    source::topics::damaged,
};
use client::{Cluster, admin::IsolationLevel::ReadCommitted, consumer::ConsumedRecord};
use std::collections::BTreeMap;

/// Follows a journal, and keeps no rows.
#[derive(Debug)]
pub struct Inspector {
    journal: Log,
    tail: JournalTail,
}

impl Inspector {
    /// Returns one that has read nothing.
    pub fn new(cluster: &Cluster, journal: &TopicIdentity) -> Self {
        Self {
            journal: Log::new(cluster, journal),
            tail: JournalTail::default(),
        }
    }

    /// Returns what the latest moment says of a table.
    pub async fn state(&mut self, table: &TableId) -> Result<TableState> {
        self.catch_up().await?;
        self.tail
            .moment
            .tables
            .get(table)
            .cloned()
            .ok_or(Error::Dropped)
    }

    /// Returns what the journal keeps of a table whose topic `DROP TABLE` has deleted.
    pub async fn dropped(&mut self, table: &TableId) -> Result<Option<DroppedTable>> {
        self.catch_up().await?;
        let entry = self.tail.entries.get(dropped_key(table).as_bytes());
        Ok(entry.map(|json| from_json(json)).transpose()?)
    }

    /// Returns the tables whose topics were deleted, restored or shortened. Fails if the journal was.
    pub async fn losses(&mut self) -> Result<BTreeMap<TableId, Loss>> {
        self.catch_up().await?;
        let cluster = &self.journal.cluster;
        let tables = &self.tail.moment.tables;
        let names = damaged(cluster, &Vec::from_iter(tables.values())).await?;

        let mut losses = BTreeMap::new();
        for (id, state) in tables {
            if names.contains(&state.topic.name) {
                let loss = match Log::new(cluster, &state.topic).check_identity().await {
                    Ok(()) => Loss::Shortened(state.topic.name.clone()),
                    Err(Error::Loss(loss)) => loss,
                    Err(error) => return Err(error),
                };
                losses.insert(id.clone(), loss);
            }
        }
        Ok(losses)
    }

    /// Plans to accept the rows that a table's topic has now. The survey has the records to add.
    pub async fn plan_recount(
        &mut self,
        table: &TableId,
        versions: &Versions,
    ) -> Result<(Rewrite, Survey)> {
        if let Some(loss) = self.losses().await?.remove(table) {
            return Err(loss.into());
        }
        let state = self.state(table).await?;

        let mut survey = Survey::new(&self.journal.cluster, &state.topic, versions);
        let mut end = 0;
        survey.mark_strays(&mut end).await?;
        survey.read_to(end).await?;

        let mut rewrite = Rewrite::new(state, Vec::new());
        rewrite.totals.rows = survey.rows;
        rewrite.accepted_end = Some(survey.end);
        Ok((rewrite, survey))
    }

    /// Plans to give a table the rows that it had at some time. The survey has the records to add.
    pub async fn plan_rewind(
        &mut self,
        table: &TableId,
        versions: &Versions,
        time_ms: i64,
    ) -> Result<(Rewrite, Survey)> {
        let state = self.state(table).await?;
        let mut moment = self.moment_at(time_ms).await?;
        let earlier = moment.tables.remove(table);
        let earlier = earlier
            .filter(|it| it.version == versions.number())
            .ok_or(Error::AlteredSince)?;

        let mut survey = Survey::new(&self.journal.cluster, &state.topic, versions);
        survey.log.check_identity().await?;
        survey
            .mark_changes(earlier.partition().end, state.partition().end)
            .await?;
        survey.read_to(earlier.partition().end).await?;

        // Compaction removes the oldest records of a key first, so it leaves no row but the right one.
        if survey.rows != earlier.partition().rows {
            return Err(Error::CompactedHistory);
        }

        let mut rewrite = Rewrite::new(state, Vec::new());
        rewrite.totals.rows = survey.rows;
        // RESTART IDENTITY may have lowered a counter below the rows that come back.
        for (column, last) in earlier.counters {
            let counter = rewrite.totals.counters.entry(column).or_default();
            *counter = last.max(*counter);
        }
        Ok((rewrite, survey))
    }

    /// Returns the moment that was the latest at some time.
    async fn moment_at(&self, time_ms: i64) -> Result<Moment> {
        let mut found = Moment::default();
        let mut next_number = None;
        let find = |records: &[ConsumedRecord]| {
            for record in records {
                match Moment::read(record.key.as_deref(), record.value.as_deref())? {
                    Some(moment) if next_number.is_none() && record.timestamp <= time_ms => {
                        found = moment;
                    }
                    Some(moment) => next_number = next_number.or(Some(moment.number)),
                    None => {}
                }
            }
            Ok(())
        };
        Box::pin(self.journal.read(&mut 0, self.tail.position, find)).await?;

        if next_number.is_some_and(|it| it != found.number + 1) {
            return Err(Error::BeforeHistory);
        }
        Ok(found)
    }

    async fn catch_up(&mut self) -> Result<()> {
        self.journal.check_identity().await?;
        let end = self.journal.end(ReadCommitted).await?;
        if end < self.tail.position {
            self.journal.check_reaches(self.tail.position).await?;
        }
        Box::pin(self.tail.read(&self.journal, end)).await
    }
}
