//! Names the feature of other SQL dialects that a syntax error comes from, and a way around it.
use super::lexer::Token;

/// Where the words of a feature stand.
#[derive(Clone, Copy)]
enum Place {
    /// At the start of the statement.
    Start,
    /// At the token that fits nothing, or right before it.
    Error,
    /// Anywhere before that token: the first word was read as an alias.
    Before,
}

const GROUP: &str = "Use GROUP BY with these columns and COUNT(*), which gives a table with one row for each \
     value.";
const JOIN: &str = "Put the subquery into FROM or WITH, and join with it.";
const ON: &str = "Write JOIN ... ON with one or more equalities.";
const ONE_BY_ONE: &str = "Write one query for each set of columns.";
const UPSERT: &str =
    "INSERT the whole row with the same key, which replaces the old row of a table.";
const TRANSACTION: &str = "Each statement takes effect by itself, so leave it out.";
const DERIVE: &str = "Use CREATE STREAM ... AS SELECT or CREATE TABLE ... AS SELECT.";
const COLUMNS: &str =
    "Make a new stream or table with CREATE ... AS SELECT. ALTER can only add columns.";
const CHECK: &str =
    "Every column can be NULL. Filter rows with WHERE, or fill values in with COALESCE.";
const SUBTRACT: &str =
    "LEFT JOIN the two queries, and keep the rows WHERE a column of the right side IS NULL.";
const PAGE: &str =
    "Use ORDER BY and LIMIT, with a WHERE that begins after the last row of the previous page.";

/// The words, their place, the name of the feature, and the way around it. The first entry that
/// fits is used.
const FEATURES: &[(&str, Place, &str, &str)] = &[
    ("UPDATE", Place::Start, "UPDATE", UPSERT),
    ("MERGE", Place::Start, "MERGE", UPSERT),
    ("UPSERT", Place::Start, "UPSERT", UPSERT),
    (
        "TRUNCATE",
        Place::Start,
        "TRUNCATE",
        "Use DROP ... DELETE TOPIC, and create the stream or table again.",
    ),
    (
        "EXPLAIN ANALYZE",
        Place::Start,
        "Here, EXPLAIN ANALYZE",
        "It runs on the PostgreSQL port, for a query without EMIT. Use a client such as psql.",
    ),
    ("BEGIN", Place::Start, "BEGIN", TRANSACTION),
    ("COMMIT", Place::Start, "COMMIT", TRANSACTION),
    ("ROLLBACK", Place::Start, "ROLLBACK", TRANSACTION),
    (
        "GRANT",
        Place::Start,
        "GRANT",
        "Give access to the topics with Kafka's ACLs.",
    ),
    (
        "TEMPORARY VIEW",
        Place::Error,
        "A temporary view",
        "Use CREATE VIEW, or WITH.",
    ),
    (
        "WATERMARK FOR",
        Place::Before,
        "WATERMARK FOR",
        "Name the column in WITH (TIMESTAMP='column'), and SET 'mainstem.sql.grace.period.ms' \
         for a query.",
    ),
    (
        "MATERIALIZED VIEW",
        Place::Error,
        "CREATE MATERIALIZED VIEW",
        DERIVE,
    ),
    (
        "CREATE INDEX",
        Place::Error,
        "CREATE INDEX",
        "Make a table with that key by CREATE TABLE ... AS SELECT ... GROUP BY.",
    ),
    ("DROP COLUMN", Place::Error, "DROP COLUMN", COLUMNS),
    ("RENAME", Place::Error, "RENAME", COLUMNS),
    ("ALTER COLUMN", Place::Error, "ALTER COLUMN", COLUMNS),
    ("NOT NULL", Place::Error, "NOT NULL", CHECK),
    ("DEFAULT", Place::Error, "DEFAULT", CHECK),
    ("ON CONFLICT", Place::Error, "ON CONFLICT", UPSERT),
    (
        "WITH RECURSIVE",
        Place::Before,
        "WITH RECURSIVE",
        "Write one join for each level.",
    ),
    ("SELECT DISTINCT", Place::Error, "SELECT DISTINCT", GROUP),
    (
        "( DISTINCT",
        Place::Error,
        "DISTINCT in this function",
        "Use COUNT(DISTINCT x) or COLLECT_SET(x), or aggregate a subquery that has GROUP BY x.",
    ),
    ("EXISTS (", Place::Error, "EXISTS", JOIN),
    (
        "( SELECT",
        Place::Error,
        "A subquery in an expression",
        JOIN,
    ),
    (
        "UNION",
        Place::Error,
        "UNION without ALL",
        "Use UNION ALL. To remove duplicates, put it into a subquery and GROUP BY its columns.",
    ),
    ("EXCEPT", Place::Error, "EXCEPT", SUBTRACT),
    (
        "INTERSECT",
        Place::Error,
        "INTERSECT",
        "JOIN the two queries on their columns.",
    ),
    ("USING (", Place::Error, "JOIN ... USING", ON),
    ("GROUPING SETS", Place::Error, "GROUPING SETS", ONE_BY_ONE),
    ("OFFSET", Place::Error, "OFFSET", PAGE),
    ("FETCH FIRST", Place::Error, "FETCH FIRST", "Use LIMIT."),
    ("SELECT TOP", Place::Before, "SELECT TOP", "Use LIMIT."),
    (
        "LATERAL",
        Place::Error,
        "LATERAL",
        "Use EXPLODE(array) in SELECT.",
    ),
    (
        "UNNEST (",
        Place::Error,
        "UNNEST",
        "Use EXPLODE(array) in SELECT.",
    ),
    ("CROSS JOIN", Place::Before, "CROSS JOIN", ON),
    ("NATURAL JOIN", Place::Before, "NATURAL JOIN", ON),
];

/// Returns the advice for a syntax error at the token with the index `error`. `tokens` begin with
/// the statement.
pub(super) fn advice(tokens: &[Token<'_>], error: usize) -> Option<String> {
    let fits = |(words, place, ..): &&(&str, Place, &str, &str)| {
        let stands_at = |start: usize| {
            let is_next = |(ahead, word)| {
                tokens
                    .get(start + ahead)
                    .is_some_and(|token: &Token<'_>| token.is(word))
            };
            words.split(' ').enumerate().all(is_next)
        };
        match place {
            Place::Start => stands_at(0),
            Place::Error => (error.saturating_sub(1)..=error).any(stands_at),
            Place::Before => (0..error).any(stands_at),
        }
    };

    let (.., feature, way) = FEATURES.iter().find(fits)?;
    Some(format!("{feature} is not supported. {way}"))
}
