"""The platform of `mainstem security init` with OpenLDAP, whose team `pay` has marked rows."""

import json
import os
import subprocess
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import psycopg
from login_servers import BASE, Ldap, user_dn
from secured import BINARY, FOLDER, TIMEOUT_S, Platform, enter_folder, options, wait

from suitekit.ports import free_port
from suitekit.processes import stop

PASSWORD = "secret"
MARK = "marked-row"
SMALL_BUDGET = 40_000_000
TINY_BUDGET = 1_000_000
# What a user may not see does not exist.
REFUSALS = (psycopg.errors.InsufficientPrivilege, psycopg.errors.UndefinedTable)
AS_TEXT = {
    f"{part}.converter": "org.apache.kafka.connect.storage.StringConverter"
    for part in ("key", "value")
}


class Company(Platform):
    def __init__(self) -> None:
        enter_folder()
        super().__init__(1)
        self.ldap = Ldap()
        self.people: set[str] = set()
        self.members: dict[str, set[str]] = defaultdict(set)

        self.write_settings()
        self.start_nodes()
        self.start_servers()

        self.add_team("pay")
        self.sql("pay", "CREATE TABLE pay.wages (id int PRIMARY KEY, note text)")
        self.sql("pay", f"INSERT INTO pay.wages VALUES (1, '{MARK}')")

    def write_settings(self) -> None:
        self.ports["postgres"] = free_port()
        os.environ["COPY_URL"] = f"sqlite:{FOLDER}/targets/by-variable.db"
        for name in ("connect", "sql"):
            os.environ[f"MAINSTEM_{name.upper()}_URL"] = f"https://localhost:{self.ports[name]}"
        (FOLDER / "targets").mkdir()

        node = {
            "sasl.enabled.mechanisms": "SCRAM-SHA-256,SCRAM-SHA-512,PLAIN",
            "mainstem.ldap.mechanisms": "PLAIN",
            "ldap.refresh.interval.ms": 1000,
            "listener.name.clients.plain.connections.max.reauth.ms": 3000,
            "group.initial.rebalance.delay.ms": 0,
        }
        sql = {
            "mainstem.postgres.listeners": f"127.0.0.1:{self.ports['postgres']}",
            "mainstem.sql.team.budgets": f"*=10737418240;Group:lab={SMALL_BUDGET};Group:desk={TINY_BUDGET}",
        }
        connect = {
            "mainstem.team.all.members": "User:*",
            "mainstem.team.all.paths": FOLDER / "targets",
            "mainstem.team.all.addresses": "127.0.0.1:*",
            "mainstem.team.all.secrets": "env:COPY_URL",
            "mainstem.team.all.features": "sqlite",
            "mainstem.sql.secret.variables": "COPY_URL",
            "offset.flush.interval.ms": 1000,
        }
        self.configure("node-1", self.ldap.broker_settings() | node)
        self.configure("sql", sql)
        self.configure("connect", connect)

    def restart_sql(self) -> None:
        stop(self.processes["sql"])
        self.start("sql")
        wait("SQL is ready", lambda: set(self.probes()) == {200})

    @contextmanager
    def sql_with(self, settings: dict[str, str]) -> Iterator[None]:
        file = Path("secure/sql/server.properties")
        earlier = file.read_text()
        self.configure("sql", settings)
        try:
            self.restart_sql()
            yield
        finally:
            file.write_text(earlier)
            self.restart_sql()

    def create_connector(self, user: str, name: str, settings: dict[str, str]) -> None:
        body = {"name": name, "config": AS_TEXT | settings}
        status, text = self.http(user, "connect", "/connectors", body)
        assert status == 201, text

    def add_user(self, name: str, *acl_commands: str) -> None:
        self.command(f"user create {name} --password-stdin", PASSWORD)
        for line in acl_commands:
            self.command(f"acl {line}")

    def add_team(self, name: str, separator: str = "-") -> None:
        """Makes a group with a prefix, a schema, and a member of the same name."""
        self.add_user(
            name, f"join {name} {name}", f"grant Group:{name} owner --prefix {name}{separator}"
        )
        self.sql(name, f"CREATE SCHEMA {name}")

    def add_person(self, name: str) -> None:
        self.ldap.add_user(name, PASSWORD)
        self.people.add(name)

    def set_member(self, user: str, group: str, is_member: bool) -> None:
        if user not in self.people:
            self.command(f"acl {'join' if is_member else 'leave'} {group} {user}")
            return

        # A group of LDAP cannot be empty.
        members = self.members[group]
        if not members:
            members.add("nobody")
            self.ldap.add_group(group, ["nobody"])
        (members.add if is_member else members.remove)(user)
        entries = [user_dn(name) for name in members]
        self.ldap.write(f"cn={group},ou=groups,{BASE}", "modify", member=entries)

    def login(self, user: str) -> tuple[str, str]:
        return self.admin if user == "admin" else (user, PASSWORD)

    def attempt(self, user: str, line: str) -> subprocess.CompletedProcess[str]:
        mechanism = "PLAIN" if user in self.people else "SCRAM-SHA-512"
        words = [BINARY, *line.split(), *options(self.client(self.login(user), mechanism))]
        return subprocess.run(
            words, capture_output=True, errors="replace", timeout=TIMEOUT_S, check=False
        )

    def http(self, user: str, server: str, path: str, body: object = None) -> tuple[int, str]:
        return self.request(server, path, self.login(user), body)

    def address(self, user: str) -> str:
        place = f"host=localhost hostaddr=127.0.0.1 port={self.ports['postgres']}"
        return f"{place} user={user} password={self.login(user)[1]} gssencmode=disable"

    def session(self, user: str) -> psycopg.Connection:
        return psycopg.connect(self.address(user), autocommit=True)

    def sql(self, user: str, statement: str) -> list[tuple[Any, ...]]:
        with self.session(user) as session:
            cursor = session.execute(statement)
            return cursor.fetchall() if cursor.description else []

    def warnings(self, user: str, statement: str) -> str:
        notices = []
        with self.session(user) as session:
            session.add_notice_handler(lambda it: notices.append(it.message_primary))
            session.execute(statement)
        return "\n".join(notices)

    def reads(self, user: str, relation: str) -> bool:
        try:
            rows = self.sql(user, f"TABLE {relation}")
        except REFUSALS:
            return False
        assert MARK in str(rows)
        return True

    def consumes(self, user: str, topic: str) -> bool:
        done = self.attempt(user, f"consume {topic} -e")
        assert done.returncode == 0 or "AUTHORIZATION_FAILED" in done.stderr, done.stderr
        return bool(done.stdout)

    def who(self, topic: str, more: str = "") -> list[dict[str, str]]:
        done = self.attempt("admin", f"acl who {topic} -o json {more}")
        assert done.returncode == 0 and "incomplete" not in done.stderr, done.stderr
        return json.loads(done.stdout)

    def view(self, name: str) -> dict[str, Any]:
        views = json.loads(self.http("admin", "sql", "/views")[1])["views"]
        return next(view for view in views if view["name"] == name)
