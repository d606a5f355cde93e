"""A standby with one machine at each site."""

import json
import shutil
import time

import psycopg
import pytest
from administrator import Administrator
from stage import Postgres

from suitekit.processes import CommandError, kill, start
from suitekit.servers import MAINSTEM
from suitekit.waiting import eventually, until, until_matches
from suitekit.web import fetch

# The suite has a network of its own, so the usual ports are free.
PORT_DISTANCES = {"primary": 0, "standby": 100}
ONLY_BROKER = "mainstem.parts="
NO_POINTS = "mainstem.backup.interval.ms=3600000"
MANY_POINTS = "mainstem.backup.interval.ms=100"


class Sites(Administrator):
    def __init__(self, home):
        self.home = home
        self.bucket = home / "bucket"
        self.processes = {}
        machines = ["--node=localhost", "--standby=localhost:9192"]
        super().__init__(home, *machines, f"--bucket=file://{self.bucket}")
        self.use("primary", "localhost")

    def start(self, site, *settings):
        if site in self.processes:
            kill(self.processes[site])
        (self.home / site).write_text("")
        command = [MAINSTEM, "server", self.file(site), *(f"--override={it}" for it in settings)]
        self.processes[site] = start(*command, log=self.home / site, cwd=self.home)

    def start_both(self, *settings):
        self.start("primary", *settings)
        self.start("standby", *settings)
        self.wait_for_log("primary", "Kafka Server started")

    def log(self, site):
        return (self.home / site).read_text()

    def wait_for_log(self, site, text):
        until_matches(lambda: self.log(site), text)

    def switch_to(self, site, *options):
        report = self.take_over(site, *options)
        self.use(site, "localhost", PORT_DISTANCES[site])
        return report

    def values(self, topic):
        return self.run("consume", topic, "-e").split()

    def broker_health(self):
        return self.doctor("--parts=brokers")


@pytest.fixture
def sites(tmp_path):
    sites = Sites(tmp_path)
    yield sites
    for site, process in sites.processes.items():
        kill(process)
        shutil.rmtree(sites.file(site).with_name("data"))
    shutil.rmtree(sites.bucket, ignore_errors=True)


@pytest.fixture
def database():
    server = Postgres()
    server.run("CREATE TABLE orders (amount int PRIMARY KEY); INSERT INTO orders VALUES (1)")
    server.run("CREATE DATABASE report")
    yield server
    server.stop()


def create_source(sites, database):
    sites.wait_for_log("primary", "Connect is ready")
    sites.wait_for_log("primary", "SQL is ready")
    sites.sql(f"CREATE SOURCE shop FROM POSTGRES (url = '{database.url('postgres')}')")
    sites.wait_for_rows("TABLE shop.orders", [("1",)])


def order(database, amount):
    """Returns a function that says whether the slot has passed this order."""
    [(lsn,)] = database.run(
        f"INSERT INTO orders VALUES ({amount}) RETURNING pg_current_wal_insert_lsn()"
    )
    return lambda: database.run(
        f"SELECT 1 FROM pg_replication_slots WHERE confirmed_flush_lsn > '{lsn}'"
    )


def test_the_standby_takes_over_and_the_old_site_follows(sites):
    sites.start_both(ONLY_BROKER)
    sites.run("produce", "events", "first")
    sites.wait_for_standby()
    until_matches(sites.broker_health, "is a standby with a delay of")
    assert 'mainstem_standby_delay_seconds{site="standby"}' in fetch(
        "http://127.0.0.1:9644/metrics"
    )

    sites.run("produce", "events", "last")
    report = sites.switch_to("standby", "--planned")
    assert "lost: " in report and "what remains to do" in report
    assert sites.values("events") == ["first", "last"]
    assert sites.processes["primary"].wait(180) == 1

    sites.start("primary", ONLY_BROKER)
    sites.wait_for_standby()
    assert "Kafka Server started" not in sites.log("primary")
    assert list(sites.home.glob("prod/node-1/data/mainstem-replaced/*/events-0/*.log"))


def test_an_emptied_bucket_learns_the_active_site_again(sites):
    sites.start_both(ONLY_BROKER)
    sites.run("produce", "events", "first")
    sites.wait_for_standby()
    sites.switch_to("standby", "--planned")
    assert sites.processes["primary"].wait(180) == 1
    sites.start("primary", ONLY_BROKER)
    sites.wait_for_standby()

    (sites.bucket / "backup").rename(sites.home / "lost")
    until("the owner", lambda: list(sites.bucket.glob("backup/owners/main/*takeover-1")))

    sites.start("standby", ONLY_BROKER)
    sites.wait_for_log("standby", "Kafka Server started")
    sites.run("produce", "events", "last")
    sites.wait_for_standby()
    sites.switch_to("primary", "--planned")
    assert sites.values("events") == ["first", "last"]


def test_sources_and_sinks_that_were_ahead_of_the_point_go_on(sites, database):
    def wait_for_report(query, total):
        until(query, lambda: database.run(query, "report") == [(total,)], ignoring=(psycopg.Error,))

    def wait_for_lake():
        until_matches(lambda: sites.sql("CHECK SINK lake")[0][1:3], ("equal", "1"))

    sites.start_both(NO_POINTS)
    create_source(sites, database)
    sites.sql("CREATE TABLE notes (n int PRIMARY KEY)")
    sites.sql("CREATE MATERIALIZED VIEW revenue AS SELECT sum(amount) FROM shop.orders")
    for name in ["revenue", "notes"]:
        sites.sql(f"CREATE SINK to_{name} FROM {name} INTO JDBC (url = '{database.url('report')}')")
    sites.sql("CREATE SINK lake FROM notes INTO ICEBERG (warehouse = 'lake')")
    is_confirmed = order(database, 10)
    wait_for_report("SELECT sum FROM revenue", "11")
    sites.run("backup", "now")
    until("the confirmation", is_confirmed)

    is_confirmed = order(database, 100)
    sites.sql("INSERT INTO notes VALUES (1)")
    wait_for_report("SELECT sum FROM revenue", "111")
    wait_for_report("SELECT sum(n) FROM notes", "1")
    wait_for_lake()
    time.sleep(5)
    assert not is_confirmed()

    kill(sites.processes["primary"])
    sites.switch_to("standby")
    order(database, 1000)
    sites.wait_for_rows("INSERT INTO notes VALUES (2) ON CONFLICT DO NOTHING", [])
    wait_for_report("SELECT sum FROM revenue", "1111")
    wait_for_report("SELECT sum(n) FROM notes", "2")
    wait_for_lake()

    # The first site's local copies and state still have the lost row.
    sites.start("primary")
    sites.start("standby")
    sites.wait_for_standby()
    sites.switch_to("primary", "--planned")
    order(database, 10000)
    sites.wait_for_rows("TABLE notes", [("2",)])
    sites.wait_for_rows("TABLE revenue", [("11111",)])
    wait_for_report("SELECT sum FROM revenue", "11111")


def test_a_source_waits_for_a_point_only_up_to_the_limit(sites, database):
    sites.start("primary", NO_POINTS, "mainstem.site.max.confirm.delay.ms=3000")
    create_source(sites, database)
    until("the confirmation", order(database, 10))
    until_matches(sites.broker_health, "need a new copy after a takeover")


def test_a_site_without_the_bucket_delivers_nothing(sites, database):
    def delivered():
        return database.run("TABLE notes", "report")

    sites.start("primary", "mainstem.site.lease.ms=8000")
    sites.wait_for_log("primary", "Connect is ready")
    sites.wait_for_rows("CREATE TABLE notes (n int PRIMARY KEY)", [])
    sites.sql(f"CREATE SINK report FROM notes INTO JDBC (url = '{database.url('report')}')")
    until("the sink's table", lambda: not delivered(), ignoring=(psycopg.Error,))

    away = sites.bucket.rename(sites.home / "away")
    until_matches(sites.broker_health, "does not run its part `connect`")
    sites.sql("INSERT INTO notes VALUES (1)")
    time.sleep(7)
    assert not delivered()
    away.rename(sites.bucket)
    until("the delivery", delivered)

    sites.bucket.rename(away)
    sites.start("primary")
    sites.wait_for_log("primary", "this node serves nothing")
    assert "Kafka Server started" not in sites.log("primary")
    away.rename(sites.bucket)
    sites.wait_for_log("primary", "Connect is ready")


def test_mistakes_change_nothing(sites):
    sites.start("primary", ONLY_BROKER)
    eventually(sites.run, "backup", "now")
    until_matches(sites.broker_health, "node 1 has not begun to follow")
    with pytest.raises(CommandError, match="only 0 of 1 controllers"):
        sites.take_over("standby")
    with pytest.raises(CommandError, match="is the active one"):
        sites.take_over("primary")

    sites.start("standby", ONLY_BROKER)
    sites.wait_for_standby()
    with pytest.raises(CommandError, match="still runs"):
        sites.take_over("standby", "--override", NO_POINTS)

    kill(sites.processes["standby"])
    with pytest.raises(CommandError, match="only 0 of 1 controllers"):
        sites.take_over("standby", "--planned")
    other = Sites(sites.home / "other")
    with pytest.raises(CommandError, match="has the restore points of cluster"):
        other.take_over("standby", f"--override=mainstem.backup.url=file://{sites.bucket}")
    assert not (sites.bucket / "backup/owners").exists()

    for site, reason in [("standby", "no takeover explains"), ("moon", "one of the names")]:
        sites.start("primary", f"mainstem.site={site}")
        assert sites.processes["primary"].wait(180) == 2
        assert reason in sites.log("primary")


def test_a_standby_that_was_off_catches_up_over_thinned_points(sites):
    def points():
        listed = sites.run("backup", "list", "-c", sites.file("primary"), "-o", "json")
        return [it["point"] for it in json.loads(listed)]

    sites.start_both(ONLY_BROKER, MANY_POINTS, "mainstem.backup.thinning.ms=2000")
    for topic in ["growing", "recreated", "deleted"]:
        sites.run("produce", topic, "0")
    sites.wait_for_standby()
    kill(sites.processes["standby"])

    for topic in ["recreated", "deleted"]:
        sites.run("topic", "delete", topic, "--yes")
    sites.run("produce", "recreated", "new")
    for number in range(1, 30):
        sites.run("produce", "growing", number)
    until("fewer points", lambda: 2 * len(points()) < points()[-1])

    sites.start("standby", ONLY_BROKER)
    sites.wait_for_standby()
    sites.switch_to("standby", "--planned")
    assert sites.values("growing") == [str(number) for number in range(30)]
    assert sites.values("recreated") == ["new"]
    assert "deleted" not in sites.run("topic", "list")
    for point in points():
        sites.run("backup", "verify", "-c", sites.file("standby"), "--point", point)


@pytest.mark.parametrize("megabytes", [100, 1000])
def test_a_takeover_downloads_nothing_again(sites, megabytes):
    sites.start_both(ONLY_BROKER)
    sites.run("topic", "create", "bulk")
    sites.run("perf", "produce", "bulk", "--records", megabytes * 100, "--size", 10_000)
    sites.wait_for_standby()
    kill(sites.processes["primary"])

    large = [it for it in sites.bucket.glob("backup/data/main/*") if it.stat().st_size > 1 << 20]
    assert sum(it.stat().st_size for it in large) > megabytes * 900_000
    for file in large:
        file.write_bytes(b"")

    # By then the command need not wait to see whether the old site runs.
    time.sleep(8)
    began = time.monotonic()
    sites.switch_to("standby")
    print(f"the takeover of {megabytes} MB took {time.monotonic() - began:.1f} s")
    assert sites.run("consume", "bulk", "-e", "-f", "#").count("#") == megabytes * 100
