//! Apache Kafka and the broker under test compact copies of one folder: the same batches stay. Then
//! each goes on with what the other left, and the result is the same again.
//!
//! What Kafka makes of one folder is recorded in `crates/server/storage/tests/compaction`, so that
//! an ordinary test compares our cleaner with it. `--against-kafka` records it anew.

use super::{
    broker::{Broker, Kind},
    kcat::Kcat,
    process,
    session::{CLIENT_TIMEOUT, Session, same},
};
use crate::{steps, workspace};
use anyhow::{Context, Result, ensure};
use regex::Regex;
use std::{
    collections::BTreeMap,
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::Duration,
};

const WRITER: &str = "interop/compaction/Writer.java";
const RECORD: &str = "crates/server/storage/tests/compaction/kafka-4.4.0.txt";
const WRITING_TIMEOUT: Duration = Duration::from_secs(180);

const PARTITIONS: [&str; 6] = [
    "__consumer_offsets-0",
    "__consumer_offsets-1",
    "open-0",
    "switched-0",
    "table-0",
    "table-1",
];
/// The partition with a transaction that stays open, so that not all of it can be cleaned.
const OPEN: &str = "open-0";
/// Those whose keys and values are text.
const TEXTS: [(&str, &str); 4] = [
    ("open", "0"),
    ("switched", "0"),
    ("table", "0"),
    ("table", "1"),
];

const SEGMENT_MS: &str = "500";
const SETTINGS: [(&str, &str); 5] = [
    ("offsets.topic.num.partitions", "2"),
    ("transaction.state.log.num.partitions", "2"),
    ("log.roll.ms", SEGMENT_MS),
    ("log.cleaner.delete.retention.ms", "1000"),
    ("log.cleaner.min.cleanable.ratio", "0"),
];
/// More than the retention of deletions.
const PAUSE: Duration = Duration::from_millis(1200);

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let written = write(session)?;
    let kafka = compact(session, &written, Kind::Kafka, "kafka", "")?;
    session.check("Apache Kafka keeps the last value of each key", || {
        ensure!(
            kafka.batches.len() * 3 < written.batches.len() * 2,
            "hardly anything was removed"
        );
        same("values", &kafka.values, &written.values)
    });
    if session.against_kafka {
        session.check("records what Apache Kafka leaves", || {
            record(&written, &kafka)
        });
    }
    let subject = compact(session, &written, session.kind, "subject", "")?;
    session.check("keeps the last value of each key", || {
        same("values", &subject.values, &written.values)
    });
    session.check("leaves the same batches as Apache Kafka", || {
        same("batches", &subject.batches, &kafka.batches)
    });
    session.check("notes the same ends", || {
        same("ends", &subject.ends, &kafka.ends)
    });

    thread::sleep(PAUSE);
    let more = "one more:record\n";
    let theirs = compact(session, &subject, Kind::Kafka, "subject-kafka", more)?;
    let ours = compact(session, &kafka, session.kind, "kafka-subject", more)?;
    session.check("each goes on with what the other left", || {
        ensure!(
            ours.batches.len() < kafka.batches.len(),
            "deletions stay after their retention"
        );
        same("values", &ours.values, &theirs.values)?;
        same("batches", &ours.batches, &theirs.batches)?;
        same("ends", &ours.ends, &theirs.ends)
    });
    Ok(())
}

/// What a broker left when it stopped.
struct StoredLogs {
    data: PathBuf,
    /// The last value of each key, as a consumer of committed records sees it.
    values: String,
    /// All batches with their records.
    batches: String,
    /// Up to where each partition is clean.
    ends: String,
}

impl StoredLogs {
    fn by(session: &Session<'_>, mut broker: Broker) -> Result<Self> {
        let values = values(&broker)?;
        broker.stop()?;
        let data = broker.data();
        let ends = ends(&data)
            .into_iter()
            .filter(|(partition, _)| PARTITIONS.contains(&partition.as_str()));
        let ends = ends
            .map(|(partition, end)| format!("{partition} {end}\n"))
            .collect();
        Ok(Self {
            values,
            batches: batches(session, &data)?,
            ends,
            data,
        })
    }
}

fn write(session: &Session<'_>) -> Result<StoredLogs> {
    // The cleaner looks when there is nothing yet, and then not again.
    let idle = [&SETTINGS[..], &[("log.cleaner.backoff.ms", "1000000000")]].concat();
    let broker = session.broker_of(Kind::Kafka, "written", &idle)?;
    let seed = crate::seed::get()?.to_string();
    println!("            seed {seed}");

    let writer = workspace::root().join(WRITER);
    let mut writer = session.java(&writer.display().to_string());
    process::capture(
        writer.args([&broker.address, &seed, SEGMENT_MS]),
        b"",
        WRITING_TIMEOUT,
    )?
    .ok()?;
    StoredLogs::by(session, broker)
}

/// Has a broker compact a copy of a folder. Each partition gets `more` before that, and with it a
/// new segment.
fn compact(
    session: &Session<'_>,
    from: &StoredLogs,
    kind: Kind,
    name: &str,
    more: &str,
) -> Result<StoredLogs> {
    let folder = session.folder(name);
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }

    fs::create_dir_all(&folder)?;
    steps::quiet(Command::new("cp").arg("-r").args([&from.data, &folder]))?;
    let busy = [&SETTINGS[..], &[("log.cleaner.backoff.ms", "100")]].concat();
    let broker = Broker::open(session.tools, kind, &folder, &busy)?;
    if !more.is_empty() {
        let kcat = Kcat {
            address: &broker.address,
        };
        for (topic, partition) in TEXTS {
            kcat.produce(&["-t", topic, "-p", partition, "-K:"], more)?;
        }
    }

    let data = broker.data();
    process::until("end of the compaction", CLIENT_TIMEOUT, || {
        is_clean(&data).map(|is_clean| is_clean.then_some(()))
    })
    .with_context(|| format!("{} in {}", kind.name(), folder.display()))?;
    StoredLogs::by(session, broker)
}

/// Whether everything was compacted that can be.
fn is_clean(data: &Path) -> Result<bool> {
    let ends = ends(data);
    for partition in PARTITIONS {
        let segments = segments(data, partition)?;
        let (active, _) = segments
            .last_key_value()
            .with_context(|| format!("no segment in {partition}"))?;
        let is_clean = ends
            .get(partition)
            .is_some_and(|end| end == active || partition == OPEN);
        if !is_clean {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Kafka's `cleaner-offset-checkpoint`: a version, a count, and a line for each partition.
fn ends(data: &Path) -> BTreeMap<String, i64> {
    let text = fs::read_to_string(data.join("cleaner-offset-checkpoint")).unwrap_or_default();
    let end = |line: &str| {
        let mut words = line.split(' ');
        let topic = words.next()?;
        let partition = words.next()?;
        let end = words.next()?;
        Some((format!("{topic}-{partition}"), end.parse().ok()?))
    };
    text.lines().filter_map(end).collect()
}

/// The logs of a partition by base offset.
fn segments(data: &Path, partition: &str) -> Result<BTreeMap<i64, PathBuf>> {
    let mut segments = BTreeMap::new();
    for entry in fs::read_dir(data.join(partition))? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "log") {
            let base = path
                .file_stem()
                .and_then(|stem| stem.to_str())
                .context("a name of digits")?;
            segments.insert(base.parse()?, path);
        }
    }
    Ok(segments)
}

fn values(broker: &Broker) -> Result<String> {
    let kcat = Kcat {
        address: &broker.address,
    };
    let mut values = BTreeMap::new();
    for (topic, partition) in TEXTS {
        let found = kcat.consume(
            &["-t", topic, "-p", partition, "-o", "beginning"],
            "%k;%S;%o %s\n",
        )?;
        for line in found.lines() {
            let mut fields = line.splitn(3, ';');
            let key = fields.next().unwrap_or_default();
            let size = fields.next().unwrap_or_default();
            let place = (topic, partition, key.to_owned());
            match (key, size) {
                // Records without keys are of the time before their topic was compacted.
                ("", _) => {}
                (_, "-1") => drop(values.remove(&place)),
                _ => drop(values.insert(place, fields.next().unwrap_or_default().to_owned())),
            }
        }
    }

    let line = |((topic, partition, key), value)| format!("{topic}-{partition} {key}: {value}\n");
    Ok(values.into_iter().map(line).collect())
}

/// What Kafka's dump tool says of all logs, without what depends on the time, on a compressor or on
/// how often a server started.
fn batches(session: &Session<'_>, data: &Path) -> Result<String> {
    let mut files = Vec::new();
    for partition in PARTITIONS {
        files.extend(
            segments(data, partition)?
                .into_values()
                .map(|path| path.display().to_string()),
        );
    }

    let arguments = ["--print-data-log", "--files", &files.join(",")];
    let said = session
        .run_java("org.apache.kafka.tools.DumpLogSegments", &arguments, "")?
        .ok()?;
    ensure!(!said.contains("isvalid: false"), "a batch is damaged");

    // What follows are gaps, which compaction leaves.
    let said = said
        .split("\nNon-consecutive offsets")
        .next()
        .unwrap_or_default();
    let said = said.replace(&format!("{}/", data.display()), "");
    let varying = Regex::new(r"(position|size|crc|CreateTime|partitionLeaderEpoch): \d+ |\[\d+\]")?;
    Ok(varying.replace_all(&said, "").into_owned())
}

fn record(written: &StoredLogs, compacted: &StoredLogs) -> Result<()> {
    let mut text = String::new();
    for partition in PARTITIONS {
        for (state, left) in [("written", written), ("compacted", compacted)] {
            for (base, path) in segments(&left.data, partition)? {
                write!(text, "{partition} {state} {base} ")?;
                for byte in fs::read(path)? {
                    write!(text, "{byte:02x}")?;
                }
                text.push('\n');
            }
        }
    }
    fs::write(workspace::root().join(RECORD), text)?;
    Ok(())
}
