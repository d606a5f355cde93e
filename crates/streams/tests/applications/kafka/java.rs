//! One application with instances in Java and in Rust. Both read the changelogs that the other has
//! written, and both lead.
use crate::{Place, instance::Instance, start, table, variable, wait_for};
use mainstem_streams::{
    Application, Config, GroupProtocol, SessionWindows, Topology, Tumbling,
    prelude::*,
    serde::{I64, Str},
};
use std::{collections::BTreeMap, path::Path, process::Command, time::Duration};

/// The class path of Kafka Streams.
const CLASSES: &str = "MAINSTEM_TEST_KAFKA_STREAMS";
const PROGRAM: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../interop/streams/Counting.java"
);
const WORDS: usize = 30;

/// The topology of `Counting.java`.
fn counting(lines: &str, counts: &str) -> Topology {
    let builder = StreamsBuilder::new();
    let words = builder
        .stream(lines, Consumed::with(Str, Str))
        .flat_map_values(|_, line| line.split(' ').map(str::to_owned).collect::<Vec<_>>())
        .group_by(
            |_, word| word.clone(),
            Grouped::with(Str, Str).name("words"),
        );

    let to = |counted: KStream<String, i64>| {
        counted
            .map_values(|_, count| count.to_string())
            .to(counts, Produced::with(Str, Str));
    };
    to(words
        .count(Materialized::named("all"))
        .to_stream()
        .flat_map(|word, count| Some((format!("all {}", word?), *count))));
    to(words
        .windowed_by(Tumbling::of(Duration::from_secs(10_000 * 24 * 3600)))
        .count(Materialized::named("windows"))
        .to_stream()
        .flat_map(|window, count| Some((format!("window {}", window?.key), *count))));
    to(words
        .windowed_by(SessionWindows::of(Duration::from_secs(3600)))
        .count(Materialized::named("sessions"))
        .to_stream()
        .flat_map(|session, count| Some((format!("session {}", session?.key), *count))));
    builder.build().unwrap()
}

/// A folder for Java's state, in memory where possible. RocksDB syncs over 300 times to open the
/// 18 stores, which can take minutes on a busy disk.
fn state_folder() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm")
        .or_else(|_| tempfile::tempdir())
        .unwrap()
}

fn java(place: &Place, classes: &str, protocol: &str, folder: &Path) -> Instance {
    let mut program = Command::new("java");
    program.args([
        "-Xmx256m",
        "-XX:+UseSerialGC",
        "-XX:TieredStopAtLevel=1",
        "-cp",
        classes,
        PROGRAM,
    ]);
    program.args([
        &place.address,
        &place.name("app"),
        &place.name("lines"),
        &place.name("counts"),
        protocol,
    ]);
    program.arg(folder);
    Instance::spawn(program)
}

/// How many words the instance has counted last.
fn counted_here(application: &Application) -> usize {
    application
        .store("all", Str, I64)
        .unwrap()
        .entries()
        .unwrap()
        .len()
}

async fn share(protocol: GroupProtocol, name: &str) {
    let place = Place::kafka().await;
    let classes = variable(CLASSES);
    place.create("lines", 6).await;
    place.create("counts", 1).await;
    let mut rounds = 0;
    let mut count = async || {
        rounds += 1;
        let lines = (0..WORDS).map(|number| (number.to_string(), format!("w{number} w{number}")));
        place.send("lines", lines).await;
        let mut expected = BTreeMap::new();
        for number in 0..WORDS {
            for kind in ["all", "window", "session"] {
                expected.insert(format!("{kind} w{number}"), (rounds * 2).to_string());
            }
        }

        let expected = expected
            .iter()
            .map(|(word, count)| (word.as_str(), count.as_str()))
            .collect();
        place
            .read_until("counts", |counts| table(counts) == expected)
            .await;
    };
    let folders = [state_folder(), state_folder()];

    let in_java = java(&place, &classes, name, folders[0].path());
    count().await;
    // Java leads, and gives some of its tasks away.
    let config = Config {
        protocol,
        ..place.config("app")
    };
    let topology = counting(&place.name("lines"), &place.name("counts"));
    let in_rust = start(&topology, config, &[]).await;
    let has_some = || (1..WORDS).contains(&counted_here(&in_rust)).then_some(());
    wait_for("some tasks", has_some).await;
    count().await;
    in_java.stop();
    count().await;
    // The state follows the results.
    wait_for("all words", || {
        (counted_here(&in_rust) == WORDS).then_some(())
    })
    .await;
    // Now Rust leads.
    let in_java = java(&place, &classes, name, folders[1].path());
    wait_for("tasks that went to Java", has_some).await;
    count().await;
    in_rust.stop().await.unwrap();
    count().await;
    in_java.stop();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Apache Kafka; run by cargo xtask interop streams"]
async fn instances_in_java_and_rust_share_the_work_and_take_over_from_each_other() {
    share(GroupProtocol::Classic, "classic").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Apache Kafka; run by cargo xtask interop streams"]
async fn they_also_do_in_a_streams_group() {
    share(GroupProtocol::Streams, "streams").await;
}
