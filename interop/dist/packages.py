"""Checks of the downloads, and of the workflow that builds them."""

import shutil
import subprocess
import sys
from pathlib import Path

from commands import ROOT, same
from pipeline import Http
from readme import five_minutes, type_commands

from suitekit.processes import run, start
from suitekit.waiting import eventually

# A server's settings, and the options with which a tutorial formats its folder.
TUTORIALS = {
    "config/server.properties": ["--standalone"],
    "config/kraft/server.properties": [],
    "etc/kafka/server.properties": None,
}
DATA = Path("/tmp/kraft-combined-logs")


def workflow(_packages: Path) -> None:
    run("actionlint", *ROOT.glob(".github/workflows/*"))
    run(
        "shellcheck",
        *ROOT.glob("packaging/image/*"),
        *ROOT.glob("packaging/helm/**/*.sh"),
        *ROOT.glob("interop/dist/*.sh"),
    )


def checksums(packages: Path) -> None:
    checked = run("sha256sum", "--check", "SHA256SUMS", cwd=packages).splitlines()
    same(checked, sorted(f"{file.name}: OK" for file in packages.glob("mainstem*")))


def wheel(packages: Path) -> None:
    run(sys.executable, "-m", "venv", "--without-pip", "venv")
    pip = [sys.executable, "-m", "pip", "--python", "venv"]
    run(*pip, "install", "--no-index", *packages.glob("*.whl"))
    five_minutes(Path("venv/bin"))
    run(*pip, "uninstall", "--yes", "mainstem")
    assert not Path("venv/bin/mainstem").exists()


def unpack(packages: Path) -> None:
    run("tar", "--strip-components=1", "-xf", *packages.glob("*.tar.gz"))


def start_logged(program: str, *arguments: str) -> subprocess.Popen[str]:
    return start(program, *arguments, log=Path(f"{Path(program).name}.log"))


def static(packages: Path) -> None:
    """The archive is the server's whole file system."""
    unpack(packages)
    start_logged("chroot", ".", "/bin/mainstem", "dev", "--data-dir", "/data")
    eventually(Http().call, "http://localhost:8088/healthcheck")
    type_commands(Path("bin"), {})


def tutorials(packages: Path) -> None:
    unpack(packages)
    # This hides the machine's own folder. The working directory stays usable, also if it is below.
    run("mount", "-t", "tmpfs", "tmpfs", DATA.parent)
    for settings, options in TUTORIALS.items():
        if options is not None:
            cluster = run("bin/kafka-storage.sh", "random-uuid").strip()
            run("bin/kafka-storage.sh", "format", *options, "-t", cluster, "-c", settings)
        server = start_logged("bin/kafka-server-start.sh", settings)
        eventually(Http().call, "http://localhost:9644/readyz")
        topic = ["--bootstrap-server", "localhost:9092", "--topic", "events"]
        run("bin/kafka-topics.sh", "--create", *topic)
        run(
            "bin/kafka-console-producer.sh",
            *topic,
            "--command-config",
            "config/producer.properties",
            stdin="first\n",
        )
        first = [
            "--from-beginning",
            "--max-messages",
            "1",
            "--command-config",
            "config/consumer.properties",
        ]
        same(run("bin/kafka-console-consumer.sh", *topic, *first), "first\n")
        if options is None:
            other_servers()
        server.terminate()
        same(server.wait(), 0)
        shutil.rmtree(DATA)


def other_servers() -> None:
    Path("test.txt").write_text("foo\nbar\n")
    files = [
        f"config/connect-{name}.properties" for name in ("standalone", "file-source", "file-sink")
    ]
    worker = start_logged("bin/connect-standalone.sh", *files)
    eventually(lambda: same(Path("test.sink.txt").read_text(), "foo\nbar\n"))
    worker.terminate()
    worker.wait()
    start_logged("bin/connect-distributed", "etc/kafka/connect-distributed.properties")
    start_logged("bin/schema-registry-start", "etc/schema-registry/schema-registry.properties")
    start_logged("bin/ksql-server-start", "etc/ksqldb/ksql-server.properties")
    for path in ("8083/health", "8081/readyz", "8088/healthcheck"):
        eventually(Http().call, f"http://localhost:{path}")
