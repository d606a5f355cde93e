//! The leader's side of a partition: which records are committed, and which replicas are in sync.
//!
//! A follower's fetch names the offset after its last record. From these offsets come
//!
//! - the **high watermark**: the lowest of them among all replicas that may lead next (module
//!   `isr`), and the leader's own;
//! - proposals to the controller: a follower that has reached the high watermark joins the ISR, one
//!   that was not caught up for `replica.lag.time.max.ms` leaves it.
//!
//! One proposal is under way at a time. The caller sends it until it knows the outcome:
//! [`Leader::decided`] or [`Leader::refused`].
//!
//! A leader lives for one leader epoch; the next epoch makes a new one, also on the same broker.
//! What the followers have is unknown at first, so the high watermark waits for the first fetch of
//! each.
use crate::{
    FetchPosition, InSyncReplica, IsrChange, LogEnds, Mismatch, Partition,
    divergence::{compare, is_proven},
    isr::Isr,
};
use base::{BrokerEpoch, CollectOrdered, NodeId, Offset};
use planted::planted;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

mod gaps;
#[cfg(test)]
mod tests;

pub use gaps::GapVerdict;

/// What decides whether replicas are in sync, and whether they are enough.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// `min.insync.replicas`.
    pub min_in_sync_replicas: usize,
    /// `replica.lag.time.max.ms`: how long a follower may be behind and stay in sync.
    pub lag_time_max: Duration,
}

/// A broker as the metadata knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Registration {
    /// The broker epoch of the current registration.
    pub epoch: BrokerEpoch,
    /// Neither fenced nor shutting down.
    pub is_active: bool,
}

/// Finds the registration of a broker.
pub type Brokers<'a> = dyn Fn(NodeId) -> Option<Registration> + 'a;

/// A follower's fetch that fits the leader's log, from [`Leader::accept`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerFetch {
    from: InSyncReplica,
    offset: Offset,
    log_start: Offset,
    /// Whether the follower has the leader's records before `offset`, and no others.
    is_proven: bool,
    request: u64,
    takes_extents: bool,
}

impl FollowerFetch {
    /// Says whether the follower gets its records [through a bucket](crate::relay).
    #[must_use]
    pub fn taking_extents(self, takes_extents: bool) -> Self {
        Self {
            takes_extents,
            ..self
        }
    }

    /// Numbers the fetch by the arrival of its request. A request can still wait at the leader when
    /// the follower has given it up and sent others. Its offset is outdated then, and says nothing.
    #[must_use]
    pub fn in_request(self, request: u64) -> Self {
        Self { request, ..self }
    }
}

/// What has changed, and what the caller must do.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use = "the high watermark must be published and the proposal sent"]
pub struct Progress {
    /// The high watermark, if it has moved.
    pub high_watermark: Option<Offset>,
    /// To be sent to the controller.
    pub propose: Option<IsrChange>,
}

/// The decisions of a partition's leader during one leader epoch.
#[derive(Clone, Debug)]
pub struct Leader {
    me: InSyncReplica,
    settings: Settings,
    isr: Isr,
    followers: BTreeMap<NodeId, FollowerState>,
    /// Where this leader began to append.
    epoch_start: Offset,
    elected_at: Instant,
    /// The end of what may be acknowledged.
    end: Offset,
    high_watermark: Offset,
    gaps: gaps::Gaps,
}

#[derive(Clone, Copy, Debug)]
struct FollowerState {
    epoch: BrokerEpoch,
    /// `None` until it has fetched from this leader.
    end: Option<Offset>,
    /// Its log start offset; `None` until it has fetched from this leader.
    log_start: Option<Offset>,
    /// When it fetched last, and where the leader's log ended then.
    last_fetch: Option<(Instant, Offset)>,
    /// An earlier end of the leader's log that it has not reached yet, and the time of that end.
    target: Option<(Instant, Offset)>,
    /// When its request before that was last read.
    fetch_before: Option<Instant>,
    /// The latest time at which it had everything.
    caught_up_at: Option<Instant>,
    /// Outside the ISR, but about to join.
    is_joining: bool,
    /// The number of its newest request.
    request: u64,
}

impl FollowerState {
    fn new(epoch: BrokerEpoch, caught_up_at: Option<Instant>) -> Self {
        Self {
            epoch,
            end: None,
            log_start: None,
            last_fetch: None,
            target: None,
            fetch_before: None,
            caught_up_at,
            is_joining: false,
            request: 0,
        }
    }

    fn fetched(&mut self, offset: Offset, leader_end: Offset, now: Instant) {
        let caught_up_at = match self.last_fetch {
            _ if offset >= leader_end => Some(now),
            // It has all that there was at its last fetch. Under load nobody ever has all that
            // there is.
            Some((at, end)) if offset >= end => Some(at),
            _ => None,
        };
        self.caught_up_at = self.caught_up_at.max(caught_up_at);
        self.last_fetch = Some((now, leader_end));
        self.end = Some(offset);
    }

    /// Uploads trail the log, so under steady load a follower that waits for them never has all
    /// that there was at its last fetch. So one end is remembered until the follower reaches it.
    fn advance_target(&mut self, offset: Offset, leader_end: Offset, now: Instant) {
        if let Some((at, _)) = self.target.take_if(|(_, end)| offset >= *end) {
            self.caught_up_at = self.caught_up_at.max(Some(at));
        }
        self.target.get_or_insert((now, leader_end));
    }

    fn is_caught_up(&self, leader_end: Offset, now: Instant, lag_time_max: Duration) -> bool {
        self.end.is_some_and(|end| end >= leader_end)
            || self.caught_up_at.is_some_and(|at| now <= at + lag_time_max)
    }
}

impl Leader {
    /// Begins a leader epoch at the end of the log.
    ///
    /// `me` is this broker with its present registration. The high watermark is the log's, and may
    /// move with the first event. Members of the ISR have `replica.lag.time.max.ms` to fetch for
    /// the first time.
    pub fn new(
        me: InSyncReplica,
        partition: Partition,
        log: &impl LogEnds,
        settings: Settings,
        now: Instant,
    ) -> Self {
        let followers = partition.isr.iter().filter(|&&member| member != me.broker);
        let state = FollowerState::new(BrokerEpoch::NONE, Some(now));
        Self {
            me,
            settings,
            followers: followers.map(|&member| (member, state)).collect_map(),
            isr: Isr::new(partition),
            epoch_start: log.end(),
            elected_at: now,
            end: log.durable_end(),
            high_watermark: log.high_watermark(),
            gaps: gaps::Gaps::default(),
        }
    }

    /// This broker.
    pub fn me(&self) -> NodeId {
        self.me.broker
    }

    /// What the controller has decided, as far as it is known here.
    pub fn partition(&self) -> &Partition {
        self.isr.partition()
    }

    /// The proposal that waits for the controller's answer.
    pub fn proposed(&self) -> Option<&IsrChange> {
        self.isr.proposed()
    }

    /// Returns the offset below which all records are committed.
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Where this leader began to append.
    pub fn epoch_start(&self) -> Offset {
        self.epoch_start
    }

    /// The offset that ListOffsets "latest" answers with.
    ///
    /// `None` until this leader has committed everything that it found in its log: an earlier
    /// leader may have shown consumers more than this high watermark. The answer is then
    /// OFFSET_NOT_AVAILABLE.
    pub fn latest_offset(&self) -> Option<Offset> {
        (self.high_watermark >= self.epoch_start).then_some(self.high_watermark)
    }

    /// Whether records can be committed. If not, a produce with `acks=all` gets NOT_ENOUGH_REPLICAS
    /// before it is written.
    pub fn has_enough_replicas(&self) -> bool {
        let partition = self.isr.partition();
        // No setting asks for more replicas than there are.
        partition.isr.len()
            >= self
                .settings
                .min_in_sync_replicas
                .min(partition.replicas.len())
    }

    /// Takes note that the leader's log ends at `end` now. With durability `flush`, that is the end
    /// of what the disk has.
    pub fn appended(&mut self, end: Offset) -> Progress {
        // Two threads may report in another order than they appended in.
        self.end = self.end.max(end);
        self.progress(None)
    }

    /// Judges a follower's fetch. Only one that fits says anything about what the follower has.
    ///
    /// # Errors
    /// Names what to answer instead of records.
    pub fn accept(
        &self,
        from: InSyncReplica,
        position: &FetchPosition,
        log: &impl LogEnds,
    ) -> Result<FollowerFetch, Mismatch> {
        compare(position, self.partition().leader_epoch, log)?;
        let FetchPosition {
            offset, log_start, ..
        } = *position;
        Ok(FollowerFetch {
            from,
            offset,
            log_start,
            is_proven: is_proven(position, log),
            request: 0,
            takes_extents: false,
        })
    }

    /// The in-sync followers that a consumer could read from at an offset, with the ends of their
    /// logs.
    pub fn readable_at(&self, offset: Offset) -> impl Iterator<Item = (NodeId, Offset)> {
        let in_sync = self
            .followers
            .iter()
            .filter(|(id, _)| self.isr.contains(**id));
        in_sync.filter_map(move |(id, follower)| {
            let end = follower.end.filter(|end| *end >= offset)?;
            follower
                .log_start
                .filter(|start| *start <= offset)
                .map(|_| (*id, end))
        })
    }

    /// Whether the high watermark waits for a follower. Such a follower must not be throttled.
    pub fn waits_for(&self, follower: NodeId) -> bool {
        self.isr.counted().contains(&follower)
            || self
                .followers
                .get(&follower)
                .is_some_and(|state| state.is_joining)
    }

    /// Whether another replica can lead with records that this one has lost: it is in sync or
    /// eligible, or has not had `replica.lag.time.max.ms` to come back since the election, as after
    /// a restart of all brokers.
    pub fn expects_successor(&self, now: Instant) -> bool {
        let Partition {
            isr,
            replicas,
            eligible_leader_replicas,
            ..
        } = self.partition();
        isr.len() > 1
            || eligible_leader_replicas
                .iter()
                .flatten()
                .any(|id| replicas.contains(id))
            || replicas.len() > 1
                && now.saturating_duration_since(self.elected_at) < self.settings.lag_time_max
    }

    /// Whether records can be committed without any follower.
    pub fn can_commit_alone(&self) -> bool {
        self.settings.min_in_sync_replicas <= 1
    }

    /// Returns how many offsets a follower lacked at its last fetch, counted from the present end
    /// of the log. `None` if it has not fetched from this leader.
    pub fn lag_of(&self, follower: NodeId) -> Option<i64> {
        self.followers
            .get(&follower)?
            .end
            .map(|end| (self.end - end).max(0))
    }

    /// Returns when a follower last had all records, if it ever had for this leader.
    pub fn caught_up_at(&self, follower: NodeId) -> Option<Instant> {
        self.followers.get(&follower)?.caught_up_at
    }

    /// Where a follower's log begins, as it has said.
    pub fn log_start_of(&self, follower: NodeId) -> Option<Offset> {
        self.followers.get(&follower)?.log_start
    }

    /// Whether every other replica that could lead has fetched twice since then. So none of them
    /// had begun to lead. The first fetch can have been under way for long. The second one answers
    /// what this leader has said meanwhile.
    pub fn all_fetched_since(&self, time: Instant) -> bool {
        let partition = self.partition();
        let eligible = partition.eligible_leader_replicas.iter().flatten();
        let mut others = partition
            .isr
            .iter()
            .chain(eligible)
            .filter(|id| **id != self.me.broker);
        others.all(|id| {
            let follower = self.followers.get(id);
            follower
                .and_then(|follower| follower.fetch_before)
                .is_some_and(|at| at > time)
        })
    }

    /// The offset below which no replica has records any more whose broker is alive. `None` while
    /// one has not said that.
    pub fn low_watermark(
        &self,
        own_start: Offset,
        is_alive: impl Fn(NodeId) -> bool,
    ) -> Option<Offset> {
        let others = self
            .partition()
            .replicas
            .iter()
            .filter(|&&id| id != self.me.broker && is_alive(id));
        let mut starts = others.map(|id| {
            self.followers
                .get(id)
                .and_then(|follower| follower.log_start)
        });
        starts.try_fold(own_start, |lowest, start| {
            start.map(|start| lowest.min(start))
        })
    }

    /// Takes note of what a follower has.
    pub fn fetched(
        &mut self,
        fetch: &FollowerFetch,
        brokers: &Brokers<'_>,
        now: Instant,
    ) -> Progress {
        let FollowerFetch {
            from,
            offset,
            log_start,
            is_proven,
            request,
            takes_extents,
        } = *fetch;

        let registration = brokers(from.broker);
        let known = self
            .followers
            .get(&from.broker)
            .map(|follower| follower.epoch);
        let newest = known.max(registration.map(|registration| registration.epoch));
        let is_follower =
            from.broker != self.me.broker && self.partition().replicas.contains(&from.broker);

        // A fetch from before the broker's restart may arrive late, and speak of records that the
        // broker has lost.
        if !is_follower || !is_proven || newest.is_some_and(|newest| from.epoch < newest) {
            return Progress::default();
        }

        let is_eligible = registration
            == Some(Registration {
                epoch: from.epoch,
                is_active: true,
            });
        let follower = self
            .followers
            .entry(from.broker)
            .or_insert_with(|| FollowerState::new(from.epoch, None));
        if follower.epoch != from.epoch {
            // A member of the ISR keeps the time that it was given for its first fetch.
            let first = follower.epoch == BrokerEpoch::NONE;
            *follower = FollowerState::new(from.epoch, follower.caught_up_at.filter(|_| first));
        }

        if request < follower.request {
            return Progress::default();
        }
        // A request that waits is read again, which proves nothing new about its sender.
        if request > follower.request {
            follower.fetch_before = follower.last_fetch.map(|(at, _)| at);
        }
        follower.request = request;
        follower.fetched(offset, self.end, now);
        if takes_extents && self.isr.contains(from.broker) {
            follower.advance_target(offset, self.end, now);
        }
        follower.log_start = Some(log_start);
        follower.is_joining = is_eligible
            && !self.isr.contains(from.broker)
            && follower.is_caught_up(self.end, now, self.settings.lag_time_max);

        let propose = match offset < self.high_watermark && self.isr.contains(from.broker) {
            // It has lost committed records, and must not lead.
            true => self.propose_without_laggards(now),
            false if is_eligible => self.propose_new_member(from.broker, offset),
            false => None,
        };
        self.progress(propose)
    }

    /// Looks for followers that are behind for too long. Once in half of `replica.lag.time.max.ms`
    /// is often enough.
    pub fn tick(&mut self, now: Instant) -> Progress {
        let end = self.end;
        let lag_time_max = self.settings.lag_time_max;
        for follower in self.followers.values_mut() {
            if follower.end.is_some_and(|follower_end| follower_end >= end) {
                // Nothing has come that it could fetch. From the next record on, its time counts.
                follower.caught_up_at = Some(now);
            }
            follower.is_joining &= follower.is_caught_up(end, now, lag_time_max);
        }
        let propose = self.propose_without_laggards(now);
        self.progress(propose)
    }

    /// Takes over what the controller has decided: the answer to AlterPartition, or the metadata.
    /// What is older than what is known changes nothing, so the two may come in any order. So does
    /// another leader epoch: that is another leader.
    pub fn decided(&mut self, partition: &Partition) -> Progress {
        self.isr.decided(partition);
        let Partition { replicas, isr, .. } = self.isr.partition();
        self.followers.retain(|id, follower| {
            follower.is_joining &= !isr.contains(id);
            replicas.contains(id)
        });
        self.progress(None)
    }

    /// Forgets a proposal that the controller has refused and will never carry out:
    /// INELIGIBLE_REPLICA or OPERATION_NOT_ATTEMPTED.
    ///
    /// Do not call this while an earlier copy of the proposal may still be under way, because that
    /// one may be accepted. After other errors the proposal stays: newer metadata is about to come,
    /// or the controller must be asked again.
    pub fn refused(&mut self, change: &IsrChange) -> Progress {
        self.isr.withdraw(change);
        // The controller knows better than the metadata here who is alive. The next fetch tries
        // again.
        for replica in &change.isr {
            if let Some(follower) = self.followers.get_mut(&replica.broker) {
                follower.is_joining = false;
            }
        }
        self.progress(None)
    }

    /// Takes over changed settings of the topic.
    pub fn configure(&mut self, settings: Settings) -> Progress {
        self.settings = settings;
        self.progress(None)
    }

    fn propose_new_member(&mut self, broker: NodeId, end: Offset) -> Option<IsrChange> {
        let is_complete = end >= self.high_watermark && end >= self.epoch_start;
        if !is_complete || self.isr.contains(broker) || self.isr.proposed().is_some() {
            return None;
        }
        let members = self.isr.partition().isr.iter().copied().chain([broker]);
        let members = members.map(|member| self.in_sync(member)).collect();
        Some(self.isr.propose(members))
    }

    fn propose_without_laggards(&mut self, now: Instant) -> Option<IsrChange> {
        if self.isr.proposed().is_some() {
            return None;
        }
        let isr = &self.isr.partition().isr;
        let is_in_sync = |member: &NodeId| {
            let follower = self.followers.get(member);
            let lag_time_max = self.settings.lag_time_max;
            *member == self.me.broker
                || follower.is_some_and(|follower| {
                    follower.is_caught_up(self.end, now, lag_time_max)
                        && follower.end.is_none_or(|end| end >= self.high_watermark)
                })
        };

        let members: Vec<_> = isr
            .iter()
            .copied()
            .filter(is_in_sync)
            .map(|member| self.in_sync(member))
            .collect();
        (members.len() < isr.len()).then(|| self.isr.propose(members))
    }

    fn in_sync(&self, broker: NodeId) -> InSyncReplica {
        if broker == self.me.broker {
            return self.me;
        }
        let epoch = self
            .followers
            .get(&broker)
            .map_or(BrokerEpoch::NONE, |follower| follower.epoch);
        InSyncReplica { broker, epoch }
    }

    fn progress(&mut self, propose: Option<IsrChange>) -> Progress {
        let committed = self
            .committed()
            .filter(|&committed| committed > self.high_watermark);
        self.high_watermark = committed.unwrap_or(self.high_watermark);
        Progress {
            high_watermark: committed,
            propose,
        }
    }

    /// The end of what all have who may lead next; `None` while that is not known, or not enough.
    fn committed(&self) -> Option<Offset> {
        if !self.has_enough_replicas() && !planted!(CommittedBelowMinimum) {
            return None;
        }
        let end_of = |id: &NodeId| self.followers.get(id).and_then(|follower| follower.end);
        let counted = self
            .isr
            .counted()
            .iter()
            .filter(|&&id| id != self.me.broker)
            .map(end_of);

        // Waiting for those who are about to join lets them join at all while many records come in.
        let joining = self
            .followers
            .values()
            .filter(|follower| follower.is_joining)
            .map(|follower| follower.end);
        counted
            .chain(joining)
            .try_fold(self.end, |lowest, end| end.map(|end| lowest.min(end)))
    }
}
