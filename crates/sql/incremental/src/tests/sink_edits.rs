//! When the edit of a sink can keep its state, and when that has nothing of old events.
use super::{Database, event_time::SECOND};
use crate::ViewPlan;

const ONCE: &str = "SELECT DISTINCT ON (n) n FROM asks";
const SUMS: &str = "SELECT window_start, sum(n) AS total FROM TUMBLE(asks, t, interval '10 s') \
    GROUP BY 1 EMIT ON WINDOW CLOSE";
const PAIRS: &str = "SELECT a.id, b.id FROM asks a JOIN bids b \
    ON a.n = b.n AND b.t BETWEEN a.t AND a.t + interval '2 s'";
const SESSIONS: &str =
    "SELECT id, window_start FROM SESSION(asks, t, '3 s', n) EMIT ON WINDOW CLOSE";

fn sink(sql: &str, workers: u32) -> ViewPlan {
    Database::default().sink(sql, workers, &[]).unwrap()
}

#[test]
fn a_state_goes_on_only_if_its_operators_get_the_same_rows() {
    for (sql, old, new, keeps) in [
        (ONCE, " n FROM", " n, id * 2 FROM", true),
        (ONCE, "asks", "asks WHERE id > 0", true),
        (ONCE, "ON (n)", "ON (id)", false),
        (ONCE, "ON (n)", "ON (n % 2)", false),
        (SUMS, "sum(n)", "sum(n) + 1", true),
        (SUMS, "sum(n)", "sum(id)", false),
        (SUMS, "sum(n)", "max(id), sum(n)", false),
        (SUMS, "GROUP BY", "WHERE n > 0 GROUP BY", false),
        (SUMS, "10 s", "20 s", false),
        (PAIRS, "a.id, b.id", "a.id + b.id", true),
        (PAIRS, "a.n = b.n", "a.n = b.id", false),
        (PAIRS, "2 s", "3 s", false),
    ] {
        let edited = sql.replace(old, new);
        let kept = sink(&edited, 1).keeping_state_of(&sink(sql, 1));
        assert_eq!(kept.is_some(), keeps, "{edited}");
    }
}

#[test]
fn no_state_goes_on_with_other_workers() {
    assert!(sink(ONCE, 2).keeping_state_of(&sink(ONCE, 2)).is_some());
    assert!(sink(ONCE, 3).keeping_state_of(&sink(ONCE, 2)).is_none());
}

#[test]
fn an_event_is_forgotten_only_after_all_its_deadlines() {
    for (sql, watermark, is_forgotten) in [
        (SUMS, None, false),
        (SUMS, Some(9), false),
        (SUMS, Some(21), true),
        (PAIRS, Some(6), false),
        (PAIRS, Some(21), true),
        (ONCE, Some(1000), false),
        (SESSIONS, Some(1000), false),
    ] {
        let plan = sink(sql, 1);
        let mut sources = plan.sources().iter();
        let asks = sources.position(|it| it.table.name == "asks").unwrap();
        let watermarks = vec![watermark.map(|it| it * SECOND); plan.sources().len()];

        let found = plan.has_forgotten(asks, 5 * SECOND, &watermarks);
        assert_eq!(found, is_forgotten, "{sql} at {watermark:?}");
    }
}
