//! Remembers which partitions of a topic moved between which members, so that no two of them move
//! in opposite directions.
use std::collections::{BTreeMap, BTreeSet, HashMap};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Movement {
    topic: usize,
    from: usize,
    to: usize,
}

#[derive(Default)]
pub(super) struct Movements {
    by_partition: HashMap<usize, Movement>,
    by_way: BTreeMap<Movement, BTreeSet<usize>>,
}

impl Movements {
    /// Returns a partition of the topic that has moved in the opposite direction, if there is one.
    /// It can move back.
    pub(super) fn way_back(
        &self,
        topic: usize,
        partition: usize,
        from: usize,
        to: usize,
    ) -> Option<usize> {
        let from = self
            .by_partition
            .get(&partition)
            .map_or(from, |way| way.from);
        self.by_way
            .get(&Movement {
                topic,
                from: to,
                to: from,
            })?
            .first()
            .copied()
    }

    pub(super) fn record(&mut self, topic: usize, partition: usize, from: usize, to: usize) {
        let from = self.forget(partition).unwrap_or(from);
        if from != to {
            let way = Movement { topic, from, to };
            self.by_partition.insert(partition, way);
            self.by_way.entry(way).or_default().insert(partition);
        }
    }

    /// Returns from which member it came.
    fn forget(&mut self, partition: usize) -> Option<usize> {
        let way = self.by_partition.remove(&partition)?;
        if let Some(moved) = self.by_way.get_mut(&way) {
            moved.remove(&partition);
            if moved.is_empty() {
                self.by_way.remove(&way);
            }
        }
        Some(way.from)
    }
}
