//! Requests, replies and effects of a [`Shard`](crate::Shard).
use crate::{Inquiry, Partitions, Resolution, State, Transaction, Version};
use base::{LeaderEpoch, Offset, ProducerId};
use coordinator::{EndOfTransaction, Producer};
use std::{collections::BTreeSet, sync::Arc};
use wire::Text;

/// What a shard can be asked.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Request {
    /// A request of a producer, or of a partition's leader for it.
    Act {
        /// The transactional id.
        id: Text,
        /// What is requested.
        action: Action,
        /// An unused producer id, after [`Error::NeedsProducerId`](crate::Error::NeedsProducerId).
        spare_id: Option<ProducerId>,
    },
    /// All markers of a [`WriteMarkers`] are committed. The reply is [`Reply::Done`].
    MarkersWritten {
        /// The transactional id.
        id: Text,
        /// The producer in the markers.
        producer: Producer,
    },
    /// DescribeTransactions for one transactional id. The reply is [`Reply::Described`].
    Describe(Text),
    /// Asks what became of a transaction that is open in a partition. The reply is
    /// [`Reply::Resolved`].
    Resolve(Inquiry),
    /// The shard's partition may have lost its tail at this time, in milliseconds since 1970. The
    /// reply is [`Reply::Done`].
    TailLost(i64),
    /// One page of ListTransactions. The reply is [`Reply::Listed`].
    List {
        /// Which transactions are listed.
        filter: Arc<Filter>,
        /// [`Page::next`] of the previous page.
        after: Option<Text>,
    },
}

/// What a producer does with its transactional id.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Action {
    /// InitProducerId. The reply is [`Reply::Producer`].
    Init(Init),
    /// Adds partitions, and begins a transaction if none is open. The reply is [`Reply::Done`].
    Add(Producer, Partitions, Version),
    /// Checks whether partitions are in the open transaction. The reply is [`Reply::Missing`].
    Verify(Producer, Partitions),
    /// EndTxn. The reply is [`Reply::Producer`].
    End(Producer, EndOfTransaction, Version),
}

/// The arguments of InitProducerId.
#[derive(Clone, Copy, Debug)]
pub struct Init {
    /// How long the producer's transactions may be open.
    pub timeout_ms: i32,
    /// The id and epoch of a producer that recovers from an error (KIP-360). `None` fences every
    /// other producer.
    pub current: Option<Producer>,
}

/// The response to a [`Request`] that succeeded.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reply {
    /// There is nothing to report.
    Done,
    /// The id and epoch that the producer continues with.
    Producer(Producer),
    /// The partitions that are not in the open transaction.
    Missing(Partitions),
    /// The state of a transactional id.
    Described(Transaction),
    /// A page of transactional ids.
    Listed(Page),
    /// What the leader of the partition must do.
    Resolved(Resolution),
}

/// The filters of ListTransactions.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Filter {
    /// Lists only these states. `None` lists all.
    pub states: Option<Vec<State>>,
    /// Lists only these producer ids. An empty set lists all.
    pub producer_ids: BTreeSet<ProducerId>,
    /// Lists only transactions that began more than this many milliseconds ago (KIP-994).
    pub min_duration_ms: Option<i64>,
}

impl Filter {
    pub(crate) fn matches(&self, transaction: &Transaction, now_ms: i64) -> bool {
        self.states
            .as_ref()
            .is_none_or(|states| states.contains(&transaction.state))
            && (self.producer_ids.is_empty()
                || self.producer_ids.contains(&transaction.producer.id))
            && self
                .min_duration_ms
                .is_none_or(|ms| now_ms.saturating_sub(transaction.started_ms) > ms)
    }
}

/// A part of the transactional ids that match a [`Filter`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Page {
    /// The matches. A page may have none although more follow.
    pub listings: Vec<Listing>,
    /// Where the next page begins, or `None` after the last one.
    pub next: Option<Text>,
}

/// One line of ListTransactions.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Listing {
    /// The transactional id.
    pub id: Text,
    /// The producer id that owns it.
    pub producer_id: ProducerId,
    /// The state of its transaction.
    pub state: State,
}

/// The control record that ends a transaction in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Marker {
    /// The producer whose transaction ends.
    pub producer: Producer,
    /// Commit or abort.
    pub end: EndOfTransaction,
    /// The leader epoch of the coordinator's partition. A partition refuses markers of earlier
    /// coordinators.
    pub coordinator_epoch: LeaderEpoch,
    /// With [`Version::V2`], the marker cannot end a transaction that has the marker's own epoch
    /// (KIP-1228).
    pub version: Version,
}

/// The effect of a prepared transaction: the shell writes its markers, and then sends
/// [`Request::MarkersWritten`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WriteMarkers {
    /// The transactional id.
    pub id: Text,
    /// The producer in the markers.
    pub producer: Producer,
    /// Commit or abort.
    pub end: EndOfTransaction,
    /// The protocol of the markers.
    pub version: Version,
    /// The partitions that get a marker.
    pub partitions: Partitions,
    /// The same without those that were only reserved. These are enough if the decision was
    /// committed in the shard's own leader epoch.
    pub used: Partitions,
    /// The high watermark that the coordinator's partition must reach first. A loaded decision may
    /// not be committed yet.
    pub after: Offset,
}

impl WriteMarkers {
    pub(crate) fn new(
        id: &Text,
        transaction: &Transaction,
        end: EndOfTransaction,
        after: Offset,
    ) -> Self {
        let Transaction {
            producer, version, ..
        } = *transaction;
        Self {
            id: id.detached(),
            producer,
            end,
            version,
            partitions: transaction.partitions.clone(),
            used: transaction.partitions.clone(),
            after,
        }
    }

    /// Returns the partitions that need the marker, once the decision is committed. `present_epoch`
    /// is that of the coordinator's partition, if this broker still leads it.
    ///
    /// If a later epoch has committed the decision, another leader may have admitted a reserved
    /// partition before that.
    pub fn targets(
        &self,
        coordinator_epoch: LeaderEpoch,
        present_epoch: Option<LeaderEpoch>,
    ) -> &Partitions {
        if present_epoch == Some(coordinator_epoch) {
            &self.used
        } else {
            &self.partitions
        }
    }

    /// Returns the marker that a coordinator with this epoch writes.
    pub fn marker(&self, coordinator_epoch: LeaderEpoch) -> Marker {
        Marker {
            producer: self.producer,
            end: self.end,
            coordinator_epoch,
            version: self.version,
        }
    }
}
