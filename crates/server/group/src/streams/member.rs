//! A member of a streams group, and the steps that take it from the tasks it has to those it should
//! have.

use super::{Role, TaskId, Tasks, tasks::Progress};
use crate::{InstanceId, MemberId};
use std::collections::BTreeMap;
use wire::Text;

/// Where an instance of the application answers interactive queries (`application.server`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The host name or address.
    pub host: Text,
    /// The port.
    pub port: u16,
}

/// What a member has said about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberMetadata {
    /// The `group.instance.id` of a static member.
    pub instance_id: Option<InstanceId>,
    /// The member's `client.rack`.
    pub rack_id: Option<Text>,
    /// The member's `client.id`.
    pub client_id: Text,
    /// The address that the member connected from.
    pub client_host: Text,
    /// How long the member may take to give up tasks.
    pub rebalance_timeout_ms: i32,
    /// The epoch of the topology that the member runs.
    pub topology_epoch: i32,
    /// Members with the same process id share a state directory.
    pub process_id: Text,
    /// The member's `application.server`.
    pub endpoint: Option<Endpoint>,
    /// The member's `client.tag.*` settings.
    pub tags: BTreeMap<Text, Text>,
}

impl MemberMetadata {
    /// Whether an assignment could differ between the two.
    pub(super) fn differs_for_assignor(&self, other: &Self) -> bool {
        (
            self.topology_epoch,
            &self.process_id,
            &self.rack_id,
            &self.tags,
        ) != (
            other.topology_epoch,
            &other.process_id,
            &other.rack_id,
            &other.tags,
        )
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Member {
    pub(super) metadata: MemberMetadata,
    pub(super) current: Assignment,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum MemberState {
    /// It has all tasks of its epoch.
    #[default]
    Stable,
    /// It must confirm that it has given up tasks.
    Unrevoked,
    /// It waits for tasks that other members still hold.
    Unreleased,
}

/// The tasks that a member holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Assignment {
    pub(super) epoch: i32,
    pub(super) previous_epoch: i32,
    pub(super) state: MemberState,
    pub(super) assigned: Tasks,
    /// An active task that becomes a standby task is here and in `assigned`.
    pub(super) revoking: Tasks,
    /// The epoch in which each active task of both maps was assigned (KIP-1251).
    pub(super) active_since: BTreeMap<TaskId, i32>,
}

/// The tasks that a member should have in an assignment epoch.
#[derive(Clone, Copy, Debug)]
pub(super) struct Goal<'a> {
    pub(super) epoch: i32,
    pub(super) tasks: &'a Tasks,
}

impl Assignment {
    /// Returns every task that no other member of the process may get.
    pub(super) fn held(&self) -> impl Iterator<Item = (&TaskId, &Role)> {
        self.assigned.iter().chain(&self.revoking)
    }

    /// Returns the next step towards the goal, or `None` if nothing changes.
    ///
    /// The member first gives up tasks, in its old epoch. Then it moves to the goal's epoch and
    /// gets each new task that `is_free`. It changes the role of a task without closing it, so that
    /// in-memory state survives.
    pub(super) fn reconcile(
        &self,
        goal: Goal<'_>,
        owned: Option<&Tasks>,
        is_free: impl Fn(&TaskId, Role) -> bool,
    ) -> Option<Self> {
        match self.state {
            MemberState::Stable if self.epoch == goal.epoch => return None,
            MemberState::Unrevoked if !self.is_revoked(owned) => return None,
            _ => {}
        }
        let mut next = self.keep(goal.tasks);
        if next.revoking.is_empty() || next.is_revoked(owned) {
            next.advance(goal, is_free);
        }
        let is_active = |tasks: &Tasks, task: &TaskId| tasks.get(task) == Some(&Role::Active);
        next.active_since
            .retain(|task, _| is_active(&next.assigned, task) || is_active(&next.revoking, task));
        (next != *self).then_some(next)
    }

    /// A heartbeat without tasks confirms nothing.
    fn is_revoked(&self, owned: Option<&Tasks>) -> bool {
        let Some(owned) = owned else { return false };
        self.revoking.keys().all(|task| {
            owned
                .get(task)
                .is_none_or(|role| self.assigned.get(task) == Some(role))
        })
    }

    /// Splits the assigned tasks into those that stay and those to revoke.
    fn keep(&self, goal: &Tasks) -> Self {
        let mut assigned = Tasks::new();
        let mut revoking = Tasks::new();
        for (task, &held) in &self.assigned {
            let wanted = goal.get(task).copied();
            if wanted.is_none() || (held == Role::Active && wanted != Some(Role::Active)) {
                revoking.insert(task.clone(), held);
            }
            if let Some(wanted) = wanted {
                // A copy stays a copy until the active task is free.
                assigned.insert(
                    task.clone(),
                    if wanted == Role::Active { held } else { wanted },
                );
            }
        }

        let active_since = self.active_since.clone();
        Self {
            state: MemberState::Unrevoked,
            assigned,
            revoking,
            active_since,
            ..*self
        }
    }

    fn advance(&mut self, goal: Goal<'_>, is_free: impl Fn(&TaskId, Role) -> bool) {
        if self.epoch != goal.epoch {
            self.previous_epoch = std::mem::replace(&mut self.epoch, goal.epoch);
        }
        self.state = MemberState::Stable;
        self.revoking.clear();
        for (task, &role) in goal.tasks {
            if self.assigned.get(task) == Some(&role) {
                continue;
            }
            if !is_free(task, role) {
                self.state = MemberState::Unreleased;
                continue;
            }
            self.assigned.insert(task.clone(), role);
            if role == Role::Active {
                self.active_since.insert(task.clone(), goal.epoch);
            }
        }
    }
}

/// A member as the assignor and the refiner see it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Participant<'a> {
    pub(super) id: &'a MemberId,
    pub(super) metadata: &'a MemberMetadata,
    pub(super) current: &'a Assignment,
    pub(super) target: &'a Tasks,
    /// `None` until the member's first heartbeat to this coordinator.
    pub(super) progress: Option<&'a Progress>,
}
