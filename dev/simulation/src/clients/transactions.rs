//! A transactional producer that commits, aborts, and sometimes dies in a transaction.
//!
//! Each instance speaks one of the two versions of the protocol (KIP-890). In the first, the epoch
//! stays from one transaction to the next, so a request that arrives late could end the wrong one.
//! No broker can prevent that. So an instance of the first version makes way for a new one after
//! any request without a clear result.
use super::{
    Client, MS, PARTITIONS, TOPIC,
    coordinators::{FENCING, Key},
    producer::{REPEATABLE, batch},
};
use base::{ProducerEpoch, ProducerId};
use history::{
    Outcome, Record,
    transactions::{End, Transaction},
};
use protocol::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, ErrorCode,
    InitProducerIdRequest, Request, TxnOffsetCommitRequest,
    add_partitions_to_txn::request::AddPartitionsToTxnTopic,
    txn_offset_commit::request::{TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic},
};
use records::{BatchBuilder, Compression};
use std::collections::BTreeMap;
use tokio::time::Instant;
use wire::Text;

/// There is one producer for each of these groups, and its transactions commit the group's offset.
pub(super) const GROUPS: [u32; 2] = [1, 2];
const TIMEOUT_MS: i32 = 3000;

pub(super) fn group_name(group: u32) -> String {
    format!("transacting-{group}")
}

/// The highest versions of the requests that differ between the two versions of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Versions {
    produce: i16,
    offset_commit: i16,
    end: i16,
}

const FIRST: Versions = Versions {
    produce: 11,
    offset_commit: 4,
    end: 4,
};
const SECOND: Versions = Versions {
    produce: i16::MAX,
    offset_commit: 5,
    end: 5,
};

pub(super) async fn transact(mut client: Client, group: u32) {
    let mut job = Job {
        group,
        generation: 0,
        next_offset: 0,
    };
    let mut zombie: Option<(Instance, Transaction)> = None;

    while !client.shared.is_over() {
        let Some(mut instance) = Instance::start(&mut client, &job).await else {
            continue;
        };
        if let Some((zombie, transaction)) = zombie.take() {
            zombie.go_on_after_fencing(&mut client, transaction).await;
        }

        let Some(open) = instance.run(&mut client, &mut job).await else {
            continue;
        };
        if client.random.one_in(3) && open.offset.is_none() {
            // Nobody takes this transactional id over, so only the timeout can end its transaction.
            job.generation += 1;
            note(&client, open);
        } else {
            zombie = Some((instance, open));
        }
    }

    if let Some((_, transaction)) = zombie {
        note(&client, transaction);
    }
    client.shared.seen().transacting -= 1;
}

fn note(client: &Client, transaction: Transaction) {
    tracing::debug!(?transaction, "a transaction is over");
    client
        .shared
        .seen()
        .transactions
        .transactions
        .push(transaction);
}

/// What outlasts the instances of a producer.
struct Job {
    group: u32,
    /// Counts the transactional ids that were given up.
    generation: u32,
    next_offset: i64,
}

/// A producer from its InitProducerId until it dies or is fenced.
struct Instance {
    transactional_id: Text,
    id: i64,
    epoch: i16,
    versions: Versions,
    /// The last record that it has sent.
    last: Record,
    /// The next sequence number of each partition.
    sequences: BTreeMap<i32, i32>,
    /// Whether one of its requests may still be under way.
    is_in_doubt: bool,
}

impl Instance {
    async fn start(client: &mut Client, job: &Job) -> Option<Self> {
        let name = format!("producer-{}-{}", job.group, job.generation);
        let transactional_id = Text::from(name.as_str());
        let request = InitProducerIdRequest {
            transactional_id: Some(transactional_id.clone()),
            transaction_timeout_ms: TIMEOUT_MS,
            ..Default::default()
        };
        let key = Key::Transaction(name);
        let response = client
            .ask_coordinator(&key, (&request, 5), |response| response.error_code)
            .await
            .success?;
        Some(Self {
            transactional_id,
            id: response.producer_id,
            epoch: response.producer_epoch,
            versions: client.random.pick(&[FIRST, SECOND]),
            last: Record {
                producer: client.shared.new_producer(),
                number: 0,
            },
            sequences: BTreeMap::new(),
            is_in_doubt: false,
        })
    }

    /// Makes transactions until a new instance is needed. Returns the open transaction if this one
    /// dies in it.
    async fn run(&mut self, client: &mut Client, job: &mut Job) -> Option<Transaction> {
        while !client.shared.is_over() {
            let mut transaction = Transaction::new(Vec::new(), End::Aborted);
            let is_complete = self.fill(client, job, &mut transaction).await;
            if is_complete && client.random.one_in(10) {
                return Some(transaction);
            }
            let commits = is_complete && !client.random.one_in(4);
            let (has_ended, end) = self.end(client, commits).await;
            transaction.end = end;
            note(client, transaction);
            if !is_complete || !has_ended || self.is_in_doubt && self.versions == FIRST {
                break;
            }
            client.rest(200).await;
        }
        None
    }

    /// Sends records, and sometimes an offset. Returns whether everything was acknowledged.
    async fn fill(
        &mut self,
        client: &mut Client,
        job: &mut Job,
        transaction: &mut Transaction,
    ) -> bool {
        for _ in 0..=client.random.below(3) {
            if !self.send(client, transaction).await {
                return false;
            }
        }
        if client.random.one_in(2) {
            return true;
        }
        job.next_offset += 1;
        transaction.offset = Some((job.group, job.next_offset));
        self.commit_offset(client, job.group, job.next_offset)
            .await
            .is_some()
    }

    /// Tries to finish its transaction, although its successor has started. Nothing of it may
    /// become visible.
    async fn go_on_after_fencing(mut self, client: &mut Client, mut transaction: Transaction) {
        self.send(client, &mut transaction).await;
        if self.end(client, true).await.0 {
            client.shared.violation(format!(
                "the fenced producer {} has committed",
                self.last.producer
            ));
        }
        note(client, transaction);
    }

    /// Sends a batch to some partition. Returns whether it was acknowledged.
    async fn send(&mut self, client: &mut Client, transaction: &mut Transaction) -> bool {
        let partition = client.random.below(PARTITIONS as u64) as i32;
        if self.versions == FIRST && self.add_partition(client, partition).await.is_none() {
            return false;
        }

        let count = 1 + client.random.below(2);
        let next = |_| {
            self.last.number += 1;
            self.last
        };
        let records: Vec<Record> = (0..count).map(next).collect();
        transaction.records.extend(&records);

        let outcome = self.produce(client, partition, &records).await;
        client.shared.sent(partition, &records, outcome);
        let Outcome::Acknowledged { offset } = outcome else {
            return false;
        };

        *self.sequences.entry(partition).or_default() += count as i32;
        let end = &mut client.shared.seen().transactional_ends[partition as usize];
        *end = offset.map_or(0, |offset| offset + count as i64).max(*end);
        true
    }

    async fn produce(
        &mut self,
        client: &mut Client,
        partition: i32,
        records: &[Record],
    ) -> Outcome {
        let sequence = self.sequences.get(&partition).copied().unwrap_or(0);
        let builder = BatchBuilder::new(Compression::None).transactional();
        let batch = batch(
            builder.producer(ProducerId(self.id), ProducerEpoch(self.epoch), sequence),
            records,
        );
        let deadline = Instant::now() + 5000 * MS;
        let mut outcome = Outcome::Refused;

        while Instant::now() < deadline {
            let id = Some(&self.transactional_id);
            let response = client
                .produce((TOPIC, partition), &batch, id, self.versions.produce)
                .await;
            tracing::debug!(partition, first = ?records[0], ?response, "a batch of a transaction was sent");
            match response
                .as_ref()
                .map(|response| ErrorCode(response.error_code))
            {
                Some(ErrorCode::NONE) => {
                    let offset = response.map(|response| response.base_offset);
                    return Outcome::Acknowledged {
                        offset: offset.filter(|offset| *offset >= 0),
                    };
                }
                Some(code) if FENCING.contains(&code) => break,
                Some(ErrorCode::INVALID_PRODUCER_ID_MAPPING)
                    if client.shared.seen().is_restored =>
                {
                    break;
                }
                Some(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER) if client.shared.has_lost_tail() => {
                    break;
                }
                // A former leader that is cut off lacks the batches before this one.
                Some(
                    ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER | ErrorCode::CONCURRENT_TRANSACTIONS,
                ) => {}
                Some(code) if !REPEATABLE.contains(&code) => {
                    client.shared.violation(format!(
                        "{} got {code:?} in partition {partition}",
                        records[0]
                    ));
                    return Outcome::Unknown;
                }
                _ => (outcome, self.is_in_doubt) = (Outcome::Unknown, true),
            }
            client.rest(200).await;
        }
        outcome
    }

    async fn add_partition(&mut self, client: &mut Client, partition: i32) -> Option<()> {
        let topic = AddPartitionsToTxnTopic {
            name: Text::from(TOPIC),
            partitions: vec![partition],
        };
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.transactional_id.clone(),
            v3_and_below_producer_id: self.id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: vec![topic],
            ..Default::default()
        };
        let added = self.ask(client, self.key(), (&request, 3), |response| {
            response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
        });
        added.await.map(drop)
    }

    async fn commit_offset(&mut self, client: &mut Client, group: u32, offset: i64) -> Option<()> {
        let group_id = Text::from(group_name(group));
        if self.versions == FIRST {
            let request = AddOffsetsToTxnRequest {
                transactional_id: self.transactional_id.clone(),
                producer_id: self.id,
                producer_epoch: self.epoch,
                group_id: group_id.clone(),
            };
            self.ask(client, self.key(), (&request, i16::MAX), |response| {
                response.error_code
            })
            .await?;
        }

        let partitions = vec![TxnOffsetCommitRequestPartition {
            committed_offset: offset,
            ..Default::default()
        }];
        let request = TxnOffsetCommitRequest {
            transactional_id: self.transactional_id.clone(),
            group_id,
            producer_id: self.id,
            producer_epoch: self.epoch,
            topics: vec![TxnOffsetCommitRequestTopic {
                name: Text::from(TOPIC),
                partitions,
                ..Default::default()
            }],
            ..Default::default()
        };

        let key = Key::Group(group_name(group));
        let version = self.versions.offset_commit;
        let committed = self.ask(client, key, (&request, version), |response| {
            response.topics[0].partitions[0].error_code
        });
        committed.await.map(drop)
    }

    /// Commits or aborts. Returns whether the coordinator has confirmed that, and what is known
    /// about the transaction.
    async fn end(&mut self, client: &mut Client, commits: bool) -> (bool, End) {
        let request = EndTxnRequest {
            transactional_id: self.transactional_id.clone(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            committed: commits,
        };
        let key = self.key();
        if commits {
            client.shared.seen().committing = client.coordinators.get(&key).copied();
        } else {
            client.shared.seen().aborts += 1;
        }

        let reply = client
            .ask_coordinator(&key, (&request, self.versions.end), |response| {
                response.error_code
            })
            .await;
        client.shared.seen().committing = None;
        self.is_in_doubt |= reply.is_in_doubt;

        let Some(response) = reply.success else {
            return (
                false,
                if commits && reply.is_in_doubt {
                    End::Unknown
                } else {
                    End::Aborted
                },
            );
        };

        if self.versions == SECOND {
            (self.id, self.epoch) = (response.producer_id, response.producer_epoch);
            self.sequences.clear();
        }

        (
            true,
            if commits {
                End::Committed
            } else {
                End::Aborted
            },
        )
    }

    async fn ask<R: Request>(
        &mut self,
        client: &mut Client,
        key: Key,
        request: (&R, i16),
        error_code: fn(&R::Response) -> i16,
    ) -> Option<R::Response> {
        let reply = client.ask_coordinator(&key, request, error_code).await;
        self.is_in_doubt |= reply.is_in_doubt;
        reply.success
    }

    fn key(&self) -> Key {
        Key::Transaction(self.transactional_id.as_str().to_owned())
    }
}
