"""A platform that can be killed, the two kinds of databases, and the comparison of their rows."""

import json
import os
import shutil
import signal
import subprocess
from collections import Counter
from dataclasses import dataclass
from typing import Any, Self

import psycopg

from suitekit.ports import free_port
from suitekit.processes import CommandError, kill, run, start, stop
from suitekit.servers import POSTGRES, Dev, Server, folder, launch_dev, start_postgres
from suitekit.waiting import until
from suitekit.web import fetch

Rows = list[tuple[str | None, ...]]
STATEMENT_TIMEOUT_MS = os.environ.get("MAINSTEM_TEST_STATEMENT_MS", "600000")


def texts(url: str, sql: str, notices: list[str] | None = None) -> Rows:
    """Runs statements, and returns the first one's rows as the server has printed them."""
    with psycopg.connect(url, autocommit=True) as connection:
        if notices is not None:
            connection.add_notice_handler(lambda it: notices.append(it.message_primary))
        connection.execute("SET statement_timeout = " + STATEMENT_TIMEOUT_MS)
        result = connection.execute(sql).pgresult
        rows = (
            (result.get_value(row, it) for it in range(result.nfields))
            for row in range(result.ntuples)
        )
        return [tuple(None if it is None else it.decode() for it in row) for row in rows]


def assert_same(found: Rows, expected: Rows) -> None:
    extra = Counter(found) - Counter(expected)
    missing = Counter(expected) - Counter(found)
    assert not extra and not missing, (
        f"extra: {list(extra)!s:.900}\nmissing: {list(missing)!s:.900}"
    )


class Platform(Dev):
    """`mainstem dev`, which starts again with the same data and ports."""

    def __init__(self, *settings: str) -> None:
        Server.__init__(self, free_port())
        self.data = folder()
        self.options = [f"--{it}-port={free_port()}" for it in ("kafka", "connect", "sql")]
        self.options += [f"--postgres-port={self.port}", *(f"--override={it}" for it in settings)]
        self.start()

    def start(self) -> None:
        self.process, self.addresses = launch_dev("--data-dir", self.data, *self.options)
        until("SQL", lambda: self.run("SHOW SCHEMAS"), ignoring=(psycopg.Error,))

    def kill(self) -> None:
        kill(self.process)

    def run(self, sql: str) -> Rows:
        return texts(self.url, sql)

    def warnings(self, sql: str) -> str:
        notices = []
        texts(self.url, sql, notices)
        return "\n".join(notices)

    def error(self, sql: str) -> str:
        try:
            self.run(sql)
        except psycopg.Error as error:
            return str(error)
        return ""

    def task(self, connector: str) -> dict[str, Any]:
        status = json.loads(fetch(f"{self.addresses['connect']}/connectors/{connector}/status"))
        return status["tasks"][0] if status["tasks"] else {}

    def doctor(self) -> str:
        try:
            return self.command("doctor", "--connect", self.addresses["connect"])
        except CommandError as error:
            return str(error)

    def log(self) -> str:
        return "".join(it.read_text() for it in self.data.glob("*.log"))


class Postgres:
    system = "POSTGRES"

    def __init__(self, *arguments: str) -> None:
        server = start_postgres("--wal_level=logical", *arguments)
        self.port = server.port
        self.process = server.process
        self.data = self.process.args[2]

    def start(self) -> None:
        self.process = start(
            *self.process.args, stderr=subprocess.DEVNULL, user="postgres", cwd=self.data
        )
        until("PostgreSQL", lambda: self.run("SELECT 1"), ignoring=(psycopg.Error,))

    def move(self) -> None:
        """Starts it again on another port."""
        self.stop()
        earlier, self.port = str(self.port), free_port()
        self.process.args = [self.port if str(it) == earlier else it for it in self.process.args]
        self.start()

    def stop(self) -> None:
        """Ends all its processes at once, without a checkpoint."""
        stop(self.process, signal.SIGQUIT)

    def url(self, database: str, user: str = "ada") -> str:
        return f"postgres://{user}@127.0.0.1:{self.port}/{database}"

    def run(self, sql: str, database: str = "postgres") -> Rows:
        return texts(self.url(database), sql)


class Mariadb:
    system = "MYSQL"
    program = "/usr/sbin/mariadbd"
    OPTIONS = ("--no-defaults", "--user=root", "--innodb-log-file-size=16M")

    def __init__(self) -> None:
        self.port = free_port()
        self.data = folder()
        run(
            "mariadb-install-db",
            *self.OPTIONS,
            f"--datadir={self.data}",
            "--auth-root-authentication-method=normal",
            "--skip-test-db",
        )
        self.start()
        self.run(
            "CREATE USER ada; GRANT SELECT, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO ada"
        )

    def start(self) -> None:
        self.process = start(
            self.program,
            *self.OPTIONS,
            f"--datadir={self.data}",
            f"--socket={self.data}/socket",
            f"--port={self.port}",
            "--bind-address=127.0.0.1",
            "--server-id=1",
            "--log-bin=log",
            "--binlog-format=ROW",
            "--binlog-row-metadata=FULL",
            "--character-set-server=utf8mb4",
            stderr=subprocess.DEVNULL,
        )
        until("MariaDB", lambda: self.run("SELECT 1"), ignoring=(CommandError,))

    def stop(self) -> None:
        kill(self.process)

    def url(self, database: str, user: str = "ada") -> str:
        return f"mysql://{user}@127.0.0.1:{self.port}/{database}"

    def run(self, sql: str, database: str = "mysql") -> Rows:
        output = run(
            "mariadb",
            "--no-defaults",
            "-uroot",
            "-h127.0.0.1",
            f"-P{self.port}",
            "-NB",
            "--default-character-set=utf8mb4",
            database,
            stdin=sql,
        )
        return [
            tuple(None if it == "NULL" else it for it in line.split("\t"))
            for line in output.splitlines()
        ]


class Mysql(Mariadb):
    OPTIONS = ("--no-defaults", "--user=root", "--mysqlx=0")

    def __init__(self, program: str) -> None:
        self.program = program
        self.port = free_port()
        self.data = folder()
        run(program, *self.OPTIONS, f"--datadir={self.data}", "--initialize-insecure")
        self.start()


def copy_files(origin: object, target: object) -> None:
    shutil.rmtree(str(target))
    run("cp", "-a", "--sparse=always", origin, target)


@dataclass
class Source:
    """A database, and the source of the same name."""

    platform: Platform
    server: Postgres | Mariadb
    name: str

    def __post_init__(self) -> None:
        self.server.run(f"CREATE DATABASE {self.name}")

    def run(self, sql: str) -> Rows:
        """Runs statements in the database."""
        return self.server.run(sql, self.name)

    def statement(self, user: str = "ada", options: str = "") -> str:
        return f"CREATE SOURCE {self.name} FROM {self.server.system} (url = '{self.server.url(self.name, user)}'{options})"

    def create(self) -> str:
        return self.platform.warnings(self.statement())

    def drop(self) -> None:
        self.platform.run(f"DROP SOURCE IF EXISTS {self.name} CASCADE")

    def flush(self) -> None:
        """Waits until the source works again, after any outage."""
        until("FLUSH", lambda: not self.platform.run("FLUSH"), ignoring=(psycopg.Error,))

    def assert_equal(self, *tables: str) -> None:
        self.platform.run("FLUSH")
        for table in tables:
            assert_same(
                self.platform.run(f"TABLE {self.name}.{table}"), self.run(f"SELECT * FROM {table}")
            )

    def check(self) -> dict[str, tuple[str | None, ...]]:
        """Returns the tables that CHECK SOURCE does not find equal."""
        return {
            it[0]: it[1:]
            for it in self.platform.run(f"CHECK SOURCE {self.name}")
            if it[1] != "equal"
        }

    def snapshots_of(self, table: str) -> int:
        return self.platform.log().count(f".{table} is copied again")

    def status_of(self, table: str) -> dict[str, Any]:
        tables = self.platform.task(f"{self.name}-source").get("tables", [])
        return next((it for it in tables if it["name"] == table), {})

    def await_copied(self, table: str, rows: int) -> int:
        """Waits until a copy that is under way has at least so many rows, and returns their number."""

        def copied() -> int:
            status = self.status_of(table)
            return status.get("phase") == "copying" and status["rows"] >= rows and status["rows"]

        try:
            return until(f"{rows} rows of {table}", copied, 300)
        except AssertionError as error:
            raise AssertionError(f"its last status is {self.status_of(table)}") from error


class Session:
    """One connection to the database of a source, through the database's own client."""

    def __init__(self, source: Source) -> None:
        self.server = server = source.server
        if isinstance(server, Postgres):
            command = [POSTGRES / "psql", "-XAtq", "-vON_ERROR_STOP=1", server.url(source.name)]
            self.sleep = "pg_sleep"
            ending = "SELECT format('SELECT pg_terminate_backend(%s)', pg_backend_pid())"
        else:
            command = [
                "mariadb",
                "--no-defaults",
                "-uroot",
                "-h127.0.0.1",
                f"-P{server.port}",
                "-NBn",
                source.name,
            ]
            self.sleep = "sleep"
            ending = "SELECT concat('KILL ', connection_id())"
        self.client = subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        [self.ending] = self.run(ending)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        if self.client.poll() is None:
            self.server.run(self.ending)
        self.client.communicate()

    def run(self, sql: str) -> list[str]:
        print(f"{sql}; SELECT 'done';", file=self.client.stdin, flush=True)
        lines = []
        while (line := self.client.stdout.readline()) != "done\n":
            assert line, f"{sql} has failed: {lines}"
            lines.append(line.strip())
        return lines

    def begin_long_query(self, table: str) -> None:
        print(f"SELECT {self.sleep}(36000) FROM {table};", file=self.client.stdin, flush=True)
