"""Three machines from `mainstem cluster init`, each with all parts in one process."""

import contextlib
import json
import os
import re
import signal
import ssl
import time
from pathlib import Path
from urllib.request import HTTPSHandler, ProxyHandler, Request, build_opener

import psycopg
import pytest
from nodes import Node
from stage import Postgres, texts

from suitekit.processes import CommandError, run
from suitekit.servers import MAINSTEM
from suitekit.services import Service, wait_until_all_ready
from suitekit.waiting import eventually, until
from suitekit.web import fetch, http

# The suite has a network of its own, so the usual ports are free.
NODES = [f"--node=localhost:{port}" for port in (9092, 9192, 9292)]
READY = ["schema registry is ready", "Connect is ready", "SQL is ready", "console is ready"]
PIPELINE = [
    "CREATE SOURCE shop FROM POSTGRES (url = SECRET 'env:SHOP_URL')",
    "CREATE MATERIALIZED VIEW revenue AS SELECT city, sum(amount) total FROM shop.orders GROUP BY 1",
    "CREATE SINK lake FROM revenue INTO ICEBERG (warehouse = 'lake')",
    "CREATE SINK report FROM revenue INTO JDBC (url = SECRET 'env:REPORT_URL')",
    "CREATE SOURCE clicks (n int) FROM WEBHOOK (token = SECRET 'env:SQL_SECRET_CLICKS')",
    "CREATE MATERIALIZED VIEW clicked AS SELECT sum(DISTINCT n) FROM clicks",
    "CREATE TABLE notes (n int PRIMARY KEY)",
]


class Machine(Service):
    def is_ready(self):
        log = self.log.read_text()
        return all(line in log for line in READY)


class Site(contextlib.ExitStack):
    """The machines share one file system, so that one power cut hits them all."""

    def __init__(self, home):
        super().__init__()
        self.home = home
        self.power = Node(home, 0)
        self.folder = self.power.disk / "prod"
        self.machines = {}
        self.numbers = []

    def set_up(self):
        run("/sbin/mkfs.ext4", "-q", self.power.home / "image", "4G")
        self.power.mount()
        self.callback(run, "umount", self.power.disk)
        self.callback(self.end, signal.SIGKILL)

        self.database = Postgres()
        self.callback(self.database.stop)
        self.database.run("CREATE TABLE orders (amount int PRIMARY KEY, city text NOT NULL)")
        self.database.run("CREATE DATABASE report")
        self.variables = os.environ | {
            "XDG_CONFIG_HOME": str(self.home),
            "SHOP_URL": self.database.url("postgres"),
            "REPORT_URL": self.database.url("report"),
            "SQL_SECRET_CLICKS": "sesame",
        }

        self.run("cluster", "init", self.folder, *NODES, f"--bucket=file://{self.home}/bucket")
        self.run("profile", "create", "admin", "--file", self.folder / "admin.properties", "--use")
        run("sync", "-f", self.folder)

    def run(self, *words):
        return run(MAINSTEM, *words, env=self.variables)

    def log(self, number):
        return self.home / f"log-{number}"

    def start(self, *numbers):
        for it in numbers:
            self.log(it).write_text("")
            command = [MAINSTEM, "server", self.folder / f"node-{it}/server.properties"]
            self.machines[it] = Machine(command, self.log(it), env=self.variables, cwd=self.home)
            self.machines[it].launch()

    def wait_until_ready(self):
        wait_until_all_ready(self.machines.values())

    def end(self, how):
        for machine in self.machines.values():
            machine.process.send_signal(how)
        return [self.machines.pop(it).process.wait(180) for it in list(self.machines)]

    def cut_power(self):
        for machine in self.machines.values():
            machine.process.send_signal(signal.SIGSTOP)
        self.power.drop_unwritten()
        self.end(signal.SIGKILL)
        run("umount", self.power.disk)
        self.power.mount()

    def port(self, usual):
        """Returns that port of the last machine that runs."""
        return usual + 100 * (max(self.machines) - 1)

    def sql(self, statement):
        [password] = re.findall('password="(.*)"', (self.folder / "admin.properties").read_text())
        server = f"host=localhost port={self.port(15432)} dbname=mainstem"
        trust = f"sslmode=verify-full sslrootcert={self.folder}/ca.pem"
        return texts(f"{server} {trust} user=admin password={password}", statement)

    def click(self, number):
        trust = ssl.create_default_context(cafile=self.folder / "ca.pem")
        url = f"https://localhost:{self.port(8088)}/sources/clicks"
        request = Request(url, json.dumps({"n": number}).encode(), {"Authorization": "sesame"})
        build_opener(ProxyHandler({}), HTTPSHandler(context=trust)).open(request).close()

    def write_and_check(self):
        """Writes a number at each entrance, and waits until all totals have all numbers."""
        number = 10 ** len(self.numbers)
        self.numbers.append(number)
        total = [(str(sum(self.numbers)),)]
        began = time.monotonic()

        def wait(what, look):
            until(what, look, ignoring=(psycopg.Error,))
            print(f"{number}: {what} after {time.monotonic() - began:.0f} s")

        self.database.run(f"INSERT INTO orders VALUES ({number}, 'Bern')")
        eventually(self.click, number)
        insert = f"INSERT INTO notes VALUES ({number}) ON CONFLICT DO NOTHING"
        wait("the insert", lambda: not self.sql(insert))
        wait("the table", lambda: self.sql("SELECT sum(n) FROM notes") == total)
        wait("the webhook", lambda: self.sql("TABLE clicked") == total)
        wait("the view", lambda: self.sql("SELECT total FROM revenue") == total)
        wait("the sink", lambda: self.database.run("SELECT total FROM revenue", "report") == total)

        self.run("produce", "events", number)
        assert self.run("consume", "events", "--group", "readers", "-n", 1) == f"{number}\n"


def test_three_machines_run_a_pipeline_and_two_go_on_after_a_power_cut(tmp_path):
    with Site(tmp_path) as site:
        site.set_up()
        site.start(1, 2)
        until("a part that lacks the third", lambda: "starts again" in site.log(1).read_text())
        assert 'mainstem_part_up{part="sql"} 0' in fetch("http://127.0.0.1:9644/metrics")
        assert http("GET", "http://127.0.0.1:9644/readyz?parts=running")[0] == 503
        assert "does not run its part `sql`" in site.run("doctor", "--parts", "brokers")
        site.start(3)
        site.wait_until_ready()
        assert "warning:" not in site.log(3).read_text()

        site.run("topic", "create", "events")
        for statement in PIPELINE:
            site.run("sql", "-e", statement)
        site.write_and_check()
        assert "shop" in site.run("connect", "status")
        site.run("schema", "list")
        assert "is written" in eventually(site.run, "backup", "now")
        eventually(site.run, "doctor")

        site.cut_power()
        site.start(2, 3)
        site.wait_until_ready()
        site.write_and_check()

        site.start(1)
        site.wait_until_ready()
        until(
            "whole brokers",
            lambda: "no problems" in eventually(site.run, "doctor", "--parts", "brokers"),
        )
        print(eventually(site.run, "doctor"))
        site.machines.pop(2).kill()
        site.write_and_check()
        assert site.end(signal.SIGTERM) == [0, 0]


@pytest.mark.parametrize(
    ("setting", "reason"),
    [
        ("mainstem.parts=sql,ksql", "unknown part `ksql`"),
        ("console.listener=8080", "prefix `console.`: `listener` is `8080`"),
        ("connect.session.timeout.ms=soon", "Kafka Connect: .*soon"),
    ],
)
def test_a_wrong_setting_of_a_part_stops_the_start(tmp_path, setting, reason):
    run(MAINSTEM, "cluster", "init", tmp_path, NODES[0])
    with pytest.raises(CommandError, match=f"(?s)exit 2\n.*{reason}"):
        run(MAINSTEM, "server", tmp_path / "node-1/server.properties", "--override", setting)


@pytest.mark.parametrize(
    ("option", "reason"),
    [
        ("--node=localhost:9095", "need the port 8083"),
        ("--node=localhost:65000", "out of range"),
        ("--bucket=backups", "begins with s3://"),
        ("--standby=localhost:9192", "--bucket"),
    ],
)
def test_a_wrong_option_leaves_no_files(tmp_path, option, reason):
    with pytest.raises(CommandError, match=reason):
        run(MAINSTEM, "cluster", "init", tmp_path, NODES[0], option)
    assert not list(tmp_path.iterdir())


def test_the_unit_differs_from_the_package_only_in_its_files(tmp_path):
    def directives(unit):
        own = ("#", "ExecStart=", "EnvironmentFile=", "WorkingDirectory=", "StateDirectoryMode=")
        return [line for line in unit.read_text().splitlines() if not line.startswith(own)]

    run(MAINSTEM, "cluster", "init", tmp_path, "--node=host-1")
    packaged = Path(__file__).parents[2] / "packaging/mainstem.service"
    assert directives(tmp_path / "node-1/mainstem.service") == directives(packaged)
