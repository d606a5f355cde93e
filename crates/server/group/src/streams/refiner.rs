//! Decides how stateful tasks get to the members that the target assignment names.
//!
//! A task whose new member lacks its state stays with a member that has it: the one that runs it
//! or, if that one is gone, one with a standby task. The new member gets a warm-up task, and takes
//! over once it reports an acceptable lag. A move that was decided is not taken back when the lag
//! grows again.
//!
//! A member that reports no offsets could never be seen to catch up, so it gets its tasks at once.

use super::{Role, TaskId, Tasks, layout::Layout, member::Participant, tasks::Progress};
use crate::MemberId;
use base::{ColdSort, CollectOrdered};
use std::collections::{BTreeMap, HashMap};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Warmups {
    /// How many tasks of the group may catch up at the same time. With 0, tasks move at once.
    pub(super) replicas: usize,
    pub(super) acceptable_lag: i64,
}

/// One step on the way to the target assignment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Refined {
    pub(super) tasks: BTreeMap<MemberId, Tasks>,
    /// The active tasks of the target that each member does not get yet.
    waiting: BTreeMap<MemberId, Vec<TaskId>>,
    limits: Warmups,
}

impl Refined {
    /// Whether this member's report, or a new setting, calls for the next step.
    pub(super) fn is_outdated(
        &self,
        member_id: &MemberId,
        progress: &Progress,
        limits: Warmups,
    ) -> bool {
        let is_ready = |task: &TaskId| {
            progress
                .lag(task)
                .is_some_and(|lag| lag <= limits.acceptable_lag)
        };
        let can_move = |tasks: &Vec<TaskId>| !progress.reports_lag() || tasks.iter().any(is_ready);
        limits != self.limits || self.waiting.get(member_id).is_some_and(can_move)
    }
}

/// Who has a task, and who should have it. Members are indexes.
#[derive(Debug, Default)]
struct Copies {
    holders: Vec<(usize, Role)>,
    is_being_revoked: bool,
    target_standbys: Vec<usize>,
    /// The member that the previous step made active.
    previous_owner: Option<usize>,
    /// The highest end offset that any member has reported.
    end_offset: Option<i64>,
}

/// A task that stays with `owner` until `successor` has caught up.
#[derive(Debug)]
struct Delay<'a> {
    task: &'a TaskId,
    copies: &'a Copies,
    owner: usize,
    successor: usize,
}

pub(super) fn refine(
    members: &[Participant<'_>],
    layout: &Layout,
    limits: Warmups,
    previous: Option<&Refined>,
) -> Refined {
    let mut tasks: Vec<Tasks> = members.iter().map(|member| member.target.clone()).collect();
    let mut waiting = BTreeMap::<MemberId, Vec<TaskId>>::new();
    let copies = if limits.replicas == 0 {
        HashMap::new()
    } else {
        copies(members, layout, previous)
    };
    let refiner = Refiner { members, limits };
    let mut delays = Vec::new();

    for (successor, member) in members.iter().enumerate() {
        for (task, _) in member
            .target
            .iter()
            .filter(|(_, role)| **role == Role::Active)
        {
            let Some(copies) = copies.get(task) else {
                continue;
            };
            let owner = refiner.interim_owner(copies, successor);
            if let Some(owner) = owner.filter(|_| refiner.must_catch_up(task, copies, successor)) {
                delays.push(Delay {
                    task,
                    copies,
                    owner,
                    successor,
                });
            }
        }
    }

    // Warm-ups that are under way keep their places.
    delays.cold_sort_by_key(|delay| {
        (
            !delay
                .copies
                .holders
                .contains(&(delay.successor, Role::Warmup)),
            delay.task,
        )
    });

    for (position, delay) in delays.iter().enumerate() {
        refiner.hold_back(delay, position < limits.replicas, &mut tasks);
        waiting
            .entry(members[delay.successor].id.detached())
            .or_default()
            .push(delay.task.clone());
    }

    Refined {
        tasks: members
            .iter()
            .map(|member| member.id.detached())
            .zip(tasks)
            .collect_map(),
        waiting,
        limits,
    }
}

/// Collects the copies of each stateful task that is not active on its target member.
fn copies<'a>(
    members: &[Participant<'a>],
    layout: &Layout,
    previous: Option<&Refined>,
) -> HashMap<&'a TaskId, Copies> {
    let mut all = HashMap::new();
    for member in members {
        let moving = member.target.iter().filter(|(task, role)| {
            **role == Role::Active
                && member.current.assigned.get(task) != Some(role)
                && layout.is_stateful(task)
        });
        all.extend(moving.map(|(task, _)| (task, Copies::default())));
    }

    for (index, member) in members.iter().enumerate() {
        let mut note =
            |task: &TaskId, change: &dyn Fn(&mut Copies)| all.get_mut(task).map_or((), change);
        for (task, role) in &member.current.assigned {
            note(task, &|copies| copies.holders.push((index, *role)));
        }

        for (task, role) in &member.current.revoking {
            note(task, &|copies| {
                copies.is_being_revoked |= *role == Role::Active;
            });
        }

        for (task, _) in member
            .target
            .iter()
            .filter(|(_, role)| **role != Role::Active)
        {
            note(task, &|copies| copies.target_standbys.push(index));
        }

        let before = previous
            .and_then(|previous| previous.tasks.get(member.id))
            .into_iter()
            .flatten();
        for (task, _) in before.filter(|(_, role)| **role == Role::Active) {
            note(task, &|copies| copies.previous_owner = Some(index));
        }

        let Some(progress) = member.progress else {
            continue;
        };
        for task in progress.end_offsets.keys() {
            note(task, &|copies| {
                copies.end_offset = copies.end_offset.max(progress.end_offset(task));
            });
        }
    }
    all
}

struct Refiner<'a> {
    members: &'a [Participant<'a>],
    limits: Warmups,
}

impl Refiner<'_> {
    fn share_process(&self, a: usize, b: usize) -> bool {
        self.members[a].metadata.process_id == self.members[b].metadata.process_id
    }

    fn has_copy_in_process(&self, copies: &Copies, member: usize) -> bool {
        copies
            .holders
            .iter()
            .any(|(holder, _)| self.share_process(*holder, member))
    }

    /// Returns the member of another process that can run the task without restoring it.
    fn interim_owner(&self, copies: &Copies, successor: usize) -> Option<usize> {
        let with_role = |role: Role| {
            copies
                .holders
                .iter()
                .find(|(_, held)| *held == role)
                .map(|(holder, _)| *holder)
        };

        let has_state = |member: &usize| copies.holders.iter().any(|(holder, _)| holder == member);
        let standby = || {
            let is_on_its_way =
                copies.is_being_revoked || self.has_copy_in_process(copies, successor);
            with_role(Role::Standby).filter(|_| !is_on_its_way)
        };
        let previous = copies
            .previous_owner
            .filter(|member| *member == successor || has_state(member));
        let owner = previous
            .or_else(|| with_role(Role::Active))
            .or_else(standby)?;
        (!self.share_process(owner, successor)).then_some(owner)
    }

    fn must_catch_up(&self, task: &TaskId, copies: &Copies, successor: usize) -> bool {
        // After a failover, the warm-up goes on until the member has been heard.
        let Some(progress) = self.members[successor].progress else {
            return true;
        };

        let siblings = copies
            .holders
            .iter()
            .filter(|(holder, _)| self.share_process(*holder, successor));
        let lag = progress
            .lag(task)
            .or_else(|| {
                siblings
                    .filter_map(|(holder, _)| self.members[*holder].progress?.lag(task))
                    .min()
            })
            .or_else(|| Some(copies.end_offset? - progress.offset(task).unwrap_or(0)));
        progress.reports_lag() && lag.is_none_or(|lag| lag > self.limits.acceptable_lag)
    }

    fn hold_back(&self, delay: &Delay<'_>, can_warm_up: bool, tasks: &mut [Tasks]) {
        let &Delay {
            task,
            copies,
            owner,
            successor,
        } = delay;
        tasks[successor].remove(task);
        if can_warm_up {
            tasks[successor].insert(task.clone(), Role::Warmup);
        } else if self.has_copy_in_process(copies, successor) {
            tasks[successor].insert(task.clone(), Role::Standby);
        }

        // The owner's process cannot have a standby task too. One that is there today stays in its
        // place.
        if let Some(displaced) = copies
            .target_standbys
            .iter()
            .find(|standby| self.share_process(**standby, owner))
        {
            tasks[*displaced].remove(task);
            let is_spare = |holder: usize| {
                copies
                    .target_standbys
                    .iter()
                    .chain([&successor])
                    .all(|other| !self.share_process(holder, *other))
            };
            let spare = copies
                .holders
                .iter()
                .find(|(holder, role)| *role == Role::Standby && is_spare(*holder));
            if let Some((holder, _)) = spare {
                tasks[*holder].insert(task.clone(), Role::Standby);
            }
        }
        tasks[owner].insert(task.clone(), Role::Active);
    }
}
