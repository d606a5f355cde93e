//! Sessions equal those of an ad-hoc query, and cost time and state only for their open rows.
use super::{
    Cluster, Database, Update, entry_count,
    event_time::{SECOND, check},
};
use query::Value;

const COUNTS: &str = "SELECT n, window_start, window_end, count(*) FROM SESSION(asks, t, '3 s', n) \
    GROUP BY 1, 2, 3 EMIT ON WINDOW CLOSE";

fn ask(key: i64, second: i64) -> Update {
    let time = Value::Timestamp(second * SECOND);
    ("asks", vec![Value::Int(key), Value::Int(key), time], 1)
}

fn counting_cluster() -> Cluster {
    Cluster::new(&Database::default().plan(COUNTS, 1).unwrap(), None)
}

#[test]
fn closed_sessions_equal_their_query_and_keep_nothing() {
    check(COUNTS, 0);
    for sql in [
        "SELECT id, window_start, window_end FROM SESSION(asks, t, '1 s')",
        "SELECT s.* FROM SESSION(asks, t, INTERVAL '1 hour', n) s WHERE id % 2 = 0",
        "SELECT window_end, n, array_agg(id) FROM SESSION(asks, t, '4 s', n) GROUP BY 1, 2",
        "SELECT window_end, odd, n, min(id) \
         FROM SESSION((SELECT *, id % 2 odd FROM asks) a, t, '6 s', odd, n) GROUP BY 1, 2, 3",
        "SELECT window_end, count(*) \
         FROM SESSION((SELECT n, t FROM asks UNION ALL SELECT n, t FROM bids) u, t, '2 s', n) GROUP BY 1",
        "SELECT window_start, window_end, sum(total) \
         FROM SESSION((SELECT t, n, count(*) total FROM asks GROUP BY 1, 2) a, t, '2 s') GROUP BY 1, 2",
    ] {
        check(&format!("{sql} EMIT ON WINDOW CLOSE"), 0);
    }
}

#[test]
fn a_row_at_the_end_of_the_gap_merges_two_sessions() {
    let mut cluster = counting_cluster();
    cluster.set_watermark(3 * SECOND);
    cluster
        .run_epoch(&[ask(0, 0), ask(0, 6), ask(0, 10)], 0)
        .unwrap();
    cluster.set_watermark(9 * SECOND);
    cluster.run_epoch(&[ask(0, 3)], 0).unwrap();
    assert!(cluster.rows.is_empty());

    cluster.set_watermark(9 * SECOND + 1);
    cluster.run_epoch(&[], 0).unwrap();
    let [start, end] = [0, 9 * SECOND].map(Value::Timestamp);
    assert_eq!(
        Vec::from_iter(cluster.rows.into_values()),
        [[Value::Int(0), start, end, Value::Int(3)]]
    );
}

#[test]
fn state_stays_level_over_ten_times_the_events() {
    let entries = |epochs: i64| {
        let mut cluster = counting_cluster();
        for start in (0..epochs).map(|epoch| epoch * 10) {
            let updates = Vec::from_iter((0..12).map(|it| ask(it % 4, start + it / 4)));
            cluster.set_watermark(start * SECOND);
            cluster.run_epoch(&updates, 0).unwrap();
        }
        assert_eq!(cluster.rows.len() as i64, 4 * (epochs - 1));
        entry_count(&cluster)
    };
    assert_eq!(entries(50), entries(5));
}

#[test]
fn the_cost_of_a_long_session_follows_its_rows() {
    let accesses = |seconds: i64| {
        let mut cluster = counting_cluster();
        for second in 0..seconds {
            cluster.set_watermark(second * SECOND);
            cluster.run_epoch(&[ask(0, second)], 0).unwrap();
        }
        cluster.set_watermark(2 * seconds * SECOND);
        cluster.run_epoch(&[], 0).unwrap();

        assert_eq!(cluster.rows.len(), 1);
        cluster
            .workers
            .values()
            .map(|it| it.store.accesses)
            .sum::<usize>()
    };
    assert!(accesses(1000) < 11 * accesses(100));
}

#[test]
fn a_view_of_sessions_needs_a_watermark_and_their_end() {
    for (sql, advice) in [
        (
            "SELECT * FROM SESSION(asks, t, '1 s')",
            "Add EMIT ON WINDOW CLOSE",
        ),
        (
            "SELECT window_start, count(*) FROM SESSION(asks, t, '1 s') GROUP BY 1 EMIT ON WINDOW CLOSE",
            "window_end",
        ),
        (
            "SELECT * FROM SESSION((SELECT to_timestamp(n) t FROM events) e, t, '1 s') EMIT ON WINDOW CLOSE",
            "WATERMARK FOR",
        ),
    ] {
        let error = Database::default().plan(sql, 1).unwrap_err();
        assert!(error.hint().unwrap().contains(advice), "{sql}: {error:?}");
    }
}
