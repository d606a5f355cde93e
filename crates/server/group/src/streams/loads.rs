//! Counts the tasks of members and processes while the assignor runs, and finds the best place for
//! one more.
//!
//! Members and processes are indexes. A zone is all processes with the same values of the
//! rack-aware tags; without such tags there is one zone.

use super::member::Participant;
use base::CollectOrdered;
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};
use wire::Text;

/// How many zones are compared for one task. A tag that differs for each process would otherwise
/// make the cost quadratic.
const MAX_ZONES_COMPARED: usize = 64;

/// Orders processes: by their least loaded member, then by their tasks per member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    least_member_load: usize,
    /// In millionths.
    average_load: u64,
    process: usize,
}

#[derive(Debug)]
struct Process {
    /// The load and the index of each member.
    members: BTreeSet<(usize, usize)>,
    load: u64,
    zone: usize,
}

#[derive(Debug)]
struct Zone<'a> {
    tags: Vec<Option<&'a Text>>,
    processes: BTreeSet<Rank>,
}

#[derive(Debug, Default)]
pub(super) struct Loads<'a> {
    member_loads: Vec<usize>,
    member_processes: Vec<usize>,
    processes: Vec<Process>,
    zones: Vec<Zone<'a>>,
    /// The first process of each zone.
    firsts: BTreeSet<Rank>,
}

impl<'a> Loads<'a> {
    pub(super) fn new(members: &[Participant<'a>], rack_aware_tags: &[String]) -> Self {
        let mut loads = Self {
            member_loads: vec![0; members.len()],
            ..Self::default()
        };
        let mut processes = BTreeMap::new();
        let mut zones = BTreeMap::new();

        for (member, participant) in members.iter().enumerate() {
            let metadata = participant.metadata;
            let process = *processes.entry(&metadata.process_id).or_insert_with(|| {
                let tags: Vec<_> = rack_aware_tags
                    .iter()
                    .map(|key| metadata.tags.get(key.as_str()))
                    .collect();
                let zone = *zones.entry(tags.clone()).or_insert_with(|| {
                    loads.zones.push(Zone {
                        tags,
                        processes: BTreeSet::new(),
                    });
                    loads.zones.len() - 1
                });
                loads.processes.push(Process {
                    members: BTreeSet::new(),
                    load: 0,
                    zone,
                });
                loads.processes.len() - 1
            });
            loads.processes[process].members.insert((0, member));
            loads.member_processes.push(process);
        }

        for process in 0..loads.processes.len() {
            let rank = loads.rank(process);
            loads.zones[loads.processes[process].zone]
                .processes
                .insert(rank);
        }

        loads.firsts = loads
            .zones
            .iter()
            .filter_map(|zone| zone.processes.first().copied())
            .collect_set();
        loads
    }

    pub(super) fn of(&self, member: usize) -> usize {
        self.member_loads[member]
    }

    pub(super) fn process_of(&self, member: usize) -> usize {
        self.member_processes[member]
    }

    pub(super) fn process_count(&self) -> usize {
        self.processes.len()
    }

    pub(super) fn least_loaded_member(&self, process: usize) -> usize {
        self.processes[process]
            .members
            .first()
            .expect("a process has a member")
            .1
    }

    pub(super) fn add_task(&mut self, member: usize) {
        let index = self.process_of(member);
        let load = self.of(member);
        let before = self.rank(index);
        let process = &mut self.processes[index];
        process.members.remove(&(load, member));
        process.members.insert((load + 1, member));
        process.load += 1;
        self.member_loads[member] += 1;

        let after = self.rank(index);
        let ranks = &mut self.zones[self.processes[index].zone].processes;
        self.firsts
            .remove(ranks.first().expect("a zone has a process"));
        ranks.remove(&before);
        ranks.insert(after);
        self.firsts.extend(ranks.first());
    }

    /// Returns the number of rack-aware tags in which a process differs from all of `others`.
    pub(super) fn distance(&self, process: usize, others: &[usize]) -> usize {
        let tags = |process: usize| &self.zones[self.processes[process].zone].tags;
        let values = tags(process).iter().enumerate();
        values
            .filter(|(at, value)| {
                value.is_some() && others.iter().all(|other| tags(*other)[*at] != **value)
            })
            .count()
    }

    /// Returns the process that is farthest from those `taken`, and of these the least loaded.
    pub(super) fn best_process(&self, taken: &[usize]) -> Option<usize> {
        if taken.is_empty() {
            return self.firsts.first().map(|rank| rank.process);
        }
        let candidates = self.firsts.iter().filter_map(|first| {
            let zone = &self.zones[self.processes[first.process].zone];
            let rank = zone
                .processes
                .iter()
                .find(|rank| !taken.contains(&rank.process))?;
            Some((Reverse(self.distance(rank.process, taken)), *rank))
        });
        candidates
            .take(MAX_ZONES_COMPARED)
            .min()
            .map(|(_, rank)| rank.process)
    }

    fn rank(&self, index: usize) -> Rank {
        let process = &self.processes[index];
        Rank {
            least_member_load: self.of(self.least_loaded_member(index)),
            average_load: process.load * 1_000_000 / process.members.len() as u64,
            process: index,
        }
    }
}

/// Shares out a number of tasks: every member gets `share`, and `remainder` members get one more.
#[derive(Clone, Copy, Debug)]
pub(super) struct Quota {
    share: usize,
    remainder: usize,
}

impl Quota {
    /// `total` includes the tasks that are in `loads` already.
    pub(super) fn new(total: usize, loads: &Loads<'_>) -> Self {
        let members = &loads.member_loads;
        let share = total / members.len();
        let above = members.iter().filter(|load| **load > share).count();
        Self {
            share,
            remainder: (total % members.len()).saturating_sub(above),
        }
    }

    pub(super) fn is_below_share(&self, load: usize) -> bool {
        load < self.share
    }

    /// Whether a member with this load may get another task. If so, the task is counted.
    pub(super) fn take(&mut self, load: usize) -> bool {
        if load == self.share && self.remainder > 0 {
            self.remainder -= 1;
            return true;
        }
        load < self.share
    }
}
