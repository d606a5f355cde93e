//! The records of `__transaction_state`, in Kafka's format. Values are written in version 1, and
//! read in versions 0 and 1.
use crate::{Partitions, State, Transaction, Version};
use base::{ProducerEpoch, ProducerId};
use bytes::Bytes;
use coordinator::{CoordinatorRecord, Producer, ReplayError};
use protocol::{
    Record, from_record_key, from_record_value, read_record_kind, to_record_key, to_record_value,
    transaction_records::{
        TransactionLogKey, TransactionLogValue, transaction_log_value::PartitionsSchema,
    },
};
use wire::{Reader, Text};

const VALUE_VERSION: i16 = 1;
/// Kafka's state of a transactional id that is being removed.
const DEAD: i8 = 6;
/// Why encoding cannot fail.
const FITS: &str = "the length of a transactional id is checked, and topics have short names";

pub(crate) enum ParsedRecord {
    /// `None` is a tombstone.
    Transaction(Text, Option<Transaction>),
    Unknown(i16),
}

pub(crate) fn encode(id: &Text, transaction: &Transaction) -> CoordinatorRecord {
    let topics = transaction.partitions.by_topic();
    let topics = topics.map(|(topic, partition_ids)| PartitionsSchema {
        topic,
        partition_ids,
    });
    let status = (0..)
        .zip(State::ALL)
        .find(|(_, state)| *state == transaction.state);
    let value = TransactionLogValue {
        producer_id: transaction.producer.id.0,
        previous_producer_id: transaction.previous_id.0,
        next_producer_id: transaction.next_id.0,
        producer_epoch: transaction.producer.epoch.0,
        next_producer_epoch: ProducerEpoch::NONE.0,
        transaction_timeout_ms: transaction.timeout_ms,
        transaction_status: status.expect("all states are listed").0,
        transaction_partitions: (transaction.state != State::Empty).then(|| topics.collect()),
        transaction_last_update_timestamp_ms: transaction.updated_ms,
        transaction_start_timestamp_ms: transaction.started_ms,
        client_transaction_version: transaction.version.number().into(),
    };
    CoordinatorRecord {
        key: key(id),
        value: Some(to_record_value(&value, VALUE_VERSION).expect(FITS)),
    }
}

pub(crate) fn tombstone(id: &Text) -> CoordinatorRecord {
    CoordinatorRecord {
        key: key(id),
        value: None,
    }
}

fn key(id: &Text) -> Bytes {
    to_record_key(&TransactionLogKey {
        transactional_id: id.clone(),
    })
    .expect(FITS)
}

/// Reads a record. The transactional id shares the record's memory, and the transaction does not.
pub(crate) fn parse(record: &CoordinatorRecord) -> Result<ParsedRecord, ReplayError> {
    let mut key = Reader::new(record.key.clone());
    let record_type = read_record_kind(&mut key).map_err(|source| unreadable(-1, "key", source))?;
    if record_type != TransactionLogKey::KEY {
        return Ok(ParsedRecord::Unknown(record_type));
    }

    let TransactionLogKey {
        transactional_id: id,
    } = from_record_key(&mut key).map_err(|source| unreadable(record_type, "key", source))?;
    let value = record
        .value
        .clone()
        .map(from_record_value::<TransactionLogValue>)
        .transpose();
    let value = value.map_err(|source| unreadable(record_type, "value", source))?;
    let Some(value) = value.filter(|value| value.transaction_status != DEAD) else {
        return Ok(ParsedRecord::Transaction(id, None));
    };

    let status = value.transaction_status;
    let state = usize::try_from(status)
        .ok()
        .and_then(|index| State::ALL.get(index).copied());
    let state = state.ok_or_else(|| {
        unreadable(
            record_type,
            "value",
            format!("no state has number {status}"),
        )
    })?;

    let mut partitions = Partitions::default();
    if matches!(state, State::Ongoing | State::Prepare(_)) {
        for PartitionsSchema {
            topic,
            partition_ids,
        } in value.transaction_partitions.into_iter().flatten()
        {
            let topic = topic.detached();
            partitions.extend(partition_ids.into_iter().map(|index| (&topic, index)));
        }
    }

    let transaction = Transaction {
        producer: Producer {
            id: ProducerId(value.producer_id),
            epoch: ProducerEpoch(value.producer_epoch),
        },
        previous_id: ProducerId(value.previous_producer_id),
        next_id: ProducerId(value.next_producer_id),
        state,
        partitions,
        timeout_ms: value.transaction_timeout_ms,
        started_ms: value.transaction_start_timestamp_ms,
        updated_ms: value.transaction_last_update_timestamp_ms,
        version: Version::from_number(value.client_transaction_version),
    };
    Ok(ParsedRecord::Transaction(id, Some(transaction)))
}

fn unreadable(
    record_type: i16,
    part: &'static str,
    source: impl Into<Box<dyn std::error::Error + Send + Sync>>,
) -> ReplayError {
    ReplayError {
        record_type,
        part,
        source: source.into(),
    }
}
