//! Pure: asks PostgreSQL for the transactions that may still commit rows below the newest one.

use super::gate::Transactions;
use crate::database::{
    cell::Cell,
    driver::{READER_LOCK, Row, Statement},
};
use std::collections::BTreeSet;

/// Which transactions can add a row below the newest one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Writers {
    /// Those that wrote to this table, or drew from a sequence of its defaults. The name is quoted.
    OfTable(String),
    /// Those that wrote something or drew from a sequence. A long report or backup holds nothing
    /// back.
    OfDatabase,
    /// All, because a time can be that of the transaction's beginning. Only those in which
    /// connectors read are known to add nothing.
    Any,
}

impl Writers {
    /// Each row of the response has a name. A standby adds one with two numbers: that of the oldest
    /// transaction on its primary, and that of the next one.
    pub(crate) fn statement(&self) -> Statement {
        let (condition, parameters) = match self {
            Self::OfTable(table) => (
                format!("{WRITING} AND l.relation IN ({RELATIVES})"),
                vec![Cell::Text(table.into())],
            ),
            Self::OfDatabase => (WRITING.to_owned(), Vec::new()),
            Self::Any => {
                let readers = format!(
                    "SELECT virtualtransaction FROM locks WHERE locktype = 'advisory' AND \
                     classid = {READER_LOCK} AND objid = {READER_LOCK}"
                );
                (
                    format!(
                        "{ANY} AND (l.locktype = 'transactionid' OR l.virtualtransaction NOT IN \
                         ({readers}))"
                    ),
                    Vec::new(),
                )
            }
        };
        Statement {
            sql: format!("{OTHERS} AND {condition} UNION ALL {STANDBY}"),
            parameters,
        }
    }
}

/// Reads the response to [`Writers::statement`].
pub(crate) fn transactions(rows: Vec<Row>) -> Transactions {
    let mut names = BTreeSet::new();
    for row in rows {
        match row.as_slice() {
            [_, Cell::Integer(oldest), Cell::Integer(next)] => {
                return Transactions::Numbered(*oldest..*next);
            }
            [name, ..] => drop(names.insert(name.to_string())),
            [] => {}
        }
    }
    Transactions::Named(names)
}

const OTHERS: &str = "WITH locks AS (SELECT * FROM pg_catalog.pg_locks) SELECT DISTINCT concat('process ', l.pid, \
     ', transaction ', l.virtualtransaction), NULL::bigint, NULL::bigint FROM locks l LEFT JOIN \
     pg_catalog.pg_stat_activity a ON a.pid = l.pid WHERE l.pid IS DISTINCT FROM \
     pg_catalog.pg_backend_pid() AND (l.pid IS NULL OR a.usesysid IS NOT NULL)";

const WRITING: &str = "l.locktype = 'relation' AND l.mode IN ('RowExclusiveLock', 'ShareRowExclusiveLock', \
     'ExclusiveLock', 'AccessExclusiveLock') AND l.database = (SELECT oid FROM \
     pg_catalog.pg_database WHERE datname = pg_catalog.current_database())";

/// The table with its partitions, and the sequences that they own or have in a default.
const RELATIVES: &str = "WITH RECURSIVE tables (id) AS (SELECT $1::regclass::oid UNION SELECT inhrelid FROM \
     pg_catalog.pg_inherits JOIN tables ON inhparent = id) SELECT id FROM tables UNION SELECT \
     objid FROM pg_catalog.pg_depend JOIN tables ON refobjid = id WHERE classid = \
     'pg_catalog.pg_class'::regclass AND refclassid = classid UNION SELECT p.refobjid FROM \
     pg_catalog.pg_attrdef d JOIN tables ON d.adrelid = id JOIN pg_catalog.pg_depend p ON \
     p.classid = 'pg_catalog.pg_attrdef'::regclass AND p.objid = d.oid";

const ANY: &str = "l.locktype IN ('virtualxid', 'transactionid') AND l.mode = 'ExclusiveLock' AND (l.pid IS \
     NULL OR a.datname = pg_catalog.current_database())";

/// `txid_snapshot_xmax` is the number after the last transaction that has ended. `age` counts from
/// there to the next number that was not seen yet.
const STANDBY: &str = "\
SELECT NULL, pg_catalog.txid_snapshot_xmin(s), pg_catalog.txid_snapshot_xmax(s) \
+ pg_catalog.age((pg_catalog.txid_snapshot_xmax(s) % 4294967296)::text::xid) \
FROM pg_catalog.txid_current_snapshot() s WHERE pg_catalog.pg_is_in_recovery()";
