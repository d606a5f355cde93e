//! Record batches, good and bad, to our broker and to Apache Kafka: the same errors, stored
//! timestamps and searches by time.
//!
//! What Kafka says of some hundred batches is recorded in `dev/e2e/tests/batches`, so that an
//! ordinary test compares ours with it. Here the record is checked on an optimised broker, and with
//! `--against-kafka` both brokers judge batches of new seeds.

use super::{
    broker::Kind,
    built, process,
    session::{CLIENT_TIMEOUT, Session},
};
use anyhow::Result;
use std::time::SystemTime;

/// Batches of new seeds in a run.
const COUNT: &str = "400";

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let program = built::program("verdicts")?;
    let subject = session.broker(&[])?;
    let judge = |arguments: &[&str]| {
        let mut command = process::command(&program);
        command.arg(&subject.address).args(arguments);
        process::capture(&mut command, b"", CLIENT_TIMEOUT)?
            .ok()
            .map(drop)
    };
    session.check("judges recorded batches as Apache Kafka did", || {
        judge(&["recorded"])
    });
    if !session.against_kafka {
        return Ok(());
    }

    let kafka = session.broker_of(Kind::Kafka, "reference", &[])?;
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?;
    let seed = (since.as_secs() * 1000).to_string();
    session.check(
        &format!("judges batches as Apache Kafka does, from seed {seed}"),
        || judge(&[&seed, COUNT, &kafka.address]),
    );
    Ok(())
}
