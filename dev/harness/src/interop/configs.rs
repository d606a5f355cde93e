//! DescribeConfigs beside Apache Kafka's: the same keys, defaults, synonyms and secrets.
//!
//! `interop/configs/kafka.txt` has what Apache Kafka answers, recorded with `--against-kafka`. Ours
//! is asked with our own `kafka-configs`. `interop/configs/differences.txt` lists what differs on
//! purpose: `KIND KEY reason`. A line that no longer describes a difference fails too, so the list
//! stays true.

use super::{
    broker::{self, Broker, Kind},
    process,
    session::{CLIENT_TIMEOUT, Session},
};
use crate::workspace;
use anyhow::{Context, Result, ensure};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
};

const LIST: &str = "interop/configs/differences.txt";
const RECORDED: &str = "interop/configs/kafka.txt";
const KINDS: [&str; 3] = ["topic", "broker", "group"];

/// One line of `kafka-configs --describe --all`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Setting {
    value: String,
    /// Secrecy and synonyms, as the tool prints them.
    rest: String,
}

type Settings = BTreeMap<String, Setting>;

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let recorded = workspace::root().join(RECORDED);
    if session.against_kafka {
        let kafka = session.broker_of(Kind::Kafka, "reference", &[])?;
        let described = KINDS.map(|kind| Ok(format!("# {kind}\n{}", describe(&kafka, kind)?)));
        fs::write(
            &recorded,
            described.into_iter().collect::<Result<String>>()?,
        )?;
    }

    let recorded = fs::read_to_string(recorded).context(RECORDED)?;
    let subject = session.broker(&[])?;
    let list = fs::read_to_string(workspace::root().join(LIST))?;
    for kind in KINDS {
        let list = if session.kind == Kind::Mainstem {
            &list
        } else {
            ""
        };
        session.check(&format!("describes a {kind} as Apache Kafka does"), || {
            let theirs = recorded
                .split("# ")
                .find_map(|part| part.strip_prefix(kind))
                .context(kind)?;
            compare(
                kind,
                &settings(theirs),
                &settings(&describe(&subject, kind)?),
                list,
            )
        });
    }
    Ok(())
}

/// Returns what our `kafka-configs` says of a topic, a broker or a group, without ports and
/// folders.
fn describe(broker: &Broker, kind: &str) -> Result<String> {
    let run = |arguments: &[&str]| {
        let mut tool = process::command(broker::binary());
        process::capture(
            tool.args(arguments)
                .args(["--bootstrap-server", &broker.address]),
            b"",
            CLIENT_TIMEOUT,
        )?
        .ok()
    };

    let name = if kind == "broker" { "1" } else { "compared" };
    if kind == "topic" {
        run(&[
            "kafka-topics",
            "--create",
            "--topic",
            name,
            "--partitions",
            "1",
        ])?;
    }

    let said = run(&[
        "kafka-configs",
        "--describe",
        "--all",
        &format!("--{kind}"),
        name,
    ])?;

    let data = broker.data().display().to_string();
    Ok(said
        .lines()
        .map(|line| neutral(line, &data) + "\n")
        .collect())
}

fn settings(described: &str) -> Settings {
    described.lines().filter_map(parse).collect()
}

/// Without what must differ between two brokers on one machine: ports and folders.
fn neutral(line: &str, data: &str) -> String {
    let line = line.replace(data, "DATA");
    let mut parts = line.split("127.0.0.1:");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |line, part| {
        line + "127.0.0.1:PORT" + part.trim_start_matches(|c: char| c.is_ascii_digit())
    })
}

/// `  key=value sensitive=false synonyms={...}`
fn parse(line: &str) -> Option<(String, Setting)> {
    let (key, rest) = line.strip_prefix("  ")?.split_once('=')?;
    let (value, rest) = rest.split_once(" sensitive=")?;
    Some((
        key.to_owned(),
        Setting {
            value: value.to_owned(),
            rest: rest.to_owned(),
        },
    ))
}

fn compare(kind: &str, theirs: &Settings, ours: &Settings, list: &str) -> Result<()> {
    let lines = list
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'));
    let mut meant = BTreeSet::new();
    for line in lines {
        let mut words = line.splitn(3, ' ');
        let (Some(of), Some(key)) = (words.next(), words.next()) else {
            continue;
        };
        words
            .next()
            .with_context(|| format!("{LIST}: `{line}` gives no reason"))?;
        if of == kind {
            meant.insert(key.to_owned());
        }
    }

    ensure!(
        !theirs.is_empty() && !ours.is_empty(),
        "no settings were found"
    );

    let keys: BTreeSet<&String> = theirs.keys().chain(ours.keys()).collect();
    let mut problems = Vec::new();
    for key in keys {
        let difference = difference(theirs.get(key), ours.get(key));
        match (difference, meant.contains(key)) {
            (Some(difference), false) => problems.push(format!("{key}: {difference}")),
            (None, true) => problems.push(format!(
                "{key}: {LIST} says that it differs, and it does not"
            )),
            _ => {}
        }
    }

    let unknown = meant
        .iter()
        .filter(|key| !theirs.contains_key(*key) && !ours.contains_key(*key));
    problems.extend(unknown.map(|key| format!("{key}: {LIST} names a key that nobody has")));
    ensure!(
        problems.is_empty(),
        "{} of {} keys\n{}",
        problems.len(),
        theirs.len(),
        problems.join("\n")
    );
    Ok(())
}

fn difference(theirs: Option<&Setting>, ours: Option<&Setting>) -> Option<String> {
    match (theirs, ours) {
        (Some(_), None) => Some("we do not have it".to_owned()),
        (None, Some(ours)) => Some(format!("only we have it, as {}", ours.value)),
        (Some(theirs), Some(ours)) if theirs.value != ours.value => {
            Some(format!("{} there, {} here", theirs.value, ours.value))
        }
        (Some(theirs), Some(ours)) if theirs.rest != ours.rest => Some(format!(
            "sensitive={} there, sensitive={} here",
            theirs.rest, ours.rest
        )),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(lines: &str) -> Settings {
        lines
            .lines()
            .filter_map(|line| parse(&neutral(line, "/data")))
            .collect()
    }

    #[track_caller]
    fn check(theirs: &str, ours: &str, list: &str, expected: Option<&str>) {
        let found = compare("broker", &found(theirs), &found(ours), list);
        match expected {
            None => found.expect("they are alike"),
            Some(part) => assert!(format!("{:#}", found.expect_err("they differ")).contains(part)),
        }
    }

    #[test]
    fn tells_what_differs_and_what_was_meant_to() {
        let one = "  a.b=1 sensitive=false synonyms={DEFAULT_CONFIG:a.b=1}\n";
        let two = "  a.b=2 sensitive=false synonyms={DEFAULT_CONFIG:a.b=2}\n";
        check(one, one, "", None);
        check(one, two, "", Some("1 there, 2 here"));
        check(one, two, "broker a.b two is better", None);
        check(
            one,
            one,
            "broker a.b two is better",
            Some("and it does not"),
        );
        check(one, two, "topic a.b two is better", Some("1 there"));

        let more = "  c.d=1 sensitive=false synonyms={}\n";
        check(&format!("{one}{more}"), one, "", Some("we do not have it"));
        check(one, &format!("{one}{more}"), "", Some("only we have it"));
        check("", one, "", Some("no settings"));
        check(
            "  l=x://127.0.0.1:90 sensitive=false",
            "  l=x://127.0.0.1:91 sensitive=false",
            "",
            None,
        );
        check(
            "  d=/data/x sensitive=false",
            "  d=DATA/x sensitive=false",
            "",
            None,
        );
    }
}
