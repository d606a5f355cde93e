"""`DELETE FROM view` leaves what PostgreSQL computes without the events of those groups."""

import json
import random
import threading
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from subscriber import with_warnings
from team_platform import Platform

from suitekit.processes import kill, run
from suitekit.servers import MAINSTEM

COLUMNS = "who text, kind int, n int, at timestamptz"
WATERMARK = "WATERMARK FOR at AS at - interval '1 second'"
PEOPLE = ["ada", "bob", "cy", "di"]
HOURS = "SELECT date_trunc('hour', at) AS hour, who, count(*) FROM @ GROUP BY 1, 2"
QUERIES = {
    "totals": "SELECT who, count(*), sum(n), max(n), count(DISTINCT kind) k FROM @ GROUP BY who",
    "pairs": "SELECT kind, who, array_agg(n ORDER BY n) FROM @ GROUP BY kind, who",
    "names": "SELECT DISTINCT who FROM @",
    "hidden": "SELECT who, count(*) FROM @ GROUP BY who HAVING count(*) > 12",
    "best": "SELECT who, sum(n) FROM @ GROUP BY who ORDER BY 2 DESC, 1 LIMIT 2",
    "latest": "SELECT DISTINCT ON (who) who, n FROM @ ORDER BY who, n DESC",
    "nested": "SELECT who, max(c) FROM (SELECT who, kind, count(*) c FROM @ GROUP BY 1, 2) k"
    " GROUP BY who",
    "keyless": "SELECT who, count(*) FROM @ GROUP BY who, kind",
    "joined": "SELECT * FROM (SELECT who, sum(n) FROM @ GROUP BY 1) a"
    " JOIN (SELECT who, count(*) FROM @ WHERE kind > 0 GROUP BY 1) b USING (who)",
    "padded": "SELECT a.who, sum, count FROM (SELECT who, sum(n) FROM @ GROUP BY 1) a"
    " LEFT JOIN (SELECT who, count(*) FROM @ WHERE n > 80 GROUP BY 1) b ON a.who = b.who",
    "shares": "SELECT who, sum(n), rank() OVER (ORDER BY sum(n)) FROM @ GROUP BY who",
}


class Events:
    """A stream here, and a table with the same rows in PostgreSQL."""

    def __init__(self, dev, server, postgres, name, watermark=""):
        self.dev, self.server, self.postgres, self.name = dev, server, postgres, name
        self.random = random.Random(name)
        dev.command("topic", "create", name, "--partitions", "1" if watermark else "3")
        server.query(f"CREATE SOURCE {name} ({COLUMNS}{watermark and ', '}{watermark}) FROM KAFKA")
        postgres.query(f"CREATE TABLE {name} ({COLUMNS})")

    def send(self, count, hour=0, people=PEOPLE):
        at = f"2020-01-01T{hour:02}:30:00Z"
        pick = self.random
        rows = [
            [pick.choice(people), pick.randrange(3), pick.randrange(99), at] for _ in range(count)
        ]
        names = ["who", "kind", "n", "at"]
        self.dev.produce(self.name, [json.dumps(dict(zip(names, it, strict=True))) for it in rows])
        with self.postgres.connect() as connection:
            insert = f"INSERT INTO {self.name} VALUES (%s, %s, %s, %s)"
            connection.cursor().executemany(insert, rows)

    def create(self, view, query, options="partitions = 1", verb="CREATE"):
        text = query.replace("@", self.name)
        self.server.query(f"{verb} MATERIALIZED VIEW {view} WITH ({options}) AS {text}")

    def forget(self, who):
        self.postgres.query(f"DELETE FROM {self.name} WHERE who = %s", [who])

    def check(self, view, query):
        self.server.query(f"FLUSH {view}")
        expected = self.postgres.query(query.replace("@", self.name))
        assert sorted(self.server.query(f"TABLE {view}")) == sorted(expected), view


def delete(server, statement, parameters=None):
    with server.connect() as connection:
        return connection.execute(statement, parameters).rowcount


@pytest.mark.parametrize("workers", [1, 3])
def test_each_kind_of_grouping_forgets_a_person(dev, postgres, workers):
    events = Events(dev, dev, postgres, f"events{workers}")
    views = {f"{name}{workers}": query for name, query in QUERIES.items()}
    events.send(40)
    for view, query in views.items():
        events.create(view, query, f"partitions = {workers}")

    for who in ["ada", "bob"]:
        for view in views:
            [(shown,)] = dev.query(f"SELECT count(*) FROM {view} WHERE who = %s", [who])
            assert delete(dev, f"DELETE FROM {view} v WHERE v.who = %s", [who]) == shown
        events.forget(who)
        for view, query in views.items():
            events.check(view, query)

        # A group that the result has hidden must start anew too.
        events.send(40)
        for view, query in views.items():
            events.check(view, query)

    for view in views:
        dev.query(f"DROP MATERIALIZED VIEW {view}")


def test_closed_windows_lose_their_rows_too(dev, postgres):
    events = Events(dev, dev, postgres, "timed", WATERMARK)
    events.create("hours", HOURS, "partitions = 2")
    events.create("closed", HOURS + " EMIT ON WINDOW CLOSE")
    for hour in range(4):
        events.send(30, hour)
        dev.query("FLUSH")

    assert delete(dev, "DELETE FROM hours WHERE who = 'ada'") == 4
    assert delete(dev, "DELETE FROM closed WHERE who = 'ada'") == 3
    events.forget("ada")
    events.check("hours", HOURS)

    events.send(5, 3)
    events.send(1, 9, ["bob"])
    events.check("hours", HOURS)
    events.check("closed", f"SELECT * FROM ({HOURS}) h WHERE hour < '2020-01-01T09:00Z'")

    assert delete(dev, "DELETE FROM hours WHERE hour < now() - interval '1 year'") > 9
    assert dev.query("TABLE hours") == []


def test_views_above_and_sinks_follow_and_edits_keep_the_deletion(dev, postgres):
    events = Events(dev, dev, postgres, "edited")
    totals = "SELECT who, sum(n) AS total{} FROM @ GROUP BY who".format
    events.create("spent", totals(""))
    dev.query("CREATE MATERIALIZED VIEW everybody AS SELECT sum(total) FROM spent")
    dev.query("CREATE SINK told FROM spent INTO KAFKA (topic = 'told')")
    events.send(30)
    dev.query("FLUSH")
    dev.command("topic", "empty", "edited", "--yes")

    # The session reads its own deletion, also at the prompt.
    script = "DELETE FROM spent WHERE who = 'ada'; SELECT * FROM everybody;"
    printed = run(MAINSTEM, "sql", "--url", dev.addresses["sql"], "-e", script)
    events.forget("ada")
    assert str(postgres.query("SELECT sum(n) FROM edited")[0][0]) in printed.split()[-2:]

    dev.query("FLUSH told")
    assert "ada" in dev.command("consume", "told", "-o", "beginning", "-e", "-K", "|").split()[-1]

    doubled = totals(", 2 * sum(n) AS twice")
    events.create("spent", doubled, verb="CREATE OR REPLACE")
    events.check("spent", doubled)
    assert delete(dev, "DELETE FROM spent WHERE who IN ('bob', 'nobody')") == 1
    events.forget("bob")
    events.send(10)
    events.check("spent", doubled)


def test_no_rebuild_brings_a_person_back_unasked(dev, postgres):
    events = Events(dev, dev, postgres, "intact")
    totals = "SELECT who, sum(n) AS total{} FROM @ GROUP BY who".format
    events.send(30)
    events.create("owed", totals(""))
    assert delete(dev, "DELETE FROM owed WHERE who = 'ada'") == 1
    events.forget("ada")

    # The topic still has all events, so each of these would be a rebuild.
    replace = "CREATE OR REPLACE"
    for added, options in [(", count(*)", "partitions = 1"), ("", "partitions = 2")]:
        with pytest.raises(psycopg.Error, match="brings back the groups that DELETE has removed"):
            events.create("owed", totals(added), options, replace)
    events.create("owed", totals(" , 2 * sum(n) AS twice"), verb=replace)
    events.check("owed", totals(" , 2 * sum(n) AS twice"))
    events.create("owed", totals(", count(*)"), "history = 'keep'", replace)
    assert dev.query("SELECT * FROM owed WHERE who = 'ada'") == []

    dev.query("DROP MATERIALIZED VIEW owed")
    with pytest.raises(psycopg.Error, match="brings back the groups that DELETE has removed"):
        events.create("owed", totals(", max(n)"))
    events.create("owed", totals(", max(n)"), "history = 'discard'")
    assert dev.query("SELECT who FROM owed WHERE who = 'ada'") == [("ada",)]


def test_deletions_outlast_kills_while_events_arrive(dev, postgres, start_sql_server):
    server = start_sql_server(dev.addresses["kafka"])
    events = Events(dev, server, postgres, "busy")
    events.create("busy_totals", QUERIES["totals"], "partitions = 2")
    events.send(50)

    has_ended = threading.Event()

    def keep_sending():
        while not has_ended.is_set():
            events.send(20, people=["cy", "di"])

    with ThreadPoolExecutor() as pool:
        sender = pool.submit(keep_sending)
        try:
            assert delete(server, "DELETE FROM busy_totals WHERE who = 'ada'") == 1
            interrupted = pool.submit(delete, server, "DELETE FROM busy_totals WHERE who = 'bob'")
            has_ended.wait(0.15)
            kill(server.process)
            interrupted.exception()
            server.start()
            delete(server, "DELETE FROM busy_totals WHERE who = 'bob'")
        finally:
            has_ended.set()
        sender.result()

    events.forget("ada")
    events.forget("bob")
    events.check("busy_totals", QUERIES["totals"])


def test_refusals_say_what_to_do(dev, postgres):
    events = Events(dev, dev, postgres, "refused")
    dev.query("CREATE TABLE owners (who text PRIMARY KEY, city text)")
    events.create("counts", "SELECT who, upper(who), count(*) AS n FROM @ GROUP BY who")
    events.create("copied", "SELECT * FROM @")
    events.create("cities", "SELECT city, count(*) FROM @ JOIN owners USING (who) GROUP BY 1")
    lookup = "JOIN owners FOR SYSTEM_TIME AS OF PROCTIME() USING (who)"
    events.create("looked_up", f"SELECT n, city FROM @ {lookup}")
    events.create("member", "SELECT city, count(*) FROM owners GROUP BY 1", "family = true")
    events.create("above", "SELECT who FROM counts")

    for statement, reason in [
        ("DELETE FROM counts WHERE n > 1", '"n" is not a grouping column'),
        ("DELETE FROM counts WHERE upper = 'ADA'", '"upper" is not a grouping column'),
        ("DELETE FROM counts WHERE who IN (SELECT who FROM owners)", "no subquery"),
        ("DELETE FROM counts RETURNING who", "RETURNING"),
        ("DELETE FROM counts WHERE random() < 1", "chance"),
        ("BEGIN; DELETE FROM counts", "outside a transaction"),
        ("UPDATE counts SET n = 0", "cannot change"),
        ("DELETE FROM copied WHERE who = 'ada'", "single events"),
        ("DELETE FROM looked_up WHERE city = 'Bern'", "single events"),
        ("DELETE FROM cities WHERE city = 'Bern'", "follow owners"),
        ("DELETE FROM member WHERE city = 'Bern'", "follow owners"),
        ("DELETE FROM above WHERE who = 'ada'", "follow counts"),
    ]:
        with pytest.raises(psycopg.errors.FeatureNotSupported, match=reason):
            dev.query(statement)

    pairs = "SELECT a.who, count(*) FROM @ a JOIN @ b ON a.n < b.n AND a.kind = b.kind GROUP BY 1"
    events.create("paired", pairs)
    assert "does not reach" in with_warnings(dev, "DELETE FROM paired WHERE who = 'ada'")[1]


def test_it_warns_of_whatever_else_keeps_the_person(dev, postgres):
    events = Events(dev, dev, postgres, "others")
    events.send(10)
    by_kind = "(SELECT who, kind, count(*) FROM @ GROUP BY 1, 2) a"

    for rest, keeps_person in [
        ("JOIN @ b ON a.who = b.who", True),
        ("JOIN (SELECT who, kind, max(n) FROM @ GROUP BY 1, 2) b ON a.kind = b.kind", True),
        ("JOIN (SELECT who, max(n) FROM @ GROUP BY 1) b ON a.who = b.who", False),
        ("JOIN (SELECT count(*) AS n FROM @) b ON a.count < b.n", False),
    ]:
        events.create("mixed", f"SELECT a.* FROM {by_kind} {rest}")
        _, warnings = with_warnings(dev, "DELETE FROM mixed WHERE who = 'ada'")
        assert ("does not reach" in warnings) == keeps_person, rest
        dev.query("DROP MATERIALIZED VIEW mixed DELETE TOPIC")


def test_the_warning_of_a_lookup_names_a_way_that_works(start_dev, postgres):
    dev = start_dev("mainstem.sql.erasure.ms=600000")
    Events(dev, dev, postgres, "visits")
    dev.query("CREATE TABLE people (who text PRIMARY KEY, city text)")
    rest = "FROM visits JOIN people FOR SYSTEM_TIME AS OF PROCTIME() USING (who)"

    for name, query, way in [
        ("grouped", f"SELECT city, count(*) {rest} GROUP BY 1", "DELETE FROM public.grouped"),
        ("single", f"SELECT city, n {rest}", "drop it with `DELETE TOPIC`"),
    ]:
        assert way in with_warnings(dev, f"CREATE MATERIALIZED VIEW {name} AS {query}")[1]


def test_a_deletion_that_fails_restricts_no_edit(dev, postgres):
    events = Events(dev, dev, postgres, "mistyped")
    events.send(10)
    events.create("untouched", QUERIES["names"])
    with pytest.raises(psycopg.errors.InvalidTextRepresentation):
        dev.query("DELETE FROM untouched WHERE who::int = 1")

    events.create("untouched", QUERIES["totals"], verb="CREATE OR REPLACE")
    events.check("untouched", QUERIES["totals"])


def test_a_grant_allows_no_deletion_and_shows_no_reason():
    platform = Platform()
    view = "MATERIALIZED VIEW shop.counts {} AS SELECT who, {} FROM shop.taps GROUP BY 1".format
    platform.run("ada", "topic create shop-taps")
    platform.run("ada", "produce shop-taps", '{"who": "a"}\n{"who": "b"}\n')
    for statement in [
        "CREATE SCHEMA shop",
        "CREATE SOURCE shop.taps (who text) FROM KAFKA",
        "CREATE " + view("", "count(*)"),
        "DELETE FROM shop.counts WHERE who = 'a'",
        "CREATE OR REPLACE " + view("WITH (history = 'keep')", "count(*), max(who) AS secret"),
        "GRANT USAGE ON SCHEMA shop TO eve",
        "GRANT SELECT ON shop.counts TO eve",
    ]:
        platform.query("ada", statement)

    for user in ["eve", "viewer"]:
        with pytest.raises(psycopg.errors.InsufficientPrivilege, match="must be owner"):
            platform.query(user, "DELETE FROM shop.counts")

    query = {"ksql": "SELECT * FROM shop.counts;"}
    for user, warning in [("ada", "lacks records"), ("eve", "owner sees why")]:
        _, reply = platform.http(user, "sql", "POST /query?warnings=true", query)
        assert warning in reply
        assert ("lacks records" in reply) == (user == "ada")
