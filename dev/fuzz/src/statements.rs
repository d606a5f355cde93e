//! Any text as a statement is refused or printed so that it reads the same, and any bytes as a
//! record are an error or a row.
use ksql::tester::Bench;
use ksql_plan::{
    catalogue::{Feature, Format, FormatInfo},
    text::{self, Field},
};
use ksql_topology::format::Codec;
use std::collections::BTreeMap;

const SOURCES: &str = "
    CREATE STREAM a (k INT KEY, n INT, s STRING, l ARRAY<INT>) WITH (kafka_topic='a', value_format='JSON');
    CREATE TABLE t (k INT PRIMARY KEY, n INT) WITH (kafka_topic='t', value_format='JSON');";

const STATEMENTS: &[&str] = &[
    "WITH w AS (SELECT k, n FROM a WHERE s LIKE 'x%') SELECT * FROM w UNION ALL SELECT k, l[1] \
     FROM a EMIT CHANGES;",
    "CREATE TABLE c AS SELECT k, COUNT(DISTINCT s) c FROM a WINDOW HOPPING (SIZE 2 DAYS, ADVANCE \
     BY 1 DAY) GROUP BY k HAVING c > 1;",
    "CREATE STREAM j AS SELECT a.k, CASE WHEN t.n IN (1, 2) THEN 1.5 END x FROM a LEFT JOIN t ON \
     a.k = t.k;",
    "CREATE STREAM s (`b c` STRUCT<m MAP<STRING, DECIMAL(4, 2)>>, h BYTES HEADER('h')) WITH \
     (kafka_topic='s', format='JSON');",
    "INSERT INTO a (k, l) VALUES (1, ARRAY[1]), (-2, TRANSFORM(ARRAY[2], x => x / 2)); -- two rows",
    "SELECT CAST(n AS STRING) || 'it''s', STRUCT(x := 1e3)->x FROM t WHERE NOT k BETWEEN 1 AND 2 \
     ORDER BY 1 DESC LIMIT 3;",
    "DELETE FROM t WHERE k = 1 OR k IN (2, 3); /* and */ DROP TABLE IF EXISTS t DELETE TOPIC;",
    "DEFINE v = 'a'; SET 'auto.offset.reset'='earliest'; PRINT '${v}' FROM BEGINNING; DESCRIBE a \
     EXTENDED; SHOW QUERIES;",
];

pub(crate) fn statement_seeds() -> Vec<Vec<u8>> {
    let deep = format!("SELECT {}1{} FROM a;", "(".repeat(100), ")".repeat(100));
    STATEMENTS
        .iter()
        .copied()
        .chain([deep.as_str()])
        .map(Vec::from)
        .collect()
}

pub fn sql_statement(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let script = text::split(&text);
    let _ = text::substitute(&text, &[("v".to_owned(), "a".to_owned())].into());
    let mut bench = None;
    for parsed in script
        .statements
        .iter()
        .chain(&script.unfinished)
        .filter_map(|it| text::parse(it).ok())
        .flatten()
    {
        if bench.get_or_insert_with(with_sources).run(&parsed).is_err() {
            continue;
        }
        let printed = format!("{};", parsed.statement.to_string().trim_end_matches(';'));
        match text::parse(&printed) {
            Ok(again) => assert_eq!(again[0].statement.to_string(), parsed.statement.to_string()),
            // The printed form has brackets around each operation.
            Err(error) => assert!(error.message.contains("too large"), "{printed}: {error}"),
        }
    }
}

fn with_sources() -> Bench {
    let mut bench = Bench::new(BTreeMap::new());
    for parsed in text::parse(SOURCES).expect("statements") {
        bench.run(&parsed).expect("sources");
    }
    bench
}

const SCALARS: &str = "b BOOLEAN, i INT, l BIGINT, f DOUBLE, m DECIMAL(6, 2), s STRING, y BYTES, d DATE, t TIME, z \
     TIMESTAMP";

/// The format, the columns, and a good record. One column stands without a record around it.
const RECORDS: &[(Format, &str, &[u8])] = &[
    (
        Format::Json,
        SCALARS,
        br#"{"b":true,"i":-1,"l":"2","f":1.5e3,"m":12.25,"s":"\u00e9\n","y":"AA==","d":1,"t":2,"z":"2026-01-31T10:00:00"}"#,
    ),
    (
        Format::Json,
        "a ARRAY<MAP<STRING, STRUCT<n INT, s STRING>>>, s STRING",
        br#"{"a":[{"k":{"n":1,"s":null}},{}],"s":{"x":[1,2.0]},"other":[[]]}"#,
    ),
    (Format::Json, "a ARRAY<DECIMAL(4, 1)>", b"[1.5,null,\"2\",1e2]"),
    (Format::Delimited, SCALARS, br#"true,-1,2,1.5,12.25,"a,""b",AA==,1,2,3"#),
    (Format::Delimited, "s STRING", b"\"a\nb\""),
    (Format::Kafka, "i INT", &[0, 0, 0, 1]),
    (Format::Kafka, "l BIGINT", &[0xff; 8]),
    (Format::Kafka, "f DOUBLE", &[0x40; 8]),
    (Format::Kafka, "s STRING", "größe".as_bytes()),
    (Format::Kafka, "y BYTES", &[0, 0xff]),
];

pub(crate) fn record_seeds() -> Vec<Vec<u8>> {
    (0..)
        .zip(RECORDS)
        .map(|(choice, (.., record))| [&[choice], *record].concat())
        .collect()
}

/// The first byte chooses the format and the columns.
pub fn sql_record(data: &[u8]) {
    let Some((choice, record)) = data.split_first() else {
        return;
    };
    let (format, columns, good) = RECORDS[usize::from(*choice) % RECORDS.len()];
    let columns = text::parse_columns(columns).expect("columns").into_iter();
    let columns: Vec<Field> = columns
        .map(|column| Field {
            name: column.name,
            kind: column.kind,
        })
        .collect();
    let width = columns.len();
    let codec = Codec::new(
        &FormatInfo::plain(format),
        &[Feature::UnwrapSingles],
        columns,
    )
    .expect("a codec");
    let read = codec.read(Some(record));
    assert!(read.is_ok() || record != good, "{read:?}");

    let Ok(Some(row)) = read else { return };
    assert_eq!(row.len(), width);
    let Some(written) = codec.write(Some(&row)).expect("a row that was read") else {
        return;
    };

    let again = codec.read(Some(&written)).expect("own bytes");
    // DELIMITED has one form for NULL and for an empty string.
    if format != Format::Delimited {
        assert_eq!(
            codec.write(again.as_deref()).expect("the same row"),
            Some(written)
        );
    }
}
