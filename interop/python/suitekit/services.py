"""Servers that start with their own command, are waited for, and can start again."""

import signal
import subprocess
from abc import ABC, abstractmethod
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any

from . import processes
from .ports import is_listening
from .waiting import TIMEOUT_S, until
from .web import http

SHOWN_LOG_CHARACTERS = 4000


class Service(ABC):
    """A server whose output is appended to `log`. The options are those of `Popen`."""

    start_timeout_s: float = TIMEOUT_S
    stop_signal = signal.SIGINT

    def __init__(self, command_line: list[Any], log: Path, **options: Any) -> None:
        self.command_line = command_line
        self.log = log
        self.popen_options = options
        self.process: subprocess.Popen[str] | None = None

    @abstractmethod
    def is_ready(self) -> bool:
        """Whether it serves clients."""

    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def start(self, *arguments: object) -> None:
        """Waits until it is ready. If it ends before that, this fails at once with its log."""
        self.launch(*arguments)
        self.wait_until_ready()

    def launch(self, *arguments: object) -> None:
        """Starts it without waiting, as the nodes of a quorum need."""
        words = [*self.command_line, *arguments]
        self.process = processes.start(*words, log=self.log, **self.popen_options)

    def wait_until_ready(self) -> None:
        wait_until_all_ready([self])

    def stop(self) -> None:
        """Asks it to end. If it does not, kills it and fails."""
        if self.process:
            processes.stop(self.process, self.stop_signal)

    def kill(self) -> None:
        if self.process:
            processes.kill(self.process)

    def restart(self, *arguments: object) -> None:
        """Kills it if it runs, and starts it."""
        self.kill()
        self.start(*arguments)


class PortService(Service):
    """It is ready when it listens on a port of loopback."""

    def __init__(self, ready_port: int, command_line: list[Any], log: Path, **options: Any) -> None:
        super().__init__(command_line, log, **options)
        self.ready_port = ready_port

    def is_ready(self) -> bool:
        return is_listening(self.ready_port)


class HttpService(Service):
    """It is ready when a URL responds with the status 200."""

    def __init__(self, ready_url: str, command_line: list[Any], log: Path, **options: Any) -> None:
        super().__init__(command_line, log, **options)
        self.ready_url = ready_url

    def is_ready(self) -> bool:
        return http("GET", self.ready_url)[0] == 200


def wait_until_all_ready(services: Collection[Service]) -> None:
    """Waits until they are ready at the same time. If one ends, this fails at once with its log."""

    def have_started() -> bool:
        for service in services:
            assert service.is_running(), service.log.read_text()[-SHOWN_LOG_CHARACTERS:]
        return all(service.is_ready() for service in services)

    logs = ", ".join(str(service.log) for service in services)
    timeout_s = max((service.start_timeout_s for service in services), default=TIMEOUT_S)
    until(f"ready servers; see {logs}", have_started, timeout_s)


def write_settings(path: Path, settings: Mapping[str, object]) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    return path
