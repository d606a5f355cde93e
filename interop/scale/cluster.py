"""Brokers and three separate controllers, as processes on loopback with the default timeouts."""

import os
import resource
import signal
from pathlib import Path

from suitekit.measurements import cpu_seconds
from suitekit.ports import free_ports
from suitekit.processes import run
from suitekit.services import HttpService, write_settings
from suitekit.web import fetch

BINARY = os.environ["MAINSTEM"]
CLUSTER_ID = "4L6g3nShT-eMCtK--X86sw"
CONTROLLER_IDS = [1001, 1002, 1003]
REPLICAS = 3


class Node(HttpService):
    stop_signal = signal.SIGTERM

    def __init__(self, node_id: int, folder: Path) -> None:
        self.id, self.folder = node_id, folder / str(node_id)
        self.port, self.admin_port = free_ports(2)
        self.file = self.folder / "server.properties"
        probe = f"http://127.0.0.1:{self.admin_port}/readyz"
        super().__init__(probe, [BINARY, "server", self.file], self.folder / "log")

    def format(self, voters: str) -> None:
        is_controller = self.id in CONTROLLER_IDS
        listener = "CONTROLLER" if is_controller else "PLAINTEXT"
        settings = {
            "node.id": self.id,
            "process.roles": "controller" if is_controller else "broker",
            "listeners": f"{listener}://127.0.0.1:{self.port}",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": voters,
            "mainstem.admin.listener": f"127.0.0.1:{self.admin_port}",
            "log.dirs": self.folder / "data",
            "offsets.topic.replication.factor": REPLICAS,
            "min.insync.replicas": 2,
        }
        write_settings(self.file, settings)
        run(BINARY, "storage", "format", "-c", self.file, "-t", CLUSTER_ID)

    def metrics(self) -> str:
        return fetch(f"http://127.0.0.1:{self.admin_port}/metrics")

    def cpu_seconds(self) -> float:
        return cpu_seconds(self.process.pid) if self.process.returncode is None else 0


class Cluster:
    def __init__(self, folder: Path, brokers: int) -> None:
        self.controllers = [Node(node_id, folder) for node_id in CONTROLLER_IDS]
        self.brokers = [Node(node_id, folder) for node_id in range(1, brokers + 1)]
        self.nodes = self.controllers + self.brokers
        self.bootstrap = ",".join(f"127.0.0.1:{node.port}" for node in self.brokers)

        voters = ",".join(f"{node.id}@127.0.0.1:{node.port}" for node in self.controllers)
        for node in self.nodes:
            node.format(voters)
            node.launch()
        for node in self.nodes:
            node.wait_until_ready()

    def active_controller(self) -> Node:
        tool = [BINARY, "kafka-metadata-quorum", "--bootstrap-server", self.bootstrap]
        leader = int(run(*tool, "describe", "--status").split("LeaderId:")[1].split()[0])
        return self.controllers[CONTROLLER_IDS.index(leader)]

    def cpu_seconds(self) -> float:
        """Also counts the processes that have ended."""
        ended = resource.getrusage(resource.RUSAGE_CHILDREN)
        return ended.ru_utime + ended.ru_stime + sum(node.cpu_seconds() for node in self.nodes)

    def close(self) -> None:
        for node in self.nodes:
            node.kill()
