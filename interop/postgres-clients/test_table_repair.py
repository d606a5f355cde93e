"""Tables outlast stray records, a wrong UPDATE and DROP TABLE, and `doctor` reports their losses.

KAFKA names other brokers for the tests of stray records. They need a short log.cleaner.backoff.ms.
"""

import json
import os
import shutil
import sqlite3
import subprocess
import time
from contextlib import closing

import psycopg
import pytest
from subscriber import Subscriber

from suitekit.processes import CommandError, run
from suitekit.servers import MAINSTEM, SqlServer, folder, start_postgres, until
from suitekit.waiting import eventually
from suitekit.web import fetch

EAGER = ["min.compaction.lag.ms=0", "segment.ms=50", "min.cleanable.dirty.ratio=0"]
# A row, a deletion, a new key, another spelling of a key, and no key of the table.
STRAYS = ['{"id":1}|{"id":1,"n":7}', '{"id":2}|', '{"id":9}|x', '{"id": 3}|x', "x|x"]
ROWS = [(1, 10), (2, 20), (3, 30)]


@pytest.fixture(scope="module")
def bucket():
    return f"file://{folder()}"


@pytest.fixture(scope="module")
def dev(start_dev, bucket):
    return start_dev(
        "log.cleaner.backoff.ms=50",
        "mainstem.undo.retention.ms=3600000",
        f"mainstem.backup.url={bucket}",
    )


def fill(server, name):
    server.query(f"CREATE TABLE {name} (id serial PRIMARY KEY, n int)")
    server.query(f"INSERT INTO {name} (n) VALUES (10), (20), (30)")


def add_total(server, name):
    server.query(f"CREATE MATERIALIZED VIEW {name}_total AS SELECT sum(n) FROM {name}")


def total(server, name):
    with server.connect(options="-c statement_timeout=120000") as connection:
        connection.execute(f"FLUSH {name}_total")
    return server.query(f"TABLE {name}_total")[0][0]


def now(server):
    [(text,)] = server.query("SELECT now()::text")
    # Commits have whole milliseconds.
    time.sleep(0.002)
    return text


def doctor(kafka, sql):
    command = [MAINSTEM, "doctor", "-b", kafka, "--sql", sql, "--parts", "queries", "-o", "json"]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def printed(*arguments):
    """Returns the output of a command with its warnings and errors."""
    done = subprocess.run([MAINSTEM, *arguments], capture_output=True, text=True, check=False)
    return done.stdout + done.stderr


class OpenTopic:
    """The topic of a table that takes any record, as on Apache Kafka."""

    def __init__(self, kafka, name):
        self.kafka = kafka
        self.name = name
        if kafka != os.environ.get("KAFKA"):
            self.configure("mainstem.writer=")

    def configure(self, *settings):
        run(MAINSTEM, "config", "set", "topic", self.name, *settings, "-b", self.kafka)

    def produce(self, lines, *options):
        command = ["produce", self.name, "--raw", "-K", "|", "-Z", "-b", self.kafka, *options]
        run(MAINSTEM, *command, stdin="\n".join(lines) + "\n")

    def records(self):
        options = ["-o", "beginning", "-e", "-K", "|", "-X", "isolation.level=read_committed"]
        return run(MAINSTEM, "consume", self.name, *options, "-b", self.kafka).splitlines()

    def compact_until_gone(self, record):
        self.configure(*EAGER)
        until(lambda: self.produce(["x|x"]) or record not in self.records())


@pytest.fixture
def kafka(request):
    return os.environ.get("KAFKA") or request.getfixturevalue("dev").addresses["kafka"]


@pytest.fixture
def server(kafka, request):
    server = SqlServer(kafka, service=request.node.name[-20:])
    yield server
    server.stop()


def test_stray_records_change_no_row_even_after_compaction(kafka, server):
    fill(server, "saved")
    add_total(server, "saved")
    topic = OpenTopic(kafka, "saved")
    with closing(Subscriber(server, "saved")) as subscriber:
        topic.produce(STRAYS)
        server.query("INSERT INTO saved (n) VALUES (40)")
        subscriber.reach([*ROWS, (4, 40)])
    assert total(server, "saved") == 100

    # A server checks its tables when it starts, which saves the wait.
    server.stop()
    server.start()
    until(lambda: "another producer" in doctor(kafka, server.http))
    for name in ["saved", "saved_total"]:
        query = ["sql", "--url", server.http, "-e", f"SELECT * FROM {name}"]
        assert "the table public.saved ignores records" in printed(*query)

    server.stop()
    topic.compact_until_gone(STRAYS[0])
    shutil.rmtree(server.home / "state")
    server.start()
    assert server.query("TABLE saved") == [*ROWS, (4, 40)]
    assert total(server, "saved") == 100


def test_a_row_that_a_stray_record_has_replaced_is_a_loss_until_refresh(kafka, server):
    fill(server, "lost")
    add_total(server, "lost")
    server.stop()
    topic = OpenTopic(kafka, "lost")
    topic.produce(STRAYS[:1])
    topic.compact_until_gone('{"id":1}|{"id":1,"n":10}')
    shutil.rmtree(server.home / "state")

    server.start()
    until(lambda: "has lost records" in doctor(kafka, server.http))
    with pytest.raises(psycopg.Error, match="REFRESH TABLE"):
        server.query("TABLE lost")

    server.query("REFRESH TABLE lost")
    assert server.query("TABLE lost") == ROWS[1:]
    assert total(server, "lost") == 50
    until(lambda: "has lost records" not in doctor(kafka, server.http))


def test_refresh_accepts_a_stray_record_with_a_copied_header(kafka, server):
    fill(server, "copied")
    add_total(server, "copied")
    topic = OpenTopic(kafka, "copied")
    topic.produce(['{"id":9}|{"id":9,"n":1}'], "-H", "mainstem.table.version=1")
    server.query("DELETE FROM copied WHERE id = 3")
    with pytest.raises(psycopg.Error, match="no transaction of its table"):
        server.query("TABLE copied")
    until(lambda: "is damaged" in doctor(kafka, server.http))

    server.query("REFRESH TABLE copied")
    assert server.query("TABLE copied") == [*ROWS[:2], (9, 1)]
    until(lambda: total(server, "copied") == 31, ignoring=(psycopg.Error,))


def test_a_database_source_and_its_sink_outlast_other_producers(dev, tmp_path, request):
    shop = start_postgres("-c", "wal_level=logical")
    request.addfinalizer(shop.stop)
    fill(shop, "stock")
    dev.query(f"CREATE SOURCE shop FROM POSTGRES (url = '{shop.url}')")
    dev.query("FLUSH")
    dev.query(f"CREATE SINK kept FROM shop.stock INTO JDBC (url = 'sqlite:{tmp_path}/kept.db')")
    with pytest.raises(CommandError, match="belongs to a table"):
        dev.produce("shop-stock", ["x|x"], "-K", "|")

    topic = OpenTopic(dev.addresses["kafka"], "shop-stock")
    topic.produce(STRAYS)
    shop.query("INSERT INTO stock (n) VALUES (40)")
    until(lambda: topic.records().count('{"id":1}|{"id":1,"n":10}') == 2)
    topic.compact_until_gone(STRAYS[0])

    dev.query("FLUSH")
    assert dev.query("TABLE shop.stock") == [*ROWS, (4, 40)]
    with closing(sqlite3.connect(tmp_path / "kept.db")) as target:
        until(lambda: target.execute("SELECT sum(n) FROM stock").fetchone() == (100,))
    dev.query("DROP SOURCE shop CASCADE")


def test_a_paused_sink_misses_no_tombstone_that_has_expired(dev, tmp_path):
    fill(dev, "brief")
    dev.query(f"CREATE SINK paused FROM brief INTO JDBC (url = 'sqlite:{tmp_path}/kept.db')")
    dev.query("FLUSH")
    connectors = dev.addresses["connect"] + "/connectors"
    [name] = [it for it in json.loads(fetch(connectors)) if "paused" in it]

    with closing(sqlite3.connect(tmp_path / "kept.db")) as target:

        def delivered():
            return target.execute("SELECT id, n FROM brief ORDER BY 1").fetchall()

        until(lambda: delivered() == ROWS, ignoring=(sqlite3.Error,))
        fetch(f"{connectors}/{name}/pause", method="PUT")
        until(lambda: "RUNNING" not in fetch(f"{connectors}/{name}/status"))

        dev.query("DELETE FROM brief WHERE id = 1")
        topic = OpenTopic(dev.addresses["kafka"], "brief")
        topic.configure(*EAGER, "max.compaction.lag.ms=100", "delete.retention.ms=100")
        until(lambda: '"id":1' not in "".join(topic.records()))

        # A sink does not ask about tombstones after a shorter pause.
        time.sleep(5)
        fetch(f"{connectors}/{name}/resume", method="PUT")
        until(lambda: delivered() == ROWS[1:], ignoring=(sqlite3.Error,))
    dev.query("DROP SINK paused")


def test_a_server_reserves_older_topics_and_reports_deleted_ones(dev, start_sql_server):
    server = start_sql_server(dev.addresses["kafka"])
    fill(server, "older")
    fill(server, "gone")
    server.stop()
    dev.command("config", "unset", "topic", "older", "mainstem.writer")
    dev.command("topic", "delete", "gone", "--yes")

    server.start()
    until(lambda: "topic gone was deleted" in doctor(dev.addresses["kafka"], server.http))
    with pytest.raises(CommandError, match="belongs to a table"):
        dev.produce("older", ["x|x"], "-K", "|")


def rows_after_undo(dev, name):
    """Its name means nothing until it means the table."""
    return until(lambda: dev.query(f"TABLE {name}"), ignoring=(psycopg.errors.UndefinedTable,))


def test_undo_brings_a_dropped_table_back(dev):
    fill(dev, "prices")
    dev.query("UPDATE prices SET n = 11 WHERE id = 1; DELETE FROM prices WHERE id > 1")
    dev.query("ALTER TABLE prices ADD note text")
    dev.query("DROP TABLE prices")
    dev.command("undo", "topic", "prices")
    assert rows_after_undo(dev, "prices") == [(1, 11, None)]

    add_total(dev, "prices")
    assert dev.query("INSERT INTO prices (n) VALUES (5) RETURNING id") == [(4,)]
    assert total(dev, "prices") == 16

    dev.query("DROP TABLE prices CASCADE")
    fill(dev, "prices")
    dev.command("undo", "topic", "prices", "--as", "old-prices")
    assert rows_after_undo(dev, "old_prices") == [(1, 11, None), (4, 5, None)]
    dev.query("DELETE FROM old_prices")
    assert dev.query("TABLE prices") == ROWS


def test_undo_does_not_replace_a_newer_table(dev):
    fill(dev, "twice")
    dev.query("DROP TABLE twice")
    dev.query("CREATE TABLE twice (n int)")
    for options in [[], ["--replace"]]:
        refusal = printed("undo", "topic", "twice", *options, "-b", dev.addresses["kafka"])
        assert "belongs to a SQL table" in refusal and "--replace" not in refusal
    assert dev.query("TABLE twice") == []

    dev.query("DROP TABLE twice")
    dev.command("undo", "topic", "twice", "--id=" + refusal.split("--id ")[1].split()[0])
    assert rows_after_undo(dev, "twice") == ROWS


def test_emptying_the_topic_of_a_table_advises_truncate(dev):
    fill(dev, "filled")
    refusal = printed("topic", "empty", "filled", "--yes", "-b", dev.addresses["kafka"])
    assert "TRUNCATE" in refusal and "cleanup.policy" not in refusal
    assert dev.query("TABLE filled") == ROWS


def test_produce_and_doctor_warn_of_stray_records_in_the_topic_of_a_view(dev):
    kafka = dev.addresses["kafka"]
    for name in ["clean", "soiled"]:
        fill(dev, name)
        add_total(dev, name)

    def is_warned():
        produce = ["produce", "soiled_total", "--raw", "--key", "x", "x", "-b", kafka]
        return "belongs to a materialized view" in printed(*produce)

    until(is_warned)
    until(lambda: "producer in its topic soiled_total" in doctor(kafka, dev.addresses["sql"]))
    assert "its topic clean_total" not in doctor(kafka, dev.addresses["sql"])
    assert total(dev, "soiled") == 60

    dev.query("DROP MATERIALIZED VIEW soiled_total")
    until(lambda: not is_warned())


def test_a_sink_keeps_the_error_of_its_view_while_changes_expire(dev, tmp_path):
    def result_logs():
        topics = dev.command("kafka-topics", "--list").split()
        return {it for it in topics if it.endswith(".results")}

    other_logs = result_logs()
    fill(dev, "parts")
    dev.query("CREATE MATERIALIZED VIEW shares AS SELECT id, 60 / n AS n FROM parts")
    dev.query(f"CREATE SINK waiting FROM shares INTO JDBC (url = 'sqlite:{tmp_path}/kept.db')")
    dev.query("FLUSH waiting")
    [log] = result_logs() - other_logs
    expiry = ["max.compaction.lag.ms=100", "delete.retention.ms=100"]
    dev.command("config", "set", "topic", log, *EAGER, *expiry)

    # Each failed round doubles the sink's backoff, so it reads nothing during the pause.
    dev.query("INSERT INTO parts VALUES (4, 0)")
    with pytest.raises(psycopg.errors.DivisionByZero):
        dev.query("FLUSH shares")
    until(lambda: "has 1 row for" in doctor(dev.addresses["kafka"], dev.addresses["sql"]))
    for _ in range(5):
        assert "division by zero" in str(dev.query("CHECK SINK waiting"))
    dev.query("DELETE FROM parts WHERE id = 1")
    time.sleep(7)
    assert "division by zero" in str(dev.query("CHECK SINK waiting"))

    dev.query("DELETE FROM parts WHERE n = 0")
    dev.query("FLUSH waiting")
    with closing(sqlite3.connect(tmp_path / "kept.db")) as target:
        assert target.execute("SELECT id, n FROM shares ORDER BY 1").fetchall() == [(2, 3), (3, 2)]
    dev.query("DROP SINK waiting")


def test_a_compacted_journal_does_not_claim_that_a_table_existed(dev):
    too_early = now(dev)
    dev.query("CREATE SCHEMA young")
    fill(dev, "young.t")
    journal = "_confluent-ksql-default_query_journal.young"
    dev.command("config", "set", "topic", journal, *EAGER, "max.compaction.lag.ms=100")

    statement = f"REFRESH TABLE young.t AS OF '{too_early}'"
    until(lambda: "did not exist" in printed("sql", "--url", dev.addresses["sql"], "-e", statement))


def test_a_table_waits_for_its_dropped_schema(dev):
    dev.query("CREATE SCHEMA mart")
    fill(dev, "mart.goals")
    dev.query("DROP SCHEMA mart CASCADE")
    dev.command("undo", "topic", "mart-goals")
    until(lambda: "cannot come back" in doctor(dev.addresses["kafka"], dev.addresses["sql"]))
    with pytest.raises(psycopg.errors.UndefinedTable):
        dev.query('TABLE "mart-goals"')

    dev.query("CREATE SCHEMA mart")
    assert rows_after_undo(dev, "mart.goals") == ROWS


def test_earlier_rows_come_back_under_a_view(dev):
    too_early = now(dev)
    fill(dev, "wages")
    add_total(dev, "wages")
    before = now(dev)
    dev.query("UPDATE wages SET n = 0")
    dev.query("TRUNCATE wages RESTART IDENTITY; INSERT INTO wages VALUES (8, 1)")

    dev.query(f"REFRESH TABLE wages AS OF '{before}'")
    assert dev.query("TABLE wages") == ROWS
    assert total(dev, "wages") == 60
    assert dev.query("INSERT INTO wages (n) VALUES (5) RETURNING id") == [(4,)]

    # The topic is idle, so only the maximum lag closes its segment.
    topic = OpenTopic(dev.addresses["kafka"], "wages")
    topic.configure("min.compaction.lag.ms=0", "max.compaction.lag.ms=100")
    until(lambda: '{"id":1}|{"id":1,"n":0}' not in topic.records())
    for name, when, error in [
        ("wages", before, "compaction has removed"),
        ("wages", too_early, "created or altered"),
        ("wages", "2999-01-01", "in the future"),
        ("wages", "soon", "soon"),
        ("wages_total", before, "needs a table"),
    ]:
        with pytest.raises(psycopg.Error, match=error):
            dev.query(f"REFRESH TABLE {name} AS OF '{when}'")
    assert total(dev, "wages") == 65


def test_a_table_is_restored_only_through_a_copy(dev, bucket):
    fill(dev, "fees")
    fill(dev, "unreserved")
    add_total(dev, "fees")
    OpenTopic(dev.addresses["kafka"], "unreserved")
    eventually(dev.command, "backup", "now")
    dev.query("UPDATE fees SET n = 0")

    restore = ["backup", "restore-topic", "--from", bucket]
    for topic in ["fees", "unreserved", "_confluent-ksql-default_query_journal.public"]:
        with pytest.raises(CommandError, match="belongs to a SQL table"):
            dev.command(*restore, topic, "--replace")

    dev.command(*restore, "fees", "--as", "old-fees")
    dev.query("CREATE SOURCE old_fees (id int PRIMARY KEY, n int) FROM KAFKA (topic = 'old-fees')")
    dev.query("BEGIN; DELETE FROM fees; INSERT INTO fees SELECT * FROM old_fees; COMMIT")
    assert total(dev, "fees") == 60


def test_csv_keeps_formulas_as_text_or_warns(dev):
    query = "SELECT '=1+1' AS a, '-5' AS b, -5 AS c, 'x;=1' AS d"
    command = [MAINSTEM, "sql", "--url", dev.addresses["sql"], "-o", "csv", "-e", query]
    for options, row in [
        ([], "=1+1,-5,-5,x;=1"),
        (["--escape-formulas"], """"'=1+1","-5",-5,"x;=1\""""),
    ]:
        done = subprocess.run(command + options, capture_output=True, text=True, check=True)
        assert done.stdout.splitlines()[1] == row
        assert ("--escape-formulas" in done.stderr) == (not options)
