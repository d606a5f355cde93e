"""Queries that need more than their memory, judged by PostgreSQL, and the files that they use."""

import json
import os
import random
import re
import unittest
import uuid
from contextlib import suppress
from pathlib import Path

import psycopg

from suitekit.servers import Dev, folder, start_postgres, until

COUNT = int(os.environ.get("ROWS", "20000"))
SMALL_MEMORY = "mainstem.sql.adhoc.memory.bytes=1048576"
LARGE_SORT = "SELECT repeat(n::text, 999) FROM generate_series(1, {}) n ORDER BY 1"
QUERIES = [
    "SELECT * FROM events ORDER BY price DESC NULLS LAST, tag",
    "SELECT * FROM events ORDER BY tag LIMIT 9000 OFFSET 5",
    "SELECT id, sum(price), count(DISTINCT shop) FROM events GROUP BY id HAVING count(*) > 1",
    "SELECT shop, count(DISTINCT tag), sum(DISTINCT price) FROM events GROUP BY ROLLUP (shop)",
    "SELECT shop, length(string_agg(tag, ',')) FROM events GROUP BY shop",
    (
        "SELECT percentile_cont(ARRAY[0.5, 0.99]) WITHIN GROUP (ORDER BY price),"
        " mode() WITHIN GROUP (ORDER BY id) FROM events"
    ),
    "SELECT DISTINCT ON (id) id, tag FROM events ORDER BY id DESC, tag",
    "SELECT tag, row_number() OVER (PARTITION BY id ORDER BY tag) FROM events",
    (
        "SELECT tag, rank() OVER (ORDER BY id),"
        " sum(price) OVER (ORDER BY id RANGE BETWEEN 2 PRECEDING AND 1 FOLLOWING) FROM events"
    ),
    "SELECT a.tag, b.tag FROM events a JOIN events b ON a.id = b.id AND a.price < b.price",
    "SELECT a.tag, b.tag FROM events a FULL JOIN events b ON a.id = b.id + 7",
    (
        "SELECT tag FROM events a WHERE shop = 1 AND NOT EXISTS (SELECT FROM events b"
        " WHERE repeat('x', 50) || b.id = repeat('x', 50) || a.id AND b.tag > a.tag)"
    ),
    "SELECT id, tag FROM events EXCEPT ALL SELECT id, tag FROM events WHERE shop > 9",
    "SELECT tag FROM events WHERE shop < 9 AND id IN (SELECT id + 1 FROM events)",
    "SELECT tag, price NOT IN (SELECT price + 1 FROM events) FROM events WHERE shop = 1",
    (
        "SELECT tag, (id, price) IN (SELECT id, price FROM events WHERE shop < 50)"
        " FROM events WHERE id < 200"
    ),
    (
        "SELECT a.tag, b.tag FROM events a LEFT JOIN events b"
        " ON b.shop < 20 AND (a.id = b.id OR a.price = b.price) WHERE a.id < 200"
    ),
]


def open_files(server: Dev, directory: Path) -> int:
    count = 0
    for descriptor in Path(f"/proc/{server.process.pid}/fd").iterdir():
        with suppress(FileNotFoundError):
            count += descriptor.readlink().parent == directory
    return count


def analyze(server: Dev, query: str) -> str:
    return "\n".join(line for (line,) in server.query(f"EXPLAIN (ANALYZE, TIMING OFF) {query}"))


class Results(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        draw = random.Random(1)
        rows = [
            {
                "id": draw.randrange(COUNT),
                "shop": draw.randrange(100),
                "tag": str(uuid.UUID(int=draw.getrandbits(128))),
                "price": draw.randrange(-500, 99999) / 100 if draw.randrange(50) else None,
            }
            for _ in range(COUNT)
        ]
        cls.dev = Dev(SMALL_MEMORY)
        cls.dev.create("STREAM", "events", "id INT, shop INT, tag STRING, price DECIMAL(8, 2)")
        cls.dev.produce("events", map(json.dumps, rows))

        cls.postgres = start_postgres()
        cls.postgres.query(
            'CREATE TABLE events (id int, shop int, tag text COLLATE "C", price numeric(8, 2))'
        )
        cls.postgres.query(
            "INSERT INTO events SELECT * FROM jsonb_populate_recordset(NULL::events, %s)",
            [json.dumps(rows)],
        )

    def test_results_equal_those_of_postgres(self) -> None:
        for query in QUERIES:
            with self.subTest(query):
                ours = self.dev.query(query)
                theirs = self.postgres.query(query)
                if not re.search(r"ORDER BY [^()]*$", query):
                    ours.sort(key=repr)
                    theirs.sort(key=repr)

                self.assertTrue(theirs)
                for own, other in zip(ours, theirs, strict=True):
                    self.assertEqual(own, other)

    def test_a_subquery_with_many_outer_values_does_not_run_for_each_row(self) -> None:
        # Results of this length soon fill the memory in which they are remembered.
        longest = "SELECT repeat(max(tag), 2000) FROM events WHERE shop = a.shop"
        plan = analyze(self.dev, f"SELECT count(*) FROM events a WHERE tag < ({longest})")
        self.assertRegex(plan, rf"Scan events .*rows={COUNT} loops=1\)\nSubquery")
        self.assertRegex(plan, r"Hash .*loops=\d{3}\)")

    def test_a_large_subquery_keeps_the_order_that_an_aggregate_shows(self) -> None:
        partitions = self.dev.query(
            "SELECT array_agg(rowoffset) FROM events"
            " WHERE shop < 10 AND id IN (SELECT id + 1 FROM events) GROUP BY rowpartition"
        )
        self.assertTrue(partitions)
        for (offsets,) in partitions:
            self.assertEqual(offsets, sorted(offsets))

    def test_explain_analyze_shows_rows_and_spilled_bytes(self) -> None:
        plan = analyze(self.dev, QUERIES[0])
        self.assertIn(f"Sort (actual rows={COUNT} loops=1)", plan)
        self.assertRegex(plan, r"Spilled: [1-9]\d* kB\nExecution Time: \d+ ms")

    def test_the_newest_records_need_only_the_end_of_the_topic(self) -> None:
        query = "SELECT tag FROM {} ORDER BY {} DESC, rowpartition LIMIT 5 OFFSET 2"
        plan = analyze(self.dev, query.format("events", "rowoffset"))
        self.assertRegex(plan, r"Scan events .*rows=\d{1,3} loops=1\)")

        for source in ["events", "events WHERE id < 20", "topics.events WHERE rowpartition = 1"]:
            self.assertEqual(
                self.dev.query(query.format(source, "rowoffset")),
                self.dev.query(query.format(source, "rowoffset + 0")),
            )

    def test_another_session_sees_the_progress(self) -> None:
        connection = self.enterContext(self.dev.connect())
        progress = (
            "SELECT offsets_total, offsets_read, bytes_read > 0, bytes_spilled > 0"
            f" FROM pg_stat_progress_query WHERE pid = {connection.info.backend_pid}"
        )
        connection.execute("BEGIN; DECLARE unsorted CURSOR FOR TABLE events; FETCH 1 unsorted")
        self.assertEqual(self.dev.query(progress)[0][:2], (COUNT, 0))
        connection.execute(f"DECLARE sorted CURSOR FOR {QUERIES[0]}; FETCH 1 sorted")
        self.assertEqual(self.dev.query(progress), [(COUNT, COUNT, True, True)])
        connection.execute("COMMIT")
        self.assertEqual(self.dev.query(progress), [])

    def test_a_join_keeps_the_shorter_stream(self) -> None:
        self.dev.create("STREAM", "shops", "shop INT")
        self.dev.produce("shops", (json.dumps({"shop": shop}) for shop in range(100)))
        for join in ["shops JOIN events", "events JOIN shops", "shops LEFT JOIN events"]:
            plan = analyze(self.dev, f"SELECT max(tag) FROM {join} USING (shop)")
            self.assertRegex(plan, r"Hash .*\n *Scan shops")
            self.assertIn("Spilled: 0 kB", plan)


class Files(unittest.TestCase):
    def test_nothing_stays_after_a_limit_a_cancel_or_a_kill(self) -> None:
        directory = folder()
        dev = Dev(
            SMALL_MEMORY,
            f"mainstem.sql.adhoc.spill.dir={directory}",
            "mainstem.sql.adhoc.spill.max.bytes=20000000",
        )
        connection = self.enterContext(dev.connect())
        with self.assertRaisesRegex(psycopg.errors.ConfigurationLimitExceeded, "spill.max.bytes"):
            connection.execute(LARGE_SORT.format(99999))
        self.assertEqual(open_files(dev, directory), 0)

        sleeping = f"SELECT pg_sleep(100) FROM ({LARGE_SORT.format(999)}) sorted".encode()
        connection.pgconn.send_query(sleeping)
        until(lambda: open_files(dev, directory))
        connection.cancel()
        self.assertIn(b"user request", connection.pgconn.get_result().error_message)
        self.assertIsNone(connection.pgconn.get_result())
        self.assertEqual(open_files(dev, directory), 0)

        connection.pgconn.send_query(sleeping)
        until(lambda: open_files(dev, directory))
        dev.process.kill()
        dev.process.wait()
        connection.close()
        self.assertEqual(list(directory.iterdir()), [])

    def test_queries_use_all_their_memory_if_the_folder_cannot_be_written(self) -> None:
        blocker = folder() / "file"
        blocker.touch()
        dev = Dev(SMALL_MEMORY, f"mainstem.sql.adhoc.spill.dir={blocker}/spill")
        self.assertEqual(len(dev.query(LARGE_SORT.format(150))), 150)
        self.assertRaises(psycopg.errors.OutOfMemory, dev.query, LARGE_SORT.format(999))
