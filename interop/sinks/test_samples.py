"""Two statements copy a real application's database: that of Zabbix, as Debian ships it."""

import gzip
import os
from pathlib import Path

from sinks import execute, results

from suitekit.processes import run
from suitekit.servers import POSTGRES, Dev, Server

TABLES = "SELECT tablename FROM pg_tables WHERE schemaname = 'public' AND tablename !~ '^_mainstem'"


def contents(database: Server) -> dict[str, list[tuple[str]]]:
    rows = """SELECT (to_jsonb(t) - '_key')::text FROM "{}" t ORDER BY 1"""
    with database.connect() as connection:
        return {
            table: connection.execute(rows.format(table)).fetchall()
            for (table,) in database.query(TABLES)
        }


def check_copy(dev: Dev, origin: Server, target: Server, script: str) -> None:
    run(POSTGRES / "psql", "-Xq", "-vON_ERROR_STOP=1", origin.url, stdin=script)
    execute(
        dev,
        f"CREATE SOURCE sample FROM POSTGRES (url = '{origin.url}')",
        f"CREATE SINK sample FROM SCHEMA sample INTO JDBC (url = '{target.url}')",
    )

    expected = contents(origin)
    assert sum(map(len, expected.values())) > 1000
    assert results(dev, "sample") == dict.fromkeys(expected, "equal")
    found = contents(target)
    assert [table for table in expected if found.get(table) != expected[table]] == []


def test_zabbix(dev: Dev, origin: Server, postgres: Server) -> None:
    home = Path(os.environ["SAMPLES"]) / "usr/share/zabbix-server-pgsql"
    parts = [(home / f"{part}.sql.gz").read_bytes() for part in ["schema", "images", "data"]]
    check_copy(dev, origin, postgres, b"".join(map(gzip.decompress, parts)).decode())
