//! `kafka-producer-perf-test`: measures the throughput and latency of a producer.
mod payload;
mod stats;

use super::{
    Outcome, Stop, client, errors,
    options::{Arguments, Opt, flag, split, value, values},
    subcommands::{ParseError, Program},
};
use ::client::{Error, Producer};
use client::Pairs;
use inspect::load::{
    Keys, Payloads,
    produce::{self, OnError, Rate, SentRecord, Workload},
};
use stats::Stats;
use std::{
    io::Write,
    time::{Duration, Instant},
};
use terminal::ForPeople;

const CLIENT_ID: &str = "perf-producer-client";

const OPTIONS: &[Opt] = &[
    value(
        "bootstrap-server",
        "BOOTSTRAP-SERVER",
        "Comma-separated bootstrap servers, as HOST:PORT.",
    ),
    value("topic", "TOPIC", "The topic to send to.").required(),
    value("num-records", "NUM-RECORDS", "How many records to send.").required(),
    value("record-size", "RECORD-SIZE", "Bytes of each record."),
    value(
        "payload-file",
        "PAYLOAD-FILE",
        "A file of payloads. Each record takes a random one.",
    ),
    flag("payload-monotonic", "Each record is a number that grows."),
    value(
        "payload-delimiter",
        "PAYLOAD-DELIMITER",
        "The delimiter between the payloads in the file. (default: a newline)",
    ),
    value(
        "throughput",
        "THROUGHPUT",
        "Maximum records per second; -1 for no limit.",
    )
    .required(),
    values(
        "producer-props",
        "PROP-NAME=PROP-VALUE",
        "The old name of --command-property.",
    ),
    values(
        "command-property",
        "PROP-NAME=PROP-VALUE",
        "Settings of the producer.",
    ),
    value(
        "producer.config",
        "CONFIG-FILE",
        "The old name of --command-config.",
    ),
    value(
        "command-config",
        "CONFIG-FILE",
        "A file of settings of the producer.",
    ),
    flag("print-metrics", "Print the producer's metrics at the end."),
    value(
        "transactional-id",
        "TRANSACTIONAL-ID",
        "Send in transactions of this id.",
    ),
    value(
        "transaction-duration-ms",
        "TRANSACTION-DURATION",
        "Duration of each transaction. (default: 3000)",
    ),
    value(
        "warmup-records",
        "WARMUP-RECORDS",
        "Number of warm-up records. The steady state after them is also reported separately. \
         (default: 0)",
    ),
    value(
        "reporting-interval",
        "INTERVAL-MS",
        "Time between two progress reports, in milliseconds. (default: 5000)",
    ),
    value("record-key-range", "KEY-RANGE", "Number of distinct keys."),
    value(
        "key-distribution",
        "KEY-DISTRIBUTION",
        "none, range (one after the other) or random. (default: none)",
    ),
    value(
        "random-seed",
        "RANDOM-SEED",
        "The seed of the random generator. (default: 0)",
    ),
];

pub(super) static PROGRAM: Program = Program {
    name: "kafka-producer-perf-test",
    help_code: 1,
    about: "This tool is used to verify the producer performance. It sends in transactions when an \
         id for them is given, as an option or as the setting transactional.id, or how long each \
         takes.",
    options: &[OPTIONS],
    commands: &[],
    exclusive: &[(true, &["record-size", "payload-file", "payload-monotonic"])],
};

#[derive(Debug)]
struct Plan {
    topic: String,
    records: u64,
    warmup: u64,
    throughput: f64,
    interval_ms: u64,
    client_id: String,
    properties: Pairs,
    /// How long a transaction lasts, if there are any.
    transaction: Option<Duration>,
    payloads: Payloads,
    keys: Keys,
    print_metrics: bool,
}

pub(super) fn run(words: &[String]) -> Outcome {
    let (_, args) = PROGRAM.parse_or_help(words)?;
    let mut plan = Plan::of(args)?;
    super::block_on(async {
        let producer = client::producer(std::mem::take(&mut plan.properties), CLIENT_ID).await?;
        plan.run(producer).await
    })
}

impl Plan {
    fn of(mut args: Arguments) -> Result<Self, Stop> {
        let wrong = |args: &Arguments, message: &str| {
            Err(ParseError::invalid(args, message).stop(&PROGRAM))
        };
        let records: i64 = args.number("num-records")?.unwrap_or_default();
        let warmup: i64 = args.number("warmup-records")?.unwrap_or(0).max(0);
        let size: Option<i32> = args.number("record-size")?;
        let throughput: f64 = args.number("throughput")?.unwrap_or(-1.0);
        let interval: i64 = args.number("reporting-interval")?.unwrap_or(5000);
        let duration: Option<i64> = args.number("transaction-duration-ms")?;
        if records <= 0 {
            return wrong(&args, "--num-records should be greater than zero.");
        }

        if warmup >= records {
            return wrong(
                &args,
                "The value for --warmup-records must be strictly fewer than the number of records \
                 in the test, --num-records.",
            );
        }

        if size.is_some_and(|size| size <= 0) {
            return wrong(&args, "--record-size should be greater than zero.");
        }
        let sources = [
            "bootstrap-server",
            "command-property",
            "producer-props",
            "producer.config",
            "command-config",
        ];

        if args.count(&sources) == 0 {
            return wrong(
                &args,
                "At least one of --bootstrap-server, --command-property, --producer-props, \
                 --producer.config or --command-config must be specified.",
            );
        }

        for (new, old) in [
            ("command-property", "producer-props"),
            ("command-config", "producer.config"),
        ] {
            if args.has(new) && args.has(old) {
                return wrong(
                    &args,
                    &format!("--{new} and --{old} cannot be specified together."),
                );
            }
        }

        if duration.is_some_and(|ms| ms <= 0) {
            return wrong(
                &args,
                "--transaction-duration-ms should be greater than zero.",
            );
        }

        if interval <= 0 {
            return wrong(&args, "--reporting-interval should be greater than zero.");
        }
        let seed: i64 = args.number("random-seed")?.unwrap_or(0);
        let keys = payload::keys(&args, seed.cast_unsigned())?
            .map_err(|message| ParseError::invalid(&args, message).stop(&PROGRAM))?;
        let payloads = payload::payloads(&args, size, seed.cast_unsigned())?;

        for (old, new) in [
            ("producer-props", "command-property"),
            ("producer.config", "command-config"),
        ] {
            if args.renamed(old, new) {
                tell!(
                    "Option --{old} has been deprecated and will be removed in a future version. \
                     Use --{new} instead."
                );
            }
        }

        let mut properties = properties(&args)?;
        let transaction = transaction(&args, &mut properties, duration)?;
        Ok(Self {
            topic: args.require("topic")?.to_owned(),
            records: records.cast_unsigned(),
            warmup: warmup.cast_unsigned(),
            throughput,
            interval_ms: interval.cast_unsigned(),
            client_id: properties
                .get("client.id")
                .map_or(CLIENT_ID, String::as_str)
                .to_owned(),
            properties,
            transaction,
            payloads,
            keys,
            print_metrics: args.has("print-metrics"),
        })
    }

    async fn run(self, producer: Producer) -> Outcome {
        let mut reporter = Reporter::new(&self);
        let workload = Workload {
            topic: self.topic,
            records: self.records,
            keys: self.keys,
            payloads: self.payloads,
            rate: Rate::Throttled(self.throughput),
            sample_every: 1,
            transaction: self.transaction,
            on_error: OnError::Continue,
            interrupt: None,
        };
        produce::run(producer, workload, &mut reporter).await?;

        reporter.print_totals()?;
        if self.print_metrics {
            reporter.print_metrics(&self.client_id)?;
        }
        Ok(())
    }
}

fn properties(args: &Arguments) -> Result<Pairs, Stop> {
    let mut properties = client::read_properties(args.get("command-config")?)?;
    for text in args.all("command-property") {
        let [key, value] = split(text, '=')[..] else {
            return Err(Stop::Failed(format!("Invalid property: {text}")));
        };
        properties.insert(key.to_owned(), value.to_owned());
    }
    if let Some(server) = args.get("bootstrap-server")? {
        properties.insert("bootstrap.servers".to_owned(), server.to_owned());
    }
    Ok(properties)
}

/// Adds the transactional id to the properties, and returns the duration of a transaction.
fn transaction(
    args: &Arguments,
    properties: &mut Pairs,
    duration_ms: Option<i64>,
) -> Result<Option<Duration>, Stop> {
    const KEY: &str = "transactional.id";
    const DEFAULT_MS: i64 = 3000;
    let id = args.get("transactional-id")?;
    if duration_ms.is_none() && id.is_none() && !properties.contains_key(KEY) {
        return Ok(None);
    }

    let id = id
        .map(str::to_owned)
        .or_else(|| properties.get(KEY).cloned());
    let fresh = || {
        format!(
            "performance-producer-{}",
            base::TopicId(uuid::Uuid::new_v4())
        )
    };
    properties.insert(KEY.to_owned(), id.unwrap_or_else(fresh));
    Ok(Some(Duration::from_millis(
        duration_ms.unwrap_or(DEFAULT_MS).cast_unsigned(),
    )))
}

/// Prints the measurements in the format of Kafka's tool.
struct Reporter {
    records: u64,
    warmup: u64,
    interval_ms: u64,
    started: Instant,
    sent: u64,
    failed: u64,
    stats: Stats,
    /// Only the records after the warm-up.
    steady: Option<Stats>,
}

impl Reporter {
    fn new(plan: &Plan) -> Self {
        Self {
            records: plan.records,
            warmup: plan.warmup,
            interval_ms: plan.interval_ms,
            started: Instant::now(),
            sent: 0,
            failed: 0,
            stats: Stats::new(0, plan.records, plan.interval_ms, false),
            steady: None,
        }
    }

    fn elapsed_ms(&self, now: Instant) -> u64 {
        u64::try_from(now.saturating_duration_since(self.started).as_millis()).unwrap_or(u64::MAX)
    }

    fn print_totals(&mut self) -> Outcome {
        let now = self.elapsed_ms(Instant::now());
        let out = &mut ForPeople::stdout();
        writeln!(out, "{}", self.stats.total_line(now))?;
        if let Some(steady) = &mut self.steady {
            writeln!(out, "{}", steady.total_line(now))?;
        }
        Ok(())
    }

    fn print_metrics(&self, id: &str) -> Outcome {
        let names = ["record-error-total", "record-send-total"]
            .map(|name| format!("producer-metrics:{name}:{{client-id={id}}}"));
        let width = names[0].len();

        let out = &mut ForPeople::stdout();
        writeln!(out, "\n{:width$}   Value", "Metric Name")?;
        for (name, count) in names.iter().zip([self.failed, self.sent]) {
            writeln!(out, "{name:width$} : {:.3}", count as f64)?;
        }
        Ok(())
    }
}

impl produce::Observer for Reporter {
    type Error = Stop;

    fn started(&mut self) {
        if self.warmup > 0 {
            tell!(
                "Warmup first {} records. Steady state results will print after the complete \
                 test summary.",
                self.warmup
            );
        }
        self.started = Instant::now();
    }

    fn sent(&mut self, record: SentRecord) {
        self.sent += 1;

        if self.warmup > 0 && record.number == self.warmup {
            let now = self.elapsed_ms(record.sent_at);
            let rest = self.records - self.warmup;
            self.steady = Some(Stats::new(now, rest, self.interval_ms, true));
            self.stats.silence();
        }
    }

    fn acknowledged(&mut self, record: SentRecord, at: Instant) -> Outcome {
        let latency = u32::try_from((at - record.sent_at).as_millis()).unwrap_or(u32::MAX);
        let now = self.elapsed_ms(at);

        let mut lines = self.stats.record(now, latency, record.bytes);
        if record.number >= self.warmup
            && let Some(steady) = &mut self.steady
        {
            lines.extend(steady.record(now, latency, record.bytes));
        }

        for line in lines {
            writeln!(ForPeople::stdout(), "{line}")?;
        }
        Ok(())
    }

    fn failed(&mut self, error: &Error) {
        self.failed += 1;
        complain!("{}", errors::exception(error));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(line: &str) -> Result<Plan, Stop> {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let (_, args) = PROGRAM
            .parse(&words)
            .map_err(|refusal| refusal.stop(&PROGRAM))?;
        Plan::of(args)
    }

    #[test]
    fn mistakes_are_found_before_anything_is_sent() {
        const GOOD: &str = "--topic t --throughput -1 --bootstrap-server b";
        for (line, mistake) in [
            ("--num-records 1 --record-size 1", None),
            (
                "--num-records 0 --record-size 1",
                Some("--num-records should be greater than zero."),
            ),
            (
                "--num-records 1 --record-size 0",
                Some("--record-size should be greater than zero."),
            ),
            ("--num-records 1", Some("is required")),
            (
                "--num-records 1 --record-size 1 --payload-monotonic",
                Some("not allowed with"),
            ),
            (
                "--num-records 1 --record-size 1 --warmup-records 1",
                Some("strictly fewer"),
            ),
            (
                "--num-records 1 --record-size 1 --command-property a",
                Some("Invalid property: a"),
            ),
            (
                "--num-records 1 --record-size 1 --command-property a=",
                Some("Invalid property: a="),
            ),
            (
                "--num-records 1 --record-size 1 --command-property a=b c=d=",
                None,
            ),
            (
                "--num-records 1 --record-size 1 --command-property a --command-property a=b c=d",
                None,
            ),
            (
                "--num-records 1 --record-size 1 --key-distribution range",
                Some("--record-key-range is required"),
            ),
            (
                "--num-records 1 --record-size 1 --record-key-range 5",
                Some("must be 'range' or 'random'"),
            ),
        ] {
            let found = plan(&format!("{GOOD} {line}"))
                .err()
                .map(|stop| stop.message().to_owned());
            match mistake {
                None => assert_eq!(found, None, "{line}"),
                Some(part) => {
                    assert!(
                        found.as_deref().is_some_and(|text| text.contains(part)),
                        "{line}: {found:?}"
                    );
                }
            }
        }
    }

    #[test]
    fn transactions_have_an_id_and_a_duration() {
        const GOOD: &str =
            "--topic t --throughput -1 --num-records 1 --record-size 1 --bootstrap-server b";
        for (line, id, ms) in [
            ("--transactional-id a", "a", 3000),
            (
                "--transactional-id a --command-property transactional.id=b",
                "a",
                3000,
            ),
            (
                "--command-property transactional.id=b --transaction-duration-ms 7",
                "b",
                7,
            ),
            ("--transaction-duration-ms 7", "performance-producer-", 7),
        ] {
            let plan = plan(&format!("{GOOD} {line}")).unwrap();
            assert!(
                plan.properties["transactional.id"].starts_with(id),
                "{line}"
            );
            assert_eq!(plan.transaction, Some(Duration::from_millis(ms)), "{line}");
        }
        assert_eq!(plan(GOOD).unwrap().transaction, None);
    }
}
