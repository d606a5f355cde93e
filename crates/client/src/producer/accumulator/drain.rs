//! Decides what is sent now, and when to look again.
use super::Accumulator;
use crate::{
    Error, TopicPartition,
    producer::{
        batch::{Batch, Identity},
        queue::{PartitionQueue, Rules, SendReadiness},
    },
};
use base::{CollectOrdered, NodeId, ProducerEpoch};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Instant,
};

#[derive(Debug, Default)]
pub(in crate::producer) struct DrainedBatches {
    pub(in crate::producer) requests: Vec<(NodeId, Vec<Batch>)>,
    /// Brokers with batches to send, but without a connection.
    pub(in crate::producer) unconnected: BTreeSet<NodeId>,
    /// Topics with batches to send, but without a leader.
    pub(in crate::producer) leaderless: BTreeSet<Arc<str>>,
    /// Whether there are batches to send, but no producer id yet.
    pub(in crate::producer) wants_identity: bool,
}

/// A request that is being filled.
#[derive(Debug, Default)]
struct Request {
    size: usize,
    batches: Vec<Batch>,
    partitions: BTreeSet<(usize, usize)>,
}

impl Accumulator {
    /// Removes and returns the batches that can be sent now to the brokers that `is_connected`. If
    /// a record waits for memory and nothing is in flight that will free some, it also takes
    /// batches that still wait for more records.
    pub(in crate::producer) fn drain(
        &mut self,
        now: Instant,
        is_connected: impl Fn(NodeId) -> bool,
    ) -> DrainedBatches {
        let drained = self.drain_ready(now, &is_connected);
        if !self.memory.is_exhausted() || self.requests.values().any(|&flying| flying > 0) {
            return drained;
        }
        self.close_open();
        self.drain_ready(now, &is_connected)
    }

    fn drain_ready(
        &mut self,
        now: Instant,
        is_connected: impl Fn(NodeId) -> bool,
    ) -> DrainedBatches {
        let mut drained = DrainedBatches::default();
        let mut building: BTreeMap<NodeId, Request> = BTreeMap::new();
        self.forget_idle();
        self.renew();

        let rules = self.rules(now);
        if self
            .transactions
            .as_ref()
            .is_some_and(|transactions| transactions.identity().is_none())
        {
            return drained;
        }

        if self.config.idempotent && self.identity.is_none() {
            let wants = |queue: &PartitionQueue| {
                queue.needs_epoch() || queue.sendable(&rules) == SendReadiness::Now
            };
            drained.wants_identity = self.fatal.is_none() && self.busy_queues().any(wants);
            return drained;
        }

        let partitions = self.busy.len();
        let mut stalled = BTreeSet::new();
        let mut took = true;
        while took {
            took = false;
            for step in 0..partitions {
                let (topic, partition) = self.busy[(self.turn + step) % partitions];
                let queues = &mut self.topics[topic];
                let queue = &mut queues.partitions[partition];
                if queue.sendable(&rules) != SendReadiness::Now {
                    continue;
                }

                let Some(leader) = queues
                    .topic
                    .partitions
                    .get(partition)
                    .and_then(|p| p.leader)
                else {
                    let name = &queues.topic.name;
                    let none = || Error::NoLeader {
                        subject: format!("{name}-{partition}"),
                    };
                    queue.last_error.get_or_insert_with(none);
                    drained.leaderless.insert(name.clone());
                    continue;
                };

                if let Some(transactions) = &self.transactions
                    && !transactions.may_send(&TopicPartition::new(
                        queues.topic.name.clone(),
                        partition as i32,
                    ))
                {
                    continue;
                }

                if !is_connected(leader) {
                    drained.unconnected.insert(leader);
                    stalled.insert(leader);
                    continue;
                }

                let request = building.entry(leader).or_default();
                let is_new_to_request = request.partitions.insert((topic, partition));
                let fits = is_new_to_request
                    && request.size + queue.next_size() <= self.config.max_request_size;
                if !request.batches.is_empty() && !fits {
                    let done = std::mem::take(request);
                    *self.requests.entry(leader).or_default() += 1;
                    drained.requests.push((leader, done.batches));
                    request.partitions.insert((topic, partition));
                }

                if self
                    .requests
                    .get(&leader)
                    .is_some_and(|&flying| flying >= self.config.max_in_flight)
                {
                    stalled.insert(leader);
                    continue;
                }

                if let Some(batch) = queue.take() {
                    self.stalled.remove(&leader);
                    request.size += batch.size();
                    request.batches.push(batch);
                    took = true;
                }
            }
        }

        self.turn = if partitions == 0 {
            0
        } else {
            (self.turn + 1) % partitions
        };
        self.note_stalled(now, &stalled);

        for (leader, request) in building {
            if !request.batches.is_empty() {
                *self.requests.entry(leader).or_default() += 1;
                drained.requests.push((leader, request.batches));
            }
        }
        drained
    }

    /// Records which brokers accept nothing although there are batches for them.
    fn note_stalled(&mut self, now: Instant, stalled: &BTreeSet<NodeId>) {
        let Some(timeout) = self.config.availability_timeout else {
            return;
        };
        self.stalled.retain(|node, _| stalled.contains(node));
        for node in stalled {
            self.stalled.entry(*node).or_insert(now);
        }
        let late = self
            .stalled
            .iter()
            .filter(|(_, since)| **since + timeout <= now);
        self.silent = late.map(|(node, _)| *node).collect_set();
    }

    fn rules(&self, now: Instant) -> Rules {
        Rules {
            now,
            linger: self.config.linger,
            // Without sequence numbers, a later batch could overtake a repeated one.
            max_in_flight: if self.config.idempotent {
                self.config.max_in_flight
            } else {
                1
            },
            identity: self.identity,
            numbered: self.config.idempotent,
        }
    }

    /// Returns when a batch becomes ready or expires. `None` if only a new record or a response can
    /// change something.
    pub(in crate::producer) fn wake_at(&self, now: Instant) -> Option<Instant> {
        let rules = self.rules(now);
        let times = self.busy_queues().filter_map(|queue| {
            let ready = match queue.sendable(&rules) {
                SendReadiness::At(at) => Some(at),
                SendReadiness::Now | SendReadiness::No => None,
            };
            let expires = queue
                .oldest()
                .map(|created| created + self.config.delivery_timeout);
            ready.into_iter().chain(expires).min()
        });

        let request = self
            .transactions
            .as_ref()
            .and_then(|transactions| transactions.wake_at(now));
        times
            .chain(request)
            .chain(self.closes_at.filter(|until| *until > now))
            .min()
    }

    /// Removes partitions without open batches from the list of busy ones.
    fn forget_idle(&mut self) {
        let topics = &mut self.topics;
        self.busy.retain(|&(topic, partition)| {
            let queue = &mut topics[topic].partitions[partition];
            queue.is_busy = !queue.is_idle();
            queue.is_busy
        });
    }

    /// Begins a new epoch if a sequence number is lost. Brokers accept it without a request. When
    /// all epochs are used up, the producer asks for a new id. Each partition follows when its
    /// batches of the old epoch are done.
    pub(super) fn renew(&mut self) {
        let Some(identity) = self.identity else {
            return;
        };
        // Only the coordinator gives a transactional producer a new epoch.
        let is_over = self.transactions.is_none()
            && self
                .busy_queues()
                .any(|queue| queue.needs_epoch_after(identity));
        if is_over {
            let next = identity.epoch.0.checked_add(1).map(ProducerEpoch);
            self.identity = next.map(|epoch| Identity { epoch, ..identity });
        }
        if let Some(identity) = self.identity {
            self.each_busy_queue(|queue| queue.follow(identity));
        }
    }
}
