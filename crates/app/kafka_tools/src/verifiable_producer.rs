//! `kafka-verifiable-producer`: sends numbers, and prints for each whether it was acknowledged.
use super::{
    Outcome, Stop, client, errors,
    options::{Arguments, value},
    subcommands::{ParseError, Program},
    verifiable::{print_event, wait_for_signal},
};
use ::client::{
    Error, ErrorCode, Producer,
    producer::{Record, RecordMetadata},
};
use client::Pairs;
use inspect::load::Throttler;
use serde_json::{Value, json};
use std::time::Instant;
use tokio::task::JoinSet;

pub(super) static PROGRAM: Program = Program {
    name: "verifiable-producer",
    help_code: 1,
    about: "This tool sends numbers that grow to a topic, and prints JSON about each: which were \
         acknowledged and which were not.",
    options: &[&[
        value("topic", "TOPIC", "The topic to send to.").required(),
        value(
            "bootstrap-server",
            "HOST1:PORT1[,HOST2:PORT2[...]]",
            "Comma-separated bootstrap servers.",
        )
        .required(),
        value(
            "max-messages",
            "MAX-MESSAGES",
            "Maximum number of records to send; -1 for no limit. (default: -1)",
        ),
        value(
            "throughput",
            "THROUGHPUT",
            "Maximum records per second; below 0 for no limit. (default: -1)",
        ),
        value(
            "acks",
            "ACKS",
            "The setting acks: 0, 1 or -1. (default: -1)",
        ),
        value(
            "producer.config",
            "CONFIG-FILE",
            "The old name of --command-config.",
        ),
        value(
            "message-create-time",
            "CREATE-TIME",
            "The time of the first record, in milliseconds since 1970.",
        ),
        value(
            "value-prefix",
            "VALUE-PREFIX",
            "A number that stands before each value, with a dot.",
        ),
        value(
            "repeating-keys",
            "REPEATING-KEYS",
            "Cycle through the keys from 0 up to this number.",
        ),
        value(
            "command-config",
            "CONFIG-FILE",
            "A file of settings of the producer.",
        ),
    ]],
    commands: &[],
    exclusive: &[],
};

pub(super) fn run(words: &[String]) -> Outcome {
    let (_, mut args) = PROGRAM.parse_or_help(words)?;
    let plan = Plan::of(&args)?;
    let properties = properties(&mut args)?;
    super::block_on(plan.run(properties))
}

#[derive(Debug)]
struct Plan {
    topic: String,
    max_messages: u64,
    throughput: i32,
    prefix: Option<i32>,
    keys: Option<i32>,
    created_ms: Option<i64>,
}

fn wrong(args: &Arguments, message: impl Into<String>) -> Stop {
    ParseError::invalid(args, message).stop(&PROGRAM)
}

fn properties(args: &mut Arguments) -> Result<Pairs, Stop> {
    let acks: i32 = args.number("acks")?.unwrap_or(-1);
    if !(-1..=1).contains(&acks) {
        return Err(wrong(
            args,
            format!("argument --acks: invalid choice: '{acks}' (choose from {{0,1,-1}})"),
        ));
    }

    if args.has("producer.config") && args.has("command-config") {
        return Err(wrong(
            args,
            "Options --producer.config and --command-config are mutually exclusive.",
        ));
    }

    if args.renamed("producer.config", "command-config") {
        tell!(
            "Option --producer.config has been deprecated and will be removed in a future \
             version. Use --command-config instead."
        );
    }

    let mut properties = Pairs::from([
        (
            "bootstrap.servers".to_owned(),
            args.require("bootstrap-server")?.to_owned(),
        ),
        ("acks".to_owned(), acks.to_string()),
        // A failed record is reported, and not retried.
        ("retries".to_owned(), "0".to_owned()),
    ]);
    properties.extend(client::read_properties(args.get("command-config")?)?);
    Ok(properties)
}

impl Plan {
    fn of(args: &Arguments) -> Result<Self, Stop> {
        let max_messages: i32 = args.number("max-messages")?.unwrap_or(-1);
        Ok(Self {
            topic: args.require("topic")?.to_owned(),
            max_messages: u64::try_from(max_messages).unwrap_or(u64::MAX),
            throughput: args.number("throughput")?.unwrap_or(-1),
            prefix: args.number("value-prefix")?,
            keys: args.number("repeating-keys")?,
            created_ms: args.number("message-create-time")?.filter(|ms| *ms != -1),
        })
    }

    async fn run(mut self, properties: Pairs) -> Outcome {
        let producer = client::producer(properties, "producer-1").await?;
        let started = Instant::now();
        print_event("startup_complete", Value::Null)?;
        let mut run = Progress {
            sent: 0,
            acknowledged: 0,
            waiting: JoinSet::new(),
        };
        let code = tokio::select! {
            sent = self.send(&producer, &mut run, started) => sent.map(|()| 0)?,
            stopped = wait_for_signal() => stopped?,
        };
        producer.flush().await.ok();
        while let Some(is_acknowledged) = run.waiting.join_next().await {
            run.acknowledged +=
                u64::from(is_acknowledged.expect("it neither panics nor is cancelled")?);
        }

        print_event("shutdown_complete", Value::Null)?;
        let seconds = started.elapsed().as_secs_f64();
        let fields = json!({
            "sent": run.sent,
            "acked": run.acknowledged,
            "target_throughput": self.throughput,
            "avg_throughput": run.acknowledged as f64 / seconds,
        });
        print_event("tool_data", fields)?;
        if code == 0 {
            Ok(())
        } else {
            Err(Stop::Quietly(code))
        }
    }

    async fn send(&mut self, producer: &Producer, run: &mut Progress, started: Instant) -> Outcome {
        let throttler = Throttler::new(started, f64::from(self.throughput));
        while run.sent < self.max_messages {
            let event = Event {
                topic: self.topic.clone(),
                key: self.keys.map(|keys| {
                    (run.sent % u64::try_from(keys).unwrap_or(u64::MAX).max(1)).to_string()
                }),
                value: match self.prefix {
                    Some(prefix) => format!("{prefix}.{}", run.sent),
                    None => run.sent.to_string(),
                },
            };

            let record = Record {
                topic: &self.topic,
                key: event.key.as_deref().map(str::as_bytes),
                value: Some(event.value.as_bytes()),
                timestamp: self.created_ms,
                ..Record::default()
            };

            let sent = producer.send(record).await;
            if let Some(ms) = &mut self.created_ms {
                *ms += i64::try_from(started.elapsed().as_millis()).unwrap_or(0);
            }

            run.sent += 1;
            run.waiting.spawn(async move {
                let outcome = match sent {
                    Ok(delivery) => delivery.wait().await,
                    Err(error) => Err(error),
                };
                event.print_event(&outcome)?;
                Ok(outcome.is_ok())
            });

            while let Some(Ok(is_acknowledged)) = run.waiting.try_join_next() {
                run.acknowledged += u64::from(is_acknowledged?);
            }
            throttler.wait_if_ahead(run.sent).await;
        }
        Ok(())
    }
}

struct Progress {
    sent: u64,
    acknowledged: u64,
    /// Each task prints the event of a record, and returns whether it was acknowledged.
    waiting: JoinSet<std::io::Result<bool>>,
}

struct Event {
    topic: String,
    key: Option<String>,
    value: String,
}

impl Event {
    fn print_event(&self, outcome: &Result<RecordMetadata, Error>) -> std::io::Result<()> {
        let Self { topic, key, value } = self;
        match outcome {
            Ok(delivered) => print_event(
                "producer_send_success",
                json!({
                    "key": key, "value": value, "topic": topic, "partition": delivered.partition,
                    "offset": delivered.offset.unwrap_or(-1),
                }),
            ),
            Err(error) => {
                let exception = format!(
                    "class org.apache.kafka.common.errors.{}",
                    errors::class(error)
                );
                let message = match error.code() {
                    Some(ErrorCode::INVALID_TOPIC_EXCEPTION) => {
                        format!("Invalid topics: [{topic}]")
                    }
                    _ => errors::message(error),
                };
                complain!("WARN {topic}: {message}");
                print_event(
                    "producer_send_error",
                    json!({
                        "key": key, "value": value, "topic": topic, "exception": exception, "message": message,
                    }),
                )
            }
        }
    }
}
