use super::*;
use std::collections::BTreeSet;

fn part(name: &str) -> SourcePartition {
    Arc::new([("file".to_owned(), name.into())].into())
}

fn at(position: u64) -> Option<SourceOffset> {
    Some([("position".to_owned(), position.into())].into())
}

/// Sends records `(part, position)`, numbered from 0. Then delivers some of them after another, and
/// checks after each which positions become safe.
#[track_caller]
fn check(records: &[(&str, Option<u64>)], steps: &[(usize, &[(&str, u64)])]) {
    let mut deliveries = Deliveries::default();
    for (number, (name, position)) in records.iter().enumerate() {
        deliveries.push(&part(name), position.and_then(at), Some(number));
    }

    let mut delivered = BTreeSet::new();
    for (number, expected) in steps {
        delivered.insert(*number);
        let outcome = |number: &usize, _: &_, _: Option<&_>| {
            delivered.contains(number).then_some(Ok::<_, ()>(()))
        };
        deliveries.advance(outcome).expect("none fails");
        let expected: SourceOffsets = expected
            .iter()
            .map(|(name, position)| (part(name), at(*position).expect("it is set")))
            .collect();
        assert_eq!(deliveries.take_safe(), expected, "after record {number}");
    }
}

#[test]
fn a_position_is_safe_when_all_before_it_are_delivered() {
    check(
        &[("a", Some(1)), ("a", Some(2)), ("a", Some(3))],
        &[(1, &[]), (0, &[("a", 2)]), (2, &[("a", 3)])],
    );
}

#[test]
fn parts_do_not_wait_for_each_other() {
    check(
        &[("a", Some(1)), ("b", Some(7)), ("a", Some(2))],
        &[(1, &[("b", 7)]), (2, &[]), (0, &[("a", 2)])],
    );
}

#[test]
fn reading_goes_on_only_where_it_can() {
    check(
        &[("a", Some(1)), ("a", None), ("a", Some(3))],
        &[(0, &[("a", 1)]), (1, &[]), (2, &[("a", 3)])],
    );
}

#[test]
fn skipped_records_count_as_delivered() {
    let mut deliveries = Deliveries::<()>::default();
    deliveries.push(&part("a"), at(1), None);
    deliveries.push(&part("a"), at(2), None);
    deliveries
        .advance(|(), _, _| None::<Result<(), ()>>)
        .expect("none fails");
    assert_eq!(
        deliveries.take_safe(),
        [(part("a"), at(2).expect("it is set"))].into()
    );
    assert_eq!(deliveries.pending(), 0);
}

#[test]
fn a_failure_stops_the_positions_before_it() {
    let mut deliveries = Deliveries::default();
    for number in 0..3 {
        deliveries.push(&part("a"), at(number), Some(number));
    }
    let failed =
        deliveries.advance(|number, _, _| Some(if *number == 1 { Err("refused") } else { Ok(()) }));
    assert_eq!(failed, Err("refused"));
    assert_eq!(
        deliveries.take_safe(),
        [(part("a"), at(0).expect("it is set"))].into()
    );
}

#[test]
fn finished_parts_are_forgotten_but_not_their_positions() {
    let mut deliveries = Deliveries::default();
    for (name, position, is_delivered) in [
        ("a", 1, true),
        ("b", 1, false),
        ("c", 1, true),
        ("a", 2, true),
        ("b", 2, true),
    ] {
        deliveries.push(&part(name), at(position), Some(is_delivered));
        deliveries
            .advance(|is_delivered, _, _| is_delivered.then_some(Ok::<_, ()>(())))
            .expect("none fails");
    }

    assert_eq!(
        (
            deliveries.parts.len(),
            deliveries.places.len(),
            deliveries.pending()
        ),
        (1, 1, 2)
    );
    assert_eq!(
        deliveries.take_safe(),
        [(part("a"), at(2).unwrap()), (part("c"), at(1).unwrap())].into()
    );
}
