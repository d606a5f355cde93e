//! Random statements, each in our dialect and in SQLite's.
//!
//! The statement for SQLite spells out where a stream processor means something else than a database: a stream meets the
//! row that a table had at its time, a sum of no values is 0, and rows whose group is NULL are left out.
use super::data::{CLOSING, GRACE, Random};

/// What follows FROM.
struct Relation {
    is_table: bool,
    ours: String,
    sqlite: String,
    /// The key columns, in both dialects.
    keys: Vec<(String, String)>,
    /// Whether there is a source `r` beside `l`.
    is_join: bool,
    /// The time of a row in SQLite, if windows can be computed over it.
    time: Option<&'static str>,
    /// Whether it has rows that come when a window closes.
    is_delayed: bool,
}

impl Relation {
    fn new(random: &mut Random) -> Self {
        let key = |name: &str| (name.to_owned(), name.to_owned());
        let same = |is_table, from: String| Self {
            is_table,
            is_join: from.contains("JOIN"),
            sqlite: from.clone(),
            ours: from,
            keys: vec![key("l.k")],
            time: None,
            is_delayed: false,
        };

        let kind = random.pick(&["", "LEFT"]);
        let column = random.pick(&["l.k", "l.f"]);
        match random.below(13) {
            0 | 1 => Self {
                time: Some("l.ts"),
                ..same(false, "a l".to_owned())
            },
            2 => same(true, "t l".to_owned()),
            3 | 4 => Self {
                sqlite: format!(
                    "a l {kind} JOIN t_rows r ON {column} = r.k AND r.ts < l.ts AND l.ts < r.until"
                ),
                keys: vec![key(column)],
                time: Some("l.ts"),
                ..same(false, format!("a l {kind} JOIN t r ON {column} = r.k"))
            },
            5 => {
                let seconds = random.pick(&[1, 5, 60]);
                let mut keys = vec![key(column)];
                let mut on = format!("ON {column} = {}", random.pick(&["r.k", "r.f"]));
                if random.one_in(3) {
                    on += " AND l.g = r.g";
                    keys.push(key("l.g"));
                }

                Self {
                    sqlite: format!("a l JOIN b r {on} AND ABS(l.ts - r.ts) <= {seconds} * 1000"),
                    keys,
                    time: Some("MAX(l.ts, r.ts)"),
                    ..same(
                        false,
                        format!("a l JOIN b r WITHIN {seconds} SECONDS GRACE PERIOD 1 DAY {on}"),
                    )
                }
            }
            6 | 7 => {
                let kind = random.pick(&["", "LEFT", "RIGHT", "FULL OUTER"]);
                let key = match kind {
                    "RIGHT" => key("r.k"),
                    "FULL OUTER" => ("ROWKEY".to_owned(), "COALESCE(l.k, r.k)".to_owned()),
                    _ => key("l.k"),
                };
                Self {
                    keys: vec![key],
                    ..same(true, format!("t l {kind} JOIN u r ON l.k = r.k"))
                }
            }
            8 => same(true, format!("t l {kind} JOIN u r ON l.f = r.k")),
            9 => {
                let from = "(SELECT k, g, x, f FROM a UNION ALL SELECT k, g, x + 1 AS x, f FROM b WHERE x > 0) l";
                same(false, from.to_owned())
            }
            10 | 11 => {
                let kind = random.pick(&["LEFT", "RIGHT", "FULL OUTER"]);
                let seconds = random.pick(&[1, 5]);
                let other = random.pick(&["r.k", "r.f"]);
                let key = match kind {
                    "LEFT" => key(column),
                    "RIGHT" => key(other),
                    _ => ("ROWKEY".to_owned(), format!("COALESCE({column}, {other})")),
                };
                let ours = format!(
                    "a l {kind} JOIN b r WITHIN {seconds} SECONDS {GRACE} ON {column} = {other}"
                );
                Self {
                    sqlite: format!(
                        "a l {kind} JOIN b r ON {column} = {other} AND ABS(l.ts - r.ts) <= {seconds} * 1000"
                    ),
                    keys: vec![key],
                    is_delayed: true,
                    ..same(false, ours)
                }
            }
            _ => {
                let totals = "SELECT k, MAX(g) AS g, MIN(x) AS x, MIN(f) AS f FROM a WHERE k IS NOT NULL GROUP BY k";
                same(
                    true,
                    format!("({totals}) l {kind} JOIN u r ON {column} = r.k"),
                )
            }
        }
    }

    fn column(&self, random: &mut Random, name: &str) -> String {
        format!(
            "{}.{name}",
            if self.is_join {
                random.pick(&["l", "r"])
            } else {
                "l"
            }
        )
    }

    fn number(&self, random: &mut Random) -> String {
        let (x, y, g) = (
            self.column(random, "x"),
            self.column(random, "x"),
            self.column(random, "g"),
        );
        match random.below(5) {
            0 => format!("COALESCE({x}, 0) * 2 - COALESCE({y}, 1)"),
            1 => format!("CASE WHEN {g} = 'red' THEN {x} ELSE 7 END"),
            2 => format!("{x} + {y}"),
            _ => x,
        }
    }

    fn condition(&self, random: &mut Random) -> String {
        let x = self.column(random, "x");
        let g = self.column(random, "g");
        let limit = random.below(6);
        match random.below(5) {
            0 => format!("{x} >= {limit}"),
            1 => format!("({x} IS NULL OR {x} < {limit})"),
            2 => format!("{g} IN ('red', 'blue')"),
            3 => format!("({g} <> 'green' OR {x} BETWEEN 0 AND {limit})"),
            _ => format!("{g} IS NOT NULL"),
        }
    }
}

pub(super) struct Query {
    pub is_table: bool,
    /// Whether it has rows that come when a window closes.
    pub is_delayed: bool,
    emit: &'static str,
    /// The SELECT without EMIT. Its columns are the keys `k0`..., the bounds of a window, and the values `v0`...
    ours: String,
    pub sqlite: String,
    keys: usize,
    values: usize,
    is_windowed: bool,
}

/// Returns `a AS v0, b AS v1`.
fn numbered<'a>(prefix: &str, expressions: impl IntoIterator<Item = &'a String>) -> String {
    let named = expressions
        .into_iter()
        .enumerate()
        .map(|(index, it)| format!("{it} AS {prefix}{index}"));
    named.collect::<Vec<_>>().join(", ")
}

fn where_clause(condition: Option<String>) -> String {
    condition.map_or_else(String::new, |condition| format!("WHERE {condition}"))
}

fn names(prefix: &str, count: usize) -> String {
    (0..count)
        .map(|index| format!("{prefix}{index}"))
        .collect::<Vec<_>>()
        .join(", ")
}

impl Query {
    /// Some aggregates need a format with nested types.
    pub(super) fn new(random: &mut Random, has_nested_types: bool) -> Self {
        let from = Relation::new(random);
        let mut conditions = Vec::from_iter(random.one_in(2).then(|| from.condition(random)));

        // The windows of the closing records stay open.
        conditions.extend(
            from.is_delayed
                .then(|| format!("COALESCE(l.x, 0) <> {CLOSING}")),
        );

        let condition = (!conditions.is_empty()).then(|| conditions.join(" AND "));
        if !random.one_in(3) {
            return Self::grouped(random, &from, condition, has_nested_types);
        }

        let filter = where_clause(condition);
        let values = [
            from.number(random),
            from.column(random, "x"),
            format!("COALESCE({}, 'none')", from.column(random, "g")),
        ];
        let select = |keys: String, from: &str| {
            format!(
                "SELECT {keys}, {} FROM {from} {filter}",
                numbered("v", &values)
            )
        };
        Self {
            is_table: from.is_table,
            is_delayed: from.is_delayed,
            emit: "CHANGES",
            ours: select(
                numbered("k", from.keys.iter().map(|key| &key.0)),
                &from.ours,
            ),
            sqlite: select(
                numbered("k", from.keys.iter().map(|key| &key.1)),
                &from.sqlite,
            ),
            keys: from.keys.len(),
            values: values.len(),
            is_windowed: false,
        }
    }

    /// Returns a table with so many key columns, or with 0 a stream that has the column `k0`.
    pub(super) fn with_two_values(ours: String, sqlite: String, keys: usize) -> Self {
        Self {
            is_table: keys > 0,
            is_delayed: true,
            emit: "CHANGES",
            ours,
            sqlite,
            keys: keys.max(1),
            values: 2,
            is_windowed: false,
        }
    }

    fn grouped(
        random: &mut Random,
        from: &Relation,
        condition: Option<String>,
        has_nested_types: bool,
    ) -> Self {
        let name = random.pick(&["k", "g", "f"]);
        let mut keys = vec![from.column(random, name)];
        if name != "g" && random.one_in(3) {
            keys.push(from.column(random, "g"));
        }

        let mut functions = vec!["COUNT(#)", "SUM(#)"];
        functions.extend(has_nested_types.then_some("COUNT(DISTINCT #)"));
        functions.extend(["MIN(#)", "MAX(#)"].iter().filter(|_| !from.is_table));
        let functions = [random.pick(&functions), random.pick(&functions)];
        let arguments = [from.number(random), from.number(random)];
        let calls = |arguments: &[String; 2], sum: &str| {
            let call = |(function, argument): (&&str, &String)| {
                function.replace("SUM(#)", sum).replace('#', argument)
            };
            let calls: Vec<String> = functions.iter().zip(arguments).map(call).collect();
            numbered("v", ["COUNT(*)".to_owned()].iter().chain(&calls))
        };

        // A table keeps the groups that have lost all their rows.
        let having = match random.below(3) {
            0 => format!("HAVING v0 > {}", random.below(3)),
            _ if from.is_table => "HAVING COUNT(*) > 0".to_owned(),
            _ => String::new(),
        };
        let key_names = names("k", keys.len());
        let is_final = from.time.is_some() && !from.is_join && random.one_in(2);
        let is_windowed = is_final || (from.time.is_some() && random.one_in(2));
        let window = is_windowed.then(|| window(random, &key_names, is_final));

        // The closing records must reach the windows, and their own stay open.
        let (our_filter, filter) = if is_final {
            let others = condition.as_deref().unwrap_or("1");
            let filter = format!("WHERE {others} AND l.x IS NOT {CLOSING}");
            (
                where_clause(condition.map(|condition| format!("{condition} OR l.x = {CLOSING}"))),
                filter,
            )
        } else {
            (where_clause(condition.clone()), where_clause(condition))
        };

        let (clause, windowed) =
            window.unwrap_or_else(|| (String::new(), "SELECT * FROM input".to_owned()));
        let (our_bounds, bounds) = if is_windowed {
            (", WINDOWSTART AS ws, WINDOWEND AS we", ", ws, we")
        } else {
            ("", "")
        };
        let selected = numbered("k", &keys);
        let group = keys.join(", ");
        let ours = format!(
            "SELECT {selected}{our_bounds}, {} FROM {} {clause} {our_filter} GROUP BY {group} {having}",
            calls(&arguments, "SUM(#)"),
            from.ours
        );
        let sqlite = format!(
            "WITH selected AS (SELECT {selected}, {}, {} AS ts FROM {} {filter}),
             input AS (SELECT * FROM selected WHERE {} IS NOT NULL)
             SELECT {key_names}{bounds}, {} FROM ({windowed}) GROUP BY {key_names}{bounds} {having}",
            numbered("a", &arguments),
            from.time.unwrap_or("0"),
            from.sqlite,
            key_names.replace(',', " IS NOT NULL AND"),
            calls(&["a0".to_owned(), "a1".to_owned()], "COALESCE(SUM(#), 0)"),
        );

        let is_delayed = is_final || from.is_delayed;
        let emit = if is_final { "FINAL" } else { "CHANGES" };
        Self {
            is_table: true,
            is_delayed,
            emit,
            ours,
            sqlite,
            keys: keys.len(),
            values: 3,
            is_windowed,
        }
    }

    pub(super) fn persistent(&self, name: &str) -> String {
        let kind = if self.is_table { "TABLE" } else { "STREAM" };
        let format = if self.keys > 1 {
            "FORMAT"
        } else {
            "VALUE_FORMAT"
        };
        format!(
            "CREATE {kind} {name} WITH ({format}='JSON') AS {}",
            self.push()
        )
    }

    pub(super) fn push(&self) -> String {
        format!("{} EMIT {};", self.ours, self.emit)
    }

    pub(super) fn pulled_columns(&self) -> String {
        let bounds = if self.is_windowed { ", ws, we" } else { "" };
        format!(
            "{}{bounds}, {}",
            names("k", self.keys),
            names("v", self.values)
        )
    }

    /// The number of columns that identify a row of a table.
    pub(super) fn key_width(&self) -> usize {
        self.keys + if self.is_windowed { 2 } else { 0 }
    }
}

/// Returns a WINDOW clause, and a query for SQLite that gives each row of `input` the bounds `ws` and `we` of its windows.
fn window(random: &mut Random, keys: &str, must_close: bool) -> (String, String) {
    let grace = if must_close {
        format!(", {GRACE}")
    } else {
        String::new()
    };
    let ms = random.pick(&[700, 2000, 9000]);

    match random.below(3) {
        0 => (
            format!("WINDOW TUMBLING (SIZE {ms} MILLISECONDS{grace})"),
            format!("SELECT *, ts / {ms} * {ms} AS ws, (ts / {ms} + 1) * {ms} AS we FROM input"),
        ),
        1 => (
            format!("WINDOW HOPPING (SIZE {} MILLISECONDS, ADVANCE BY {ms} MILLISECONDS{grace})", 2 * ms),
            format!(
                "SELECT *, (ts / {ms} - back) * {ms} AS ws, (ts / {ms} - back + 2) * {ms} AS we
                 FROM input, (SELECT 0 AS back UNION SELECT 1)"
            ),
        ),
        _ => (
            format!("WINDOW SESSION ({ms} MILLISECONDS{grace})"),
            format!(
                "SELECT *, MIN(ts) OVER same AS ws, MAX(ts) OVER same AS we FROM (
                   SELECT *, SUM(is_first) OVER (PARTITION BY {keys} ORDER BY ts) AS session FROM (
                     SELECT *, ts - LAG(ts, 1, 0) OVER (PARTITION BY {keys} ORDER BY ts) > {ms} AS is_first FROM input))
                 WINDOW same AS (PARTITION BY {keys}, session)"
            ),
        ),
    }
}
