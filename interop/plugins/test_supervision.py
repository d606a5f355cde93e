"""The life of a worker's Java: in a group with kills, alone, and in a secured cluster."""

import json
import os
import re
import signal
from functools import partial
from pathlib import Path

import pytest
from workers import CHEAP_JVM, LOGS, PUBLISHED, TOOLS, Client, Worker, group, is_running

from suitekit import waiting
from suitekit.ports import free_port, is_listening
from suitekit.processes import CommandError, run, running
from suitekit.servers import MAINSTEM, Dev
from suitekit.web import fetch, http

COUNTER = {"connector.class": "example.Counter"}
STRINGS = {"value.converter": "org.apache.kafka.connect.storage.StringConverter"}
JAVA = {"mainstem.java.options": CHEAP_JVM, "offset.flush.interval.ms": "1000"}

until = partial(waiting.until, ignoring=(CommandError,))


def records(dev: Dev, topic: str) -> list[tuple[int, ...]]:
    """Returns each number with the process that has written it."""
    return [
        tuple(map(int, line.split())) for line in dev.command("consume", topic, "-e").splitlines()
    ]


def next_writer(dev: Dev, topic: str, last: int | None) -> int:
    """Waits until a process other than `last` has written for a while."""
    for _ in waiting.attempts(max_pause_s=2):
        writers = [pid for _, pid in until("records", lambda: records(dev, topic))]
        if writers[-1] != last and writers[-10:] == [writers[-1]] * 10:
            return writers[-1]
    raise AssertionError(f"no process has taken {topic} over from {last}")


def test_the_launcher_compiles_without_warnings(tmp_path: Path) -> None:
    sources = (Path(__file__).parents[2] / "crates/connect/src/jvm/launcher").glob("*.java")
    options = ("-J-XX:TieredStopAtLevel=1", "-proc:none", "-Xlint:all,-path,-classfile", "-Werror")
    run("javac", *options, "-cp", PUBLISHED / "libs/*", "-d", tmp_path, *sources)


def test_a_task_moves_when_java_or_mainstem_is_killed(dev: Dev, counter: Path) -> None:
    kafka = dev.addresses["kafka"]
    settings = group("pair") | JAVA | STRINGS
    with Worker(kafka, settings) as leader, Worker(kafka, settings) as follower:
        assert "example.Counter" in follower.command("install", counter, "--kafka-home", PUBLISHED)
        workers = {worker.java(): worker for worker in (leader, follower)}

        # One of the two connectors must send its tasks to the other Java, which leads.
        for name in ("numbers", "others"):
            follower.create(name, COUNTER)
        assert {next_writer(dev, name, None) for name in ("numbers", "others")} == set(workers)
        # One of these requests reaches a Java that must pass it on.
        for name in ("numbers", "others"):
            fetch(f"{leader.url}/connectors/{name}/tasks/0/restart", method="POST")
        follower.command("delete", "others")

        first = next_writer(dev, "numbers", None)
        bereaved = workers.pop(first)
        [(second, heir)] = workers.items()
        assert bereaved.url.endswith(leader.task("numbers")["worker"])

        # A Java that came back at once could get the task again, so its jars are missing for now.
        [remembered] = bereaved.home.rglob("kafka-home")
        remembered.write_text("/nonexistent")
        os.kill(first, signal.SIGKILL)
        assert next_writer(dev, "numbers", first) == second
        remembered.write_text(str(PUBLISHED))
        until("a new Java", lambda: http("GET", f"{bereaved.url}/connectors")[0] == 200)

        heir.kill()
        until("the end of the orphan", lambda: not is_running(second))
        assert next_writer(dev, "numbers", second) == bereaved.java()

        with Worker(kafka, settings) as newcomer:
            listing = partial(http, "GET", f"{newcomer.url}/connectors")
            waiting.until_matches(listing, "has no Java plug-ins")

    numbers = [number for number, _ in records(dev, "numbers")]
    assert set(numbers) == set(range(max(numbers) + 1))


def test_a_task_is_restarted_although_the_leader_has_no_plugins(dev: Dev, counter: Path) -> None:
    kafka = dev.addresses["kafka"]
    settings = group("uneven") | JAVA
    plugins = {"plugin.path": str(counter.parent), "mainstem.java.enable": "true"}
    failing = COUNTER | {"outdated": "true", "errors.restart.delay.ms": "1000"}

    first = Worker(kafka, settings | plugins, {"KAFKA_HOME": str(PUBLISHED)})
    with first:
        until("Java", lambda: http("GET", f"{first.url}/connectors")[0] == 200)
        first.create("failing", failing)
        until("advice", lambda: "another release of Kafka" in first.command("status"))

    with Worker(kafka, settings) as leader, first:
        waiting.until_matches(lambda: http("GET", f"{leader.url}/connectors"), "no Java plug-ins")
        until("a restart", lambda: re.search("onlyFailed.*202", first.log.read_text()))


def test_a_standalone_worker_keeps_and_removes_a_plugin(dev: Dev, counter: Path) -> None:
    """It has an older Kafka, and a default converter that Java lacks."""
    settings = JAVA | {
        "mainstem.java.kafka.home": str(TOOLS / "connect"),
        "value.converter": "AvroConverter",
        "schema.registry.url": dev.addresses["registry"],
    }
    worker = Worker(dev.addresses["kafka"], settings)
    with worker:
        worker.command("install", counter)
        for converter in ({}, {"value.converter": "io.confluent.connect.avro.AvroConverter"}):
            with pytest.raises(CommandError, match=r"Java lacks \S*AvroConverter.*connect install"):
                worker.create("alone", COUNTER | converter)
        worker.create("alone", COUNTER | STRINGS)
        first = next_writer(dev, "alone", None)

        log = worker.log.read_text()
        assert "counting from 0" in log
        [port] = re.findall(r"Java worker has started.*port=(\d+)", log)
        for path in ("/", "/connectors", "/admin/loggers"):
            assert http("GET", f"http://127.0.0.1:{port}{path}")[0] == 401
        until("health", lambda: json.loads(fetch(f"{worker.url}/health"))["java"] == "up")

        with pytest.raises(CommandError, match="finds no connector"):
            worker.command("install", next(PUBLISHED.glob("libs/jose4j*")), "--name", "counter")
        with pytest.raises(CommandError, match="the connector alone uses"):
            worker.command("uninstall", "counter")
        assert worker.java() == first
    assert not is_running(first)

    with worker:
        next_writer(dev, "alone", first)
        numbers = [number for number, _ in records(dev, "alone")]
        assert numbers == list(range(len(numbers)))

        assert worker.command("plugins", "-o", "name") == "example.Counter\n"
        worker.command("delete", "alone")
        worker.command("uninstall", "counter")
        assert worker.java() is None
        assert fetch(f"{worker.url}/connectors") == "[]"


def test_a_plugin_path_runs_after_opting_in_and_a_frozen_java_is_replaced(
    dev: Dev, counter: Path, tmp_path: Path
) -> None:
    settings = JAVA | STRINGS | {"plugin.path": str(counter.parent), "mainstem.java.enable": "true"}
    file = tmp_path / "opted.json"
    file.write_text(json.dumps(COUNTER))

    worker = Worker(dev.addresses["kafka"], settings, {"KAFKA_HOME": str(PUBLISHED)})
    worker.start(file)
    first = next_writer(dev, "opted", None)
    assert first == worker.java()

    os.kill(first, signal.SIGSTOP)
    until("the end of the frozen Java", lambda: not is_running(first), timeout_s=400)
    assert next_writer(dev, "opted", first) == worker.java()
    worker.stop()


def relay_without_signature(worker: Worker, secure: Path) -> str:
    request = {"method": "GET", "path": "/connectors", "headers": {}, "body": ""}
    options = ("--silent", "--noproxy", "*", "--cacert", secure / "ca.pem")
    return run(
        "curl", *options, "--json", json.dumps(request), f"{worker.url}/java-worker/requests"
    )


def test_java_gets_the_login_of_a_secured_worker(
    counter: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    secure = tmp_path / "secure"
    run(MAINSTEM, "security", "init", secure)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    run(MAINSTEM, "profile", "create", "admin", "--file", secure / "admin.properties", "--use")

    team = {
        "mainstem.team.shop.members": "User:shop",
        "mainstem.team.shop.features": "example.Counter",
    }
    worker = Worker("localhost:9092", JAVA | STRINGS | team, {"KAFKA_HOME": str(PUBLISHED)})
    worker.url = worker.settings["listeners"] = f"https://localhost:{free_port()}"
    with running([MAINSTEM, "server", f"{secure}/node-1/server.properties"], LOGS / "secure"):
        until("the broker", lambda: is_listening(9092) and run(MAINSTEM, "user", "list"))
        run(MAINSTEM, "user", "create", "shop", "--password-stdin", stdin="a long password")
        run(MAINSTEM, "acl", "allow", "shop", "all", "--group", "connect-shop")
        worker.start(secure / "connect/server.properties")

        member = Client(worker.url, "--user", "shop:a long password")
        with pytest.raises(CommandError, match="Alter on the cluster"):
            member.command("install", counter)
        worker.command("install", counter)
        with pytest.raises(CommandError, match="features"):
            member.create("shop", {"connector.class": "Counter"})
        with pytest.raises(CommandError, match="secrets"):
            member.create("shop", COUNTER | {"note": "${env:HOME}"})
        assert "missing required signature" in relay_without_signature(worker, secure)

        def has_written(pid: int | None) -> bool:
            return f" {pid}\n" in run(MAINSTEM, "consume", "secured", "-e")

        run(MAINSTEM, "topic", "create", "secured")
        worker.create("secured", COUNTER)
        first = worker.java()
        until("records", lambda: has_written(first))

        password = 'a "new" pass\\word'
        run(MAINSTEM, "user", "alter", "mainstem-connect", "--password-stdin", stdin=password)
        (secure / "connect/password").write_text(password)
        until("a new login", lambda: (pid := worker.java()) != first and has_written(pid))
        worker.stop()
