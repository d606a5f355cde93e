//! `kafka-console-share-consumer`: records of a topic to standard output, as a member of a share
//! group (KIP-932).
//!
//! A record is acknowledged only after it was written. Closing the consumer releases those that it
//! has acquired and not shown.
use super::{
    Outcome, Stop, client,
    console_consumer::{
        formatter::Formatter,
        session::{self, IdleTimer, Next},
    },
    errors,
    options::{Arguments, Options, flag, value},
};
use ::client::{
    ShareConsumer,
    consumer::TimestampType,
    share::{AcknowledgeType, AcquiredBatch, Config},
};
use client::Pairs;
use std::time::Duration;

pub(super) static OPTIONS: Options = Options {
    about: "This tool helps to read data from Kafka topics using share groups and outputs it to \
         standard output.",
    options: &[
        session::COMMON_OPTIONS,
        &[
            value(
                "group",
                "String: share group id",
                "The share group. (default: console-share-consumer)",
            ),
            value(
                "consumer-config",
                "String: config file",
                "The old name of --command-config.",
            ),
            value(
                "formatter-property",
                "String: prop",
                "What is shown, as KEY=VALUE: print.delivery for the delivery count, and all \
                 that kafka-console-consumer has.",
            ),
            value(
                "timeout-ms",
                "Integer: timeout_ms",
                "Exit if no record arrives within this timeout.",
            ),
            flag(
                "release",
                "Release each record, so that it is delivered again.",
            ),
            flag(
                "reject",
                "Reject each record, so that it is not delivered again.",
            ),
            flag(
                "reject-message-on-error",
                "Reject a record that cannot be formatted, and go on.",
            ),
        ],
    ],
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
                return Err(
                    args.usage_error("At most one of --reject and --release may be specified.")
                );
            }
            (true, false) => AcknowledgeType::Reject,
            (false, true) => AcknowledgeType::Release,
            (false, false) => AcknowledgeType::Accept,
        };
        session::rename(
            args,
            &[
                ("consumer-property", "command-property"),
                ("consumer-config", "command-config"),
            ],
        )?;

        let mut properties = client::read_properties(args.get("command-config")?)?;
        let given = client::key_values(args.all("command-property"));
        let group = session::group_id(
            args,
            [properties.get("group.id"), given.get("group.id")],
            "consumer-config",
        )?;
        properties.extend(given);
        properties.insert(
            "group.id".to_owned(),
            group.unwrap_or_else(|| DEFAULT_ID.to_owned()),
        );
        properties.insert(
            "bootstrap.servers".to_owned(),
            args.require("bootstrap-server")?.to_owned(),
        );
        properties.insert(
            "share.acknowledgement.mode".to_owned(),
            "explicit".to_owned(),
        );
        properties
            .entry("client.id".to_owned())
            .or_insert_with(|| DEFAULT_ID.to_owned());

        let timeout: Option<i32> = args.number("timeout-ms")?;
        Ok(Self {
            topic: args.require("topic")?.to_owned(),
            properties,
            formatter: session::formatter_of(args)?,
            max_messages: session::max_messages(args)?,
            idle_timeout: timeout
                .and_then(|ms| u64::try_from(ms).ok())
                .map(Duration::from_millis),
            acknowledgement,
            rejects_on_error: args.has("reject-message-on-error"),
        })
    }

    async fn run(mut self) -> Outcome {
        let mut config = client::default_config(DEFAULT_ID);
        let mut own = Config::default();
        let properties = std::mem::take(&mut self.properties);
        client::apply(properties, |properties| {
            properties.apply_to_share_consumer(&mut config, &mut own)
        })?;

        let mut consumer = ShareConsumer::new(&client::connect(config).await?, own);
        consumer.subscribe([self.topic.as_str()]);
        let mut count = 0;
        let end = session::until_signal(self.read(&mut consumer, &mut count)).await;
        match consumer.close(session::CLOSE_TIMEOUT).await {
            Ok(outcomes) => {
                outcomes
                    .into_values()
                    .filter_map(Result::err)
                    .for_each(|error| warn_lost(&error));
            }
            Err(error) => warn_lost(&error),
        }

        complain!("Processed a total of {count} messages");
        end
    }

    async fn read(&self, consumer: &mut ShareConsumer, count: &mut u64) -> Outcome {
        let mut idle = IdleTimer::start(self.idle_timeout);
        while *count < self.max_messages {
            let polled = consumer.poll(idle.poll_timeout()).await;
            consumer
                .outcomes()
                .into_values()
                .filter_map(Result::err)
                .for_each(|error| warn_lost(&error));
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

    /// Prints records, and then acknowledges them. Returns whether standard output is still open.
    fn show(
        &self,
        consumer: &mut ShareConsumer,
        batch: &AcquiredBatch,
        count: &mut u64,
    ) -> Result<bool, Stop> {
        let mut text = Vec::new();
        let mut acknowledgements = Vec::new();
        let mut end = Ok(true);
        let wanted = usize::try_from(self.max_messages - *count).unwrap_or(usize::MAX);
        for shared in batch.records().take(wanted) {
            *count += 1;
            let partition = batch.at.partition;
            let offset = shared.record.offset.0;
            let kind = batch
                .timestamp_type(offset)
                .unwrap_or(TimestampType::CreateTime);

            match self
                .formatter
                .write_delivered(&mut text, partition, kind, &shared)
            {
                Ok(()) => acknowledgements.push((offset, self.acknowledgement)),
                Err(reason) if self.rejects_on_error => {
                    complain!("ERROR Error processing message, rejecting this message: {reason}");
                    acknowledgements.push((offset, AcknowledgeType::Reject));
                }
                Err(reason) => {
                    end = Err(Stop::Failed(format!(
                        "ERROR Unknown error when running consumer: {reason}"
                    )));
                    break;
                }
            }
        }

        if !session::print(&text) {
            return Ok(false);
        }
        for (offset, kind) in acknowledgements {
            consumer.acknowledge(&batch.at, offset, kind)?;
        }
        end
    }
}

fn warn_lost(error: &::client::Error) {
    complain!(
        "WARN Some records may be delivered again: {}",
        errors::exception(error)
    );
}
