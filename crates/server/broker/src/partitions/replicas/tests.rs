//! Nodes that copy from each other. Each has a controller of its own, and the test tells these what
//! a common one would: so it can also let a node learn late.
#![cfg(unix)]
use crate::testing::TestServer;
use ::metadata::{Record, controller::Decision};
use base::{NodeId, Offset, TopicId};
use bytes::Bytes;
use protocol::{
    DeleteRecordsRequest, ErrorCode, FetchRequest, ProduceRequest,
    delete_records::request::{DeleteRecordsPartition, DeleteRecordsTopic},
    metadata_records::{ConfigRecord, PartitionRecord, TopicRecord},
};
use std::{os::unix::fs::FileExt, path::PathBuf, sync::Arc};
use storage::{Log, Read, RecordLocation, TopicPartition};
use testkit::{Wire, batch, eventually, fetch_request, produce_request, values_in};
use uuid::Uuid;
use wire::Text;

const TOPIC: Uuid = Uuid::from_u128(0x7_0001);
const NOBODY: i32 = -1;
const RACK_AWARE: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

struct Nodes {
    servers: Vec<TestServer>,
}

impl Nodes {
    /// Starts nodes 1 to `count`, which know each other.
    async fn start(count: usize, settings: &[(&str, &str)]) -> Self {
        let mut servers = Vec::new();
        for id in 1..=count {
            let id = id.to_string();
            let rack = format!("rack-{id}");
            let own = [
                ("broker.rack", &*rack),
                ("replica.fetch.wait.max.ms", "50"),
                // Nobody sends heartbeats to the controllers of others.
                ("broker.session.timeout.ms", "3600000"),
            ];
            servers.push(TestServer::start_as(&id, &[&own, settings].concat()).await);
        }

        let nodes = Self { servers };
        for (place, server) in nodes.servers.iter().enumerate() {
            let id = place as i32 + 1;
            let registrations: Vec<_> = server.node().image().to_records();
            let own = |record: &Record| matches!(record, Record::RegisterBroker(own) if own.broker_id == id);
            let registration: Vec<_> = registrations.into_iter().filter(own).collect();
            let others: Vec<_> = (1..=count as i32).filter(|other| *other != id).collect();
            nodes.tell(&others, registration).await;
        }

        let topic = TopicRecord {
            name: Text::from("t"),
            topic_id: TOPIC,
        };
        nodes.tell(&nodes.all(), vec![topic.into()]).await;
        nodes
    }

    fn all(&self) -> Vec<i32> {
        (1..=self.servers.len() as i32).collect()
    }

    fn node(&self, id: i32) -> &TestServer {
        &self.servers[id as usize - 1]
    }

    fn connect(&self, id: i32) -> Wire {
        self.node(id).connect()
    }

    /// Has the controllers of some nodes commit records, and waits until they are in force.
    async fn tell(&self, ids: &[i32], records: Vec<Record>) {
        for id in ids {
            let services = self.node(*id).services();
            let records = records.clone();
            let committed = services
                .controller
                .voter()
                .unwrap()
                .decide(|_| Ok(Decision { records, reply: () }))
                .await
                .unwrap();
            services.node.wait_until_applied(committed.offset).await;
        }
    }

    /// Changes a setting of the topic.
    async fn set(&self, name: &'static str, value: &'static str) {
        let setting = ConfigRecord {
            resource_type: 2,
            resource_name: Text::from("t"),
            name: Text::from(name),
            value: Some(Text::from(value)),
        };
        self.tell(&self.all(), vec![setting.into()]).await;
    }

    /// Makes a partition of all nodes, or a new leader epoch of it, and tells some nodes.
    async fn elect(&self, leader: i32, isr: &[i32], ids: &[i32]) -> PartitionRecord {
        let known = self.servers.iter().filter_map(|server| {
            let image = server.node().image();
            let partition = image.partition(TopicId(TOPIC), 0)?;
            Some((partition.leader_epoch.0, partition.partition_epoch.0))
        });
        let (leader_epoch, partition_epoch) = known.fold((-1, -1), |newest, known| {
            (newest.0.max(known.0), newest.1.max(known.1))
        });
        let partition = PartitionRecord {
            topic_id: TOPIC,
            partition_id: 0,
            replicas: self.all(),
            isr: isr.to_vec(),
            leader,
            leader_epoch: leader_epoch + 1,
            partition_epoch: partition_epoch + 1,
            ..Default::default()
        };
        self.tell(ids, vec![partition.clone().into()]).await;
        partition
    }

    fn log(&self, id: i32) -> Arc<Log> {
        self.node(id)
            .services()
            .storage
            .get(&TopicPartition::new("t", 0))
            .unwrap()
    }

    /// All batches of a node's log.
    fn batches(&self, id: i32) -> Vec<u8> {
        let log = self.log(id);
        let from = log.log_start_offset();
        let upper_bound = log.log_end_offset();
        let read = Read {
            from,
            max_bytes: 1 << 20,
            upper_bound,
            min_one_batch: true,
        };
        log.read(read).unwrap().chunks.concat()
    }

    /// The offsets of the records in a node's log.
    fn offsets(&self, id: i32) -> Vec<i64> {
        let records = testkit::values_in(Some(Bytes::from(self.batches(id)).into()));
        records.into_iter().map(|(offset, _)| offset).collect()
    }

    fn first_segment(&self, id: i32) -> PathBuf {
        self.node(id).services().storage.describe()[0]
            .path
            .join("t-0/00000000000000000000.log")
    }

    /// Damages the middle of a node's log, and has somebody meet it. Returns what the log was.
    fn damage(&self, id: i32) -> Vec<u8> {
        let whole = self.batches(id);
        let path = self.first_segment(id);
        let file = std::fs::OpenOptions::new().write(true).open(path).unwrap();
        file.write_all_at(&[0xff; 8], whole.len() as u64 / 2)
            .unwrap();
        assert!(in_file(&self.log(id)).is_err());
        whole
    }

    #[track_caller]
    fn wait_until_equal(&self, ids: &[i32]) {
        eventually("the logs are equal", || {
            let first = self.batches(ids[0]);
            ids[1..]
                .iter()
                .all(|id| self.batches(*id) == first)
                .then_some(())
        });
    }

    /// The in-sync replicas, as the controller of a node knows them.
    fn isr(&self, id: i32) -> Vec<i32> {
        let image = self.node(id).services().node.image();
        let mut isr: Vec<_> = image
            .partition(TopicId(TOPIC), 0)
            .unwrap()
            .isr
            .iter()
            .map(|id| id.0)
            .collect();
        isr.sort_unstable();
        isr
    }
}

/// The first five batches as they lie in the file.
fn in_file(log: &Log) -> Result<Bytes, storage::Error> {
    let first = Read {
        from: Offset(0),
        max_bytes: 1 << 20,
        upper_bound: Offset(5),
        min_one_batch: true,
    };
    match log.find_in_files(first)? {
        RecordLocation::File(records) => records.read_all(),
        RecordLocation::Memory(_) => panic!("there are none in the file"),
    }
}

fn produce(wire: &mut Wire, acks: i16, value: &str) -> ErrorCode {
    let request = ProduceRequest {
        acks,
        ..produce_request("t", 0, batch(&[value]))
    };
    ErrorCode(wire.ask(12, &request).responses[0].partition_responses[0].error_code)
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_acknowledged_is_on_all_in_sync_replicas() {
    let nodes = Nodes::start(3, &[]).await;
    nodes.elect(1, &[1, 2, 3], &nodes.all()).await;
    let mut wire = nodes.connect(1);
    for offset in 0..20 {
        wire.append("t", 0, &["x"]);
        for id in nodes.all() {
            assert!(nodes.log(id).log_end_offset() > Offset(offset), "node {id}");
        }
    }

    nodes.wait_until_equal(&[1, 2, 3]);
    eventually("the followers know the high watermark", || {
        nodes
            .all()
            .iter()
            .all(|id| nodes.log(*id).high_watermark() == Offset(20))
            .then_some(())
    });
    assert_eq!(
        produce(&mut nodes.connect(2), 1, "x"),
        ErrorCode::NOT_LEADER_OR_FOLLOWER
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn with_durability_flush_it_is_on_all_disks() {
    let nodes = Nodes::start(2, &[]).await;
    nodes.set("mainstem.durability", "flush").await;
    nodes.elect(1, &[1, 2], &nodes.all()).await;
    let mut wire = nodes.connect(1);
    for offset in 0..5 {
        assert_eq!(
            produce(&mut wire, [1, -1][offset % 2], "x"),
            ErrorCode::NONE
        );
        assert!(nodes.log(1).flushed_offset() > Offset(offset as i64));
        // `acks=1` waits for one disk only.
        assert!(offset % 2 == 0 || nodes.log(2).flushed_offset() > Offset(offset as i64));
    }
}

/// The former leader goes on for a while, and gives up what nobody else has.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_has_all_that_was_acknowledged() {
    let nodes = Nodes::start(3, &[]).await;
    nodes.elect(1, &[1, 2, 3], &nodes.all()).await;
    let mut former = nodes.connect(1);
    for value in ["a", "b", "c"] {
        former.append("t", 0, &[value]);
    }
    let elected = nodes.elect(2, &[2, 3], &[2, 3]).await;
    assert_eq!(produce(&mut former, 1, "lost"), ErrorCode::NONE);
    let waits = ProduceRequest {
        acks: -1,
        ..produce_request("t", 0, batch(&["unconfirmed"]))
    };
    former.send(12, &waits);
    let mut wire = nodes.connect(2);
    wire.append("t", 0, &["d", "e"]);
    assert!(!former.has_bytes_within(std::time::Duration::from_millis(20)));

    nodes.tell(&[1], vec![elected.into()]).await;
    let refused = former.receive::<ProduceRequest>(12).1;
    assert_eq!(
        refused.responses[0].partition_responses[0].error_code,
        ErrorCode::NOT_LEADER_OR_FOLLOWER.0
    );
    nodes.wait_until_equal(&[2, 1, 3]);
    eventually("the former leader is in sync", || {
        (nodes.isr(2) == [1, 2, 3]).then_some(())
    });
    wire.append("t", 0, &["f"]);
    let values: Vec<_> = wire
        .read("t", 0, 0)
        .into_iter()
        .map(|(_, value)| value)
        .collect();
    assert_eq!(values, ["a", "b", "c", "d", "e", "f"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_that_is_behind_leaves_the_in_sync_replicas_and_comes_back() {
    let nodes = Nodes::start(2, &[("replica.lag.time.max.ms", "300")]).await;
    nodes.elect(1, &[1, 2], &[1]).await;
    let mut wire = nodes.connect(1);
    // It is acknowledged once the controller has agreed.
    wire.append("t", 0, &["a"]);
    assert_eq!(nodes.isr(1), [1]);
    nodes.elect(1, &[1], &nodes.all()).await;
    eventually("the follower is in sync", || {
        (nodes.isr(1) == [1, 2]).then_some(())
    });
    wire.append("t", 0, &["b"]);
    nodes.wait_until_equal(&[1, 2]);
}

/// It is in sync again only when it has everything.
#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_follower_is_repaired_from_its_leader() {
    let nodes = Nodes::start(2, &[("replica.lag.time.max.ms", "1000")]).await;
    nodes.elect(1, &[1, 2], &nodes.all()).await;
    let mut wire = nodes.connect(1);
    for value in ["a", "b", "c", "d", "e"] {
        wire.append("t", 0, &[value]);
    }

    let was_in_sync = nodes
        .node(1)
        .services()
        .node
        .image()
        .partition(TopicId(TOPIC), 0)
        .unwrap()
        .partition_epoch;

    let log = nodes.log(2);
    let whole = nodes.damage(2);
    eventually("the damage is gone", || (!log.has_gap()).then_some(()));
    eventually("the follower is in sync", || {
        let image = nodes.node(1).services().node.image();
        let partition = image.partition(TopicId(TOPIC), 0).unwrap();
        (partition.isr.len() == 2 && partition.partition_epoch.0 >= was_in_sync.0 + 2).then_some(())
    });
    assert_eq!(in_file(&log).unwrap(), whole);
    wire.append("t", 0, &["f"]);
    assert_eq!(log.log_end_offset(), Offset(6));
}

/// No checksum covers the epoch. It would seem to be from a later leader.
#[tokio::test(flavor = "multi_thread")]
async fn a_changed_epoch_keeps_no_follower_away() {
    let nodes = Nodes::start(2, &[("mainstem.tail.cache.bytes", "0")]).await;
    let elected = nodes.elect(1, &[1], &[1]).await;
    let mut wire = nodes.connect(1);
    for value in ["a", "b", "c", "d", "e"] {
        wire.append("t", 0, &[value]);
    }

    let whole = nodes.batches(1);
    let path = nodes.node(1).services().storage.describe()[0]
        .path
        .join("t-0/00000000000000000000.log");
    let file = std::fs::OpenOptions::new().write(true).open(path).unwrap();
    let epoch_of_second = whole.len() as u64 / 5 + 12;
    file.write_all_at(&[0x10], epoch_of_second).unwrap();
    assert_ne!(nodes.batches(1), whole);
    nodes.tell(&[2], vec![elected.into()]).await;
    eventually("the follower has everything", || {
        (nodes.batches(2) == whole).then_some(())
    });
}

/// It follows the one that leads next, and gets its records back from there.
#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_leader_hands_over() {
    let nodes = Nodes::start(2, &[("mainstem.tail.cache.bytes", "0")]).await;
    nodes.elect(1, &[1, 2], &nodes.all()).await;
    let mut wire = nodes.connect(1);
    for value in ["a", "b", "c", "d", "e"] {
        wire.append("t", 0, &[value]);
    }

    let log = nodes.log(1);
    let whole = nodes.damage(1);

    // The other node has the record, so nobody needs to hear of the damage.
    let answer = wire
        .ask(12, &fetch_request(&[("t", 0, 2)]))
        .responses
        .remove(0)
        .partitions
        .remove(0);
    assert_eq!(answer.error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER.0);
    eventually("the other node is to lead", || {
        let image = nodes.node(1).services().node.image();
        (image.partition(TopicId(TOPIC), 0).unwrap().leader == Some(NodeId(2))).then_some(())
    });

    // That was the decision of node 1's controller. The other's must hear of it.
    nodes.elect(2, &[2], &nodes.all()).await;
    eventually("the damage is gone", || (!log.has_gap()).then_some(()));
    assert_eq!(in_file(&log).unwrap(), whole);
    nodes.connect(2).append("t", 0, &["f"]);
    eventually("the former leader follows", || {
        (log.log_end_offset() == Offset(6)).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn consumers_wait_for_the_replica_that_has_a_lost_segment() {
    let nodes = Nodes::start(
        2,
        &[
            ("mainstem.tail.cache.bytes", "0"),
            ("replica.lag.time.max.ms", "600000"),
        ],
    )
    .await;
    nodes.elect(1, &[1, 2], &nodes.all()).await;

    let mut wire = nodes.connect(1);
    let log = nodes.log(1);
    let storage = &nodes.node(1).services().storage;
    for value in ["a", "b"] {
        wire.append("t", 0, &[value]);
        log.roll(0).unwrap();
    }

    log.flush().unwrap();
    let first = in_file(&log).unwrap();

    // As after a restart of all brokers, of which this one is first.
    nodes.elect(1, &[1], &[1]).await;
    std::fs::remove_file(
        storage.describe()[0]
            .path
            .join("t-0/00000000000000000000.log"),
    )
    .unwrap();

    while storage
        .scrub(1 << 20, std::time::Duration::ZERO, 0)
        .unwrap()
        .passes
        == 0
    {}

    assert_eq!(
        wire.fetch("t", 0, 0).error_code,
        ErrorCode::NOT_LEADER_OR_FOLLOWER.0
    );
    nodes.elect(2, &[2], &nodes.all()).await;
    eventually("the segment is back", || (!log.has_gap()).then_some(()));
    assert_eq!(in_file(&log).unwrap(), first);
}

/// Nobody else has more, so new replicas take what can be read, and come in sync.
#[tokio::test(flavor = "multi_thread")]
async fn the_last_leader_gives_what_is_left_of_a_damaged_log() {
    let nodes = Nodes::start(2, &[("mainstem.tail.cache.bytes", "0")]).await;
    let elected = nodes.elect(1, &[1], &[1]).await;
    let mut wire = nodes.connect(1);
    for value in ["a", "b", "c", "d", "e"] {
        wire.append("t", 0, &[value]);
    }

    nodes.damage(1);
    nodes.tell(&[2], vec![elected.into()]).await;
    eventually("the follower is in sync", || {
        (nodes.isr(1) == [1, 2]).then_some(())
    });

    assert_eq!(nodes.offsets(2), [0, 1, 3, 4]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_returns_with_abandoned_records_copies_the_log_again_once() {
    let settings = [
        ("mainstem.tail.cache.bytes", "0"),
        ("replica.lag.time.max.ms", "1000"),
    ];
    let nodes = Nodes::start(3, &settings).await;
    nodes.elect(1, &[1], &[1, 3]).await;
    let mut wire = nodes.connect(1);
    for value in ["a", "b", "c", "d", "e"] {
        wire.append("t", 0, &[value]);
    }
    nodes.wait_until_equal(&[1, 3]);

    // Node 3 does not hear of this epoch, in which node 2 skips the damage.
    let elected = PartitionRecord {
        // The in-sync replicas may still be changing.
        partition_epoch: 1000,
        ..nodes.elect(1, &[1], &[]).await
    };
    nodes.tell(&[1], vec![elected.clone().into()]).await;
    nodes.damage(1);
    nodes.tell(&[2], vec![elected.into()]).await;
    eventually("node 2 has what is left", || {
        (nodes.offsets(2) == [0, 1, 3, 4]).then_some(())
    });

    nodes.elect(2, &[2], &[2, 3]).await;
    eventually("node 3 is in sync", || {
        nodes.isr(2).contains(&3).then_some(())
    });
    assert_eq!(nodes.offsets(3), [0, 1, 3, 4]);

    // The next leader cannot tell that it has done so.
    let changed_at = || nodes.first_segment(3).metadata().unwrap().modified();
    let copied_at = changed_at().unwrap();
    let elected = PartitionRecord {
        partition_epoch: 2000,
        ..nodes.elect(2, &[2], &[]).await
    };
    nodes.tell(&[2, 3], vec![elected.into()]).await;
    eventually("node 3 is in sync again", || {
        nodes.isr(2).contains(&3).then_some(())
    });
    assert_eq!(changed_at().unwrap(), copied_at);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_drops_abandoned_records_behind_a_gap_of_its_own() {
    let nodes = Nodes::start(3, &[("mainstem.tail.cache.bytes", "0")]).await;
    nodes.elect(1, &[1, 2, 3], &[1, 2, 3]).await;
    let mut wire = nodes.connect(1);
    for value in ["a", "b", "c", "d", "e"] {
        wire.append("t", 0, &[value]);
    }
    nodes.wait_until_equal(&[1, 2, 3]);
    nodes.elect(NOBODY, &[2], &[1, 2, 3]).await;

    // Node 2 has skipped the last three records, and node 3 lacks only the first of them.
    let mut cover = storage::empty_batch(Offset(2), 2, base::LeaderEpoch(0));
    cover.producer_epoch = base::ProducerEpoch(i16::MAX);
    cover.base_timestamp = 0;
    cover.base_sequence = 0;
    cover.set_crc(&[]);
    let cover = Bytes::copy_from_slice(&cover.to_bytes());
    nodes.log(2).truncate_to(Offset(2)).unwrap();
    nodes.log(2).append_as_follower(cover, 0).unwrap();
    nodes.damage(3);

    nodes.elect(2, &[2], &[2, 3]).await;
    eventually("node 3 is in sync", || {
        nodes.isr(2).contains(&3).then_some(())
    });
    assert_eq!(nodes.offsets(3), [0, 1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_eligible_replica_with_the_same_damage_holds_nobody_up() {
    let settings = [
        ("mainstem.tail.cache.bytes", "0"),
        ("replica.lag.time.max.ms", "3600000"),
    ];
    let nodes = Nodes::start(3, &settings).await;
    nodes.set("min.insync.replicas", "2").await;
    nodes.elect(1, &[1, 2], &[1, 2]).await;
    let mut wire = nodes.connect(1);
    for value in ["a", "b", "c", "d", "e"] {
        wire.append("t", 0, &[value]);
    }

    let elected = PartitionRecord {
        eligible_leader_replicas: Some(vec![2]),
        ..nodes.elect(1, &[1], &[]).await
    };
    nodes.tell(&[1], vec![elected.clone().into()]).await;
    nodes.damage(1);
    nodes.damage(2);

    // Node 3 is a new replica.
    nodes.tell(&[2, 3], vec![elected.into()]).await;
    eventually("a follower is in sync", || {
        (nodes.isr(1) != [1]).then_some(())
    });
}

/// Behind the damage there is nothing that could show a follower how far the log goes.
#[tokio::test(flavor = "multi_thread")]
async fn one_more_record_helps_if_the_last_one_is_damaged() {
    let nodes = Nodes::start(2, &[("mainstem.tail.cache.bytes", "0")]).await;
    let elected = nodes.elect(1, &[1], &[1]).await;
    let mut wire = nodes.connect(1);
    wire.append("t", 0, &["a"]);
    nodes.damage(1);
    nodes.tell(&[2], vec![elected.into()]).await;
    assert_eq!(produce(&mut wire, 1, "b"), ErrorCode::NONE);
    eventually("the follower is in sync", || {
        (nodes.isr(1) == [1, 2]).then_some(())
    });
    // With acks=1, the follower can join before it has the new record.
    eventually("the follower has the record", || {
        (nodes.log(2).log_end_offset() == Offset(2)).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn min_insync_replicas_holds_for_acks_all() {
    let nodes = Nodes::start(2, &[]).await;
    nodes.set("min.insync.replicas", "2").await;
    let elected = nodes.elect(1, &[1], &[1]).await;
    let mut wire = nodes.connect(1);
    assert_eq!(produce(&mut wire, -1, "a"), ErrorCode::NOT_ENOUGH_REPLICAS);
    assert_eq!(produce(&mut wire, 1, "b"), ErrorCode::NONE);
    assert_eq!(
        wire.read("t", 0, 0),
        [],
        "nothing is committed by one replica"
    );
    nodes.tell(&[2], vec![elected.into()]).await;
    eventually("there are enough replicas", || {
        (produce(&mut wire, -1, "c") == ErrorCode::NONE).then_some(())
    });
    assert_eq!(
        wire.read("t", 0, 0),
        [(0, "b".to_owned()), (1, "c".to_owned())]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_begins_where_the_leaders_log_begins() {
    let nodes = Nodes::start(2, &[]).await;
    let elected = nodes.elect(1, &[1], &[1]).await;
    let mut wire = nodes.connect(1);
    for value in ["a", "b", "c", "d"] {
        wire.append("t", 0, &[value]);
    }

    nodes.log(1).increment_log_start_offset(Offset(3)).unwrap();
    nodes.tell(&[2], vec![elected.into()]).await;
    eventually("the follower is in sync", || {
        (nodes.isr(1) == [1, 2]).then_some(())
    });
    nodes.wait_until_equal(&[1, 2]);
    assert_eq!(nodes.log(2).log_start_offset(), Offset(3));
    wire.delete_records("t", 0, 4);
    eventually("the follower deletes, too", || {
        (nodes.log(2).log_start_offset() == Offset(4)).then_some(())
    });
}

/// Consumers read from the replica in their rack (KIP-392).
#[tokio::test(flavor = "multi_thread")]
async fn a_follower_serves_consumers_up_to_its_high_watermark() {
    let nodes = Nodes::start(3, &[("replica.selector.class", RACK_AWARE)]).await;

    // Node 3 is behind.
    nodes.elect(1, &[1, 2], &[1, 2]).await;
    let mut wire = nodes.connect(1);
    for value in ["a", "b"] {
        wire.append("t", 0, &[value]);
    }

    let fetch = |wire: &mut Wire, version, rack: &str, offset| {
        let request = FetchRequest {
            rack_id: rack.into(),
            ..fetch_request(&[("t", 0, offset)])
        };
        wire.ask(version, &request)
            .responses
            .remove(0)
            .partitions
            .remove(0)
    };

    for (rack, nearest) in [
        ("rack-1", -1),
        ("rack-2", 2),
        ("rack-3", -1),
        ("elsewhere", -1),
        ("", -1),
    ] {
        let answer = fetch(&mut wire, 12, rack, 0);
        assert_eq!(answer.preferred_read_replica, nearest, "{rack}");
        assert_eq!(values_in(answer.records).is_empty(), nearest == 2, "{rack}");
    }

    let mut near = nodes.connect(2);
    eventually("the follower has the high watermark", || {
        let answer = fetch(&mut near, 12, "rack-2", 0);
        assert_eq!(answer.error_code, 0);
        (values_in(answer.records).len() == 2).then_some(())
    });
    assert_eq!(
        fetch(&mut near, 12, "rack-2", 3).error_code,
        ErrorCode::OFFSET_OUT_OF_RANGE.0
    );

    // A consumer without a rack was not sent here. It must not think that its offset is gone.
    assert_eq!(
        fetch(&mut near, 12, "", 3).error_code,
        ErrorCode::NOT_LEADER_OR_FOLLOWER.0
    );

    // Older consumers do not know that a follower can answer.
    assert_eq!(
        fetch(&mut near, 10, "", 0).error_code,
        ErrorCode::NOT_LEADER_OR_FOLLOWER.0
    );

    // One that waits gets the next record.
    let waits = FetchRequest {
        max_wait_ms: 30_000,
        min_bytes: 1,
        ..fetch_request(&[("t", 0, 2)])
    };
    near.send(12, &waits);
    wire.append("t", 0, &["c"]);

    let answer = near
        .receive::<FetchRequest>(12)
        .1
        .responses
        .remove(0)
        .partitions
        .remove(0);
    assert_eq!(values_in(answer.records), [(2, "c".to_owned())]);
}

/// The leader does not know of the damage, and would send the consumer here again at once.
#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_follower_sends_a_consumer_back_only_after_its_wait() {
    let settings = [
        ("replica.selector.class", RACK_AWARE),
        ("mainstem.tail.cache.bytes", "0"),
    ];
    let nodes = Nodes::start(2, &settings).await;
    nodes.elect(1, &[1, 2], &nodes.all()).await;
    let mut wire = nodes.connect(1);
    for value in ["a", "b", "c", "d", "e"] {
        wire.append("t", 0, &[value]);
    }

    // The leader does not hear of this epoch, so it repairs nothing.
    nodes.elect(1, &[1, 2], &[2]).await;
    nodes.damage(2);

    let mut near = nodes.connect(2);
    let mut refuse = |rack: &str, max_wait_ms, (session_id, session_epoch)| {
        let request = FetchRequest {
            rack_id: rack.into(),
            max_wait_ms,
            session_id,
            session_epoch,
            ..fetch_request(&[("t", 0, 0)])
        };
        let begun = std::time::Instant::now();
        let answer = near.ask(12, &request);
        assert_eq!(
            answer.responses[0].partitions[0].error_code,
            ErrorCode::NOT_LEADER_OR_FOLLOWER.0
        );
        (begun.elapsed().as_millis(), answer.session_id)
    };

    let (waited_ms, session_id) = refuse("rack-2", 200, (0, 0));
    assert!(waited_ms >= 200);
    let (waited_ms, _) = refuse("rack-2", 200, (session_id, 1));
    assert!(waited_ms >= 200);

    // A consumer without a rack was not sent here, and must find its leader.
    let (waited_ms, _) = refuse("", 20_000, (0, -1));
    assert!(waited_ms < 20_000);
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_records_are_gone_from_all_live_replicas() {
    let nodes = Nodes::start(2, &[]).await;
    let elected = nodes.elect(1, &[1], &[1]).await;
    let mut wire = nodes.connect(1);
    for value in ["a", "b", "c"] {
        wire.append("t", 0, &[value]);
    }

    let delete = |timeout_ms, offset| {
        let partitions = vec![DeleteRecordsPartition {
            partition_index: 0,
            offset,
        }];
        DeleteRecordsRequest {
            topics: vec![DeleteRecordsTopic {
                name: "t".into(),
                partitions,
            }],
            timeout_ms,
        }
    };

    // Node 2 has not fetched yet.
    let answer = wire
        .ask(2, &delete(50, 1))
        .topics
        .remove(0)
        .partitions
        .remove(0);
    assert_eq!(answer.error_code, ErrorCode::REQUEST_TIMED_OUT.0);
    wire.send(2, &delete(60_000, 2));
    assert!(!wire.has_bytes_within(std::time::Duration::from_millis(20)));
    nodes.tell(&[2], vec![elected.into()]).await;

    let answer = wire
        .receive::<DeleteRecordsRequest>(2)
        .1
        .topics
        .remove(0)
        .partitions
        .remove(0);
    assert_eq!((answer.error_code, answer.low_watermark), (0, 2));
    assert_eq!(nodes.log(2).log_start_offset(), Offset(2));
}

/// Its predecessor may have shown consumers more than it knows to be committed.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_tells_no_latest_offset_until_it_is_sure() {
    let nodes = Nodes::start(3, &[]).await;
    nodes.elect(1, &[1, 2, 3], &[1, 2]).await;
    assert_eq!(produce(&mut nodes.connect(1), 1, "a"), ErrorCode::NONE);
    eventually("node 2 has the record", || {
        (nodes.log(2).log_end_offset() == Offset(1)).then_some(())
    });

    let elected = nodes.elect(2, &[2, 3], &[2]).await;
    let mut wire = nodes.connect(2);
    assert_eq!(
        wire.list_offset("t", 0, -1).error_code,
        ErrorCode::OFFSET_NOT_AVAILABLE.0
    );
    nodes.tell(&[3], vec![elected.into()]).await;

    let latest = eventually("the record is committed", || {
        Some(wire.list_offset("t", 0, -1)).filter(|answer| answer.error_code == 0)
    });
    assert_eq!(latest.offset, 1);
}

/// Nothing is copied or led without a leader.
#[tokio::test(flavor = "multi_thread")]
async fn a_partition_without_a_leader_waits() {
    let nodes = Nodes::start(2, &[]).await;
    nodes.elect(1, &[1, 2], &nodes.all()).await;
    nodes.connect(1).append("t", 0, &["a"]);
    nodes.elect(NOBODY, &[1, 2], &nodes.all()).await;
    assert_eq!(
        produce(&mut nodes.connect(1), 1, "b"),
        ErrorCode::NOT_LEADER_OR_FOLLOWER
    );
    nodes.elect(2, &[1, 2], &nodes.all()).await;
    let mut wire = nodes.connect(2);
    wire.append("t", 0, &["c"]);
    assert_eq!(
        wire.read("t", 0, 0),
        [(0, "a".to_owned()), (1, "c".to_owned())]
    );
}
