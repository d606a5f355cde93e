"""Clusters of the binary on loopback, for the checks and the benchmark of buckets."""

import contextlib
import json
import os
import subprocess
import time
from pathlib import Path
from typing import Any

from servers import ACCESS_KEY, SECRET_KEY, Settings

from suitekit.ports import free_ports
from suitekit.services import HttpService, wait_until_all_ready, write_settings
from suitekit.waiting import until
from suitekit.web import http

BINARY = os.environ["MAINSTEM_BINARY"]
CLUSTER_ID = "4L6g3nShT-eMCtK--X86sw"
TIERING: Settings = {
    "remote.log.manager.task.interval.ms": "300",
    "log.retention.check.interval.ms": "300",
    "log.initial.task.delay.ms": "0",
    "log.segment.delete.delay.ms": "100",
    # Otherwise the objects of a deleted topic stay for a day.
    "mainstem.undo.retention.ms": "0",
}


def mainstem(*words: object, code: int = 0) -> str:
    """Returns the output of a command, with its errors if it must fail."""
    done = subprocess.run(
        [BINARY, *map(str, words)], capture_output=True, text=True, timeout=900, check=False
    )
    assert done.returncode == code, (
        f"{words} has ended with {done.returncode}: {done.stdout}{done.stderr}"
    )
    return done.stdout + done.stderr if code else done.stdout


def login(port: int) -> Settings:
    return {
        "rsm.config.storage.s3.endpoint.url": f"http://127.0.0.1:{port}",
        "rsm.config.storage.aws.access.key.id": ACCESS_KEY,
        "rsm.config.storage.aws.secret.access.key": SECRET_KEY,
    }


class Cluster(contextlib.ExitStack):
    """Brokers, of which the first ones are also controllers. Closing it kills them."""

    def __init__(
        self, folder: Path, ids: list[int], settings: Settings, controllers: int = 1
    ) -> None:
        super().__init__()
        addresses = [f"127.0.0.1:{port}" for port in free_ports(2 * len(ids) + controllers)]
        voters = {node: addresses.pop() for node in ids[:controllers]}
        self.folder, self.address, self.admins, self.files = (
            folder,
            addresses[0],
            addresses[len(ids) :],
            [],
        )
        for node, address, admin in zip(ids, addresses, self.admins, strict=False):
            own = {
                "node.id": str(node),
                "process.roles": "broker,controller" if node in voters else "broker",
                "listeners": f"PLAINTEXT://{address}"
                + (f",CONTROLLER://{voters[node]}" if node in voters else ""),
                "controller.listener.names": "CONTROLLER",
                "controller.quorum.voters": ",".join(f"{it}@{at}" for it, at in voters.items()),
                "mainstem.admin.listener": admin,
                "mainstem.format.empty.folders": "true",
                "log.dirs": str(folder / str(node) / "data"),
            }
            self.files.append(
                write_settings(folder / str(node) / "server.properties", own | settings)
            )

    def format(self, places: slice = slice(None)) -> None:
        for file in self.files[places]:
            mainstem("storage", "format", "-c", file, "-t", CLUSTER_ID)

    def kill(self, places: slice = slice(None)) -> None:
        """Kills nodes of the last start. Whatever else belongs to the cluster runs on."""
        for node in self.nodes[places]:
            node.kill()

    def start(self, places: slice = slice(None)) -> None:
        self.nodes = [
            HttpService(
                f"http://{admin}/readyz",
                [BINARY, "server", file],
                file.parent / "log",
                cwd=file.parent,
            )
            for file, admin in zip(self.files[places], self.admins[places], strict=True)
        ]
        for node in self.nodes:
            node.launch()
            self.callback(node.kill)
        wait_until_all_ready(self.nodes)

    def run(self, *words: object) -> str:
        return mainstem(*words, "-b", self.address)

    def json(self, *words: object) -> Any:
        return json.loads(self.run(*words, "-o", "json"))

    def metric(self, prefix: str, place: int = 0) -> float:
        """Sums a node's samples whose lines begin so."""
        lines = http("GET", f"http://{self.admins[place]}/metrics")[1].decode().splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith(prefix))

    def wait_for_point(self) -> None:
        """Waits for a restore point that has everything so far."""
        begun = time.monotonic()
        until(
            "restore point",
            lambda: time.monotonic() - begun > self.metric("mainstem_backup_age_seconds") > 0,
        )

    def create_tiered(self, topic: str, segment_bytes: int) -> None:
        settings = [
            "remote.storage.enable=true",
            "local.retention.ms=1",
            f"segment.bytes={segment_bytes}",
        ]
        self.run("topic", "create", topic, "-p", 1, *[f"--config={it}" for it in settings])

    def wait_until_tiered(self, topic: str) -> None:
        folders = [file.parent / "data" / f"{topic}-0" for file in self.files]
        until(
            "upload to the tier",
            lambda: all(len(list(it.glob("*.log"))) <= 1 for it in folders),
            900,
        )
