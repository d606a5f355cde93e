//! Keeps the topic of a SQL table from being restored alone, because its journal would not fit it.
use super::Restore;
use crate::failure::{Exit, Failure};
use inspect::sql_writer::{SqlWriter, is_journal_of_schema};
use records::DEFAULT_INFLATED_LIMIT;

const VERSION_HEADER: &[u8] = b"mainstem.table.version";

impl Restore<'_> {
    pub(super) async fn check_table(&self) -> Result<(), Failure> {
        let replaces_table = SqlWriter::of(&self.admin, self.name).await == Some(SqlWriter::Table);
        if !replaces_table && !self.is_of_table().await? {
            return Ok(());
        }

        if !replaces_table && self.arguments.new_name.is_some() {
            note!(
                "warning: `{}` will be no table, but a topic with a table's history; a source with the table's PRIMARY KEY reads its rows",
                self.name
            );
            return Ok(());
        }

        let message = format!(
            "`{}` belongs to a SQL table, which could not read it after a restore; nothing was changed",
            self.name
        );
        Err(Failure::new(Exit::Usage, message).next_step(
            "`REFRESH TABLE name AS OF 'time'` brings back earlier rows, and `mainstem undo topic` a \
             dropped table; or restore a copy with --as, and insert its rows",
        ))
    }

    async fn is_of_table(&self) -> Result<bool, Failure> {
        let topic = &self.arguments.topic;
        let settings = &self.saved.settings;
        if settings.contains_key(copies::COPY_OF) {
            return Ok(false);
        }

        // A database source notices the restore, and copies its table again.
        if let Some(writer) = settings.get(copies::WRITER).filter(|it| !it.is_empty()) {
            return Ok(is_journal_of_schema(writer));
        }
        if is_journal_of_schema(topic) {
            return Ok(true);
        }

        // In the points of earlier releases, only the records tell.
        let is_compacted = settings
            .get("cleanup.policy")
            .is_some_and(|it| it == "compact");
        if !is_compacted
            || self.saved.partitions != 1
            || !settings.contains_key("min.compaction.lag.ms")
        {
            return Ok(false);
        }
        self.begins_with_row().await
    }

    async fn begins_with_row(&self) -> Result<bool, Failure> {
        let mut batches = self.saved.read(0)?;
        while let Some(batch) = batches.next().await? {
            // The restore itself reports what cannot be read.
            if let Ok(records) = batch.records(DEFAULT_INFLATED_LIMIT)
                && let Some(Ok(mut record)) = records.iter().next()
            {
                return Ok(
                    batch.is_transactional() && record.headers.any(|it| it.key == VERSION_HEADER)
                );
            }
        }
        Ok(false)
    }
}
