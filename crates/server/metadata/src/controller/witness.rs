//! Decides which nodes are silent, from the keepalives that one controller receives.
//!
//! Every node sends keepalives to every voter. A voter's keepalives also name the nodes that it
//! does not hear. A silence is [confirmed](Witness::confirmed) when a majority of the voters, and
//! at least two, report it.
//!
//! - Only a node that has sent a keepalive can be silent. Apache Kafka and earlier releases send
//!   none.
//! - A controller that was paused, or did not hear a majority of the voters, may be at fault
//!   itself. It counts every silence anew.
//! - The report of a voter counts only while that voter is heard.
//!
//! Not here: clocks; what follows from a silence
//! ([`Sessions::replace_silent`](super::Sessions::replace_silent)).
use base::{BrokerEpoch, CollectOrdered, NodeId};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

/// A node is forgotten after this many timeouts. It may come back as a process that sends no
/// keepalives.
const FORGET_AFTER_TIMEOUTS: u32 = 5;

/// A node's sign of life.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Keepalive {
    /// The sender.
    pub node: NodeId,
    /// The registration of its broker, or [`BrokerEpoch::NONE`].
    pub broker_epoch: BrokerEpoch,
    /// Its `mainstem.silence.timeout.ms`.
    pub timeout: Duration,
    /// The nodes that it does not hear.
    pub suspects: BTreeSet<NodeId>,
}

/// A node whose silence is confirmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SilentNode {
    /// Its `node.id`.
    pub id: NodeId,
    /// The broker epoch in its last keepalive.
    pub broker_epoch: BrokerEpoch,
    /// When its next keepalive was overdue. A heartbeat after that delays its replacement.
    pub overdue_at: Instant,
}

/// What one controller has heard from the other nodes.
#[derive(Clone, Debug)]
pub struct Witness {
    id: NodeId,
    /// `mainstem.silence.timeout.ms`
    timeout: Duration,
    voters: BTreeSet<NodeId>,
    contacts: BTreeMap<NodeId, Contact>,
    last_tick: Instant,
    /// Since when this controller has run without a pause, and has heard a majority.
    listening_since: Instant,
}

/// The last keepalive of a node.
#[derive(Clone, Debug)]
struct Contact {
    keepalive: Keepalive,
    received_at: Instant,
}

impl Contact {
    fn overdue_at(&self) -> Instant {
        self.received_at + self.keepalive.timeout / 2
    }
}

impl Witness {
    /// Returns the witness of controller `id`, which has heard nobody.
    pub fn new(id: NodeId, timeout: Duration, now: Instant) -> Self {
        Self {
            id,
            timeout,
            voters: BTreeSet::new(),
            contacts: BTreeMap::new(),
            last_tick: now,
            listening_since: now,
        }
    }

    /// Notes a keepalive. Of the sender's timeout and this controller's, the longer one applies.
    pub fn receive(&mut self, mut keepalive: Keepalive, now: Instant) {
        keepalive.timeout = keepalive.timeout.max(self.timeout);
        if keepalive.node != self.id {
            self.contacts.insert(
                keepalive.node,
                Contact {
                    keepalive,
                    received_at: now,
                },
            );
        }
    }

    /// Notes that this controller could receive keepalives until now. A third of the timeout
    /// without a tick counts as a pause.
    pub fn tick(&mut self, voters: BTreeSet<NodeId>, now: Instant) {
        self.voters = voters;
        if self.was_paused(now) || !self.is_majority_with(self.heard_voters(now).count()) {
            self.listening_since = now;
        }
        self.last_tick = now;
        self.contacts.retain(|_, contact| {
            now < contact.received_at + contact.keepalive.timeout * FORGET_AFTER_TIMEOUTS
        });
    }

    /// Returns the nodes that this controller has not heard for their timeout.
    pub fn suspects(&self, now: Instant) -> BTreeSet<NodeId> {
        self.silent_contacts(now)
            .map(|contact| contact.keepalive.node)
            .collect_set()
    }

    /// Returns the nodes that have missed several keepalives. No partition should depend on them.
    pub fn overdue(&self, now: Instant) -> BTreeSet<NodeId> {
        self.contacts
            .iter()
            .filter(|(_, contact)| contact.overdue_at() <= now)
            .map(|(id, _)| *id)
            .collect_set()
    }

    /// Returns the suspects that enough other voters do not hear either.
    pub fn confirmed(&self, now: Instant) -> Vec<SilentNode> {
        let confirm = |contact: &Contact| {
            let Keepalive {
                node: id,
                broker_epoch,
                ..
            } = contact.keepalive;
            let others = self
                .heard_voters(now)
                .filter(|voter| voter.keepalive.suspects.contains(&id));
            self.is_majority_with(others.count()).then(|| SilentNode {
                id,
                broker_epoch,
                overdue_at: contact.overdue_at(),
            })
        };
        self.silent_contacts(now).filter_map(confirm).collect()
    }

    fn silent_contacts(&self, now: Instant) -> impl Iterator<Item = &Contact> {
        self.contacts.values().filter(move |contact| {
            let since = contact.received_at.max(self.listening_since);
            since + contact.keepalive.timeout <= self.last_tick && !self.was_paused(now)
        })
    }

    fn heard_voters(&self, now: Instant) -> impl Iterator<Item = &Contact> {
        self.voters
            .iter()
            .filter_map(|id| self.contacts.get(id))
            .filter(move |voter| now < voter.overdue_at())
    }

    fn is_majority_with(&self, other_voters: usize) -> bool {
        self.voters.contains(&self.id)
            && other_voters > 0
            && 2 * (other_voters + 1) > self.voters.len()
    }

    fn was_paused(&self, now: Instant) -> bool {
        self.last_tick + self.timeout / 3 < now
    }
}

#[cfg(test)]
mod tests;
