//! Clients push the metrics that subscriptions ask for, and `/metrics` shows them (KIP-714).
use crate::metrics::scrape;
use protocol::{
    ApiKey, ApiVersionsRequest, ErrorCode, GetTelemetrySubscriptionsRequest,
    IncrementalAlterConfigsRequest, PushTelemetryRequest,
    incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig},
};
use records::{Codec, Compression};
use testkit::{TestBroker, Wire, eventually, text};

fn subscribe(wire: &mut Wire, values: &[(&str, &str)]) -> ErrorCode {
    let config = |&(key, value): &(&str, &str)| AlterableConfig {
        name: text(key),
        config_operation: 0,
        value: Some(text(value)),
    };
    let resource = AlterConfigsResource {
        resource_type: 16,
        resource_name: text("s"),
        configs: values.iter().map(config).collect(),
    };
    let request = IncrementalAlterConfigsRequest {
        resources: vec![resource],
        validate_only: false,
    };
    ErrorCode(wire.latest(&request).responses[0].error_code)
}

/// Returns OpenTelemetry's `MetricsData` with gauges of the value 7 and one attribute.
fn gauges(names: &[&str], (key, value): (&str, &str)) -> Vec<u8> {
    let field = |number: u8, parts: &[&[u8]]| {
        let content = parts.concat();
        let length = u16::try_from(parts.concat().len()).unwrap();
        [
            &[number << 3 | 2, length as u8 | 0x80, (length >> 7) as u8],
            &content[..],
        ]
        .concat()
    };

    let attribute = field(
        7,
        &[
            &field(1, &[key.as_bytes()]),
            &field(2, &[&field(1, &[value.as_bytes()])]),
        ],
    );

    let gauge = field(
        5,
        &[&field(
            1,
            &[&[4 << 3 | 1], &7_f64.to_le_bytes(), &attribute],
        )],
    );

    let metrics: Vec<u8> = names
        .iter()
        .flat_map(|name| field(2, &[&field(1, &[name.as_bytes()]), &gauge]))
        .collect();
    field(1, &[&field(2, &[&metrics])])
}

#[test]
fn what_a_subscription_asks_for_is_pushed_and_shown() {
    let broker = TestBroker::with(&[
        ("mainstem.admin.listener", "127.0.0.1:0"),
        ("telemetry.max.bytes", "1000"),
    ]);
    let mut wire = broker.connect().as_client("app-1");
    let is_offered = |wire: &mut Wire| {
        let apis = wire.ask(0, &ApiVersionsRequest::default()).api_keys;
        apis.iter()
            .any(|api| api.api_key == ApiKey::PushTelemetry as i16)
    };
    assert!(!is_offered(&mut wire));
    assert_eq!(
        subscribe(&mut wire, &[("match", "client_id=(")]),
        ErrorCode::INVALID_CONFIG
    );
    let prefix = "org.apache.kafka.producer.";
    assert_eq!(
        subscribe(
            &mut wire,
            &[("metrics", prefix), ("match", "client_id=app-.*")]
        ),
        ErrorCode::NONE
    );
    eventually("the APIs are offered", || {
        is_offered(&mut wire).then_some(())
    });
    assert!(
        broker
            .connect()
            .ask(0, &GetTelemetrySubscriptionsRequest::default())
            .requested_metrics
            .is_empty()
    );

    // Each case is a new instance, because one may push only once in five minutes.
    let mut push = |change: &dyn Fn(&mut PushTelemetryRequest)| {
        let subscription = wire.ask(0, &GetTelemetrySubscriptionsRequest::default());
        assert_eq!(subscription.requested_metrics, [text(prefix)]);
        let names = [
            "org.apache.kafka.producer.send.rate",
            "org.apache.kafka.producer.send_rate",
            "unwanted",
        ];
        let mut metrics = Vec::new();
        Codec::with_level(Compression::Zstd, 1)
            .compress(&gauges(&names, ("node.id", "a\"\n")), &mut metrics);

        let mut request = PushTelemetryRequest {
            client_instance_id: subscription.client_instance_id,
            subscription_id: subscription.subscription_id,
            compression_type: 4,
            metrics: metrics.into(),
            terminating: false,
        };
        change(&mut request);
        [(); 2].map(|()| ErrorCode(wire.ask(0, &request).error_code))
    };
    assert_eq!(
        push(&|_| {}),
        [ErrorCode::NONE, ErrorCode::THROTTLING_QUOTA_EXCEEDED]
    );
    assert_eq!(
        push(&|request| request.subscription_id ^= 1)[0],
        ErrorCode::UNKNOWN_SUBSCRIPTION_ID
    );
    assert_eq!(
        push(&|request| request.compression_type = 9)[0],
        ErrorCode::UNSUPPORTED_COMPRESSION_TYPE
    );
    assert_eq!(
        push(&|request| request.metrics = vec![0; 1001].into())[0],
        ErrorCode::TELEMETRY_TOO_LARGE
    );
    assert_eq!(
        push(&|request| request.compression_type = 0)[0],
        ErrorCode::INVALID_RECORD
    );
    assert_eq!(
        push(&|request| request.client_instance_id = uuid::Uuid::nil())[0],
        ErrorCode::INVALID_REQUEST
    );

    let pushed: Vec<_> = scrape(&broker)
        .into_iter()
        .filter(|(series, _)| series.starts_with("mainstem_pushed_"))
        .collect();
    let [(series, 7.0)] = &pushed[..] else {
        panic!("{pushed:?}")
    };
    assert!(
        series.starts_with(
            r#"mainstem_pushed_producer_send_rate{client_id="app-1",client_instance_id=""#
        ),
        "{series}"
    );
    assert!(
        series.ends_with(r#"user="ANONYMOUS",node_id="a\"\n"}"#),
        "{series}"
    );
}
