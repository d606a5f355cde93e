"""Runs commands and servers. No server outlives the script that started it."""

import atexit
import contextlib
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

RUN_TIMEOUT_S = 300
STOP_TIMEOUT_S = 60


class CommandError(AssertionError):
    """A command has failed. The message ends with its output."""


def run(*command: object, stdin: str = "", **options: Any) -> str:
    """Returns the output of a command that must succeed. The options are those of `Popen`."""
    words = [str(word) for word in command]
    done = subprocess.run(
        words,
        input=stdin,
        capture_output=True,
        text=True,
        timeout=RUN_TIMEOUT_S,
        check=False,
        **options,
    )
    if done.returncode != 0:
        error = CommandError(f"exit {done.returncode}\n{done.stdout}{done.stderr}")
        # Checks search the message for a reason, and must not find it in their own arguments.
        raise error from subprocess.CalledProcessError(done.returncode, words)
    return done.stdout


def start(*command: object, log: Path | None = None, **options: Any) -> subprocess.Popen[str]:
    """Starts a server, which is stopped at exit at the latest. Its output is appended to `log`."""
    with contextlib.ExitStack() as files:
        if log:
            options["stdout"] = options["stderr"] = files.enter_context(log.open("a"))
        process = subprocess.Popen([str(word) for word in command], text=True, **options)

    atexit.register(stop, process)
    return process


def stop(process: subprocess.Popen[str], how: signal.Signals = signal.SIGINT) -> None:
    """Asks a process to end. If it does not, kills it and fails."""
    process.send_signal(how)
    try:
        process.wait(STOP_TIMEOUT_S)
    finally:
        kill(process)


def kill(process: subprocess.Popen[str]) -> None:
    process.kill()
    process.wait()


@contextlib.contextmanager
def running(command: list[str], folder: Path) -> Iterator[subprocess.Popen[str]]:
    """Runs a server in a folder, with its output in the file `log`, and kills it afterwards."""
    folder.mkdir(parents=True, exist_ok=True)
    process = start(*command, log=folder / "log", cwd=folder)
    try:
        yield process
    finally:
        kill(process)


def peak_memory_mib(pid: int) -> float:
    status = Path(f"/proc/{pid}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) / 1024
