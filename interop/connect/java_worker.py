"""Runs the checks of the suite `java-worker`, and prints one line of JSON for each.

Usage: java_worker.py FOLDER [PART OF A NAME]

The environment has MAINSTEM_BINARY, BOOTSTRAP, SASL_BOOTSTRAP, POSTGRES_PORT, and the folders RUNTIME and PLUGINS.
"""

import base64
import contextlib
import json
import os
import shutil
import signal
import sqlite3
import subprocess
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from servers import JAVA, Settings, Worker

from suitekit.checks import run_check
from suitekit.ports import free_port
from suitekit.processes import running
from suitekit.services import write_settings
from suitekit.waiting import until
from suitekit.web import HTTP, http

HERE = Path(__file__).parent
SOURCE = "org.apache.kafka.connect.tools.VerifiableSourceConnector"
DEBEZIUM = "io.debezium.connector.postgresql.PostgresConnector"
RUNTIME, PLUGINS = Path(os.environ["RUNTIME"]), Path(os.environ["PLUGINS"])
STRINGS = "org.apache.kafka.connect.storage.StringConverter"
LOGIN = 'org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="hush";'


def mainstem(*arguments: str, check: bool = True) -> str:
    environment = os.environ | {"MAINSTEM_BOOTSTRAP_SERVER": os.environ["BOOTSTRAP"]}
    command = [os.environ["MAINSTEM_BINARY"], *arguments]
    result = subprocess.run(
        command,
        env=environment,
        capture_output=True,
        text=True,
        timeout=100,
        check=False,
    )
    if check and any(
        text in result.stderr for text in ("Cannot complete request", "does not respond")
    ):
        time.sleep(0.5)
        return mainstem(*arguments)
    assert result.returncode == 0 or not check, result.stderr
    return result.stdout


def group(name: str) -> Settings:
    settings = {
        "group.id": name,
        "offset.storage.partitions": "1",
        "status.storage.partitions": "1",
    }
    for store in ("config", "offset", "status"):
        settings |= {
            f"{store}.storage.topic": f"{name}-{store}",
            f"{store}.storage.replication.factor": "1",
        }
    return settings


def install_plugins(folder: Path) -> None:
    """Debezium goes into `plugins`. A worker loads Kafka's own classes only from its class path, so those go into `tools`."""
    known = {jar.name.rsplit("-", 1)[0] for jar in (RUNTIME / "libs").iterdir()}
    for jar in PLUGINS.iterdir():
        if jar.name.rsplit("-", 1)[0] not in known:
            target = folder / (
                "tools" if jar.name.startswith(("connect-", "kafka-")) else "plugins/debezium"
            )
            target.mkdir(parents=True, exist_ok=True)
            (target / jar.name).symlink_to(jar)


class Workers(contextlib.ExitStack):
    """A group of two of ours, with a login, and Apache Kafka's behind it. Requests go to the one that has joined last."""

    def start(self, folder: Path) -> None:
        self.folder, self.java_url = folder, f"http://127.0.0.1:{free_port()}"
        java = {
            "bootstrap.servers": os.environ["BOOTSTRAP"],
            "listeners": self.java_url,
            "plugin.path": str(folder / "plugins"),
        }
        java |= {
            "key.converter": STRINGS,
            "value.converter": STRINGS,
            "plugin.discovery": "service_load",
        }
        java |= group("java")
        install_plugins(folder)
        write_settings(folder / "java.properties", java)
        main_class = "org.apache.kafka.connect.cli.ConnectDistributed"
        command = [
            *JAVA,
            f"-Dlog4j2.configurationFile={RUNTIME}/log4j2.yaml",
            "-cp",
            f"{RUNTIME}/libs/*:tools/*",
            main_class,
        ]
        self.java = self.enter_context(running([*command, "java.properties"], folder))
        settings = group("ours") | {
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
        self.urls = [
            self.enter_context(Worker(folder / name, settings)).url
            for name in ("leader", "follower")
        ]
        self.url = self.urls[-1]
        until("Java worker", lambda: self.send("GET /connectors")[0] == 200)

    def send(self, call: str, body: object = None, user: str = "admin") -> tuple[int, Any]:
        method, path = call.split()
        login = base64.b64encode(f"{user}:hush".encode()).decode()
        headers = {
            "Content-Type": "application/json",
            "Authorization": f"Basic {login}",
        }
        data = None if body is None else json.dumps(body).encode()
        url = self.url + path if path.startswith("/") else path
        try:
            response = HTTP.open(
                urllib.request.Request(url, data, headers, method=method), timeout=100
            )
        except urllib.error.HTTPError as error:
            response = error
        with response:
            return response.status, json.loads(response.read() or "null")

    def expect(
        self, status: int, call: str, body: object = None, user: str = "admin"
    ) -> dict[str, Any]:
        """Repeats a request while a group rebalances, or the Java worker is too busy."""
        responses = []

        def is_settled() -> bool:
            responses.append(self.send(call, body, user))
            return responses[-1][0] == status or responses[-1][0] not in (409, 503)

        until(call, is_settled)
        assert responses[-1][0] == status, (call, responses[-1])
        return responses[-1][1]

    def wait_for(self, name: str, state: str) -> None:
        until(
            f"{name} {state}",
            lambda: self.send(f"GET /connectors/{name}/tasks/0/status")[1].get("state") == state,
        )

    def command(self, *arguments: str) -> str:
        return mainstem("connect", *arguments, "--url", self.url, "--user", "admin:hush")

    def doctor(self) -> str:
        return mainstem(
            "doctor",
            "--parts",
            "connectors",
            "--connect",
            self.url,
            "--user",
            "admin:hush",
            "-o",
            "json",
            check=False,
        )


def source(topic: str) -> Settings:
    return {"connector.class": SOURCE, "topic": topic, "throughput": "20"}


def capture() -> Settings:
    """The connector is built in, but the converter is not."""
    config = {
        "connector.class": DEBEZIUM,
        "value.converter": "io.debezium.converters.CloudEventsConverter",
    }
    config |= {
        "database.hostname": "127.0.0.1",
        "database.port": os.environ["POSTGRES_PORT"],
        "database.dbname": "postgres",
    }
    return config | {
        "database.user": "postgres",
        "database.password": "tiger",
        "plugin.name": "pgoutput",
        "topic.prefix": "shop",
    }


def sink(topic: str, file: Path) -> Settings:
    return {"connector.class": "FileStreamSink", "topics": topic, "file": str(file)}


def connectors_of_both_workers_have_one_address(workers: Workers) -> None:
    file = workers.folder / "numbers.txt"
    mainstem("topic", "create", "numbers")
    workers.expect(
        201,
        "POST /connectors",
        {"name": "in", "config": source("numbers") | {"db.password": "tiger"}},
    )
    workers.expect(201, "PUT /connectors/out/config", sink("numbers", file))
    workers.wait_for("out", "RUNNING")
    until("records from Java", lambda: file.exists() and len(file.read_text().split()) > 5)
    assert http("GET", f"{workers.java_url}/connectors/out")[0] == 404
    assert {"in", "out"} <= set(workers.command("list", "-o", "name").split())
    workers.expect(409, "POST /connectors", {"name": "in", "config": sink("numbers", file)})
    workers.expect(409, "POST /connectors", {"name": "out", "config": source("numbers")})
    for path in ("?expand=info", "/in", "/in/config", "/in/tasks"):
        text = str(workers.expect(200, f"GET /connectors{path}"))
        assert "[hidden]" in text and "tiger" not in text and "mainstem.owner" not in text, text
    workers.expect(
        200,
        "PUT /connectors/in/config",
        workers.expect(200, "GET /connectors/in/config"),
    )
    workers.expect(200, "PATCH /connectors/in/config", {"throughput": "10"})
    stored = json.loads(http("GET", f"{workers.java_url}/connectors?expand=info")[1])["in"]["info"][
        "config"
    ]
    assert (stored["db.password"], stored["throughput"]) == ("tiger", "10"), stored
    workers.expect(204, "PUT /connectors/in/stop")
    until("offsets", lambda: workers.send("GET /connectors/in/offsets")[1].get("offsets"))
    workers.expect(204, "DELETE /connectors/in")
    until("deletion", lambda: workers.send("GET /connectors/in")[0] == 404)


def a_jar_of_a_third_party_runs_from_command_line_and_console(workers: Workers) -> None:
    file, port = workers.folder / "cdc.json", free_port()
    file.write_text(json.dumps({"name": "cdc", "config": capture()}))
    workers.command("validate", str(file))
    workers.command("create", str(file))
    until(
        "records",
        lambda: "specversion" in mainstem("consume", "shop.public.orders", "-e", check=False),
    )
    workers.command("pause", "cdc")
    workers.wait_for("cdc", "PAUSED")
    assert "PAUSED" in workers.command("status", "cdc")
    command = [
        os.environ["MAINSTEM_BINARY"],
        "console",
        "-b",
        os.environ["SASL_BOOTSTRAP"],
        "--port",
        str(port),
    ]
    command += [
        "-X",
        "security.protocol=SASL_PLAINTEXT",
        "-X",
        "sasl.mechanism=PLAIN",
        "-X",
        f"sasl.jaas.config={LOGIN}",
    ]
    command += ["--connect", f"main={workers.url}"]
    with running(command, workers.folder / "console"):
        api = f"http://127.0.0.1:{port}/connect/main/connectors"
        until("console", lambda: http("GET", api)[0])
        assert "cdc" in workers.expect(200, f"GET {api}?expand=status&expand=info")
        workers.expect(403, f"DELETE {api}/cdc", user="guest")
        workers.expect(204, f"DELETE {api}/cdc")


def a_worker_without_a_group_forwards_its_files(workers: Workers) -> None:
    folder = workers.folder / "alone"
    with Worker(
        folder,
        {
            "mainstem.java.worker.url": workers.java_url,
            "offset.storage.file.filename": "offsets",
        },
    ) as worker:
        worker.kill()
        (folder / "file.json").write_text(
            json.dumps({"name": "file", "config": source("from-file")})
        )
        with running(
            [
                os.environ["MAINSTEM_BINARY"],
                "connect",
                "run",
                "worker.properties",
                "file.json",
            ],
            folder,
        ):
            workers.wait_for("file", "RUNNING")
            until(
                "metric",
                lambda: (
                    b'java_failed_tasks{connector="file"} 0'
                    in http("GET", f"{worker.url}/metrics")[1]
                ),
            )
    workers.expect(204, "DELETE /connectors/file")


def a_class_of_java_has_its_form_and_its_validation(workers: Workers) -> None:
    assert SOURCE in str(workers.expect(200, "GET /connector-plugins"))
    assert "tasks.max" in str(workers.expect(200, f"GET /connector-plugins/{SOURCE}/config"))
    config = capture() | {"name": "checked", "database.dbname": "absent"}
    result = workers.expect(200, f"PUT /connector-plugins/{DEBEZIUM}/config/validate", config)
    assert result["error_count"] > 0 and "tiger" not in str(result), result
    assert (
        "did you mean"
        in workers.expect(400, "PUT /connectors/typo/config", {"connector.class": "FileStreamSnk"})[
            "message"
        ]
    )


def a_failed_task_is_reported_and_restarted(workers: Workers) -> None:
    file = workers.folder / "absent/out.txt"
    config = sink("idle", file) | {
        "mainstem.java.worker": "true",
        "errors.restart.delay.ms": "1",
    }
    workers.expect(201, "PUT /connectors/failing/config", config)
    until("finding", lambda: "has failed" in workers.doctor())
    mainstem("acl", "allow", "guest", "describe", "--group", "connect-failing")
    until(
        "hidden trace",
        lambda: "[hidden" in str(workers.send("GET /connectors/failing/status", user="guest")),
    )
    file.parent.mkdir()
    workers.wait_for("failing", "RUNNING")
    assert workers.expect(200, "GET /connectors/failing/tasks/0/status")["runtime"] == "java"


def a_team_keeps_to_its_rights(workers: Workers) -> None:
    mainstem("acl", "allow", "shop", "write", "--topic", "shop-data")
    mainstem("acl", "allow", "shop", "all", "--group", "connect-shop-in")
    put, config = "PUT /connectors/shop-in/config", source("shop-data")
    until(
        "rights",
        lambda: all(
            workers.send(f"GET {url}/connectors/shop-in", user="shop")[0] == 404
            for url in workers.urls
        ),
    )
    for more, part in [
        (
            sink("shop-data", workers.folder / "x") | {"mainstem.java.worker": "true"},
            "NAME.features",
        ),
        ({"id": "${env:ABSENT}"}, "NAME.secrets"),
        ({"tasks.max": "17"}, "max.tasks"),
    ]:
        assert part in workers.expect(403, put, config | more, "shop")["message"]
    workers.expect(201, put, config, "shop")
    workers.wait_for("shop-in", "RUNNING")
    assert (
        workers.expect(200, "GET /connectors?expand=status", user="shop")["shop-in"]["status"][
            "owner"
        ]
        == "User:shop"
    )
    assert "shop-in" not in workers.expect(200, "GET /connectors", user="guest")
    workers.expect(403, "DELETE /connectors/shop-in", user="guest")
    mainstem("acl", "deny", "shop", "write", "--topic", "shop-data")
    workers.wait_for("shop-in", "PAUSED")
    until("finding", lambda: "may not run" in workers.doctor())
    workers.expect(403, "PUT /connectors/shop-in/resume", user="shop")
    workers.expect(200, "PUT /connectors/shop-in/owner", {"owner": "User:admin"})

    def is_resumed() -> bool:
        """A round of supervision that has read the old owner can pause it once more."""
        workers.expect(202, "PUT /connectors/shop-in/resume")
        return workers.send("GET /connectors/shop-in/tasks/0/status")[1].get("state") == "RUNNING"

    until("resumption", is_resumed)


def an_outage_does_not_look_like_a_deletion(workers: Workers) -> None:
    config = sink("idle", workers.folder / "idle.txt")
    workers.expect(201, "PUT /connectors/own/config", config)
    workers.wait_for("own", "RUNNING")
    workers.java.send_signal(signal.SIGSTOP)
    until("finding", lambda: "The Java worker" in workers.doctor())
    workers.java.kill()
    workers.java.wait()
    workers.expect(503, "GET /connectors")
    workers.expect(503, "GET /connectors/shop-in")
    workers.expect(503, "PUT /connectors/shop-in/config", config)
    workers.expect(200, "PUT /connectors/own/config", config)
    workers.expect(202, "PUT /connectors/own/pause")
    workers.wait_for("own", "PAUSED")
    assert "own" in workers.command("status")
    until(
        "findings",
        lambda: "The Java worker" in (findings := workers.doctor()) and "is paused" in findings,
    )


def the_cases_of_filter_are_those_of_jayway(_: Workers) -> None:
    cases = HERE / "../../crates/connect/tests/vectors/json-paths.txt"
    found = subprocess.check_output(
        [*JAVA, "-cp", f"{PLUGINS}/*", HERE / "JsonPaths.java", cases], text=True
    )
    expected = set(cases.read_text().splitlines()[1:])
    assert expected and not expected ^ set(found.splitlines()), expected ^ set(found.splitlines())


def the_http_source_reads_datasette_through_kills_and_edits(workers: Workers) -> None:
    folder, port = workers.folder, free_port()
    manual = json.loads(
        (HERE / "../../docs/connect/http-source.md").read_text().split("```json")[1].split("```")[0]
    )["config"]
    manual |= {
        "url": manual["url"].replace("localhost:8001", f"127.0.0.1:{port}"),
        "request.interval.ms": "500",
    }
    manual |= {"mainstem.page.interval.ms": "0"}
    query = {"url": f"http://127.0.0.1:{port}/shop.json"}
    parameters, chain = "http.request.parameters", {"http.offset.mode": "CHAINING"}
    select = "_shape=objects&sql=select * from orders order by id limit 70 offset "
    modes = {
        "cursors": {},
        "headers": {
            parameters: "_shape=objects",
            "http.next.page.json.pointer": "",
            "http.initial.offset": "",
        },
        "links": {
            "url": "${offset}",
            parameters: "_shape=objects",
            "http.next.page.json.pointer": "/next_url",
            "http.initial.offset": manual["url"],
        },
        "ids": chain
        | {
            parameters: "_shape=objects&id__gt=${offset}",
            "http.offset.json.pointer": "/id",
        },
        "times": chain
        | {
            parameters: "_shape=objects&time__gt=${offset}",
            "http.offset.json.pointer": "/time",
        },
        "counts": query
        | {parameters: select + "${offset}", "http.offset.mode": "SIMPLE_INCREMENTING"},
        "pages": query | {parameters: select + "70 * ${offset}", "http.offset.mode": "PAGE_NUMBER"},
    }
    rows: list[dict[str, Any]] = []

    def has_all(topic: str) -> bool:
        records = map(json.loads, mainstem("consume", topic, "-e", check=False).splitlines())
        return (
            list(
                {record["id"]: {key: record[key] for key in rows[0]} for record in records}.values()
            )
            == rows
        )

    with (
        Worker(
            folder / "http",
            {
                "offset.storage.file.filename": "offsets",
                "connector.storage.file.filename": "all",
            },
        ) as worker,
        contextlib.closing(sqlite3.connect(folder / "shop.db")) as database,
    ):
        database.execute(
            "create table orders (id integer primary key, note text, time text, views integer default 0)"
        )
        for mode, more in modes.items():
            mainstem("topic", "create", mode, "--partitions", "1")
            worker.create(
                mode,
                manual | {"topic.name.pattern": mode, "http.initial.offset": "0"} | more,
            )
        for start in (1, 251):
            for number in range(start, start + 250):
                at = f"2026-01-01T00:{number // 9:02}:{start // 250:02}+00:00"
                rows.append(
                    {
                        "id": 2**53 + number,
                        "note": f"é{number}" if number % 3 else None,
                        "time": at,
                    }
                )
            database.execute("update orders set views = views + 1")
            database.executemany("insert into orders values (:id, :note, :time, 0)", rows[-250:])
            database.commit()
            with running(
                [
                    sys.executable,
                    "-m",
                    "datasette",
                    str(folder / "shop.db"),
                    # After its default of a second, it responds with 400.
                    *("--setting", "sql_time_limit_ms", "60000"),
                    "-p",
                    str(port),
                ],
                folder / "datasette",
            ):
                worker.restart()
                until("rows in all topics", lambda: all(map(has_all, modes)))


def check(function: Callable[[Workers], None], workers: Workers) -> None:
    if all(part in function.__name__ for part in sys.argv[2:]):
        run_check(function.__name__, function, workers)


def main(folder: Path) -> None:
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    with Workers() as workers, ThreadPoolExecutor() as pool:
        workers.start(folder)
        pool.submit(check, the_cases_of_filter_are_those_of_jayway, workers)
        pool.submit(check, the_http_source_reads_datasette_through_kills_and_edits, workers)
        check(connectors_of_both_workers_have_one_address, workers)
        check(a_jar_of_a_third_party_runs_from_command_line_and_console, workers)
        check(a_worker_without_a_group_forwards_its_files, workers)
        check(a_class_of_java_has_its_form_and_its_validation, workers)
        check(a_failed_task_is_reported_and_restarted, workers)
        check(a_team_keeps_to_its_rights, workers)
        check(an_outage_does_not_look_like_a_deletion, workers)


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve())
