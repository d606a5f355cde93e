//! Decides who runs what with as few moves as possible (KIP-415).
//!
//! A round compares what is configured, what the members run, and what they ran before:
//!
//! * What is *deleted*, or runs on several workers, is stopped.
//! * What is *new* goes to the workers with the least work.
//! * What is *lost* waits for its worker for up to `scheduled.rebalance.max.delay.ms`. Only then
//!   do others get it. Unlike in Kafka, a worker that returns gets its work back at once.
//! * A worker with more than its share gives up the rest, unless lost work waits. Nobody gets it in
//!   the same round, so that nothing runs twice: the worker stops it, and joins again. If such
//!   rounds follow each other, they are delayed more and more.
//!
//! Connectors and tasks are balanced apart from each other.

use crate::distributed::part::Part;
use base::{ColdSort, CollectOrdered};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

/// The leader's memory of earlier rounds. A new leader begins with an empty one.
#[derive(Clone, Debug)]
pub(crate) struct Assignor {
    /// How long lost work waits (`scheduled.rebalance.max.delay.ms`).
    max_delay: Duration,
    /// All work that had a worker after the last round, or waited for its own.
    previous: BTreeSet<Part>,
    /// What the last round took from workers.
    revoked: BTreeSet<Part>,
    /// Whether the last round took work from members to balance the load.
    has_balanced: bool,
    /// How many rounds in succession wanted to do so.
    balancing_rounds: u32,
    /// Workers that had nothing to do while lost work waited, so they are perhaps those that lost
    /// it.
    candidates: Vec<String>,
    /// When lost work is given to others, or the load is balanced again.
    due: Option<Instant>,
    delay: Duration,
    generation: Option<i32>,
    members: BTreeSet<String>,
}

/// What the leader knows at the beginning of a round.
#[derive(Clone, Debug)]
pub(crate) struct Round {
    /// The generation of the group in this round.
    pub(crate) generation: i32,
    /// The last round whose result this member has received. If it is not the last that this
    /// assignor decided, the others may not know that decision either.
    pub(crate) last_completed: Option<i32>,
    /// All connectors and tasks that should run.
    pub(crate) configured: BTreeSet<Part>,
    /// What each member runs.
    pub(crate) members: BTreeMap<String, Vec<Part>>,
}

/// What a round means for one member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Share {
    /// What the member must start.
    pub(crate) starts: Vec<Part>,
    /// What the member must stop.
    pub(crate) stops: Vec<Part>,
    /// What it runs after the round.
    pub(crate) runs: Vec<Part>,
}

/// The result of a round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Decision {
    /// The assignment of each member, by member id.
    pub(crate) members: BTreeMap<String, Share>,
    /// When the members join again although nothing has happened. Zero if there is no need.
    pub(crate) delay: Duration,
}

/// The work of a member while a round is decided.
#[derive(Debug)]
struct Load {
    member: String,
    connectors: Vec<Part>,
    tasks: Vec<Part>,
}

/// Connectors and tasks are treated alike, one after the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Connector,
    Task,
}

impl Kind {
    const ALL: [Self; 2] = [Self::Connector, Self::Task];

    fn of(part: &Part) -> Self {
        match part {
            Part::Connector(_) => Self::Connector,
            Part::Task(_) => Self::Task,
        }
    }
}

impl Load {
    fn new(member: &str, parts: impl Iterator<Item = Part>) -> Self {
        let (connectors, tasks) = parts.partition(|part| Kind::of(part) == Kind::Connector);
        Self {
            member: member.to_owned(),
            connectors,
            tasks,
        }
    }

    fn parts(&self, kind: Kind) -> &[Part] {
        match kind {
            Kind::Connector => &self.connectors,
            Kind::Task => &self.tasks,
        }
    }

    fn assign(&mut self, part: Part) {
        match Kind::of(&part) {
            Kind::Connector => self.connectors.push(part),
            Kind::Task => self.tasks.push(part),
        }
    }

    fn is_idle(&self) -> bool {
        self.connectors.is_empty() && self.tasks.is_empty()
    }

    fn all(&self) -> impl Iterator<Item = &Part> {
        self.connectors.iter().chain(&self.tasks)
    }
}

/// What each member must stop.
type Revocations = BTreeMap<String, BTreeSet<Part>>;

impl Assignor {
    /// Creates an assignor. `max_delay` is `scheduled.rebalance.max.delay.ms`.
    pub(crate) fn new(max_delay: Duration) -> Self {
        Self {
            max_delay,
            previous: BTreeSet::new(),
            revoked: BTreeSet::new(),
            has_balanced: false,
            balancing_rounds: 0,
            candidates: Vec::new(),
            due: None,
            delay: Duration::ZERO,
            generation: None,
            members: BTreeSet::new(),
        }
    }

    /// Lets the next round give lost work to other workers, although its delay is not over.
    pub(super) fn end_delay(&mut self, now: Instant) {
        self.due = self.due.map(|due| due.min(now));
    }

    pub(super) fn is_delay_over(&self, now: Instant) -> bool {
        self.due.is_some_and(|due| due <= now)
    }

    /// Decides a round. `owners` has for each part the member at the address where it last ran.
    pub(super) fn assign(
        &mut self,
        now: Instant,
        round: &Round,
        owners: &BTreeMap<Part, String>,
    ) -> Decision {
        let Round {
            configured,
            members,
            ..
        } = round;
        if self.generation != round.last_completed {
            // Whatever the last decision was, perhaps nobody has heard of it.
            self.previous.clear();
        }
        let mut active = BTreeSet::new();
        let mut repeated = BTreeSet::new();
        for part in members.values().flatten() {
            if !active.insert(part.clone()) {
                repeated.insert(part.clone());
            }
        }
        if !std::mem::take(&mut self.revoked).is_disjoint(&active) {
            // Somebody did not learn what to stop.
            self.previous.clone_from(&active);
        }
        let deleted = &self.previous - configured;
        let mut lost = &(&self.previous - &active) - &deleted;
        let created = &(configured - &self.previous) - &active;

        let is_over = |part: &&Part| deleted.contains(*part) || repeated.contains(*part);
        let mut revocations: Revocations = members
            .iter()
            .map(|(member, parts)| {
                (
                    member.clone(),
                    parts.iter().filter(is_over).cloned().collect_set(),
                )
            })
            .collect_map();
        let mut loads: Vec<_> = members
            .iter()
            .map(|(member, parts)| {
                Load::new(member, parts.iter().filter(|part| !is_over(part)).cloned())
            })
            .collect();

        self.give_back(&mut lost, owners, &mut loads);
        let mut to_assign: Vec<_> = created.into_iter().collect();
        to_assign.extend(self.recover(now, &lost, &mut loads));
        if self.delay.is_zero() {
            self.balance(now, configured, &mut loads, &mut revocations);
        } else {
            self.has_balanced = false;
        }
        for kind in Kind::ALL {
            distribute(
                &mut loads,
                kind,
                to_assign.iter().filter(|part| Kind::of(part) == kind),
            );
        }

        self.revoked = revocations.values().flatten().cloned().collect_set();
        let runs: BTreeSet<_> = loads.iter().flat_map(Load::all).cloned().collect_set();
        self.previous = &runs - &self.revoked;
        self.previous.extend(lost);
        self.generation = Some(round.generation);
        self.members = members.keys().cloned().collect_set();

        let share = |load: Load| {
            let before: BTreeSet<_> = members[&load.member].iter().collect_set();
            let starts = load
                .all()
                .filter(|part| !before.contains(part))
                .cloned()
                .collect();
            let stops = revocations
                .remove(&load.member)
                .unwrap_or_default()
                .into_iter()
                .collect();
            let runs = load.all().cloned().collect();
            (
                load.member,
                Share {
                    starts,
                    stops,
                    runs,
                },
            )
        };
        Decision {
            members: loads.into_iter().map(share).collect_map(),
            delay: self.delay,
        }
    }

    /// Gives lost work to its worker, if that has joined again as a new member.
    fn give_back(
        &self,
        lost: &mut BTreeSet<Part>,
        owners: &BTreeMap<Part, String>,
        loads: &mut [Load],
    ) {
        for load in loads
            .iter_mut()
            .filter(|load| !self.members.contains(&load.member))
        {
            let is_own = |part: &Part| owners.get(part) == Some(&load.member);
            let own: Vec<_> = lost.extract_if(.., is_own).collect();
            for part in own {
                load.assign(part);
            }
        }
    }

    /// Decides about work whose worker is gone. Returns what is treated like new work.
    fn recover(&mut self, now: Instant, lost: &BTreeSet<Part>, loads: &mut [Load]) -> Vec<Part> {
        if lost.is_empty() && !self.has_balanced {
            self.forget_delay();
            return Vec::new();
        }

        let are_all_here = self
            .members
            .iter()
            .all(|member| loads.iter().any(|load| load.member == *member));
        if (self.due.is_none() && are_all_here) || self.max_delay.is_zero() {
            // Without an absent worker, it was a decision that has not arrived.
            return lost.iter().cloned().collect();
        }

        if self.is_delay_over(now) {
            let returned: Vec<_> = self
                .candidates
                .iter()
                .filter_map(|member| loads.iter().position(|load| load.member == *member))
                .collect();
            self.forget_delay();
            self.has_balanced = false;
            if returned.is_empty() {
                return lost.iter().cloned().collect();
            }

            for kind in Kind::ALL {
                let parts = lost.iter().filter(|part| Kind::of(part) == kind);
                for (part, load) in parts.zip(returned.iter().cycle()) {
                    loads[*load].assign(part.clone());
                }
            }
            return Vec::new();
        }

        for load in loads.iter().filter(|load| load.is_idle()) {
            if !self.candidates.contains(&load.member) {
                self.candidates.push(load.member.clone());
            }
        }

        self.delay = self
            .due
            .map_or(self.max_delay, |due| (due - now).min(self.max_delay));
        self.due = now.checked_add(self.delay);
        Vec::new()
    }

    fn forget_delay(&mut self) {
        self.candidates.clear();
        self.due = None;
        self.delay = Duration::ZERO;
    }

    /// Takes work from members that have more than their share.
    fn balance(
        &mut self,
        now: Instant,
        configured: &BTreeSet<Part>,
        loads: &mut [Load],
        revocations: &mut Revocations,
    ) {
        let surplus = surplus(configured, loads);
        if surplus.is_empty() {
            if std::mem::take(&mut self.has_balanced) {
                self.balancing_rounds = 0;
            }
            return;
        }

        if self.has_balanced {
            self.balancing_rounds += 1;
            self.delay = self.pause();
            if !self.delay.is_zero() {
                self.due = now.checked_add(self.delay);
                return;
            }
        }

        self.has_balanced = true;
        for load in loads {
            let Some(parts) = surplus.get(&load.member) else {
                continue;
            };
            load.connectors.retain(|part| !parts.contains(part));
            load.tasks.retain(|part| !parts.contains(part));
            revocations
                .entry(load.member.clone())
                .or_default()
                .extend(parts.iter().cloned());
        }
    }

    /// Returns how long to wait before work is taken from members again: 40 ms, 1.6 s, 64 s and so
    /// on.
    fn pause(&self) -> Duration {
        let pause = 40_u64.saturating_pow(self.balancing_rounds);
        Duration::from_millis(pause).min(self.max_delay)
    }
}

/// Returns what members have beyond their share.
fn surplus(configured: &BTreeSet<Part>, loads: &[Load]) -> Revocations {
    let mut surplus = Revocations::new();
    if configured.is_empty() || loads.iter().all(Load::is_idle) {
        return surplus;
    }

    for kind in Kind::ALL {
        let total = configured
            .iter()
            .filter(|part| Kind::of(part) == kind)
            .count();
        let least = total / loads.len();

        // So many members have one more than the others.
        let mut extras = total % loads.len();
        let having = |count| {
            loads
                .iter()
                .filter(|load| load.parts(kind).len() == count)
                .count()
        };
        if having(least + 1) == extras && having(least) + extras == loads.len() {
            continue;
        }

        for load in loads.iter().filter(|load| load.parts(kind).len() > least) {
            let has_extra = extras > 0;
            extras -= usize::from(has_extra);
            let parts = load.parts(kind);
            let count = parts.len() - least - usize::from(has_extra);
            if count > 0 {
                surplus
                    .entry(load.member.clone())
                    .or_default()
                    .extend(parts[..count].iter().cloned());
            }
        }
    }
    surplus
}

/// Gives parts to the members with the fewest of their kind, in turn.
fn distribute<'a>(loads: &mut [Load], kind: Kind, parts: impl Iterator<Item = &'a Part>) {
    let mut parts = parts.peekable();
    loads.cold_sort_by(|a, b| {
        (a.parts(kind).len(), &a.member).cmp(&(b.parts(kind).len(), &b.member))
    });
    while parts.peek().is_some() && !loads.is_empty() {
        let least = loads[0].parts(kind).len();
        let end = loads
            .iter()
            .position(|load| load.parts(kind).len() > least)
            .unwrap_or(loads.len());
        for (load, part) in loads[..end].iter_mut().zip(&mut parts) {
            load.assign(part.clone());
        }
    }
}
