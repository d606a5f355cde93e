//! Settings from the file, the cluster, the broker and the topic or group: which one counts, and
//! how all are described.

use super::*;

#[test]
fn dynamic_settings_cover_static_ones() {
    let config = ServerConfig::from_properties([("max.connections", "10")]).expect("good settings");
    let [cluster, broker] =
        [&[("max.connections", "20")], &[("max.connections", "30")]].map(|pairs| properties(pairs));
    let none = Properties::new();
    for (cluster, broker, expected) in [
        (&none, &none, 10),
        (&cluster, &none, 20),
        (&cluster, &broker, 30),
    ] {
        let dynamic = config.with_dynamic(cluster, broker).expect("good settings");
        assert_eq!(dynamic.network.max_connections, expected);
    }
}

/// Value and source of a topic's setting, and all that stands behind it as `name=value@source`.
#[track_caller]
fn check_topic(
    key: &str,
    [file, cluster, broker, own]: [&[(&str, &str)]; 4],
    expected: (&str, Source),
    synonyms: &[&str],
) {
    let [file, cluster, broker, own] = [file, cluster, broker, own].map(properties);
    let layers = Layers {
        file: &file,
        cluster: &cluster,
        broker: &broker,
    };
    let entries = layers.describe_topic(&own);
    let entry = entries
        .iter()
        .find(|entry| entry.name == key)
        .expect("every topic setting is described");
    assert_eq!(
        (entry.value.as_deref(), entry.source),
        (Some(expected.0), expected.1)
    );

    let text = |synonym: &Synonym| {
        format!(
            "{}={}@{}",
            synonym.name,
            synonym.value.as_deref().unwrap_or("null"),
            synonym.source as i8
        )
    };
    assert_eq!(
        entry.synonyms.iter().map(text).collect::<Vec<_>>(),
        synonyms
    );
}

#[test]
fn the_strongest_layer_decides_and_all_are_told() {
    const KEY: &str = "segment.bytes";
    const BROKER: &str = "log.segment.bytes";
    const DEFAULT: &str = "log.segment.bytes=1073741824@5";
    check_topic(
        KEY,
        [&[], &[], &[], &[]],
        ("1073741824", Source::Default),
        &[DEFAULT],
    );
    check_topic(
        KEY,
        [&[(BROKER, "2000000")], &[], &[], &[]],
        ("2000000", Source::StaticBroker),
        &["log.segment.bytes=2000000@4", DEFAULT],
    );
    check_topic(
        KEY,
        [
            &[(BROKER, "2000000")],
            &[(BROKER, "3000000")],
            &[(BROKER, "4000000")],
            &[(KEY, "5000000")],
        ],
        ("5000000", Source::Topic),
        &[
            "segment.bytes=5000000@1",
            "log.segment.bytes=4000000@2",
            "log.segment.bytes=3000000@3",
            "log.segment.bytes=2000000@4",
            DEFAULT,
        ],
    );
}

#[test]
fn hours_and_minutes_stand_in_for_milliseconds() {
    const HOURS: (&str, &str) = ("log.retention.hours", "2");
    const MINUTES: (&str, &str) = ("log.retention.minutes", "3");
    const MS: (&str, &str) = ("log.retention.ms", "4");
    check_topic(
        "retention.ms",
        [&[HOURS], &[], &[], &[]],
        ("7200000", Source::Default),
        &[],
    );
    check_topic(
        "retention.ms",
        [&[HOURS, MINUTES], &[], &[], &[]],
        ("180000", Source::Default),
        &[],
    );
    check_topic(
        "retention.ms",
        [&[HOURS, MINUTES, MS], &[], &[], &[]],
        ("4", Source::StaticBroker),
        &[
            "log.retention.ms=4@4",
            "log.retention.minutes=3@4",
            "log.retention.hours=2@4",
            "log.retention.hours=168@5",
        ],
    );
    check_topic(
        "retention.ms",
        [&[("log.retention.hours", "-1")], &[], &[], &[]],
        ("-1", Source::Default),
        &[],
    );
}

#[test]
fn a_topic_gets_typed_settings_from_all_layers() {
    let file = properties(&[
        ("log.roll.hours", "1"),
        ("min.insync.replicas", "2"),
        ("mainstem.durability", "os"),
    ]);
    let cluster = properties(&[("log.retention.ms", "-1")]);
    let none = Properties::new();
    let own = properties(&[
        ("cleanup.policy", "compact,delete"),
        ("max.compaction.lag.ms", "5000"),
    ]);
    let config = Layers {
        file: &file,
        cluster: &cluster,
        broker: &none,
    }
    .topic_config(&own);
    assert_eq!(config.segment_ms.as_secs(), 3600);
    assert_eq!(config.segment_age().as_secs(), 5);
    assert_eq!((config.retention_ms, config.min_insync_replicas), (None, 2));
    assert_eq!(
        config.cleanup_policy,
        CleanupPolicy {
            delete: true,
            compact: true
        }
    );
    assert_eq!(config.mainstem_durability, Durability::Os);
    assert_eq!(config.segment_bytes, TopicConfig::default().segment_bytes);
}

/// A folder of another release may have values that would be refused here. None may become the
/// default in silence, and least of all one that removes records.
#[test]
fn a_stored_value_counts_or_is_told() {
    let none = Properties::new();
    let layers = Layers {
        file: &none,
        cluster: &none,
        broker: &none,
    };
    let read = |key: &str, value: &str| {
        let (config, errors) = layers.topic_config_and_errors(&properties(&[(key, value)]));
        assert_eq!(layers.topic_config(&properties(&[(key, value)])), config);
        (config, errors.len())
    };
    let (compact, neither) = (
        CleanupPolicy::COMPACT,
        CleanupPolicy {
            delete: false,
            compact: false,
        },
    );

    for (value, policy, errors) in [
        ("compact,compact", compact, 0),
        (" compact ", compact, 0),
        ("compact,shred", neither, 1),
        ("shred", neither, 1),
    ] {
        let (config, told) = read("cleanup.policy", value);
        assert_eq!((config.cleanup_policy, told), (policy, errors), "{value}");
    }

    // Kafka 3 allowed smaller segments.
    let (config, told) = read("segment.bytes", "16384");
    assert_eq!((config.segment_bytes.0, told), (16384, 0));
    let (config, told) = read("retention.ms", "a week");
    assert_eq!((config.retention_ms, told), (None, 1));

    let (config, told) = read("retention.bytes", "much");
    assert_eq!((config.retention_bytes, told), (None, 1));
    let (config, told) = read("min.compaction.lag.ms", "a month");
    assert!(config.min_compaction_lag_ms.as_secs() > 1 << 50 && told == 1);

    let (config, told) = read("delete.retention.ms", "a month");
    assert!(config.delete_retention_ms.as_secs() > 1 << 50 && told == 1);
    let (config, told) = read("segment.ms", "a day");
    assert_eq!((config, told), (TopicConfig::default(), 1));
}

#[test]
fn a_broker_describes_all_it_knows_and_all_it_was_told() {
    let file = properties(&[
        ("num.partitions", "3"),
        ("listener.name.a.max.connections", "5"),
        ("strange", "1"),
    ]);
    let cluster = properties(&[("max.connections", "9")]);
    let none = Properties::new();
    let layers = Layers {
        file: &file,
        cluster: &cluster,
        broker: &none,
    };
    let entries = layers.describe_broker();
    let internal = settings(Scope::Broker)
        .iter()
        .filter(|setting| setting.internal)
        .count();
    assert_eq!(entries.len(), settings(Scope::Broker).len() - internal + 2);

    let get = |name: &str| {
        entries
            .iter()
            .find(|entry| entry.name == name)
            .expect("described")
    };
    let brief = |entry: &Entry| {
        (
            entry.value.clone(),
            entry.source,
            entry.read_only,
            entry.kind,
        )
    };
    assert_eq!(
        brief(get("num.partitions")),
        (Some("3".into()), Source::StaticBroker, true, 3)
    );
    assert_eq!(
        brief(get("max.connections")),
        (Some("9".into()), Source::DynamicDefaultBroker, false, 3)
    );
    assert_eq!(brief(get("log.dirs")), (None, Source::Default, true, 7));
    assert_eq!(brief(get("strange")), (None, Source::StaticBroker, true, 0));

    let own = get("listener.name.a.max.connections");
    assert_eq!(
        brief(own),
        (Some("5".into()), Source::StaticBroker, true, 3)
    );

    // What comes before the listener's own is dropped.
    assert_eq!(own.synonyms.len(), 2);
    let described: Vec<String> = layers
        .describe_cluster()
        .into_iter()
        .map(|entry| entry.name)
        .collect();
    assert_eq!(described, ["max.connections"]);
}

#[test]
fn a_secret_stays_out_of_errors_and_descriptions() {
    let file = properties(&[
        ("ssl.key.password", "hush"),
        ("listener.name.a.ssl.key.password", "hush"),
        ("x", "hush"),
    ]);
    let none = Properties::new();
    let layers = Layers {
        file: &file,
        cluster: &none,
        broker: &none,
    };
    let described = format!("{:?}", layers.describe_broker());
    assert!(!described.contains("hush"), "{described}");
}

#[test]
fn groups_and_subscriptions_are_described() {
    let none = Properties::new();
    let file = properties(&[("group.share.session.timeout.ms", "50000")]);
    let layers = Layers {
        file: &file,
        cluster: &none,
        broker: &none,
    };
    let group = layers.describe_group(&properties(&[("share.isolation.level", "read_committed")]));
    let get = |name: &str| {
        group
            .iter()
            .find(|entry| entry.name == name)
            .map(|entry| (entry.value.as_deref(), entry.source))
    };
    assert_eq!(
        get("share.session.timeout.ms"),
        Some((Some("50000"), Source::StaticBroker))
    );
    assert_eq!(
        get("share.isolation.level"),
        Some((Some("read_committed"), Source::Group))
    );
    assert_eq!(
        get("share.auto.offset.reset"),
        Some((Some("latest"), Source::Default))
    );
    assert_eq!(get("streams.task.offset.interval.ms"), None);

    let metrics = describe_client_metrics(&properties(&[("interval.ms", "1000")]));
    let brief: Vec<_> = metrics
        .iter()
        .map(|entry| (entry.name.as_str(), entry.source))
        .collect();
    assert_eq!(
        brief,
        [
            ("interval.ms", Source::ClientMetrics),
            ("match", Source::Default),
            ("metrics", Source::Default)
        ]
    );
}

#[test]
fn a_streams_group_takes_the_first_assignor_of_the_broker() {
    let unset = Properties::new();
    for (file, expected) in [
        (properties(&[]), "sticky"),
        (properties(&[("group.streams.assignors", "a, b")]), "a"),
    ] {
        let entries = Layers {
            file: &file,
            cluster: &unset,
            broker: &unset,
        }
        .describe_group(&unset);
        let entry = entries
            .iter()
            .find(|entry| entry.name == "streams.assignor.name")
            .unwrap();
        assert_eq!(entry.value.as_deref(), Some(expected));
    }
}

#[test]
fn unreadable_hours_of_retention_keep_all_records() {
    let stored = [("log.retention.hours".to_owned(), "7d".to_owned())].into();
    let none = crate::Properties::new();
    let layers = crate::Layers {
        file: &none,
        cluster: &stored,
        broker: &none,
    };
    let (config, errors) = layers.topic_config_and_errors(&none);
    assert_eq!((config.retention_ms, errors.len()), (None, 1));
}
