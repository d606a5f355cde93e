//! The REST API beside that of Apache Kafka Connect 4.3.1: about 150 calls that people make, with
//! its recorded answers.
//!
//! `kafka.jsonl` has a call a line. `until` repeats a call until its answer is right. `ours` is the
//! status, or the status and the message, where ours is another on purpose: a wrong request is the
//! client's mistake, and not an internal error.
//!
//! Answers may say more than Kafka's. Versions, documentation and what recommends classes are not
//! compared.

use connect::{Connect, catalogue::Catalogue, config_def::Settings};
use connectors::file;
use serde_json::Value;
use std::{
    fs,
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    time::{Duration, Instant},
};
use testkit::TestBroker;
use tokio::{net::TcpListener, runtime::Runtime};

/// How long an answer may take that `until` waits for.
const LIMIT: Duration = Duration::from_secs(60);

/// What is different in each program or run.
const NOT_COMPARED: &[&str] = &[
    "commit",
    "documentation",
    "kafka_cluster_id",
    "last_modified",
    "recommended_values",
    "task.class",
    "trace",
    "version",
];

/// Settings of Kafka's that this worker does not have: it has one version of each plug-in.
fn is_absent(name: &str) -> bool {
    name.ends_with(".plugin.version")
}

/// Whether a place has the default of a setting that differs from Kafka's on purpose, and ours is
/// the expected one.
fn is_safer_default(place: &str, ours: &Value) -> bool {
    place.contains(".replace.null.with.default]") && ours == "false"
}

struct Answer {
    status: u64,
    head: String,
    body: String,
}

fn ask(address: SocketAddr, call: &str, body: Option<&str>) -> Answer {
    let mut stream = TcpStream::connect(address).unwrap();
    let kind = if body.is_some() {
        "Content-Type: application/json\r\n"
    } else {
        ""
    };
    let body = body.unwrap_or_default();
    let length = body.len();
    write!(
        stream,
        "{call} HTTP/1.0\r\nHost: {address}\r\n{kind}Content-Length: {length}\r\n\r\n{body}"
    )
    .unwrap();

    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    Answer {
        status,
        head: head.to_owned(),
        body: body.to_owned(),
    }
}

/// Returns the places where `ours` lacks something that `theirs` has, or has another value.
fn differences(place: &str, theirs: &Value, ours: &Value, found: &mut Vec<String>) {
    match (theirs, ours) {
        (Value::Object(theirs), Value::Object(ours)) => {
            for (key, value) in theirs
                .iter()
                .filter(|(key, _)| !NOT_COMPARED.contains(&key.as_str()))
            {
                let ours = ours.get(key).unwrap_or(&Value::Null);
                differences(&format!("{place}.{key}"), value, ours, found);
            }
        }
        (Value::Array(theirs), Value::Array(ours)) => {
            // Lists of settings are compared by name, all others by place.
            let name = |entry: &Value| {
                let definition = if entry["definition"].is_object() {
                    &entry["definition"]
                } else {
                    entry
                };
                definition
                    .get("importance")
                    .and(definition["name"].as_str())
                    .map(str::to_owned)
            };

            let is_by_name = theirs.first().is_some_and(|first| name(first).is_some());
            if !is_by_name && theirs.len() != ours.len() {
                found.push(format!(
                    "{place}: {} entries instead of {}",
                    ours.len(),
                    theirs.len()
                ));
            }

            for (number, entry) in theirs.iter().enumerate() {
                let (label, ours) = match name(entry).filter(|_| is_by_name) {
                    Some(known) if is_absent(&known) => continue,
                    Some(known) => {
                        let same = ours.iter().find(|ours| name(ours).as_ref() == Some(&known));
                        (known, same)
                    }
                    None => (number.to_string(), ours.get(number)),
                };
                differences(
                    &format!("{place}[{label}]"),
                    entry,
                    ours.unwrap_or(&Value::Null),
                    found,
                );
            }
        }
        _ if theirs == ours || is_safer_default(place, ours) => {}
        _ => found.push(format!("{place}: {ours} instead of {theirs}")),
    }
}

/// Returns what is different in our answer.
fn compare(entry: &Value, answer: &Answer, folder: &str, address: SocketAddr) -> Vec<String> {
    let body = answer
        .body
        .replace(folder, "{dir}")
        .replace(&address.to_string(), "{address}");
    let ours: Value = serde_json::from_str(&body).unwrap_or_default();
    let mut found = Vec::new();
    let expected = match &entry["ours"] {
        Value::Null => {
            if let Some(location) = entry["location"].as_str() {
                let location = location.replace("{address}", &address.to_string());
                if !answer.head.contains(&format!("location: {location}")) {
                    found.push(format!("no location {location}"));
                }
            }
            differences("", &entry["answer"], &ours, &mut found);
            entry["status"].as_u64()
        }
        Value::Array(pair) => {
            differences(".message", &pair[1], &ours["message"], &mut found);
            pair[0].as_u64()
        }
        status => status.as_u64(),
    };

    if Some(answer.status) != expected {
        found.push(format!(
            "status {} instead of {expected:?}: {body:.300}",
            answer.status
        ));
    }
    found
}

#[test]
fn answers_are_those_of_kafka_connect() {
    let broker = TestBroker::with(&[("group.initial.rebalance.delay.ms", "0")]);
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("in.txt"), "first\nsecond\n").unwrap();
    let settings = [
        ("bootstrap.servers", broker.address().to_string()),
        ("offset.flush.interval.ms", "50".to_owned()),
    ];
    let settings: Settings = settings.map(|(key, value)| (key.to_owned(), value)).into();
    let runtime = Runtime::new().unwrap();
    let (connect, address) = runtime.block_on(async {
        let connect = Connect::start(
            Catalogue::new(vec![file::source(), file::sink()]),
            &settings,
        )
        .unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(connect::rest::serve(
            connect.clone(),
            listener,
            std::future::pending(),
        ));
        (connect, address)
    });

    let mut failures = Vec::new();
    let place = folder.path().display().to_string();
    for line in include_str!("rest/kafka.jsonl").lines() {
        let entry: Value = serde_json::from_str(line).unwrap();
        let call = entry["call"].as_str().unwrap();
        let body = entry["body"]
            .as_str()
            .map(|body| body.replace("{dir}", &place));
        let begun = Instant::now();
        let found = loop {
            let answer = ask(address, call, body.as_deref());
            let found = compare(&entry, &answer, &place, address);
            if found.is_empty() || entry["until"].is_null() || begun.elapsed() > LIMIT {
                break found;
            }
            std::thread::sleep(Duration::from_millis(5));
        };

        if !found.is_empty() {
            failures.push(format!(
                "{call} {}\n  {}",
                entry["body"],
                found.join("\n  ")
            ));
        }
    }
    runtime.block_on(connect.stop());
    assert!(
        failures.is_empty(),
        "{} calls differ:\n{}",
        failures.len(),
        failures.join("\n")
    );
}
