//! What the log stores about one transactional id.
use base::{ProducerEpoch, ProducerId};
use coordinator::{EndOfTransaction, Producer};
use std::collections::{BTreeMap, BTreeSet};
use wire::Text;

/// The highest epoch that a client gets. The one after it is for markers.
const LAST_CLIENT_EPOCH: i16 = i16::MAX - 1;

/// Where a transactional id is in its cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The producer has its epoch, and has begun no transaction.
    Empty,
    /// A transaction is open.
    Ongoing,
    /// The end is decided, and markers are being written.
    Prepare(EndOfTransaction),
    /// All markers are written.
    Complete(EndOfTransaction),
}

impl State {
    /// All states, in the order of their numbers in a record.
    pub const ALL: [Self; 6] = [
        Self::Empty,
        Self::Ongoing,
        Self::Prepare(EndOfTransaction::Commit),
        Self::Prepare(EndOfTransaction::Abort),
        Self::Complete(EndOfTransaction::Commit),
        Self::Complete(EndOfTransaction::Abort),
    ];

    /// Returns Kafka's name of the state.
    pub fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Ongoing => "Ongoing",
            Self::Prepare(EndOfTransaction::Commit) => "PrepareCommit",
            Self::Prepare(EndOfTransaction::Abort) => "PrepareAbort",
            Self::Complete(EndOfTransaction::Commit) => "CompleteCommit",
            Self::Complete(EndOfTransaction::Abort) => "CompleteAbort",
        }
    }
}

/// The protocol of a transaction (KIP-890).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    /// The producer adds its partitions itself, and keeps its epoch from one transaction to the
    /// next.
    V1,
    /// The leaders of the partitions add them, and each transaction has an epoch of its own.
    V2,
}

impl Version {
    /// Returns the version that a number in a record or request stands for.
    pub fn from_number(number: i16) -> Self {
        if number >= 2 { Self::V2 } else { Self::V1 }
    }

    /// Returns the number that Kafka writes. Levels 0 and 1 are the same protocol, and Kafka writes
    /// 0 for it.
    pub fn number(self) -> i8 {
        match self {
            Self::V1 => 0,
            Self::V2 => 2,
        }
    }
}

/// A set of partitions, ordered by topic and index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Partitions(BTreeMap<Text, BTreeSet<i32>>);

impl Partitions {
    /// Adds a partition.
    pub fn insert(&mut self, topic: &Text, index: i32) {
        self.0.entry(topic.clone()).or_default().insert(index);
    }

    /// Removes the partitions of another set.
    pub(crate) fn remove_all(&mut self, other: &Self) {
        self.0.retain(|topic, indexes| {
            if let Some(removed) = other.0.get(topic) {
                indexes.retain(|index| !removed.contains(index));
            }
            !indexes.is_empty()
        });
    }

    /// Returns whether the set has a partition.
    pub fn contains(&self, topic: &str, index: i32) -> bool {
        self.0
            .get(topic)
            .is_some_and(|indexes| indexes.contains(&index))
    }

    /// Returns whether the set has no partition.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the topic and the index of each partition.
    pub fn iter(&self) -> impl Iterator<Item = (&Text, i32)> {
        self.0
            .iter()
            .flat_map(|(topic, indexes)| indexes.iter().map(move |index| (topic, *index)))
    }

    /// Returns each topic with the indexes of its partitions.
    pub fn by_topic(&self) -> impl Iterator<Item = (Text, Vec<i32>)> {
        self.0
            .iter()
            .map(|(topic, indexes)| (topic.clone(), indexes.iter().copied().collect()))
    }
}

impl<'a> Extend<(&'a Text, i32)> for Partitions {
    fn extend<T: IntoIterator<Item = (&'a Text, i32)>>(&mut self, partitions: T) {
        partitions
            .into_iter()
            .for_each(|(topic, index)| self.insert(topic, index));
    }
}

impl<'a> FromIterator<(&'a Text, i32)> for Partitions {
    fn from_iter<T: IntoIterator<Item = (&'a Text, i32)>>(partitions: T) -> Self {
        let mut set = Self::default();
        set.extend(partitions);
        set
    }
}

/// A transactional id's producer, and its present or last transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Transaction {
    /// The producer that owns the transactional id. While a transaction ends, this is what its
    /// markers carry.
    pub producer: Producer,
    /// The producer id of the previous transaction, or [`ProducerId::NONE`].
    pub previous_id: ProducerId,
    /// The producer id that takes over when the ending transaction has used up the epochs, or
    /// [`ProducerId::NONE`].
    pub next_id: ProducerId,
    /// The state of the transaction.
    pub state: State,
    /// The partitions that get a marker.
    pub partitions: Partitions,
    /// How long a transaction may be open.
    pub timeout_ms: i32,
    /// When the transaction began, in milliseconds since 1970; -1 in state [`State::Empty`].
    pub started_ms: i64,
    /// When the record was written, in milliseconds since 1970.
    pub updated_ms: i64,
    /// The protocol of the last change.
    pub version: Version,
}

impl Transaction {
    /// Whether the producer id has no further epoch for a client.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.producer.epoch.0 >= LAST_CLIENT_EPOCH
    }

    /// Whether the epoch is the one that no client may use.
    pub(crate) fn is_retired(&self) -> bool {
        self.producer.epoch.0 > LAST_CLIENT_EPOCH
    }

    /// The same producer id with the next epoch.
    pub(crate) fn bumped(&self) -> Producer {
        Producer {
            id: self.producer.id,
            epoch: ProducerEpoch(self.producer.epoch.0.saturating_add(1)),
        }
    }

    /// The producer that continues after the ending transaction.
    pub(crate) fn next_producer(&self) -> Producer {
        if self.next_id == ProducerId::NONE {
            self.producer
        } else {
            first_epoch(self.next_id)
        }
    }

    /// Whether the present producer id has just replaced that of `sent`, whose epochs were used up.
    pub(crate) fn has_replaced(&self, sent: Producer) -> bool {
        let is_new = self.producer.epoch.0 == 0 && self.previous_id != self.producer.id;
        is_new && sent.id == self.previous_id && sent.id.0 >= 0 && sent.epoch.0 >= LAST_CLIENT_EPOCH
    }

    /// Whether the transaction that ends or has just ended was that of `sent`, and its end changed
    /// the epoch.
    pub(crate) fn has_ended_epoch_of(&self, sent: Producer) -> bool {
        let is_previous_epoch = sent.id == self.producer.id
            && sent.epoch.0.checked_add(1) == Some(self.producer.epoch.0);
        matches!(self.state, State::Prepare(_) | State::Complete(_))
            && self.version == Version::V2
            && (is_previous_epoch || self.has_replaced(sent))
    }

    /// The abort of an open transaction by the coordinator. It bumps the epoch, so its markers
    /// follow the rules of version 2.
    pub(crate) fn fenced(&self, now_ms: i64) -> Self {
        Self {
            producer: self.bumped(),
            state: State::Prepare(EndOfTransaction::Abort),
            updated_ms: now_ms,
            version: Version::V2,
            ..self.clone()
        }
    }

    /// The state after all markers of `end` are written.
    pub(crate) fn completed(&self, end: EndOfTransaction, now_ms: i64) -> Self {
        Self {
            producer: self.next_producer(),
            previous_id: self.producer.id,
            next_id: ProducerId::NONE,
            state: State::Complete(end),
            partitions: Partitions::default(),
            updated_ms: now_ms,
            ..*self
        }
    }
}

pub(crate) fn first_epoch(id: ProducerId) -> Producer {
    Producer {
        id,
        epoch: ProducerEpoch(0),
    }
}
