"""The targets that hold tables, each read and changed by its own client."""

import getpass
import os
import signal
import sqlite3
from contextlib import closing
from pathlib import Path
from xml.etree import ElementTree

import pyarrow
import pytest
from psycopg.rows import dict_row
from pyarrow import parquet
from pyiceberg.table import StaticTable
from sinks import Record

from suitekit.ports import free_port
from suitekit.processes import CommandError, run
from suitekit.servers import folder, start_postgres
from suitekit.services import Service


class Target:
    into: str
    """What follows INTO in the statement."""

    def query(self, statement: str) -> list[Record]:
        raise NotImplementedError

    def into_with(self, option: str) -> str:
        return f"{self.into.removesuffix(')')}, {option})"

    def read(self, table: str) -> list[Record]:
        return self.query(f"SELECT * FROM {table}")

    def damage(self, table: str) -> None:
        """Changes the row 1, and gives the row 2 the key 9."""
        self.query(f"UPDATE {table} SET v = 'wrong' WHERE id = 1")
        self.query(f"UPDATE {table} SET id = 9 WHERE id = 2")

    def stop(self) -> None:
        """Stops its server, if it has one."""


class Postgres(Target):
    def __init__(self) -> None:
        self.server = start_postgres()
        self.port = self.server.port
        self.into = f"JDBC (url = '{self.server.url}')"

    def query(self, statement: str) -> list[Record]:
        with self.server.connect(row_factory=dict_row) as connection:
            cursor = connection.execute(statement)
            return cursor.fetchall() if cursor.description else []

    def stop(self) -> None:
        self.server.stop()


class MariaDb(Service, Target):
    stop_signal = signal.SIGTERM

    def __init__(self, *settings: str) -> None:
        home = folder()
        self.port = free_port()
        self.socket = f"--socket={home}/socket"
        options = ["--no-defaults", f"--datadir={home}/data", f"--user={getpass.getuser()}"]
        options += ["--innodb-use-native-aio=0", "--innodb-log-file-size=8M"]
        run("mariadb-install-db", *options, "--auth-root-authentication-method=normal")

        listener = [self.socket, f"--port={self.port}", "--bind-address=127.0.0.1"]
        self.serve(["/usr/sbin/mariadbd", *options, *listener, *settings], home)

    def serve(self, command: list[str], home: Path) -> None:
        self.into = f"JDBC (url = 'mysql://root@127.0.0.1:{self.port}/test')"
        Service.__init__(self, command, home / "log")
        self.start()

    def is_ready(self) -> bool:
        try:
            self.query("SELECT 1")
        except CommandError:
            return False
        return True

    def query(self, statement: str) -> list[Record]:
        options = ["--no-defaults", self.socket, "-uroot", "--default-character-set=utf8mb4"]
        output = run("mariadb", *options, "--xml", "test", stdin=statement)
        rows = ElementTree.fromstring(output) if output else []
        return [{field.attrib["name"]: field.text for field in row} for row in rows]


class MySql(MariaDb):
    def __init__(self) -> None:
        program = os.environ.get("MAINSTEM_TEST_MYSQLD") or pytest.skip("MySQL is not installed")
        home = folder()
        self.port = free_port()
        self.socket = f"--socket={home}/socket"
        options = ["--no-defaults", f"--datadir={home}/data", f"--user={getpass.getuser()}"]
        run(program, *options, "--initialize-insecure")

        (home / "init.sql").write_text("CREATE DATABASE test;")
        options += ["--mysqlx=0", f"--init-file={home}/init.sql"]
        listener = [self.socket, f"--port={self.port}", "--bind-address=127.0.0.1"]
        self.serve([program, *options, *listener], home)


class Sqlite(Target):
    def __init__(self) -> None:
        self.file = folder() / "copy.db"
        self.into = f"JDBC (url = 'sqlite:{self.file}')"

    def query(self, statement: str) -> list[Record]:
        with closing(sqlite3.connect(self.file, timeout=60, isolation_level=None)) as connection:
            connection.row_factory = sqlite3.Row
            return [dict(row) for row in connection.execute(statement)]


class Iceberg(Target):
    def __init__(self) -> None:
        self.home = folder()
        self.into = f"ICEBERG (warehouse = '{self.home}', namespace = 'lake', interval_ms = 200)"

    def table(self, name: str) -> StaticTable:
        versions = (self.home / "lake" / name).glob("metadata/*.metadata.json")
        return StaticTable.from_metadata(str(max(versions, key=lambda it: it.stat().st_mtime_ns)))

    def read(self, table: str) -> list[Record]:
        return self.table(table).scan().to_arrow().to_pylist()

    def damage(self, table: str) -> None:
        [task] = self.table(table).scan().plan_files()
        file = Path(task.file.file_path.removeprefix("file://"))
        rows = [{"id": 1, "v": "wrong"}, {"id": 9, "v": "b"}, {"id": 3, "v": "c"}]
        parquet.write_table(pyarrow.Table.from_pylist(rows, parquet.read_schema(file)), file)
