//! The share coordinator and its topic.
use super::*;
use protocol::{
    DeleteTopicsRequest, ListOffsetsRequest, ReadShareGroupStateRequest,
    list_offsets::request::{ListOffsetsPartition, ListOffsetsTopic},
    read_share_group_state::request::{PartitionData, ReadStateData},
};
use records::Batches;

const STATE: &str = "__share_group_state";

fn log_start(wire: &mut Wire) -> i64 {
    let request = ListOffsetsRequest {
        replica_id: -1,
        topics: vec![ListOffsetsTopic {
            name: text(STATE),
            partitions: vec![ListOffsetsPartition {
                timestamp: -2,
                ..Default::default()
            }],
        }],
        ..Default::default()
    };
    wire.latest(&request).topics[0].partitions[0].offset
}

#[test]
fn the_state_survives_pruning() {
    let settings = [
        (
            "share.coordinator.snapshot.update.records.per.snapshot",
            "2",
        ),
        ("share.coordinator.state.topic.prune.interval.ms", "20"),
    ];

    let (mut broker, mut wire) = start(&settings, &[EARLIEST]);
    wire.append("t", 0, &["x"; 9]);
    let mut consumer = Consumer::join(&broker, "a");
    consumer.fetch();
    (1..8).for_each(|offset| consumer.acknowledge(offset, &[ACCEPT]));
    consumer.acknowledge(0, &[RELEASE]);
    consumer.acknowledge(8, &[RELEASE]);
    eventually("the log is pruned", || {
        (log_start(&mut wire) >= 9).then_some(())
    });
    broker.restart();
    assert_eq!(
        Consumer::on(broker.connect(), "a").fetch(),
        [(0, 0, 2), (8, 8, 2)]
    );
}

#[test]
fn a_leader_that_another_one_has_fenced_confirms_nothing() {
    let (broker, mut wire) = start(&[], &[EARLIEST]);
    wire.append("t", 0, &["a", "b"]);
    let mut consumer = Consumer::join(&broker, "a");
    consumer.fetch();
    consumer.acknowledge(1, &[ACCEPT]);

    let partitions = [0, 1]
        .map(|partition| PartitionData {
            partition,
            leader_epoch: 7,
        })
        .into();
    let topics = vec![ReadStateData {
        topic_id: consumer.topic_id,
        partitions,
    }];
    let read = wire
        .latest(&ReadShareGroupStateRequest {
            group_id: text("g"),
            topics,
        })
        .results
        .remove(0)
        .partitions;
    assert_eq!(
        (read[0].start_offset, read[0].state_batches[0].first_offset),
        (0, 1)
    );
    assert_eq!(
        ErrorCode(read[1].error_code),
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    );
    assert_eq!(
        consumer.try_acknowledge(0, &[ACCEPT]),
        ErrorCode::NOT_LEADER_OR_FOLLOWER
    );
    assert_eq!(progress(&mut wire), [(0, 1)]);
}

#[test]
fn the_state_goes_with_its_topic_and_a_new_topic_of_the_name_starts_afresh() {
    // The state stays for as long as the topic can be brought back.
    let (broker, mut wire) = start(&[("mainstem.undo.retention.ms", "0")], &[EARLIEST]);
    wire.append("t", 0, &["old"]);
    let mut consumer = Consumer::join(&broker, "a");
    consumer.fetch();
    consumer.acknowledge(0, &[ACCEPT]);
    wire.ask(
        5,
        &DeleteTopicsRequest {
            topic_names: vec![text("t")],
            timeout_ms: 30_000,
            ..Default::default()
        },
    );
    eventually("the topic is gone", || {
        (consumer.fetch_once() == Err(ErrorCode::UNKNOWN_TOPIC_ID)).then_some(())
    });
    eventually("the state has its tombstone", || {
        let last = Batches::new(wire.fetch(STATE, 0, 0).records?.into_bytes())
            .last()?
            .unwrap();
        last.records(1 << 20)
            .unwrap()
            .iter()
            .any(|record| record.unwrap().value.is_none())
            .then_some(())
    });
    assert_eq!(progress(&mut wire), []);
    wire.create("t", 1);
    wire.append("t", 0, &["new"]);
    assert_eq!(Consumer::join(&broker, "a").fetch(), [(0, 0, 1)]);
}
