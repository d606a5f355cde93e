//! What became of numbered records: how many were lost, repeated or put out of order.
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// Who wrote a record, and as which of its records.
pub(crate) type Number = (u32, u32);

pub(crate) fn value(number: Number) -> String {
    format!("{}-{}", number.0, number.1)
}

pub(crate) fn number(value: &str) -> Number {
    let (writer, number) = value.split_once('-').expect("a value of these tests");
    (writer.parse().unwrap(), number.parse().unwrap())
}

/// What is wrong with a log.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Faults {
    pub(crate) lost: usize,
    pub(crate) repeated: usize,
    pub(crate) reordered: usize,
    /// Acknowledged with another offset than they have.
    pub(crate) misplaced: usize,
}

impl fmt::Display for Faults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            lost,
            repeated,
            reordered,
            misplaced,
        } = self;
        write!(
            f,
            "{lost} lost, {repeated} repeated, {reordered} reordered, {misplaced} misplaced"
        )
    }
}

/// Compares what was acknowledged, by partition and offset, with what the partitions have. Records
/// that were not acknowledged may be there once.
pub(crate) fn compare(
    acknowledged: &BTreeMap<Number, (i32, i64)>,
    partitions: &[Vec<(i64, Number)>],
) -> Faults {
    let mut faults = Faults::default();
    let mut places = BTreeMap::new();
    for (partition, records) in (0..).zip(partitions) {
        let mut last = BTreeMap::new();
        for &(offset, number @ (writer, nth)) in records {
            faults.repeated += usize::from(places.insert(number, (partition, offset)).is_some());
            faults.reordered +=
                usize::from(last.insert(writer, nth).is_some_and(|before| before > nth));
        }
    }

    for (number, place) in acknowledged {
        match places.get(number) {
            None => faults.lost += 1,
            Some(found) => faults.misplaced += usize::from(found != place),
        }
    }
    faults
}

/// Those of `expected` that are not among `seen`.
pub(crate) fn missing(
    expected: impl Iterator<Item = Number>,
    seen: &BTreeSet<Number>,
) -> Vec<Number> {
    expected.filter(|number| !seen.contains(number)).collect()
}

#[test]
fn each_fault_is_counted() {
    let acknowledged = BTreeMap::from([((0, 0), (0, 0)), ((0, 1), (0, 1)), ((0, 2), (0, 2))]);
    for (log, expected) in [
        (
            vec![(0, (0, 0)), (1, (0, 1)), (2, (0, 2)), (3, (0, 3))],
            Faults::default(),
        ),
        (
            vec![(0, (0, 0)), (1, (0, 1))],
            Faults {
                lost: 1,
                ..Faults::default()
            },
        ),
        (
            vec![
                (0, (0, 0)),
                (1, (0, 1)),
                (2, (0, 2)),
                (3, (0, 9)),
                (4, (0, 9)),
            ],
            Faults {
                repeated: 1,
                ..Faults::default()
            },
        ),
        (
            vec![(0, (0, 0)), (1, (0, 2)), (2, (0, 1))],
            Faults {
                reordered: 1,
                misplaced: 2,
                ..Faults::default()
            },
        ),
    ] {
        assert_eq!(
            compare(&acknowledged, std::slice::from_ref(&log)),
            expected,
            "{log:?}"
        );
    }
}
