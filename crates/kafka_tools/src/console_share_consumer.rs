//! `kafka-console-share-consumer`: records of a topic to standard output, as a member of a share group (KIP-932).
//!
//! A record is acknowledged only after it was written. Closing the consumer releases those that it has acquired and not shown.
use super::{
    Outcome, Stop, client,
    console_consumer::{CLOSE_TIMEOUT, formatter::Formatter, formatter_of, rename},
    errors,
    options::{Arguments, BOOTSTRAP_SERVER, Options, flag, value},
    verifiable::wait_for_signal,
};
use ::client::{
    ShareConsumer,
    consumer::TimestampType,
    share::{AcknowledgeType, AcquiredBatch, Config},
};
use client::Pairs;
use std::{
    collections::BTreeSet,
    io::Write,
    time::{Duration, Instant},
};
use terminal::ForPeople;

pub(super) static OPTIONS: Options = Options {
    about: "This tool helps to read data from Kafka topics using share groups and outputs it to standard output.",
    options: &[&[
        BOOTSTRAP_SERVER,
        value("topic", "String: topic", "The topic to read."),
        value("group", "String: share group id", "The share group. (default: console-share-consumer)"),
        value("consumer-property", "String: consumer_prop", "The old name of --command-property."),
        value("command-property", "String: consumer_prop", "A setting of the consumer, as KEY=VALUE."),
        value("consumer-config", "String: config file", "The old name of --command-config."),
        value("command-config", "String: config file", "A file of settings of the consumer."),
        value("formatter", "String: class", "The class of one of Kafka's formatters."),
        value("property", "String: prop", "The old name of --formatter-property."),
        value(
            "formatter-property",
            "String: prop",
            "What is shown, as KEY=VALUE: print.delivery for the delivery count, and all that kafka-console-consumer has.",
        ),
        value("formatter-config", "String: config file", "A file of such properties."),
        value("key-deserializer", "String: deserializer for keys", "The class that deserializes keys."),
        value("value-deserializer", "String: deserializer for values", "The class that deserializes values."),
        value("max-messages", "Integer: num_messages", "Maximum number of records to read."),
        value("timeout-ms", "Integer: timeout_ms", "Exit if no record arrives within this timeout."),
        flag("release", "Release each record, so that it is delivered again."),
        flag("reject", "Reject each record, so that it is not delivered again."),
        flag("reject-message-on-error", "Reject a record that cannot be formatted, and go on."),
        flag("enable-systest-events", "Print an event when the consumer has shut down."),
    ]],
};

const DEFAULT_ID: &str = "console-share-consumer";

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
    topic: String,
    properties: Pairs,
    formatter: Formatter,
    max_messages: u64,
    idle_timeout: Option<Duration>,
    acknowledgement: AcknowledgeType,
    rejects_on_error: bool,
}

impl Plan {
    fn of(args: &mut Arguments) -> Result<Self, Stop> {
        if !args.has("topic") {
            return Err(args.usage_error("--topic is a required argument"));
        }
        args.require_all(&["bootstrap-server"])?;
        let acknowledgement = match (args.has("reject"), args.has("release")) {
            (true, true) => {
                return Err(args.usage_error("At most one of --reject and --release may be specified."));
            }
            (true, false) => AcknowledgeType::Reject,
            (false, true) => AcknowledgeType::Release,
            (false, false) => AcknowledgeType::Accept,
        };
        rename(args, &[("consumer-property", "command-property"), ("consumer-config", "command-config")])?;
        let mut properties = client::read_properties(args.get("command-config")?)?;
        let given = client::key_values(args.all("command-property"));
        let group = group_id(args, [&properties, &given])?;
        properties.extend(given);
        properties.insert("group.id".to_owned(), group);
        properties.insert("bootstrap.servers".to_owned(), args.require("bootstrap-server")?.to_owned());
        properties.insert("share.acknowledgement.mode".to_owned(), "explicit".to_owned());
        properties.entry("client.id".to_owned()).or_insert_with(|| DEFAULT_ID.to_owned());
        let timeout: Option<i32> = args.number("timeout-ms")?;
        Ok(Self {
            topic: args.require("topic")?.to_owned(),
            properties,
            formatter: formatter_of(args)?,
            max_messages: match args.number::<i32>("max-messages")? {
                None | Some(-1) => u64::MAX,
                Some(count) => u64::try_from(count).unwrap_or_default(),
            },
            idle_timeout: timeout.and_then(|ms| u64::try_from(ms).ok()).map(Duration::from_millis),
            acknowledgement,
            rejects_on_error: args.has("reject-message-on-error"),
        })
    }

    async fn run(mut self) -> Outcome {
        let (mut config, mut own) = (client::default_config(DEFAULT_ID), Config::default());
        let properties = std::mem::take(&mut self.properties);
        client::apply(properties, |properties| properties.apply_to_share_consumer(&mut config, &mut own))?;
        let mut consumer = ShareConsumer::new(&client::connect(config).await?, own);
        consumer.subscribe([self.topic.as_str()]);
        let mut count = 0;
        let end = tokio::select! {
            end = self.read(&mut consumer, &mut count) => end,
            code = wait_for_signal() => code.map_or_else(|error| Err(error.into()), |code| Err(Stop::Quietly(code))),
        };
        match consumer.close(CLOSE_TIMEOUT).await {
            Ok(outcomes) => {
                outcomes.into_values().filter_map(Result::err).for_each(|error| warn_lost(&error));
            }
            Err(error) => warn_lost(&error),
        }
        complain!("Processed a total of {count} messages");
        end
    }

    async fn read(&self, consumer: &mut ShareConsumer, count: &mut u64) -> Outcome {
        let mut last_record_at = Instant::now();
        while *count < self.max_messages {
            let wait = self.idle_timeout.map(|timeout| timeout.saturating_sub(last_record_at.elapsed()));
            let polled = consumer.poll(wait.unwrap_or(Duration::from_secs(3600))).await;
            consumer.outcomes().into_values().filter_map(Result::err).for_each(|error| warn_lost(&error));
            let exception = match polled {
                Ok(Some(batch)) => {
                    if !self.show(consumer, &batch, count)? {
                        complain!("Unable to write to standard out, closing consumer.");
                        return Ok(());
                    }
                    last_record_at = Instant::now();
                    continue;
                }
                Ok(None) if self.idle_timeout.is_none_or(|timeout| last_record_at.elapsed() < timeout) => {
                    continue;
                }
                Ok(None) => "org.apache.kafka.common.errors.TimeoutException".to_owned(),
                Err(error) => errors::exception(&error),
            };
            complain!("ERROR Error processing message, terminating consumer process: {exception}");
            break;
        }
        Ok(())
    }

    /// Prints records, and then acknowledges them. Returns whether standard output is still open.
    fn show(
        &self,
        consumer: &mut ShareConsumer,
        batch: &AcquiredBatch,
        count: &mut u64,
    ) -> Result<bool, Stop> {
        let (mut text, mut acknowledgements, mut end) = (Vec::new(), Vec::new(), Ok(true));
        let wanted = usize::try_from(self.max_messages - *count).unwrap_or(usize::MAX);
        for shared in batch.records().take(wanted) {
            *count += 1;
            let (partition, offset) = (batch.at.partition, shared.record.offset.0);
            let kind = batch.timestamp_type(offset).unwrap_or(TimestampType::CreateTime);
            match self.formatter.write_delivered(&mut text, partition, kind, &shared) {
                Ok(()) => acknowledgements.push((offset, self.acknowledgement)),
                Err(reason) if self.rejects_on_error => {
                    complain!("ERROR Error processing message, rejecting this message: {reason}");
                    acknowledgements.push((offset, AcknowledgeType::Reject));
                }
                Err(reason) => {
                    end = Err(Stop::Failed(format!("ERROR Unknown error when running consumer: {reason}")));
                    break;
                }
            }
        }
        let out = &mut ForPeople::stdout();
        if out.write_all(&text).and_then(|()| out.flush()).is_err() {
            return Ok(false);
        }
        for (offset, kind) in acknowledgements {
            consumer.acknowledge(&batch.at, offset, kind)?;
        }
        end
    }
}

fn warn_lost(error: &::client::Error) {
    complain!("WARN Some records may be delivered again: {}", errors::exception(error));
}

fn group_id(args: &Arguments, properties: [&Pairs; 2]) -> Result<String, Stop> {
    let in_properties = properties.into_iter().filter_map(|pairs| pairs.get("group.id")).map(String::as_str);
    let groups: BTreeSet<&str> = in_properties.chain(args.get("group")?).collect();
    if groups.len() > 1 {
        let list: Vec<String> = groups.iter().map(|group| format!("'{group}'")).collect();
        return Err(args.usage_error(format!(
            "The group ids provided in different places (directly using '--group', via '--consumer-property', or via \
             '--consumer-config') do not match. Detected group ids: {}",
            list.join(", ")
        )));
    }
    Ok(groups.first().copied().unwrap_or(DEFAULT_ID).to_owned())
}
