//! Random statements with the operators that ksqlDB lacks. Most have the same text for SQLite.
use super::{
    data::{CLOSING, Random},
    queries::Query,
};

/// The number of kinds of statement.
pub(super) const KINDS: usize = 14;

/// Returns a stream without its closing records.
fn stream(name: &str) -> String {
    format!("(SELECT k, g, x, f, ROWTIME AS at_ms FROM {name} WHERE COALESCE(x, 0) <> {CLOSING})")
}

fn window_function(random: &mut Random) -> String {
    let functions = [
        "SUM(x)",
        "COUNT(x)",
        "COUNT(*)",
        "MIN(x)",
        "MAX(f)",
        "LAG(x)",
        "LAG(g, 2, 'none')",
        "FIRST_VALUE(x)",
        "LAST_VALUE(g)",
        "ROW_NUMBER()",
        "RANK()",
        "DENSE_RANK()",
    ];

    let frames = [
        "",
        "ROWS UNBOUNDED PRECEDING",
        "ROWS 2 PRECEDING",
        "ROWS 20 PRECEDING",
        "RANGE 3000 PRECEDING",
        "RANGE 40000 PRECEDING",
    ];

    let partition = random.pick(&["", "PARTITION BY k", "PARTITION BY g", "PARTITION BY g, f"]);
    format!(
        "{} OVER ({partition} ORDER BY at_ms {})",
        random.pick(&functions),
        random.pick(&frames)
    )
}

/// Returns the rows of a stream with the end of each of their windows as `till`, in both dialects.
fn windows(random: &mut Random, name: &str) -> (String, String) {
    let (function, lengths, end) = random.pick(&[
        ("TUMBLE", "", "(at_ms / 2000 + 1) * 2000 AS till FROM #"),
        ("HOP", ", INTERVAL '4' SECOND", "(at_ms / 2000 + ahead) * 2000 AS till FROM #, (SELECT 1 AS ahead UNION SELECT 2)"),
        ("CUMULATE", ", INTERVAL '4' SECOND", "at_ms / 4000 * 4000 + ahead AS till FROM #, (SELECT 2000 AS ahead UNION SELECT 4000) WHERE till > at_ms"),
    ]);
    // The closing records must reach the windows of a push query.
    let all = format!("(SELECT k, g, x, f, ROWTIME AS at_ms FROM {name})");
    (
        format!(
            "(SELECT *, UNIX_TIMESTAMP(window_end) AS till FROM TABLE({function}(TABLE {all}, DESCRIPTOR(at_ms), INTERVAL '2' SECOND{lengths})) )"
        ),
        format!("(SELECT *, {})", end.replace('#', &stream(name))),
    )
}

/// `{...|...}` has our text, and then SQLite's.
fn dialect(text: &str, index: usize) -> String {
    let pieces = text.split(['{', '}']).enumerate();
    pieces
        .map(|(at, piece)| {
            if at % 2 == 0 {
                piece
            } else {
                piece.splitn(2, '|').nth(index).unwrap()
            }
        })
        .collect()
}

pub(super) fn query(random: &mut Random, kind: usize) -> Query {
    let a = stream("a");
    let b = stream("b");
    let key = random.pick(&["k", "g", "f"]);
    let limit = 2 + random.below(3);
    let order = random.pick(&[
        "x DESC NULLS LAST",
        "x NULLS FIRST",
        "g DESC NULLS FIRST, x NULLS LAST",
    ]);
    let ranked = |from: &str, partition: &str, order: &str| {
        format!(
            "(SELECT *, ROW_NUMBER() OVER (PARTITION BY {partition} ORDER BY {order}) AS n FROM {from} WHERE {key} IS NOT NULL)"
        )
    };
    let (ours, theirs) = windows(random, "a");
    let windowed = format!("{{{ours}|{theirs}}}");
    let outer = random.pick(&["", "LEFT"]);
    let rank = random.pick(&["RANK()", "DENSE_RANK()"]);

    // Without keys, the result is a stream.
    let (keys, text) = match kind {
        0 => (
            2,
            format!(
                "SELECT {key} AS k0, n AS k1, x AS v0, at_ms AS v1 FROM {} WHERE n <= {limit}",
                ranked(&a, key, &format!("{order}, at_ms"))
            ),
        ),
        1 => (
            2,
            format!(
                "SELECT {key} AS k0, n AS k1, x AS v0, k || '' AS v1 FROM {} WHERE n <= {limit}",
                ranked("u", key, &format!("{order}{{|, k}}"))
            ),
        ),
        2 => (
            1,
            format!(
                "SELECT l.{key} AS k0, l.x AS v0, r.x AS v1 FROM {} l {outer} JOIN u r ON l.{} = r.k WHERE n = 1",
                ranked(&a, key, "at_ms DESC"),
                if key == "g" { "f" } else { key }
            ),
        ),
        3 => (
            0,
            format!(
                "SELECT {key} AS k0, x AS v0, at_ms AS v1 FROM {} WHERE n = 1",
                ranked(&a, key, "at_ms")
            ),
        ),
        4 | 5 => (
            0,
            format!(
                "SELECT k AS k0, {} AS v0, {} AS v1 FROM {a}",
                window_function(random),
                window_function(random)
            ),
        ),
        6 => {
            let other = random.pick(&["MIN(f)", "COUNT(DISTINCT x)", "SUM(x)"]);
            (
                1,
                format!(
                    "SELECT {key} AS k0, MAX(x) AS v0, {other} AS v1 FROM u WHERE {key} IS NOT NULL GROUP BY {key}"
                ),
            )
        }
        7 => {
            let kind = random.pick(&["", "LEFT", "RIGHT", "FULL OUTER"]);
            let from = random.pick(&["- 3000", "+ 500"]);
            let on = format!(
                "l.f = r.k AND r.at_ms BETWEEN l.at_ms {from} AND l.at_ms + 6000 {}",
                random.pick(&["", "AND l.x < r.x"])
            );
            (
                0,
                format!(
                    "SELECT l.k AS k0, l.at_ms AS v0, r.at_ms AS v1 FROM {{(SELECT *, ROWTIME AS at_ms FROM a)|{a}}} l {kind} JOIN {b} r ON {on} WHERE COALESCE(l.x, 0) <> {CLOSING}"
                ),
            )
        }
        8 => {
            let table = "{t FOR SYSTEM_TIME AS OF l.at_ms r ON|t_rows r ON r.ts <= at_ms AND at_ms < r.until AND}";
            (
                0,
                format!(
                    "SELECT l.k AS k0, at_ms AS v0, r.x AS v1 FROM {a} l {outer} JOIN {table} l.f = r.k {}",
                    random.pick(&["", "AND l.x < r.x"])
                ),
            )
        }
        9 => (
            0,
            format!(
                "SELECT {key} AS k0, till AS v0, {} AS v1 FROM {windowed} GROUP BY {key}, till",
                random.pick(&["SUM(x)", "COUNT(DISTINCT x)"])
            ),
        ),
        10 => {
            let counts =
                format!("(SELECT {key}, till, COUNT(*) AS c FROM {windowed} GROUP BY {key}, till)");
            (
                0,
                format!(
                    "SELECT {key} AS k0, till AS v0, n AS v1 FROM {} WHERE n <= 2",
                    ranked(&counts, "till", &format!("c DESC, {key}"))
                ),
            )
        }
        11 => {
            let groups = "(SELECT k, f, SUM(x) AS x FROM a WHERE k IS NOT NULL AND f IS NOT NULL AND x IS NOT NULL GROUP BY k, f)";
            let from = random
                .pick(&["u", groups])
                .replace("FROM a", &format!("FROM {a}"));
            let all = format!(
                "SELECT f AS k0, k AS k1, x AS v0, {rank} OVER (PARTITION BY f ORDER BY x / 3 NULLS LAST) AS v1 FROM {from} WHERE f IS NOT NULL"
            );
            (
                2,
                format!("{{{all} QUALIFY|SELECT * FROM ({all}) WHERE}} v1 <= {limit}"),
            )
        }
        12 => {
            let rows = ranked(&windowed, "till", "g NULLS LAST").replace("ROW_NUMBER()", rank);
            (
                0,
                format!("SELECT k AS k0, till AS v0, n AS v1 FROM {rows} WHERE n <= 2"),
            )
        }
        _ => {
            let counts = format!(
                "SELECT {key}, COUNT(*) AS c FROM {a} {{WINDOW TUMBLING (SIZE 5 SECONDS)|}} WHERE {key} IS NOT NULL GROUP BY {key}{{|, at_ms / 5000}}"
            );
            (
                1,
                format!(
                    "SELECT {key} AS k0, COUNT(*) AS v0, {}(c) AS v1 FROM ({counts}) GROUP BY {key}",
                    random.pick(&["SUM", "MAX"])
                ),
            )
        }
    };
    Query::with_two_values(
        dialect(&text, 0),
        dialect(&text, 1).replace("ROWTIME", "ts"),
        keys,
    )
}
