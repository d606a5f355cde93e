//! Pure: leader epochs that a disk has changed.
//!
//! The checksum of a batch does not cover its leader epoch, because the leader writes it into what
//! a producer has sent. But epochs never go back from one batch to the next, so its neighbours tell
//! what it was. One that lies between theirs stays.
use crate::{Batches, HEADER_LEN, patch::set_partition_leader_epoch};
use base::LeaderEpoch;
use bytes::{Bytes, BytesMut};

/// More elections than there can be before somebody hears of them.
const FAR: i32 = 1000;

/// Returns the epoch that a batch had, if it cannot be the one that it says. `before` and `behind`
/// are those of its neighbours, and `newest` is that of the current leader, as far as known.
fn true_epoch(
    said: LeaderEpoch,
    before: LeaderEpoch,
    behind: Option<LeaderEpoch>,
    newest: LeaderEpoch,
) -> Option<LeaderEpoch> {
    let highest = match behind {
        Some(behind) if behind >= before => behind,
        _ => LeaderEpoch(newest.0.max(before.0).saturating_add(FAR)),
    };
    (said < before || said > highest).then_some(before)
}

/// Gives batches their leader epochs back. What is in order is not copied.
pub fn with_true_epochs(batches: Bytes, mut before: LeaderEpoch, newest: LeaderEpoch) -> Bytes {
    let mut said = Vec::new();
    let mut position = 0;
    for batch in Batches::new(batches.clone()).map_while(Result::ok) {
        said.push((position, batch.partition_leader_epoch));
        position += batch.size_in_bytes();
    }

    let mut changed = Vec::new();
    for (nth, (position, epoch)) in said.iter().enumerate() {
        let behind = said.get(nth + 1).map(|(_, epoch)| *epoch);
        match true_epoch(*epoch, before, behind, newest) {
            Some(epoch) => changed.push((*position, epoch)),
            None => before = *epoch,
        }
    }

    if changed.is_empty() {
        return batches;
    }
    let mut batches = BytesMut::from(batches);
    for (position, epoch) in changed {
        let header = batches[position..].first_chunk_mut::<HEADER_LEN>();
        set_partition_leader_epoch(header.expect("the batch was read before"), epoch);
    }
    batches.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{BatchBuilder, Compression, NewRecord};
    use base::Offset;

    fn batches(epochs: &[i32]) -> Bytes {
        let batch = |(offset, epoch): (i64, &i32)| {
            let builder = BatchBuilder::new(Compression::None).base_offset(Offset(offset));
            let mut builder = builder.partition_leader_epoch(LeaderEpoch(*epoch));
            builder.append(&NewRecord::default()).unwrap();
            builder.build()
        };
        (0..)
            .zip(epochs)
            .map(batch)
            .collect::<Vec<_>>()
            .concat()
            .into()
    }

    #[test]
    fn neighbours_tell_what_an_epoch_was() {
        for (said, expected) in [
            (&[2, 3, 3, 7][..], &[2, 3, 3, 7][..]),
            (&[2, 2 + (1 << 28), 3, 3], &[2, 2, 3, 3]),
            (&[1 << 20, 3, 3], &[2, 3, 3]),
            (&[3, 1, 3, 3], &[3, 3, 3, 3]),
            (&[3, 3, 2], &[3, 3, 3]),
            // Of the last one, nobody can tell a later election from a small change.
            (&[3, 3, 9], &[3, 3, 9]),
            (&[3, 3, 1 << 15], &[3, 3, 3]),
            (&[3, -1 << 31], &[3, 3]),
            (&[], &[]),
        ] {
            let found = with_true_epochs(batches(said), LeaderEpoch(2), LeaderEpoch(7));
            assert_eq!(found, batches(expected), "{said:?}");
        }
    }
}
