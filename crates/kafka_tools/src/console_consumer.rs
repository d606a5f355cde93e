//! `kafka-console-consumer`: records of topics to standard output.
//!
//! It is a member of a group, so that partitions and topics that come later are read too. Without `--group` that is one
//! with a random id, for which nothing is committed. Only `--partition` does without.
pub(crate) mod formatter;

use super::{
    Outcome, Stop, client,
    options::{Arguments, BOOTSTRAP_SERVER, Options, flag, value},
    verifiable::wait_for_signal,
};
use ::client::{
    Consumer, TopicPartition,
    consumer::{Config, End, FetchedBatch, Start},
};
use client::Pairs;
use formatter::Formatter;
use std::{
    collections::BTreeSet,
    io::Write,
    time::{Duration, Instant},
};
use terminal::ForPeople;

pub(super) static OPTIONS: Options = Options {
    about: "This tool helps to read data from Kafka topics and outputs it to standard output.",
    options: &[&[
        value("topic", "String: topic", "The topic to read."),
        value("include", "String: Java regex (String)", "A regular expression of topics to read."),
        value(
            "partition",
            "Integer: partition",
            "The partition to read, from its end unless --offset says otherwise.",
        ),
        value("offset", "String: consume offset", "An offset, earliest or latest. (default: latest)"),
        value("consumer-property", "String: consumer_prop", "The old name of --command-property."),
        value("command-property", "String: consumer_prop", "A setting of the consumer, as KEY=VALUE."),
        value("consumer.config", "String: config file", "The old name of --command-config."),
        value("command-config", "String: config file", "A file of settings of the consumer."),
        value("formatter", "String: class", "The class of one of Kafka's formatters."),
        value("property", "String: prop", "The old name of --formatter-property."),
        value(
            "formatter-property",
            "String: prop",
            "What is shown, as KEY=VALUE: print.timestamp, print.key, print.offset, print.epoch, print.partition, \
             print.headers, print.value, key.separator, line.separator, headers.separator, null.literal, \
             key.deserializer, value.deserializer, headers.deserializer.",
        ),
        value("formatter-config", "String: config file", "A file of such properties."),
        flag("from-beginning", "Begin with the oldest record."),
        value("max-messages", "Integer: num_messages", "Maximum number of records to read."),
        value("timeout-ms", "Long: timeout_ms", "Exit if no record arrives within this timeout."),
        flag("skip-message-on-error", "Skip a record that cannot be formatted."),
        BOOTSTRAP_SERVER,
        value("key-deserializer", "String: deserializer for keys", "The class that deserializes keys."),
        value("value-deserializer", "String: deserializer for values", "The class that deserializes values."),
        flag("enable-systest-events", "Print an event when the consumer has shut down."),
        value("isolation-level", "String", "read_uncommitted or read_committed. (default: read_uncommitted)"),
        value("group", "String: consumer group id", "The group to read as a member of."),
    ]],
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

/// Timeout for closing the consumer.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug)]
struct Plan {
    topics: Topics,
    properties: Pairs,
    formatter: Formatter,
    max_messages: Option<u64>,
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
        set_group(args, of_file.as_deref(), &mut properties)?;
        set_reset(args, &mut properties)?;
        if let Some(level) = args.get("isolation-level")? {
            properties.insert("isolation.level".to_owned(), level.to_owned());
        }
        properties.insert("bootstrap.servers".to_owned(), args.require("bootstrap-server")?.to_owned());
        properties.entry("client.id".to_owned()).or_insert_with(|| "console-consumer".to_owned());
        let topics = match (args.get("topic")?, partition) {
            (Some(topic), Some(partition)) => {
                Topics::Partition(TopicPartition::new(topic, partition), start_of(args)?)
            }
            (Some(topic), None) => Topics::Topic(topic.to_owned()),
            (None, _) => Topics::Matching(args.get("include")?.unwrap_or_default().to_owned()),
        };
        let timeout: Option<i64> = args.number("timeout-ms")?;
        let max_messages: Option<i32> = args.number("max-messages")?;
        Ok(Self {
            topics,
            properties,
            formatter: formatter_of(args)?,
            max_messages: max_messages
                .filter(|max_messages| *max_messages != -1)
                .map(|max_messages| u64::try_from(max_messages).unwrap_or_default()),
            idle_timeout: timeout.and_then(|ms| u64::try_from(ms).ok()).map(Duration::from_millis),
            skips_errors: args.has("skip-message-on-error"),
        })
    }

    async fn run(mut self) -> Outcome {
        let mut count = 0;
        let end = match self.consumer().await {
            Ok(mut consumer) => {
                let end = tokio::select! {
                    end = self.read(&mut consumer, &mut count) => end,
                    code = wait_for_signal() => code.map_or_else(|error| Err(error.into()), |code| Err(Stop::Quietly(code))),
                };
                if let Err(error) = consumer.close(CLOSE_TIMEOUT).await {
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
        let (mut config, mut own) = (client::default_config("mainstem-tools"), Config::default());
        let properties = std::mem::take(&mut self.properties);
        client::apply(properties, |properties| properties.apply_to_consumer(&mut config, &mut own))?;
        let cluster = client::connect(config).await?;
        let mut consumer = Consumer::new(&cluster, own);
        match &self.topics {
            Topics::Partition(at, start) => consumer.assign(&[(at.clone(), *start)], End::Never).await?,
            Topics::Topic(topic) => consumer.subscribe([topic.as_str()])?,
            Topics::Matching(pattern) => consumer.subscribe_pattern(pattern)?,
        }
        Ok(consumer)
    }

    async fn read(&self, consumer: &mut Consumer, count: &mut u64) -> Outcome {
        let mut last_record_at = Instant::now();
        while self.max_messages.is_none_or(|max_messages| *count < max_messages) {
            let wait =
                self.idle_timeout.map(|idle_timeout| idle_timeout.saturating_sub(last_record_at.elapsed()));
            let polled = consumer.poll(wait.unwrap_or(Duration::from_secs(3600))).await;
            match polled {
                Ok(Some(batch)) => {
                    let (go_on, unread) = self.show(&batch, count)?;
                    if let Some(offset) = unread {
                        // What was not shown is not committed.
                        consumer.seek(&batch.at, offset)?;
                    }
                    if !go_on {
                        return Ok(());
                    }
                    last_record_at = Instant::now();
                }
                Ok(None)
                    if self
                        .idle_timeout
                        .is_none_or(|idle_timeout| last_record_at.elapsed() < idle_timeout) => {}
                Ok(None) => {
                    complain!(
                        "ERROR Error processing message, terminating consumer process: \
                               org.apache.kafka.common.errors.TimeoutException"
                    );
                    return Ok(());
                }
                Err(error) => {
                    let error = super::errors::exception(&error);
                    complain!("ERROR Error processing message, terminating consumer process: {error}");
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Returns whether standard output is still open, and the first offset that was not printed.
    fn show(&self, batch: &FetchedBatch, count: &mut u64) -> Result<(bool, Option<i64>), Stop> {
        let mut text = Vec::new();
        let mut unread = None;
        let mut failed = Ok(());
        for record in batch.records() {
            if self.max_messages.is_some_and(|max_messages| *count >= max_messages) {
                unread = record.ok().map(|record| record.offset.0);
                break;
            }
            let shown = record.map_err(|error| super::errors::message(&error)).and_then(|record| {
                self.formatter.write(&mut text, batch.at.partition, batch.batch().timestamp_type(), &record)
            });
            *count += 1;
            match shown {
                Ok(()) => {}
                Err(reason) if self.skips_errors => {
                    complain!("ERROR Error processing message, skipping this message: {reason}");
                }
                Err(reason) => {
                    failed =
                        Err(Stop::Failed(format!("ERROR Unknown error when running consumer: {reason}")));
                    break;
                }
            }
        }
        let out = &mut ForPeople::stdout();
        if out.write_all(&text).and_then(|()| out.flush()).is_err() {
            complain!("Unable to write to standard out, closing consumer.");
            return Ok((false, unread));
        }
        failed.map(|()| (true, unread))
    }
}

fn check(args: &mut Arguments) -> Outcome {
    if args.count(&["topic", "include"]) != 1 {
        return Err(
            args.usage_error("Exactly one of the following arguments is required: [topic], [include]")
        );
    }
    match (args.has("partition"), args.has("offset")) {
        (true, _) if !args.has("topic") => {
            return Err(args.usage_error("The topic is required when partition is specified."));
        }
        (true, true) if args.has("from-beginning") => {
            return Err(args.usage_error("Options from-beginning and offset cannot be specified together."));
        }
        (false, true) => return Err(args.usage_error("The partition is required when offset is specified.")),
        _ => {}
    }
    args.require_all(&["bootstrap-server"])?;
    rename(args, &[("consumer-property", "command-property"), ("consumer.config", "command-config")])
}

/// In the words of this tool.
pub(crate) fn rename(args: &mut Arguments, renamed: &[(&'static str, &'static str)]) -> Outcome {
    if let Some((old, new)) = renamed.iter().find(|(old, new)| args.has(old) && args.has(new)) {
        return Err(args.usage_error(format!("Options --{old} and --{new} cannot be specified together.")));
    }
    for (old, new) in renamed {
        if args.renamed(old, new) {
            tell!(
                "Option --{old} is deprecated and will be removed in a future version. Use --{new} instead."
            );
        }
    }
    Ok(())
}

fn set_group(args: &Arguments, of_file: Option<&str>, properties: &mut Pairs) -> Outcome {
    let named = [args.get("group")?, of_file, properties.get("group.id").map(String::as_str)];
    let groups: BTreeSet<&str> = named.into_iter().flatten().collect();
    if groups.len() > 1 {
        let list: Vec<String> = groups.iter().map(|group| format!("'{group}'")).collect();
        return Err(args.usage_error(format!(
            "The group ids provided in different places (directly using '--group', via '--consumer-property', or via \
             '--consumer.config') do not match. Detected group ids: {}",
            list.join(", ")
        )));
    }
    let group = match (groups.first(), args.has("partition")) {
        (Some(_), true) => {
            return Err(args.usage_error("Options group and partition cannot be specified together."));
        }
        (None, true) => return Ok(()),
        (Some(group), false) => (*group).to_owned(),
        (None, false) => {
            properties.entry("enable.auto.commit".to_owned()).or_insert_with(|| "false".to_owned());
            client::random_group_id("console-consumer")
        }
    };
    properties.insert("group.id".to_owned(), group);
    Ok(())
}

fn set_reset(args: &Arguments, properties: &mut Pairs) -> Outcome {
    const KEY: &str = "auto.offset.reset";
    match properties.get(KEY) {
        Some(reset) if args.has("from-beginning") && reset != "earliest" => Err(Stop::Failed(format!(
            "Can't simultaneously specify --from-beginning and '{KEY}={reset}', please remove one option"
        ))),
        Some(_) => Ok(()),
        None => {
            let reset = if args.has("from-beginning") { "earliest" } else { "latest" };
            properties.insert(KEY.to_owned(), reset.to_owned());
            Ok(())
        }
    }
}

fn start_of(args: &Arguments) -> Result<Start, Stop> {
    let Some(text) = args.get("offset")? else {
        return Ok(if args.has("from-beginning") { Start::Earliest } else { Start::Latest });
    };
    match text.to_lowercase().as_str() {
        "earliest" => Ok(Start::Earliest),
        "latest" => Ok(Start::Latest),
        _ => match text.parse() {
            Ok(offset @ 0..) => Ok(Start::Offset(offset)),
            _ => Err(args.usage_error(format!(
                "The provided offset value '{text}' is incorrect. Valid values are 'earliest', 'latest', or a \
                 non-negative long."
            ))),
        },
    }
}

pub(crate) fn formatter_of(args: &mut Arguments) -> Result<Formatter, Stop> {
    rename(args, &[("property", "formatter-property")])?;
    let mut properties = client::read_properties(args.get("formatter-config")?)?;
    for (option, key) in
        [("key-deserializer", "key.deserializer"), ("value-deserializer", "value.deserializer")]
    {
        if let Some(class) = args.get(option)?.filter(|class| !class.is_empty()) {
            properties.insert(key.to_owned(), class.to_owned());
        }
    }
    properties.extend(client::key_values(args.all("formatter-property")));
    Formatter::named(args.get("formatter")?, &properties).map_err(|unknown| args.usage_error(unknown))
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
            let Topics::Partition(_, found) = plan(line.trim_end()).unwrap().topics else { panic!("{line}") };
            assert_eq!(found, start, "{line}");
        }
    }

    #[test]
    fn when_it_ends() {
        for (count, max_messages) in [("5", Some(5)), ("0", Some(0)), ("-1", None), ("-2", Some(0))] {
            let plan = plan(&format!("--topic t --bootstrap-server b --max-messages {count}")).unwrap();
            assert_eq!(plan.max_messages, max_messages, "{count}");
        }
    }

    #[test]
    fn it_is_a_member_of_a_group() {
        for (line, key, expected) in [
            ("", "group.id", Some("console-consumer-")),
            ("", "enable.auto.commit", Some("false")),
            ("--command-property enable.auto.commit=true", "enable.auto.commit", Some("true")),
            ("--group g", "group.id", Some("g")),
            ("--group g", "enable.auto.commit", None),
            ("--command-property group.id=g", "group.id", Some("g")),
            ("--partition 0", "group.id", None),
            ("", "auto.offset.reset", Some("latest")),
            ("--from-beginning", "auto.offset.reset", Some("earliest")),
            ("--command-property auto.offset.reset=earliest", "auto.offset.reset", Some("earliest")),
        ] {
            let plan = plan(format!("--topic t --bootstrap-server b {line}").trim_end()).unwrap();
            let found = plan.properties.get(key).map(|found| found.trim_end_matches(char::is_numeric));
            assert_eq!(found, expected, "{line}: {key}");
        }
    }

    #[test]
    fn what_contradicts_itself_is_refused() {
        for (line, part) in [
            ("--topic t --include u", "Exactly one of"),
            ("--include t --partition 0", "The topic is required"),
            ("--topic t --offset 5", "The partition is required"),
            ("--topic t --partition 0 --offset 5 --from-beginning", "cannot be specified together"),
            ("--topic t --partition 0 --offset -1", "The provided offset value '-1' is incorrect"),
            ("--topic t --group g --partition 0", "Options group and partition"),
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
