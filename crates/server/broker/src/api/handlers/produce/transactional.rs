//! Takes the transactional batches of produce requests through the gate of their transactions (KIP-890).
use super::{PendingProduce, ValidBatch, note_refusal, refusal};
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
    all: &mut [PendingProduce],
    accepted: Vec<ValidBatch>,
) -> Vec<ValidBatch> {
    let mut admitted = Vec::with_capacity(accepted.len());
    // A connection usually has one producer, whose partitions then share one request to the coordinator.
    let mut by_entrant = BTreeMap::<_, Vec<_>>::new();
    for mut batch in accepted {
        let header = BatchHeader::read(&batch.append.batch).expect("the batch was validated");
        let request = &all[batch.slot.request];
        let Some(id) = request
            .transactional_id
            .clone()
            .filter(|_| header.is_transactional())
        else {
            admitted.push(batch);
            continue;
        };

        let adds = request.context.version() >= ADDS_PARTITION_FROM_VERSION;
        if adds {
            batch.append.first_sequence = FirstSequence::Zero;
        }

        let topic = batch.topic.name.clone();
        let partition = batch.target.clone();
        let target = GatedPartition {
            topic,
            partition,
            sequence: header.base_sequence,
        };
        by_entrant
            .entry((id, header.producer_id.0, header.producer_epoch.0, adds))
            .or_default()
            .push((target, batch));
    }

    let services = all[0].context.connection.services.clone();
    for ((transactional_id, id, epoch, adds), batches) in by_entrant {
        let version = if adds { Version::V2 } else { Version::V1 };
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
                code => refuse(&mut all[batch.slot.request], &batch, code),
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
    let index = batch.target.index;
    context.connection.counters.of_topic(
        &topic.counters,
        |topic| &topic.failed_produce_requests,
        1,
    );

    let topic_id = response.responses[batch.slot.topic].topic_id;
    note_refusal(
        context,
        NamedPartition {
            topic: &topic.name,
            topic_id,
            index,
        },
        batch.facts.sequences,
        code,
    );
    *batch.slot.answer(response) = refusal(index, code, message.map(str::to_owned));
}

/// Returns an error that clients of this version handle, and its message. All of them retry NOT_ENOUGH_REPLICAS.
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
