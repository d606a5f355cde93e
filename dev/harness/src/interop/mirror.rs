//! `mainstem mirror` from Apache Kafka to our broker, while it is killed, and in turns with Apache
//! Kafka's MirrorMaker.

use super::{
    broker::{self, Kind},
    kcat::Kcat,
    process::{self, Process},
    session::{Session, contains, same},
};
use crate::workspace;
use anyhow::{Result, ensure};
use std::{fs, ops::Range, path::Path, time::Duration};

const TIMEOUT: Duration = Duration::from_secs(240);
const SETTINGS: &[(&str, &str)] = &[
    ("group.min.session.timeout.ms", "1000"),
    ("auto.create.topics.enable", "false"),
    ("transaction.state.log.num.partitions", "1"),
    (
        "listener.security.protocol.map",
        "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
    ),
    ("sasl.enabled.mechanisms", "PLAIN"),
    (
        "authorizer.class.name",
        "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    ),
    ("super.users", "User:ANONYMOUS"),
];
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
/// Partition, timestamp, headers, and key and value with their lengths, which are -1 for null.
const FORMAT: &str = "%p %T %h %K %k %S %s\\n";

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let logins = broker::free_ports::<2>()?.map(|port| format!("127.0.0.1:{port}"));
    let start = |kind, name, login: &str| {
        let listener = format!("SASL_PLAINTEXT://{login}");
        let users = format!("{PLAIN} user_mirror=\"{name}\";");
        let own = [
            ("listeners", listener.as_str()),
            (
                "listener.name.sasl_plaintext.plain.sasl.jaas.config",
                &users,
            ),
        ];
        session.broker_of(kind, name, &[SETTINGS, &own].concat())
    };

    let old = start(Kind::Kafka, "old", &logins[0])?;
    let new = start(Kind::Mainstem, "new", &logins[1])?;
    let logs = session.logs()?;
    let libraries = session.tools.mirror_libraries();
    let clusters = Clusters {
        old: Kcat {
            address: &old.address,
        },
        new: Kcat {
            address: &new.address,
        },
        logs: &logs,
    };
    session.check(
        "a move loses and repeats nothing in ten kills and a freeze",
        || clusters.moves(),
    );
    session.check(
        "a move with logins copies ACLs, large records and idle groups",
        || clusters.logs_in(&logins),
    );
    session.check(
        "Apache Kafka's MirrorMaker and ours take over from each other",
        || clusters.takes_over(&libraries),
    );
    Ok(())
}

/// Runs `move.py`. The old cluster is Apache Kafka with `--against-kafka`.
pub(super) fn run_move(session: &mut Session<'_>) -> Result<()> {
    let settings = [SETTINGS, &[("group.initial.rebalance.delay.ms", "0")]].concat();
    let old = session.broker(&[&settings[..], &[("log.retention.hours", "-1")]].concat())?;
    let new = session.broker_of(Kind::Mainstem, "new", &settings)?;
    let mut python = process::command("python3");
    python
        .arg(workspace::root().join("interop/mirror/move.py"))
        .arg(broker::binary());
    python
        .args([&old.address, &new.address])
        .arg(session.logs()?);
    python.env(
        "PYTHONPATH",
        process::python_path([session.tools.registry_clients().join("python")]),
    );
    session.check(
        "a move is safe only with all records, offsets, settings and ACLs",
        || {
            process::capture(&mut python, b"", 2 * TIMEOUT)?
                .ok()
                .map(drop)
        },
    );
    Ok(())
}

struct Clusters<'a> {
    old: Kcat<'a>,
    new: Kcat<'a>,
    logs: &'a Path,
}

fn mainstem(cluster: Kcat<'_>, line: &str) -> Result<String> {
    let mut command = process::command(broker::binary());
    process::capture(
        command.args(line.split(' ')).args(["-b", cluster.address]),
        b"",
        TIMEOUT,
    )?
    .ok()
}

/// Returns the committed records of each partition, in their order.
fn records(cluster: Kcat<'_>, topic: &str) -> Vec<String> {
    // Callers ask again and again.
    std::thread::sleep(Duration::from_millis(200));
    let text = cluster.consume(&["-t", topic], FORMAT).unwrap_or_default();
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    lines.sort_by_key(|line| line.bytes().next());
    lines
}

impl Clusters<'_> {
    /// Writes records with keys and a header. Every seventh is a tombstone.
    fn write(&self, topic: &str, numbers: Range<u32>, more: &[&str]) -> Result<()> {
        let line = |n| {
            if n % 7 == 0 {
                format!("k{n}:\n")
            } else {
                format!("k{n}:v{n}\n")
            }
        };
        self.old.produce(
            &[&["-t", topic, "-K:", "-Z", "-H", "h=1"], more].concat(),
            &numbers.map(line).collect::<String>(),
        )
    }

    fn copied(&self, mirror: &mut Process, topic: &str, remote: &str) -> Result<()> {
        let expected = records(self.old, topic);
        mirror.until("a copy of all records", TIMEOUT, |_| {
            records(self.new, remote).len() >= expected.len()
        })?;
        same(
            "the copy",
            &records(self.new, remote).join("\n"),
            &expected.join("\n"),
        )
    }

    fn start(&self, name: &str, arguments: &[&str]) -> Result<Process> {
        let mut command = process::command(broker::binary());
        Process::start(
            name,
            command.arg("mirror").args(arguments),
            &self.logs.join(format!("{name}.log")),
        )
    }

    fn moves(&self) -> Result<()> {
        mainstem(
            self.old,
            "topic create orders --partitions 3 --config retention.ms=123456789",
        )?;
        let sessions = [
            "--override",
            "new.session.timeout.ms=3000",
            "--override",
            "new.heartbeat.interval.ms=300",
        ];
        let arguments = [
            &[
                "--from",
                self.old.address,
                "--to",
                self.new.address,
                "--topics",
                "orders",
            ],
            &sessions[..],
        ]
        .concat();
        let mut mirror = self.start("move", &arguments)?;
        for round in 0..12 {
            let before = records(self.new, "orders").len();
            // Markers shift the offsets.
            let options: &[&str] = if round % 2 == 0 {
                &["-m", "60", "-X", "transactional.id=writer"]
            } else {
                &[]
            };
            self.write("orders", round * 1000..round * 1000 + 500, options)?;
            mirror.until("progress", TIMEOUT, |_| {
                records(self.new, "orders").len() > before
            })?;
            self.write("orders", round * 1000 + 500..round * 1000 + 1000, &[])?;

            match round {
                0..10 => {
                    mirror.kill()?;
                    mirror = self.start(&format!("move-{round}"), &arguments)?;
                }
                10 => {
                    mirror.signal("STOP")?;
                    std::thread::sleep(Duration::from_secs(5));
                    mirror.signal("CONT")?;
                }
                _ => {}
            }
        }
        self.copied(&mut mirror, "orders", "orders")?;
        contains(
            "the settings of the copy",
            &mainstem(self.new, "topic describe orders")?,
            "retention.ms",
        )?;

        let read = |cluster: Kcat<'_>| {
            cluster
                .run(
                    &[
                        "-G",
                        "billing",
                        "-e",
                        "-q",
                        "-X",
                        "auto.offset.reset=earliest",
                        "-f",
                        "%k\\n",
                        "orders",
                    ],
                    "",
                )?
                .ok()
        };
        ensure!(
            read(self.old)?.lines().count() == 12_000,
            "the group has not read the source"
        );
        self.write("orders", 20_000..20_100, &[])?;
        self.copied(&mut mirror, "orders", "orders")?;
        let has_group = || {
            mainstem(self.new, "group describe billing")
                .is_ok_and(|text| text.matches("orders").count() >= 3)
        };
        mirror.until("offsets of the group", TIMEOUT, |_| has_group())?;
        let mut rest: Vec<String> = read(self.new)?.lines().map(str::to_owned).collect();
        rest.sort();
        let expected: Vec<String> = (20_000..20_100).map(|n| format!("k{n}")).collect();
        same(
            "what the group reads after its move",
            &rest.join("\n"),
            &expected.join("\n"),
        )?;
        mirror.stop(TIMEOUT)
    }

    /// The user has the rights that the manual names.
    fn logs_in(&self, [old, new]: &[String; 2]) -> Result<()> {
        for line in [
            "topic create scans --partitions 1 --config max.message.bytes=4000000",
            "topic create expired --partitions 1",
            "group reset idle --topic expired --to-latest --execute",
            "acl allow clerk all --topic scans",
            "acl allow scanner write --topic scans",
            "acl allow mirror read --topic scans --topic expired",
            "acl allow mirror describe-configs --topic scans --topic expired",
            "acl allow mirror describe --group * --cluster",
        ] {
            mainstem(self.old, line)?;
        }

        mainstem(
            self.new,
            "acl allow mirror all --topic * --group * --transactional-id *",
        )?;
        mainstem(self.new, "acl allow mirror alter --cluster")?;
        self.old.produce(
            &["-t", "scans", "-X", "message.max.bytes=4000000"],
            &"x".repeat(3_000_000),
        )?;

        let login = |alias: &str| {
            format!(
                "{alias}.security.protocol=SASL_PLAINTEXT\n{alias}.sasl.mechanism=PLAIN\n\
                 {alias}.sasl.jaas.config={PLAIN} username=\"mirror\" password=\"{alias}\";\n"
            )
        };
        let file = self.logs.join("logins.properties");
        fs::write(&file, login("old") + &login("new"))?;

        let mut mirror = self.start(
            "logins",
            &[&file.display().to_string(), "--from", old, "--to", new],
        )?;
        self.copied(&mut mirror, "scans", "scans")?;

        let shows = |line, text| mainstem(self.new, line).is_ok_and(|said| said.contains(text));
        mirror.until("ACLs and offsets", TIMEOUT, |_| {
            shows("acl list", "User:clerk") && shows("group describe idle", "expired")
        })?;

        let acls = mainstem(self.new, "acl list")?;
        let of_clerk: Vec<_> = acls
            .lines()
            .filter(|line| line.contains("User:clerk"))
            .collect();
        ensure!(
            !acls.contains("scanner") && of_clerk.iter().all(|line| line.contains(" read ")),
            "others may write: {acls}"
        );
        mirror.stop(TIMEOUT)
    }

    fn takes_over(&self, libraries: &Path) -> Result<()> {
        mainstem(self.old, "topic create events --partitions 1")?;
        let factors = [
            "",
            "checkpoints.topic.",
            "heartbeats.topic.",
            "offset-syncs.topic.",
            "offset.storage.",
            "status.storage.",
            "config.storage.",
        ];

        let factors = factors
            .map(|prefix| format!("{prefix}replication.factor=1\n"))
            .concat();
        let file = self.logs.join("mm2.properties");
        fs::write(
            &file,
            format!(
                "clusters = A, B\nA.bootstrap.servers = {}\nB.bootstrap.servers = {}\nA->B.enabled = true\nA->B.topics = events\n\
                 B->A.emit.heartbeats.enabled = false\nemit.checkpoints.interval.seconds = 1\n{factors}",
                self.old.address, self.new.address
            ),
        )?;

        let java = |name: &str| {
            let mut command =
                broker::java(libraries, "org.apache.kafka.connect.mirror.MirrorMaker");
            Process::start(
                name,
                command.arg(&file),
                &self.logs.join(format!("{name}.log")),
            )
        };

        for turn in 0..3 {
            self.write("events", turn * 1000..turn * 1000 + 1000, &[])?;
            let mut mirror = if turn == 1 {
                let script = self.logs.join("connect-mirror-maker.sh");
                let _ = fs::remove_file(&script);
                std::os::unix::fs::symlink(broker::binary(), &script)?;
                Process::start(
                    "ours",
                    process::command(script).arg(&file),
                    &self.logs.join("ours.log"),
                )?
            } else {
                java(&format!("java-{turn}"))?
            };
            self.copied(&mut mirror, "events", "A.events")?;

            if turn == 1 {
                mainstem(
                    self.old,
                    "group reset audit --topic events --to-offset 1234 --execute",
                )?;

                let source = workspace::root().join("interop/mirror/Checkpoints.java");
                process::until("exact checkpoint", TIMEOUT, || {
                    let mut command = broker::java(libraries, &source.display().to_string());
                    let read = process::capture(
                        command.args([self.new.address, "A", "audit"]),
                        b"",
                        TIMEOUT,
                    )?
                    .ok()?;
                    Ok(read.contains("A.events-0 1234\n").then_some(()))
                })?;
                ensure!(
                    !records(self.new, "heartbeats").is_empty(),
                    "there are no heartbeats"
                );
            }

            // A JVM that ends on a signal has no exit code of 0.
            mirror.signal("TERM")?;
            mirror.wait(TIMEOUT)?;
        }
        Ok(())
    }
}
