use super::{
    Admin, BrokerResults, Each, check,
    fanout::{CoordinatorKind, Target},
    records::by_topic,
    route::Call,
    words::words,
};
use crate::{Error, TopicPartition};
use base::{ColdSort, CollectOrdered, NodeId};
use protocol::{
    DescribeProducersRequest, DescribeTransactionsRequest, InitProducerIdRequest,
    ListTransactionsRequest, WriteTxnMarkersRequest,
    describe_producers::{request::TopicRequest, response::PartitionResponse},
    describe_transactions::response::TransactionState as DescribedState,
    write_txn_markers::request::{WritableTxnMarker, WritableTxnMarkerTopic},
};
use std::{collections::BTreeSet, time::Duration};

words! {
    /// The state of a transaction.
    TransactionState is "a transaction state", else "Unknown" {
        /// No transaction is open.
        Empty "Empty",
        /// A transaction is open.
        Ongoing "Ongoing",
        /// The commit is decided, and markers are being written.
        PrepareCommit "PrepareCommit",
        /// The abort is decided, and markers are being written.
        PrepareAbort "PrepareAbort",
        /// The last transaction was committed.
        CompleteCommit "CompleteCommit",
        /// The last transaction was aborted.
        CompleteAbort "CompleteAbort",
        /// The producer is being fenced, and its transaction aborted.
        PrepareEpochFence "PrepareEpochFence",
    }
}

/// Selects transactions. Without any value, it selects all.
#[derive(Clone, Debug, Default)]
pub struct TransactionFilter {
    /// Selects transactions in one of these states.
    pub states: Vec<TransactionState>,
    /// Selects transactions of one of these producers.
    pub producer_ids: Vec<i64>,
    /// Only transactions that have been open for longer. It needs Kafka 3.8 (KIP-994).
    pub longer_than: Option<Duration>,
    /// A regular expression with the syntax of RE2 that must match the whole transactional id. It
    /// needs Kafka 4.1 (KIP-1152).
    pub transactional_id_pattern: Option<String>,
}

/// A transaction in a list of transactions.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TransactionListing {
    /// The `transactional.id` of the producer.
    pub transactional_id: String,
    /// The broker that coordinates the transaction.
    pub coordinator: NodeId,
    /// The id that the cluster has given to the producer.
    pub producer_id: i64,
    /// The state of the transaction.
    pub state: TransactionState,
}

/// Details of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionDescription {
    /// The `transactional.id` of the producer.
    pub transactional_id: String,
    /// The broker that coordinates the transaction.
    pub coordinator: NodeId,
    /// The state of the transaction.
    pub state: TransactionState,
    /// The id that the cluster has given to the producer.
    pub producer_id: i64,
    /// The epoch of the producer id. A newer epoch fences older ones.
    pub producer_epoch: i16,
    /// The producer's setting `transaction.timeout.ms`.
    pub timeout: Duration,
    /// In milliseconds since 1970. `None` if no transaction is open.
    pub start_time_ms: Option<i64>,
    /// The partitions that belong to the open transaction.
    pub partitions: BTreeSet<TopicPartition>,
}

/// A producer that the leader of a partition remembers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProducerState {
    /// The id that the cluster has given to the producer.
    pub producer_id: i64,
    /// The epoch of the producer id. A newer epoch fences older ones.
    pub producer_epoch: i32,
    /// `None` if there are only markers of it.
    pub last_sequence: Option<i32>,
    /// In milliseconds since 1970.
    pub last_timestamp_ms: Option<i64>,
    /// The epoch of the coordinator that wrote the last marker.
    pub coordinator_epoch: Option<i32>,
    /// The first offset of its open transaction in this partition.
    pub transaction_start_offset: Option<i64>,
}

/// A transaction that hangs in a partition. [`Admin::describe_producers`] has the values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AbortTransaction {
    /// The partition in which the transaction is open.
    pub partition: TopicPartition,
    /// The id that the cluster has given to the producer.
    pub producer_id: i64,
    /// The epoch of the producer id. A newer epoch fences older ones.
    pub producer_epoch: i16,
    /// The epoch of the coordinator that last wrote a marker for the producer.
    pub coordinator_epoch: i32,
}

/// The producer id and epoch of a transactional id after its producer was stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FencedProducer {
    /// The id that the cluster has given to the producer.
    pub producer_id: i64,
    /// The epoch of the producer id. A newer epoch fences older ones.
    pub producer_epoch: i16,
}

fn subject(id: &str) -> String {
    CoordinatorKind::Transaction.subject(id)
}

fn coordinator(id: &str) -> Target {
    Target::Coordinator(CoordinatorKind::Transaction, id.to_owned())
}

impl Admin {
    /// Returns the transactions of all coordinators, by transactional id (KIP-664). It can be
    /// dropped at any time.
    pub async fn list_transactions(
        &self,
        filter: &TransactionFilter,
    ) -> Result<BrokerResults<TransactionListing>, Error> {
        let longer_than = filter
            .longer_than
            .map_or(-1, |age| i64::try_from(age.as_millis()).unwrap_or(i64::MAX));
        let mut gathered = self
            .gather(
                |_| ListTransactionsRequest {
                    state_filters: filter
                        .states
                        .iter()
                        .map(|state| state.word().into())
                        .collect(),
                    producer_id_filters: filter.producer_ids.clone(),
                    duration_filter: longer_than,
                    transactional_id_pattern: filter
                        .transactional_id_pattern
                        .as_ref()
                        .map(Into::into),
                },
                |broker, response| {
                    check(
                        format!("transactions of broker {broker}"),
                        response.error_code,
                        None,
                    )?;

                    let listed =
                        response
                            .transaction_states
                            .iter()
                            .map(|listed| TransactionListing {
                                transactional_id: listed.transactional_id.to_string(),
                                coordinator: broker,
                                producer_id: listed.producer_id,
                                state: listed
                                    .transaction_state
                                    .parse()
                                    .unwrap_or(TransactionState::Unknown),
                            });
                    Ok(listed.collect())
                },
            )
            .await?;
        gathered.found.cold_sort();
        Ok(gathered)
    }

    /// Returns details of transactions. It can be dropped at any time.
    pub async fn describe_transactions(
        &self,
        transactional_ids: &[String],
    ) -> Each<String, TransactionDescription> {
        self.each(
            Call::new(transactional_ids.iter().cloned(), |id| coordinator(id)),
            |ids, _| DescribeTransactionsRequest {
                transactional_ids: ids.iter().map(Into::into).collect(),
            },
            |requested, response| {
                let described = response.transaction_states.iter().map(|state| {
                    let id = state.transactional_id.to_string();
                    let result = check(subject(&id), state.error_code, None)
                        .map(|()| read_transaction(requested.broker, state));
                    (id, result)
                });
                Ok(described.collect())
            },
        )
        .await
    }

    /// Returns the producers that write to partitions, as the leader or the replica on `broker`
    /// knows them. It can be dropped at any time.
    pub async fn describe_producers(
        &self,
        partitions: &[TopicPartition],
        broker: Option<NodeId>,
    ) -> Each<TopicPartition, Vec<ProducerState>> {
        self.each(
            Call::new(partitions.iter().cloned(), |at| match broker {
                Some(broker) => Target::Broker(broker),
                None => Target::Leader(at.clone()),
            }),
            |partitions, _| DescribeProducersRequest {
                topics: by_topic(
                    partitions
                        .iter()
                        .map(|at| (at.topic.as_ref(), at.partition)),
                    |name, partition_indexes| TopicRequest {
                        name: name.into(),
                        partition_indexes,
                    },
                ),
            },
            |_, response| {
                let mut responses = Vec::new();
                for topic in &response.topics {
                    for p in &topic.partitions {
                        let at = TopicPartition::new(topic.name.as_str(), p.partition_index);
                        let result =
                            check(at.to_string(), p.error_code, p.error_message.as_deref());
                        responses.push((at, result.map(|()| read_producers(p))));
                    }
                }
                Ok(responses)
            },
        )
        .await
    }

    /// Aborts a hanging transaction in one partition, without its coordinator. Use it only if the
    /// coordinator has forgotten the transaction. Otherwise use [`Admin::fence_producers`]. If this
    /// call is dropped, the transaction may still be aborted.
    pub async fn abort_transaction(&self, abort: &AbortTransaction) -> Result<(), Error> {
        let at = &abort.partition;
        let responses = self.each(
            Call::new([at.clone()], |at| Target::Leader(at.clone())),
            |_, _| {
                let topic = WritableTxnMarkerTopic {
                    name: at.topic.as_ref().into(),
                    partition_indexes: vec![at.partition],
                };
                let marker = WritableTxnMarker {
                    producer_id: abort.producer_id,
                    producer_epoch: abort.producer_epoch,
                    transaction_result: false,
                    topics: vec![topic],
                    coordinator_epoch: abort.coordinator_epoch,
                    ..Default::default()
                };
                WriteTxnMarkersRequest {
                    markers: vec![marker],
                }
            },
            |_, response| {
                let markers = response
                    .markers
                    .iter()
                    .filter(|marker| marker.producer_id == abort.producer_id);
                let mut responses = Vec::new();
                for topic in markers.flat_map(|marker| &marker.topics) {
                    for p in &topic.partitions {
                        let at = TopicPartition::new(topic.name.as_str(), p.partition_index);
                        let result = check(at.to_string(), p.error_code, None);
                        responses.push((at, result));
                    }
                }
                Ok(responses)
            },
        );
        responses.await.only()
    }

    /// Stops all producers with these transactional ids, and aborts their open transactions.
    /// Kafka's tools call this a forced termination (KIP-939). If this call is dropped, the
    /// producers may still be stopped.
    pub async fn fence_producers(
        &self,
        transactional_ids: &[String],
    ) -> Each<String, FencedProducer> {
        self.each(
            Call::new(transactional_ids.iter().cloned(), |id| coordinator(id)).batch(|_| 1),
            |ids, _| InitProducerIdRequest {
                transactional_id: ids.first().map(Into::into),
                transaction_timeout_ms: self.timeout_ms(),
                producer_id: -1,
                producer_epoch: -1,
                ..Default::default()
            },
            |requested, response| {
                let id = &requested.keys[0];
                check(subject(id), response.error_code, None)?;
                let fenced = FencedProducer {
                    producer_id: response.producer_id,
                    producer_epoch: response.producer_epoch,
                };
                Ok(vec![(id.clone(), Ok(fenced))])
            },
        )
        .await
    }
}

fn read_transaction(coordinator: NodeId, state: &DescribedState) -> TransactionDescription {
    let partitions = state.topics.iter().flat_map(|topic| {
        topic
            .partitions
            .iter()
            .map(|p| TopicPartition::new(topic.topic.as_str(), *p))
    });
    TransactionDescription {
        transactional_id: state.transactional_id.to_string(),
        coordinator,
        state: state
            .transaction_state
            .parse()
            .unwrap_or(TransactionState::Unknown),
        producer_id: state.producer_id,
        producer_epoch: state.producer_epoch,
        timeout: Duration::from_millis(u64::try_from(state.transaction_timeout_ms).unwrap_or(0)),
        start_time_ms: (state.transaction_start_time_ms >= 0)
            .then_some(state.transaction_start_time_ms),
        partitions: partitions.collect_set(),
    }
}

fn read_producers(partition: &PartitionResponse) -> Vec<ProducerState> {
    let producers = partition
        .active_producers
        .iter()
        .map(|producer| ProducerState {
            producer_id: producer.producer_id,
            producer_epoch: producer.producer_epoch,
            last_sequence: (producer.last_sequence >= 0).then_some(producer.last_sequence),
            last_timestamp_ms: (producer.last_timestamp >= 0).then_some(producer.last_timestamp),
            coordinator_epoch: (producer.coordinator_epoch >= 0)
                .then_some(producer.coordinator_epoch),
            transaction_start_offset: (producer.current_txn_start_offset >= 0)
                .then_some(producer.current_txn_start_offset),
        });
    producers.collect()
}
