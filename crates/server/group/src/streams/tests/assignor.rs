use super::*;
use crate::streams::{
    assignor::{Standbys, assign},
    layout::Layout,
    member::{Assignment, Participant},
};

/// Returns the new tasks of members that hold their last targets. A member is its process, its zone
/// and those tasks.
fn assigned(
    layout: &Layout,
    members: &[(String, String, Tasks)],
    standbys: &Standbys,
) -> Vec<Tasks> {
    let state = |(process, zone, tasks): &(String, String, Tasks)| {
        let tags = [
            ("zone".into(), zone.into()),
            ("host".into(), process.into()),
        ]
        .into();
        let metadata = MemberMetadata {
            process_id: process.into(),
            tags,
            ..MemberMetadata::default()
        };
        (
            metadata,
            Assignment {
                assigned: tasks.clone(),
                ..Assignment::default()
            },
        )
    };

    let id = MemberId::default();
    let states = members.iter().map(state).collect::<Vec<_>>();
    let participants = states.iter().map(|(metadata, current)| Participant {
        id: &id,
        metadata,
        current,
        target: &current.assigned,
        progress: None,
    });
    assign(&participants.collect::<Vec<_>>(), layout, standbys)
}

#[test]
fn each_member_gets_tasks_of_each_subtopology_and_keeps_them() {
    let mut world = World::new("a; b", "a=4 b=4");
    world.settle(&["a", "b"]);
    assert_eq!(world.tasks(), "a: 0_0 0_1 1_0 1_1 | b: 0_2 0_3 1_2 1_3");
    world.settle(&["c", "d"]);
    assert_eq!(
        world.tasks(),
        "a: 0_0 1_0 | b: 0_2 1_2 | c: 0_3 1_1 | d: 0_1 1_3"
    );
}

#[test]
fn only_stateful_tasks_get_standbys_and_only_on_other_processes() {
    let mut world = World::new("a +log; b", "a=2 b=1 log=2");
    world.configure(|settings| settings.streams_num_standby_replicas = 2);
    world.settle(&["a1", "a2"]);
    assert_eq!(world.tasks(), "a1: 0_0 1_0 | a2: 0_1");
    world.settle(&["b"]);
    assert_eq!(world.tasks(), "a1: 0_0 | a2: 0_1 | b: 0_0s 0_1s 1_0");
}

#[test]
fn the_tasks_of_a_member_that_is_gone_go_to_their_standbys() {
    let mut world = World::new("a +log", "a=3 log=3");
    world.configure(|settings| settings.streams_num_standby_replicas = 1);
    world.settle(&["a", "b", "c"]);
    let lost = world.clients["a"]
        .tasks
        .iter()
        .find(|(_, role)| **role == Role::Active)
        .unwrap()
        .0
        .clone();

    let heir = ["b", "c"]
        .into_iter()
        .find(|id| world.clients[*id].tasks.contains_key(&lost))
        .unwrap();
    world.leave("a");
    world.settle(&[]);
    assert_eq!(world.clients[heir].tasks[&lost], Role::Active);
}

#[test]
fn a_member_that_returns_gets_the_tasks_that_it_has_on_disk() {
    let mut world = World::new("a +log", "a=4 log=4");
    world.settle(&["a"]);
    world.report("b", &[("0_0", 50, 50), ("0_2", 70, 70)]);
    world.settle(&[]);
    assert_eq!(world.tasks(), "a: 0_1 0_3 | b: 0_0 0_2");
}

/// Also shows the cost: comparing each task with each process would take minutes here.
#[test]
fn a_large_group_is_balanced_spread_over_zones_and_sticky() {
    let topology = Topology::new(topology_record("a +log")).unwrap();
    let layout = Layout::new(&topology, &cluster("a=6000 log=6000"));
    let standbys = Standbys {
        replicas: 2,
        rack_aware_tags: vec!["zone".to_owned()],
    };
    let member = |at: usize| {
        (
            format!("p{}", at / 2),
            format!("z{}", at / 2 % 3),
            Tasks::new(),
        )
    };
    let mut members: Vec<_> = (0..1200).map(member).collect();
    let first = assigned(&layout, &members, &standbys);
    let mut zones = BTreeSet::new();
    for ((_, zone, _), tasks) in members.iter().zip(&first) {
        assert_eq!(
            tasks.values().filter(|role| **role == Role::Active).count(),
            5
        );
        assert_eq!(tasks.len(), 15);
        assert!(
            tasks
                .keys()
                .all(|task| zones.insert((task.clone(), zone.clone())))
        );
    }
    members
        .iter_mut()
        .zip(&first)
        .for_each(|(member, tasks)| member.2 = tasks.clone());
    assert_eq!(assigned(&layout, &members, &standbys), first);

    members.push(member(1200));
    let second = assigned(&layout, &members, &standbys);
    let is_moved = |(before, after): (&Tasks, &Tasks)| {
        before
            .iter()
            .filter(|(task, role)| **role == Role::Active && after.get(task) != Some(role))
            .count()
    };
    assert_eq!(first.iter().zip(&second).map(is_moved).sum::<usize>(), 4);
}

#[test]
fn a_small_zone_gets_a_copy_of_every_task() {
    let layout = Layout::new(
        &Topology::new(topology_record("a +log")).unwrap(),
        &cluster("a=200 log=200"),
    );
    let member = |at: usize| {
        (
            format!("p{at}"),
            if at == 0 { "small" } else { "large" }.to_owned(),
            Tasks::new(),
        )
    };

    let standbys = Standbys {
        replicas: 1,
        rack_aware_tags: vec!["zone".to_owned()],
    };
    assert_eq!(
        assigned(
            &layout,
            &(0..100).map(member).collect::<Vec<_>>(),
            &standbys
        )[0]
        .len(),
        200
    );
}
