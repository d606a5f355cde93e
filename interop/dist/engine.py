"""Runs containers of the image as an engine does: on its files, as its user, and in namespaces of their own.

Hosts are on one switch, with addresses from the range for documentation. The check itself is outside: it knows only the names
that it is given, and reaches published ports through a proxy on loopback.
"""

import contextlib
import json
import os
import shutil
import signal
import socket
import subprocess
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from threading import Thread
from typing import Any

from commands import TIMEOUT_SECONDS

from suitekit.processes import run
from suitekit.waiting import eventually

ENTER = 'hostname "$0" && mount -t proc proc "$1/proc" && exec setpriv --no-new-privs unshare --root "$@"'


@dataclass
class Host:
    name: str
    address: str

    def publish(self, port: int, target: int, on: str = "127.0.0.1") -> None:
        listener = socket.create_server((on, port))

        def accept() -> None:
            while True:
                client, _ = listener.accept()
                try:
                    server = socket.create_connection((self.address, target))
                except OSError:
                    client.close()
                    continue
                Thread(target=forward, args=(client, server), daemon=True).start()
                Thread(target=forward, args=(server, client), daemon=True).start()

        Thread(target=accept, daemon=True).start()


def forward(source: socket.socket, sink: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            sink.sendall(data)
    with contextlib.suppress(OSError):
        sink.shutdown(socket.SHUT_RDWR)


class Engine:
    def __init__(self, packages: Path) -> None:
        [archive] = packages.glob("*.oci.tar")
        self.config = json.loads(run("skopeo", "inspect", "--config", f"oci-archive:{archive}"))[
            "config"
        ]
        # The checks of a suite share it.
        self.image = packages / "image"
        if not self.image.exists():
            shutil.unpack_archive(archive, "layout")
            run("umoci", "raw", "unpack", "--image", "layout:latest", self.image)
            shutil.rmtree("layout")
        self.hosts: list[Host] = []
        run("mount", "-t", "tmpfs", "tmpfs", "/run")
        for side in ("inside", "outside"):
            self.add_name(side, "localhost", "127.0.0.1")
        run("mount", "--bind", "/run/outside", "/etc/hosts")
        run("ip", "link", "add", "switch", "up", "address", "02:00:00:00:00:01", "type", "bridge")
        run("ip", "address", "add", "192.0.2.254/24", "dev", "switch")

    def add_name(self, side: str, name: str, address: str) -> None:
        """Lets the containers ("inside") or the check ("outside") resolve a name."""
        with Path("/run", side).open("a") as hosts:
            print(address, name, file=hosts)

    def add_host(self, name: str) -> Host:
        number = len(self.hosts) + 1
        host = Host(name, f"192.0.2.{number}")
        self.hosts.append(host)
        run("ip", "netns", "add", name)
        run(
            "ip",
            "link",
            "add",
            f"port-{number}",
            "up",
            "master",
            "switch",
            "type",
            "veth",
            "peer",
            "eth0",
            "netns",
            name,
        )
        run(
            "ip",
            "-n",
            name,
            "-batch",
            "-",
            stdin=f"address add {host.address}/24 dev eth0\nlink set lo up\nlink set eth0 up\n",
        )
        self.add_name("inside", name, host.address)
        return host

    def volume(self, name: str, path: str) -> Path:
        """A new volume gets the owner and the mode of the image's folder, as in Docker."""
        folder = Path("/run", f"volume-{name}")
        if not folder.exists():
            run("cp", "-a", f"{self.image}{path}", folder)
        return folder


@dataclass
class Container:
    engine: Engine
    host: Host
    arguments: Sequence[str] = ()
    variables: dict[str, str] = field(default_factory=dict)
    # Folders outside, by their path inside.
    mounts: dict[str, Path] = field(default_factory=dict)
    entry_point: Sequence[str] | None = None
    user: str | None = None
    is_read_only: bool = False

    def start(self) -> Container:
        """Starts on a new copy of the image, so only volumes keep their files."""
        config = self.engine.config
        name = f"{self.host.name}.{len(list(Path().glob(f'{self.host.name}.*.log')))}"
        self.log = Path(f"{name}.log")
        root = self.mount_root(Path("/run", name))
        user, group = (self.user or config["User"]).split(":")
        self.identity = [f"--setuid={user}", f"--setgid={group}"]
        self.environment = (
            dict(variable.split("=", 1) for variable in config["Env"]) | self.variables
        )
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                self.command(root),
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        return self

    def command(self, root: Path) -> list[str]:
        config = self.engine.config
        words = [
            "nsenter",
            f"--net=/run/netns/{self.host.name}",
            "unshare",
            "--mount",
            "--pid",
            "--uts",
            "--ipc",
            "--fork",
        ]
        words += [
            "bash",
            "-c",
            ENTER,
            self.host.name,
            str(root),
            "--wd",
            config["WorkingDir"],
            *self.identity,
            "--",
        ]
        return [*words, *(self.entry_point or config["Entrypoint"]), *self.arguments]

    def mount_root(self, folder: Path) -> Path:
        root = folder / "root"
        for name in ("root", "upper", "work"):
            (folder / name).mkdir(parents=True)
        layers = f"lowerdir={self.engine.image},upperdir={folder}/upper,workdir={folder}/work"
        run("mount", "-t", "overlay", "-o", layers, "overlay", root)
        files = {
            "/etc/hosts": Path("/run/inside"),
            "/dev/null": Path("/dev/null"),
            "/dev/urandom": Path("/dev/urandom"),
        }
        volumes = {
            path: self.engine.volume(folder.name, path) for path in self.engine.config["Volumes"]
        }
        for path in files:
            Path(f"{root}{path}").touch()
        for path, source in (files | volumes | self.mounts).items():
            run("mount", "--mkdir", "--bind", source, f"{root}{path}")
        if self.is_read_only:
            run("mount", "-o", "remount,bind,ro", root)
        return root

    def pid(self) -> int:
        """Returns its first process, once that is on the image's files."""
        pid = int(run("pgrep", "--parent", str(self.process.pid)))
        assert not Path(f"/proc/{pid}/root").samefile("/")
        return pid

    def run(self, *words: str, stdin: str = "") -> str:
        """As `docker exec`."""
        enter = [
            "nsenter",
            f"--target={self.until(self.pid)}",
            "--all",
            "--root",
            "--wd",
            *self.identity,
            "--",
        ]
        return run(*enter, *words, stdin=stdin, env=self.environment)

    def until(self, attempt: Callable[..., Any], *arguments: Any) -> Any:
        """Repeats a call until it succeeds, for as long as the container runs."""
        return eventually(lambda: self.check_running() or attempt(*arguments))

    def check_running(self) -> None:
        if self.process.poll() is not None:
            raise RuntimeError(f"{self.host.name} has ended: {self.log.read_text()[-1500:]}")

    def wait(self) -> None:
        code = self.process.wait(TIMEOUT_SECONDS)
        assert code == 0, f"{self.host.name}: exit {code}: {self.log.read_text()[-1500:]}"

    def stop(self) -> None:
        os.kill(self.pid(), signal.SIGTERM)
        self.wait()

    def kill(self) -> None:
        os.kill(self.pid(), signal.SIGKILL)
        self.process.wait()
