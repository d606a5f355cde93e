//! `mainstem streams` and `kafka-streams-application-reset`, on the topics and offsets that an
//! application leaves.
use crate::node::{CommandOutput, Dev, binary, finish};
use client::{
    Cluster,
    admin::TopicInfo,
    group::{StreamsConfig, StreamsEvent, StreamsMember, Subtopology, Topology},
};
use serde_json::json;
use std::collections::BTreeMap;
use testkit::{TIMEOUT, TestBroker};

/// `shop` has read two of three orders. `shop-eu` is another application.
fn applications() -> Dev {
    let dev = Dev::ephemeral();
    dev.run(
        "topic create orders shop-totals shop-sums-changelog shop-by-city-repartition \
         shop-eu-sums-changelog",
    )
    .ok();
    dev.run_with("produce orders", b"a\nb\nc\n").ok();
    for group in ["shop", "shop-eu"] {
        dev.run(&format!(
            "group reset {group} --topic orders --to-offset 2 --execute"
        ))
        .ok();
    }
    dev
}

fn topics(dev: &Dev) -> Vec<String> {
    let names = dev.run("topic list -o name").text();
    names
        .lines()
        .filter(|name| name.starts_with("shop"))
        .map(str::to_owned)
        .collect()
}

fn lag(dev: &Dev, application: &str) -> serde_json::Value {
    dev.run(&format!("streams describe {application} -o json"))
        .json()["topics"][0]["lag"]
        .clone()
}

#[test]
fn an_application_is_described_and_reset() {
    let dev = applications();
    let described = dev.run("streams describe shop -o json").json();
    let topic = |topic, role, lag: Option<i64>, other: Option<&str>| json!({"topic": topic, "role": role, "partitions": 1, "lag": lag, "other_owner": other});
    let expected = json!([
        topic("orders", "input", Some(1), None),
        topic("shop-by-city-repartition", "repartition", Some(0), None),
        topic("shop-eu-sums-changelog", "changelog", None, Some("shop-eu")),
        topic("shop-sums-changelog", "changelog", None, None),
    ]);
    assert_eq!(described["topics"], expected);
    dev.run("streams describe shoq")
        .failed(5, &["application `shoq` has no group"]);
    dev.run("streams reset shop --internal-topic shop-totals --execute")
        .failed(2, &["`shop-totals` is not an internal topic"]);

    dev.run("streams reset shop").ok();
    assert_eq!((topics(&dev).len(), lag(&dev, "shop")), (4, json!(1)));
    dev.run("streams reset shop --execute").ok();
    assert_eq!(topics(&dev), ["shop-eu-sums-changelog", "shop-totals"]);
    assert_eq!([lag(&dev, "shop"), lag(&dev, "shop-eu")], [3, 1]);
}

#[test]
fn kafkas_tool_resets_an_application() {
    let dev = applications();
    let reset = |more: &str| {
        let mut command = binary();
        command.args([
            "kafka-streams-application-reset",
            "--application-id",
            "shop",
            "--bootstrap-server",
            &dev.kafka,
        ]);
        command.args(more.split(' '));
        finish(command, b"")
    };

    let expected = "Reset-offsets for input topics [orders]\n\
        Following input topics offsets will be reset to (for consumer group shop)\n\
        Topic: orders Partition: 0 Offset: 1\n\
        Done.\n\
        Deleting inferred internal topics [shop-by-city-repartition, shop-sums-changelog]\n\
        Done.\n";
    assert!(
        reset("--input-topics orders --shift-by -1 --dry-run")
            .text()
            .ends_with(expected)
    );
    assert_eq!((topics(&dev).len(), lag(&dev, "shop")), (4, json!(1)));
    assert_eq!(
        reset("--input-topics orders --shift-by -1").text(),
        expected
    );
    assert_eq!((topics(&dev).len(), lag(&dev, "shop")), (2, json!(2)));
}

/// Joins the streams group `shop` with one sub-topology, and waits for its task.
async fn member(cluster: &Cluster, changelogs: &[&str]) -> StreamsMember {
    let info = |name: &&str| TopicInfo {
        name: (*name).to_owned(),
        partitions: 0,
        replication_factor: -1,
        configs: BTreeMap::new(),
    };
    let part = Subtopology {
        id: "0".to_owned(),
        source_topics: ["orders", "shop-prices-repartition"]
            .map(str::to_owned)
            .into(),
        state_changelog_topics: changelogs.iter().map(info).collect(),
        ..Default::default()
    };

    let topology = Topology {
        epoch: 0,
        subtopologies: vec![part],
    };
    let mut member = StreamsMember::join(cluster, StreamsConfig::new("shop", topology));
    loop {
        match tokio::time::timeout(TIMEOUT, member.next()).await.unwrap() {
            StreamsEvent::Tasks(tasks) if !tasks.active.is_empty() => return member,
            StreamsEvent::Failed(error) => panic!("{error}"),
            _ => {}
        }
    }
}

#[tokio::test]
async fn a_streams_group_is_described_and_reset() {
    let broker = TestBroker::with(&[
        ("group.streams.assignment.interval.ms", "0"),
        ("group.streams.heartbeat.interval.ms", "100"),
        ("group.streams.initial.rebalance.delay.ms", "0"),
        ("group.streams.min.heartbeat.interval.ms", "100"),
    ]);
    let address = broker.address().to_string();
    let run_with = |line: &str, input: &[u8]| -> CommandOutput {
        let mut command = binary();
        command
            .args(line.split(' '))
            .args(["--bootstrap-server", &address]);
        finish(command, input)
    };
    let run = |line: &str| run_with(line, b"");
    run("topic create orders shop-prices-repartition").ok();
    for topic in ["orders", "shop-prices-repartition"] {
        run_with(&format!("produce {topic}"), b"a\nb\nc\n").ok();
        for group in ["shop", "shop-eu"] {
            run(&format!(
                "group reset {group} --topic {topic} --to-offset 2 --execute"
            ))
            .ok();
        }
    }
    let cluster = Cluster::connect(&address).await.unwrap();
    // A member that was removed joins again only after its program has taken that event.
    let _killed = member(&cluster, &["orders", "shop-eu-sums-changelog"]).await;

    // The topology knows better than the names of the topics.
    let topic = |topic, role, lag: Option<i64>| json!({"topic": topic, "role": role, "partitions": 1, "lag": lag, "other_owner": null});
    let inputs = |lag| {
        [
            topic("orders", "input", Some(lag)),
            topic("shop-prices-repartition", "input", Some(1)),
        ]
    };
    let [orders, prices] = inputs(1);
    let described = run("streams describe shop -o json").json();
    assert_eq!(
        described["topics"],
        json!([
            orders,
            prices,
            topic("shop-eu-sums-changelog", "changelog", None)
        ])
    );
    let first = &described["members"][0];
    assert_eq!(
        [&described["protocol"], &first["active"], &first["standby"]],
        [&json!("Streams"), &json!(["0_0"]), &json!([])]
    );

    run("streams reset shop --execute").failed(1, &["is running", "--force"]);
    let refused = run("kafka-streams-application-reset --application-id shop");
    assert!(
        refused.code == Some(1) && refused.errors.contains("is running"),
        "{}",
        refused.errors
    );
    let changes = run("streams reset shop --input-topic orders --force --execute -o json").json();
    assert_eq!(changes["deleted_topics"], json!(["shop-eu-sums-changelog"]));

    // Another topology is taken, and finds the offsets.
    let next = member(&cluster, &[]).await;
    assert_eq!(
        run("streams describe shop -o json").json()["topics"],
        json!(inputs(3))
    );
    next.leave().await;
    run("kafka-streams-application-reset --application-id shop --input-topics orders --to-latest")
        .ok();
    assert_eq!(
        run("streams describe shop -o json").json()["topics"],
        json!(inputs(0))
    );
}
