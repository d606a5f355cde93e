"""Pagila and Sakila, the sample databases of a video rental, arrive equal while they are written.

No registry has them, so their files are in `samples` of the folder `shared`.
"""

import os
import time
from pathlib import Path

import pytest
from distance import Link
from sinks import DurableDev, execute, notices, repeating, results
from targets import MariaDb

from suitekit.processes import kill, run
from suitekit.servers import POSTGRES, start_postgres
from suitekit.waiting import until

RENTAL = """
INSERT INTO rental (rental_date, inventory_id, customer_id, staff_id) VALUES (now(), 1, {0}, 1);
INSERT INTO payment (customer_id, staff_id, rental_id, amount, payment_date)
  VALUES ({0}, 1, currval('rental_rental_id_seq'), 2.99, '2022-03-15');
UPDATE staff SET email = md5(random()::text) WHERE staff_id = {0};
UPDATE film SET description = md5(random()::text) WHERE film_id = {0};
DELETE FROM film_actor WHERE film_id = {0}
"""
UNPAID = "SELECT (SELECT count(*) FROM rental) - (SELECT count(*) FROM payment), max(rental_id) FROM rental"


def sample(name):
    folder = Path(os.environ["MAINSTEM_SHARED"]) / "samples" / name
    if not folder.exists():
        pytest.skip(f"the folder shared has no samples/{name}")
    return "".join(
        (folder / f"{name}-{part}.sql").read_text("utf-8") for part in ["schema", "data"]
    )


def load(database, script):
    run(POSTGRES / "psql", "-Xq", "-vON_ERROR_STOP=1", database.url, stdin=script)


def contents(database):
    """Lets PostgreSQL print each row of each table, and of each partition."""
    tables = (
        "SELECT tablename FROM pg_tables WHERE schemaname = 'public' AND tablename !~ '^_mainstem'"
    )
    rows = "SELECT to_jsonb(t)::text FROM {} t ORDER BY 1"
    return {table: database.query(rows.format(table)) for (table,) in database.query(tables)}


def test_pagila_goes_into_its_own_schema(origin, postgres, dice):
    script = sample("pagila")
    execute(origin, "CREATE ROLE postgres")
    execute(postgres, "CREATE ROLE postgres")
    load(origin, script)
    load(postgres, run(POSTGRES / "pg_dump", "--schema-only", origin.url))

    dev = DurableDev()
    seen = set()

    def await_progress():
        [(_, last)] = origin.query(UNPAID)
        until("the next rentals", lambda: postgres.query(UNPAID)[0][1] > last)

    def restart():
        time.sleep(dice.random())
        kill(dev.process)
        dev.start()

    with Link(postgres.port) as link:
        with repeating(lambda: origin.query(RENTAL.format(dice.randint(1, 500))), pause_s=0.1):
            dev.query(f"CREATE SOURCE shop FROM POSTGRES (url = '{origin.url}')")
            options = f"url = '{link.reroute(postgres.url)}', new_columns = 'add'"
            assert notices(dev, f"CREATE SINK copy FROM SCHEMA shop INTO JDBC ({options})") == []
            until("the first rows", lambda: postgres.query("TABLE actor"))
            restart()
            dev.query("FLUSH copy")

            with repeating(lambda: seen.add(postgres.query(UNPAID)[0][0]), pause_s=0.05):
                for migration in [
                    "ALTER TABLE rental ADD channel text DEFAULT 'shop'",
                    "ALTER TABLE payment ADD tip numeric(4, 2)",
                    "ALTER TABLE category ADD luck float8 DEFAULT random()",
                    "CREATE TABLE reviews (id int PRIMARY KEY); INSERT INTO reviews VALUES (1)",
                ]:
                    origin.query(migration)
                    await_progress()
                    restart()
                    await_progress()

        dev.query("FLUSH copy")
        expected, found = contents(origin), contents(postgres)
        assert len(expected["rental"]) > 16_000
        assert [table for table in expected if found.get(table) != expected[table]] == []
        assert seen == {origin.query(UNPAID)[0][0]}
        assert set(results(dev, "copy").values()) == {"equal"}
        dev.stop()


def test_sakila_goes_from_mariadb_into_postgres(dev, dice):
    script = sample("sakila")
    origin = MariaDb(
        "--server-id=1", "--log-bin=log", "--binlog-format=ROW", "--binlog-row-metadata=FULL"
    )
    origin.query(script)
    target = start_postgres()

    def write():
        number = dice.randint(1, 500)
        origin.query(
            f"BEGIN; UPDATE sakila.film SET title = md5(rand()) WHERE film_id = {number};"
            f"DELETE FROM sakila.payment WHERE payment_id = {number}; COMMIT"
        )

    with repeating(write, pause_s=0.1):
        execute(
            dev,
            f"CREATE SOURCE shop FROM MYSQL (url = 'mysql://root@127.0.0.1:{origin.port}/sakila')",
            f"CREATE SINK copy FROM SCHEMA shop INTO JDBC (url = '{target.url}')",
            "FLUSH copy",
        )
        origin.query("ALTER TABLE sakila.film ADD stars int DEFAULT 3")
        dev.query("FLUSH copy")
    dev.query("FLUSH copy")

    tables = origin.query("SHOW FULL TABLES FROM sakila WHERE Table_type = 'BASE TABLE'")
    assert len(tables) == 16
    for table in [row["Tables_in_sakila"] for row in tables]:
        columns = origin.query(f"SHOW COLUMNS FROM sakila.{table}")
        pairs = [texts(column["Field"], column["Type"]) for column in columns]
        ours, theirs = (
            ", ".join(f"coalesce({it}, 'NULL')" for it in side) for side in zip(*pairs, strict=True)
        )

        expected = origin.query(f"SELECT md5(concat_ws('|', {ours})) AS hash FROM sakila.{table}")
        found = target.query(f"SELECT md5(concat_ws('|', {theirs})) FROM {table}")
        assert sorted(it for (it,) in found) == sorted(it["hash"] for it in expected), table
    origin.stop()
    target.stop()


def texts(column, kind):
    """Returns what prints a column alike in MariaDB and in PostgreSQL."""
    if "blob" in kind:
        return f"lower(hex({column}))", f"encode({column}, 'hex')"
    if kind == "timestamp":
        return f"unix_timestamp({column})", f"extract(epoch FROM {column})::bigint::text"
    return f"cast({column} AS char)", f"{column}::text"
