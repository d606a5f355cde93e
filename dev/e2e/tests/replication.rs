//! Replicas on new disks, behind wrong addresses, or away for long, and producers that meet a
//! change of leaders.
use crate::{
    cluster::Cluster,
    compaction::{COMPACTED, fill, offsets_of, put, read},
    reassignments::{arrives, reassign},
};
use base::{ProducerEpoch, ProducerId};
use protocol::{
    ElectLeadersRequest, ErrorCode, ProduceRequest, elect_leaders::request::TopicPartitions,
};
use records::{BatchBuilder, Compression};
use std::{
    io,
    net::{Shutdown, SocketAddr, TcpListener, TcpStream},
    sync::mpsc,
    thread,
};
use testkit::{Wire, batch, eventually, filled, produce_request, text};

#[track_caller]
fn wait_for_leader(cluster: &Cluster, leader: i32) {
    eventually("the leader is known", || {
        (cluster.partition(1, "t")?.leader_id == leader).then_some(())
    });
}

#[track_caller]
fn wait_for_isr(cluster: &Cluster, count: usize) {
    eventually("so many are in sync", || {
        (cluster.partition(1, "t")?.isr_nodes.len() == count).then_some(())
    });
}

/// Produces to whoever leads `t`, until that is acknowledged. Returns the offset.
#[track_caller]
fn append(cluster: &Cluster, value: &str) -> i64 {
    eventually("the record is acknowledged", || {
        let leader = Some(cluster.partition(1, "t")?.leader_id).filter(|leader| *leader > 0)?;
        let answer = cluster.connect(leader).produce("t", 0, batch(&[value]));
        (answer.error_code == 0).then_some(answer.base_offset)
    })
}

fn elect_uncleanly(cluster: &Cluster) -> ErrorCode {
    let topic_partitions = Some(vec![TopicPartitions {
        topic: text("t"),
        partitions: vec![0],
    }]);
    let request = ElectLeadersRequest {
        election_type: 1,
        topic_partitions,
        timeout_ms: 30_000,
    };
    ErrorCode(
        cluster.connect(1).latest(&request).replica_election_results[0].partition_result[0]
            .error_code,
    )
}

/// Stops a node, and waits until the controller knows that.
fn stop(cluster: &mut Cluster, id: i32) {
    cluster.nodes[id as usize - 1].as_mut().unwrap().stop();
    eventually("the node is fenced", || {
        let brokers = cluster
            .connect(1)
            .latest(&protocol::MetadataRequest::default())
            .brokers;
        brokers
            .iter()
            .all(|broker| broker.node_id != id)
            .then_some(())
    });
}

fn restart(cluster: &mut Cluster, id: usize) {
    cluster.nodes[id - 1].as_mut().unwrap().restart();
}

/// Nodes that tell the controller when they stop.
fn orderly(nodes: usize) -> Cluster {
    let settings = [
        ("controlled.shutdown.enable", "true"),
        ("log.cleaner.backoff.ms", "5"),
    ];
    Cluster::with(nodes, move |_| {
        settings.map(|(key, value)| (key, value.to_owned())).into()
    })
}

#[test]
fn the_only_replica_leads_again_on_a_new_disk() {
    let mut cluster = orderly(2);
    cluster.create("t", &[2], &[]);
    append(&cluster, "lost");
    cluster.replace_disk(2);
    assert_eq!(append(&cluster, "first"), 0);
}

/// The last leader comes back without records. If it led, the other replica would give up its own.
#[test]
fn a_new_disk_does_not_lead_while_another_replica_may_have_the_records() {
    let mut cluster = orderly(3);
    cluster.create("t", &[2, 3], &[]);
    append(&cluster, "kept");
    stop(&mut cluster, 3);
    stop(&mut cluster, 2);
    cluster.replace_disk(2);
    restart(&mut cluster, 3);
    eventually("a replica is elected", || {
        (elect_uncleanly(&cluster) == ErrorCode::NONE).then_some(())
    });
    wait_for_isr(&cluster, 2);
    assert_eq!(
        cluster.connect(3).read("t", 0, 0)[0],
        (0, "kept".to_owned())
    );
}

#[test]
fn an_unclean_election_takes_a_new_disk_if_no_other_replica_runs() {
    let mut cluster = orderly(3);
    cluster.create("t", &[2, 3], &[]);
    append(&cluster, "lost");
    stop(&mut cluster, 3);
    stop(&mut cluster, 2);
    cluster.replace_disk(3);
    eventually("a replica is elected", || {
        (elect_uncleanly(&cluster) == ErrorCode::NONE).then_some(())
    });
    assert_eq!(append(&cluster, "first"), 0);
}

#[test]
fn a_key_stays_deleted_for_a_replica_that_was_away() {
    let mut cluster = orderly(2);
    cluster.create(
        "t",
        &[1, 2],
        &[&COMPACTED[..], &[("delete.retention.ms", "0")]].concat(),
    );
    let mut wire = cluster.connect(1);
    put(&mut wire, "t", "key", Some("value"));
    stop(&mut cluster, 2);
    let tombstone = put(&mut wire, "t", "key", None);
    // The first round gives the tombstone its delete horizon, and the next would remove it.
    for _ in 0..3 {
        put(&mut wire, "t", "probe", Some("old"));
        let last = put(&mut wire, "t", "probe", Some("new"));
        fill(&mut wire, "t");
        eventually("the log is compacted", || {
            (offsets_of(&read(&mut wire, "t", 0), "probe") == [last]).then_some(())
        });
    }
    assert_eq!(offsets_of(&read(&mut wire, "t", 0), "key"), [tombstone]);

    restart(&mut cluster, 2);
    wait_for_isr(&cluster, 2);
    for id in [1, 2] {
        eventually("the key is gone", || {
            fill(&mut wire, "t");
            offsets_of(&read(&mut cluster.connect(id), "t", 0), "key")
                .is_empty()
                .then_some(())
        });
    }
}

/// A cluster in which other brokers look for broker 2 at this address.
fn with_address_of_second(nodes: usize, address: SocketAddr, session_timeout_ms: u32) -> Cluster {
    Cluster::with(nodes, move |id| {
        let advertised =
            (id == 2).then(|| ("advertised.listeners", format!("PLAINTEXT://{address}")));
        advertised
            .into_iter()
            .chain([("broker.session.timeout.ms", session_timeout_ms.to_string())])
            .collect()
    })
}

/// Followers that are behind for `replica.lag.time.max.ms` would leave, and nothing could be
/// written any more.
#[test]
fn a_leader_that_no_follower_reaches_hands_over() {
    let never_responds = TcpListener::bind("127.0.0.1:0").unwrap();
    let cluster = with_address_of_second(3, never_responds.local_addr().unwrap(), 3000);
    cluster.create("t", &[2, 1, 3], &[("min.insync.replicas", "2")]);
    eventually("another replica leads", || {
        [1, 3]
            .contains(&cluster.partition(1, "t")?.leader_id)
            .then_some(())
    });
    append(&cluster, "a");
    wait_for_isr(&cluster, 3);
}

/// Passes each connection on to the next of the targets. The last one gets all others.
fn forward(listener: &TcpListener, targets: &mpsc::Receiver<SocketAddr>) {
    let mut target = None;
    for client in listener.incoming() {
        target = targets.recv().ok().or(target);
        let (Ok(client), Some(Ok(server))) = (client, target.map(TcpStream::connect)) else {
            return;
        };
        for (from, to) in [(&client, &server), (&server, &client)] {
            let mut from = from.try_clone().unwrap();
            let mut to = to.try_clone().unwrap();
            thread::spawn(move || {
                let _ = io::copy(&mut from, &mut to);
                let _ = to.shutdown(Shutdown::Both);
            });
        }
    }
}

#[test]
fn a_follower_leaves_a_connection_on_which_another_node_responds() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let cluster = with_address_of_second(3, listener.local_addr().unwrap(), 600_000);
    let of_another_cluster = testkit::TestBroker::with(&[("node.id", "2")]);
    let address = |id: usize| cluster.nodes[id - 1].as_ref().unwrap().address();
    let (sender, targets) = mpsc::channel();

    // The controller takes one of them, to watch the broker.
    [
        address(3),
        address(3),
        of_another_cluster.address(),
        address(2),
    ]
    .into_iter()
    .for_each(|target| sender.send(target).unwrap());
    drop(sender);
    thread::spawn(move || forward(&listener, &targets));
    cluster.create("t", &[2], &[]);
    cluster.connect(2).append("t", 0, &["a"]);
    assert_eq!(reassign(&cluster, 1, Some(&[2, 1])), 0);
    arrives(&cluster, &[2, 1]);
}

/// The leader would hold the follower's fetch for longer than the producer waits.
#[test]
fn a_new_partition_does_not_wait_for_the_end_of_a_fetch() {
    let keys = [
        "replica.fetch.wait.max.ms",
        "replica.socket.timeout.ms",
        "replica.lag.time.max.ms",
        "broker.session.timeout.ms",
    ];
    let cluster = Cluster::with(2, move |_| {
        keys.map(|key| (key, "600000".to_owned())).into()
    });

    for topic in ["a", "b", "c"] {
        cluster.create(topic, &[1, 2], &[]);
        let request = ProduceRequest {
            timeout_ms: 25_000,
            ..produce_request(topic, 0, batch(&["x"]))
        };
        eventually("the record is acknowledged", || {
            let code = ErrorCode(
                cluster.connect(1).ask(12, &request).responses[0].partition_responses[0].error_code,
            );
            assert_ne!(code, ErrorCode::REQUEST_TIMED_OUT);
            (code == ErrorCode::NONE).then_some(())
        });
    }
}

fn send(wire: &mut Wire, producer: i64, sequence: i32) -> ErrorCode {
    let builder = BatchBuilder::new(Compression::None).producer(
        ProducerId(producer),
        ProducerEpoch(0),
        sequence,
    );
    ErrorCode(
        wire.produce(
            "t",
            0,
            filled(builder, &[&format!("{producer}/{sequence}")]),
        )
        .error_code,
    )
}

/// After OUT_OF_ORDER_SEQUENCE_NUMBER, librdkafka takes a new epoch and repeats records of other
/// partitions. The log knows producer 1, and would store any first batch of producer 2.
#[test]
fn batches_behind_one_that_came_before_the_election_get_the_same_error() {
    let cluster = Cluster::with(2, |_| {
        vec![("broker.session.timeout.ms", "600000".to_owned())]
    });
    let mut wire = cluster.connect(2);
    cluster.create("t", &[1], &[]);
    eventually("broker 1 leads", || {
        (send(&mut cluster.connect(1), 1, 0) == ErrorCode::NONE).then_some(())
    });
    eventually("broker 2 knows the topic", || {
        (wire.fetch("t", 0, 0).error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER.0).then_some(())
    });

    let firsts = [(1, 1), (2, 0)];
    for (producer, first) in firsts {
        assert_eq!(
            send(&mut wire, producer, first),
            ErrorCode::NOT_LEADER_OR_FOLLOWER
        );
    }

    assert_eq!(reassign(&cluster, 1, Some(&[2])), 0);
    wait_for_leader(&cluster, 2);
    eventually("broker 2 leads", || {
        (wire.list_offset("t", 0, -1).error_code == 0).then_some(())
    });
    for (producer, first) in firsts {
        for sequence in first + 1..first + 3 {
            assert_eq!(
                send(&mut wire, producer, sequence),
                ErrorCode::NOT_LEADER_OR_FOLLOWER
            );
        }
        for sequence in first..first + 3 {
            assert_eq!(send(&mut wire, producer, sequence), ErrorCode::NONE);
        }
    }

    // The batches in this gap may have gone to the former leader. They have not, if it is still
    // there at the next attempt.
    for expected in [
        ErrorCode::NOT_LEADER_OR_FOLLOWER,
        ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
    ] {
        assert_eq!(send(&mut wire, 1, 9), expected);
    }

    let values: Vec<_> = wire
        .read("t", 0, 0)
        .into_iter()
        .map(|(_, value)| value)
        .collect();
    assert_eq!(values, ["1/0", "1/1", "1/2", "1/3", "2/0", "2/1", "2/2"]);
}
