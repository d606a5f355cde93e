//! Admits transactional batches only if their partitions belong to an open transaction (KIP-890).
//!
//! Otherwise a late batch could open a transaction in the log that no coordinator would ever end.
use super::{PendingProduce, ValidBatch, count_failure, note_refusal, refusal};
use crate::{
    api::handlers::transactional::producer,
    coordinators::transactions::{Entrant, GatedPartition},
    partitions::refused_batches::NamedPartition,
};
use protocol::ErrorCode;
use records::BatchHeader;
use std::collections::BTreeMap;
use storage::FirstSequence;
use txn::Version;

/// The first version whose clients know TRANSACTION_ABORTABLE.
const ABORTABLE_FROM_VERSION: i16 = 11;
/// The first version whose clients leave it to the broker to add the partition.
const ADDS_PARTITION_FROM_VERSION: i16 = 12;

/// Returns the batches that may be appended. The others have their error in the response.
pub(super) async fn admit(
    requests: &mut [PendingProduce],
    accepted: Vec<ValidBatch>,
) -> Vec<ValidBatch> {
    let mut admitted = Vec::with_capacity(accepted.len());
    // A connection usually has one producer, whose partitions then share one request to the
    // coordinator.
    let mut by_producer = BTreeMap::<_, Vec<_>>::new();
    for mut batch in accepted {
        let header = BatchHeader::read(&batch.append.batch).expect("the batch was validated");
        let request = &requests[batch.slot.request];
        let Some(id) = request
            .transactional_id
            .clone()
            .filter(|_| header.is_transactional())
        else {
            admitted.push(batch);
            continue;
        };

        let adds_partition = request.context.version() >= ADDS_PARTITION_FROM_VERSION;
        if adds_partition {
            batch.append.first_sequence = FirstSequence::Zero;
        }

        let target = GatedPartition {
            topic: batch.topic.name.clone(),
            partition: batch.partition.clone(),
            sequence: header.base_sequence,
        };
        let producer = (
            id,
            header.producer_id.0,
            header.producer_epoch.0,
            adds_partition,
        );
        by_producer
            .entry(producer)
            .or_default()
            .push((target, batch));
    }

    let services = requests[0].context.connection.services.clone();
    for ((transactional_id, id, epoch, adds_partition), batches) in by_producer {
        let version = if adds_partition {
            Version::V2
        } else {
            Version::V1
        };
        let entrant = Entrant {
            transactional_id,
            producer: producer(id, epoch),
            version,
        };

        let (targets, batches): (Vec<_>, Vec<_>) = batches.into_iter().unzip();
        let codes = services.transactions.admit(&entrant, &targets).await;
        for (batch, code) in batches.into_iter().zip(codes) {
            match code {
                ErrorCode::NONE => admitted.push(batch),
                code => refuse(&mut requests[batch.slot.request], &batch, code),
            }
        }
    }
    admitted
}

fn refuse(request: &mut PendingProduce, batch: &ValidBatch, code: ErrorCode) {
    let PendingProduce {
        context, response, ..
    } = request;
    let (code, message) = for_version(code, context.version());
    let topic = &batch.topic;
    let index = batch.partition.index;
    count_failure(context, topic);

    let named = NamedPartition {
        topic: &topic.name,
        topic_id: response.responses[batch.slot.topic].topic_id,
        index,
    };
    note_refusal(context, named, batch.facts.sequences, code);
    *batch.slot.entry(response) = refusal(index, code, message.map(str::to_owned));
}

/// Returns an error that clients of this version handle, and its message. All of them retry
/// NOT_ENOUGH_REPLICAS.
fn for_version(code: ErrorCode, version: i16) -> (ErrorCode, Option<&'static str>) {
    match code {
        ErrorCode::COORDINATOR_NOT_AVAILABLE => (
            ErrorCode::NOT_ENOUGH_REPLICAS,
            Some("the coordinator of the transaction is not available"),
        ),
        ErrorCode::CONCURRENT_TRANSACTIONS if version < ADDS_PARTITION_FROM_VERSION => (
            ErrorCode::NOT_ENOUGH_REPLICAS,
            Some("the previous transaction is still ending"),
        ),
        ErrorCode::TRANSACTION_ABORTABLE => {
            let code = if version < ABORTABLE_FROM_VERSION {
                ErrorCode::INVALID_TXN_STATE
            } else {
                code
            };
            (code, Some("the partition was not added to the transaction"))
        }
        code => (code, None),
    }
}
