//! What the leader of a partition knows of its followers, and learns from their fetches.
use super::{Partition, storage_error_code};
use crate::partitions::{log_ends::WholeLog, waiters::Waiter};
use ::metadata::MetadataImage;
use base::{BrokerEpoch, NodeId, Offset};
use protocol::ErrorCode;
use replication::{
    EpochEnd, FetchPosition, GapVerdict, InSyncReplica, Mismatch, Progress, Registration,
};
use std::{
    ops::Range,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Instant,
};
use storage::{AbandonedOffsets, Gap};

impl Partition {
    /// Records that a follower has everything before the position that it fetches from. Returns
    /// where its log diverges from this one, if it does.
    ///
    /// `request` numbers the follower's requests in the order of their arrival.
    pub(crate) fn fetched(
        &self,
        (follower, request): (InSyncReplica, u64),
        takes_extents: bool,
        position: &FetchPosition,
        image: &MetadataImage,
    ) -> Result<Option<EpochEnd>, ErrorCode> {
        let registration = |id| {
            let broker = image.broker(id)?;
            Some(Registration {
                epoch: broker.epoch,
                is_active: broker.is_active(),
            })
        };

        if follower.epoch != BrokerEpoch::NONE
            && registration(follower.broker).is_some_and(|known| follower.epoch < known.epoch)
        {
            // The follower sent this request before it restarted, and may have lost records since.
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }

        let mut position_check = Ok(());
        let mut has_new_log_start = false;
        let leads = self.update(|leader| {
            let is_replica = leader.partition().replicas.contains(&follower.broker);
            let fetch = match is_replica {
                true => leader.accept(follower, position, &WholeLog(&self.log)),
                // It may know of a reassignment that is not known here yet.
                false => Err(Mismatch::UnknownLeaderEpoch),
            };
            let fetch = fetch.and_then(|fetch| {
                leader.check_abandoned(follower.broker, position, self.log.earliest_offset())?;
                Ok(fetch)
            });

            match fetch {
                Ok(fetch) => {
                    let start = leader.log_start_of(follower.broker);
                    let fetch = fetch.in_request(request).taking_extents(takes_extents);
                    let progress = leader.fetched(&fetch, &registration, Instant::now());
                    has_new_log_start = leader.log_start_of(follower.broker) != start;
                    progress
                }
                Err(mismatch) => {
                    position_check = Err(mismatch);
                    Progress::default()
                }
            }
        });

        if has_new_log_start {
            // DeleteRecords waits for the log start offsets of the followers.
            self.waiters.wake_all();
        }

        match position_check {
            _ if !leads => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            Ok(()) => Ok(None),
            Err(Mismatch::Diverging(end)) => Ok(Some(end)),
            Err(Mismatch::FencedLeaderEpoch) => Err(ErrorCode::FENCED_LEADER_EPOCH),
            Err(Mismatch::UnknownLeaderEpoch) => Err(ErrorCode::UNKNOWN_LEADER_EPOCH),
            Err(Mismatch::OffsetOutOfRange) => Err(ErrorCode::OFFSET_OUT_OF_RANGE),
        }
    }

    /// Gives up lost records, so that a follower can skip them. Fails while another replica may
    /// have them.
    pub(crate) fn abandon(
        &self,
        Gap { from, to }: Gap,
        follower: NodeId,
    ) -> Result<AbandonedOffsets, ErrorCode> {
        let (verdict, decided_in) = {
            let mut leader = self.leader.lock();
            let leader = leader.as_mut().ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
            let verdict = leader.reached_gap(follower, from..to, Instant::now());
            (verdict, leader.partition().leader_epoch)
        };

        let partition = self.log.partition();
        if let GapVerdict::WaitFor(replica) = verdict {
            if self.awaited_replicas.lock().insert(replica) {
                tracing::warn!(%partition, %from, %to, %replica, "followers wait for a replica that may have records which this leader has lost; if its broker is gone for good, unregister it");
            }
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }

        let offsets = AbandonedOffsets {
            from,
            to,
            decided_in,
        };
        let is_new = self
            .log
            .abandon(offsets)
            .map_err(|error| storage_error_code(&error))?;
        if is_new {
            tracing::error!(%partition, %from, %to, "no replica has brought these lost records, so all go on without them");
        }
        Ok(offsets)
    }

    /// Like [`Self::watch`], for a follower, which waits for the log end offset.
    pub(crate) fn watch_end(&self, waiter: &Arc<Waiter>, number: usize) {
        self.followers.for_appends.register(waiter, number);
    }

    /// Like [`Self::watch_end`], but appends do not wake the follower.
    pub(crate) fn watch_uploads(&self, waiter: &Arc<Waiter>, number: usize) {
        self.followers.for_uploads.register(waiter, number);
    }

    pub(crate) fn wake_followers(&self) {
        self.followers.wake_all();
    }

    /// Returns the offsets of the newest markers, which wait for no upload.
    pub(crate) fn last_markers(&self) -> Range<Offset> {
        self.last_markers.lock().clone()
    }

    pub(super) fn note_marker(&self, offset: Offset) {
        let mut markers = self.last_markers.lock();
        if markers.end != offset {
            markers.start = offset;
        }
        markers.end = offset.next();
        drop(markers);

        self.followers.for_uploads.wake_all();
    }

    /// Whether there are other replicas.
    pub(crate) fn has_followers(&self) -> bool {
        self.has_followers.load(Relaxed)
    }

    /// Proposes to remove followers from the in-sync replicas that have lagged for too long.
    pub(crate) fn check_followers(&self, now: Instant) {
        if self.has_followers() {
            self.update(|leader| leader.tick(now));
        }
    }

    pub(crate) fn is_in_sync(&self, replica: NodeId) -> bool {
        self.leader
            .lock()
            .as_ref()
            .is_some_and(|leader| leader.partition().isr.contains(&replica))
    }

    /// Whether another replica could lead at once.
    pub(crate) fn has_others_in_sync(&self) -> bool {
        self.leader
            .lock()
            .as_ref()
            .is_some_and(|leader| leader.partition().isr.len() > 1)
    }

    /// Whether every other replica that could lead has fetched from this one since that time.
    pub(crate) fn all_fetched_since(&self, time: Instant) -> bool {
        self.leader
            .lock()
            .as_ref()
            .is_some_and(|leader| leader.all_fetched_since(time))
    }

    /// Makes the followers' next fetches count for this partition. Their sessions leave it out
    /// while it has no new records.
    pub(crate) fn include_in_next_fetches(&self) {
        self.followers.mark_all();
    }

    /// The offset below which no live replica has records any more. `None` while one has not said
    /// that, or another broker leads.
    pub(crate) fn low_watermark(&self, image: &MetadataImage) -> Option<Offset> {
        let is_alive = |id| image.broker(id).is_some_and(|broker| !broker.fenced);
        self.leader
            .lock()
            .as_ref()?
            .low_watermark(self.log.earliest_offset(), is_alive)
    }

    pub(crate) fn set_throttled(&self, is_throttled: bool) {
        self.is_throttled.store(is_throttled, Relaxed);
    }

    /// Whether the throttle limits what a follower gets. It never does for one that producers wait
    /// for.
    pub(crate) fn throttles(&self, follower: NodeId) -> bool {
        self.is_throttled.load(Relaxed)
            && self
                .leader
                .lock()
                .as_ref()
                .is_some_and(|leader| !leader.waits_for(follower))
    }

    /// Another replica in this rack that a consumer should read from at an offset. `None` if the
    /// leader is as near (KIP-392).
    pub(crate) fn nearest(
        &self,
        rack: &str,
        offset: Offset,
        image: &MetadataImage,
        serves_tier: impl Fn(NodeId) -> bool,
    ) -> Option<NodeId> {
        // A follower may have deleted whatever is in the tier.
        let needed_tier = self.remote().filter(|remote| {
            remote
                .manifest()
                .is_none_or(|manifest| offset < manifest.end)
        });
        if needed_tier.is_some_and(|remote| !remote.is_readable_by_followers(self.leader_epoch())) {
            return None;
        }

        let is_in_rack = |id: NodeId| {
            image
                .broker(id)
                .is_some_and(|broker| broker.is_active() && broker.rack.as_deref() == Some(rack))
        };
        let leader = self.leader.lock();
        let leader = leader.as_ref().filter(|leader| !is_in_rack(leader.me()))?;

        // The most advanced replica wins, and among equals the lowest id.
        let near = leader
            .readable_at(offset)
            .filter(|(id, _)| is_in_rack(*id) && (needed_tier.is_none() || serves_tier(*id)));
        near.max_by_key(|(id, end)| (*end, std::cmp::Reverse(*id)))
            .map(|(id, _)| id)
    }
}
