//! The read lock under which a snapshot of MySQL learns its position in the log.
//!
//! The global lock waits for every running query, and all writers of the server wait behind it. A
//! timeout is only half a remedy: the request has marked the query's tables for a flush, so their
//! readers and writers go on waiting until the query ends. A source takes snapshots unasked, so it
//! looks for long queries first. A plain connector locks at once, as Debezium does.

use super::{
    super::{
        database::{Database, explain, records, rows},
        flavor::Flavor,
    },
    catalog::unless_denied,
    connection::{Mysql, open},
};
use crate::database::driver::{ErrorClass, mysql::text::TextSession};
use connect_api::{Error, Result};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const GLOBAL_LOCK: &str = "FLUSH LOCAL TABLES WITH READ LOCK";
const TIMEOUT_SETTING: &str = "snapshot.lock.timeout.ms";
/// A source's default. It leaves time to withdraw the request within a second.
const SOURCE_TIMEOUT: Duration = Duration::from_millis(800);
const POLL_INTERVAL: Duration = Duration::from_millis(150);
/// The pause after a request that has timed out. It doubles each time.
const FIRST_BACKOFF: Duration = Duration::from_secs(5);

/// A young query may turn out long, so a source first waits for a moment without any.
const IGNORE_YOUNG_QUERIES_AFTER: Duration = Duration::from_secs(2);
/// Many short queries can keep a table in use for ever, and look just like one long query.
const IGNORE_BUSY_TABLES_AFTER: Duration = Duration::from_secs(60);
/// The attempt then fails with its reason, before the task takes the wait for a silent connection.
const MAX_WAIT: Duration = Duration::from_secs(70);

/// Why a source does not have its lock yet.
#[derive(Debug, thiserror::Error)]
enum Obstacle {
    #[error(
        "the end of the long query of MySQL's connection {0}; with the right LOCK TABLES in place \
         of RELOAD, a snapshot waits for no reader"
    )]
    Query(String),
    #[error(
        "the end of the queries of MySQL's table {0}; with the right PROCESS, a snapshot waits \
         only for long ones"
    )]
    BusyTable(String),
    #[error(
        "MySQL's read lock, which a query or a transaction has held up; to let writers wait \
         longer, set {TIMEOUT_SETTING}"
    )]
    Timeout,
}

/// How a source finds the queries that its lock would wait for.
enum QueryWatch {
    /// It locks only its own tables, which waits for no reader. Or it cannot tell the age of a
    /// query, and somebody has chosen how long writers may wait.
    Off,
    /// A table with the statements of all users.
    ProcessList(&'static str),
    /// The tables that were in use at each look. Those that the user may not read can be missing.
    OpenTables(Option<Vec<[String; 2]>>),
}

impl Mysql {
    /// Returns a session that keeps others from writing to the captured tables. The lock has held
    /// only if `UNLOCK TABLES` succeeds in that session.
    pub(super) async fn lock(&mut self) -> Result<TextSession> {
        if self.settings.source.is_some() {
            return self.lock_between_long_queries().await;
        }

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

    async fn lock_between_long_queries(&mut self) -> Result<TextSession> {
        let began = Instant::now();
        let mut backoff = FIRST_BACKOFF;
        let mut watch = self.query_watch().await?;

        loop {
            let obstacle = match self.find_obstacle(&mut watch, began.elapsed()).await? {
                Some(obstacle) => obstacle,
                None => match self.try_any_lock().await? {
                    Some(session) => return Ok(session),
                    None => Obstacle::Timeout,
                },
            };
            self.settings.report.set_wait(Some(obstacle.to_string()));

            if matches!(obstacle, Obstacle::Timeout) {
                sleep(backoff).await;
                backoff *= 2;
                watch = self.query_watch().await?;
            } else {
                sleep(POLL_INTERVAL).await;
            }
            if began.elapsed() >= MAX_WAIT {
                return Err(Error::retriable(format!(
                    "the snapshot waits for {obstacle}"
                )));
            }
        }
    }

    /// Chooses by the user's rights.
    async fn query_watch(&mut self) -> Result<QueryWatch> {
        const THREADS: &str = "(SELECT processlist_id id, processlist_user user, \
             processlist_command command, processlist_time time, processlist_state state, \
             processlist_info info FROM performance_schema.threads WHERE name NOT RLIKE \
             'replica|slave|group_rpl') threads";

        let grants = rows(self, "SHOW GRANTS").await?.concat();
        let has = |right: &str| {
            let mut global = grants.iter().filter_map(|it| it.split_once(" ON *.* "));
            global.any(|(rights, _)| rights.contains(right) || rights.contains("ALL PRIVILEGES"))
        };
        if !has("RELOAD") && !has("FLUSH_TABLES") {
            return Ok(QueryWatch::Off);
        }

        // This needs only SELECT, but is empty if the performance schema is off.
        let threads = rows(self, &format!("SELECT 1 FROM {THREADS} LIMIT 1")).await;
        if !unless_denied(threads)?.is_empty() {
            return Ok(QueryWatch::ProcessList(THREADS));
        }
        if has("PROCESS") {
            return Ok(QueryWatch::ProcessList("information_schema.processlist"));
        }
        if self
            .settings
            .config
            .settings()
            .contains_key(TIMEOUT_SETTING)
        {
            return Ok(QueryWatch::Off);
        }

        self.settings.report.warn(
            "the source cannot see all queries, so its read lock can make the users of a table \
             wait for a long one; in MySQL, grant its user PROCESS ON *.*"
                .to_owned(),
        );
        Ok(QueryWatch::OpenTables(None))
    }

    async fn find_obstacle(
        &mut self,
        watch: &mut QueryWatch,
        waited: Duration,
    ) -> Result<Option<Obstacle>> {
        match watch {
            QueryWatch::Off => Ok(None),
            QueryWatch::ProcessList(list) => self.find_long_query(list, waited).await,
            QueryWatch::OpenTables(_) if waited >= IGNORE_BUSY_TABLES_AFTER => Ok(None),
            QueryWatch::OpenTables(busy) => {
                let in_use = records(self, "SHOW OPEN TABLES WHERE In_use > 0").await?;
                let busy = busy.get_or_insert_with(|| in_use.clone());
                busy.retain(|table| in_use.contains(table));
                Ok(busy.first().map(|name| Obstacle::BusyTable(name.join("."))))
            }
        }
    }

    async fn find_long_query(&mut self, list: &str, waited: Duration) -> Result<Option<Obstacle>> {
        let min_seconds = if waited < IGNORE_YOUNG_QUERIES_AFTER {
            0
        } else {
            self.lock_timeout().as_secs().max(1)
        };

        // The time of a replica's applier is its lag, and `GET_LOCK` waits without a table.
        let sql = format!(
            "SELECT id FROM {list} WHERE id <> CONNECTION_ID() AND time >= {min_seconds} AND \
             command IN ('Query', 'Execute', 'Connect') AND info IS NOT NULL AND user <> \
             'system user' AND NOT state <=> 'User lock' ORDER BY time DESC LIMIT 1"
        );
        let oldest = records(self, &sql).await?.pop();
        Ok(oldest.map(|[id]| Obstacle::Query(id)))
    }

    async fn try_any_lock(&mut self) -> Result<Option<TextSession>> {
        match self.try_lock(GLOBAL_LOCK).await {
            Err(error) if !error.is_retriable() => {
                let statement = self.table_locks().await?;
                self.try_lock(&statement).await
            }
            outcome => outcome,
        }
    }

    /// Runs the statement in a new session. Returns `None` if it was withdrawn.
    async fn try_lock(&mut self, statement: &str) -> Result<Option<TextSession>> {
        let limit = self.lock_timeout();
        let mut session = self.lock_session().await?;

        // If this worker freezes or is cut off while it has the lock, the server ends the session.
        let idle_timeout = format!("SET wait_timeout = {}", limit.as_secs() + 3);
        session.run(&idle_timeout).await.map_err(explain)?;

        // The server's timeout begins anew for each table, and for each phase of the global lock.
        let kill = format!("KILL {}", session.id().await);
        match timeout(limit, session.run(statement)).await {
            Ok(Ok(())) => Ok(Some(session)),
            Ok(Err(error)) if error.class == ErrorClass::Busy => Ok(None),
            Ok(Err(error)) => Err(explain(error)),
            Err(_elapsed) => unless_denied(rows(self, &kill).await).map(|_| None),
        }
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
