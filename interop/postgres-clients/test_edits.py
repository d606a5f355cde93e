"""An edit recomputes the past, or its author chooses. The views and alerts above it follow."""

import json
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from decimal import Decimal
from itertools import count
from pathlib import Path

import psycopg
import pytest
from history_fixtures import expire, latest_records
from subscriber import with_warnings
from team_platform import Platform
from test_deployments import SHORT_SESSIONS, Deployment

from suitekit.processes import CommandError, kill
from suitekit.servers import Dev, Server, SqlServer, start_postgres, until
from suitekit.web import fetch

NUMBERS = count()
KEEP = "WITH (history = 'keep')"
TOTALS = "SELECT shop, sum(amount) FROM sales GROUP BY 1"
COUNTED = "SELECT shop, sum(amount), count(amount) FROM sales GROUP BY 1"
JOINED = "sales JOIN shops ON id = shop"
COLUMNS = "shop int, amount int, t timestamp"
TIMED = f"{COLUMNS}, WATERMARK FOR t AS t"


class Shop:
    """A schema with the source `sales`, and a session in it."""

    def __init__(self, dev: Dev, columns: str = COLUMNS, *topic_options: str) -> None:
        self.dev = dev
        self.schema = f"shop{next(NUMBERS)}"
        self.topic = f"{self.schema}-sales"
        self.warnings = ""
        self.session = dev.connect(prepare_threshold=None)
        self.session.add_notice_handler(self.note)

        dev.command("topic", "create", self.topic, "--partitions", 1, *topic_options)
        self.sql(f"CREATE SCHEMA {self.schema}; SET search_path = {self.schema}")
        # Each sale is a row, also in a compacted topic.
        options = " (envelope = 'append')" if "compact" in str(topic_options) else ""
        self.sql(f"CREATE SOURCE sales ({columns}) FROM KAFKA{options}")

    def note(self, notice: psycopg.errors.Diagnostic) -> None:
        self.warnings += f"{notice.message_primary}\n"

    def sql(self, statement: str) -> list[tuple]:
        self.warnings = ""
        cursor = self.session.execute(statement)
        return sorted(cursor.fetchall(), key=str) if cursor.description else []

    def define(self, query: str, options: str = "", name: str = "revenue") -> None:
        self.sql(f"CREATE OR REPLACE MATERIALIZED VIEW {name} {options} AS {query}")

    def sell(self, shop: int, amount: float, day: int = 1) -> None:
        sale = {"shop": shop, "amount": amount, "t": f"2020-01-{day:02} 12:00"}
        self.dev.produce(self.topic, [json.dumps(sale)])

    def read(self, name: str = "revenue", columns: str = "*") -> list[tuple]:
        self.sql(f"FLUSH {name}")
        return self.sql(f"SELECT {columns} FROM {name}")

    def age(self, query: str, options: str = "", others: Iterable[str] = ()) -> None:
        """Defines a view that has counted two sales which the topic no longer has.

        So have the `others`, which exist already.
        """
        self.sell(1, 1000)
        self.sell(2, 50, day=2)
        self.define(query, options)
        for view in others:
            self.sql(f"FLUSH {view}")
        expire(self.dev, self.topic)

    def status(self) -> str:
        return fetch(self.dev.addresses["sql"] + "/views")


@pytest.fixture
def shop(dev: Dev) -> Shop:
    return Shop(dev)


class TestFromNowOn:
    def test_an_aggregate_begins_empty_and_a_filter_spares_the_past(self, shop: Shop) -> None:
        shop.age(TOTALS)
        query = "SELECT count(amount), shop, sum(amount) FROM sales WHERE amount < 9 GROUP BY 2"
        with pytest.raises(psycopg.Error, match="add WITH .history = 'keep'"):
            shop.define(query)

        shop.define(query, KEEP)
        assert "new aggregate or value: count" in shop.warnings
        shop.sell(1, 1)
        shop.sell(1, 10)
        shop.define(query)
        shop.sql("ALTER MATERIALIZED VIEW revenue SET (format = 'avro')")
        assert shop.read() == [(0, 2, 50), (1, 1, 1001)]
        assert "count since then: count" in str(shop.sql("DESCRIBE revenue EXTENDED"))

    @pytest.mark.parametrize("partitions", [1, 2])
    @pytest.mark.parametrize("groups", ["", "GROUP BY shop"], ids=["all", "shops"])
    def test_a_count_of_rows_has_its_past(self, shop: Shop, groups: str, partitions: int) -> None:
        options = f"WITH (partitions = {partitions})"
        total = "SELECT shop, sum(amount)" if groups else "SELECT sum(amount)"
        shop.age(f"{total} FROM sales {groups}", options)
        shop.define(f"{total}, count(*) FROM sales {groups}", options)
        shop.sell(1, 1)
        assert shop.read() == ([(1, 1001, 2), (2, 50, 1)] if groups else [(1051, 3)])
        assert "lacks records" not in shop.warnings

    def test_a_ratio_of_an_old_and_a_new_aggregate_is_named(self, shop: Shop) -> None:
        shop.age(TOTALS)
        shop.define(
            TOTALS.replace(" FROM", ", sum(amount) / nullif(count(amount), 0) AS mean FROM"), KEEP
        )
        assert "new aggregate or value: mean" in shop.warnings

    def test_the_past_is_computed_while_its_records_are_there(self, shop: Shop) -> None:
        shop.sell(1, 5)
        shop.define(TOTALS)
        shop.define(COUNTED, KEEP)
        assert shop.read() == [(1, 5, 1)]

    @pytest.mark.parametrize(
        ("before", "after", "rows"),
        [
            ("shop FROM sales", "amount, shop FROM sales", [(7, 2), (None, 1), (None, 2)]),
            ("shop FROM sales", "shop FROM sales WHERE amount < 9", [(1,), (2,), (2,)]),
            (
                "shop, sum(amount) FROM sales GROUP BY 1 ORDER BY 2 LIMIT 1",
                "shop, sum(amount), max(amount) FROM sales GROUP BY 1 ORDER BY 2 LIMIT 2",
                [(1, 1000, None), (2, 57, 7)],
            ),
            (
                "sum(amount) FROM sales JOIN shops ON id = shop",
                "sum(amount) FROM sales JOIN shops ON id = shop WHERE amount > 100",
                [(50,)],
            ),
        ],
        ids=["column", "copies", "ranking", "join"],
    )
    def test_other_shapes(self, shop: Shop, before: str, after: str, rows: list) -> None:
        shop.sql("CREATE TABLE shops (id int PRIMARY KEY)")
        shop.sql("INSERT INTO shops VALUES (1), (2)")
        shop.age(f"SELECT {before}")
        shop.define(f"SELECT {after}", KEEP)
        shop.sql("ALTER MATERIALIZED VIEW revenue SET (format = 'avro')")

        shop.sell(2, 7)
        shop.sql("DELETE FROM shops WHERE id = 1")
        assert shop.read() == rows
        assert len(latest_records(shop.dev, f"{shop.schema}-revenue")) == len(rows)

    @pytest.mark.parametrize("window", ["TUMBLE(sales, t, #)", "HOP(sales, t, #, #)"])
    def test_a_new_aggregate_is_null_in_closed_windows(self, dev: Dev, window: str) -> None:
        shop = Shop(dev, TIMED)
        rest = f"FROM {window} GROUP BY 1, 2 EMIT ON WINDOW CLOSE".replace("#", "INTERVAL '1 day'")
        shop.age(f"SELECT window_start, window_end, count(*) {rest}")
        shop.define(f"SELECT window_start, window_end, sum(amount), count(*) {rest}", KEEP)
        shop.sell(1, 7, day=2)
        shop.sell(1, 1, day=3)
        assert shop.read(columns="count, sum") == [(1, None), (2, 7)]

    def test_a_select_list_uses_the_date(self, shop: Shop) -> None:
        # These are true on any day, so midnight cannot disturb the test.
        is_past = "date_trunc('month', now()) - max(t) > interval '1 day' AS is_past"
        select = "SELECT shop, sum(amount), {} FROM sales WHERE amount < {} GROUP BY 1"
        days = "current_date - max(t)::date > 9 AS is_old"
        shop.age(TOTALS)
        shop.define(select.format(days, 9999), KEEP)
        assert "new aggregate or value: is_old" in shop.warnings
        shop.sell(1, 1)
        assert shop.read() == [(1, 1001, True), (2, 50, None)]

        shop.define(select.format(f"count(amount), {days}, {is_past}", 9), KEEP)
        assert "new aggregate or value: count" in shop.warnings
        shop.sell(2, 7)
        shop.sell(2, 10)
        shop.sell(3, 2)
        rows = [(1, 1001, 0, True, True), (2, 57, 1, True, True), (3, 2, 1, True, True)]
        assert shop.read() == rows
        assert len(latest_records(shop.dev, f"{shop.schema}-revenue")) == len(rows)

        # Each edit would meet the time that an earlier one has left in the state.
        since = "current_date - coalesce(max(t)::date, '2020-01-01') AS days"
        for column, is_right in 2 * [
            (since, "days > 9"),
            ("1 AS one", "one = 1"),
            (days, "is_old"),
        ]:
            added = f"min(amount + {next(NUMBERS)}) AS c{next(NUMBERS)}"
            shop.define(select.format(f"{column}, max(t), {added}", 9), KEEP)
            assert shop.read(columns=f"sum, {is_right}") == [(1001, True), (2, True), (57, True)]

    def test_having_compares_with_the_date(self, shop: Shop) -> None:
        query = "SELECT shop, sum(amount){} FROM sales GROUP BY 1 HAVING max(t) {} current_date"
        shop.age(query.format("", ">"))
        assert shop.read() == []
        shop.define(query.format(", count(amount)", "<"), KEEP)
        shop.sell(1, 1)
        assert shop.read() == [(1, 1001, 1), (2, 50, 0)]

    def test_a_clock_goes_on_ticking(self, shop: Shop) -> None:
        query = "SELECT sum(amount), {} date_trunc('second', now()) AS at FROM sales"
        shop.age(query.format(""))
        shop.define(query.format("count(amount),"), KEEP)
        shop.sell(1, 1)
        [(*_, first)] = shop.read()
        until(lambda: shop.read(columns="at") > [(first,)])
        assert shop.read(columns="sum, count") == [(1051, 1)]

    def test_rows_that_the_date_retracts_get_no_new_aggregate(self, shop: Shop) -> None:
        query = "SELECT sum(amount){} FROM sales WHERE t > current_date - 99999"
        shop.age(query.format(""))
        with pytest.raises(psycopg.Error, match=r"(?s)each change of the time.*second view"):
            shop.define(query.format(", count(*)"), KEEP)

    def test_a_source_gets_decimals_and_a_watermark(self, shop: Shop) -> None:
        shop.age("SELECT date_trunc('day', t), sum(amount) FROM sales GROUP BY 1")
        with pytest.raises(psycopg.Error, match="history = 'keep'"):
            shop.sql(f"CREATE OR REPLACE SOURCE sales ({TIMED}) FROM KAFKA")
        assert "revenue cannot be rebuilt; the error says why" in shop.warnings
        with pytest.raises(psycopg.Error, match="history = 'discard'"):
            shop.sql(f"CREATE OR REPLACE SOURCE sales ({TIMED}) FROM KAFKA (accept_loss = true)")

        replace = "CREATE OR REPLACE SOURCE sales ({}) FROM KAFKA (history = 'keep')"
        shop.sql(replace.format(TIMED))
        shop.sell(1, 1)
        shop.sell(1, 2, day=2)
        assert shop.read(columns="sum") == [(1001,), (52,)]

        # The first day stays closed, although the new lateness would cover it.
        decimals = TIMED.replace("amount int", "amount numeric")
        shop.sql(replace.format(f"{decimals} - INTERVAL '9 days'"))
        shop.sell(1, 3)
        shop.sell(1, 0.5, day=2)
        assert shop.read(columns="sum") == [(1001,), (Decimal("52.5"),)]
        with pytest.raises(psycopg.Error, match="gives up a watermark"):
            shop.sql(replace.format(COLUMNS))

    def test_what_the_state_cannot_follow_is_refused(self, shop: Shop) -> None:
        shop.age(TOTALS)
        for query, options, reason in [
            (TOTALS.replace("shop", "shop % 2"), KEEP, "other joins, groups"),
            (TOTALS.replace("sum(amount)", "max(amount) AS sum"), KEEP, "another name"),
            (COUNTED, KEEP.replace(")", ", partitions = 2)"), "number of partitions"),
            (COUNTED, "WITH (keep_history = true, history = 'discard')", "exclude each other"),
        ]:
            with pytest.raises(psycopg.Error, match=reason):
                shop.define(query, options)
        assert shop.read() == [(1, 1000), (2, 50)]

    def test_a_refused_edit_does_not_say_that_it_applies(self, shop: Shop) -> None:
        shop.age(TOTALS)
        shop.define("SELECT sum & 1 FROM revenue", name="parity")
        with pytest.raises(psycopg.Error, match="parity cannot follow"):
            shop.define(TOTALS.replace("amount", "amount * 0.5"), KEEP)
        assert "from now on" not in shop.warnings

    def test_the_filter_of_a_table_stays(self, shop: Shop) -> None:
        shop.sql("CREATE TABLE shops (id int PRIMARY KEY, size int)")
        query = "SELECT sum(amount) FROM sales JOIN shops ON id = shop WHERE size > "
        shop.age(query + "1")
        with pytest.raises(psycopg.Error, match="that can still change"):
            shop.define(query + "2", KEEP)

    def test_a_session_chooses_for_the_views_that_it_drops(self, shop: Shop) -> None:
        shop.age(TOTALS)
        shop.sql("SET mainstem.sql.views.history = keep; DROP MATERIALIZED VIEW revenue")
        with pytest.raises(psycopg.Error, match="'keep' cannot apply"):
            shop.define("SELECT count(*) FROM sales")
        shop.define(COUNTED)
        assert shop.read() == [(1, 1000, 0), (2, 50, 0)]

    def test_a_file_has_a_flag_and_an_option(self, shop: Shop, tmp_path: Path) -> None:
        query = TOTALS.replace("sales", f"{shop.schema}.sales")
        shop.age(query)
        text = f"CREATE MATERIALIZED VIEW {shop.schema}.revenue AS {query};"
        file = Deployment(shop.dev.addresses["sql"], tmp_path / "kept.sql", text)

        file.edit(" FROM", ", count(amount) FROM")
        with pytest.raises(CommandError, match="--history keep"):
            file.run("apply")
        assert file.apply("--history=keep") == [f"change materialized view {shop.schema}.revenue"]

        file.edit(" FROM", ", max(amount) FROM")
        file.edit(" AS ", f" {KEEP} AS ")
        file.apply()
        assert shop.read() == [(1, 1000, 0, None), (2, 50, 0, None)]


class TestLosses:
    @pytest.mark.parametrize("partitions", [1, 3])
    def test_a_loss_is_refused_also_after_a_drop(self, dev: Dev, partitions: int) -> None:
        shop = Shop(dev, TIMED)
        options = f"WITH (partitions = {partitions})"
        daily = "SELECT date_trunc('day', t), sum(amount) FROM sales GROUP BY 1"
        shop.age(daily, options)
        shop.sql("DROP MATERIALIZED VIEW revenue")
        shop.sell(1, 2, day=2)
        for query in [TOTALS, COUNTED]:
            with pytest.raises(psycopg.Error, match="the dropped view cannot resume"):
                shop.define(query)

        shop.define(daily, options)
        assert (shop.read(columns="sum"), shop.warnings) == ([(1000,), (52,)], "")
        values = latest_records(dev, f"{shop.schema}-revenue").values()
        assert sorted(json.loads(it)["sum"] for it in values) == [52, 1000]

    def test_a_statement_can_ask_for_the_loss(self, shop: Shop) -> None:
        shop.age(TOTALS)
        shop.sql("DROP MATERIALIZED VIEW revenue")
        shop.define(COUNTED, "WITH (history = 'discard')")
        shop.sell(1, 1)
        assert (shop.read(), shop.warnings) == ([(1, 1, 1)], "")

    def test_compaction_is_a_loss_only_of_what_was_read(
        self, start_dev: Callable[..., Dev]
    ) -> None:
        dev = start_dev("log.cleaner.backoff.ms=200")
        settings = ["cleanup.policy=compact", "segment.ms=200", "min.cleanable.dirty.ratio=0.01"]
        shop = Shop(dev, COLUMNS, *(f"--config={it}" for it in settings))
        least = "SELECT min(amount) FROM sales"
        both = "SELECT min(amount), max(amount) FROM sales"

        def offer(key: object, amount: int) -> None:
            dev.produce(shop.topic, [f'{key}|{{"amount": {amount}}}'], "-K", "|")

        offer("tea", 1)
        shop.define(least)
        offer("tea", 50)
        until(lambda: offer(next(NUMBERS), 50) or shop.sql(least) == [(50,)])
        with pytest.raises(psycopg.Error, match="compaction has removed 1 of them"):
            shop.define(both)
        shop.define(both, KEEP)
        assert shop.read(columns="min") == [(1,)]

        shop.define(least, name="later")
        shop.define(both, name="later")
        assert shop.warnings == ""
        dev.stop()

    def test_what_a_replacement_omits_is_a_warning(self, shop: Shop) -> None:
        shop.define(TOTALS, "WITH (format = 'avro', partitions = 1)")
        shop.define(COUNTED)
        assert "from 'avro' to 'json'" in shop.warnings
        assert "partitions" not in shop.warnings


class TestUpwards:
    def test_all_layers_follow_another_type(self, shop: Shop) -> None:
        shop.sell(1, 5)
        shop.define(TOTALS)
        shop.sql("CREATE VIEW shown AS TABLE revenue")
        shop.define("SELECT shop, sum * 3 AS triple FROM shown", name="middle")
        shop.define("SELECT triple + sum FROM middle JOIN revenue USING (shop)", name="top")

        with pytest.raises(psycopg.Error, match="middle cannot follow"):
            shop.define(TOTALS.replace("sum(amount)", "sum(amount)::text"))
        shop.define(TOTALS.replace("amount", "amount * 0.1"))
        assert (shop.sql("TABLE top"), shop.warnings) == ([(2,)], "")
        assert ("sum", "numeric", "") in shop.sql("DESCRIBE shown")

    def test_readers_follow_another_key(self, shop: Shop) -> None:
        shop.sell(1, 5)
        shop.sell(1, 7, day=2)
        shop.define(TOTALS)
        for name in ["min", "max"]:
            shop.define(f"SELECT {name}(sum) FROM revenue", "WITH (partitions = 2)", name)

        shop.define("SELECT shop, sum(amount), t FROM sales GROUP BY 1, 3")
        shop.sell(1, 1)
        assert shop.read("min") + shop.read("max") == [(6,), (7,)]
        with pytest.raises(psycopg.Error, match='column "t"'):
            shop.define(TOTALS.replace("amount", "amount * 0.1"))

    def test_a_reader_keeps_its_history_or_refuses(self, shop: Shop) -> None:
        shop.sql("CREATE TABLE shops (id int PRIMARY KEY, size int)")
        shop.sql("INSERT INTO shops VALUES (1, 3)")
        shop.define("TABLE shops", name="staged")
        shop.age("SELECT size, sum(amount) FROM sales JOIN staged ON id = shop GROUP BY 1")

        with pytest.raises(psycopg.Error, match="would have to be rebuilt too"):
            shop.define("SELECT id, size::text FROM shops", name="staged")
        shop.define("SELECT id, size::bigint FROM shops", name="staged")
        shop.sql("UPDATE shops SET size = 4")
        assert (shop.read(), shop.warnings) == ([(4, 1000)], "")

    def test_the_servers_finish_after_a_kill(
        self, dev: Dev, start_sql_server: Callable[..., SqlServer]
    ) -> None:
        server = start_sql_server(dev.addresses["kafka"], SHORT_SESSIONS, service="layers")
        server.psql("CREATE TABLE layer0 (n int PRIMARY KEY)", "INSERT INTO layer0 VALUES (1)")
        define = "CREATE OR REPLACE MATERIALIZED VIEW layer{} AS SELECT n + {} AS n FROM layer{}"
        for number in range(3):
            server.query(define.format(number + 1, 1, number))

        with ThreadPoolExecutor() as pool, suppress(psycopg.OperationalError):
            running = pool.submit(server.query, define.format(1, 0.5, 0))
            until(lambda: running.done() or "numeric" in str(server.query("DESCRIBE layer1")))
            kill(server.process)
            running.result()
        server.start()
        server.query("FLUSH layer3")
        assert with_warnings(server, "TABLE layer3") == ([(Decimal("3.5"),)], "")
        server.stop()

    def test_a_file_takes_no_view_away_and_repeats_no_alert(self, dev: Dev, tmp_path: Path) -> None:
        url = dev.addresses["sql"].rstrip("/")
        file = Deployment(
            url,
            tmp_path / "alerts.sql",
            f"""CREATE SOURCE paid (shop int, amount int) FROM KAFKA;
            CREATE SOURCE inbox (shop int) FROM WEBHOOK;
            CREATE VIEW public.staged AS SELECT shop, amount AS cents FROM paid;
            CREATE MATERIALIZED VIEW sums AS SELECT shop, sum(cents) AS total FROM staged GROUP BY 1;
            CREATE MATERIALIZED VIEW large AS SELECT shop FROM sums WHERE total > 100;
            CREATE SINK alert FROM large INTO HTTP (url = '{url}/sources/inbox', send = 'new_rows');""",
        )
        shops = []

        def raise_alert() -> None:
            shops.append((len(shops),))
            dev.produce("paid", [json.dumps({"shop": shops[-1][0], "amount": 500})])
            until(lambda: shops[-1] in dev.query("TABLE inbox"))
            assert dev.query("TABLE inbox ORDER BY 1") == shops
            until(lambda: dev.query("SHOW SINK alert")[0][3] == "0")

        file.apply()
        raise_alert()
        for old, new in [
            ("sum(cents)", "sum(cents)::numeric"),
            ("total", "revenue"),
            ("amount AS", "amount::float8 AS"),
            ("sources/inbox", "sources/public.inbox"),
        ]:
            file.edit(old, new)
            with ThreadPoolExecutor() as pool:
                applied = pool.submit(file.apply)
                while not wait([applied], timeout=0.05).done:
                    assert dev.query("TABLE large ORDER BY 1") == shops
                applied.result()
            raise_alert()
        assert "public.inbox" in fetch(dev.addresses["connect"] + "/connectors/alert-sink/config")

        for old, new in [("large AS", "large WITH (format = 'avro') AS"), ("cents", "price")]:
            file.edit(old, new)
            file.apply()
            raise_alert()

        dev.query("CREATE MATERIALIZED VIEW outside AS SELECT revenue FROM sums")
        file.edit("revenue", "total")
        with pytest.raises(CommandError, match="outside does not fit"):
            file.run("apply")

    def test_a_file_renames_columns_in_every_layer(self, dev: Dev, tmp_path: Path) -> None:
        url = dev.addresses["sql"].rstrip("/")
        file = Deployment(
            url,
            tmp_path / "renames.sql",
            f"""CREATE SOURCE fares (route int, fare int) FROM KAFKA;
            CREATE SOURCE pager (route int) FROM WEBHOOK;
            CREATE VIEW public.trips AS SELECT route, fare AS coins FROM fares;
            CREATE MATERIALIZED VIEW takings AS SELECT route, sum(coins) AS taken FROM trips GROUP BY 1;
            CREATE VIEW public.listed AS SELECT * FROM takings;
            CREATE VIEW public.busy AS SELECT route FROM listed WHERE taken > 100;
            CREATE MATERIALIZED VIEW busiest AS TABLE busy;
            CREATE VIEW public.late_in_file AS SELECT route FROM trips WHERE coins > 0;
            CREATE SINK trip_log FROM (SELECT route, coins AS paid FROM trips)
              INTO KAFKA (topic = 'trip_log');
            CREATE SINK page FROM busiest INTO HTTP (url = '{url}/sources/pager', send = 'new_rows');""",
        )
        routes = []

        def raise_alert() -> None:
            routes.append((len(routes),))
            dev.produce("fares", [json.dumps({"route": routes[-1][0], "fare": 500, "toll": 500})])
            until(lambda: routes[-1] in dev.query("TABLE pager"))
            assert dev.query("TABLE pager ORDER BY 1") == routes
            until(lambda: dev.query("SHOW SINK page")[0][3] == "0")

            dev.query("FLUSH trip_log")
            assert dev.query("SELECT route FROM topics.trip_log ORDER BY 1") == routes

        file.apply()
        raise_alert()
        for old, new in [("coins", "money"), ("taken", "earned"), ("fare ", "toll ")]:
            file.edit(old, new)
            with ThreadPoolExecutor() as pool:
                applied = pool.submit(file.apply)
                while not wait([applied], timeout=0.05).done:
                    for view in ["takings", "listed", "busy", "busiest", "late_in_file"]:
                        assert dev.query(f"SELECT route FROM {view} ORDER BY 1") == routes
                assert not [it for it in applied.result() if it.startswith(("create", "drop"))]
            raise_alert()

        # This one would still be valid, and join on nothing.
        dev.query("CREATE TABLE prices (money int PRIMARY KEY)")
        dev.query("CREATE VIEW public.priced AS SELECT route FROM trips NATURAL JOIN prices")
        file.edit("money", "coins")
        with pytest.raises(CommandError, match="priced does not fit"):
            file.run("apply")

    def test_a_file_gives_the_name_of_a_column_to_another(self, dev: Dev, tmp_path: Path) -> None:
        url = dev.addresses["sql"].rstrip("/")
        text = """CREATE SOURCE meals (seat int, price int, tip int) FROM KAFKA;
            CREATE SOURCE bell (seat int) FROM WEBHOOK;
            CREATE VIEW public.served AS SELECT seat, price AS {price}, tip AS {tip} FROM meals;
            CREATE MATERIALIZED VIEW bills AS SELECT seat, {sums} FROM served GROUP BY 1;
            CREATE VIEW public.owed AS SELECT seat, {net} AS due FROM bills;
            CREATE MATERIALIZED VIEW dear AS SELECT seat, due FROM owed WHERE due > 100;
            CREATE MATERIALIZED VIEW dishes AS SELECT seat, {price} AS due FROM served WHERE {price} > 100;
            CREATE VIEW public.menu AS SELECT seat, {price} AS due FROM served;
            CREATE SINK ring FROM dear INTO HTTP (url = '{url}/sources/bell', send = 'new_rows');
            CREATE SINK ring_too FROM dishes INTO HTTP (url = '{url}/sources/bell', send = 'new_rows');"""
        first, *edits = [
            text.format(url=url, price=price, tip=tip, sums=sums, net=net)
            for price, tip, sums, net in [
                ("a", "b", "sum(a) AS total", "total"),
                ("a", "b", "sum(a) AS net, sum(a + b) AS total", "net"),
                ("a", "b", "sum(a) AS total, sum(a + b) AS net", "total"),
                # The view `dear` needs a commit before `dishes` has its turn.
                ("b", "a", "sum(b) AS net, sum(a) AS tips", "net"),
            ]
        ]
        file = Deployment(url, tmp_path / "reuse.sql", first)
        file.apply()
        meals = [{"seat": 1, "price": 500, "tip": 3}, {"seat": 2, "price": 2, "tip": 900}]
        dev.produce("meals", [json.dumps(it) for it in meals])
        until(lambda: dev.query("TABLE bell") == [(1,), (1,)])

        for old, new in zip([first, *edits], edits, strict=False):
            file.edit(old, new)
            with ThreadPoolExecutor() as pool:
                applied = pool.submit(file.apply)
                while not applied.done():
                    for view in ["owed", "dear", "dishes", "menu"]:
                        assert dev.query(f"SELECT * FROM {view} WHERE due > 100") == [(1, 500)]
                applied.result()

        dev.produce("meals", [json.dumps({"seat": 3, "price": 200, "tip": 0})])
        until(lambda: dev.query("TABLE bell").count((3,)) == 2)
        assert dev.query("TABLE bell ORDER BY 1") == [(1,), (1,), (3,), (3,)]

    def test_a_rename_below_a_reader_is_sent_to_a_file(self, shop: Shop) -> None:
        shop.define(TOTALS)
        shop.sql("CREATE VIEW listed AS SELECT sum FROM revenue")
        with pytest.raises(psycopg.errors.InvalidTableDefinition, match="mainstem sql apply FILE"):
            shop.define("SELECT shop, sum(amount) AS total FROM sales GROUP BY 1")


class TestWiderColumns:
    @pytest.fixture
    def database(self, shop: Shop) -> Iterator[Server]:
        database = start_postgres("-c", "wal_level=logical")
        database.query(
            "CREATE TABLE shops (id int PRIMARY KEY, city varchar(4), size int, rate numeric(8, 2))"
        )
        database.query("INSERT INTO shops VALUES (1, 'Bern', 3, 1.5)")
        shop.sql(f"CREATE SOURCE {shop.schema}db FROM POSTGRES (url = '{database.url}')")
        shop.sql(f"SET search_path = {shop.schema}, {shop.schema}db")
        yield database
        shop.sql(f"DROP SOURCE {shop.schema}db CASCADE")
        database.stop()

    def test_two_layers_are_rebuilt(self, shop: Shop, database: Server) -> None:
        shop.define("SELECT id, size FROM shops", name="staged")
        shop.define("SELECT max(id), sum(size) FROM staged")
        database.query("ALTER TABLE shops ALTER id TYPE bigint")
        database.query(f"INSERT INTO shops VALUES ({2**40}, 'Lyon', 4)")
        assert (shop.read(), shop.warnings) == ([(2**40, 7)], "")

    def test_a_view_with_history_takes_text_and_wider_keys(
        self, shop: Shop, database: Server
    ) -> None:
        query = "SELECT city, sum(amount) FROM sales JOIN shops ON id = shop GROUP BY 1"
        shop.age(query)
        database.query("ALTER TABLE shops ALTER city TYPE text, ALTER id TYPE bigint")
        database.query("INSERT INTO shops VALUES (2, 'Lausanne')")
        rows = [("Bern", 1000), ("Lausanne", 50)]
        assert (shop.read(), shop.warnings) == (rows, "")

        shop.define(query, KEEP)
        database.query(f"INSERT INTO shops VALUES ({2**40}, 'Lyon')")
        assert (shop.read(), shop.warnings) == (rows, "")

    def test_too_large_a_number_is_a_failing_row(self, shop: Shop, database: Server) -> None:
        shop.age("SELECT size + 1, sum(amount) FROM sales JOIN shops ON id = shop GROUP BY 1")
        database.query("ALTER TABLE shops ALTER size TYPE bigint")
        database.query(f"UPDATE shops SET size = {2**40}")
        with pytest.raises(psycopg.DataError):
            shop.read()

        database.query("UPDATE shops SET size = 8")
        assert (shop.read(), shop.warnings) == ([(9, 1000)], "")
        assert "a larger value will be a failing row" in shop.status()
        assert "'keep'" not in shop.status()

    @pytest.mark.parametrize("wider", ["text", "varchar(9)", "varchar"])
    def test_a_cast_to_the_old_type_still_cuts(
        self, shop: Shop, database: Server, wider: str
    ) -> None:
        shop.define("SELECT city::varchar(4) FROM shops", name="cities")
        shop.define(f"SELECT city, size + 1 AS size, amount FROM {JOINED}", name="whole")
        shop.define("SELECT city::varchar(4) FROM whole", name="above")
        shop.age(f"SELECT city::varchar(4), sum(amount) FROM {JOINED} GROUP BY 1", others=["whole"])

        # The integer keeps the view `whole` from getting the wider types.
        database.query(f"ALTER TABLE shops ALTER city TYPE {wider}, ALTER size TYPE bigint")
        database.query("UPDATE shops SET city = 'Lausanne'")
        assert (shop.read(), shop.warnings) == ([("Laus", 1000)], "")
        for view in ["cities", "above"]:
            assert (shop.read(view), shop.warnings) == ([("Laus",)], "")
        assert shop.read("whole", "city, city::varchar(4)") == [("Lausanne", "Laus")]

    @pytest.mark.parametrize("wider", ["numeric", "numeric(16, 4)"])
    def test_a_view_with_history_takes_more_digits(
        self, shop: Shop, database: Server, wider: str
    ) -> None:
        queries = {
            "sums": "SELECT sum(rate * amount), sum(rate::numeric(8, 2)) AS cut FROM {} WHERE rate > 0",
            "distinct_sums": "SELECT sum(DISTINCT rate) FROM {}",
        }
        database.query("CREATE TABLE sales (shop int, amount int)")
        database.query("INSERT INTO sales VALUES (1, 1000), (2, 50)")
        for name, query in queries.items():
            shop.define(query.format(JOINED), name=name)
        shop.age(TOTALS, others=queries)

        database.query(f"ALTER TABLE shops ALTER rate TYPE {wider}")
        for change in [
            "INSERT INTO shops (id, rate) VALUES (2, 1.5)",
            "UPDATE shops SET rate = 1.2345 WHERE id = 1",
            "UPDATE shops SET rate = 1.23450 WHERE id = 2",
            "DELETE FROM shops WHERE id = 1",
        ]:
            database.query(change)
            for name, query in queries.items():
                assert sorted(shop.read(name)) == sorted(database.query(query.format(JOINED)))

    @pytest.mark.parametrize(
        ("wider", "rates"),
        [
            ("numeric(16, 4)", ["1.2301", "1.2345"]),
            ("numeric(16, 4)", ["12345678.5", "999999.99"]),
            ("numeric", ["12345678.5", "1.2345"]),
        ],
    )
    def test_a_number_that_a_topic_cannot_hold_is_a_failing_row(
        self, shop: Shop, database: Server, wider: str, rates: list[str]
    ) -> None:
        groups = f"SELECT rate, sum(amount) FROM {JOINED} GROUP BY 1"
        database.query("CREATE TABLE sales (shop int, amount int)")
        database.query("INSERT INTO sales VALUES (1, 1000), (2, 50)")
        database.query("INSERT INTO shops (id, rate) VALUES (2, 2.25)")
        shop.define(f"SELECT amount, rate FROM {JOINED}", name="copies")
        shop.age(groups, others=["copies"])

        database.query(
            f"""ALTER TABLE shops ALTER rate TYPE {wider};
            UPDATE shops SET rate = CASE id WHEN 1 THEN {rates[0]} ELSE {rates[1]} END"""
        )
        for view in ["revenue", "copies"]:
            with pytest.raises(psycopg.DataError, match="then update the rows in the database"):
                shop.read(view)

        # Each step follows the advice of an error.
        if wider != "numeric":
            assert "a value with more digits will be a failing row" in shop.status()
            with pytest.raises(psycopg.Error, match="became a numeric without either"):
                shop.define(groups)
            database.query("ALTER TABLE shops ALTER rate TYPE numeric")
        for view in ["revenue", "copies"]:
            until(
                lambda it=view: ("rate", "numeric") in [c[:2] for c in shop.sql(f"DESCRIBE {it}")]
            )
            # Until its worker has the new plan, it would read the update with the old type.
            # It still fails for the rows that it has not read again.
            with suppress(psycopg.DataError):
                shop.sql(f"FLUSH {view}")
        database.query("UPDATE shops SET rate = rate")
        assert (sorted(shop.read()), shop.warnings) == (sorted(database.query(groups)), "")
        assert shop.read("copies") == [(1000, Decimal(rates[0])), (50, Decimal(rates[1]))]

        database.query("DELETE FROM shops WHERE id = 1")
        shop.read()
        records = latest_records(shop.dev, f"{shop.schema}-revenue").items()
        published = [(json.loads(key), json.loads(value)) for key, value in records]
        assert published == [({"rate": rates[1]}, {"sum": 50})]

    def test_the_advice_about_a_cast_of_a_key_works(self, shop: Shop, database: Server) -> None:
        shop.age(f"SELECT city, size + 1 AS size, sum(amount) FROM {JOINED} GROUP BY 1, 2")
        shop.define("SELECT city::varchar(4), size FROM revenue", name="above")
        database.query("ALTER TABLE shops ALTER city TYPE text, ALTER size TYPE bigint")
        database.query("UPDATE shops SET city = 'Lausanne'")
        shop.read("above")
        assert "replace the cast by a function such as left" in shop.warnings

        shop.define("SELECT left(city, 4) AS city, size FROM revenue", name="above")
        assert (shop.read("above"), shop.warnings) == ([("Laus", 4)], "")

    def test_a_late_widening_says_how_rows_come_back(self, shop: Shop, database: Server) -> None:
        query = f"SELECT size, sum(amount) FROM {JOINED} GROUP BY 1"
        shop.age(query)
        database.query(f"ALTER TABLE shops ALTER size TYPE bigint; UPDATE shops SET size = {2**40}")

        # The server widens this view by itself, but only after it has read the row.
        with pytest.raises(psycopg.DataError, match="then update the rows in the database"):
            shop.read()
        assert ("size", "bigint") in [it[:2] for it in shop.sql("DESCRIBE revenue")]

        database.query("UPDATE shops SET size = size")
        assert (shop.read(), shop.warnings) == ([(2**40, 1000)], "")


def test_the_reader_of_another_owner_follows_and_stays_hidden() -> None:
    site = Platform()
    define = "CREATE OR REPLACE MATERIALIZED VIEW shop.prices AS SELECT 2::{} AS price"
    site.query("ada", "CREATE SCHEMA shop")
    site.query("ada", define.format("int"))
    site.query("admin", "CREATE TABLE secret (n int PRIMARY KEY)")
    site.query("admin", "INSERT INTO secret VALUES (3)")
    site.query(
        "admin", "CREATE MATERIALIZED VIEW costs AS SELECT price * n FROM shop.prices, secret"
    )

    with pytest.raises(psycopg.Error, match=r"^a view of another owner cannot follow"):
        site.query("ada", define.format("text"))
    site.query("ada", define.format("numeric / 4"))
    site.query("admin", "FLUSH costs")
    assert site.query("admin", "TABLE costs") == [(Decimal("1.5"),)]
