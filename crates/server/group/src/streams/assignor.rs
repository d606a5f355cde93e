//! The sticky assignor: decides where each task belongs.
//!
//! - The numbers of active tasks of two members differ by at most one.
//! - Within that limit a task stays where it is, or goes to a member that has its state.
//! - A stateful task gets its standby tasks on other processes, as far as there are any. They go
//!   first to processes whose rack-aware tags differ from those of the task's other copies, and
//!   then to the members with the fewest tasks.
//!
//! The cost is that of sorting the tasks and the members' reports. How a task gets to its member is
//! the refiner's job.

use super::{
    Role, TaskId, Tasks,
    layout::Layout,
    loads::{Loads, Quota},
    member::Participant,
};
use base::ColdSort;
use std::{cmp::Reverse, collections::BTreeMap};
use wire::Text;

/// The name of this assignor in settings and descriptions.
pub(super) const NAME: &str = "sticky";

/// The settings that an assignment depends on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Standbys {
    pub(super) replicas: usize,
    pub(super) rack_aware_tags: Vec<String>,
}

/// Returns the tasks of each member, in the order of `members`.
pub(super) fn assign(
    members: &[Participant<'_>],
    layout: &Layout,
    standbys: &Standbys,
) -> Vec<Tasks> {
    if members.is_empty() {
        return Vec::new();
    }
    let mut assignor = Assignor {
        tasks: tasks_with_claims(members, layout),
        loads: Loads::new(members, &standbys.rack_aware_tags),
        result: vec![Tasks::new(); members.len()],
    };
    assignor.assign_active(members);
    assignor.assign_standbys(standbys.replicas);
    assignor.result
}

/// Why a member is a good place for a task, best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Reason {
    /// It runs the task, as the last target says.
    Settled,
    /// The last target has the task on its way to it.
    Target,
    /// It runs the task until another member has caught up.
    Running,
    /// The last target gives it a standby task.
    TargetStandby,
    /// It holds a standby or warm-up task.
    Copy,
    /// It has reported state from earlier.
    OnDisk,
}

#[derive(Clone, Copy, Debug)]
struct Claim {
    reason: Reason,
    /// How far the member has the state.
    offset: i64,
    member: usize,
}

#[derive(Debug)]
struct Task {
    id: TaskId,
    /// The index of its subtopology.
    subtopology: usize,
    is_stateful: bool,
    claims: Vec<Claim>,
    /// The processes that it has been given to.
    processes: Vec<usize>,
}

struct Assignor<'a> {
    /// By subtopology, then by partition.
    tasks: Vec<Task>,
    loads: Loads<'a>,
    result: Vec<Tasks>,
}

fn tasks_with_claims(members: &[Participant<'_>], layout: &Layout) -> Vec<Task> {
    let mut tasks = Vec::new();
    let mut first_index = BTreeMap::<&Text, usize>::new();
    for (index, (subtopology, range)) in layout.tasks.iter().enumerate() {
        first_index.insert(subtopology, tasks.len());
        tasks.extend((0..range.count).map(|partition| Task {
            id: TaskId {
                subtopology: subtopology.clone(),
                partition,
            },
            subtopology: index,
            is_stateful: range.is_stateful,
            claims: Vec::new(),
            processes: Vec::new(),
        }));
    }

    for (member, participant) in members.iter().enumerate() {
        let target = participant.target;
        let assigned = &participant.current.assigned;
        let reported = participant
            .progress
            .and_then(|progress| progress.offsets.as_ref());
        let ids = target
            .keys()
            .chain(assigned.keys())
            .chain(reported.into_iter().flat_map(BTreeMap::keys));

        for id in ids.filter(|id| layout.contains(id)) {
            let claims = &mut tasks[first_index[&id.subtopology] + id.partition as usize].claims;
            if claims.last().is_some_and(|claim| claim.member == member) {
                continue;
            }

            let reason = match (target.get(id), assigned.get(id)) {
                (Some(Role::Active), Some(Role::Active)) => Reason::Settled,
                (Some(Role::Active), _) => Reason::Target,
                (_, Some(Role::Active)) => Reason::Running,
                (Some(_), _) => Reason::TargetStandby,
                (None, Some(_)) => Reason::Copy,
                (None, None) => Reason::OnDisk,
            };

            let offset = participant
                .progress
                .and_then(|progress| progress.offset(id))
                .unwrap_or(0);
            claims.push(Claim {
                reason,
                offset,
                member,
            });
        }
    }
    tasks
}

impl Assignor<'_> {
    fn give(&mut self, task: usize, member: usize, role: Role) {
        self.result[member].insert(self.tasks[task].id.clone(), role);
        self.tasks[task]
            .processes
            .push(self.loads.process_of(member));
        self.loads.add_task(member);
    }

    /// Returns the claims on all tasks by `rank`, with the most complete copy of a task first.
    ///
    /// The claims of a member alternate between subtopologies, and each member begins with another
    /// one. So members that give up their last tasks keep a mix of subtopologies, and so do the
    /// members that get these tasks.
    fn claims_by<R: Ord>(&self, rank: impl Fn(usize, &Claim) -> R) -> Vec<(usize, Claim)> {
        let subtopologies = self.tasks.last().map_or(1, |task| task.subtopology + 1);
        let mut claims = Vec::new();
        let mut counts = BTreeMap::new();
        for (index, task) in self.tasks.iter().enumerate() {
            for claim in &task.claims {
                let nth: &mut usize = counts
                    .entry((task.subtopology, claim.member, claim.reason))
                    .or_default();
                *nth += 1;
                let offset = if claim.reason > Reason::Running {
                    claim.offset
                } else {
                    0
                };
                let turn = (task.subtopology + claim.member) % subtopologies;
                claims.push((
                    (rank(index, claim), Reverse(offset), *nth, turn),
                    index,
                    *claim,
                ));
            }
        }

        claims.cold_sort_by(|a, b| a.0.cmp(&b.0));
        claims
            .into_iter()
            .map(|(_, task, claim)| (task, claim))
            .collect()
    }

    fn assign_active(&mut self, members: &[Participant<'_>]) {
        let mut quota = Quota::new(self.tasks.len(), &self.loads);
        let active_count = |member: &Participant<'_>| {
            member
                .target
                .values()
                .filter(|role| **role == Role::Active)
                .count()
        };

        let has_room: Vec<bool> = members
            .iter()
            .map(|member| quota.is_below_share(active_count(member)))
            .collect();

        // A member gives up first those tasks whose state is with a member that needs more tasks.
        let is_wanted = |claim: &Claim| claim.reason > Reason::Target && has_room[claim.member];
        let wanted: Vec<bool> = self
            .tasks
            .iter()
            .map(|task| task.claims.iter().any(is_wanted))
            .collect();
        let claims = self.claims_by(|task, claim| (claim.reason, wanted[task]));
        for &(task, claim) in &claims {
            if self.tasks[task].processes.is_empty() && quota.take(self.loads.of(claim.member)) {
                self.give(task, claim.member, Role::Active);
            }
        }

        // The members of a process share the state on its disk.
        for &(task, claim) in &claims {
            let member = self
                .loads
                .least_loaded_member(self.loads.process_of(claim.member));
            let is_open = self.tasks[task].is_stateful && self.tasks[task].processes.is_empty();
            if is_open && quota.take(self.loads.of(member)) {
                self.give(task, member, Role::Active);
            }
        }

        for task in 0..self.tasks.len() {
            if self.tasks[task].processes.is_empty() {
                let process = self.loads.best_process(&[]).expect("there is a member");
                self.give(task, self.loads.least_loaded_member(process), Role::Active);
            }
        }
    }

    fn assign_standbys(&mut self, replicas: usize) {
        let replicas = replicas.min(self.loads.process_count() - 1);
        if replicas == 0 {
            return;
        }

        let stateful = self.tasks.iter().filter(|task| task.is_stateful).count();
        let mut quota = Quota::new(self.tasks.len() + stateful * replicas, &self.loads);
        let needs_more = |task: &Task| task.is_stateful && task.processes.len() <= replicas;
        for (task, claim) in
            self.claims_by(|_, claim| (claim.reason != Reason::TargetStandby, claim.reason))
        {
            let taken = &self.tasks[task].processes;
            if needs_more(&self.tasks[task])
                && self
                    .loads
                    .best_process(taken)
                    .is_some_and(|best| self.is_as_far(claim.member, best, taken))
                && quota.take(self.loads.of(claim.member))
            {
                self.give(task, claim.member, Role::Standby);
            }
        }

        for task in 0..self.tasks.len() {
            while needs_more(&self.tasks[task]) {
                let Task {
                    claims,
                    processes: taken,
                    ..
                } = &self.tasks[task];
                let best = self
                    .loads
                    .best_process(taken)
                    .expect("there are more processes than replicas");
                let least_loaded = self.loads.least_loaded_member(best);
                let is_as_good = |member: &usize| {
                    self.loads.of(*member) <= self.loads.of(least_loaded)
                        && self.is_as_far(*member, best, taken)
                };
                let with_state = claims.iter().map(|claim| claim.member).find(is_as_good);
                self.give(task, with_state.unwrap_or(least_loaded), Role::Standby);
            }
        }
    }

    /// Whether a copy on `member` would be as far from the copies on `taken` as one on process
    /// `best`.
    fn is_as_far(&self, member: usize, best: usize, taken: &[usize]) -> bool {
        let process = self.loads.process_of(member);
        !taken.contains(&process)
            && self.loads.distance(process, taken) >= self.loads.distance(best, taken)
    }
}
