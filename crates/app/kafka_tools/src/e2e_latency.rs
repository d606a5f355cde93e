//! `kafka-e2e-latency`: sends records one by one, and measures how long each takes to come back.
//!
//! Kafka's tool commits offsets for a group that it makes up; this one reads partitions and leaves
//! no group.
use super::{
    Outcome, Stop, client,
    options::{Arguments, BOOTSTRAP_SERVER, Options, maybe_value, value},
};
use ::client::{
    Admin, Consumer, Producer,
    admin::{CreateOptions, NewTopic},
    consumer::{End, OnOutOfRange, Start},
    producer::{self, Acks},
};
use inspect::load::latency::{self, ClosedLoop};
use std::{io::Write, time::Duration};
use terminal::ForPeople;

pub(super) static OPTIONS: Options = Options {
    about: "This tool measures end-to-end latency in Kafka by sending messages and timing their \
         reception.",
    options: &[&[
        BOOTSTRAP_SERVER,
        value(
            "topic",
            "String: topic-name",
            "The topic to use; it is created if it does not exist.",
        ),
        value("num-records", "Integer: count", "How many records to send."),
        value(
            "producer-acks",
            "String: producer-acks",
            "The setting acks: 1 or all.",
        ),
        value("record-size", "Integer: bytes", "Bytes of each value."),
        maybe_value(
            "record-key-size",
            "Integer: bytes",
            "Bytes of each key. (default: 0)",
        ),
        maybe_value(
            "record-header-key-size",
            "Integer: bytes",
            "Bytes of each header's key. (default: 0)",
        ),
        maybe_value(
            "record-header-size",
            "Integer: bytes",
            "Bytes of each header's value; -1 for none. (default: 0)",
        ),
        maybe_value(
            "num-headers",
            "Integer: count",
            "How many headers a record has. (default: 0)",
        ),
        maybe_value(
            "command-config",
            "String: config-file",
            "A file of settings of the clients.",
        ),
    ]],
};

const REQUIRED: &[&str] = &[
    "bootstrap-server",
    "topic",
    "num-records",
    "producer-acks",
    "record-size",
];

pub(super) fn run(words: &[String]) -> Outcome {
    let words = named(words)?;
    let args = OPTIONS.parse_or_usage(&words)?;
    args.require_all(REQUIRED)?;
    let acks = match args.require("producer-acks")? {
        "1" => Acks::Leader,
        "all" => Acks::All,
        _ => {
            return Err(args.usage_error(
                "Invalid value for --producer-acks. Latency testing requires synchronous \
                 acknowledgement. Please use '1' or 'all'.",
            ));
        }
    };
    let workload = workload(&args)?;
    super::block_on(measure(&workload, &args, acks))
}

/// Words by position, as they were before Kafka 4.2, become options.
fn named(words: &[String]) -> Result<Vec<String>, Stop> {
    let is_named = words.iter().any(|word| {
        REQUIRED
            .iter()
            .any(|name| word.strip_prefix("--") == Some(name))
    });
    if words.is_empty() || is_named {
        return Ok(words.to_vec());
    }

    if !(5..=6).contains(&words.len()) {
        return Err(Stop::Failed(format!(
            "Invalid number of arguments. Expected 5 or 6 positional arguments, but got {}. \
             Usage: bootstrap-server topic num-records producer-acks record-size [optional] \
             command-config",
            words.len()
        )));
    }

    tell!(
        "WARNING: Positional argument usage is deprecated and will be removed in Apache Kafka \
         5.0. Please use named arguments instead: --bootstrap-server, --topic, --num-records, \
         --producer-acks, --record-size, --command-config"
    );

    let names = REQUIRED.iter().chain(&["command-config"]);
    Ok(names
        .zip(words)
        .flat_map(|(name, word)| [format!("--{name}"), word.clone()])
        .collect())
}

fn workload(args: &Arguments) -> Result<ClosedLoop, Stop> {
    let number = |name: &str, minimum: i32, must: &str| {
        let found: i32 = args.number(name)?.unwrap_or(0);
        match found >= minimum {
            true => Ok(found),
            false => Err(args.usage_error(format!("Value for --{name} must be a {must}."))),
        }
    };

    let natural = |name: &str| {
        number(name, 0, "non-negative integer").map(|found| usize::try_from(found).unwrap_or(0))
    };
    let records = usize::try_from(number("num-records", 1, "positive integer")?).unwrap_or(0);
    let value = natural("record-size")?;
    let key = natural("record-key-size")?;
    let header_key = natural("record-header-key-size")?;
    let header_value = number(
        "record-header-size",
        -1,
        "non-negative integer or -1 for null header value",
    )?;
    let headers = natural("num-headers")?;

    Ok(ClosedLoop {
        records,
        key_size: key,
        value_size: value,
        headers,
        header_key_size: header_key,
        header_value_size: usize::try_from(header_value).ok(),
    })
}

async fn measure(workload: &ClosedLoop, args: &Arguments, acks: Acks) -> Outcome {
    let topic = args.require("topic")?;
    let mut properties = client::read_properties(args.get("command-config")?)?;
    properties.insert(
        "bootstrap.servers".to_owned(),
        args.require("bootstrap-server")?.to_owned(),
    );

    let mut config = client::default_config("mainstem-tools");
    let mut producer = producer::Config::default();
    let mut consumer = client::java_consumer_config();
    client::apply(properties.clone(), |properties| {
        properties.apply_to_consumer(&mut config, &mut consumer)
    })?;
    client::apply(properties, |properties| {
        properties.apply_to_producer(&mut config, &mut producer)
    })?;
    producer.linger = Duration::ZERO;
    producer.acks = acks;
    consumer.max_wait = Duration::ZERO;
    consumer.on_out_of_range = OnOutOfRange::Latest;

    let cluster = client::connect(config).await?;
    let admin = Admin::new(&cluster);
    if !admin
        .list_topics()
        .await?
        .iter()
        .any(|known| &*known.name == topic)
    {
        create(&admin, topic).await?;
    }

    let mut consumer = Consumer::new(&cluster, consumer);
    consumer
        .assign_topic(topic, &[], Start::Latest, End::Never)
        .await?;

    let mut latencies = Vec::new();
    let observe = |number: usize, elapsed: Duration| -> Outcome {
        if number.is_multiple_of(1000) {
            writeln!(
                ForPeople::stdout(),
                "{number}\t{}",
                java::double_to_string(elapsed.as_secs_f64() * 1000.0)
            )?;
        }
        latencies.push(elapsed);
        Ok(())
    };
    let producer = Producer::new(&cluster, producer);
    workload
        .run(topic, &producer, &mut consumer, observe)
        .await?;

    report(&mut ForPeople::stdout(), latencies)
}

impl From<latency::Error> for Stop {
    fn from(error: latency::Error) -> Self {
        Self::Failed(match error {
            latency::Error::Client(error) => return error.into(),
            latency::Error::Timeout { timeout, .. } => format!(
                "poll() timed out before finding a result (timeout:[{}ms])",
                timeout.as_millis()
            ),
            latency::Error::UnexpectedCount(count) => {
                format!("Only one result was expected during this test. We found [{count}]")
            }
            latency::Error::Mismatch(_) => error.to_string(),
        })
    }
}

async fn create(admin: &Admin, topic: &str) -> Outcome {
    tell!(
        "Topic \"{topic}\" does not exist. Will create topic with 1 partition(s) and replication \
         factor = 1"
    );
    let wanted = NewTopic {
        name: topic.to_owned(),
        partitions: Some(1),
        replication_factor: Some(1),
        assignment: Vec::new(),
        configs: Vec::new(),
    };
    admin
        .create_topic(&wanted, CreateOptions::default())
        .await
        .map(drop)
        .map_err(|error| {
            tell!("Creation of topic {topic} failed");
            error.into()
        })
}

fn report(out: &mut impl Write, mut latencies: Vec<Duration>) -> Outcome {
    let total: Duration = latencies.iter().sum();
    writeln!(
        out,
        "Avg latency: {:.4} ms",
        total.as_secs_f64() * 1000.0 / latencies.len() as f64
    )?;
    latencies.sort_unstable();
    let at = |part: f64| latencies[(latencies.len() as f64 * part) as usize].as_millis();
    let p50 = at(0.5);
    let p99 = at(0.99);
    let p999 = at(0.999);
    Ok(writeln!(
        out,
        "Percentiles: 50th = {p50}, 99th = {p99}, 99.9th = {p999}"
    )?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        line.split(' ')
            .filter(|word| !word.is_empty())
            .map(str::to_owned)
            .collect()
    }

    #[test]
    fn words_by_position_become_options() {
        for (line, expected) in [
            (
                "b t 5 1 9",
                Ok(
                    "--bootstrap-server b --topic t --num-records 5 --producer-acks 1 \
                     --record-size 9",
                ),
            ),
            (
                "b t 5 1 9 f",
                Ok(
                    "--bootstrap-server b --topic t --num-records 5 --producer-acks 1 \
                     --record-size 9 --command-config f",
                ),
            ),
            ("--topic t", Ok("--topic t")),
            ("", Ok("")),
            ("b t", Err("Invalid number of arguments")),
        ] {
            match (named(&words(line)), expected) {
                (Ok(found), Ok(expected)) => assert_eq!(found, words(expected), "{line}"),
                (Err(stop), Err(part)) => assert!(stop.message().starts_with(part), "{line}"),
                (found, _) => panic!("{line}: {found:?}"),
            }
        }
    }

    #[test]
    fn latencies_are_reported() {
        let mut out = Vec::new();
        report(&mut out, (1..=1000).map(Duration::from_millis).collect()).unwrap();
        let expected =
            "Avg latency: 500.5000 ms\nPercentiles: 50th = 501, 99th = 991, 99.9th = 1000\n";
        assert_eq!(String::from_utf8(out).unwrap(), expected);
    }
}
