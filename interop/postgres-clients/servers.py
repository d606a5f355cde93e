"""Starts Mainstem and PostgreSQL, and gives both the same rows. All of them end with this process."""

import atexit
import json
import os
import shutil
import subprocess
import tempfile
import unittest
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import cache, partial
from pathlib import Path
from typing import Any

import psycopg

from suitekit import waiting
from suitekit.ports import free_port, is_listening
from suitekit.processes import run, start
from suitekit.web import StatusError, fetch, http

HERE = Path(__file__).parent
MAINSTEM = os.environ["MAINSTEM"]
PACKAGES = Path(os.environ["PACKAGES"])
POSTGRES = Path("/usr/lib/postgresql/15/bin")
TIMEOUT = 120
os.environ.update(
    TZ="UTC", PGCLIENTENCODING="UTF8", PGGSSENCMODE="disable", XDG_CONFIG_HOME="/nonexistent"
)

# The name of each column, and its type in both dialects.
KINDS = [
    ("id", "INT PRIMARY KEY", "int PRIMARY KEY"),
    ("flag", "BOOLEAN", "bool"),
    ("big", "BIGINT", "int8"),
    ("ratio", "DOUBLE", "float8"),
    ("amount", "DECIMAL(20, 5)", "numeric(20, 5)"),
    ("label", "STRING", "text"),
    ("raw", "BYTES", "bytea"),
    ("born", "DATE", "date"),
    ("alarm", "TIME", "time"),
    ("moment", "TIMESTAMP", "timestamptz"),
    ("numbers", "ARRAY<INT>", "int[]"),
    ("words", "ARRAY<STRING>", "text[]"),
    ("address", "STRUCT<city STRING, zip INT>", "jsonb"),
]
ROWS = [
    (
        1,
        True,
        2**63 - 1,
        0.1,
        "12345.678",
        'é\t"a",\\\n',
        "AP8=",
        "2026-02-28",
        "23:59:59.999",
        "2026-01-31T10:00:00.123",
        [1, None, -3],
        ["a b", "", "NULL", None],
        {"city": "Bern", "zip": 3000},
    ),
    (
        2,
        False,
        -1,
        -1e300,
        "-0.00001",
        "",
        "",
        "1969-12-31",
        "00:00:00",
        "1969-12-31T23:59:59.999",
        [],
        [],
        {"city": None, "zip": 0},
    ),
    (3, *[None] * 12),
    (
        4,
        True,
        0,
        0.0,
        "100000000",
        "\\.",
        "XA==",
        "2000-01-01",
        "12:00:00",
        "2000-01-01T00:00:00",
        [0],
        ["{"],
        None,
    ),
]
ORDERS = [
    {
        "id": n,
        "country": ["CH", "FR", "PT"][n % 3],
        "price": n * 7 % 31,
        "placed": f"2026-01-{1 + n % 9:02}T{n % 24:02}:00:00",
    }
    for n in range(100)
]


def folder() -> Path:
    path = tempfile.mkdtemp(prefix="postgres-clients-")
    atexit.register(shutil.rmtree, path)
    return Path(path)


until = partial(waiting.until, "a true condition")


def metric(url: str, name: str) -> float:
    lines = fetch(url + "/metrics").splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith(name))


@dataclass
class Server:
    port: int

    @property
    def url(self) -> str:
        return f"postgresql://ada@127.0.0.1:{self.port}/postgres"

    def connect(self, **options: Any) -> psycopg.Connection:
        return psycopg.connect(self.url, autocommit=True, **options)

    def query(self, text: str, parameters: list[Any] | None = None) -> list[tuple[Any, ...]]:
        with self.connect() as connection:
            cursor = connection.execute(text, parameters)
            return cursor.fetchall() if cursor.description else []

    def psql(self, *commands: str) -> str:
        return run(
            POSTGRES / "psql",
            "-X",
            "-v",
            "ON_ERROR_STOP=1",
            self.url,
            *(f"--command={it}" for it in commands),
        )


class Dev(Server):
    def __init__(self, *settings: str) -> None:
        overrides = (f"--override={it}" for it in settings)
        self.process = start(
            MAINSTEM,
            "dev",
            "--ephemeral",
            "--json",
            "--free-ports",
            *overrides,
            stdout=subprocess.PIPE,
        )
        self.addresses = json.loads(self.process.stdout.readline())
        super().__init__(int(psycopg.conninfo.conninfo_to_dict(self.addresses["postgres"])["port"]))

    def command(self, *arguments: object, stdin: str = "") -> str:
        return run(MAINSTEM, *arguments, "--bootstrap-server", self.addresses["kafka"], stdin=stdin)

    def produce(self, topic: str, lines: Iterable[str], *options: str) -> None:
        self.command("produce", topic, *options, stdin="\n".join(lines) + "\n")

    def create(
        self, kind: str, name: str, columns: str, partitions: int = 3, more: str = ""
    ) -> None:
        self.query(
            f"CREATE {kind} {name} ({columns}) WITH (KAFKA_TOPIC='{name}', FORMAT='JSON', PARTITIONS={partitions}{more})"
        )

    def is_healthy(self) -> bool:
        try:
            return json.loads(fetch(self.addresses["sql"] + "/healthcheck"))["isHealthy"]
        except StatusError:
            return False

    def metric(self, name: str) -> float:
        return metric(self.addresses["sql"], name)


class SqlServer(Server):
    """One of the SQL servers of a service. It can start again with the same ports and state."""

    def __init__(self, kafka: str, *settings: str, service: str = "pair") -> None:
        super().__init__(free_port())
        self.home, self.http = folder(), f"http://127.0.0.1:{free_port()}"
        lines = [
            f"bootstrap.servers={kafka}",
            f"ksql.service.id={service}",
            f"listeners={self.http}",
            f"mainstem.postgres.listeners=127.0.0.1:{self.port}",
            f"state.dir={self.home}/state",
            *settings,
        ]
        (self.home / "settings").write_text("\n".join(lines))
        self.start()

    def start(self) -> None:
        self.process = start(
            MAINSTEM, "sql", "server", self.home / "settings", log=self.home / "log"
        )
        until(lambda: is_listening(self.port) and http("GET", f"{self.http}/chc/ready")[0] == 200)


def start_postgres(*arguments: str) -> Server:
    data, server = folder(), Server(free_port())
    options = {"cwd": data}
    if os.geteuid() == 0:
        shutil.chown(data, "postgres")
        options["user"] = "postgres"
    run(
        POSTGRES / "initdb",
        "--no-sync",
        "--locale=C",
        "--encoding=UTF8",
        "--auth=trust",
        "--username=ada",
        data,
        **options,
    )
    start(
        POSTGRES / "postgres",
        "-D",
        data,
        "-k",
        data,
        "-h",
        "127.0.0.1",
        "-p",
        server.port,
        "-F",
        *arguments,
        stderr=subprocess.DEVNULL,
        **options,
    )
    until(lambda: psycopg.pq.PGconn.ping(server.url.encode()) == psycopg.pq.Ping.OK)
    return server


@cache
def pair() -> tuple[Dev, Server]:
    ours, theirs = Dev(), start_postgres()
    rows = [dict(zip((name for name, *_ in KINDS), row, strict=True)) for row in ROWS]
    ours.create("TABLE", "kinds", ", ".join(f"{name} {kind}" for name, kind, _ in KINDS))
    ours.create("STREAM", "orders", "id INT, country STRING, price INT, placed TIMESTAMP")
    ours.produce("kinds", (f"{row['id']}|{json.dumps(row)}" for row in rows), "-K", "|")
    ours.produce("orders", map(json.dumps, ORDERS))
    theirs.query(f"CREATE TABLE kinds ({', '.join(f'{name} {kind}' for name, _, kind in KINDS)})")
    theirs.query("CREATE SCHEMA topics")
    theirs.query("CREATE TABLE orders (id int, country text, price int, placed timestamptz)")
    for kind, name, content in [("Table", "kinds", rows), ("Stream", "orders", ORDERS)]:
        theirs.query(
            f"INSERT INTO {name} SELECT * FROM json_populate_recordset(NULL::{name}, %s)",
            [json.dumps(content)],
        )
        theirs.query(f"COMMENT ON TABLE {name} IS '{kind} of the topic {name}'")
    theirs.query("UPDATE kinds SET raw = decode(encode(raw, 'escape'), 'base64')")
    return ours, theirs


class Case(unittest.TestCase):
    maxDiff = 3000

    def same(self, observe: Callable[..., object], *arguments: object) -> None:
        """Checks that both servers give the same result, which must not be empty."""
        ours, theirs = pair()
        with self.subTest(repr(arguments)[:300]):
            expected = observe(theirs, *arguments)
            self.assertTrue(expected)
            self.assertEqual(observe(ours, *arguments), expected)

    def fails(self, code: str, part: str, call: Callable[..., object], *arguments: object) -> None:
        with self.assertRaises(psycopg.Error) as caught:
            call(*arguments)
        self.assertEqual(caught.exception.sqlstate, code, caught.exception)
        self.assertIn(part, str(caught.exception))
