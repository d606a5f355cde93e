"""Reads materialized views by their indexes, and compares with plain views in PostgreSQL.

INDEX_QUERIES is the number of random queries, and MAINSTEM_TEST_SEED their seed.
"""

import os
import shutil
from collections import Counter
from functools import cache
from random import Random

from queries.indexed import COLUMNS, ID, Generator, Index, random_index
from servers import Case
from test_queries import describe, outcome
from view_fixtures import MirroredTable, accounts, kafka, postgres

from suitekit.seeds import SEED
from suitekit.servers import Server, SqlServer

COUNT = int(os.environ.get("INDEX_QUERIES", "1200"))
ROUNDS = 3
KEYS = 200
FEATURES = ["using its key", "_idx", "in order", "in reverse order", "Incremental", "Index lookup"]


@cache
def server() -> SqlServer:
    # A join that spills may sort its outer rows, but must keep an order that an index has given.
    return SqlServer(kafka(), "mainstem.sql.adhoc.spill.threshold.bytes=8192", service="indexes")


def create_view(name: str, query: str) -> None:
    server().query(f"CREATE MATERIALIZED VIEW {name} AS {query}")
    postgres().query(f"CREATE VIEW {name} AS {query}")


def plan(query: str) -> str:
    return "\n".join(line for (line,) in server().query(f"EXPLAIN {query}"))


def create_typed_views() -> list[Index]:
    """Makes views of the table `numbers` with several kinds of keys, and returns those."""
    values = ", ".join(f"{it.chosen_by(it.name)} AS {it.name}" for it in COLUMNS)
    create_view("typed", f"SELECT id, {values} FROM numbers")
    create_view("keyless", "TABLE typed UNION ALL SELECT * FROM typed WHERE c5")

    keys = [Index("typed", [(ID, "ASC")])]
    for view, types in [("grouped", ["float4", "bytea", "uuid"]), ("padded", ["bool", "char(3)"])]:
        columns = [it for it in COLUMNS if it.type in types]
        names = ", ".join(it.name for it in columns)
        create_view(view, f"SELECT {names}, min(id) AS id FROM typed GROUP BY {names}")
        keys.append(Index(view, [(it, "ASC") for it in columns]))
    return keys


class Indexes(Case):
    def check(self, query: str, index: str) -> None:
        server().query("FLUSH")
        self.assertIn(f"using {index}", plan(query))
        self.assertEqual(server().query(query), postgres().query(query))

    def compare(self, queries: list[str], counts: Counter[str]) -> None:
        with server().connect() as ours, postgres().connect(options="-c jit=off") as theirs:
            for query in queries:
                actual = outcome(ours, query)
                expected = outcome(theirs, query)
                steps = str(outcome(ours, f"EXPLAIN {query}").rows)
                counts.update(it for it in FEATURES if it in steps)
                counts.update(with_rows=bool(expected.rows))
                if actual != expected or expected.code:
                    with self.subTest(query, seed=SEED):
                        self.fail(f"{describe(actual, expected)}\n{describe(expected, actual)}")

    def test_random_queries(self) -> None:
        random = Random(SEED)
        table = MirroredTable("numbers", ", ".join(f"{it.name} INT" for it in [ID, *COLUMNS]))
        table.declare(server())
        indexes = create_typed_views() * 2

        counts = Counter[str]()
        for number in range(ROUNDS):
            # Earlier indexes follow these changes, and the new ones are built from rows.
            keys = [{"id": it} for it in random.sample(range(KEYS), 150)]
            rows = [key | {it.name: random.randrange(840) for it in COLUMNS} for key in keys[30:]]
            table.write(rows, keys[:30])
            server().query("FLUSH")
            for column in COLUMNS[number::ROUNDS]:
                indexes.append(random_index(random, random.choice(["typed", "keyless"]), column))
                server().query(indexes[-1].statement())

            chosen = random.choices(indexes, k=COUNT // ROUNDS)
            self.compare([Generator(random, it).query() for it in chosen], counts)

        print(dict(counts))
        self.assertGreater(counts["with_rows"], COUNT / 2)
        self.assertEqual([it for it in FEATURES if counts[it] < COUNT / 50], [])

    def test_an_index_outlasts_a_kill_a_lost_folder_and_a_replacement(self) -> None:
        table = accounts(server(), "players")
        create_view("scores", "SELECT id, team, n FROM players")
        server().query("CREATE INDEX best ON scores (team, n DESC)")
        query = "SELECT id, n FROM scores WHERE team = 'a' ORDER BY n DESC LIMIT 3"
        self.check(query, "best")
        before = server().query(query)

        server().process.terminate()
        server().process.wait()
        shutil.rmtree(server().home / "state")
        server().start()
        self.assertEqual(server().query(query), before)
        self.assertIn("from its start", (server().home / "log").read_text())

        server().process.kill()
        server().process.wait()
        (server().home / "log").unlink()
        server().start()
        self.assertEqual(server().query(query), before)
        self.assertNotIn("from its start", (server().home / "log").read_text())

        table.write([{"id": 2, "team": "a", "n": 99}], [{"id": 17}])
        self.check(query, "best")

        # The indexed columns get other positions, and one of them another type.
        other = "SELECT n::text, id, team FROM players"
        server().query(f"CREATE OR REPLACE MATERIALIZED VIEW scores AS {other}")
        postgres().query(f"DROP VIEW scores; CREATE VIEW scores AS {other}")
        self.check(query, "best")

        server().query("DROP MATERIALIZED VIEW scores")
        table.write([{"id": 3, "team": "a", "n": 98}])
        server().query(f"CREATE MATERIALIZED VIEW scores AS {other}")
        server().query("CREATE INDEX best ON scores (team)")
        self.check(query, "best")

    def test_a_prepared_statement_outlasts_its_index(self) -> None:
        accounts(server(), "clients")
        create_view("balances", "SELECT id, n FROM clients")
        query = "SELECT id FROM balances WHERE n = $1"

        with server().connect() as connection:
            connection.execute("BEGIN; CREATE INDEX brief ON balances (n)")
            connection.pgconn.prepare(b"read", query.encode())
            for step in ["ROLLBACK", "CREATE INDEX brief ON balances (n)", "DROP INDEX brief"]:
                connection.pgconn.exec_(step.encode())
                result = connection.pgconn.exec_prepared(b"read", [b"7"])
                self.assertEqual((result.ntuples, result.get_value(0, 0)), (1, b"7"), step)
        self.assertNotIn("Index", plan("SELECT id FROM balances WHERE n = 7"))

    def test_the_catalog_has_names_and_directions(self) -> None:
        def observe(database: Server) -> object:
            database.query("CREATE MATERIALIZED VIEW listed AS SELECT 1 AS a, 2 AS b")
            database.query("CREATE INDEX ON listed (a DESC, b NULLS FIRST)")
            database.query("CREATE INDEX ON listed (a, b DESC NULLS LAST)")
            return database.query(
                "SELECT pg_get_indexdef(indexrelid), indoption::text FROM pg_index "
                "WHERE indrelid = 'listed'::regclass ORDER BY 1"
            )

        self.assertEqual(observe(server()), observe(postgres()))
