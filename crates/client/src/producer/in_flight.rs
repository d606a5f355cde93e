//! Pure: tracks the requests in flight, to notice a leader that has stopped responding.
//!
//! If a broker hangs or is cut off, its partitions get other leaders long before a request to it
//! times out. So a late request makes the producer ask for metadata. If that reports another
//! leader, the producer sends the records there.
//!
//! This must not write records twice. With idempotence, the new leader recognizes duplicates. With
//! `acks=0`, a request is in flight only until it is written, so the old leader has not received
//! all of a late one. Other producers do not track their requests.
use crate::Metadata;
use base::{CollectOrdered, NodeId};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

#[derive(Debug)]
pub(super) struct InFlightRequests {
    /// In the order in which they were sent.
    requests: BTreeMap<u64, Request>,
    last_number: u64,
    /// A request is late after this time.
    timeout: Duration,
}

#[derive(Debug)]
struct Request {
    node: NodeId,
    sent_at: Instant,
    partitions: Vec<(Arc<str>, i32)>,
}

impl InFlightRequests {
    pub(super) fn new(timeout: Duration) -> Self {
        Self {
            requests: BTreeMap::new(),
            last_number: 0,
            timeout,
        }
    }

    /// Returns the number of this request for [`InFlightRequests::ended`].
    pub(super) fn sent(
        &mut self,
        now: Instant,
        node: NodeId,
        partitions: Vec<(Arc<str>, i32)>,
    ) -> u64 {
        self.last_number += 1;
        self.requests.insert(
            self.last_number,
            Request {
                node,
                sent_at: now,
                partitions,
            },
        );
        self.last_number
    }

    pub(super) fn ended(&mut self, number: u64) {
        self.requests.remove(&number);
    }

    /// Returns when new metadata is needed because of a request that is late, if there is one.
    /// `refreshed_at` is the time of the last metadata.
    pub(super) fn refresh_due_at(&self, refreshed_at: Instant) -> Option<Instant> {
        let (_, oldest) = self.requests.first_key_value()?;
        Some(oldest.sent_at.max(refreshed_at) + self.timeout)
    }

    /// Returns the brokers that have not answered late requests for partitions that another broker
    /// leads now.
    pub(super) fn former_leaders(&self, now: Instant, metadata: &Metadata) -> BTreeSet<NodeId> {
        let late = self
            .requests
            .values()
            .take_while(|request| request.sent_at + self.timeout <= now);
        let has_new_leader = |request: &&Request| {
            let mut partitions = request.partitions.iter();
            partitions.any(|(topic, partition)| {
                metadata
                    .leader(topic, *partition)
                    .is_some_and(|leader| leader != request.node)
            })
        };
        late.filter(has_new_leader)
            .map(|request| request.node)
            .collect_set()
    }
}
