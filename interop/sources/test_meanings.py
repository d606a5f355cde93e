"""A query of a source's table gives its database's result, or says why it may not."""

import contextlib
import json

import psycopg
import pytest
from stage import assert_same
from test_traces import paused

from suitekit.servers import folder
from suitekit.waiting import until, until_matches
from suitekit.web import fetch

TICKETS = """
    CREATE TYPE rank AS ENUM ('low', 'medium', 'high');
    CREATE TABLE t (id int PRIMARY KEY, p rank, q rank, tags rank[]);
    INSERT INTO t VALUES (1, 'low', 'high', '{high,low}'), (2, 'medium', 'low', '{medium}'),
        (3, 'high', 'medium', NULL), (4, NULL, 'low', NULL), (5, 'high', 'high', NULL)
"""
# `@` stands for the source's schema.
ENUM_QUERIES = [
    "SELECT id, p >= 'high' a, p < q b, p BETWEEN 'low' AND 'medium' c FROM @t ORDER BY id",
    "SELECT id, p FROM @t ORDER BY p DESC NULLS LAST, id LIMIT 3",
    "SELECT p::text AS label FROM @t ORDER BY p LIMIT 2",
    "SELECT p, upper(p::text), p::text < 'low' AS a FROM @t ORDER BY p::text LIMIT 1",
    "SELECT q, min(p), max(p), count(*) FROM @t GROUP BY q HAVING max(p) > 'low' ORDER BY 1",
    "SELECT id, greatest(p, q), least(p, 'medium'), (p, id) < (q, 9) a FROM @t ORDER BY id",
    "SELECT array_agg(id ORDER BY p, id) a, array_agg(DISTINCT q) b FROM @t",
    "SELECT percentile_disc(0.1) WITHIN GROUP (ORDER BY p), mode() WITHIN GROUP (ORDER BY q) FROM @t",
    "SELECT id, rank() OVER (ORDER BY p), max(q) OVER (ORDER BY id DESC) FROM @t ORDER BY id",
    "SELECT DISTINCT ON (q) q, id FROM @t ORDER BY q, p, id",
    "SELECT DISTINCT q FROM @t ORDER BY q LIMIT 2",
    "WITH a AS (SELECT p FROM @t UNION SELECT q FROM @t) SELECT p FROM a ORDER BY p LIMIT 2",
    "SELECT max(coalesce(p, 'low')), min(CASE WHEN id > 1 THEN p ELSE 'high' END) FROM @t",
    "SELECT id FROM @t WHERE p > (SELECT min(q) FROM @t) ORDER BY id",
    "SELECT id FROM @t WHERE p >= ALL (SELECT q FROM @t) ORDER BY id",
    "SELECT max(p) FROM @t a JOIN @t b USING (p) WHERE p IN ('low', 'high')",
    "SELECT max(tag), min(tags[1]) FROM @t, unnest(tags) tag",
]
DIFFERS = "may differ from the database's"


def here(source, query):
    return query.replace("@", f"{source.name}.")


def there(source, query):
    return source.run(query.replace("@", ""))


def materialize(source, name, query):
    view = f"{source.name}_{name}"
    source.platform.run(f"CREATE OR REPLACE MATERIALIZED VIEW {view} AS {here(source, query)}")
    return view


def test_enums_order_as_in_postgres(pg):
    pg.run(TICKETS)
    pg.create()
    for number, query in enumerate(ENUM_QUERIES):
        print(query)
        assert pg.platform.run(here(pg, query)) == there(pg, query)
        assert not pg.platform.warnings(here(pg, query))
        view = materialize(pg, number, query)
        assert_same(pg.platform.run(f"TABLE {view}"), there(pg, query))

    as_text = here(pg, "SELECT pg_typeof(p)::text, length(p) FROM @t WHERE p > 'm'")
    assert pg.platform.run(as_text) == [("text", "6")]
    assert DIFFERS in pg.platform.warnings(as_text)


def test_a_new_label_reaches_views_and_prepared_queries(pg):
    pg.run(TICKETS)
    pg.create()
    inner = materialize(pg, "inner", "SELECT id, p FROM @t")
    outer = materialize(pg, "outer", f"SELECT min(p), max(p) FROM {inner}")

    with psycopg.connect(pg.platform.url, autocommit=True, prepare_threshold=0) as connection:
        count = f"SELECT count(*) FROM {inner} WHERE p < %s"
        assert connection.execute(count, ["high"]).fetchone() == (2,)
        pg.run("ALTER TYPE rank ADD VALUE 'none' BEFORE 'low'")
        pg.run("INSERT INTO t VALUES (6, 'none')")
        pg.flush()
        assert connection.execute(count, ["high"]).fetchone() == (3,)
    assert pg.platform.run(f"TABLE {outer}") == [("none", "high")]
    assert not pg.platform.warnings(f"TABLE {outer}")


def test_a_new_label_stops_nothing_that_has_a_history(pg):
    sql = pg.platform
    pg.run(TICKETS)
    pg.create()
    sql.run("CREATE SOURCE calls (id int) FROM WEBHOOK")
    joined = (
        "FROM calls c JOIN @t FOR SYSTEM_TIME AS OF proctime() t ON t.id = c.id WHERE p > 'low'"
    )
    view = materialize(pg, "calls", f"SELECT count(*) {joined}")
    sql.run(
        here(pg, f"CREATE SINK urgent FROM (SELECT c.id {joined}) INTO KAFKA (topic = 'urgent')")
    )

    def call(number):
        sql.run("FLUSH")
        fetch(f"{sql.addresses['sql']}/sources/calls", {"id": number})
        sql.run("FLUSH")

    call(3)
    pg.run("UPDATE t SET q = 'low'; ALTER TYPE rank ADD VALUE 'top'")
    pg.run("INSERT INTO t VALUES (6, 'top')")
    call(6)
    assert sql.run(f"TABLE {view}") == [("2",)]
    assert "new labels of an enum last" in sql.warnings(f"TABLE {view}")
    assert sql.run("SELECT id FROM topics.urgent ORDER BY id") == [("3",), ("6",)]


def test_mysql_sorts_enums_and_compares_them_as_text(maria):
    maria.run("CREATE TABLE t (id int PRIMARY KEY, p enum('low', 'it''s, so', 'high'))")
    maria.run("INSERT INTO t VALUES (1, 3), (2, 1), (3, 2)")
    maria.create()
    for query in [
        "SELECT id, p FROM @t ORDER BY p",
        "SELECT max(p), count(*) FROM @t WHERE p >= 'high'",
    ]:
        assert maria.platform.run(here(maria, query)) == there(maria, query)


def check_warnings(source, warned, silent):
    source.create()
    for query in warned + silent:
        assert (DIFFERS in source.platform.warnings(here(source, query))) == (query in warned), (
            query
        )


def test_other_comparisons_of_postgres_warn(pg):
    pg.run("""CREATE EXTENSION citext; CREATE TABLE t (id int PRIMARY KEY, mail citext, price money,
        host inet, name text COLLATE "en-x-icu", code varchar(9))""")
    warned = ["min(host)", "name < 'b'"]
    silent = [
        "*",
        "lower(mail) = 'a'",
        "mail::text = 'a'",
        "name = 'a'",
        'max(name COLLATE "C")',
        "max(code)",
        "max(id)",
        "max(translate(price, '$,', '')::numeric)",
    ]
    check_warnings(pg, *([f"SELECT {it} FROM @t" for it in each] for each in (warned, silent)))

    for refused in ["count(DISTINCT mail)", "mail = 'a'", "mail LIKE 'a%'", "max(mail)"]:
        query = here(pg, f"SELECT {refused} FROM @t")
        for statement in [query, f"CREATE MATERIALIZED VIEW mails AS {query}"]:
            assert 'the citext "mail"' in pg.platform.error(statement)

    for refused in ["max(price)", "price = '1.5'"]:
        assert 'the money "price"' in pg.platform.error(here(pg, f"SELECT {refused} FROM @t"))


def test_collations_of_mysql_warn(maria):
    maria.run(
        "CREATE TABLE t (id int PRIMARY KEY, code varchar(9), exact text COLLATE utf8mb4_bin)"
    )
    warned = [
        "CREATE MATERIALIZED VIEW codes AS SELECT code FROM @t a JOIN @t b USING (code)",
        "SELECT DISTINCT code FROM codes",
        "SELECT count(*) FROM @t GROUP BY trim(code)",
        "SELECT id FROM @t WHERE code IN ('a', 'b')",
    ]
    silent = ["TABLE codes", "SELECT max(exact) FROM @t WHERE code::text = 'a'"]
    check_warnings(maria, warned, silent)


def test_a_table_that_was_described_without_collations_gets_them(maria):
    """Version 0.3.0 stored none, and MySQL's log has no statement that would bring them."""
    sql = maria.platform
    maria.run("CREATE TABLE coupons (id int PRIMARY KEY, code varchar(9))")
    maria.create()
    query = here(maria, "SELECT DISTINCT code FROM @coupons")
    [journal] = [it[0] for it in sql.run("SHOW ALL TOPICS") if f"{maria.name}-journal" in it[0]]

    def origin():
        entries = sql.command("consume", journal, "-o", "beginning", "-e", "-f", "%k %s\n")
        return json.loads(dict(it.split(" ", 1) for it in entries.splitlines())["origin/coupons"])

    with paused(maria):
        older = origin()
        del older["shape"]["columns"][1]["collation"]
        sql.command("config", "set", "topic", journal, "mainstem.writer=")
        sql.produce(journal, [json.dumps(older)], "--key", "origin/coupons")
        sql.kill()
        sql.start()
        until("no warning", lambda: DIFFERS not in sql.warnings(query))

    assert DIFFERS in sql.warnings(query)
    assert maria.snapshots_of("coupons") == 0


def test_a_type_of_an_extension_is_text_unless_the_target_has_it(pg):
    table = "CREATE EXTENSION cube; CREATE TABLE own (id int PRIMARY KEY, v cube)"
    pg.run(f"{table}; INSERT INTO own VALUES (1, '(1, 2)')")
    pg.run("CREATE TABLE plain (LIKE own INCLUDING ALL); INSERT INTO plain TABLE own")
    pg.create()

    copy = f"{pg.name}_copy"
    pg.server.run(f"CREATE DATABASE {copy}")
    pg.server.run(table, copy)
    pg.platform.run(
        f"CREATE SINK {copy} FROM SCHEMA {pg.name} INTO JDBC (url = '{pg.server.url(copy)}')"
    )
    checked = pg.platform.run(f"CHECK SINK {copy}")
    assert [it[1] for it in checked] == ["equal", "equal"], checked
    for name, kind in (("own", "cube"), ("plain", "text")):
        assert pg.server.run(f"SELECT v, pg_typeof(v) FROM {name}", copy) == [("(1, 2)", kind)]


@pytest.fixture
def total(pg):
    """A view with a sink of its name. The sinks `_all` and `_topic` read the table."""
    pg.run(
        "CREATE TABLE t (id int PRIMARY KEY, amount int, wider int); INSERT INTO t VALUES (1, 5, 6)"
    )
    pg.create()
    view = materialize(pg, "total", "SELECT id, sum(amount) FROM @t GROUP BY id")
    for sink, rows in [(view, view), (f"{view}_all", f"SCHEMA {pg.name}")]:
        pg.platform.run(f"CREATE SINK {sink} FROM {rows} INTO JDBC (url = 'sqlite:{folder()}/db')")
        pg.platform.run(f"CHECK SINK {sink}")
    pg.platform.run(f"CREATE SINK {view}_topic FROM {view} INTO KAFKA (topic = '{view}_topic')")
    return view


@contextlib.contextmanager
def all_readers_learn(sql, view, text):
    notices = []

    def has_rows():
        """Reads what has arrived, without waiting for more."""
        connection.pgconn.consume_input()
        return not connection.pgconn.is_busy() and connection.pgconn.get_result()

    with contextlib.closing(psycopg.connect(sql.url)) as connection:
        connection.add_notice_handler(lambda it: notices.append(it.message_primary))
        connection.pgconn.send_query(f"SUBSCRIBE {view} WITH (progress)".encode())
        connection.pgconn.set_single_row_mode()
        until("the first row", has_rows)
        yield
        until("a notice", lambda: not has_rows() and text in str(notices))

    assert text in sql.warnings(f"TABLE {view}")
    for statement in [f"CHECK SINK {view}", f"SHOW SINK {view}", f"SHOW SINK {view}_topic"]:
        assert text in str(sql.run(statement)), statement


def test_a_replaced_column_reaches_all_readers(pg, total):
    other = materialize(pg, "other", "SELECT count(*) FROM @t")
    with all_readers_learn(pg.platform, total, "still reads the column"):
        pg.run("ALTER TABLE t RENAME amount TO old; ALTER TABLE t RENAME wider TO amount")
        pg.flush()
    assert not pg.platform.warnings(f"TABLE {other}")
    findings = pg.platform.addresses["console"] + "/api/findings"
    until_matches(lambda: fetch(findings), "differs from its statement")

    materialize(pg, "total", "SELECT id, sum(amount) FROM @t GROUP BY id")
    pg.flush()
    assert pg.platform.run(f"TABLE {total}") == [("1", "6")]
    assert pg.platform.run(f"CHECK SINK {total}")[0][-1] == ""


@pytest.mark.parametrize(("action", "text"), [("pause", "is paused"), ("stop", "has stopped")])
def test_a_halted_source_reaches_all_readers(pg, total, action, text):
    connector = f"{pg.platform.addresses['connect']}/connectors/{pg.name}-source"
    with all_readers_learn(pg.platform, total, text):
        fetch(f"{connector}/{action}", method="PUT")
    until_matches(lambda: pg.platform.run(f"SHOW SINK {total}_all"), text)

    fetch(f"{connector}/resume", method="PUT")
    until("no warning", lambda: not pg.platform.warnings(f"TABLE {total}"))
    until("no message", lambda: not pg.platform.run(f"SHOW SINK {total}")[0][-1])


def test_a_stopped_view_stops_its_sink(pg, total):
    pg.run("ALTER TABLE t DROP amount; INSERT INTO t VALUES (2, 1)")
    until_matches(lambda: pg.platform.run(f"SHOW SINK {total}"), "does not run")
    [(_, state, _, delay, _)] = pg.platform.run(f"SHOW SINK {total}")
    assert (state, delay) == ("stopped", "")
    assert pg.platform.run(f"CHECK SINK {total}")[0][1] == "error"

    materialize(pg, "total", "SELECT id, sum(wider) FROM @t GROUP BY id")
    until_matches(lambda: pg.platform.run(f"CHECK SINK {total}"), "equal")


def test_values_of_mysql_that_postgres_lacks_are_named(maria, pg):
    maria.run(
        r"CREATE TABLE t (id int PRIMARY KEY, v text, d date); INSERT INTO t VALUES (7, 'a\0', '2024-00-00')"
    )
    url = maria.server.url(maria.name)
    statement = maria.statement().replace(url, url + "?zeroDateTimeBehavior=convertToNull")
    maria.platform.run(statement)
    until_matches(maria.platform.doctor, "zero_dates = 'null'")

    into = f"JDBC (url = '{pg.server.url(pg.name)}', zero_dates = 'null')"
    maria.platform.run(f"CREATE SINK odd FROM SCHEMA {maria.name} INTO {into}")
    error = maria.platform.run("CHECK SINK odd")[0][-1]
    assert "NUL in v" in error and "id = 7" in error
    maria.run("UPDATE t SET v = 'a'")
    until_matches(lambda: pg.run("TABLE t"), [("7", "a", None)])
