"""Three brokers with Kafka's usual file, and parts that set no number of replicas."""

import contextlib
import json
import shutil

from suitekit.ports import free_ports
from suitekit.processes import run
from suitekit.servers import MAINSTEM
from suitekit.services import HttpService, wait_until_all_ready, write_settings
from suitekit.waiting import eventually, until, until_matches
from suitekit.web import fetch

CLUSTER_ID = "ZGVmYXVsdHMtb2YtdGhyZQ"
STATEMENTS = [
    "CREATE TABLE prices (id int PRIMARY KEY, price int)",
    "INSERT INTO prices VALUES (1, 500), (2, 700)",
    "CREATE MATERIALIZED VIEW total AS SELECT sum(price) FROM prices",
]


class Platform(contextlib.ExitStack):
    def __init__(self, home):
        super().__init__()
        self.home = home
        ports = iter(free_ports(12))
        self.ports = {node: [next(ports) for _ in range(3)] for node in (1, 2, 3)}
        self.bootstrap = ",".join(f"127.0.0.1:{it[0]}" for it in self.ports.values())
        self.urls = {it: f"http://127.0.0.1:{next(ports)}" for it in ("registry", "connect", "sql")}

        self.nodes = {node: self.node(node) for node in self.ports}
        self.parts = [self.registry(), self.connect(), self.sql_server()]
        for service in [*self.nodes.values(), *self.parts]:
            self.callback(service.kill)

    def node(self, node):
        client, controller, admin = self.ports[node]
        voters = ",".join(f"{it}@127.0.0.1:{ports[1]}" for it, ports in self.ports.items())
        settings = {
            "node.id": node,
            "process.roles": "broker,controller",
            "listeners": f"PLAINTEXT://127.0.0.1:{client},CONTROLLER://127.0.0.1:{controller}",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": voters,
            "log.dirs": self.home / f"disk-{node}",
            "mainstem.admin.listener": f"127.0.0.1:{admin}",
        }
        file = write_settings(self.home / f"node-{node}.properties", settings)
        run(MAINSTEM, "kafka-storage", "format", "-t", CLUSTER_ID, "-c", file)
        command = [MAINSTEM, "server", file]
        return HttpService(f"http://127.0.0.1:{admin}/readyz", command, self.home / f"log-{node}")

    def part(self, name, verb, ready_path, settings):
        url = self.urls[name]
        file = write_settings(self.home / f"{name}.properties", settings | {"listeners": url})
        return HttpService(
            url + ready_path, [MAINSTEM, name, verb, file], self.home / f"log-{name}"
        )

    def registry(self):
        settings = {"kafkastore.bootstrap.servers": self.bootstrap, "host.name": "127.0.0.1"}
        return self.part("registry", "server", "/readyz", settings)

    def connect(self):
        settings = {
            "bootstrap.servers": self.bootstrap,
            "group.id": "connect",
            "config.storage.topic": "connect-configs",
            "offset.storage.topic": "connect-offsets",
            "status.storage.topic": "connect-status",
        }
        return self.part("connect", "run", "/health", settings)

    def sql_server(self):
        settings = {
            "bootstrap.servers": self.bootstrap,
            "ksql.streams.state.dir": self.home / "state",
        }
        return self.part("sql", "server", "/chc/ready", settings)

    def sql(self, statement):
        words = ["sql", "--dialect", "postgres", "--url", self.urls["sql"], "-e", statement]
        return run(MAINSTEM, *words)

    def single_copies(self):
        listed = run(MAINSTEM, "topic", "list", "--internal", "-o", "json", "-b", self.bootstrap)
        return {it["name"] for it in json.loads(listed) if it["replication_factor"] < 3}


def start(services):
    for service in services:
        service.launch()
    wait_until_all_ready(services)


def test_tables_views_schemas_and_connectors_outlast_a_machine(tmp_path):
    with Platform(tmp_path) as platform:
        start(platform.nodes.values())
        start(platform.parts)

        for statement in STATEMENTS:
            platform.sql(statement)
        schema = f"{platform.urls['registry']}/subjects/a-value/versions"
        fetch(schema, {"schema": '"int"'})
        connector = f"{platform.urls['connect']}/connectors/lines/config"
        source = {"connector.class": "FileStreamSource", "topic": "lines"}
        eventually(fetch, connector, source | {"file": str(tmp_path / "absent")}, "PUT")
        until_matches(lambda: platform.sql("TABLE total"), "1200")

        # Only an application's topic keeps Kafka's default.
        run(MAINSTEM, "topic", "create", "orders", "-b", platform.bootstrap)
        assert platform.single_copies() - {"lines"} == {"orders"}

        # The parts lose their memory and their folders too, so all must come from the brokers.
        platform.nodes[1].kill()
        shutil.rmtree(tmp_path / "disk-1")
        for part in platform.parts:
            part.kill()
        shutil.rmtree(tmp_path / "state")
        start(platform.parts)

        assert json.loads(eventually(fetch, f"{schema}/1"))["schema"] == '"int"'
        assert json.loads(eventually(fetch, connector))["topic"] == "lines"
        eventually(platform.sql, "INSERT INTO prices VALUES (3, 100) ON CONFLICT DO NOTHING")
        assert "1300" in eventually(platform.sql, "SELECT sum(price) FROM prices")
        until("the view", lambda: "1300" in eventually(platform.sql, "TABLE total"))
        assert json.loads(eventually(fetch, schema, {"schema": '"long"'}))["id"] == 2
