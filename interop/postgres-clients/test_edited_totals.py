"""Totals of different ages never meet, and a discarded total returns or leaves the state."""

import json
import re
from collections.abc import Callable
from pathlib import Path

import psycopg
import pytest
from history_fixtures import expire
from marks import files_with, new_mark
from test_edits import COLUMNS, COUNTED, JOINED, TIMED, TOTALS, Shop
from test_erasure import PROMPT_BROKER

from suitekit.servers import Dev
from suitekit.waiting import until_matches
from suitekit.web import fetch

KEEP = "WITH (history = 'keep')"
TIPPED = f"{COLUMNS}, tip int"


@pytest.fixture
def shop(dev: Dev) -> Shop:
    return Shop(dev)


def totals(columns: str, rest: str = "") -> str:
    return f"SELECT shop, {columns} FROM sales GROUP BY 1 {rest}"


def send(shop: Shop, **fields: object) -> None:
    shop.dev.produce(shop.topic, [json.dumps({"shop": 1, "t": "2020-01-02 12:00", **fields})])


class TestAges:
    @pytest.mark.parametrize("partitions", [1, 3])
    def test_an_expression_gets_totals_of_one_age(self, shop: Shop, partitions: int) -> None:
        options = f"partitions = {partitions}"
        shop.age(totals("sum(amount) AS total, count(*) AS n"), f"WITH ({options})")
        columns = """sum(amount) AS total, count(*) AS n, sum(amount) / max(amount) AS times,
            100 * count(*) FILTER (WHERE amount < 99) / nullif(count(*), 0) AS percent"""
        shop.define(totals(columns), f"WITH (history = 'keep', {options})")
        shop.sell(1, 10)
        shop.sell(1, 30)
        rows = [(1, 1040, 3, 1, 100), (2, 50, 1, None, None)]
        assert shop.read() == rows
        assert re.search("revenue lacks records from before .* in times, percent;", shop.warnings)

        # Later edits find each expression's totals again, and need no choice for that.
        shop.define(totals(columns.replace("AS times", "AS ratio")), f"WITH ({options})")
        shop.sql("ALTER MATERIALIZED VIEW revenue SET (format = 'avro')")
        assert shop.read() == rows
        assert "in ratio, percent;" in shop.warnings

    def test_a_later_edit_does_not_mix_them_either(self, shop: Shop) -> None:
        shop.age(TOTALS)
        shop.define(COUNTED, KEEP)
        shop.sell(1, 10)
        assert shop.read() == [(1, 1010, 1), (2, 50, 0)]

        mean = totals("sum(amount), count(amount), sum(amount) / count(amount) AS mean")
        with pytest.raises(psycopg.Error, match="add WITH .history = 'keep'"):
            shop.define(mean)
        shop.define(mean, KEEP)
        shop.sell(1, 20)
        assert shop.read() == [(1, 1030, 2, 20), (2, 50, 0, None)]

    @pytest.mark.parametrize("has_count", [False, True])
    def test_a_young_total_chooses_no_rows_of_an_old_one(self, shop: Shop, has_count: bool) -> None:
        shop.age(TOTALS)
        if has_count:
            shop.define(COUNTED, KEEP)
        before = shop.read()

        counted = f"({COUNTED}) c"
        for query in [
            f"{TOTALS} HAVING count(amount) > 5",
            f"{TOTALS} HAVING sum(amount) > 9 * count(amount)",
            f"{TOTALS} HAVING max(t) < now()",
            f"{COUNTED} ORDER BY 3 LIMIT 1",
            f"{COUNTED} ORDER BY 2, 3 LIMIT 1",
            f"SELECT DISTINCT ON (count) * FROM {counted} ORDER BY count, sum",
            f"SELECT *, sum / sum(count) OVER () FROM {counted}",
            f"SELECT sum(sum) / sum(count) FROM {counted}",
            f"SELECT sum / n FROM ({TOTALS}) t, (SELECT count(*) AS n FROM sales) n",
        ]:
            with pytest.raises(psycopg.Error, match="cannot apply, because"):
                shop.define(query, KEEP)
        assert shop.read() == before

    def test_rows_that_only_young_totals_choose_come_with_a_warning(self, shop: Shop) -> None:
        shop.age(TOTALS)
        shop.define(totals("max(amount)", "HAVING count(amount) > 0"), KEEP)
        shop.sell(2, 7)
        assert shop.read() == [(2, 7)]
        assert "chooses its rows by totals that lack records" in shop.warnings

    def test_a_young_column_drops_no_closed_window(self, dev: Dev) -> None:
        shop = Shop(dev, TIMED)
        daily = (
            "SELECT window_start, sum(amount){} FROM TUMBLE(sales, t, INTERVAL '1 day') GROUP BY 1"
        )
        shop.age(daily.format(""))
        shop.define(daily.format(", count(amount)"), KEEP)
        with pytest.raises(psycopg.Error, match="cannot apply, because"):
            shop.define(daily.format(", count(amount)") + " HAVING count(amount) > 0")

        shop.define(daily.format(", count(amount), sum(amount) / count(amount) AS mean"), KEEP)
        shop.sell(1, 8, day=2)
        assert shop.read(columns="sum, count, mean") == [(1000, None, None), (58, 1, 8)]

    def test_all_readers_are_warned_until_the_owner_accepts(self, shop: Shop) -> None:
        shop.age(TOTALS)
        shop.define(COUNTED.replace("GROUP", "WHERE amount > 0 GROUP"), KEEP)
        shop.define("SELECT sum(sum) / nullif(sum(count), 0) FROM revenue", name="above")
        shop.sql("CREATE VIEW shown AS TABLE above")
        shop.sql(f"CREATE SINK copy FROM revenue INTO KAFKA (topic = '{shop.schema}-copy')")

        for statement in ["TABLE revenue", "TABLE shown", "FLUSH copy"]:
            shop.sql(statement)
            assert re.search(
                "lacks records from .* in count, and has counted .* earlier", shop.warnings
            )
        assert f"{shop.schema}.revenue lacks records" in shop.status()

        # These entrances take a query in ksqlDB's dialect.
        query = f"SELECT * FROM {shop.schema}.above;"
        for path, body in [("/query", {"ksql": query}), ("/query-stream", {"sql": query})]:
            reply = fetch(f"{shop.dev.addresses['sql']}{path}?warnings=true", body)
            assert f"{shop.schema}.revenue lacks records" in reply

        shop.sql(re.search("run (ALTER .*)", shop.warnings)[1])
        assert (shop.read(), shop.warnings) == ([(1, 1000, 0), (2, 50, 0)], "")
        assert f"{shop.schema}.revenue lacks records" not in shop.status()


class TestDiscardedTotals:
    @pytest.mark.parametrize("partitions", [1, 3])
    def test_the_earlier_statement_brings_them_back(self, dev: Dev, partitions: int) -> None:
        shop = Shop(dev, TIPPED)
        send(shop, amount=4, tip=2)
        options = f"partitions = {partitions}"
        first = totals("sum(amount) AS total, max(tip), sum(8 / tip) AS parts, count(DISTINCT tip)")
        shop.age(first, f"WITH ({options})")

        large = totals("sum(amount) FILTER (WHERE amount > 9) AS large")
        shop.define(large, f"WITH (history = 'keep', {options})")
        assert "so that an edit can bring them back" in shop.warnings
        send(shop, amount=10, tip=4)
        send(shop, amount=1, tip=0)
        assert shop.read() == [(1, 10), (2, None)]

        expire(dev, shop.topic)
        shop.define(first, f"WITH ({options})")
        assert (shop.read(), shop.warnings) == ([(1, 1015, 4, 6, 3), (2, 50, None, None, 0)], "")

    def test_one_whose_column_was_gone_has_a_gap(self, dev: Dev) -> None:
        shop = Shop(dev, TIPPED)
        send(shop, tip=2)
        shop.age(totals("sum(tip) AS tips"))
        shop.define(COUNTED, KEEP)
        shop.sql(f"CREATE OR REPLACE SOURCE sales ({COLUMNS}) FROM KAFKA (history = 'keep')")
        send(shop, tip=30)
        shop.read()

        shop.sql(f"CREATE OR REPLACE SOURCE sales ({TIPPED}) FROM KAFKA")
        shop.define(totals("sum(tip) AS tips"), KEEP)
        send(shop, tip=400)
        assert shop.read() == [(1, 402), (2, None)]
        assert re.search("lacks records from before .* in tips", shop.warnings)

    def test_accepting_gives_them_up(self, shop: Shop) -> None:
        shop.age(COUNTED)
        shop.define(TOTALS)
        shop.sql("ALTER MATERIALIZED VIEW revenue SET (history = 'accept')")
        shop.sell(1, 1)
        assert shop.read() == [(1, 1001), (2, 50)]
        with pytest.raises(psycopg.Error, match="offsets are deleted"):
            shop.define(COUNTED)


def test_a_removed_column_leaves_all_files_within_the_deadline(
    start_dev: Callable[..., Dev], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    dev = start_dev("mainstem.sql.erasure.ms=30000", *PROMPT_BROKER)
    shop = Shop(dev, f"{COLUMNS}, email text")
    shop.sql("CREATE TABLE shops (id int PRIMARY KEY, city text)")
    shop.sql("INSERT INTO shops VALUES (1, 'Bern')")
    queries = {
        "extreme": (totals("sum(amount){}"), ", max(email)", ""),
        "listed": (totals("sum(amount){}"), ", string_agg(email, '')", ", count(*)"),
        "joined": (f"SELECT city, sum(amount){{}} FROM {JOINED} GROUP BY 1", ", min(email)", ""),
    }
    first, second = new_mark(), new_mark()

    def copies_of(mark: str) -> list[str]:
        # As in Kafka, an emptied topic keeps its active segment until retention removes that.
        return sorted(it for it in files_with(tmp_path, mark) if shop.topic not in it)

    send(shop, amount=5, email=first)
    for name, (query, removed, _) in queries.items():
        shop.define(query.format(removed), name=name)
    expire(dev, shop.topic)
    assert copies_of(first)

    for name, (query, _, added) in queries.items():
        shop.define(query.format(added), KEEP, name)
    until_matches(lambda: copies_of(first), [])

    send(shop, amount=2, email=second)
    assert [shop.read(it, "sum") for it in queries] == 3 * [[(7,)]]
    expire(dev, shop.topic)
    until_matches(lambda: copies_of(second), [])

    # The rows of a ranking cannot give a column up, so the owner and the operator are told.
    best = "SELECT amount{} FROM sales ORDER BY amount LIMIT 3"
    shop.age(best.format(", email"))
    shop.define(best.format(""))
    assert "still stores these columns of its earlier query: email" in shop.warnings
    assert "still stores these columns of its earlier query: email" in shop.status()
    dev.stop()
