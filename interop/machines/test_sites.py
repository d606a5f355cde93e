"""Two sites of three machines, set up as the guides say. `pytest -s` shows how long each step took."""

import re
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime

import psycopg
import pytest
from administrator import Administrator
from hosts import OUTSIDE, network
from stage import Postgres

from suitekit.processes import CommandError
from suitekit.waiting import eventually, until, until_matches

ADDRESSES = {
    "primary": ["192.0.2.1", "192.0.2.2", "192.0.2.3"],
    "standby": ["192.0.2.11", "192.0.2.12", "192.0.2.13"],
}
NODES = [f"--node={address}" for address in ADDRESSES["primary"]]
STANDBYS = [f"--standby={address}" for address in ADDRESSES["standby"]]
PIPELINE = [
    "CREATE SOURCE shop FROM POSTGRES (url = SECRET 'env:SHOP_URL')",
    "CREATE MATERIALIZED VIEW revenue AS SELECT city, sum(amount) total FROM shop.orders GROUP BY 1",
    "CREATE SINK lake FROM revenue INTO ICEBERG (warehouse = '/srv/lake')",
    "CREATE SINK report FROM revenue INTO JDBC (url = SECRET 'env:REPORT_URL')",
    "CREATE SOURCE clicks (n int) FROM WEBHOOK (token = SECRET 'env:SQL_SECRET_CLICKS')",
    "CREATE MATERIALIZED VIEW clicked AS SELECT count(*) FROM clicks",
    "CREATE TABLE notes (n int PRIMARY KEY)",
    "CREATE MATERIALIZED VIEW noted AS SELECT sum(n) FROM notes",
    "CREATE SINK archive FROM notes INTO JDBC (url = SECRET 'env:REPORT_URL')",
]


@pytest.fixture
def hosts(tmp_path):
    with network(tmp_path) as hosts:
        yield hosts


@pytest.fixture
def database(hosts):
    server = Postgres(f"--listen_addresses=127.0.0.1,{OUTSIDE}")
    with open(f"{server.data}/pg_hba.conf", "a") as rules:
        rules.write("host all all 192.0.2.0/24 trust\n")
    server.run("SELECT pg_reload_conf()")
    server.run("ALTER ROLE ada SET wal_sender_timeout = '15s'")
    server.run("ALTER ROLE ada SET tcp_keepalives_idle = 10")
    server.run("ALTER ROLE ada SET tcp_keepalives_interval = 2")
    server.run("ALTER ROLE ada SET tcp_user_timeout = '20s'")
    server.run("CREATE TABLE orders (amount int PRIMARY KEY, city text NOT NULL)")
    server.run("CREATE DATABASE report")
    yield server
    server.stop()


def two_sites(home):
    admin = Administrator(home, *NODES, *STANDBYS, "--bucket=file:///srv/bucket")
    admin.bucket_options = [f"--override=mainstem.backup.url=file://{home}/shared/bucket"]
    admin.use("primary", ADDRESSES["primary"][0])
    return admin


def install(hosts, admin, site):
    numbered = enumerate(ADDRESSES[site], 1)
    return [hosts.install(address, admin.file(site, node).parent) for node, address in numbered]


class Shop:
    """Writes the same numbers to a database, a webhook, a table and a topic."""

    def __init__(self, admin, database):
        self.admin = admin
        self.database = database
        self.last = 0
        self.read = []
        # When each number was acknowledged, unless it has been reported as lost.
        self.acknowledged = {}

    def write(self):
        self.last += 1
        self.database.run(f"INSERT INTO orders VALUES ({self.last}, 'Bern')")
        eventually(self.admin.post, "clicks", {"n": self.last}, "sesame")
        self.admin.wait_for_rows(
            f"INSERT INTO notes VALUES ({self.last}) ON CONFLICT DO NOTHING", []
        )
        self.admin.run("produce", "events", self.last)
        self.acknowledged[self.last] = time.time()

    def check_totals(self):
        sql = self.admin.sql
        revenue = self.database.run("SELECT sum(amount) FROM orders")
        assert sql("SELECT sum(amount) FROM shop.orders") == revenue
        assert sql("SELECT total FROM revenue") == revenue
        assert self.database.run("SELECT total FROM revenue", "report") == revenue
        assert sql("TABLE clicked") == sql("SELECT count(*) FROM clicks")

        notes = "SELECT sum(n) FROM notes"
        assert sql("TABLE noted") == sql(notes) == self.database.run(notes, "report")
        for table in ["clicks", "notes"]:
            assert {int(n) for (n,) in sql(f"SELECT n FROM {table}")} >= self.acknowledged.keys()
        return True

    def write_and_check(self, event, since):
        self.write()
        until("equal totals", self.check_totals, ignoring=(AssertionError, psycopg.Error))
        print(f"all totals flow {time.time() - since:.0f} s after {event}")

        events = self.admin.run("consume", "events", "-e").split()
        assert set(map(int, events)) >= self.acknowledged.keys()
        unread = events[len(self.read) :]
        self.read += self.admin.run(
            "consume", "events", "--group=readers", "-n", len(unread)
        ).split()
        assert self.read == events


def test_a_pipeline_survives_a_power_cut_and_the_loss_of_its_site(tmp_path, hosts, database):
    admin = two_sites(tmp_path)
    server = f"postgres://ada@{OUTSIDE}:{database.port}"
    for file in tmp_path.glob("prod/**/secrets.env"):
        file.write_text(
            f"SHOP_URL={server}/postgres\nREPORT_URL={server}/report\nSQL_SECRET_CLICKS=sesame\n"
        )
    primary = install(hosts, admin, "primary")
    standby = install(hosts, admin, "standby")
    admin.wait_until_healthy()

    shop = Shop(admin, database)
    admin.run("topic", "create", "events")
    for statement in PIPELINE:
        admin.run("sql", "-e", statement)
    shop.write_and_check("the statements", time.time())

    for host in primary:
        host.freeze()
    for host in primary:
        host.cut_power()
    for host in primary[1:]:
        host.start()
    admin.use("primary", primary[1].address)
    shop.write_and_check("the return of two machines", time.time())

    # The sinks get ahead of the last point.
    admin.wait_for_standby()
    for _ in range(20):
        shop.write()
    lost_at = time.time()
    for host in primary:
        host.freeze()
    for host in primary:
        host.destroy()

    report = standby[0].take_over()
    [point_time] = re.findall("^lost: .* after (.*)", report, re.MULTILINE)
    kept_until = datetime.fromisoformat(point_time).timestamp()
    print(f"{report}{lost_at - kept_until:.1f} s of writes are lost")
    shop.acknowledged = {n: at for n, at in shop.acknowledged.items() if at < kept_until}
    admin.use("standby", standby[0].address)
    shop.write_and_check("the loss of the site", lost_at)

    primary = install(hosts, admin, "primary")
    admin.wait_for_standby()
    admin.wait_until_healthy()
    shop.write()
    began = time.time()
    primary[0].take_over("--planned")
    for host in standby:
        assert host.service.wait(180) == 1
        host.start()
    admin.use("primary", primary[0].address)
    shop.write_and_check("the command to hand back", began)

    admin.wait_for_standby()
    admin.wait_until_healthy()
    until_matches(lambda: admin.sql("CHECK SINK lake")[0][:2], ("revenue", "equal"))


def test_two_machines_take_over_and_the_third_joins_later(tmp_path, hosts):
    admin = two_sites(tmp_path)
    primary = install(hosts, admin, "primary")
    standby = install(hosts, admin, "standby")
    admin.wait_until_healthy()
    admin.run("produce", "events", "kept")
    # With less, the audit trail could wait for the missing machine, and all points with it.
    audit = admin.run("config", "describe", "topic", "__mainstem-audit")
    assert re.search(r"min.insync.replicas +2", audit), audit
    admin.wait_for_standby()

    standby[0].cut_power()
    until_matches(admin.doctor, "node 1 has not reported")
    for host in primary:
        host.destroy()
    standby[1].take_over()
    admin.use("standby", standby[1].address)
    admin.run("produce", "events", "later")
    admin.wait_for_point("standby")

    standby[0].start()
    install(hosts, admin, "primary")
    admin.wait_until_healthy()
    assert admin.run("consume", "events", "-e").split() == ["kept", "later"]


def test_a_late_machine_restores_a_partition_that_only_it_has(tmp_path, hosts):
    admin = two_sites(tmp_path)
    primary = install(hosts, admin, "primary")
    standby = install(hosts, admin, "standby")
    admin.wait_until_healthy()
    admin.run("topic", "create", "single", "--partitions=3", "--replication-factor=1")
    for partition in range(3):
        admin.run("produce", "single", "--partition", partition, "-X", "acks=1", partition)
    admin.wait_for_standby()

    standby[2].cut_power()
    for host in primary:
        host.destroy()
    with ThreadPoolExecutor() as background:
        takeover = background.submit(standby[0].take_over)
        admin.use("standby", standby[0].address)
        until_matches(lambda: admin.doctor("--parts=brokers"), "no point of this cluster has")
        standby[2].start()
        takeover.result()
    assert sorted(admin.run("consume", "single", "-e").split()) == ["0", "1", "2"]


def test_machines_are_installed_and_one_is_replaced(tmp_path, hosts):
    def disk_id(host):
        return host.run("grep", "^directory.id", "/var/lib/mainstem/data/meta.properties")

    admin = Administrator(tmp_path, *NODES)
    first, *_ = install(hosts, admin, "primary")
    folder = admin.file("primary").parent
    with pytest.raises(CommandError, match="is not empty"):
        first.install(folder)

    admin.use("primary", first.address)
    admin.wait_until_healthy()
    admin.sql("CREATE TABLE notes (note text PRIMARY KEY)")
    admin.sql("INSERT INTO notes VALUES ('kept')")

    lost_id = disk_id(first)
    first.destroy()
    assert disk_id(hosts.install(first.address, folder)) != lost_id
    admin.wait_until_healthy()
    assert admin.sql("TABLE notes") == [("kept",)]
