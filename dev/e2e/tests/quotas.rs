//! Quotas of clients. The limits are so low and the windows so long that no result depends on the
//! speed of the machine.
use crate::metrics::scrape;
use protocol::{
    AlterClientQuotasRequest, ApiVersionsRequest, CreatePartitionsRequest, CreateTopicsRequest,
    DeleteTopicsRequest, ErrorCode, MetadataRequest,
    alter_client_quotas::request::{EntityData, EntryData, OpData},
    create_partitions::request::CreatePartitionsTopic,
    create_topics::request::CreatableTopic,
};
use std::time::{Duration, Instant};
use testkit::{
    TestBroker, Wire, batch, eventually, fetch_request, produce_request, text, values_in,
};

const EXCEEDED: i16 = ErrorCode::THROTTLING_QUOTA_EXCEEDED.0;
const DEFAULT: Option<&str> = None;

/// Ten windows of 100 seconds count, so a burst may use 1,000 times the quota.
fn broker() -> TestBroker {
    with_window("100")
}

fn with_window(seconds: &str) -> TestBroker {
    let broker = TestBroker::with(&[
        ("quota.window.size.seconds", seconds),
        ("controller.quota.window.size.seconds", "100"),
        ("controller.quota.window.num", "10"),
        ("mainstem.admin.listener", "127.0.0.1:0"),
    ]);
    broker.connect().create("t", 1);
    broker
}

/// Sets a quota, or removes it, and waits until it is in force.
pub(crate) fn set(
    broker: &TestBroker,
    entity: &[(&str, Option<&str>)],
    key: &str,
    value: Option<f64>,
) {
    let part = |&(kind, name): &(&str, Option<&str>)| EntityData {
        entity_type: text(kind),
        entity_name: name.map(text),
    };
    let ops = vec![OpData {
        key: text(key),
        value: value.unwrap_or(0.0),
        remove: value.is_none(),
    }];
    let entries = vec![EntryData {
        entity: entity.iter().map(part).collect(),
        ops,
    }];
    let mut wire = broker.connect().as_client("admin");
    assert_eq!(
        wire.latest(&AlterClientQuotasRequest {
            entries,
            validate_only: false
        })
        .entries[0]
            .error_code,
        0
    );

    // Metadata is applied in order, and a new topic is reported when it has been applied.
    wire.create(&uuid::Uuid::new_v4().to_string(), 1);
}

/// Produces on a new connection, and returns the throttle time in seconds.
fn produce(broker: &TestBroker, client_id: &'static str, bytes: usize) -> i32 {
    let request = produce_request("t", 0, batch(&["x".repeat(bytes).as_str()]));
    let response = broker.connect().as_client(client_id).ask(9, &request);
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
    response.throttle_time_ms / 1000
}

#[test]
fn the_most_specific_quota_counts_and_says_who_shares_it() {
    let broker = broker();
    set(
        &broker,
        &[("client-id", DEFAULT)],
        "producer_byte_rate",
        Some(10.0),
    );
    assert_eq!(
        [produce(&broker, "a", 6000), produce(&broker, "b", 6000)],
        [0, 0],
        "each id has its own"
    );
    assert!(
        (100..=230).contains(&produce(&broker, "a", 6000)),
        "12,200 bytes take 1,220 seconds"
    );
    let found = scrape(&broker);
    assert_eq!(
        found[r#"mainstem_quota_limit{quota="producer_byte_rate",user="",client_id="a",ip=""}"#],
        10.0
    );
    assert_eq!(
        found[r#"mainstem_quota_throttles_total{quota="producer_byte_rate"}"#],
        1.0
    );

    set(
        &broker,
        &[("user", Some("ANONYMOUS"))],
        "producer_byte_rate",
        Some(10.0),
    );
    assert_eq!(produce(&broker, "a", 6000), 0);
    assert!(
        produce(&broker, "b", 6000) > 0,
        "all ids of the user share one"
    );
    let pair = [("user", Some("ANONYMOUS")), ("client-id", Some("b"))];
    set(&broker, &pair, "producer_byte_rate", Some(1e6));
    assert_eq!(produce(&broker, "b", 6000), 0);
    set(&broker, &pair, "producer_byte_rate", None);
    assert!(produce(&broker, "b", 1) > 0);
}

#[test]
fn a_throttled_connection_is_answered_at_once_and_then_muted() {
    let broker = with_window("1");
    set(
        &broker,
        &[("client-id", Some("slow"))],
        "producer_byte_rate",
        Some(10_000.0),
    );
    let request = |bytes| produce_request("t", 0, batch(&["x".repeat(bytes).as_str()]));
    // 10.4 seconds of the quota, of which 10 are free. The second request is already there.
    let mut wire = broker.connect().as_client("slow");
    let begun = Instant::now();
    let frames = [
        wire.prepare(9, &request(104_000)).1,
        wire.prepare(9, &request(1)).1,
    ];
    wire.send_bytes(&frames.concat());
    for _ in 0..2 {
        let (_, response) = wire.receive::<protocol::ProduceRequest>(9);
        assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
    }
    assert!(begun.elapsed() >= Duration::from_millis(400));

    assert!(wire.ask(9, &request(900_000)).throttle_time_ms > 10_000);
    wire.send(9, &request(1));
    assert!(!wire.has_bytes_within(Duration::from_millis(100)));
    assert_eq!(
        broker.connect().read("t", 0, 0).len(),
        3,
        "others are served meanwhile"
    );
}

#[test]
fn a_consumer_gets_what_is_left_of_its_quota_and_then_nothing() {
    let broker = broker();
    (0..5).for_each(|_| assert_eq!(produce(&broker, "writer", 4000), 0));
    set(
        &broker,
        &[("client-id", DEFAULT)],
        "consumer_byte_rate",
        Some(10.0),
    );

    let fetch = |offset| {
        let mut response = broker
            .connect()
            .ask(12, &fetch_request(&[("t", 0, offset)]));
        let records = response
            .responses
            .pop()
            .and_then(|mut topic| topic.partitions.remove(0).records);
        (values_in(records).len(), response.throttle_time_ms > 0)
    };
    assert_eq!([0, 2, 3].map(fetch), [(2, false), (1, true), (0, true)]);
    set(
        &broker,
        &[("client-id", DEFAULT)],
        "consumer_byte_rate",
        None,
    );
    assert_eq!(fetch(3), (2, false));
}

#[test]
fn request_time_is_limited_for_every_api() {
    let broker = broker();
    set(
        &broker,
        &[("client-id", Some("busy"))],
        "request_percentage",
        Some(1e-12),
    );

    let mut busy = broker.connect().as_client("busy");
    let mut other = broker.connect();
    let throttle_ms = eventually("it is throttled", || {
        assert_eq!(
            other.latest(&MetadataRequest::default()).throttle_time_ms,
            0
        );
        Some(busy.ask(12, &MetadataRequest::default()).throttle_time_ms).filter(|ms| *ms > 0)
    });
    assert!(throttle_ms <= 100_000, "never longer than a window");
}

#[test]
fn mutations_above_the_quota_are_refused_or_for_old_clients_throttled() {
    let broker = broker();
    set(
        &broker,
        &[("client-id", Some("tool"))],
        "controller_mutation_rate",
        Some(0.003),
    );
    let tool = || -> Wire { broker.connect().as_client("tool") };
    let create = |version, validate_only, topics: &[(&str, i16)]| {
        let topic = |&(name, replication_factor): &(&str, i16)| CreatableTopic {
            name: text(name),
            num_partitions: 2,
            replication_factor,
            ..Default::default()
        };
        let request = CreateTopicsRequest {
            topics: topics.iter().map(topic).collect(),
            timeout_ms: 30_000,
            validate_only,
        };
        let response = tool().ask(version, &request);
        (
            response
                .topics
                .iter()
                .map(|topic| topic.error_code)
                .collect::<Vec<_>>(),
            response.throttle_time_ms > 0,
        )
    };
    // The bucket has three partitions. What is not created costs nothing.
    assert_eq!(
        create(7, true, &[("a", 1), ("b", 1), ("c", 1)]),
        (vec![0; 3], false)
    );
    assert_eq!(
        create(7, false, &[("a", 9)]),
        (vec![ErrorCode::INVALID_REPLICATION_FACTOR.0], false)
    );
    assert_eq!(
        create(7, false, &[("a", 1), ("b", 1), ("c", 1)]),
        (vec![0, 0, EXCEEDED], true)
    );
    assert_eq!(create(5, false, &[("c", 1)]), (vec![0], true));

    let topics = vec![CreatePartitionsTopic {
        name: text("a"),
        count: 3,
        assignments: None,
    }];
    let response = tool().ask(
        3,
        &CreatePartitionsRequest {
            topics,
            timeout_ms: 30_000,
            validate_only: false,
        },
    );
    assert_eq!(response.results[0].error_code, EXCEEDED);
    let delete = DeleteTopicsRequest {
        topic_names: vec![text("a")],
        timeout_ms: 30_000,
        ..Default::default()
    };
    assert_eq!(tool().ask(5, &delete).responses[0].error_code, EXCEEDED);
    assert_eq!(broker.connect().ask(5, &delete).responses[0].error_code, 0);
}

#[test]
fn connections_above_the_rate_of_an_address_are_closed() {
    let broker = with_window("1");
    let mut earlier = broker.connect();
    set(
        &broker,
        &[("ip", Some("127.0.0.1"))],
        "connection_creation_rate",
        Some(1.0),
    );

    let mut wires: Vec<_> = (0..60).map(|_| broker.connect()).collect();
    let mut is_served = wires
        .iter_mut()
        .map(|wire| wire.try_ask(0, &ApiVersionsRequest::default()).is_ok());
    assert!(
        is_served.by_ref().take(10).all(|is_served| is_served)
            && is_served.any(|is_served| !is_served)
    );
    earlier.expect_open();
}
