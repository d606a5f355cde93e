//! Transactions and the newer kinds of groups in a cluster of both products.
//!
//! The internal topics are spread over both brokers. Each check uses ids that fall on all their
//! partitions, so every coordinator works with partitions and with coordinators of the other
//! product.
use crate::interop::{
    broker::binary,
    kcat::Kcat,
    process,
    session::{CLIENT_TIMEOUT, Session, same},
};
use anyhow::Result;

/// Their hash codes follow each other.
const IDS: [&str; 4] = ["id-0", "id-1", "id-2", "id-3"];
const TOPIC: &str = "coordinated";
/// One for each id, in each of the two partitions.
const RECORDS: usize = 2 * IDS.len();

/// `assignment` gives the topic's two partitions to brokers of different products.
pub(super) fn run(session: &mut Session<'_>, address: &str, assignment: &str) {
    let tool = |line: &str| {
        let mut command = process::command(binary());
        command
            .args(line.split(' '))
            .args(["--bootstrap-server", address]);
        process::capture(&mut command, b"", CLIENT_TIMEOUT)?.ok()
    };

    let expected: Vec<&str> = IDS.iter().flat_map(|id| [*id; 2]).collect();
    let has_all = |output: String| -> Result<()> {
        let mut lines: Vec<&str> = output.lines().collect();
        lines.sort_unstable();
        same("records", &lines.join(" "), &expected.join(" "))
    };
    session.check("commits transactions across both products", || {
        tool(&format!(
            "kafka-topics --create --topic {TOPIC} --replica-assignment {assignment}"
        ))?;
        for (id, partition) in IDS.iter().flat_map(|id| [(id, "0"), (id, "1")]) {
            let setting = format!("transactional.id={id}");
            Kcat { address }.produce(
                &["-t", TOPIC, "-p", partition, "-X", &setting],
                &format!("{id}\n"),
            )?;
        }

        let read = format!(
            "kafka-console-consumer --topic {TOPIC} --from-beginning --max-messages {RECORDS}"
        );
        has_all(tool(&format!("{read} --isolation-level read_committed"))?)?;

        // librdkafka uses the first protocol of transactions, and our client the second.
        tool(&format!(
            "kafka-topics --create --topic second --replica-assignment {assignment}"
        ))?;
        for id in IDS {
            let load = "--num-records 100 --record-size 20000 --throughput -1";
            tool(&format!(
                "kafka-producer-perf-test --topic second {load} --transactional-id {id}"
            ))?;
        }

        let read = "kafka-console-consumer --topic second --from-beginning --isolation-level \
             read_committed";
        let offsets = tool(&format!(
            "{read} --max-messages 400 --formatter-property print.value=false \
             --formatter-property print.offset=true"
        ))?;
        same("records", &offsets.lines().count().to_string(), "400")
    });
    session.check(
        "serves consumer groups and share groups across both products",
        || {
            for id in IDS {
                let read = format!("--topic {TOPIC} --max-messages {RECORDS}");
                let protocol = "--command-property group.protocol=consumer";
                has_all(tool(&format!(
                    "kafka-console-consumer {read} --group {id} --from-beginning {protocol}"
                ))?)?;
                let earliest = "--add-config share.auto.offset.reset=earliest";
                tool(&format!(
                    "kafka-configs --alter --group share-{id} {earliest}"
                ))?;
                has_all(tool(&format!(
                    "kafka-console-share-consumer {read} --group share-{id}"
                ))?)?;
            }
            Ok(())
        },
    );
}
