//! `kafka-console-producer`: each line of standard input is a record.
//!
//! As with Kafka's tool, a record that cannot be delivered is reported on standard error and the
//! exit code stays 0, unless `--sync` waits for each.
mod reader;

use super::{
    Outcome, Stop, client, errors,
    options::{Arguments, BOOTSTRAP_SERVER, Options, flag, maybe_value, value},
};
use ::client::{
    Producer,
    producer::{Delivery, Record},
};
use client::Pairs;
use reader::{LineReader, ParsedLine};
use std::{
    collections::VecDeque,
    io::{self, IsTerminal, Write},
    sync::Arc,
    time::Duration,
};
use terminal::{Input, Interrupt, Step, ready, stdin_file, with_causes};

pub(super) static OPTIONS: Options = Options {
    about: "This tool helps to read data from standard input and publish it to Kafka.",
    options: &[&[
        value("topic", "String: topic", "The topic to send to."),
        BOOTSTRAP_SERVER,
        flag("sync", "Wait for each record before the next is sent."),
        maybe_value(
            "compression-codec",
            "String: compression-codec",
            "none, gzip (if none is named), snappy, lz4 or zstd.",
        ),
        value(
            "batch-size",
            "Integer: size",
            "The setting batch.size. (default: 16384)",
        ),
        value(
            "message-send-max-retries",
            "Integer",
            "The setting retries. (default: 3)",
        ),
        value(
            "retry-backoff-ms",
            "Long",
            "The setting retry.backoff.ms. (default: 100)",
        ),
        value(
            "timeout",
            "Long: timeout_ms",
            "The setting linger.ms. (default: 1000)",
        ),
        value(
            "request-required-acks",
            "String: request required acks",
            "The setting acks. (default: -1)",
        ),
        value(
            "request-timeout-ms",
            "Integer: request timeout ms",
            "The setting request.timeout.ms. (default: 1500)",
        ),
        value(
            "metadata-expiry-ms",
            "Long: metadata expiration interval",
            "The setting metadata.max.age.ms. (default: 300000)",
        ),
        value(
            "max-block-ms",
            "Long: max block on send",
            "The setting max.block.ms. (default: 60000)",
        ),
        value(
            "max-memory-bytes",
            "Long: total memory in bytes",
            "The setting buffer.memory. (default: 33554432)",
        ),
        value(
            "max-partition-memory-bytes",
            "Integer: memory in bytes per partition",
            "The old name of --batch-size.",
        ),
        value(
            "line-reader",
            "String: reader_class",
            "The class that reads lines. Only Kafka's default reader is supported.",
        ),
        value(
            "socket-buffer-size",
            "Integer: size",
            "The setting send.buffer.bytes. (default: 102400)",
        ),
        value(
            "property",
            "String: prop",
            "The old name of --reader-property.",
        ),
        value(
            "reader-property",
            "String: prop",
            "How lines are read, as KEY=VALUE: parse.key, key.separator, parse.headers, \
             headers.delimiter, headers.separator, headers.key.separator, null.marker, \
             ignore.error; topic, in the place of --topic.",
        ),
        value(
            "reader-config",
            "String: config file",
            "A file of such properties.",
        ),
        value(
            "producer-property",
            "String: producer_prop",
            "The old name of --command-property.",
        ),
        value(
            "command-property",
            "String: producer_prop",
            "A setting of the producer, as KEY=VALUE.",
        ),
        value(
            "producer.config",
            "String: config file",
            "The old name of --command-config.",
        ),
        value(
            "command-config",
            "String: config file",
            "A file of settings of the producer.",
        ),
    ]],
};

/// An option, the setting that it gives, and what that is where neither the option nor a property
/// says.
const SETTINGS: &[(&str, &str, &str)] = &[
    ("timeout", "linger.ms", "1000"),
    ("request-required-acks", "acks", "-1"),
    ("request-timeout-ms", "request.timeout.ms", "1500"),
    ("message-send-max-retries", "retries", "3"),
    ("retry-backoff-ms", "retry.backoff.ms", "100"),
    ("socket-buffer-size", "send.buffer.bytes", "102400"),
    ("max-memory-bytes", "buffer.memory", "33554432"),
    ("batch-size", "batch.size", "16384"),
    ("max-partition-memory-bytes", "batch.size", "16384"),
    ("metadata-expiry-ms", "metadata.max.age.ms", "300000"),
    ("max-block-ms", "max.block.ms", "60000"),
];

const READERS: &[&str] = &[
    "org.apache.kafka.tools.LineMessageReader",
    "kafka.tools.ConsoleProducer$LineMessageReader",
];

/// Maximum time after a signal in which lines that were already read are still given to the
/// producer.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) fn run(words: &[String]) -> Outcome {
    let mut args = OPTIONS.parse_or_usage(words)?;
    args.require_all(&["topic"])?;
    args.rename(&[
        ("producer-property", "command-property"),
        ("producer.config", "command-config"),
        ("property", "reader-property"),
    ])?;

    if args.has("max-partition-memory-bytes") {
        tell!(
            "Warning: --max-partition-memory-bytes is deprecated and will be removed in Apache \
             Kafka 5.0. Use --batch-size instead."
        );
    }

    client::check_servers(&args)?;
    if let Some(other) = args
        .get("line-reader")?
        .filter(|class| !READERS.contains(class))
    {
        return Err(Stop::Failed(format!(
            "java.lang.ClassNotFoundException: {other}: only {} is there",
            READERS[0]
        )));
    }

    let mut lines = reader_properties(&args)?;
    let reader = LineReader::new(&lines).map_err(Stop::Failed)?;
    let topic = lines.remove("topic").unwrap_or_default();
    let properties = producer_properties(&args)?;
    super::block_on(async {
        let producer = client::producer(properties, "console-producer").await?;
        let mut interrupt =
            Interrupt::listen().map_err(|error| Stop::Failed(with_causes(&error)))?;
        let mut sender = LineSender {
            producer: &producer,
            topic: &topic,
            sync: args.has("sync"),
            waiting: VecDeque::new(),
        };
        let sending = sender.all(reader, interrupt.clone());
        let drain_timeout = async {
            let exit = interrupt.wait().await;
            tokio::time::sleep(DRAIN_TIMEOUT).await;
            exit
        };
        let sent = tokio::select! {
            sent = sending => sent,
            exit = drain_timeout => Err(Stop::Quietly(exit as u8)),
        };

        // What was read before an error in the input, or a signal, is delivered.
        let _ = producer.flush().await;
        sender.print_failures();
        sent
    })
}

fn reader_properties(args: &Arguments) -> Result<Pairs, Stop> {
    let mut properties = client::read_properties(args.get("reader-config")?)?;
    // A property may name another topic, as it is the reader that makes records.
    properties.insert("topic".to_owned(), args.require("topic")?.to_owned());
    properties.extend(client::key_values(args.all("reader-property")));
    Ok(properties)
}

fn producer_properties(args: &Arguments) -> Result<Pairs, Stop> {
    let mut properties = client::read_properties(args.get("command-config")?)?;
    properties.extend(client::key_values(args.all("command-property")));
    let mut set = |key: &str, value: &str| properties.insert(key.to_owned(), value.to_owned());
    set("bootstrap.servers", args.require("bootstrap-server")?);

    let codec = args
        .get("compression-codec")?
        .filter(|codec| !codec.is_empty());
    set(
        "compression.type",
        codec.unwrap_or(if args.has("compression-codec") {
            "gzip"
        } else {
            "none"
        }),
    );

    for (option, key, default) in SETTINGS {
        match args.get(option)? {
            Some(value) => {
                if *option != "request-required-acks" {
                    args.number::<i64>(option)?;
                }
                properties.insert((*key).to_owned(), value.to_owned());
            }
            None => {
                properties
                    .entry((*key).to_owned())
                    .or_insert_with(|| (*default).to_owned());
            }
        }
    }
    Ok(properties)
}

struct LineSender<'a> {
    producer: &'a Producer,
    topic: &'a str,
    sync: bool,
    /// Records in flight, with the sizes of key and value for the error message.
    waiting: VecDeque<(Delivery, Option<usize>, Option<usize>)>,
}

impl LineSender<'_> {
    async fn all(&mut self, mut reader: LineReader, mut interrupt: Interrupt) -> Outcome {
        let prompts = io::stdin().is_terminal() && io::stdout().is_terminal();
        let prompt = || match prompts {
            true => write!(io::stdout(), ">").and_then(|()| io::stdout().flush()),
            false => Ok(()),
        };
        let broken =
            |error: io::Error| Stop::Failed(format!("cannot read standard input: {error}"));
        let mut input = Input::new(Arc::new(stdin_file().map_err(broken)?));
        let mut used = 0;
        prompt()?;

        loop {
            tokio::select! {
                biased;
                exit = interrupt.wait() => return Err(Stop::Quietly(exit as u8)),
                ready = ready(&input.source) => ready.map_err(broken)?,
            }
            let chunk = match input.records(used, b"\n").map_err(broken)? {
                Step::Records(chunk) => chunk,
                Step::Unfinished => {
                    used = 0;
                    continue;
                }
                Step::End => return Ok(()),
            };
            used = chunk.len();
            for line in reader::lines(chunk) {
                let parsed = reader.parse(line).map_err(Stop::Failed)?;
                self.send(&parsed).await?;
                prompt()?;
            }

            self.print_failures();
            // Lets the runtime handle a signal.
            tokio::task::yield_now().await;
        }
    }

    async fn send(&mut self, parsed: &ParsedLine<'_>) -> Outcome {
        let record = Record {
            topic: self.topic,
            key: parsed.key,
            value: parsed.value,
            headers: &parsed.headers,
            ..Record::default()
        };

        let key = parsed.key.map(<[u8]>::len);
        let value = parsed.value.map(<[u8]>::len);
        match self.producer.send(record).await {
            Ok(delivery) if self.sync => {
                delivery
                    .wait()
                    .await
                    .map_err(|error| Stop::Failed(errors::exception(&error)))?;
            }
            Ok(delivery) => self.waiting.push_back((delivery, key, value)),
            Err(error) if self.sync => return Err(Stop::Failed(errors::exception(&error))),
            Err(error) => print_failure(self.topic, key, value, &error),
        }
        Ok(())
    }

    fn print_failures(&mut self) {
        while let Some(outcome) = self
            .waiting
            .front()
            .and_then(|(delivery, _, _)| delivery.outcome())
        {
            let (_, key, value) = self.waiting.pop_front().expect("it is in front");
            if let Err(error) = outcome {
                print_failure(self.topic, key, value, &error);
            }
        }
    }
}

fn print_failure(topic: &str, key: Option<usize>, value: Option<usize>, error: &::client::Error) {
    let size = |length: Option<usize>| {
        length.map_or_else(|| "null".to_owned(), |length| format!("{length} bytes"))
    };
    let key = size(key);
    let value = size(value);
    complain!(
        "ERROR Error when sending message to topic {topic} with key: {key}, value: {value} with \
         error: {}",
        errors::exception(error)
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    fn properties(line: &str) -> Pairs {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        producer_properties(&OPTIONS.parse(&words).unwrap()).unwrap()
    }

    #[test]
    fn options_go_before_properties_and_these_before_defaults() {
        for (line, key, expected) in [
            ("", "linger.ms", "1000"),
            ("--command-property linger.ms=7", "linger.ms", "7"),
            (
                "--command-property linger.ms=7 --timeout 9",
                "linger.ms",
                "9",
            ),
            ("--batch-size 5", "batch.size", "5"),
            (
                "--batch-size 5 --max-partition-memory-bytes 6",
                "batch.size",
                "6",
            ),
            (
                "--command-property compression.type=lz4",
                "compression.type",
                "none",
            ),
            ("--compression-codec", "compression.type", "gzip"),
            ("--compression-codec zstd", "compression.type", "zstd"),
        ] {
            let found = properties(format!("--topic t --bootstrap-server b:1 {line}").trim_end());
            assert_eq!(found.get(key).map(String::as_str), Some(expected), "{line}");
        }
    }
}
