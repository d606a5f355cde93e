"""Compares standard syntax with DuckDB on random rows: written out, and as the body of a function."""

import random

import duckdb
from servers import Platform

from suitekit.seeds import SEED
from suitekit.waiting import until_matches

COLUMNS = "s STRING, n INT, t TIMESTAMP, u TIMESTAMP"
UNITS = ["YEAR", "QUARTER", "MONTH", "WEEK", "DAY", "HOUR", "MINUTE", "SECOND", "MILLISECOND"]
TIMES = [
    *(f"DATE_TRUNC('{unit}', t)" for unit in UNITS),
    *(f"t - n * INTERVAL '3 {unit}'" for unit in UNITS),
    "INTERVAL '1 day 1.5 hours' + t",
    "t::DATE + INTERVAL '90' MINUTE",
]
# Our text, and DuckDB's where it differs.
EXPRESSIONS: list[str | tuple[str, str]] = [
    *(f"EXTRACT({field} FROM t)" for field in [*UNITS, "DOW", "DOY", "ISODOW", "ISOYEAR"]),
    *((f"TIMESTAMPDIFF({unit}, t, u)", f"DATE_SUB('{unit}', t, u)") for unit in UNITS),
    *((f"UNIX_TIMESTAMP({time})", f"EPOCH_MS({time})") for time in TIMES),
    *(f"{name}(t)" for name in [*UNITS[:-1], "DAYOFYEAR"]),
    *(f"{name}(s)" for name in ["LOWER", "UPPER", "LENGTH", "LTRIM", "RTRIM", "REVERSE"]),
    *(f"{name}(s, n)" for name in ["LEFT", "RIGHT", "REPEAT"]),
    *(f"TRIM({side} 'a-' FROM s)" for side in ["BOTH", "LEADING", "TRAILING", ""]),
    (
        "UNIX_TIMESTAMP(TIMESTAMPADD(MONTH, n, FLOOR(t TO DAY)))",
        "EPOCH_MS(DATE_TRUNC('day', t) + TO_MONTHS(n))",
    ),
    ("DATE_FORMAT(t, 'yyyy-MM-dd HH:mm')", "STRFTIME(t, '%Y-%m-%d %H:%M')"),
    ("s SIMILAR TO '%(a|[B.])_+.%'", r"REGEXP_FULL_MATCH(s, '.*(a|[B.]).+\..*')"),
    ("SPLIT_INDEX(s, '-', 1)", "SPLIT(s, '-')[2]"),
    ("UNIX_TIMESTAMP(t + INTERVAL '100' DAY(3))", "EPOCH_MS(t + INTERVAL 100 DAY)"),
    "SPLIT_PART(s, '-', 2 * n + 1)",
    "SUBSTRING(s FROM ABS(n) FOR 3)",
    "POSITION('a' IN s)",
    "s NOT ILIKE '%b_'",
    "STARTS_WITH(s, 'a') IS NOT TRUE",
    "MOD(n, 3)",
    "TRY_CAST(LEFT(s, 1) AS INT)",
    "IF(n > 0, s, NULL)",
]


def load(platform: Platform, name: str) -> duckdb.DuckDBPyConnection:
    dice, judge = random.Random(SEED), duckdb.connect()

    def row(number: int) -> tuple[int, str, int, int, int]:
        text = "".join(dice.choices("aBé😀7 -.", k=dice.randrange(9)))
        time = dice.randrange(-(10**12), 3 * 10**12)
        return (number, text, dice.randint(-4, 4), time, time + dice.randrange(-(10**11), 10**11))

    rows = [row(number) for number in range(300)]
    judge.execute(f"CREATE TABLE {name} (id INT, {COLUMNS})")
    judge.executemany(
        f"INSERT INTO {name} VALUES (?, ?, ?, EPOCH_MS(?::BIGINT), EPOCH_MS(?::BIGINT))", rows
    )
    platform.stream(
        name, f"id INT, {COLUMNS}", (dict(zip(["id", *"sntu"], row, strict=True)) for row in rows)
    )
    return judge


def expressions_equal_duckdbs(platform: Platform) -> None:
    judge = load(platform, "samples")
    pairs = [(it, it) if isinstance(it, str) else it for it in EXPRESSIONS]
    ours, theirs = (", ".join(f"CAST({pair[side]} AS STRING)" for pair in pairs) for side in (0, 1))
    platform.execute(f"""CREATE FUNCTION every({COLUMNS}) RETURNS ARRAY<STRING> RETURN ARRAY[{ours}];
        CREATE STREAM computed AS SELECT ARRAY[{ours}] AS inline, every(s, n, t, u) AS called FROM samples;""")
    expected = judge.execute(f"SELECT [{theirs}], * FROM samples ORDER BY id").fetchall()
    until_matches(lambda: len(platform.values("COMPUTED")), len(expected))
    for found, (values, *row) in zip(platform.values("COMPUTED"), expected, strict=True):
        for (text, _), *results in zip(
            pairs, values, found["INLINE"], found["CALLED"], strict=True
        ):
            assert len(set(results)) == 1, (text, row, results)


def filters_equal_duckdbs(platform: Platform) -> None:
    judge = load(platform, "grouped")
    calls = ["COUNT(*)", "COUNT(DISTINCT s)", "SUM(id)", "AVG(id)", "MIN(id)", "MAX(id)"]
    columns = ", ".join(f"{call} FILTER (WHERE HOUR(t) < 12)" for call in calls)
    query = f"SELECT n, {columns} FROM grouped GROUP BY n"
    platform.execute(f"CREATE TABLE filtered AS {query};")
    expected = sorted(map(list, judge.execute(query).fetchall()))
    until_matches(lambda: sorted(platform.select("SELECT * FROM filtered;")), expected)
