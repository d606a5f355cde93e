use super::*;
use crate::{TestBroker, Wire};
use protocol::{ApiVersionsRequest, FindCoordinatorRequest, MetadataRequest};
use std::time::{Duration, Instant};

fn behind_proxy() -> (TestBroker, Proxy) {
    let broker = TestBroker::start();
    let proxy = Proxy::start(broker.address());
    (broker, proxy)
}

#[test]
fn brokers_are_named_by_the_proxys_address() {
    let (_broker, proxy) = behind_proxy();
    let mut wire = Wire::to(proxy.address());
    let found = wire.latest(&MetadataRequest {
        topics: Some(Vec::new()),
        ..Default::default()
    });
    let named = found
        .brokers
        .iter()
        .map(|broker| format!("{}:{}", broker.host.as_str(), broker.port));
    assert_eq!(named.collect::<Vec<_>>(), [proxy.address().to_string()]);
    wire.find_coordinator("g");

    let find = FindCoordinatorRequest {
        coordinator_keys: vec![crate::text("g")],
        ..Default::default()
    };
    let found = wire.latest(&find).coordinators.remove(0);
    assert_eq!(found.port, i32::from(proxy.address().port()));
    wire.create("t", 1);
    wire.append("t", 0, &["a"]);
    assert_eq!(wire.read("t", 0, 0), [(0, "a".to_owned())]);
    assert_eq!(proxy.faults(), 0);
}

/// What a client sees of a request with this fate: an answer, or a closed connection; and what the
/// broker has of it.
#[test]
fn a_request_meets_its_fate() {
    let (broker, proxy) = behind_proxy();
    broker.connect().create("t", 1);
    let delay = Duration::from_millis(50);
    let mut written = 0;
    for (fate, is_answered, is_written) in [
        (Fate::Pass, true, true),
        (Fate::DelayRequest(delay), true, true),
        (Fate::DelayAnswer(delay), true, true),
        (Fate::LoseRequest, false, false),
        (Fate::LoseAnswer, false, true),
    ] {
        proxy.set_rule(move |exchange| {
            if exchange.key == ApiKey::Produce {
                fate
            } else {
                Fate::Pass
            }
        });

        let mut wire = Wire::to(proxy.address());
        let began = Instant::now();
        let answer = wire.try_ask(12, &crate::produce_request("t", 0, crate::batch(&["a"])));
        assert_eq!(answer.is_ok(), is_answered, "{fate:?}");
        assert!(
            began.elapsed() >= delay
                || !matches!(fate, Fate::DelayRequest(_) | Fate::DelayAnswer(_))
        );
        written += usize::from(is_written);
        assert_eq!(broker.connect().read("t", 0, 0).len(), written, "{fate:?}");
    }
    assert_eq!(proxy.faults(), 4);
}

#[test]
fn connections_are_cut_frozen_and_silent() {
    let (_broker, proxy) = behind_proxy();
    let mut wire = Wire::to(proxy.address());
    wire.expect_open();
    proxy.cut();
    wire.expect_closed();

    let mut wire = Wire::to(proxy.address());
    wire.expect_open();
    let moment = Duration::from_millis(50);
    proxy.freeze();
    wire.send(0, &ApiVersionsRequest::default());
    assert!(!wire.has_bytes_within(moment));
    proxy.thaw();
    wire.receive::<ApiVersionsRequest>(0);

    proxy.set_rule(|exchange| {
        if exchange.connection == 1 {
            Fate::Silence
        } else {
            Fate::Pass
        }
    });
    wire.send(0, &ApiVersionsRequest::default());
    assert!(!wire.has_bytes_within(moment));
    Wire::to(proxy.address()).expect_open();
    // Only new requests follow a new rule.
    proxy.behave();
    wire.send(0, &ApiVersionsRequest::default());
    assert!(!wire.has_bytes_within(moment));
}
