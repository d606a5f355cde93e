"""The target has the original's schema, with its triggers, foreign keys and other schemas."""

from collections.abc import Iterator

import psycopg
import pytest
from sinks import await_rows, await_status, execute, notices, results
from targets import MariaDb, Postgres, Sqlite, Target

from suitekit.processes import run
from suitekit.servers import MAINSTEM
from suitekit.waiting import until_matches

FORUM = """
CREATE TABLE {0}_posts (id int PRIMARY KEY, replies int NOT NULL, title text UNIQUE);
CREATE TABLE {0}_replies (id int PRIMARY KEY, post int {1});
CREATE FUNCTION {0}() RETURNS trigger LANGUAGE plpgsql AS
  'BEGIN UPDATE {0}_posts SET replies = replies + 1 WHERE id = NEW.post; RETURN NULL; END';
CREATE TRIGGER count_reply AFTER INSERT ON {0}_replies FOR EACH ROW EXECUTE FUNCTION {0}();
"""


@pytest.fixture(scope="module", params=[Postgres, MariaDb, Sqlite])
def target(request: pytest.FixtureRequest) -> Iterator[Target]:
    started = request.param()
    yield started
    started.stop()


@pytest.fixture
def follow(dev, origin, name):
    """Returns what creates a source with the test's name."""

    def create(*tables):
        source = f"POSTGRES (url = '{origin.url}') FOR TABLES ({', '.join(tables)})"
        dev.query(f"CREATE SOURCE {name} FROM {source}")

    yield create
    dev.query(f"DROP SOURCE IF EXISTS {name} CASCADE")


@pytest.fixture
def forum(origin, postgres, name, follow):
    """Returns what creates two tables in both databases, and a statement for their sink."""

    def create(options, key=""):
        for database in [origin, postgres]:
            database.query(FORUM.format(name, key))
        origin.query(
            f"INSERT INTO {name}_posts VALUES (1, 0, 'a'), (2, 0, 'b');"
            f"INSERT INTO {name}_replies VALUES (1, 1), (2, 2)"
        )
        follow(f"{name}_posts", f"{name}_replies")
        return f"CREATE SINK {name} FROM SCHEMA {name} INTO JDBC (url = '{postgres.url}'{options})"

    return create


def status(dev, name):
    return " ".join(row[-1] for row in dev.query(f"SHOW SINK {name}")).strip()


def test_skipped_triggers_and_foreign_keys_do_not_act(dev, origin, postgres, name, forum):
    create = forum("", f"REFERENCES {name}_posts ON DELETE CASCADE")
    with pytest.raises(psycopg.Error, match="has foreign keys.*triggers = 'skip'"):
        dev.query(create.removesuffix(")") + ", triggers = 'fire')")
    assert notices(dev, create) == []

    exchange = "UPDATE {0}_posts SET title = NULL; UPDATE {0}_posts SET title = chr(99 - id)"
    for database, statement in [
        (origin, "INSERT INTO {0}_replies VALUES (3, 1)"),
        (dev, "REFRESH SINK {0} TABLE {0}_posts"),
        (origin, exchange),
        (origin, "DELETE FROM {0}_posts WHERE id = 2"),
    ]:
        database.query(statement.format(name))
        dev.query(f"FLUSH {name}")
        for table in ["posts", "replies"]:
            rows = f"SELECT * FROM {name}_{table} ORDER BY id"
            assert postgres.query(rows) == origin.query(rows), statement
    assert status(dev, name) == ""

    # They act for everybody else, and so does a trigger that is meant for replicas.
    with pytest.raises(psycopg.errors.ForeignKeyViolation):
        postgres.query(f"INSERT INTO {name}_replies VALUES (9, 9)")
    postgres.query(f"ALTER TABLE {name}_replies ENABLE ALWAYS TRIGGER count_reply")
    dev.query(f"FLUSH {name}")
    assert "count_reply" in status(dev, name)


def test_a_role_that_cannot_skip_triggers_is_refused(dev, postgres, name, forum):
    create = forum(f", user = '{name}'")
    postgres.query(
        f"CREATE ROLE {name} LOGIN IN ROLE pg_read_all_data, pg_write_all_data;"
        f"GRANT CREATE ON SCHEMA public TO {name}"
    )
    with pytest.raises(psycopg.Error, match="needs the right.*GRANT SET ON PARAMETER"):
        dev.query(create.removesuffix(")") + ", triggers = 'skip')")
    with pytest.raises(psycopg.Error, match="count_reply.*GRANT SET ON PARAMETER") as refusal:
        dev.query(create)

    postgres.query(refusal.value.diag.message_primary.split("run: ")[1])
    dev.query(create)
    assert set(results(dev, name).values()) == {"equal"}


def test_the_table_for_the_state_is_named_if_it_cannot_be_created(dev, name):
    target = Postgres()
    try:
        target.query(
            f"CREATE TABLE {name} (id int PRIMARY KEY);"
            "CREATE ROLE writer LOGIN IN ROLE pg_read_all_data, pg_write_all_data"
        )
        into = target.into.replace("ada@", "writer@")
        execute(dev, f"CREATE TABLE {name} (id int PRIMARY KEY)", f"INSERT INTO {name} VALUES (1)")
        dev.query(f"CREATE SINK {name} FROM {name} INTO {into}")
        await_status(dev, name, "_mainstem_sinks")
    finally:
        target.stop()


@pytest.mark.parametrize("target", [MariaDb, Sqlite], indirect=True)
def test_a_trigger_that_cannot_be_skipped_is_refused(dev, target, name):
    action = "SET @x = 1" if isinstance(target, MariaDb) else "BEGIN SELECT 1; END"
    create = f"CREATE SINK {name} FROM {name} INTO "
    dev.query(f"CREATE TABLE {name} (id int PRIMARY KEY)")
    execute(dev, create + target.into, f"CHECK SINK {name}")

    for event in ["insert", "update"]:
        target.query(f"CREATE TRIGGER {name}_{event} AFTER {event} ON {name} FOR EACH ROW {action}")
    refusal = f"the trigger {name}_insert and the trigger {name}_update of `{name}` would fire"
    dev.query(f"INSERT INTO {name} VALUES (1)")
    assert refusal in results(dev, name)[name]
    assert target.read(name) == []

    dev.query(f"DROP SINK {name}")
    with pytest.raises(psycopg.Error, match=refusal):
        dev.query(create + target.into)
    with pytest.raises(psycopg.Error, match="needs PostgreSQL"):
        dev.query(create + target.into_with("triggers = 'skip'"))

    assert notices(dev, create + target.into_with("triggers = 'fire'")) == []
    dev.query(f"CHECK SINK {name}")
    assert status(dev, name) == ""


def test_an_adopted_table_gets_new_columns(dev, origin, target, name, follow):
    def migrate(action):
        origin.query(f"ALTER TABLE {name} {action}")
        dev.query("FLUSH")
        return results(dev, name)[name]

    for database in [origin, target]:
        database.query(f"CREATE TABLE {name} (id int PRIMARY KEY, n int)")
    origin.query(f"INSERT INTO {name} VALUES (1, 1)")
    follow(name)
    create = f"CREATE SINK {name} FROM SCHEMA {name} INTO "
    execute(dev, create + target.into, f"CHECK SINK {name}")
    assert "new_columns = 'add'" in migrate("ADD a int DEFAULT 7")

    execute(target, f"ALTER TABLE {name} ADD mine int", f"UPDATE {name} SET mine = 5")
    execute(dev, f"DROP SINK {name}", create + target.into_with("new_columns = 'add'"))
    assert migrate("ADD b text DEFAULT 'it''s', ADD c date") == "equal"
    [row] = target.read(name)
    assert (int(row["a"]), row["b"], row["c"], int(row["mine"])) == (7, "it's", None, 5)

    assert "has no column m; alter it" in migrate("RENAME n TO m")
    target.query(f"ALTER TABLE {name} RENAME COLUMN n TO m")
    assert migrate("ADD d int DEFAULT 1") == "equal"


def test_a_generated_column_is_left_to_the_target(dev, target, name):
    twice = "twice int GENERATED ALWAYS AS (2 * n) STORED"
    target.query(f"CREATE TABLE {name} (id int PRIMARY KEY, n int, {twice})")
    execute(
        dev,
        f"CREATE TABLE {name} (id int PRIMARY KEY, n int, twice int)",
        f"INSERT INTO {name} VALUES (1, 1, 2)",
        f"CREATE SINK {name} FROM {name} INTO {target.into}",
    )
    for statement in ["FLUSH", f"UPDATE {name} SET n = 2, twice = 4", f"REFRESH SINK {name}"]:
        dev.query(statement)
        assert results(dev, name) == {name: "equal"}
    assert [int(row["twice"]) for row in target.read(name)] == [4]


def test_a_rename_does_not_end_an_exception(dev, name):
    execute(
        dev,
        f"CREATE SCHEMA {name}",
        f"CREATE TABLE {name}.shown (id int PRIMARY KEY)",
        f"CREATE TABLE {name}.tokens (id int PRIMARY KEY)",
        f"CREATE MATERIALIZED VIEW {name}.counts AS SELECT count(*) FROM {name}.tokens",
    )
    exceptions = "EXCEPT TABLES (tokens, counts, tickets)"
    dev.query(f"CREATE SINK {name} FROM SCHEMA {name} {exceptions} INTO {Sqlite().into}")

    for relation in (f"TABLE {name}.tokens", f"MATERIALIZED VIEW {name}.counts"):
        with pytest.raises(psycopg.Error, match="would deliver it under its new name"):
            dev.query(f"ALTER {relation} RENAME TO other")

    dev.query(f"ALTER TABLE {name}.tokens RENAME TO tickets")
    assert results(dev, name) == {"shown": "equal"}
    assert "drop that copy" in str(notices(dev, f"ALTER TABLE {name}.shown RENAME TO seen"))


def test_a_named_table_does_not_vanish_unnoticed(dev, origin, name, follow):
    origin.query(f"CREATE TABLE {name} (id int PRIMARY KEY)")
    follow(name)
    execute(dev, f"CREATE SINK {name} FROM SCHEMA {name} INTO {Sqlite().into}", f"FLUSH {name}")

    origin.query(f"ALTER TABLE {name} RENAME TO {name}_renamed")
    until_matches(lambda: dev.query(f"SHOW SOURCE {name}"), "is gone from the database")


def test_a_sink_leaves_tables_out(dev, postgres, name, tmp_path):
    tables = "".join(f"CREATE TABLE {name}.{it} (id int PRIMARY KEY);" for it in ["a", '"B"'])
    into = f"JDBC (url = '{postgres.url}', schema = '{name}', triggers = 'skip')"
    create = f'CREATE SINK {name} FROM SCHEMA {name} EXCEPT TABLES ("B", c) INTO {into}'
    execute(dev, f"CREATE SCHEMA {name}", tables)
    assert "has no table c now" in str(notices(dev, create))

    dev.query(f"CREATE TABLE {name}.c (id int); CREATE TABLE {name}.d (id int)")
    assert results(dev, name) == {"a": "equal", "d": "equal"}
    found = f"SELECT tablename FROM pg_tables WHERE schemaname = '{name}' AND tablename !~ '^_'"
    await_rows(postgres, found, [("a",), ("d",)])
    assert 'EXCEPT TABLES ("B", c)' in dev.query(f"SHOW CREATE SINK {name}")[0][-1]

    # A file that leaves out fewer tables is a change.
    file = tmp_path / "sink.sql"
    file.write_text(create.replace(", c)", ")") + ";")
    run(MAINSTEM, "sql", "apply", file, "--url", dev.addresses["sql"])
    assert list(results(dev, name)) == ["a", "c", "d"]


def test_schemas_stay_apart(dev, origin, target, name, follow):
    # Together, these names are too long for PostgreSQL.
    other, long = f"{name}_billing", "invoices_" + "x" * 50
    origin.query(f"CREATE SCHEMA {other}")
    for number, table in enumerate([name, f"{other}.{name}", f"{other}.{long}"]):
        origin.query(
            f"CREATE TABLE {table} (id int PRIMARY KEY); INSERT INTO {table} VALUES ({number})"
        )
    follow(name, f"{other}.{name}", f"{other}.{long}")

    into = target.into if isinstance(target, Postgres) else target.into_with("schemas = 'keep'")
    create = f"CREATE SINK {name} FROM SCHEMA {name} INTO {into}"
    if isinstance(target, Sqlite):
        with pytest.raises(psycopg.Error, match="SQLite has no schemas"):
            dev.query(create)
        return

    execute(target, f"CREATE SCHEMA {other}", f"CREATE TABLE {other}.{name} AS SELECT 1 AS id")
    with pytest.raises(psycopg.Error, match=f"`{other}.{name}` has rows"):
        dev.query(create)
    execute(target, f"DROP TABLE {other}.{name}", f"DROP SCHEMA {other}")

    execute(dev, create, f"FLUSH {name}")
    origin.query(
        f"ALTER TABLE {other}.{name} ADD n int DEFAULT 4; UPDATE {other}.{long} SET id = 3"
    )
    execute(dev, f"FLUSH {name}", f"REFRESH SINK {name} TABLE {other}_{name}")
    assert list(results(dev, name).values()) == ["equal"] * 3
    for table, values in [(name, [0]), (f"{other}.{name}", [1, 4]), (f"{other}.{long}", [3])]:
        assert [[*map(int, row.values())] for row in target.read(table)] == [values]


def test_a_secret_url_of_sqlite_is_checked_with_merged_names(start_dev, origin, monkeypatch):
    origin.query("CREATE SCHEMA ledger; CREATE TABLE ledger.bills (id int PRIMARY KEY)")
    origin.query("CREATE TABLE payers (id int PRIMARY KEY)")
    copy = Sqlite()
    copy.query("CREATE TABLE ledger_bills (id integer PRIMARY KEY)")
    copy.query("INSERT INTO ledger_bills VALUES (1)")
    monkeypatch.setenv("COPY_URL", f"sqlite:{copy.file}")

    dev = start_dev()
    source = f"POSTGRES (url = '{origin.url}') FOR TABLES (payers, ledger.bills)"
    dev.query(f"CREATE SOURCE books FROM {source}")
    with pytest.raises(psycopg.Error, match="`ledger_bills` has rows"):
        dev.query("CREATE SINK books FROM SCHEMA books INTO JDBC (url = SECRET 'env:COPY_URL')")
    dev.query("DROP SOURCE books CASCADE")


def test_a_file_keeps_merged_schemas(dev, postgres, name, tmp_path):
    create = f"CREATE SINK {name} FROM SCHEMA {name} INTO JDBC (url = '{postgres.url}'{{}});"
    dev.query(f"CREATE SCHEMA {name}")

    file = tmp_path / f"{name}.sql"
    for options in [", schemas = 'merge'", ", interval_ms = 100"]:
        file.write_text(create.format(options))
        run(MAINSTEM, "sql", "apply", file, "--url", dev.addresses["sql"])
    shown = dev.query(f"SHOW CREATE SINK {name}")[0][-1]
    assert "interval_ms" in shown
    assert "schemas = 'merge'" in shown


def test_long_names_are_shortened(dev, origin, target, name, follow):
    schema = name + "s" * 40
    tables = [f"{schema}.{'t' * 40}{number}" for number in range(2)]
    origin.query(f"CREATE SCHEMA {schema}")
    for number, table in enumerate(tables):
        origin.query(
            f"CREATE TABLE {table} (id int PRIMARY KEY); INSERT INTO {table} VALUES ({number})"
        )
    follow(*tables)

    into = target.into_with("schemas = 'merge'")
    response = notices(dev, f"CREATE SINK {name} FROM SCHEMA {name} INTO {into}")
    assert list(results(dev, name).values()) == ["equal"] * 2
    if isinstance(target, Sqlite):
        assert response == []
        return
    short_names = [it.split("`")[-2] for it in response]
    assert [int(row["id"]) for it in short_names for row in target.read(it)] == [0, 1]


def test_a_sink_of_events_shows_its_table(dev, name):
    dev.query(f"CREATE SOURCE {name}_in (page text) FROM WEBHOOK")
    target = Sqlite()
    create = f"CREATE SINK {name} FROM {name}_in INTO "
    with pytest.raises(psycopg.Error, match="needs PostgreSQL"):
        dev.query(create + target.into_with("triggers = 'skip'"))

    dev.query(create + target.into_with("table = 'visits'"))
    assert [row[0] for row in dev.query(f"SHOW SINK {name}")] == ["visits"]
