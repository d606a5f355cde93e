"""Two SQL servers of one service, each with a PostgreSQL port."""

import json

import psycopg
from servers import Case

from suitekit.servers import Dev, SqlServer, metric, until

KEYS = 1200
QUERIES = {
    "SELECT count(*), count(DISTINCT id), sum(n) FROM totals": [(KEYS, KEYS, KEYS * (KEYS - 1))],
    "SELECT n FROM totals WHERE id IN (0, 1, 2, 3, 4, 5, 6, 7, -1) ORDER BY id": [
        (2 * n,) for n in range(8)
    ],
    "SELECT count(*) FROM counts c JOIN totals t USING (id) JOIN latest l USING (id) WHERE c.n > 0 AND t.n = c.n + l.n": [
        (2 * KEYS - 2,)
    ],
    "SELECT count(*) FROM large": [(KEYS - 50,)],
}


class Member(SqlServer):
    def has_read_rows(self) -> bool:
        return metric(self.http, "mainstem_sql_rows_read_total") > 0

    def results(self) -> dict[str, object] | None:
        """Returns None while a table is not known or cannot be read."""
        try:
            return {query: self.query(query) for query in QUERIES}
        except (
            psycopg.errors.UndefinedTable,
            psycopg.errors.CannotConnectNow,
            psycopg.errors.SystemError,
        ):
            return None


class Servers(Case):
    def test_each_server_has_all_rows_also_after_the_other_is_killed(self) -> None:
        dev = Dev()
        first, second = servers = [Member(dev.addresses["kafka"]) for _ in range(2)]
        first.query("""
            CREATE STREAM counts (id INT KEY, n INT) WITH (KAFKA_TOPIC='counts', FORMAT='JSON', PARTITIONS=8);
            CREATE TABLE latest (id INT PRIMARY KEY, n INT) WITH (KAFKA_TOPIC='counts', FORMAT='JSON');
            CREATE TABLE totals AS SELECT id, SUM(n) n FROM counts GROUP BY id EMIT CHANGES;
            CREATE VIEW large AS SELECT id, n FROM totals WHERE n >= 100""")

        def both_have_tasks() -> bool:
            first.query("INSERT INTO counts VALUES " + ", ".join(f"({n}, 0)" for n in range(50)))
            return all(server.has_read_rows() for server in servers)

        until(both_have_tasks)
        dev.produce("counts", [f"{n}|{json.dumps({'n': n})}" for n in range(KEYS)] * 2, "-K", "|")
        until(lambda: all(server.results() == QUERIES for server in servers))
        catalog = "SELECT oid, relname FROM pg_class WHERE relname IN ('counts', 'latest', 'totals', 'large') ORDER BY 1"
        self.assertEqual(first.query(catalog), second.query(catalog))
        first.query(
            "CREATE TABLE notes (id INT PRIMARY KEY, n INT) WITH (KAFKA_TOPIC='noted', FORMAT='JSON', PARTITIONS=1)"
        )
        until(lambda: second.query("SELECT 1 FROM pg_class WHERE relname = 'notes'"))
        for n in range(5):
            first.query(f"INSERT INTO notes VALUES (1, {n})")
            self.assertEqual(second.query("SELECT n FROM notes WHERE id = 1"), [(n,)])
        first.process.kill()
        first.process.wait()
        until(lambda: second.results() == QUERIES)
