//! `mainstem sql`, with a server of its own beside a broker.
use crate::node::{CommandOutput, Dev, binary, finish};
use std::{
    fs,
    io::{BufRead, BufReader, Write},
    net::TcpListener,
    process::{Child, Stdio},
    thread,
};
use testkit::eventually;

/// `mainstem sql server`, running. Killed when dropped.
struct Sql {
    child: Child,
    url: String,
}

impl Sql {
    fn start(dev: &Dev) -> Self {
        let mut command = binary();
        let broker = format!("bootstrap.servers={}", dev.kafka);
        command.args([
            "sql",
            "server",
            "--override",
            &broker,
            "--override",
            "listeners=http://127.0.0.1:0",
        ]);

        let mut child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::inherit())
            .spawn()
            .unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap())
            .read_line(&mut line)
            .unwrap();

        let url = line.trim().rsplit(' ').next().unwrap().to_owned();
        assert!(
            url.starts_with("http://"),
            "the server did not start: {line}"
        );
        Self { child, url }
    }

    /// Runs statements in ksqlDB's dialect.
    fn run(&self, statements: &str) -> CommandOutput {
        let mut command = binary();
        command.args(["sql", "--url", &self.url, "--dialect", "ksql"]);
        command.args(["-e", statements]);
        finish(command, b"")
    }
}

impl Drop for Sql {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

const ORDERS: &str = "CREATE STREAM orders (id INT KEY, city STRING, price DOUBLE) \
    WITH (kafka_topic='orders', partitions=1, value_format='JSON');";

#[test]
fn statements_are_answered_in_tables() {
    let dev = Dev::ephemeral();
    let sql = Sql::start(&dev);
    assert_eq!(sql.run(ORDERS).text(), "Stream created\n");
    sql.run("CREATE TABLE totals AS SELECT city, SUM(price) AS total FROM orders GROUP BY city;")
        .ok();
    sql.run(
        "INSERT INTO orders VALUES (1, 'Bern', 20); INSERT INTO orders VALUES (2, 'Bern', 30);",
    )
    .ok();
    eventually("the total", || {
        let found = sql.run("SELECT * FROM totals WHERE city = 'Bern';").text();
        (found == "CITY  TOTAL\nBern  50.0\n").then_some(())
    });
    let push = "SET 'auto.offset.reset'='earliest'; SELECT id FROM orders EMIT CHANGES LIMIT 2;";
    assert_eq!(sql.run(push).text(), "ID\n1\n2\n");
    sql.run("SELECT * FROM order;")
        .failed(2, &["Did you mean ORDERS?"]);

    let script = "SHOW STREAMS;\n\n-- a comment\nDROP STREAM order;\nSHOW TABLES;\n";
    sql.run(script).failed(
        2,
        &["statement 2 of 3, in line 4: Stream ORDER does not exist"],
    );
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("a.sql"), script).unwrap();
    let mut command = binary();
    command
        .args(["sql", "--url", &sql.url, "-f", "a.sql"])
        .current_dir(&folder);
    finish(command, b"").failed(
        2,
        &["a.sql:4: statement 2 of 3: Stream ORDER does not exist"],
    );
}

#[test]
fn a_killed_server_goes_on_where_it_was() {
    let dev = Dev::ephemeral();
    let sql = Sql::start(&dev);
    sql.run(ORDERS).ok();
    sql.run("CREATE TABLE totals AS SELECT city, SUM(price) AS total FROM orders GROUP BY city;")
        .ok();
    sql.run("INSERT INTO orders VALUES (1, 'Bern', 20);").ok();

    let has_total = |sql: &Sql, total: &str| {
        let found = sql
            .run("SELECT total FROM totals WHERE city = 'Bern';")
            .text();
        (found == format!("TOTAL\n{total}\n")).then_some(())
    };
    eventually("the first total", || has_total(&sql, "20.0"));
    drop(sql);

    let sql = Sql::start(&dev);
    sql.run("INSERT INTO orders VALUES (2, 'Bern', 30);").ok();
    eventually("the second total", || has_total(&sql, "50.0"));
}

#[test]
fn statements_are_tested_without_a_server() {
    let folder = tempfile::tempdir().unwrap();
    let test = |name: &str, expected: &str| {
        let path = folder.path().join(name);
        let script = format!(
            "{ORDERS} INSERT INTO orders VALUES (1, 'a', 2); ASSERT VALUES orders {expected};"
        );
        fs::write(&path, script).unwrap();
        let mut command = binary();
        command.args(["sql", "test"]).arg(path);
        finish(command, b"")
    };
    assert_eq!(
        test("good.sql", "VALUES (1, 'a', 2)").text(),
        "passed  statements\n"
    );

    let failed = test("bad.sql", "VALUES (1, 'a', 3)");
    assert_eq!(failed.code, Some(1));
    assert!(
        failed.errors.contains("1 of 1 tests failed"),
        "{}",
        failed.errors
    );
}

#[test]
fn another_kind_of_server_is_named() {
    let other = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", other.local_addr().unwrap());
    // It closes the connection without an answer.
    let accepting = thread::spawn(move || drop(other.accept()));
    let mut command = binary();
    command.args(["sql", "--url", &url, "-e", "SHOW STREAMS;"]);
    finish(command, b"").failed(
        3,
        &[
            &format!("cannot reach an SQL server at {url}"),
            "mainstem sql server",
        ],
    );
    accepting.join().unwrap();
}

#[test]
fn a_query_that_fails_after_its_first_row_fails_the_command() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        BufReader::new(&stream)
            .read_until(b';', &mut Vec::new())
            .unwrap();

        let body = [
            r#"{"columnNames":["N"]}"#,
            "[1]",
            r#"{"error_code":50000,"message":"too slow"}"#,
            "",
        ]
        .join("\n");
        write!(
            stream,
            "HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        )
        .unwrap();
        std::io::copy(&mut stream, &mut std::io::sink())
    });

    let mut command = binary();
    command.args(["sql", "--url", &url, "-o", "json", "-e", "SELECT n FROM a;"]);
    finish(command, b"").failed(1, &["too slow"]);
}

#[test]
fn a_topic_is_queried_without_a_stream() {
    let dev = Dev::ephemeral();
    let sql = Sql::start(&dev);
    dev.run("topic create pairs shop.notes late empty -p 1")
        .ok();
    dev.run(r#"produce pairs {"x":1} {"a":5} {"x":2.25}"#).ok();
    dev.run_with("produce pairs", b" \n\n").ok();
    assert_eq!(sql.run("SELECT a FROM pairs;").text(), "A\nnull\n5\nnull\n");
    assert_eq!(
        sql.run("SELECT SUM(x) AS total FROM pairs;").text(),
        "TOTAL\n3.25\n"
    );
    dev.run_with(
        "produce shop.notes -J",
        b"{\"value\":\"\"}\n{\"value\":\"tea\"}\n",
    )
    .ok();
    assert_eq!(
        sql.run("SELECT * FROM `shop.notes`;").text(),
        "ROWVAL\n\ntea\n"
    );
    for name in ["shop.notes", "shop-notes", "'shop.notes'"] {
        sql.run(&format!("SELECT * FROM {name};"))
            .failed(2, &["backticks"]);
    }
    sql.run("SELECT * FROM `empty`;")
        .failed(2, &["neither records nor a schema"]);

    dev.run(r#"produce twins -p 0 {"id":1} {"ID":2}"#).ok();
    assert_eq!(
        sql.run("SELECT * FROM twins;").text(),
        "id    ID\n1     null\nnull  2\n"
    );

    let refused = sql.run("CREATE STREAM copy AS SELECT a FROM pairs;").errors;
    sql.run(
        &refused[refused.find("CREATE STREAM PAIRS").unwrap()..=refused.rfind(");").unwrap() + 1],
    )
    .ok();
    sql.run("CREATE STREAM copy AS SELECT a FROM pairs;").ok();

    let whole = "{\"n\":1}\n".repeat(1100);
    dev.run_with(
        "produce late",
        format!("{whole}{{\"n\":0.5}}\n{whole}").as_bytes(),
    )
    .ok();
    let outside_of_sample = sql.run("SELECT SUM(n) FROM late;");
    assert!(
        outside_of_sample.errors.contains("0.5 is no BIGINT"),
        "{outside_of_sample:?}"
    );
    let advice = &outside_of_sample.errors[outside_of_sample.errors.rfind("SET").unwrap()..];
    let skipping = format!(
        "{}; SELECT SUM(n) FROM late;",
        advice.trim_end().trim_end_matches('.')
    );
    assert!(sql.run(&skipping).text().ends_with("\n2200\n"));
}

#[test]
fn the_default_json_of_connect_is_understood() {
    const RECORD: &str = concat!(
        r#"{"schema":{"type":"struct","fields":[{"type":"string","field":"name"},{"type":"bytes","field":"price","#,
        r#""name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}}]},"#,
        r#""payload":{"name":"Ada","price":"BNI="}}"#
    );
    let dev = Dev::ephemeral();
    let sql = Sql::start(&dev);
    dev.run(&format!("produce people {RECORD}")).ok();
    assert_eq!(
        dev.run("consume people -e --payload").text(),
        "{\"name\":\"Ada\",\"price\":12.34}\n"
    );
    assert_eq!(
        dev.run("consume people -e --where price>12").text().trim(),
        RECORD
    );
    assert_eq!(
        dev.run("consume people -e -o json").json()["value_decoded"]["name"],
        "Ada"
    );
    assert!(
        dev.run("consume people -e -o table")
            .text()
            .contains(RECORD),
        "a pipe gets the envelope"
    );

    for (name, columns) in [
        ("flat", "name STRING, price DECIMAL(6, 2)"),
        ("whole", "payload STRUCT<name STRING>"),
        (
            "mixed",
            "`schema` STRING, payload STRUCT<name STRING>, price STRING",
        ),
    ] {
        sql.run(&format!(
            "CREATE STREAM {name} ({columns}) WITH (KAFKA_TOPIC='people', VALUE_FORMAT='JSON');"
        ))
        .ok();
    }

    for source in ["people", "flat"] {
        assert_eq!(
            sql.run(&format!("SELECT * FROM {source};")).text(),
            "NAME  PRICE\nAda   12.34\n"
        );
    }

    dev.run(r#"produce outbox {"schema":null,"payload":{"id":1,"payload":"sent"}}"#)
        .ok();
    sql.run(
        "CREATE STREAM nested (id INT, payload STRUCT<payload STRING>) WITH \
         (KAFKA_TOPIC='outbox', VALUE_FORMAT='JSON');",
    )
    .ok();
    for query in [
        "SELECT payload AS p FROM outbox;",
        "SELECT payload->payload AS p FROM nested;",
    ] {
        assert_eq!(sql.run(query).text(), "P\nsent\n");
    }

    for source in ["whole", "mixed"] {
        assert_eq!(
            sql.run(&format!("SELECT payload->name AS name FROM {source};"))
                .text(),
            "NAME\nAda\n"
        );
    }
}

fn on_dev(dev: &Dev, format: &str, statements: &str) -> CommandOutput {
    let mut command = binary();
    command.args(["sql", "--url", &dev.sql]);
    command.args(["-o", format, "-e", statements]);
    finish(command, b"")
}

#[test]
fn the_prompt_has_one_dialect_whatever_a_query_reads() {
    let dev = Dev::ephemeral();
    let csv = |statements: &str| on_dev(&dev, "csv", statements);
    dev.run(r#"produce slow {"ms":900}"#).ok();
    csv(&format!(
        "{ORDERS} INSERT INTO orders VALUES (1, 'Bern', 20);"
    ))
    .ok();

    let common = "cast(floor(log(100)) AS int) AS l, cast(2.7 AS int) AS c";
    for query in [
        format!("SELECT {common} FROM slow;"),
        format!("SELECT {common} FROM orders;"),
        format!("SELECT DISTINCT {common} FROM slow;"),
        format!("CREATE VIEW v AS SELECT {common} FROM orders; SELECT * FROM v;"),
        format!("CREATE TABLE copy AS SELECT {common} FROM slow; SELECT * FROM copy;"),
    ] {
        assert_eq!(csv(&query).text(), "l,c\n2,3\n", "{query}");
    }

    let in_ksql = format!("SET 'mainstem.sql.dialect'='ksql'; SELECT {common} FROM orders;");
    assert_eq!(csv(&in_ksql).text(), "L,C\n4,2\n");

    csv("SET 'mainstem.sql.dialect'='auto';").failed(2, &["postgres or ksql"]);
    csv("SELECT `CITY` FROM orders;").failed(2, &["'mainstem.sql.dialect'='ksql'"]);
    csv("CREATE TABLE totals AS SELECT city, count(*) FROM orders GROUP BY city;")
        .failed(2, &["EMIT CHANGES", "public.totals"]);
}

#[test]
fn values_are_printed_as_by_psql() {
    let dev = Dev::ephemeral();
    for (expression, printed) in [
        (
            "timestamptz '2026-01-31 10:00:00.999999+00'",
            "2026-01-31 10:00:00.999999+00",
        ),
        ("time '10:00:00.000001'", "10:00:00.000001"),
        ("'infinity'::timestamp", "infinity"),
        ("2::float8", "2"),
        ("1 < 2", "t"),
        ("ARRAY['a', 'b c']", r#"{a,"b c"}"#),
        ("'ab'::bytea", r"\x6162"),
    ] {
        let output = on_dev(&dev, "table", &format!("SELECT {expression} AS v;"));
        assert_eq!(output.text(), format!("v\n{printed}\n"));
    }
}

#[test]
fn rows_are_written_as_csv() {
    let dev = Dev::ephemeral();
    let query = r#"SELECT 12345678901234567890.50 AS "a,b", NULL AS n, '' AS e,
        'x"y' || chr(10) || chr(9) AS t, ARRAY[1, 2] AS l;"#;
    assert_eq!(
        on_dev(&dev, "csv", &format!("{ORDERS} {query}")).text(),
        "\"a,b\",n,e,t,l\n12345678901234567890.50,,\"\",\"x\"\"y\n\t\",\"{1,2}\"\n"
    );

    let late_error = "SELECT 1 / (5000 - n) FROM generate_series(1, 5000) n;";
    let cut_off = on_dev(&dev, "csv", late_error);
    assert_ne!(cut_off.code, Some(0));
    assert!(cut_off.errors.contains("division by zero"));
}

#[test]
fn emptying_a_topic_warns_of_the_views_that_keep_its_records() {
    let dev = Dev::ephemeral();
    let create = "CREATE MATERIALIZED VIEW total AS SELECT count(*) AS n FROM orders;";
    let fill = "INSERT INTO orders VALUES (1, 'Bern', 20);";
    on_dev(&dev, "table", &format!("{ORDERS} {fill} {create}")).ok();

    let warning = dev.run("topic empty orders").errors;
    assert!(
        warning.contains("still count in 1 materialized view"),
        "{warning}"
    );

    let remedy = format!("DROP MATERIALIZED VIEW total DELETE TOPIC; {create} TABLE total;");
    assert_eq!(on_dev(&dev, "csv", &remedy).text(), "n\n0\n");
}
