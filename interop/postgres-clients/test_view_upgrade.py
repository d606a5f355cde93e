"""Views of earlier releases go on in this one.

MAINSTEM_OLD_BINARY names release 0.2.0 for the test of the conversion, and else 0.3.0.
"""

import os
import shutil
from collections.abc import Callable

from view_fixtures import accounts, command, difference, kafka, records, statuses

from suitekit.processes import kill
from suitekit.servers import MAINSTEM, SqlServer, http, until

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


def test_views_convert_after_a_rolling_upgrade_without_their_sources(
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

    # The old server can take over what the new one has run.
    first.stop()
    first.binary = MAINSTEM
    first.start()
    change_and_compare(first, 1)
    first.stop()
    change_and_compare(second, 2)
    assert not any(map(has_chunks, groups))

    published = [records(view) for view in QUERIES]
    second.stop()
    command("topic", "alter", "members", "--config", "cleanup.policy=delete")
    command("topic", "empty", "members", "--yes")

    # The first manifest is committed early in a conversion.
    first.start()
    until(lambda: any(map(has_chunks, groups)))
    kill(first.process)
    shutil.rmtree(first.home / "state")
    first.start()

    until(lambda: all(map(has_chunks, groups)))
    for view, before in zip(QUERIES, published, strict=True):
        assert sorted(map(str, records(view))) == sorted(map(str, before))
    change_and_compare(first, 3)

    first.stop()
    second.start()
    until(lambda: all(view["state"] == "ERROR" for view in statuses(second).values()))
    second.stop()
    second.binary = MAINSTEM
    second.start()
    change_and_compare(second, 4)


def test_an_aggregate_over_a_join_keeps_the_plan_of_the_last_release(
    start_sql_server: Callable[..., SqlServer],
) -> None:
    old = start_sql_server(kafka(), service="plans", binary=os.environ["MAINSTEM_OLD_BINARY"])
    new = start_sql_server(kafka(), service="plans")
    accounts(old, "buyers", 10)
    old.query(
        """CREATE STREAM sales (buyer INT, sizes ARRAY<INT>, price INT)
        WITH (KAFKA_TOPIC='sales', FORMAT='JSON', PARTITIONS=1)"""
    )
    view = """CREATE OR REPLACE MATERIALIZED VIEW {} AS SELECT sum(price) FROM sales
        JOIN buyers ON buyer = id WHERE EXISTS (SELECT FROM unnest(sizes) it WHERE it > 0)"""
    creators = {"by_old": old, "by_new": new}

    def sell_and_compare(server: SqlServer, total: int) -> None:
        server.query("INSERT INTO sales VALUES (1, ARRAY[1], 5)")
        server.query("FLUSH")
        assert [server.query(f"TABLE {name}") for name in creators] == [[(total,)]] * 2

    for name, server in creators.items():
        server.query(view.format(name))
        # Servers know each other once they share a view.
        until(lambda: http("GET", f"{new.http}/clusterStatus")[1].count(b"hostAlive") == 2)
    new.stop()
    sell_and_compare(old, 5)

    # A rebuild would lose the first sale.
    old.stop()
    command("topic", "empty", "sales", "--yes")
    new.start()
    for name in creators:
        new.query(view.format(name))
    sell_and_compare(new, 10)
