//! The read locks under which a snapshot of MySQL learns its position in the log.
//!
//! A plain connector takes the global lock, as Debezium does. That waits for every running query,
//! and all writers of the server wait behind it. So a source at most locks one table without a key
//! for an instant, which waits for no reader. Release 0.3.0 did not ask for that right. For its users,
//! the global lock is the last resort, when no long query is known to run.

use super::{
    super::{
        database::{Database, explain, rows},
        flavor::Flavor,
        names::TableId,
    },
    catalog::unless_denied,
    connection::{Mysql, open},
};
use crate::database::driver::mysql::text::TextSession;
use connect_api::Result;
use std::time::Duration;
use tokio::time::timeout;

const GLOBAL_LOCK: &str = "FLUSH LOCAL TABLES WITH READ LOCK";
const TIMEOUT_SETTING: &str = "snapshot.lock.timeout.ms";
/// A source's default. It leaves time to withdraw the request within a second.
const SOURCE_TIMEOUT: Duration = Duration::from_millis(500);

impl Mysql {
    /// Returns a session that keeps others from writing to the captured tables. The lock has held
    /// only if `UNLOCK TABLES` succeeds in that session.
    pub(super) async fn lock(&mut self) -> Result<TextSession> {
        let mut session = self.lock_session().await?;
        match session.run(GLOBAL_LOCK).await {
            Err(error) if !error.is_retriable() => {
                let statement = self.table_locks().await?;
                session.run(&statement).await.map_err(explain)?;
            }
            locked => locked.map_err(explain)?,
        }
        Ok(session)
    }

    /// Does the same for one table, unless the user may not, or a transaction holds it up.
    pub(super) async fn try_table_lock(&mut self, table: &TableId) -> Result<Option<TextSession>> {
        let limit = self.lock_timeout();
        let mut session = self.lock_session().await?;

        // If this worker freezes or is cut off while it has the lock, the server ends the session.
        let idle_timeout = format!("SET wait_timeout = {}", limit.as_secs() + 3);
        session.run(&idle_timeout).await.map_err(explain)?;

        // The server's own timeout is a second at least.
        let kill = format!("KILL {}", session.id().await);
        let statement = format!("LOCK TABLES {} READ", Flavor::Mysql.table(table));
        let mut outcome = timeout(limit, session.run(&statement)).await;

        let is_denied = matches!(&outcome, Ok(Err(error)) if error.message.contains("denied"));
        if is_denied && !self.sees_long_query().await? {
            self.settings.report.warn(format!(
                "the table {table} has no key and is written without pause; grant LOCK TABLES, or \
                 the source must ask for the global lock, behind which all writers wait"
            ));
            outcome = timeout(limit, session.run(GLOBAL_LOCK)).await;
        }

        match outcome {
            Ok(locked) => Ok(locked.ok().map(|()| session)),
            Err(_elapsed) => unless_denied(rows(self, &kill).await).map(|_| None),
        }
    }

    /// The first list has the queries of others only with `PROCESS`, and the second needs `SELECT`.
    async fn sees_long_query(&mut self) -> Result<bool> {
        for (list, prefix) in [
            ("information_schema.processlist", ""),
            ("performance_schema.threads", "processlist_"),
        ] {
            let sql = format!(
                "SELECT 1 FROM {list} WHERE {prefix}time > 1 AND {prefix}info IS NOT NULL AND \
                 {prefix}command IN ('Query', 'Execute') AND {prefix}user <> 'system user' LIMIT 1"
            );
            if !unless_denied(rows(self, &sql).await)?.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the statement for a user who may not take the global lock, as on hosted services. It
    /// is not for others, because it can deadlock with a transaction that writes several tables.
    async fn table_locks(&mut self) -> Result<String> {
        let tables = self.tables().await?;
        if tables.is_empty() {
            return Ok("DO 0".to_owned());
        }

        let locks = Vec::from_iter(tables.iter().map(|id| Flavor::Mysql.table(id) + " READ"));
        Ok(format!("LOCK TABLES {}", locks.join(", ")))
    }

    async fn lock_session(&self) -> Result<TextSession> {
        let seconds = self.lock_timeout().as_secs().max(1);
        let mut session = open(&self.settings).await?;
        session
            .run(&format!("SET lock_wait_timeout = {seconds}"))
            .await
            .map_err(explain)?;
        Ok(session)
    }

    fn lock_timeout(&self) -> Duration {
        let config = &self.settings.config;
        if self.settings.source.is_some() && !config.settings().contains_key(TIMEOUT_SETTING) {
            return SOURCE_TIMEOUT;
        }

        let millis = u64::try_from(config.int(TIMEOUT_SETTING)).unwrap_or(0);
        Duration::from_millis(millis).max(SOURCE_TIMEOUT)
    }
}
