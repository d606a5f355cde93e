"""The platform of `mainstem security init` on loopback, with two teams."""

import base64
import json
import os
import re
import ssl
import subprocess
from http.client import HTTPSConnection
from typing import Any

import psycopg
from servers import TIMEOUT

from suitekit.ports import free_port
from suitekit.processes import run
from suitekit.servers import MAINSTEM, folder, until
from suitekit.services import PortService

PASSWORD = "secret"
DEFAULT_PORTS = {
    "console": 8080,
    "registry": 8081,
    "connect": 8083,
    "sql": 8088,
    "node-1": 9092,
    "controller": 9093,
    "brokers": 9094,
}


class Platform:
    """`ada` and `bob` are in `shop`, and `eve` is in `pay`. `viewer` reads the topics of `shop`."""

    def __init__(self) -> None:
        self.home = folder()
        self.ports = {name: free_port() for name in [*DEFAULT_PORTS, "postgres"]}
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(self.home)}
        self.environment["SQL_SECRET_HOOK"] = "sesame"
        for name in ["registry", "connect", "sql"]:
            self.environment[f"MAINSTEM_{name.upper()}_URL"] = self.url(name)

        self.write_settings()
        self.start("node-1", "server")
        self.local("profile create first --file secure/admin.properties")
        until(lambda: self.attempt("first", "user list").returncode == 0)

        self.add_user("admin", "allow admin all --cluster --topic * --group *")
        self.add_user("ada", "join shop ada", "grant Group:shop owner --prefix shop-")
        self.add_user("bob", "join shop bob")
        self.add_user("eve", "join pay eve", "grant Group:pay owner --prefix pay-")
        self.add_user("viewer", "grant viewer viewer --prefix shop-")

        self.start("registry", "registry server")
        self.start("connect", "connect run")
        self.start("sql", "sql server")
        self.start("console", f"console --listen 127.0.0.1 --port {self.ports['console']} --file")
        until(lambda: self.http("admin", "connect", "GET /health")[0] == 200)
        until(lambda: self.http("admin", "sql", "GET /chc/ready")[0] == 200)

    def write_settings(self) -> None:
        self.local("security init secure --admin first")
        free = {f":{port}": f":{self.ports[name]}" for name, port in DEFAULT_PORTS.items()}
        for file in self.home.glob("secure/**/*.properties"):
            file.write_text(re.sub(r":\d+\b", lambda it: free.get(it[0], it[0]), file.read_text()))

        (self.home / "shop").mkdir()
        self.configure(
            "node-1", "mainstem.admin.listener=127.0.0.1:0", "group.initial.rebalance.delay.ms=0"
        )
        self.configure(
            "connect",
            "mainstem.team.shop.members=Group:shop",
            f"mainstem.team.shop.paths={self.home}/shop",
        )
        self.configure("console", "mainstem.audit.reads.enable=true")
        self.configure(
            "sql",
            "mainstem.audit.reads.enable=true",
            f"mainstem.postgres.listeners=127.0.0.1:{self.ports['postgres']}",
            "mainstem.postgres.max.connections=40",
            f"mainstem.sql.select.memory.bytes={64 << 20}",
        )

    def configure(self, server: str, *lines: str) -> None:
        with (self.home / "secure" / server / "server.properties").open("a") as file:
            file.write("\n".join(["", *lines, ""]))

    def start(self, server: str, command: str) -> subprocess.Popen[str]:
        log = self.home / f"{server}.log"
        settings = f"secure/{server}/server.properties"
        words = [MAINSTEM, *command.split(), settings]
        service = PortService(self.ports[server], words, log, cwd=self.home, env=self.environment)
        service.start()
        return service.process

    def url(self, server: str) -> str:
        return f"https://localhost:{self.ports[server]}"

    def local(self, line: str) -> None:
        run(MAINSTEM, *line.split(), cwd=self.home, env=self.environment)

    def attempt(self, user: str, line: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        environment = {**self.environment, "MAINSTEM_PROFILE": user}
        return subprocess.run(
            [MAINSTEM, *line.split()],
            input=stdin,
            capture_output=True,
            text=True,
            cwd=self.home,
            env=environment,
            timeout=TIMEOUT,
            check=False,
        )

    def run(self, user: str, line: str, stdin: str = "") -> str:
        done = self.attempt(user, line, stdin)
        assert done.returncode == 0, f"{user}: {line}: {done.stderr}"
        return done.stdout

    def add_user(self, name: str, *acl_commands: str) -> None:
        self.run("first", f"user create {name} --password-stdin --file {name}.properties", PASSWORD)
        self.local(f"profile create {name} --file {name}.properties")
        for command in acl_commands:
            self.run("first", f"acl {command}")

    def http(self, user: str, server: str, call: str, body: object = None) -> tuple[int, str]:
        login = base64.b64encode(f"{user}:{PASSWORD}".encode()).decode()
        return self.request(f"Basic {login}", server, call, body)

    def request(self, authorization: str, server: str, call: str, body: object) -> tuple[int, str]:
        context = ssl.create_default_context(cafile=self.home / "secure/ca.pem")
        connection = HTTPSConnection(
            "localhost", self.ports[server], timeout=TIMEOUT, context=context
        )
        headers = {"Authorization": authorization, "Content-Type": "application/json"}
        try:
            connection.request(*call.split(), None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            return response.status, response.read().decode()
        finally:
            connection.close()

    def ok(self, user: str, server: str, call: str, body: object = None) -> Any:
        status, text = self.http(user, server, call, body)
        assert status < 300, f"{user}: {call} {body}: {status} {text}"
        return json.loads(text or "null")

    def ksql(self, user: str, statement: str, server: str = "sql") -> Any:
        return self.ok(user, server, "POST /ksql", {"ksql": statement + ";"})[0]

    def connect(self, user: str) -> psycopg.Connection:
        return psycopg.connect(
            host="localhost",
            hostaddr="127.0.0.1",
            port=self.ports["postgres"],
            user=user,
            password=PASSWORD,
            sslmode="verify-full",
            sslrootcert=self.home / "secure/ca.pem",
            autocommit=True,
        )

    def query(self, user: str, statement: str) -> list[tuple[Any, ...]]:
        with self.connect(user) as connection:
            cursor = connection.execute(statement)
            return cursor.fetchall() if cursor.description else []

    def audit(self, user: str, event: str, awaited: str) -> list[str]:
        """Returns the user's entries in the audit topic, as soon as one has the awaited text."""
        search = f"audit --user {user} --event {event} -o ndjson"
        until(lambda: awaited in self.run("first", search))
        return self.run("first", search).splitlines()
