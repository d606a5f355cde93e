"""Views of earlier releases go on in this one, after all servers have stopped.

MAINSTEM_OLD_BINARY names release 0.2.0 for the test of the conversion, and else 0.3.0.
"""

import os
import shutil
from collections.abc import Callable

from view_fixtures import accounts, command, difference, kafka, records, statuses

from suitekit.processes import kill
from suitekit.servers import MAINSTEM, SqlServer, until

ROWS = 12_000
QUERIES = {
    "pairs": """SELECT a.team, count(*), max(b.n) FROM members a JOIN members b ON a.n = b.id
        GROUP BY a.team""",
    "leaders": "SELECT id, n FROM members ORDER BY n DESC, id LIMIT 5",
}


def has_chunks(group: str) -> bool:
    """Whether a view's changelog has a manifest."""
    options = ["-o", "beginning", "-e", "-f", "%k{hex}\n", "-X", "isolation.level=read_committed"]
    return "0700" in command("consume", f"{group}-state-changelog", *options).split()


def test_views_convert_after_an_upgrade_without_their_sources(
    start_sql_server: Callable[..., SqlServer],
) -> None:
    old = os.environ["MAINSTEM_OLD_BINARY"]
    first, second = (start_sql_server(kafka(), service="upgrade", binary=old) for _ in range(2))
    table = accounts(first, "members", ROWS)
    for partitions, (view, query) in enumerate(QUERIES.items(), start=1):
        first.query(f"CREATE MATERIALIZED VIEW {view} WITH (partitions = {partitions}) AS {query}")
    groups = [view["group"] for view in statuses(first).values()]

    def change_and_compare(server: SqlServer, step: int) -> None:
        upserts = [{"id": n, "team": "a", "n": n + step} for n in range(step, ROWS, 97)]
        table.write(upserts, [{"id": ROWS - step}])
        for view, query in QUERIES.items():
            assert difference(server, view, query) == "", step

    first.stop()
    change_and_compare(second, 1)
    assert not any(map(has_chunks, groups))

    published = [records(view) for view in QUERIES]
    second.stop()
    command("topic", "alter", "members", "--config", "cleanup.policy=delete")
    command("topic", "empty", "members", "--yes")

    # The first manifest is committed early in a conversion.
    first.binary = MAINSTEM
    first.start()
    until(lambda: any(map(has_chunks, groups)))
    kill(first.process)
    shutil.rmtree(first.home / "state")
    first.start()

    until(lambda: all(map(has_chunks, groups)))
    for view, before in zip(QUERIES, published, strict=True):
        assert sorted(map(str, records(view))) == sorted(map(str, before))
    change_and_compare(first, 2)

    second.binary = MAINSTEM
    second.start()
    first.stop()
    change_and_compare(second, 3)


def test_an_aggregate_over_a_join_keeps_its_earlier_plan(
    start_sql_server: Callable[..., SqlServer],
) -> None:
    server = start_sql_server(kafka(), service="plans", binary=os.environ["MAINSTEM_OLD_BINARY"])
    accounts(server, "buyers", 10)
    server.query(
        """CREATE STREAM sales (buyer INT, sizes ARRAY<INT>, price INT)
        WITH (KAFKA_TOPIC='sales', FORMAT='JSON', PARTITIONS=1)"""
    )
    view = """CREATE OR REPLACE MATERIALIZED VIEW sold AS SELECT sum(price) FROM sales
        JOIN buyers ON buyer = id WHERE EXISTS (SELECT FROM unnest(sizes) it WHERE it > 0)"""

    def sell_and_compare(total: int) -> None:
        server.query("INSERT INTO sales VALUES (1, ARRAY[1], 5)")
        server.query("FLUSH")
        assert server.query("TABLE sold") == [(total,)]

    server.query(view)
    sell_and_compare(5)

    # A rebuild would lose the first sale.
    server.stop()
    command("topic", "empty", "sales", "--yes")
    server.binary = MAINSTEM
    server.start()
    server.query(view)
    sell_and_compare(10)
