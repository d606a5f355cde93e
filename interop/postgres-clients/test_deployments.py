"""A file of statements is exported, tested, applied, and run by headless servers."""

import json
import os
import time
from collections.abc import Callable
from pathlib import Path

import psycopg
import pytest
from history_fixtures import expire

from suitekit import waiting
from suitekit.processes import CommandError, kill, run, start
from suitekit.servers import MAINSTEM, Dev, Server, SqlServer, start_postgres, until
from suitekit.waiting import until_matches
from suitekit.web import fetch, http

StartServer = Callable[..., SqlServer]

SHORT_SESSIONS = "ksql.streams.session.timeout.ms=6000"
TOTALS = """SELECT city, sum(shop.net(amount)) AS total, count(*) AS sales
  FROM shop.orders GROUP BY city"""
REPORT = "SELECT city, total, goal FROM shop.totals LEFT JOIN shop.targets USING (city)"
SHARED = """
CREATE SCHEMA shop;
CREATE FUNCTION shop.net(gross int) RETURNS int LANGUAGE sql AS $$SELECT gross - 1$$;
CREATE TABLE shop.targets (city text PRIMARY KEY, goal numeric(8, 2) NOT NULL DEFAULT 10 CHECK (goal > 0));
"""
PIPELINE = f"""{SHARED}
CREATE SOURCE shop.orders (city text, amount int) FROM KAFKA (topic = 'orders');
CREATE SOURCE shop.clicks (t timestamp, WATERMARK FOR t AS t - INTERVAL '5 seconds') FROM WEBHOOK;
CREATE MATERIALIZED VIEW shop.totals WITH (partitions = 2) AS {TOTALS};
CREATE MATERIALIZED VIEW shop.report AS {REPORT};
CREATE MATERIALIZED VIEW shop.daily AS SELECT window_start, count(*)
  FROM TUMBLE(shop.clicks, t, INTERVAL '1 day') GROUP BY window_start EMIT ON WINDOW CLOSE;
CREATE VIEW shop.best (town) AS SELECT city FROM shop.report WHERE total > goal;
CREATE INDEX ON shop.report (total DESC);
GRANT SELECT ON shop.report TO "Group:sales";
COMMENT ON COLUMN shop.report.goal IS 'The year''s';
CREATE SINK shop.delivery FROM shop.report INTO JDBC (url = SECRET 'env:REPORT_URL');
CREATE STREAM visits (page STRING) WITH (KAFKA_TOPIC='visits', PARTITIONS=1, FORMAT='JSON');
CREATE TABLE hits AS SELECT page, COUNT(*) AS n FROM visits GROUP BY page EMIT CHANGES;
"""
TEST = """
--@test: totals meet their goals
RUN SCRIPT 'shop.sql';
INSERT INTO shop.targets VALUES ('Bern', 30);
INSERT INTO shop.orders VALUES ('Bern', 21), ('Bern', 21), ('Oslo', 6);
ASSERT ROWS (TABLE shop.report) VALUES ('Oslo', 5, NULL), ('Bern', 40, 30);
INSERT INTO shop.clicks VALUES ('2020-01-01 10:00');
ASSERT NO ROWS (TABLE shop.daily);
INSERT INTO shop.clicks VALUES ('2020-01-02 10:00');
ASSERT ROWS (TABLE shop.daily) VALUES ('2020-01-01', 1);
INSERT INTO visits VALUES ('home');
ASSERT ROWS (SELECT page, n FROM hits) VALUES ('home', 1);
"""


class Deployment:
    """A file, and the server that it is for."""

    def __init__(self, url: str, path: Path, text: str = "") -> None:
        self.url = url
        self.path = path
        path.write_text(text or run(MAINSTEM, "sql", "export", "--url", url))

    def edit(self, old: str, new: str) -> None:
        text = self.path.read_text()
        assert old in text
        self.path.write_text(text.replace(old, new))

    def run(self, verb: str, *options: str) -> list[str]:
        output = run(MAINSTEM, "sql", verb, self.path, "--url", self.url, "-o", "json", *options)
        return [
            f"{it['action']} {it['object']}{' with loss' if it['loss'] else ''}"
            for it in json.loads(output)["changes"]
        ]

    def apply(self, *options: str) -> list[str]:
        """Also checks that the plan was true, and that a second run finds nothing to do."""
        planned = self.run("plan", *(it for it in options if it != "--accept-loss"))
        done = self.run("apply", *options)
        assert done == planned or planned[-1].startswith("defer")
        assert self.run("apply", *options) == []
        return done


def rows(server: Server, query: str) -> list[tuple]:
    return sorted(server.query(query), key=str)


def command_count(dev: Dev, topic: str) -> int:
    name = f"_confluent-ksql-{topic}"
    return len(dev.command("consume", name, "-e", "-f", r"%o\n").split())


def restart(server: SqlServer) -> None:
    server.stop()
    server.start()


def test_a_pipeline_goes_from_the_prompt_to_two_headless_servers(
    start_dev: Callable[..., Dev], start_sql_server: StartServer, postgres: Server, tmp_path: Path
) -> None:
    postgres.query("CREATE DATABASE laptop")
    os.environ["REPORT_URL"] = postgres.url.removesuffix("postgres") + "laptop"
    laptop = start_dev()
    laptop.command("topic", "create", "orders")
    run(MAINSTEM, "sql", "--url", laptop.addresses["sql"], stdin=PIPELINE)
    file = Deployment(laptop.addresses["sql"], tmp_path / "shop.sql")
    exported = file.path.read_text()
    assert file.run("plan", "--check") == []
    laptop.stop()

    (tmp_path / "test.sql").write_text(TEST)
    assert "passed  totals meet" in run(MAINSTEM, "sql", "test", tmp_path / "test.sql")

    os.environ["REPORT_URL"] = postgres.url
    live = start_dev("log.retention.check.interval.ms=200", "log.initial.task.delay.ms=0")
    settings = [
        f"ksql.queries.file={file.path}",
        f"ksql.connect.url={live.addresses['connect']}",
        SHORT_SESSIONS,
    ]
    first, second = (start_sql_server(live.addresses["kafka"], *settings) for _ in range(2))
    file.url = second.http
    until_matches(lambda: file.run("plan"), [])
    assert run(MAINSTEM, "sql", "export", "--url", second.http) == exported
    for statement in ["DROP VIEW shop.best", "DROP TABLE hits"]:
        with pytest.raises(psycopg.Error, match="takes no others"):
            first.query(statement)

    postgres.query(f"{SHARED} CREATE TABLE shop.orders (city text, amount int)")
    postgres.query(f"CREATE VIEW shop.totals AS {TOTALS}")
    for server in (first, postgres):
        server.query("INSERT INTO shop.targets VALUES ('city 1', 500)")

    def sell_and_compare(amounts: range) -> None:
        sales = [{"city": f"city {it % 7}", "amount": it} for it in amounts]
        live.produce("orders", map(json.dumps, sales))
        postgres.query(
            "INSERT INTO shop.orders SELECT * FROM json_populate_recordset(NULL::shop.orders, %s)",
            [json.dumps(sales)],
        )
        for server in (first, second):
            server.query("FLUSH")
            assert rows(server, "TABLE shop.totals") == rows(postgres, "TABLE shop.totals")
            assert rows(server, "TABLE shop.report") == rows(postgres, REPORT)
        second.query("CHECK SINK shop.delivery")
        assert rows(postgres, "SELECT city, total, goal FROM report") == rows(postgres, REPORT)

    sell_and_compare(range(300))
    live.command("topic", "alter", "orders", "--config", "retention.ms=1")
    # A scan fails if retention overtakes it.
    waiting.until(
        "the orders are deleted",
        lambda: first.query("SELECT count(*) FROM shop.orders") == [(0,)],
        ignoring=(psycopg.errors.SystemError,),
    )
    live.command("topic", "alter", "orders", "--config", "retention.ms=604800000")

    # A server does not start with an edit that needs the deleted records.
    file.edit("GROUP BY city", "WHERE amount > 5 GROUP BY city")
    assert file.run("plan") == ["rebuild materialized view shop.totals with loss"]
    first.stop()
    with pytest.raises(CommandError, match="300 of its offsets are deleted"):
        run(MAINSTEM, "sql", "server", first.home / "settings")

    file.path.write_text(exported)
    edit = ("AS sales", "* 10 AS sales, upper(city) AS label")
    file.edit(*edit)
    file.edit("partitions = '2'", "partitions = 2, on_error = 'skip'")
    file.edit("amount integer", "amount integer, note text")
    file.edit("CREATE VIEW shop.best", "CREATE VIEW shop.winners")
    before = command_count(live, "pair_headless_command_topic")
    first.start()
    sell_and_compare(range(300, 320))
    assert command_count(live, "pair_headless_command_topic") == before

    kill(second.process)
    second.start()
    until_matches(lambda: file.run("plan"), [])
    postgres.query(f"CREATE OR REPLACE VIEW shop.totals AS {TOTALS.replace(*edit)}")
    sell_and_compare(range(320, 340))
    assert first.query("TABLE shop.winners") == first.query("TABLE shop.best") == [("city 1",)]
    assert file.apply("--prune") == ["drop view shop.best"]

    before = command_count(live, "pair_headless_command_topic")
    restart(first)
    sell_and_compare(range(340, 350))
    assert command_count(live, "pair_headless_command_topic") == before
    for server in (first, second, live):
        server.stop()


@pytest.mark.parametrize("expected", ["(1)", "(1), (2)", "(1), (1), (1)"])
def test_a_wrong_assertion_fails(tmp_path: Path, expected: str) -> None:
    (tmp_path / "test.sql").write_text(
        "CREATE TABLE t (n int); INSERT INTO t VALUES (1), (1);"
        f"ASSERT ROWS (TABLE t) VALUES {expected};"
    )
    with pytest.raises(CommandError, match=r'found  \{"n":1\}'):
        run(MAINSTEM, "sql", "test", tmp_path / "test.sql")


def test_records_are_asserted_beside_views(tmp_path: Path) -> None:
    stream = "STREAM s (k STRING KEY, n INT) WITH (KAFKA_TOPIC='s', PARTITIONS=3, FORMAT='AVRO')"
    text = f"""CREATE {stream};
        CREATE TABLE small AS SELECT k, SUM(n) AS total FROM s GROUP BY k HAVING SUM(n) < 9 EMIT CHANGES;
        CREATE MATERIALIZED VIEW sums AS SELECT k, sum(n) AS total FROM s GROUP BY k;
        INSERT INTO s VALUES ('a', 1); INSERT INTO s VALUES ('b', 5);
        INSERT INTO s VALUES ('a', 2); INSERT INTO s VALUES ('a', 7);
        ASSERT {stream};
        ASSERT VALUES small VALUES ('a', 1); ASSERT VALUES small VALUES ('b', 5);
        ASSERT VALUES small VALUES ('a', 3); ASSERT NULL VALUES small (k) KEY ('a');
        ASSERT VALUES sums (k, total) VALUES ('a', 1);"""
    path = tmp_path / "test.sql"
    path.write_text(text)
    run(MAINSTEM, "sql", "test", path)

    path.write_text(f"{text} ASSERT VALUES sums (k, total) VALUES ('b', 6);")
    with pytest.raises(CommandError, match="Expected record does not match"):
        run(MAINSTEM, "sql", "test", path)


def test_edits_pruning_and_losses(dev: Dev, tmp_path: Path) -> None:
    stock = "CREATE TABLE stock (id int PRIMARY KEY, spare text); GRANT SELECT ON stock TO bob;"
    file = Deployment(
        dev.addresses["sql"],
        tmp_path / "edits.sql",
        f"""{stock}
        CREATE SOURCE paid (who text, cents int) FROM KAFKA;
        CREATE MATERIALIZED VIEW sums AS SELECT who, sum(cents) AS total FROM paid GROUP BY who;
        CREATE MATERIALIZED VIEW top AS SELECT max(total) FROM sums;""",
    )
    assert "create topic paid" in file.apply()
    before = command_count(dev, "default__command_topic")
    file.edit("SELECT who, ", "select  who, -- a remark\n")
    assert file.apply() == []
    assert command_count(dev, "default__command_topic") == before

    dev.produce("paid", ['{"who": "ada", "cents": 7}'])
    file.edit("AS total", "AS total, count(*) AS n")
    file.edit("max(total)", "max(total), sum(n)")
    assert file.apply() == [f"rebuild materialized view public.{it}" for it in ("sums", "top")]

    expire(dev, "paid")
    file.edit("cents int", "cents bigint")
    assert "change materialized view public.sums" in file.apply()
    file.edit("total", "amount")
    file.apply()
    dev.produce("paid", [json.dumps({"who": "ada", "cents": 2**40})])
    dev.query("FLUSH top")
    assert dev.query("TABLE top") == [(2**40 + 7, 2)]

    dev.query("CREATE VIEW public.foreign_view AS SELECT amount FROM sums")
    file.edit("amount", "total")
    with pytest.raises(CommandError, match="foreign_view does not fit"):
        file.run("apply", "--prune")
    file.edit("total", "amount")

    file.edit("spare text", "n int DEFAULT 3")
    file.edit("FROM paid", "FROM paid WHERE cents > 0")
    with pytest.raises(CommandError, match="would lose data"):
        file.run("apply")
    assert len(dev.query("DESCRIBE stock")) == 2
    file.apply("--accept-loss")
    assert dev.query("INSERT INTO stock (id) VALUES (1) RETURNING *") == [(1, None, 3)]
    assert file.apply("--prune", "--accept-loss") == ["change table public.stock with loss"]

    file.edit(stock.replace("spare text", "n int DEFAULT 3"), "")
    assert file.apply() == []
    assert file.apply("--prune", "--accept-loss") == [
        "drop grant on public.stock to bob",
        "drop table public.stock with loss",
    ]
    assert dev.query("TABLE foreign_view") == [(2**40,)]


@pytest.mark.parametrize(
    ("statement", "message"),
    [
        ("DROP TABLE early;", "only declares"),
        ("INSERT INTO early VALUES (1);", "only declares"),
        ("CREATE TABLE early (n int);", "twice"),
        ("CREATE MATERIALIZED VIEW v AS SELECT x FROM early;", '"x" does not exist'),
        ("CREATE STREAM s AS SELECT * FROM nothing;", "does not exist"),
        ("SET search_path = shop;", "cannot set search_path"),
        ("CREATE SCHEMA cut", "semicolon"),
    ],
)
def test_a_mistake_changes_nothing(dev: Dev, tmp_path: Path, statement: str, message: str) -> None:
    text = f"CREATE TABLE early (n int);\n{statement}"
    with pytest.raises(CommandError, match=f"line 2: .*{message}"):
        Deployment(dev.addresses["sql"], tmp_path / "wrong.sql", text).run("apply")
    assert "early" not in dev.command("topic", "list")


def test_ksqldb_statements_and_connectors(start_dev: Callable[..., Dev], tmp_path: Path) -> None:
    dev = start_dev()
    file = Deployment(
        dev.addresses["sql"],
        tmp_path / "streams.sql",
        f"""SET 'mainstem.sql.dialect' = 'ksql';
        DEFINE least = '0';
        CREATE TYPE place AS STRUCT<city STRING>;
        CREATE FUNCTION twice(x INT) RETURNS INT RETURN x * 2;
        CREATE STREAM a (k STRING KEY, n INT, p place) WITH (KAFKA_TOPIC='a', PARTITIONS=1, FORMAT='JSON');
        CREATE TABLE names (k STRING PRIMARY KEY, v STRING) WITH (KAFKA_TOPIC='n', PARTITIONS=1, FORMAT='AVRO');
        CREATE STREAM b (k STRING KEY, n INT) WITH (KAFKA_TOPIC='b', PARTITIONS=1, FORMAT='JSON');
        CREATE VIEW large AS SELECT k, n FROM a WHERE n > ${{least}};
        SET 'auto.offset.reset' = 'earliest';
        CREATE TABLE sums AS SELECT k, SUM(twice(n)) AS total FROM large GROUP BY k;
        INSERT INTO b SELECT k, n + 1 AS n FROM a;
        CREATE SINK CONNECTOR lines WITH ('connector.class' = 'FileStreamSink', 'topics' = 'b',
          'file' = '{tmp_path}/first', 'key.converter' = 'StringConverter', 'value.converter' = 'StringConverter');
        """,
    )
    assert len(file.apply()) == 9
    assert file.run("plan", "--history=keep") == []
    dev.query("INSERT INTO a (k, n) VALUES ('x', 1), ('x', 4)")
    until_matches(lambda: dev.query("SELECT total FROM sums"), [(10,)])
    until_matches(lambda: rows(dev, "SELECT n FROM b"), [(2,), (5,)])

    file.edit("SUM(", "MAX(")
    file.edit("n + 1", "n + 2")
    file.edit("/first", "/second")
    assert file.apply() == [
        "rebuild table SUMS",
        "rebuild query into B from A",
        "change connector LINES",
    ]
    dev.query("INSERT INTO a (k, n) VALUES ('x', 6)")
    until_matches(lambda: dev.query("SELECT total FROM sums"), [(12,)])
    until_matches(lambda: rows(dev, "SELECT n FROM b"), [(2,), (5,), (8,)])

    assert Deployment(file.url, tmp_path / "exported.sql").run("plan") == []

    # A query over a view is compared by its plan, which has all columns of its stream.
    dev.query("ALTER STREAM a ADD COLUMN extra INT")
    exported = Deployment(file.url, tmp_path / "exported.sql")
    assert exported.run("plan") == ["change table SUMS"]
    file.path.write_text("")
    assert len(file.apply("--prune", "--accept-loss")) == 9
    assert fetch(dev.addresses["connect"] + "/connectors") == "[]"
    assert len(exported.apply()) == 9
    dev.stop()


def test_an_export_has_present_names_and_zones(dev: Dev, tmp_path: Path) -> None:
    dev.psql(
        "CREATE SCHEMA crm",
        "SET search_path = crm",
        "SET TIME ZONE 'Asia/Tokyo'",
        'CREATE TABLE people (id serial PRIMARY KEY, "Born at" timestamptz, tags text[])',
        'CREATE VIEW births AS SELECT people."Born at"::date FROM people',
        "CREATE TABLE crm.copy AS SELECT * FROM crm.births",
        "ALTER TABLE people RENAME TO persons",
    )
    assert "FROM crm.persons AS people" in str(dev.query("SHOW CREATE VIEW crm.births"))
    assert Deployment(dev.addresses["sql"], tmp_path / "all.sql").run("plan") == []


def test_a_database_source_comes_before_its_views(dev: Dev, tmp_path: Path) -> None:
    database = start_postgres("-c", "wal_level=logical")
    for table in ("items", "parts"):
        database.query(f"CREATE TABLE {table} (id int PRIMARY KEY); INSERT INTO {table} VALUES (4)")
    file = Deployment(
        dev.addresses["sql"],
        tmp_path / "erp.sql",
        f"""CREATE SOURCE erp FROM POSTGRES (url = '{database.url}', password = 'hunter2') FOR TABLES (items);
        CREATE MATERIALIZED VIEW ids AS SELECT sum(id) FROM erp.items;""",
    )
    assert file.apply() == ["create source erp", "create materialized view public.ids"]
    file.edit("(items)", "(items, parts)")
    file.edit("erp.items", "(TABLE erp.items UNION ALL TABLE erp.parts) AS t")
    assert file.apply() == ["change source erp", "rebuild materialized view public.ids"]
    assert dev.query("TABLE ids") == [(8,)]

    exported = Deployment(file.url, tmp_path / "all.sql").path.read_text()
    assert "hunter2" not in exported
    (tmp_path / "test.sql").write_text(
        f"{exported} INSERT INTO erp.items VALUES (1), (2); ASSERT ROWS (TABLE ids) VALUES (3);"
    )
    run(MAINSTEM, "sql", "test", tmp_path / "test.sql")

    file.path.write_text("")
    assert "drop source erp with loss" in file.apply("--prune", "--accept-loss")
    database.stop()


def test_kills_during_an_apply_do_no_harm(
    dev: Dev, start_sql_server: StartServer, tmp_path: Path
) -> None:
    server = start_sql_server(dev.addresses["kafka"], SHORT_SESSIONS, service="killed")
    parts = [
        f"""CREATE TABLE kt{it} (n int PRIMARY KEY);
        CREATE MATERIALIZED VIEW kv{it} AS SELECT sum(n) FROM kt{it};
        CREATE STREAM ks{it} (n INT) WITH (KAFKA_TOPIC='ks{it}', PARTITIONS=1, FORMAT='JSON');"""
        for it in range(4)
    ]
    file = Deployment(server.http, tmp_path / "killed.sql", "\n".join(parts))

    # Each of these topics is created shortly before the command that names it.
    data = Path(dev.addresses["data_dir"])
    for topic in ("kt0", "kv1", "ks2"):
        client = start(MAINSTEM, "sql", "apply", file.path, "--url", file.url)
        while not (data / f"{topic}-0").exists():
            assert client.poll() is None
            time.sleep(0.002)
        kill(server.process)
        client.wait()
        server.start()

    file.apply()
    for it in range(4):
        server.query(f"INSERT INTO kt{it} VALUES (1), (2)")
        server.query(f"FLUSH kv{it}")
        assert server.query(f"TABLE kv{it}") == [(3,)]
        assert ("topic", f"kt{it}") in server.query(f"DESCRIBE kt{it} EXTENDED")
    file.path.write_text("")
    assert len(file.apply("--prune", "--accept-loss")) == 12
    server.stop()


def test_a_reader_keeps_its_grants_through_a_kill(
    dev: Dev, start_sql_server: StartServer, tmp_path: Path
) -> None:
    server = start_sql_server(dev.addresses["kafka"], SHORT_SESSIONS, service="displaced")
    text = """CREATE SOURCE fees (n int) FROM KAFKA;
        CREATE VIEW public.net_fees AS SELECT n AS before FROM fees; -- streams
        CREATE MATERIALIZED VIEW fee_sum AS SELECT sum(before) FROM net_fees;"""
    file = Deployment(server.http, tmp_path / "fees.sql", text)
    file.apply()
    dev.produce("fees", ['{"n": 7}'])
    additions = [
        "GRANT SELECT ON public.fee_sum TO bob;",
        "CREATE INDEX by_sum ON public.fee_sum (sum);",
    ]
    server.psql("FLUSH fee_sum", *additions)
    expire(dev, "fees")

    # Each stream is a command of its own, between the rename and the reader's new query.
    stream = (
        "CREATE STREAM gap{0} (n INT) WITH (KAFKA_TOPIC='gap{0}', PARTITIONS=1, FORMAT='JSON');"
    )
    file.edit("-- streams", "".join(map(stream.format, range(30))))
    file.edit("before", "after")
    client = start(MAINSTEM, "sql", "apply", file.path, "--url", file.url)
    while not Path(dev.addresses["data_dir"], "gap0-0").exists():
        assert client.poll() is None
        time.sleep(0.002)
    kill(server.process)
    client.wait()
    server.start()
    assert server.query("TABLE fee_sum") == [(7,)]

    file.apply()
    assert all(it in server.psql("SHOW CREATE fee_sum") for it in additions)
    assert server.query("TABLE fee_sum") == [(7,)]
    server.stop()


def test_a_headless_service_keeps_its_queries_when_it_gets_a_view(
    dev: Dev, start_sql_server: StartServer, tmp_path: Path
) -> None:
    path = tmp_path / "old.sql"
    path.write_text(
        """SET 'auto.offset.reset' = 'earliest';
        CREATE STREAM pings (host STRING) WITH (KAFKA_TOPIC='pings', PARTITIONS=1, FORMAT='JSON');
        CREATE TABLE seen AS SELECT host, COUNT(*) AS n FROM pings GROUP BY host;"""
    )
    server = start_sql_server(dev.addresses["kafka"], f"ksql.queries.file={path}", service="old")
    dev.produce("pings", ['{"host": "a"}'] * 3)
    until_matches(lambda: server.query("SELECT n FROM seen"), [(3,)])
    assert "old_headless_command_topic" not in str(list(Path(dev.addresses["data_dir"]).iterdir()))
    server.stop()

    expire(dev, "pings")
    dev.produce("pings", ['{"host": "a"}'])
    view = "CREATE MATERIALIZED VIEW all_seen AS SELECT sum(n) FROM seen;"
    dialect = "SET 'mainstem.sql.dialect' = 'ksql';"
    path.write_text(f"CREATE SCHEMA first;\n{dialect}\n{path.read_text()}\n{view}")
    server.start()
    server.query("FLUSH all_seen")
    assert server.query("TABLE all_seen") == [(4,)]


class TestEverydayFiles:
    def test_a_file_from_windows_with_all_kinds_of_strings(self, dev: Dev, tmp_path: Path) -> None:
        text = r"""CREATE TABLE saved (n int); -- it's; a remark
        SET timezone = 'Asia/Tokyo';
        CREATE FUNCTION same(x int) RETURNS int LANGUAGE sql AS $body$ SELECT x; $body$;
        CREATE VIEW public.texts AS SELECT E'it\'s;' AS a$b$, $$it's;$$ AS b, same(1);
        GRANT SELECT ON saved TO bob;
        GRANT SELECT ON saved, texts TO bob;"""
        saved = "\ufeff" + text.replace("\n", "\r\n")
        file = Deployment(dev.addresses["sql"], tmp_path / "saved.sql", saved)

        assert len(file.apply()) == 5
        assert dev.query("TABLE texts") == [("it's;", "it's;", 1)]
        assert Deployment(file.url, tmp_path / "all.sql").run("plan") == []

    def test_a_forgotten_variable_is_refused(self, dev: Dev, tmp_path: Path) -> None:
        path = tmp_path / "region.sql"
        path.write_text("CREATE VIEW public.region AS SELECT '${region}' AS name; -- ${other}")
        plan = [MAINSTEM, "sql", "plan", path, "--url", dev.addresses["sql"], "-o", "json"]

        with pytest.raises(CommandError, match=r"variable \$\{region\} has no value"):
            run(*plan)
        assert "public.region" in run(*plan, "--define", "region=eu")

        # Such a sink would pass over all events, and no correction would bring them back.
        path.write_text(
            """CREATE SOURCE visits (region text) FROM KAFKA;
            CREATE SINK regional FROM (SELECT * FROM visits WHERE region = '${region}')
              INTO KAFKA (topic = 'regional');"""
        )
        with pytest.raises(CommandError, match=r"variable \$\{region\} has no value"):
            run(*plan)
        assert "regional" in run(*plan, "--define", "region=eu")

    def test_what_was_done_at_the_prompt_stays(self, dev: Dev, tmp_path: Path) -> None:
        file = Deployment(
            dev.addresses["sql"],
            tmp_path / "shares.sql",
            """CREATE SOURCE lots (n int) FROM KAFKA;
            CREATE MATERIALIZED VIEW shares AS SELECT sum(100 / n) AS total FROM lots;
            CREATE MATERIALIZED VIEW shown AS SELECT total AS x FROM shares;
            CREATE INDEX in_file ON shown (x DESC);""",
        )
        file.apply()
        dev.produce("lots", ['{"n": 1}', '{"n": 0}'])
        additions = [
            "GRANT SELECT ON public.shown TO bob;",
            "CREATE INDEX by_x ON public.shown (x);",
            "COMMENT ON MATERIALIZED VIEW public.shown IS 'Shares';",
        ]
        with pytest.raises(psycopg.errors.DivisionByZero):
            dev.query("FLUSH shown")
        dev.psql("ALTER MATERIALIZED VIEW shares SKIP RECORD 'lots-0@1'", *additions)
        expire(dev, "lots")
        assert file.apply() == []

        file.edit("total", "amount")
        file.apply()
        assert dev.query("TABLE shown") == [(100,)]
        assert all(it in dev.psql("SHOW CREATE shown") for it in additions)

        file.edit("shares AS", "shares WITH (skip_records = '') AS")
        file.apply()
        with pytest.raises(psycopg.errors.DivisionByZero):
            dev.query("TABLE shares")

    def test_an_export_has_no_secrets(self, dev: Dev, tmp_path: Path) -> None:
        dev.query(
            f"""CREATE SINK CONNECTOR keys WITH ('connector.class' = 'FileStreamSink',
            'topics' = 'keys', 'file' = '{tmp_path}/keys', 'api_key' = 'hunter2',
            'a.url' = 'http://localhost/?apiKey=hunter2',
            'b.url' = 'jdbc:sqlserver://localhost;PWD=hunter2',
            'c.url' = 'jdbc:oracle:thin:ada/hunter2@localhost')"""
        )
        exported = run(MAINSTEM, "sql", "export", "--url", dev.addresses["sql"])
        dev.query("DROP CONNECTOR keys")

        assert "EXPORTED_KEYS_API_KEY" in exported and "hunter2" not in exported

    def test_doctor_names_a_file_that_cannot_be_applied(
        self, dev: Dev, start_sql_server: StartServer, tmp_path: Path
    ) -> None:
        path = tmp_path / "wide.sql"
        path.write_text(
            """CREATE TABLE narrow (n int);
            CREATE MATERIALIZED VIEW wide WITH (replicas = 3) AS TABLE narrow;"""
        )
        addresses = dev.addresses
        server = start_sql_server(addresses["kafka"], f"ksql.queries.file={path}", service="wide")
        until(lambda: http("GET", f"{server.http}/healthcheck")[0] == 503)
        others = ["--connect", addresses["connect"], "--registry", addresses["registry"]]
        with pytest.raises(CommandError, match="cannot apply its file"):
            dev.command("doctor", "--sql", server.http, *others)

        path.write_text(path.read_text().replace("replicas = 3", "replicas = 1"))
        restart(server)
        assert "READY" in fetch(f"{server.http}/healthcheck")
        assert server.query("TABLE wide") == []
        server.stop()

    def test_a_teams_sink_runs_without_logins(self, dev: Dev, tmp_path: Path) -> None:
        text = f"""CREATE TABLE owned (n int PRIMARY KEY);
        CREATE SINK owned_copy FROM owned INTO JDBC (url = 'sqlite:{tmp_path}/copy.db');
        ALTER SINK owned_copy OWNER TO "Group:shop";"""
        assert len(Deployment(dev.addresses["sql"], tmp_path / "owned.sql", text).apply()) == 3
