"""Starts Mainstem and PostgreSQL. All of them end with this process at the latest."""

import atexit
import json
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterable
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

import psycopg

from . import waiting
from .ports import free_port, is_listening
from .processes import run, start, stop
from .services import Service
from .web import StatusError, fetch, http

MAINSTEM = os.environ["MAINSTEM_BINARY"]
POSTGRES = Path(os.environ.get("MAINSTEM_TEST_POSTGRES", "/usr/lib/postgresql/15/bin"))
os.environ.update(
    TZ="UTC", PGCLIENTENCODING="UTF8", PGGSSENCMODE="disable", XDG_CONFIG_HOME="/nonexistent"
)


def folder() -> Path:
    path = tempfile.mkdtemp(prefix="suite-")
    atexit.register(shutil.rmtree, path)
    return Path(path)


until = partial(waiting.until, "a true condition")


def metric(url: str, name: str) -> float:
    lines = fetch(url + "/metrics").splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith(name))


@dataclass
class Server:
    """A server that speaks PostgreSQL's protocol."""

    port: int
    process: subprocess.Popen[str] = field(init=False, repr=False, compare=False)

    def stop(self) -> None:
        stop(self.process)

    @property
    def url(self) -> str:
        return f"postgresql://ada@127.0.0.1:{self.port}/postgres"

    def connect(self, **options: Any) -> psycopg.Connection:
        return psycopg.connect(self.url, autocommit=True, **options)

    def query(self, text: str, parameters: list[Any] | None = None) -> list[tuple[Any, ...]]:
        with self.connect() as connection:
            cursor = connection.execute(text, parameters)
            return cursor.fetchall() if cursor.description else []

    def psql(self, *commands: str) -> str:
        return run(
            POSTGRES / "psql",
            "-X",
            "-v",
            "ON_ERROR_STOP=1",
            self.url,
            *(f"--command={it}" for it in commands),
        )


def launch_dev(
    *options: object, binary: str = MAINSTEM
) -> tuple[subprocess.Popen[str], dict[str, Any]]:
    """Starts `mainstem dev` on free ports, and returns it with the addresses that it prints."""
    process = start(binary, "dev", "--json", "--free-ports", *options, stdout=subprocess.PIPE)
    return process, json.loads(process.stdout.readline())


class Dev(Server):
    def __init__(self, *settings: str) -> None:
        overrides = (f"--override={it}" for it in settings)
        self.process, self.addresses = launch_dev("--ephemeral", *overrides)
        super().__init__(int(psycopg.conninfo.conninfo_to_dict(self.addresses["postgres"])["port"]))

    def command(self, *arguments: object, stdin: str = "") -> str:
        return run(MAINSTEM, *arguments, "--bootstrap-server", self.addresses["kafka"], stdin=stdin)

    def produce(self, topic: str, lines: Iterable[str], *options: str) -> None:
        self.command("produce", topic, *options, stdin="\n".join(lines) + "\n")

    def create(
        self, kind: str, name: str, columns: str, partitions: int = 3, more: str = ""
    ) -> None:
        self.query(
            f"CREATE {kind} {name} ({columns}) WITH (KAFKA_TOPIC='{name}', FORMAT='JSON', PARTITIONS={partitions}{more})"
        )

    def is_healthy(self) -> bool:
        try:
            return json.loads(fetch(self.addresses["sql"] + "/healthcheck"))["isHealthy"]
        except StatusError:
            return False

    def metric(self, name: str) -> float:
        return metric(self.addresses["sql"], name)


class SqlServer(Server, Service):
    """One of the SQL servers of a service. It can start again with the same ports and state."""

    def __init__(
        self, kafka: str, *settings: str, service: str = "pair", binary: str = MAINSTEM
    ) -> None:
        Server.__init__(self, free_port())
        self.binary = binary
        self.home, self.http = folder(), f"http://127.0.0.1:{free_port()}"
        lines = [
            f"bootstrap.servers={kafka}",
            f"ksql.service.id={service}",
            f"listeners={self.http}",
            f"mainstem.postgres.listeners=127.0.0.1:{self.port}",
            f"state.dir={self.home}/state",
            *settings,
        ]
        (self.home / "settings").write_text("\n".join(lines))
        Service.__init__(self, [], self.home / "log")
        self.start()

    def launch(self) -> None:
        # Tests of upgrades change the binary between two starts.
        super().launch(self.binary, "sql", "server", self.home / "settings")

    def is_ready(self) -> bool:
        return is_listening(self.port) and http("GET", f"{self.http}/chc/ready")[0] == 200


def start_postgres(*arguments: str) -> Server:
    data, server = folder(), Server(free_port())
    options = {"cwd": data}
    if os.geteuid() == 0:
        shutil.chown(data, "postgres")
        options["user"] = "postgres"
    run(
        POSTGRES / "initdb",
        "--no-sync",
        "--locale=C",
        "--encoding=UTF8",
        "--auth=trust",
        "--username=ada",
        data,
        **options,
    )
    server.process = start(
        POSTGRES / "postgres",
        "-D",
        data,
        "-k",
        data,
        "-h",
        "127.0.0.1",
        "-p",
        server.port,
        "-F",
        *arguments,
        stderr=subprocess.DEVNULL,
        **options,
    )
    until(lambda: psycopg.pq.PGconn.ping(server.url.encode()) == psycopg.pq.Ping.OK)
    return server
