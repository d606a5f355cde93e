//! This node's wall clock, and whether anything may be deleted by it.
//!
//! Retention, compaction and every expiry compare stored times with the clock. One that is a month
//! ahead would empty every log that its node leads, on all replicas. So they all ask
//! [`Clock::expiry_ms`], which has a time only while the clock is trusted (see [`trust`]). Those
//! on which a deadline for erasure depends ask [`Clock::expiry`], so that they wait less.
//! `cluster::clocks` brings the clocks of the other nodes.
//!
//! A clock is kept as its *base*: what it showed when this process began, going by the monotonic
//! clock. A base stays the same until somebody sets the clock, so a jump shows at once.
pub(crate) mod trust;

use base::NodeId;
use host::clock;
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicI64, Ordering::Relaxed},
    time::{Duration, Instant},
};
use trust::{Doubt, Trust, Witnesses};

/// How long the controller passes on what a node's clock has shown.
const MAX_READING_AGE: Duration = Duration::from_secs(20);
/// Stands for no base.
const UNKNOWN: i64 = i64::MIN;

/// What the clock of a node shows now, in milliseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Reading {
    pub node: NodeId,
    pub time_ms: i64,
}

/// The time by which old things may be deleted, and for which time limits it is good.
///
/// A node that waits to trust its clock still knows how long it has waited. Whatever is from before
/// that wait has really passed each shorter limit, however wrong the clock is. So the wait never
/// outlasts a deadline for erasure.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Expiry {
    pub now_ms: i64,
    /// It is [`Duration::MAX`] for a trusted clock.
    pub longest_limit: Duration,
}

impl Expiry {
    pub(crate) fn allows(self, limit: Duration) -> bool {
        limit <= self.longest_limit
    }

    pub(crate) fn is_trusted(self) -> bool {
        self.allows(Duration::MAX)
    }

    pub(crate) fn longest_limit_ms(self) -> i64 {
        i64::try_from(self.longest_limit.as_millis()).unwrap_or(i64::MAX)
    }
}

#[derive(Debug)]
pub(crate) struct Clock {
    node_id: NodeId,
    started: Instant,
    trust: Mutex<Trust>,
    /// [`Trust::majority`], which each produce request reads.
    majority: AtomicI64,
    /// On a controller: the base of each node that has asked, and when it has.
    askers: Mutex<BTreeMap<NodeId, (i64, Instant)>>,
}

impl Clock {
    /// Returns a clock that is not trusted before its first [comparison](Self::compare).
    pub(crate) fn new(node_id: NodeId) -> Self {
        Self {
            node_id,
            started: Instant::now(),
            trust: Mutex::default(),
            majority: AtomicI64::new(UNKNOWN),
            askers: Mutex::default(),
        }
    }

    /// Returns the time for new records and facts. It is that of the majority while this node is
    /// outvoted, because the others will judge their age.
    pub(crate) fn now_ms(&self) -> i64 {
        match self.majority.load(Relaxed) {
            UNKNOWN => clock::now_ms(),
            base => base.saturating_add(self.uptime_ms()),
        }
    }

    /// Returns the time by which old things may be deleted, or `None` if nothing may.
    pub(crate) fn expiry_ms(&self) -> Option<i64> {
        let now_ms = clock::now_ms();
        let base = self.base_of(now_ms);
        self.trust.lock().covers(base).then_some(now_ms)
    }

    /// Like [`Self::expiry_ms`], but it also has a time while a node that is alone waits.
    pub(crate) fn expiry(&self) -> Option<Expiry> {
        let now_ms = clock::now_ms();
        let base = self.base_of(now_ms);

        let trust = self.trust.lock();
        let longest_limit = if trust.covers(base) {
            Duration::MAX
        } else {
            trust.waited(base, Instant::now())?
        };
        Some(Expiry {
            now_ms,
            longest_limit,
        })
    }

    pub(crate) fn reading(&self) -> Reading {
        Reading {
            node: self.node_id,
            time_ms: clock::now_ms(),
        }
    }

    /// Notes the clock of a node that asks this controller, and returns all clocks that it knows.
    pub(crate) fn exchange(&self, asker: Reading) -> Vec<Reading> {
        let now = Instant::now();
        let mut askers = self.askers.lock();
        askers.insert(asker.node, (self.base_of(asker.time_ms), now));
        askers.retain(|node, (_, at)| *node != self.node_id && now - *at < MAX_READING_AGE);

        let uptime_ms = self.uptime_ms();
        let others = askers.iter().map(|(node, (base, _))| Reading {
            node: *node,
            time_ms: base.saturating_add(uptime_ms),
        });
        others.chain([self.reading()]).collect()
    }

    /// Notes when the node's last run has written to its disk, by the clock of that run.
    pub(crate) fn note_last_run(&self, time_ms: i64) {
        let absence_ms = clock::now_ms().saturating_sub(time_ms);
        self.trust.lock().note_absence(absence_ms);
    }

    /// Judges this clock by those of the other nodes. `has_peers` says whether any are expected.
    pub(crate) fn compare(&self, readings: &[Reading], has_peers: bool) {
        let others = readings.iter().filter(|it| it.node != self.node_id);
        let witnesses = Witnesses {
            own: self.base_of(clock::now_ms()),
            others: others
                .map(|it| (it.node, self.base_of(it.time_ms)))
                .collect(),
            has_peers,
            is_synchronised: clock::is_synchronised(),
        };

        let mut trust = self.trust.lock();
        trust.judge(witnesses, Instant::now());
        let majority = trust.majority().unwrap_or(UNKNOWN);
        self.majority.store(majority, Relaxed);
    }

    /// Says why the last comparison has not confirmed this clock.
    pub(crate) fn doubt(&self) -> Option<Doubt> {
        self.trust.lock().doubt()
    }

    /// Whether the clocks of further nodes are needed for a verdict on this one.
    pub(crate) fn lacks_witnesses(&self) -> bool {
        self.trust.lock().lacks_witnesses()
    }

    /// Returns lines of the form `clock KIND NODE SECONDS` for `mainstem doctor`. They also name
    /// other nodes, because one that is only a controller reports nothing.
    pub(crate) fn problems(&self) -> Vec<String> {
        let trust = self.trust.lock();
        let own = trust.doubt().map(|doubt| (self.node_id, doubt));
        let line = |(node, doubt): (NodeId, Doubt)| {
            let (kind, difference_ms) = match doubt {
                Doubt::Outvoted { ahead_ms } => ("outvoted", ahead_ms),
                Doubt::Disputed { ahead_ms } => ("disputed", ahead_ms),
                Doubt::Jumped { ahead_ms } => ("jumped", ahead_ms),
                Doubt::LongAbsence { absence_ms } => ("absent", absence_ms),
                Doubt::NoWitness => return None,
            };
            Some(format!("clock {kind} {node} {}", difference_ms / 1000))
        };
        let all = own.into_iter().chain(trust.outvoted_nodes());
        all.filter_map(line).collect()
    }

    fn base_of(&self, time_ms: i64) -> i64 {
        time_ms.saturating_sub(self.uptime_ms())
    }

    fn uptime_ms(&self) -> i64 {
        i64::try_from(self.started.elapsed().as_millis()).unwrap_or(i64::MAX)
    }
}
