//! Reserves the topics of tables, finds their losses, and writes the rows again that need it.
//!
//! The connector of a database source does the last two for its own tables.
use super::{job::Job, problems::Problem};
use crate::running::Relations;
use bytes::Bytes;
use client::Cluster;
use postgres_wire::codes;
use query::{Error, Result};
use sql_catalog::catalog::{
    relation::Relation,
    stored_table::{StoredTable, TableTopics},
};
use sql_runtime::context::erasure::Deadline;
use std::{collections::BTreeMap, mem::take, time::Duration};
use table::{Inspector, Loss, Rewrite, Survey, TableId, TableState, TopicIdentity, reservation};
use tokio::time::{Instant, timeout};

const INTERVAL_MS: i64 = 15_000;
/// Brokers can be upgraded, and somebody can remove a topic's setting. It must be well below the
/// hour for which compaction spares a record.
const RESERVATION_INTERVAL: Duration = Duration::from_secs(600);
/// A stray record is reported for so long.
pub(super) const STRAY_WARNING_MS: i64 = 24 * 3_600_000;
/// A read can wait for hours while a source copies its table. The next round goes on with it.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct TableChecks {
    journals: BTreeMap<TopicIdentity, JournalCheck>,
}

impl Job for TableChecks {
    const PURPOSE: &'static str = "check its tables";

    fn interval_ms(&self, relations: &Relations) -> i64 {
        relations
            .service
            .environment
            .within_deadline(INTERVAL_MS, Deadline::interval_ms)
    }

    async fn round(&mut self, relations: &Relations) -> Result<Vec<Problem>> {
        let cluster = relations.sources.cluster()?;
        let engine = relations.service.engine.current();
        let mut by_journal = BTreeMap::<_, Vec<_>>::new();
        for (relation, stored) in engine.objects().stored_tables() {
            if let Some(topics) = &stored.topics {
                let table = Table {
                    relation,
                    stored,
                    topics,
                };
                by_journal.entry(&topics.journal).or_default().push(table);
            }
        }

        let mut earlier = take(&mut self.journals);
        let mut problems = Vec::new();
        let mut outcome = Ok(());
        for (journal, tables) in by_journal {
            let mut check = earlier.remove(journal).unwrap_or_else(|| JournalCheck {
                inspector: Inspector::new(cluster, journal),
                reservation: Reservation::default(),
                tables: BTreeMap::new(),
            });
            let checked = Box::pin(check.run(relations, &tables, &mut problems)).await;
            outcome = outcome.and(checked);
            self.journals.insert(journal.clone(), check);
        }

        let now_ms = relations.service.environment.now();
        let checks = self.journals.values().flat_map(|it| &it.tables);
        *relations.tables.with_strays.lock() = checks
            .filter(|(_, check)| check.has_recent_stray(now_ms))
            .map(|(id, _)| id.clone())
            .collect();

        // A table can have been dropped meanwhile.
        let engine = relations.service.engine.current();
        problems.retain(|it| {
            it.topic
                .iter()
                .all(|topic| engine.objects().by_topic(topic).is_some())
        });
        match outcome {
            Ok(()) => {}
            Err(error) if problems.is_empty() => return Err(error),
            Err(error) => {
                tracing::warn!("cannot {}: {error}", Self::PURPOSE);
                problems.push(Problem::of_server(Self::PURPOSE));
            }
        }
        Ok(problems)
    }
}

struct Table<'a> {
    relation: &'a Relation,
    stored: &'a StoredTable,
    topics: &'a TableTopics,
}

impl Table<'_> {
    fn broken(&self, error: &Error) -> Problem {
        let what = format!("is damaged: {}", error.message());
        Problem {
            is_broken: true,
            ..Problem::of(self.relation, what, error.hint().unwrap_or_default())
        }
    }
}

struct JournalCheck {
    inspector: Inspector,
    reservation: Reservation,
    tables: BTreeMap<TableId, TableCheck>,
}

impl JournalCheck {
    async fn run(
        &mut self,
        relations: &Relations,
        tables: &[Table<'_>],
        problems: &mut Vec<Problem>,
    ) -> Result<()> {
        let mut losses = self.losses(tables).await?;
        let mut earlier = take(&mut self.tables);
        let mut outcome = Ok(());

        for table in tables {
            let id = &table.stored.id;
            if let Some(loss) = losses.remove(id) {
                problems.push(table.broken(&table::Error::Loss(loss).into()));
                continue;
            }

            let mut check = earlier.remove(id).unwrap_or_default();
            match Box::pin(check.run(relations, table, &mut self.inspector)).await {
                Ok(()) => {
                    let now = relations.service.environment.now();
                    problems.extend(check.stray_warning(table, now));
                }
                Err(error) if error.code() == codes::NOT_IN_PREREQUISITE_STATE => {
                    problems.push(table.broken(&error));
                }
                Err(error) => outcome = Err(error),
            }
            self.tables.insert(id.clone(), check);
        }

        let journal = &tables[0].topics.journal;
        self.reservation
            .renew(relations.sources.cluster()?, journal, journal)
            .await;
        outcome
    }

    async fn losses(&mut self, tables: &[Table<'_>]) -> Result<BTreeMap<TableId, Loss>> {
        if tables[0].relation.is_captured() {
            return Ok(BTreeMap::new());
        }
        match Box::pin(self.inspector.losses()).await {
            Err(table::Error::Loss(loss)) => Ok(tables
                .iter()
                .map(|it| (it.stored.id.clone(), loss.clone()))
                .collect()),
            outcome => Ok(outcome?),
        }
    }
}

#[derive(Default)]
struct TableCheck {
    reservation: Reservation,
    /// No stray record before this offset endangers a row.
    checked_end: i64,
    last_stray_ms: Option<i64>,
    /// No row of this version or an earlier one is left.
    purged_version: u32,
    /// A state whose rows the topic lacks. Reading it again would find the same.
    lost_state: Option<TableState>,
}

impl TableCheck {
    async fn run(
        &mut self,
        relations: &Relations,
        table: &Table<'_>,
        inspector: &mut Inspector,
    ) -> Result<()> {
        let TableTopics { rows, journal } = table.topics;
        self.reservation
            .renew(relations.sources.cluster()?, rows, journal)
            .await;
        if !table.relation.is_captured() {
            Box::pin(self.mend(relations, table, inspector)).await?;
        }

        let has_failed = relations
            .tables
            .failed_reads
            .lock()
            .contains(&table.stored.id);
        if has_failed {
            let read = relations.tables.update_copy(table.stored, journal);
            return timeout(READ_TIMEOUT, read).await.unwrap_or(Ok(()));
        }
        Ok(())
    }

    async fn mend(
        &mut self,
        relations: &Relations,
        table: &Table<'_>,
        inspector: &mut Inspector,
    ) -> Result<()> {
        let StoredTable { id, versions, .. } = table.stored;
        let topic = &table.topics.rows;
        if let Some(lost) = &self.lost_state
            && *lost == inspector.state(id).await?
        {
            return Err(table::Error::Loss(Loss::Shortened(topic.name.clone())).into());
        }

        let mut survey = Survey::new(relations.sources.cluster()?, topic, versions);
        let mut checked_end = self.checked_end;
        if self.lost_state.take().is_some() || !self.reservation.is_in_force {
            let found = survey.mark_strays(&mut checked_end).await?;
            self.last_stray_ms = found.or(self.last_stray_ms);
        }
        let outdated_version = versions.last_with_dropped_column();
        if outdated_version > self.purged_version
            && Deadline::of(&relations.service.environment).is_some()
        {
            survey.mark_dropped_columns();
        }

        if survey.has_marks() {
            self.write_marked(relations, table, inspector, survey)
                .await?;
        }
        self.checked_end = checked_end;
        self.purged_version = outdated_version;
        Ok(())
    }

    /// Commits one page at a time, so that statements can write in between.
    async fn write_marked(
        &mut self,
        relations: &Relations,
        table: &Table<'_>,
        inspector: &mut Inspector,
        mut survey: Survey,
    ) -> Result<()> {
        let id = &table.stored.id;
        survey
            .read_to(inspector.state(id).await?.partition().end)
            .await?;

        let mut cursor = Bytes::new();
        loop {
            let mut writer = relations.tables.writer(&table.topics.journal).await?;
            let state = inspector.state(id).await?;
            if let Err(error) = survey.read_state(&state).await {
                self.lost_state = matches!(error, table::Error::Loss(_)).then_some(state);
                return Err(error.into());
            }

            let mut next = cursor.clone();
            let Some(records) = survey.next_records(&mut next)? else {
                return Ok(());
            };
            let commit = table.stored.commit_of(Rewrite::new(state, records));
            match Box::pin(writer.commit(&commit)).await {
                Ok(()) => cursor = next,
                Err(table::Error::Conflict) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }

    fn has_recent_stray(&self, now_ms: i64) -> bool {
        self.last_stray_ms > Some(now_ms - STRAY_WARNING_MS)
    }

    fn stray_warning(&self, table: &Table<'_>, now_ms: i64) -> Option<Problem> {
        if !self.has_recent_stray(now_ms) {
            return None;
        }
        Some(Problem::of(
            table.relation,
            format!(
                "ignores records that another producer has written to the topic {}",
                table.topics.rows.name
            ),
            "stop that producer, and write its rows with INSERT",
        ))
    }
}

/// Whether the brokers refuse other writers of a topic.
#[derive(Default)]
struct Reservation {
    is_in_force: bool,
    checked_at: Option<Instant>,
}

impl Reservation {
    async fn renew(&mut self, cluster: &Cluster, topic: &TopicIdentity, journal: &TopicIdentity) {
        if self
            .checked_at
            .is_some_and(|it| it.elapsed() < RESERVATION_INTERVAL)
        {
            return;
        }

        // The other checks report an outage or a missing topic.
        match Box::pin(reservation::ensure(cluster, topic, &journal.name)).await {
            Ok(was_reserved) => {
                self.is_in_force = was_reserved;
                self.checked_at = Some(Instant::now());
            }
            Err(error) => tracing::debug!("cannot reserve the topic {}: {error}", topic.name),
        }
    }
}
