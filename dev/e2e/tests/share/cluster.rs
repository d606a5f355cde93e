//! Group coordinator, share coordinator, leader and dead letter queue on different brokers.
use super::{
    dead_letters::{ENABLED, QUEUE, dead_letters},
    offsets::{alter, delete_group},
    *,
};
use crate::{cluster::Cluster, compaction::COMPACTED, monitored::get};
use testkit::{batch, commit_request, fetch_request};

/// Sessions outlast a busy machine, but end in time if the controller misses that a node went.
fn nodes(count: usize) -> Cluster {
    let own = |_| {
        let more = [
            ("broker.session.timeout.ms", "10000"),
            ("log.cleaner.backoff.ms", "20"),
            // With a second replica, a restart would move the group coordinator.
            ("offsets.topic.replication.factor", "1"),
        ];
        SETTINGS
            .iter()
            .chain(&more)
            .map(|(key, value)| (*key, (*value).to_owned()))
            .collect()
    };

    let cluster = Cluster::with(count, own);
    // The controller notices at once that a node has gone only if it was connected to it.
    let watched = format!("mainstem_controller_watched_brokers {}", count - 1);
    eventually("the controller watches the brokers", || {
        let (_, metrics) = get(cluster.nodes[0].as_ref()?.admin_address(), "/metrics")?;
        metrics.lines().any(|line| line == watched).then_some(())
    });
    cluster
}

/// Node 1 coordinates the group.
fn cluster(state: &[i32], settings: &[(&str, &str)]) -> (Cluster, Wire) {
    let cluster = nodes(3);
    let mut wire = cluster.connect(1);
    configure(&mut wire, settings);
    cluster.create("__consumer_offsets", &[1], &[]);
    cluster.create(
        "__share_group_state",
        state,
        &[("min.insync.replicas", "1")],
    );
    (cluster, wire)
}

fn append(cluster: &Cluster, leader: i32, values: &[&str]) {
    eventually("the leader takes records", || {
        (cluster
            .connect(leader)
            .produce("t", 0, batch(values))
            .error_code
            == 0)
            .then_some(())
    });
}

#[test]
fn a_new_leader_and_a_new_share_coordinator_continue() {
    let (mut cluster, mut wire) = cluster(&[3, 1], &[EARLIEST]);
    cluster.create("t", &[2, 3, 1], &[]);
    append(&cluster, 2, &["a", "b", "c", "d"]);
    join(&mut wire, "a", 1);
    let mut consumer = Consumer::on(cluster.connect(2), "a");
    assert_eq!(consumer.fetch(), [(0, 3, 1)]);
    consumer.acknowledge(0, &[RELEASE, ACCEPT, RELEASE, RELEASE]);
    assert_eq!(progress(&mut wire), [(0, 3)]);
    assert_eq!(consumer.fetch(), [(0, 0, 2), (2, 3, 2)]);

    // Closing a session on a broker that does not lead releases nothing.
    let mut stray = Consumer::on(cluster.connect(1), "a");
    let request = stray.next_fetch();
    let response = stray.wire.latest(&request);
    assert_eq!(
        (
            response.responses[0].partitions[0].current_leader.leader_id,
            response.node_endpoints[0].node_id
        ),
        (2, 2)
    );
    assert_eq!(
        stray.acknowledge_in(-1, 0, &[ACCEPT]),
        ErrorCode::NOT_LEADER_OR_FOLLOWER
    );

    drop(cluster.nodes[2].take());
    eventually("node 1 has the state", || {
        (cluster.partition(2, "__share_group_state")?.leader_id == 1).then_some(())
    });
    consumer.acknowledge(2, &[ACCEPT, RELEASE]);
    consumer.acknowledge(0, &[RELEASE]);
    drop(cluster.nodes[1].take());
    eventually("node 1 leads", || {
        (cluster.partition(1, "t")?.leader_id == 1).then_some(())
    });
    let mut consumer = Consumer::on(cluster.connect(1), "a");
    assert_eq!(consumer.fetch(), [(0, 0, 3), (3, 3, 3)]);
}

#[test]
fn dead_letters_wait_for_their_queue_and_offsets_are_changed_from_afar() {
    let (mut cluster, mut wire) = cluster(&[2], &[EARLIEST, QUEUE]);
    cluster.create("t", &[2], &[]);
    cluster.create("dlq.g", &[3], &[ENABLED]);
    append(&cluster, 2, &["a", "b"]);
    join(&mut wire, "a", 1);
    let mut consumer = Consumer::on(cluster.connect(2), "a");
    consumer.fetch();
    cluster.nodes[2].as_mut().unwrap().stop();
    consumer.acknowledge(0, &[REJECT, ACCEPT]);
    assert_eq!(progress(&mut wire), [(0, 1)]);
    cluster.nodes[2].as_mut().unwrap().restart();
    wait_for_progress(&mut wire, (2, 0));
    let mut written = dead_letters(&mut cluster.connect(3));
    written.dedup();
    assert_eq!(written, ["null null t 0 0 g 1 Offset rejected by client."]);

    heartbeat(&mut wire, "a", -1);
    assert_eq!(
        (alter(&mut wire, 0, 1), progress(&mut wire)),
        (ErrorCode::NONE, vec![(1, 1)])
    );
    assert_eq!(delete_group(&mut wire), ErrorCode::NONE);
    join(&mut wire, "a", 1);
    assert_eq!(progress(&mut wire), [(-1, -1)]);
}

/// Node 1 keeps the deleted group's state in memory, and node 2 loads a log that has lost the
/// group's epochs.
#[test]
fn a_group_is_created_again_after_its_coordinator_has_loaded_a_compacted_log() {
    let mut cluster = nodes(2);
    cluster.create("__consumer_offsets", &[2], &COMPACTED);
    cluster.create("__share_group_state", &[1], &[("min.insync.replicas", "1")]);
    cluster.create("t", &[1], &[]);
    append(&cluster, 1, &["a"]);

    let mut wire = cluster.connect(2);
    let deliver_and_delete = |cluster: &Cluster, member| {
        let mut wire = cluster.connect(2);
        assert_eq!(alter(&mut wire, 0, 0), ErrorCode::NONE);
        join(&mut wire, member, 1);
        let mut consumer = Consumer::on(cluster.connect(1), member);
        assert_eq!(consumer.fetch(), [(0, 0, 1)]);
        consumer.acknowledge(0, &[RELEASE]);
        assert_eq!(heartbeat(&mut wire, member, -1).member_epoch, -1);
        assert_eq!(delete_group(&mut wire), ErrorCode::NONE);
    };
    deliver_and_delete(&cluster, "a");
    eventually("only tombstones are left of the group", || {
        wire.ask(7, &commit_request("other", "t", 0, 1));
        let mut response = wire.ask(12, &fetch_request(&[("__consumer_offsets", 0, 0)]));
        let bytes = response
            .responses
            .remove(0)
            .partitions
            .remove(0)
            .records?
            .into_bytes();
        let first = records::Batches::new(bytes)
            .flatten()
            .find(|batch| batch.record_count > 0)?;
        (first.base_offset.0 > 0).then_some(())
    });
    cluster.nodes[1].as_mut().unwrap().restart();
    deliver_and_delete(&cluster, "b");
}
