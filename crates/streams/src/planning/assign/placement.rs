//! Decides where tasks run now, and where their state is kept besides.
//!
//! `balance` gives the goal. Two things keep a task away from it for a while:
//!
//! - A task with state runs where its state is up to date. The member that should have it gets a
//!   *warm-up* copy, and asks for a rebalance when that has caught up (KIP-441).
//! - The tasks of a sub-topology whose results must be in the order of time begin on one member. It
//!   asks for a rebalance when it has read the backlog that it found.
//!
//! State belongs to a process, so all members of a process have the same lag, and copies go to
//! other processes.

use super::{
    balance::{Candidate, balance},
    messages::RUNNING,
};
use crate::model::ids::TaskId;
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};
use uuid::Uuid;

/// What the leader knows of the topology, and its settings.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rules {
    /// `num.standby.replicas`
    pub(crate) standbys: usize,
    /// `max.warmup.replicas`
    pub(crate) max_warmups: usize,
    /// `acceptable.recovery.lag`
    pub(crate) acceptable_lag: i64,
    /// The sub-topologies that have changelogs.
    pub(crate) logged: BTreeSet<i32>,
    /// Sets of sub-topologies whose tasks read a backlog on one member. Members name a set by its
    /// first.
    pub(crate) ordered: Vec<BTreeSet<i32>>,
}

/// What a member gets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Share {
    pub(crate) active: BTreeSet<TaskId>,
    /// Standby and warm-up tasks.
    pub(crate) standbys: BTreeSet<TaskId>,
    /// Whether the member must ask for a rebalance when it has caught up.
    pub(crate) is_provisional: bool,
}

/// Returns the share of each member.
pub(crate) fn place(tasks: &BTreeSet<TaskId>, members: &[Candidate], rules: &Rules) -> Vec<Share> {
    let shares = vec![Share::default(); members.len()];
    let mut placement = Placement {
        members,
        rules,
        states: States::of(members),
        shares,
    };
    let mut left = tasks.clone();
    let tasks_of = |component: &BTreeSet<i32>| -> Vec<TaskId> {
        tasks
            .iter()
            .copied()
            .filter(|task| component.contains(&task.subtopology))
            .collect()
    };

    for component in &rules.ordered {
        let together = tasks_of(component);
        if let Some(reader) = placement.backlog_reader(component, &together) {
            left.retain(|task| !component.contains(&task.subtopology));
            placement.shares[reader].active.extend(together);
            placement.shares[reader].is_provisional = true;
        }
    }

    let mut postponed = Vec::new();
    for (goal, share) in goals(&left, members) {
        for task in share {
            if placement.is_caught_up(goal, task) {
                placement.shares[goal].active.insert(task);
            } else {
                postponed.push((task, goal));
            }
        }
    }

    for (task, _) in &postponed {
        let member = placement.nearest(*task);
        placement.shares[member].active.insert(*task);
    }

    for component in &rules.ordered {
        placement.keep_one_running(&tasks_of(component));
    }
    placement.add_standbys();
    for (task, goal) in postponed.into_iter().take(rules.max_warmups) {
        placement.warm_up(task, goal);
    }
    placement.shares
}

/// Returns the version of workers that all members can run.
pub(crate) fn common_worker_version(members: &[Candidate]) -> i32 {
    let version = |member: &Candidate| member.report.as_ref().map_or(0, |it| it.worker_version);
    members.iter().map(version).min().unwrap_or(0)
}

/// Returns the members that should have tasks in the end, each with those tasks.
fn goals(tasks: &BTreeSet<TaskId>, members: &[Candidate]) -> Vec<(usize, BTreeSet<TaskId>)> {
    let mut chosen: Vec<usize> = (0..members.len()).collect();

    // Tasks stay where they are, so the first instance would keep the only worker of every
    // application. The id of a process is random for each application, so the lowest ones are a
    // fair choice, and a new instance takes over only its share. The latest claim overrides that.
    if common_worker_version(members) > 0 {
        let precedence = |member: usize| (members[member].running.is_empty(), member);
        chosen.sort_by_cached_key(|&member| {
            let process = members[member].process;
            let earlier_threads = (0..members.len())
                .filter(|other| members[*other].process == process)
                .filter(|other| precedence(*other) < precedence(member));
            let claimed_ms = members[member].report.as_ref().map(|it| it.claimed_ms);
            (earlier_threads.count(), Reverse(claimed_ms), process)
        });
        chosen.truncate(tasks.len());
    }

    let candidates = Vec::from_iter(chosen.iter().map(|member| members[*member].clone()));
    chosen
        .into_iter()
        .zip(balance(tasks, &candidates))
        .collect()
}

/// How far each process has the state of each task.
#[derive(Default)]
struct States {
    /// The sum of the offsets, or `i64::MAX` for state that runs or follows closely.
    offsets: BTreeMap<(Uuid, TaskId), i64>,
    /// The largest sum that anybody knows.
    ends: BTreeMap<TaskId, i64>,
}

impl States {
    fn of(members: &[Candidate]) -> Self {
        let mut states = Self::default();
        for member in members {
            for (task, offsets) in &member.state {
                let known = if *offsets == RUNNING {
                    i64::MAX
                } else {
                    *offsets
                };
                raise(&mut states.offsets, (member.process, *task), known);
                raise(&mut states.ends, *task, *offsets);
            }

            let Some(report) = &member.report else {
                continue;
            };
            for (task, end) in &report.ends {
                raise(&mut states.ends, *task, *end);
            }
            for task in &report.caught_up {
                raise(&mut states.offsets, (member.process, *task), i64::MAX);
            }
        }
        states
    }

    fn offsets(&self, process: Uuid, task: TaskId) -> i64 {
        self.offsets.get(&(process, task)).copied().unwrap_or(0)
    }

    fn lag(&self, process: Uuid, task: TaskId) -> i64 {
        (self.ends.get(&task).copied().unwrap_or(0) - self.offsets(process, task)).max(0)
    }
}

fn raise<K: Ord>(sums: &mut BTreeMap<K, i64>, key: K, sum: i64) {
    let known = sums.entry(key).or_insert(0);
    *known = sum.max(*known);
}

struct Placement<'a> {
    members: &'a [Candidate],
    rules: &'a Rules,
    states: States,
    shares: Vec<Share>,
}

impl Placement<'_> {
    fn is_caught_up(&self, member: usize, task: TaskId) -> bool {
        self.states.lag(self.members[member].process, task) <= self.rules.acceptable_lag
    }

    fn load(&self, member: usize) -> usize {
        self.shares[member].active.len() + self.shares[member].standbys.len()
    }

    /// The member that is to have all tasks of some sub-topologies: the one that reads their
    /// backlog, or any that has their state if nobody runs them.
    fn backlog_reader(&self, component: &BTreeSet<i32>, tasks: &[TaskId]) -> Option<usize> {
        if tasks.len() < 2 || self.members.len() < 2 {
            return None;
        }
        let mut all = 0..self.members.len();
        if self
            .members
            .iter()
            .any(|member| tasks.iter().any(|task| member.running.contains(task)))
        {
            return all.find(|member| {
                let Candidate {
                    running, report, ..
                } = &self.members[*member];
                tasks.iter().all(|task| running.contains(task))
                    && report
                        .as_ref()
                        .is_some_and(|report| !report.reads_backlog.is_disjoint(component))
            });
        }

        // A member without a report would not say when it has finished.
        all.filter(|member| self.members[*member].report.is_some())
            .filter(|member| tasks.iter().all(|task| self.is_caught_up(*member, *task)))
            .min_by_key(|member| self.load(*member))
    }

    /// Holds one task back if all would move at once. Nobody would run them in the next rebalance,
    /// so they would begin on one member again, and the group would never settle.
    fn keep_one_running(&mut self, tasks: &[TaskId]) {
        let owner = |task: &TaskId| {
            self.members
                .iter()
                .position(|member| member.running.contains(task))
        };
        let moves =
            |task| owner(task).is_some_and(|owner| !self.shares[owner].active.contains(task));

        if let [first, _, ..] = tasks
            && tasks.iter().all(moves)
            && let Some(owner) = owner(first)
        {
            for share in &mut self.shares {
                share.active.remove(first);
            }
            self.shares[owner].active.insert(*first);
        }
    }

    /// The member at which a task can run soonest.
    fn nearest(&self, task: TaskId) -> usize {
        let distance = |member: &usize| {
            let Candidate {
                process, running, ..
            } = &self.members[*member];
            let lag = self
                .states
                .lag(*process, task)
                .max(self.rules.acceptable_lag);
            (lag, !running.contains(&task), self.load(*member))
        };
        (0..self.members.len())
            .min_by_key(distance)
            .expect("a member has the task as its goal")
    }

    fn add_standbys(&mut self) {
        let mut logged = BTreeMap::new();
        for (share, member) in self.shares.iter().zip(self.members) {
            let tasks = share
                .active
                .iter()
                .filter(|task| self.rules.logged.contains(&task.subtopology));
            logged.extend(tasks.map(|task| (*task, member.process)));
        }

        for (task, active) in logged {
            let mut taken = vec![active];
            for _ in 0..self.rules.standbys {
                let free = (0..self.members.len())
                    .filter(|member| !taken.contains(&self.members[*member].process));
                let distance = |member: &usize| {
                    let offsets = self.states.offsets(self.members[*member].process, task);
                    (
                        offsets < i64::MAX,
                        !self.is_caught_up(*member, task),
                        offsets == 0,
                        self.load(*member),
                    )
                };

                let Some(member) = free.min_by_key(distance) else {
                    break;
                };
                self.shares[member].standbys.insert(task);
                taken.push(self.members[member].process);
            }
        }
    }

    /// Lets the process of a member follow a task, unless it runs the task already.
    fn warm_up(&mut self, task: TaskId, goal: usize) {
        let process = self.members[goal].process;
        let mut neighbours =
            (0..self.members.len()).filter(|member| self.members[*member].process == process);
        if neighbours
            .clone()
            .any(|member| self.shares[member].active.contains(&task))
        {
            return;
        }
        let member = neighbours
            .find(|member| self.shares[*member].standbys.contains(&task))
            .unwrap_or(goal);
        self.shares[member].standbys.insert(task);
        self.shares[member].is_provisional = true;
    }
}

#[cfg(test)]
mod tests {
    use super::{super::messages::Report, *};

    const END: i64 = 1_000_000;

    fn tasks(partitions: &[i32]) -> BTreeSet<TaskId> {
        partitions
            .iter()
            .map(|partition| TaskId {
                subtopology: 0,
                partition: *partition,
            })
            .collect()
    }

    /// A member that runs some tasks, and has standbys of others that have caught up.
    fn member(process: u128, runs: &[i32], follows: &[i32]) -> Candidate {
        let running = tasks(runs);
        let caught_up = tasks(follows);
        let mut state: BTreeMap<TaskId, i64> =
            running.iter().map(|task| (*task, RUNNING)).collect();
        state.extend(caught_up.iter().map(|task| (*task, END - 1)));

        let ends = running.iter().map(|task| (*task, END)).collect();
        let report = Some(Report {
            ends,
            caught_up,
            ..Report::default()
        });
        Candidate {
            process: Uuid::from_u128(process),
            running,
            state,
            report,
        }
    }

    fn rules(standbys: usize) -> Rules {
        Rules {
            standbys,
            max_warmups: 2,
            acceptable_lag: 10_000,
            logged: [0].into(),
            ordered: [].into(),
        }
    }

    /// Each expected share is the active tasks, the standbys, and whether it is provisional.
    #[track_caller]
    fn check(
        count: i32,
        members: &[Candidate],
        rules: &Rules,
        expected: &[(&[i32], &[i32], bool)],
    ) {
        let share = |(active, standbys, is_provisional): &(&[i32], &[i32], bool)| Share {
            active: tasks(active),
            standbys: tasks(standbys),
            is_provisional: *is_provisional,
        };
        let all = tasks(&(0..count).collect::<Vec<_>>());
        assert_eq!(
            place(&all, members, rules),
            expected.iter().map(share).collect::<Vec<_>>()
        );
    }

    #[test]
    fn few_workers_go_to_the_processes_with_the_lowest_ids() {
        let active = |count: i32, versions: [i32; 3]| {
            let all = Vec::from_iter(0..count);
            let mut members = [
                member(2, &all, &[]),
                member(1, &[], &all),
                member(1, &[], &[]),
            ];
            for (member, version) in members.iter_mut().zip(versions) {
                member.report.as_mut().unwrap().worker_version = version;
            }
            let shares = place(&tasks(&all), &members, &rules(0));
            Vec::from_iter(shares.iter().map(|share| share.active.len()))
        };

        assert_eq!(active(1, [1, 1, 1]), [0, 1, 0]);
        assert_eq!(active(2, [1, 1, 1]), [1, 1, 0]);
        assert_eq!(active(1, [1, 0, 0]), [1, 0, 0]);
    }

    #[test]
    fn a_task_moves_when_its_warm_up_has_caught_up() {
        let all = [0, 1, 2, 3, 4, 5];
        let old = member(1, &all, &[]);
        check(
            6,
            &[old.clone(), member(2, &[], &[])],
            &rules(0),
            &[(&all, &[], false), (&[], &[3, 4], true)],
        );
        let moved: [(&[i32], &[i32], bool); 2] =
            [(&[0, 1, 2, 5], &[], false), (&[3, 4], &[5], true)];
        check(6, &[old, member(2, &[], &[3, 4])], &rules(0), &moved);
    }

    #[test]
    fn a_task_moves_at_once_if_little_is_to_restore() {
        let moved: [(&[i32], &[i32], bool); 2] = [(&[0], &[], false), (&[1], &[], false)];
        let members = [member(1, &[0, 1], &[]), member(2, &[], &[])];
        check(
            2,
            &members,
            &Rules {
                acceptable_lag: END,
                ..rules(0)
            },
            &moved,
        );

        // Threads of one process share their state, and keep no copies for each other.
        check(
            2,
            &[member(1, &[0, 1], &[]), member(1, &[], &[])],
            &rules(1),
            &moved,
        );
    }

    #[test]
    fn a_standby_takes_over_even_if_it_has_more_than_its_share() {
        let members = [member(1, &[0, 1], &[3]), member(2, &[2], &[0, 1])];
        check(
            4,
            &members,
            &rules(1),
            &[(&[0, 1, 3], &[2], false), (&[2], &[0, 1, 3], true)],
        );
    }

    #[test]
    fn there_are_no_more_copies_than_other_processes() {
        let members = [
            member(1, &[0], &[]),
            member(2, &[], &[]),
            member(2, &[], &[]),
        ];
        check(
            1,
            &members,
            &rules(3),
            &[(&[0], &[], false), (&[], &[0], false), (&[], &[], false)],
        );

        let stateless = Rules {
            logged: [].into(),
            ..rules(3)
        };
        check(
            1,
            &members,
            &stateless,
            &[(&[0], &[], false), (&[], &[], false), (&[], &[], false)],
        );
    }

    #[test]
    fn one_member_reads_a_backlog() {
        let rules = Rules {
            ordered: vec![[0].into()],
            logged: [].into(),
            acceptable_lag: END,
            ..rules(0)
        };
        let together: [(&[i32], &[i32], bool); 2] = [(&[0, 1], &[], true), (&[], &[], false)];
        check(
            2,
            &[member(1, &[], &[]), member(2, &[], &[])],
            &rules,
            &together,
        );

        let mut members = [member(1, &[0, 1], &[]), member(2, &[], &[])];
        check(
            2,
            &members,
            &rules,
            &[(&[0], &[], false), (&[1], &[], false)],
        );
        members[0].report.as_mut().unwrap().reads_backlog.insert(0);
        check(2, &members, &rules, &together);
    }
}
