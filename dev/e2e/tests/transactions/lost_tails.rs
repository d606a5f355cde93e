//! Transactions whose partition or coordinator loses its newest records.
use super::{offsets::stable_offset, producer::*, settled};
use crate::lost_tails::{LOSSES, Loss, Scene};
use protocol::{DescribeProducersRequest, ErrorCode, describe_producers::request::TopicRequest};
use testkit::text;

#[track_caller]
fn write(scene: &Scene, producer: &mut Producer, value: &str) {
    if producer.versions != V2 {
        assert_eq!(producer.add(&mut scene.coordinator(), "t"), ErrorCode::NONE);
    }
    assert_eq!(
        producer.send(&mut scene.leader(), "t", value),
        ErrorCode::NONE
    );
}

fn complete(scene: &Scene, producer: &mut Producer, end: bool) {
    let wire = &mut scene.coordinator();
    producer.finish(wire, end);
    wait_for_state(
        wire,
        &producer.transactional_id,
        if end == COMMIT {
            "CompleteCommit"
        } else {
            "CompleteAbort"
        },
    );
}

#[test]
fn a_lost_marker_is_written_again_whatever_the_producer_does_next() {
    for loss in LOSSES.into_iter().chain([Loss::CutAfterKill]) {
        let mut scene = Scene::new(loss, &[]);
        let mut cases = Vec::new();
        let mut expected = Vec::new();
        for (versions, end) in [(V1, ABORT), (V1, COMMIT), (V2, ABORT), (V2, COMMIT)] {
            for next in ["rests", "goes on", "starts again"] {
                let name = format!("{} {end} {next}", versions.produce);
                let mut producer = Producer::start(&mut scene.coordinator(), &name, versions);
                write(&scene, &mut producer, &name);
                expected.extend((end == COMMIT).then_some(name));
                cases.push((producer, end, next));
            }
        }

        scene.lose("t", |scene| {
            cases
                .iter_mut()
                .for_each(|(producer, end, _)| complete(scene, producer, *end));
        });
        assert_eq!(settled(&mut scene.leader(), "t"), expected, "{loss:?}");

        for (mut producer, end, next) in cases.into_iter().filter(|(.., next)| *next != "rests") {
            if next == "starts again" {
                producer = Producer::start(
                    &mut scene.coordinator(),
                    &producer.transactional_id,
                    producer.versions,
                );
            }
            write(&scene, &mut producer, "next");
            complete(&scene, &mut producer, !end);
            expected.extend((end == ABORT).then(|| "next".to_owned()));
        }

        assert_eq!(settled(&mut scene.leader(), "t"), expected, "{loss:?}");
        scene.wait_for_metric_of_leader("mainstem_transactions_lost_markers_total", 12.0);
    }
}

#[test]
fn an_ongoing_transaction_goes_on_unless_it_could_commit_aborted_records() {
    for loss in LOSSES {
        let mut scene = Scene::new(loss, &[]);
        let [mut whole, mut cut, mut mixed] = ["whole", "cut", "mixed"].map(|name| {
            let mut producer = Producer::start(&mut scene.coordinator(), name, V1);
            write(&scene, &mut producer, name);
            producer
        });
        scene.lose("t", |scene| {
            write(scene, &mut cut, "lost");
            complete(scene, &mut mixed, ABORT);
            write(scene, &mut mixed, "lost");
        });
        write(&scene, &mut whole, "more");
        complete(&scene, &mut whole, COMMIT);
        assert_eq!(
            cut.send(&mut scene.leader(), "t", "more"),
            ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER
        );
        complete(&scene, &mut cut, ABORT);
        assert_eq!(
            settled(&mut scene.leader(), "t"),
            ["whole", "more"],
            "{loss:?}"
        );
        assert_eq!(
            mixed.end(&mut scene.coordinator(), COMMIT),
            ErrorCode::PRODUCER_FENCED
        );
    }
}

#[test]
fn offsets_of_a_transaction_get_their_lost_marker() {
    let mut scene = Scene::new(Loss::PowerCut, &[]);
    let mut producers = [(5, COMMIT), (9, ABORT)].map(|(offset, end)| {
        let producer = Producer::start(&mut scene.coordinator(), &offset.to_string(), V2);
        producer.write_offset(&mut scene.coordinator(), offset);
        (producer, end)
    });
    scene.lose("__consumer_offsets", |scene| {
        producers
            .iter_mut()
            .for_each(|(producer, end)| complete(scene, producer, *end));
    });
    assert_eq!(stable_offset(&mut scene.coordinator()), 5);
}

#[test]
fn a_transaction_that_its_coordinator_has_lost_is_aborted_and_its_epoch_is_not_used_again() {
    for versions in [V1, V2] {
        let mut scene = Scene::new(Loss::PowerCut, &[]);
        let start = |scene: &Scene, id| Producer::start(&mut scene.coordinator(), id, versions);
        start(&scene, "known");
        scene.lose("__transaction_state", |scene| {
            for id in ["known", "unknown"] {
                write(scene, &mut start(scene, id), "forgotten");
            }
        });
        let mut producer = start(&scene, "known");
        write(&scene, &mut producer, "next");
        complete(&scene, &mut producer, COMMIT);
        assert_eq!(settled(&mut scene.leader(), "t"), ["next"]);
    }
}

#[test]
fn every_replica_describes_its_producers() {
    let scene = Scene::new(Loss::UncleanElection, &[]);
    let mut producer = Producer::start(&mut scene.coordinator(), "p", V2);
    write(&scene, &mut producer, "a");
    let request = DescribeProducersRequest {
        topics: vec![TopicRequest {
            name: text("t"),
            partition_indexes: vec![0],
        }],
    };
    let [other, leader, follower] = [1, 2, 3].map(|id| {
        scene.nodes[&id]
            .connect()
            .latest(&request)
            .topics
            .remove(0)
            .partitions
            .remove(0)
    });
    assert_eq!(
        ErrorCode(other.error_code),
        ErrorCode::NOT_LEADER_OR_FOLLOWER
    );
    assert_eq!(follower.active_producers[0].producer_id, producer.id);
    assert_eq!(follower, leader);
}
