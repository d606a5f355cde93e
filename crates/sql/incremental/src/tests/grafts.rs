//! A view whose select list has changed in place equals its new query.
use super::{Cluster, Database, Random, Row, plan};

fn sorted(rows: impl IntoIterator<Item = Row>) -> Vec<String> {
    let mut lines = Vec::from_iter(rows.into_iter().map(|row| format!("{row:?}")));
    lines.sort();
    lines
}

/// Gives a view one select list after the other, with random changes in between.
fn check(rest: &str, lists: &[&str]) {
    for partitions in [1, 3] {
        let mut random = Random(rest.len() as u64 + u64::from(partitions));
        let mut database = Database::default();
        let mut running = plan(&format!("SELECT {} FROM {rest}", lists[0]), partitions);
        let mut cluster = Cluster::new(&running, Some(Random(random.0)));

        for list in lists {
            let sql = format!("SELECT {list} FROM {rest}");
            let declared = plan(&sql, partitions);
            running = declared.grafted_on(&running).expect(&sql);
            assert!(running.runs_like(&declared), "{sql}");
            cluster.switch_to(&running).expect(&sql);

            for _ in 0..3 {
                let mut updates = Vec::new();
                (0..20).for_each(|_| database.change(&mut random, &mut updates));
                cluster.run_epoch(&updates, 0).expect(&sql);

                let rows = cluster
                    .failures
                    .is_empty()
                    .then(|| sorted(cluster.rows.values().cloned()));
                assert_eq!(rows, database.query(&sql).ok().map(sorted), "{sql}");
            }
        }
    }
}

#[test]
fn the_state_of_the_last_operator_fills_a_new_tail() {
    let pairs = [
        "a.id / b.n, b.id",
        "a.id, b.id",
        "b.n",
        "a.id / b.n",
        "a.n + b.id",
    ];
    check("users a JOIN visits b ON a.n = b.n", &pairs);
    check("users a JOIN users b ON a.n = b.id AND a.id <> b.n", &pairs);
    check(
        "events a JOIN users b ON a.id = b.id AND a.n >= b.n",
        &pairs,
    );
    check("users a ASOF JOIN visits b ON a.n >= b.id", &pairs);
    check(
        "users ORDER BY n, id LIMIT 5",
        &["word", "id, upper(word)", "n"],
    );
    check(
        "(SELECT DISTINCT n, word FROM users) u",
        &["n", "word, n", "1 / n", "word"],
    );
    check(
        "users GROUP BY n",
        &["n, 1 / min(n), count(*)", "count(*)", "count(*), min(n), n"],
    );
}

#[test]
fn the_result_fills_a_new_tail() {
    let pairs = ["a.id, b.id, b.n", "b.n, a.id * 2", "a.id * 2 / b.n"];
    check("users a LEFT JOIN visits b ON a.n = b.n", &pairs);
    check("users a FULL JOIN visits b ON a.n = b.id", &pairs);
    check("events WHERE n > 0", &["*", "word, n + 1", "(n + 1) * 2"]);
    check(
        "(TABLE users UNION ALL TABLE visits) u",
        &["n, word", "upper(word)"],
    );
    check(
        "users",
        &[
            "n, rank() OVER (ORDER BY n)",
            "2 * rank() OVER (ORDER BY n)",
        ],
    );
}

#[test]
fn other_rows_or_columns_cannot_be_grafted() {
    for (template, before, after) in [
        ("SELECT # FROM events", "n + 1", "n"),
        ("SELECT n FROM events WHERE #", "n > 1", "n > 0"),
        ("SELECT n FROM users WHERE #", "n > 1", "true"),
        (
            "SELECT #.n FROM users a JOIN users b ON a.id < b.id",
            "a",
            "b",
        ),
        (
            "SELECT a.n FROM users a # JOIN visits USING (n)",
            "LEFT",
            "INNER",
        ),
        (
            "SELECT b.n FROM users LEFT JOIN visits b ON #",
            "true",
            "b.n > 0",
        ),
        (
            "SELECT n FROM users # ORDER BY n LIMIT 2",
            "",
            "WHERE n > 0",
        ),
        ("SELECT n, count(*) OVER () FROM users #", "", "WHERE n > 0"),
        ("SELECT count(*) FROM users GROUP BY #", "n, word", "n"),
        ("SELECT sum(n) # FROM users", "", "FILTER (WHERE n > 0)"),
    ] {
        let [before, after] = [before, after].map(|it| plan(&template.replace('#', it), 1));
        assert!(after.grafted_on(&before).is_none(), "{template}");
    }
}
