"""Random queries with ANY and ALL over subqueries, and with an OR of equalities between tables."""

from random import Random

TABLES = ["events", "events", "visits", "users"]
# Columns that can be compared with each other.
FAMILIES = [["id", "n", "big"], ["n", "price", "ratio"], ["word"], ["flag"], ["moment"], ["doc"]]
OPERATORS = ["=", "=", "<>", "<>", "<", "<=", ">", ">="]
FURTHER_CONDITIONS = ["", "", " AND b.n > 0", " AND a.flag", " AND a.id < b.id", " AND a.n = b.n"]


def sides(draw: Random) -> list[str]:
    family = draw.choice(FAMILIES)
    return [f"{table}.{draw.choice(family)}" for table in "ab"]


def alternatives(draw: Random) -> str:
    return " OR ".join(
        " = ".join(draw.sample(sides(draw), 2)) + draw.choice(FURTHER_CONDITIONS)
        for _ in range(draw.randint(1, 4))
    )


def subquery_test(draw: Random) -> str:
    condition = draw.choice(["true", "b.id < 3", "b.id < 0", alternatives(draw)])
    outer, inner = zip(*(sides(draw) for _ in range(draw.choice([1, 1, 2]))), strict=True)
    rows = f"SELECT {', '.join(inner)} FROM {draw.choice(TABLES)} b WHERE {condition}"
    return f"({', '.join(outer)}) {draw.choice(OPERATORS)} {draw.choice(['ANY', 'ALL'])} ({rows})"


def query(draw: Random) -> str:
    first, second = draw.choices(TABLES, k=2)
    join = f"{draw.choice(['INNER', 'LEFT', 'RIGHT'])} JOIN {second} b ON {alternatives(draw)}"
    union = f"(TABLE {first} UNION ALL TABLE {second})"
    return draw.choice(
        [
            f"SELECT a.id, b.id FROM {first} a {join}",
            f"SELECT id, (SELECT count(*) FROM {second} b WHERE {alternatives(draw)}) FROM {first} a",
            f"SELECT id, {subquery_test(draw)} FROM {first} a",
            f"SELECT id FROM {union} a WHERE {subquery_test(draw)}",
            f"SELECT id FROM {first} a WHERE id = 1 OR {subquery_test(draw)}",
        ]
    )
