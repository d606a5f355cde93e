//! The gate before the first append of a transaction to a partition (KIP-890).
//!
//! The leader asks the transaction's coordinator, here or on another broker. With version 2 it has
//! the partition added, and with version 1 it checks that the producer has done so. Later batches
//! of the transaction pass without a request. The log notices if the transaction ends meanwhile:
//! see [`storage::Admission`].
use super::TransactionCoordinator;
use crate::{
    context::internal_topics::{TRANSACTIONS_TOPIC, coordinator_of},
    coordinators::batches::{BatchRequest, PartitionCodes, REQUEST_TIMEOUT, while_leading},
    partitions::partition::{Partition, storage_error_code},
};
use base::{CollectOrdered, NodeId};
use coordinator::Producer;
use protocol::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, ErrorCode,
    add_partitions_to_txn::request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction},
};
use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering::Relaxed},
};
use storage::Admission;
use tokio::time::Instant;
use txn::{Action, Partitions, Reply, Version};
use wire::Text;

/// How often the coordinator is asked if markers keep outdating its response.
const ATTEMPTS: usize = 3;

/// A producer that wants to write in a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entrant {
    pub transactional_id: Text,
    pub producer: Producer,
    pub version: Version,
}

/// Where one of its batches goes.
pub(crate) struct GatedPartition {
    pub topic: Text,
    pub partition: Arc<Partition>,
    /// The first sequence of the batch.
    pub sequence: i32,
}

impl TransactionCoordinator {
    /// Returns for each batch NONE if it may be appended now, or why not.
    ///
    /// The errors are NOT_LEADER_OR_FOLLOWER, INVALID_PRODUCER_EPOCH, INVALID_PRODUCER_ID_MAPPING,
    /// INVALID_REQUEST, TRANSACTION_ABORTABLE, CONCURRENT_TRANSACTIONS, and
    /// COORDINATOR_NOT_AVAILABLE for all that a retry can cure.
    pub(crate) async fn admit(
        self: &Arc<Self>,
        entrant: &Entrant,
        batches: &[GatedPartition],
    ) -> Vec<ErrorCode> {
        let Producer { id, epoch } = entrant.producer;
        if id.0 < 0 {
            return vec![ErrorCode::INVALID_PRODUCER_ID_MAPPING; batches.len()];
        }

        let mut codes = vec![None; batches.len()];
        for _ in 0..ATTEMPTS {
            let mut guards = Vec::new();
            for (batch, code) in batches
                .iter()
                .zip(&mut codes)
                .filter(|(_, code)| code.is_none())
            {
                if batch.partition.is_in_doubt(id) {
                    *code = Some(ErrorCode::CONCURRENT_TRANSACTIONS);
                    continue;
                }
                match batch.partition.log.admit(id, epoch, batch.sequence) {
                    Ok(Admission::Open) => *code = Some(ErrorCode::NONE),
                    Ok(Admission::Ask(guard)) => guards.push((batch, guard, code)),
                    Err(error) => *code = Some(storage_error_code(&error.into())),
                }
            }

            if guards.is_empty() {
                break;
            }
            let partitions = guards
                .iter()
                .map(|(batch, ..)| (&batch.topic, batch.partition.index))
                .collect();
            let results = self.ask_coordinator(entrant, partitions).await;

            for (
                GatedPartition {
                    topic, partition, ..
                },
                guard,
                code,
            ) in guards
            {
                *code = match normalized(results.get(&(topic.clone(), partition.index)).copied()) {
                    _ if !partition.leads() => Some(ErrorCode::NOT_LEADER_OR_FOLLOWER),
                    ErrorCode::NONE
                        if self.finds_earlier_transaction(partition, entrant.producer) =>
                    {
                        None
                    }
                    ErrorCode::NONE => partition.log.confirm(guard).then_some(ErrorCode::NONE),
                    error => Some(error),
                };
            }
        }

        codes
            .into_iter()
            .map(|code| code.unwrap_or(ErrorCode::CONCURRENT_TRANSACTIONS))
            .collect()
    }

    async fn ask_coordinator(&self, entrant: &Entrant, partitions: Partitions) -> PartitionCodes {
        let Entrant {
            transactional_id,
            producer,
            version,
        } = entrant;
        if *version == Version::V1 && !self.verifies.load(Relaxed) {
            return codes_of(&partitions, &Ok(Reply::Done));
        }

        let coordinator = || {
            coordinator_of(
                &self.node,
                &self.node.image(),
                TRANSACTIONS_TOPIC,
                transactional_id,
            )
        };

        match coordinator() {
            None => PartitionCodes::new(),
            Some(broker) if broker != self.node.node_id => {
                while_leading(self.ask_other(broker, entrant, &partitions), || {
                    coordinator() == Some(broker)
                })
                .await
            }
            Some(_) => {
                let action = match version {
                    Version::V1 => Action::Verify(*producer, partitions.clone()),
                    Version::V2 => Action::Add(*producer, partitions.clone(), Version::V2),
                };
                codes_of(&partitions, &self.begin(transactional_id, action).await)
            }
        }
    }

    /// A coordinator of Apache Kafka does not wait for an ending transaction, so it is asked again.
    async fn ask_other(
        &self,
        broker: NodeId,
        entrant: &Entrant,
        partitions: &Partitions,
    ) -> PartitionCodes {
        let topics = partitions
            .by_topic()
            .map(|(name, partitions)| AddPartitionsToTxnTopic { name, partitions });
        let item = AddPartitionsToTxnTransaction {
            transactional_id: entrant.transactional_id.detached(),
            producer_id: entrant.producer.id.0,
            producer_epoch: entrant.producer.epoch.0,
            verify_only: entrant.version == Version::V1,
            topics: topics.collect(),
        };

        let give_up = Instant::now() + self.config.max_wait;
        loop {
            let results = tokio::time::timeout(
                REQUEST_TIMEOUT,
                self.other_coordinators.send(broker, item.clone()),
            );
            let results = results.await.unwrap_or_default();
            let is_ending = results
                .values()
                .any(|code| *code == ErrorCode::CONCURRENT_TRANSACTIONS);
            if !is_ending || Instant::now() >= give_up {
                return results;
            }
            tokio::time::sleep(self.retry_backoff).await;
        }
    }

    /// Returns the error code of one partition in the reply to an add or a verification.
    pub(crate) fn code_of(reply: &Result<Reply, txn::Error>, topic: &str, index: i32) -> ErrorCode {
        match reply {
            Ok(Reply::Missing(missing)) if missing.contains(topic, index) => {
                ErrorCode::TRANSACTION_ABORTABLE
            }
            Ok(_) => ErrorCode::NONE,
            Err(error) => error.code(),
        }
    }
}

fn codes_of(partitions: &Partitions, reply: &Result<Reply, txn::Error>) -> PartitionCodes {
    let code = |topic, index| TransactionCoordinator::code_of(reply, topic, index);
    partitions
        .iter()
        .map(|(topic, index)| ((topic.clone(), index), code(topic.as_str(), index)))
        .collect_map()
}

/// Reduces the response of a coordinator, or its absence, to the errors that
/// [`TransactionCoordinator::admit`] names.
fn normalized(code: Option<ErrorCode>) -> ErrorCode {
    match code {
        Some(ErrorCode::PRODUCER_FENCED) => ErrorCode::INVALID_PRODUCER_EPOCH,
        Some(ErrorCode::INVALID_TXN_STATE) => ErrorCode::TRANSACTION_ABORTABLE,
        Some(
            code @ (ErrorCode::NONE
            | ErrorCode::INVALID_PRODUCER_EPOCH
            | ErrorCode::INVALID_PRODUCER_ID_MAPPING
            | ErrorCode::INVALID_REQUEST
            | ErrorCode::TRANSACTION_ABORTABLE
            | ErrorCode::CONCURRENT_TRANSACTIONS),
        ) => code,
        _ => ErrorCode::COORDINATOR_NOT_AVAILABLE,
    }
}

impl BatchRequest for AddPartitionsToTxnRequest {
    type Item = AddPartitionsToTxnTransaction;
    type Key = Text;

    fn key(item: &AddPartitionsToTxnTransaction) -> Text {
        item.transactional_id.clone()
    }

    fn of(transactions: Vec<AddPartitionsToTxnTransaction>) -> Self {
        Self {
            transactions,
            ..Default::default()
        }
    }

    fn results(response: AddPartitionsToTxnResponse) -> BTreeMap<Text, PartitionCodes> {
        let mut results = BTreeMap::<_, PartitionCodes>::new();
        for transaction in response.results_by_transaction {
            let codes = results.entry(transaction.transactional_id).or_default();
            for topic in transaction.topic_results {
                for partition in topic.results_by_partition {
                    let code = ErrorCode(partition.partition_error_code);
                    codes.insert((topic.name.clone(), partition.partition_index), code);
                }
            }
        }
        results
    }
}
