//! Pauses moves before they fill a disk, so that the other partitions on it can still be written.
use super::{FollowerPartition, Key};
use crate::partitions::replication_state::ReplicationState;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, atomic::Ordering::Relaxed},
};
use storage::fs::Space;

/// A move leaves a twentieth of a disk free, or this much if that is less.
const MAX_RESERVE: u64 = 256 << 20;

/// The moves of one fetcher that wait for room.
#[derive(Debug, Default)]
pub(super) struct PausedMoves(BTreeSet<Key>);

/// The result of a look at the disks.
#[derive(Debug)]
pub(super) struct Room {
    /// What the fullest disk takes on which a move goes on.
    pub bytes: usize,
    /// The partitions that were paused or resumed.
    pub changed: Vec<Key>,
}

impl PausedMoves {
    pub(super) fn contains(&self, partition: Key) -> bool {
        self.0.contains(&partition)
    }

    /// Looks at the disks of those partitions that are being moved here.
    pub(super) fn check<'a>(
        &mut self,
        partitions: impl Iterator<Item = &'a Arc<FollowerPartition>>,
        state: &ReplicationState,
    ) -> Room {
        let mut rooms = BTreeMap::new();
        let mut paused = BTreeSet::new();
        let mut bytes = u64::MAX;
        let mut newly_paused = None;
        for followed in partitions.filter(|followed| followed.is_moving()) {
            let log = &followed.log;
            match *rooms
                .entry(log.directory_id())
                .or_insert_with(|| log.directory_space().map_or(u64::MAX, room))
            {
                0 => {
                    paused.insert(followed.key);
                    newly_paused = newly_paused.or((!self.contains(followed.key)).then_some(log));
                }
                room => bytes = bytes.min(room),
            }
        }

        if let Some(log) = newly_paused {
            tracing::warn!(
                partition = %log.partition(), partitions = paused.len(),
                "a move is paused, because the disk is nearly full; free some space, or cancel \
                 the reassignment"
            );
        } else if paused.is_empty() && !self.0.is_empty() {
            tracing::info!(partitions = self.0.len(), "moves are no longer paused");
        }

        state.paused_moves.fetch_add(paused.len(), Relaxed);
        state.paused_moves.fetch_sub(self.0.len(), Relaxed);
        let changed = self.0.symmetric_difference(&paused).copied().collect();
        self.0 = paused;
        Room {
            bytes: usize::try_from(bytes).unwrap_or(usize::MAX),
            changed,
        }
    }
}

/// The bytes that moves may still write.
fn room(space: Space) -> u64 {
    match space.total_bytes {
        // Some file systems do not tell.
        0 => u64::MAX,
        total => space
            .usable_bytes
            .saturating_sub((total / 20).min(MAX_RESERVE)),
    }
}
