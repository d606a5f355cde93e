//! Says which records a result is made of, so that a reader can tell whether two results are of the
//! same moment. Markers and checkpoints store it as JSON.
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Offsets of a partition. For each of them, the result is that of the records before it.
///
/// There can be several, because transaction markers and removed records leave gaps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "[i64; 2]", into = "[i64; 2]")]
pub struct Cut {
    /// The offset after the last record that was read.
    pub min: i64,
    /// The offset before which no record is unread.
    pub max: i64,
}

impl Cut {
    /// Returns the cut at just one offset.
    pub fn at(offset: i64) -> Self {
        Self {
            min: offset,
            max: offset,
        }
    }
}

impl From<[i64; 2]> for Cut {
    fn from([min, max]: [i64; 2]) -> Self {
        Self { min, max }
    }
}

impl From<Cut> for [i64; 2] {
    fn from(cut: Cut) -> Self {
        [cut.min, cut.max]
    }
}

/// The cut of each partition of some logs, by the ids of their topics. Nothing is read of a
/// partition after the listed ones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage(BTreeMap<String, Vec<Cut>>);

impl Coverage {
    /// Whether it has no log.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the ids of its logs.
    pub fn logs(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// Returns the cut of a partition.
    pub fn cut(&self, log: &str, partition: usize) -> Cut {
        self.0
            .get(log)
            .map_or(Cut::default(), |cuts| cut_in(cuts, partition))
    }

    /// Replaces the cut of a partition.
    pub fn set(&mut self, log: &str, partition: usize, cut: Cut) {
        let cuts = self.0.entry(log.to_owned()).or_default();
        cuts.resize(cuts.len().max(partition + 1), Cut::default());
        cuts[partition] = cut;
    }

    /// Takes the later cut of each partition.
    pub fn advance(&mut self, other: &Self) {
        self.combine(other, i64::max);
    }

    /// Keeps the offsets for which both results hold. There may be [none](Self::conflicts).
    pub fn intersect(&mut self, other: &Self) {
        self.combine(other, i64::min);
    }

    /// Returns the logs of which one intersected result has a record that another one lacks.
    pub fn conflicts(&self) -> impl Iterator<Item = &str> {
        let conflicting = self
            .0
            .iter()
            .filter(|(_, cuts)| cuts.iter().any(|cut| cut.max < cut.min));
        conflicting.map(|(log, _)| log.as_str())
    }

    /// Whether the other has a record of one of its logs that it lacks.
    pub fn is_behind(&self, other: &Self) -> bool {
        self.0.iter().any(|(log, own)| {
            let mut wanted = other.0.get(log).into_iter().flatten().enumerate();
            wanted.any(|(partition, cut)| cut_in(own, partition).max < cut.min)
        })
    }

    /// Whether both have read the same records, whatever gaps they have passed since.
    pub fn has_same_records(&self, other: &Self) -> bool {
        self.last_records().eq(other.last_records())
    }

    fn last_records(&self) -> impl Iterator<Item = (&String, i64)> {
        self.0
            .iter()
            .flat_map(|(log, cuts)| cuts.iter().map(move |cut| (log, cut.min)))
    }

    fn combine(&mut self, other: &Self, choose_max: fn(i64, i64) -> i64) {
        for (log, theirs) in &other.0 {
            let Some(own) = self.0.get_mut(log) else {
                self.0.insert(log.clone(), theirs.clone());
                continue;
            };

            own.resize(own.len().max(theirs.len()), Cut::default());
            for (partition, cut) in own.iter_mut().enumerate() {
                let Cut { min, max } = cut_in(theirs, partition);
                cut.min = cut.min.max(min);
                cut.max = choose_max(cut.max, max);
            }
        }
    }
}

/// Collecting intersects.
impl<'a> FromIterator<&'a Self> for Coverage {
    fn from_iter<I: IntoIterator<Item = &'a Self>>(results: I) -> Self {
        let mut common = Self::default();
        for result in results {
            common.intersect(result);
        }
        common
    }
}

fn cut_in(cuts: &[Cut], partition: usize) -> Cut {
    cuts.get(partition).copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Expects which of two results lacks records of the other.
    #[track_caller]
    fn check(one: &str, other: &str, expected: [bool; 2]) {
        let [one, other]: [Coverage; 2] =
            [one, other].map(|json| serde_json::from_str(json).unwrap());
        let common = Coverage::from_iter([&one, &other]);

        assert_eq!([&one, &other].map(|it| it.is_behind(&common)), expected);
        assert_eq!(common.conflicts().count() > 0, expected.contains(&true));
    }

    #[test]
    fn results_conflict_only_if_one_lacks_a_record_of_the_other() {
        check(r#"{"a":[[5,5]]}"#, r#"{"b":[[9,9]]}"#, [false, false]);
        check(r#"{"a":[[5,5]]}"#, r#"{"a":[[0,6],[0,0]]}"#, [false, false]);
        check(r#"{"a":[[5,6]]}"#, r#"{"a":[[7,7]]}"#, [true, false]);
        check(r#"{"a":[[5,5]]}"#, r#"{"a":[[5,5],[1,1]]}"#, [true, false]);
        check(
            r#"{"a":[[5,5],[2,2]]}"#,
            r#"{"a":[[6,6],[1,1]]}"#,
            [true, true],
        );
    }
}
