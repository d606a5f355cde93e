//! `kafka-console-consumer`: records of topics to standard output.
//!
//! It is a member of a group, so that partitions and topics that come later are read too. Without
//! `--group` that is one with a random id, for which nothing is committed. Only `--partition` does
//! without.
pub(crate) mod formatter;
pub(crate) mod session;

use super::{
    Outcome, Stop, client,
    options::{Arguments, Options, flag, value},
};
use ::client::{
    Consumer, TopicPartition,
    consumer::{End, FetchedBatch, Start},
};
use client::Pairs;
use formatter::Formatter;
use session::{IdleTimer, Next};
use std::time::Duration;

pub(super) static OPTIONS: Options = Options {
    about: "This tool helps to read data from Kafka topics and outputs it to standard output.",
    options: &[
        session::COMMON_OPTIONS,
        &[
            value(
                "include",
                "String: Java regex (String)",
                "A regular expression of topics to read.",
            ),
            value(
                "partition",
                "Integer: partition",
                "The partition to read, from its end unless --offset says otherwise.",
            ),
            value(
                "offset",
                "String: consume offset",
                "An offset, earliest or latest. (default: latest)",
            ),
            value(
                "consumer.config",
                "String: config file",
                "The old name of --command-config.",
            ),
            value(
                "formatter-property",
                "String: prop",
                "What is shown, as KEY=VALUE: print.timestamp, print.key, print.offset, \
                 print.epoch, print.partition, print.headers, print.value, key.separator, \
                 line.separator, headers.separator, null.literal, key.deserializer, \
                 value.deserializer, headers.deserializer.",
            ),
            flag("from-beginning", "Begin with the oldest record."),
            value(
                "timeout-ms",
                "Long: timeout_ms",
                "Exit if no record arrives within this timeout.",
            ),
            flag(
                "skip-message-on-error",
                "Skip a record that cannot be formatted.",
            ),
            value(
                "isolation-level",
                "String",
                "read_uncommitted or read_committed. (default: read_uncommitted)",
            ),
            value(
                "group",
                "String: consumer group id",
                "The group to read as a member of.",
            ),
        ],
    ],
};

pub(super) fn run(words: &[String]) -> Outcome {
    let mut args = OPTIONS.parse_or_usage(words)?;
    let plan = Plan::of(&mut args)?;
    super::block_on(async {
        let shown = plan.run().await;
        if args.has("enable-systest-events") {
            tell!("shutdown_complete");
        }
        shown
    })
}

#[derive(Debug)]
struct Plan {
    topics: Topics,
    properties: Pairs,
    formatter: Formatter,
    max_messages: u64,
    idle_timeout: Option<Duration>,
    skips_errors: bool,
}

#[derive(Debug)]
enum Topics {
    Partition(TopicPartition, Start),
    Topic(String),
    Matching(String),
}

impl Plan {
    fn of(args: &mut Arguments) -> Result<Self, Stop> {
        let partition: Option<i32> = args.number("partition")?;
        check(args)?;
        let mut properties = client::read_properties(args.get("command-config")?)?;
        let of_file = properties.get("group.id").cloned();
        properties.extend(client::key_values(args.all("command-property")));
        set_group(args, of_file.as_ref(), &mut properties)?;
        set_reset(args, &mut properties)?;
        if let Some(level) = args.get("isolation-level")? {
            properties.insert("isolation.level".to_owned(), level.to_owned());
        }

        properties.insert(
            "bootstrap.servers".to_owned(),
            args.require("bootstrap-server")?.to_owned(),
        );
        properties
            .entry("client.id".to_owned())
            .or_insert_with(|| "console-consumer".to_owned());

        let topics = match (args.get("topic")?, partition) {
            (Some(topic), Some(partition)) => {
                Topics::Partition(TopicPartition::new(topic, partition), start_of(args)?)
            }
            (Some(topic), None) => Topics::Topic(topic.to_owned()),
            (None, _) => Topics::Matching(args.get("include")?.unwrap_or_default().to_owned()),
        };

        let timeout: Option<i64> = args.number("timeout-ms")?;
        let max_messages = session::max_messages(args)?;
        Ok(Self {
            topics,
            properties,
            formatter: session::formatter_of(args)?,
            max_messages,
            idle_timeout: timeout
                .and_then(|ms| u64::try_from(ms).ok())
                .map(Duration::from_millis),
            skips_errors: args.has("skip-message-on-error"),
        })
    }

    async fn run(mut self) -> Outcome {
        let mut count = 0;
        let end = match self.consumer().await {
            Ok(mut consumer) => {
                let end = session::until_signal(self.read(&mut consumer, &mut count)).await;
                if let Err(error) = consumer.close(session::CLOSE_TIMEOUT).await {
                    complain!("WARN {}", super::errors::exception(&error));
                }
                end
            }
            Err(stop) => Err(stop),
        };
        complain!("Processed a total of {count} messages");
        end
    }

    /// Returns a consumer with its subscription or assignment.
    async fn consumer(&mut self) -> Result<Consumer, Stop> {
        let mut config = client::default_config("mainstem-tools");
        let mut own = client::java_consumer_config();
        let properties = std::mem::take(&mut self.properties);
        client::apply(properties, |properties| {
            properties.apply_to_consumer(&mut config, &mut own)
        })?;

        let cluster = client::connect(config).await?;
        let mut consumer = Consumer::new(&cluster, own);
        match &self.topics {
            Topics::Partition(at, start) => {
                consumer.assign(&[(at.clone(), *start)], End::Never).await?;
            }
            Topics::Topic(topic) => consumer.subscribe([topic.as_str()])?,
            Topics::Matching(pattern) => consumer.subscribe_pattern(pattern)?,
        }
        Ok(consumer)
    }

    async fn read(&self, consumer: &mut Consumer, count: &mut u64) -> Outcome {
        let mut idle = IdleTimer::start(self.idle_timeout);
        while *count < self.max_messages {
            let polled = consumer.poll(idle.poll_timeout()).await;
            let batch = match idle.check(polled) {
                Next::Batch(batch) => batch,
                Next::Poll => continue,
                Next::End => break,
            };
            if !self.show(consumer, &batch, count)? {
                break;
            }
            idle = IdleTimer::start(self.idle_timeout);
        }
        Ok(())
    }

    /// Prints records. Returns whether standard output is still open.
    fn show(
        &self,
        consumer: &mut Consumer,
        batch: &FetchedBatch,
        count: &mut u64,
    ) -> Result<bool, Stop> {
        let mut text = Vec::new();
        let mut unread = None;
        let mut next_offset = None;
        let mut failed = Ok(());
        for record in batch.records() {
            // As in Kafka, a record that cannot be formatted counts as read, and those behind it do
            // not.
            if failed.is_err() || *count >= self.max_messages {
                unread = record.ok().map(|record| record.offset.0).or(next_offset);
                break;
            }

            let shown = record
                .map_err(|error| super::errors::message(&error))
                .and_then(|record| {
                    next_offset = Some(record.offset.0 + 1);
                    self.formatter.write(
                        &mut text,
                        batch.at.partition,
                        batch.batch().timestamp_type(),
                        &record,
                    )
                });
            *count += 1;

            match shown {
                Ok(()) => {}
                Err(reason) if self.skips_errors => {
                    complain!("ERROR Error processing message, skipping this message: {reason}");
                }
                Err(reason) => {
                    failed = Err(Stop::Failed(format!(
                        "ERROR Unknown error when running consumer: {reason}"
                    )));
                }
            }
        }

        let is_open = session::print(&text);
        if !is_open {
            unread = batch
                .records()
                .next()
                .and_then(Result::ok)
                .map(|record| record.offset.0);
        }

        if let Some(offset) = unread {
            // What was not shown is not committed.
            consumer.seek(&batch.at, offset)?;
        }

        if is_open {
            failed.map(|()| true)
        } else {
            Ok(false)
        }
    }
}

fn check(args: &mut Arguments) -> Outcome {
    if args.count(&["topic", "include"]) != 1 {
        return Err(args.usage_error(
            "Exactly one of the following arguments is required: [topic], [include]",
        ));
    }

    match (args.has("partition"), args.has("offset")) {
        (true, _) if !args.has("topic") => {
            return Err(args.usage_error("The topic is required when partition is specified."));
        }
        (true, true) if args.has("from-beginning") => {
            return Err(
                args.usage_error("Options from-beginning and offset cannot be specified together.")
            );
        }
        (false, true) => {
            return Err(args.usage_error("The partition is required when offset is specified."));
        }
        _ => {}
    }

    args.require_all(&["bootstrap-server"])?;
    session::rename(
        args,
        &[
            ("consumer-property", "command-property"),
            ("consumer.config", "command-config"),
        ],
    )
}

fn set_group(args: &Arguments, of_file: Option<&String>, properties: &mut Pairs) -> Outcome {
    let named = session::group_id(
        args,
        [of_file, properties.get("group.id")],
        "consumer.config",
    )?;
    let group = match (named, args.has("partition")) {
        (Some(_), true) => {
            return Err(
                args.usage_error("Options group and partition cannot be specified together.")
            );
        }
        (None, true) => return Ok(()),
        (Some(group), false) => group,
        (None, false) => {
            properties
                .entry("enable.auto.commit".to_owned())
                .or_insert_with(|| "false".to_owned());
            client::random_group_id("console-consumer")
        }
    };
    properties.insert("group.id".to_owned(), group);
    Ok(())
}

fn set_reset(args: &Arguments, properties: &mut Pairs) -> Outcome {
    const KEY: &str = "auto.offset.reset";
    match properties.get(KEY) {
        Some(reset) if args.has("from-beginning") && reset != "earliest" => {
            Err(Stop::Failed(format!(
                "Can't simultaneously specify --from-beginning and '{KEY}={reset}', please \
                 remove one option"
            )))
        }
        None if args.has("from-beginning") => {
            properties.insert(KEY.to_owned(), "earliest".to_owned());
            Ok(())
        }
        _ => Ok(()),
    }
}

fn start_of(args: &Arguments) -> Result<Start, Stop> {
    let Some(text) = args.get("offset")? else {
        return Ok(if args.has("from-beginning") {
            Start::Earliest
        } else {
            Start::Latest
        });
    };

    match text.to_lowercase().as_str() {
        "earliest" => Ok(Start::Earliest),
        "latest" => Ok(Start::Latest),
        _ => match text.parse() {
            Ok(offset @ 0..) => Ok(Start::Offset(offset)),
            _ => Err(args.usage_error(format!(
                "The provided offset value '{text}' is incorrect. Valid values are 'earliest', \
                 'latest', or a non-negative long."
            ))),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(line: &str) -> Result<Plan, Stop> {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        Plan::of(&mut OPTIONS.parse(&words)?)
    }

    #[test]
    fn where_it_starts() {
        for (line, start) in [
            ("", Start::Latest),
            ("--offset earliest", Start::Earliest),
            ("--offset 7", Start::Offset(7)),
            ("--from-beginning", Start::Earliest),
        ] {
            let line = format!("--topic t --bootstrap-server b --partition 0 {line}");
            let Topics::Partition(_, found) = plan(line.trim_end()).unwrap().topics else {
                panic!("{line}")
            };
            assert_eq!(found, start, "{line}");
        }
    }

    #[test]
    fn when_it_ends() {
        for (count, max_messages) in [("5", 5), ("0", 0), ("-1", u64::MAX), ("-2", 0)] {
            let plan = plan(&format!(
                "--topic t --bootstrap-server b --max-messages {count}"
            ))
            .unwrap();
            assert_eq!(plan.max_messages, max_messages, "{count}");
        }
    }

    #[test]
    fn it_is_a_member_of_a_group() {
        for (line, key, expected) in [
            ("", "group.id", Some("console-consumer-")),
            ("", "enable.auto.commit", Some("false")),
            (
                "--command-property enable.auto.commit=true",
                "enable.auto.commit",
                Some("true"),
            ),
            ("--group g", "group.id", Some("g")),
            ("--group g", "enable.auto.commit", None),
            ("--command-property group.id=g", "group.id", Some("g")),
            ("--partition 0", "group.id", None),
            ("", "auto.offset.reset", None),
            ("--from-beginning", "auto.offset.reset", Some("earliest")),
            (
                "--command-property auto.offset.reset=earliest",
                "auto.offset.reset",
                Some("earliest"),
            ),
        ] {
            let plan = plan(format!("--topic t --bootstrap-server b {line}").trim_end()).unwrap();
            let found = plan
                .properties
                .get(key)
                .map(|found| found.trim_end_matches(char::is_numeric));
            assert_eq!(found, expected, "{line}: {key}");
        }
    }

    #[test]
    fn what_contradicts_itself_is_refused() {
        for (line, part) in [
            ("--topic t --include u", "Exactly one of"),
            ("--include t --partition 0", "The topic is required"),
            ("--topic t --offset 5", "The partition is required"),
            (
                "--topic t --partition 0 --offset 5 --from-beginning",
                "cannot be specified together",
            ),
            (
                "--topic t --partition 0 --offset -1",
                "The provided offset value '-1' is incorrect",
            ),
            (
                "--topic t --group g --partition 0",
                "Options group and partition",
            ),
            (
                "--topic t --group g --command-property group.id=h",
                "do not match. Detected group ids: 'g', 'h'",
            ),
            (
                "--topic t --from-beginning --command-property auto.offset.reset=latest",
                "Can't simultaneously",
            ),
            ("--topic t --formatter no.Such", "no.Such"),
        ] {
            let stop = plan(&format!("{line} --bootstrap-server b")).unwrap_err();
            assert!(stop.message().contains(part), "{line}: {}", stop.message());
        }
    }
}
