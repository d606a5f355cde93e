//! Share groups (KIP-932). The group is `g`, and it reads the first partition of `t`.
mod cluster;
mod dead_letters;
mod delivery;
mod lost_tails;
mod offsets;
mod state;

use protocol::{
    DescribeShareGroupOffsetsRequest, ErrorCode, FindCoordinatorRequest, MetadataRequest,
    ShareAcknowledgeRequest, ShareFetchRequest, ShareFetchResponse, ShareGroupHeartbeatRequest,
    ShareGroupHeartbeatResponse,
    describe_share_group_offsets::request::DescribeShareGroupOffsetsRequestGroup,
    share_acknowledge::request::{AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch},
    share_fetch::request::{FetchPartition, FetchTopic},
};
use testkit::{TestBroker, Wire, eventually, text, values_in};
use uuid::Uuid;

const GAP: i8 = 0;
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
const RENEW: i8 = 4;

const EARLIEST: (&str, &str) = ("share.auto.offset.reset", "earliest");

/// Few partitions make a test fast, and long locks keep a slow machine from timing them out.
const SETTINGS: [(&str, &str); 8] = [
    ("offsets.topic.num.partitions", "1"),
    ("share.coordinator.state.topic.num.partitions", "1"),
    ("share.coordinator.write.timeout.ms", "30000"),
    ("group.share.assignment.interval.ms", "0"),
    ("group.share.min.record.lock.duration.ms", "1000"),
    ("group.share.record.lock.duration.ms", "600000"),
    ("group.share.max.record.lock.duration.ms", "600000"),
    ("mainstem.admin.listener", "127.0.0.1:0"),
];

/// First offset, last offset and delivery count.
type Acquired = (i64, i64, i16);

/// Starts a broker with the topic `t`, and gives the group its own settings.
fn start(of_broker: &[(&str, &str)], of_group: &[(&str, &str)]) -> (TestBroker, Wire) {
    let broker = TestBroker::with(&[&SETTINGS[..], of_broker].concat());
    let mut wire = broker.connect();
    wire.create("t", 1);
    configure(&mut wire, of_group);
    (broker, wire)
}

fn configure(wire: &mut Wire, settings: &[(&str, &str)]) {
    const GROUP: i8 = 32;
    settings
        .iter()
        .for_each(|setting| crate::compaction::set(wire, GROUP, "g", *setting));
}

fn topic_id(wire: &mut Wire, name: &str) -> Uuid {
    let topics = wire
        .latest(&MetadataRequest {
            topics: None,
            ..Default::default()
        })
        .topics;
    topics
        .iter()
        .find(|topic| topic.name.as_deref() == Some(name))
        .unwrap()
        .topic_id
}

/// Repeats a request while a coordinator is on its way.
#[track_caller]
fn settled<T>(mut request: impl FnMut() -> (i16, T)) -> (ErrorCode, T) {
    use ErrorCode as E;
    eventually("the coordinators are there", || match request() {
        (code, _)
            if matches!(
                E(code),
                E::NOT_COORDINATOR | E::COORDINATOR_NOT_AVAILABLE | E::COORDINATOR_LOAD_IN_PROGRESS
            ) =>
        {
            None
        }
        (code, value) => Some((E(code), value)),
    })
}

fn heartbeat(wire: &mut Wire, member: &str, member_epoch: i32) -> ShareGroupHeartbeatResponse {
    let subscribed_topic_names = (member_epoch == 0).then(|| vec![text("t")]);
    let request = ShareGroupHeartbeatRequest {
        group_id: text("g"),
        member_id: text(member),
        member_epoch,
        rack_id: None,
        subscribed_topic_names,
    };
    wire.latest(&FindCoordinatorRequest {
        coordinator_keys: vec![text("g")],
        ..Default::default()
    });

    let response = settled(|| {
        let response = wire.latest(&request);
        (response.error_code, response)
    });
    response.1
}

/// Joins the group, and waits until the member has so many partitions.
fn join(wire: &mut Wire, member: &str, partitions: usize) {
    eventually("the member has its partitions", || {
        let response = heartbeat(wire, member, 0);
        assert_eq!(response.error_code, 0, "{:?}", response.error_message);
        (response
            .assignment?
            .topic_partitions
            .first()?
            .partitions
            .len()
            == partitions)
            .then_some(())
    });
}

/// Returns the start offset and the lag in each partition of the group.
fn progress(wire: &mut Wire) -> Vec<(i64, i64)> {
    let groups = vec![DescribeShareGroupOffsetsRequestGroup {
        group_id: text("g"),
        topics: None,
    }];
    let request = DescribeShareGroupOffsetsRequest { groups };
    eventually("the offsets are described", || {
        let group = wire.latest(&request).groups.remove(0);
        let partitions: Vec<_> = group
            .topics
            .iter()
            .flat_map(|topic| &topic.partitions)
            .collect();
        let is_complete =
            group.error_code == 0 && partitions.iter().all(|partition| partition.error_code == 0);
        is_complete.then(|| {
            partitions
                .iter()
                .map(|partition| (partition.start_offset, partition.lag))
                .collect()
        })
    })
}

#[track_caller]
fn wait_for_progress(wire: &mut Wire, expected: (i64, i64)) {
    eventually("the group has got there", || {
        (progress(wire) == [expected]).then_some(())
    });
}

/// A share session on a connection of its own.
struct Consumer {
    wire: Wire,
    member: &'static str,
    topic_id: Uuid,
    epoch: i32,
    /// What each fetch says beside its session.
    limits: ShareFetchRequest,
    /// The offsets and values in the last response.
    values: Vec<(i64, String)>,
}

impl Consumer {
    fn join(broker: &TestBroker, member: &'static str) -> Self {
        join(&mut broker.connect(), member, 1);
        Self::on(broker.connect(), member)
    }

    fn on(mut wire: Wire, member: &'static str) -> Self {
        let limits = ShareFetchRequest {
            max_wait_ms: 20,
            min_bytes: 1,
            max_records: 500,
            batch_size: 500,
            ..Default::default()
        };
        Self {
            topic_id: topic_id(&mut wire, "t"),
            wire,
            member,
            epoch: 0,
            limits,
            values: Vec::new(),
        }
    }

    fn next_fetch(&mut self) -> ShareFetchRequest {
        let partitions = vec![FetchPartition::default()];
        self.epoch += 1;
        ShareFetchRequest {
            group_id: Some(text("g")),
            member_id: Some(text(self.member)),
            share_session_epoch: self.epoch - 1,
            topics: vec![FetchTopic {
                topic_id: self.topic_id,
                partitions,
            }],
            ..self.limits.clone()
        }
    }

    #[track_caller]
    fn read(&mut self, response: ShareFetchResponse) -> Result<Vec<Acquired>, ErrorCode> {
        assert_eq!(response.error_code, 0, "{:?}", response.error_message);
        let partition = response
            .responses
            .into_iter()
            .flat_map(|topic| topic.partitions)
            .next()
            .unwrap_or_default();
        self.values = values_in(Some(partition.records));

        let acquired = partition
            .acquired_records
            .iter()
            .map(|range| (range.first_offset, range.last_offset, range.delivery_count));
        if partition.error_code == 0 {
            Ok(acquired.collect())
        } else {
            Err(ErrorCode(partition.error_code))
        }
    }

    #[track_caller]
    fn fetch_once(&mut self) -> Result<Vec<Acquired>, ErrorCode> {
        let request = self.next_fetch();
        let response = self.wire.latest(&request);
        self.read(response)
    }

    /// Fetches until it gets records.
    #[track_caller]
    fn fetch(&mut self) -> Vec<Acquired> {
        eventually("records are acquired", || match self.fetch_once() {
            Ok(acquired) => Some(acquired).filter(|acquired| !acquired.is_empty()),
            Err(code) if code.retriable() => None,
            Err(code) => panic!("the fetch has failed with {code}"),
        })
    }

    /// Returns the error of the request or of its partition.
    fn acknowledge_in(&mut self, epoch: i32, first_offset: i64, types: &[i8]) -> ErrorCode {
        let last_offset = first_offset + types.len() as i64 - 1;
        let batch = AcknowledgementBatch {
            first_offset,
            last_offset,
            acknowledge_types: types.to_vec(),
        };
        let partitions = vec![AcknowledgePartition {
            partition_index: 0,
            acknowledgement_batches: vec![batch],
        }];
        let response = self.wire.latest(&ShareAcknowledgeRequest {
            group_id: Some(text("g")),
            member_id: Some(text(self.member)),
            share_session_epoch: epoch,
            is_renew_ack: types.contains(&RENEW),
            topics: vec![AcknowledgeTopic {
                topic_id: self.topic_id,
                partitions,
            }],
        });
        ErrorCode(
            response
                .responses
                .first()
                .map_or(response.error_code, |topic| topic.partitions[0].error_code),
        )
    }

    fn try_acknowledge(&mut self, first_offset: i64, types: &[i8]) -> ErrorCode {
        self.epoch += 1;
        self.acknowledge_in(self.epoch - 1, first_offset, types)
    }

    #[track_caller]
    fn acknowledge(&mut self, first_offset: i64, types: &[i8]) {
        assert_eq!(self.try_acknowledge(first_offset, types), ErrorCode::NONE);
    }
}
