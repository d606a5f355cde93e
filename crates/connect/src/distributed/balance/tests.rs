//! `tests/data/group` has the answers of Apache Kafka Connect's own classes.
//! `interop/connect/GroupAnswers.java` records them.
mod simulation;

use super::{
    assignor::{Assignor, Decision, Round, Share},
    messages::{Assignment, MalformedMessage, Metadata, Protocol},
    *,
};
use crate::{distributed::part::Part, herder::TaskId};
use bytes::Bytes;
use serde_json::Value;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

const MESSAGES: &str = include_str!("../../../tests/data/group/messages.jsonl");
const EAGER: &str = include_str!("../../../tests/data/group/eager.jsonl");
const ROUNDS: &str = include_str!("../../../tests/data/group/rounds.jsonl");

fn lines(text: &str) -> impl Iterator<Item = Value> {
    text.lines().map(|line| serde_json::from_str(line).unwrap())
}

/// Reads `a b-0`: a connector and a task of another one.
fn parts<T: FromIterator<Part>>(text: &Value) -> T {
    let part = |text: &str| match text.rsplit_once('-') {
        Some((connector, task)) => Part::Task(TaskId {
            connector: connector.to_owned(),
            task: task.parse().unwrap(),
        }),
        None => Part::Connector(text.to_owned()),
    };
    text.as_str()
        .unwrap()
        .split_whitespace()
        .map(part)
        .collect()
}

fn sorted(mut parts: Vec<Part>) -> Vec<Part> {
    parts.sort();
    parts
}

#[test]
fn messages_have_the_bytes_of_kafka_connect() {
    let task = |connector: &str, task| {
        Part::Task(TaskId {
            connector: connector.to_owned(),
            task,
        })
    };
    let connector = |name: &str| Part::Connector(name.to_owned());
    let assignment = |protocol| {
        let is_eager = protocol == Protocol::Eager;
        Assignment {
            is_mismatch: false,
            leader: "w1".to_owned(),
            leader_url: "http://h:1/".to_owned(),
            config_offset: 5,
            assigned: vec![
                connector("a"),
                task("a", 0),
                task("a", 1),
                connector("b"),
                task("c-ä", 2),
            ],
            revoked: if is_eager {
                Vec::new()
            } else {
                vec![connector("d"), task("b", 0)]
            },
            delay: Duration::from_secs(if is_eager { 0 } else { 300 }),
        }
    };

    for line in lines(MESSAGES) {
        let protocol = match line["version"].as_i64() {
            Some(0) => Protocol::Eager,
            Some(1) => Protocol::Compatible,
            _ => Protocol::Sessioned,
        };
        let digits = line["hex"].as_str().unwrap().as_bytes();
        let byte =
            |digits: &[u8]| u8::from_str_radix(std::str::from_utf8(digits).unwrap(), 16).unwrap();
        let theirs: Bytes = digits.chunks(2).map(byte).collect();
        let url = "http://h:1/".to_owned();
        let metadata = match line["what"].as_str().unwrap() {
            "assignment" => {
                assert_eq!(assignment(protocol).encode(protocol), theirs, "{line}");
                assert_eq!(
                    Assignment::decode(theirs),
                    Ok(assignment(protocol)),
                    "{line}"
                );
                continue;
            }
            "first metadata" => Metadata {
                url,
                config_offset: -1,
                runs: None,
            },
            _ if protocol == Protocol::Eager => Metadata {
                url,
                config_offset: 5,
                runs: None,
            },
            _ => Metadata {
                url,
                config_offset: 5,
                runs: Some(assignment(protocol)),
            },
        };
        assert_eq!(metadata.encode(protocol), theirs, "{line}");

        for length in 0..theirs.len() {
            // Kafka Connect takes fields that it added later as missing.
            let is_without_runs = length == metadata.encode(Protocol::Eager).len();
            assert_eq!(
                Metadata::decode(theirs.slice(..length)).is_ok(),
                is_without_runs,
                "{line} {length}"
            );
        }
        assert_eq!(Metadata::decode(theirs), Ok(metadata), "{line}");
    }

    assert_eq!(
        Assignment::decode(Bytes::from_static(b"\xff\xff")),
        Err(MalformedMessage)
    );
}

#[test]
fn protocols_are_offered_best_first() {
    let offered = |protocol: Protocol| protocol.and_older().map(Protocol::name).collect::<Vec<_>>();
    assert_eq!(
        offered(Protocol::Sessioned),
        ["sessioned", "compatible", "default"]
    );
    assert_eq!(offered(Protocol::Eager), ["default"]);
    assert_eq!(Protocol::named("compatible"), Some(Protocol::Compatible));
    assert_eq!(Protocol::named("range"), None);
}

#[test]
fn eager_rounds_end_as_in_kafka_connect() {
    for case in lines(EAGER) {
        let given = case["given"].as_object().unwrap();
        let members = given.keys().cloned().collect();
        let expected: BTreeMap<_, _> = given
            .iter()
            .map(|(member, given)| (member.clone(), sorted(parts(given))))
            .collect();
        let ours = eager::assign(&parts(&case["configured"]), &members);
        let ours: BTreeMap<_, _> = ours
            .into_iter()
            .map(|(member, parts)| (member, sorted(parts)))
            .collect();
        assert_eq!(ours, expected, "{case}");
    }
}

#[test]
fn rounds_end_as_in_kafka_connect() {
    let start = Instant::now();
    let number = |line: &Value, field: &str| line[field].as_i64().unwrap();
    let mut assignor = Assignor::new(Duration::ZERO);
    for line in lines(ROUNDS) {
        let generation = number(&line, "generation") as i32;
        if generation == 1 {
            assignor = Assignor::new(Duration::from_millis(number(&line, "max_delay") as u64));
        }

        let members = line["runs"].as_object().unwrap().iter();
        let round = Round {
            generation,
            last_completed: Some(number(&line, "completed") as i32)
                .filter(|generation| *generation > 0),
            configured: parts(&line["configured"]),
            members: members
                .map(|(member, runs)| (member.clone(), parts(runs)))
                .collect(),
        };

        let now = start + Duration::from_millis(number(&line, "now") as u64);
        let mut ours = assignor.assign(now, &round, &BTreeMap::new());
        for share in ours.members.values_mut() {
            share.runs.sort();
            share.starts.sort();
        }

        let share = |(member, given): (&String, &Value)| {
            let [starts, stops, runs] = [0, 1, 2].map(|index| sorted(parts(&given[index])));
            (
                member.clone(),
                Share {
                    starts,
                    stops,
                    runs,
                },
            )
        };

        let theirs = Decision {
            members: line["given"]
                .as_object()
                .unwrap()
                .iter()
                .map(share)
                .collect(),
            delay: Duration::from_millis(number(&line, "delay") as u64),
        };
        assert_eq!(ours, theirs, "{line}");
    }
}
