//! Topics made and deleted by the thousand, and logs without a topic.
use base::TopicId;
use protocol::{
    CreateTopicsRequest, CreateTopicsResponse, DeleteTopicsRequest, ErrorCode,
    create_topics::request::CreatableTopic, delete_topics::request::DeleteTopicState,
};
use std::{fs, path::Path, time::Duration};
use testkit::{TestBroker, Wire, eventually, text};
use uuid::Uuid;

fn creation(count: usize, timeout_ms: i32) -> CreateTopicsRequest {
    let topic = |i| CreatableTopic {
        name: text(&format!("t_{i}")),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    CreateTopicsRequest {
        topics: (0..count).map(topic).collect(),
        timeout_ms,
        ..Default::default()
    }
}

#[track_caller]
fn assert_all(response: &CreateTopicsResponse, code: ErrorCode) {
    let other = response
        .topics
        .iter()
        .find(|topic| topic.error_code != code.0);
    assert_eq!(other, None);
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        fs::copy(entry.path(), to.join(entry.file_name())).unwrap();
    }
}

fn folders(broker: &TestBroker) -> Vec<String> {
    let names = fs::read_dir(broker.data())
        .unwrap()
        .map(|entry| entry.unwrap().file_name());
    let mut names: Vec<_> = names.filter_map(|name| name.into_string().ok()).collect();
    names.retain(|name| name.starts_with("t-") || name.starts_with("v-"));
    names.sort_unstable();
    names
}

/// A client that gave up waiting asks again, and is not told that somebody else made its topics.
#[test]
fn a_creation_that_is_sent_again_finds_its_own_topics() {
    let broker = TestBroker::start();
    let connect = |client| broker.connect().as_client(client);
    assert_all(
        &connect("a").latest(&creation(300, 0)),
        ErrorCode::REQUEST_TIMED_OUT,
    );
    assert_all(
        &connect("b").latest(&creation(300, 60_000)),
        ErrorCode::TOPIC_ALREADY_EXISTS,
    );

    let made = connect("a").latest(&creation(300, 60_000));
    assert_all(&made, ErrorCode::NONE);
    assert!(
        made.topics
            .iter()
            .all(|topic| !topic.topic_id.is_nil() && topic.num_partitions == 1)
    );

    // Now it has been told.
    assert_all(
        &connect("a").latest(&creation(300, 60_000)),
        ErrorCode::TOPIC_ALREADY_EXISTS,
    );
}

/// A thousand topics can be used once they are reported, and go in one request, too.
#[test]
fn a_thousand_topics_in_one_request() {
    let mut broker = TestBroker::start();
    let mut wire = broker.connect().for_large_requests();
    assert_all(&wire.latest(&creation(1_000, 60_000)), ErrorCode::NONE);
    for i in [0, 499, 999] {
        assert_eq!(wire.append(&format!("t_{i}"), 0, &["a"]), 0);
    }

    broker.restart();
    let mut wire = broker.connect().for_large_requests();
    assert_eq!(wire.append("t_999", 0, &["b"]), 1);
    let topic = |i| DeleteTopicState {
        name: Some(text(&format!("t_{i}"))),
        ..Default::default()
    };
    let deletion = DeleteTopicsRequest {
        topics: (0..1_000).map(topic).collect(),
        timeout_ms: 60_000,
        ..Default::default()
    };
    let deleted = wire.latest(&deletion).responses;
    assert!(deleted.iter().all(|topic| topic.error_code == 0));
    assert_all(&wire.latest(&creation(1_000, 60_000)), ErrorCode::NONE);
    assert_eq!(wire.append("t_999", 0, &["a"]), 0);
}

fn delete(wire: &mut Wire, topic: &str) {
    let topics = vec![DeleteTopicState {
        name: Some(text(topic)),
        ..Default::default()
    }];
    let deletion = DeleteTopicsRequest {
        topics,
        timeout_ms: 60_000,
        ..Default::default()
    };
    assert_eq!(wire.latest(&deletion).responses[0].error_code, 0);
}

/// A log that is still there though its topic was deleted goes; one whose topic nobody knows is set
/// aside and can be put back.
#[test]
fn only_a_deletion_deletes_a_log() {
    let mut broker = TestBroker::start();
    let mut wire = broker.connect();
    for topic in ["t", "u"] {
        wire.create(topic, 1);
        wire.append(topic, 0, &["a", "b"]);
    }
    broker.stop();
    // As after a crash between the decision and the removal.
    let data = broker.data();
    let kept = broker.folder().path().join("kept");
    copy(&data.join("t-0"), &kept);
    broker.restart();
    delete(&mut broker.connect(), "t");
    broker.stop();
    copy(&kept, &data.join("t-0"));
    broker.restart();
    eventually("the deleted log is taken out", || {
        let names = folders(&broker);
        let is_gone = |name: &String| *name != "t-0" && !name.ends_with("-stray");
        names.iter().all(is_gone).then_some(())
    });

    // A log of a topic that the metadata has never heard of.
    broker.stop();
    copy(&data.join("u-0"), &data.join("v-0"));
    let unknown = TopicId(Uuid::from_u128(7 << 100));
    fs::write(
        data.join("v-0/partition.metadata"),
        format!("version: 0\ntopic_id: {unknown}"),
    )
    .unwrap();
    broker.restart();
    let mut wire = broker.connect();
    wire.create("v", 1);
    assert_eq!(wire.read("v", 0, 0), []);
    let aside = folders(&broker)
        .into_iter()
        .find(|name| name.ends_with("-stray"))
        .expect("v-0 is kept");

    // What the warning says helps.
    broker.stop();
    fs::remove_dir_all(data.join("v-0")).unwrap();
    fs::rename(data.join(aside), data.join("v-0")).unwrap();
    fs::remove_file(data.join("v-0/partition.metadata")).unwrap();
    broker.restart();
    let mut wire = broker.connect();
    assert_eq!(
        wire.read("v", 0, 0),
        [(0, "a".to_owned()), (1, "b".to_owned())]
    );
    assert_eq!(wire.append("v", 0, &["c"]), 2);
}

/// Whoever comes while a topic of thousands of partitions is made need not wait until it is.
#[test]
fn newcomers_are_served_while_logs_are_made() {
    let broker = TestBroker::start();
    // On a busy machine, this thread may wait longer for its turn than the logs take.
    let was_first = |attempt: usize| {
        let mut creation = creation(1, 60_000);
        creation.topics[0].name = text(&format!("many{attempt}"));
        creation.topics[0].num_partitions = 5_000;
        let mut wire = broker.connect();
        wire.send(7, &creation);
        broker.connect().expect_open();
        let was_first = !wire.has_bytes_within(Duration::from_millis(1));
        assert_all(&wire.receive::<CreateTopicsRequest>(7).1, ErrorCode::NONE);
        was_first
    };
    assert!((0..5).any(was_first));
}
