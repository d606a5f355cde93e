//! Moves committed offsets back that point into the lost tail of a partition.
//!
//! A consumer that commits the leader epoch of its last record finds a truncation by itself
//! (KIP-320). Without one, it would skip the records that have taken the lost offsets.
use crate::{
    GroupId,
    groups::Groups,
    records::{self, OffsetValue},
    turn::Turn,
};
use base::Offset;
use wire::Text;

/// A committed offset that has no leader epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct UncheckedOffset {
    /// The name of the topic.
    pub topic: Text,
    /// The index of the partition.
    pub partition: i32,
    /// The offset of the next record that the group reads.
    pub offset: Offset,
    /// When it was committed, in milliseconds since 1970.
    pub commit_ms: i64,
}

/// Replaces offsets, unless the group has committed others since. The reply has those that were
/// replaced.
#[derive(Clone, Debug)]
pub struct RewindOffsets {
    /// The id of the group.
    pub group_id: GroupId,
    /// Each offset with its replacement.
    pub offsets: Vec<(UncheckedOffset, Offset)>,
}

impl Groups {
    pub(crate) fn unchecked_offsets(&self, group_id: &GroupId) -> Vec<UncheckedOffset> {
        let all = self
            .by_id
            .get(group_id)
            .into_iter()
            .flat_map(|group| group.offsets.iter());
        let unchecked = all.filter(|(.., stored)| stored.value.leader_epoch.is_none());
        let unchecked = unchecked.map(|(topic, partition, stored)| {
            let OffsetValue {
                offset, commit_ms, ..
            } = stored.value;
            UncheckedOffset {
                topic: topic.clone(),
                partition,
                offset,
                commit_ms,
            }
        });
        unchecked.collect()
    }

    pub(crate) fn rewind(
        &self,
        turn: &mut Turn<'_>,
        request: &RewindOffsets,
    ) -> Vec<(UncheckedOffset, Offset)> {
        let Some(group) = self.by_id.get(&request.group_id) else {
            return Vec::new();
        };
        let mut replaced = Vec::new();
        for (checked, end) in &request.offsets {
            let UncheckedOffset {
                topic,
                partition,
                offset,
                commit_ms,
            } = checked;

            // A new record would also outrank the offset of an open transaction.
            let stored = group
                .offsets
                .get(topic, *partition)
                .filter(|_| !group.offsets.is_open(topic, *partition));
            if let Some(value) =
                stored.filter(|value| (value.offset, value.commit_ms) == (*offset, *commit_ms))
            {
                let value = OffsetValue {
                    offset: *end,
                    ..value.clone()
                };
                turn.out.records.push(records::offset_commit(
                    &request.group_id,
                    topic,
                    *partition,
                    &value,
                ));
                replaced.push((checked.clone(), *end));
            }
        }
        replaced
    }
}
