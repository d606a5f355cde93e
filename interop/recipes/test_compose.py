"""The recipe's service for Compose serves clients inside and outside its network.

No engine runs here. The image's entry point runs the binary with the variables of the image and of
the service, and with mounts of its own for the volume and the service's name. The suite
`deployment` runs the image itself.
"""

import json
import re
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest
import yaml
from confluent_kafka import Producer
from recipe import ROOT, Recipe, assert_ports_are_free

from suitekit.processes import CommandError, run, start, stop
from suitekit.waiting import eventually
from suitekit.web import fetch

CONTAINERFILE = (ROOT / "packaging/Containerfile").read_text("utf-8")
IMAGE_VARIABLES = dict(re.findall(r"(?m)^ENV (KAFKA_\w+)=(.*)", CONTAINERFILE))
# The arguments are the volume's path and the entry point.
ENTER = """
    mount --bind hosts /etc/hosts
    mount -t tmpfs tmpfs "$(dirname "$1")"
    mount --mkdir --bind volume "$1"
    exec bash "$2"
"""


class Service:
    def __init__(self) -> None:
        self.recipe = Recipe("Compose")
        [(name, self.settings)] = yaml.safe_load(self.recipe.block("yaml"))["services"].items()
        assert not self.settings.keys() & {"command", "entrypoint"}

        (self.recipe.home / "hosts").write_text(f"127.0.0.1 localhost {name}\n")
        (self.recipe.home / "volume").mkdir()

    @contextmanager
    def healthy(self) -> Iterator[None]:
        """Starts it, and waits only for its health check, as a service with `depends_on` does."""
        assert_ports_are_free()
        kind, *check = self.settings["healthcheck"]["test"]
        assert kind == "CMD"
        with pytest.raises(CommandError):
            run(*check, env=self.recipe.environment)

        [volume] = self.settings["volumes"]
        arguments = [volume.split(":")[1], ROOT / "packaging/image/entrypoint"]
        command = ["unshare", "--mount", "sh", "-ec", ENTER, "enter", *arguments]
        variables = {"PATH": self.recipe.environment["PATH"], **IMAGE_VARIABLES}
        variables |= self.settings["environment"]
        self.process = start(*command, cwd=self.recipe.home, env=variables)
        try:
            eventually(self.inside, *check)
            yield
        finally:
            stop(self.process, signal.SIGTERM)

    def inside(self, *command: str) -> str:
        """Runs a command that knows the service's name, as other containers do."""
        enter = ["nsenter", "--mount", f"--target={self.process.pid}"]
        return run(*enter, *command, env=self.recipe.environment)

    def target(self, published: int) -> int:
        """Returns the container's port to which a port of the machine leads."""
        pairs = (entry.split(":")[-2:] for entry in self.settings["ports"])
        return {int(outer): int(inner) for outer, inner in pairs}[published]


def check_kafka(service: Service, inside: str, published: int) -> None:
    producer = Producer({"bootstrap.servers": f"localhost:{service.target(published)}"})
    cluster = producer.list_topics(timeout=60)
    assert [(it.host, it.port) for it in cluster.brokers.values()] == [("localhost", published)]
    assert len(cluster.topics["orders"].partitions) == 3
    producer.produce("orders", "from outside")
    assert producer.flush(60) == 0

    # In another container, an address with `localhost` would lead nowhere.
    assert inside in service.inside("mainstem", "cluster", "info", "-b", inside)
    service.inside("mainstem", "produce", "orders", "from inside", "-b", inside)
    assert orders(service, inside) == ["from inside", "from outside"]


def orders(service: Service, address: str) -> list[str]:
    return sorted(service.inside("mainstem", "consume", "orders", "-e", "-b", address).splitlines())


def test_clients_reach_each_part_and_the_volume_keeps_the_data() -> None:
    service = Service()
    schema: dict[str, Any] = {"schema": '"string"'}
    versions = "subjects/orders-value/versions"

    with service.healthy():
        check_kafka(service, "redpanda:9092", published=19092)
        fetch(f"http://localhost:{service.target(18081)}/{versions}", schema)
        assert "<title>Mainstem" in fetch(f"http://localhost:{service.target(8080)}/")

    with service.healthy():
        stored = service.inside("curl", "--silent", f"http://redpanda:8081/{versions}/1")
        assert json.loads(stored)["schema"] == schema["schema"]
        assert orders(service, "redpanda:9092") == ["from inside", "from outside"]


def test_the_machine_can_have_port_9092() -> None:
    service = Service()
    [addresses] = re.findall(r"write `(.*?)`, and publish 9092", service.recipe.text)
    service.settings["environment"]["MAINSTEM_ADVERTISE"] = addresses
    service.settings["ports"] = ["9092:9092"]

    with service.healthy():
        check_kafka(service, "redpanda:29092", published=9092)
