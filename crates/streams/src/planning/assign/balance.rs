//! Divides tasks among members: evenly first, and then so that few tasks leave their state.

use super::messages::{RUNNING, Report};
use crate::model::ids::TaskId;
use base::ColdSort;
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};
use uuid::Uuid;

/// A member, as far as it matters who gets what.
#[derive(Clone, Debug, Default)]
pub(crate) struct Candidate {
    /// The same for all members of one program.
    pub(crate) process: Uuid,
    /// The tasks that it runs now.
    pub(crate) running: BTreeSet<TaskId>,
    /// The tasks whose state its program has, with the offsets up to which it has it.
    pub(crate) state: BTreeMap<TaskId, i64>,
    pub(crate) report: Option<Report>,
}

/// Gives each task to one of the members. Returns the tasks of each. No member gets two more than
/// another.
pub(crate) fn balance(tasks: &BTreeSet<TaskId>, members: &[Candidate]) -> Vec<BTreeSet<TaskId>> {
    let mut shares = Shares::new(tasks.len(), members.len());
    if members.is_empty() {
        return shares.tasks;
    }

    // All tasks of a partition follow each other, so that a member does not keep those of one
    // sub-topology only.
    let mut left: Vec<TaskId> = tasks.iter().copied().collect();
    left.cold_sort_by_key(|task| (task.partition, task.subtopology));
    left.retain(|task| {
        let owner = members
            .iter()
            .position(|member| member.running.contains(task));
        !owner.is_some_and(|owner| shares.give(owner, *task))
    });
    left.retain(|task| {
        let state = |member: &Candidate| match member.state.get(task) {
            Some(&RUNNING) => Some(i64::MAX),
            Some(&offsets) if offsets > 0 => Some(offsets),
            _ => None,
        };
        let mut with_state: Vec<_> = members
            .iter()
            .enumerate()
            .filter_map(|(at, member)| Some((Reverse(state(member)?), shares.tasks[at].len(), at)))
            .collect();
        with_state.cold_sort();
        !with_state
            .into_iter()
            .any(|(.., at)| shares.give(at, *task))
    });

    for task in left {
        let load = |at: &usize| {
            let tasks = &shares.tasks[*at];
            let alike = tasks
                .iter()
                .filter(|other| other.subtopology == task.subtopology)
                .count();
            (tasks.len(), alike, *at)
        };
        let least = (0..members.len())
            .min_by_key(load)
            .expect("there are members");
        assert!(
            shares.give(least, task),
            "the shares add up to the number of tasks"
        );
    }
    shares.tasks
}

/// How much each member may still get.
struct Shares {
    tasks: Vec<BTreeSet<TaskId>>,
    /// What everybody gets.
    least: usize,
    /// How many members may get one more.
    larger: usize,
}

impl Shares {
    fn new(tasks: usize, members: usize) -> Self {
        let least = tasks.checked_div(members).unwrap_or(0);
        Self {
            tasks: vec![BTreeSet::new(); members],
            least,
            larger: tasks - least * members,
        }
    }

    /// Gives a task to a member, if it has room. Returns whether it has it.
    fn give(&mut self, member: usize, task: TaskId) -> bool {
        let tasks = &mut self.tasks[member];
        if tasks.len() > self.least || (tasks.len() == self.least && self.larger == 0) {
            return false;
        }
        if tasks.len() == self.least {
            self.larger -= 1;
        }
        tasks.insert(task)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tasks(subtopologies: i32, partitions: i32) -> BTreeSet<TaskId> {
        let of = |subtopology| {
            (0..partitions).map(move |partition| TaskId {
                subtopology,
                partition,
            })
        };
        (0..subtopologies).flat_map(of).collect()
    }

    /// Balances, and checks that each task has one member and that the members have equal shares.
    fn divide(tasks: &BTreeSet<TaskId>, members: &[Candidate]) -> Vec<BTreeSet<TaskId>> {
        let shares = balance(tasks, members);
        assert_eq!(shares.iter().map(BTreeSet::len).sum::<usize>(), tasks.len());
        assert_eq!(
            &shares.iter().flatten().copied().collect::<BTreeSet<_>>(),
            tasks
        );
        let sizes = shares.iter().map(BTreeSet::len);
        assert!(
            sizes.clone().max().unwrap() - sizes.min().unwrap() <= 1,
            "{shares:?}"
        );
        shares
    }

    fn running(tasks: &BTreeSet<TaskId>) -> Candidate {
        Candidate {
            running: tasks.clone(),
            state: tasks.iter().map(|task| (*task, RUNNING)).collect(),
            ..Candidate::default()
        }
    }

    #[test]
    fn new_members_get_equal_parts_of_each_sub_topology() {
        for share in divide(
            &tasks(2, 6),
            &[
                Candidate::default(),
                Candidate::default(),
                Candidate::default(),
            ],
        ) {
            let first = share.iter().filter(|task| task.subtopology == 0).count();
            assert_eq!((first, share.len()), (2, 4));
        }
    }

    #[test]
    fn a_new_member_takes_only_its_share() {
        let tasks = tasks(1, 12);
        let before = divide(&tasks, &[Candidate::default(), Candidate::default()]);
        let members = [
            running(&before[0]),
            running(&before[1]),
            Candidate::default(),
        ];
        let after = divide(&tasks, &members);
        assert!(after[0].is_subset(&before[0]) && after[1].is_subset(&before[1]));
        // The same members get the same again.
        let members = after.iter().map(running).collect::<Vec<_>>();
        assert_eq!(divide(&tasks, &members), after);
    }

    #[test]
    fn tasks_go_where_their_state_is() {
        let tasks = tasks(1, 4);
        let with_state = |offsets: &[(i32, i64)]| Candidate {
            state: offsets
                .iter()
                .map(|(partition, offset)| {
                    (
                        TaskId {
                            subtopology: 0,
                            partition: *partition,
                        },
                        *offset,
                    )
                })
                .collect(),
            ..Candidate::default()
        };

        let shares = divide(
            &tasks,
            &[with_state(&[(0, 5), (1, 9)]), with_state(&[(0, 8), (3, 1)])],
        );
        let partitions =
            |share: &BTreeSet<TaskId>| share.iter().map(|task| task.partition).collect::<Vec<_>>();
        assert_eq!(
            shares.iter().map(partitions).collect::<Vec<_>>(),
            [[1, 2], [0, 3]]
        );
    }

    #[test]
    fn there_may_be_more_members_than_tasks() {
        let shares = divide(&tasks(1, 2), &vec![Candidate::default(); 5]);
        assert_eq!(shares.iter().filter(|share| share.is_empty()).count(), 3);
        assert!(balance(&tasks(1, 2), &[]).is_empty());
    }
}
