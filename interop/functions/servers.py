"""A SQL server and a Connect worker on a broker that runs already."""

import json
import socket
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

TIMEOUT = 60


class RefusalError(Exception):
    """A request or a command has failed."""


def run(*command: str | Path, text: str = "", folder: Path | None = None) -> str:
    done = subprocess.run(command, input=text, cwd=folder, capture_output=True, text=True, timeout=300, check=False)
    if done.returncode:
        raise RefusalError(done.stdout + done.stderr)
    return done.stdout


def refused(expected: str, call: Callable[..., object], *arguments: object) -> None:
    try:
        found = f"it has succeeded with {type(call(*arguments))}"
    except RefusalError as error:
        found = str(error)
    assert expected in found, f"`{expected}` is not in: {found}"


def wait(find: Callable[[], Any], expected: object) -> None:
    """Waits for a value, or for a text that contains the expected one."""
    deadline = time.monotonic() + TIMEOUT
    while (found := find()) != expected and not (isinstance(expected, str) and expected in str(found)):
        assert time.monotonic() < deadline, f"{found!s:.1500} instead of {expected!s:.1500}"
        time.sleep(0.2)


class Server:
    def __init__(self, command: list[str], log: Path, probe: str) -> None:
        self.command, self.log, self.probe = command, log, probe
        self.process: subprocess.Popen[bytes] | None = None

    def restart(self, *settings: str) -> None:
        self.kill()
        # The port stays bound until the server listens there, so that no other process gets it.
        with socket.socket() as reserved:
            reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            reserved.bind(("127.0.0.1", 0))
            self.url = f"http://127.0.0.1:{reserved.getsockname()[1]}"
            own = [f"--override={setting}" for setting in (f"listeners={self.url}", *settings)]
            with self.log.open("a") as output:
                self.process = subprocess.Popen(self.command + own, stdout=output, stderr=output)
            wait(self.obstacle, None)

    def obstacle(self) -> str | None:
        assert self.process and self.process.poll() is None, self.log.read_text()
        try:
            self.send("GET", self.probe)
        except (OSError, RefusalError) as error:
            return str(error)
        return None

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def send(self, method: str, path: str, body: object = None) -> str:
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, {"Content-Type": "application/json"}, method=method)
        try:
            with urllib.request.urlopen(request, timeout=TIMEOUT) as response:
                return response.read().decode()
        except urllib.error.HTTPError as error:
            raise RefusalError(error.read().decode()) from None


class Platform:
    def __init__(self, binary: str, bootstrap: str, folder: Path) -> None:
        self.binary, self.bootstrap, self.folder = binary, bootstrap, folder
        cluster = f"--override=bootstrap.servers={bootstrap}"
        streams = [f"state.dir={folder}/state", "session.timeout.ms=6000", "processing.guarantee=exactly_once_v2"]
        sql = [binary, "sql", "server", cluster, *(f"--override=ksql.streams.{it}" for it in streams)]
        self.sql = Server(
            [*sql, "--override=ksql.query.retry.backoff.initial.ms=1000"], folder / "sql.log", "/chc/ready"
        )
        connect = [binary, "connect", "run", cluster, f"--override=offset.storage.file.filename={folder}/offsets"]
        self.connect = Server(connect, folder / "connect.log", "/health")

    def execute(self, statements: str) -> str:
        return self.sql.send("POST", "/ksql", {"ksql": statements})

    def select(self, query: str) -> list[list[Any]]:
        lines = self.sql.send(
            "POST", "/query-stream", {"sql": query, "properties": {"auto.offset.reset": "earliest"}}
        ).split("\n")[1:]
        rows = [json.loads(line) for line in lines if line]
        if rows and isinstance(rows[-1], dict):
            raise RefusalError(str(rows[-1]))
        return rows

    def stream(self, name: str, columns: str, rows: Iterable[object]) -> None:
        self.execute(
            f"CREATE STREAM {name} ({columns}) WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='JSON', PARTITIONS=1);"
        )
        self.produce(name, rows)

    def produce(self, topic: str, rows: Iterable[object]) -> None:
        run(self.binary, "produce", topic, "-b", self.bootstrap, text="".join(json.dumps(row) + "\n" for row in rows))

    def values(self, topic: str) -> list[Any]:
        text = run(self.binary, "consume", topic, "-e", "-b", self.bootstrap, "-X", "isolation.level=read_committed")
        return [json.loads(line) for line in text.splitlines()]

    def module(self, *arguments: str | Path, server: Server | None = None) -> str:
        return run(self.binary, "module", *arguments, "--url", (server or self.sql).url).strip()

    def assemble(self, name: str, text: str) -> Path:
        source, module = self.folder / f"{name}.wat", self.folder / f"{name}.wasm"
        source.write_text(text)
        run("wat2wasm", "--enable-threads", source, "-o", module)
        return module
