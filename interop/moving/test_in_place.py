"""Apache Kafka moves over and back in place. An operator does what `cluster move-in` prints."""

import json
import random
import shutil
from pathlib import Path
from typing import Any

import pytest
from clusters import (
    AUTHORIZER,
    KAFKA,
    OURS,
    Cluster,
    Node,
    Settings,
    attempt,
    log_path,
    new_id,
    write_settings,
)
from workload import Workload

from suitekit.processes import run
from suitekit.waiting import attempts, eventually

BRIDGE = 9
SCRAM = "SCRAM-SHA-256"
USERS = [f"--add-scram={SCRAM}=[name={name},password=secret]" for name in ("admin", "shop")]
JAAS = 'org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="secret";'
# Each move has at least so many steps.
MIN_STEPS = 8


def secure(cluster: Cluster) -> Settings:
    """Turns on TLS, SCRAM and ACLs. Returns the settings of the administrator's tools."""
    key, certificate, both = (
        cluster.home / f"{name}.pem" for name in ("key", "certificate", "both")
    )
    request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=node"
    extensions = ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"]
    run("openssl", *request.split(), *extensions, "-keyout", key, "-out", certificate)
    both.write_text(key.read_text() + certificate.read_text())

    trust = {"ssl.truststore.type": "PEM", "ssl.truststore.location": certificate}
    login = {"security.protocol": "SASL_SSL", "sasl.mechanism": SCRAM}
    cluster.settings |= AUTHORIZER | trust
    cluster.settings |= {
        "listener.security.protocol.map": "BROKER:SASL_SSL,CONTROLLER:SSL",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": both,
        "sasl.enabled.mechanisms": SCRAM,
        "sasl.mechanism.inter.broker.protocol": SCRAM,
        f"listener.name.broker.{SCRAM.lower()}.sasl.jaas.config": JAAS,
    }
    cluster.client |= login | {
        "ssl.ca.location": str(certificate),
        "sasl.username": "admin",
        "sasl.password": "secret",
    }
    return trust | login | {"sasl.jaas.config": JAAS}


class Operator:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.login = secure(cluster)
        self.login_file = write_settings(cluster.home / "login.properties", self.login)
        self.journal = log_path(f"{cluster.name}-steps")
        self.journal.write_text("")

        if BRIDGE not in cluster.nodes:
            cluster.nodes[BRIDGE] = Node(cluster, BRIDGE)
        controllers = {
            node.addresses["controller"] for node in (*cluster.voters, cluster.nodes[BRIDGE])
        }
        self.dynamic = {"controller.quorum.bootstrap.servers": ",".join(sorted(controllers))}

    def format(self, is_static: bool) -> None:
        voters = ",".join(
            f"{it.id}@{it.addresses['controller']}:{new_id()}" for it in self.cluster.voters
        )
        for node in {*self.cluster.brokers, *self.cluster.voters}:
            if is_static:
                node.format(*USERS)
                continue
            node.own_settings = self.dynamic
            is_voter = node in self.cluster.voters
            node.format(
                *USERS,
                f"--initial-controllers={voters}" if is_voter else "--no-initial-controllers",
            )

    def tool(self, name: str, options: str) -> str:
        return self.cluster.tool(name, f"--command-config {self.login_file} {options}")

    def note(self, text: str) -> None:
        with self.journal.open("a") as file:
            print(text, file=file)

    def next_step(self, goal: str, last: dict[str, Any] | None) -> dict[str, Any]:
        """Waits until nothing is in the way, and the last step has taken effect."""
        options = [f"-X{key}={value}" for key, value in self.login.items()]
        options += ["--voters", ",".join(str(node.id) for node in self.cluster.voters)]
        options += ["--back"] if goal == KAFKA else [self.cluster.brokers[0].file()]
        for _ in attempts(max_pause_s=3):
            done = attempt("cluster", "move-in", "-b", self.cluster.address, "-o", "json", *options)
            if done.returncode == 0 and (step := json.loads(done.stdout)["next"]) != last:
                return step
        raise AssertionError(done.stdout + done.stderr)

    def move(self, goal: str, workload: Workload, dice: random.Random) -> None:
        unlucky = dice.randrange(MIN_STEPS)
        step = None
        for number in range(5 * MIN_STEPS):
            step = self.next_step(goal, step)
            self.note(step["text"])
            if step["step"] == "done":
                assert number > unlucky
                running = [it for it in self.cluster.nodes.values() if it.is_running()]
                assert {it.software for it in running} == {goal}
                return

            self.do(step)
            workload.progress()
            if number == unlucky:
                victim = dice.choice([it for it in self.cluster.nodes.values() if it.is_running()])
                self.note(f"node {victim.id} is killed")
                victim.kill()
                victim.start()
        raise AssertionError(self.journal.read_text())

    def do(self, step: dict[str, Any]) -> None:
        node = self.cluster.nodes[step["node"] or BRIDGE]
        if step["command"]:
            eventually(self.run_command, step["command"], node)
            if "then stop it" in step["text"]:
                node.stop()
            return

        node.stop()
        node.own_settings = self.dynamic
        if "process.roles=" in step["text"]:
            node.roles = step["text"].split("process.roles=")[1].split()[0].strip(",").split(",")
        if "move __cluster_metadata-0 out" in step["text"]:
            shutil.rmtree(node.data / "__cluster_metadata-0")
        if step["step"] == "start-controller":
            shutil.rmtree(node.data, ignore_errors=True)
            node.format("--no-initial-controllers")
        node.start(step["software"])

    def run_command(self, command: str, node: Node) -> None:
        _, tool, *words = command.split()
        if "FILE" in words:
            file = write_settings(
                self.cluster.home / "voter.properties", node.settings() | self.login
            )
            words[words.index("FILE")] = str(file)
        else:
            words = ["--command-config", str(self.login_file), *words]

        # An earlier attempt may have timed out, and succeeded all the same.
        done = attempt(tool, *words)
        self.note(done.stdout + done.stderr)
        assert done.returncode == 0 or any(
            it in done.stderr for it in ("DuplicateVoter", "VoterNotFound")
        ), done


def contents(folder: Path) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def assert_refused_unchanged(node: Node) -> None:
    before = contents(node.data)
    refused = attempt("server", node.file())
    assert refused.returncode != 0 and "cluster move-in" in refused.stderr, refused
    assert contents(node.data) == before


@pytest.mark.parametrize("layout", ["combined", "separate"])
def test_a_running_cluster_moves_over_and_back(layout: str, dice: random.Random) -> None:
    voters = [1, 2, 3] if layout == "combined" else [7, 8, BRIDGE]
    dice.seed(f"{dice.random()} {layout}")
    with Cluster(layout, [1, 2, 3], voters, {"min.insync.replicas": 2}) as cluster:
        operator = Operator(cluster)
        operator.format(is_static=layout == "combined")
        cluster.start(KAFKA)
        operator.tool(
            "acls",
            "--add --allow-principal User:shop --operation All --topic * --group copier --transactional-id copier",
        )
        operator.tool("configs", "--alter --user shop --add-config producer_byte_rate=7654321")

        shop = operator.login | {"sasl.jaas.config": JAAS.replace("admin", "shop")}
        with Workload(cluster, shop) as workload:
            workload.progress()
            voter = cluster.voters[0]
            voter.stop()
            assert_refused_unchanged(voter)
            voter.start()

            for goal in (OURS, KAFKA):
                before = cluster.read("output")
                operator.move(goal, workload, dice)
                assert cluster.read("output").items() > before.items()
                assert "7654321" in operator.tool("configs", "--describe --user shop")

            workload.finish()
            eventually(workload.check, cluster)

        for node in cluster.nodes.values():
            assert not [line for line in node.log.read_text().splitlines() if "is damaged" in line]


def test_obstacles_are_named() -> None:
    with Cluster("obstacles") as cluster:
        cluster.settings |= {
            "remote.log.storage.system.enable": "true",
            "mainstem.remote.url": f"file://{cluster.home}/bucket",
        }
        cluster.start().create("archive", settings={"remote.storage.enable": "true"})
        plugin = cluster.nodes[1].settings() | {"authorizer.class.name": "com.example.Rules"}
        file = write_settings(cluster.home / "plugin.properties", plugin)

        done = attempt("cluster", "move-in", file, "--back", "--voters", 1, "-b", cluster.address)
        assert done.returncode == 1 and "next step" not in done.stdout, done
        assert "com.example.Rules" in done.stdout and "`archive` has tiered" in done.stdout
