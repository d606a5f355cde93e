//! Finds rows that would be neither in a snapshot nor in the log behind it.
//!
//! Names are not part of a snapshot, so it sees a table that was swapped in as that was before it
//! was filled. And it does not see a prepared XA transaction, whose rows the log has before the
//! snapshot. In both cases, the reader resumes with a later snapshot.

use super::{
    super::{
        database::{records, rows},
        flavor::Flavor,
        names::TableId,
    },
    catalog::unless_denied,
    connection::{Mysql, explain_log, random_server_id},
    position::Position,
    statement::{Query, swapped_names},
};
use crate::database::driver::mysql::text::Binlog;
use connect_api::{Error, Result};
use std::{collections::HashSet, time::Duration};

/// What the log has had since the snapshot began.
#[derive(Default)]
pub(super) struct SnapshotWatch {
    position: Position,
    stream: Option<Binlog>,
    swapped_names: HashSet<String>,
    has_xa_commit: bool,
}

impl SnapshotWatch {
    async fn catch_up(&mut self, mysql: &mut Mysql) -> Result<()> {
        const ROTATE: u8 = 4;
        let [file, pos, ..] = mysql.log_status().await?;
        let end = Position::at(&file, pos.parse().unwrap_or(0));
        while self.position.is_before(&end) {
            let Some(stream) = &mut self.stream else {
                self.stream = Some(
                    mysql
                        .open_stream(&self.position, random_server_id())
                        .await?
                        .map_err(explain_log)?
                        .0,
                );
                continue;
            };

            let event = stream.next().await.map_err(explain_log)?;
            let kind = event.header().event_type_raw();
            let body = event.data();
            self.position.pos = self.position.pos.max(event.header().log_pos().into());
            if kind == ROTATE {
                self.position = Position::at(
                    &String::from_utf8_lossy(body.get(8..).unwrap_or_default()),
                    4,
                );
            } else if let Some(Query { sql, .. }) = Query::read(kind, body) {
                self.has_xa_commit |= sql.starts_with(b"XA COMMIT");
                self.swapped_names
                    .extend(swapped_names(&String::from_utf8_lossy(sql)));
            }
        }
        Ok(())
    }
}

impl Mysql {
    /// Begins a snapshot at a moment when no XA transaction is prepared, and returns where in the
    /// log it stands.
    pub(super) async fn begin_watched_snapshot(&mut self) -> Result<Position> {
        const ATTEMPTS: usize = 10;
        for _ in 0..ATTEMPTS {
            if let Some(xid) = self.await_xa().await? {
                return Err(Error::retriable(format!(
                    "the snapshot waits for the prepared XA transaction `{xid}`; commit it or \
                     roll it back"
                )));
            }

            let at = self.begin_snapshot().await?;
            let is_clear = self.prepared().await?.is_empty();
            let mut watch = SnapshotWatch {
                position: Position::at(&at.file, at.pos),
                ..SnapshotWatch::default()
            };
            watch.catch_up(self).await?;
            if is_clear && !watch.has_xa_commit {
                self.watch = Some(watch);
                return Ok(at);
            }
            rows(self, "COMMIT").await?;
        }

        Err(Error::retriable(
            "the snapshot waits for a moment without prepared XA transactions; an incremental \
             snapshot needs none",
        ))
    }

    /// MySQL shows them only to a user with `XA_RECOVER_ADMIN`. For others, the log warns at the
    /// commit.
    async fn prepared(&mut self) -> Result<Vec<String>> {
        Ok(unless_denied(records(self, "XA RECOVER").await)?
            .into_iter()
            .map(|[_, _, _, xid]| xid)
            .collect())
    }

    /// Gives the transactions that are prepared now half a second to end. Returns one that has not.
    pub(super) async fn await_xa(&mut self) -> Result<Option<String>> {
        let mut open = self.prepared().await?;
        for _ in 0..25 {
            if open.is_empty() {
                break;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
            let now = self.prepared().await?;
            open.retain(|xid| now.contains(xid));
        }
        Ok(open.pop())
    }

    /// Keeps a table under its name until the snapshot ends. Fails if it has been swapped already.
    pub(super) async fn pin(&mut self, id: &TableId) -> Result<()> {
        let Some(mut watch) = self.watch.take() else {
            return Ok(());
        };
        unless_denied(
            rows(
                self,
                &format!("SELECT 1 FROM {} LIMIT 0", Flavor::Mysql.table(id)),
            )
            .await,
        )?;
        watch.catch_up(self).await?;

        if self
            .watch
            .insert(watch)
            .swapped_names
            .contains(&id.name.to_lowercase())
        {
            return Err(Error::retriable(format!(
                "the table `{id}` was changed during the snapshot, which is resumed"
            )));
        }
        Ok(())
    }
}
