//! Random histories with lost responses, refused batches and failovers. The seeds are fixed.

use super::*;
use coordinator::Refusal;
use protocol::ErrorCode;

const MEMBERS: [&str; 7] = ["a1", "a2", "b1", "b2", "c1", "d1", "e1"];

struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % limit
    }
}

/// An active task has one holder, and a process holds a task once.
#[track_caller]
fn check_exclusive<'a>(
    members: impl Iterator<Item = (&'a str, Vec<(&'a TaskId, &'a Role)>)>,
    seed: u64,
) {
    let mut active = BTreeSet::new();
    let mut in_process = BTreeSet::new();
    for (process, tasks) in members {
        for (task, _) in tasks.iter().filter(|(_, role)| **role == Role::Active) {
            assert!(active.insert(*task), "seed {seed}: two members run {task}");
        }
        for task in tasks.iter().map(|(task, _)| *task).collect::<BTreeSet<_>>() {
            assert!(
                in_process.insert((process, task)),
                "seed {seed}: process {process} has {task} twice"
            );
        }
    }
}

fn check(world: &mut World, seed: u64) {
    let Some(stored) = stored(&world.driver) else {
        return;
    };
    let members = stored.members.values();
    check_exclusive(
        members.map(|it| (it.metadata.process_id.as_str(), it.current.held().collect())),
        seed,
    );

    // A client stops when its session may have ended.
    for (_, client) in world
        .clients
        .iter_mut()
        .filter(|(id, _)| !stored.members.contains_key(&id.as_str().into()))
    {
        (client.epoch, client.tasks) = (0, Tasks::new());
    }

    check_exclusive(
        world
            .clients
            .iter()
            .map(|(id, client)| (&id[..1], client.tasks.iter().collect())),
        seed,
    );
}

fn beat(world: &mut World, id: &str, seed: u64) {
    match world
        .send(world.request(id))
        .map_err(|failure| failure.code())
    {
        Ok(_) | Err(ErrorCode::COORDINATOR_NOT_AVAILABLE) => {}
        Err(ErrorCode::FENCED_MEMBER_EPOCH) => drop(world.clients.remove(id)),
        Err(code) => panic!("seed {seed}: {id} got {code}"),
    }
}

/// Gives the member a lag for each of its copies.
fn restore(world: &mut World, id: &str, mut lag: impl FnMut() -> i64) {
    if let Some(Client {
        tasks,
        progress: Some(progress),
        ..
    }) = world.clients.get_mut(id)
    {
        let copies = tasks.iter().filter(|(_, role)| **role != Role::Active);
        *progress = copies
            .map(|(task, _)| (task.clone(), (100_000 - lag(), 100_000)))
            .collect();
    }
}

/// A static member stops, and comes back in another process with a new member id.
fn replace_static(world: &mut World, random: &mut Random, step: usize) {
    let old = world
        .clients
        .iter()
        .find(|(id, client)| id.contains('s') && client.epoch > 0)
        .map(|(id, _)| id.clone());
    let request = |world: &World, id: &str| Heartbeat {
        instance_id: Some("static".into()),
        ..world.request(id)
    };

    if let Some(id) = old {
        let _ = world.send(Heartbeat {
            member_epoch: -2,
            ..request(world, &id)
        });
    }

    let _ = world.send(request(
        world,
        &format!("{}s{step}", ["a", "b", "f"][random.below(3)]),
    ));
}

fn act(world: &mut World, random: &mut Random, step: usize, seed: u64) {
    let known: Vec<String> = world.clients.keys().cloned().collect();
    let id = match random.below(4) {
        1.. if !known.is_empty() => known[random.below(known.len())].as_str(),
        _ => MEMBERS[random.below(MEMBERS.len())],
    };
    let is_member = world.clients.get(id).is_some_and(|client| client.epoch > 0);

    match random.below(40) {
        0 | 1 if is_member => drop(world.send(Heartbeat {
            member_epoch: -1,
            ..world.request(id)
        })),
        2 => drop(world.clients.remove(id)),
        3 | 4 => drop(world.execute(world.request(id))),
        5 if world.log.refuse.is_none() => world.fail_over(),
        6 | 7 => world.wait([100, 1000, 12_000][random.below(3)]),
        8 => world.configure(|settings| {
            settings.streams_num_standby_replicas = random.below(3) as i32;
            settings.streams_num_warmup_replicas = random.below(4) as i32;
            settings.streams_assignment_interval_ms =
                Duration::from_millis(500 * random.below(2) as u64);
        }),
        9 => world
            .change_cluster(|cluster| cluster.set_topic(topic("b", 1 + random.below(4) as i32))),
        10 => replace_static(world, random, step),
        11..16 => restore(world, id, || [0, 50_000][random.below(2)]),
        _ => {
            if !is_member && id != "e1" {
                world.report(id, &[]);
            }
            beat(world, id, seed);
        }
    }
}

/// Once all is quiet and every copy has caught up, the members have the target, and it is complete
/// and balanced.
fn check_end(world: &mut World, seed: u64) {
    world.log.refuse = None;
    world.report("a1", &[]);
    for _ in 0..40 {
        world.wait(4000);
        check(world, seed);
        for id in world.clients.keys().cloned().collect::<Vec<_>>() {
            restore(world, &id, || 0);
            beat(world, &id, seed);
        }
        world.clients.entry("a1".to_owned()).or_default();
    }

    let described = world.describe();
    assert_eq!(described.state, "Stable", "seed {seed}");
    let count = |tasks: &Tasks, role| tasks.values().filter(|held| **held == role).count();
    let active: Vec<usize> = described
        .members
        .iter()
        .map(|member| count(&member.assigned, Role::Active))
        .collect();
    let stateless = world.cluster.topic_named("b").unwrap().partition_count as usize;
    assert_eq!(active.iter().sum::<usize>(), 8 + stateless, "seed {seed}");
    assert!(
        active.iter().max().unwrap() - active.iter().min().unwrap() <= 1,
        "seed {seed}: {active:?}"
    );

    let processes: BTreeSet<&Text> = described
        .members
        .iter()
        .map(|member| &member.metadata.process_id)
        .collect();
    let replicas = world
        .cluster
        .settings(&GROUP.into())
        .streams_num_standby_replicas as usize;
    let standbys: usize = described
        .members
        .iter()
        .map(|member| count(&member.assigned, Role::Standby))
        .sum();
    assert_eq!(
        standbys,
        8 * replicas.min(processes.len() - 1),
        "seed {seed}"
    );

    for member in &described.members {
        assert_eq!(member.assigned, member.target, "seed {seed}");
        assert_eq!(
            world.clients[member.member_id.as_str()].tasks,
            member.target,
            "seed {seed}"
        );
    }
}

#[test]
fn tasks_stay_exclusive_and_the_log_gives_the_state() {
    for seed in 0..40 {
        let mut world = World::new("a >r +one; <r=3 +two; b", "a=5 b=2 r=3 one=5 two=3");
        let mut random = Random(seed);
        let mut follower = world.replayed();
        let mut replayed = 0;
        for step in 0..400 {
            world.log.refuse = (random.below(15) == 0).then_some(Refusal::NotEnoughReplicas);
            act(&mut world, &mut random, step, seed);
            check(&mut world, seed);
            for entry in
                &world.log.entries[std::mem::replace(&mut replayed, world.log.entries.len())..]
            {
                if let Entry::Record(position, record) = entry {
                    follower.replay(*position, record).unwrap();
                }
            }
            assert_eq!(
                stored(&follower),
                world.stored(),
                "seed {seed}, step {step}"
            );
        }

        check_end(&mut world, seed);
        check_compacted(&mut world, &mut random, seed);
    }
}

/// The cleaner may have removed any record that a later one replaces.
fn check_compacted(world: &mut World, random: &mut Random, seed: u64) {
    let mut keys = BTreeSet::new();
    world.log.entries.reverse();
    world.log.entries.retain(|entry| {
        matches!(entry, Entry::Record(_, record) if keys.insert(record.key.clone()) || random.below(3) == 0)
    });
    world.log.entries.reverse();
    assert_eq!(stored(&world.replayed()), world.stored(), "seed {seed}");
}
