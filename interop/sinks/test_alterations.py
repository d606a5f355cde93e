"""A migration alters a sink's table, which keeps what others have built on it."""

import json

import psycopg
import pytest
from sinks import execute, results
from targets import MariaDb, MySql, Postgres, Sqlite

from suitekit.waiting import until

RETYPE = "ALTER TABLE {} ALTER paid TYPE timestamptz"
only_postgres = pytest.mark.parametrize("target", [Postgres], indirect=True)


@pytest.fixture(scope="module")
def servers():
    started = {}
    yield started
    for server in started.values():
        server.stop()


@pytest.fixture(params=[Postgres, MariaDb, MySql, Sqlite])
def target(request, servers):
    if request.param not in servers:
        servers[request.param] = request.param()
    return servers[request.param]


@pytest.fixture
def migrate(dev, origin, target, name):
    """Copies a table. Returns what runs statements at its source, and then checks the copy."""

    def run(sql="SELECT"):
        origin.query(sql.replace("{}", name))
        dev.query("FLUSH")
        return results(dev, name)[name]

    origin.query(
        f"CREATE TABLE {name} (id int PRIMARY KEY, city varchar(9), n int, m int, paid timestamp);"
        f"INSERT INTO {name} VALUES (1, 'Bern', 1, 10, now()), (2, 'Lyon', 2, 20, now())"
    )
    # The tests watch the sink's writes with triggers.
    into = target.into_with("triggers = 'fire'")
    execute(
        dev,
        f"CREATE SOURCE {name} FROM POSTGRES (url = '{origin.url}') FOR TABLES ({name})",
        f"CREATE SINK {name} FROM SCHEMA {name} INTO {into}",
    )
    assert run() == "equal"
    yield run
    dev.query(f"DROP SOURCE {name} CASCADE")


def message(dev, name):
    return dev.query(f"SHOW SINK {name}")[-1][-1]


def indexes(target, name):
    if isinstance(target, MariaDb):
        return str(target.query(f"SHOW INDEX FROM {name}"))
    return str(target.read("pg_indexes" if isinstance(target, Postgres) else "sqlite_master"))


def restrict(target, name, condition):
    """Returns what reads the ids that a policy leaves to a new role."""
    target.query(
        f"CREATE ROLE {name} IN ROLE pg_read_all_data; ALTER TABLE {name} ENABLE ROW LEVEL SECURITY;"
        f"CREATE POLICY own ON {name} FOR SELECT TO {name} USING ({condition});"
        f"COMMENT ON POLICY own ON {name} IS 'mine'"
    )

    def read(table=name):
        with target.server.connect() as connection:
            connection.execute(f"SET ROLE {name}")
            return connection.execute(f"SELECT id FROM {table}").fetchall()

    return read


def test_indexes_views_triggers_and_columns_stay(dev, target, name, migrate):
    action = f"BEGIN INSERT INTO {name}_log VALUES (NEW.id); END"
    if isinstance(target, Postgres):
        body = action.replace("END", "RETURN NEW; END")
        target.query(f"CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS '{body}'")
        action = f"WHEN (NEW.n > 0) EXECUTE FUNCTION {name}()"
    elif isinstance(target, MariaDb):
        action = action.removeprefix("BEGIN").removesuffix("; END")
    execute(
        target,
        f"CREATE TABLE {name}_log (id int)",
        f"CREATE TRIGGER {name} AFTER INSERT ON {name} FOR EACH ROW {action}",
        f"CREATE INDEX {name}_mine ON {name} (n, paid)",
        f"CREATE VIEW {name}_view AS SELECT id FROM {name}",
        f"ALTER TABLE {name} ADD note varchar(9) DEFAULT 'a,(b'",
        f"UPDATE {name} SET note = 'checked' WHERE id = 1",
    )

    def notes():
        return sorted(row["note"] for row in target.read(name))

    for statement in [
        RETYPE,
        "ALTER TABLE {} ALTER n TYPE float8",
        "ALTER TABLE {} ALTER city TYPE int USING length(city)",
        "ALTER TABLE {} RENAME n TO x; ALTER TABLE {} RENAME m TO n; ALTER TABLE {} RENAME x TO m",
        "ALTER TABLE {} ADD luck float8 DEFAULT random()",
        "ALTER TABLE {} ALTER luck TYPE text; UPDATE {} SET id = 3 WHERE id = 2",
    ]:
        assert migrate(statement) == "equal", statement
        assert f"{name}_mine" in indexes(target, name), statement
        assert notes() == ["a,(b", "checked"], statement
    assert message(dev, name) == ""

    # With another key, no new row is known to be an old one.
    rekey = "DROP CONSTRAINT {}_pkey, ADD code serial PRIMARY KEY, ALTER id DROP NOT NULL"
    assert "others have added (note)" in migrate("ALTER TABLE {} " + rekey)
    assert notes() == ["a,(b", "checked"]
    dev.query(f"REFRESH SINK {name}")
    assert migrate("INSERT INTO {} (id, m) VALUES (NULL, 1), (7, 1)") == "equal"
    assert notes() == ["a,(b"] * 4

    target.query(f"ALTER TABLE {name} DROP COLUMN note")
    assert migrate("ALTER TABLE {} DROP code, ADD other serial PRIMARY KEY") == "equal"
    assert f"{name}_mine" in indexes(target, name)
    assert len(target.read(f"{name}_view")) == 4
    assert target.query(f"SELECT id FROM {name}_log WHERE id = 7")


def test_an_index_that_cannot_stay_stops_the_table(target, name, migrate):
    target.query(f"CREATE UNIQUE INDEX {name}_m ON {name} (paid, m)")
    assert f"{name}_m" in migrate("ALTER TABLE {} DROP m")
    assert f"{name}_m" in indexes(target, name)

    target.query(f"DROP INDEX {name}_m" + (f" ON {name}" if isinstance(target, MariaDb) else ""))
    assert migrate() == "equal"


@only_postgres
def test_a_constraint_that_cannot_stay_stops_the_table(target, name, migrate):
    execute(
        target,
        f"ALTER TABLE {name} ADD CONSTRAINT positive CHECK (n > 0), ALTER n SET NOT NULL",
        f"ALTER TABLE {name} ADD remark text",
        f"UPDATE {name} SET remark = 'checked'",
    )
    assert "constraint positive" in migrate("ALTER TABLE {} ALTER n TYPE text")

    target.query(f"ALTER TABLE {name} DROP CONSTRAINT positive")
    assert migrate() == "equal"
    assert [row["remark"] for row in target.read(name)] == ["checked"] * 2
    with pytest.raises(psycopg.errors.NotNullViolation):
        target.query(f"UPDATE {name} SET n = NULL")


def test_a_default_writes_no_row(target, name, migrate):
    if isinstance(target, Postgres):
        versions = target.query(f"SELECT ctid::text FROM {name}")
    else:
        action = (
            "DELETE FROM nowhere"
            if isinstance(target, MariaDb)
            else "BEGIN SELECT RAISE(FAIL, 'no'); END"
        )
        target.query(f"CREATE TRIGGER {name} BEFORE UPDATE ON {name} FOR EACH ROW {action}")

    added = "ADD a int DEFAULT 7, ADD b bool DEFAULT true, ADD c date DEFAULT '2024-02-29'"
    assert migrate(f"ALTER TABLE {name} {added}, ADD d numeric DEFAULT -1.5") == "equal"
    if isinstance(target, Postgres):
        assert target.query(f"SELECT ctid::text FROM {name}") == versions
    else:
        target.query(f"DROP TRIGGER {name}")
    assert (
        migrate(r"ALTER TABLE {} ADD e text DEFAULT 'it''s?', ADD f text DEFAULT '\🙂'") == "equal"
    )


def test_an_interrupted_migration_is_completed(target, name, migrate):
    own = f"WHERE table_name = '{name}'"
    [row] = target.query(f"SELECT state FROM _mainstem_sinks {own}")
    state = json.loads(row["state"]) | {"custody": "outdated", "bookmark": None}
    target.query(f"CREATE INDEX {name}_mine ON {name} (n)")
    target.query(f"UPDATE _mainstem_sinks SET state = '{json.dumps(state)}' {own}")

    assert migrate() == "equal"
    assert f"{name}_mine" in indexes(target, name)


@only_postgres
def test_policies_and_grants_stay(target, name, migrate):
    read = restrict(target, name, "n = 1 AND paid IS NOT NULL")
    execute(
        target,
        f"GRANT DELETE, UPDATE (paid) ON {name} TO {name}",
        f"ALTER TABLE {name} ADD CHECK (n > 0), ADD UNIQUE (n, paid)",
    )
    facts = f"""
        SELECT c.oid, relacl::text, attacl::text, polroles, polcmd, obj_description(p.oid),
            (SELECT count(*) FROM pg_constraint WHERE conrelid = c.oid)
        FROM pg_class c JOIN pg_attribute ON attrelid = c.oid JOIN pg_policy p ON polrelid = c.oid
        WHERE relname = '{name}' AND attname = 'paid'"""
    before = target.query(facts)

    for statement in [RETYPE, "ALTER TABLE {} ALTER n TYPE bigint"]:
        assert migrate(statement) == "equal"
        assert read() == [(1,)]
        assert target.query(facts) == before


@only_postgres
@pytest.mark.parametrize("action", ["DROP n", "ALTER n TYPE text"])
def test_a_policy_that_cannot_stay_stops_the_table(target, name, migrate, action):
    read = restrict(target, name, "n = 1")
    assert "ALTER POLICY" in migrate(f"ALTER TABLE {name} {action}")
    assert read() == [(1,)]

    target.query(f"ALTER POLICY own ON {name} USING (id = 1)")
    assert migrate() == "equal"
    assert read() == [(1,)]


@only_postgres
def test_staged_rows_are_hidden_too(target, name, migrate):
    read = restrict(target, name, "n = 1")
    target.query(f"ALTER TABLE {name} ADD CONSTRAINT small CHECK (m < 100)")
    assert "small" in migrate(RETYPE + ", ALTER m TYPE int USING m * 100")

    [row] = target.query("SELECT tablename FROM pg_tables WHERE tablename ~ '^_mainstem_new'")
    until("staged rows", lambda: target.read(row["tablename"]))
    assert read(row["tablename"]) == []


@only_postgres
def test_a_view_allows_longer_text_and_is_never_dropped(target, name, migrate):
    target.query(f"CREATE VIEW {name}_view AS SELECT city, paid FROM {name}")
    assert migrate("ALTER TABLE {} ALTER city TYPE varchar(20)") == "equal"

    assert f"the view {name}_view depends on the column paid" in migrate(RETYPE)
    assert len(target.read(f"{name}_view")) == 2
    target.query(f"DROP VIEW {name}_view")
    assert migrate() == "equal"


@only_postgres
@pytest.mark.parametrize("statement", [RETYPE, "ALTER TABLE {} ADD x int"])
def test_a_migration_gives_way_to_a_long_reader(target, name, migrate, statement):
    with psycopg.connect(target.server.url) as reader:
        reader.execute(f"TABLE {name}")
        assert "another transaction uses it" in migrate(statement)
        assert len(target.read(name)) == 2
    assert migrate() == "equal"


def test_a_view_gains_an_aggregate(dev, target, name):
    view = f"CREATE OR REPLACE MATERIALIZED VIEW {name} AS SELECT n, {{}} FROM {name}_in GROUP BY n"
    execute(
        dev,
        f"CREATE TABLE {name}_in (n int)",
        f"INSERT INTO {name}_in VALUES (1), (1)",
        view.format("count(*)"),
        f"CREATE SINK {name} FROM {name} INTO {target.into}",
        f"CHECK SINK {name}",
    )
    target.query(f"CREATE INDEX {name}_mine ON {name} (n)")
    target.query(f"CREATE VIEW {name}_view AS SELECT * FROM {name}")

    execute(dev, view.format("count(*), max(n) AS most"), "FLUSH")
    assert results(dev, name) == {name: "equal"}
    assert [int(row["most"]) for row in target.read(name)] == [1]
    assert f"{name}_mine" in indexes(target, name)
