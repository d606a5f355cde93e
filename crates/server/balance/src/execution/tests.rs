use super::*;
use crate::{Disk, Goal, plan, testing::*};

/// Three partitions of 100 bytes, which move from broker 2 to broker 3.
struct Scene {
    cluster: Cluster,
    execution: Execution,
    now: Instant,
}

impl Scene {
    fn new(batch_size: usize) -> Self {
        let mut cluster = cluster(3, &[&[1, 2], &[1, 2], &[1, 2]]);
        (0..3).for_each(|index| partition(&mut cluster, index).sizes = vec![(NodeId(1), 100)]);
        let plan = plan(
            &cluster,
            &Goal {
                spread_leaders: false,
                ..Goal::drain([NodeId(2)])
            },
        );

        let now = Instant::now();
        Self {
            cluster,
            execution: Execution::new(
                plan,
                Limits {
                    batch_size,
                    min_free: Some(50),
                },
                now,
            ),
            now,
        }
    }

    /// Takes the step of five seconds later, and carries it out.
    fn step(&mut self) -> Step {
        self.now += Duration::from_secs(5);
        let step = self.execution.step(&self.cluster, self.now);
        step.start
            .iter()
            .for_each(|planned| begin(&mut self.cluster, planned));
        step.cancel.iter().for_each(|id| self.cancel(id.index));
        step
    }

    fn cancel(&mut self, index: i32) {
        let partition = partition(&mut self.cluster, index);
        *partition = healthy(partition.origin(), 100);
    }

    fn set_free(&mut self, free: u64) {
        broker(&mut self.cluster, 3).disks = vec![Disk { total: 1000, free }];
    }
}

#[test]
fn moves_run_in_batches_and_count_what_is_copied() {
    let mut scene = Scene::new(2);
    assert_eq!(scene.step().start.len(), 2);
    partition(&mut scene.cluster, 0).sizes.push((NodeId(3), 40));
    assert_eq!(scene.step(), Step::default());
    assert_eq!(
        scene.execution.progress(),
        Progress {
            moves: 3,
            bytes: 300,
            copied: 40,
            ..Progress::default()
        }
    );
    complete(&mut scene.cluster);
    assert_eq!(scene.step().start.len(), 1);
    complete(&mut scene.cluster);
    assert!(scene.step().is_done);
    assert_eq!(
        scene.execution.progress(),
        Progress {
            moves: 3,
            completed: 3,
            skipped: 0,
            bytes: 300,
            copied: 300
        }
    );
}

#[test]
fn a_request_that_was_lost_is_repeated() {
    let Scene {
        cluster,
        mut execution,
        now,
    } = Scene::new(2);
    assert_eq!(execution.step(&cluster, now), execution.step(&cluster, now));
}

#[test]
fn a_disk_that_fills_cancels_its_moves_until_there_is_room() {
    let mut scene = Scene::new(9);
    scene.set_free(250);
    let step = scene.step();
    assert_eq!(
        (step.start.len(), step.pauses),
        (2, [Pause::DiskFull(NodeId(3))].into())
    );
    scene.set_free(49);
    assert_eq!(scene.step().cancel, [id(0), id(1)]);
    scene.set_free(149);

    for _ in 0..5 {
        assert_eq!(
            scene.step(),
            Step {
                pauses: [Pause::DiskFull(NodeId(3))].into(),
                ..Step::default()
            }
        );
    }

    scene.set_free(350);
    assert_eq!(scene.step().start.len(), 3);
}

#[test]
fn moves_wait_for_a_broker_that_is_away() {
    let mut scene = Scene::new(1);
    assert_eq!(scene.step().start.len(), 1);
    stop(&mut scene.cluster, 3);
    for _ in 0..3 {
        assert_eq!(
            scene.step(),
            Step {
                pauses: [Pause::BrokerAway(NodeId(3))].into(),
                ..Step::default()
            }
        );
    }

    assert_eq!(
        scene.execution.stalled_for(scene.now),
        Duration::from_secs(10)
    );
    broker(&mut scene.cluster, 3).is_alive = true;
    complete(&mut scene.cluster);
    assert_eq!(scene.step().start.len(), 1);
    assert_eq!(scene.execution.stalled_for(scene.now), Duration::ZERO);
}

#[test]
fn what_somebody_else_has_cancelled_changed_or_deleted_is_left_alone() {
    let mut scene = Scene::new(1);
    assert_eq!((scene.step().start.len(), scene.step().start.len()), (1, 0));
    scene.cancel(0);
    *partition(&mut scene.cluster, 1) = healthy(nodes(&[1, 2, 3]), 100);
    scene.cluster.partitions.remove(&id(2));
    assert_eq!(
        (scene.step(), scene.step()),
        (Step::default(), Step::default())
    );
    assert!(scene.step().is_done);
    assert_eq!(scene.execution.progress().skipped, 3);
}

#[test]
fn preferred_leaders_are_elected_before_the_end() {
    let mut cluster = cluster(2, &[&[1, 2], &[1, 2]]);
    let now = Instant::now();
    let mut execution = Execution::new(plan(&cluster, &Goal::leaders()), Limits::default(), now);
    let planned = execution.step(&cluster, now).start.remove(0);
    begin(&mut cluster, &planned);
    assert_eq!(
        execution.step(&cluster, now),
        Step {
            elect: vec![planned.partition],
            ..Step::default()
        }
    );
    complete(&mut cluster);
    assert!(execution.step(&cluster, now).is_done);
}
