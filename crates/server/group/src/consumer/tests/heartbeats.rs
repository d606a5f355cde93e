use super::*;
use coordinator::Refusal;

#[test]
fn a_partition_moves_only_after_its_owner_has_given_it_up() {
    let mut world = World::new();
    assert_eq!(
        world.written(|world| world.check(join("x", "a"), "2: a0 a1 a2 a3")),
        [5, 3, 7, 6, 8]
    );
    assert_eq!(world.summary(), "consumer Stable 1");
    world.check(join("y", "a"), "3:");
    world.check(beat("x", 2), "2: a0 a1");
    // Neither silence about what it owns nor a part of it is a confirmation.
    world.check(beat("x", 2), "2");
    world.check(owning("x", 2, "a0 a1 a3"), "2");
    world.check(beat("y", 3), "3");
    world.check(owning("x", 2, "a0 a1"), "3");
    assert_eq!(world.summary(), "consumer Reconciling 2");
    world.check(beat("y", 3), "3: a2 a3");
    assert_eq!(world.summary(), "consumer Stable 2");
    assert_eq!(
        world.written(|world| world.check(beat("y", 3), "3")),
        NO_RECORDS
    );

    assert_eq!(
        world.written(|world| world.check(beat("x", -1), "-1")),
        [-8, -7, -5, 3]
    );
    assert_eq!(world.summary(), "consumer Assigning 1");
    world.check(beat("y", 3), "4: a0 a1 a2 a3");
    world.check(beat("y", -1), "-1");
    assert_eq!(world.summary(), "consumer Empty 0");
}

#[test]
fn the_previous_epoch_counts_only_without_foreign_partitions_and_epoch_0_joins_again() {
    let mut world = two_members();
    world.check(beat("x", 4), "FENCED_MEMBER_EPOCH");
    world.check(beat("x", 2), "FENCED_MEMBER_EPOCH");
    world.check(owning("x", 2, "a0 a2"), "FENCED_MEMBER_EPOCH");
    world.check(owning("x", 1, "a0"), "FENCED_MEMBER_EPOCH");
    world.check(owning("x", 2, "a0"), "3");
    world.check(
        Heartbeat {
            member_epoch: 2,
            ..join("x", "a")
        },
        "3: a0 a1",
    );
    assert_eq!(
        world.written(|world| world.check(join("x", "a"), "3: a0 a1")),
        NO_RECORDS
    );
    world.check(beat("z", 3), "UNKNOWN_MEMBER_ID");
    world.check(beat("z", -1), "UNKNOWN_MEMBER_ID");
}

#[test]
fn a_bad_heartbeat_changes_nothing() {
    let mut world = World::new();
    for (heartbeat, expected) in [
        (
            Heartbeat {
                group_id: "".into(),
                ..join("x", "a")
            },
            "INVALID_REQUEST",
        ),
        (join("", "a"), "INVALID_REQUEST"),
        (as_instance("", join("x", "a")), "INVALID_REQUEST"),
        (
            Heartbeat {
                rack_id: Some(" ".into()),
                ..join("x", "a")
            },
            "INVALID_REQUEST",
        ),
        (
            Heartbeat {
                rebalance_timeout_ms: None,
                ..join("x", "a")
            },
            "INVALID_REQUEST",
        ),
        (
            Heartbeat {
                topics: None,
                ..join("x", "a")
            },
            "INVALID_REQUEST",
        ),
        (
            Heartbeat {
                owned: None,
                ..join("x", "a")
            },
            "INVALID_REQUEST",
        ),
        (
            Heartbeat {
                owned: owning("x", 0, "a0").owned,
                ..join("x", "a")
            },
            "INVALID_REQUEST",
        ),
        (beat("x", -2), "INVALID_REQUEST"),
        (beat("x", -3), "INVALID_REQUEST"),
        (
            Heartbeat {
                assignor: Some("sticky".into()),
                ..join("x", "a")
            },
            "UNSUPPORTED_ASSIGNOR",
        ),
        (beat("x", 1), "GROUP_ID_NOT_FOUND"),
        (beat("x", -1), "GROUP_ID_NOT_FOUND"),
    ] {
        world.check(heartbeat, expected);
    }

    assert_eq!(
        (world.summary(), world.log.entries.len()),
        (String::new(), 0)
    );
}

#[test]
fn a_silent_member_is_removed_at_its_session_timeout_also_if_the_log_refuses_at_first() {
    let mut world = two_members();
    world.wait(44_999);
    world.check(beat("y", 3), "3");
    world.log.refuse = Some(Refusal::NotEnoughReplicas);
    world.wait(5_000);
    world.check(beat("y", 3), "3");
    world.log.refuse = None;
    world.wait(1_000);
    world.check(beat("y", 3), "4: a0 a1 a2 a3");
    world.check(beat("x", 3), "UNKNOWN_MEMBER_ID");
}

#[test]
fn a_member_that_keeps_partitions_is_removed_at_its_rebalance_timeout() {
    for reloads in [false, true] {
        let mut world = World::new();
        world.check(join("x", "a"), "2: a0 a1 a2 a3");
        world.check(join("y", "a"), "3:");
        world.check(beat("x", 2), "2: a0 a1");
        if reloads {
            world.reload();
        }
        world.wait(9_999);
        world.check(beat("x", 2), "2");
        world.wait(1);
        world.check(beat("x", 2), "UNKNOWN_MEMBER_ID");
        world.check(beat("y", 3), "4: a0 a1 a2 a3");
    }

    let mut world = two_members();
    world.wait(20_000);
    assert_eq!(world.summary(), "consumer Stable 2");
}

#[test]
fn a_static_member_keeps_its_partitions_over_a_restart() {
    let mut world = World::new();
    world.check(as_instance("i", join("x", "a")), "2: a0 a1 a2 a3");
    world.check(join("y", "b"), "3: b0 b1");
    world.check(as_instance("i", join("x2", "a")), "UNRELEASED_INSTANCE_ID");
    world.check(as_instance("i", join("x", "a")), "3: a0 a1 a2 a3");
    world.check(as_instance("i", join("y", "a")), "INVALID_REQUEST");
    world.check(as_instance("j", beat("x", 3)), "UNKNOWN_MEMBER_ID");
    world.check(as_instance("i", beat("x", -2)), "-2");
    world.configure(|config, _| config.group_consumer_max_size = 2);
    world.check(join("z", "a"), "GROUP_MAX_SIZE_REACHED");
    let written =
        world.written(|world| world.check(as_instance("i", join("x2", "a")), "3: a0 a1 a2 a3"));
    assert_eq!(written, [-8, -7, -5, 5, 7, 8]);
    world.check(as_instance("i", beat("x", 3)), "FENCED_INSTANCE_ID");
    world.check(as_instance("i", beat("x", -1)), "FENCED_INSTANCE_ID");
    world.check(as_instance("i", beat("x2", -2)), "-2");
    world.check(as_instance("i", join("x2", "a")), "3: a0 a1 a2 a3");

    world.check(as_instance("i", beat("x2", -2)), "-2");
    world.wait(30_000);
    world.check(beat("y", 3), "3");
    world.wait(15_000);
    assert_eq!(world.summary(), "consumer Assigning 1");
}

#[test]
fn only_changes_of_subscribed_topics_cause_a_rebalance() {
    let mut world = World::new();
    world.check(join("x", "bc"), "2: b0 b1");
    world.set_topic('a', 5);
    assert_eq!(
        world.written(|world| world.check(beat("x", 2), "2")),
        NO_RECORDS
    );
    world.reload();
    assert_eq!(
        world.written(|world| world.check(beat("x", 2), "2")),
        NO_RECORDS
    );
    world.set_topic('c', 1);
    world.log.refuse = Some(Refusal::NotEnoughReplicas);
    world.check(beat("x", 2), "COORDINATOR_NOT_AVAILABLE");
    world.log.refuse = None;
    world.check(beat("x", 2), "3: b0 b1 c0");
    world.set_topic('c', 2);
    world.check(beat("x", 3), "4: b0 b1 c0 c1");
    world.change_cluster(|cluster| cluster.remove_topic(topic_id('b')));
    world.check(beat("x", 4), "4: c0 c1");
    world.check(owning("x", 4, "c0 c1"), "5");
}

#[test]
fn joins_within_the_assignment_interval_share_a_target_but_an_unsubscribed_topic_goes_at_once() {
    let mut world = World::new();
    world
        .configure(|_, settings| settings.consumer_assignment_interval_ms = Duration::from_secs(1));
    world.check(join("x", "ab"), "2: a0 a1 a2 a3 b0 b1");
    world.check(join("y", "b"), "2:");
    world.check(
        Heartbeat {
            topics: Some(names("a")),
            ..beat("x", 2)
        },
        "2: a0 a1 a2 a3",
    );
    world.check(owning("x", 2, "a0 a1 a2 a3"), "2");
    world.wait(999);
    world.check(beat("y", 2), "2");
    world.wait(1);
    world.check(beat("y", 2), "4: b0 b1");
}

#[test]
fn the_group_uses_the_assignor_that_most_members_prefer() {
    let mut world = World::new();
    let prefers = |name: &str, heartbeat| Heartbeat {
        assignor: Some(name.into()),
        ..heartbeat
    };
    world.check(join("x", "b"), "2: b0 b1");
    assert_eq!(world.describe().assignor, "uniform");
    world.check(prefers("range", beat("x", 2)), "3");
    assert_eq!(world.describe().assignor, "range");
    world.check(prefers("uniform", join("y", "a")), "4: a0 a1 a2 a3");
    assert_eq!(world.describe().assignor, "uniform");
    world.configure(|config, _| config.group_consumer_assignors = vec!["range".to_owned()]);
    assert_eq!(world.describe().assignor, "range");
    world.check(prefers("uniform", join("z", "a")), "UNSUPPORTED_ASSIGNOR");
}

#[test]
fn a_group_goes_by_its_own_settings() {
    let mut world = World::new();
    let mut own = GroupSettings::default();
    own.consumer_heartbeat_interval_ms = Duration::from_secs(7);
    own.consumer_session_timeout_ms = Duration::from_secs(50);
    world.change_cluster(|cluster| cluster.set_group_settings(group_id(), Some(own)));
    assert_eq!(
        world.ask(join("x", "a")).unwrap().heartbeat_interval_ms,
        7000
    );
    world.wait(49_999);
    assert_eq!(world.summary(), "consumer Stable 1");
    world.wait(1);
    assert_eq!(world.summary(), "consumer Empty 0");
}

#[test]
fn ten_thousand_members_settle_with_a_few_records_each_and_then_write_nothing() {
    const MEMBERS: usize = 10_000;
    let mut world = World::new();
    world.set_topic('c', 1000);
    world
        .configure(|_, settings| settings.consumer_assignment_interval_ms = Duration::from_secs(1));

    let mut requests: Vec<_> = (0..MEMBERS)
        .map(|member| join(&member.to_string(), "c"))
        .collect();
    let mut round = |world: &mut World| {
        for request in &mut requests {
            let reply = world.ask(request.clone()).unwrap();
            *request = Heartbeat {
                owned: reply.assignment,
                ..beat(request.member_id.as_str(), reply.member_epoch)
            };
        }
        world.wait(1000);
    };
    (0..4).for_each(|_| round(&mut world));
    assert_eq!(world.summary(), "consumer Stable 10000");
    assert!(
        world.log.entries.len() < 6 * MEMBERS,
        "{} records",
        world.log.entries.len()
    );
    assert_eq!(world.written(round), NO_RECORDS);
    assert_eq!(
        consumer_group(world.driver.core())
            .unwrap()
            .index
            .holders
            .keys()
            .count(),
        1000
    );
}
