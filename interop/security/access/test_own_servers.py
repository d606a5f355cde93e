"""Servers that run as a user with ACLs for `*`, in a cluster whose own topics are reserved."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from urllib.request import Request, urlopen

import pytest
from company import Company
from secured import BINARY, TIMEOUT_S, wait

from suitekit.ports import free_port
from suitekit.processes import kill, start
from suitekit.services import write_settings

EVERYTHING = "--topic * --group * --transactional-id *"


@contextmanager
def own_server(company: Company, kind: str, user: str) -> Iterator[Path]:
    """Starts a server with topics of its own, and yields its log."""
    name = f"{user}-{kind}"
    company.ports[name] = free_port()
    login = company.client(company.login(user))
    topics = ("config", "offset", "status")

    settings = {
        "registry": {f"kafkastore.{key}": value for key, value in login.items()}
        | {"kafkastore.topic": f"_schemas-{user}", "schema.registry.group.id": name},
        "sql": login | {"ksql.service.id": user, "ksql.streams.state.dir": name},
        "connect": login
        | {"group.id": name}
        | {f"{it}.storage.topic": f"_connect-{it}" for it in topics},
    }[kind]
    file = Path(f"{name}.properties")
    write_settings(file, settings | {"listeners": f"http://127.0.0.1:{company.ports[name]}"})

    log = Path(f"{name}.log")
    process = start(BINARY, kind, "run" if kind == "connect" else "server", file, log=log)
    try:
        yield log
    finally:
        kill(process)


def post(port: int, path: str, body: dict[str, str]) -> bytes:
    headers = {"Content-Type": "application/json"}
    request = Request(f"http://127.0.0.1:{port}{path}", json.dumps(body).encode(), headers)
    with urlopen(request, timeout=TIMEOUT_S) as response:
        return response.read()


def test_own_servers_run_as_an_administrator(company: Company) -> None:
    company.add_user("ops", f"allow ops all --cluster {EVERYTHING}")

    with own_server(company, "registry", "ops") as log:
        port = company.ports["ops-registry"]
        wait("a schema is stored", lambda: post(port, "/subjects/s/versions", {"schema": '"int"'}))
        assert "acl allow" not in log.read_text()

    with own_server(company, "sql", "ops") as log:
        port = company.ports["ops-sql"]
        wait("a statement runs", lambda: post(port, "/ksql", {"ksql": "CREATE TYPE t AS INT;"}))
        assert "acl allow" not in log.read_text()

    def is_listed() -> bool:
        return "User:ops" in str(company.who("_schemas-ops"))

    assert company.consumes("ops", "_schemas-ops") and is_listed()
    company.command("acl deny ops alter --cluster")
    wait("the topic is closed", lambda: not company.consumes("ops", "_schemas-ops"))
    assert not is_listed()

    # Other tests count the readers of their topics.
    company.command("acl deny ops all --topic *")


@pytest.mark.parametrize(
    ("kind", "pattern"),
    [
        ("registry", "_schemas-wide-registry"),
        ("connect", "_connect-status"),
        ("sql", "_confluent-ksql-wide-sql*"),
    ],
)
def test_own_servers_name_the_missing_acl(company: Company, kind: str, pattern: str) -> None:
    user = f"wide-{kind}"
    company.add_user(user, f"allow {user} all {EVERYTHING}")

    with own_server(company, kind, user) as log:
        advice = f"acl allow USER all --topic '{pattern}'"
        wait("the log names the ACL", lambda: advice in log.read_text())
    company.command(f"acl deny {user} all --topic *")
