"""A source takes only the chosen tables, columns and rows. All others hold the word `SECRET`."""

import json
import sqlite3
from contextlib import closing

import pytest
from stage import assert_same
from test_traces import paused
from test_transfers import iceberg_rows

from suitekit.processes import run
from suitekit.servers import MAINSTEM
from suitekit.waiting import until, until_matches
from suitekit.web import fetch

SHOP = """
    CREATE TABLE users (id int PRIMARY KEY, hash text, name text); INSERT INTO users VALUES (1, 'SECRET', 'Ada');
    CREATE TABLE tokens (id varchar(9) PRIMARY KEY); INSERT INTO tokens VALUES ('SECRET');
    CREATE TABLE orders (id varchar(9) PRIMARY KEY, region text, total decimal(6, 2));
    INSERT INTO orders VALUES ('a', 'eu', 10), ('b', 'ch', 9.5), ('SECRET', 'us', 10), ('SECRET2', NULL, 10)"""


def assert_nothing_leaks(source):
    sql = source.platform
    source.flush()
    topics = [it for it in sql.command("topic", "list").split() if it.startswith(f"{source.name}-")]
    records = [
        sql.command("consume", it, "-o", "beginning", "-e", "-f", "%k %s\n") for it in topics
    ]
    assert "Ada" in str(records)
    assert "SECRET" not in str(records) + sql.log() + str(sql.run(f"SHOW SOURCE {source.name}"))


def assert_has(source, table, query):
    source.flush()
    assert_same(source.platform.run(f"TABLE {source.name}.{table}"), source.run(query))


@pytest.mark.parametrize(
    "choice",
    ["FOR TABLES (users (id, name))", "EXCEPT TABLES (tokens, orders) EXCEPT COLUMNS (users.hash)"],
    ids=["listed", "excepted"],
)
def test_what_is_left_out_stays_out_under_any_name(source, choice):
    sql = source.platform
    source.run(SHOP)
    sql.run(f"{source.statement()} {choice}")
    assert choice in str(sql.run(f"SHOW CREATE SOURCE {source.name}"))

    source.run("""ALTER TABLE users RENAME COLUMN hash TO digest; INSERT INTO users VALUES (2, 'SECRET', 'Bob');
        ALTER TABLE tokens RENAME TO tickets""")
    assert_has(source, "users", "SELECT id, name FROM users")

    sql.kill()
    source.run("""ALTER TABLE users RENAME COLUMN name TO login; ALTER TABLE users RENAME COLUMN digest TO name;
        UPDATE users SET name = 'SECRET3'; ALTER TABLE tickets RENAME TO passes""")
    sql.start()
    assert_has(source, "users", "SELECT id, login FROM users")
    sql.run(f"REFRESH SOURCE {source.name}")
    assert not source.check()

    source.run("ALTER TABLE users RENAME TO people")
    assert_nothing_leaks(source)


def test_a_column_stays_out_when_a_copy_with_another_name_is_swapped_in(source):
    source.run(f"{SHOP}; DROP TABLE tokens, orders")
    source.platform.run(f"{source.statement()} EXCEPT COLUMNS (users.hash)")
    source.run("""CREATE TABLE _users_new (id int PRIMARY KEY, digest text, name text);
        INSERT INTO _users_new SELECT * FROM users""")
    assert_nothing_leaks(source)
    with paused(source):
        source.run("ALTER TABLE users RENAME TO _users_old; ALTER TABLE _users_new RENAME TO users")
    assert_has(source, "users", "SELECT id, name FROM users")
    assert_nothing_leaks(source)


@pytest.mark.parametrize("choice", ["EXCEPT TABLES (logins)", "EXCEPT COLUMNS (logins.hash)"])
def test_a_detached_partition_stays_out(pg, choice):
    pg.run("""CREATE TABLE names (name text PRIMARY KEY); INSERT INTO names VALUES ('Ada');
        CREATE TABLE logins (id int PRIMARY KEY, hash text) PARTITION BY LIST (id);
        CREATE TABLE past PARTITION OF logins DEFAULT; INSERT INTO logins VALUES (1, 'SECRET')""")
    pg.platform.run(f"{pg.statement()} {choice}")
    pg.run("ALTER TABLE logins DETACH PARTITION past")
    assert_nothing_leaks(pg)

    pg.run("ALTER TABLE logins RENAME TO visits")
    assert "with its new name" in pg.platform.error(f"ALTER SOURCE {pg.name} DROP TABLE names")


def test_rows_enter_and_leave_a_condition(source):
    condition = "region NOT IN ('us', '${env:HOME}') AND (total >= 10 OR total IS NULL)"
    source.run(SHOP)
    warning = source.platform.warnings(
        f"{source.statement()} FOR TABLES (users (id, name), orders WHERE {condition})"
    )
    assert ("orders.region by its bytes" in warning) == (source.server.system == "MYSQL")
    for change in (
        "UPDATE orders SET total = total + 1",
        "UPDATE orders SET region = 'us' WHERE id = 'a'; INSERT INTO orders VALUES ('c', 'eu', NULL)",
        "UPDATE orders SET id = 'SECRET4', total = 1 WHERE id = 'b'; DELETE FROM orders WHERE region = 'us'",
    ):
        source.run(change)
        assert_has(source, "orders", f"SELECT * FROM orders WHERE {condition}")

    source.run(
        "ALTER TABLE orders RENAME COLUMN region TO area; INSERT INTO orders VALUES ('SECRET', 'us', 50)"
    )
    assert not source.check()
    assert_nothing_leaks(source)


def test_alter_source_changes_the_choice_and_removes_what_was_copied(source):
    sql, alter = source.platform, f"ALTER SOURCE {source.name}"
    source.run(SHOP)
    source.create()
    sql.run(f"CREATE MATERIALIZED VIEW names AS SELECT max(name) FROM {source.name}.users")

    sql.run(f"{alter} DROP TABLE tokens")
    assert "does not exist" in sql.error(f"TABLE {source.name}.tokens")
    sql.run(f"{alter} FOR TABLES (users, orders WHERE region = 'eu') EXCEPT COLUMNS (users.hash)")
    assert sql.run(f"TABLE {source.name}.users") == [("1", "Ada")]
    source.run("INSERT INTO users VALUES (2, 'SECRET', 'Bob')")
    assert_nothing_leaks(source)
    assert sql.run("TABLE names") == [("Bob",)]

    sql.run(f"{alter} ADD TABLE tokens, orders")
    source.assert_equal("tokens", "orders")
    assert (
        "') FOR TABLES (users, tokens, orders) EXCEPT"
        in sql.run(f"SHOW CREATE SOURCE {source.name}")[0][-1]
    )
    sql.run(f"{alter} FOR ALL TABLES")
    assert sorted(sql.run(f"TABLE {source.name}.users")) == [("1", "Ada"), ("2", "Bob")]
    sql.run(f"{alter} ADD TABLE users (hash)")
    source.assert_equal("users")


def test_a_new_choice_names_what_it_no_longer_leaves_out(pg):
    pg.run(
        f"{SHOP}; CREATE SCHEMA billing; CREATE TABLE billing.bills (id int PRIMARY KEY, note text)"
    )
    pg.platform.run(
        f"{pg.statement()} EXCEPT TABLES (tokens) EXCEPT COLUMNS (users.hash, billing.bills.note)"
    )

    def exposed(change):
        warnings = pg.platform.warnings(f"ALTER SOURCE {pg.name} {change}")
        return warnings.partition("no longer leaves out ")[2].partition(";")[0]

    assert not exposed("FOR ALL TABLES EXCEPT COLUMNS (public.users.hash, users.name)")
    assert "does not exist" in pg.platform.error(f"TABLE {pg.name}.tokens")
    assert "does not exist" in pg.platform.error(f"SELECT note FROM {pg.name}.billing_bills")
    assert exposed("ADD TABLE billing.bills (note)") == "the column billing.bills.note"
    pg.platform.run(f"SELECT note FROM {pg.name}.billing_bills")

    assert not exposed("FOR TABLES (users (id, name), orders WHERE region = 'eu')")
    assert not exposed("ADD TABLE tokens")
    assert exposed("ADD TABLE users") == "the columns of users other than (id, name)"
    assert exposed("FOR ALL TABLES") == "the rows of orders that its WHERE has left out"
    pg.assert_equal("users", "orders", "tokens")


def test_a_plan_names_the_columns_that_a_file_no_longer_leaves_out(pg, tmp_path):
    def deploy(verb, column):
        path = tmp_path / f"{pg.name}.sql"
        path.write_text(f"{pg.statement()} EXCEPT COLUMNS (users.{column});")
        return run(MAINSTEM, "sql", verb, path, "--url", pg.platform.addresses["sql"], "-o", "json")

    pg.run(SHOP)
    assert "no longer leaves out" not in deploy("apply", "hash")
    for verb in ("plan", "apply"):
        assert "no longer leaves out the column users.hash;" in deploy(verb, "name")


def test_the_status_shows_a_renamed_table_that_is_held_back(source, tmp_path):
    sql, sink = source.platform, f"{source.name}_copy"
    source.run(SHOP)
    sql.run(f"{source.statement()} EXCEPT TABLES (tokens) EXCEPT COLUMNS (users.hash)")
    sql.run(
        f"CREATE SINK {sink} FROM SCHEMA {source.name} INTO JDBC (url = 'jdbc:sqlite:{tmp_path}/copy')"
    )
    sql.run(f"FLUSH {sink}")

    source.run("ALTER TABLE users RENAME TO people; ALTER TABLE tokens RENAME TO tickets")
    source.flush()

    # The worker takes the status of a task between its polls, so that can come after the FLUSH.
    # MySQL's catalog is ahead of its log, so `tickets` can be listed until the log has its rename.
    def settled_status(subject):
        rows = {it[0]: it for it in sql.run(f"SHOW {subject}")}
        return rows if "people" in rows and "tickets" not in rows else None

    for subject in (f"SOURCE {source.name}", f"SINK {sink}"):
        rows = until("the status", lambda subject=subject: settled_status(subject))
        assert rows["people"][1] == "stopped"
        assert "ALTER SOURCE" in rows["people"][-1]
    assert f"{source.name}-tickets" not in sql.command("topic", "list")
    assert "has not delivered all rows" in sql.error(f"FLUSH {sink}")

    sql.run(
        f"ALTER SOURCE {source.name} FOR ALL TABLES EXCEPT TABLES (tickets) EXCEPT COLUMNS (people.hash)"
    )
    sql.run(f"FLUSH {sink}")
    assert "stopped" not in str(sql.run(f"SHOW SINK {sink}"))
    with closing(sqlite3.connect(tmp_path / "copy")) as target:
        assert target.execute("SELECT * FROM people").fetchall() == [(1, "Ada")]
        assert not target.execute("SELECT * FROM sqlite_master WHERE name = 'tickets'").fetchall()


def test_a_sink_follows_renamed_tables(source, tmp_path):
    sql, sink = source.platform, f"{source.name}_copy"
    for table in ("items", "tokens"):
        source.run(
            f"CREATE TABLE {table} (id int PRIMARY KEY); INSERT INTO {table} VALUES (1), (2)"
        )
    source.create()
    into = f"JDBC (url = 'jdbc:sqlite:{tmp_path}/copy')"
    sql.run(f"CREATE SINK {sink} FROM SCHEMA {source.name} EXCEPT TABLES (tokens) INTO {into}")
    sql.run(f"FLUSH {sink}")

    source.run("ALTER TABLE items RENAME TO goods; ALTER TABLE tokens RENAME TO tickets")
    source.run("DELETE FROM goods WHERE id = 1")
    for table in ("goods", "tickets"):
        until(table, lambda table=table: not sql.error(f"TABLE {source.name}.{table}"))
    source.flush()
    sql.run(f"FLUSH {sink}")

    with closing(sqlite3.connect(tmp_path / "copy")) as target:
        names = target.execute("SELECT name FROM sqlite_master WHERE type = 'table'").fetchall()
        assert [name for (name,) in names if not name.startswith("_mainstem_")] == ["goods"]
        assert target.execute("SELECT id FROM goods").fetchall() == [(2,)]
    sql.run(f"DROP SINK {sink}")


def test_a_rename_empties_a_lake_and_stops_files(pg, tmp_path):
    sql, name = pg.platform, pg.name
    pg.run("CREATE TABLE items (id int PRIMARY KEY); INSERT INTO items VALUES (1), (2)")
    pg.create()
    targets = {
        f"{name}_lake": f"ICEBERG (warehouse = '{tmp_path}/lake', interval_ms = 100)",
        f"{name}_files": f"FILES (url = '{tmp_path}/files', interval_ms = 100)",
    }
    for sink, into in targets.items():
        sql.run(f"CREATE SINK {sink} FROM SCHEMA {name} INTO {into}")
        sql.run(f"FLUSH {sink}")

    pg.run("ALTER TABLE items RENAME TO goods; DELETE FROM goods WHERE id = 1")
    until("goods", lambda: not sql.error(f"TABLE {name}.goods"))
    pg.flush()

    sql.run(f"FLUSH {name}_lake")
    assert iceberg_rows(tmp_path / "lake" / name / "goods", ["id"]) == [("2",)]
    assert iceberg_rows(tmp_path / "lake" / name / "items", ["id"]) == []

    until("the stop", lambda: "keeps deleted rows" in str(sql.run(f"SHOW SINK {name}_files")))
    sql.run(f"REFRESH SINK {name}_files TABLE goods")
    sql.run(f"FLUSH {name}_files")
    assert list((tmp_path / "files").glob("goods/**/*.json"))
    for sink in targets:
        sql.run(f"DROP SINK {sink}")


def test_a_publication_chooses_columns_and_rows(pg):
    pg.run(f"""{SHOP}; CREATE USER guest REPLICATION; GRANT SELECT (id, name) ON users TO guest;
        GRANT SELECT ON orders TO guest; CREATE PUBLICATION safe FOR TABLE users (id, name), orders""")
    pg.platform.run(pg.statement("guest", ", publication = 'safe'"))
    pg.run("ALTER PUBLICATION safe SET TABLE users (id, name), orders WHERE (length(id) = 1)")
    pg.flush()
    pg.run("""ALTER TABLE users ADD pin text DEFAULT 'SECRET'; INSERT INTO users VALUES (2, 'SECRET', 'Bob');
        UPDATE orders SET id = 'SECRET5' WHERE id = 'a'; UPDATE orders SET id = 'c' WHERE id = 'SECRET'""")
    assert_has(pg, "users", "SELECT id, name FROM users")
    assert_has(pg, "orders", "SELECT * FROM orders WHERE length(id) = 1")
    assert_nothing_leaks(pg)


def test_a_choice_that_does_not_fit_is_refused(pg):
    pg.run(f"{SHOP}; CREATE TYPE rank AS ENUM ('low', 'high'); ALTER TABLE users ADD r rank")
    for choice, reason in {
        "FOR TABLES (users WHERE r > 'low')": "with = or IN",
        "FOR TABLES (users WHERE r <> 'top')": "no label top",
        "EXCEPT COLUMNS (users.hsah)": "has no column hsah",
        "EXCEPT COLUMNS (hash)": "with its table",
        "EXCEPT TABLES (tokns)": "no table public.tokns",
        "FOR TABLES (users (name))": "part of its key",
        "FOR TABLES (users (id), users)": "chosen twice",
        "FOR TABLES (users (id) WHERE name = 'x')": "is left out",
        "FOR TABLES (users WHERE id = 'x')": "invalid input",
        "FOR TABLES (users WHERE lower(name) = 'x')": "only compares columns",
        f"FOR TABLES (users WHERE {'NOT ' * 5000} id = 1)": "levels",
    }.items():
        assert reason in pg.platform.error(f"{pg.statement()} {choice}")
    assert "1 to 64" in pg.platform.error(pg.statement(options=", connections = 0"))


def test_the_warning_about_a_condition_names_its_own_table(pg):
    pg.run("CREATE EXTENSION citext; CREATE SCHEMA sales")
    for table in ("users", "sales_users", "sales.users"):
        pg.run(f"CREATE TABLE {table} (id int PRIMARY KEY, mail citext)")

    choice = "FOR TABLES (users, sales_users, sales.users WHERE mail = 'a')"
    [warning] = pg.platform.warnings(f"{pg.statement()} {choice}").splitlines()
    assert "compares sales_users_.mail by its bytes" in warning


@pytest.fixture
def outdated(pg):
    """The URL of a connector with the choice from before ALTER SOURCE, as a crash can leave it."""
    connector = f"{pg.platform.addresses['connect']}/connectors/{pg.name}-source"
    pg.run(f"{SHOP}; ALTER TABLE users RENAME TO {pg.name}")
    pg.platform.run(f"{pg.statement()} FOR TABLES ({pg.name}, orders)")
    earlier = json.loads(fetch(f"{connector}/config"))

    pg.platform.run(f"ALTER SOURCE {pg.name} DROP TABLE orders")
    fetch(f"{connector}/config", earlier, method="PUT")
    until_matches(lambda: pg.status_of("orders").get("phase"), "following")
    assert pg.platform.run(f"SHOW SOURCE {pg.name}")[0][:2] == ("*", "outdated")
    return connector


def test_readers_learn_that_an_outdated_source_has_stopped(pg, outdated):
    fetch(f"{outdated}/stop", method="PUT")
    until_matches(lambda: pg.platform.warnings(f"TABLE {pg.name}.{pg.name}"), "has stopped")
    assert "stopped" in pg.platform.run(f"SHOW SOURCE {pg.name}")[0][-1]


@pytest.mark.usefixtures("outdated")
def test_refresh_of_an_outdated_source_reads_no_unchanged_table(pg):
    pg.platform.run(f"REFRESH SOURCE {pg.name}")
    assert "does not exist" in pg.platform.error(f"TABLE {pg.name}.orders")
    assert "outdated" not in str(pg.platform.run(f"SHOW SOURCE {pg.name}"))
    assert pg.snapshots_of(pg.name) == 0
