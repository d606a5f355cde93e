//! The commands with transactions, and with consumer, share and streams groups.
use crate::node::{CommandOutput, Dev, binary, finish};
use client::{
    Address, Cluster, Config, Producer, ProducerEpoch, ProducerId,
    producer::{self, Record},
};
use protocol::{
    ErrorCode, StreamsGroupHeartbeatRequest,
    streams_group_heartbeat::request::{Subtopology, Topology},
};
use records::{BatchBuilder, Compression, NewRecord};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::{fs, path::Path};
use testkit::{Wire, batch_of, eventually, produce_request, text};

fn start() -> Dev {
    let dev = Dev::ephemeral();
    dev.run("topic create t --partitions 1").ok();
    dev
}

/// Runs a command as it is, without a bootstrap server at its end.
fn run(line: &str) -> CommandOutput {
    let mut command = binary();
    command.args(line.split(' '));
    finish(command, b"")
}

/// Runs one of Kafka's tools.
#[track_caller]
fn tool(dev: &Dev, name: &str, arguments: &str) -> String {
    run(&format!(
        "kafka-{name} --bootstrap-server {} {arguments}",
        dev.kafka
    ))
    .text()
}

/// Returns the decoded records of all partitions of a topic.
fn decoded(dev: &Dev, topic: &str) -> Vec<Value> {
    let folders = fs::read_dir(&dev.data_dir)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let is_of_topic = |folder: &Path| {
        folder
            .file_name()
            .unwrap()
            .to_str()
            .unwrap()
            .starts_with(&format!("{topic}-"))
    };

    let segments = folders
        .filter(|folder| is_of_topic(folder))
        .map(|folder| folder.join("00000000000000000000.log"));
    let mut records = Vec::new();
    for segment in segments.filter(|segment| segment.metadata().is_ok_and(|file| file.len() > 0)) {
        // The broker may be writing the last batch.
        let dumped = run(&format!("dump {} --records -o ndjson", segment.display())).out;
        let lines = String::from_utf8(dumped).unwrap();
        records.extend(
            lines
                .lines()
                .map(|line| serde_json::from_str::<Value>(line).unwrap()["decoded"].take()),
        );
    }
    records
}

#[track_caller]
fn expect_record(dev: &Dev, topic: &str, kind: &str) -> Value {
    eventually(kind, || {
        decoded(dev, topic)
            .into_iter()
            .find(|record| record["type"] == kind)
    })
}

fn findings(dev: &Dev) -> String {
    String::from_utf8(dev.run("doctor -o ndjson").out).unwrap()
}

#[test]
fn an_open_transaction_is_shown_and_aborted() {
    let dev = start();
    dev.run("txn describe pay").failed(5, &["pay", "txn list"]);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let _open = runtime.block_on(async {
        let cluster = Cluster::connect(Config::new(Address::parse_list(&dev.kafka).unwrap()))
            .await
            .unwrap();
        let mut config = producer::Config {
            transactional_id: Some("pay".to_owned()),
            ..Default::default()
        };
        config.transaction_timeout = std::time::Duration::from_secs(600);

        let producer = Producer::new(&cluster, config)
            .init_transactions()
            .await
            .unwrap();
        let transaction = producer
            .begin_owned()
            .await
            .map_err(|(_, error)| error)
            .unwrap();
        let record = Record {
            topic: "t",
            value: Some(b"a"),
            ..Default::default()
        };
        transaction
            .send(record)
            .await
            .unwrap()
            .wait()
            .await
            .unwrap();
        transaction
    });

    let cut = dev.run("consume t -o 0:1");
    assert!(cut.errors.contains("open transaction"), "{}", cut.errors);
    assert_eq!(cut.text(), "");

    assert_eq!(
        dev.run("txn list --state ongoing -o json").json()[0]["transactional_id"],
        "pay"
    );
    assert_eq!(
        dev.run("txn describe pay -o json").json()["partitions"],
        json!([{ "topic": "t", "partition": 0 }])
    );
    assert!(dev.run("top").text().contains("1 open transaction"));
    let read = dev.run("consume t -e");
    assert!(
        read.out.is_empty() && read.errors.contains("t-0 is read only up to offset 0"),
        "{read:?}"
    );
    assert_eq!(
        dev.run("txn find-hanging --older-than 0s -o json").json(),
        json!([])
    );
    dev.run("txn find-hanging --topic other")
        .failed(5, &["other"]);
    dev.run("txn abort --partition t:0 --start-offset 0")
        .failed(1, &["does not hang", "txn abort pay"]);
    assert!(
        dev.run("txn abort pay")
            .text()
            .contains("aborted its open transaction")
    );
    expect_record(&dev, "t", "Abort");
    assert_eq!(
        expect_record(&dev, "__transaction_state", "TransactionLog")["key"]["transactionalId"],
        "pay"
    );
    assert!(
        dev.run("txn abort pay")
            .text()
            .contains("had no open transaction")
    );
}

#[test]
fn a_hanging_transaction_is_found_and_aborted() {
    /// In later versions, the leader adds the partition to the transaction.
    const WITH_VERIFICATION: i16 = 11;
    let dev = start();
    let no_verification = "--add-config transaction.partition.verification.enable=false";
    tool(
        &dev,
        "configs",
        &format!("--alter --entity-type brokers --entity-default {no_verification}"),
    );

    let builder = BatchBuilder::new(Compression::None)
        .producer(ProducerId(77), ProducerEpoch(0), 0)
        .transactional();
    let record = NewRecord {
        timestamp: testkit::now_ms() - 3_600_000,
        value: Some(b"a"),
        ..Default::default()
    };
    let mut request = produce_request("t", 0, batch_of(builder, &[record]));
    request.transactional_id = Some(text("lost"));

    let mut wire = Wire::to(dev.kafka.parse().unwrap());
    eventually("the record is written", || {
        (wire.ask(WITH_VERIFICATION, &request).responses[0].partition_responses[0].error_code == 0)
            .then_some(())
    });

    let hanging = dev.run("txn find-hanging -o json").json();
    assert_eq!(
        (&hanging[0]["producer_id"], &hanging[0]["start_offset"]),
        (&json!(77), &json!(0))
    );
    assert!(tool(&dev, "transactions", "find-hanging --topic t").contains("77"));

    let command = "txn abort --partition t:0 --start-offset 0";
    assert!(findings(&dev).contains(command), "{}", findings(&dev));
    dev.run(command).ok();
    assert_eq!(dev.run("txn find-hanging -o json").json(), json!([]));
    assert!(!findings(&dev).contains("hanging"));
}

/// Waits until the group is empty, and has this offset and lag in its only partition.
#[track_caller]
fn expect_position(dev: &Dev, group: &str, offset: i64, lag: i64) {
    eventually("the group has its offset", || {
        let described = dev.run(&format!("group describe {group} -o json")).json();
        let partition = &described["partitions"][0];
        (described["state"] == "Empty"
            && partition["current_offset"] == offset
            && partition["lag"] == lag)
            .then_some(())
    });
}

#[test]
fn a_share_group_is_described_reset_and_deleted() {
    let dev = start();
    dev.run_with("produce t", b"a\nb\nc\n").ok();
    tool(
        &dev,
        "share-groups",
        "--reset-offsets --group jobs --topic t --to-earliest --execute",
    );
    assert_eq!(
        tool(
            &dev,
            "console-share-consumer",
            "--topic t --group jobs --max-messages 2"
        ),
        "a\nb\n"
    );
    expect_position(&dev, "jobs", 2, 1);
    assert_eq!(
        dev.run("group list --type share -o json").json()[0]["group"],
        "jobs"
    );
    assert_eq!(
        dev.run("group list --type consumer -o json").json(),
        json!([])
    );
    assert!(findings(&dev).contains("has no members and a lag of 1 record"));
    dev.run("group reset jobs --shift-by -1 --execute").ok();
    expect_position(&dev, "jobs", 1, 2);
    assert_eq!(dev.run("group offsets jobs -o json").json()[0]["offset"], 1);
    assert_eq!(
        expect_record(&dev, "__share_group_state", "ShareSnapshot")["key"]["groupId"],
        "jobs"
    );
    dev.run("group delete-offsets jobs --topic t:0")
        .failed(2, &["whole topics"]);
    dev.run("group delete-offsets jobs --topic t").ok();
    assert_eq!(dev.run("group offsets jobs -o json").json(), json!([]));
    dev.run("group delete jobs").ok();
    dev.run("group describe jobs").failed(5, &["jobs"]);
}

#[test]
fn a_consumer_group_is_described_reset_and_deleted() {
    let dev = start();
    dev.run_with("produce t", b"a\nb\nc\n").ok();
    let arguments = "--topic t --group new --from-beginning --max-messages 3 --command-property \
         group.protocol=consumer";
    assert_eq!(tool(&dev, "console-consumer", arguments), "a\nb\nc\n");
    expect_position(&dev, "new", 3, 0);
    let described = dev.run("group describe new -o json").json();
    assert!(
        described["type"] == "Consumer" && described["epoch"].is_i64(),
        "{described}"
    );
    expect_record(&dev, "__consumer_offsets", "ConsumerGroupMemberMetadata");
    dev.run("group reset new --to-earliest --execute").ok();
    expect_position(&dev, "new", 0, 3);
    dev.run("group delete new").ok();
}

#[test]
fn the_console_consumer_commits_no_record_behind_one_that_stops_it() {
    let dev = start();
    dev.run_with("produce t", b"four\nbad\nfour\nfour\n").ok();
    let line = format!(
        "kafka-console-consumer --bootstrap-server {} --topic t --group g --from-beginning \
         --value-deserializer org.apache.kafka.common.serialization.IntegerDeserializer",
        dev.kafka
    );
    let output = binary().args(line.split(' ')).output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    expect_position(&dev, "g", 2, 2);
}

#[test]
fn the_console_consumer_commits_nothing_that_it_cannot_print() {
    let dev = start();
    dev.run_with("produce t", b"a\nb\n").ok();
    let line = format!(
        "--bootstrap-server {} --topic t --group g --from-beginning",
        dev.kafka
    );
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let status = binary()
        .arg("kafka-console-consumer")
        .args(line.split(' '))
        .stdout(writer)
        .status();
    assert!(status.unwrap().success());
    expect_position(&dev, "g", 0, 2);
}

#[test]
fn a_streams_group_shows_its_tasks() {
    let dev = start();
    let subtopology = Subtopology {
        subtopology_id: text("0"),
        source_topics: vec![text("t")],
        ..Default::default()
    };
    let mut request = StreamsGroupHeartbeatRequest {
        group_id: text("app"),
        member_id: text("m"),
        rebalance_timeout_ms: 300_000,
        topology: Some(Topology {
            epoch: 0,
            subtopologies: vec![subtopology],
        }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        process_id: Some(text("p")),
        ..Default::default()
    };

    let mut wire = Wire::to(dev.kafka.parse().unwrap());
    wire.find_coordinator("app");
    let described = eventually("the member has its task", || {
        let response = wire.ask(0, &request);
        (ErrorCode(response.error_code) == ErrorCode::NONE).then_some(())?;
        (request.member_epoch, request.topology) = (response.member_epoch, None);
        Some(dev.run("group describe app -o json").json())
            .filter(|described| described["tasks"].is_array())
    });
    assert_eq!(
        described["tasks"],
        json!([{ "task": "0_0", "role": "active", "member": "m", "process": "p" }])
    );
    assert_eq!(
        (&described["type"], &described["partitions"][0]["member"]),
        (&json!("Streams"), &json!("m"))
    );
    dev.run("group reset app --topic t --to-latest --execute")
        .failed(1, &["is in use"]);
    request.member_epoch = -1;
    assert_eq!(wire.ask(0, &request).error_code, 0);
    dev.run("group reset app --topic t --to-latest --execute")
        .ok();
    expect_position(&dev, "app", 0, 0);
    dev.run("group delete app").ok();
}

#[test]
fn dev_turns_the_features_on_in_an_older_directory() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::in_folder(folder.path());
    let features = ["group", "share", "streams", "transaction"]
        .map(|name| format!("--feature {name}.version"));
    tool(&dev, "features", &format!("disable {}", features.join(" ")));
    assert!(findings(&dev).contains("upgrade --feature share.version=2"));
    dev.stop(Signal::TERM);
    let dev = Dev::in_folder(folder.path());
    assert!(!findings(&dev).contains("is off"));
    tool(&dev, "features", "disable --feature share.version");
    dev.stop(Signal::TERM);
    assert!(
        findings(&Dev::in_folder(folder.path())).contains("is off"),
        "a choice stays"
    );
}

#[test]
fn markers_and_aborted_records_are_not_counted() {
    let dev = start();
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap()
        .block_on(async {
            let cluster = Cluster::connect(Config::new(Address::parse_list(&dev.kafka).unwrap()))
                .await
                .unwrap();
            let config = producer::Config {
                transactional_id: Some("pay".to_owned()),
                ..Default::default()
            };
            let mut producer = Producer::new(&cluster, config)
                .init_transactions()
                .await
                .unwrap();

            for commits in [true, false, true] {
                let transaction = producer.begin().await.unwrap();
                let record = Record {
                    topic: "t",
                    value: Some(b"a"),
                    ..Default::default()
                };
                transaction
                    .send(record)
                    .await
                    .unwrap()
                    .wait()
                    .await
                    .unwrap();

                let ended = if commits {
                    transaction.commit().await
                } else {
                    transaction.abort().await
                };
                ended.unwrap();
            }
        });

    let partition = eventually("the last marker", || {
        Some(dev.run("topic describe t -o json").json()["partitions"][0].take())
            .filter(|it| it["end_offset"] == 6)
    });
    assert_eq!(
        (&partition["records"], &partition["records_estimated"]),
        (&json!(2), &json!(false))
    );

    assert_eq!(dev.run("consume t -e -f %o,").text(), "0,4,");
    let with_aborted = dev.run("consume t -e -f %o, -X isolation.level=read_uncommitted");
    assert_eq!(with_aborted.text(), "0,2,4,");

    for (offset, lag) in [(0, 2), (1, 1), (5, 0)] {
        tool(
            &dev,
            "consumer-groups",
            &format!("--group g --topic t --reset-offsets --to-offset {offset} --execute"),
        );
        assert_eq!(dev.run("group list -o json").json()[0]["lag"], lag);
        assert_eq!(
            dev.run("group describe g -o json").json()["partitions"][0]["lag"],
            lag
        );
    }
}
