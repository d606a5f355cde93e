//! The settings of one group: where they come from, and their bounds.

use super::*;
use std::time::Duration;

#[test]
fn a_group_has_its_own_value_or_the_brokers_within_the_bounds() {
    let file = properties(&[("group.share.session.timeout.ms", "50000")]);
    let cluster = properties(&[("group.share.assignment.interval.ms", "7")]);
    let own = properties(&[
        ("share.auto.offset.reset", "by_duration:P1DT1M0.5S"),
        ("share.delivery.count.limit", "20"),
        ("share.record.lock.duration.ms", "1000"),
        ("streams.num.standby.replicas", "many"),
    ]);
    let layers = Layers {
        file: &file,
        cluster: &cluster,
        broker: &Properties::new(),
    };
    let (mut group, errors) = layers.group_settings(&own);
    assert_eq!((errors.len(), group.streams_num_standby_replicas), (1, 0));
    assert_eq!(group.share_session_timeout_ms, Duration::from_secs(50));
    assert_eq!(group.share_assignment_interval_ms, Duration::from_millis(7));
    assert_eq!(
        group.share_auto_offset_reset,
        ShareOffsetReset::ByDuration(Duration::from_millis(86_460_500))
    );
    assert_eq!(
        ServerConfig::default()
            .limit_group_settings(&mut group)
            .len(),
        2
    );
    assert_eq!(group.share_delivery_count_limit, 10);
    assert_eq!(group.share_record_lock_duration_ms, Duration::from_secs(15));
}

#[test]
fn a_new_value_must_fit_the_broker() {
    let config =
        ServerConfig::from_properties([("group.consumer.min.session.timeout.ms", "1000")]).unwrap();
    for (key, value, expected) in [
        ("consumer.session.timeout.ms", "60000", ""),
        (
            "consumer.session.timeout.ms",
            "60001",
            "at most 60000, the broker's `group.consumer.max.session",
        ),
        (
            "consumer.session.timeout.ms",
            "5000",
            "the first must be less than the second",
        ),
        ("share.record.lock.duration.ms", "14999", "at least 15000"),
        ("streams.num.standby.replicas", "3", "at most 2"),
        ("streams.task.offset.interval.ms", "1", "at least 15000"),
        ("streams.assignor.name", "other", "one of sticky"),
        ("streams.rack.aware.assignment.tags", "a,b", ""),
        ("streams.rack.aware.assignment.tags", "a, a", "repeated"),
        (
            "errors.deadletterqueue.topic.name",
            "__dead",
            "does not begin with `__`",
        ),
    ] {
        let changed = properties(&[(key, value)]);
        let error = config
            .check_group_changes(&changed, &Properties::new())
            .err();
        let said = error.map(|error| error.to_string()).unwrap_or_default();
        assert!(
            said.contains(expected) && said.is_empty() == expected.is_empty(),
            "{key}={value}: {said}"
        );
        assert_eq!(
            config.check_group_changes(&changed, &changed),
            Ok(()),
            "it is stored already"
        );
    }
}

#[test]
fn an_assignor_in_java_is_refused() {
    let refusal = |value| {
        let config = ServerConfig::from_properties([("group.consumer.assignors", value)]).unwrap();
        config.missing_feature().map(|missing| missing.what)
    };
    assert_eq!(refusal("range"), None);
    assert_eq!(
        refusal("org.apache.kafka.coordinator.group.assignor.RangeAssignor"),
        None
    );
    assert!(
        refusal("range,com.example.Mine")
            .unwrap()
            .contains("loads no Java classes")
    );
}

#[test]
fn the_settings_of_coordinators_are_typed() {
    let settings = [
        ("transaction.max.timeout.ms", "5"),
        ("group.share.max.size", "7"),
    ];
    let config = ServerConfig::from_properties(settings).unwrap();
    assert_eq!(
        config.transactions().transaction_max_timeout_ms,
        Duration::from_millis(5)
    );
    assert_eq!(config.modern_groups().group_share_max_size, 7);
    assert_eq!(
        config.share_coordinator(),
        ShareCoordinatorConfig::default()
    );
}
