//! A database for one test, used with the driver alone.

use super::server::{Kind, MARIADB, PASSWORD, POSTGRES, Server, USER};
use mysql_async::prelude::Queryable;
use std::sync::atomic::{AtomicU32, Ordering};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Which {
    Postgres,
    Mariadb,
    Sqlite,
}

pub(crate) enum Database {
    Server {
        server: &'static Server,
        name: String,
    },
    File {
        folder: tempfile::TempDir,
    },
}

impl Database {
    /// Makes an empty database.
    pub(crate) async fn new(which: Which) -> Self {
        let server: &'static Server = match which {
            Which::Postgres => &POSTGRES,
            Which::Mariadb => &MARIADB,
            Which::Sqlite => {
                return Self::File {
                    folder: tempfile::tempdir().unwrap(),
                };
            }
        };
        Self::on(server).await
    }

    pub(crate) async fn on(server: &'static Server) -> Self {
        static NUMBER: AtomicU32 = AtomicU32::new(0);
        let name = format!("test_{}", NUMBER.fetch_add(1, Ordering::Relaxed));
        let home = match server.kind {
            Kind::Postgres => "postgres",
            Kind::Mariadb => "mysql",
        };
        Self::Server {
            server,
            name: home.to_owned(),
        }
        .run(&format!("CREATE DATABASE {name}"))
        .await;
        Self::Server { server, name }
    }

    /// The settings with which a connector finds it.
    pub(crate) fn settings(&self) -> Vec<(&'static str, String)> {
        match self {
            Self::Server { server, name } => vec![
                ("connection.url", server.address(name)),
                ("connection.user", USER.to_owned()),
                ("connection.password", PASSWORD.to_owned()),
            ],
            Self::File { .. } => vec![("connection.url", format!("jdbc:sqlite:{}", self.file()))],
        }
    }

    fn file(&self) -> String {
        match self {
            Self::File { folder } => folder.path().join("shop.db").display().to_string(),
            Self::Server { .. } => unreachable!("it is no file"),
        }
    }

    /// Runs a statement that must succeed.
    pub(crate) async fn run(&self, sql: &str) {
        self.rows(sql).await;
    }

    /// Returns the rows of a query, the values with `|` between them. With PostgreSQL, several
    /// statements are one transaction.
    pub(crate) async fn rows(&self, sql: &str) -> Vec<String> {
        match self {
            Self::Server { server, name } if server.kind == Kind::Postgres => {
                let client = postgres(server, name).await;
                let messages = client
                    .simple_query(sql)
                    .await
                    .unwrap_or_else(|error| panic!("{sql}: {error:?}"));
                let row = |message| match message {
                    tokio_postgres::SimpleQueryMessage::Row(row) => Some(
                        (0..row.len())
                            .map(|index| row.get(index).unwrap_or("NULL").to_owned())
                            .collect::<Vec<_>>()
                            .join("|"),
                    ),
                    _ => None,
                };
                messages.into_iter().filter_map(row).collect()
            }
            Self::Server { server, name } => {
                let mut connection = mariadb(server, name).await;
                let rows: Vec<mysql_async::Row> = connection
                    .query(sql)
                    .await
                    .unwrap_or_else(|error| panic!("{sql}: {error}"));
                let text = |value: mysql_async::Value| match value {
                    mysql_async::Value::NULL => "NULL".to_owned(),
                    mysql_async::Value::Bytes(bytes) => {
                        String::from_utf8_lossy(&bytes).into_owned()
                    }
                    other => other.as_sql(true),
                };
                rows.into_iter()
                    .map(|row| {
                        row.unwrap()
                            .into_iter()
                            .map(text)
                            .collect::<Vec<_>>()
                            .join("|")
                    })
                    .collect()
            }
            Self::File { .. } => {
                let connection = rusqlite::Connection::open(self.file()).unwrap();
                connection
                    .busy_timeout(std::time::Duration::from_secs(10))
                    .unwrap();
                if !sql.trim_start().to_ascii_uppercase().starts_with("SELECT") {
                    connection
                        .execute_batch(sql)
                        .unwrap_or_else(|error| panic!("{sql}: {error}"));
                    return Vec::new();
                }

                let mut statement = connection.prepare(sql).unwrap();
                let count = statement.column_count();
                let text = |value: rusqlite::types::Value| match value {
                    rusqlite::types::Value::Null => "NULL".to_owned(),
                    rusqlite::types::Value::Integer(value) => value.to_string(),
                    rusqlite::types::Value::Real(value) => value.to_string(),
                    rusqlite::types::Value::Text(value) => value,
                    rusqlite::types::Value::Blob(value) => format!("{value:?}"),
                };

                let row = |row: &rusqlite::Row<'_>| {
                    Ok((0..count)
                        .map(|index| text(row.get(index).unwrap()))
                        .collect::<Vec<_>>()
                        .join("|"))
                };
                statement
                    .query_map([], row)
                    .unwrap()
                    .map(Result::unwrap)
                    .collect()
            }
        }
    }

    /// An open connection to PostgreSQL, for transactions that take a while.
    pub(crate) async fn postgres(&self) -> tokio_postgres::Client {
        match self {
            Self::Server { server, name } => postgres(server, name).await,
            Self::File { .. } => unreachable!("it is no server"),
        }
    }

    pub(crate) async fn mariadb(&self) -> mysql_async::Conn {
        match self {
            Self::Server { server, name } => mariadb(server, name).await,
            Self::File { .. } => unreachable!("it is no server"),
        }
    }
}

/// A connection that can break.
pub(crate) enum Client {
    Postgres(tokio_postgres::Client),
    Mariadb(mysql_async::Conn),
}

impl Client {
    /// Connects, unless the server is down.
    pub(crate) async fn connect(server: &Server, database: &str) -> Option<Self> {
        match server.kind {
            Kind::Postgres => Some(Self::Postgres(try_postgres(server, database).await.ok()?)),
            Kind::Mariadb => Some(Self::Mariadb(try_mariadb(server, database).await.ok()?)),
        }
    }

    /// Runs a statement, and returns whether the server said that it did.
    pub(crate) async fn run(&mut self, sql: &str) -> bool {
        match self {
            Self::Postgres(client) => client.batch_execute(sql).await.is_ok(),
            Self::Mariadb(client) => client.query_drop(sql).await.is_ok(),
        }
    }
}

async fn postgres(server: &Server, database: &str) -> tokio_postgres::Client {
    try_postgres(server, database).await.unwrap()
}

async fn try_postgres(
    server: &Server,
    database: &str,
) -> Result<tokio_postgres::Client, tokio_postgres::Error> {
    let mut config = tokio_postgres::Config::new();
    config
        .host("127.0.0.1")
        .port(server.port)
        .user(USER)
        .password(PASSWORD)
        .dbname(database);
    config.options("-c timezone=UTC -c datestyle=ISO -c idle_session_timeout=0 -c default_transaction_isolation=read\\ committed");
    let (client, connection) = config.connect(tokio_postgres::NoTls).await?;
    tokio::spawn(connection);
    Ok(client)
}

async fn mariadb(server: &Server, database: &str) -> mysql_async::Conn {
    try_mariadb(server, database).await.unwrap()
}

async fn try_mariadb(
    server: &Server,
    database: &str,
) -> Result<mysql_async::Conn, mysql_async::Error> {
    let options = mysql_async::OptsBuilder::default()
        .ip_or_hostname("127.0.0.1")
        .tcp_port(server.port)
        .user(Some(USER))
        .pass(Some(PASSWORD))
        .prefer_socket(false)
        .setup(vec![
            "SET NAMES utf8mb4, autocommit = 1, completion_type = 'NO_CHAIN', wait_timeout = 600",
        ])
        .db_name(Some(database));
    mysql_async::Conn::new(options).await
}
