"""Only a real loss is refused, each hint works, and migrations leave no view wrong or stopped."""

import json
import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from pathlib import Path

import psycopg
import pytest
from history_fixtures import expire
from subscriber import Subscriber
from test_deployments import Deployment
from test_edits import COLUMNS, COUNTED, JOINED, TOTALS, Shop

from suitekit.processes import CommandError
from suitekit.servers import Dev, Server, start_postgres
from suitekit.waiting import until


@pytest.fixture
def shop(dev: Dev) -> Shop:
    return Shop(dev)


def hint_of(shop: Shop, statement: str) -> str:
    with pytest.raises(psycopg.errors.ObjectNotInPrerequisiteState) as refusal:
        shop.sql(statement)
    return refusal.value.diag.message_hint


class TestRecentEvents:
    @pytest.fixture
    def shop(self, dev: Dev) -> Shop:
        return Shop(dev, "shop int, amount int, t timestamptz, ms bigint")

    @staticmethod
    def sell(shop: Shop, amount: int, hours_ago: float) -> None:
        time = datetime.now(UTC) - timedelta(hours=hours_ago)
        sale = {"shop": 1, "amount": amount, "t": str(time), "ms": int(1000 * time.timestamp())}
        shop.dev.produce(shop.topic, [json.dumps(sale)])

    @pytest.mark.parametrize(
        "rest",
        [
            "sales WHERE t > now() - interval '1 hour'",
            "sales WHERE amount > 0 AND now() - t < interval '1 day'",
            "sales WHERE t BETWEEN now() - interval '2 days' AND now()",
            "sales WHERE t::date >= current_date - 1",
            "sales WHERE to_timestamp(ms / 1000) > date_trunc('day', now()) - interval '1 day'",
            "sales WHERE ms > (extract(epoch FROM now()) * 1000)::bigint - 3600000",
            f"{JOINED} WHERE t > now() - interval '1 hour'",
        ],
    )
    def test_events_that_are_too_old_stop_no_edit(self, shop: Shop, rest: str) -> None:
        shop.sql("CREATE TABLE shops (id int PRIMARY KEY); INSERT INTO shops VALUES (1)")
        self.sell(shop, 1000, hours_ago=8 * 24)
        shop.define(f"SELECT count(*) FROM {rest}")
        expire(shop.dev, shop.topic)
        self.sell(shop, 7, hours_ago=0.1)
        shop.read()

        for columns in ["count(*), max(amount)", "count(*), sum(amount)"]:
            shop.define(f"SELECT {columns} FROM {rest}")
            assert (shop.read(), shop.warnings) == ([(1, 7)], "")

    def test_events_that_a_query_needs_are_a_loss(self, shop: Shop) -> None:
        recent = "SELECT {} FROM sales WHERE {} AND t > now() - interval '{} hours'".format
        self.sell(shop, -5, hours_ago=30)
        shop.define(recent("count(*)", "amount > 0", 40))
        expire(shop.dev, shop.topic)

        for _ in range(2):
            for query in [recent("max(amount)", "true", 31), "SELECT count(*) FROM sales"]:
                with pytest.raises(psycopg.Error, match="no longer has"):
                    shop.define(query)
            # The next generation never reads that event, and still knows of it.
            shop.define(recent("max(amount)", "true", 29), "WITH (partitions = 2)")

        self.sell(shop, 7, hours_ago=-1)
        shop.read()
        expire(shop.dev, shop.topic)
        with pytest.raises(psycopg.Error, match="no longer has"):
            shop.define(recent("min(amount)", "true", 1))


class TestTimeZones:
    @pytest.mark.parametrize("zone", ["Europe/Berlin", "Etc/UTC"])
    def test_a_zone_that_the_plan_does_not_use_stops_nothing(self, dev: Dev, zone: str) -> None:
        shop = Shop(dev, COLUMNS.replace("timestamp", "timestamptz"))
        query = (
            "SELECT shop, sum(amount){} FROM sales WHERE t < now() - interval '1 hour' GROUP BY 1"
        )
        shop.define(query.format(""), name="timed")
        shop.age(TOTALS, others=["timed"])

        shop.sql(f"SET TIME ZONE '{zone}'")
        shop.define(query.format(" * 2"), name="timed")
        shop.define(TOTALS)
        shop.define(TOTALS.replace(" FROM", " * 2 AS sum FROM"))
        assert shop.read() == shop.read("timed") == [(1, 2000), (2, 100)]
        shop.define(COUNTED, "WITH (history = 'keep')")
        assert shop.read() == [(1, 1000, 0), (2, 50, 0)]

    def test_an_edit_keeps_the_zone_unless_its_session_sets_one(self, dev: Dev) -> None:
        daily = """CREATE OR REPLACE MATERIALIZED VIEW evening_days AS
            SELECT at::date::text AS day, count(*) * {} AS n FROM evenings GROUP BY 1""".format
        dev.query("CREATE TABLE evenings (at timestamptz)")
        dev.query("INSERT INTO evenings VALUES ('2026-01-30 23:00Z')")

        dev.psql("SET TIME ZONE 'Asia/Tokyo'", daily(1))
        dev.psql(daily(2))
        assert dev.query("TABLE evening_days") == [("2026-01-31", 2)]

        dev.psql("SET TIME ZONE 'UTC'", daily(3))
        assert dev.query("TABLE evening_days") == [("2026-01-30", 3)]

    def test_the_hint_names_a_zone_that_it_uses(self, dev: Dev) -> None:
        shop = Shop(dev, COLUMNS.replace("timestamp", "timestamptz"))
        daily = "CREATE OR REPLACE MATERIALIZED VIEW revenue AS SELECT t::date, count(*){} FROM sales GROUP BY 1"
        shop.age(daily.format("").split(" AS ", 1)[1])
        shop.sql("SET TIME ZONE 'Etc/UTC'")
        shop.sql(daily.format(" + 1"))

        shop.sql("SET TIME ZONE 'Asia/Tokyo'")
        shop.sql(
            re.search("first run (SET TIME ZONE '.*')", hint_of(shop, daily.format(" AS n")))[1]
        )
        shop.sql(daily.format(" AS n"))
        assert shop.read(columns="n") == [(1,), (1,)]


class TestUnreadColumns:
    def test_a_table_drops_and_renames_what_no_view_reads(self, shop: Shop) -> None:
        shop.sql("CREATE TABLE shops (id int PRIMARY KEY, amount int, email text, size int, x int)")
        shop.sql("INSERT INTO shops VALUES (1, 2, 'ada', 3, 4)")
        shop.sql("CREATE VIEW sized AS SELECT id, size FROM shops")
        shop.define("SELECT sum(size) FROM sized", name="sizes")
        query = f"SELECT size, sum(sales.amount){{}} FROM {JOINED} GROUP BY 1"
        shop.age(query.format(", max(email)"))
        shop.define(query.format(""))

        shop.sql("ALTER TABLE shops DROP COLUMN amount, DROP COLUMN email")
        shop.sql("ALTER TABLE shops RENAME x TO y")
        shop.sql("ALTER TABLE shops ADD email int")
        shop.sql("UPDATE shops SET size = 5, email = 9")
        shop.define(query.format(" + 1"))
        assert (shop.read(), shop.read("sizes")) == ([(5, 1001)], [(5,)])
        assert shop.sql("TABLE sized") == [(1, 5)]

    @pytest.mark.parametrize(
        "query",
        [
            "TABLE t",
            "SELECT a FROM t WHERE b > 0",
            "SELECT a FROM t ORDER BY b",
            "SELECT a FROM (SELECT a, b FROM t) s",
            "SELECT count(*) FROM (SELECT DISTINCT * FROM t) s",
            "SELECT count(*) FROM (TABLE t UNION TABLE t) s",
            "SELECT to_json(t) FROM t",
            "SELECT x.a FROM t x NATURAL JOIN t y",
            "SELECT q FROM t x (p, q)",
            "SELECT (SELECT max(b) FROM t)",
            "WITH s AS (SELECT b FROM t) SELECT max(b) FROM s",
        ],
    )
    def test_a_column_that_a_query_depends_on_stays(self, shop: Shop, query: str) -> None:
        shop.sql(f"CREATE TABLE t (b int, a int, c int); CREATE VIEW {shop.schema}.v AS {query}")
        with pytest.raises(psycopg.errors.DependentObjectsStillExist):
            shop.sql("ALTER TABLE t DROP COLUMN b")


class TestHints:
    def test_a_lookup_without_events_has_nothing_to_lose(self, shop: Shop) -> None:
        shop.sql("CREATE TABLE shops (id int PRIMARY KEY, city text)")
        query = "SELECT {} FROM sales JOIN shops FOR SYSTEM_TIME AS OF PROCTIME() ON id = shop"
        shop.define(query.format("count(*)"))
        shop.sql("INSERT INTO shops VALUES (1, 'Bern')")
        shop.define(query.format("max(city)"))
        shop.sell(1, 5)
        assert shop.read() == [("Bern",)]

    @pytest.mark.parametrize("partitions", [1, 2])
    def test_a_lookup_keeps_its_past_and_takes_another_column(
        self, dev: Dev, partitions: int
    ) -> None:
        def define(columns: str, options: str = "") -> None:
            query = f"""SELECT shop, sum(amount * rate) AS fees{columns} FROM sales
                JOIN rates FOR SYSTEM_TIME AS OF PROCTIME() ON id = shop GROUP BY shop"""
            shop.define(query, f"WITH (partitions = {partitions}{options})")

        # The further column comes before the key of the lookup.
        shop = Shop(dev, "t timestamp, shop int, amount int")
        shop.sql("CREATE TABLE rates (id int PRIMARY KEY, rate int)")
        shop.sql("INSERT INTO rates VALUES (1, 2)")
        shop.sell(1, 100)
        define("")
        shop.sql("INSERT INTO rates VALUES (2, 3)")

        define(", count(*)")
        assert shop.read() == [(1, 200, 1)]
        shop.sql("UPDATE rates SET rate = 5")

        define(", max(t) AS latest", ", history = 'keep'")
        assert shop.read() == [(1, 200, None)]
        shop.sell(1, 1, day=3)
        assert shop.read(columns="fees, extract(day FROM latest)") == [(205, 3)]

        define("", ", history = 'keep'")
        shop.sell(1, 1)
        assert shop.read() == [(1, 210)]

    @pytest.mark.parametrize(("choice", "total"), [("keep", 1001), ("discard", 1)])
    @pytest.mark.parametrize("edited", ["view", "plain view", "source", "function"])
    def test_each_choice_works_as_the_hint_says(
        self, shop: Shop, edited: str, choice: str, total: int
    ) -> None:
        function = f"CREATE OR REPLACE FUNCTION {shop.schema}_net(n int) RETURNS int RETURN n"
        plain = f"CREATE OR REPLACE VIEW {shop.schema}.paid AS SELECT shop, amount FROM sales"
        query = f"SELECT sum({shop.schema}_net(amount)) FROM paid WHERE shop = 1"
        shop.sql(function)
        shop.sql(plain)
        shop.age(query)

        statement = {
            "view": f"CREATE OR REPLACE MATERIALIZED VIEW revenue AS {query} AND amount > 0",
            "plain view": f"{plain} WHERE amount > 0",
            "source": f"CREATE OR REPLACE SOURCE sales ({COLUMNS}, WATERMARK FOR t AS t) FROM KAFKA",
            "function": f"{function} * 1",
        }[edited]

        hint = hint_of(shop, statement)
        assert ("first run" in hint) == (edited != "view")
        if option := re.search(rf"add (WITH \(history = '{choice}'\))", hint):
            statement = statement.replace(" AS ", f" {option[1]} AS ", 1)
        else:
            shop.sql(re.search(rf"first run (SET \S+ = '{choice}')", hint)[1])
        shop.sql(statement)
        shop.sell(1, 1)
        assert shop.read() == [(total,)]

    def test_a_choice_that_cannot_work_is_replaced(self, shop: Shop) -> None:
        shop.age(TOTALS)
        define = (
            "CREATE OR REPLACE MATERIALIZED VIEW revenue WITH ({}) AS SELECT count(*) FROM sales"
        )
        hint = hint_of(shop, define.format("history = 'keep'"))
        shop.sql(define.format(re.search("write (.*) in the place of", hint)[1]))
        assert shop.read() == [(0,)]

    def test_a_file_is_told_only_the_flags_that_work(self, shop: Shop, tmp_path: Path) -> None:
        query = TOTALS.replace("sales", f"{shop.schema}.sales")
        shop.age(query)
        text = f"CREATE MATERIALIZED VIEW {shop.schema}.revenue AS {query};"
        file = Deployment(shop.dev.addresses["sql"], tmp_path / "flags.sql", text)

        for old, new, choice, rows in [
            (" FROM", ", count(amount) FROM", "keep", [(1, 1000, 0), (2, 50, 0)]),
            ("SELECT shop", "SELECT shop % 2 AS shop", "discard", []),
        ]:
            file.edit(old, new)
            with pytest.raises(CommandError) as refusal:
                file.run("apply")
            assert re.search(r"--history (\w+)", str(refusal.value))[1] == choice
            file.apply("--history", choice)
            assert shop.read() == rows


def test_discarding_a_history_accepts_no_other_loss(shop: Shop, tmp_path: Path) -> None:
    text = f"CREATE TABLE {shop.schema}.notes (id int PRIMARY KEY, note text);"
    file = Deployment(shop.dev.addresses["sql"], tmp_path / "notes.sql", text)
    file.apply()
    shop.sql("INSERT INTO notes VALUES (1, 'kept')")

    file.edit(", note text", "")
    with pytest.raises(CommandError, match="needs --accept-loss"):
        file.run("apply", "--prune", "--history", "discard")
    assert shop.sql("TABLE notes") == [(1, "kept")]


def test_a_sink_of_events_waits_for_its_new_threshold(shop: Shop, tmp_path: Path) -> None:
    s = shop.schema
    shop.dev.command("topic", "create", f"{s}-visits")
    text = f"""CREATE SOURCE {s}.visits (shop int) FROM KAFKA (topic = '{s}-visits');
        CREATE MATERIALIZED VIEW {s}.sums AS SELECT shop, sum(amount) / 100 AS total FROM {s}.sales GROUP BY 1;
        CREATE SINK {s}.alerts FROM (SELECT v.shop FROM {s}.visits v
            JOIN {s}.sums FOR SYSTEM_TIME AS OF PROCTIME() t ON t.shop = v.shop WHERE total > 100)
          INTO KAFKA (topic = '{s}-alerts');"""
    shop.sell(1, 500)
    shop.sell(2, 50_000)
    file = Deployment(shop.dev.addresses["sql"], tmp_path / f"{s}.sql", text)
    file.apply()
    shop.sql("FLUSH")

    file.edit(" / 100", " / 1")
    file.edit("> 100", "> 10000")
    visit_count = 0
    with ThreadPoolExecutor() as pool:
        applied = pool.submit(file.run, "apply")
        while not applied.done():
            shop.dev.produce(f"{s}-visits", ['{"shop": 1}', '{"shop": 2}'])
            visit_count += 1
        applied.result()

    shop.sql("FLUSH alerts")
    assert shop.sql(f'SELECT shop FROM topics."{s}-alerts"') == visit_count * [(2,)]


@pytest.mark.parametrize("has_history", [False, True], ids=["rebuilt", "in place"])
def test_a_new_unit_raises_no_alert(shop: Shop, tmp_path: Path, has_history: bool) -> None:
    url, s = shop.dev.addresses["sql"].rstrip("/"), shop.schema
    alert = f"INTO HTTP (url = '{url}/sources/{s}.inbox', send = 'new_rows')"
    text = f"""CREATE SOURCE {s}.inbox (shop int) FROM WEBHOOK;
        CREATE MATERIALIZED VIEW {s}.sums AS SELECT shop, sum(amount) / 100 AS total FROM {s}.sales GROUP BY 1;
        CREATE MATERIALIZED VIEW {s}.passed AS TABLE {s}.sums;
        CREATE MATERIALIZED VIEW {s}.large AS SELECT shop FROM {s}.sums WHERE total > 100;
        CREATE MATERIALIZED VIEW {s}.far AS SELECT shop FROM {s}.passed WHERE total > 100;
        CREATE VIEW {s}.chosen AS SELECT shop FROM {s}.sums WHERE total > 100;
        CREATE MATERIALIZED VIEW {s}.stored AS TABLE {s}.chosen;
        CREATE MATERIALIZED VIEW {s}.joined AS SELECT shop FROM {s}.sales JOIN {s}.sums USING (shop)
          GROUP BY 1 HAVING max(total) > 100;
        CREATE SINK {s}.own FROM (SELECT shop FROM {s}.sums WHERE total > 100) {alert};"""
    views = ["large", "far", "stored", "joined"]
    text += "".join(f"CREATE SINK {s}.{it}_alert FROM {s}.{it} {alert};" for it in views)
    file = Deployment(url, tmp_path / f"{s}.sql", text)
    file.apply()

    def raise_alert(shops: list[int]) -> None:
        shop.sell(shops[-1], 50_000)
        until("new rows arrive", lambda: shop.sql("TABLE inbox").count((shops[-1],)) >= 5)
        assert shop.sql("TABLE inbox") == sorted(5 * [(it,) for it in shops], key=str)

    shop.dev.produce(shop.topic, [json.dumps({"shop": it, "amount": 500}) for it in range(20)])
    raise_alert([100])
    if has_history:
        shop.sql("FLUSH")
        expire(shop.dev, shop.topic)

    file.edit(" / 100", " / 1")
    file.edit("> 100", "> 10000")
    file.apply()
    raise_alert([100, 101])
    assert shop.warnings == ""


class TestMigrations:
    @pytest.fixture
    def database(self, shop: Shop) -> Iterator[Server]:
        database = start_postgres("-c", "wal_level=logical")
        database.query("""
            CREATE TABLE shops (id int PRIMARY KEY, size int, rate numeric(8, 2), note text);
            INSERT INTO shops VALUES (1, 5, 1.5), (2, 3, 2), (3, 0, 0);""")
        shop.sql(f"CREATE SOURCE {shop.schema}db FROM POSTGRES (url = '{database.url}')")
        shop.sql(f"SET search_path = {shop.schema}, {shop.schema}db")
        yield database
        shop.sql(f"DROP SOURCE {shop.schema}db CASCADE")
        database.stop()

    @staticmethod
    def expected(database: Server, query: str) -> list[tuple]:
        sales = "WITH sales (shop, amount) AS (VALUES (1, 1000), (2, 50))"
        return sorted(database.query(f"{sales} {query}"), key=str)

    @pytest.mark.parametrize(
        ("migration", "query"),
        [
            ("size TYPE bigint", f"SELECT size << 30 AS n, sum(amount) FROM {JOINED} GROUP BY 1"),
            ("size TYPE bigint", f"SELECT sum(size) / 3 AS n, max(size + 1) FROM {JOINED}"),
            ("rate TYPE numeric(12, 4)", f"SELECT 'at ' || rate AS n, amount FROM {JOINED}"),
        ],
    )
    def test_the_readers_of_an_old_type_are_warned(
        self, shop: Shop, database: Server, migration: str, query: str
    ) -> None:
        shop.age(query)
        shop.define("SELECT n FROM revenue", name="above")
        database.query(f"ALTER TABLE shops ALTER {migration}")
        shop.read("above")
        assert f"repeat the statement of {shop.schema}.revenue with OR REPLACE" in shop.warnings

        define = f"CREATE OR REPLACE MATERIALIZED VIEW revenue AS {query}"
        shop.sql(re.search("first run (SET .* = 'keep')", hint_of(shop, define))[1])
        shop.sql(define)
        assert (shop.read(), shop.warnings) == (self.expected(database, query), "")

    def test_so_are_those_of_a_view_above(self, shop: Shop, database: Server) -> None:
        shop.age(f"SELECT rate, sum(amount) FROM {JOINED} GROUP BY 1")
        shop.define("SELECT rate::text AS label FROM revenue", name="above")
        database.query("ALTER TABLE shops ALTER rate TYPE numeric(12, 4)")
        assert (len(shop.read()), shop.warnings) == (2, "")
        shop.read("above")
        assert 'above still computes with the column "rate" as numeric(8,2)' in shop.warnings

    @pytest.mark.parametrize("decimal", ["numeric", "numeric(9, 2)"])
    def test_integers_become_decimals(self, shop: Shop, database: Server, decimal: str) -> None:
        queries = {
            "groups": f"SELECT size, sum(amount) FROM {JOINED} WHERE size > 0 GROUP BY 1",
            "products": f"SELECT sum(size * amount), max(size / 2) FROM {JOINED}",
            "pairs": f"SELECT size / 2 AS half, amount FROM {JOINED}",
        }
        shop.define("SELECT id, size FROM shops", name="staged")
        shop.define(queries["groups"].replace("shops", "staged"), name="layered")
        for name, query in queries.items():
            shop.define(query, name=name)
        queries["layered"] = queries["groups"]
        shop.age(TOTALS, others=queries)

        for change in [
            f"ALTER TABLE shops ALTER size TYPE {decimal}",
            "UPDATE shops SET size = 2.5 WHERE id = 2",
            "DELETE FROM shops WHERE id = 1",
        ]:
            database.query(change)
            for name, query in queries.items():
                assert (shop.read(name), shop.warnings) == (self.expected(database, query), "")

    def test_a_view_that_cannot_convert_takes_whole_numbers(
        self, shop: Shop, database: Server
    ) -> None:
        shop.age(f"SELECT size, sum(amount) FROM {JOINED} GROUP BY 1", "WITH (partitions = 2)")
        database.query("ALTER TABLE shops ALTER size TYPE numeric(9, 2); UPDATE shops SET size = 7")
        assert shop.read() == [(7, 1050)]
        assert "a value with a fraction will be a failing row" in shop.status()

    def test_a_subscription_outlasts_columns_that_it_does_not_read(
        self, shop: Shop, database: Server
    ) -> None:
        table = f"{shop.schema}db.shops"
        with (
            closing(Subscriber(shop.dev, f"(SELECT id, rate FROM {table} WHERE id = 1)")) as chosen,
            closing(Subscriber(shop.dev, table)) as whole,
        ):
            for rate, migration in enumerate(["ADD extra int DEFAULT 1", "DROP size"], 7):
                database.query(f"ALTER TABLE shops {migration}")
                shop.sql("FLUSH")
                database.query(f"UPDATE shops SET rate = {rate}")
                chosen.reach([(1, Decimal(f"{rate}.00"))])

            database.query("ALTER TABLE shops DROP rate")
            for subscriber in [whole, chosen]:
                with pytest.raises(psycopg.errors.SerializationFailure):
                    subscriber.next_state()
