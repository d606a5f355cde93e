"""The platform of `mainstem security init`, and what the checks of logins share.

The arguments of each script are a new folder to work in, and optionally a part of a check's name.
Under pytest, WORK_FOLDER names that folder.
"""

import atexit
import base64
import contextlib
import json
import os
import socket
import ssl
import subprocess
import sys
from collections.abc import Callable, Mapping
from http.client import HTTPSConnection
from pathlib import Path

from suitekit.checks import run_check
from suitekit.ports import free_port
from suitekit.processes import CommandError, kill, run, stop
from suitekit.services import PortService, write_settings
from suitekit.waiting import until

BINARY = Path(os.environ["MAINSTEM_BINARY"]).absolute()
FOLDER = Path(os.environ.get("WORK_FOLDER") or sys.argv[1]).absolute()
TIMEOUT_S = 90
PORT_OFFSETS = {"console": 0, "registry": 1, "connect": 3, "sql": 8}
PROBES = {"registry": "/readyz", "connect": "/health", "sql": "/chc/ready"}
Settings = Mapping[str, object]


def enter_folder() -> None:
    FOLDER.mkdir(parents=True)
    os.chdir(FOLDER)
    os.environ["XDG_CONFIG_HOME"] = str(FOLDER)


def run_checks(checks: list[Callable[..., None]], *arguments: object) -> None:
    for check in checks:
        name = check.__name__.replace("_", " ")
        if all(part in name for part in sys.argv[2:]):
            run_check(name, check, *arguments)


def wait(what: str, look: Callable[[], object]) -> None:
    until(what, look, TIMEOUT_S, (OSError, CommandError))


def fails(reason: str, action: Callable[..., object], *arguments: object) -> None:
    try:
        output = action(*arguments)
    except CommandError as error:
        assert reason in str(error), error
    else:
        raise AssertionError(f"expected `{reason}`, but it worked: {output}")


def properties(settings: Settings) -> str:
    return "".join(f"{key}={value}\n" for key, value in settings.items())


def options(settings: Settings) -> list[str]:
    return [f"-X{key}={value}" for key, value in settings.items()]


def replace_file(path: Path, text: str) -> None:
    Path("next").write_text(text)
    Path("next").replace(path)


class Server(PortService):
    """It is killed at exit, because the last node would wait for its quorum."""

    start_timeout_s = TIMEOUT_S

    def __init__(self, name: str, port: int, *command: object) -> None:
        super().__init__(port, list(command), Path(f"{name}.log"))

    def launch(self, *arguments: object) -> None:
        super().launch(*arguments)
        atexit.register(kill, self.process)


def serve(name: str, port: int, *command: object) -> subprocess.Popen[str]:
    server = Server(name, port, *command)
    server.start()
    return server.process


def ports_in_a_row(count: int) -> int:
    """Reserves them as `free_port` does, and returns the first."""
    while True:
        first = free_port()
        with contextlib.suppress(OSError):
            for port in range(first + 1, first + count):
                reservation = socket.socket()
                atexit.register(reservation.close)
                reservation.bind(("127.0.0.1", port))
                reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            return first


class Platform:
    def __init__(self, nodes: int) -> None:
        self.nodes = [f"node-{number + 1}" for number in range(nodes)]
        self.ports = {node: ports_in_a_row(3) for node in self.nodes}
        addresses = [f"localhost:{port}" for port in self.ports.values()]
        self.bootstrap = ",".join(addresses)
        self.processes: dict[str, subprocess.Popen[str]] = {}

        first = ports_in_a_row(9)
        self.ports |= {name: first + offset for name, offset in PORT_OFFSETS.items()}
        placement = [f"--node={address}" for address in addresses]
        run(BINARY, "security", "init", "secure", *placement, f"--servers=localhost:{first}")

        self.trusted = FOLDER / "trusted.pem"
        self.trusted.write_text(Path("secure/ca.pem").read_text())
        settings = Path("secure/admin.properties").read_text()
        self.admin = ("admin", settings.split('"')[3])
        for node in self.nodes:
            self.ports[f"{node}-admin"] = port = free_port()
            self.configure(node, {"mainstem.admin.listener": f"127.0.0.1:{port}"})
            for topic in ("offsets.topic", "transaction.state.log"):
                self.configure(node, {f"{topic}.num.partitions": 3})
        self.configure("connect", {"offset.storage.partitions": 1, "status.storage.partitions": 1})

    def configure(self, name: str, settings: Settings) -> None:
        with open(f"secure/{name}/server.properties", "a") as file:
            file.write(properties(settings))

    def start(self, name: str) -> None:
        words = {
            "registry": ["registry", "server"],
            "connect": ["connect", "run"],
            "sql": ["sql", "server"],
            "console": ["console", f"--port={self.ports['console']}", "--file"],
        }.get(name, ["server"])
        port = self.ports.get(f"{name}-admin", self.ports[name])
        self.processes[name] = serve(name, port, BINARY, *words, f"secure/{name}/server.properties")

    def start_nodes(self) -> None:
        for node in self.nodes:
            self.start(node)
        wait("all nodes serve", lambda: self.broker_count() == len(self.nodes))

    def start_servers(self) -> None:
        for name in PORT_OFFSETS:
            self.start(name)
        wait("all servers are ready", lambda: set(self.probes()) == {200})

    def restart(self, node: str) -> None:
        stop(self.processes[node])
        self.start(node)
        wait("it serves", lambda: self.broker_count() == len(self.nodes))
        wait("all replicas are in sync", self.is_in_sync)

    def broker_count(self) -> int:
        return len(json.loads(self.command("cluster info -o json"))["brokers"])

    def is_in_sync(self) -> bool:
        write_settings(Path("tool.properties"), self.client(self.admin))
        line = "kafka-topics --describe --under-replicated-partitions"
        line += f" --bootstrap-server {self.bootstrap} --command-config tool.properties"
        return not run(BINARY, *line.split()).strip()

    def probes(self) -> list[int]:
        return [self.request(name, path)[0] for name, path in PROBES.items()]

    def client(self, login: tuple[str, str], mechanism: str = "SCRAM-SHA-512") -> dict[str, object]:
        """Returns settings that librdkafka and Mainstem both read."""
        return {
            "bootstrap.servers": self.bootstrap,
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": str(self.trusted),
            "sasl.mechanism": mechanism,
            "sasl.username": login[0],
            "sasl.password": login[1],
            "socket.connection.setup.timeout.ms": 30_000,
        }

    def command(self, line: str, stdin: str = "") -> str:
        return run(BINARY, *line.split(), *options(self.client(self.admin)), stdin=stdin)

    def request(
        self, server: str, path: str, login: tuple[str, str] | None = None, body: object = None
    ) -> tuple[int, str]:
        headers = {"Content-Type": "application/json"}
        if login:
            headers["Authorization"] = (
                "Basic " + base64.b64encode(":".join(login).encode()).decode()
            )

        tls = ssl.create_default_context(cafile=self.trusted)
        connection = HTTPSConnection(
            "localhost", self.ports[server], timeout=TIMEOUT_S, context=tls
        )
        with contextlib.closing(connection):
            data = body if isinstance(body, bytes) else body and json.dumps(body)
            connection.request("POST" if body else "GET", path, data, headers)
            response = connection.getresponse()
            return response.status, response.read().decode()
