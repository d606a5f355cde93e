"""The target has tables that `pg_dump` or `mariadb-dump` has made, with all that they can have."""

import psycopg
import pytest
from sinks import await_status, execute, notices, results
from targets import MariaDb, MySql

from suitekit.processes import run
from suitekit.servers import POSTGRES, Server


class Database(Server):
    """A new database in a server."""

    def __init__(self, server: Server, name: str) -> None:
        super().__init__(server.port)
        self.name = name
        server.query(f"CREATE DATABASE {name}")

    @property
    def url(self) -> str:
        return f"postgresql://ada@127.0.0.1:{self.port}/{self.name}"


class Move:
    """Two databases, with a source and a sink that have their name."""

    def __init__(self, dev: Server, old: Database, new: Database) -> None:
        self.dev = dev
        self.old = old
        self.new = new
        self.name = old.name

    def prepare(self, schema: str, options: str = "") -> None:
        self.old.query(schema)
        dump = run(POSTGRES / "pg_dump", "--schema-only", self.old.url)
        run(POSTGRES / "psql", "-X", "-vON_ERROR_STOP=1", self.new.url, stdin=dump)
        self.dev.query(f"CREATE SOURCE {self.name} FROM POSTGRES (url = '{self.old.url}'{options})")

    def start(self, options: str = "") -> list[str | None]:
        into = f"JDBC (url = '{self.new.url}'{options})"
        return notices(self.dev, f"CREATE SINK {self.name} FROM SCHEMA {self.name} INTO {into}")

    def change(self, statements: str) -> None:
        self.old.query(statements)
        self.dev.query(f"FLUSH {self.name}")

    def status(self) -> str:
        return str(self.dev.query(f"SHOW SINK {self.name}"))

    def assert_equal(self) -> None:
        """Lets the databases compare each table without its heirs, and then the sink."""
        self.dev.query(f"FLUSH {self.name}")
        for (table,) in self.old.query("SELECT relname FROM pg_stat_user_tables"):
            rows = f"SELECT t::text FROM ONLY {table} t ORDER BY 1"
            assert self.new.query(rows) == self.old.query(rows), table
        assert set(results(self.dev, self.name).values()) == {"equal"}


@pytest.fixture(scope="module", params=[MariaDb, MySql])
def target(request):
    started = request.param()
    yield started
    started.stop()


@pytest.fixture
def move(dev, origin, postgres, name):
    yield Move(dev, Database(origin, name), Database(postgres, name))
    dev.query(f"DROP SOURCE IF EXISTS {name} CASCADE")


@pytest.mark.parametrize("options", [", triggers = 'fire'", ""], ids=["fire", "skip"])
def test_the_rows_of_heirs_stay(move, options):
    move.prepare("""CREATE TABLE towns (id int PRIMARY KEY, n int);
        CREATE TABLE capitals (PRIMARY KEY (id)) INHERITS (towns);
        INSERT INTO towns VALUES (1, 1), (2, 1); INSERT INTO capitals VALUES (1, 2), (3, 2)""")
    move.start(options)
    move.assert_equal()

    move.change("DELETE FROM ONLY towns WHERE id = 1")
    move.assert_equal()
    move.dev.query(f"REFRESH SINK {move.name} TABLE towns")
    move.assert_equal()


def test_heirs_that_serve_as_partitions_lose_deleted_rows(move):
    move.prepare("CREATE TABLE logs (id int PRIMARY KEY); INSERT INTO logs VALUES (1), (2)")
    move.new.query("""CREATE TABLE logs_1 () INHERITS (logs);
        CREATE FUNCTION route() RETURNS trigger LANGUAGE plpgsql AS
          'BEGIN INSERT INTO logs_1 VALUES (NEW.id); RETURN NULL; END';
        CREATE TRIGGER route BEFORE INSERT ON logs FOR EACH ROW EXECUTE FUNCTION route()""")
    move.start(", triggers = 'fire'")
    move.change("INSERT INTO logs VALUES (3)")
    move.change("DELETE FROM logs WHERE id = 1")
    assert move.new.query("TABLE logs_1 ORDER BY 1") == [(2,), (3,)]


def test_tables_that_refuse_upserts_follow(move):
    move.prepare("""
        CREATE TABLE numbered (id int PRIMARY KEY, n int, serial int GENERATED ALWAYS AS IDENTITY,
            twice int GENERATED ALWAYS AS (2 * n) STORED);
        CREATE TABLE ruled (id int PRIMARY KEY, n int);
        CREATE RULE tell AS ON UPDATE TO ruled DO ALSO NOTIFY ruled;
        CREATE TABLE deferred (id int PRIMARY KEY, n int);
        CREATE TABLE booked (id int PRIMARY KEY, n int, EXCLUDE (n WITH =))""")
    move.new.query(
        "ALTER TABLE deferred DROP CONSTRAINT deferred_pkey, ADD PRIMARY KEY (id) DEFERRABLE"
    )
    assert move.start() == []

    for statement in [
        "INSERT INTO {0} SELECT n, n FROM generate_series(1, 40) n",
        "UPDATE {0} SET n = -n; UPDATE {0} SET n = 41 + n",
        "DELETE FROM {0} WHERE id < 5; UPDATE {0} SET n = 0 WHERE id = 9",
    ]:
        tables = ["numbered", "ruled", "deferred", "booked"]
        move.change(";".join(statement.format(it) for it in tables))
        move.assert_equal()


def test_a_copy_that_would_lack_a_generated_column_is_refused(move):
    columns = "id int PRIMARY KEY, twice int GENERATED ALWAYS AS (2 * id) STORED"
    move.prepare(f"CREATE TABLE doubled ({columns}); INSERT INTO doubled VALUES (1)")
    move.new.query("DROP TABLE doubled")
    move.start()
    assert "lack the generated column twice" in results(move.dev, move.name)["doubled"]

    move.new.query(f"CREATE TABLE doubled ({columns})")
    move.dev.query(f"REFRESH SINK {move.name}")
    move.assert_equal()


@pytest.mark.parametrize("options", ["FILES (url = '{}'", "ICEBERG (warehouse = '{}'"])
def test_a_copy_outside_a_database_lacks_no_generated_column(move, tmp_path, options):
    columns = "id int PRIMARY KEY, twice int GENERATED ALWAYS AS (2 * id) STORED"
    move.prepare(f"CREATE TABLE doubled ({columns}); INSERT INTO doubled VALUES (1)")
    into = f"{options.format(tmp_path)}, interval_ms = 200)"
    move.dev.query(f"CREATE SINK {move.name} FROM SCHEMA {move.name} INTO {into}")
    await_status(move.dev, move.name, "lack the generated column twice")


def test_an_excepted_generated_column_stays_out(move):
    columns = "id int PRIMARY KEY, twice int GENERATED ALWAYS AS (2 * id) STORED"
    schema = f"CREATE TABLE doubled ({columns}); INSERT INTO doubled VALUES (1)"
    move.prepare(schema, ") EXCEPT COLUMNS (doubled.twice")
    move.new.query("DROP TABLE doubled")
    move.start()
    assert results(move.dev, move.name) == {"doubled": "equal"}
    assert move.new.query("TABLE doubled") == [(1,)]


def test_a_rule_that_fires_refuses_upserts(move):
    move.prepare("""CREATE TABLE kept (id int PRIMARY KEY, n int); INSERT INTO kept VALUES (1, 1);
        CREATE RULE tell AS ON UPDATE TO kept DO ALSO NOTIFY kept""")
    move.start(", triggers = 'fire'")
    move.assert_equal()

    move.old.query("UPDATE kept SET n = 2")
    await_status(move.dev, move.name, "the sink deletes and inserts such rows")


def test_a_deferrable_key_is_not_taken_for_a_lock(move):
    move.prepare("CREATE TABLE late (id int PRIMARY KEY, n int); INSERT INTO late VALUES (1, 1)")
    move.new.query("ALTER TABLE late DROP CONSTRAINT late_pkey, ADD PRIMARY KEY (id) DEFERRABLE")
    move.start(", triggers = 'fire'")
    move.assert_equal()

    move.old.query("UPDATE late SET n = 2")
    await_status(move.dev, move.name, "the sink deletes and inserts such rows")
    assert "stopped" in move.status()


def test_row_security_hides_no_deletion_unnoticed(move):
    user = f"{move.name}_writer"
    move.prepare("""CREATE TABLE notes (id int PRIMARY KEY); INSERT INTO notes VALUES (1);
        ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
        CREATE POLICY reads ON notes FOR SELECT USING (true);
        CREATE POLICY adds ON notes FOR INSERT WITH CHECK (true)""")
    move.new.query(f"""CREATE ROLE {user} LOGIN IN ROLE pg_read_all_data, pg_write_all_data;
        GRANT CREATE ON SCHEMA public TO {user};
        GRANT SET ON PARAMETER session_replication_role TO {user}""")
    with pytest.raises(psycopg.Error, match="row security of `notes`.*BYPASSRLS"):
        move.start(f", user = '{user}'")

    move.start(f", user = '{user}', triggers = 'fire'")
    move.assert_equal()
    assert "BYPASSRLS" in move.status()

    move.new.query(f"ALTER ROLE {user} BYPASSRLS")
    move.change("DELETE FROM notes")
    move.assert_equal()
    assert "BYPASSRLS" not in move.status()


def test_a_table_without_a_key_says_what_it_needs(move):
    move.prepare("CREATE TABLE visits (id int NOT NULL)", ", replica_identity = 'full'")
    move.start()
    assert "give the original an ordinary primary key" in results(move.dev, move.name)["visits"]

    move.new.query("ALTER TABLE visits ADD PRIMARY KEY (id)")
    move.change("ALTER TABLE visits ADD PRIMARY KEY (id); INSERT INTO visits VALUES (1)")
    move.assert_equal()


def test_partitions_follow_moves_and_truncations(move):
    move.prepare("""CREATE TABLE shops (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY);
        CREATE TABLE sales (shop int REFERENCES shops, day int, PRIMARY KEY (shop, day))
            PARTITION BY RANGE (day);
        CREATE TABLE early PARTITION OF sales FOR VALUES FROM (0) TO (10);
        CREATE TABLE late PARTITION OF sales DEFAULT;
        INSERT INTO shops DEFAULT VALUES; INSERT INTO sales SELECT 1, generate_series(1, 30)""")
    move.start()
    for statement in [
        "UPDATE sales SET day = day + 100 WHERE day < 5",
        "TRUNCATE early",
        "TRUNCATE shops RESTART IDENTITY CASCADE; INSERT INTO shops DEFAULT VALUES",
    ]:
        move.change(statement)
        move.assert_equal()


def test_mysql_has_numbers_in_bits_and_years(dev, name, target):
    target.query(f"CREATE TABLE {name} (id int PRIMARY KEY, flags bit(9), made year)")
    execute(
        dev,
        f"CREATE TABLE {name} (id int PRIMARY KEY, flags int, made smallint)",
        f"INSERT INTO {name} VALUES (1, 261, 1999), (2, 0, 0)",
        f"CREATE SINK {name} FROM {name} INTO {target.into}",
    )
    assert results(dev, name) == {name: "equal"}
    target.query(f"UPDATE {name} SET flags = 5 WHERE id = 1")
    assert results(dev, name) == {name: "different"}


def test_mysql_changes_no_zero_and_no_instant(dev, name, target):
    def instants():
        rows = target.query(f"SELECT id, UNIX_TIMESTAMP(due) AS due FROM {name} ORDER BY id")
        return [(int(it["id"]), float(it["due"])) for it in rows]

    execute(
        target,
        "SET GLOBAL time_zone = '+05:30'",
        f"CREATE TABLE {name} (id int AUTO_INCREMENT PRIMARY KEY, due timestamp(6) NULL)",
        f"CREATE TABLE {name}_seen (id int PRIMARY KEY, seen datetime DEFAULT now())",
    )
    execute(
        dev,
        f"CREATE SCHEMA {name}",
        f"CREATE TABLE {name}.{name} (id int PRIMARY KEY, due timestamptz)",
        f"CREATE TABLE {name}.{name}_seen (id int PRIMARY KEY)",
        f"INSERT INTO {name}.{name} VALUES (0, to_timestamp(100000))",
        f"CREATE SINK {name} FROM SCHEMA {name} INTO {target.into}",
        f"FLUSH {name}",
    )
    assert instants() == [(0, 100000)]

    execute(
        dev,
        f"UPDATE {name}.{name} SET due = to_timestamp(200000);"
        f"INSERT INTO {name}.{name}_seen VALUES (1)",
    )
    assert set(results(dev, name).values()) == {"equal"}
    assert instants() == [(0, 200000)]

    # The defaults of other tables still read the server's clock.
    assert target.query(f"SELECT id FROM {name}_seen WHERE seen > now() - INTERVAL 1 HOUR")
