//! Keeps the offsets of deleted topics that may come back.
//!
//! An offset is stored under the name of its topic, and a new topic can take that name. So the
//! offsets of a kept topic move to a name that no topic can have, and that no client is shown. They
//! stay ordinary records, which are replicated, compacted, and deleted with their group.
//!
//! Where an offset belongs follows from the [`Cluster`] alone. So the next coordinator finishes what
//! this one has begun.
use crate::{
    Cluster, Error, GroupId,
    groups::{Group, Groups},
    records::{self, OffsetValue},
    timers::Timer,
    turn::Turn,
};
use base::{LeaderEpoch, Offset, TopicId};
use std::time::Duration;
use wire::Text;

const PREFIX: &str = "deleted:";
/// About how much one turn writes.
const MAX_BATCH_BYTES: usize = 256 << 10;
/// What the two records of a move take at most, beside their texts.
const MOVE_OVERHEAD_BYTES: usize = 512;
const PAUSE: Duration = Duration::from_millis(100);

/// A deleted topic whose offsets are kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeptTopic {
    /// The name that it had.
    pub name: Text,
    /// When it was deleted, in milliseconds since 1970.
    pub deleted_ms: i64,
    /// The name under which it is about to come back.
    pub returns_as: Option<Text>,
    /// If it comes from a backup: a leader epoch from before the restore, and the end offset of
    /// each partition.
    pub truncation: Option<(LeaderEpoch, Vec<Offset>)>,
}

/// Whether offsets under this name are those of a deleted topic.
pub(crate) fn is_kept_name(topic: &str) -> bool {
    topic.starts_with(PREFIX)
}

/// An offset that is not stored as it should be.
struct Move<'a> {
    group_id: &'a GroupId,
    topic_id: TopicId,
    from: &'a Text,
    partition: i32,
    /// `None` removes it.
    to: Option<(Text, OffsetValue)>,
}

impl Groups {
    /// Moves some of the misplaced offsets, and comes again for the rest.
    pub(crate) fn move_kept_offsets(&mut self, turn: &mut Turn<'_>) {
        turn.timers
            .cancel(self.expiry.move_at.take(), Timer::MoveKept);

        // The log can refuse the records, so only a search that finds nothing is the last.
        let mut comes_again = false;
        let mut bytes = 0;
        for next in self.moves(turn.cluster) {
            comes_again = true;
            bytes += self.write_move(turn, &next);
            if bytes >= MAX_BATCH_BYTES {
                break;
            }
        }

        if comes_again || self.has_pending_kept_offsets(turn.cluster) {
            self.expiry.move_at = Some(turn.set_timer(PAUSE, Timer::MoveKept));
        }
    }

    pub(crate) fn has_misplaced_offsets(&self, cluster: &Cluster, id: TopicId) -> bool {
        self.moves(cluster).any(|next| next.topic_id == id)
    }

    fn has_pending_kept_offsets(&self, cluster: &Cluster) -> bool {
        let mut pending = self
            .by_id
            .values()
            .flat_map(|group| group.offsets.pending_topic_ids());
        pending.any(|id| cluster.kept_topics.contains_key(&id))
    }

    /// Lets a client wait while offsets of its group must move to or from an existing topic. It would
    /// otherwise get another topic's offset or none, or overwrite a kept one.
    pub(crate) fn check_offsets_placed(
        &self,
        cluster: &Cluster,
        group_id: &GroupId,
    ) -> Result<(), Error> {
        let Some(group) = self
            .by_id
            .get(group_id)
            .filter(|_| self.expiry.move_at.is_some())
        else {
            return Ok(());
        };
        let is_visible = |next: Move<'_>| {
            cluster.topic_named(next.from).is_some() || cluster.topic(next.topic_id).is_some()
        };
        match moves_of(cluster, group_id, group).any(is_visible) {
            true => Err(Error::Loading),
            false => Ok(()),
        }
    }

    fn moves<'a>(&'a self, cluster: &'a Cluster) -> impl Iterator<Item = Move<'a>> {
        self.by_id
            .iter()
            .flat_map(move |(group_id, group)| moves_of(cluster, group_id, group))
    }

    /// Returns about how many bytes were written; none if the move must wait.
    fn write_move(&self, turn: &mut Turn<'_>, next: &Move<'_>) -> usize {
        let Move {
            group_id,
            topic_id,
            from,
            partition,
            ..
        } = *next;
        let offsets = &self.by_id[group_id].offsets;
        // A tombstone would remove the offset of an open transaction, whose results may be committed.
        if offsets.is_open(from, partition) {
            return 0;
        }

        let mut bytes = MOVE_OVERHEAD_BYTES + 2 * group_id.0.len();
        if let Some((name, value)) = &next.to {
            let occupant = offsets
                .get(name, partition)
                .filter(|_| name != from)
                .map(|value| owner(turn.cluster, name, value));
            let must_leave_first = occupant.is_some_and(|other| {
                other != topic_id && turn.cluster.kept_topics.contains_key(&other)
            });
            if must_leave_first || offsets.is_open(name, partition) {
                return 0;
            }

            let has_later_commit = occupant == Some(topic_id) && !is_kept_name(name);
            if !has_later_commit {
                bytes += value.metadata.len();
                turn.out
                    .records
                    .push(records::offset_commit(group_id, name, partition, value));
            }
            if name == from {
                return bytes;
            }
        }
        turn.out
            .records
            .push(records::offset_tombstone(group_id, from, partition));
        bytes
    }
}

fn moves_of<'a>(
    cluster: &'a Cluster,
    group_id: &'a GroupId,
    group: &'a Group,
) -> impl Iterator<Item = Move<'a>> {
    group
        .offsets
        .iter()
        .filter_map(move |(from, partition, stored)| {
            let topic_id = owner(cluster, from, &stored.value);
            let to = match (cluster.kept_topics.get(&topic_id), cluster.topic(topic_id)) {
                (Some(kept), _) => kept.place(topic_id, partition, &stored.value),
                (None, Some(topic)) if topic.name != *from => {
                    Some((topic.name.clone(), stored.value.clone()))
                }
                (None, None) if is_kept_name(from) => None,
                (None, _) => return None,
            };

            let is_in_place = to
                .as_ref()
                .is_some_and(|(name, value)| name == from && *value == stored.value);
            (!is_in_place).then_some(Move {
                group_id,
                topic_id,
                from,
                partition,
                to,
            })
        })
}

impl KeptTopic {
    /// Returns the name and the value that an offset of this topic should have. `None` if the topic
    /// comes back without the partition.
    fn place(
        &self,
        id: TopicId,
        partition: i32,
        stored: &OffsetValue,
    ) -> Option<(Text, OffsetValue)> {
        let mut value = OffsetValue {
            topic_id: id,
            ..stored.clone()
        };
        if let Some((epoch, ends)) = &self.truncation {
            let end = *ends.get(usize::try_from(partition).ok()?)?;
            if value.offset > end {
                // Whoever commits metadata has results that depend on the offset, and must learn of
                // the truncation (KIP-320). All others go on with the first new record.
                value.leader_epoch = Some(*epoch);
                if value.metadata.is_empty() {
                    value.offset = end;
                }
            }
        }

        let name = self
            .returns_as
            .clone()
            .unwrap_or_else(|| Text::from(format!("{PREFIX}{id}")));
        Some((name, value))
    }
}

/// Returns the topic of an offset. Earlier versions of Kafka have stored no id.
fn owner(cluster: &Cluster, name: &Text, value: &OffsetValue) -> TopicId {
    if !value.topic_id.is_none() {
        return value.topic_id;
    }
    let later = cluster
        .kept_topics
        .iter()
        .filter(|(_, kept)| kept.name == *name && value.commit_ms <= kept.deleted_ms);
    later
        .min_by_key(|(_, kept)| kept.deleted_ms)
        .map_or(TopicId::NONE, |(id, _)| *id)
}
