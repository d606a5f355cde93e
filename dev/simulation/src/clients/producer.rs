//! An idempotent producer with `acks=all`.
//!
//! It repeats a batch until it is acknowledged or its time is over. Then nobody knows whether the
//! cluster has the batch, and the producer begins anew with another id, as Kafka's does.
use super::{Client, MS, PARTITIONS, Shared, TOPIC, metadata::PartitionLocation, to_value};
use base::{ProducerEpoch, ProducerId};
use bytes::Bytes;
use history::{Event, Outcome, Record};
use protocol::{
    ErrorCode, InitProducerIdRequest, ProduceRequest,
    produce::{
        request::{PartitionProduceData, TopicProduceData},
        response::PartitionProduceResponse,
    },
};
use records::{BatchBuilder, Compression, NewRecord};
use std::{collections::BTreeMap, time::SystemTime};
use tokio::time::Instant;
use wire::{RecordBytes, Text};

/// After these, the same batch can be sent again. The cluster may have it.
pub(super) const REPEATABLE: [ErrorCode; 9] = [
    ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode::LEADER_NOT_AVAILABLE,
    ErrorCode::NOT_LEADER_OR_FOLLOWER,
    ErrorCode::REQUEST_TIMED_OUT,
    ErrorCode::NOT_ENOUGH_REPLICAS,
    ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND,
    ErrorCode::KAFKA_STORAGE_ERROR,
    ErrorCode::UNKNOWN_TOPIC_ID,
    ErrorCode::FENCED_LEADER_EPOCH,
];

pub(super) async fn produce(mut client: Client) {
    while !client.shared.is_over() {
        let request = InitProducerIdRequest {
            transactional_id: None,
            producer_id: -1,
            producer_epoch: -1,
            ..Default::default()
        };
        let id = match client.ask_any(&request).await {
            Ok(answer) if answer.error_code == 0 => (
                ProducerId(answer.producer_id),
                ProducerEpoch(answer.producer_epoch),
            ),
            other => {
                tracing::debug!(?other, "a producer gets no id");
                client.rest(300).await;
                continue;
            }
        };

        let producer = client.shared.new_producer();
        Producer {
            client: &mut client,
            id,
            producer,
            sent: 0,
            sequences: BTreeMap::new(),
        }
        .run()
        .await;
    }
}

struct Producer<'a> {
    client: &'a mut Client,
    id: (ProducerId, ProducerEpoch),
    /// Its number in the history.
    producer: u32,
    /// Records sent so far.
    sent: u64,
    /// The next sequence number of each partition.
    sequences: BTreeMap<i32, i32>,
}

impl Producer<'_> {
    /// Sends batches until one of them is in doubt, or everything is over.
    async fn run(mut self) {
        while !self.client.shared.is_over() {
            let partition = self.client.random.below(PARTITIONS as u64) as i32;
            let count = 1 + self.client.random.below(3);
            let records: Vec<_> = (self.sent..self.sent + count)
                .map(|number| Record {
                    producer: self.producer,
                    number,
                })
                .collect();
            self.sent += count;

            let outcome = self.send(partition, &records).await;
            self.client.shared.sent(partition, &records, outcome);
            if !matches!(outcome, Outcome::Acknowledged { .. }) {
                return;
            }

            *self.sequences.entry(partition).or_default() += count as i32;
            self.client.rest(200).await;
        }
    }

    async fn send(&mut self, partition: i32, records: &[Record]) -> Outcome {
        let (id, epoch) = self.id;
        let sequence = self.sequences.get(&partition).copied().unwrap_or(0);
        let batch = batch(
            BatchBuilder::new(Compression::None).producer(id, epoch, sequence),
            records,
        );
        let deadline = Instant::now() + 15_000 * MS;

        // The cluster has refused every attempt before writing anything.
        let mut is_refused = true;
        let mut is_out_of_order = false;
        while Instant::now() < deadline {
            let answer = self
                .client
                .produce((TOPIC, partition), &batch, None, i16::MAX)
                .await;
            tracing::debug!(partition, first = ?records[0], ?answer, "a batch was sent");
            match answer.as_ref().map(|answer| ErrorCode(answer.error_code)) {
                Some(ErrorCode::NONE) => {
                    let offset = answer
                        .map(|answer| answer.base_offset)
                        .filter(|offset| *offset >= 0);
                    return Outcome::Acknowledged { offset };
                }
                Some(ErrorCode::DUPLICATE_SEQUENCE_NUMBER) => {
                    return Outcome::Acknowledged { offset: None };
                }
                Some(ErrorCode::NOT_ENOUGH_REPLICAS) => is_out_of_order = false,
                Some(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER)
                    if self.client.shared.has_lost_tail() =>
                {
                    return Outcome::Unknown;
                }
                // A former leader that is cut off lacks the batches before this one. The present
                // one has them.
                Some(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER) => is_out_of_order = true,
                Some(code) if !REPEATABLE.contains(&code) => {
                    let text = format!(
                        "a producer got {code:?} for {:?} in partition {partition}",
                        records[0]
                    );
                    self.client.shared.violation(text);
                    return Outcome::Unknown;
                }
                _ => {
                    is_refused = false;
                    is_out_of_order = false;
                }
            }
            self.client.rest(200).await;
        }

        if is_out_of_order {
            let text = format!(
                "the batches before {:?} in partition {partition} are forgotten",
                records[0]
            );
            self.client.shared.violation(text);
        }

        if is_refused {
            Outcome::Refused
        } else {
            Outcome::Unknown
        }
    }
}

impl Client {
    /// Sends a batch once. `None` if there is no response, or nobody to send it to.
    pub(super) async fn produce(
        &mut self,
        (topic, partition): (&str, i32),
        batch: &Bytes,
        transactional_id: Option<&Text>,
        version: i16,
    ) -> Option<PartitionProduceResponse> {
        let place = self.place_in(topic, partition).await?;
        self.produce_at(place, (topic, partition), batch, transactional_id, version)
            .await
    }

    /// The same for a leader and a topic id that are known.
    pub(super) async fn produce_at(
        &mut self,
        place: PartitionLocation,
        (topic, partition): (&str, i32),
        batch: &Bytes,
        transactional_id: Option<&Text>,
        version: i16,
    ) -> Option<PartitionProduceResponse> {
        let data = PartitionProduceData {
            index: partition,
            records: Some(RecordBytes::from(batch.clone())),
        };
        let topic = TopicProduceData {
            name: Text::from(topic),
            topic_id: place.topic_id,
            partition_data: vec![data],
        };
        let request = ProduceRequest {
            transactional_id: transactional_id.cloned(),
            acks: -1,
            timeout_ms: 2000,
            topic_data: vec![topic],
        };
        let answer = self.ask_up_to(place.leader, &request, version).await.ok()?;
        answer
            .responses
            .into_iter()
            .next()?
            .partition_responses
            .into_iter()
            .next()
    }
}

/// Returns a batch of these records, with the producer that the builder has.
pub(super) fn batch(mut builder: BatchBuilder, records: &[Record]) -> Bytes {
    let now = now_ms();
    for record in records {
        let value = to_value(*record);
        let record = NewRecord {
            timestamp: now,
            value: Some(&value),
            ..NewRecord::default()
        };
        builder
            .append(&record)
            .expect("a batch of few records is small");
    }
    builder.build()
}

pub(super) fn now_ms() -> i64 {
    SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .as_millis() as i64
}

impl Shared {
    /// Notes the outcome of a batch for each of its records.
    pub(super) fn sent(&self, partition: i32, records: &[Record], outcome: Outcome) {
        for (place, record) in (0..).zip(records) {
            let outcome = match outcome {
                Outcome::Acknowledged { offset } => Outcome::Acknowledged {
                    offset: offset.map(|offset| offset + place),
                },
                other => other,
            };
            self.event(Event::Sent {
                record: *record,
                partition: partition as u32,
                outcome,
            });
        }
    }
}
