//! What Connect costs: our worker beside Apache Kafka Connect's, from a file into a topic and from a topic into a file.
//!
//! Both workers run on this machine with the same settings and take turns on the same broker, so that whatever else the machine does
//! meets both. They go on from run to run, so that Java has compiled what it needs. A cost is the processor time that the kernel booked
//! for the worker's process. Medians of all runs are shown.
//!
//! Not here: assertions. A metric that falls short is for a person to look at.

use super::{
    FAST_FILE_DELETION, Metric, RUN_TIMEOUT, Scoreboard, delete_topics, processor_seconds,
};
use crate::interop::{
    broker::{self, Broker, Kind},
    connect::worker::{Java, Worker},
    process,
    provision::{self, CONNECT, Need, Tools},
};
use anyhow::{Context, Result, bail, ensure};
use std::{
    fs::{self, File},
    io::{BufWriter, Write as _},
    path::{Path, PathBuf},
    thread,
    time::Duration,
};

/// Bytes of a line, with its end.
const LINE: usize = 100;
const PAUSE: Duration = Duration::from_millis(100);

const IDLE: Metric = ("resident memory, idle", "MiB");
const PEAK_MEMORY: Metric = ("resident memory, at most", "MiB");
const SOURCE: Metric = ("file into topic", "records/CPU-s");
const SINK: Metric = ("topic into file", "records/CPU-s");
const CSV_SOURCE: Metric = ("CSV into topic, as JSON", "rows/CPU-s");
const CSV_SCHEMA_SOURCE: Metric = ("CSV into topic, as JSON with its schema", "rows/CPU-s");
const PARQUET_SINK: Metric = ("that topic into Parquet", "rows/CPU-s");

#[derive(Debug)]
pub(crate) struct Options {
    runs: u32,
    lines: usize,
}

impl Options {
    pub(crate) fn parse(arguments: &[String]) -> Result<Self> {
        let mut options = Self {
            runs: 3,
            lines: 2_000_000,
        };
        let mut words = arguments.iter();
        while let Some(word) = words.next() {
            let value = words
                .next()
                .with_context(|| format!("`{word}` needs a value"))?;
            match word.as_str() {
                "--runs" => options.runs = value.parse()?,
                "--lines" => options.lines = value.parse()?,
                other => bail!("no option `{other}`"),
            }
        }

        ensure!(options.runs > 0 && options.lines > 0, "nothing to measure");
        Ok(options)
    }
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let tools = provision::provision(&[Need::Kafka, Need::KafkaConnect])?;
    broker::build()?;
    let folder = tools.run_folder("bench-connect");
    let settings = [("mainstem.durability", "os"), FAST_FILE_DELETION];
    let broker = Broker::start(&tools, Kind::Mainstem, &folder.join("broker"), &settings)?;
    let input = write_lines(&folder, options.lines)?;
    let mut board = Scoreboard::default();
    let mut workers = Vec::new();

    for kind in [Kind::Mainstem, Kind::Kafka] {
        let worker = start(&tools, kind, &folder, &broker)?;
        thread::sleep(Duration::from_secs(3));
        board.add(IDLE, kind, memory(&worker, "VmRSS:")?);
        workers.push((kind, worker));
    }

    for run in 0..options.runs {
        for (kind, worker) in &workers {
            let name = format!("{}-{run}", kind.name());
            let output = folder.join(format!("{name}.txt"));
            let per_second = |used: f64| options.lines as f64 / used.max(0.01);
            create_topic(&broker, &name)?;

            let source = format!(
                r#"{{"connector.class":"FileStreamSource","topic":"{name}","file":"{}"}}"#,
                input.display()
            );
            let used = measured(worker, &format!("source-{run}"), &source, || {
                Ok(records(&broker, &name)? == options.lines)
            })?;
            board.add(SOURCE, *kind, per_second(used));

            let sink = format!(
                r#"{{"connector.class":"FileStreamSink","topics":"{name}","file":"{}"}}"#,
                output.display()
            );
            let size = (options.lines * LINE) as u64;
            let is_whole = || Ok(fs::metadata(&output).is_ok_and(|file| file.len() >= size));
            let used = measured(worker, &format!("sink-{name}"), &sink, is_whole)?;
            board.add(SINK, *kind, per_second(used));
            fs::remove_file(&output)?;
            delete_topics(&broker, &[name])?;
        }
    }

    for (kind, worker) in &workers {
        board.add(PEAK_MEMORY, *kind, memory(worker, "VmHWM:")?);
    }
    let table = write_table(&folder, options.lines)?;
    for run in 0..options.runs {
        measure_tables(
            &workers[0].1,
            &broker,
            &table,
            (run, options.lines),
            &mut board,
        )?;
    }

    let page = page(&board, options);
    println!("\n{page}");
    fs::write(tools.logs("bench")?.join("connect.md"), page)?;
    drop(workers);
    drop(broker);
    fs::remove_dir_all(folder)?;
    Ok(())
}

/// Starts a worker in a group of its own.
fn start(tools: &Tools, kind: Kind, folder: &Path, broker: &Broker) -> Result<Worker> {
    let topics = ["configs", "offsets", "statuses"].map(|what| format!("{}-{what}", kind.name()));
    let settings = [
        ("group.id", kind.name()),
        ("config.storage.topic", topics[0].as_str()),
        ("offset.storage.topic", topics[1].as_str()),
        ("status.storage.topic", topics[2].as_str()),
    ];
    let folder = folder.join(format!("worker-{}", kind.name()));
    Worker::start(tools, kind, Java::RunsLong, &folder, broker, &settings)
}

fn write_lines(folder: &Path, lines: usize) -> Result<PathBuf> {
    let path = folder.join("lines.txt");
    let mut file = BufWriter::new(File::create(&path)?);
    for number in 0..lines {
        writeln!(file, "{number:0width$}", width = LINE - 1)?;
    }
    file.flush()?;
    Ok(path)
}

/// Writes CSV with six columns.
fn write_table(folder: &Path, rows: usize) -> Result<PathBuf> {
    let path = folder.join("table.csv");
    let mut file = BufWriter::new(File::create(&path)?);
    writeln!(file, "id,customer,city,quantity,price,paid")?;
    for n in 0..rows {
        writeln!(
            file,
            "{n},\"Customer {n}, Ltd.\",City {},{},{}.25,{}",
            n % 1000,
            n % 17,
            n % 500,
            n % 3 == 0
        )?;
    }
    file.flush()?;
    Ok(path)
}

/// Measures the connectors for tables, which Apache Kafka does not have.
fn measure_tables(
    worker: &Worker,
    broker: &Broker,
    table: &Path,
    (run, rows): (u32, usize),
    board: &mut Scoreboard,
) -> Result<()> {
    const JSON: &str = "org.apache.kafka.connect.json.JsonConverter";
    let topics = [format!("plain-{run}"), format!("typed-{run}")];
    let mut add =
        |metric, used: f64| board.add(metric, Kind::Mainstem, rows as f64 / used.max(0.01));
    for (topic, metric) in topics.iter().zip([CSV_SOURCE, CSV_SCHEMA_SOURCE]) {
        create_topic(broker, topic)?;
        let source = serde_json::json!({
            "connector.class": "FsSource", "fs.uris": table, "topic": topic, "file_reader.class": "CsvFileReader",
            "file_reader.delimited.settings.header": "true",
            "file_reader.delimited.settings.schema": "long,string,string,int,double,boolean",
            "value.converter": JSON, "value.converter.schemas.enable": (metric == CSV_SCHEMA_SOURCE).to_string(),
        });
        add(
            metric,
            measured(worker, topic, &source.to_string(), || {
                Ok(records(broker, topic)? == rows)
            })?,
        );
    }

    let output = table.with_file_name("parquet");
    let sink = serde_json::json!({
        "connector.class": "HdfsSink", "store.url": output, "topics": topics[1], "format.class": "ParquetFormat",
        "flush.size": rows.to_string(), "value.converter": JSON,
    });
    let files = output.join(format!("topics/{}/partition=0", topics[1]));
    let is_whole = || Ok(fs::read_dir(&files).is_ok_and(|files| files.count() > 0));
    add(
        PARQUET_SINK,
        measured(
            worker,
            &format!("parquet-{run}"),
            &sink.to_string(),
            is_whole,
        )?,
    );
    delete_topics(broker, &topics)
}

pub(super) fn create_topic(broker: &Broker, name: &str) -> Result<()> {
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
pub(super) fn records(broker: &Broker, topic: &str) -> Result<usize> {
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

/// Returns the processor seconds of a worker from the start of a connector until `is_done`, and deletes the connector. Positions
/// outlive a connector, so each one has a name of its own.
fn measured(
    worker: &Worker,
    name: &str,
    config: &str,
    is_done: impl Fn() -> Result<bool>,
) -> Result<f64> {
    let before = processor_seconds(worker.pid())?;
    worker.put(name, config)?;
    process::until("end of the flow", RUN_TIMEOUT, || {
        thread::sleep(PAUSE);
        Ok(is_done()?.then_some(()))
    })?;
    let used = processor_seconds(worker.pid())? - before;
    let (status, said) = worker.request("DELETE", &format!("/connectors/{name}"), "")?;
    ensure!(status == 204, "{status} {said}");
    Ok(used)
}

/// Returns a metric of a worker's memory in MiB.
pub(super) fn memory(worker: &Worker, field: &str) -> Result<f64> {
    let status = fs::read_to_string(format!("/proc/{}/status", worker.pid()))?;
    let line = status.lines().find_map(|line| line.strip_prefix(field));
    let kib: f64 = line
        .with_context(|| format!("no {field}"))?
        .trim()
        .trim_end_matches(" kB")
        .parse()?;
    Ok(kib / 1024.0)
}

fn page(board: &Scoreboard, options: &Options) -> String {
    let mut page = format!(
        "{} Medians of {} runs of {} lines of {LINE} bytes each, one task, on {} cores.\n\n\
         | what | unit | Mainstem | Apache Kafka Connect {CONNECT} | ours : theirs |\n|---|---|---:|---:|---:|\n",
        broker::which_build(),
        options.runs,
        options.lines,
        thread::available_parallelism().map_or(0, usize::from),
    );

    for metric in [SOURCE, SINK, IDLE, PEAK_MEMORY] {
        let [ours, theirs] = [Kind::Mainstem, Kind::Kafka]
            .map(|kind| board.median(metric, kind).unwrap_or(f64::NAN));
        page += &format!(
            "| {} | {} | {ours:.0} | {theirs:.0} | {:.2} |\n",
            metric.0,
            metric.1,
            ours / theirs
        );
    }

    for metric in [CSV_SOURCE, CSV_SCHEMA_SOURCE, PARQUET_SINK] {
        let ours = board.median(metric, Kind::Mainstem).unwrap_or(f64::NAN);
        page += &format!("| {} | {} | {ours:.0} | | |\n", metric.0, metric.1);
    }
    page
}
