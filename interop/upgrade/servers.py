"""A secured platform in the working directory, whose processes can change their binary."""

import os
import signal
from pathlib import Path

from suitekit import processes
from suitekit.services import PortService
from suitekit.waiting import eventually

NODE_PORTS = {1: 19092, 2: 29092, 3: 39092}
BOOTSTRAP = ",".join(f"localhost:{port}" for port in NODE_PORTS.values())
CONNECT_PORTS = (8083, 8084)
SQL_PORTS = (8088, 8089)


class Server(PortService):
    stop_signal = signal.SIGTERM

    def __init__(self, name: str, port: int, command: str) -> None:
        super().__init__(port, [], Path(f"{name}.log"))
        self.name = name
        self.arguments = command.split()

    def launch(self, binary: str) -> None:
        super().launch(binary, *self.arguments)

    def restart(self, binary: str) -> None:
        """Stops it gracefully, as an operator would."""
        assert self.is_running(), f"{self.name} has ended by itself"
        self.stop()
        self.start(binary)


def settings_file(name: str, template: str, settings: dict[str, object]) -> str:
    """Copies a file of `security init`, with further settings."""
    lines = Path(f"secure/{template}/server.properties").read_text().splitlines()
    lines = [line for line in lines if line.partition("=")[0] not in settings]
    lines += [f"{key}={value}" for key, value in settings.items()]
    Path(f"{name}.properties").write_text("\n".join(lines) + "\n")
    return f"{name}.properties"


def node(number: int, port: int) -> Server:
    name = f"node-{number}"
    settings = {
        "mainstem.admin.listener": f"127.0.0.1:{port + 3}",
        "mainstem.remote.url": Path("tier").resolve().as_uri(),
        "remote.log.manager.task.interval.ms": 1000,
        "log.initial.task.delay.ms": 1000,
        "log.retention.check.interval.ms": 2000,
    }
    return Server(name, port, f"server {settings_file(name, name, settings)}")


def worker(port: int) -> Server:
    name = f"connect-{port}"
    settings = {
        "listeners": f"https://localhost:{port}",
        "exactly.once.source.support": "enabled",
        "scheduled.rebalance.max.delay.ms": 0,
    }
    return Server(name, port, f"connect run {settings_file(name, 'connect', settings)}")


def sql_server(port: int) -> Server:
    name = f"sql-{port}"
    settings: dict[str, object] = {
        "listeners": f"https://localhost:{port}",
        "ksql.advertised.listener": f"https://localhost:{port}",
        "ksql.streams.state.dir": Path(name).resolve(),
    }
    return Server(name, port, f"sql server {settings_file(name, 'sql', settings)}")


class Platform:
    def __init__(self, binary: str) -> None:
        # The commands keep this binary, as the scripts of an operator would.
        self.binary = binary
        os.environ["XDG_CONFIG_HOME"] = str(Path.cwd())
        os.environ["MAINSTEM_CONNECT_URL"] = f"https://localhost:{CONNECT_PORTS[0]}"
        os.environ["MAINSTEM_REGISTRY_URL"] = "https://localhost:8081"

        Path("tier").mkdir()
        self.run("security init secure", *(f"--node={it}" for it in BOOTSTRAP.split(",")))
        self.run("profile create admin --file secure/admin.properties --use")

        self.nodes = {number: node(number, port) for number, port in NODE_PORTS.items()}
        self.registry = Server(
            "registry", 8081, "registry server secure/registry/server.properties"
        )
        self.workers = [worker(port) for port in CONNECT_PORTS]
        self.sql_servers = [sql_server(port) for port in SQL_PORTS]
        self.services = [
            self.registry,
            *self.workers,
            *self.sql_servers,
            Server("console", 8080, "console --port 8080 --file secure/console/server.properties"),
        ]

    def start(self) -> None:
        for servers in (self.nodes.values(), self.services):
            for server in servers:
                server.launch(self.binary)
            for server in servers:
                server.wait_until_ready()
        eventually(self.run, "connect list")
        eventually(self.sql, "SHOW QUERIES;")

    def run(self, words: str, *more: object) -> str:
        return processes.run(self.binary, *words.split(), *more)

    def sql(self, statements: str, port: int = SQL_PORTS[0]) -> str:
        return self.run(f"sql --url https://localhost:{port} -e", statements)
