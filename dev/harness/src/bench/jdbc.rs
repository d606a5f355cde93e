//! The JDBC source and sink on PostgreSQL, beside what the database does alone with the same rows.
//!
//! One task reads a table of seven columns into a topic, as JSON with schemas, and one task upserts
//! that topic into another table.

use super::{
    FAST_FILE_DELETION, NO_UNDO, RUN_TIMEOUT,
    postgres::Postgres,
    processor_seconds,
    results::{Part, Results, Row, Side, in_turns},
};
use crate::interop::{
    broker::{self, Broker, Kind},
    connect::worker::{Java, Worker},
    process,
    provision::{self, Need},
};
use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use std::{
    fs, thread,
    time::{Duration, Instant},
};

const ROUNDS: u32 = 2;
const COLUMNS: &str = "id bigint PRIMARY KEY, customer int, amount numeric(10,2), city text, note text, paid bool, \
     at timestamp";
const VALUES: &str = "n, n % 9973, n / 7.0, 'city ' || n % 100, md5(n::text), n % 2 = 0, timestamp '2026-01-01' + \
     n * interval '1 s'";
const UPSERT: &str = "ON CONFLICT (id) DO UPDATE SET (customer, amount, city, note, paid, at) = \
    (excluded.customer, excluded.amount, excluded.city, excluded.note, excluded.paid, excluded.at)";

pub(crate) fn run(arguments: &[String]) -> Result<()> {
    let rows: usize = match arguments {
        [] => 500_000,
        [option, count] if option == "--rows" => count.parse()?,
        _ => bail!("the only option is `--rows N`"),
    };
    let tools = provision::provision(&[Need::Databases])?;
    broker::build()?;

    let folder = tools.run_folder("bench-jdbc");
    let settings = [FAST_FILE_DELETION, NO_UNDO];
    let broker = Broker::start(&tools, Kind::Mainstem, &folder.join("broker"), &settings)?;
    let settings = [
        ("group.id", "jdbc"),
        ("config.storage.topic", "configs"),
        ("offset.storage.topic", "offsets"),
        ("status.storage.topic", "statuses"),
    ];
    let worker = Worker::start(
        &tools,
        Kind::Mainstem,
        Java::RunsLong,
        &folder.join("worker"),
        &broker,
        &settings,
    )?;

    let database = Postgres::start(&folder)?;
    database.run(&format!(
        "CREATE TABLE source ({COLUMNS}); INSERT INTO source SELECT {VALUES} FROM \
         generate_series(1, {rows}) n; VACUUM ANALYZE source;"
    ))?;

    let results = Results::new(Part {
        name: "jdbc",
        peer: "",
        limit: "PostgreSQL alone",
    });
    let mut bench = Bench {
        worker,
        broker,
        database,
        rows,
        results,
    };

    for round in 0..ROUNDS {
        for side in in_turns(round, &[Side::Mainstem, Side::Limit]) {
            bench.database.run(&format!(
                "DROP TABLE IF EXISTS sink; CREATE TABLE sink ({COLUMNS}); CHECKPOINT;"
            ))?;
            if *side == Side::Limit {
                bench.database_alone()
            } else {
                bench.connectors(round)
            }?;

            let missing = bench
                .database
                .query("SELECT count(*) FROM (TABLE source EXCEPT TABLE sink) missing")?;
            ensure!(
                missing.trim() == "0",
                "{} rows are missing or differ",
                missing.trim()
            );
        }
    }

    bench.results.finish()?;
    drop(bench);
    Ok(fs::remove_dir_all(folder)?)
}

struct Bench {
    worker: Worker,
    broker: Broker,
    database: Postgres,
    rows: usize,
    results: Results,
}

impl Bench {
    fn database_alone(&mut self) -> Result<()> {
        let statements = [
            ("source", "\\copy source TO '/dev/null'".to_owned()),
            (
                "sink",
                format!("INSERT INTO sink SELECT * FROM source {UPSERT}"),
            ),
        ];
        for (what, sql) in statements {
            let started = Instant::now();
            self.database.run(&sql)?;
            self.add(what, Side::Limit, "s", started.elapsed().as_secs_f64());
        }
        Ok(())
    }

    fn connectors(&mut self, round: u32) -> Result<()> {
        let topic = format!("rows{round}-source");
        create_topic(&self.broker, &topic)?;
        let source = json!({
            "connector.class": "JdbcSourceConnector", "mode": "incrementing", "incrementing.column.name": "id",
            "table.whitelist": "source", "topic.prefix": format!("rows{round}-"),
        });
        self.connector(("source", round), source, |it| {
            Ok(records(&it.broker, &topic)? == it.rows)
        })?;

        let sink = json!({
            "connector.class": "JdbcSinkConnector", "topics": topic, "table.name.format": "sink", "insert.mode": "upsert",
            "pk.mode": "record_value", "pk.fields": "id",
        });
        self.connector(("sink", round), sink, |it| {
            Ok(it.database.query("SELECT max(id) FROM sink")?.trim() == it.rows.to_string())
        })
    }

    /// Runs a connector until it is done. The time counts from its creation.
    fn connector(
        &mut self,
        (what, round): (&str, u32),
        mut config: Value,
        is_done: impl Fn(&Self) -> Result<bool>,
    ) -> Result<()> {
        config["connection.url"] = format!(
            "jdbc:postgresql://127.0.0.1:{}/postgres?user=postgres",
            self.database.port
        )
        .into();
        config["value.converter"] = "org.apache.kafka.connect.json.JsonConverter".into();

        let name = format!("{what}-{round}");
        let started = Instant::now();
        let before = processor_seconds(self.worker.pid())?;
        self.worker.put(&name, &config.to_string())?;
        process::until("end of the flow", RUN_TIMEOUT, || {
            thread::sleep(Duration::from_millis(100));
            Ok(is_done(self)?.then_some(()))
        })?;
        self.add(what, Side::Mainstem, "s", started.elapsed().as_secs_f64());
        self.add(
            what,
            Side::Mainstem,
            "CPU-s",
            processor_seconds(self.worker.pid())? - before,
        );

        let (status, said) = self
            .worker
            .request("DELETE", &format!("/connectors/{name}"), "")?;
        ensure!(status == 204, "{status} {said}");
        Ok(())
    }

    fn add(&mut self, what: &str, side: Side, unit: &str, seconds: f64) {
        let row = Row::rate(format!("JDBC {what}"), &format!("rows/{unit}"));
        self.results
            .add(&row, side, self.rows as f64 / seconds.max(0.01));
    }
}

fn create_topic(broker: &Broker, name: &str) -> Result<()> {
    let mut create = process::command(broker::binary());
    create.args([
        "topic",
        "create",
        name,
        "--partitions",
        "1",
        "--bootstrap-server",
        &broker.address,
    ]);
    process::capture(&mut create, b"", RUN_TIMEOUT)?.ok()?;
    Ok(())
}

/// Returns the number of records in a topic with one partition.
fn records(broker: &Broker, topic: &str) -> Result<usize> {
    let mut offsets = process::command(broker::binary());
    offsets.args([
        "kafka-get-offsets",
        "--bootstrap-server",
        &broker.address,
        "--topic",
        topic,
    ]);
    let said = process::capture(&mut offsets, b"", RUN_TIMEOUT)?.ok()?;
    let end = said.trim().rsplit(':').next().context("no offset")?;
    Ok(end.parse()?)
}
