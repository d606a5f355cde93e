//! Pure: requests that wait for a response, and when to look whether it can still come.
//!
//! A broker that stands still or is cut off says nothing, and its partitions get other leaders long before the request
//! times out. So a request that is late makes the producer ask for metadata. If that names another leader, the producer
//! sends the records there. An idempotent one can do so without harm: the next leader knows what it has.
//! With `acks=0`, a request waits only until it is written, so the old leader cannot have a late one whole.
use crate::Metadata;
use base::{CollectOrdered, NodeId};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

#[derive(Debug)]
pub(super) struct Flights {
    /// In the order in which they were sent.
    requests: BTreeMap<u64, Flight>,
    next: u64,
    /// A request is late after this time.
    timeout: Duration,
}

#[derive(Debug)]
struct Flight {
    node: NodeId,
    sent_at: Instant,
    partitions: Vec<(Arc<str>, i32)>,
}

impl Flights {
    pub(super) fn new(timeout: Duration) -> Self {
        Self {
            requests: BTreeMap::new(),
            next: 0,
            timeout,
        }
    }

    /// Returns the number of this request for [`Flights::ended`].
    pub(super) fn sent(
        &mut self,
        now: Instant,
        node: NodeId,
        partitions: Vec<(Arc<str>, i32)>,
    ) -> u64 {
        self.next += 1;
        self.requests.insert(
            self.next,
            Flight {
                node,
                sent_at: now,
                partitions,
            },
        );
        self.next
    }

    pub(super) fn ended(&mut self, number: u64) {
        self.requests.remove(&number);
    }

    /// Returns when new metadata is needed because of a request that is late, if there is one. `asked_at` is the time
    /// of the last metadata.
    pub(super) fn doubtful_at(&self, asked_at: Instant) -> Option<Instant> {
        let (_, oldest) = self.requests.first_key_value()?;
        Some(oldest.sent_at.max(asked_at) + self.timeout)
    }

    /// Returns the brokers that have not answered late requests for partitions that another broker leads now.
    pub(super) fn deposed(&self, now: Instant, metadata: &Metadata) -> BTreeSet<NodeId> {
        let late = self
            .requests
            .values()
            .take_while(|flight| flight.sent_at + self.timeout <= now);
        let is_deposed = |flight: &&Flight| {
            let mut partitions = flight.partitions.iter();
            partitions.any(|(topic, partition)| {
                metadata
                    .leader(topic, *partition)
                    .is_some_and(|leader| leader != flight.node)
            })
        };
        late.filter(is_deposed)
            .map(|flight| flight.node)
            .collect_set()
    }
}
