//! Decides where the requests of a call go, and which ones are repeated.
//!
//! The caller gets the open items from [`Fanout::open`], finds the broker for each of them, sends
//! one request to each broker, and passes the responses back. An item stays open after an error
//! that may pass. Any other response closes it. Items that were named twice are asked about once.
//! If a response leaves out an item, that is an error, so the loop always ends.
//!
//! This module has no connections, no clock and no metadata. Source for errors that may pass: the
//! admin handlers of Kafka's own client.
use crate::{Error, TopicPartition};
use base::NodeId;
use protocol::ErrorCode;
use std::{collections::BTreeMap, fmt, time::Duration};

/// Who can answer a request.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Target {
    Any,
    Controller,
    Broker(NodeId),
    Leader(TopicPartition),
    Coordinator(CoordinatorKind, String),
}

/// The kind of a coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CoordinatorKind {
    /// For groups of all types, by group id.
    Group,
    /// For transactions, by transactional id.
    Transaction,
}

impl CoordinatorKind {
    pub(super) fn code(self) -> i8 {
        match self {
            Self::Group => 0,
            Self::Transaction => 1,
        }
    }

    pub(super) fn subject(self, key: &str) -> String {
        match self {
            Self::Group => format!("group `{key}`"),
            Self::Transaction => format!("transactional id `{key}`"),
        }
    }
}

/// The broker for a target at the moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Destination {
    Any,
    Controller,
    Broker(NodeId),
}

pub(super) type ItemResults<K, V> = Vec<(K, Result<V, Error>)>;

/// The outcome for each item of a request, in its order.
pub(super) type Outcomes = Vec<Result<(), Error>>;

/// The progress of a call. It knows items only by their index, so that it is compiled once for all
/// calls.
pub(super) struct Fanout {
    slots: Vec<Slot>,
}

struct Slot {
    target: Target,
    state: State,
}

enum State {
    /// Without a result yet, with the last error.
    Open(Option<Error>),
    Closed(Result<(), Error>),
}

impl Fanout {
    pub(super) fn new(targets: Vec<Target>) -> Self {
        Self {
            slots: targets
                .into_iter()
                .map(|target| Slot {
                    target,
                    state: State::Open(None),
                })
                .collect(),
        }
    }

    /// Returns the open items, in their order.
    pub(super) fn open(&self) -> Vec<(usize, Target)> {
        let open = self
            .slots
            .iter()
            .enumerate()
            .filter(|(_, slot)| matches!(slot.state, State::Open(_)));
        open.map(|(item, slot)| (item, slot.target.clone()))
            .collect()
    }

    /// Records the outcomes of a request about `items`, or the error of the whole request.
    pub(super) fn record(&mut self, items: &[usize], outcomes: Result<Outcomes, Error>) {
        let outcomes = outcomes.unwrap_or_else(|error| vec![Err(error); items.len()]);
        for (item, outcome) in items.iter().zip(outcomes) {
            let slot = &mut self.slots[*item];
            slot.state = match outcome {
                Err(error) if is_transient(&slot.target, &error) => State::Open(Some(error)),
                outcome => State::Closed(outcome),
            };
        }
    }

    /// Returns the last errors of the open items.
    pub(super) fn failures(&self) -> Vec<(&Target, &Error)> {
        let failed = self.slots.iter().filter_map(|slot| match &slot.state {
            State::Open(Some(error)) => Some((&slot.target, error)),
            _ => None,
        });
        failed.collect()
    }

    /// Returns the outcomes of all items. Open ones fail with their last error. `after` is the time
    /// that has passed, if there was more than one attempt.
    pub(super) fn finish(self, after: Option<Duration>) -> Outcomes {
        let outcome = |slot: Slot| match slot.state {
            State::Closed(outcome) => outcome,
            State::Open(last) => {
                let last = last.expect("each item is tried before a call ends");
                Err(match after {
                    Some(after) => Error::GaveUp {
                        after,
                        last: Box::new(last),
                    },
                    None => last,
                })
            }
        };
        self.slots.into_iter().map(outcome).collect()
    }
}

/// The keys of a call, each one once, and the values that have arrived for them.
pub(super) struct Items<K, V> {
    keys: Vec<K>,
    indexes: BTreeMap<K, usize>,
    values: Vec<Option<V>>,
}

impl<K: Ord + Clone + fmt::Display, V> Items<K, V> {
    /// Returns the items and their targets.
    pub(super) fn new(requested: Vec<(K, Target)>) -> (Self, Vec<Target>) {
        let mut items = Self {
            keys: Vec::new(),
            indexes: BTreeMap::new(),
            values: Vec::new(),
        };
        let mut targets = Vec::new();
        for (key, target) in requested {
            if !items.indexes.contains_key(&key) {
                items.indexes.insert(key.clone(), targets.len());
                items.keys.push(key);
                items.values.push(None);
                targets.push(target);
            }
        }
        (items, targets)
    }

    pub(super) fn keys(&self, items: &[usize]) -> Vec<K> {
        items.iter().map(|item| self.keys[*item].clone()).collect()
    }

    /// Keeps the values of a response about `items`, which are sorted. Only the first result for
    /// each of them counts.
    pub(super) fn accept(&mut self, items: &[usize], results: ItemResults<K, V>) -> Outcomes {
        let mut outcomes = vec![None; items.len()];
        for (key, result) in results {
            let position = self
                .indexes
                .get(&key)
                .and_then(|item| items.binary_search(item).ok());
            if let Some(position) = position.filter(|position| outcomes[*position].is_none()) {
                outcomes[position] =
                    Some(result.map(|value| self.values[items[position]] = Some(value)));
            }
        }
        or_missing(outcomes, &|position| self.keys[items[position]].to_string())
    }

    /// Returns the results, in the order of the arguments.
    pub(super) fn finish(self, outcomes: Outcomes) -> ItemResults<K, V> {
        let mut results = Vec::with_capacity(outcomes.len());
        for ((key, value), outcome) in self.keys.into_iter().zip(self.values).zip(outcomes) {
            results.push((
                key,
                outcome.map(|()| value.expect("an item succeeds only with a value")),
            ));
        }
        results
    }
}

/// Makes an error of each item that a response has left out.
fn or_missing(
    outcomes: Vec<Option<Result<(), Error>>>,
    name: &dyn Fn(usize) -> String,
) -> Outcomes {
    let outcomes = outcomes.into_iter().enumerate();
    outcomes
        .map(|(position, outcome)| {
            outcome.unwrap_or_else(|| Err(super::missing_result(name(position))))
        })
        .collect()
}

/// Whether to ask again: the network failed, or the broker is no longer the right one or not ready.
fn is_transient(target: &Target, error: &Error) -> bool {
    match (target, error) {
        // Metadata has named the partition. If the leader does not know it, it will, or another one
        // is the leader. Metadata shows whether a topic exists.
        (Target::Leader(_), error) => error.is_retriable(),
        (_, Error::Refused { code, .. }) => TRANSIENT_ERRORS.contains(code),
        (_, other) => other.is_retriable(),
    }
}

/// Kafka marks more codes as retriable, such as UNKNOWN_TOPIC_OR_PARTITION, for clients that wait
/// for a topic. An admin call reports at once that something does not exist.
const TRANSIENT_ERRORS: &[ErrorCode] = &[
    ErrorCode::LEADER_NOT_AVAILABLE,
    ErrorCode::NOT_LEADER_OR_FOLLOWER,
    ErrorCode::FENCED_LEADER_EPOCH,
    ErrorCode::UNKNOWN_LEADER_EPOCH,
    ErrorCode::OFFSET_NOT_AVAILABLE,
    ErrorCode::NETWORK_EXCEPTION,
    ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode::COORDINATOR_NOT_AVAILABLE,
    ErrorCode::NOT_COORDINATOR,
    ErrorCode::NOT_CONTROLLER,
    ErrorCode::CONCURRENT_TRANSACTIONS,
    ErrorCode::UNSTABLE_OFFSET_COMMIT,
    ErrorCode::THROTTLING_QUOTA_EXCEEDED,
    // `Cluster` then connects to the bootstrap addresses again.
    ErrorCode::REBOOTSTRAP_REQUIRED,
];

/// Groups the items by broker, in their order.
pub(super) fn batches<K>(routed: Vec<(K, Destination)>) -> BTreeMap<Destination, Vec<K>> {
    let mut batches: BTreeMap<Destination, Vec<K>> = BTreeMap::new();
    for (key, destination) in routed {
        batches.entry(destination).or_default().push(key);
    }
    batches
}

#[cfg(test)]
mod tests;
