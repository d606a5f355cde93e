//! SQL queries beside Apache Flink, with DuckDB as the limit, and the cost of idle queries.
//!
//! Mainstem and Flink read JSON from four partitions of one broker, and write JSON to it. Their
//! cost is the processor time of their own process. DuckDB reads and writes files with one thread.
//! Every result is compared with the right one. Mainstem has its default settings, and is exactly
//! once. Flink is at least once. `--commit-ms` gives both the same interval.
//!
//! Flink runs all jobs in one JVM, with a parallelism of 1 and its state on the heap. It is warmed
//! with each query, and the cost of a job with a thousand bids is subtracted. So is the time of its
//! compilers, because each job generates new classes. It writes only the final result of a window,
//! and Mainstem one for each commit.
//!
//! A second row for each query adds the time of the broker to both sides, because only Mainstem
//! uses it for changelogs and repartitioning.
//!
//! With `--format avro` or `protobuf`, Mainstem alone reads and writes that format, with schemas in
//! a registry.
//!
//! With `--dialect postgres`, Mainstem runs sinks in place of ksqlDB's persistent queries.

mod format;
mod sinks;
mod width;
mod workload;

use super::{
    RUN_TIMEOUT,
    http::Connection,
    jit, processor_seconds, resident,
    results::{Part, Results, Row, Side, in_turns},
    sql_server::{execute, peak_memory, start_server},
};
use crate::{
    interop::{
        broker::{self, Broker, Kind},
        process::{self, Process},
        provision::{self, Need, Tools},
        registry,
        sql_peers::{self, DUCKDB, FLINK},
    },
    workspace,
};
use anyhow::{Context, Result, bail, ensure};
use format::Format;
use std::{
    fs::{self, File},
    io::{BufWriter, Read, Write},
    net::{Shutdown, TcpStream},
    path::PathBuf,
    thread,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};
use width::Width;
use workload::{AUCTION_COLUMNS, BID_COLUMNS, Digest, QUERIES, Query};

/// The bids of a job that shows what Flink's start costs.
const FEW: u64 = 1000;
/// The most bids with which Flink is warmed, for each query.
const WARM_UP: u64 = 300_000;
/// A query that uses next to no processor time for so long has probably ended.
const QUIET: Duration = Duration::from_millis(1200);
/// The interval of Flink's checkpoints, which have no default.
const CHECKPOINT_MS: u32 = 2000;
/// How long idle queries rest before they are measured.
const SETTLING: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Dialect {
    Ksql,
    Postgres,
}

#[derive(Debug)]
pub(crate) struct Options {
    dialect: Dialect,
    runs: u32,
    events: u64,
    /// The interval of commits and of Flink's checkpoints, if not the default.
    commit_ms: Option<u32>,
    format: Format,
    width: Width,
    idle: u32,
    idle_seconds: u64,
    only: Option<String>,
    sides: Vec<Side>,
}

impl Options {
    pub(crate) fn parse(arguments: &[String]) -> Result<Self> {
        let sides = vec![Side::Mainstem, Side::Peer, Side::Limit];
        let mut options = Self {
            dialect: Dialect::Ksql,
            runs: 2,
            events: 1_000_000,
            commit_ms: None,
            format: Format::Json,
            width: Width::Narrow,
            idle: 1000,
            idle_seconds: 20,
            only: None,
            sides,
        };

        let mut words = arguments.iter();
        while let Some(word) = words.next() {
            let value = words
                .next()
                .with_context(|| format!("`{word}` needs a value"))?;
            match (word.as_str(), value.as_str()) {
                ("--runs", _) => options.runs = value.parse()?,
                ("--events", _) => options.events = value.parse()?,
                ("--commit-ms", _) => options.commit_ms = Some(value.parse()?),
                ("--format", "json") => options.format = Format::Json,
                ("--format", "avro") => options.format = Format::Avro,
                ("--format", "protobuf") => options.format = Format::Protobuf,
                ("--dialect", "ksql") => options.dialect = Dialect::Ksql,
                ("--dialect", "postgres") => options.dialect = Dialect::Postgres,
                ("--bids", "narrow") => options.width = Width::Narrow,
                ("--bids", "wide") => options.width = Width::Wide,
                ("--idle", _) => options.idle = value.parse()?,
                ("--idle-seconds", _) => options.idle_seconds = value.parse()?,
                ("--only", _) => options.only = Some(value.clone()),
                ("--peers", "yes") => {}
                ("--peers", "no") => options.sides.truncate(1),
                _ => bail!("no option `{word} {value}`"),
            }
        }

        if options.dialect == Dialect::Postgres {
            options.idle = 0;
            ensure!(
                options.commit_ms.is_none(),
                "`--commit-ms` needs `--dialect ksql`"
            );
        }
        if options.format != Format::Json {
            (options.sides, options.idle) = (vec![Side::Mainstem], 0);
        }
        ensure!(
            options.width == Width::Narrow
                || (options.format == Format::Json
                    && !options.wants("pass-through")
                    && !options.wants(workload::UNCHANGED)),
            "`--bids wide` needs JSON, and an `--only` without the queries of whole bids"
        );
        ensure!(
            options.events >= 10 * FEW,
            "`--events` must be at least {}",
            10 * FEW
        );
        ensure!(
            options.runs > 0 && options.idle_seconds > 0,
            "`--runs` and `--idle-seconds` must be above 0"
        );
        Ok(options)
    }

    fn wants(&self, name: &str) -> bool {
        self.only
            .as_ref()
            .is_none_or(|only| only.split(',').any(|part| name.contains(part)))
    }
}

pub(crate) fn run(options: &Options) -> Result<()> {
    let queries: Vec<usize> = (0..QUERIES.len())
        .filter(|index| options.wants(QUERIES[*index].name))
        .filter(|index| {
            options.dialect == Dialect::Ksql || sinks::text_of(&QUERIES[*index]).is_some()
        })
        .collect();
    let has_idle = options.idle > 0 && options.wants("idle");
    ensure!(has_idle || !queries.is_empty(), "`--only` matches no query");

    let has_peers = options.sides.len() > 1 && !queries.is_empty();
    let tools = provision::provision(if has_peers { &[Need::SqlPeers] } else { &[] })?;
    broker::build()?;
    let folder = tools.run_folder("bench-sql-queries");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }

    let settings = [super::FAST_FILE_DELETION, super::NO_UNDO];
    let broker = Broker::start(&tools, Kind::Mainstem, &folder.join("broker"), &settings)?;
    let peer = format!("Flink {FLINK}");
    let limit = format!("DuckDB {DUCKDB}");
    let mut results = Results::new(Part {
        name: match options.dialect {
            Dialect::Ksql => "sql",
            Dialect::Postgres => "events",
        },
        peer: &peer,
        limit: &limit,
    });
    let commit_ms = options.commit_ms;
    let format = options.format;
    let start_registry =
        || registry::start_server(&broker.address, &[], &folder.join("registry.log"));
    let registry = (format != Format::Json).then(start_registry).transpose()?;
    let mut bench = Bench {
        dialect: options.dialect,
        tools,
        registry,
        broker,
        folder,
        commit_ms,
        format,
        width: options.width,
        outputs: 0,
        flink: None,
        peak_mib: 0.0,
    };

    if !queries.is_empty() {
        bench.compare(options, &queries, &mut results)?;
    }
    if has_idle {
        bench.idle(options, &mut results)?;
    }

    let folder = bench.folder.clone();
    drop(bench);
    fs::remove_dir_all(folder)?;
    results.finish()
}

struct Bench {
    dialect: Dialect,
    tools: Tools,
    /// Its process and its URL, if the format needs one.
    registry: Option<(Process, String)>,
    broker: Broker,
    folder: PathBuf,
    commit_ms: Option<u32>,
    format: Format,
    width: Width,
    /// How many output topics there have been.
    outputs: u32,
    /// Its process and its port.
    flink: Option<(Process, u16)>,
    /// The most memory that a SQL server has had.
    peak_mib: f64,
}

/// The processor seconds of one run.
#[derive(Clone, Copy, Default)]
struct Cost {
    engine: f64,
    broker: f64,
}

/// Bids and auctions, in topics and in files.
struct Input {
    name: &'static str,
    expected: Vec<Digest>,
    closed_until: u64,
    width: Width,
}

impl Input {
    fn text_of(&self, query: &str) -> String {
        query
            .replace("{closed}", &self.closed_until.to_string())
            .replace("{wide}", self.width.condition())
    }
}

impl Bench {
    fn compare(
        &mut self,
        options: &Options,
        queries: &[usize],
        results: &mut Results,
    ) -> Result<()> {
        let input = self.load("all", options.events)?;
        let mut starts = [Cost::default(); QUERIES.len()];
        if options.sides.contains(&Side::Peer) {
            let warm = self.load("warm", options.events.min(WARM_UP))?;
            let few = self.load("few", FEW)?;
            self.start_flink()?;
            for &query in queries {
                self.flink(query, &warm)?;
            }
            for &query in queries {
                starts[query] = self.flink(query, &few)?;
            }
        }

        for round in 0..options.runs {
            for &query in queries {
                let name = self.format.row_name(QUERIES[query].name);
                let row = Row::rate(&name, "thousand events per CPU-s");
                let with_broker = Row::rate(format!("{name}, with the broker"), &row.unit);
                for &side in in_turns(round, &options.sides) {
                    let (seconds, broker_seconds) = match side {
                        Side::Mainstem => {
                            let cost = self.mainstem(query, &input)?;
                            (cost.engine, Some(cost.broker))
                        }
                        Side::Peer => {
                            let cost = self.flink(query, &input)?;
                            let start = starts[query];
                            (
                                cost.engine - start.engine,
                                Some((cost.broker - start.broker).max(0.0)),
                            )
                        }
                        // DuckDB hardly varies.
                        Side::Limit if round > 0 => continue,
                        Side::Limit => (self.duckdb(query, &input)?, None),
                    };

                    // Leaving out a cheap round would favour the other side.
                    let is_smoke = options.events <= 10 * FEW;
                    ensure!(
                        seconds > 0.0 || is_smoke,
                        "the run was too short; raise `--events`"
                    );

                    if seconds > 0.0 {
                        let thousands = options.events as f64 / 1e3;
                        results.add(&row, side, thousands / seconds);
                        if let Some(broker_seconds) = broker_seconds {
                            results.add(&with_broker, side, thousands / (seconds + broker_seconds));
                        }
                    } else {
                        println!(
                            "    {}: too short to be measured; raise `--events`",
                            row.name
                        );
                    }
                }
                results.save()?;
            }
        }

        let memory = Row::cost(self.format.row_name("peak memory of these queries"), "MiB");
        results.add(&memory, Side::Mainstem, self.peak_mib);
        if let Some((flink, _)) = self.flink.take() {
            results.add(&memory, Side::Peer, peak_memory(&flink)?);
        }
        Ok(())
    }

    fn cli(&self, arguments: &[&str]) -> Result<String> {
        let mut command = process::command(broker::binary());
        command.envs(
            self.registry
                .iter()
                .map(|(_, url)| ("MAINSTEM_REGISTRY_URL", url)),
        );
        process::capture(
            command.args(arguments).args(["-b", &self.broker.address]),
            b"",
            RUN_TIMEOUT,
        )?
        .ok()
    }

    fn file(&self, name: &str) -> String {
        self.folder.join(name).display().to_string()
    }

    fn load(&self, name: &'static str, events: u64) -> Result<Input> {
        let start_ms =
            (SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs() / 60 - 600) * 60_000;
        let mut bids = Vec::new();
        let mut auctions = Vec::new();
        let expected = workload::generate(events, start_ms, &mut bids, &mut auctions)?;
        let tables = [
            ("bids", "auction", BID_COLUMNS, self.width.apply(bids)?),
            ("auctions", "id", AUCTION_COLUMNS, auctions),
        ];

        for (table, key, columns, lines) in tables {
            let topic = format!("{name}-{table}");
            let path = self.file(&topic);
            fs::write(&path, &lines)?;
            self.cli(&["topic", "create", &topic, "--partitions", "4"])?;

            let mut produce = vec!["produce", &topic, "-K", " ", "--lines", &path];
            let schema_path = self.file("schema");
            if let Some(schema) = self.format.schema(&format!("{key} STRING, {columns}")) {
                fs::write(&schema_path, schema)?;
                produce.extend(["--schema", &schema_path]);
            }

            self.cli(&produce)?;
            // DuckDB gets the values alone.
            let mut file = BufWriter::new(File::create(&path)?);
            for (_, json) in str::from_utf8(&lines)?
                .split_inclusive('\n')
                .filter_map(|line| line.split_once(' '))
            {
                file.write_all(json.as_bytes())?;
            }
            file.flush()?;
        }

        Ok(Input {
            name,
            expected,
            closed_until: workload::closed_until(events, start_ms),
            width: self.width,
        })
    }

    fn new_output(&mut self) -> String {
        self.outputs += 1;
        format!("out-{}", self.outputs)
    }

    fn digest(&self, query: &Query, topic: &str) -> Result<Digest> {
        let line = if self.format == Format::Json {
            "%k{hex} %v\\n"
        } else {
            "%k{hex} %v{json}\\n"
        };
        let consume = [
            "consume",
            topic,
            "-e",
            "-X",
            "isolation.level=read_committed",
            "-f",
            line,
        ];
        Ok(query.digest(&self.cli(&consume)?))
    }

    /// Starts a SQL server that knows an input as `bids` and `auctions`. Its `name` is that of its
    /// service.
    fn server(&self, name: &str, input: &str) -> Result<(Process, u16)> {
        let [port] = broker::free_ports()?;
        let service = format!("ksql.service.id={name}_");
        let registry = self
            .registry
            .as_ref()
            .map(|(_, url)| format!("ksql.schema.registry.url={url}"));
        let mut settings = vec![
            service.as_str(),
            "ksql.streams.auto.offset.reset=earliest",
            "mainstem.sql.state.retention.ms=-1",
        ];
        settings.extend(registry.as_deref());

        let server = start_server(&self.broker, port, &self.folder, &settings)?;
        let declarations = match self.dialect {
            Dialect::Ksql => self.streams_and_table(input),
            Dialect::Postgres => sinks::sources(input, self.format, self.width),
        };
        for statement in declarations {
            execute(port, &statement)?;
        }
        Ok((server, port))
    }

    fn streams_and_table(&self, input: &str) -> [String; 3] {
        let format = self.format.name();
        let with = |topic| {
            format!(
                "WITH (kafka_topic='{input}-{topic}', partitions=4, value_format='{format}', \
                 timestamp='ts');"
            )
        };
        [
            format!(
                "CREATE STREAM bids (auction STRING KEY, {}) {}",
                self.width.bid_columns(),
                with("bids")
            ),
            format!(
                "CREATE TABLE auctions (id STRING PRIMARY KEY, {AUCTION_COLUMNS}) {}",
                with("auctions")
            ),
            format!(
                "CREATE STREAM openings (id STRING KEY, {AUCTION_COLUMNS}) {}",
                with("auctions")
            ),
        ]
    }

    fn broker_seconds(&self) -> Result<f64> {
        processor_seconds(self.broker.pid())
    }

    fn mainstem(&mut self, index: usize, input: &Input) -> Result<Cost> {
        let query = &QUERIES[index];
        let output = self.new_output();
        let (mut server, port) = self.server(&output, input.name)?;
        let kind = if query.is_table { "TABLE" } else { "STREAM" };
        let before = processor_seconds(server.pid())?;
        let mut broker_before = self.broker_seconds()?;
        let create = match (self.dialect, sinks::text_of(query)) {
            (Dialect::Postgres, Some(select)) => {
                sinks::create(query, &input.text_of(select), &output, self.format)
            }
            _ => format!(
                "CREATE {kind} result WITH (kafka_topic='{output}') AS {};",
                input.text_of(query.mainstem)
            ),
        };
        let set = self
            .commit_ms
            .map(|interval| format!("SET 'commit.interval.ms' = '{interval}'; "));
        execute(port, &(set.unwrap_or_default() + &create))?;

        let began = Instant::now();
        let mut last = before;
        let mut found = Digest::default();
        while found != input.expected[index] {
            ensure!(
                began.elapsed() < RUN_TIMEOUT / 3,
                "{}: {found:?} instead of {:?}",
                query.name,
                input.expected[index]
            );
            thread::sleep(QUIET);
            let now = processor_seconds(server.pid())?;
            if now - std::mem::replace(&mut last, now) < 0.025 {
                // Reading the result is no part of the query.
                let before_check = self.broker_seconds()?;
                found = self.digest(query, &output)?;
                broker_before += self.broker_seconds()? - before_check;
            }
        }

        let cost = Cost {
            engine: processor_seconds(server.pid())? - before,
            broker: self.broker_seconds()? - broker_before,
        };
        self.peak_mib = self.peak_mib.max(peak_memory(&server)?);
        server.stop(RUN_TIMEOUT)?;
        self.cli(&["topic", "delete", &output, "--yes"])?;
        Ok(cost)
    }

    fn start_flink(&mut self) -> Result<()> {
        let [port] = broker::free_ports()?;
        let temporary = self.file("flink");
        fs::create_dir_all(&temporary)?;
        let mut command = process::command("java");
        command.args([
            // With less, deduplication and `OVER` spend most of their time collecting garbage.
            "-Xmx4g",
            // The time of a compiler thread that has ended could not be subtracted.
            "-XX:-UseDynamicNumberOfCompilerThreads",
            &format!("-Djava.io.tmpdir={temporary}"),
            "-cp",
            &sql_peers::flink_classes(&self.tools),
        ]);
        command
            .arg(workspace::root().join("interop/bench/FlinkSql.java"))
            .args([
                port.to_string(),
                self.commit_ms.unwrap_or(CHECKPOINT_MS).to_string(),
            ]);

        let mut flink = Process::start("Flink", &mut command, &self.folder.join("flink.log"))?;
        flink.until("its port", RUN_TIMEOUT, |said| said.contains("ready"))?;
        self.flink = Some((flink, port));
        Ok(())
    }

    fn flink(&mut self, index: usize, input: &Input) -> Result<Cost> {
        let query = &QUERIES[index];
        let output = self.new_output();
        let name = input.name;
        self.cli(&["topic", "create", &output, "--partitions", "4"])?;

        let kafka = format!(
            "'properties.bootstrap.servers' = '{}', 'value.format' = 'json'",
            self.broker.address
        );
        let time = "rowtime AS TO_TIMESTAMP_LTZ(ts, 3), WATERMARK FOR rowtime AS rowtime - INTERVAL '1' \
             SECOND";
        let source = format!("{kafka}, 'scan.bounded.mode' = 'latest-offset'");
        let columns = query.flink.0;
        let select = input.text_of(query.flink.1);
        let connector = if columns.contains("PRIMARY KEY") {
            "'upsert-kafka', 'key.format' = 'json'"
        } else {
            "'kafka'"
        };
        let bid_columns = self.width.bid_columns();
        let statements = format!(
            "CREATE TABLE bids (auction STRING, {bid_columns}, {time}) \
             WITH ('connector' = 'kafka', 'topic' = '{name}-bids', 'scan.startup.mode' = 'earliest-offset', {source})\n\
             CREATE TABLE auctions (id STRING PRIMARY KEY NOT ENFORCED, {AUCTION_COLUMNS}, {time}) \
             WITH ('connector' = 'upsert-kafka', 'topic' = '{name}-auctions', 'key.format' = 'raw', {source})\n\
             CREATE TABLE openings (id STRING, {AUCTION_COLUMNS}, {time}) \
             WITH ('connector' = 'kafka', 'topic' = '{name}-auctions', 'scan.startup.mode' = 'earliest-offset', {source})\n\
             CREATE TABLE sink ({columns}) WITH ('connector' = {connector}, 'topic' = '{output}', {kafka})\n\
             INSERT INTO sink {select}\n"
        );

        let (flink, port) = self.flink.as_ref().context("Flink does not run")?;
        let before = processor_seconds(flink.pid())?;
        let broker_before = self.broker_seconds()?;
        let mut response = String::new();
        let mut connection = TcpStream::connect(("127.0.0.1", *port))?;
        connection.set_read_timeout(Some(RUN_TIMEOUT))?;
        connection.write_all(statements.as_bytes())?;

        let (_, jit_share) = jit::share_during(&[flink.pid()], || {
            connection.shutdown(Shutdown::Write)?;
            Ok(connection.read_to_string(&mut response)?)
        })?;
        let cost = Cost {
            engine: (processor_seconds(flink.pid())? - before) * (1.0 - jit_share),
            broker: self.broker_seconds()? - broker_before,
        };
        ensure!(
            response == "done",
            "Flink has failed: {response}\n{}",
            flink.errors()
        );
        check("Flink", index, input, self.digest(query, &output)?)?;
        self.cli(&["topic", "delete", &output, "--yes"])?;
        Ok(cost)
    }

    /// Returns the processor seconds.
    fn duckdb(&self, index: usize, input: &Input) -> Result<f64> {
        let table = |name: &str, key: &str, columns: &str| {
            let columns = format!("{key} STRING, {columns}'")
                .replace(", ", "',")
                .replace(' ', ": '");
            let path = self.file(&format!("{}-{name}", input.name));
            format!(
                "{name} AS (FROM read_json('{path}', format = 'newline_delimited', columns = \
                 {{{columns}}}))"
            )
        };

        let bids = table("bids", "auction", &self.width.bid_columns());
        let auctions = table("auctions", "id", AUCTION_COLUMNS);
        let query = &QUERIES[index];
        let output = self.file("duckdb.json");
        let mut command = process::command("python3");
        command.arg(workspace::root().join("interop/bench/duckdb_query.py"));
        command.args([
            &format!(
                "WITH {bids}, {auctions}, openings AS (FROM auctions) {}",
                input.text_of(query.duckdb)
            ),
            &output,
        ]);

        let said = process::capture(
            command.env("PYTHONPATH", sql_peers::duckdb(&self.tools)),
            b"",
            RUN_TIMEOUT,
        )?
        .ok()?;
        check(
            "DuckDB",
            index,
            input,
            query.digest(&fs::read_to_string(&output)?),
        )?;
        fs::remove_file(output)?;
        Ok(said.trim().parse()?)
    }

    /// Lets many queries wait, and checks afterwards that they all still work.
    fn idle(&self, options: &Options, results: &mut Results) -> Result<()> {
        let (server, port) = self.server("idle", "idle")?;
        let mut connection = Connection::open(port)?;
        let mut execute = |statement: &str| {
            let response = connection.request(
                "POST",
                "/ksql",
                &serde_json::json!({ "ksql": statement }).to_string(),
            )?;
            ensure!(!response.contains("error_code"), "{statement}: {response}");
            Ok(())
        };

        let topics: Vec<String> = (0..options.idle)
            .map(|number| format!("IDLE{number}"))
            .collect();
        for (number, topic) in topics.iter().enumerate() {
            execute(&format!(
                "CREATE STREAM {topic} WITH (partitions=1) AS SELECT * FROM bids WHERE price > \
                 {number};"
            ))?;
        }

        thread::sleep(SETTLING);
        let processes = [
            ("their server", server.pid()),
            ("their broker", self.broker.pid()),
        ];
        let before = [
            processor_seconds(processes[0].1)?,
            processor_seconds(processes[1].1)?,
        ];
        thread::sleep(Duration::from_secs(options.idle_seconds));

        for ((whose, pid), before) in processes.into_iter().zip(before) {
            let name = |what: &str| format!("{} idle queries, {what} of {whose}", options.idle);
            let share = (processor_seconds(pid)? - before) * 100.0 / options.idle_seconds as f64;
            results.add(
                &Row::cost(name("CPU"), "% of a core"),
                Side::Mainstem,
                share,
            );
            results.add(
                &Row::cost(name("memory"), "MiB"),
                Side::Mainstem,
                resident(pid)?,
            );
        }

        let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis();
        execute(&format!(
            "INSERT INTO bids (auction, price, ts) VALUES ('1', {}, {now});",
            options.idle
        ))?;

        let count = options.idle.to_string();
        let mut arguments = vec!["consume", "-n", &count];
        arguments.extend(topics.iter().map(String::as_str));
        ensure!(
            self.cli(&arguments)?.lines().count() == topics.len(),
            "not all idle queries have written a row"
        );
        Ok(())
    }
}

fn check(who: &str, index: usize, input: &Input, found: Digest) -> Result<()> {
    let name = QUERIES[index].name;
    let expected = input.expected[index];
    ensure!(
        found == expected,
        "{name}: {who} has {found:?} instead of {expected:?}"
    );
    Ok(())
}
