"""Reads and writes tables by their indexes, and compares with PostgreSQL."""

from collections.abc import Iterator
from dataclasses import dataclass
from random import Random

import psycopg
import pytest
from queries.indexed import COLUMNS, ID, Generator, Index, random_index
from test_queries import outcome

from suitekit.servers import Dev, Server

QUERIES_PER_ROUND = 60


@dataclass
class Pair:
    """A session of each database."""

    ours: psycopg.Connection
    theirs: psycopg.Connection

    def run(self, *statements: str) -> None:
        for statement in statements:
            expected = self.theirs.execute(statement).statusmessage
            assert self.ours.execute(statement).statusmessage == expected, statement

    def compare(self, query: str) -> str:
        """Returns our plan."""
        expected = outcome(self.theirs, query)
        assert not expected.code, query
        assert outcome(self.ours, query) == expected, query
        return str(self.ours.execute(f"EXPLAIN {query}").fetchall())


@pytest.fixture
def both(dev: Dev, postgres: Server) -> Iterator[Pair]:
    with dev.connect() as ours, postgres.connect(options="-c jit=off") as theirs:
        yield Pair(ours, theirs)


def change_rows(both: Pair, dice: Random) -> None:
    chosen = f"id % 3 = {dice.randrange(3)}"
    values = ", ".join(it.chosen_by(f"(id * {dice.randrange(1, 839)} % 839)") for it in COLUMNS)
    both.run(
        f"DELETE FROM typed WHERE {chosen} OR c0 = 0",
        f"INSERT INTO typed SELECT id, {values} FROM generate_series(0, 199) id WHERE {chosen}",
        f"UPDATE typed SET c0 = 255, c1 = NULL WHERE c0 < 0 AND id > {dice.randrange(200)}",
        f"DELETE FROM keyless WHERE {chosen} OR c0 > 0",
        "DELETE FROM keyless WHERE c1 = 0",
        f"INSERT INTO keyless SELECT typed.* FROM typed, generate_series(1, 2) WHERE {chosen}",
    )


def test_random_queries_see_committed_rows_and_their_own(both: Pair, dice: Random) -> None:
    columns = ", ".join(f"{it.name} {it.type}" for it in COLUMNS)
    both.run(
        f"CREATE TABLE typed (id int PRIMARY KEY, {columns})",
        f"CREATE TABLE keyless (id int, {columns})",
        "CREATE INDEX ON keyless (c1)",
    )
    indexes = [Index("typed", [(ID, "ASC")])] * 2
    plans = []

    def compare() -> None:
        for index in dice.choices(indexes, k=QUERIES_PER_ROUND):
            plans.append(both.compare(Generator(dice, index).query()))

    for number, ending in enumerate(["ROLLBACK", "COMMIT"]):
        change_rows(both, dice)
        for column in COLUMNS[number::2]:
            indexes.append(random_index(dice, dice.choice(["typed", "keyless"]), column))
            both.run(indexes[-1].statement())

        both.run("BEGIN")
        change_rows(both, dice)
        compare()
        both.run(ending)
        compare()

    for feature in ["using its key", "_idx", "in reverse order", "Index lookup"]:
        assert any(feature in plan for plan in plans), feature


def test_an_index_follows_the_columns_of_its_table(both: Pair) -> None:
    both.run(
        "CREATE TABLE parts (id int PRIMARY KEY, spare int, size int)",
        "INSERT INTO parts SELECT n, -n, n % 7 FROM generate_series(1, 100) n",
        "CREATE INDEX by_spare ON parts (size, spare)",
        "BEGIN",
        "CREATE INDEX by_size ON parts (size DESC, id)",
    )
    assert "by_size" in both.compare("SELECT * FROM parts ORDER BY size DESC, id LIMIT 20")

    both.run(
        "COMMIT",
        "ALTER TABLE parts DROP spare",
        "ALTER TABLE parts RENAME size TO width",
        "ALTER TABLE parts ADD spare int DEFAULT 4",
        "CREATE INDEX by_spare ON parts (spare)",
        "UPDATE parts SET width = width + 1, spare = 5 WHERE width >= 3",
    )
    assert "by_size" in both.compare("SELECT * FROM parts WHERE width = 4")
    assert "by_spare" in both.compare("SELECT * FROM parts WHERE spare = 4")
    both.compare(
        "SELECT pg_get_indexdef(indexrelid) FROM pg_index WHERE indrelid = 'parts'::regclass"
    )

    both.run("TRUNCATE parts", "DROP INDEX by_spare")
    assert "by_size" in both.compare("SELECT * FROM parts WHERE width = 4")
    assert "Index" not in both.compare("SELECT * FROM parts WHERE spare = 4")


@pytest.mark.parametrize(
    ("kind", "values"),
    [
        ("numeric", ["-1.50", "0", "1.0", "100"]),
        ("float8", ["-Infinity", "0", "0.5", "NaN"]),
        ("char(3)", ["", "a", "a b", "b"]),
        ("bytea", [r"\x", r"\x00", r"\xff", r"\xffff"]),
    ],
)
def test_a_key_in_another_order_than_the_columns(both: Pair, kind: str, values: list[str]) -> None:
    def compare() -> None:
        both.compare("SELECT * FROM keyed ORDER BY b DESC, a DESC LIMIT 3")
        for value in values:
            for condition in ["b = 2 AND a =", "b = 1 AND a >", "a <="]:
                both.compare(f"SELECT * FROM keyed WHERE {condition} '{value}'")

    rows = ", ".join(f"('{a}', {b})" for a in values for b in [1, 2])
    both.run(
        "DROP TABLE IF EXISTS keyed",
        f"CREATE TABLE keyed (spare int, a {kind}, b int, PRIMARY KEY (b, a))",
        "CREATE INDEX ON keyed (a DESC)",
        f"INSERT INTO keyed (a, b) VALUES {rows}",
        "BEGIN",
        f"DELETE FROM keyed WHERE a = '{values[1]}'",
        f"UPDATE keyed SET b = b + 2 WHERE a > '{values[2]}'",
    )
    compare()
    both.run("COMMIT", "BEGIN", "ALTER TABLE keyed DROP spare")
    compare()
    both.run("ROLLBACK")
    compare()


def test_a_new_table_has_its_index_before_the_commit(both: Pair) -> None:
    both.run(
        "BEGIN",
        "CREATE TABLE fresh (id int PRIMARY KEY, note text)",
        "CREATE INDEX by_note ON fresh (note)",
        "INSERT INTO fresh SELECT n, repeat('x', 70000) || n % 3 FROM generate_series(1, 6) n",
        "SAVEPOINT filled",
    )
    for statement in ["DELETE FROM fresh WHERE id > 3", "ROLLBACK TO filled", "COMMIT"]:
        both.run(statement)
        assert "by_note" in both.compare("SELECT id FROM fresh WHERE note > 'x'")
        both.compare("SELECT id FROM fresh WHERE note = repeat('x', 70000) || 1")
