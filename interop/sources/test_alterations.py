"""A source gets another address or login, follows whole schemas, and says what it leaves out."""

import json

import psycopg
import pytest
from stage import Mariadb, Postgres, Source, assert_same, copy_files
from test_choice import SHOP
from test_plain import ITEMS, plain_connector
from test_traces import paused

from suitekit.processes import run
from suitekit.servers import MAINSTEM, folder
from suitekit.waiting import until, until_matches
from suitekit.web import fetch


def states(source):
    return {it[0]: it[1] for it in source.platform.run(f"SHOW SOURCE {source.name}")}


def await_tables(source, *names):
    source.flush()
    until_matches(lambda: sorted(states(source)), sorted(names))


def deploy(source, home, text):
    path = home / f"{source.name}.sql"
    path.write_text(f"{text};")
    return run(
        MAINSTEM, "sql", "apply", path, "--url", source.platform.addresses["sql"], "-o", "json"
    )


def test_a_source_goes_on_with_another_password(maria):
    sql, name = maria.platform, maria.name
    maria.run(f"""{ITEMS}; CREATE USER {name} IDENTIFIED BY 'first-word';
        GRANT SELECT, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO {name}""")
    sql.run(maria.statement(f"{name}:first-word"))
    sql.run(f"CREATE MATERIALIZED VIEW {name}_sum AS SELECT sum(price) FROM {name}.items")

    maria.run(f"ALTER USER {name} IDENTIFIED BY 'second-word'; KILL USER {name}")
    maria.run("UPDATE items SET price = 1")
    until_matches(lambda: sql.run(f"SHOW SOURCE {name}"), f"ALTER SOURCE {name} SET (password")

    refusal = sql.error(f"ALTER SOURCE {name} SET (password = 'third-word')")
    assert "cannot change" in refusal
    warning = sql.warnings(f"ALTER SOURCE {name} SET (password = 'second-word')")
    assert "plain text" in warning
    maria.assert_equal("items")
    assert sql.run(f"TABLE {name}_sum") == [("2",)]
    assert "items is copied again" not in sql.log()

    shown = [refusal, warning, sql.log(), sql.doctor(), sql.run(f"SHOW CREATE SOURCE {name}")]
    shown.append(fetch(f"{sql.addresses['connect']}/connectors/{name}-source"))
    assert "-word" not in str(shown)


def test_a_paused_source_follows_its_database_to_another_port(platform, tmp_path):
    server = Postgres()
    source = Source(platform, server, "moving")
    source.run(ITEMS)
    source.create()
    with paused(source):
        source.run("UPDATE items SET price = 1")
        server.move()
        platform.run(f"ALTER SOURCE moving SET (url = '{server.url('moving')}')")

    source.flush()
    source.assert_equal("items")
    assert platform.task("moving-source")["progress"]["snapshot_rows"] <= 2
    assert str(server.port) in str(platform.run("SHOW CREATE SOURCE moving"))
    assert json.loads(deploy(source, tmp_path, source.statement()))["changes"] == []
    source.drop()
    server.stop()


def test_another_database_is_refused(source):
    sql, alter = source.platform, f"ALTER SOURCE {source.name}"
    source.run(ITEMS)
    source.create()

    other = type(source.server)()
    for server, name in ((source.server, f"{source.name}_twin"), (other, source.name)):
        Source(sql, server, name).run(ITEMS)
        error = sql.error(f"{alter} SET (url = '{server.url(name)}')")
        assert "cannot change" in error and "database" in error, error
        assert "pg_drop_replication_slot" not in error
    other.stop()

    assert "only url, user and password" in sql.error(f"{alter} SET (connections = 2)")
    assert "SET (url" in sql.error(source.statement().replace("CREATE", "CREATE OR REPLACE"))
    sql.run(f"{alter} SET (user = 'ada')")
    source.run("DELETE FROM items WHERE id = 1")
    source.assert_equal("items")


def test_a_copy_of_the_servers_files_is_refused(platform):
    server, backup = Postgres(), folder()
    source = Source(platform, server, "cloned")
    source.run(ITEMS)
    source.create()

    def restart(origin, target):
        server.stop()
        copy_files(origin, target)
        server.start()

    restart(server.data, backup)
    source.run("UPDATE items SET price = 1")
    source.flush()
    fetch(f"{platform.addresses['connect']}/connectors/cloned-source/stop", method="PUT")
    until("an idle slot", lambda: server.run("SELECT active FROM pg_replication_slots") == [("f",)])

    # The copy has the slot and the system's identifier, and then a longer log of its own.
    original = folder()
    restart(server.data, original)
    restart(backup, server.data)
    source.run("CREATE TABLE filler AS SELECT generate_series(1, 100000)")
    alter = "ALTER SOURCE cloned SET (user = 'ada')"
    assert "copy of the server's files" in platform.error(alter)

    restart(original, server.data)
    platform.run(alter)
    fetch(f"{platform.addresses['connect']}/connectors/cloned-source/resume", method="PUT")
    source.flush()
    source.assert_equal("items")
    source.drop()
    server.stop()


def test_a_new_user_must_own_the_publication(pg):
    pg.run(f"{ITEMS}; CREATE USER {pg.name} REPLICATION; GRANT SELECT ON items TO {pg.name}")
    pg.create()
    alter = f"ALTER SOURCE {pg.name} SET (user = '{pg.name}')"
    pg.run(pg.platform.error(alter).partition("run: ")[2])
    pg.platform.run(alter)
    pg.run("UPDATE items SET price = 2")
    pg.assert_equal("items")


def test_refresh_completes_an_interrupted_change_of_the_login(pg):
    connector = f"{pg.platform.addresses['connect']}/connectors/{pg.name}-source/config"
    pg.run(ITEMS)
    pg.create()
    earlier = json.loads(fetch(connector))
    pg.platform.run(f"ALTER SOURCE {pg.name} SET (user = 'ada')")
    fetch(connector, earlier, method="PUT")
    assert states(pg)["*"] == "outdated"
    pg.platform.run(f"REFRESH SOURCE {pg.name}")
    assert json.loads(fetch(connector))["database.user"] == "ada"


def test_schemas_are_followed_with_their_later_tables(source, tmp_path):
    sql, alter = source.platform, f"ALTER SOURCE {source.name}"
    bills, auth = f"{source.name}b", f"{source.name}a"
    source.run(f"{ITEMS}; CREATE SCHEMA {bills}; CREATE SCHEMA {auth}")
    for table in (f"{bills}.paid", f"{bills}.drafts", f"{auth}.users"):
        source.run(ITEMS.replace("items", table))

    assert "no schema typo" in sql.error(f"{source.statement()} FOR TABLES IN SCHEMA typo")
    choice = f"FOR TABLES IN SCHEMA {bills} EXCEPT TABLES ({bills}.drafts)"
    deploy(source, tmp_path, f"{source.statement()} {choice}")
    assert choice in str(sql.run(f"SHOW CREATE SOURCE {source.name}"))
    for table in (f"{bills}.later", f"{auth}.later"):
        source.run(ITEMS.replace("items", table))
    await_tables(source, f"{bills}_paid", f"{bills}_later")

    sql.run(f"{alter} ADD TABLE items")
    sql.run(f"{alter} DROP TABLE {bills}.paid")
    sql.run(f"{alter} ADD TABLES IN SCHEMA {auth}")
    await_tables(source, "items", f"{bills}_later", f"{auth}_users", f"{auth}_later")
    sql.run(f"{alter} DROP TABLES IN SCHEMA {bills}")
    await_tables(source, "items", f"{auth}_users", f"{auth}_later")

    deploy(source, tmp_path, f"{source.statement()} FOR TABLES IN SCHEMA {auth}")
    assert "at least one table" in sql.error(f"{alter} DROP TABLES IN SCHEMA {auth}")
    source.run(f"UPDATE {auth}.users SET price = 5")
    await_tables(source, f"{auth}_users", f"{auth}_later")
    assert_same(
        sql.run(f"TABLE {source.name}.{auth}_users"), source.run(f"SELECT * FROM {auth}.users")
    )


def test_a_schema_is_not_copied_into_what_its_source_takes(source):
    sql, name, bills = source.platform, source.name, f"{source.name}b"
    source.run(f"CREATE SCHEMA {bills}; {ITEMS.replace('items', f'{bills}.paid')}")
    sql.run(f"{source.statement()} FOR TABLES IN SCHEMA {bills}")
    if isinstance(source.server, Mariadb):
        source.run(f"GRANT ALL ON {name}c.* TO ada")

    sink = (
        f"CREATE SINK {name}_copy FROM SCHEMA {name} INTO JDBC (url = '{source.server.url(name)}', "
    )
    for options in (f"schema = '{bills}')", f"schema = '{name}c', schemas = 'keep')"):
        assert "without end" in sql.error(sink + options)

    sql.run(f"{sink} schema = '{name}c')")
    sql.run(f"FLUSH {name}_copy")
    assert_same(
        source.run(f"SELECT * FROM {name}c.{bills}_paid"), source.run(f"SELECT * FROM {bills}.paid")
    )
    assert "without end" in sql.error(f"ALTER SOURCE {name} ADD TABLES IN SCHEMA {name}c")


def test_a_later_table_does_not_keep_a_source_from_being_dropped(pg):
    pg.run(ITEMS)
    pg.create()
    with psycopg.connect(pg.platform.url) as transaction:
        transaction.execute(f"DROP SOURCE {pg.name}")
        pg.run(ITEMS.replace("items", "later"))
        await_tables(pg, "items", "later")
        assert pg.platform.run(f"TABLE {pg.name}.later")
    assert "does not exist" in pg.platform.error(f"TABLE {pg.name}.later")


def test_a_long_joined_name_reaches_postgresql(pg):
    sql, schema, table = pg.platform, "s" * 40, "t" * 40
    pg.run(f"CREATE SCHEMA {schema}")
    for ending in "12":
        pg.run(ITEMS.replace("items", f"{schema}.{table}{ending}"))
    assert "more than 63 bytes" in pg.create()
    assert sql.run(f"TABLE {pg.name}.{schema}_{table}1")
    pg.drop()

    assert "fits into 63 bytes" in sql.warnings(f"{pg.statement()} FOR TABLES IN SCHEMA {schema}")
    target = Source(sql, pg.server, f"{pg.name}_copy")
    sql.run(
        f"CREATE SINK short FROM SCHEMA {pg.name} "
        f"INTO JDBC (url = '{pg.server.url(target.name)}', schemas = 'merge')"
    )
    sql.run("FLUSH short")
    assert [it[1] for it in sql.run("CHECK SINK short")] == ["equal", "equal"]


def test_full_identities_include_tables_without_a_key(pg):
    pg.run("""CREATE TABLE visits (n int); INSERT INTO visits VALUES (1), (1), (2);
        CREATE TABLE parts (n int) PARTITION BY LIST (n); CREATE TABLE rest PARTITION OF parts DEFAULT;
        CREATE TABLE secrets (n int)""")
    statement = pg.statement(options=", replica_identity = 'full'")
    assert not pg.platform.warnings(f"{statement} EXCEPT TABLES (secrets)")
    pg.run("CREATE TABLE later (n int); INSERT INTO later VALUES (1); INSERT INTO parts VALUES (1)")
    pg.flush()
    pg.run("DELETE FROM visits WHERE n = 2; UPDATE later SET n = 2; UPDATE parts SET n = 3")
    pg.assert_equal("visits", "later", "parts")
    assert pg.run("SELECT relreplident FROM pg_class WHERE relname = 'secrets'") == [("d",)]


def test_no_table_is_left_out_for_its_name_without_a_warning(source):
    sql, is_mysql = source.platform, isinstance(source.server, Mariadb)
    for table in ("items", "_items_old", "_mainstem_notes"):
        source.run(ITEMS.replace("items", table))
    warnings = source.create()
    assert "_mainstem_notes is left out" in warnings
    assert ("_items_old is left out" in warnings) == is_mysql
    if is_mysql:
        until_matches(lambda: states(source).get("_items_old"), "left out")
        until_matches(sql.doctor, "_items_old is left out")
        sql.run(
            f"ALTER SOURCE {source.name} FOR TABLES IN SCHEMA {source.name} FOR TABLES (_items_old)"
        )
    source.assert_equal("items", "_items_old")


def test_a_rename_is_no_exposure(pg):
    sql, alter = pg.platform, f"ALTER SOURCE {pg.name} FOR ALL TABLES"
    pg.run(SHOP)
    sql.run(f"{pg.statement()} EXCEPT TABLES (tokens) EXCEPT COLUMNS (users.hash)")
    pg.run("ALTER TABLE users RENAME hash TO digest; ALTER TABLE tokens RENAME TO tickets")
    pg.flush()
    choice = "EXCEPT TABLES (tickets) EXCEPT COLUMNS (users.digest)"
    assert "no longer leaves out" not in sql.warnings(f"{alter} {choice}")

    pg.run("ALTER TABLE users RENAME digest TO pin")
    pg.flush()
    choice = "EXCEPT TABLES (tickets) EXCEPT COLUMNS (users.name)"
    assert "with its new name" in sql.error(f"{alter} {choice}")
    assert "does not exist" in sql.error(f"SELECT pin FROM {pg.name}.users")


@pytest.mark.parametrize(
    "choice", ["FOR ALL TABLES EXCEPT COLUMNS (users.hash)", "FOR TABLES (users (id, name))"]
)
def test_the_readers_of_an_excluded_column_are_named(pg, choice):
    sql, name = pg.platform, pg.name
    pg.run(SHOP)
    pg.create()
    for column in ("hash", "name"):
        sql.run(
            f"CREATE MATERIALIZED VIEW {name}_{column} AS SELECT max({column}) FROM {name}.users"
        )

    warnings = sql.warnings(f"ALTER SOURCE {name} {choice}")
    assert f"{name}_hash stops working" in warnings and f"{name}_name" not in warnings
    assert 'leaves out the column "hash"' in sql.warnings(f"TABLE {name}_hash")
    assert 'column "hash"' in sql.error(f"FLUSH {name}_hash")
    sql.run(f"FLUSH {name}_name")


@pytest.mark.parametrize("names", ["*", "ANY 1 (*)"])
def test_a_slot_that_counts_as_a_standby_is_a_warning(platform, names):
    server = Postgres("--synchronous_commit=local")
    source = Source(platform, server, f"sync{len(names)}")

    def set_names(value):
        server.run(f"ALTER SYSTEM SET synchronous_standby_names = '{value}'")
        server.run("SELECT pg_reload_conf()")

    def counted():
        return server.run("SELECT 1 FROM pg_stat_replication WHERE sync_state <> 'async'")

    set_names(names)
    source.run(ITEMS)
    assert "ALTER SYSTEM SET synchronous_standby_names" in source.create()
    with plain_connector(source):
        until("PostgreSQL's view", lambda: len(counted()) == 2)
        until_matches(lambda: platform.run(f"SHOW SOURCE {source.name}"), "synchronous standby")
        until_matches(lambda: platform.task(source.name).get("warnings"), "synchronous standby")
        assert "synchronous standby" in platform.doctor()

        set_names("ANY 1 (standby1, standby2)")
        until("the end", lambda: not counted() and "synchronous standby" not in platform.doctor())
    source.drop()
    server.stop()
