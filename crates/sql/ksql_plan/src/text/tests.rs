use super::{Statement, nearest, parse, parse_expression, parse_script, parse_type};

/// Reads a statement and checks how it is printed.
#[track_caller]
fn prints(text: &str, expected: &str) {
    let read = |text: &str| {
        parse_script(text)
            .unwrap_or_else(|error| panic!("{text}: {error}"))
            .remove(0)
            .statement
    };
    let statement = read(text);
    assert_eq!(statement.to_string(), expected);
    assert_eq!(read(expected), statement, "reading it again");
}

/// Reads an expression and checks how it is printed.
#[track_caller]
fn expression(text: &str, expected: &str) {
    let read = parse_expression(text).unwrap_or_else(|error| panic!("{text}: {error}"));
    assert_eq!(read.to_string(), expected);
    assert_eq!(
        parse_expression(expected).unwrap(),
        read,
        "reading it again"
    );
}

/// Reads text that is wrong, and checks message and advice.
#[track_caller]
fn refuses(text: &str, expected: &str) {
    let error = parse(text).expect_err(text).to_string();
    assert!(
        error.contains(expected),
        "{text}\ngave    {error:?}\nand not {expected:?}"
    );
}

#[test]
fn queries_are_printed_as_ksqldb_prints_them() {
    prints(
        "create stream b as select * from a;",
        "CREATE STREAM B AS SELECT *\nFROM A A\nEMIT CHANGES;",
    );
    prints(
        "CREATE TABLE t WITH (value_format='JSON', partitions=2) AS SELECT id, count(*) AS `n` \
         FROM s x WINDOW TUMBLING (SIZE 1 MINUTE, GRACE PERIOD 0 SECONDS) WHERE a>1 and not b \
         GROUP BY id HAVING count(*) > 2 EMIT FINAL;",
        "CREATE TABLE T WITH (PARTITIONS=2, VALUE_FORMAT='JSON') AS SELECT\n  ID,\n  COUNT(*) `n`\nFROM S X\n\
         WINDOW TUMBLING ( SIZE 1 MINUTES , GRACE PERIOD 0 SECONDS ) \nWHERE ((A > 1) AND (NOT B))\nGROUP BY ID\n\
         HAVING (COUNT(*) > 2)\nEMIT FINAL;",
    );
    prints(
        "SELECT a.x, b->*, c.* FROM a LEFT JOIN c WITHIN (1 HOUR, 2 DAYS) GRACE PERIOD 1 DAY ON \
         a.id = c.id LIMIT 3;",
        "SELECT\n  A.X,\n  B->*,\n  C.*\nFROM A A\nLEFT OUTER JOIN C C WITHIN (1 HOURS, 2 DAYS) GRACE PERIOD 1 DAYS ON \
         ((A.ID = C.ID))\nLIMIT 3;",
    );
    prints(
        "SELECT 1 FROM S PARTITION BY (A, B) EMIT CHANGES;",
        "SELECT 1\nFROM S S\nPARTITION BY A, B\nEMIT CHANGES;",
    );
}

#[test]
fn other_statements_are_printed_and_read_again() {
    for text in [
        "CREATE OR REPLACE STREAM S (ID INTEGER KEY, A STRUCT<`b` ARRAY<DECIMAL(4, 2)>>) WITH \
         (KAFKA_TOPIC='t');",
        "CREATE SOURCE TABLE IF NOT EXISTS T (ID STRING PRIMARY KEY, H ARRAY<STRUCT<KEY STRING, \
         VALUE BYTES>> HEADERS);",
        "CREATE STREAM S (H BYTES HEADER('it''s'));",
        "CREATE SINK CONNECTOR C WITH ('connector.class'='X', 'tasks.max'='1');",
        "INSERT INTO S (A, `b`) VALUES (1, 'x');",
        "INSERT INTO S SELECT *\nFROM A A\nEMIT CHANGES;",
        "DROP TABLE IF EXISTS T DELETE TOPIC;",
        "EXPLAIN CSAS_OUT_3;",
        "EXPLAIN \nSELECT *\nFROM A A\nEMIT CHANGES;",
        "CREATE TYPE ADDRESS AS STRUCT<CITY STRING>;",
        "ALTER STREAM S\nADD COLUMN A INTEGER,\nADD COLUMN B ARRAY<STRING>;",
        "SHOW ALL TOPICS EXTENDED;",
        "SHOW SOURCE CONNECTORS;",
        "DESCRIBE FUNCTION SUM;",
        "DESCRIBE S EXTENDED;",
        "PRINT 'My_Topic' FROM BEGINNING INTERVAL 2 LIMIT 3;",
        "SET 'auto.offset.reset'='earliest';",
        "DEFINE topic='x';",
        "PAUSE ALL;",
        "ASSERT TOPIC 't' TIMEOUT 2592000000 MILLISECONDS;",
        "ASSERT NOT EXISTS TOPIC 't' TIMEOUT 10 SECONDS;",
        "ASSERT SCHEMA SUBJECT 's' ID 3;",
        "ASSERT NULL VALUES T (ID) KEY (1);",
        "ASSERT STREAM S (ID INTEGER) WITH (KAFKA_TOPIC='t');",
        "RUN SCRIPT 'a.sql';",
    ] {
        prints(text, text);
    }
}

#[test]
fn operators_bind_as_in_ksqldb() {
    expression("1 + 2 * -a.b % 3", "(1 + ((2 * -A.B) % 3))");
    expression("not a = 1 or b and c", "((NOT (A = 1)) OR (B AND C))");
    expression("a || b + 1 is not null", "(CONCAT(A, (B + 1)) IS NOT NULL)");
    expression(
        "a not between 1 and 2 and b",
        "((NOT (A BETWEEN 1 AND 2)) AND B)",
    );
    expression("x or a = b is null", "(X OR ((A = B) IS NULL))");
    expression("not a = b = c", "(NOT ((A = B) = C))");
    expression("- -5", "- -5");
    expression("-(5)", "-5");
    expression(
        "a is not distinct from null",
        "(NOT (A IS DISTINCT FROM null))",
    );
    expression("x[1]->f[-1]", "X[1]->F[-1]");
    expression("a like 'x!%' escape '!'", "(A LIKE 'x!%' ESCAPE '!')");
}

#[test]
fn literals_keep_their_type() {
    expression("1e0", "1E0");
    expression("1234.5E2", "1.2345E5");
    expression("3000000000", "3000000000");
    expression("1.10", "1.10");
    expression(".5", "0.5");
    expression("DECIMAL '01.50'", "1.50");
    expression("decimal '-12'", "-12.");
    expression("'it''s'", "'it''s'");
    expression("CAST(a AS VARCHAR(10))", "CAST(A AS STRING)");
    expression(
        "MAP('a' := ARRAY[1, 2], 'b' := null)",
        "MAP('a':=ARRAY[1, 2], 'b':=null)",
    );
    expression(
        "case a when 1 then 'x' else 'y' end",
        "(CASE A WHEN 1 THEN 'x' ELSE 'y' END)",
    );
}

#[test]
fn lambdas_have_parameters_of_their_own() {
    expression(
        "reduce(a, 0, (s, x) => s + x + y)",
        "REDUCE(A, 0, (S, X) => ((S + X) + Y))",
    );
    expression("filter(a, x => x > 1)", "FILTER(A, X => (X > 1))");
    expression("timestampadd(days, 1, t)", "TIMESTAMPADD(DAYS, 1, T)");
}

#[test]
fn errors_have_a_place_and_advice() {
    refuses(
        "SELCT * FROM a;",
        "line 1:1: Syntax Error\n\nStatement: SELCT * FROM a;\nDid you mean SELECT?",
    );
    refuses("SELECT *\n  FORM a;", "line 2:3: Syntax Error");
    refuses("SELECT x FORM a;", "Did you mean FROM instead of FORM?");
    refuses(
        "CREATE STRAEM a (b INT);",
        "near 'STRAEM' at line 1:8\nStatement: CREATE STRAEM a (b INT);\nDid you mean STREAM?",
    );
    refuses("SELECT * FROM a", "A statement must end with a semicolon.");
    refuses("SELECT 'a FROM b;", "The quote ' is never closed.");
    refuses(
        "SELECT ordrs.id FROM orders;",
        "'ORDRS' is not a valid stream/table name or alias.",
    );
    refuses("SELECT ordrs.id FROM orders;", "Did you mean ORDERS?");
    refuses(
        "CREATE STREAM s (size INT);",
        "\"size\" is a reserved keyword",
    );
    refuses(
        "CREATE STREAM s (a INTEGER (KEY));",
        "line 1:29: Syntax Error\nExpecting {'STRING', INTEGER_VALUE}",
    );
    refuses(
        "SELECT DISTINCT a FROM b;",
        "line 1:8: Syntax Error\nSELECT DISTINCT is not supported.",
    );
    refuses(
        "SELECT SUM(DISTINCT a) FROM b;",
        "Syntax Error\nDISTINCT in this function is not supported.",
    );
    refuses(
        "SELECT a FROM b WHERE a IN (SELECT a FROM c);",
        "Syntax Error\nA subquery in an expression is not",
    );
    refuses(
        "SELECT a FROM b WHERE a UNION SELECT a FROM c;",
        "Syntax Error\nUNION without ALL is not supported.",
    );
    refuses("SELECT a IS NULL + 1 FROM d;", "line 1:18: Syntax Error");
    refuses("SELECT a FROM b /* c;", "The comment is never closed.");
    refuses("CREATE STREAM s WITH (partitions=-a);", "Syntax Error");
    refuses("ASSERT NOT EXISTS SCHEMA;", "a subject name or an id");
    refuses("ASSERT TOPIC t TIMEOUT 2592000000 DAYS;", "is longer than");
}

#[test]
fn hostile_text_is_refused_and_nothing_worse() {
    let too_large = "Statement is too large to parse";
    refuses(
        &format!(
            "SELECT {}1{} FROM a;",
            "(".repeat(100_000),
            ")".repeat(100_000)
        ),
        too_large,
    );
    refuses(
        &format!("SELECT {}1 FROM a;", "- ".repeat(100_000)),
        too_large,
    );
    refuses(
        &format!("SELECT 1{} FROM a;", " + 1".repeat(100_000)),
        too_large,
    );
    refuses(
        &format!("SELECT a{} FROM a;", "[1]".repeat(100_000)),
        too_large,
    );
    refuses(
        &format!("{} SELECT 1 FROM a;", "EXPLAIN ".repeat(100_000)),
        too_large,
    );
    assert!(
        parse_type(&format!(
            "{}INT{}",
            "ARRAY<".repeat(100_000),
            ">".repeat(100_000)
        ))
        .is_err()
    );
    assert!(parse_type(&format!("INT{}", " ARRAY".repeat(100_000))).is_err());

    for (open, close) in [
        ("ARRAY<", ">"),
        ("MAP<", ", INT>"),
        ("STRUCT<a ", ", b INT>"),
    ] {
        let closing = (" ARRAY".repeat(200) + close).repeat(50);
        refuses(
            &format!("CREATE TYPE t AS {}INT{closing};", open.repeat(50)),
            too_large,
        );
    }

    assert!(parse("\u{0} é $ ${ /* \" '").is_err());
    let many = format!(
        "SELECT {} FROM a;",
        vec!["CASE WHEN a THEN 1 END"; 10_000].join(", ")
    );
    assert!(
        matches!(parse(&many).unwrap()[0].statement, Statement::Query(_)),
        "width is not depth"
    );
}

#[test]
fn near_words_are_found() {
    let words = ["SELECT", "SET", "STREAM"];
    assert_eq!(nearest("selcet", words), Some("SELECT"));
    assert_eq!(nearest("straem", words), Some("STREAM"));
    assert_eq!(nearest("xyz", words), None);
}

#[test]
fn a_statement_has_a_limited_number_of_tokens() {
    let condition = |values: usize| format!("a IN (0{})", ",1".repeat(values - 1));
    let statement = |values| format!("EXPLAIN SELECT * FROM s WHERE {};", condition(values));
    assert_eq!(super::parse(&statement(49_000).repeat(2)).unwrap().len(), 2);
    let error = super::parse(&statement(2_000_000)).unwrap_err();
    assert!(
        error.message.ends_with("It has more than 100000 tokens."),
        "{error}"
    );
    assert!(
        super::parse_expression(&condition(60_000)).is_ok(),
        "a stored plan has no limit"
    );
}

#[test]
fn new_syntax_is_printed_and_read_again() {
    for text in [
        "INSERT INTO t (a) VALUES (1), (2);",
        "DELETE FROM t WHERE k IN (1, 2);",
        "SELECT a, COUNT(DISTINCT b) FROM t ORDER BY a DESC, 2 NULLS FIRST LIMIT 3;",
        "WITH w AS (SELECT a FROM s UNION ALL SELECT a FROM t) SELECT w.a FROM w JOIN w v ON w.a \
         = v.a EMIT CHANGES;",
        "(SELECT a FROM s LIMIT 1) UNION ALL SELECT a FROM t ORDER BY a;",
        "INSERT INTO s WITH (query_id='a') WITH w AS (SELECT * FROM t) SELECT * FROM w;",
    ] {
        let statement = super::parse(text).unwrap().remove(0).statement;
        assert_eq!(
            super::parse(&statement.to_string()).unwrap()[0].statement,
            statement,
            "{statement}"
        );
    }
}

#[test]
fn no_clause_is_lost_to_a_comment_or_to_brackets() {
    let printed = |text| parse(text).unwrap()[0].statement.to_string();
    assert!(printed("SELECT a FROM s -- all?\rWHERE a > 1\n;").contains("WHERE"));
    assert!(printed("(SELECT a FROM s EMIT FINAL) EMIT CHANGES;").contains("FINAL"));
}
