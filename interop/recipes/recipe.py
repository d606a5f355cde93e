"""Takes a recipe from `docs/recipes.md`, and follows it as a reader would."""

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from suitekit.pages import code_blocks
from suitekit.ports import is_listening
from suitekit.processes import run, start, stop
from suitekit.servers import MAINSTEM, Server, folder

ROOT = Path(__file__).resolve().parents[2]
PAGE = (ROOT / "docs/recipes.md").read_text("utf-8")
SAVED_FILE = re.compile(r"Save this as `([\w.]+)`:\n\n```\w+\n(.*?)```", re.DOTALL)
POSTGRES_PORT = 15432
# The recipes name these, so the suite needs a network of its own.
DEFAULT_PORTS = (8080, 8081, 8083, 8088, 9092, 9644, POSTGRES_PORT)


class Recipe:
    """The section with `word` in its heading, and a new folder with the files that it saves."""

    def __init__(self, word: str) -> None:
        sections = PAGE.split("\n## ")[1:]
        [self.text] = [it for it in sections if word in it.splitlines()[0]]

        self.home = folder()
        for name, text in SAVED_FILE.findall(self.text):
            (self.home / name).write_text(text, "utf-8")

        programs = self.home / "bin"
        programs.mkdir()
        (programs / "mainstem").symlink_to(Path(MAINSTEM).resolve())
        path = f"{programs}:{Path(sys.executable).parent}:{os.environ['PATH']}"
        self.environment = os.environ | {"PATH": path, "no_proxy": "*"}

    def block(self, language: str) -> str:
        [text] = code_blocks(self.text, language)
        return text

    def shell(self, commands: str, stdin: str = "") -> str:
        return run("sh", "-ec", commands, stdin=stdin, cwd=self.home, env=self.environment)

    @contextmanager
    def platform(self, *settings: str) -> Iterator[Server]:
        """Runs an empty platform in the folder, on its default ports."""
        assert_ports_are_free()
        overrides = (f"--override={it}" for it in settings)
        command = [MAINSTEM, "dev", "--ephemeral", "--json", *overrides]

        server = Server(POSTGRES_PORT)
        server.process = start(*command, stdout=subprocess.PIPE, cwd=self.home)
        try:
            assert json.loads(server.process.stdout.readline())["kafka"].endswith(":9092")
            yield server
        finally:
            stop(server.process)


def assert_ports_are_free() -> None:
    taken = [port for port in DEFAULT_PORTS if is_listening(port)]
    assert not taken, f"the ports {taken} are in use; run this with: cargo xtask interop recipes"
