//! The smoke test of Kafka Streams with `exactly_once_v2`, in a classic group and in a streams
//! group.

use super::{PROGRAM_TIMEOUT, SETTINGS, program, source};
use crate::interop::{
    java::dump::Dump,
    process,
    session::{Session, contains},
};
use anyhow::{Result, ensure};
use std::fs;

pub(in crate::interop) fn run(session: &mut Session<'_>) -> Result<()> {
    for protocol in ["classic", "streams"] {
        let name = format!("the smoke test passes with group.protocol={protocol}");
        if !session.selected(&name) {
            continue;
        }

        // The topics of the test have fixed names, so each run needs a broker of its own.
        let mut broker = session.broker_of(session.kind, protocol, SETTINGS)?;
        let tools = session.tools;
        let log = session.logs()?.join(format!("{protocol}.log"));
        session.check(&name, || {
            let mut smoke = program(&source("Smoke"), &tools.smoke_test_classes());
            process::between(
                smoke.args([&broker.address, protocol]),
                None,
                &log,
                PROGRAM_TIMEOUT,
            )?;

            let said = fs::read_to_string(&log)?;
            contains("the verdict", &said, "\nSUCCESS\n")?;
            for complaint in [
                "SMOKE-TEST-CLIENT-EXCEPTION",
                "PROCESSED-MORE-THAN-GENERATED",
            ] {
                ensure!(
                    !said.contains(complaint),
                    "{complaint}; see {}",
                    log.display()
                );
            }

            broker.stop()?;
            let records = Dump::new(broker.data(), tools.kafka_libraries())
                .internal_topic("__consumer_offsets")?;
            let part = if protocol == "streams" {
                r#""subtopologies":"#
            } else {
                r#""protocol":"stream""#
            };
            contains("the records of the group", &records, part)
        });
    }
    Ok(())
}
