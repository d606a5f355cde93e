//! What the log says about a streams group, with the indexes that keep a heartbeat independent of
//! the group's size.

use super::{
    Role, TaskId, Tasks, Topology,
    member::{Member, MemberState},
    records::{Change, GroupMetadata},
};
use crate::{
    InstanceId, MemberId,
    counts::Counts,
    epochs::{INITIAL_EPOCH, Target},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Stored {
    pub(super) metadata: GroupMetadata,
    pub(super) topology: Option<Arc<Topology>>,
    pub(super) members: BTreeMap<MemberId, Member>,
    pub(super) target: Target<Tasks>,
    /// The members that hold each task. Two can seem to run one task while a compacted log is
    /// replayed.
    holders: BTreeMap<TaskId, BTreeSet<MemberId>>,
    instances: BTreeSet<(InstanceId, MemberId)>,
    /// The number of stable members in each epoch.
    stable: Counts<i32>,
}

impl Stored {
    pub(super) fn apply(&mut self, change: Change) {
        match change {
            Change::Group(metadata) => self.metadata = metadata.unwrap_or_default(),
            Change::Topology(topology) => self.topology = topology.map(Arc::new),
            Change::Member(id, Some(metadata)) => {
                self.change_member(id, |member| member.metadata = metadata);
            }
            Change::Member(id, None) => drop(self.take_member(&id)),
            Change::TargetEpoch(epoch) => {
                (self.target.epoch, self.target.computed_ms) = epoch.unwrap_or((INITIAL_EPOCH, 0));
            }
            Change::Target(id, Some(tasks)) => drop(self.target.members.insert(id, tasks)),
            Change::Target(id, None) => drop(self.target.members.remove(&id)),
            Change::Current(id, current) if current.is_some() || self.members.contains_key(&id) => {
                self.change_member(id, |member| member.current = current.unwrap_or_default());
            }
            Change::Current(..) => {}
        }
    }

    /// Returns the state as Kafka's tools show it.
    pub(super) fn state(&self) -> &'static str {
        let topology_epoch = self.topology.as_ref().map(|topology| topology.epoch());
        if self.members.is_empty() {
            "Empty"
        } else if topology_epoch != Some(self.metadata.validated_topology_epoch) {
            "NotReady"
        } else if self.metadata.epoch > self.target.epoch {
            "Assigning"
        } else if self.stable.get(&self.target.epoch) != self.members.len() {
            "Reconciling"
        } else {
            "Stable"
        }
    }

    pub(super) fn static_member(&self, instance_id: &InstanceId) -> Option<(&MemberId, &Member)> {
        let (found, member_id) = self
            .instances
            .range((instance_id.clone(), MemberId::default())..)
            .next()?;
        self.members
            .get_key_value(member_id)
            .filter(|_| found == instance_id)
    }

    /// Returns the members that hold a task in any role, and whether each runs it.
    pub(super) fn holders(
        &self,
        task: &TaskId,
    ) -> impl Iterator<Item = (&MemberId, &Member, bool)> {
        self.holders.get(task).into_iter().flatten().map(move |id| {
            let member = &self.members[id];
            let roles = [
                member.current.assigned.get(task),
                member.current.revoking.get(task),
            ];
            (id, member, roles.contains(&Some(&Role::Active)))
        })
    }

    fn change_member(&mut self, id: MemberId, change: impl FnOnce(&mut Member)) {
        let mut member = self.take_member(&id).unwrap_or_default();
        change(&mut member);
        for (task, _) in member.current.held() {
            // A copy of the id, so that the key does not keep this member's record in memory.
            let key = || TaskId {
                subtopology: task.subtopology.detached(),
                partition: task.partition,
            };
            match self.holders.get_mut(task) {
                Some(holders) => drop(holders.insert(id.clone())),
                None => drop(self.holders.insert(key(), [id.clone()].into())),
            }
        }

        if let Some(instance_id) = &member.metadata.instance_id {
            self.instances.insert((instance_id.clone(), id.clone()));
        }
        if member.current.state == MemberState::Stable {
            self.stable.insert(member.current.epoch);
        }
        self.members.insert(id, member);
    }

    fn take_member(&mut self, id: &MemberId) -> Option<Member> {
        let member = self.members.remove(id)?;
        for (task, _) in member.current.held() {
            if self
                .holders
                .get_mut(task)
                .is_some_and(|holders| holders.remove(id) && holders.is_empty())
            {
                self.holders.remove(task);
            }
        }

        if let Some(instance_id) = &member.metadata.instance_id {
            self.instances.remove(&(instance_id.clone(), id.clone()));
        }
        if member.current.state == MemberState::Stable {
            self.stable.remove(&member.current.epoch);
        }
        Some(member)
    }
}
