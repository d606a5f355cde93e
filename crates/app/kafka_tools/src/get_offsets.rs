//! `kafka-get-offsets`: the offsets of partitions at a point in time, as `TOPIC:PARTITION:OFFSET`.
use super::{
    Outcome, Stop, client, errors,
    options::{Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Options, flag, split, value},
    render::pattern,
};
use ::client::{
    TopicPartition, TopicPattern,
    admin::{IsolationLevel, OffsetSpec},
};
use base::CollectOrdered;
use std::{
    collections::{BTreeMap, BTreeSet},
    io::Write,
};
use terminal::ForPeople;

pub(super) static OPTIONS: Options = Options {
    about: "An interactive shell for getting topic-partition offsets.",
    options: &[&[
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        value(
            "topic-partitions",
            "String: topic1:1,topic2:0-3,topic3,topic4:5-,topic5:-3",
            "Expressions of topics, each with a partition or a range of which the end is \
             exclusive.",
        ),
        value(
            "topic",
            "String: topic",
            "A regular expression of topics. Default: all.",
        ),
        value(
            "partitions",
            "String: partition ids",
            "Comma-separated partitions. Default: all.",
        ),
        value(
            "time",
            "String: <timestamp> / -1 or latest / -2 or earliest / -3 or max-timestamp / -4 or \
             earliest-local / -5 or latest-tiered / -6 or earliest-pending-upload",
            "Which offset: by its name, or that of the first record at or after a time in \
             milliseconds. (default: latest)",
        ),
        flag("exclude-internal-topics", "Exclude internal topics."),
    ]],
};

pub(super) fn run(words: &[String]) -> Outcome {
    let to_tool_error = |stop| match stop {
        Stop::Failed(message) => Stop::Failed(format!("Error occurred: {message}")),
        other => other,
    };
    let args = OPTIONS.parse(words).map_err(to_tool_error)?;
    args.require_all(&["bootstrap-server"])?;
    client::check_servers(&args)?;
    super::block_on(async { print(&args).await.map_err(to_tool_error) })
}

/// Which partitions: those of a topic that matches whole, from one number up to another, exclusive.
struct Rule {
    topic: TopicPattern,
    partitions: Partitions,
}

enum Partitions {
    Range(i32, i32),
    /// Empty for all.
    These(Vec<i32>),
}

impl Rule {
    fn matches(&self, topic: &str, partition: i32) -> Result<bool, Stop> {
        let in_partitions = match &self.partitions {
            Partitions::Range(from, to) => (*from..*to).contains(&partition),
            Partitions::These(these) => these.is_empty() || these.contains(&partition),
        };
        Ok(in_partitions && self.topic.is_match(topic)?)
    }
}

fn rules(args: &Arguments) -> Result<Vec<Rule>, Stop> {
    if let Some(list) = args.get("topic-partitions")? {
        if args.count(&["topic", "partitions"]) > 0 {
            return Err(Stop::failed(
                "--topic-partitions cannot be used with --topic or --partitions",
            ));
        }
        return split(list, ',').into_iter().map(rule).collect();
    }

    let text = args.get("partitions")?.unwrap_or_default();
    let ids = if text.is_empty() {
        Vec::new()
    } else {
        split(text, ',')
    };
    let these: Result<Vec<i32>, _> = ids.into_iter().map(str::parse).collect();
    let these = these.map_err(|_| {
        Stop::Failed(format!(
            "--partitions expects a comma separated list of numeric partition ids, but received: \
             {text}"
        ))
    })?;
    let topic = pattern(args.get("topic")?.unwrap_or(".*"))?;
    Ok(vec![Rule {
        topic,
        partitions: Partitions::These(these),
    }])
}

/// `TOPIC`, `TOPIC:1`, `TOPIC:1-3`, `TOPIC:1-`, `TOPIC:-3`; the topic may be empty.
fn rule(text: &str) -> Result<Rule, Stop> {
    let invalid = || Stop::Failed(format!("Invalid rule specification: {text}"));
    let (topic, partitions) = text.split_once(':').unwrap_or((text, ""));
    let bound = |number: &str, open: i32| match number {
        "" => Ok(open),
        number if number.bytes().all(|byte| byte.is_ascii_digit()) => {
            number.parse().map_err(|_| invalid())
        }
        _ => Err(invalid()),
    };

    let partitions = match partitions.split_once('-') {
        Some((from, to)) => Partitions::Range(bound(from, 0)?, bound(to, i32::MAX)?),
        None if partitions.is_empty() => Partitions::These(Vec::new()),
        None => Partitions::These(vec![bound(partitions, 0)?]),
    };
    Ok(Rule {
        topic: pattern(if topic.is_empty() { ".*" } else { topic })?,
        partitions,
    })
}

/// `None` for a negative number that is not one of the special timestamps.
fn offset_spec(text: &str) -> Result<Option<OffsetSpec>, Stop> {
    if text.parse::<i64>().is_ok_and(|number| number < -6) {
        return Ok(None);
    }
    let is_word = !text.bytes().any(|byte| byte.is_ascii_uppercase());
    text.parse()
        .ok()
        .filter(|_| is_word)
        .map(Some)
        .ok_or_else(|| {
            Stop::Failed(format!(
                "Malformed time argument {text}. Please use -1 or latest / -2 or earliest / -3 or \
             max-timestamp / -4 or earliest-local / -5 or latest-tiered / -6 or \
             earliest-pending-upload, or a specified long format timestamp"
            ))
        })
}

async fn print(args: &Arguments) -> Outcome {
    let spec = offset_spec(args.get("time")?.unwrap_or("latest"))?;
    let rules = rules(args)?;
    let admin = client::admin(args).await?;
    let mut requested = BTreeSet::new();
    for topic in admin.list_topics().await? {
        if topic.internal && args.has("exclude-internal-topics") {
            continue;
        }
        for partition in &topic.partitions {
            for rule in &rules {
                if rule.matches(&topic.name, partition.index)? {
                    requested.insert(TopicPartition::new(topic.name.clone(), partition.index));
                }
            }
        }
    }

    if requested.is_empty() {
        return Err(Stop::failed(
            "Could not match any topic-partitions with the specified filters",
        ));
    }

    let skip = |partition: &str, error: &str| {
        complain!("Skip getting offsets for topic-partition {partition} due to error: {error}");
    };
    let Some(spec) = spec else {
        let unsupported = "org.apache.kafka.common.errors.UnsupportedVersionException: The version of API is \
             not supported.";
        requested
            .iter()
            .for_each(|at| skip(&format!("{}-{}", at.topic, at.partition), unsupported));
        return Ok(());
    };

    let requested = requested.into_iter().map(|at| (at, spec)).collect_map();
    let mut offsets = BTreeMap::new();
    for (at, result) in admin
        .list_offsets(&requested, IsolationLevel::ReadUncommitted)
        .await
    {
        let name = format!("{}-{}", at.topic, at.partition);
        match result {
            Ok(found) => {
                offsets.extend(
                    found
                        .offset
                        .map(|offset| (name, format!("{}:{}:{offset}", at.topic, at.partition))),
                );
            }
            Err(error) => skip(&name, &errors::exception(&error)),
        }
    }

    let out = &mut ForPeople::stdout();
    for line in offsets.values() {
        writeln!(out, "{line}")?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_choose_partitions() {
        for (text, yes, no) in [
            ("a", &[("a", 0), ("a", 9)][..], &[("b", 0), ("ab", 0)][..]),
            ("a.*:1", &[("ab", 1)], &[("ab", 0), ("b", 1)]),
            (":1-3", &[("x", 1), ("x", 2)], &[("x", 0), ("x", 3)]),
            ("a:2-", &[("a", 2), ("a", 7)], &[("a", 1)]),
            ("a:-2", &[("a", 0), ("a", 1)], &[("a", 2)]),
        ] {
            let rule = rule(text).unwrap();
            let matches =
                |(topic, partition): &(&str, i32)| rule.matches(topic, *partition).unwrap();
            assert!(yes.iter().all(matches), "{text}");
            assert!(!no.iter().any(matches), "{text}");
        }

        assert_eq!(
            rule("a:x")
                .err()
                .map(|stop| stop.message().to_owned())
                .as_deref(),
            Some("Invalid rule specification: a:x")
        );
    }
}
