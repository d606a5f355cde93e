//! Reads a page of a store from the committed state of this instance, if it has the partition.

use super::QueryError;
use crate::{
    instance::shared::Shared,
    model::{error::Error, ids::TaskId},
    processing::topology::GlobalSource,
    state::store::{Page, Selection, StoreKind, StoreSpec},
};
use bytes::Bytes;
use client::partition_for_key;

/// The partition under which the state has global tables.
const GLOBAL: i32 = -1;

/// A store that queries can read.
#[derive(Clone, Debug)]
pub(super) struct QueriedStore {
    pub(super) spec: StoreSpec,
    /// `None` for a global table.
    pub(super) subtopology: Option<i32>,
}

/// One page of one partition of a store.
#[derive(Clone, Debug)]
pub(super) struct PageRequest {
    pub(super) store: QueriedStore,
    pub(super) partition: i32,
    pub(super) selection: Selection,
    pub(super) after: Option<Bytes>,
    pub(super) max_bytes: usize,
    /// If set, a standby may respond that lacks at most this many records.
    pub(super) max_lag: Option<u64>,
}

/// What an instance says to a [`PageRequest`].
#[derive(Debug)]
pub(super) enum PageResponse {
    /// `lag` is set if a standby was read.
    Page { page: Page, lag: Option<u64> },
    /// Why the instance cannot serve the partition at present.
    NotServed(String),
}

impl QueriedStore {
    pub(super) fn find(shared: &Shared, name: &str) -> Result<Self, QueryError> {
        let plan = &shared.topology.0;
        let global = |table: &GlobalSource| Self {
            spec: StoreSpec::global(&table.store),
            subtopology: None,
        };
        let of_tasks = |spec: &StoreSpec| {
            let user = plan
                .nodes
                .iter()
                .find(|node| node.stores.contains(&spec.name))?;
            let subtopology = Some(i32::try_from(user.group).ok()?);
            (spec.kind != StoreKind::Buffer).then(|| Self {
                spec: spec.clone(),
                subtopology,
            })
        };

        let all = || {
            plan.globals
                .iter()
                .map(global)
                .chain(plan.stores.iter().filter_map(of_tasks))
        };
        all()
            .find(|store| *store.spec.name == *name)
            .ok_or_else(|| {
                let known = all().map(|store| store.spec.name.to_string());
                QueryError::UnknownStore {
                    store: name.to_owned(),
                    known: known.collect(),
                }
            })
    }

    pub(super) fn partitions(&self, shared: &Shared) -> Vec<i32> {
        let Some(subtopology) = self.subtopology else {
            return vec![GLOBAL];
        };
        let [first, last] = [0, i32::MAX].map(|partition| TaskId {
            subtopology,
            partition,
        });
        shared
            .tasks()
            .range(first..=last)
            .map(|(task, _)| task.partition)
            .collect()
    }

    /// The partition of a key, as Java's and this project's producers choose it.
    pub(super) fn partition_of(&self, shared: &Shared, key: &[u8]) -> i32 {
        let partitions = self.partitions(shared);
        partitions
            .get(partition_for_key(key, partitions.len().max(1)))
            .copied()
            .unwrap_or(0)
    }

    /// The task that has a partition. `None` for a global table.
    pub(super) fn task(&self, partition: i32) -> Option<TaskId> {
        Some(TaskId {
            subtopology: self.subtopology?,
            partition,
        })
    }

    pub(super) fn invalid(&self, reason: impl Into<String>) -> QueryError {
        QueryError::Invalid {
            store: self.spec.name.to_string(),
            reason: reason.into(),
        }
    }
}

impl PageRequest {
    /// Whether it reads one value, which costs less than handing it to another thread.
    pub(super) fn is_lookup(&self) -> bool {
        matches!(self.store.spec.kind, StoreKind::KeyValue | StoreKind::Plain)
            && self.selection.keys.only_key().is_some()
    }

    pub(super) fn read(&self, shared: &Shared) -> Result<PageResponse, Error> {
        if let Err(reason) = self.replica(shared) {
            return Ok(PageResponse::NotServed(reason));
        }
        let store = (&self.store.spec, self.partition);
        let page =
            shared
                .config
                .state
                .page(store, &self.selection, self.after.clone(), self.max_bytes)?;

        // The task may have left meanwhile, and its store may have been cleared.
        Ok(self
            .replica(shared)
            .map_or_else(PageResponse::NotServed, |lag| PageResponse::Page {
                page,
                lag,
            }))
    }

    /// Returns the lag of this instance's replica, `None` if that is the active one, or why it must
    /// not be read.
    pub(super) fn replica(&self, shared: &Shared) -> Result<Option<u64>, String> {
        let Some(task) = self
            .store
            .task(self.partition)
            .filter(|task| !shared.local_tasks.is_running(*task))
        else {
            return Ok(None);
        };

        // A standby has only the stores with a changelog.
        match (
            shared
                .changelogs
                .lag(task)
                .filter(|_| self.store.spec.logged),
            self.max_lag,
        ) {
            (Some(lag), Some(max_lag)) if lag <= max_lag => Ok(Some(lag)),
            (Some(lag), Some(max_lag)) => Err(format!(
                "lacks {lag} records of task {task}, and {max_lag} are allowed"
            )),
            (Some(lag), None) => Err(format!(
                "restores task {task} or is its standby, and lacks {lag} records"
            )),
            (None, _) => Err(format!("does not run task {task}")),
        }
    }
}
