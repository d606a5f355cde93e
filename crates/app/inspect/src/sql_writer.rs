//! Tells from the setting `mainstem.writer` whether SQL writes a topic.
use crate::topics::optional_setting;
use client::Admin;
use copies::WRITER;
use std::time::Duration;
use tokio::time::timeout;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// What writes a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SqlWriter {
    /// The statements on a table.
    Table,
    /// A source that follows a database.
    DatabaseSource,
    /// A materialized view, or a table whose topic an operator has opened to all producers.
    Unreserved,
}

impl SqlWriter {
    /// Returns `None` also if the brokers lack the setting, hide it or do not respond.
    pub async fn of(admin: &Admin, topic: &str) -> Option<Self> {
        let lookup = Box::pin(optional_setting(admin, topic, WRITER));
        let writer = timeout(LOOKUP_TIMEOUT, lookup).await.ok()??;
        Some(match writer.as_str() {
            "" => Self::Unreserved,
            journal if is_journal_of_schema(journal) => Self::Table,
            _ => Self::DatabaseSource,
        })
    }

    /// Says of the topic why its records must stay, and what to do instead.
    pub fn advice_on_emptying(self) -> &'static str {
        match self {
            Self::Table => {
                "belongs to a SQL table, which needs its records; use TRUNCATE or DELETE"
            }
            Self::DatabaseSource => {
                "belongs to a SQL source, which needs its records; use TRUNCATE or DELETE in its database"
            }
            Self::Unreserved => {
                "belongs to a materialized view or a SQL table; drop a view with DELETE TOPIC, and \
                 use TRUNCATE on a table"
            }
        }
    }
}

/// Whether a topic has the commits of the tables that statements write.
pub fn is_journal_of_schema(topic: &str) -> bool {
    topic.starts_with("_confluent-ksql-") && topic.contains("query_journal.")
}
