//! Pure: an index as a stack of layers, so that a point writes only what has changed.
//!
//! The lowest layer is a whole index. Each further one has the changes to the index below it, and
//! names the layers below. A new layer replaces those that are not at least twice its size. So a
//! stack has few layers, and a change is written again only when its layer doubles.
//!
//! ```text
//! point 7    [ whole index          ][ changes of 2 to 6 ][ 7 ]
//! point 8    [ whole index          ][ changes of 2 to 6 ][ 7 and 8 ]
//! ```
use crate::{
    ObjectId,
    copy::{Index, Key, LogCopy},
    format,
};
use bytes::Bytes;
use std::{collections::BTreeMap, ops::Range};

/// The content of an index object.
#[derive(Clone, Debug, Default)]
pub(crate) struct Layer {
    /// The objects of the layers below, the lowest first.
    pub below: Vec<ObjectId>,
    /// `None` removes a partition.
    pub changes: BTreeMap<Key, Option<Change>>,
}

/// How the copy of a partition differs from the one in the layers below.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    /// The positions of the chunks that stay.
    pub kept_chunks: Range<usize>,
    /// Whether the manifest of tiered storage stays.
    pub keeps_manifest: bool,
    /// The new copy, without what stays. Its chunks follow the kept ones.
    pub rest: LogCopy,
}

/// A layer in the bucket.
#[derive(Debug)]
pub(crate) struct StoredLayer {
    pub id: ObjectId,
    pub size: usize,
    pub layer: Layer,
}

impl Layer {
    /// Returns the lowest layer of a stack.
    pub(crate) fn whole(index: Index) -> Self {
        let change = |rest| Change {
            kept_chunks: 0..0,
            keeps_manifest: false,
            rest,
        };
        Self {
            below: Vec::new(),
            changes: index
                .into_iter()
                .map(|(key, copy)| (key, Some(change(copy))))
                .collect(),
        }
    }

    /// Returns the layer that turns a stack into `index`, or `None` if its layers do not fit.
    fn on(stack: &[StoredLayer], index: &Index) -> Option<Self> {
        let mut earlier = flatten(stack)?;
        let mut changes = BTreeMap::new();
        for (key, copy) in index {
            let before = earlier.remove(key);
            if before.as_ref() != Some(copy) {
                let change = Change::between(&before.unwrap_or_default(), copy);
                changes.insert(*key, Some(change));
            }
        }
        changes.extend(earlier.into_keys().map(|key| (key, None)));

        Some(Self {
            below: stack.iter().map(|stored| stored.id).collect(),
            changes,
        })
    }
}

impl Change {
    /// A log loses chunks at its start and gains them at its end, so one run of them stays.
    fn between(before: &LogCopy, after: &LogCopy) -> Self {
        let first = after
            .chunks
            .first()
            .and_then(|chunk| before.chunks.iter().position(|it| it == chunk))
            .unwrap_or(before.chunks.len());
        let pairs = before.chunks[first..].iter().zip(&after.chunks);
        let count = pairs.take_while(|(old, new)| old == new).count();

        let keeps_manifest = before.tiered == after.tiered;
        Self {
            kept_chunks: first..first + count,
            keeps_manifest,
            rest: LogCopy {
                tiered: if keeps_manifest {
                    Bytes::new()
                } else {
                    after.tiered.clone()
                },
                chunks: after.chunks[count..].to_vec(),
                ..*after
            },
        }
    }

    fn apply_to(&self, before: LogCopy) -> Option<LogCopy> {
        let kept = before.chunks.get(self.kept_chunks.clone())?;
        Some(LogCopy {
            chunks: [kept, &self.rest.chunks].concat(),
            tiered: if self.keeps_manifest {
                before.tiered
            } else {
                self.rest.tiered.clone()
            },
            ..self.rest
        })
    }
}

/// Returns the index that a stack stands for, or `None` if its layers do not fit each other.
pub(crate) fn flatten(stack: &[StoredLayer]) -> Option<Index> {
    let mut index = Index::new();
    for (key, change) in stack.iter().flat_map(|stored| &stored.layer.changes) {
        let before = index.remove(key).unwrap_or_default();
        if let Some(change) = change {
            index.insert(*key, change.apply_to(before)?);
        }
    }
    Some(index)
}

/// What a broker stores of its index for a new point.
#[derive(Debug)]
pub(crate) enum Update {
    /// The object of the previous point serves this one too.
    Unchanged(ObjectId),
    /// The content of a new object.
    New(Bytes),
}

/// Decides how to store an index, given the stack of the previous point, which may be empty.
pub(crate) fn update(previous: &[StoredLayer], index: &Index) -> Update {
    let mut stack = previous;

    while let Some((top, lower)) = stack.split_last()
        && let Some(layer) = Layer::on(stack, index)
    {
        if layer.changes.is_empty() {
            return Update::Unchanged(top.id);
        }

        let object = format::encode_layer(&layer);
        if object.len() * 2 <= top.size {
            return Update::New(object);
        }
        stack = lower;
    }
    Update::New(format::encode_index(index))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::copy::Chunk;
    use base::{Offset, TopicId};
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    fn append(index: &mut Index, partition: i32, point: u64) {
        let copy = index.entry((TopicId::NONE, partition)).or_default();
        copy.end = copy.end.plus(1);
        copy.chunks.push(Chunk {
            object: ObjectId { point, random: 0 },
            position: 0,
            size: 1,
            crc: 0,
            last_header_crc: 0,
            end: copy.end,
            shared_ms: None,
        });
    }

    /// Stores an index as a broker does, and returns the number of bytes that it has written.
    fn store(stack: &mut Vec<StoredLayer>, index: &Index, point: u64) -> usize {
        let object = match update(stack, index) {
            Update::Unchanged(id) => {
                stack.truncate(1 + stack.iter().position(|it| it.id == id).unwrap());
                return 0;
            }
            Update::New(object) => object,
        };

        let (version, mut reader) = format::unseal(&object).unwrap();
        let version = format::Version::from_wire(version).unwrap();
        let layer = format::decode_layer(version, &mut reader).unwrap();
        stack.retain(|it| layer.below.contains(&it.id));
        stack.push(StoredLayer {
            id: ObjectId { point, random: 1 },
            size: object.len(),
            layer,
        });
        object.len()
    }

    #[test]
    fn a_stack_stands_for_its_index_after_any_change() {
        let mut random = StdRng::seed_from_u64(1);
        let mut index = Index::new();
        let mut stack = Vec::new();
        let mut highest = 0;

        for point in 1..2000 {
            let partition = random.random_range(0..8);
            let key = (TopicId::NONE, partition);
            let copy = index.entry(key).or_default();
            let some = random.random_range(0..=copy.chunks.len().min(3));
            match random.random_range(0..100) {
                0 => _ = index.remove(&key),
                1..6 => copy.truncate(copy.chunks.len() - some),
                6..12 => _ = copy.chunks.drain(..some),
                12..18 => copy.tiered = vec![point as u8; some].into(),
                18..22 => copy.start = Offset(point as i64),
                22..30 => {}
                _ => append(&mut index, partition, point),
            }

            store(&mut stack, &index, point);
            assert_eq!(flatten(&stack).as_ref(), Some(&index), "point {point}");
            highest = highest.max(stack.len());
        }
        assert!((3..12).contains(&highest), "{highest}");
    }

    #[test]
    fn ten_times_the_data_costs_less_than_twice_the_bytes() {
        let written = |chunks: i32| {
            let mut index = Index::new();
            (0..chunks).for_each(|chunk| append(&mut index, chunk % 10, 0));
            let mut stack = Vec::new();
            store(&mut stack, &index, 0);

            // So many points that the whole index is written again too.
            let mut bytes = 0;
            for point in 1..=1500 {
                append(&mut index, 0, point);
                index.values_mut().next().unwrap().chunks.remove(0);
                bytes += store(&mut stack, &index, point);
            }
            bytes
        };

        let (small, large) = (written(1000), written(10_000));
        assert!(large < 2 * small, "{small} and {large}");
    }
}
