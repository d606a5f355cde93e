//! The connections of one sink, and what they know together about its tables.

use super::{
    Connection, Result, Round,
    definitions::{Definitions, plain},
    locks::REPLICA_ROLE,
    mysql_session,
    options::{Options, Triggers},
    survey::Survey,
};
use crate::{
    database::{
        address::{Address, Dialect},
        driver::{self, ErrorClass},
        names::Quoting,
    },
    jdbc::write,
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};
use tokio::{sync::OwnedMutexGuard, time::sleep};

/// A connection that was not needed for so long is closed, unless it is the last.
const MAX_IDLE_TIME: Duration = Duration::from_secs(60);
const RETURN_BACKOFF: Duration = Duration::from_millis(20);

pub(super) struct Pool {
    address: Address,
    pub options: Options,
    /// Each with the time of its return. The latest comes last.
    idle: Mutex<Vec<(Connection, Instant)>>,
    /// Each open connection has a clone.
    census: Arc<()>,
    /// PostgreSQL counts those who log in against its limits too, and could refuse all of them.
    login: tokio::sync::Mutex<()>,
    turn: Arc<tokio::sync::Mutex<()>>,
    tables: Mutex<BTreeMap<String, KnownTable>>,
}

#[derive(Clone, Default)]
pub(super) struct KnownTable {
    /// Set while it can take part in transactions.
    pub survey: Option<Arc<Survey>>,
    /// Whether its rows have exchanged unique values, and so are deleted before they are written.
    pub needs_room: bool,
    /// The round whose staged rows wait for a transaction.
    pub staged: Option<Arc<Round>>,
}

/// The right to use SQLite's file.
pub(super) type Turn = Option<OwnedMutexGuard<()>>;

impl Pool {
    pub(super) fn new(address: &Address, options: Options) -> Self {
        Self {
            address: address.clone(),
            options,
            idle: Mutex::default(),
            census: Arc::default(),
            login: tokio::sync::Mutex::default(),
            turn: Arc::default(),
            tables: Mutex::default(),
        }
    }

    pub(super) fn dialect(&self) -> Dialect {
        self.address.dialect
    }

    /// SQLite has one writer, and lets those who wait for it poll, which a busy one can starve. So
    /// the sink's own calls queue here. Other databases need no turn.
    pub(super) async fn turn(&self) -> Turn {
        match self.dialect() {
            Dialect::Sqlite => Some(Arc::clone(&self.turn).lock_owned().await),
            Dialect::Postgres | Dialect::Mysql => None,
        }
    }

    pub(super) fn take_idle(&self) -> Option<Connection> {
        lock(&self.idle).pop().map(|(connection, _)| connection)
    }

    pub(super) async fn take(&self) -> Result<Connection> {
        match self.take_idle() {
            Some(connection) => Ok(connection),
            None => self.connect().await,
        }
    }

    /// If the server admits no further connection, it waits for one of the sink's own.
    pub(super) async fn connect(&self) -> Result<Connection> {
        let error = match self.open().await {
            Err(error) if error.class == ErrorClass::Unavailable => error,
            outcome => return outcome,
        };

        while self.dialect() != Dialect::Sqlite && Arc::strong_count(&self.census) > 1 {
            if let Some(connection) = self.take_idle() {
                return Ok(connection);
            }
            sleep(RETURN_BACKOFF).await;
        }
        Err(error)
    }

    /// Takes back a connection that is in no transaction.
    pub(super) fn give_back(&self, connection: Connection) {
        let mut idle = lock(&self.idle);
        idle.retain(|(_, since)| since.elapsed() < MAX_IDLE_TIME);
        idle.push((connection, Instant::now()));
    }

    pub(super) fn table(&self, name: &str) -> KnownTable {
        lock(&self.tables).get(name).cloned().unwrap_or_default()
    }

    pub(super) fn update(&self, name: &str, change: impl FnOnce(&mut KnownTable)) {
        change(lock(&self.tables).entry(name.to_owned()).or_default());
    }

    async fn open(&self) -> Result<Connection> {
        let dialect = self.dialect();
        self.options.check(dialect)?;

        let _alone = self.login.lock().await;
        let mut connection = Connection {
            database: driver::connect(&self.address, true).await?,
            sql: Definitions {
                quoting: Quoting {
                    dialect,
                    always: true,
                },
                options: self.options.clone(),
                key_collation: String::new(),
                is_mariadb: false,
            },
            round: Round::default(),
            _census: Arc::clone(&self.census),
        };
        if dialect == Dialect::Postgres && self.options.triggers == Triggers::Auto {
            let probe = [plain(REPLICA_ROLE.to_owned())];
            match connection.database.write(&[], &probe).await {
                Err(error) if error.is_retriable() => return Err(error),
                outcome => self.options.note_right_to_skip(outcome.is_ok()),
            }
        }
        if dialect == Dialect::Mysql {
            connection.database.define(mysql_session::SETUP).await?;
            let found = connection
                .query(plain(write::KEY_COLLATION.to_owned()))
                .await?;
            connection.sql.key_collation = write::key_collation(&found);
            connection.sql.is_mariadb = found
                .iter()
                .any(|row| row[1].to_string().contains("MariaDB"));
        }
        Ok(connection)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
