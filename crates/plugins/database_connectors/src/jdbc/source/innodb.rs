//! Asks MySQL and MariaDB for the transactions that may still commit rows below the newest one.
//!
//! `information_schema.innodb_trx` is a cache that is not refreshed while anybody reads it ten times
//! a second. So they are taken from InnoDB's status, which is always current.

use crate::{
    database::{
        cell::Cell,
        driver::{Database, Error, Statement},
    },
    jdbc::gate::Transactions,
};
use std::collections::BTreeSet;

/// Stands for the transactions that a status of more than 1 MB leaves out.
const UNLISTED: &str = "those that InnoDB's status has no room for";

const REMEDY: &str = "set timestamp.delay.interval.ms above your longest transaction";

fn statement(sql: &str) -> Statement {
    Statement {
        sql: sql.to_owned(),
        parameters: Vec::new(),
    }
}

/// Fails on a replica, which gets a transaction only after its commit.
pub(super) async fn check_is_primary(database: &mut dyn Database) -> Result<(), Error> {
    let sql = "SELECT 1 FROM DUAL WHERE CONCAT(@@read_only) NOT IN ('0', 'OFF')";
    if database.query(&statement(sql)).await?.is_empty() {
        return Ok(());
    }
    Err(Error::permanent(format!(
        "rows that commit late would be missed, because a server with read_only does not see the \
         transactions of its primary; {REMEDY}"
    )))
}

pub(super) async fn writers(database: &mut dyn Database) -> Result<Transactions, Error> {
    let rows = match database
        .query(&statement("SHOW ENGINE INNODB STATUS"))
        .await
    {
        Err(error) if !error.is_retriable() => {
            return Err(Error::permanent(format!(
                "rows that commit late would be missed ({error}); grant PROCESS to the user, or \
                 {REMEDY}"
            )));
        }
        rows => rows?,
    };

    let status = match rows.first().and_then(|row| row.last()) {
        // It quotes statements, which can be cut within a character.
        Some(Cell::Bytes(bytes)) => String::from_utf8_lossy(bytes).into_owned(),
        Some(text) => text.to_string(),
        None => String::new(),
    };
    Ok(writers_in(&status))
}

/// Returns the transactions that hold a lock, as each does that has written.
fn writers_in(status: &str) -> Transactions {
    let mut names = BTreeSet::new();
    let mut current = None;
    for line in status.lines() {
        if let Some(rest) = line.strip_prefix("---TRANSACTION ") {
            current = rest.split_once(", ACTIVE").map(|(id, _)| id);
        } else if line.contains(" lock struct(s)") && !line.starts_with("0 ") {
            names.extend(current.take().map(|id| format!("transaction {id}")));
        } else if line.starts_with("... truncated...") {
            names.insert(UNLISTED.to_owned());
        }
    }
    Transactions::Named(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_transactions_with_locks_count() {
        let status = [
            "LATEST DETECTED DEADLOCK",
            "LOCK WAIT 3 lock struct(s), heap size 1128, 2 row lock(s)",
            "---TRANSACTION (0x7f2c), not started",
            "0 lock struct(s), heap size 1128, 0 row lock(s)",
            "---TRANSACTION 41, ACTIVE 20 sec",
            "10 lock struct(s), heap size 1128, 0 row lock(s), undo log entries 1",
            "---TRANSACTION 42, ACTIVE 1 sec inserting",
            "mysql tables in use 1, locked 1",
            "LOCK WAIT 2 lock struct(s), heap size 1128, 1 row lock(s)",
            "---TRANSACTION (0x7f3d), ACTIVE 900 sec",
            "0 lock struct(s), heap size 1128, 0 row lock(s)",
        ];
        assert_eq!(
            writers_in(&status.join("\n")).to_string(),
            "transaction 41, transaction 42"
        );
    }
}
