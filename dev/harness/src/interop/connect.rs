//! Workers of ours and of Apache Kafka Connect in one group: lines go from a file through a topic
//! into another file, while each kind of worker leads in turn and is killed.

pub(crate) mod worker;

use super::{
    broker::{self, Broker, Kind},
    process,
    session::{CLIENT_TIMEOUT, Session},
};
use anyhow::{Result, ensure};
use std::{
    fs::{self, File},
    io::Write as _,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
    },
    thread::{self, JoinHandle},
    time::Duration,
};
use worker::{Java, Worker};

const TOPIC: &str = "lines";
/// The shortest time that a broker takes by default. A worker that is lost holds up its tasks for
/// so long.
const SESSION: &str = "6000";
const SETTINGS: &[(&str, &str)] = &[
    ("group.id", "mixed"),
    ("session.timeout.ms", SESSION),
    ("heartbeat.interval.ms", "1000"),
    ("consumer.session.timeout.ms", SESSION),
    ("consumer.heartbeat.interval.ms", "1000"),
    ("scheduled.rebalance.max.delay.ms", "0"),
    ("offset.flush.interval.ms", "500"),
];

const LOGGER: &str = "/admin/loggers/org.apache.kafka.connect";

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let broker = session.broker(&[])?;
    create_topic(&broker)?;
    let folder = session.folder("workers");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fs::create_dir_all(&folder)?;
    let start = |kind: Kind| {
        let folder = folder.join(kind.name());
        Worker::start(
            session.tools,
            kind,
            Java::StartsFast,
            &folder,
            &broker,
            SETTINGS,
        )
    };
    let mut ours = start(Kind::Mainstem)?;
    let mut theirs = start(Kind::Kafka)?;
    let lines = Lines::write(&folder)?;
    // Whoever does not lead passes requests on.
    theirs.put("in", &lines.source())?;
    ours.put("out", &lines.sink())?;

    session.check("lines flow while our worker leads", || {
        ensure!(
            ours.leads(),
            "our worker was there first, and does not lead"
        );
        lines.arrive()
    });
    session.check(
        "a log level for the cluster reaches workers of both kinds",
        || {
            let (status, said) = ours.request(
                "PUT",
                &format!("{LOGGER}?scope=cluster"),
                r#"{"level":"ERROR"}"#,
            )?;
            ensure!(status == 204, "{status} {said}");
            process::until("new level", CLIENT_TIMEOUT, || {
                let (_, said) = theirs.request("GET", LOGGER, "")?;
                Ok(said.contains("ERROR").then_some(()))
            })
        },
    );
    session.check("Apache Kafka Connect takes over from our leader", || {
        ours.kill()?;
        lines.arrive()
    });
    ours.restart()?;
    session.check("lines flow while Apache Kafka Connect leads", || {
        ensure!(!ours.leads(), "our worker came second, and leads");
        lines.arrive()
    });
    session.check(
        "our worker takes over from Apache Kafka Connect's leader",
        || {
            theirs.kill()?;
            lines.arrive()?;
            ensure!(ours.leads(), "nobody leads");
            Ok(())
        },
    );
    theirs.restart()?;
    session.check("no line is lost", || {
        let (written, repeated) = lines.end()?;
        println!("            of {written} lines, {repeated} came twice, and none is missing");
        Ok(())
    });
    Ok(())
}

fn create_topic(broker: &Broker) -> Result<()> {
    let mut create = process::command(broker::binary());
    create.args([
        "topic",
        "create",
        TOPIC,
        "--partitions",
        "4",
        "--bootstrap-server",
        &broker.address,
    ]);
    process::capture(&mut create, b"", CLIENT_TIMEOUT)?.ok()?;
    Ok(())
}

/// A file that grows, and the one that the same lines end up in.
struct Lines {
    from: PathBuf,
    to: PathBuf,
    written: Arc<AtomicUsize>,
    is_over: Arc<AtomicBool>,
    writer: Option<JoinHandle<std::io::Result<()>>>,
}

impl Lines {
    /// Writes about 1000 lines a second.
    fn write(folder: &Path) -> Result<Self> {
        let from = folder.join("in.txt");
        let to = folder.join("out.txt");
        let written = Arc::<AtomicUsize>::default();
        let is_over = Arc::<AtomicBool>::default();
        let mut file = File::create(&from)?;
        let writer = {
            let written = written.clone();
            let is_over = is_over.clone();
            thread::spawn(move || {
                while !is_over.load(SeqCst) {
                    let next = written.load(SeqCst);
                    let text: String = (next..next + 20).map(line).collect();
                    file.write_all(text.as_bytes())?;
                    written.store(next + 20, SeqCst);
                    thread::sleep(Duration::from_millis(20));
                }
                Ok(())
            })
        };
        Ok(Self {
            from,
            to,
            written,
            is_over,
            writer: Some(writer),
        })
    }

    fn source(&self) -> String {
        format!(
            r#"{{"connector.class":"org.apache.kafka.connect.file.FileStreamSourceConnector","topic":"{TOPIC}","file":"{}"}}"#,
            self.from.display()
        )
    }

    fn sink(&self) -> String {
        format!(
            r#"{{"connector.class":"org.apache.kafka.connect.file.FileStreamSinkConnector","topics":"{TOPIC}","tasks.max":"2","file":"{}"}}"#,
            self.to.display()
        )
    }

    /// Waits until everything has arrived that is written a moment from now.
    fn arrive(&self) -> Result<()> {
        let end = self.written.load(SeqCst) + 1000;
        process::until("arrival of all lines", CLIENT_TIMEOUT, || {
            let found = count(&fs::read_to_string(&self.to).unwrap_or_default(), end);
            Ok(found.iter().all(|times| *times > 0).then_some(()))
        })
    }

    /// Writes no more, and waits until all lines are there. Returns their number, and how many came
    /// more than once.
    fn end(mut self) -> Result<(usize, usize)> {
        self.is_over.store(true, SeqCst);
        if let Some(writer) = self.writer.take() {
            writer.join().expect("the writer does not panic")?;
        }

        let written = self.written.load(SeqCst);
        let mut found = Vec::new();
        let all = process::until("arrival of all lines", CLIENT_TIMEOUT, || {
            found = count(&fs::read_to_string(&self.to).unwrap_or_default(), written);
            Ok(found.iter().all(|times| *times > 0).then_some(()))
        });
        let missing: Vec<_> = (0..written)
            .filter(|number| found[*number] == 0)
            .take(5)
            .collect();
        ensure!(
            all.is_ok(),
            "of {written} lines, {missing:?} and perhaps more are missing"
        );
        Ok((written, found.iter().filter(|times| **times > 1).count()))
    }
}

impl Drop for Lines {
    fn drop(&mut self) {
        self.is_over.store(true, SeqCst);
    }
}

fn line(number: usize) -> String {
    format!("<{number:08}>\n")
}

/// Counts how often each line is in a text. A worker that was killed may have written half a line.
fn count(text: &str, lines: usize) -> Vec<u32> {
    let mut found = vec![0; lines];
    for piece in text.split('<').skip(1) {
        let number = piece.get(..9).and_then(|piece| piece.strip_suffix('>'));
        let number = number.and_then(|number| number.parse::<usize>().ok());
        if let Some(times) = number.and_then(|number| found.get_mut(number)) {
            *times += 1;
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_lines_do_not_count() {
        let text = format!("{}{}<0000{}{}\n", line(0), line(2), line(2), line(7));
        assert_eq!(count(&text, 4), [1, 0, 2, 0]);
    }
}
