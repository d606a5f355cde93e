//! Tasks, the roles in which members hold them, and how far a member has restored their state.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};
use wire::Text;

/// One partition of one subtopology.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TaskId {
    /// The id of the subtopology.
    pub subtopology: Text,
    /// The partition of the subtopology's source topics that the task reads.
    pub partition: i32,
}

impl fmt::Display for TaskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}_{}", self.subtopology, self.partition)
    }
}

/// What a member does with a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It processes the task's records.
    Active,
    /// It keeps a copy of the task's state, for a failover.
    Standby,
    /// It restores the task's state, in order to take the task over.
    Warmup,
}

/// The tasks of one member.
pub type Tasks = BTreeMap<TaskId, Role>;

/// Returns the tasks with one role as requests and records list them: partitions by subtopology.
pub fn by_subtopology(tasks: &Tasks, role: Role) -> Vec<(Text, Vec<i32>)> {
    let mut lists: Vec<(Text, Vec<i32>)> = Vec::new();
    for (task, _) in tasks.iter().filter(|(_, held)| **held == role) {
        match lists.last_mut() {
            Some((subtopology, partitions)) if *subtopology == task.subtopology => {
                partitions.push(task.partition);
            }
            _ => lists.push((task.subtopology.clone(), vec![task.partition])),
        }
    }
    lists
}

/// Reads the lists of active, standby and warm-up tasks. A task that is in several lists gets the
/// first role.
pub fn from_lists<T>(lists: [&[T]; 3], entry: impl Fn(&T) -> (&Text, &Vec<i32>)) -> Tasks {
    let mut tasks = Tasks::new();
    for (list, role) in lists
        .into_iter()
        .zip([Role::Active, Role::Standby, Role::Warmup])
    {
        for (subtopology, partitions) in list.iter().map(&entry) {
            for &partition in partitions {
                tasks
                    .entry(TaskId {
                        subtopology: subtopology.clone(),
                        partition,
                    })
                    .or_insert(role);
            }
        }
    }
    tasks
}

/// For each task, a sum of offsets over its changelog partitions.
pub type TaskOffsets = BTreeMap<TaskId, i64>;

/// What a member has reported about the state that it has.
#[derive(Clone, Debug, Default)]
pub(super) struct Progress {
    /// `None` if the member has never sent any, as clients before Kafka 4.4 do.
    pub(super) offsets: Option<TaskOffsets>,
    pub(super) end_offsets: TaskOffsets,
    /// Warm-up tasks that count as caught up although their lag is unknown.
    pub(super) presumed_ready: BTreeSet<TaskId>,
}

impl Progress {
    pub(super) fn offset(&self, task: &TaskId) -> Option<i64> {
        known(self.offsets.as_ref()?.get(task))
    }

    pub(super) fn end_offset(&self, task: &TaskId) -> Option<i64> {
        known(self.end_offsets.get(task))
    }

    /// Returns how many changelog records the member's state lacks.
    pub(super) fn lag(&self, task: &TaskId) -> Option<i64> {
        self.reported_lag(task)
            .or_else(|| self.presumed_ready.contains(task).then_some(0))
    }

    pub(super) fn reported_lag(&self, task: &TaskId) -> Option<i64> {
        Some(self.end_offset(task)? - self.offset(task)?)
    }

    /// Whether a warm-up on this member would come to an end.
    pub(super) fn reports_lag(&self) -> bool {
        self.offsets.is_some()
    }
}

/// Java sends the largest number for a sum that it does not know.
fn known(sum: Option<&i64>) -> Option<i64> {
    sum.copied().filter(|sum| (0..i64::MAX).contains(sum))
}
