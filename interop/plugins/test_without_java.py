"""What `mainstem connect install` and a worker do on a machine without Java."""

import json
import shutil
import tarfile
import zipfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from stand_in import Request, Response, StandIn
from workers import Client, Settings, Worker

from suitekit.processes import CommandError
from suitekit.servers import Dev
from suitekit.waiting import until, until_matches
from suitekit.web import StatusError, fetch, http

NO_PROGRAMS = {"PATH": "/nonexistent"}


class Receiver(StandIn):
    def respond(self, _: Request) -> Response:
        return 200, '{"done": true, "classes": []}'


@pytest.fixture
def jar(tmp_path: Path) -> Path:
    """It takes two requests, and its name is too long for a header of tar."""
    path = tmp_path / "acme-s3-1.2.0" / "lib" / f"{'long' * 30}.jar"
    path.parent.mkdir(parents=True)
    with zipfile.ZipFile(path, "w") as archive:
        archive.writestr("data", bytes(range(251)) * 5000)
    return path


@pytest.fixture(scope="module")
def worker(dev: Dev) -> Iterator[Worker]:
    with Worker(dev.addresses["kafka"], {"plugin.path": "plugins"}, NO_PROGRAMS) as started:
        yield started


def test_a_plugin_path_alone_starts_nothing(worker: Worker) -> None:
    assert fetch(f"{worker.url}/connectors") == "[]"
    assert "java" not in json.loads(fetch(f"{worker.url}/health"))
    # That folder has the worker's offsets and connectors.
    assert [it.name for it in worker.home.iterdir()] == [".local"]


def test_an_unknown_class_names_the_command(worker: Worker) -> None:
    with pytest.raises(CommandError, match="mainstem connect install"):
        worker.create("jms", {"connector.class": "com.example.JmsSource"})


def test_missing_java_is_named_and_changes_nothing(worker: Worker, jar: Path) -> None:
    with pytest.raises(CommandError, match="install a JDK 17"):
        worker.command("install", jar)
    assert fetch(f"{worker.url}/connectors") == "[]"
    assert not list(worker.home.rglob("*.jar"))


def test_missing_jars_of_kafka_are_named(dev: Dev, jar: Path, tmp_path: Path) -> None:
    (tmp_path / "java").symlink_to("/bin/true")
    with Worker(dev.addresses["kafka"], {}, {"PATH": str(tmp_path)}) as worker:
        with pytest.raises(CommandError, match=r"install Maven.*--kafka-home"):
            worker.command("install", jar)
        with pytest.raises(CommandError, match="has no connect-runtime jar"):
            worker.command("install", jar, "--kafka-home", tmp_path)


@pytest.mark.parametrize("form", ["folder", "zip", "gnu", "pax"])
def test_each_form_of_a_plugin_gives_its_jars(jar: Path, form: str) -> None:
    plugin = source = jar.parent.parent
    (plugin / "README").write_text("no jar")
    (plugin / "._attributes.jar").write_text("no jar")
    for outdated in ("connect-json-3.9.2.jar", "connect-json-7.6.0-ccs.jar"):
        shutil.copy(jar, plugin / outdated)
    if form == "zip":
        source = Path(shutil.make_archive(str(plugin), "zip", plugin))
    elif form != "folder":
        source = Path(f"{plugin}-plugin.tar.gz")
        dialect = tarfile.GNU_FORMAT if form == "gnu" else tarfile.PAX_FORMAT
        with tarfile.open(source, "w:gz", format=dialect) as archive:
            archive.add(plugin, "plugin")

    receiver = Receiver()
    assert Client(receiver.url).command("install", source) == "installed acme-s3\n"
    pieces = receiver.requests[:-1]
    assert {piece.path for piece in pieces} == {f"/java-plugins/acme-s3/jars/{jar.name}"}
    assert b"".join(piece.body for piece in pieces) == jar.read_bytes()


@pytest.mark.parametrize("name", ["a.jar", "a.zip", "a.tar.gz", "a.txt"])
def test_a_failed_download_is_refused(worker: Worker, tmp_path: Path, name: str) -> None:
    (tmp_path / name).write_text("<html>Not found</html>")
    with pytest.raises(CommandError, match=f"cannot install .*{name}"):
        worker.command("install", tmp_path / name)


def test_a_worker_without_a_group_relays_nothing(worker: Worker) -> None:
    assert http("POST", f"{worker.url}/java-worker/requests", b"{}")[0] == 405


def test_a_name_is_no_path(worker: Worker, jar: Path) -> None:
    with pytest.raises(CommandError, match="is no valid name"):
        worker.command("install", jar, "--name", "../elsewhere")
    with pytest.raises(StatusError, match="is no valid name"):
        fetch(f"{worker.url}/java-plugins/a/jars/..%2Fa.jar", 0, "PUT", {"X-Mainstem-Change": "1"})


@pytest.mark.parametrize(
    ("settings", "reason"),
    [
        ({}, "has no login"),
        ({"mainstem.java.installers": "anybody"}, "install a JDK"),
        ({"mainstem.java.installers": "nobody"}, "installers=nobody"),
    ],
)
def test_an_open_port_takes_no_plugin(dev: Dev, jar: Path, settings: Settings, reason: str) -> None:
    worker = Worker(dev.addresses["kafka"], settings, NO_PROGRAMS)
    worker.settings["listeners"] = f"http://0.0.0.0:{worker.port}"
    with worker, pytest.raises(CommandError, match=reason):
        worker.command("install", jar)


def test_built_in_connectors_are_created_while_java_is_down(dev: Dev, tmp_path: Path) -> None:
    settings = {"mainstem.java.enable": "true", "value.converter": "StringConverter"}
    with Worker(dev.addresses["kafka"], settings, NO_PROGRAMS) as worker:
        until_matches(lambda: http("GET", f"{worker.url}/connectors"), "install a JDK")
        assert json.loads(fetch(f"{worker.url}/health"))["java"] == "down"
        assert "mainstem_connect_java_worker_up 0" in fetch(f"{worker.url}/metrics")
        assert "FileStreamSink" in fetch(f"{worker.url}/connector-plugins")

        file = tmp_path / "lines"
        dev.produce("lines", ["hello"])
        sink = {"connector.class": "FileStreamSink", "topics": "lines", "file": str(file)}
        worker.create("lines", sink)
        until("the line", lambda: file.exists() and file.read_text() == "hello\n")
