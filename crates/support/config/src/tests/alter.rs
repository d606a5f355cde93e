//! Changes of settings while the cluster runs.

use super::*;

#[test]
fn what_may_be_told_while_the_cluster_runs() {
    let check = |target, pairs: &[(&str, &str)], expected: Option<&str>| {
        let error = check_all(target, &properties(pairs))
            .err()
            .map(|error| error.to_string());
        assert_eq!(error.as_deref(), expected, "{target:?} {pairs:?}");
    };
    check(
        Target::Topic,
        &[("retention.ms", "5"), ("cleanup.policy", "delete,compact")],
        None,
    );
    check(
        Target::Topic,
        &[("cleanup.policy", "delete,shred")],
        Some(
            "`cleanup.policy` cannot be `delete,shred`: expected any of compact, delete, \
             separated by commas",
        ),
    );
    check(
        Target::Topic,
        &[
            ("max.compaction.lag.ms", "10"),
            ("min.compaction.lag.ms", "11"),
        ],
        Some(
            "`min.compaction.lag.ms` and `max.compaction.lag.ms` contradict each other: the \
             first cannot be larger than the second",
        ),
    );
    check(
        Target::Topic,
        &[("retention.m", "5")],
        Some("unknown setting `retention.m`, did you mean `retention.ms`?"),
    );
    check(Target::Cluster, &[("log.retention.ms", "5")], None);
    check(
        Target::Broker,
        &[("listener.name.a.ssl.keystore.location", "f")],
        None,
    );
    check(
        Target::Broker,
        &[("num.partitions", "5")],
        Some(
            "`num.partitions` cannot be changed while the broker runs; change it in the broker's \
             file and restart the broker",
        ),
    );
    check(
        Target::Broker,
        &[("ssl.keystore.location", "f")],
        Some(
            "`ssl.keystore.location` can be changed only for one listener at a time, as \
             `listener.name.NAME.ssl.keystore.location`",
        ),
    );
    check(
        Target::Cluster,
        &[("listeners", "PLAINTEXT://:1")],
        Some("`listeners` can be changed only for one broker at a time, not for the whole cluster"),
    );
}

#[test]
fn a_whole_set_is_checked_at_once() {
    assert_eq!(
        check_all(
            Target::Topic,
            &properties(&[("retention.ms", "5"), ("segment.ms", "5")])
        ),
        Ok(())
    );
    assert!(
        check_all(
            Target::Topic,
            &properties(&[("retention.ms", "5"), ("segment.ms", "0")])
        )
        .is_err()
    );
    assert!(check_all(Target::Group, &properties(&[("retention.ms", "5")])).is_err());

    let stored = properties(&[
        ("segment.bytes", "16384"),
        ("message.format.version", "2.8"),
    ]);
    let with = |key: &str, value: &str| {
        let mut all = stored.clone();
        all.insert(key.to_owned(), value.to_owned());
        check_changes(Target::Topic, &all, &stored).is_ok()
    };
    assert!(with("retention.ms", "5") && with("segment.bytes", "2000000"));
    assert!(!with("retention.ms", "week") && !with("segment.bytes", "16385"));
}
