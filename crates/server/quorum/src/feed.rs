//! The committed metadata, as a broker sees it.
//!
//! A broker reads metadata from a [`MetadataFeed`] alone, and does not know who fills it: this
//! node's member of the quorum, or an [`Observer`](crate::Observer) of other nodes' controllers.
use crate::raft_types::{Membership, StoredMembership};
use base::{LeaderEpoch, NodeId};
use metadata::{Changes, MetadataImage};
use std::sync::Arc;
use tokio::sync::watch;
use transport::Address;

/// The leading controller, and where it listens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerAt {
    /// The controller's `node.id`.
    pub id: NodeId,
    /// The epoch in which it leads.
    pub epoch: LeaderEpoch,
    /// Where the controller listens.
    pub address: Address,
}

/// Where the voters of a quorum are named, and whether they can change (KIP-853).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum VoterSet {
    /// Only the settings name them, as in Apache Kafka at `kraft.version` 0. The level can be
    /// raised.
    InSettings,
    /// The log names them, and some have no directory id, because they came from
    /// `controller.quorum.voters`.
    Fixed,
    /// The log names them with their directory ids: `kraft.version` 1.
    Dynamic,
}

impl VoterSet {
    pub(crate) fn of(membership: &Membership) -> Self {
        match membership
            .voter_ids()
            .map(|voter| voter.directory.is_nil())
            .max()
        {
            None => Self::InSettings,
            Some(true) => Self::Fixed,
            Some(false) => Self::Dynamic,
        }
    }

    /// A membership without a log id was never in the log (`kraft_version`).
    pub(crate) fn of_stored(stored: &StoredMembership) -> Self {
        if stored.log_id().is_none() {
            Self::InSettings
        } else {
            Self::of(stored.membership())
        }
    }
}

/// A handle. Clones read the same metadata.
#[derive(Clone, Debug)]
pub struct MetadataFeed {
    images: watch::Receiver<Arc<MetadataImage>>,
    controller: watch::Receiver<Option<ControllerAt>>,
    voter_set: watch::Receiver<VoterSet>,
}

impl MetadataFeed {
    pub(crate) fn new(
        images: watch::Receiver<Arc<MetadataImage>>,
        controller: watch::Receiver<Option<ControllerAt>>,
        voter_set: watch::Receiver<VoterSet>,
    ) -> Self {
        Self {
            images,
            controller,
            voter_set,
        }
    }

    /// Returns where the voters are named. The level of `kraft.version` follows from it.
    pub fn voter_set(&self) -> VoterSet {
        *self.voter_set.borrow()
    }

    /// The leading controller if it is another node. `None` if it is this one, or if none is known
    /// yet.
    pub fn controller(&self) -> Option<ControllerAt> {
        self.controller.borrow().clone()
    }

    /// Waits until another controller leads than `known`, and is known here.
    pub async fn other_controller(&self, known: Option<&ControllerAt>) -> Option<ControllerAt> {
        let mut controller = self.controller.clone();
        let other = controller
            .wait_for(|leader| leader.is_some() && leader.as_ref() != known)
            .await;
        other.ok().and_then(|leader| leader.clone())
    }

    /// The newest image that this node knows.
    pub fn image(&self) -> Arc<MetadataImage> {
        self.images.borrow().clone()
    }

    /// What changes from now on.
    pub fn changes(&self) -> ImageChanges {
        let mut images = self.images.clone();
        let seen = images.borrow_and_update().clone();
        ImageChanges { images, seen }
    }
}

/// What happened since the last call, in one step however much it was.
#[derive(Clone, Debug)]
pub struct ImageChanges {
    images: watch::Receiver<Arc<MetadataImage>>,
    seen: Arc<MetadataImage>,
}

/// The step from one committed image to a later one.
#[derive(Clone, Debug)]
pub struct ImageUpdate {
    /// The earlier image.
    pub before: Arc<MetadataImage>,
    /// The later image.
    pub image: Arc<MetadataImage>,
    /// Their differences.
    pub changes: Changes,
}

impl ImageChanges {
    /// The image against which the next changes are told.
    pub fn image(&self) -> &Arc<MetadataImage> {
        &self.seen
    }

    /// Tells everything that an empty image lacks, for a subscriber that starts from nothing.
    #[must_use]
    pub fn from_the_beginning(mut self) -> Self {
        self.seen = Arc::default();
        self.images.mark_changed();
        self
    }

    /// Waits for a newer image. `None` when the quorum has stopped.
    pub async fn next_image(&mut self) -> Option<Arc<MetadataImage>> {
        self.images.changed().await.ok()?;
        self.seen = self.images.borrow_and_update().clone();
        Some(self.seen.clone())
    }

    /// Like [`Self::next_image`], and finds the differences. A failover makes thousands of them.
    pub async fn next(&mut self) -> Option<ImageUpdate> {
        let before = self.seen.clone();
        let image = self.next_image().await?;
        let changes = Changes::between(&before, &image);
        Some(ImageUpdate {
            before,
            image,
            changes,
        })
    }
}
