"""Scans with worker threads give the rows, warnings and errors of scans without them."""

import json
import unittest
from contextlib import suppress
from pathlib import Path

import psycopg
from servers import Dev, until

COUNT = 3000
UNREADABLE = range(1500, COUNT, 400)
WITH_FRACTIONS = range(1601, COUNT, 500)
COLUMNS = "id INT, amount INT, price DECIMAL(8, 2), note STRING"


def record(number: int) -> str:
    amount = 1.5 if number in WITH_FRACTIONS else number % 7 or None
    fields = {"id": number, "amount": amount, "price": number / 100, "note": "x" * 1000}
    return "stray" if number in UNREADABLE else json.dumps(fields)


def observe(server: Dev, query: str, setup: str = "") -> tuple[object, list[str]]:
    """Returns the rows or the error, and the warnings."""
    warnings = []
    with server.connect() as connection:
        connection.execute(setup)
        connection.add_notice_handler(lambda notice: warnings.append(notice.message_primary))
        try:
            return connection.execute(query).fetchall(), warnings
        except psycopg.DataError as error:
            return str(error), warnings


def query_threads(server: Dev) -> int:
    count = 0
    for name in Path(f"/proc/{server.process.pid}/task").glob("*/comm"):
        with suppress(OSError):
            count += name.read_text() == "sql-adhoc\n"
    return count


class Workers(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.alone = Dev("mainstem.sql.adhoc.scan.workers=0")
        cls.helped = Dev("mainstem.sql.adhoc.scan.workers=3")
        for server in [cls.alone, cls.helped]:
            server.create("STREAM", "sales", COLUMNS, partitions=1)
            server.produce("sales", map(record, range(COUNT)), "-X", "batch.size=50000")

    def same(self, query: str, setup: str = "") -> tuple[object, list[str]]:
        expected = observe(self.alone, query, setup)
        self.assertEqual(observe(self.helped, query, setup), expected)
        return expected

    def test_rows_keep_their_order_and_filtered_records_still_warn(self) -> None:
        rows, warnings = self.same("SELECT id FROM sales WHERE amount IN (2, 3) AND price >= 10.04")
        usual = (n for n in range(1004, COUNT) if n not in UNREADABLE and n not in WITH_FRACTIONS)
        self.assertEqual(rows, [(n,) for n in usual if n % 7 in (2, 3)])
        self.assertIn(f"a fraction in {len(WITH_FRACTIONS)} records", warnings[0])
        self.assertRegex(warnings[1], f"skipped {len(UNREADABLE)} records .* offset 1500 ")

    def test_records_beyond_a_limit_neither_warn_nor_fail(self) -> None:
        strict = "SET ksql.fail.on.deserialization.error = true"
        rows, warnings = self.same("SELECT id, amount FROM sales LIMIT 1500", strict)
        self.assertEqual((len(rows), warnings), (1500, []))
        error, _ = self.same("SELECT id, amount FROM sales LIMIT 1501", strict)
        self.assertIn("cannot read offset 1500 ", error)

    def test_a_topic_reports_the_same_misfits(self) -> None:
        _, warnings = self.same("SELECT id, price FROM topics.sales WHERE id > 1400")
        self.assertTrue(warnings)

    def test_workers_start_and_end_after_a_cancel(self) -> None:
        until(lambda: query_threads(self.helped) == 0)
        connection = self.enterContext(self.helped.connect())
        connection.pgconn.send_query(" UNION ".join(["SELECT max(id) FROM sales"] * 400).encode())
        until(lambda: query_threads(self.helped) > 1)
        connection.cancel()
        self.assertIn(b"user request", connection.pgconn.get_result().error_message)
        self.assertIsNone(connection.pgconn.get_result())
        until(lambda: query_threads(self.helped) == 1)
