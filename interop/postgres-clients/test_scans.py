"""Scans with worker threads give the rows, warnings and errors of scans without them."""

import json
import re
from contextlib import suppress
from pathlib import Path

import psycopg
import pytest

from suitekit.servers import Dev, until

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


def with_sales(server: Dev) -> Dev:
    server.create("STREAM", "sales", COLUMNS, partitions=1)
    server.produce("sales", map(record, range(COUNT)), "-X", "batch.size=50000")
    return server


@pytest.fixture(scope="module")
def helped(start_dev):
    return with_sales(start_dev("mainstem.sql.adhoc.scan.workers=3"))


@pytest.fixture(scope="module")
def same(start_dev, helped):
    """Runs a query with and without workers, and returns what both give."""
    alone = with_sales(start_dev("mainstem.sql.adhoc.scan.workers=0"))

    def compare(query, setup=""):
        expected = observe(alone, query, setup)
        assert observe(helped, query, setup) == expected
        return expected

    return compare


def test_rows_keep_their_order_and_filtered_records_still_warn(same):
    rows, warnings = same("SELECT id FROM sales WHERE amount IN (2, 3) AND price >= 10.04")
    usual = (n for n in range(1004, COUNT) if n not in UNREADABLE and n not in WITH_FRACTIONS)
    assert rows == [(n,) for n in usual if n % 7 in (2, 3)]
    assert f"a fraction in {len(WITH_FRACTIONS)} records" in warnings[0]
    assert re.search(f"skipped {len(UNREADABLE)} records .* offset 1500 ", warnings[1])


def test_records_beyond_a_limit_neither_warn_nor_fail(same):
    strict = "SET ksql.fail.on.deserialization.error = true"
    rows, warnings = same("SELECT id, amount FROM sales LIMIT 1500", strict)
    assert (len(rows), warnings) == (1500, [])

    error, _ = same("SELECT id, amount FROM sales LIMIT 1501", strict)
    assert "cannot read offset 1500 " in error


def test_a_topic_reports_the_same_misfits(same):
    _, warnings = same("SELECT id, price FROM topics.sales WHERE id > 1400")
    assert warnings


def test_workers_start_and_end_after_a_cancel(helped):
    until(lambda: query_threads(helped) == 0)
    with helped.connect() as connection:
        connection.pgconn.send_query(" UNION ".join(["SELECT max(id) FROM sales"] * 400).encode())
        until(lambda: query_threads(helped) > 1)

        connection.cancel()
        assert b"user request" in connection.pgconn.get_result().error_message
        assert connection.pgconn.get_result() is None
        until(lambda: query_threads(helped) == 1)
