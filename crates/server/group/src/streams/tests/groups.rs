use super::*;
use crate::{CommitPartition, CommitTopic, DeleteGroup, Generation, ListAll};
use base::Offset;
use protocol::ErrorCode;

fn code<T>(result: Result<T, Failure>) -> ErrorCode {
    result.map_or_else(|failure| failure.code(), |_| ErrorCode::NONE)
}

fn commit(world: &mut World, member: &str, epoch: i32, partition: i32) -> ErrorCode {
    let partitions = vec![CommitPartition {
        partition,
        offset: Offset(7),
        leader_epoch: None,
        metadata: None,
    }];
    code(world.execute(Commit {
        group_id: GROUP.into(),
        member_id: MemberId::optional(member.into()),
        instance_id: None,
        generation: Generation(epoch),
        retention_ms: None,
        producer: None,
        topics: vec![CommitTopic {
            name: "a".into(),
            id: TopicId::NONE,
            partitions,
        }],
    }))
}

fn static_request(world: &World, id: &str, instance: &str) -> Heartbeat {
    Heartbeat {
        instance_id: Some(instance.into()),
        ..world.request(id)
    }
}

#[test]
fn a_task_is_given_only_after_its_owner_has_confirmed_the_revocation() {
    let mut world = World::new("a", "a=2");
    assert_eq!(world.beat("a").member_epoch, 2);
    assert_eq!(world.beat("b").member_epoch, 3);
    assert_eq!(world.beat("a").member_epoch, 2);
    world
        .send(Heartbeat {
            owned: None,
            ..world.request("a")
        })
        .unwrap();
    world.beat("b");
    assert_eq!(
        (world.tasks().as_str(), world.describe().state),
        ("a: 0_0 | b:", "Reconciling")
    );
    assert_eq!(world.beat("a").member_epoch, 3);
    world.beat("b");
    assert_eq!(
        (world.tasks().as_str(), world.describe().state),
        ("a: 0_0 | b: 0_1", "Stable")
    );
    assert_eq!(world.beat("b").tasks, None);
}

#[test]
fn a_process_never_holds_a_task_twice() {
    let mut world = World::new("a +log", "a=2 log=2");
    world.configure(|settings| settings.streams_num_standby_replicas = 1);
    world.settle(&["a", "b1"]);
    assert_eq!(world.tasks(), "a: 0_0 0_1s | b1: 0_0s 0_1");
    world.leave("a");
    world.beat("b2");
    assert_eq!(
        world.tasks(),
        "b1: 0_0s 0_1 | b2:",
        "nobody runs 0_0, but its store is open in this process"
    );
    world.beat("b1");
    world.beat("b2");
    assert_eq!(world.tasks(), "b1: 0_1 | b2:");
    world.settle(&[]);
    assert_eq!(world.tasks(), "b1: 0_1 | b2: 0_0");
}

#[test]
fn a_lost_response_is_repeated_and_other_epochs_are_fenced() {
    let mut world = World::new("a", "a=2");
    world.settle(&["a", "b"]);
    world.leave("b");
    let lost = world.execute(world.request("a")).unwrap();
    assert_eq!(
        code(world.execute(Heartbeat {
            owned: None,
            ..world.request("a")
        })),
        ErrorCode::FENCED_MEMBER_EPOCH
    );
    assert_eq!(world.beat("a"), lost);

    for member_epoch in [1, lost.member_epoch + 1] {
        let result = world.execute(Heartbeat {
            member_epoch,
            ..world.request("a")
        });
        assert_eq!(code(result), ErrorCode::FENCED_MEMBER_EPOCH);
    }

    world.clients.clear();
    assert_eq!(world.beat("a").tasks, lost.tasks, "a member may join again");
}

#[test]
fn silent_and_slow_members_are_removed_also_after_a_failover() {
    for fails_over in [false, true] {
        let mut world = World::new("a", "a=2");
        world.settle(&["a"]);
        world.beat("b");
        world.beat("a");
        if fails_over {
            world.fail_over();
        }

        world.wait(19_999);
        assert_eq!(world.describe().members.len(), 2);
        world.wait(1);
        assert_eq!(
            code(world.send(world.request("a"))),
            ErrorCode::UNKNOWN_MEMBER_ID
        );
        world.wait(24_999);
        assert_eq!(world.describe().members.len(), 1);
        world.wait(1);
        assert_eq!(world.describe().state, "Empty");
    }
}

#[test]
fn assignments_wait_for_the_initial_delay_and_the_interval() {
    let mut world = World::new("a", "a=2");
    world.configure(|settings| *settings = GroupSettings::default());
    assert_eq!(codes(&world.beat("a")), [StatusCode::AssignmentDelayed]);
    world.wait(2999);
    world.settle(&["b"]);
    assert_eq!(
        (world.tasks().as_str(), world.describe().state),
        ("a: | b:", "Assigning")
    );
    world.wait(1);
    world.settle(&[]);
    world.leave("b");
    assert_eq!(codes(&world.beat("a")), [StatusCode::AssignmentDelayed]);
    assert_eq!(world.tasks(), "a: 0_0");
    world.wait(1000);
    assert_eq!(codes(&world.beat("a")), []);
    assert_eq!(world.tasks(), "a: 0_0 0_1");
}

#[test]
fn internal_topics_are_requested_once_at_a_time_and_failures_are_reported() {
    let mut world = World::new("a +log", "");
    let reply = world.beat("a");
    assert_eq!(
        (codes(&reply), reply.create_topics.len()),
        (vec![StatusCode::MissingSourceTopics], 0)
    );
    world.change_cluster(|cluster| cluster.set_topic(topic("a", 2)));
    assert_eq!(world.beat("a").create_topics["log"].partitions, 2);
    assert!(world.beat("b").create_topics.is_empty());
    let failures = vec![("log".into(), "too few brokers".to_owned())];
    world
        .execute(TopicsCreated {
            group_id: GROUP.into(),
            failures,
        })
        .unwrap();
    let detail = "Internal topics are missing: log; Creation failed: log (too few brokers).";
    assert_eq!(
        world.beat("a").statuses,
        [Status {
            code: StatusCode::MissingInternalTopics,
            detail: detail.into()
        }]
    );
    world.wait(1000);
    assert_eq!(
        (world.beat("a").create_topics.len(), world.describe().state),
        (1, "NotReady")
    );

    world.change_cluster(|cluster| cluster.set_topic(topic("log", 2)));
    world.settle(&[]);
    assert_eq!(
        (
            world.tasks().as_str(),
            world.describe().internal_partitions["log"]
        ),
        ("a: 0_0 | b: 0_1", 2)
    );
    world.change_cluster(|cluster| cluster.set_topic(topic("a", 3)));
    world.settle(&[]);
    assert_eq!(
        codes(&world.beat("a")),
        [StatusCode::IncorrectlyPartitionedTopics]
    );
    assert_eq!(world.tasks(), "a: | b:");
}

#[test]
fn a_topology_changes_only_in_an_empty_group() {
    let mut world = World::new("a", "a=1 b=1");
    world.settle(&["a"]);
    let old = world.topology.clone();
    let record = StreamsGroupTopologyValue {
        epoch: 1,
        ..topology_record("a; b")
    };
    world.topology = Arc::new(Topology::new(record).unwrap());
    assert_eq!(
        code(world.send(world.request("b"))),
        ErrorCode::INVALID_REQUEST
    );
    world.leave("a");
    world.settle(&["b"]);
    world.topology = old;
    world.settle(&["a"]);
    assert_eq!(codes(&world.beat("a")), [StatusCode::StaleTopology]);
    assert_eq!(
        (world.tasks().as_str(), world.describe().state),
        ("a: | b: 0_0 1_0", "Stable")
    );
}

#[test]
fn a_request_to_shut_down_holds_until_the_group_is_empty() {
    let mut world = World::new("a", "a=1");
    world.settle(&["a", "b"]);
    world
        .send(Heartbeat {
            member_epoch: -1,
            shutdown_application: true,
            ..world.request("a")
        })
        .unwrap();
    assert_eq!(codes(&world.beat("b")), [StatusCode::ShutdownApplication]);
    assert_eq!(codes(&world.beat("c")), [StatusCode::ShutdownApplication]);
    world.leave("b");
    world.leave("c");
    assert_eq!(codes(&world.beat("a")), []);
}

#[test]
fn a_member_is_told_which_rack_aware_tags_it_lacks() {
    let mut world = World::new("a", "a=1");
    world.configure(|settings| {
        settings.streams_rack_aware_assignment_tags = vec!["zone".to_owned()];
    });
    assert_eq!(codes(&world.beat("a")), [StatusCode::MissingClientTags]);
    let tagged = Heartbeat {
        tags: Some([("zone".into(), "1".into())].into()),
        ..world.request("b")
    };
    assert_eq!(codes(&world.send(tagged).unwrap()), []);
}

#[test]
fn endpoints_are_sent_when_they_change_and_after_a_failover() {
    let mut world = World::new("a b", "a=2 b=1");
    let endpoints = |world: &mut World, known: &mut i32| {
        let reply = world
            .send(Heartbeat {
                endpoints_epoch: *known,
                ..world.request("a")
            })
            .unwrap();
        *known = reply.endpoints_epoch;
        let line = |one: EndpointPartitions| format!("{} {:?}", one.endpoint.port, one.active);
        reply
            .endpoints
            .map(|all| all.into_iter().map(line).collect::<Vec<_>>().join(" | "))
    };

    for (id, port) in [("a", 1), ("b", 2)] {
        world
            .send(Heartbeat {
                endpoint: Some(Endpoint {
                    host: "h".into(),
                    port,
                }),
                ..world.request(id)
            })
            .unwrap();
    }

    world.settle(&[]);
    let mut known = 0;
    let both = r#"2 [("a", [1])] | 1 [("a", [0]), ("b", [0])]"#;
    assert_eq!(endpoints(&mut world, &mut known).unwrap(), both);
    assert_eq!(endpoints(&mut world, &mut known), None);
    world.fail_over();
    assert_eq!(endpoints(&mut world, &mut known).unwrap(), both);
    world.leave("b");
    assert_eq!(
        endpoints(&mut world, &mut known).unwrap(),
        r#"1 [("a", [0, 1]), ("b", [0])]"#
    );
}

#[test]
fn a_static_member_returns_to_its_tasks_without_a_rebalance() {
    let mut world = World::new("a", "a=2");
    world.limit_size(2);
    world.send(static_request(&world, "a1", "one")).unwrap();
    world.settle(&["b"]);

    let epoch = world.describe().group_epoch;
    assert_eq!(
        code(world.send(world.request("c"))),
        ErrorCode::GROUP_MAX_SIZE_REACHED
    );
    assert_eq!(
        code(world.send(static_request(&world, "a2", "one"))),
        ErrorCode::UNRELEASED_INSTANCE_ID
    );

    let old = static_request(&world, "a1", "one");
    world
        .send(Heartbeat {
            member_epoch: -2,
            ..old.clone()
        })
        .unwrap();
    world.settle(&[]);
    world.send(static_request(&world, "a2", "one")).unwrap();
    assert_eq!(
        (world.tasks().as_str(), world.describe().group_epoch),
        ("a2: 0_0 | b: 0_1", epoch)
    );
    assert_eq!(code(world.send(old)), ErrorCode::FENCED_INSTANCE_ID);
    assert_eq!(
        code(world.send(static_request(&world, "b", "two"))),
        ErrorCode::UNKNOWN_MEMBER_ID
    );
}

#[test]
fn a_commit_with_an_older_epoch_counts_for_tasks_that_the_member_ran_then() {
    let mut world = World::new("a", "a=2");
    world.settle(&["a", "b"]);
    world.leave("b");
    let epoch = world.beat("a").member_epoch;
    for _ in 0..2 {
        assert_eq!(commit(&mut world, "a", epoch, 1), ErrorCode::NONE);
        assert_eq!(commit(&mut world, "a", epoch - 1, 0), ErrorCode::NONE);
        assert_eq!(
            commit(&mut world, "a", epoch - 1, 1),
            ErrorCode::STALE_MEMBER_EPOCH
        );
        assert_eq!(
            commit(&mut world, "a", epoch + 1, 0),
            ErrorCode::STALE_MEMBER_EPOCH
        );
        assert_eq!(
            commit(&mut world, "b", epoch, 1),
            ErrorCode::UNKNOWN_MEMBER_ID
        );
        assert_eq!(commit(&mut world, "", -1, 0), ErrorCode::UNKNOWN_MEMBER_ID);
        world.fail_over();
    }

    world.leave("a");
    assert_eq!(commit(&mut world, "", -1, 0), ErrorCode::NONE);
}

#[test]
fn a_deleted_group_leaves_a_tombstone_for_each_key() {
    let mut world = World::new("a", "a=2");
    assert_eq!(commit(&mut world, "", -1, 0), ErrorCode::NONE);
    world.settle(&["a", "b"]);
    let listed = world.execute(ListAll::default()).unwrap();
    assert_eq!(
        (listed[0].group_type, listed[0].state),
        (GroupType::Streams, "Stable")
    );
    assert_eq!(
        code(world.execute(DeleteGroup {
            group_id: GROUP.into()
        })),
        ErrorCode::NON_EMPTY_GROUP
    );
    world.leave("a");
    world.leave("b");
    world
        .execute(DeleteGroup {
            group_id: GROUP.into(),
        })
        .unwrap();

    let mut last = BTreeMap::new();
    for entry in &world.log.entries {
        if let Entry::Record(_, record) = entry {
            last.insert(&record.key, &record.value);
        }
    }

    assert!(last.values().all(|value| value.is_none()), "{last:?}");
    assert_eq!(world.replayed().core().group_count(), 0);
}

#[test]
fn invalid_heartbeats_change_nothing() {
    let mut world = World::new("a", "a=1");
    world.settle(&["a"]);
    let join = world.request("b");
    let beat = world.request("a");
    let records = world.log.entries.len();
    let owning = |id| Some([(task(id), Role::Active)].into());

    for request in [
        Heartbeat {
            member_id: "".into(),
            ..join.clone()
        },
        Heartbeat {
            group_id: "".into(),
            ..join.clone()
        },
        Heartbeat {
            instance_id: Some(" ".into()),
            ..join.clone()
        },
        Heartbeat {
            rack_id: Some("".into()),
            ..join.clone()
        },
        Heartbeat {
            rebalance_timeout_ms: None,
            ..join.clone()
        },
        Heartbeat {
            rebalance_timeout_ms: Some(-5),
            ..join.clone()
        },
        Heartbeat {
            topology: None,
            ..join.clone()
        },
        Heartbeat {
            owned: None,
            ..join.clone()
        },
        Heartbeat {
            owned: owning("0_0"),
            ..join.clone()
        },
        Heartbeat {
            topology: join.topology,
            ..beat.clone()
        },
        Heartbeat {
            member_epoch: -2,
            ..beat.clone()
        },
        Heartbeat {
            member_epoch: -3,
            ..beat.clone()
        },
        Heartbeat {
            owned: owning("0_1"),
            ..beat.clone()
        },
        Heartbeat {
            owned: owning("1_0"),
            ..beat.clone()
        },
    ] {
        assert_eq!(
            code(world.execute(request.clone())),
            ErrorCode::INVALID_REQUEST,
            "{request:?}"
        );
    }

    assert_eq!(
        code(world.execute(Heartbeat {
            group_id: "other".into(),
            ..beat
        })),
        ErrorCode::GROUP_ID_NOT_FOUND
    );
    assert_eq!(world.log.entries.len(), records);
}
