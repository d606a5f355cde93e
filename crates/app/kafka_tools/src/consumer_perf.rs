//! `kafka-consumer-perf-test`: measures the throughput of a consumer in a group.
mod stats;

use super::{
    Outcome, Stop, client, errors,
    options::{Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Options, flag, maybe_value, value},
};
use ::client::{
    Consumer, TopicPartition,
    consumer::{ListenerFuture, RebalanceListener},
};
use client::Pairs;
use inspect::load::consume::{self, Limit};
use java::SimpleDateFormat;
use jiff::tz::TimeZone;
use stats::{Joins, Stats};
use std::{
    io::Write,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use terminal::ForPeople;

pub(super) static OPTIONS: Options = Options {
    about: "This tool is used to verify the consumer performance.",
    options: &[&[
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        value("topic", "String: topic", "The topic to read."),
        value(
            "include",
            "String: Java regex (String)",
            "A regular expression of topics to read.",
        ),
        value(
            "group",
            "String: gid",
            "The group to read as a member of. (default: perf-consumer- and a number)",
        ),
        value(
            "fetch-size",
            "Integer: size",
            "Maximum bytes of one partition in a fetch response. (default: 1048576)",
        ),
        value(
            "command-property",
            "String: prop1=val1",
            "A setting of the consumer, as KEY=VALUE; it overrides those of a file.",
        ),
        flag(
            "from-latest",
            "Where the group has no offset, begin at the end and not with the oldest record.",
        ),
        value(
            "socket-buffer-size",
            "Integer: size",
            "The setting receive.buffer.bytes. (default: 2097152)",
        ),
        value(
            "consumer.config",
            "String: config file",
            "The old name of --command-config.",
        ),
        flag("print-metrics", "Print the consumer's metrics at the end."),
        flag(
            "show-detailed-stats",
            "Report in each reporting interval instead of at the end.",
        ),
        maybe_value(
            "timeout",
            "Long: milliseconds",
            "Exit if no record arrives within this timeout. (default: 10000)",
        ),
        value("messages", "Long: count", "The old name of --num-records."),
        value(
            "num-records",
            "Long: count",
            "Minimum number of records to read.",
        ),
        value(
            "reporting-interval",
            "Long: interval_ms",
            "Time between two progress reports, in milliseconds. (default: 5000)",
        ),
        value(
            "date-format",
            "String: date format",
            "The format of times, as a pattern of java.text.SimpleDateFormat. (default: \
             yyyy-MM-dd HH:mm:ss:SSS)",
        ),
        flag("hide-header", "Omit the header line."),
    ]],
};

const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) fn run(words: &[String]) -> Outcome {
    let args = OPTIONS.parse_or_usage(words)?;
    check(&args)?;
    for (old, new) in [
        ("messages", "num-records"),
        ("consumer.config", "command-config"),
    ] {
        if args.has(old) {
            tell!("Warning: --{old} is deprecated. Use --{new} instead.");
        }
    }

    let is_detailed = args.has("show-detailed-stats");
    if !args.has("hide-header") {
        writeln!(ForPeople::stdout(), "{}", stats::header(is_detailed))?;
    }

    // Kafka's tool looks at values only when it has begun.
    let plan = Plan::of(&args)?;
    super::block_on(plan.run())
}

fn check(args: &Arguments) -> Outcome {
    args.require_all(&["bootstrap-server"])?;
    for (first, second) in [("topic", "include"), ("messages", "num-records")] {
        if args.count(&[first, second]) != 1 {
            let message = format!(
                "Exactly one of the following arguments is required: [{first}], [{second}]"
            );
            return Err(args.usage_error(message));
        }
    }
    args.forbid("consumer.config", &["command-config"])
}

#[derive(Debug)]
struct Plan {
    topics: Topics,
    records: i64,
    timeout_ms: i64,
    interval_ms: i64,
    dates: SimpleDateFormat,
    is_detailed: bool,
    print_metrics: bool,
    client_id: String,
    properties: Pairs,
}

#[derive(Debug, PartialEq, Eq)]
enum Topics {
    Topic(String),
    Matching(String),
}

impl Plan {
    fn of(args: &Arguments) -> Result<Self, Stop> {
        let properties = properties(args)?;
        let count = if args.has("messages") {
            "messages"
        } else {
            "num-records"
        };
        let interval: u64 = args.number("reporting-interval")?.unwrap_or(5000);
        let interval_ms = i64::try_from(interval).ok().filter(|ms| *ms > 0);
        let topics = match args.get("topic")? {
            Some(topic) => Topics::Topic(topic.to_owned()),
            None => Topics::Matching(args.require("include")?.to_owned()),
        };
        Ok(Self {
            topics,
            records: args.number(count)?.unwrap_or_default(),
            timeout_ms: args.number("timeout")?.unwrap_or(10_000),
            interval_ms: interval_ms
                .ok_or_else(|| Stop::failed("Reporting interval must be greater than 0."))?,
            dates: SimpleDateFormat::new(
                args.get("date-format")?
                    .unwrap_or("yyyy-MM-dd HH:mm:ss:SSS"),
            )
            .map_err(|error| Stop::Failed(error.to_string()))?,
            is_detailed: args.has("show-detailed-stats"),
            print_metrics: args.has("print-metrics"),
            client_id: properties.get("client.id").cloned().unwrap_or_default(),
            properties,
        })
    }

    async fn run(mut self) -> Outcome {
        let mut config = client::default_config("mainstem-tools");
        let mut own = client::java_consumer_config();
        let properties = std::mem::take(&mut self.properties);
        client::apply(properties, |properties| {
            properties.apply_to_consumer(&mut config, &mut own)
        })?;
        let mut consumer = Consumer::new(&client::connect(config).await?, own);
        let read = self.read(&mut consumer).await;
        let closed = consumer.close(CLOSE_TIMEOUT).await;
        read?;
        closed.map_err(|error| Stop::Failed(errors::exception(&error)))
    }

    async fn read(&self, consumer: &mut Consumer) -> Outcome {
        let started = super::verifiable::now_ms();
        let listener = Listener(Arc::new(Mutex::new(Joins::new(started))));
        consumer.on_rebalance(listener.clone());
        match &self.topics {
            Topics::Topic(topic) => consumer.subscribe([topic.as_str()])?,
            Topics::Matching(pattern) => consumer.subscribe_pattern(pattern)?,
        }

        let limit = Limit::AtLeast {
            records: u64::try_from(self.records).unwrap_or(0),
            idle_timeout_ms: self.timeout_ms,
        };
        let mut reporter = Reporter {
            plan: self,
            listener: &listener,
            stats: Stats::new(started, self.interval_ms),
            batch_ms: started,
        };
        consume::run(consumer, limit, None, &mut reporter).await?;
        let stats = reporter.stats;

        let out = &mut ForPeople::stdout();
        if stats.records() < self.records {
            writeln!(
                out,
                "WARNING: Exiting before consuming the expected number of records: timeout ({} \
                 ms) exceeded. You can use the --timeout option to increase the timeout.",
                self.timeout_ms
            )?;
        }

        if !self.is_detailed {
            let ended = super::verifiable::now_ms();
            let times =
                [started, ended].map(|ms| self.dates.format_in_zone(ms, &TimeZone::system()));
            writeln!(
                out,
                "{}",
                stats.total_line(
                    &times,
                    ended - started,
                    listener.joins(|joins| joins.total())
                )
            )?;
        }

        if self.print_metrics {
            let name = format!(
                "consumer-fetch-manager-metrics:records-consumed-total:{{client-id={}}}",
                self.client_id
            );
            let width = name.len();
            writeln!(out, "\n{:width$}   Value", "Metric Name")?;
            writeln!(out, "{name} : {:.3}", stats.records() as f64)?;
        }
        Ok(())
    }
}

/// Counts records, and prints the lines of `--show-detailed-stats`.
struct Reporter<'a> {
    plan: &'a Plan,
    listener: &'a Listener,
    stats: Stats,
    /// When the current batch arrived. Reading the clock for each record would slow the test down.
    batch_ms: i64,
}

impl consume::Observer for Reporter<'_> {
    type Error = Stop;

    fn batch_started(&mut self) {
        self.batch_ms = super::verifiable::now_ms();
    }

    fn record(&mut self, bytes: u64) -> Outcome {
        let Some(report) = self.stats.count(self.batch_ms, bytes) else {
            return Ok(());
        };

        let joined = self.listener.joins(Joins::end_round);
        if self.plan.is_detailed {
            let time = self
                .plan
                .dates
                .format_in_zone(self.batch_ms, &TimeZone::system());
            writeln!(ForPeople::stdout(), "{}", report.line(&time, joined))?;
        }
        Ok(())
    }
}

fn properties(args: &Arguments) -> Result<Pairs, Stop> {
    let file = if args.has("consumer.config") {
        "consumer.config"
    } else {
        "command-config"
    };
    let mut properties = client::read_properties(args.get(file)?)?;
    properties.extend(client::key_values(args.all("command-property")));

    let fetch: Option<i32> = args.number("fetch-size")?;
    let buffer: Option<i32> = args.number("socket-buffer-size")?;
    let group = args.get("group")?.map(str::to_owned);
    properties.extend(
        [
            (
                "bootstrap.servers",
                args.require("bootstrap-server")?.to_owned(),
            ),
            (
                "group.id",
                group.unwrap_or_else(|| client::random_group_id("perf-consumer")),
            ),
            (
                "receive.buffer.bytes",
                buffer.unwrap_or(2 << 20).to_string(),
            ),
            (
                "max.partition.fetch.bytes",
                fetch.unwrap_or(1 << 20).to_string(),
            ),
            (
                "auto.offset.reset",
                if args.has("from-latest") {
                    "latest"
                } else {
                    "earliest"
                }
                .to_owned(),
            ),
            ("check.crcs", "false".to_owned()),
        ]
        .map(|(key, value)| (key.to_owned(), value)),
    );
    properties
        .entry("client.id".to_owned())
        .or_insert_with(|| "perf-consumer-client".to_owned());
    Ok(properties)
}

/// Measures how long the group takes to assign partitions.
#[derive(Clone)]
struct Listener(Arc<Mutex<Joins>>);

impl Listener {
    fn joins<T>(&self, with: impl FnOnce(&mut Joins) -> T) -> T {
        with(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl RebalanceListener for Listener {
    fn assigned<'a>(
        &'a mut self,
        _: &'a mut Consumer,
        partitions: &'a [TopicPartition],
    ) -> ListenerFuture<'a> {
        self.joins(|joins| joins.assigned(super::verifiable::now_ms(), partitions));
        Box::pin(async {})
    }

    fn revoked<'a>(
        &'a mut self,
        _: &'a mut Consumer,
        partitions: &'a [TopicPartition],
    ) -> ListenerFuture<'a> {
        self.joins(|joins| joins.revoked(super::verifiable::now_ms(), partitions));
        Box::pin(async {})
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(line: &str) -> Result<Plan, Stop> {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let args = OPTIONS.parse(&words)?;
        check(&args)?;
        Plan::of(&args)
    }

    #[test]
    fn options_become_settings() {
        for (line, key, expected) in [
            ("--group g", "group.id", "g"),
            ("--group g --command-property group.id=h", "group.id", "g"),
            ("", "client.id", "perf-consumer-client"),
            ("--command-property client.id=c", "client.id", "c"),
            ("", "auto.offset.reset", "earliest"),
            ("--from-latest", "auto.offset.reset", "latest"),
            ("", "max.partition.fetch.bytes", "1048576"),
            ("--fetch-size 10", "max.partition.fetch.bytes", "10"),
            ("", "receive.buffer.bytes", "2097152"),
            ("--socket-buffer-size 9", "receive.buffer.bytes", "9"),
            ("", "check.crcs", "false"),
        ] {
            let plan = plan(&format!(
                "--bootstrap-server b:1 --topic t --messages 5 {line}"
            ))
            .unwrap();
            assert_eq!(
                plan.properties.get(key).map(String::as_str),
                Some(expected),
                "{line}: {key}"
            );
        }
    }

    #[test]
    fn how_much_is_read() {
        for (line, topics, records, timeout_ms, interval_ms) in [
            (
                "--topic t --num-records 5",
                Topics::Topic("t".to_owned()),
                5,
                10_000,
                5000,
            ),
            (
                "--include t.* --messages 5",
                Topics::Matching("t.*".to_owned()),
                5,
                10_000,
                5000,
            ),
            (
                "--topic t --num-records -1 --timeout -2 --reporting-interval 7",
                Topics::Topic("t".to_owned()),
                -1,
                -2,
                7,
            ),
            (
                "--topic t --num-records 5 --timeout",
                Topics::Topic("t".to_owned()),
                5,
                10_000,
                5000,
            ),
        ] {
            let plan = plan(&format!("--bootstrap-server b:1 {line}")).unwrap();
            let found = (plan.topics, plan.records, plan.timeout_ms, plan.interval_ms);
            assert_eq!(found, (topics, records, timeout_ms, interval_ms), "{line}");
        }
    }

    #[test]
    fn mistakes() {
        for (line, part) in [
            (
                "--topic t --messages 5",
                "Missing required argument \"[bootstrap-server]\"",
            ),
            (
                "--bootstrap-server b:1 --messages 5",
                "required: [topic], [include]",
            ),
            (
                "--bootstrap-server b:1 --topic t --include u --messages 5",
                "required: [topic], [include]",
            ),
            (
                "--bootstrap-server b:1 --topic t",
                "required: [messages], [num-records]",
            ),
            (
                "--bootstrap-server b:1 --topic t --messages 5 --num-records 5",
                "required: [messages], [num-records]",
            ),
            (
                "--bootstrap-server b:1 --topic t --messages 5 --consumer.config a \
                 --command-config b",
                "can't be used with option",
            ),
            (
                "--bootstrap-server b:1 --topic t --messages 5 --command-config /no/such",
                "cannot read /no/such",
            ),
            (
                "--bootstrap-server b:1 --topic t --messages many",
                "Cannot parse argument 'many'",
            ),
            (
                "--bootstrap-server b:1 --topic t --messages 5 --reporting-interval 0",
                "must be greater than 0",
            ),
            (
                "--bootstrap-server b:1 --topic t --messages 5 --reporting-interval -5",
                "Cannot parse argument",
            ),
            (
                "--bootstrap-server b:1 --topic t --messages 5 --fetch-size big",
                "Cannot parse argument 'big'",
            ),
            (
                "--bootstrap-server b:1 --topic t --messages 5 --date-format b",
                "Illegal pattern character 'b'",
            ),
        ] {
            let stop = plan(line).unwrap_err();
            assert!(stop.message().contains(part), "{line}: {}", stop.message());
        }
    }
}
