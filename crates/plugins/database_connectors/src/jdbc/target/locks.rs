//! Gives up on other people's locks, and says which one was in the way.

use super::{
    Connection, Result,
    definitions::{Definitions, plain},
    pool::Pool,
    survey::POSTGRES_TREE,
};
use crate::{
    database::{
        address::Dialect,
        driver::{Error, ErrorClass, Write},
    },
    jdbc::source::explain,
};
use connect_api::table_sink::TableLayout;

pub(super) const REPLICA_ROLE: &str = "SET LOCAL session_replication_role = replica";

/// How long a statement waits for a lock.
#[derive(Clone, Copy)]
pub(super) enum Patience {
    /// Other tables wait too.
    Short,
    /// Giving up costs the rows of a copy.
    Long,
}

/// What a statement has asked for. Only PostgreSQL can tell that afterwards.
#[derive(Clone, Copy)]
pub(super) enum Wanted {
    Table,
    Rows,
    Either,
}

impl Wanted {
    fn lock_in_mysql(self) -> &'static str {
        match self {
            Self::Table => "another session has a lock on the table; see SHOW PROCESSLIST",
            Self::Rows => {
                "another transaction has a lock on its rows; see information_schema.innodb_trx"
            }
            Self::Either => {
                "another session has a lock on the table or its rows; see SHOW PROCESSLIST"
            }
        }
    }
}

impl Definitions {
    /// Returns the first statements of each transaction that writes rows.
    pub(super) fn preamble(&self, patience: Patience) -> Vec<Write> {
        let mut statements = self.lock_timeout(patience);
        statements.extend(self.replica_role().map(|it| plain(it.to_owned())));
        statements
    }

    /// Returns the statement after which a transaction fires no trigger, if the sink wants that.
    pub(super) fn replica_role(&self) -> Option<&'static str> {
        self.options.skips_triggers().then_some(REPLICA_ROLE)
    }

    fn lock_timeout(&self, patience: Patience) -> Vec<Write> {
        let millis: u32 = match patience {
            Patience::Short => 500,
            Patience::Long => 10_000,
        };
        let seconds = millis.div_ceil(1000);
        let statement = match self.quoting.dialect {
            Dialect::Postgres => format!("SET LOCAL lock_timeout = {millis}"),
            Dialect::Mysql => {
                format!("SET lock_wait_timeout = {seconds}, innodb_lock_wait_timeout = {seconds}")
            }
            // The address has its `busy_timeout`.
            Dialect::Sqlite => return Vec::new(),
        };
        vec![plain(statement)]
    }
}

impl Connection {
    /// Fails soon if a table cannot be read. The queries that follow would wait without end.
    pub(super) async fn probe_lock(&mut self, layout: &TableLayout) -> Result<()> {
        if self.sql.quoting.dialect == Dialect::Sqlite {
            return Ok(());
        }

        let [table, _] = self.sql.both_names(layout);
        let mut statements = self.sql.lock_timeout(Patience::Short);
        statements.push(plain(format!("SELECT 1 FROM {table} WHERE 1 = 0")));
        match self.database.write(&[], &statements).await {
            Err(error) if error.class == ErrorClass::NoTable => Ok(()),
            outcome => outcome,
        }
    }

    /// Names the session with the strongest lock on a table. A row's lock shows as that of a writer.
    async fn lock_holder(&mut self, layout: &TableLayout) -> Result<Option<String>> {
        let query = format!(
            "{POSTGRES_TREE} SELECT format('%s holds the lock %s on it', \
             coalesce('the process ' || l.pid, 'a prepared transaction') \
             || coalesce(' of the user ' || a.usename, ''), l.mode) \
             FROM pg_catalog.pg_locks l JOIN tree ON l.relation = id \
             LEFT JOIN pg_catalog.pg_stat_activity a USING (pid) WHERE l.granted AND l.database = \
             (SELECT oid FROM pg_catalog.pg_database WHERE datname = current_database()) \
             ORDER BY array_position('{{AccessShareLock, RowShareLock, RowExclusiveLock, \
             ShareUpdateExclusiveLock, ShareLock, ShareRowExclusiveLock, ExclusiveLock, \
             AccessExclusiveLock}}'::text[], l.mode) DESC, a.xact_start LIMIT 1"
        );
        let rows = self.facts(&query, layout).await?;
        Ok(rows.first().map(|row| row[0].to_string()))
    }
}

impl Pool {
    /// Returns the error of one table as the worker needs it. Its transaction must have ended.
    pub(super) async fn explain(
        &self,
        error: Error,
        layout: &TableLayout,
        wanted: Wanted,
    ) -> connect_api::Error {
        let lock = match (error.class, self.dialect()) {
            (ErrorClass::Busy, Dialect::Postgres) => self.holder(layout).await,
            (ErrorClass::Busy, Dialect::Mysql) => Some(wanted.lock_in_mysql().to_owned()),
            // SQLite's lock covers all tables.
            _ => return explain(error),
        };
        connect_api::Error::blocked(format!(
            "the table `{}` waits for a lock: {} ({error})",
            layout.name,
            lock.as_deref()
                .unwrap_or("another transaction was in its way")
        ))
    }

    async fn holder(&self, layout: &TableLayout) -> Option<String> {
        let mut connection = self.take().await.ok()?;
        let holder = connection.lock_holder(layout).await.ok()?;
        self.give_back(connection);
        holder
    }
}
