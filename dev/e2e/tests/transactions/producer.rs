//! A transactional producer of single records, for the first partition of each topic. It repeats a
//! request while its error passes.
use base::{ProducerEpoch, ProducerId};
use protocol::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, DescribeTransactionsRequest, EndTxnRequest,
    ErrorCode, FindCoordinatorRequest, InitProducerIdRequest, ProduceRequest, ProduceResponse,
    TxnOffsetCommitRequest, WriteTxnMarkersRequest,
    add_partitions_to_txn::request::AddPartitionsToTxnTopic,
    describe_transactions::response::TransactionState,
    txn_offset_commit::request::{TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic},
    write_txn_markers::request::{WritableTxnMarker, WritableTxnMarkerTopic},
};
use records::{BatchBuilder, Compression};
use std::collections::BTreeMap;
use testkit::{Wire, eventually, filled, produce_request, text};

pub(super) const COMMIT: bool = true;
pub(super) const ABORT: bool = false;
/// No test takes so long.
pub(super) const LONG_TIMEOUT_MS: i32 = 600_000;

/// The versions of the requests that a client sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Versions {
    pub init: i16,
    pub add: i16,
    pub produce: i16,
    pub commit: i16,
    pub end: i16,
}

pub(super) const OLDEST: Versions = Versions {
    init: 0,
    add: 0,
    produce: 3,
    commit: 0,
    end: 0,
};
pub(super) const V1: Versions = Versions {
    init: 5,
    add: 3,
    produce: 11,
    commit: 4,
    end: 4,
};
pub(super) const V2: Versions = Versions {
    init: 5,
    add: 3,
    produce: 12,
    commit: 5,
    end: 5,
};

#[derive(Clone, Debug)]
pub(super) struct Producer {
    pub transactional_id: String,
    pub versions: Versions,
    pub timeout_ms: i32,
    pub id: i64,
    pub epoch: i16,
    /// The next sequence of each topic.
    sequences: BTreeMap<String, i32>,
}

pub(super) fn is_passing(code: ErrorCode) -> bool {
    [
        ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode::COORDINATOR_NOT_AVAILABLE,
        ErrorCode::NOT_COORDINATOR,
        ErrorCode::CONCURRENT_TRANSACTIONS,
        ErrorCode::NOT_ENOUGH_REPLICAS,
        ErrorCode::NOT_LEADER_OR_FOLLOWER,
        ErrorCode::REQUEST_TIMED_OUT,
    ]
    .contains(&code)
}

#[track_caller]
pub(super) fn final_code(mut send: impl FnMut() -> i16) -> ErrorCode {
    eventually("a final response", || {
        Some(ErrorCode(send())).filter(|code| !is_passing(*code))
    })
}

pub(super) fn code_of(response: &ProduceResponse) -> ErrorCode {
    ErrorCode(response.responses[0].partition_responses[0].error_code)
}

pub(super) fn describe(wire: &mut Wire, id: &str) -> TransactionState {
    let request = DescribeTransactionsRequest {
        transactional_ids: vec![text(id)],
    };
    eventually("the coordinator is loaded", || {
        Some(wire.ask(0, &request).transaction_states.remove(0))
            .filter(|state| !is_passing(ErrorCode(state.error_code)))
    })
}

#[track_caller]
pub(super) fn wait_for_state(wire: &mut Wire, id: &str, state: &str) {
    eventually(state, || {
        (describe(wire, id).transaction_state == state).then_some(())
    });
}

impl Producer {
    /// A producer that has sent nothing yet.
    pub(super) fn new(transactional_id: &str, versions: Versions) -> Self {
        let transactional_id = transactional_id.to_owned();
        Self {
            transactional_id,
            versions,
            timeout_ms: LONG_TIMEOUT_MS,
            id: -1,
            epoch: -1,
            sequences: BTreeMap::new(),
        }
    }

    /// `wire` leads to the coordinator.
    #[track_caller]
    pub(super) fn start(wire: &mut Wire, transactional_id: &str, versions: Versions) -> Self {
        let find = FindCoordinatorRequest {
            key: text(transactional_id),
            key_type: 1,
            ..Default::default()
        };
        assert_eq!(
            final_code(|| wire.ask(3, &find).error_code),
            ErrorCode::NONE
        );
        let mut producer = Self::new(transactional_id, versions);
        assert_eq!(producer.init(wire), ErrorCode::NONE);
        producer
    }

    pub(super) fn init(&mut self, wire: &mut Wire) -> ErrorCode {
        let request = InitProducerIdRequest {
            transactional_id: Some(text(&self.transactional_id)),
            transaction_timeout_ms: self.timeout_ms,
            producer_id: self.id,
            producer_epoch: self.epoch,
            ..Default::default()
        };
        final_code(|| {
            let response = wire.ask(self.versions.init, &request);
            if response.error_code == 0 {
                self.continue_as(response.producer_id, response.producer_epoch);
            }
            response.error_code
        })
    }

    fn continue_as(&mut self, id: i64, epoch: i16) {
        (self.id, self.epoch) = (id, epoch);
        self.sequences.clear();
    }

    /// Returns the code of each topic.
    pub(super) fn try_add(&self, wire: &mut Wire, topics: &[&str]) -> Vec<i16> {
        let topic = |name: &&str| AddPartitionsToTxnTopic {
            name: text(name),
            partitions: vec![0],
        };
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: text(&self.transactional_id),
            v3_and_below_producer_id: self.id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: topics.iter().map(topic).collect(),
            ..Default::default()
        };

        let topics = wire
            .ask(self.versions.add, &request)
            .results_by_topic_v3_and_below;
        topics
            .iter()
            .map(|topic| topic.results_by_partition[0].partition_error_code)
            .collect()
    }

    pub(super) fn add(&self, wire: &mut Wire, topic: &str) -> ErrorCode {
        final_code(|| self.try_add(wire, &[topic])[0])
    }

    pub(super) fn request(&self, topic: &str, sequence: i32, value: &str) -> ProduceRequest {
        let builder = BatchBuilder::new(Compression::None).producer(
            ProducerId(self.id),
            ProducerEpoch(self.epoch),
            sequence,
        );
        let transactional_id = Some(text(&self.transactional_id));
        ProduceRequest {
            transactional_id,
            ..produce_request(topic, 0, filled(builder.transactional(), &[value]))
        }
    }

    /// Produces without adding the partition. `wire` leads to the leader.
    pub(super) fn send(&mut self, wire: &mut Wire, topic: &str, value: &str) -> ErrorCode {
        let request = self.request(
            topic,
            self.sequences.get(topic).copied().unwrap_or(0),
            value,
        );
        let code = final_code(|| code_of(&wire.ask(self.versions.produce, &request)).0);
        *self.sequences.entry(topic.to_owned()).or_default() += i32::from(code == ErrorCode::NONE);
        code
    }

    /// Produces as a client of its version does.
    #[track_caller]
    pub(super) fn write(&mut self, wire: &mut Wire, topic: &str, value: &str) {
        if self.versions != V2 {
            assert_eq!(self.add(wire, topic), ErrorCode::NONE);
        }
        assert_eq!(self.send(wire, topic, value), ErrorCode::NONE);
    }

    pub(super) fn add_offsets(&self, wire: &mut Wire) -> ErrorCode {
        let request = AddOffsetsToTxnRequest {
            transactional_id: text(&self.transactional_id),
            producer_id: self.id,
            producer_epoch: self.epoch,
            group_id: text("g"),
        };
        final_code(|| wire.ask(self.versions.add, &request).error_code)
    }

    /// An offset of group `g` in topic `t`.
    pub(super) fn offset_request(&self, committed_offset: i64) -> TxnOffsetCommitRequest {
        let partitions = vec![TxnOffsetCommitRequestPartition {
            committed_offset,
            ..Default::default()
        }];
        TxnOffsetCommitRequest {
            transactional_id: text(&self.transactional_id),
            group_id: text("g"),
            producer_id: self.id,
            producer_epoch: self.epoch,
            topics: vec![TxnOffsetCommitRequestTopic {
                name: text("t"),
                partitions,
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    /// Commits an offset without adding the group's partition. `wire` leads to the group's
    /// coordinator.
    pub(super) fn send_offset(&self, wire: &mut Wire, offset: i64) -> ErrorCode {
        final_code(|| {
            wire.ask(self.versions.commit, &self.offset_request(offset))
                .topics[0]
                .partitions[0]
                .error_code
        })
    }

    /// Commits an offset as a client of its version does.
    #[track_caller]
    pub(super) fn write_offset(&self, wire: &mut Wire, offset: i64) {
        if self.versions != V2 {
            assert_eq!(self.add_offsets(wire), ErrorCode::NONE);
        }
        assert_eq!(self.send_offset(wire, offset), ErrorCode::NONE);
    }

    pub(super) fn end(&mut self, wire: &mut Wire, committed: bool) -> ErrorCode {
        let transactional_id = text(&self.transactional_id);
        let request = EndTxnRequest {
            transactional_id,
            producer_id: self.id,
            producer_epoch: self.epoch,
            committed,
        };
        final_code(|| {
            let response = wire.ask(self.versions.end, &request);
            if response.error_code == 0 && self.versions == V2 {
                self.continue_as(response.producer_id, response.producer_epoch);
            }
            response.error_code
        })
    }

    #[track_caller]
    pub(super) fn finish(&mut self, wire: &mut Wire, committed: bool) {
        assert_eq!(self.end(wire, committed), ErrorCode::NONE);
    }

    /// A marker of version 1 for this producer, as an administrator sends it.
    pub(super) fn marker(&self, topic: &str, transaction_result: bool) -> WritableTxnMarker {
        WritableTxnMarker {
            producer_id: self.id,
            producer_epoch: self.epoch,
            transaction_result,
            topics: vec![WritableTxnMarkerTopic {
                name: text(topic),
                partition_indexes: vec![0],
            }],
            ..Default::default()
        }
    }
}

pub(super) fn write_marker(wire: &mut Wire, marker: WritableTxnMarker) -> ErrorCode {
    let request = WriteTxnMarkersRequest {
        markers: vec![marker],
    };
    final_code(|| wire.ask(2, &request).markers[0].topics[0].partitions[0].error_code)
}
