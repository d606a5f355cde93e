//! Finds out how queries and new entries of the publication relate to the log. It waits for nobody.

use super::{
    super::{
        database::{OpenWriter, records, rows, scalar},
        watermark::{Seen, SnapshotBounds, Watermark},
    },
    connection::Postgres,
};
use connect_api::Result;

/// The tables that each open transaction may have written. A standby knows only the transactions.
const WRITERS: &str = "WITH locks AS MATERIALIZED (TABLE pg_catalog.pg_locks) SELECT t.relation, x.transactionid::text \
     FROM locks t JOIN locks x USING (virtualtransaction) WHERE t.mode = 'RowExclusiveLock' AND \
     t.database = (SELECT oid FROM pg_catalog.pg_database WHERE datname = current_database()) AND \
     t.relation IS NOT NULL AND x.locktype = 'transactionid' AND x.mode = 'ExclusiveLock' UNION \
     SELECT NULL, id::text FROM pg_catalog.txid_snapshot_xmin(pg_catalog.txid_current_snapshot()) \
     oldest, pg_catalog.generate_series(oldest, oldest + pg_catalog.age((oldest % \
     4294967296)::text::xid) - 1) id WHERE (SELECT pg_catalog.pg_is_in_recovery()) AND \
     pg_catalog.txid_status(id) = 'in progress'";

/// What an open transaction has logged may stay unflushed, and so unsent, until the next commit.
/// A transaction with an id and no changes is such a commit, and needs no right.
const PROMPT_FLUSH: &str =
    "SELECT CASE WHEN NOT pg_catalog.pg_is_in_recovery() THEN pg_catalog.txid_current() END";

impl Postgres {
    /// Returns a position after all visible commits, which the stream will reach soon.
    pub(super) async fn visible_end(&mut self) -> Result<u64> {
        let end = self.end_of_log("insert").await?;
        if self.end_of_log("flush").await? < end {
            rows(self, PROMPT_FLUSH).await?;
        }
        Ok(end)
    }

    pub(super) async fn begin_bounded_snapshot(&mut self) -> Result<SnapshotBounds> {
        let is_standby = scalar(self, "SELECT pg_catalog.pg_is_in_recovery()").await? == "t";
        let low = self.end_of_log("insert").await?;
        rows(self, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY").await?;
        let transactions = scalar(self, "SELECT pg_catalog.txid_current_snapshot()").await?;
        let high = self.end_of_log("insert").await?;
        self.snapshot_at = Some(high);

        // A standby does not list the open transactions, but makes commits visible in their order.
        let seen = if is_standby {
            Seen::Before(Watermark::Postgres(low))
        } else {
            Seen::Transactions(transactions)
        };
        Ok(SnapshotBounds {
            seen,
            high: Watermark::Postgres(high),
        })
    }

    pub(super) async fn list_writers(&mut self) -> Result<Vec<OpenWriter>> {
        let writer = |[table, transaction]: [String; 2]| OpenWriter {
            table: table.parse().ok(),
            transaction,
        };
        Ok(records(self, WRITERS)
            .await?
            .into_iter()
            .map(writer)
            .collect())
    }

    /// Before its releases of May 2025, a stream can go on leaving out a newly published table.
    pub(super) async fn has_stale_publications(&mut self) -> Result<bool> {
        let number = scalar(self, "SHOW server_version_num").await?;
        let first_right = match self.version {
            ..=13 => 21,
            14 => 18,
            15 => 13,
            16 => 9,
            17 => 5,
            _ => 0,
        };
        Ok(number.parse::<u32>().unwrap_or(0) % 10_000 < first_right)
    }
}
