//! Pure: which positions of a source may be committed while later records are still under way.
//!
//! Records go to many partitions, so they are delivered out of order. A position is safe when all
//! records up to it, from the same part of the source, were delivered or skipped. Records of one
//! part never hold back those of another.
#[cfg(test)]
mod tests;

use crate::record::{SourceOffset, SourceOffsets, SourcePartition};
use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

/// The records of a source that are under way. `D` is the promise of a delivery.
#[derive(Debug)]
pub(crate) struct Deliveries<D> {
    parts: Vec<Part<D>>,
    places: HashMap<SourcePartition, usize>,
    /// The part of the last record, which the next one probably has, too.
    last: usize,
    pending: usize,
    /// The new safe positions of parts that have left `parts`.
    safe: SourceOffsets,
}

#[derive(Debug)]
struct Part<D> {
    partition: SourcePartition,
    /// In the order of the source.
    entries: VecDeque<Entry<D>>,
    /// The position behind the records that have left `entries`, if it is new.
    safe: Option<SourceOffset>,
}

#[derive(Debug)]
struct Entry<D> {
    /// `None` if the record was skipped.
    delivery: Option<D>,
    offset: Option<SourceOffset>,
}

impl<D> Default for Deliveries<D> {
    fn default() -> Self {
        Self {
            parts: Vec::new(),
            places: HashMap::new(),
            last: 0,
            pending: 0,
            safe: SourceOffsets::new(),
        }
    }
}

impl<D> Deliveries<D> {
    /// Adds the next record of its part. A record that is not sent, because a transformation
    /// dropped it, has no delivery.
    pub(crate) fn push(
        &mut self,
        partition: &SourcePartition,
        offset: Option<SourceOffset>,
        delivery: Option<D>,
    ) {
        let is_last = self
            .parts
            .get(self.last)
            .is_some_and(|part| Arc::ptr_eq(&part.partition, partition));
        if !is_last {
            self.last = match self.places.get(partition) {
                Some(place) => *place,
                None => {
                    let part = Part {
                        partition: partition.clone(),
                        entries: VecDeque::new(),
                        safe: None,
                    };
                    self.parts.push(part);
                    self.places.insert(partition.clone(), self.parts.len() - 1);
                    self.parts.len() - 1
                }
            };
        }

        self.pending += 1;
        self.parts[self.last]
            .entries
            .push_back(Entry { delivery, offset });
    }

    /// Lets go of the records that were delivered, in order. `outcome` gets each with its origin,
    /// and returns `None` for one that is still under way. The first failure ends it.
    pub(crate) fn advance<E>(
        &mut self,
        mut outcome: impl FnMut(&D, &SourcePartition, Option<&SourceOffset>) -> Option<Result<(), E>>,
    ) -> Result<(), E> {
        for part in &mut self.parts {
            while let Some(entry) = part.entries.front() {
                match entry
                    .delivery
                    .as_ref()
                    .map(|sent| outcome(sent, &part.partition, entry.offset.as_ref()))
                {
                    Some(None) => break,
                    Some(Some(failed @ Err(_))) => return failed,
                    None | Some(Some(Ok(()))) => {}
                }
                let entry = part.entries.pop_front().expect("it was just looked at");
                self.pending -= 1;
                if entry.offset.is_some() {
                    part.safe = entry.offset;
                }
            }
        }

        self.forget_finished();
        Ok(())
    }

    /// Keeps time and memory flat for a source with many parts, such as one for each file.
    fn forget_finished(&mut self) {
        let count = self.parts.len();
        for Part {
            partition, safe, ..
        } in self.parts.extract_if(.., |part| part.entries.is_empty())
        {
            self.places.remove(&partition);
            self.safe.extend(safe.map(|safe| (partition, safe)));
        }

        if self.parts.len() < count {
            self.places.extend(
                self.parts
                    .iter()
                    .map(|part| part.partition.clone())
                    .zip(0..),
            );
        }
    }

    /// Returns the positions that became safe since the last call.
    pub(crate) fn take_safe(&mut self) -> SourceOffsets {
        let safe = self
            .parts
            .iter_mut()
            .filter_map(|part| Some((part.partition.clone(), part.safe.take()?)));
        std::mem::take(&mut self.safe)
            .into_iter()
            .chain(safe)
            .collect()
    }

    /// The number of parts without records under way whose safe positions were not taken.
    pub(crate) fn finished(&self) -> usize {
        self.safe.len()
    }

    /// The number of records that were not let go of.
    pub(crate) fn pending(&self) -> usize {
        self.pending
    }

    /// Returns a delivery that others wait for.
    pub(crate) fn first(&self) -> Option<&D> {
        self.parts
            .iter()
            .find_map(|part| part.entries.front()?.delivery.as_ref())
    }
}
