use super::*;

/// Member `a` runs all tasks, and `b`, which reports offsets, has joined.
fn scaled_out(partitions: i32) -> World {
    let mut world = World::new("a +log", &format!("a={partitions} log={partitions}"));
    world.configure(|settings| settings.streams_acceptable_recovery_lag = 10);
    world.settle(&["a"]);
    world.report("b", &[]);
    world.settle(&[]);
    world
}

#[test]
fn a_task_moves_once_its_next_member_has_caught_up() {
    let mut world = scaled_out(2);
    assert_eq!(world.tasks(), "a: 0_0 0_1 | b: 0_1w");
    let before = world.describe();
    assert_eq!(
        (before.state, show(&before.members[1].target)),
        ("Stable", "0_1".to_owned())
    );
    for (offset, end) in [(0, 500), (489, 500), (i64::MAX, 500), (500, i64::MAX)] {
        world.report("b", &[("0_1", offset, end)]);
        world.settle(&[]);
        assert_eq!(world.tasks(), "a: 0_0 0_1 | b: 0_1w", "{offset} of {end}");
    }

    world.report("b", &[("0_1", 490, 500)]);
    assert_eq!(world.beat("b").member_epoch, before.group_epoch + 1);
    assert_eq!(
        world.tasks(),
        "a: 0_0 0_1 | b: 0_1w",
        "the state stays open until the task is free"
    );
    world.report("b", &[("0_1", 490, 900)]);
    world.settle(&[]);
    assert_eq!(world.tasks(), "a: 0_0 | b: 0_1");
}

#[test]
fn only_as_many_tasks_warm_up_as_the_setting_allows() {
    let mut world = scaled_out(6);
    assert_eq!(world.tasks(), "a: 0_0 0_1 0_2 0_3 0_4 0_5 | b: 0_3w 0_4w");
    world.report("b", &[("0_4", 9, 9)]);
    world.settle(&[]);
    assert_eq!(world.tasks(), "a: 0_0 0_1 0_2 0_3 0_5 | b: 0_3w 0_4 0_5w");
    world.configure(|settings| settings.streams_num_warmup_replicas = 0);
    world.settle(&[]);
    assert_eq!(world.tasks(), "a: 0_0 0_1 0_2 | b: 0_3 0_4 0_5");
}

#[test]
fn no_warm_up_is_needed_without_state_reports_or_another_process() {
    for (topology, joining, reports) in [
        ("a", "b", true),
        ("a +log", "b", false),
        ("a +log", "a2", true),
    ] {
        let mut world = World::new(topology, "a=2 log=2");
        world.settle(&["a"]);
        if reports {
            world.report(joining, &[]);
        }
        world.settle(&[joining]);
        assert_eq!(world.tasks(), format!("a: 0_0 | {joining}: 0_1"));
    }
}

#[test]
fn a_warm_up_goes_on_after_a_failover() {
    let mut world = scaled_out(2);
    let records = world.log.entries.len();
    world.fail_over();
    world.beat("a");
    world
        .send(Heartbeat {
            task_offsets: None,
            task_end_offsets: None,
            ..world.request("b")
        })
        .unwrap();
    assert_eq!(
        (world.tasks().as_str(), world.log.entries.len()),
        ("a: 0_0 0_1 | b: 0_1w", records)
    );
    world.fail_over();
    world.report("b", &[("0_1", 7, 7)]);
    world.beat("b");
    world.settle(&[]);
    assert_eq!(world.tasks(), "a: 0_0 | b: 0_1");
}

#[test]
fn a_warm_up_without_a_lag_ends_when_its_offset_stands_still_or_after_three_intervals() {
    for (records_per_beat, restores_active_task, beats) in
        [(0, false, 4), (1, false, 36), (0, true, 36)]
    {
        let mut world = scaled_out(4);
        world.report("b", &[("0_2", 9, 9)]);
        world.settle(&[]);
        if !restores_active_task {
            world.clients.get_mut("b").unwrap().progress = Some(BTreeMap::new());
        }

        assert_eq!(world.beat("b").task_offset_interval, Duration::from_secs(5));
        for beat in 0..beats {
            assert_eq!(world.tasks(), "a: 0_0 0_1 0_3 | b: 0_2 0_3w");
            world.wait(5000);
            world.report("b", &[("0_3", beat * records_per_beat, i64::MAX)]);
            world.settle(&[]);
        }

        assert_eq!(world.tasks(), "a: 0_0 0_1 | b: 0_2 0_3");
        assert_eq!(
            world.beat("b").task_offset_interval,
            Duration::from_secs(60)
        );
    }
}

#[test]
fn a_standby_stays_during_a_warm_up_and_takes_over_from_an_owner_that_is_gone() {
    let mut world = World::new("a +log", "a=3 log=3");
    world.configure(|settings| settings.streams_num_standby_replicas = 1);
    world.settle(&["a", "b"]);
    assert_eq!(world.tasks(), "a: 0_0 0_1 0_2s | b: 0_0s 0_1s 0_2");
    world.report("c", &[]);
    world.settle(&[]);
    let roles = |world: &World| {
        ["a", "b", "c"].map(|id| world.clients.get(id)?.tasks.get(&task("0_1")).copied())
    };
    assert_eq!(
        roles(&world),
        [Some(Role::Active), Some(Role::Standby), Some(Role::Warmup)]
    );

    let mut world = World::new("a +log", "a=2 log=2");
    world.configure(|settings| settings.streams_num_standby_replicas = 1);
    world.settle(&["a", "b"]);
    world.leave("a");
    world.report("c", &[]);
    world.settle(&["c"]);
    assert_eq!(world.tasks(), "b: 0_0 0_1 | c: 0_0w 0_1s");
}
