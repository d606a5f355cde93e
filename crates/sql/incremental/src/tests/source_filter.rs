use super::{database::MAX_MEMORY_BYTES, plan, update};
use crate::SourceFilter;

fn filter(sql: &str) -> Option<SourceFilter> {
    SourceFilter::new(
        &plan(sql, 3),
        0,
        query::algebra::RowLimits::of_memory(MAX_MEMORY_BYTES),
    )
}

fn rejects(filter: &mut SourceFilter, n: i64) -> bool {
    filter.rejects(&mut update("events", [0, n], 1.0, 1).1)
}

#[test]
fn a_row_is_kept_if_any_reader_wants_it_or_fails_on_it() {
    for (sql, expected) in [
        ("SELECT word FROM events WHERE n > 1", [2, 3]),
        ("SELECT sum(price) FROM events WHERE 6 / n = 2", [0, 3]),
        (
            "SELECT a.word FROM events a JOIN events b USING (id) WHERE a.n = 1 AND b.n = 3",
            [1, 3],
        ),
    ] {
        let mut filter = filter(sql).expect(sql);
        assert_eq!(Vec::from_iter((0..5).filter(|it| filter.reads(*it))), [1]);
        let kept = (0..4).filter(|n| !rejects(&mut filter, *n));
        assert_eq!(Vec::from_iter(kept), expected, "{sql}");
    }
}

#[test]
fn tables_and_streams_with_an_unfiltered_reader_have_no_filter() {
    for sql in [
        "SELECT word FROM users WHERE n > 1",
        "SELECT word FROM events",
        "SELECT word FROM events WHERE n > 1 UNION ALL SELECT word FROM events",
    ] {
        assert!(filter(sql).is_none(), "{sql}");
    }
}

#[test]
fn a_filter_rests_while_rows_pass_and_takes_up_its_work_again() {
    let mut filter = filter("SELECT word FROM events WHERE n > 1").unwrap();
    assert!(!(0..1000).any(|_| rejects(&mut filter, 2)));

    assert!(!rejects(&mut filter, 0));
    assert!((0..10_000).any(|_| rejects(&mut filter, 0)));
    assert!((0..20_000).all(|_| rejects(&mut filter, 0)));
}
