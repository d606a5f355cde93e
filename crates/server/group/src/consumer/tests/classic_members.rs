use super::{offsets::commit, *};
use crate::{
    CommitWithoutEpoch, Generation, Join, Leave, LeavingMember, MemberId, Protocol, Sync,
    consumer::classic_members::with_topic_ids, subscription,
};
use bytes::Bytes;
use coordinator::Refusal;
use protocol::consumer_protocol::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, consumer_protocol_assignment,
    consumer_protocol_subscription,
};

/// The id that a classic member gets in its first join.
pub(super) fn classic_id(name: &str) -> MemberId {
    MemberId::from(format!("{name}-{}", Uuid::nil()).as_str())
}

fn with_names<T>(partitions: &Assignment, topic: impl Fn(Text, Vec<i32>) -> T) -> Vec<T> {
    let topics = by_topic(partitions.iter().copied()).into_iter();
    topics
        .map(|(id, partitions)| topic(topic_name(id).to_string().into(), partitions))
        .collect()
}

/// A first join, in a version that needs no member id.
pub(super) fn classic_join(name: &str, topics: &str, owned: &Assignment) -> Join {
    let owned_partitions = with_names(owned, |topic, partitions| {
        consumer_protocol_subscription::TopicPartition { topic, partitions }
    });
    let subscription = ConsumerProtocolSubscription {
        topics: names(topics),
        owned_partitions,
        ..Default::default()
    };
    Join {
        group_id: group_id(),
        client_id: name.into(),
        session_timeout_ms: 30_000,
        rebalance_timeout_ms: 10_000,
        protocol_type: "consumer".into(),
        protocols: vec![Protocol {
            name: "sticky".into(),
            metadata: subscription::encode(&subscription, 3),
        }],
        ..Join::default()
    }
}

fn first_join(name: &str, topics: &str) -> Join {
    classic_join(name, topics, &Assignment::new())
}

fn rejoin(name: &str, owned: &str) -> Join {
    Join {
        member_id: Some(classic_id(name)),
        ..classic_join(name, "a", &partitions(owned))
    }
}

pub(super) fn sync(name: &str, generation: i32) -> Sync {
    Sync {
        group_id: group_id(),
        member_id: classic_id(name),
        generation: Generation(generation),
        ..Sync::default()
    }
}

pub(super) fn classic_beat(name: &str, generation: i32) -> crate::Heartbeat {
    let group_id = group_id();
    let member_id = classic_id(name);
    crate::Heartbeat {
        group_id,
        member_id,
        instance_id: None,
        generation: Generation(generation),
    }
}

pub(super) fn encoded(assigned: &Assignment, user_data: Option<Bytes>) -> Bytes {
    let assigned_partitions = with_names(assigned, |topic, partitions| {
        consumer_protocol_assignment::TopicPartition { topic, partitions }
    });
    subscription::encode(
        &ConsumerProtocolAssignment {
            assigned_partitions,
            user_data,
        },
        3,
    )
}

impl World {
    pub(super) fn decoded(&self, assignment: &Bytes) -> Assignment {
        let topics = subscription::decode::<ConsumerProtocolAssignment>(assignment)
            .unwrap_or_default()
            .assigned_partitions;
        with_topic_ids(
            &self.cluster,
            topics.iter().map(|topic| (&topic.topic, &topic.partitions)),
        )
    }

    /// Joins and syncs in a consumer group.
    #[track_caller]
    fn check_round(&mut self, name: &str, join: Join, expected: &str) {
        let joined = self.ask(join).unwrap();
        assert_eq!(
            (&joined.member_id, joined.leader.as_str()),
            (&classic_id(name), "")
        );

        let synced = self
            .ask(Sync {
                protocol: joined.protocol,
                ..sync(name, joined.generation.0)
            })
            .unwrap();
        assert_eq!(
            format!(
                "{}: {}",
                joined.generation,
                show(&self.decoded(&synced.assignment))
            )
            .trim_end(),
            expected
        );
    }

    /// Makes a classic group whose only member is `c`, in generation 1.
    fn form_classic(&mut self, join: Join, assignment: Bytes) {
        self.ask(join).unwrap();
        self.ask(Sync {
            assignments: vec![(classic_id("c"), assignment)],
            ..sync("c", 1)
        })
        .unwrap();
    }
}

/// `c` has all of `a`.
fn classic_group() -> World {
    let mut world = World::new();
    world.form_classic(
        first_join("c", "a"),
        encoded(&partitions("a0 a1 a2 a3"), None),
    );
    world
}

/// The classic member `c` has `a0 a1` and `x` has `a2 a3`, both in epoch 2.
fn mixed_group() -> World {
    let mut world = classic_group();
    world.check(as_instance("i", join("x", "a")), "2:");
    assert_eq!(world.summary(), "consumer Reconciling 2");
    world.check_code(classic_beat("c", 1), "REBALANCE_IN_PROGRESS");
    world.check_code(
        CommitWithoutEpoch(commit(classic_id("c").as_str(), 1, "a3", 7)),
        "NONE",
    );
    world.check_round("c", rejoin("c", "a0 a1 a2 a3"), "1: a0 a1");
    world.check(beat("x", 2), "2");
    world.check_round("c", rejoin("c", "a0 a1"), "2: a0 a1");
    world.check(beat("x", 2), "2: a2 a3");
    world.check_code(classic_beat("c", 2), "NONE");
    world
}

#[test]
fn a_running_group_is_upgraded_and_downgraded_with_its_offsets() {
    let mut world = mixed_group();
    assert_eq!(
        world
            .describe()
            .members
            .iter()
            .map(|member| member.is_classic)
            .collect::<Vec<_>>(),
        [true, false]
    );
    world.check_code(classic_beat("c", 1), "ILLEGAL_GENERATION");
    world.check_code(
        commit(classic_id("c").as_str(), 1, "a3", 8),
        "ILLEGAL_GENERATION",
    );
    world.check_code(
        crate::Heartbeat {
            member_id: "x".into(),
            ..classic_beat("c", 2)
        },
        "UNKNOWN_MEMBER_ID",
    );

    world.check(beat("x", -1), "-1");
    assert_eq!(world.summary(), "classic PreparingRebalance 1");
    world.check_code(classic_beat("c", 2), "REBALANCE_IN_PROGRESS");
    let joined = world.ask(rejoin("c", "a0 a1")).unwrap();
    assert_eq!(
        (joined.generation, joined.leader),
        (Generation(3), classic_id("c"))
    );
    assert_eq!(world.offsets(), "a3@7");
}

#[test]
fn classic_members_can_still_commit_after_several_others_have_left_at_once() {
    let mut world = mixed_group();
    world
        .configure(|_, settings| settings.consumer_assignment_interval_ms = Duration::from_secs(1));
    world.check(join("y", "a"), "2:");
    world.check(beat("x", -1), "-1");
    world.check(beat("y", -1), "-1");
    world.check_code(classic_beat("c", 2), "REBALANCE_IN_PROGRESS");
    world.check_code(commit(classic_id("c").as_str(), 2, "a0", 8), "NONE");
}

#[test]
fn a_coordinator_that_takes_over_after_a_downgrade_still_rebalances() {
    let mut world = mixed_group();
    world.check(beat("x", -1), "-1");
    world.reload();
    world.wait(25_000);
    world.check_code(classic_beat("c", 2), "NONE");
    world.wait(20_000);
    world.check_code(classic_beat("c", 2), "REBALANCE_IN_PROGRESS");
}

#[test]
fn a_static_member_downgrades_without_a_rebalance_only_if_its_subscription_stays() {
    let as_classic = |topics| Join {
        instance_id: Some("i".into()),
        ..first_join("", topics)
    };
    let mut world = mixed_group();
    world.check_round("i", as_classic("a"), "2: a2 a3");
    assert_eq!(world.summary(), "classic Stable 2");
    world.check_code(classic_beat("c", 2), "NONE");
    // And back, again without one.
    world.check(as_instance("i", join("x2", "a")), "2: a2 a3");
    assert_eq!(world.summary(), "consumer Stable 2");

    world.ask(as_classic("ab")).unwrap();
    assert_eq!(world.summary(), "classic PreparingRebalance 2");
}

#[test]
fn a_group_that_cannot_be_upgraded_goes_on_undisturbed() {
    let all = partitions("a0 a1 a2 a3");
    for (policy, protocol_type, assignment, reason) in [
        (
            "bidirectional",
            "consumer",
            encoded(&all, Some(Bytes::from("mine"))),
            "custom assignor",
        ),
        (
            "bidirectional",
            "consumer",
            Bytes::from("?"),
            "cannot be read",
        ),
        (
            "bidirectional",
            "connect",
            encoded(&all, None),
            "not consumers",
        ),
        (
            "DOWNGRADE",
            "consumer",
            encoded(&all, None),
            "group.consumer.migration.policy",
        ),
        (
            "disabled",
            "consumer",
            encoded(&all, None),
            "group.consumer.migration.policy",
        ),
    ] {
        let mut world = World::new();
        world.configure(|config, _| config.group_consumer_migration_policy = policy.to_owned());
        world.form_classic(
            Join {
                protocol_type: protocol_type.into(),
                ..first_join("c", "a")
            },
            assignment,
        );
        let error = world.ask(join("x", "a")).unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
        world.check(join("x", "a"), "GROUP_ID_NOT_FOUND");
        world.check_code(classic_beat("c", 1), "NONE");
    }
}

#[test]
fn without_a_downgrade_classic_members_carry_a_consumer_group_alone() {
    let mut world = mixed_group();
    world.configure(|config, _| config.group_consumer_migration_policy = "upgrade".to_owned());
    let by_instance = LeavingMember {
        instance_id: Some("i".into()),
        ..LeavingMember::default()
    };
    let left = world
        .ask(Leave {
            group_id: group_id(),
            members: vec![by_instance, LeavingMember::default()],
        })
        .unwrap();
    assert_eq!(
        left.iter()
            .map(|left| left.result.is_ok())
            .collect::<Vec<_>>(),
        [true, false]
    );
    world.check_code(classic_beat("c", 2), "REBALANCE_IN_PROGRESS");
    world.check_round("c", rejoin("c", "a0 a1"), "3: a0 a1 a2 a3");
    assert_eq!(world.summary(), "consumer Stable 1");
}

#[test]
fn a_classic_member_must_fit_the_group_and_keep_to_its_timeouts() {
    let mut world = mixed_group();
    let with_protocol = |name: &str, metadata| Join {
        protocols: vec![Protocol {
            name: name.into(),
            metadata,
        }],
        ..first_join("d", "a")
    };
    world.check_code(
        with_protocol("range", first_join("d", "a").protocols[0].metadata.clone()),
        "INCONSISTENT_GROUP_PROTOCOL",
    );
    world.check_code(
        with_protocol("sticky", Bytes::from("?")),
        "INCONSISTENT_GROUP_PROTOCOL",
    );
    world.check_code(
        Join {
            protocol_type: "connect".into(),
            ..first_join("d", "a")
        },
        "INCONSISTENT_GROUP_PROTOCOL",
    );
    world.check_code(
        Join {
            requires_known_member: true,
            ..first_join("d", "a")
        },
        "MEMBER_ID_REQUIRED",
    );

    // `d` never syncs, and `c` never joins again.
    world.ask(first_join("d", "a")).unwrap();
    world.wait(5000);
    world.check_code(classic_beat("c", 2), "REBALANCE_IN_PROGRESS");
    world.wait(5000);
    world.check_code(classic_beat("c", 2), "REBALANCE_IN_PROGRESS");
    assert_eq!(world.describe().members.len(), 2);
    world.wait(5000);
    assert_eq!(world.describe().members.len(), 1);
}

#[test]
fn an_upgrade_in_a_round_answers_waiting_members_and_respects_what_they_own() {
    let mut world = classic_group();
    // The leader takes two partitions from itself, and has not given them up yet.
    world.ask(rejoin("c", "a0 a1 a2 a3")).unwrap();
    let assignments = vec![(classic_id("c"), encoded(&partitions("a0 a1"), None))];
    world
        .ask(Sync {
            assignments,
            ..sync("c", 2)
        })
        .unwrap();
    let waiting = world.send(first_join("d", "b"));
    world.check(join("x", "a"), "4:");
    let error = world.receive::<Join>(waiting).unwrap().unwrap_err();
    assert_eq!(error, Failure::Common(crate::Error::RebalanceInProgress));
}

#[test]
fn an_empty_group_takes_the_kind_of_its_first_member_unless_the_log_refuses() {
    let mut world = World::new();
    world.configure(|config, _| config.group_consumer_migration_policy = "disabled".to_owned());
    world.check_code(commit("", -1, "a0", 5), "NONE");
    world.check(join("x", "b"), "2: b0 b1");
    world.check(beat("x", -1), "-1");
    world.check_code(rejoin("c", ""), "UNKNOWN_MEMBER_ID");

    // With this delay the join waits.
    world.driver.core_mut().set_config(GroupConfig::default());
    world.log.refuse = Some(Refusal::NotEnoughReplicas);
    world.check_code(first_join("c", "a"), "COORDINATOR_NOT_AVAILABLE");
    world.wait(5000);
    assert_eq!(world.summary(), "consumer Empty 0");
    world.log.refuse = None;
    let waiting = world.send(first_join("c", "a"));
    world.wait(3000);
    assert_eq!(
        world.receive::<Join>(waiting).unwrap().unwrap().leader,
        classic_id("c")
    );
    assert_eq!(
        (world.summary().as_str(), world.offsets().as_str()),
        ("classic CompletingRebalance 1", "a0@5")
    );
}
