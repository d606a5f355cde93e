//! What a classic group hands over when it becomes a consumer group, and takes over when it comes
//! from one.

use super::{ClassicGroup, Error, Member, State};
use crate::{
    Generation, GroupId, MemberId, Protocol,
    records::{GroupMetadata, MemberMetadata},
    turn::Turn,
};
use base::ColdSort;
use wire::Text;

/// A member with all its protocols. Its record has only the one that was chosen.
#[derive(Debug)]
pub(crate) struct ClassicMember {
    pub(crate) stored: MemberMetadata,
    pub(crate) protocols: Vec<Protocol>,
}

impl ClassicGroup {
    /// Each member has the protocol that it was told to use first.
    pub(crate) fn export(&self) -> (Generation, Vec<ClassicMember>) {
        let record = self.record(|_, member| member.assignment.clone());
        let members =
            record
                .members
                .into_iter()
                .zip(self.members.values())
                .map(|(stored, member)| {
                    let mut protocols = member.protocols.clone();
                    protocols.cold_sort_by_key(|protocol| {
                        Some(&protocol.name) != self.protocol.as_ref()
                    });
                    ClassicMember { stored, protocols }
                });
        (self.generation, members.collect())
    }

    /// Returns a stable group whose members' sessions have begun, and its record. `None` if they
    /// share no protocol.
    pub(crate) fn import(
        turn: &mut Turn<'_>,
        id: &GroupId,
        (protocol_type, generation): (Text, Generation),
        members: Vec<ClassicMember>,
    ) -> Option<(Self, GroupMetadata)> {
        let mut group = Self::new(id.clone(), None);
        for ClassicMember { stored, protocols } in members {
            group.next_order += 1;
            let member_id = stored.member_id.detached();
            group.leader.get_or_insert_with(|| member_id.clone());
            group.insert(
                member_id,
                Member::imported(group.next_order, &stored, &protocols),
            );
        }

        (group.protocol_type, group.generation) = (Some(protocol_type), generation);
        group.protocol = Some(group.select_protocol()?);
        group.subscribed = group.compute_subscribed();
        group.enter(turn, State::Stable);
        group.start(turn);

        let record = group.record(|_, member| member.assignment.clone());
        Some((group, record))
    }

    /// Tells the members that wait in a join or a sync to join again.
    pub(crate) fn interrupt_waiting(&mut self, turn: &mut Turn<'_>) {
        let member_ids: Vec<MemberId> = self.members.keys().cloned().collect();
        for member_id in &member_ids {
            let member = self
                .members
                .get_mut(member_id)
                .expect("no member goes meanwhile");
            turn.fail(member.awaiting_join.take(), &Error::RebalanceInProgress);
            turn.fail(member.awaiting_sync.take(), &Error::RebalanceInProgress);
            // The group goes on if the log refuses the conversion.
            self.record_heartbeat(turn, member_id);
        }
        self.awaiting_join = 0;
    }
}
