//! The rewrites that keep events out of the state.
use super::{Cluster, Database, Random, check_views, entry_count, plan, update};
use crate::ViewPlan;
use query::algebra::Rules;

const JOINS: [&str; 9] = [
    "events e JOIN users u ON u.id = e.n",
    "users u JOIN events e ON u.n = e.n AND u.word = e.word",
    "events e LEFT JOIN users u ON u.n = e.n",
    "users u LEFT JOIN events e ON u.n = e.n AND u.id > 1 AND e.ratio > 0",
    "events e JOIN users u ON u.id = e.n + 1 JOIN visits v ON v.n = e.n AND v.id > u.n",
    "visits v LEFT JOIN (users u LEFT JOIN events e ON u.n = e.n) ON v.n = u.id",
    "users u LEFT JOIN events e ON u.n = e.n LEFT JOIN visits v ON v.word = e.word",
    "events e JOIN users u ON u.n = e.n WHERE NOT EXISTS (SELECT FROM visits v WHERE v.id = u.n)",
    "events e, users u",
];
const KEYS: [&str; 5] = [
    "u.word",
    "e.word",
    "coalesce(upper(e.word), '?')",
    "e.n IS NULL",
    "u.id / 2",
];
const AGGREGATES: [&str; 14] = [
    "count(*)",
    "count(e.word)",
    "sum(e.id)",
    "avg(e.price)",
    "sum(e.ratio)",
    "var_samp(e.id)",
    "min(e.price)",
    "max(coalesce(e.word, 'z'))",
    "bool_or(e.n BETWEEN 1 AND 2)",
    "sum(coalesce(e.id, 7)) FILTER (WHERE e.word IS NULL)",
    "avg(u.price * 2)",
    "count(*) FILTER (WHERE u.n > 0)",
    "count(DISTINCT u.word)",
    "max(u.ratio)",
];

/// These read `e`, which has the array `a`.
const ROW_QUERIES: [&str; 16] = [
    "SELECT id, (SELECT sum(x * n) FROM unnest(a) x WHERE x > 0) FROM e",
    "SELECT id, ARRAY(SELECT DISTINCT x + 1 FROM unnest(a) x ORDER BY 1 DESC LIMIT 2) FROM e",
    "SELECT id FROM e WHERE EXISTS (SELECT 1 FROM unnest(a) x WHERE x = 3)",
    "SELECT id FROM e WHERE 2 IN (SELECT unnest(a))",
    "SELECT id, 2 NOT IN (SELECT unnest(a)), 0 < ALL (SELECT unnest(a)) FROM e",
    "SELECT id, (1, n) IN (SELECT x, x FROM unnest(a) x) FROM e",
    "SELECT id, (SELECT x FROM unnest(a) x WHERE x > 2) FROM e",
    "SELECT id, CASE WHEN n <> 0 THEN (SELECT max(x / n) FROM unnest(a) x) END FROM e",
    "SELECT id, (SELECT sum(y) FROM (SELECT x, 6 / x y FROM unnest(a) x) s WHERE x <> 0) FROM e",
    "SELECT id, (SELECT string_agg(x::text, word ORDER BY i DESC) FROM unnest(a) WITH ORDINALITY t(x, i)) FROM e",
    "SELECT id, (SELECT count(y) FROM unnest(a) x LEFT JOIN unnest(a) y ON x < y) FROM e",
    "SELECT id, ARRAY(SELECT (SELECT count(*) FROM unnest(a) y WHERE y < x) FROM unnest(a) x) FROM e",
    "SELECT id, ARRAY(SELECT unnest(a) EXCEPT VALUES (1), (2) ORDER BY 1), (SELECT n) FROM e",
    "SELECT id, ARRAY(SELECT sum(x) OVER (ORDER BY x) FROM unnest(a) x ORDER BY 1) FROM e",
    "SELECT id, s.* FROM e, LATERAL (SELECT x, count(*) c FROM unnest(a) x GROUP BY x) s WHERE c < 3",
    "SELECT id, x FROM e LEFT JOIN LATERAL unnest(a) x ON x > n",
];

fn with_arrays(sql: &str, table: &str) -> String {
    format!("WITH e AS (SELECT *, ARRAY[n, id % 4, 1] a FROM {table}) {sql}")
}

fn is_rewritten(sql: &str) -> bool {
    let best = plan(sql, 1);
    let stored = ViewPlan::from_stored(&best.to_stored()).unwrap();
    assert!(stored.can_succeed(&best), "{sql}");
    !best.runs_like(&Database::default().plan_with(Rules::EarlyReduction, sql))
}

#[test]
fn early_aggregates_equal_their_queries() {
    let mut random = Random(1);
    let mut queries = Vec::new();
    for join in JOINS {
        for key_count in [0, 0, 1, 1, 1, 2] {
            let keys = Vec::from_iter((0..key_count).map(|_| KEYS[random.below(KEYS.len())]));
            let aggregates = [(); 4].map(|()| AGGREGATES[random.below(AGGREGATES.len())]);
            let columns = [&keys[..], &aggregates].concat().join(", ");
            let clause = ["", "GROUP BY 1", "GROUP BY 1, 2"][key_count];
            queries.push(format!("SELECT {columns} FROM {join} {clause}"));
            if key_count == 2 {
                queries.push(format!("SELECT {} FROM {join} {clause}", keys.join(", ")));
            }
        }
    }
    queries.push(format!(
        "SELECT count(DISTINCT e.n), sum(e.id) FROM {}",
        JOINS[3]
    ));

    check_views(queries.iter().map(String::as_str));
    queries.retain(|sql| !is_rewritten(sql));
    assert!(queries.is_empty(), "{queries:#?}");
}

#[test]
fn what_needs_single_events_stays_after_the_join() {
    let queries = [
        "SELECT sum(90 / e.n) FROM events e JOIN users u ON u.id + 1 = e.n",
        "SELECT sum(e.id * u.n) FROM events e JOIN users u ON u.id = e.n",
        "SELECT count(DISTINCT e.word) FROM events e JOIN users u ON u.id = e.n",
        "SELECT array_agg(u.id ORDER BY u.id) FROM events e JOIN users u ON u.id = e.n",
        "SELECT sum(e.id) FROM events e JOIN users u ON u.id = e.n AND u.price < e.price",
        "SELECT sum(e.id) FROM events e FULL JOIN users u ON u.id = e.n",
        "SELECT u.n, sum(e.id) FROM events e JOIN users u ON u.id = e.n GROUP BY ROLLUP (1)",
        "SELECT e.n FROM events e JOIN users u ON u.id = e.n EXCEPT ALL SELECT 1",
    ];
    check_views(queries);
    assert_eq!(queries.into_iter().find(|sql| is_rewritten(sql)), None);
}

#[test]
fn state_stays_level_over_ten_times_the_events() {
    let entries = |sql: &str, count: i64| {
        let events = (0..count).map(|id| update("events", [id, id % 10], 0.0, 1));
        let users = (0..10).map(|id| update("users", [id, id % 3], 0.0, 1));
        let mut cluster = Cluster::new(&plan(sql, 1), None);
        cluster
            .run_epoch(&Vec::from_iter(events.chain(users)), 0)
            .unwrap();
        entry_count(&cluster)
    };

    for sql in [
        "SELECT u.n, avg(e.id), max(e.id) FROM events e JOIN users u ON u.id = e.n GROUP BY 1",
        "SELECT max((SELECT sum(x) FROM unnest(ARRAY[id, n]) x)) FROM events",
    ] {
        assert_eq!(entries(sql, 50), entries(sql, 500), "{sql}");
    }
}

#[test]
fn an_early_aggregate_can_be_dropped_in_place() {
    let with = |columns| {
        plan(
            &format!("SELECT u.word, {columns} FROM {} GROUP BY 1", JOINS[0]),
            1,
        )
    };
    assert!(
        with("count(*)")
            .grafted_on(&with("sum(e.id), count(*)"))
            .is_some()
    );
    assert!(with("avg(e.id)").can_succeed(&with("sum(e.id)")));
}

#[test]
fn subqueries_over_a_rows_arrays_equal_their_queries() {
    for table in ["events", "users"] {
        let queries = ROW_QUERIES.map(|sql| with_arrays(sql, table));
        check_views(queries.iter().map(String::as_str));
    }
}

#[test]
fn subqueries_over_an_events_arrays_store_nothing() {
    for sql in ROW_QUERIES.map(|sql| with_arrays(sql, "events")) {
        let steps = plan(&sql, 1).explain().join("\n");
        assert!(
            is_rewritten(&sql) && !steps.contains("stores"),
            "{sql}\n{steps}"
        );
    }
}
