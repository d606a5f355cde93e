//! The batches of one partition. Decides which of them can be sent.
//!
//! ```text
//!   records → open → closed → in flight → acknowledged
//!                      ▲          │ may be repeated
//!                      │          ▼
//!                  (never back)  retry → in flight
//! ```
//!
//! The order of a partition's batches never changes. A batch that must be sent again waits until no
//! later batch is in flight. All later batches wait behind it.
use super::{
    batch::{Batch, Identity, PLACES, Stamp},
    delivery::BatchDelivery,
};
use crate::Error;
use records::sequence_after;
use std::{
    collections::VecDeque,
    sync::Arc,
    time::{Duration, Instant},
};

#[derive(Debug, Default)]
pub(super) struct PartitionQueue {
    pub(super) open: Option<Batch>,
    closed: VecDeque<Batch>,
    /// Batches that must be sent again, in order.
    retry: VecDeque<Batch>,
    /// Batches in flight, oldest first.
    in_flight: Vec<InFlight>,
    next_order: u64,
    /// Producer id and epoch used for this partition's sequence numbers. Keeps the previous epoch
    /// until its batches are done.
    identity: Option<Identity>,
    next_sequence: i32,
    /// Whether the broker knows this producer, because it has acknowledged a batch. A broker that
    /// does not know it accepts any sequence number as the first. If the first batch were refused,
    /// it could then write the second one before it.
    pub(super) is_known_to_broker: bool,
    blocked_until: Option<Instant>,
    /// The batch in flight that has overtaken a refused one.
    overtaking: Option<u64>,
    gap: Gap,
    /// The last transaction with a record in this partition.
    pub(super) transaction: u64,
    /// Size of the last closed batch. The next one will probably have about the same size.
    last_size: usize,
    /// Why the last attempt to send something failed. `None` after a success.
    pub(super) last_error: Option<Error>,
    /// Whether the accumulator looks at this partition in each round.
    pub(super) is_busy: bool,
}

/// Whether a sequence number was lost. Then no new batch is sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Gap {
    #[default]
    None,
    /// A batch has expired, but the broker may have it. The batches after it are sent again with
    /// their old sequence numbers. The responses show whether the broker has it.
    Unresolved,
    /// The broker does not have the batch with this order. That batch and those after it need a new
    /// epoch. Earlier ones may have been written, so they keep their sequence numbers.
    Broken(u64),
}

#[derive(Debug)]
struct InFlight {
    order: u64,
    created: Instant,
    delivery: Arc<BatchDelivery>,
    /// Whether the batch has expired, so that its records have already failed.
    is_given_up: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SendReadiness {
    Now,
    /// At this time, if nothing else happens.
    At(Instant),
    /// Not before a response arrives, or there is nothing to send.
    No,
}

/// Rules that are the same for all partitions.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rules {
    pub(super) now: Instant,
    pub(super) linger: Duration,
    pub(super) max_in_flight: usize,
    /// Whether batches have sequence numbers.
    pub(super) numbered: bool,
    /// The identity for new batches. A partition uses it when its old batches are done.
    pub(super) identity: Option<Identity>,
}

impl PartitionQueue {
    pub(super) fn take_order(&mut self) -> u64 {
        self.next_order += PLACES;
        self.next_order - PLACES
    }

    /// Returns the number of batches that wait to be sent.
    pub(super) fn waiting(&self) -> usize {
        self.retry.len() + self.closed.len() + usize::from(self.open.is_some())
    }

    /// Closes the open batch.
    pub(super) fn close_open(&mut self) -> bool {
        let open = self.take_open();
        self.closed.extend(open);
        !self.closed.is_empty()
    }

    fn take_open(&mut self) -> Option<Batch> {
        let open = self.open.take()?;
        self.last_size = open.size();
        Some(open)
    }

    /// Returns the memory to reserve for the next batch, so that it seldom has to grow.
    pub(super) fn next_capacity(&self, batch_size: usize) -> usize {
        self.last_size.next_power_of_two().min(batch_size)
    }

    pub(super) fn sendable(&self, rules: &Rules) -> SendReadiness {
        if let Some(until) = self.blocked_until.filter(|until| *until > rules.now) {
            return SendReadiness::At(until);
        }
        if rules.numbered && !self.is_known_to_broker && !self.in_flight.is_empty() {
            return SendReadiness::No;
        }

        let is_full = self.in_flight.len() >= rules.max_in_flight;
        if let Some(again) = self.retry.front() {
            let later_is_out = self
                .in_flight
                .last()
                .is_some_and(|flying| flying.order > again.order);
            let may_go =
                !later_is_out && !is_full && self.overtaking.is_none() && !self.is_after_gap(again);
            return if may_go {
                SendReadiness::Now
            } else {
                SendReadiness::No
            };
        }

        let follows = rules.identity.is_none() || rules.identity == self.identity;
        if self.gap != Gap::None || !follows || is_full {
            return SendReadiness::No;
        }
        if !self.closed.is_empty() {
            return SendReadiness::Now;
        }

        match &self.open {
            None => SendReadiness::No,
            Some(open) if open.created + rules.linger <= rules.now => SendReadiness::Now,
            Some(open) => SendReadiness::At(open.created + rules.linger),
        }
    }

    /// Returns the size of the batch that [`PartitionQueue::take`] would return.
    pub(super) fn next_size(&self) -> usize {
        self.next().map_or(0, Batch::size)
    }

    /// Returns the next batch, with its sequence number. Call it only if a batch can be sent now.
    pub(super) fn take(&mut self) -> Option<Batch> {
        let mut batch = match self.retry.pop_front() {
            Some(again) => again,
            None => {
                let mut batch = self.closed.pop_front().or_else(|| self.take_open())?;
                batch.stamp = self
                    .identity
                    .map(|identity| self.stamp(identity, batch.record_count()));
                batch
            }
        };
        batch.attempts += 1;

        let at = self
            .in_flight
            .partition_point(|flying| flying.order < batch.order);
        self.in_flight.insert(
            at,
            InFlight {
                order: batch.order,
                created: batch.created,
                delivery: batch.delivery().clone(),
                is_given_up: false,
            },
        );
        Some(batch)
    }

    fn stamp(&mut self, identity: Identity, records: i32) -> Stamp {
        let base_sequence = self.next_sequence;
        self.next_sequence = sequence_after(base_sequence, records);
        Stamp {
            identity,
            base_sequence,
        }
    }

    /// Records that a batch is no longer in flight. Returns whether it had expired before.
    pub(super) fn landed(&mut self, order: u64) -> bool {
        if self.overtaking == Some(order) {
            self.overtaking = None;
        }
        let Some(at) = self
            .in_flight
            .iter()
            .position(|flying| flying.order == order)
        else {
            return false;
        };
        self.in_flight.remove(at).is_given_up
    }

    /// Whether no older batch is without an outcome.
    pub(super) fn is_oldest(&self, order: u64) -> bool {
        self.in_flight
            .first()
            .is_none_or(|flying| flying.order > order)
            && self
                .retry
                .front()
                .is_none_or(|waiting| waiting.order > order)
    }

    pub(super) fn again(&mut self, batch: Batch, blocked_until: Option<Instant>) {
        let at = self
            .retry
            .partition_point(|waiting| waiting.order < batch.order);
        self.retry.insert(at, batch);
        if let Some(until) = blocked_until {
            self.blocked_until = Some(self.blocked_until.map_or(until, |known| known.max(until)));
        }
    }

    /// Records that the batch with this order will not be written, so that its sequence number is
    /// missing.
    pub(super) fn broken_at(&mut self, order: u64) {
        self.gap = match self.gap {
            Gap::Broken(known) => Gap::Broken(known.min(order)),
            Gap::None | Gap::Unresolved => Gap::Broken(order),
        };
    }

    /// Records that the broker has this batch. If it is the last one with a sequence number, the
    /// broker also has all expired ones before it.
    pub(super) fn acknowledged(&mut self, stamp: Stamp, records: i32) {
        self.is_known_to_broker = true;
        if self.gap == Gap::Unresolved
            && sequence_after(stamp.base_sequence, records) == self.next_sequence
        {
            self.gap = Gap::None;
        }
    }

    fn is_after_gap(&self, batch: &Batch) -> bool {
        matches!(self.gap, Gap::Broken(order) if batch.order >= order)
    }

    /// Whether nothing can be sent without a new epoch.
    pub(super) fn needs_epoch(&self) -> bool {
        match self.gap {
            Gap::None => false,
            Gap::Unresolved => self.is_quiet(),
            Gap::Broken(_) => true,
        }
    }

    /// Sends a batch again that was refused because an earlier one is missing. If that is still in
    /// flight to another leader, nothing is sent until it has landed.
    pub(super) fn retry_after_earlier(&mut self, batch: Batch) {
        let older = self
            .in_flight
            .iter()
            .rev()
            .find(|flying| flying.order < batch.order);
        self.overtaking = older.map(|flying| flying.order).or(self.overtaking);
        self.again(batch, None);
    }

    /// Whether the partition needs a newer epoch than this one.
    pub(super) fn needs_epoch_after(&self, identity: Identity) -> bool {
        self.identity == Some(identity) && self.needs_epoch()
    }

    /// Whether all batches with a sequence number have an outcome.
    fn is_quiet(&self) -> bool {
        self.in_flight.is_empty()
            && self
                .retry
                .front()
                .is_none_or(|again| self.is_after_gap(again))
    }

    /// Changes to the producer's identity as soon as the batches of the old one are done. Batches
    /// that must be sent again then get new sequence numbers, from zero.
    pub(super) fn follow(&mut self, identity: Identity) {
        if self.identity == Some(identity) || !self.is_quiet() {
            return;
        }
        self.is_known_to_broker &= self.identity.is_some_and(|known| known.id == identity.id);
        self.identity = Some(identity);
        self.next_sequence = 0;
        self.gap = Gap::None;
        let mut retry = std::mem::take(&mut self.retry);
        for batch in &mut retry {
            batch.stamp = Some(self.stamp(identity, batch.record_count()));
        }
        self.retry = retry;
    }

    /// Removes and returns the batches that are not in flight and were created at `deadline` or
    /// before.
    pub(super) fn take_expired(&mut self, deadline: Instant) -> Vec<Batch> {
        let mut expired = Vec::new();
        for waiting in [&mut self.retry, &mut self.closed] {
            while waiting
                .front()
                .is_some_and(|batch| batch.created <= deadline)
            {
                expired.extend(waiting.pop_front());
            }
        }

        if self
            .open
            .as_ref()
            .is_some_and(|batch| batch.created <= deadline)
        {
            expired.extend(self.open.take());
        }

        expired.iter().for_each(|batch| self.record_expired(batch));
        expired
    }

    /// Fails the batches that are in flight and were created at `deadline` or before. They keep
    /// their place, sequence number and memory until the response arrives.
    pub(super) fn give_up_in_flight(&mut self, deadline: Instant) -> Vec<Arc<BatchDelivery>> {
        let late = self
            .in_flight
            .iter_mut()
            .filter(|flying| !flying.is_given_up && flying.created <= deadline);
        late.map(|flying| {
            flying.is_given_up = true;
            flying.delivery.clone()
        })
        .collect()
    }

    /// Returns when the oldest batch without an outcome was created.
    pub(super) fn oldest(&self) -> Option<Instant> {
        let waiting = self.next().map(|batch| batch.created);
        let flying = self
            .in_flight
            .iter()
            .filter(|flying| !flying.is_given_up)
            .map(|flying| flying.created);
        waiting.into_iter().chain(flying).min()
    }

    /// Records that a batch has expired. The broker may have it, so its sequence number must not be
    /// used again.
    pub(super) fn record_expired(&mut self, batch: &Batch) {
        if self.gap == Gap::None && batch.stamp.is_some() {
            self.gap = Gap::Unresolved;
        }
    }

    /// Removes and returns the batches that need not be sent if the transaction is aborted: those
    /// without a sequence number, and, after a gap, all that cannot be delivered.
    pub(super) fn take_abandoned(&mut self) -> Vec<Batch> {
        let lost = if self.gap == Gap::None {
            0
        } else {
            self.retry.len()
        };
        self.retry
            .drain(..lost)
            .chain(self.closed.drain(..))
            .chain(self.open.take())
            .collect()
    }

    pub(super) fn take_all(&mut self) -> Vec<Batch> {
        self.retry
            .drain(..)
            .chain(self.closed.drain(..))
            .chain(self.open.take())
            .collect()
    }

    /// Returns the oldest batch that is not in flight.
    fn next(&self) -> Option<&Batch> {
        self.retry
            .front()
            .or(self.closed.front())
            .or(self.open.as_ref())
    }

    pub(super) fn is_idle(&self) -> bool {
        self.next().is_none() && self.in_flight.is_empty()
    }

    /// Returns all batches without an outcome.
    pub(super) fn outstanding(&self) -> impl Iterator<Item = &Arc<BatchDelivery>> {
        let waiting = self
            .retry
            .iter()
            .chain(&self.closed)
            .chain(&self.open)
            .map(Batch::delivery);
        waiting.chain(self.in_flight.iter().map(|flying| &flying.delivery))
    }
}
