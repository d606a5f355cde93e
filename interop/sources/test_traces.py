"""Changes that leave no trace in the catalog, unusual tables, and the application's writes."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import psycopg
import pytest
from stage import Source
from test_postgres import remedy

from suitekit.waiting import until, until_matches
from suitekit.web import fetch

PARTITIONED = """CREATE TABLE t (id int PRIMARY KEY, n int) PARTITION BY LIST (id);
    CREATE TABLE t1 PARTITION OF t FOR VALUES IN (1); INSERT INTO t VALUES (1, 1)"""
KEYED = "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1)"
DUPLICATE = (
    "INSERT INTO t VALUES (1, 2); DELETE FROM t WHERE n = 2; ALTER TABLE t ADD PRIMARY KEY (id)"
)
LONG_ARRAY = "ARRAY(SELECT md5(n::text)::uuid FROM generate_series(1, 900) n)"

# How each table is made, and one transaction that changes it.
CASES = {
    "partition that came and went": (
        PARTITIONED,
        "CREATE TABLE t2 PARTITION OF t FOR VALUES IN (2); INSERT INTO t VALUES (2); DROP TABLE t2",
    ),
    "key that went and came": (
        f"{KEYED}; ALTER TABLE t REPLICA IDENTITY FULL",
        f"ALTER TABLE t DROP CONSTRAINT t_pkey; {DUPLICATE}",
    ),
    "label that was renamed and back": (
        "CREATE TYPE e AS ENUM ('a'); CREATE TABLE t (id int PRIMARY KEY, e e)",
        """ALTER TYPE e RENAME VALUE 'a' TO 'b'; INSERT INTO t VALUES (1, 'b');
           ALTER TYPE e RENAME VALUE 'b' TO 'a'""",
    ),
    "deferrable key": (
        """CREATE TABLE t (id int PRIMARY KEY DEFERRABLE, n int); ALTER TABLE t REPLICA IDENTITY FULL;
           INSERT INTO t VALUES (1, 1), (2, 2)""",
        "UPDATE t SET id = 3 - id",
    ),
    "identity beside the key": (
        f"{KEYED}; ALTER TABLE t ALTER n SET NOT NULL, ADD UNIQUE (n); ALTER TABLE t REPLICA IDENTITY USING INDEX t_n_key",
        "UPDATE t SET id = 2; UPDATE t SET n = 3",
    ),
    "large array with full rows only of the root": (
        f"{PARTITIONED}; ALTER TABLE t REPLICA IDENTITY FULL, ADD a uuid[]; UPDATE t SET a = {LONG_ARRAY}",
        "UPDATE t SET n = 2",
    ),
    "column that is added and one that is dropped": (
        KEYED,
        "ALTER TABLE t ADD m int; INSERT INTO t VALUES (2, 3, 4); ALTER TABLE t DROP n; INSERT INTO t VALUES (5, 6)",
    ),
}


@contextmanager
def paused(source: Source) -> Iterator[None]:
    connector = f"{source.name}-source"
    url = f"{source.platform.addresses['connect']}/connectors/{connector}"
    fetch(f"{url}/pause", method="PUT")
    until_matches(lambda: source.platform.task(connector)["state"], "PAUSED")
    yield
    fetch(f"{url}/resume", method="PUT")
    source.flush()


def await_update(pg: Source) -> None:
    until("an update", lambda: not pg.run("UPDATE t SET n = n + 1"), ignoring=(psycopg.Error,))


@pytest.mark.parametrize("case", CASES)
def test_the_table_stays_equal(pg: Source, case: str) -> None:
    definition, change = CASES[case]
    pg.run(definition)
    pg.create()
    pg.run(change)
    pg.assert_equal("t")


def test_rows_of_known_partitions_and_a_new_index_need_no_snapshot(pg: Source) -> None:
    pg.run(f"{PARTITIONED}; CREATE TABLE u (id int PRIMARY KEY)")
    pg.create()
    before = pg.snapshots_of("t") + pg.snapshots_of("u")
    pg.run("REINDEX TABLE CONCURRENTLY u")
    pg.run("UPDATE t SET n = 2; TRUNCATE u; UPDATE t SET n = 3; INSERT INTO u VALUES (1)")
    pg.assert_equal("t", "u")
    assert pg.snapshots_of("t") + pg.snapshots_of("u") == before


def test_a_key_that_went_and_came_in_mariadb(maria: Source) -> None:
    maria.run(KEYED)
    maria.create()
    with paused(maria):
        maria.run(f"ALTER TABLE t DROP PRIMARY KEY; {DUPLICATE}")
    maria.assert_equal("t")


def test_a_unique_index_that_went_and_came_in_mariadb(maria: Source) -> None:
    maria.run("CREATE TABLE t (id int NOT NULL UNIQUE, n int); INSERT INTO t VALUES (1, 1)")
    maria.create()
    with paused(maria):
        maria.run("DROP INDEX id ON t; " + DUPLICATE.replace("PRIMARY KEY", "UNIQUE"))
    maria.assert_equal("t")


def test_unusual_columns_of_mariadb(maria: Source) -> None:
    maria.run("""CREATE TABLE t (id serial, m mediumint, e enum('a', 'b'), b binary(3), h int INVISIBLE DEFAULT 4);
        INSERT INTO t VALUES (18446744073709551000, -8000000, 'b', 'x')""")
    maria.create()
    maria.run("""INSERT INTO t VALUES (5, -8000000, 'b', 'x');
        ALTER TABLE t ADD u bigint unsigned DEFAULT 18446744073709551615""")
    assert not maria.check()

    maria.run("ALTER TABLE t MODIFY e enum('a', 'B', 'c')")
    maria.flush()
    query = f"SELECT id, m, e, h, u FROM {maria.name}.t ORDER BY id"
    assert maria.platform.run(query) == maria.run(query)


def test_a_parent_warns_that_it_lacks_inherited_rows(pg: Source) -> None:
    pg.run(KEYED)
    pg.create()
    pg.run("CREATE TABLE heir (PRIMARY KEY (id)) INHERITS (t); INSERT INTO heir VALUES (2, 2)")
    pg.assert_equal("heir")
    assert "inherit" in pg.platform.warnings(f"TABLE {pg.name}.t")


def test_a_dropped_key_blocks_no_writes_while_a_snapshot_waits(pg: Source) -> None:
    pg.run(f"{KEYED}; CREATE TABLE other (id int PRIMARY KEY)")
    pg.create()
    with ThreadPoolExecutor() as pool, psycopg.connect(pg.server.url(pg.name)) as slow:
        slow.execute("LOCK other; INSERT INTO other VALUES (1)")
        refresh = pool.submit(pg.platform.run, f"REFRESH TABLE {pg.name}.other")
        until_matches(lambda: pg.status_of("other"), "lock timeout")

        pg.run("ALTER TABLE t DROP CONSTRAINT t_pkey")
        await_update(pg)
        assert not refresh.done()

    pg.run(remedy(pg.platform.error(f"TABLE {pg.name}.t")))
    pg.assert_equal("t", "other")


def test_a_partition_without_identity_blocks_no_writes_during_a_pause(pg: Source) -> None:
    pg.run("CREATE TABLE t (n int) PARTITION BY LIST (n); ALTER TABLE t REPLICA IDENTITY FULL")
    pg.create()
    with paused(pg):
        pg.run("CREATE TABLE rest PARTITION OF t DEFAULT; INSERT INTO t VALUES (1)")
        await_update(pg)
        pg.run("ALTER TABLE rest REPLICA IDENTITY FULL")
    pg.assert_equal("t")


def test_a_generated_column_blocks_no_writes(pg: Source) -> None:
    """From version 18 on, PostgreSQL refuses the update if this table is published."""
    pg.run(
        f"{KEYED}; ALTER TABLE t REPLICA IDENTITY FULL, ADD g int GENERATED ALWAYS AS (n) STORED"
    )
    warning = pg.create()
    pg.run("UPDATE t SET n = 2")
    assert "generated columns" in warning

    pg.run(remedy(warning))
    pg.flush()
    assert pg.platform.run(f"TABLE {pg.name}.t") == [("1", "2")]
