//! What change data capture from PostgreSQL costs: our worker beside Debezium in Apache Kafka Connect's.
//!
//! Both write JSON without schemas to one Mainstem broker, and take turns. They go on from run to run, so that Java has compiled what it
//! needs. Latency is the time from a commit to the broker's append of its record. Debezium polls every 5 ms instead of every 500.

use super::{
    FAST_FILE_DELETION, Metric, RUN_TIMEOUT, Scoreboard,
    connect::{create_topic, memory, records},
    postgres::Postgres,
    processor_seconds,
};
use crate::interop::{
    broker::{self, Broker, Kind},
    capture::libraries,
    connect::worker::{Java, Worker},
    process,
    provision::{self, Need},
};
use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use std::{fs, thread, time::Duration};

const SINGLE_COMMITS: usize = 1000;

const CHANGES: Metric = ("transactions of 1,000 inserts", "changes/CPU-s");
const PEAK_MEMORY: Metric = ("resident memory, at most", "MiB");
const LATENCY: Metric = ("commit to topic, p99", "ms");

pub(crate) fn run(arguments: &[String]) -> Result<()> {
    let rows: usize = match arguments {
        [] => 500_000,
        [option, count] if option == "--rows" => count.parse()?,
        _ => bail!("the only option is `--rows N`"),
    };
    let tools = provision::provision(&[
        Need::KafkaConnect,
        Need::Debezium,
        Need::Databases,
        Need::Kcat,
    ])?;
    broker::build()?;

    let folder = tools.run_folder("bench-capture");
    let settings = [
        ("mainstem.durability", "os"),
        ("log.message.timestamp.type", "LogAppendTime"),
        FAST_FILE_DELETION,
    ];
    let broker = Broker::start(&tools, Kind::Mainstem, &folder.join("broker"), &settings)?;
    let database = Postgres::start(&folder)?;
    let mut board = Scoreboard::default();
    let plugins = libraries(&tools)
        .parent()
        .context("the libraries have a folder")?
        .display()
        .to_string();

    for kind in [Kind::Mainstem, Kind::Kafka] {
        let name = if kind == Kind::Mainstem {
            "ours"
        } else {
            "theirs"
        };
        let topics = ["configs", "offsets", "statuses"].map(|what| format!("{name}-{what}"));
        let settings = [
            ("group.id", name),
            ("config.storage.topic", &topics[0]),
            ("offset.storage.topic", &topics[1]),
            ("status.storage.topic", &topics[2]),
            ("plugin.path", &plugins),
            ("plugin.discovery", "service_load"),
        ];

        let worker = Worker::start(
            &tools,
            kind,
            Java::RunsLong,
            &folder.join(name),
            &broker,
            &settings,
        )?;
        measure(
            &Flow {
                name,
                kind,
                worker,
                broker: &broker,
                database: &database,
            },
            rows,
            &mut board,
        )?;
    }

    let mut page = format!(
        "{} Medians of three runs of {rows} rows.\n\n| what | unit | Mainstem | Debezium | ours : theirs |\n|---|---|---:|---:|---:|\n",
        broker::which_build()
    );
    for metric in [CHANGES, PEAK_MEMORY, LATENCY] {
        let [ours, theirs] = [Kind::Mainstem, Kind::Kafka]
            .map(|kind| board.median(metric, kind).unwrap_or(f64::NAN));
        page += &format!(
            "| {} | {} | {ours:.0} | {theirs:.0} | {:.2} |\n",
            metric.0,
            metric.1,
            ours / theirs
        );
    }

    println!("\n{page}");
    fs::write(tools.logs("bench")?.join("capture.md"), page)?;
    drop((database, broker));
    Ok(fs::remove_dir_all(folder)?)
}

struct Flow<'a> {
    name: &'a str,
    kind: Kind,
    worker: Worker,
    broker: &'a Broker,
    database: &'a Postgres,
}

fn measure(flow: &Flow<'_>, rows: usize, board: &mut Scoreboard) -> Result<()> {
    let Flow {
        name,
        kind,
        worker,
        broker,
        database,
    } = flow;

    let topic = format!("{name}.public.{name}");
    let insert = |count: usize| {
        format!(
            "INSERT INTO {name} (customer, amount, note) SELECT n, n / 7.0, md5(n::text) FROM generate_series(1, {count}) n;\n"
        )
    };
    let columns = "id bigserial PRIMARY KEY, customer int, amount numeric(10,2), note text, at timestamptz DEFAULT now()";
    database.run(&format!("CREATE TABLE {name} ({columns}); {}", insert(1)))?;
    create_topic(broker, &topic)?;

    let json = "org.apache.kafka.connect.json.JsonConverter";
    let config = json!({
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput", "slot.name": name,
        "database.hostname": "127.0.0.1", "database.port": database.port, "database.user": "postgres", "database.dbname": "postgres",
        "topic.prefix": name, "table.include.list": format!("public.{name}"), "poll.interval.ms": "5",
        "key.converter": json, "key.converter.schemas.enable": "false", "value.converter": json, "value.converter.schemas.enable": "false",
    });
    worker.put(name, &config.to_string())?;

    let mut expected = 0;
    let mut wait_for = |more: usize| {
        expected += more;
        process::until("end of the flow", RUN_TIMEOUT, || {
            thread::sleep(Duration::from_millis(200));
            Ok((records(broker, &topic)? == expected).then_some(()))
        })
    };
    wait_for(1)?;

    let transactions = rows.div_ceil(1000);
    for _ in 0..3 {
        let before = processor_seconds(worker.pid())?;
        database.run(&insert(1000).repeat(transactions))?;
        wait_for(transactions * 1000)?;
        board.add(
            CHANGES,
            *kind,
            (transactions * 1000) as f64 / (processor_seconds(worker.pid())? - before).max(0.01),
        );
    }

    database.run(&format!("{}SELECT pg_sleep(0.005);\n", insert(1)).repeat(SINGLE_COMMITS))?;
    wait_for(SINGLE_COMMITS)?;
    board.add(LATENCY, *kind, p99_of_last(broker, &topic)?);
    board.add(PEAK_MEMORY, *kind, memory(worker, "VmHWM:")?);
    Ok(())
}

fn p99_of_last(broker: &Broker, topic: &str) -> Result<f64> {
    let mut kcat = process::command("kcat");
    kcat.args([
        "-C",
        "-e",
        "-q",
        "-b",
        &broker.address,
        "-t",
        topic,
        "-f",
        "%T %s\n",
        "-o",
    ])
    .arg(format!("-{SINGLE_COMMITS}"));

    let latency = |line: &str| {
        let (appended, event) = line.split_once(' ')?;
        Some(
            appended.parse::<i64>().ok()?
                - serde_json::from_str::<Value>(event).ok()?["source"]["ts_ms"].as_i64()?,
        )
    };

    let mut latencies: Vec<i64> = process::capture(&mut kcat, b"", RUN_TIMEOUT)?
        .ok()?
        .lines()
        .filter_map(latency)
        .collect();
    ensure!(
        latencies.len() == SINGLE_COMMITS,
        "{} events have times",
        latencies.len()
    );
    latencies.sort_unstable();
    Ok(latencies[SINGLE_COMMITS * 99 / 100] as f64)
}
