use super::{
    state::{BrokerState, Cleaner, GroupLag, StuckGroup},
    *,
};
use base::{ByteCount, NodeId};
use client::{
    Error, Partition, Topic,
    admin::{
        Features, GroupState, LogDir, Quorum, QuorumReplica, SupportedVersions,
        TransactionDescription, TransactionState,
    },
};
use protocol::problems::BrokerProblem;
use std::{collections::BTreeMap, sync::Arc};

fn topic(replicas: &[i32], isr: &[i32], leader: Option<i32>) -> Arc<Topic> {
    let nodes = |ids: &[i32]| ids.iter().copied().map(NodeId).collect();
    let partition = Partition {
        index: 0,
        leader: leader.map(NodeId),
        leader_epoch: 0,
        replicas: nodes(replicas),
        isr: nodes(isr),
        offline_replicas: Vec::new(),
    };
    Arc::new(Topic {
        name: "t".into(),
        id: base::TopicId::NONE,
        internal: false,
        partitions: vec![partition],
    })
}

fn with_topic(topic: Arc<Topic>, settings: &[(&str, &str)]) -> ClusterState {
    let values = settings
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect();
    ClusterState {
        topics: vec![topic],
        settings: [("t".to_owned(), values)].into(),
        ..ClusterState::default()
    }
}

fn offsets_topic(policy: &str) -> ClusterState {
    let name = "__consumer_offsets".to_owned();
    let topic = Topic {
        name: name.as_str().into(),
        ..(*topic(&[1], &[1], Some(1))).clone()
    };
    let settings = [("cleanup.policy".to_owned(), policy.to_owned())].into();
    ClusterState {
        topics: vec![Arc::new(topic)],
        settings: [(name, settings)].into(),
        ..ClusterState::default()
    }
}

fn cleaner(policy: &str, off: Option<&'static str>, problem: &str) -> ClusterState {
    let problems = problem.lines().map(BrokerProblem::parse).collect();
    let state = with_topic(topic(&[1], &[1], Some(1)), &[("cleanup.policy", policy)]);
    ClusterState {
        cleaners: vec![Cleaner {
            broker: 1,
            off,
            problems,
        }],
        ..state
    }
}

fn broker(fenced: bool, connect_error: Option<Error>) -> ClusterState {
    let broker = BrokerState {
        id: 1,
        address: "kafka:9092".to_owned(),
        fenced,
        connect_error,
    };
    ClusterState {
        brokers: vec![broker],
        ..ClusterState::default()
    }
}

fn disk(usable: u64, error: Option<Error>) -> ClusterState {
    let dir = LogDir {
        path: "/d".to_owned(),
        error,
        total: Some(ByteCount(1000)),
        usable: Some(ByteCount(usable)),
        cordoned: false,
        replicas: BTreeMap::new(),
    };
    ClusterState {
        log_dirs: vec![(1, Ok(vec![dir]))],
        ..ClusterState::default()
    }
}

fn quorum(leader: Option<i32>, log_end_offset: i64, last_fetch_ms: i64) -> ClusterState {
    // The leader names the present as its own last fetch.
    let leader_ms = last_fetch_ms.max(100_000);
    let replica = |id, log_end_offset| QuorumReplica {
        id: NodeId(id),
        directory: None,
        log_end_offset: Some(log_end_offset),
        last_fetch_ms: Some(if id == 1 { leader_ms } else { last_fetch_ms }),
        last_caught_up_ms: None,
    };

    let quorum = Quorum {
        leader: leader.map(NodeId),
        leader_epoch: 1,
        high_watermark: 0,
        voters: vec![replica(1, 5000), replica(2, log_end_offset)],
        observers: Vec::new(),
        endpoints: BTreeMap::new(),
    };
    ClusterState {
        quorum: Some(quorum),
        now_ms: 100_000,
        ..ClusterState::default()
    }
}

fn group(state: GroupState, lag: i64) -> ClusterState {
    ClusterState {
        groups: vec![GroupLag {
            id: "g".to_owned(),
            state: Some(state),
            lag,
            ..GroupLag::default()
        }],
        ..ClusterState::default()
    }
}

fn features(level: i16) -> ClusterState {
    let features = Features {
        supported: [("f".to_owned(), SupportedVersions { min: 1, max: 3 })].into(),
        finalized: [("f".to_owned(), level)].into(),
        finalized_epoch: None,
    };
    ClusterState {
        features: Some(features),
        ..ClusterState::default()
    }
}

fn feature_off(name: &str) -> ClusterState {
    let supported = [(name.to_owned(), SupportedVersions { min: 0, max: 1 })].into();
    let features = Features {
        supported,
        finalized: BTreeMap::new(),
        finalized_epoch: None,
    };
    ClusterState {
        features: Some(features),
        ..ClusterState::default()
    }
}

/// A transaction with a timeout of 15 minutes.
fn transaction(state: TransactionState, age_minutes: i64) -> ClusterState {
    let described = TransactionDescription {
        transactional_id: "x".to_owned(),
        coordinator: NodeId(1),
        state,
        producer_id: 1,
        producer_epoch: 0,
        timeout: std::time::Duration::from_secs(900),
        start_time_ms: Some(0),
        partitions: [client::TopicPartition::new("t", 0)].into(),
    };
    ClusterState {
        long_transactions: vec![described],
        now_ms: age_minutes * 60_000,
        ..ClusterState::default()
    }
}

fn stuck(state: GroupState, late_members: &[&str]) -> ClusterState {
    let late_members = late_members
        .iter()
        .map(|member| (*member).to_owned())
        .collect();
    let group = StuckGroup {
        id: "g".to_owned(),
        state,
        late_members,
        missing_topics: Vec::new(),
    };
    ClusterState {
        stuck_groups: vec![group],
        ..ClusterState::default()
    }
}

/// An internal topic with three replicas and this setting.
fn internal(name: &str, key: &str, value: &str) -> ClusterState {
    let topic = Topic {
        name: name.into(),
        ..(*topic(&[1, 2, 3], &[1, 2, 3], Some(1))).clone()
    };
    let settings = [(name.to_owned(), [(key.to_owned(), value.to_owned())].into())].into();
    ClusterState {
        topics: vec![Arc::new(topic)],
        settings,
        ..ClusterState::default()
    }
}

/// Broker 1 reports a line about itself. The topic has these replicas.
fn reporting(replicas: &[i32], line: &str) -> ClusterState {
    let state = with_topic(topic(replicas, replicas, Some(1)), &[]);
    ClusterState {
        broker_problems: vec![(1, BrokerProblem::parse(line))],
        ..state
    }
}

/// Checks the next step for a topic in a cluster of three brokers, of which those in `down` are
/// fenced.
#[track_caller]
fn check_advice(topic: Arc<Topic>, down: &[i32], expected: &str, wrong: &str) {
    let settings = [("min.insync.replicas".to_owned(), "2".to_owned())].into();
    let broker = |id| BrokerState {
        id,
        address: format!("host-{id}:9092"),
        fenced: down.contains(&id),
        connect_error: None,
    };
    let state = ClusterState {
        brokers: (1..=3).map(broker).collect(),
        settings: [(topic.name.to_string(), settings)].into(),
        topics: vec![topic],
        ..ClusterState::default()
    };
    let findings = diagnose(&state, Error::to_string);
    let finding = findings
        .iter()
        .find(|finding| !finding.subject.starts_with("broker"))
        .unwrap();
    assert!(
        finding.next_step.contains(expected) && !finding.next_step.contains(wrong),
        "{finding:?}"
    );
}

#[test]
fn the_advice_fits_the_brokers_that_run() {
    let alone = || topic(&[1, 2, 3], &[1], Some(1));
    check_advice(
        alone(),
        &[],
        "behind: 2,3; if they do not catch up",
        "start",
    );
    check_advice(alone(), &[2, 3], "start these brokers again: 2,3", "behind");
    check_advice(
        alone(),
        &[3],
        "again: 3; these brokers run and are behind: 2;",
        "2,3",
    );
    check_advice(
        topic(&[1], &[], None),
        &[1],
        "start these brokers again: 1",
        "unclean",
    );
    check_advice(
        topic(&[1], &[], None),
        &[],
        "host-1:9092 --election-type unclean --topic t --partition 0",
        "start",
    );
    check_advice(
        topic(&[1, 2], &[], None),
        &[1],
        "again: 1; if the disks are lost",
        "host-1",
    );
}

#[test]
fn too_few_replicas_are_not_hidden_by_a_lower_minimum() {
    for (name, replicas) in [
        ("t", &[1][..]),
        ("__consumer_offsets", &[1]),
        ("__consumer_offsets", &[1, 2]),
        ("__transaction_state", &[1, 2]),
        ("__share_group_state", &[1, 2]),
    ] {
        let topic = Arc::new(Topic {
            name: name.into(),
            ..(*topic(replicas, replicas, Some(1))).clone()
        });
        check_advice(
            topic,
            &[],
            &format!("replicate {name} --replication-factor 3"),
            "min.insync.replicas",
        );
    }
}

#[test]
fn every_problem_has_a_finding_with_a_next_step() {
    use Severity::{Broken, Note, Warning};
    let refused = || Error::NoLeader {
        subject: "disk".to_owned(),
    };
    for (state, severity, expected) in [
        (broker(true, None), Broken, "does not serve"),
        (
            broker(false, Some(refused())),
            Broken,
            "advertises the address kafka:9092",
        ),
        (
            with_topic(topic(&[1, 2], &[2], None), &[]),
            Broken,
            "has no leader",
        ),
        (
            with_topic(topic(&[1, 2, 3], &[1, 2], Some(1)), &[]),
            Warning,
            "2 of 3 replicas",
        ),
        (
            with_topic(
                topic(&[1, 2, 3], &[1], Some(1)),
                &[("min.insync.replicas", "2")],
            ),
            Broken,
            "acks=all",
        ),
        (
            with_topic(topic(&[1], &[1], Some(1)), &[("min.insync.replicas", "2")]),
            Warning,
            "older ones refuse",
        ),
        (
            with_topic(
                topic(&[1], &[1], Some(1)),
                &[("unclean.leader.election.enable", "true")],
            ),
            Warning,
            "can lose",
        ),
        (
            with_topic(topic(&[7; 5000], &[7; 5000], Some(7)), &[]),
            Warning,
            "above 4000",
        ),
        (disk(5, None), Broken, "0 % of its disk"),
        (disk(50, None), Warning, "5 % of its disk"),
        (disk(500, Some(refused())), Broken, "cannot be used"),
        (
            ClusterState {
                log_dirs: vec![(1, Err(refused()))],
                ..ClusterState::default()
            },
            Note,
            "does not describe",
        ),
        (quorum(None, 5000, 99_999), Broken, "has no leader"),
        (
            ClusterState {
                is_quorum_silent: true,
                ..ClusterState::default()
            },
            Broken,
            "has no leader",
        ),
        (
            reporting(&[1], "metadata-damaged"),
            Broken,
            "has a damaged metadata log",
        ),
        (
            reporting(&[1], "metadata-repaired"),
            Note,
            "has repaired its metadata log",
        ),
        (
            reporting(&[1], "backup failed t-0 has no leader"),
            Warning,
            "restore point: t-0 has no leader",
        ),
        (
            reporting(&[1], "backup late 1000"),
            Warning,
            "no restore point for 1000 seconds",
        ),
        (
            reporting(&[1], "backup unexpired denied"),
            Warning,
            "old restore points: denied",
        ),
        (
            reporting(&[1], "backup damaged 2"),
            Warning,
            "2 damaged or missing objects",
        ),
        (
            reporting(&[1], "from-a-later-release t 0 5"),
            Warning,
            "does not know: from-a-later-release t 0 5",
        ),
        (
            cleaner("compact", None, "t-0 from-a-later-release 5"),
            Warning,
            "does not know: t-0 from-a-later-release 5",
        ),
        (reporting(&[1], "isolated"), Broken, "is cut off"),
        (
            reporting(&[1], "tier-failing 2 no route"),
            Broken,
            "wait: no route",
        ),
        (
            reporting(&[1], "tier-unled 1 no route"),
            Broken,
            "no records of 1 partition,",
        ),
        (
            reporting(&[1], "tier-waiting 3"),
            Warning,
            "broker 3 has no remote store",
        ),
        (
            reporting(&[1], "tier-stuck t 0 s3://b/m"),
            Broken,
            "s3://b/m is damaged",
        ),
        (
            reporting(&[1], "tier-lost t 0 5"),
            Warning,
            "lost the object with offset 5",
        ),
        (
            reporting(&[1], "tier-fenced t 0 9"),
            Broken,
            "later epoch 9",
        ),
        (
            reporting(&[1], "tier-missing t 0 5 10"),
            Broken,
            "5 to 9 in neither tier",
        ),
        (
            reporting(&[1], "tier-damaged t 0 5 10 s3://b/k"),
            Broken,
            "s3://b/k is damaged",
        ),
        (reporting(&[1], "session-expired"), Broken, "has no session"),
        (
            reporting(&[1], "damaged t 0 2 70"),
            Broken,
            "2 damaged places, the first at offset 70",
        ),
        (
            reporting(&[1, 2], "damaged t 0 1 70"),
            Warning,
            "1 damaged place,",
        ),
        (
            reporting(&[1], "missing t 0 6"),
            Warning,
            "lost the records of 6 offsets",
        ),
        (
            reporting(&[1], "set-aside t 0 600"),
            Warning,
            "recovery set aside",
        ),
        (
            reporting(&[1, 2], "clock outvoted 3 2591999"),
            Warning,
            "30 days ahead of the majority's",
        ),
        (
            reporting(&[1], "clock jumped 1 -7200"),
            Warning,
            "jumped 2 hours back",
        ),
        (
            reporting(&[1], "strays 2 /data/t-0.7-stray"),
            Warning,
            "2 stray partitions",
        ),
        (
            reporting(&[1], "other-origin 3 5c1e07a9b3d1"),
            Broken,
            "another cluster with this id",
        ),
        (quorum(Some(1), 10, 99_999), Warning, "4990 records behind"),
        (
            quorum(Some(1), 5000, 50_000),
            Warning,
            "not fetched metadata for 50 s",
        ),
        (quorum(Some(1), 5000, 110_000), Warning, "10 s ahead"),
        (group(GroupState::Empty, 5), Warning, "a lag of 5 records"),
        (group(GroupState::Empty, 1), Warning, "a lag of 1 record"),
        (
            cleaner("compact,delete", Some("log.cleaner.enable=false"), ""),
            Warning,
            "keep all records",
        ),
        (
            cleaner("compact", None, "t-0 failed it is broken"),
            Warning,
            "so it grows: it is broken",
        ),
        (
            cleaner("compact", None, "t-0 late 7300"),
            Warning,
            "for compaction for 2 hours",
        ),
        (offsets_topic("delete"), Warning, "are deleted by age"),
        (
            features(2),
            Note,
            "is at version 2, and the brokers support 3",
        ),
        (
            feature_off("share.version"),
            Note,
            "is off, so share consumers are refused",
        ),
        (
            transaction(TransactionState::Ongoing, 6),
            Warning,
            "is open for 6 minutes",
        ),
        (
            transaction(TransactionState::PrepareCommit, 16),
            Warning,
            "markers are missing in 1 partition",
        ),
        (stuck(GroupState::NotReady, &[]), Warning, "gets no tasks"),
        (
            stuck(GroupState::Reconciling, &["a", "b"]),
            Note,
            "waits for the client a and 1 more",
        ),
        (
            internal("__transaction_state", "cleanup.policy", "delete"),
            Warning,
            "deleted by age",
        ),
        (
            internal("__transaction_state", "min.insync.replicas", "1"),
            Warning,
            "only one broker",
        ),
        (
            internal("__share_group_state", "cleanup.policy", "compact"),
            Warning,
            "delivered again",
        ),
        (
            internal("__share_group_state", "retention.ms", "5"),
            Warning,
            "deleted by age",
        ),
    ] {
        let findings = diagnose(&state, Error::to_string);
        assert_eq!(findings.len(), 1, "{expected}: {findings:?}");
        assert_eq!(findings[0].severity, severity, "{expected}");
        assert!(
            findings[0].what.contains(expected),
            "{expected}: {findings:?}"
        );
        assert!(!findings[0].next_step.is_empty());
    }
}

#[test]
fn nobody_is_told_to_delete_offsets_that_a_part_depends_on() {
    for (id, has_application_state, is_advised) in [
        ("billing", false, true),
        ("billing", true, false),
        (crate::dead_letters::GROUP, false, false),
        ("connect-archive", false, false),
        ("_confluent-ksql-default_query_CTAS_A_1", false, false),
    ] {
        let mut state = group(GroupState::Empty, 5);
        (state.groups[0].id, state.groups[0].has_application_state) =
            (id.to_owned(), has_application_state);
        let findings = diagnose(&state, Error::to_string);
        assert_eq!(
            findings
                .iter()
                .any(|it| it.next_step.contains("group delete")),
            is_advised,
            "{id}"
        );
    }
}

#[test]
fn a_lost_broker_is_not_reported_for_each_partition() {
    let mut state = broker(true, None);
    state.topics = vec![topic(&[1, 2, 3], &[2, 3], Some(2)); 1000];
    let findings = diagnose(&state, Error::to_string);
    let [fenced, under_replicated] = &findings[..] else {
        panic!("{findings:?}")
    };
    assert_eq!(fenced.subject, "broker 1");
    assert_eq!(under_replicated.subject, "t-0 and 999 other partitions");
    assert!(
        under_replicated
            .next_step
            .ends_with("start these brokers again: 1"),
        "{}",
        under_replicated.next_step
    );
}

#[test]
fn a_healthy_cluster_has_no_findings() {
    for state in [
        ClusterState::default(),
        broker(false, None),
        with_topic(
            topic(&[1, 2, 3], &[1, 2, 3], Some(1)),
            &[("min.insync.replicas", "2")],
        ),
        disk(500, None),
        quorum(Some(1), 5000, 99_999),
        group(GroupState::Stable, 5),
        group(GroupState::Empty, 0),
        cleaner("delete", Some("log.cleaner.threads=0"), ""),
        features(3),
        feature_off("kraft.version"),
        transaction(TransactionState::Ongoing, 4),
        transaction(TransactionState::PrepareCommit, 6),
        transaction(TransactionState::CompleteCommit, 99),
        internal("__share_group_state", "retention.ms", "-1"),
    ] {
        assert_eq!(diagnose(&state, Error::to_string), [], "{state:?}");
    }
}

#[test]
fn a_silent_observer_counts_only_while_it_is_a_registered_broker() {
    let mut state = quorum(Some(1), 0, 0);
    let described = state.quorum.as_mut().unwrap();
    described.observers = described.voters.split_off(1);
    assert_eq!(diagnose(&state, Error::to_string).len(), 0);
    state.brokers.push(BrokerState {
        id: 2,
        address: "host-2:9092".to_owned(),
        fenced: false,
        connect_error: None,
    });
    assert_eq!(diagnose(&state, Error::to_string).len(), 2);
}

#[test]
fn the_lost_disk_of_a_replaced_broker_is_no_silent_observer() {
    let mut state = quorum(Some(1), 0, 0);
    state.brokers.push(BrokerState {
        id: 2,
        address: "host-2:9092".to_owned(),
        fenced: false,
        connect_error: None,
    });

    let described = state.quorum.as_mut().unwrap();
    let lost = described.voters.remove(1);
    let new = QuorumReplica {
        id: lost.id,
        ..described.voters[0].clone()
    };
    described.observers = vec![new, lost];

    assert_eq!(diagnose(&state, Error::to_string), []);
}

#[test]
fn a_marked_broker_is_named_with_the_command_that_ends_the_mark() {
    for (mark, command) in [
        (crate::Mark::Maintenance, "maintenance 2 --end"),
        (crate::Mark::Draining, "decommission 2"),
    ] {
        let findings = diagnose(
            &ClusterState {
                marks: [(2, mark)].into(),
                ..ClusterState::default()
            },
            Error::to_string,
        );
        let [found] = &findings[..] else {
            panic!("{findings:?}")
        };
        assert!(
            found.what.contains(mark.name()) && found.next_step.contains(command),
            "{found:?}"
        );
    }
}

#[test]
fn one_deleted_offset_can_be_a_marker() {
    for (missed, severity) in [(1, Severity::Note), (2, Severity::Warning)] {
        let before_start = vec![(client::TopicPartition::new("t", 0), missed)];
        let groups = vec![GroupLag {
            before_start,
            ..GroupLag::default()
        }];
        let state = ClusterState {
            groups,
            ..ClusterState::default()
        };
        assert_eq!(diagnose(&state, ToString::to_string)[0].severity, severity);
    }
}

#[test]
fn followers_that_may_wait_for_a_lost_broker_get_a_way_out() {
    let lagging = || topic(&[1, 2, 3], &[1], Some(1));
    check_advice(lagging(), &[2], "unregister --bootstrap-server", "unclean");
    check_advice(lagging(), &[], "are behind: 2,3", "unregister");
}
