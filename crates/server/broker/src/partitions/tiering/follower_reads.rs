//! Lets a follower serve the tier to the consumers in its rack.
//!
//! It reads its leader's manifest when a consumer needs it. It never reports damage or a deleted
//! offset: the consumer goes back to the leader, which decides. After a failure, the follower's
//! fetches tell all leaders to keep such consumers for a while.
use super::{READER_THREAD, RemoteLog, TierRecords, Tiering};
use crate::{cluster::bucket_guard::Standing, partitions::replication_state::OFFER_MARGIN};
use base::LeaderEpoch;
use config::ReplicaSelector;
use std::{
    sync::Arc,
    task::{Context, Poll, Waker},
    time::{Duration, Instant},
};
use storage::Read;
use tier::Manifest;

/// How long the leaders serve the tier after a failure here.
const FAILURE_PAUSE: Duration = Duration::from_secs(60);
/// How long a follower's fetch may take to reach its leader.
const TRANSIT_TIME: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) enum FollowerManifest {
    #[default]
    Missing,
    Loading,
    Loaded(Arc<Manifest>),
}

impl Tiering {
    /// Returns whether a fetch tells its leader that this broker serves the tier.
    pub(crate) fn offer_to_leader(&self) -> bool {
        let serves = self.serves_as_follower();
        if serves {
            *self.last_offer.lock() = Some(Instant::now());
        }
        serves
    }

    /// While this holds, a consumer waits here instead of being refused. The leader would send it
    /// back at once, and after some of these rounds librdkafka can take this broker for the leader,
    /// and read nothing more.
    fn leader_may_rely_on_offer(&self) -> bool {
        // This must outlast the offer at the leader, which counts from the arrival of the fetch.
        let fetch_wait = self.node.config.replication.replica_fetch_wait_max_ms;
        let lifetime = TRANSIT_TIME + fetch_wait + OFFER_MARGIN;

        let last_offer = *self.last_offer.lock();
        last_offer.is_some_and(|at| at.elapsed() < lifetime)
    }

    /// Whether this broker serves the tier of the partitions that it follows.
    fn serves_as_follower(&self) -> bool {
        self.node.config.replication.replica_selector_class == Some(ReplicaSelector::RackAware)
            && self.guard.standing() == Standing::Owner
            && !self.guard.had_old_disk()
            && !self.is_slow()
            && self
                .last_follower_failure
                .lock()
                .is_none_or(|at| at.elapsed() >= FAILURE_PAUSE)
    }
}

impl RemoteLog {
    /// Whether this leader may send consumers of the tier to its followers.
    pub(crate) fn is_readable_by_followers(&self, epoch: LeaderEpoch) -> bool {
        !self.is_compacted()
            && self
                .manifest()
                .is_some_and(|manifest| manifest.leader_epoch == epoch)
    }

    /// Like [`Self::try_read`]. Returns `None` if the consumer must ask the leader.
    pub(crate) fn try_read_as_follower(
        self: &Arc<Self>,
        read: Read,
        epoch: LeaderEpoch,
    ) -> Option<Poll<TierRecords>> {
        if self.is_compacted() {
            return None;
        }

        let wait_or_refuse = || {
            self.tiering
                .leader_may_rely_on_offer()
                .then_some(Poll::Pending)
        };
        if !self.tiering.serves_as_follower() {
            return wait_or_refuse();
        }

        let mut state = self.follower_manifest.lock();
        let manifest = match &*state {
            FollowerManifest::Loaded(manifest) if read.from < manifest.end => manifest.clone(),
            FollowerManifest::Loading => return Some(Poll::Pending),
            FollowerManifest::Loaded(_) | FollowerManifest::Missing => {
                *state = FollowerManifest::Loading;
                self.tiering.spawn(
                    READER_THREAD,
                    Box::pin(self.clone().load_as_follower(epoch)),
                );
                return Some(Poll::Pending);
            }
        };
        drop(state);

        let mut reading = self.read_in(manifest, read);
        match reading
            .as_mut()
            .poll(&mut Context::from_waker(Waker::noop()))
        {
            Poll::Pending => Some(Poll::Pending),
            Poll::Ready(Ok(records)) => Some(Poll::Ready(records)),
            Poll::Ready(Err(error)) => {
                self.leave_reads_to_leader(&error.to_string());
                wait_or_refuse()
            }
        }
    }

    /// With an outdated manifest, a consumer could get a value and then miss its tombstone. So only
    /// the leader serves such a topic.
    fn is_compacted(&self) -> bool {
        self.config().cleanup_policy.compact
    }

    async fn load_as_follower(self: Arc<Self>, epoch: LeaderEpoch) {
        let local_start = self.log.log_start_offset();
        match self.load_manifest_of(epoch).await {
            Ok(Some(manifest)) if manifest.end >= local_start => {
                *self.follower_manifest.lock() = FollowerManifest::Loaded(Arc::new(manifest));
            }
            Ok(_) => self.leave_reads_to_leader("the leader has not taken the tier over"),
            Err(error) => self.leave_reads_to_leader(&error.to_string()),
        }
        self.wake_readers();
    }

    fn leave_reads_to_leader(&self, reason: &str) {
        *self.tiering.last_follower_failure.lock() = Some(Instant::now());
        *self.follower_manifest.lock() = FollowerManifest::Missing;
        tracing::info!(partition = %self.log.partition(), reason, "this follower leaves reads of the remote tier to the leaders for a minute");
    }
}
