"""Materialized views change after their input has expired. PostgreSQL has kept all rows."""

import json
import random
import re
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import count

import psycopg
import pytest
from history_fixtures import expire, latest_records
from subscriber import with_warnings
from team_platform import Platform

from suitekit.processes import kill
from suitekit.servers import Dev, Server, SqlServer, until

NUMBERS = count()
TOTALS = "SELECT city, sum(amount) AS total, count(*) AS n FROM {} GROUP BY city"


class Sales:
    """A source and its view, and the same rows in PostgreSQL."""

    def __init__(self, dev: Dev, postgres: Server, server: Server | None = None) -> None:
        self.dev = dev
        self.postgres = postgres
        self.server = server or dev
        self.name = f"sales{next(NUMBERS)}"
        self.view = f"{self.name}_view"
        self.text = ""

        dev.command("topic", "create", self.name, "--partitions", 2)
        self.server.query(f"CREATE SOURCE {self.name} (city text, amount int) FROM KAFKA")
        postgres.query(f"CREATE TABLE {self.name} (city text, amount bigint)")
        self.add(("Bern", 20), ("Bern", 20), ("Bern", 7), ("Oslo", 5), (None, 3))

    def add(self, *rows: tuple[str | None, int]) -> None:
        self.dev.produce(self.name, (json.dumps({"city": c, "amount": a}) for c, a in rows))
        self.postgres.query(
            f"INSERT INTO {self.name} SELECT * FROM unnest(%s::text[], %s::bigint[])",
            [list(column) for column in zip(*rows, strict=True)],
        )

    def define(self, query: str, options: str = "partitions = 1") -> str:
        """Returns the warnings."""
        text = query.format(self.name)
        statement = f"CREATE OR REPLACE MATERIALIZED VIEW {self.view} WITH ({options}) AS {text}"
        _, warnings = with_warnings(self.server, statement)
        self.text = text
        return warnings

    def age(self) -> None:
        # A view with a failing row has read all records too.
        with suppress(psycopg.errors.DivisionByZero):
            self.server.query(f"FLUSH {self.view}")
        expire(self.dev, self.name)

    def rows(self) -> Counter:
        self.server.query(f"FLUSH {self.view}")
        return Counter(self.server.query(f"TABLE {self.view}"))

    def check(self) -> None:
        expected = Counter(self.postgres.query(self.text))
        assert self.rows() == expected
        assert len(latest_records(self.dev, self.view)) == expected.total()


@pytest.fixture
def sales(dev: Dev, postgres: Server) -> Sales:
    return Sales(dev, postgres)


@pytest.mark.parametrize("partitions", [1, 3])
def test_the_last_projection_changes(sales: Sales, partitions: int) -> None:
    options = f"partitions = {partitions}"
    sales.define(TOTALS, options)
    for query in [
        "SELECT city, sum(amount) AS total, count(*) AS n, upper(city) FROM {} GROUP BY city",
        "SELECT city AS town, round(sum(amount) / 3.0, 2), count(*) FROM {} GROUP BY city",
        "SELECT city, avg(amount), count(*) FROM {} GROUP BY city HAVING count(*) > 2",
        TOTALS,
    ]:
        sales.age()
        sales.define(query, options)
        sales.check()
        sales.add(("Oslo", 11), ("Rome", 2))
        sales.check()


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("SELECT sum(amount) FROM {}", "SELECT sum(amount) * 2 AS twice FROM {}"),
        ("SELECT city, amount FROM {}", "SELECT city AS town, amount AS price FROM {}"),
        ("SELECT count(*) FROM {} GROUP BY city", "SELECT count(*) % 2 FROM {} GROUP BY city"),
        ("SELECT max(amount) FROM {} GROUP BY city", "SELECT city, max(amount) FROM {} GROUP BY 1"),
        (
            "SELECT city, 6 / (count(*) - 1) AS x FROM {} GROUP BY city",
            "SELECT city, 6 / nullif(count(*) - 1, 0) AS x FROM {} GROUP BY city",
        ),
    ],
    ids=["one row", "names", "no key", "new key", "error"],
)
def test_other_shapes_change(sales: Sales, before: str, after: str) -> None:
    sales.define(before)
    sales.age()
    sales.define(after)
    sales.check()
    sales.add(("Bern", 20), ("Oslo", 1))
    sales.check()


PAIRS = "FROM {0} a JOIN {0} b USING (city)"
OUTER = "FROM {0} a LEFT JOIN {0} b ON a.city = b.city AND a.amount < b.amount"
BEST = "FROM {} ORDER BY amount DESC, city LIMIT 3"
SUCCESSIONS = {
    "join": [
        f"a.amount * b.amount {PAIRS}",
        f"city, a.amount - b.amount {PAIRS}",
        f"b.amount {PAIRS} WHERE a.amount > 5",
    ],
    "outer join": [
        f"a.*, b.amount AS more {OUTER}",
        f"upper(a.city), b.amount - a.amount {OUTER}",
        f"upper(a.city) {OUTER}",
    ],
    "top": [f"city {BEST}", f"amount + 1, lower(city) {BEST}"],
    "distinct": [
        "DISTINCT city, amount FROM {}",
        "DISTINCT amount, city FROM {}",
        "amount % 2 FROM (SELECT DISTINCT city, amount FROM {}) d",
    ],
    "aggregates": [
        TOTALS.removeprefix("SELECT"),
        "count(*) FROM {} GROUP BY city",
        "count(*), sum(amount), city FROM {} GROUP BY city",
    ],
    "filter": [
        "* FROM {} WHERE amount > 3",
        "amount * 2, city FROM {} WHERE amount > 3",
        "amount * 2 + 1 FROM {} WHERE amount > 3 AND city <> 'Rome'",
    ],
}


@pytest.mark.parametrize("partitions", [1, 3])
@pytest.mark.parametrize("shape", SUCCESSIONS)
def test_a_projection_changes_after_any_operator(sales: Sales, shape: str, partitions: int) -> None:
    for round_number, query in enumerate(SUCCESSIONS[shape]):
        sales.define(f"SELECT {query}", f"partitions = {partitions}")
        sales.check()
        sales.add(("Oslo", 21 + round_number), ("Rome", 4), (None, 9))
        sales.check()
        sales.age()

    records = sales.dev.command("consume", sales.view, "-e")
    sales.define(sales.text, f"partitions = {partitions}")
    sales.define(sales.text, f"partitions = {partitions}, on_error = 'skip'")
    assert len(sales.dev.command("consume", sales.view, "-e")) == len(records)
    sales.check()


@pytest.mark.parametrize(
    "guarded",
    [
        "100 / amount FROM {} WHERE amount <> 0",
        "CASE WHEN amount <> 0 THEN 100 / amount END FROM {}",
    ],
)
def test_a_new_condition_guards_an_old_expression(sales: Sales, guarded: str) -> None:
    sales.define("SELECT amount, 100 / amount FROM {}")
    sales.age()
    assert "still computes" not in sales.define(f"SELECT amount, {guarded}")
    sales.add(("Bern", 0))
    sales.check()


@pytest.mark.parametrize(
    ("template", "guard"),
    [
        ("SELECT city, 100 / amount FROM {} #", "WHERE city <> 'Rome'"),
        ("SELECT amount FROM {} WHERE # 100 / amount > 1", "amount <> 0 AND"),
    ],
)
def test_a_condition_that_cannot_guard_is_announced(
    sales: Sales, template: str, guard: str
) -> None:
    sales.define(template.replace("#", ""))
    sales.age()
    assert "still computes" in sales.define(template.replace("#", guard))
    sales.check()


@pytest.mark.parametrize("rest", ["FROM {} a", OUTER], ids=["stream", "outer join"])
@pytest.mark.parametrize("options", ["partitions = 2", "on_error = 'skip'"])
def test_a_mistaken_expression_costs_no_history(sales: Sales, rest: str, options: str) -> None:
    sales.define(f"SELECT a.city {rest}", options)
    sales.age()
    with pytest.raises(psycopg.errors.InvalidTextRepresentation, match="would be lost"):
        sales.define(f"SELECT a.city, a.city::int AS code {rest}", options)
    sales.check()

    sales.dev.query(f"DROP MATERIALIZED VIEW {sales.view}")
    sales.define(f"SELECT a.city, length(a.city) AS code {rest}", options)
    sales.check()


def test_a_removed_expression_no_longer_fails(sales: Sales) -> None:
    sales.define("SELECT city, 100 / amount FROM {}")
    sales.age()
    sales.text = f"SELECT city FROM {sales.name}"
    replace = f"CREATE OR REPLACE MATERIALIZED VIEW {sales.view} AS {sales.text}"
    assert "cannot be undone" in with_warnings(sales.dev, replace)[1]
    sales.add(("Bern", 0))
    sales.check()
    with pytest.raises(psycopg.Error, match="offsets are deleted"):
        sales.define("SELECT city, amount FROM {}")


@pytest.mark.parametrize("options", ["family = true", "partitions = 2"])
def test_the_kept_rows_of_a_table_get_another_projection(dev: Dev, options: str) -> None:
    table = f"stock{next(NUMBERS)}"
    dev.create("TABLE", table, "id INT PRIMARY KEY, n INT, unread INT", 2)
    dev.query(f"INSERT INTO {table} VALUES (1, 10, 0), (2, 20, 0), (3, 0, 0)")
    define = f"CREATE OR REPLACE MATERIALIZED VIEW {table}_view WITH ({options}) AS SELECT"
    dev.query(f"{define} id / n FROM {table}")
    dev.command("topic", "alter", table, "--config", "cleanup.policy=compact,delete")
    expire(dev, table)

    dev.query(f"{define} n FROM {table}")
    dev.query(f"{define} id, n + 1 AS m FROM {table} WHERE id > 1")
    dev.query(f"ALTER MATERIALIZED VIEW {table}_view SET (format = 'avro', on_error = 'skip')")
    with pytest.raises(psycopg.Error, match="offsets are deleted"):
        dev.query(f"{define} unread FROM {table}")

    dev.query(f"INSERT INTO {table} VALUES (2, 30, 0)")
    dev.query(f"FLUSH {table}_view")
    assert with_warnings(dev, f"TABLE {table}_view") == ([(2, 31), (3, 1)], "")


@pytest.mark.parametrize("family", ["true", "false"])
def test_a_member_takes_the_edits_of_a_view_that_runs_alone(dev: Dev, family: str) -> None:
    source = f"parts{next(NUMBERS)}"
    dev.command("topic", "create", source, "--partitions", 1, "--config=cleanup.policy=compact")
    declare = f"CREATE OR REPLACE SOURCE {source} (id int PRIMARY KEY, {{}}) FROM KAFKA"
    define = f"""CREATE OR REPLACE MATERIALIZED VIEW {source}_view WITH (history = 'keep', {{}})
        AS SELECT {{}} FROM {source}"""
    stays = f"family = {family}"

    def write(key: int, n: int) -> None:
        dev.produce(source, [f"{key}|{json.dumps({'id': key, 'n': n, 'm': 7})}"], "-K", "|")
        dev.query(f"FLUSH {source}_view")

    dev.query(declare.format("n int"))
    dev.query(define.format(stays, "id, n"))
    write(1, 10)
    write(2, 20)
    dev.command("topic", "alter", source, "--config", "cleanup.policy=compact,delete")
    expire(dev, source)

    dev.query(declare.format("n int, m int"))
    dev.query(define.format(stays, "id, n * 2 AS n"))
    write(2, 30)
    assert with_warnings(dev, f"TABLE {source}_view ORDER BY 1")[0] == [(1, 20), (2, 60)]

    with pytest.raises(psycopg.Error, match="'keep' cannot apply"):
        dev.query(define.format(stays, "id, m"))
    if family == "true":
        dev.query(declare.format("m int, n int"))
        dev.query(define.format(stays, "sum(n), count(*)"))
        write(1, 5)
        assert dev.query(f"TABLE {source}_view") == [(35, 2)]
        with pytest.raises(psycopg.Error, match="must stay there, without family = false"):
            dev.query(define.format("family = false", "sum(n)"))


@pytest.mark.parametrize("query", [TOTALS, "SELECT * FROM {}"], ids=["key", "copies"])
def test_the_topic_gets_another_format(sales: Sales, query: str) -> None:
    sales.define(query)
    in_json = latest_records(sales.dev, sales.view)
    sales.age()

    sales.dev.query(f"ALTER MATERIALIZED VIEW {sales.view} SET (format = 'avro')")
    sales.check()
    in_avro = latest_records(sales.dev, sales.view)
    assert all(key[0] == value[0] == 0 for key, value in in_avro.items())

    sales.dev.query(f"ALTER MATERIALIZED VIEW {sales.view} SET (format = 'json')")
    assert latest_records(sales.dev, sales.view) == in_json


def test_what_needs_the_records_is_refused(sales: Sales) -> None:
    sales.define(TOTALS)
    sales.age()
    for query, options in [
        (TOTALS.replace("GROUP", "WHERE amount > 5 GROUP"), "partitions = 1"),
        (TOTALS.replace("sum(amount)", "sum(amount + 1)"), "partitions = 1"),
        (TOTALS.replace("sum(", "max("), "partitions = 1"),
        (TOTALS, "partitions = 2"),
    ]:
        with pytest.raises(psycopg.Error, match="5 of its offsets are deleted"):
            sales.define(query, options)
    sales.check()


def test_a_dropped_view_resumes_with_another_projection_below_a_new_reader(sales: Sales) -> None:
    sales.define(TOTALS)
    sales.age()
    sales.dev.query(f"DROP MATERIALIZED VIEW {sales.view}")
    sales.add(("Bern", 100))

    sales.define(TOTALS.replace("AS total", "* 2 AS total"))
    sales.dev.query(f"CREATE MATERIALIZED VIEW overall AS SELECT sum(total) FROM {sales.view}")
    sales.check()
    assert sales.dev.query("TABLE overall") == [(310,)]

    sales.define(TOTALS.replace("AS n", "AS n, lower(city)"))
    sales.dev.query("FLUSH overall")
    assert sales.dev.query("TABLE overall") == [(155,)]


def test_an_error_names_its_record_which_can_be_skipped(sales: Sales) -> None:
    alter = f"ALTER MATERIALIZED VIEW {sales.view}"
    sales.define("SELECT city, sum(100 / amount) FROM {} GROUP BY city")
    sales.dev.produce(sales.name, ['{"city": "Bern", "amount": 0}'] * 2)
    places = sales.dev.query(f"SELECT rowpartition, rowoffset FROM {sales.name} WHERE amount = 0")
    first, second = sorted(f"{sales.name}-{partition}@{offset}" for partition, offset in places)
    sales.age()

    with pytest.raises(psycopg.errors.DivisionByZero, match=f"SKIP RECORD '{first}'"):
        sales.rows()
    with pytest.raises(psycopg.Error, match="TOPIC-PARTITION@OFFSET"):
        sales.dev.query(f"{alter} SKIP RECORD 'seven'")
    sales.dev.query(f"{alter} SKIP RECORD '{first}'")
    sales.dev.query(f"{alter} SET (on_error = 'skip')")
    sales.check()

    sales.dev.query(f"{alter} SET (on_error = 'fail')")
    with pytest.raises(psycopg.errors.DivisionByZero, match=second):
        sales.rows()
    sales.dev.query(f"{alter} SKIP RECORD '{second}'")
    sales.add(("Bern", 50))
    sales.check()

    warnings = []
    with sales.dev.connect() as connection:
        connection.add_notice_handler(lambda notice: warnings.append(notice.message_primary))
        connection.execute(f"TABLE {sales.view}")
    assert first in str(warnings)


@pytest.mark.parametrize(
    ("query", "culprit"),
    [
        ("SELECT city, count(*) / (min(amount) - 5) FROM {} GROUP BY city", "group (city = '{}')"),
        (f"SELECT city, 99 / (a.amount + b.amount - 10) {PAIRS}", "row (city = '{}', amount = 5"),
    ],
    ids=["aggregate", "join"],
)
def test_a_later_error_names_its_row(sales: Sales, query: str, culprit: str) -> None:
    def skip(city: str) -> None:
        with pytest.raises(psycopg.errors.DivisionByZero) as caught:
            sales.rows()
        assert culprit.format(city) in str(caught.value)
        remedy = re.search(r"SKIP RECORD '[^']*'", str(caught.value))[0]
        sales.dev.query(f"ALTER MATERIALIZED VIEW {sales.view} {remedy}")

        sales.add((city, 5), ("Bern", 8))
        sales.postgres.query(f"DELETE FROM {sales.name} WHERE city = %s", [city])
        sales.check()

    sales.define(query, "partitions = 2")
    sales.age()
    skip("Oslo")
    sales.add(("Rome", 5))
    skip("Rome")
    assert "division by zero" in with_warnings(sales.dev, f"TABLE {sales.view}")[1]


def test_an_id_skips_just_its_row_in_a_view_with_relatives(dev: Dev) -> None:
    dev.query("CREATE TABLE tagged (id int PRIMARY KEY, tags text[], n int)")
    dev.query("INSERT INTO tagged VALUES (1, '{a b}', 0), (2, '{a,b}', 0), (3, '{}', 1)")
    dev.query("CREATE TABLE chosen (id int PRIMARY KEY)")
    dev.query("INSERT INTO chosen VALUES (1), (2), (3)")
    for number in range(4):
        dev.query(f"""CREATE MATERIALIZED VIEW ratios{number} AS
            SELECT {number} / sum(n) FROM tagged JOIN chosen USING (id) GROUP BY tags""")

    for _ in range(2):
        with pytest.raises(psycopg.errors.DivisionByZero, match=r"tags = \['a") as caught:
            dev.query("TABLE ratios0")
        remedy = re.search(r"SKIP RECORD '[^']*'", str(caught.value))[0]
        dev.query(f"ALTER MATERIALIZED VIEW ratios0 {remedy}")
    assert dev.query("TABLE ratios0") == [(0,)]


@pytest.mark.parametrize("kind", ["source", "stream"])
def test_a_column_widens(sales: Sales, kind: str) -> None:
    query = "SELECT city, sum(amount * 2), max(amount) FROM {} WHERE amount > 4 GROUP BY city"
    declare = f"CREATE OR REPLACE SOURCE {sales.name} (city text, amount {{}}) FROM KAFKA"
    if kind == "stream":
        sales.dev.query(f"DROP SOURCE {sales.name}")
        declare = (
            f"CREATE OR REPLACE STREAM {sales.name} (city STRING, amount {{}}) "
            f"WITH (KAFKA_TOPIC='{sales.name}', FORMAT='JSON')"
        )
    sales.dev.query(declare.format("int"))
    sales.define(query)
    sales.age()

    sales.dev.query(declare.format("bigint"))
    if kind == "stream":
        sales.define(query)
    sales.add(("Bern", 2**40))
    sales.check()
    with pytest.raises(psycopg.Error, match=r"not upgradeable|offsets are deleted"):
        sales.dev.query(declare.format("int"))


@pytest.mark.parametrize("emit", ["", "EMIT ON WINDOW CLOSE"])
def test_closed_windows_stay(dev: Dev, emit: str) -> None:
    ticks = f"ticks{next(NUMBERS)}"
    daily = f"daily_{ticks}"
    dev.command("topic", "create", ticks, "--partitions", 1)
    dev.query(f"CREATE SOURCE {ticks} (t timestamp, WATERMARK FOR t AS t) FROM KAFKA")
    dev.produce(ticks, (json.dumps({"t": f"2020-01-0{day} 12:00:00"}) for day in (1, 2, 3)))
    define = f"""CREATE OR REPLACE MATERIALIZED VIEW {daily} AS SELECT window_start, {{}}
        FROM TUMBLE({ticks}, t, INTERVAL '1 day') GROUP BY window_start {emit}"""
    dev.query(define.format("count(*)"))
    expire(dev, ticks)

    dev.query(define.format("count(*) AS n"))
    dev.query(define.format("count(*) * 2 AS n"))
    with pytest.raises(psycopg.Error, match="offsets are deleted"):
        dev.query(define.format("max(t) AS n"))

    dev.produce(ticks, ['{"t": "2020-01-03 13:00"}', '{"t": "2020-01-04 13:00"}'])
    dev.query(f"FLUSH {daily}")
    counts = [n for (n,) in dev.query(f"SELECT n FROM {daily} ORDER BY window_start")]
    assert counts == ([2, 2, 4] if emit else [2, 2, 4, 2])


@pytest.mark.parametrize(
    ("before", "query"),
    [
        (TOTALS, TOTALS.replace("AS total", "+ 1 AS raised")),
        (TOTALS, "SELECT sum(amount) + 1 AS raised FROM {} GROUP BY city"),
        ("TABLE {}", "SELECT amount + 1 AS raised FROM {}"),
    ],
    ids=["same groups", "from the state", "from the result"],
)
def test_a_kill_during_the_change_loses_nothing(
    dev: Dev,
    postgres: Server,
    start_sql_server: Callable[..., SqlServer],
    dice: random.Random,
    before: str,
    query: str,
) -> None:
    short = "ksql.streams.session.timeout.ms=6000"
    service = f"killed{next(NUMBERS)}"
    first, second = (
        start_sql_server(dev.addresses["kafka"], short, service=service) for _ in range(2)
    )
    sales = Sales(dev, postgres, first)
    sales.add(*((f"city {it}", dice.randrange(100)) for it in range(8000)))
    sales.define(before, "partitions = 2")
    sales.age()

    with ThreadPoolExecutor() as pool, suppress(psycopg.OperationalError):
        statement = pool.submit(sales.define, query, "partitions = 2")
        until(lambda: "raised" in str(second.query(f"DESCRIBE {sales.view}")))
        for _ in range(dice.randrange(3, 12)):
            sales.add(("Bern", 1))
        kill(first.process)
        statement.result()

    sales.server = second
    sales.text = query.format(sales.name)
    sales.check()
    second.stop()


def test_a_rebuild_does_not_reprice_what_was_looked_up(sales: Sales) -> None:
    sales.dev.query("CREATE TABLE rates (city text PRIMARY KEY, rate int)")
    sales.dev.query("INSERT INTO rates VALUES ('Oslo', 2)")
    query = (
        "SELECT sum(amount * rate) FROM {} JOIN rates FOR SYSTEM_TIME AS OF PROCTIME() USING (city)"
    )
    sales.define(query)
    sales.dev.query("UPDATE rates SET rate = 3")

    with pytest.raises(psycopg.Error, match="looked up rows of rates"):
        sales.define(query, "partitions = 2")
    sales.define(query, "on_error = 'skip'")
    assert list(sales.rows()) == [(10,)]


def test_a_warning_tells_what_becomes_of_the_history(sales: Sales) -> None:
    sales.define(TOTALS)
    sales.age()
    create = f"CREATE OR REPLACE MATERIALIZED VIEW {sales.view} AS "
    notices = []

    with sales.dev.connect() as session:
        session.add_notice_handler(lambda it: notices.append(it.message_primary))
        session.execute(f"DROP MATERIALIZED VIEW {sales.view}")
        session.execute(create + TOTALS.replace("AS n", "* 2 AS n").format(sales.name))
        assert "keeps the history of the dropped one" in str(notices)

        session.execute("CREATE TABLE other_sales (city text, amount int)")
        with pytest.raises(psycopg.Error, match="earlier result is discarded"):
            session.execute(create + TOTALS.format("other_sales"))

        session.execute("SET mainstem.sql.views.history = discard")
        session.execute(create + TOTALS.format("other_sales"))
        assert "earlier result is discarded" in str(notices)


def test_a_grantee_sees_no_values_of_a_failing_row() -> None:
    site = Platform()
    for statement in [
        "CREATE TABLE wages (name text, hours int)",
        "INSERT INTO wages VALUES ('Grace', 0)",
        "CREATE MATERIALIZED VIEW rates AS SELECT 100 / sum(hours) FROM wages GROUP BY name",
        "GRANT SELECT ON rates TO ada",
    ]:
        site.query("admin", statement)

    for user in ["admin", "ada"]:
        with pytest.raises(psycopg.errors.DivisionByZero) as caught:
            site.query(user, "TABLE rates")
        assert ("Grace" in str(caught.value)) == (user == "admin")
