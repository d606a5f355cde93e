"""A function that is created in PostgreSQL's dialect means what it means in PostgreSQL."""

import json

import pytest
from psycopg import errors
from subscriber import with_warnings
from test_tables import outcome

from suitekit.processes import run
from suitekit.servers import MAINSTEM, Dev, Server
from suitekit.web import fetch

STATEMENTS = """
CREATE TABLE t (x numeric(8, 2), s text)
INSERT INTO t VALUES (2.7, 'a'), (100, NULL), (NULL, 'b')
CREATE FUNCTION whole(x decimal(8, 2)) RETURNS int RETURN CAST(x AS int)
CREATE FUNCTION digits(n int) RETURNS double precision RETURN log(n)
CREATE FUNCTION shout(s varchar) RETURNS varchar LANGUAGE sql RETURN s || '!'
CREATE FUNCTION large(x decimal(8, 2)) RETURNS boolean RETURN whole(x) > 2
CREATE FUNCTION net(x decimal(8, 2)) RETURNS decimal(8, 2) RETURN x / 1.19
SELECT whole(x), digits(100), shout(s), large(x), net(x) FROM t
SELECT whole(sum(x)), whole((SELECT min(x) FROM t)), public.whole('0.5') FROM t
SELECT whole(x), whole(sum(count(*)) OVER ()) FROM t GROUP BY whole(x)
CREATE MATERIALIZED VIEW v AS SELECT whole(x), shout(s), large(x) FROM t
TABLE v
CREATE FUNCTION tag(text, n int) RETURNS text AS $$ SELECT concat($1, ';', n); $$ LANGUAGE sql STRICT
CREATE FUNCTION tag(n numeric) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT n'
CREATE FUNCTION tag(d date) RETURNS bool RETURN d + 1 BETWEEN '2026-01-01' AND d + 2
SELECT tag(s, 1), tag(x), tag(date '2026-03-01') FROM t
SELECT tag(true)
CREATE FUNCTION unused(n bigint) RETURNS text RETURN 'a'
SELECT unused(count(*)) FROM t
SELECT tag(generate_series(1, 2)::text, 1)
CREATE FUNCTION tag(n numeric) RETURNS int RETURN 1
CREATE OR REPLACE FUNCTION tag(n numeric) RETURNS text RETURN 'a'
CREATE OR REPLACE FUNCTION tag(n numeric) RETURNS int RETURN 1 / (n - 100)
SELECT tag(x) FROM t
CREATE VIEW public.tags AS SELECT tag(s, 2) FROM t
DROP FUNCTION tag(text, int)
DROP FUNCTION tag(date)
SELECT tag(current_date)
DROP FUNCTION IF EXISTS absent(text)
CREATE FUNCTION wrong(s text) RETURNS text RETURN x
CREATE FUNCTION wrong(s text) RETURNS text RETURN $2
BEGIN; CREATE FUNCTION gone(s text) RETURNS text RETURN s; SELECT gone('a')
ROLLBACK
SELECT gone('a')
CREATE SCHEMA s
CREATE FUNCTION s.fits(s text) RETURNS bool RETURN length(s) < 3
CREATE TABLE s.codes (code text CHECK (s.fits(code)))
INSERT INTO s.codes VALUES ('long')
DROP FUNCTION s.fits
DROP SCHEMA s CASCADE
CREATE FUNCTION positive(n int) RETURNS boolean RETURN n > 0
SELECT positive(whole(x) - (SELECT count(*)::int FROM t u WHERE u.x <= t.x)) FROM t
DROP FUNCTION net
SELECT net(1)
"""


def ksql(dev: Dev, path: str, statement: str) -> list[dict]:
    return json.loads(fetch(dev.addresses["sql"] + path, {"ksql": statement}))


def test_statements_give_the_results_of_postgres(dev: Dev, postgres: Server) -> None:
    def outcomes(server: Server) -> list[object]:
        with server.connect() as connection:
            return [(it, outcome(connection, it)) for it in STATEMENTS.strip().splitlines()]

    pairs = zip(outcomes(dev), outcomes(postgres), strict=True)
    assert [(found, expected) for found, expected in pairs if found != expected] == []


def test_an_unused_argument_keeps_its_rows(dev: Dev, postgres: Server) -> None:
    create = "CREATE FUNCTION same(n int) RETURNS text {} RETURN 'a'"
    dev.query(create.format(""))
    # PostgreSQL's planner drops such an argument if it may inline the function.
    postgres.query(create.format("SECURITY DEFINER"))

    query = "SELECT same(generate_series(1, 3))"
    assert dev.query(query) == postgres.query(query)


def test_a_function_keeps_the_dialect_of_the_entrance_that_creates_it(dev: Dev) -> None:
    create = "CREATE OR REPLACE FUNCTION {}(x decimal(8, 2)) RETURNS int RETURN CAST(x AS int)"
    dev.create("STREAM", "prices", "x DECIMAL(8, 2)", partitions=1)
    dev.query("INSERT INTO prices VALUES (2.7)")
    dev.query(create.format("rounded"))
    assert with_warnings(dev, "SELECT rounded(x) FROM prices") == ([(3,)], "")

    ksql(dev, "/ksql", create.format("cut") + ";")
    assert ksql(dev, "/query", "SELECT cut(x) FROM prices;")[1]["row"]["columns"] == [2]

    dev.query(create.format("cut") + " + 10")
    rows, warning = with_warnings(dev, "SELECT cut(x) FROM prices")
    assert rows == [(12,)]
    assert "follows ksqlDB's rules" in warning


def test_a_function_of_ksqldb_is_not_replaced_under_a_materialized_view(dev: Dev) -> None:
    create = "CREATE OR REPLACE FUNCTION fee(n INT) RETURNS INT RETURN n * {};".format
    ksql(dev, "/ksql", create(2))
    dev.query("CREATE TABLE fares (n int PRIMARY KEY)")
    dev.query("CREATE MATERIALIZED VIEW fees AS SELECT sum(fee(n)) FROM fares")

    ksql(dev, "/ksql", create(2))
    with pytest.raises(errors.Error, match=r"Cannot replace the function FEE.*public\.fees"):
        dev.query(create(3))
    assert dev.query("SELECT fee(1)") == [(2,)]

    dev.query("DROP MATERIALIZED VIEW fees")
    dev.query(create(3))
    assert dev.query("SELECT fee(1)") == [(3,)]


def test_the_prompt_takes_a_body_in_dollar_quotes(dev: Dev) -> None:
    script = """CREATE FUNCTION half(n numeric) RETURNS int AS $$ SELECT n / 2; $$ LANGUAGE sql;
        CREATE FUNCTION greet(s text) RETURNS text RETURN 'hello ' || s;
        SELECT greet(half(5)::text);"""
    assert "hello 3" in run(MAINSTEM, "sql", "--url", dev.addresses["sql"], "-e", script)
    assert ("HALF", "USER", "SCALAR") in dev.query("SHOW FUNCTIONS")
    assert "SELECT n / 2" in str(dev.query("DESCRIBE FUNCTION half"))


def test_what_cannot_be_put_in_its_place_is_refused(dev: Dev) -> None:
    with pytest.raises(errors.StatementTooComplex, match="recursive"):
        dev.query("CREATE FUNCTION again(s text) RETURNS text RETURN again(s) || again(s)")
    with pytest.raises(errors.FeatureNotSupported, match="subquery"):
        dev.query("CREATE FUNCTION one() RETURNS text RETURN (SELECT 'a')")
    with pytest.raises(errors.DuplicateFunction, match="built-in"):
        dev.query("CREATE FUNCTION md5(s text) RETURNS text RETURN s")

    dev.query("CREATE FUNCTION zero(n float8) RETURNS float8 RETURN n - n")
    with pytest.raises(errors.FeatureNotSupported, match="volatile"):
        dev.query("SELECT zero(random())")
    with pytest.raises(errors.StatementTooComplex):
        dev.query("SELECT " + "zero(" * 40 + "1" + ")" * 40)


def test_a_function_stays_while_it_is_needed(dev: Dev) -> None:
    dev.query("CREATE FUNCTION small(n int) RETURNS boolean RETURN n < 9")
    for kind, rest in [
        ("TABLE", "(n int CHECK (public.small(n)))"),
        ("FUNCTION", "(s text) RETURNS bool RETURN small(length(s))"),
    ]:
        dev.query(f"CREATE {kind} caller {rest}")
        with pytest.raises(errors.DependentObjectsStillExist, match=r"used by .*caller"):
            dev.query("DROP FUNCTION small")
        dev.query(f"DROP {kind} caller")
    dev.query("DROP FUNCTION small")
