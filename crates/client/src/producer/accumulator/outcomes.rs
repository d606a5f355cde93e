//! Decides what a response or the passing of time means for a batch.
use super::Accumulator;
use crate::{
    Error,
    producer::{batch::Batch, delivery::Ack, transactions::Transactions},
};
use base::NodeId;
use protocol::ErrorCode;
use std::time::Instant;

/// What to do with a batch after a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Delivered,
    /// Send it again, after a pause if something must recover first.
    Again {
        pause: bool,
    },
    /// Send it again after an earlier one, which is missing.
    AfterEarlier,
    /// Send it again in a new epoch.
    NewEpoch,
    /// Divide it, and send the parts.
    Split,
    Failed,
}

impl Accumulator {
    /// Records why nothing can be sent to this broker, or to any broker with `None`. Batches that
    /// expire report this error.
    pub(in crate::producer) fn note_error(&mut self, node: Option<NodeId>, error: &Error) {
        for &(topic, partition) in &self.busy {
            let queues = &mut self.topics[topic];
            let leader = queues
                .topic
                .partitions
                .get(partition)
                .and_then(|partition| partition.leader);
            if node.is_none() || leader == node {
                queues.partitions[partition].last_error = Some(error.clone());
            }
        }
    }

    /// Records that a request to this broker is no longer in flight.
    pub(in crate::producer) fn request_ended(&mut self, node: NodeId) {
        if let Some(flying) = self.requests.get_mut(&node) {
            *flying -= 1;
        }
    }

    /// Takes back a batch that was sent to `node`. Returns whether `node` is probably not the
    /// leader and no other leader is known.
    pub(in crate::producer) fn batch_ended(
        &mut self,
        now: Instant,
        node: NodeId,
        batch: Batch,
        outcome: Result<Ack, Error>,
    ) -> bool {
        let is_failed = self.fatal.is_some()
            || self
                .transactions
                .as_ref()
                .is_some_and(Transactions::is_fatal);
        let has_moved = self.leader_of(&batch).is_some_and(|leader| leader != node);
        let transactional = self.transactions.is_some();
        let was_last_attempt = batch.attempts > self.config.retries;
        let queue = self.queue_of(&batch);
        let is_given_up = queue.landed(batch.order);
        queue.last_error = outcome.as_ref().err().cloned();

        let verdict = match &outcome {
            Ok(_) => Verdict::Delivered,
            Err(_) if is_failed => Verdict::Failed,
            Err(error) => match judge(error, batch.stamp.is_some(), queue.is_oldest(batch.order)) {
                Verdict::Split if !batch.is_divisible() => Verdict::Failed,
                // Only the coordinator gives a transactional producer a new epoch, after its
                // transaction has ended.
                Verdict::NewEpoch if transactional => Verdict::Failed,
                // An expired batch is not sent again.
                Verdict::NewEpoch | Verdict::Split if is_given_up => Verdict::Failed,
                Verdict::Again { .. } if has_moved && error.needs_metadata() => {
                    Verdict::Again { pause: false }
                }
                verdict => verdict,
            },
        };

        let stale = !has_moved && outcome.as_ref().is_err_and(Error::needs_metadata);
        match verdict {
            Verdict::Delivered => {
                if let Some(stamp) = batch.stamp {
                    queue.acknowledged(stamp, batch.record_count());
                }
                let unknown = Ack {
                    base_offset: None,
                    log_append_time: None,
                };
                self.end(batch, Ok(outcome.unwrap_or(unknown)));
            }
            Verdict::Again { .. } | Verdict::AfterEarlier if was_last_attempt || is_given_up => {
                queue.record_expired(&batch);
                self.give_up(batch, outcome);
            }
            Verdict::Again { pause } => {
                let until = pause.then(|| now + self.backoff.wait(batch.attempts, 0.5));
                self.stats.repeated_records += count_of(&batch);
                self.queue_of(&batch).again(batch, until);
            }
            Verdict::AfterEarlier => {
                self.stats.repeated_records += count_of(&batch);
                self.queue_of(&batch).retry_after_earlier(batch);
            }
            Verdict::NewEpoch => {
                self.stats.repeated_records += count_of(&batch);
                let queue = self.queue_of(&batch);
                queue.broken_at(batch.order);
                queue.again(batch, None);
            }
            Verdict::Split => {
                self.max_batch_size = self.config.batch_size;
                let size = batch.size();
                let codec = self
                    .codecs
                    .as_ref()
                    .and_then(|codecs| codecs.get(batch.topic()));
                let parts = batch.split(codec.unwrap_or(self.config.compression));
                self.memory.take(parts.iter().map(Batch::size).sum());
                self.memory.give_back(size);
                for part in parts {
                    self.queue_of(&part).again(part, None);
                }
            }
            Verdict::Failed => self.refuse(batch, outcome),
        }
        stale
    }

    fn refuse(&mut self, batch: Batch, outcome: Result<Ack, Error>) {
        // The sequence number is missing for all later batches.
        if batch.stamp.is_some() {
            self.queue_of(&batch).broken_at(batch.order);
        }
        self.give_up(batch, outcome);
    }

    /// Fails the batches that have expired, whether they wait or are in flight.
    pub(in crate::producer) fn expire(&mut self, now: Instant) {
        let after = self.config.delivery_timeout;
        let Some(deadline) = now.checked_sub(after) else {
            return;
        };

        let mut waiting = Vec::new();
        let mut flying = Vec::new();
        self.each_busy_queue(|queue| {
            if queue.oldest().is_some_and(|created| created <= deadline) {
                let last = queue.last_error.clone();
                flying.extend(
                    queue
                        .give_up_in_flight(deadline)
                        .into_iter()
                        .map(|batch| (batch, last.clone())),
                );
                waiting.extend(
                    queue
                        .take_expired(deadline)
                        .into_iter()
                        .map(|batch| (batch, last.clone())),
                );
            }
        });

        let late = |topic: &str, partition: i32, last: Option<Error>| {
            let partition = format!("{topic}-{partition}");
            Error::DeliveryTimeout {
                partition,
                after,
                last: last.map(Box::new),
            }
        };

        for (delivery, last) in flying {
            let last = last.unwrap_or_else(|| Error::Awaited {
                what: "the response to the last attempt".to_owned(),
            });
            let error = late(&delivery.topic, delivery.partition, Some(last));
            if let Some(transactions) = &mut self.transactions {
                transactions.batch_failed(&error);
            }
            if delivery.complete(Err(error.clone())) {
                self.failure.get_or_insert(error);
            }
        }

        for (batch, last) in waiting {
            let error = late(batch.topic(), batch.partition(), last);
            self.give_up(batch, Err(error));
        }
    }

    fn give_up(&mut self, batch: Batch, outcome: Result<Ack, Error>) {
        if let (Some(transactions), Err(error)) = (&mut self.transactions, &outcome) {
            transactions.batch_failed(error);
        }
        self.end(batch, outcome);
    }

    /// Fails all records, now and from now on.
    pub(in crate::producer) fn fail_all(&mut self, error: &Error) {
        self.fatal = Some(error.clone());
        let mut all = Vec::new();
        self.each_busy_queue(|queue| all.extend(queue.take_all()));
        for batch in all {
            self.end(batch, Err(error.clone()));
        }
        self.memory.call_all();
    }

    /// Fails all records, even those in flight, because the task of the producer has ended.
    pub(in crate::producer) fn abandon(&mut self, error: &Error) {
        self.fatal.get_or_insert_with(|| error.clone());
        for delivery in self.outstanding() {
            delivery.complete(Err(error.clone()));
        }
        if let Some(transactions) = &mut self.transactions {
            transactions.abandon(error);
        }
        self.memory.call_all();
    }

    pub(super) fn end(&mut self, batch: Batch, outcome: Result<Ack, Error>) {
        self.memory.give_back(batch.size());
        let error = outcome.as_ref().err().cloned();
        let records = count_of(&batch);
        let bytes = batch.size() as u64;

        // A batch that had expired in flight has failed for its callers, whatever the broker says.
        let is_news = batch.complete(outcome);
        if error.is_none() && is_news {
            self.stats.records += records;
            self.stats.bytes += bytes;
            self.stats.batches += 1;
        } else {
            self.stats.failed_records += records;
        }

        if let Some(error) = error.filter(|_| is_news) {
            self.failure.get_or_insert(error);
        }
    }
}

fn count_of(batch: &Batch) -> u64 {
    u64::try_from(batch.record_count()).unwrap_or(0)
}

/// Decides what to do after an error. `numbered` says whether batches have sequence numbers, and
/// `oldest` whether no earlier batch of the partition is without an outcome.
pub(super) fn judge(error: &Error, numbered: bool, oldest: bool) -> Verdict {
    match error.code() {
        Some(ErrorCode::DUPLICATE_SEQUENCE_NUMBER) if numbered => Verdict::Delivered,
        // An earlier batch is missing and will be sent again first. If there is no earlier one, the
        // broker has lost one.
        Some(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER) if numbered && !oldest => {
            Verdict::AfterEarlier
        }
        Some(
            ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER
            | ErrorCode::UNKNOWN_PRODUCER_ID
            | ErrorCode::INVALID_PRODUCER_EPOCH,
        ) if numbered => Verdict::NewEpoch,
        Some(ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::RECORD_LIST_TOO_LARGE) => Verdict::Split,
        _ if error.is_retriable() => Verdict::Again { pause: true },
        _ => Verdict::Failed,
    }
}
