//! Applications of `mainstem-streams` on Apache Kafka or Mainstem: exactly once while processes are
//! killed, in streams groups, and together with Kafka Streams in Java.
//!
//! The checks are the tests in `crates/streams/tests/applications/kafka`. They share one broker.

use super::{broker::Kind, built, process, session::Session};
use anyhow::Result;
use std::time::Duration;

/// How long all of them may take together.
const TIMEOUT: Duration = Duration::from_secs(300);

/// Dead instances are noticed soon, and so are their transactions.
const SETTINGS: &[(&str, &str)] = &[
    ("group.min.session.timeout.ms", "1000"),
    ("group.streams.assignment.interval.ms", "0"),
    ("group.streams.heartbeat.interval.ms", "200"),
    ("group.streams.initial.rebalance.delay.ms", "0"),
    ("group.streams.min.heartbeat.interval.ms", "200"),
    (
        "transaction.abort.timed.out.transaction.cleanup.interval.ms",
        "500",
    ),
    ("transaction.state.log.num.partitions", "4"),
];

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    run_on(session, Kind::Kafka)
}

pub(super) fn run_on_mainstem(session: &mut Session<'_>) -> Result<()> {
    run_on(session, Kind::Mainstem)
}

fn run_on(session: &mut Session<'_>, kind: Kind) -> Result<()> {
    let program = built::program("applications")?;
    let classes = session.tools.streams_classes();
    let broker = session.broker_of(kind, kind.name(), SETTINGS)?;
    let mut command = process::command(&program);
    command.args(["kafka::", "--test-threads", "4"]);
    command
        .env("MAINSTEM_TEST_BOOTSTRAP", &broker.address)
        .env("MAINSTEM_TEST_KAFKA_STREAMS", classes);
    built::check_tests(session, &program, &mut command, TIMEOUT)
}
