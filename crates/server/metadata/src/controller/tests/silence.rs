//! What follows when the silence of broker 1 is confirmed.
use super::*;
use std::time::{Duration, Instant};

struct Controller {
    image: MetadataImage,
    sessions: Sessions,
    start: Instant,
}

impl Controller {
    fn new(partitions: &[(i32, &[i32])]) -> Self {
        let mut image = cluster(&[1, 2, 3]);
        let start = Instant::now();
        create(
            &mut image,
            &[with_config(
                assigned("t", partitions),
                "unclean.leader.election.enable",
                Some("true"),
            )],
        );

        let mut sessions = Sessions::new(Duration::from_secs(9));
        sessions.restart(&image, start);
        Self {
            image,
            sessions,
            start,
        }
    }

    fn at(&self, ms: u64) -> Instant {
        self.start + Duration::from_millis(ms)
    }

    /// Its keepalive is overdue at 800 ms. Returns whether anything changes.
    fn replace(&mut self, ms: u64, overdue: &[i32]) -> bool {
        let node = SilentNode {
            id: NodeId(1),
            broker_epoch: broker(1).epoch,
            overdue_at: self.at(800),
        };
        let overdue = overdue.iter().copied().map(NodeId).collect_set();
        let decision = self
            .sessions
            .replace_silent(&self.image, node, &overdue, self.at(ms));
        commit(&mut self.image, decision)
    }

    fn heartbeat(&mut self, ms: u64, metadata_offset: Offset) -> HeartbeatReply {
        let beat = Heartbeat {
            broker: NodeId(1),
            epoch: broker(1).epoch,
            metadata_offset,
            want_fence: false,
            want_shutdown: false,
        };
        let decision = self
            .sessions
            .heartbeat(&self.image, &beat, self.at(ms))
            .unwrap();
        commit(&mut self.image, decision)
    }

    fn leaders(&self, topic: &str) -> Vec<i32> {
        let partitions = self.image.topic_named(topic).unwrap().partitions.values();
        partitions
            .map(|partition| partition.leader.map_or(-1, |id| id.0))
            .collect()
    }
}

#[test]
fn a_silent_broker_is_fenced_until_it_knows_that() {
    let mut controller = Controller::new(&[(0, &[1, 2]), (1, &[3, 1])]);
    let before = controller.image.last_offset();
    assert!(controller.replace(1600, &[1]));
    assert_eq!(controller.leaders("t"), [2, 3]);
    assert!(controller.heartbeat(2000, before).is_fenced);
    assert!(
        !controller
            .heartbeat(2100, controller.image.last_offset())
            .is_fenced
    );
    assert!(
        !controller.replace(4599, &[1]),
        "its heartbeats are back before its keepalives"
    );
    assert!(controller.replace(4600, &[1]), "they have not gone on");
}

#[test]
fn a_silent_broker_keeps_what_nobody_else_can_lead() {
    let mut controller = Controller::new(&[(0, &[1, 2]), (1, &[1, 3])]);
    create(&mut controller.image, &[assigned("single", &[(0, &[1])])]);
    let before = controller.image.last_offset();
    assert!(controller.replace(1600, &[1, 3]));
    assert!(!controller.replace(1700, &[1, 3]));
    assert_eq!(controller.leaders("t"), [2, 1]);
    assert!(controller.replace(1800, &[1]));
    assert_eq!(
        (controller.leaders("t"), controller.leaders("single")),
        (vec![2, 3], vec![1])
    );
    assert_eq!(controller.sessions.wake_at(), Some(controller.at(9000)));

    let reply = controller.heartbeat(2000, before);
    assert!(!reply.is_fenced && !reply.is_caught_up);
    controller
        .sessions
        .restart(&controller.image, controller.at(2050));
    assert!(
        !controller.heartbeat(2100, before).is_caught_up,
        "the next controller says the same"
    );
    assert!(
        controller
            .heartbeat(2200, controller.image.last_offset())
            .is_caught_up
    );
}

#[test]
fn a_new_controller_waits_for_the_lease_of_a_silent_broker() {
    let mut controller = Controller::new(&[(0, &[1, 2])]);
    controller
        .sessions
        .restart(&controller.image, controller.at(1700));
    assert!(!controller.replace(1949, &[1]));
    assert!(controller.replace(1950, &[1]));
}

#[test]
fn the_silence_of_an_earlier_process_changes_nothing() {
    let Controller {
        image,
        mut sessions,
        start,
    } = Controller::new(&[(0, &[1, 2])]);
    let node = SilentNode {
        id: NodeId(1),
        broker_epoch: BrokerEpoch(0),
        overdue_at: start,
    };
    assert_eq!(
        sessions
            .replace_silent(
                &image,
                node,
                &BTreeSet::new(),
                start + Duration::from_secs(2)
            )
            .records,
        []
    );
}
