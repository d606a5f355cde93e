"""Random queries with joins, groups, windows, subqueries and set operations.

Their results do not depend on the plan: no expression fails for only some rows, sums of floats are exact, equal values
have equal text, and whatever picks among rows sorts them by all that it shows.
"""

import re
from random import Random
from typing import Any, NamedTuple


class Column(NamedTuple):
    name: str
    stream_type: str
    type: str
    values: list[Any]


TABLES = {
    "events": ("STREAM", 14),
    "visits": ("STREAM", 6),
    "users": ("TABLE", 7),
    "nothing": ("STREAM", 0),
}
COLUMNS = [
    Column("n", "INT", "int", [-1, 0, 1, 2, 3, 5]),
    Column("big", "BIGINT", "int8", [0, 1, 2, 5_000_000_000]),
    Column("price", "DECIMAL(12, 2)", "numeric(12, 2)", [0, 1, 2.5, -0.75, 19.99]),
    Column("ratio", "DOUBLE", "float8", [0.25, 1.0, -1.5, 2.0]),
    Column(
        "word",
        "STRING",
        "text",
        ["", "a", "ab", "B", "é", "a rather long text that is not stored inline"],
    ),
    Column("flag", "BOOLEAN", "bool", [True, False]),
    Column(
        "moment",
        "TIMESTAMP",
        "timestamptz",
        ["2024-03-10T06:59:59.999Z", "2024-03-11T00:00:00Z", "1969-12-31T23:00:00Z"],
    ),
    Column("list", "ARRAY<INT>", "int[]", [[], [1], [2, None, 1], [3, 3]]),
    Column("doc", "MAP<STRING, INT>", "jsonb", [{}, {"a": 1}, {"a": 2, "ab": None}]),
]
TYPES = {column.name: column.type for column in COLUMNS}
# A kind is named after the column that has it. `<T>` is one kind throughout a template.
KINDS = [*TYPES, "n", "n", "n", "word"]
LITERALS = {
    "n": "0;1;2;3;(-1)",
    "big": "1::int8;5000000000",
    "price": "1.00;2.50",
    "ratio": "1::float8;0.25::float8",
    "word": "'a'::text;text 'B'",
    "flag": "true;false",
    "moment": "timestamptz '2024-03-11 00:00Z'",
    "list": "ARRAY[1, 2];'{}'::int[]",
    "doc": "jsonb '{\"a\": 1}'",
}
GENERIC = "coalesce(<T>, <T>);nullif(<T>, <T>);CASE WHEN <flag> THEN <T> ELSE <T> END;CASE <n> WHEN 1 THEN <T> END;least(<T>, <T>)"
OPERATIONS = {
    "n": "<n> + <n>;<n> - <n>;<n> % 3;<n> / nullif(<n>, 0);length(<word>);(<list>)[<n>];(<doc> ->> 'a')::int;<flag>::int",
    "big": "<big> + <n>;<n>::int8;<big> / 2",
    "price": "<price> + <n>;<price> * 2;round(<price> / 3, 2)",
    "ratio": "<ratio> + <n>;<ratio> / 2;abs(<ratio>)",
    "word": "<word> || <word>;upper(<word>);left(<word>, <n>);<T>::text;concat(<n>, <word>)",
    "flag": "<T> = <T>;<n> = <n>;<T> < <T>;<n> >= <n>;<T> <> <T>;<n> = <big>;<price> > <ratio>;<n> <= <price>;<flag> AND <flag>;"
    "<flag> OR <flag>;<flag> OR <flag>;NOT <flag>;<T> IS NULL;<T> IS NOT NULL;<T> IS DISTINCT FROM <T>;<n> IN (1, 2, <n>);"
    "<n> NOT IN (0, 3);<n> BETWEEN <n> AND 4;<word> LIKE 'a%';<n> = ANY (<list>);<doc> ? <word>;(<n>, <T>) > (<n>, <T>)",
    "moment": "date_trunc('day', <moment>);<moment> + interval '1 day';<moment> - <n> * interval '1h'",
    "list": "<list> || <n>;ARRAY[<n>, <n>];array_remove(<list>, <n>)",
    "doc": "<doc> || <doc>;jsonb_build_object('a', <n>);<doc> - <word>",
}
# `@` is where FILTER and OVER go.
AGGREGATES = {
    "n": "min(<n>)@;max(<n>)@;(count(*)@)::int",
    "big": "count(*)@;count(<T>)@;sum(<n>)@;max(<big>)@",
    "price": "sum(<price>)@;round(avg(<price>)@, 2);round(stddev(<n>)@, 2)",
    "ratio": "sum(<ratio>)@;min(<ratio>)@",
    "word": "max(<word>)@;(avg(<n>)@)::text;(sum(<big>)@)::text",
    "flag": "bool_and(<flag>)@;bool_or(<flag>)@;count(*)@ > 1",
    "moment": "min(<moment>)@",
    "list": "max(<list>)@",
    "doc": "jsonb_build_object('a', count(*)@)",
}
DISTINCT_AGGREGATES = {
    "big": "count(DISTINCT <T>)@;sum(DISTINCT <n>)@",
    "word": "string_agg(DISTINCT <word>, ',')@",
    "list": "array_agg(DISTINCT <n>)@",
}
DIRECTIONS = ";; DESC; NULLS FIRST; DESC NULLS LAST"
MISTAKES = "missing;nowhere.id;missing(1);(1 + true);'x'::int;(SELECT 1, 2);(SELECT 1 FROM missing);sum(sum(1));rank();(1 +)"

# Expressions and their kinds.
Scope = list[tuple[str, str]]


def rows(table: str, count: int) -> list[dict[str, Any]]:
    random = Random(table)
    return [
        {"id": number} | {it.name: random.choice([*it.values, None]) for it in COLUMNS}
        for number in range(count)
    ]


class Generator:
    def __init__(self, random: Random) -> None:
        self.random, self.names, self.budget = random, 0, random.randint(0, 4)
        self.common_tables: list[tuple[str, list[str]]] = []

    def chance(self, share: float) -> bool:
        return self.random.random() < share

    def grows(self, share: float) -> bool:
        """Decides whether to add a relation, of which a query has only a few."""
        grows = self.budget > 0 and self.chance(share)
        self.budget -= grows
        return grows

    def pick(self, choices: str) -> str:
        return self.random.choice(choices.split(";"))

    def name(self) -> str:
        self.names += 1
        return f"t{self.names}"

    def kinds(self) -> list[str]:
        return self.random.choices(KINDS, k=self.random.randint(1, 3))

    def fill(self, templates: str, scope: Scope, depth: int, kind: str | None = None) -> str:
        generic = kind or self.random.choice(KINDS)
        return re.sub(
            r"<(\w+)>",
            lambda match: self.expression(match[1].replace("T", generic), scope, depth),
            self.pick(templates),
        )

    def expression(self, kind: str, scope: Scope, depth: int = 2) -> str:
        if depth > 0 and self.grows(0.25 if kind == "flag" else 0.06):
            return f"({self.subquery(kind, [it for it in scope if '(' not in it[0]])})"
        if depth > 0 and self.chance(0.9 if kind == "flag" else 0.4):
            return f"({self.fill(GENERIC, scope, depth - 1, kind) if self.chance(0.2) else self.fill(OPERATIONS[kind], scope, depth - 1)})"
        columns = [text for text, own in scope if own == kind]
        if columns and self.chance(0.85):
            return self.random.choice(columns)
        return (
            f"NULL::{TYPES[kind]}"
            if self.chance(0.1)
            else f"({self.pick(LITERALS[kind])})::{TYPES[kind]}"
        )

    def subquery(self, kind: str, scope: Scope) -> str:
        if kind == "list":
            return f"ARRAY({self.body(['n'], scope)} ORDER BY 1 LIMIT 4)"
        if kind != "flag":
            return f"{self.body([kind], scope)} ORDER BY 1{self.pick(DIRECTIONS)} LIMIT 1"
        kinds = self.kinds()[: self.random.randint(1, 2)]
        row = ", ".join(self.expression(kind, scope, 0) for kind in kinds)
        return f"{self.pick('EXISTS;NOT EXISTS;@ IN;@ NOT IN;@ < ANY;@ >= ALL').replace('@', f'({row})')} ({self.query(kinds, scope)})"

    def relation(self, outer: Scope, earlier: Scope) -> tuple[str, Scope]:
        alias, kinds = self.name(), ["n", *self.kinds()]
        if self.common_tables and self.chance(0.6):
            source, kinds = self.random.choice(self.common_tables)
        elif self.grows(0.3):
            source = f"LATERAL ({self.query(kinds, outer + earlier)})"
        elif self.chance(0.1):
            source, kinds = (
                self.fill("unnest(<list>);generate_series(0, <n> % 4)", outer + earlier, 0)
                + " WITH ORDINALITY",
                ["n", "big"],
            )
        elif self.chance(0.05):
            values = (
                ", ".join(self.expression(kind, outer, 0) for kind in kinds) for _ in range(3)
            )
            source = f"(VALUES ({'), ('.join(values)}))"
        else:
            table = self.random.choices(list(TABLES), [8, 8, 8, 1])[0]
            return f"{table} {alias}", [
                (f"{alias}.id", "n"),
                *((f"{alias}.{name}", name) for name in TYPES),
            ]
        names = [f"v{index}" for index in range(len(kinds))]
        return f"{source} {alias}({', '.join(names)})", [
            (f"{alias}.{name}", kind) for name, kind in zip(names, kinds, strict=True)
        ]

    def equality(self, left: Scope, right: Scope) -> str:
        pairs = [f"{one} = {other}" for one, kind in left for other, own in right if kind == own]
        return self.random.choice(pairs or ["true"])

    def joins(self, outer: Scope) -> tuple[str, Scope]:
        text, scope = self.relation(outer, [])
        while self.grows(0.4):
            kind = self.pick("INNER;INNER;LEFT;LEFT;RIGHT;FULL;CROSS")
            right, columns = (
                self.relation(outer, [] if kind in ("RIGHT", "FULL") else scope)
                if self.chance(0.85)
                else self.joins(outer)
            )
            conditions = (
                [self.equality(scope, columns)] if kind == "FULL" or self.chance(0.7) else []
            )
            scope = scope + columns
            if not conditions or self.chance(0.3):
                conditions.append(self.expression("flag", scope + outer))
            text = f"({text} {kind} JOIN {right}{'' if kind == 'CROSS' else ' ON ' + ' AND '.join(conditions)})"
        return text, scope

    def aggregate(self, kind: str, scope: Scope, over: str = "") -> str:
        templates = AGGREGATES[kind]
        if not over and self.chance(0.3):
            templates = DISTINCT_AGGREGATES.get(
                kind,
                "percentile_disc(0.5) WITHIN GROUP (ORDER BY <T>)@".replace("<T>", f"<{kind}>"),
            )
        condition = (
            f" FILTER (WHERE {self.fill(OPERATIONS['flag'], scope, 0)})" if self.chance(0.2) else ""
        )
        return f"({self.fill(templates, scope, 0).replace('@', condition + over)})"

    def window(self, kind: str, scope: Scope, may_number_rows: bool) -> str:
        partition = self.fill(";PARTITION BY <T>", scope, 0)
        is_total = may_number_rows and self.chance(0.5)
        keys = (
            [text for text, _ in self.random.sample(scope, len(scope))]
            if is_total
            else [self.expression("n", scope, 0)]
        )
        bounds = [
            "UNBOUNDED PRECEDING",
            "2 PRECEDING",
            "1 PRECEDING",
            "CURRENT ROW",
            "1 FOLLOWING",
            "3 FOLLOWING",
            "UNBOUNDED FOLLOWING",
        ]
        start, end = (bounds[index] for index in sorted(self.random.sample(range(len(bounds)), 2)))
        exclusion = self.pick(";;;EXCLUDE CURRENT ROW;EXCLUDE GROUP;EXCLUDE TIES")
        frame = (
            f"{'ROWS' if is_total else self.pick('RANGE;GROUPS')} BETWEEN {start} AND {end} {exclusion}"
            if self.chance(0.6)
            else ""
        )
        over = f" OVER ({partition} ORDER BY {', '.join(key + self.pick(DIRECTIONS) for key in keys)} {frame})"
        if kind == "n" and self.chance(0.5):
            return f"({self.pick('row_number();ntile(3)' if is_total else 'rank();dense_rank();9 * cume_dist();9 * percent_rank()')}{over})::int"
        if is_total and self.chance(0.6):
            return (
                self.fill(
                    "lag(<T>);lead(<T>, <n>, <T>);first_value(<T>);last_value(<T>);nth_value(<T>, 2)",
                    scope,
                    0,
                    kind,
                )
                + over
            )
        return self.aggregate(kind, scope, over)

    def select(self, kinds: list[str], outer: Scope) -> str:
        tables, scope = self.joins(outer)
        conditions = [self.equality(scope, outer)] if outer and self.chance(0.5) else []
        conditions += [self.expression("flag", scope + outer)] if self.chance(0.5) else []
        where, text = " AND ".join(conditions), ""
        if self.chance(0.3):
            keys = self.random.sample(scope, self.random.randint(0, min(2, len(scope))))
            grouping = (
                self.pick("@;@;@;ROLLUP (@);CUBE (@);GROUPING SETS (@, ())") if keys else "()"
            )
            text += " GROUP BY " + grouping.replace("@", ", ".join(key for key, _ in keys))
            scope = keys + [(self.aggregate(kind, scope), kind) for kind in kinds]
            text += " HAVING " + self.expression("flag", scope, 1) if self.chance(0.3) else ""
        targets = (
            self.window(kind, scope, index == 0)
            if self.chance(0.12)
            else self.expression(kind, scope + outer)
            for index, kind in enumerate(kinds)
        )
        start = f"SELECT {self.pick(';;;;DISTINCT ')}{', '.join(targets)}"
        if where and " OVER " in start and re.match(" GROUP BY (ROLLUP|CUBE|GROUPING)", text):
            # After `WHERE a = b`, PostgreSQL 15 sorts a window by either key, even if a grouping set has made one of them NULL.
            where = f"({where}) IS TRUE"
        return f"{start} FROM {tables}{where and ' WHERE ' + where}{text}"

    def body(self, kinds: list[str], outer: Scope) -> str:
        text = self.select(kinds, outer)
        while self.grows(0.12):
            text += f" {self.pick('UNION;UNION;INTERSECT;EXCEPT')}{self.pick('; ALL')} ({self.query(kinds, outer)})"
        return text

    def common_table(self, outer: Scope) -> str:
        name, kinds = self.name(), ["n", *self.kinds()]
        if self.chance(0.3):
            step = f"SELECT (x + e.id) % 7 FROM {name} JOIN events e ON e.n = x WHERE {self.expression('flag', [('e.id', 'n'), *outer], 1)}"
            text, kinds = (
                f"RECURSIVE {name}(x) AS ({self.select(['n'], outer)} UNION {step})",
                ["n"],
            )
        else:
            text = f"{name} AS {self.pick(';;MATERIALIZED')} ({self.query(kinds, outer)})"
        self.common_tables.append((name, kinds))
        return f"WITH {text} "

    def query(self, kinds: list[str], outer: Scope) -> str:
        known = len(self.common_tables)
        text = (self.common_table(outer) if self.grows(0.15) else "") + self.body(kinds, outer)
        del self.common_tables[known:]
        if self.chance(0.3):
            text += " ORDER BY " + ", ".join(
                f"{index + 1}{self.pick(DIRECTIONS)}" for index in range(len(kinds))
            )
            text += self.pick("; LIMIT 3; LIMIT 5 OFFSET 1; OFFSET 2; FETCH FIRST 2 ROWS WITH TIES")
        return text


def query(random: Random) -> str:
    generator = Generator(random)
    text = generator.query(generator.kinds(), [])
    columns = list(re.finditer(r"t\d+\.\w+", text))
    if columns and generator.chance(0.04):
        column = random.choice(columns)
        return text[: column.start()] + generator.pick(MISTAKES) + text[column.end() :]
    return text
