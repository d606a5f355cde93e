//! Carries out a plan in batches.
//!
//! The caller describes the cluster again and again, and sends the requests of each [`Step`]. A
//! request may fail or get lost: what the next description does not show is requested again.
//!
//! A move waits while its new broker is away or lacks room. If a disk fills during a move, the move
//! is cancelled, which frees what it has copied, and waits for room. The former replicas stay until
//! the new ones are in sync, so none of this loses a record.
use crate::{Cluster, Move, Partition, PartitionId, Plan};
use base::NodeId;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

#[cfg(test)]
mod tests;

/// Maximum number of partitions that are copied at once. It keeps the lists of throttled replicas
/// within the size of a setting.
const MAX_COPYING: usize = 500;
/// Maximum number of partitions in one request.
const MAX_PER_STEP: usize = 2000;
/// A broker that has this many bytes to copy gets no further move. Few moves at a time finish
/// sooner, and free their old disks.
const MAX_BYTES_PER_BROKER: u64 = 4 << 30;
/// How long the metadata of a broker may lag behind the controller's.
const METADATA_DELAY: Duration = Duration::from_secs(10);

/// How much an execution does at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Limits {
    /// Maximum number of partitions that one broker copies at once.
    pub batch_size: usize,
    /// As [`Goal::min_free`](crate::Goal::min_free).
    pub min_free: Option<u64>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            batch_size: 100,
            min_free: None,
        }
    }
}

/// The requests to send now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Step {
    /// Reassignments to start. Their throttles must be set first.
    pub start: Vec<Move>,
    /// Reassignments to cancel.
    pub cancel: Vec<PartitionId>,
    /// Partitions whose preferred leaders are to be elected.
    pub elect: Vec<PartitionId>,
    /// Why moves wait. Other moves may go on meanwhile.
    pub pauses: BTreeSet<Pause>,
    /// Whether nothing is left to do.
    pub is_done: bool,
}

/// Why a move waits.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[non_exhaustive]
pub enum Pause {
    /// A broker that the move needs does not serve clients.
    #[error("broker {0} is not running")]
    BrokerAway(NodeId),
    /// The new broker is in maintenance, or is being emptied.
    #[error("broker {0} takes no new replicas")]
    BrokerUnavailable(NodeId),
    /// The disk of the new broker is too full.
    #[error("broker {0} has too little free disk space")]
    DiskFull(NodeId),
    /// There is no leader to copy from.
    #[error("topic `{0}` has a partition without a leader")]
    Offline(std::sync::Arc<str>),
}

/// How far an execution is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Progress {
    /// The number of moves in the plan.
    pub moves: usize,
    /// The moves that are complete.
    pub completed: usize,
    /// The moves that were given up, because somebody else has changed or deleted their partitions.
    pub skipped: usize,
    /// The bytes that the plan copies.
    pub bytes: u64,
    /// The part of `bytes` that is not left to copy.
    pub copied: u64,
}

/// A plan that is being carried out.
#[derive(Debug)]
pub struct Execution {
    limits: Limits,
    open: Vec<OpenMove>,
    progress: Progress,
    last_progress: Instant,
    /// The fewest bytes that were left to copy since a move last began or ended.
    least_missing: u64,
    /// Since when only elections are left.
    electing_since: Option<Instant>,
}

#[derive(Debug)]
struct OpenMove {
    planned: Move,
    /// Whether the cluster has shown this reassignment, and this execution has not cancelled it.
    has_started: bool,
    /// Since when the partition has replicas that the move does not explain.
    unexpected_since: Option<Instant>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Waiting,
    Running,
    Completed,
    Unexpected,
}

impl OpenMove {
    fn state(&self, partition: Option<&Partition>) -> State {
        let Some(partition) = partition else {
            return State::Unexpected;
        };
        let (
            Move {
                from, to, running, ..
            },
            target,
        ) = (&self.planned, partition.target());

        if target == *to {
            return if partition.is_reassigning() {
                State::Running
            } else {
                State::Completed
            };
        }

        // A cancelled reassignment leaves the former replicas in another order.
        let is_at_start = target.len() == from.len() && target.iter().all(|id| from.contains(id));
        let is_as_planned =
            (is_at_start && !partition.is_reassigning()) || running.as_ref() == Some(&target);
        if is_as_planned && !self.has_started {
            State::Waiting
        } else {
            State::Unexpected
        }
    }
}

/// What the brokers are copying.
struct Traffic {
    room: BTreeMap<NodeId, i128>,
    /// The number of partitions and of bytes, by the broker that gets them.
    incoming: BTreeMap<NodeId, (usize, u64)>,
    copying: usize,
}

impl Traffic {
    fn of(cluster: &Cluster, limits: Limits) -> Self {
        let mut traffic = Self {
            room: cluster.room(limits.min_free),
            incoming: BTreeMap::new(),
            copying: 0,
        };
        for partition in cluster
            .partitions
            .values()
            .filter(|partition| !partition.adding.is_empty())
        {
            traffic.copying += 1;
            partition
                .adding
                .iter()
                .for_each(|id| traffic.count(*id, partition.missing_on(*id)));
        }
        traffic
    }

    fn count(&mut self, broker: NodeId, missing: u64) {
        let (partitions, bytes) = self.incoming.entry(broker).or_default();
        *partitions += 1;
        *bytes = bytes.saturating_add(missing);
    }

    /// Counts a partition that the brokers begin to copy, unless they are busy.
    fn admit(&mut self, brokers: &[NodeId], size: u64, limits: Limits) -> bool {
        let is_busy = |id: &NodeId| {
            self.incoming.get(id).is_some_and(|(count, bytes)| {
                *count >= limits.batch_size || *bytes >= MAX_BYTES_PER_BROKER
            })
        };
        if self.copying >= MAX_COPYING || brokers.iter().any(is_busy) {
            return false;
        }

        self.copying += 1;
        for id in brokers {
            self.count(*id, size);
            self.room
                .entry(*id)
                .and_modify(|room| *room -= i128::from(size));
        }
        true
    }
}

impl Execution {
    /// Begins to carry out a plan.
    pub fn new(plan: Plan, limits: Limits, now: Instant) -> Self {
        let progress = Progress {
            moves: plan.moves.len(),
            bytes: plan.bytes(),
            ..Progress::default()
        };
        let open = |planned| OpenMove {
            planned,
            has_started: false,
            unexpected_since: None,
        };
        let open = plan.moves.into_iter().map(open).collect();
        Self {
            limits,
            open,
            progress,
            last_progress: now,
            least_missing: u64::MAX,
            electing_since: None,
        }
    }

    /// Returns how far the execution was at the last step.
    pub fn progress(&self) -> Progress {
        self.progress
    }

    /// Returns for how long no move has ended or come closer to its end.
    pub fn stalled_for(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.last_progress)
    }

    /// Returns what to do next in this cluster.
    #[must_use = "the caller must send the requests"]
    pub fn step(&mut self, cluster: &Cluster, now: Instant) -> Step {
        self.close_ended(cluster, now);
        let mut step = Step::default();
        let mut traffic = Traffic::of(cluster, self.limits);
        let mut left = 0_u64;
        let mut missing = 0_u64;
        for open in &mut self.open {
            let Some(partition) = cluster.partitions.get(&open.planned.partition) else {
                continue;
            };
            let bytes = open
                .planned
                .added()
                .map(|id| partition.missing_on(id))
                .fold(0, u64::saturating_add);
            left = left.saturating_add(bytes.min(open.planned.bytes()));

            match open.state(Some(partition)) {
                State::Running => {
                    missing = missing.saturating_add(bytes);
                    open.has_started = watch(&open.planned, cluster, self.limits, &mut step);
                }
                State::Waiting => {
                    start(&open.planned, cluster, self.limits, &mut traffic, &mut step);
                }
                State::Completed | State::Unexpected => {}
            }
        }

        self.progress.copied = self.progress.bytes.saturating_sub(left);
        if missing > 0 && missing < self.least_missing {
            (self.least_missing, self.last_progress) = (missing, now);
        }
        if !step.start.is_empty() {
            self.least_missing = u64::MAX;
        }

        step.elect = cluster
            .pending_elections()
            .take(MAX_PER_STEP)
            .cloned()
            .collect();
        if self.open.is_empty() {
            // A replica that drops out of sync again and again must not keep the execution from
            // ending.
            let since = *self.electing_since.get_or_insert(now);
            let is_overdue = now.saturating_duration_since(since) > METADATA_DELAY
                && step.elect.len() < MAX_PER_STEP;
            step.is_done = step.elect.is_empty() || is_overdue;
        }
        step
    }

    fn close_ended(&mut self, cluster: &Cluster, now: Instant) {
        let before = self.open.len();
        self.open.retain_mut(|open| {
            match open.state(cluster.partitions.get(&open.planned.partition)) {
                State::Completed => {
                    self.progress.completed += 1;
                    false
                }
                State::Unexpected => {
                    let since = *open.unexpected_since.get_or_insert(now);
                    let is_skipped = now.saturating_duration_since(since) >= METADATA_DELAY;
                    self.progress.skipped += usize::from(is_skipped);
                    !is_skipped
                }
                State::Waiting | State::Running => {
                    open.unexpected_since = None;
                    true
                }
            }
        });

        if self.open.len() < before {
            (self.least_missing, self.last_progress) = (u64::MAX, now);
        }
    }
}

/// Cancels a running move if it fills a disk. Returns whether it goes on.
fn watch(planned: &Move, cluster: &Cluster, limits: Limits, step: &mut Step) -> bool {
    let partition = &cluster.partitions[&planned.partition];
    let copying = || {
        partition
            .adding
            .iter()
            .copied()
            .filter(|id| !partition.isr.contains(id))
    };

    let is_full = |id: &NodeId| {
        cluster
            .brokers
            .get(id)
            .and_then(|broker| broker.room(limits.min_free))
            .is_some_and(|room| room < 0)
    };

    if let Some(full) = copying().find(is_full) {
        step.pauses.insert(Pause::DiskFull(full));
        step.cancel.push(planned.partition.clone());
        return false;
    }

    let awaited = planned
        .to
        .iter()
        .filter(|id| partition.adding.contains(id) || planned.to.len() < planned.from.len());
    step.pauses.extend(
        awaited
            .filter(|id| !cluster.is_alive(**id))
            .map(|id| Pause::BrokerAway(*id)),
    );
    if partition.leader.is_none() {
        step.pauses
            .insert(Pause::Offline(planned.partition.topic.clone()));
    }
    true
}

/// Starts a waiting move if its brokers are ready for it.
fn start(
    planned: &Move,
    cluster: &Cluster,
    limits: Limits,
    traffic: &mut Traffic,
    step: &mut Step,
) {
    let partition = &cluster.partitions[&planned.partition];
    let new: Vec<NodeId> = planned
        .to
        .iter()
        .copied()
        .filter(|id| !partition.replicas.contains(id))
        .collect();
    let pause_for = |id: &NodeId| match cluster.brokers.get(id).filter(|broker| broker.is_alive) {
        None => Some(Pause::BrokerAway(*id)),
        Some(broker) if !broker.is_available() => Some(Pause::BrokerUnavailable(*id)),
        Some(_) => {
            let lacks_room = traffic
                .room
                .get(id)
                .is_some_and(|room| *room < i128::from(partition.size()));
            lacks_room.then_some(Pause::DiskFull(*id))
        }
    };

    let offline = || {
        partition
            .leader
            .is_none()
            .then(|| Pause::Offline(planned.partition.topic.clone()))
    };
    if let Some(pause) = new.iter().find_map(pause_for).or_else(offline) {
        step.pauses.insert(pause);
        return;
    }

    // A move that replaces a running one does not wait for it: that one may never end.
    let is_free = new.is_empty() || partition.is_reassigning();
    if step.start.len() < MAX_PER_STEP && (is_free || traffic.admit(&new, partition.size(), limits))
    {
        step.start.push(planned.clone());
    }
}
