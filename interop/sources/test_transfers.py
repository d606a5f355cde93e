"""pgbench's transfers run through random migrations and kills.

Each adds one amount to an account, a teller, a branch and the history. So a view of the four sums
has four equal numbers, unless it shows half a transaction. In the end, the copies in a second
database and in Iceberg equal the database.
"""

import os
import random
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import psycopg
from pyiceberg.table import StaticTable
from stage import Postgres, Rows, Source, assert_same

from suitekit.processes import CommandError, run
from suitekit.servers import POSTGRES, folder

STEPS = int(os.environ.get("MAINSTEM_TEST_STEPS", "24"))
ACCOUNTS = 500
BALANCES = {
    "accounts": "abalance",
    "tellers": "tbalance",
    "branches": "bbalance",
    "history": "delta",
}
TRANSFER = """BEGIN;
UPDATE accounts SET abalance = abalance + {delta} WHERE aid = {aid};
UPDATE tellers SET tbalance = tbalance + {delta} WHERE tid = {tid};
UPDATE branches SET bbalance = bbalance + {delta} WHERE bid = 1;
INSERT INTO history (tid, aid, delta) VALUES ({tid}, {aid}, {delta});
COMMIT;
"""


def create_bank(source: Source) -> None:
    for table, count in (("accounts", ACCOUNTS), ("tellers", 10), ("branches", 1)):
        rows = ", ".join(f"({it}, 0)" for it in range(1, count + 1))
        source.run(f"""CREATE TABLE {table} ({table[0]}id int PRIMARY KEY, {BALANCES[table]} int NOT NULL);
            INSERT INTO {table} VALUES {rows}""")
    source.run(
        "CREATE TABLE history (tid int, aid int, delta int); INSERT INTO history VALUES (1, 1, 0)"
    )
    if isinstance(source.server, Postgres):
        source.run("ALTER TABLE history REPLICA IDENTITY FULL")


def transfer_for_a_second(source: Source) -> None:
    if isinstance(source.server, Postgres):
        script = f"\\set aid random(1, {ACCOUNTS})\n\\set tid random(1, 10)\n\\set delta random(1, 5000)\n"
        script += TRANSFER.format(aid=":aid", tid=":tid", delta=":delta")
        run(
            POSTGRES / "pgbench",
            "-n",
            "-f-",
            "-c3",
            "-R30",
            "-T1",
            source.server.url(source.name),
            stdin=script,
        )
        return

    pick = random.randint
    transfers = (
        TRANSFER.format(aid=pick(1, ACCOUNTS), tid=pick(1, 10), delta=pick(1, 5000))
        for _ in range(30)
    )
    source.run("DO SLEEP(0.03);".join(transfers))


def migrations(source: Source, dice: random.Random) -> Iterator[str]:
    """Yields statements after which the four sums are equal again."""
    is_postgres = isinstance(source.server, Postgres)
    retype = "ALTER {} TYPE {}" if is_postgres else "MODIFY {} {}"
    extras = {table: [] for table in BALANCES}

    for step in range(1000):
        table = dice.choice(list(BALANCES))
        alter = f"ALTER TABLE {table} "
        columns = extras[table]
        kind = dice.choice(
            ["add", "add", "widen", "key", "bulk"]
            + ["rename", "drop", "rewrite"] * 2 * bool(columns)
        )

        if kind == "add":
            columns.append(f"c{step}")
            yield alter + f"ADD c{step} int " + dice.choice(["", f"NOT NULL DEFAULT {step}"])
        elif kind == "rename":
            columns.append(f"c{step}")
            yield alter + f"RENAME COLUMN {columns.pop(0)} TO c{step}"
        elif kind == "drop":
            yield alter + f"DROP {columns.pop()}"
        elif kind == "rewrite":
            yield (
                alter
                + retype.format(columns[0], "decimal(14, 2)")
                + f" USING {columns[0]} * 3" * is_postgres
            )
        elif kind == "widen":
            yield alter + retype.format(BALANCES[table], dice.choice(["bigint", "decimal(15, 0)"]))
        elif kind == "key":
            old = "CONSTRAINT tellers_pkey" if is_postgres else "PRIMARY KEY"
            yield f"ALTER TABLE tellers DROP {old}, ADD PRIMARY KEY ({dice.choice(['tid', 'tid, tbalance'])})"
        else:
            yield "UPDATE accounts SET abalance = abalance + CASE WHEN aid % 2 = 0 THEN 7 ELSE -7 END"


def repeat(work: Callable[[], None], has_ended: threading.Event) -> None:
    """Repeats work that each kill interrupts."""
    while not has_ended.wait(0.1):
        with suppress(psycopg.Error, CommandError):
            work()


def columns_of(source: Source, table: str) -> list[str]:
    schema = "public" if isinstance(source.server, Postgres) else source.name
    found = source.run(
        f"SELECT column_name FROM information_schema.columns WHERE table_schema = '{schema}' AND table_name = '{table}'"
    )
    return [name for (name,) in found]


def iceberg_rows(table: Path, columns: list[str]) -> Rows:
    rows = StaticTable.from_metadata(str(table)).scan().to_arrow().to_pylist()
    return [tuple(None if row[it] is None else str(row[it]) for it in columns) for row in rows]


def test_transfers_stay_whole_and_copies_end_equal(source: Source, dice: random.Random) -> None:
    sql = source.platform
    name = source.name
    lake = folder()
    copy = f"{name}_copy"
    create_bank(source)
    source.server.run(f"CREATE DATABASE {copy}")

    sums = "SELECT " + ", ".join(
        f"(SELECT sum({it}) FROM {name}.{table}) AS {table}" for table, it in BALANCES.items()
    )
    seen = set()
    sums_seen = set()

    def subscribe() -> None:
        with sql.connect() as connection:
            for row in connection.cursor().stream(f"SUBSCRIBE {name}_sums WITH (progress)"):
                if row[1] == "upsert":
                    seen.add(row[3:])

    has_ended = threading.Event()
    with ThreadPoolExecutor(3) as pool:
        try:
            work = [pool.submit(repeat, lambda: transfer_for_a_second(source), has_ended)]
            source.create()
            sql.run(f"CREATE MATERIALIZED VIEW {name}_sums AS {sums}")
            target = source.server.url(
                copy, "ada" if isinstance(source.server, Postgres) else "root"
            )
            sql.run(f"CREATE SINK {copy} FROM SCHEMA {name} INTO JDBC (url = '{target}')")
            sql.run(
                f"CREATE SINK {name}_lake FROM SCHEMA {name} INTO ICEBERG (warehouse = '{lake}')"
            )
            work.append(pool.submit(repeat, subscribe, has_ended))
            work.append(
                pool.submit(
                    repeat, lambda: (sums_seen.update(sql.query(sums)), time.sleep(1)), has_ended
                )
            )
            disturb(source, dice)
        finally:
            has_ended.set()
            sql.kill()
            sql.start()
    for thread in work:
        thread.result()

    print(f"the view has shown {len(seen)} states, and queries {len(sums_seen)}")
    assert [it for it in seen | sums_seen if len(set(it)) > 1] == []
    assert len(seen) >= STEPS // 4

    source.flush()
    source.assert_equal(*BALANCES)
    assert sql.run(f"TABLE {name}_sums") == source.run(sums.replace(f"{name}.", ""))
    assert not source.check()

    for sink in (copy, f"{name}_lake"):
        found = sql.run(f"CHECK SINK {sink}")
        assert [it[1] for it in found] == ["equal"] * len(BALANCES), found
    for table in BALANCES:
        columns = columns_of(source, table)
        select = f"SELECT {', '.join(columns)} FROM {table}"
        assert_same(source.server.run(select, copy), source.run(select))
        assert_same(iceberg_rows(lake / name / table, columns), source.run(select))


def disturb(source: Source, dice: random.Random) -> None:
    for step, migration in zip(range(1, STEPS + 1), migrations(source, dice), strict=False):
        print(migration)
        source.run(migration)
        time.sleep(dice.choice([0, 0.2, 1, 2]))

        if step % 6 == 2:
            print("the platform is killed")
            source.platform.kill()
            source.platform.start()
        elif step % 12 == 5:
            print("the database is killed")
            source.server.stop()
            source.server.start()
        elif step % 6 == 0:
            # Without this, a slow machine might show nothing between two kills.
            source.flush()
            time.sleep(2)
