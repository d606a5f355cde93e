"""Runs the checks of the suite `java-worker`, and prints one line of JSON for each.

Usage: java_worker.py FOLDER [PART OF A NAME]

The environment has MAINSTEM_BINARY, BOOTSTRAP, SASL_BOOTSTRAP and JARS.
"""

import base64
import contextlib
import json
import os
import shutil
import sqlite3
import subprocess
import sys
import time
import traceback
import urllib.error
import urllib.request
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from servers import HTTP, JAVA, Settings, Worker, free_ports, http, running, until

HERE = Path(__file__).parent
SOURCE = "org.apache.kafka.connect.tools.VerifiableSourceConnector"
SQL_SERVER = "io.debezium.connector.sqlserver.SqlServerConnector"
STRINGS = "org.apache.kafka.connect.storage.StringConverter"
LOGIN = 'org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="hush";'


def mainstem(*arguments: str, check: bool = True) -> str:
    environment = os.environ | {"MAINSTEM_BOOTSTRAP_SERVER": os.environ["BOOTSTRAP"]}
    command = [os.environ["MAINSTEM_BINARY"], *arguments]
    result = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=100, check=False)
    assert result.returncode == 0 or not check, result.stderr
    return result.stdout


class Workers(contextlib.ExitStack):
    """Ours, with a login, and Apache Kafka's behind it."""

    def start(self, folder: Path) -> None:
        self.folder, self.java_url = folder, f"http://127.0.0.1:{free_ports(1)[0]}"
        java = {"bootstrap.servers": os.environ["BOOTSTRAP"], "listeners": self.java_url, "group.id": "java"}
        java |= {"key.converter": STRINGS, "value.converter": STRINGS, "plugin.discovery": "service_load"}
        java |= {"offset.storage.partitions": "1", "status.storage.partitions": "1"}
        for store in ("config", "offset", "status"):
            java |= {f"{store}.storage.topic": f"java-{store}", f"{store}.storage.replication.factor": "1"}
        (folder / "java.properties").write_text("".join(f"{key}={value}\n" for key, value in java.items()))
        main_class = "org.apache.kafka.connect.cli.ConnectDistributed"
        self.java = self.enter_context(running([*JAVA, "-cp", os.environ["JARS"], main_class, "java.properties"], folder))
        settings = {
            "bootstrap.servers": os.environ["SASL_BOOTSTRAP"],
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": "PLAIN",
            "sasl.jaas.config": LOGIN,
            "value.converter": STRINGS,
            "mainstem.http.authentication": "cluster",
            "mainstem.java.worker.url": self.java_url,
            "mainstem.team.shop.members": "User:shop",
            "mainstem.team.shop.features": SOURCE,
        }
        self.url = self.enter_context(Worker(folder / "ours", settings)).url
        until("Java worker", lambda: self.send("GET /connectors")[0] == 200)

    def send(self, call: str, body: object = None, user: str = "admin") -> tuple[int, Any]:
        method, path = call.split()
        login = base64.b64encode(f"{user}:hush".encode()).decode()
        headers = {"Content-Type": "application/json", "Authorization": f"Basic {login}"}
        data = None if body is None else json.dumps(body).encode()
        try:
            response = HTTP.open(urllib.request.Request(self.url + path, data, headers, method=method), timeout=100)
        except urllib.error.HTTPError as error:
            response = error
        with response:
            return response.status, json.loads(response.read() or "null")

    def expect(self, status: int, call: str, body: object = None, user: str = "admin") -> dict[str, Any]:
        """Repeats a request while Java's group rebalances."""
        responses = []

        def is_settled() -> bool:
            responses.append(self.send(call, body, user))
            return responses[-1][0] != 409 or status == 409

        until(call, is_settled)
        assert responses[-1][0] == status, (call, responses[-1])
        return responses[-1][1]

    def wait_for(self, name: str, state: str) -> None:
        until(f"{name} {state}", lambda: self.send(f"GET /connectors/{name}/tasks/0/status")[1].get("state") == state)

    def doctor(self) -> str:
        return mainstem("doctor", "--parts", "connectors", "--connect", self.url, "--user", "admin:hush", "-o", "json", check=False)


def source(topic: str) -> Settings:
    return {"connector.class": SOURCE, "topic": topic, "throughput": "20"}


def sink(topic: str, file: Path) -> Settings:
    return {"connector.class": "FileStreamSink", "topics": topic, "file": str(file)}


def connectors_of_both_workers_have_one_address(workers: Workers) -> None:
    file = workers.folder / "numbers.txt"
    mainstem("topic", "create", "numbers")
    workers.expect(201, "POST /connectors", {"name": "in", "config": source("numbers") | {"db.password": "tiger"}})
    workers.expect(201, "PUT /connectors/out/config", sink("numbers", file))
    until("records from Java", lambda: file.exists() and len(file.read_text().split()) > 5)
    assert http("GET", f"{workers.java_url}/connectors/out")[0] == 404
    assert {"in", "out"} <= set(mainstem("connect", "list", "--url", workers.url, "--user", "admin:hush", "-o", "name").split())
    workers.expect(409, "POST /connectors", {"name": "in", "config": sink("numbers", file)})
    workers.expect(409, "POST /connectors", {"name": "out", "config": source("numbers")})
    for path in ("?expand=info", "/in", "/in/config", "/in/tasks"):
        text = str(workers.expect(200, f"GET /connectors{path}"))
        assert "[hidden]" in text and "tiger" not in text and "mainstem.owner" not in text, text
    workers.expect(200, "PUT /connectors/in/config", workers.expect(200, "GET /connectors/in/config"))
    workers.expect(200, "PATCH /connectors/in/config", {"throughput": "10"})
    stored = json.loads(http("GET", f"{workers.java_url}/connectors?expand=info")[1])["in"]["info"]["config"]
    assert (stored["db.password"], stored["throughput"]) == ("tiger", "10"), stored
    workers.expect(204, "PUT /connectors/in/stop")
    until("offsets", lambda: workers.send("GET /connectors/in/offsets")[1].get("offsets"))
    workers.expect(204, "DELETE /connectors/in")
    until("deletion", lambda: workers.send("GET /connectors/in")[0] == 404)


def a_class_of_java_has_its_form_and_its_validation(workers: Workers) -> None:
    assert SQL_SERVER in str(workers.expect(200, "GET /connector-plugins"))
    assert "database.names" in str(workers.expect(200, f"GET /connector-plugins/{SQL_SERVER}/config"))
    config = {"name": "cdc", "connector.class": SQL_SERVER, "database.password": "tiger"}
    config |= {"database.hostname": "127.0.0.1", "database.port": str(free_ports(1)[0])}
    result = workers.expect(200, f"PUT /connector-plugins/{SQL_SERVER}/config/validate", config)
    assert result["error_count"] > 0 and "tiger" not in str(result), result
    assert "did you mean" in workers.expect(400, "PUT /connectors/typo/config", {"connector.class": "FileStreamSnk"})["message"]


def a_failed_task_is_reported_and_restarted(workers: Workers) -> None:
    file = workers.folder / "absent/out.txt"
    config = sink("idle", file) | {"mainstem.java.worker": "true", "errors.restart.delay.ms": "1"}
    workers.expect(201, "PUT /connectors/failing/config", config)
    until("finding", lambda: "has failed" in workers.doctor())
    mainstem("acl", "allow", "guest", "describe", "--group", "connect-failing")
    until("hidden trace", lambda: "[hidden" in str(workers.send("GET /connectors/failing/status", user="guest")))
    file.parent.mkdir()
    workers.wait_for("failing", "RUNNING")
    assert workers.expect(200, "GET /connectors/failing/tasks/0/status")["runtime"] == "java"


def a_team_keeps_to_its_rights(workers: Workers) -> None:
    mainstem("acl", "allow", "shop", "all", "--group", "connect-shop-in")
    mainstem("acl", "allow", "shop", "write", "--topic", "shop-data")
    put, config = "PUT /connectors/shop-in/config", source("shop-data")
    for more, part in [
        (sink("shop-data", workers.folder / "x") | {"mainstem.java.worker": "true"}, "NAME.features"),
        ({"id": "${env:ABSENT}"}, "NAME.secrets"),
        ({"tasks.max": "17"}, "max.tasks"),
    ]:
        assert part in workers.expect(403, put, config | more, "shop")["message"]
    workers.expect(201, put, config, "shop")
    workers.wait_for("shop-in", "RUNNING")
    assert workers.expect(200, "GET /connectors?expand=status", user="shop")["shop-in"]["status"]["owner"] == "User:shop"
    assert "shop-in" not in workers.expect(200, "GET /connectors", user="guest")
    workers.expect(403, "DELETE /connectors/shop-in", user="guest")
    mainstem("acl", "deny", "shop", "write", "--topic", "shop-data")
    workers.wait_for("shop-in", "PAUSED")
    until("finding", lambda: "may not run" in workers.doctor())
    workers.expect(403, "PUT /connectors/shop-in/resume", user="shop")
    workers.expect(200, "PUT /connectors/shop-in/owner", {"owner": "User:admin"})
    workers.expect(202, "PUT /connectors/shop-in/resume")
    workers.wait_for("shop-in", "RUNNING")


def an_outage_does_not_look_like_a_deletion(workers: Workers) -> None:
    config = sink("idle", workers.folder / "idle.txt")
    workers.expect(201, "PUT /connectors/own/config", config)
    workers.java.kill()
    workers.java.wait()
    workers.expect(503, "GET /connectors")
    workers.expect(503, "GET /connectors/shop-in")
    workers.expect(503, "PUT /connectors/shop-in/config", config)
    workers.expect(200, "PUT /connectors/own/config", config)
    workers.expect(202, "PUT /connectors/own/pause")
    workers.wait_for("own", "PAUSED")
    findings = workers.doctor()
    assert "The Java worker" in findings and "is paused" in findings, findings


def the_cases_of_filter_are_those_of_jayway(_: Workers) -> None:
    cases = HERE / "../../crates/connect/tests/vectors/json-paths.txt"
    found = subprocess.check_output([*JAVA, "-cp", os.environ["JARS"], HERE / "JsonPaths.java", cases], text=True)
    expected = {line for line in cases.read_text().splitlines()[1:] if not line.startswith("missing")}
    assert expected and not expected ^ set(found.splitlines()), expected ^ set(found.splitlines())


def the_http_source_reads_datasette_through_kills(workers: Workers) -> None:
    folder, port = workers.folder, free_ports(1)[0]
    manual = json.loads((HERE / "../../docs/connect/http-source.md").read_text().split("```json")[1].split("```")[0])["config"]
    manual |= {"url": manual["url"].replace("localhost:8001", f"127.0.0.1:{port}"), "request.interval.ms": "100"}
    modes = {
        "CURSOR_PAGINATION": {},
        "CHAINING": {"http.request.parameters": "_shape=objects&id__gt=${offset}", "http.offset.json.pointer": "/id"},
        "SIMPLE_INCREMENTING": {
            "url": f"http://127.0.0.1:{port}/shop.json",
            "http.request.parameters": "_shape=objects&sql=select * from orders order by id limit 70 offset ${offset}",
        },
    }
    rows: list[dict[str, Any]] = []

    def has_all(topic: str) -> bool:
        lines = dict.fromkeys(mainstem("consume", topic, "-e", check=False).splitlines())
        return [json.loads(line) for line in lines] == rows

    with (
        Worker(folder / "http", {"offset.storage.file.filename": "offsets", "connector.storage.file.filename": "all"}) as worker,
        contextlib.closing(sqlite3.connect(folder / "shop.db")) as database,
    ):
        database.execute("create table orders (id integer primary key, note text)")
        for mode, more in modes.items():
            worker.create(mode, manual | more | {"http.offset.mode": mode, "topic.name.pattern": mode, "http.initial.offset": "0"})
        for start in (1, 251):
            rows += [{"id": 2**53 + number, "note": f"é{number}" if number % 3 else None} for number in range(start, start + 250)]
            database.executemany("insert into orders values (:id, :note)", rows[-250:])
            database.commit()
            with running([sys.executable, "-m", "datasette", str(folder / "shop.db"), "-p", str(port)], folder / "datasette"):
                worker.restart()
                until("rows in all topics", lambda: all(map(has_all, modes)))


def check(function: Callable[[Workers], None], workers: Workers) -> None:
    started, error = time.monotonic(), None
    if all(part in function.__name__ for part in sys.argv[2:]):
        try:
            function(workers)
        except Exception:  # noqa: BLE001 (the other checks go on)
            error = traceback.format_exc()
        line = json.dumps({"name": function.__name__, "seconds": time.monotonic() - started, "error": error})
        print(f"{line}\n", end="", flush=True)


def main(folder: Path) -> None:
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    with Workers() as workers, ThreadPoolExecutor() as pool:
        workers.start(folder)
        pool.submit(check, the_cases_of_filter_are_those_of_jayway, workers)
        pool.submit(check, the_http_source_reads_datasette_through_kills, workers)
        check(connectors_of_both_workers_have_one_address, workers)
        check(a_class_of_java_has_its_form_and_its_validation, workers)
        check(a_failed_task_is_reported_and_restarted, workers)
        check(a_team_keeps_to_its_rights, workers)
        check(an_outage_does_not_look_like_a_deletion, workers)


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve())
