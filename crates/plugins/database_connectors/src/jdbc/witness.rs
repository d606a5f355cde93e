//! Pure: notices that a table gives out numbers again which were read already
//! (`mode=incrementing`).
//!
//! A table has no log with an identity, and its rows may be changed or deleted. So the offset
//! describes the last two rows up to the position, and the epoch in which they were seen: the
//! server's start and the table's files. Other rows there in another epoch mean that the table was
//! restored or created again. What an update can explain only gives a warning, and a delete gives
//! none.

use super::select::{Rows, Select};
use crate::database::{
    address::Dialect,
    cell::Cell,
    column::{Column, Kind},
    driver::Statement,
    names::TableName,
};
use connect_api::record::SourceOffset;
use crc_fast::{CrcAlgorithm::Crc32IsoHdlc, checksum};

pub(crate) const KEY: &str = "mainstem_history";
/// The number of the last row in an empty table.
pub(crate) const NO_ROW: i64 = i64::MIN;

/// Once the row at the position is deleted, only `number` changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Witness {
    pub(crate) position: i64,
    /// A hash of the result of [`epoch_query`].
    pub(crate) epoch: i64,
    /// The number of the last row up to the position.
    pub(crate) number: i64,
    /// The result of [`hash_columns`]. 0 if the row at the position was never seen, or shares its
    /// number.
    pub(crate) columns: i64,
    /// Hashes of the row at the position, and of the one before it or else 0.
    pub(crate) values: [i64; 2],
    /// Whether the row at a position has ever changed within an epoch.
    pub(crate) is_mutable: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Continuous,
    /// The last rows are gone in a new epoch. [`counter_query`] tells a delete from a restore.
    Shortened,
    Uncertain,
    Replaced,
}

fn hash(texts: impl Iterator<Item = String>) -> i64 {
    checksum(
        Crc32IsoHdlc,
        texts.collect::<Vec<_>>().join("\0").as_bytes(),
    )
    .cast_signed()
}

pub(crate) fn hash_row(row: &[Cell]) -> i64 {
    hash(row.iter().map(Cell::to_string))
}

/// Rows can be compared only while this hash stays the same.
pub(crate) fn hash_columns(select: &Select, columns: &[Column]) -> i64 {
    let columns = columns.iter().map(|Column { name, kind, .. }| match kind {
        // Earlier releases have hashed the binary form of these values.
        Kind::Array(_) | Kind::Other(_) => format!("{name} {kind} as text"),
        _ => format!("{name} {kind}"),
    });
    hash(columns.chain([select.last_two_up_to(Cell::Null).sql]))
}

const MYSQL_TABLE: &str =
    "information_schema.tables WHERE table_schema = COALESCE(?, DATABASE()) AND table_name = ?";

fn text(text: &str) -> Cell {
    Cell::Text(text.into())
}

fn mysql_names(table: &TableName) -> Vec<Cell> {
    vec![
        table.catalog.as_deref().map_or(Cell::Null, text),
        text(&table.name),
    ]
}

/// Asks for what changes when the server starts or the table is created.
pub(crate) fn epoch_query(select: &Select) -> Statement {
    const POSTGRES_START: &str = "SELECT pg_catalog.pg_postmaster_start_time()";
    const MYSQL_START: &str = "SELECT UNIX_TIMESTAMP() - variable_value FROM /*M! information_schema.global_status */ \
        /*!80000 performance_schema.global_status */ WHERE variable_name = 'UPTIME'";
    let (sql, parameters) = match (select.quoting.dialect, &select.rows) {
        (Dialect::Postgres, Rows::Table(table)) => (
            format!(
                "{POSTGRES_START}, $1::regclass::oid, \
                 pg_catalog.pg_relation_filenode($1::regclass)"
            ),
            vec![text(&select.quoting.table(table))],
        ),
        (Dialect::Postgres, Rows::Query(_)) => (POSTGRES_START.to_owned(), Vec::new()),
        (Dialect::Mysql, Rows::Table(table)) => (
            format!("SELECT create_time, ({MYSQL_START}) FROM {MYSQL_TABLE}"),
            mysql_names(table),
        ),
        (Dialect::Mysql, Rows::Query(_)) => (MYSQL_START.to_owned(), Vec::new()),
        (Dialect::Sqlite, _) => (
            "SELECT schema_version FROM pragma_schema_version".to_owned(),
            Vec::new(),
        ),
    };
    Statement { sql, parameters }
}

/// Returns what must run before [`counter_query`]. MySQL 8 would otherwise answer from a cache that
/// is up to a day old.
pub(crate) fn counter_setup(select: &Select) -> Option<&'static str> {
    matches!(select.quoting.dialect, Dialect::Mysql)
        .then_some("SET @mainstem_unused = 0 /*!80003 , information_schema_stats_expiry = 0 */")
}

/// Asks for the last number that the table has given out for the incrementing column.
/// MySQL before 8 returns null, because it forgets that number at a restart.
pub(crate) fn counter_query(select: &Select) -> Option<Statement> {
    let Rows::Table(table) = &select.rows else {
        return None;
    };
    let column = text(select.order.incrementing.as_deref()?);
    let (sql, parameters) = match select.quoting.dialect {
        Dialect::Postgres => (
            "SELECT pg_catalog.pg_sequence_last_value(pg_catalog.pg_get_serial_sequence($1, \
             $2)::regclass)"
                .to_owned(),
            vec![text(&select.quoting.table(table)), column],
        ),
        Dialect::Mysql => (
            format!(
                "SELECT COALESCE(/*M! CAST(auto_increment AS SIGNED) - 1, */ /*!80003 \
                 CAST(auto_increment AS SIGNED) - 1, */ NULL) FROM {MYSQL_TABLE} AND EXISTS \
                 (SELECT 1 FROM information_schema.columns c WHERE c.table_schema = COALESCE(?, \
                 DATABASE()) AND c.table_name = ? AND c.column_name = ? AND c.extra LIKE \
                 '%auto_increment%')"
            ),
            [mysql_names(table), mysql_names(table), vec![column]].concat(),
        ),
        Dialect::Sqlite => (
            "SELECT seq FROM sqlite_sequence WHERE name = ? COLLATE NOCASE AND EXISTS (SELECT 1 \
             FROM pragma_table_info(?) c WHERE c.name = ? COLLATE NOCASE AND c.pk)"
                .to_owned(),
            vec![text(&table.name), text(&table.name), column],
        ),
    };
    Some(Statement { sql, parameters })
}

impl Witness {
    /// Returns `None` if the offset has no witness, or if its position was set by hand.
    pub(crate) fn of(offset: &SourceOffset) -> Option<Self> {
        let numbers = offset
            .get(KEY)?
            .as_str()?
            .split(':')
            .map(|number| number.parse().ok());
        let [position, epoch, number, columns, last, previous, is_mutable] =
            numbers.collect::<Option<Vec<i64>>>()?[..]
        else {
            return None;
        };

        let values = [last, previous];
        let is_mutable = is_mutable != 0;
        (*offset.get("incrementing")? == position).then_some(Self {
            position,
            epoch,
            number,
            columns,
            values,
            is_mutable,
        })
    }

    pub(crate) fn to_text(self) -> String {
        let Self {
            position,
            epoch,
            number,
            columns,
            values: [last, previous],
            is_mutable,
        } = self;
        format!(
            "{position}:{epoch}:{number}:{columns}:{last}:{previous}:{}",
            u8::from(is_mutable)
        )
    }

    /// Compares this witness with what is at its position now. Also returns the witness to keep.
    pub(crate) fn compare(self, found: Self) -> (Verdict, Self) {
        let has_row = found.number == self.position;
        let has_appeared = found.number > self.number;
        let is_new_epoch = found.epoch != self.epoch;
        let is_comparable = found.columns == self.columns && self.columns != 0;
        let [last_differs, previous_differs] =
            [0, 1].map(|index| found.values[index] != self.values[index]);
        let is_updated = has_row && !has_appeared && is_comparable && last_differs;
        let verdict = match is_new_epoch {
            _ if has_row && !last_differs => Verdict::Continuous,
            true if has_appeared && is_comparable => Verdict::Replaced,
            // A transaction may have committed late.
            _ if has_appeared => Verdict::Uncertain,
            true if is_updated && previous_differs && !self.is_mutable => Verdict::Replaced,
            _ if is_updated && (is_new_epoch || !self.is_mutable) => Verdict::Uncertain,
            true if !has_row && self.number == self.position && found.number != NO_ROW => {
                Verdict::Shortened
            }
            _ => Verdict::Continuous,
        };

        let is_mutable = self.is_mutable || is_updated && !is_new_epoch;
        (
            verdict,
            if has_row {
                Self {
                    is_mutable,
                    ..found
                }
            } else {
                Self {
                    number: found.number,
                    ..self
                }
            },
        )
    }

    /// Decides [`Verdict::Shortened`] by the result of [`counter_query`].
    pub(crate) fn compare_counter(self, counter: Option<i64>) -> Verdict {
        // A counter below the rows has not numbered them.
        match counter.filter(|counter| *counter >= self.number) {
            Some(counter) if counter < self.position => Verdict::Replaced,
            Some(_) => Verdict::Continuous,
            None => Verdict::Uncertain,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Verdict::*, *};

    /// Plays `(epoch, number of the last row, hashes)` after row 9 was read.
    #[track_caller]
    fn check(steps: &[(i64, i64, [i64; 2])], expected: &[Verdict]) {
        let first = Witness {
            position: 9,
            number: 9,
            columns: 1,
            ..Witness::default()
        };
        let mut last = first;
        let verdicts = steps.iter().map(|&(epoch, number, values)| {
            let verdict;
            (verdict, last) = last.compare(Witness {
                epoch,
                number,
                values,
                ..first
            });
            verdict
        });
        assert_eq!(verdicts.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn other_rows_in_a_new_epoch_are_a_loss() {
        check(&[(1, 9, [0, 0]), (2, 9, [1, 1])], &[Continuous, Replaced]);
        check(&[(1, 5, [5, 4]), (1, 6, [6, 5])], &[Shortened, Replaced]);
        check(
            &[(1, NO_ROW, [0, 0]), (1, 1, [1, 0])],
            &[Continuous, Replaced],
        );
    }

    #[test]
    fn deletes_updates_and_the_same_rows_are_no_loss() {
        check(
            &[(0, 8, [8, 7]), (1, 7, [7, 6]), (2, NO_ROW, [0, 0])],
            &[Continuous; 3],
        );
        check(
            &[(0, NO_ROW, [0, 0]), (0, 8, [8, 0])],
            &[Continuous, Uncertain],
        );
        check(&[(1, NO_ROW, [0, 0]), (1, 9, [0, 0])], &[Continuous; 2]);
        check(&[(1, 9, [1, 0])], &[Uncertain]);
        check(
            &[(0, 9, [1, 0]), (0, 9, [2, 0]), (1, 9, [3, 3])],
            &[Uncertain, Continuous, Uncertain],
        );
    }
}
