//! Pure: tells from its first words what a statement in the binary log is about.

mod alteration;

pub(super) use alteration::alteration;

use super::{super::names::TableId, Input};

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Statement {
    Begin,
    End,
    Rollback,
    RollbackToSavepoint,
    /// These three have the id of their XA transaction.
    XaEnd(String),
    XaCommit(String),
    XaRollback(String),
    Truncate(TableId),
    /// It defines a table, or a database if the name is empty.
    Definition(TableId),
    /// It can change rows of these tables, which the log then does not have.
    Change(Vec<TableId>),
    Other,
}

/// The parts of an event with a statement.
pub(super) struct Query<'a> {
    pub(super) thread: u64,
    pub(super) database: &'a [u8],
    pub(super) sql: &'a [u8],
}

impl<'a> Query<'a> {
    /// Returns `None` for other events, and for a malformed one.
    pub(super) fn read(kind: u8, body: &'a [u8]) -> Option<Self> {
        let load_data_bytes = match kind {
            2 => 0,
            18 => 13,
            _ => return None,
        };
        let mut input = Input(body);
        let thread = input.little(4)?;
        let _duration = input.take(4)?;
        let name_length = input.size(1)?;
        let _error = input.take(2)?;
        let variables = input.size(2)?;
        let (_, database, _) = (
            input.take(load_data_bytes + variables)?,
            input.take(name_length)?,
            input.byte()?,
        );
        Some(Self {
            thread,
            database,
            sql: input.0,
        })
    }
}

const MAX_WORDS: usize = 12;
/// The tables of a join are looked for among so many words.
const MAX_JOIN_WORDS: usize = 2000;

/// `database` is the default one of the statement's session.
pub(super) fn classify(database: &str, sql: &str) -> Statement {
    let sql = without_variables(sql);
    let words = words(sql, MAX_WORDS);
    let is = |index: usize, keywords: &str| is_keyword(words.get(index), keywords);
    let skip = |from: usize, keywords: &str| {
        (from..MAX_WORDS)
            .find(|index| !is(*index, keywords))
            .unwrap_or(MAX_WORDS)
    };
    let word = |index: usize| words.get(index).map_or("", |(word, _)| word.as_str());
    let table = |at: usize| match is(at + 1, ".") {
        true => TableId::new(word(at), word(at + 2)),
        false => TableId::new(database, word(at)),
    };
    let object = skip(1, "OR REPLACE UNIQUE FULLTEXT SPATIAL ONLINE IGNORE");
    let name = skip(object + 1, "IF NOT EXISTS");
    let xid = || {
        sql.splitn(3, ' ')
            .nth(2)
            .unwrap_or_default()
            .trim()
            .to_owned()
    };

    match () {
        () if is(0, "BEGIN") || is(0, "XA") && is(1, "START") => Statement::Begin,
        () if is(0, "XA") && is(1, "END") => Statement::XaEnd(xid()),
        () if is(0, "XA") && is(1, "COMMIT") => Statement::XaCommit(xid()),
        () if is(0, "XA") && is(1, "ROLLBACK") => Statement::XaRollback(xid()),
        () if is(0, "ROLLBACK") && is(1, "TO") => Statement::RollbackToSavepoint,
        () if is(0, "ROLLBACK") => Statement::Rollback,
        () if is(0, "COMMIT") => Statement::End,
        // The log has them only if a function has changed rows.
        () if is(0, "SELECT DO") => Statement::Change(Vec::new()),
        () if is(0, "TRUNCATE") => Statement::Truncate(table(skip(1, "TABLE"))),
        () if is(0, "INSERT REPLACE") => Statement::Change(vec![table(skip(
            1,
            "LOW_PRIORITY HIGH_PRIORITY DELAYED IGNORE INTO",
        ))]),
        () if is(0, "UPDATE DELETE WITH LOAD") => Statement::Change(joined_tables(database, sql)),
        () if !is(0, "CREATE ALTER DROP RENAME") => Statement::Other,
        () if is(object, "TABLE TABLES") => Statement::Definition(table(name)),
        () if is(object, "INDEX") => {
            Statement::Definition(table(skip(name + 1, "USING BTREE HASH ON")))
        }
        () if is(object, "DATABASE SCHEMA") => Statement::Definition(TableId::new(word(name), "")),
        () => Statement::Other,
    }
}

/// Removes MariaDB's `SET STATEMENT ... FOR`.
fn without_variables(sql: &str) -> &str {
    if !is_keyword(words(sql, 2).get(1), "STATEMENT") || !is_keyword(words(sql, 1).first(), "SET") {
        return sql;
    }
    let is_for = |it: &[u8]| it.trim_ascii().eq_ignore_ascii_case(b"FOR");
    sql.as_bytes()
        .windows(5)
        .position(is_for)
        .map_or(sql, |at| &sql[at + 5..])
}

/// Returns the words of a statement that gives a table the rows of another one, in lower case. The
/// names of the tables are among them.
pub(super) fn swapped_names(sql: &str) -> Vec<String> {
    let sql = without_variables(sql);
    if !is_keyword(words(sql, 1).first(), "RENAME ALTER") {
        return Vec::new();
    }
    let words = words(sql, usize::MAX);
    let swaps = words
        .iter()
        .any(|word| is_keyword(Some(word), "RENAME EXCHANGE CONVERT IMPORT"));
    words
        .iter()
        .filter(|_| swaps)
        .map(|(word, _)| word.to_lowercase())
        .collect()
}

/// Returns the tables in which a definition adds or removes rows, which the log then does not have.
/// A dropped database has an empty name.
pub(super) fn moved_tables(database: &str, sql: &str) -> Vec<TableId> {
    let words = words(without_variables(sql), MAX_JOIN_WORDS);
    let is = |index: usize, keywords: &str| is_keyword(words.get(index), keywords);
    let word = |index: usize| words.get(index).map_or("", |(word, _)| word.as_str());
    if is(0, "DROP") && is(1, "DATABASE SCHEMA") {
        return vec![TableId::new(word(if is(2, "IF") { 4 } else { 2 }), "")];
    }

    let renames = |at: usize| is(at, "RENAME") && !is(at + 1, "COLUMN INDEX KEY TABLE TABLES");
    let moves_rows = |at: usize| {
        is(at, "SELECT")
            || renames(at)
            || is(at, "DROP RENAME REPLACE TRUNCATE EXCHANGE CONVERT IMPORT")
                && is(at + 1, "TABLE TABLES PARTITION TABLESPACE")
    };
    if !(0..words.len()).any(moves_rows) {
        return Vec::new();
    }

    let precedes_name = |at: &usize| {
        is(*at, "TABLE TABLES") || renames(*at) || is(0, "DROP RENAME") && is(*at, ", TO")
    };
    let name = |before: usize| {
        let at = (before + 1..words.len()).find(|at| !is(*at, "IF NOT EXISTS TO AS"))?;
        Some(if is(at + 1, ".") {
            TableId::new(word(at), word(at + 2))
        } else {
            TableId::new(database, word(at))
        })
    };
    (0..words.len())
        .filter(precedes_name)
        .filter_map(name)
        .collect()
}

/// Returns the tables before the `SET` of an update, or before the `WHERE` of a delete.
fn joined_tables(database: &str, sql: &str) -> Vec<TableId> {
    let words = words(sql, MAX_JOIN_WORDS);
    let is = |index: usize, keywords: &str| is_keyword(words.get(index), keywords);
    let mut tables = Vec::new();
    let mut depth = 0;
    for (index, (word, _)) in words.iter().enumerate().skip(1) {
        depth += i32::from(is(index, "(")) - i32::from(is(index, ")"));
        if depth == 0 && is(index, "SET WHERE ORDER FIELDS") {
            break;
        }

        let is_name = !is(index, "LOW_PRIORITY QUICK IGNORE FROM SELECT (");
        if is_name
            && is(
                index - 1,
                "UPDATE LOW_PRIORITY IGNORE FROM USING JOIN STRAIGHT_JOIN TABLE ,",
            )
        {
            tables.push(match words.get(index + 2).filter(|_| is(index + 1, ".")) {
                Some((name, _)) => TableId::new(word, name),
                None => TableId::new(database, word),
            });
        }
    }
    tables
}

fn is_keyword(word: Option<&(String, bool)>, keywords: &str) -> bool {
    word.is_some_and(|(word, is_quoted)| {
        !is_quoted && keywords.split(' ').any(|it| it.eq_ignore_ascii_case(word))
    })
}

/// Returns the first words and signs without comments, and whether each was in quotes.
fn words(mut rest: &str, max: usize) -> Vec<(String, bool)> {
    let mut words = Vec::new();
    while words.len() < max {
        rest = rest.trim_start();
        let Some(first) = rest.chars().next() else {
            break;
        };

        if let Some(comment) = rest.strip_prefix("/*") {
            rest = comment.split_once("*/").map_or("", |(_, after)| after);
        } else if first == '#' || rest.starts_with("-- ") {
            rest = rest.split_once('\n').map_or("", |(_, after)| after);
        } else if matches!(first, '`' | '"' | '\'') {
            let mut parts = Vec::new();
            while let Some(quoted) = rest.strip_prefix(first) {
                let part;
                (part, rest) = quoted.split_once(first).unwrap_or((quoted, ""));
                parts.push(part);
            }
            words.push((parts.join(&first.to_string()), true));
        } else {
            let end = rest.find(|it: char| {
                it.is_ascii() && !it.is_ascii_alphanumeric() && !matches!(it, '_' | '$')
            });
            let word;
            (word, rest) = rest.split_at(end.unwrap_or(rest.len()).max(first.len_utf8()));
            words.push((word.to_owned(), false));
        }
    }
    words
}

#[cfg(test)]
mod tests {
    use super::{Statement::*, *};

    #[test]
    fn all_tables_whose_rows_move_are_found() {
        for (sql, expected) in [
            ("RENAME TABLE a TO b, x.c TO a", "db.a db.b x.c db.a"),
            (
                "DROP TABLE IF EXISTS `a`,`b` /* generated by server */",
                "db.a db.b",
            ),
            ("ALTER TABLE a ADD n int, RENAME TO b", "db.a db.b"),
            (
                "ALTER TABLE a EXCHANGE PARTITION p WITH TABLE b",
                "db.a db.b",
            ),
            ("ALTER TABLE a DROP PARTITION p, q", "db.a"),
            ("DROP SCHEMA IF EXISTS x", "x."),
            ("ALTER TABLE a RENAME COLUMN m TO n, DROP o", ""),
            ("DROP INDEX i ON a", ""),
        ] {
            let tables: Vec<_> = moved_tables("db", sql)
                .iter()
                .map(ToString::to_string)
                .collect();
            assert_eq!(tables.join(" "), expected, "{sql}");
        }
    }

    #[test]
    fn statements_name_their_table() {
        let table = TableId::new;
        for (sql, expected) in [
            ("/* app */ truncate `a``b`", Truncate(table("db", "a`b"))),
            (
                "TRUNCATE TABLE other . \"table\"",
                Truncate(table("other", "table")),
            ),
            (
                "insert ignore into t(a) values (1)",
                Change(vec![table("db", "t")]),
            ),
            (
                "update ignore a x, b join y.c on x.n = 1 set x.m = 2, k = 3",
                Change(vec![table("db", "a"), table("db", "b"), table("y", "c")]),
            ),
            (
                "DELETE x FROM a x WHERE n IN (SELECT n FROM b)",
                Change(vec![table("db", "a")]),
            ),
            (
                "WITH c AS (SELECT 1 WHERE 1) UPDATE t SET n = 1",
                Change(vec![table("db", "t")]),
            ),
            (
                "-- why\nCREATE TABLE IF NOT EXISTS x.größe(a int)",
                Definition(table("x", "größe")),
            ),
            (
                "CREATE UNIQUE INDEX i ON t (a)",
                Definition(table("db", "t")),
            ),
            ("DROP DATABASE IF EXISTS x", Definition(table("x", ""))),
            ("CREATE USER me IDENTIFIED BY 'secret'", Other),
            ("XA START X'01'", Begin),
            ("`", Other),
            (
                "XA ROLLBACK X'01',X'',1",
                XaRollback("X'01',X'',1".to_owned()),
            ),
            ("SELECT `db`.`f`()", Change(Vec::new())),
            (
                "SET STATEMENT binlog_format='MIXED' FOR DELETE FROM t",
                Change(vec![table("db", "t")]),
            ),
            (
                "LOAD DATA INFILE '/set/a' INTO TABLE `t` FIELDS TERMINATED BY ',' (a, b)",
                Change(vec![table("db", "t")]),
            ),
        ] {
            assert_eq!(classify("db", sql), expected, "{sql}");
        }
    }
}
