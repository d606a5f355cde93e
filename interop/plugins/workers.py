"""Workers with a home and an environment of their own, and the commands that people type."""

import json
import os
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Self

from suitekit.ports import free_port
from suitekit.processes import run
from suitekit.servers import MAINSTEM, folder
from suitekit.services import Service

Settings = dict[str, str]
TOOLS = Path(os.environ["TOOLS"])
LOGS = Path(os.environ["LOGS"])
PUBLISHED = TOOLS / "published-plugins"
CHEAP_JVM = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
PLAIN_JSON = {
    "value.converter": "org.apache.kafka.connect.json.JsonConverter",
    "value.converter.schemas.enable": "false",
}


class Client:
    """Runs `mainstem connect` with the options that name a worker."""

    def __init__(self, url: str, *options: str) -> None:
        self.url = url
        self.options = options

    def command(self, *arguments: object) -> str:
        return run(MAINSTEM, "connect", *arguments, "--url", self.url, *self.options)

    def create(self, name: str, config: Mapping[str, object]) -> None:
        file = folder() / "connector.json"
        file.write_text(json.dumps({"name": name, "config": config}))
        self.command("create", file)

    def task(self, name: str) -> dict[str, Any]:
        return json.loads(self.command("status", name, "-o", "json"))[-1]


class Worker(Client, Service):
    """It inherits no variable of AWS, and asks no metadata service unless a test names its own."""

    def __init__(self, kafka: str, settings: Settings, variables: Settings | None = None) -> None:
        self.port = free_port()
        Client.__init__(self, f"http://127.0.0.1:{self.port}")
        self.home = folder()
        self.settings = {"bootstrap.servers": kafka, "listeners": self.url} | settings
        self.variables = {
            "HOME": str(self.home),
            "PATH": os.environ["PATH"],
            "AWS_EC2_METADATA_DISABLED": "true",
            "NO_GCE_CHECK": "true",
        } | (variables or {})

        # Tests change the variables in place before the start.
        options = {"env": self.variables, "cwd": self.home, "stdin": subprocess.DEVNULL}
        log = LOGS / f"worker-{self.port}.log"
        Service.__init__(self, [MAINSTEM, "connect", "run"], log, **options)

    def launch(self, *files: object) -> None:
        overrides = [f"--override={key}={value}" for key, value in self.settings.items()]
        self.log.write_text("")
        super().launch(*files, *overrides)

    def is_ready(self) -> bool:
        return "Connect is ready" in self.log.read_text()

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def java(self) -> int | None:
        """Returns the process id of its child."""
        for status in Path("/proc").glob("[0-9]*/status"):
            try:
                if f"\nPPid:\t{self.process.pid}\n" in status.read_text():
                    return int(status.parent.name)
            except OSError:
                continue
        return None


def is_running(pid: int) -> bool:
    try:
        return "zombie" not in Path(f"/proc/{pid}/status").read_text()
    except OSError:
        return False


def group(name: str) -> Settings:
    settings = {
        "group.id": name,
        "offset.storage.partitions": "1",
        "status.storage.partitions": "1",
    }
    for store in ("config", "offset", "status"):
        settings[f"{store}.storage.topic"] = f"{name}-{store}"
        settings[f"{store}.storage.replication.factor"] = "1"
    return settings
