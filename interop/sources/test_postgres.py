"""Types, migrations, rights and repairs of a source. PostgreSQL says what its tables must have."""

import re
import time

import psycopg
import pytest
from stage import Platform, Postgres, Source, assert_same

from suitekit.waiting import until

ITEMS = """
    CREATE TYPE mood AS ENUM ('sad', 'glad');
    CREATE TABLE items (id int PRIMARY KEY, qty int NOT NULL, price numeric(10, 2), note varchar(9), mood mood, ok bool);
    INSERT INTO items SELECT n, n, n * 1.5, 'n' || n, 'sad', true FROM generate_series(1, 50) n"""
LONG_TEXT = "(SELECT string_agg(md5(n::text), '') FROM generate_series(1, {}) n)"

WITHOUT_SNAPSHOT = [
    "ADD active boolean NOT NULL DEFAULT true",
    """ADD tags text[] DEFAULT '{a,"b c"}', ADD made timestamptz DEFAULT now(), ADD spare int""",
    "ALTER active SET DEFAULT false",
    "RENAME note TO remark",
    "ALTER remark TYPE text",
    "ALTER price TYPE numeric(14, 2)",
    "ALTER qty DROP NOT NULL",
    "DROP spare",
    "RENAME id TO number",
    "REPLICA IDENTITY FULL",
]
WITH_SNAPSHOT = [
    "ALTER TABLE items ALTER qty TYPE int USING qty * 100",
    "ALTER TABLE items ALTER price TYPE numeric(12, 4), ALTER ok TYPE text",
    "ALTER TABLE items ALTER qty TYPE bigint, ALTER id TYPE bigint USING id + 5000000000",
    "ALTER TABLE items DROP ok, ADD ok text",
    "ALTER TABLE items ADD luck float8 DEFAULT random()",
    "ALTER TYPE mood RENAME VALUE 'sad' TO 'blue'",
    "ALTER TABLE items DROP CONSTRAINT items_pkey, ADD PRIMARY KEY (note, id)",
    """CREATE TABLE next (LIKE items INCLUDING ALL); INSERT INTO next SELECT * FROM items LIMIT 20;
       DROP TABLE items; ALTER TABLE next RENAME TO items""",
]


def remedy(message: str) -> str:
    return " ".join(re.findall(r"run: (.*;)", message))


def test_values_are_the_same_from_snapshot_and_log(pg: Source) -> None:
    values = {
        "bool": "t", "int2": "-3", "int8": "9223372036854775807", "float4": "1e-7", "float8": "-Infinity",
        "numeric": "123456789012345678901234567890.1230", "char(4)": "a", "text": 'é "x" \\ \n', "bytea": "\\x00ff",
        "date": "0044-03-15 BC", "time": "24:00", "timetz": "10:00+02", "timestamp": "2020-01-02 03:04:05.678901",
        "timestamptz": "infinity", "interval": "1 month 2 days", "uuid": "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11",
        "json": '{"a":  1}', "jsonb": '{"b": [1.50]}', "text[]": '{a,NULL,"b c"}', "point": "(1,2)", "inet": "::1",
        "bit(3)": "101", "money": "1.5", "tsvector": "a b", "int4range": "[1,5)", "price": "2.5", "pair": "(1,x)", "regclass": "pg_class",
    }  # fmt: skip
    columns = ", ".join(f"c{index} {kind}" for index, kind in enumerate(values))
    row = ", ".join(f"'{it}'" for it in values.values())
    pg.run(f"""
        CREATE DOMAIN price AS numeric(6, 2); CREATE TYPE pair AS (a int, b text);
        CREATE TABLE kinds (id numeric PRIMARY KEY, {columns}); INSERT INTO kinds VALUES (1.0, {row});
        CREATE TABLE odd (id interval PRIMARY KEY, n numeric); INSERT INTO odd VALUES ('1 day', 'NaN');
        CREATE TABLE empty (id int PRIMARY KEY);
        CREATE SCHEMA more; CREATE TABLE more."Odd one" (id int PRIMARY KEY)""")
    pg.create()
    pg.run(
        f"INSERT INTO kinds VALUES (2, {row}); INSERT INTO kinds VALUES (3); UPDATE kinds SET id = 1.00 WHERE id = 1"
    )

    pg.assert_equal("kinds", "empty")
    assert not pg.check()
    assert pg.platform.run(f'TABLE {pg.name}."more_Odd one"') == []
    assert pg.platform.run(f"SELECT id FROM {pg.name}.odd") == [("1 day",)]
    assert "cannot read" in pg.platform.error(f"SELECT n FROM {pg.name}.odd")

    typed = "SELECT date_trunc('day', c12), c17 ->> 'b', c5 + c25 FROM {}kinds"
    assert_same(pg.platform.run(typed.format(f"{pg.name}.")), pg.run(typed.format("")))
    for statement in ("DELETE FROM {}", "TRUNCATE {}", "ALTER TABLE {} ADD x int", "DROP TABLE {}"):
        assert "table of a source" in pg.platform.error(statement.format(f"{pg.name}.empty"))


def test_cheap_migrations_need_no_snapshot(pg: Source) -> None:
    pg.run(ITEMS)
    pg.create()
    before = pg.snapshots_of("items")

    for step, migration in enumerate(WITHOUT_SNAPSHOT, 1):
        update = "UPDATE items SET price = price + 1 WHERE qty = "
        pg.run(f"{update}{step}; ALTER TABLE items {migration}; {update}{step + 20}")
        pg.assert_equal("items")
    assert not pg.check()

    pg.run("TRUNCATE items; INSERT INTO items VALUES (1, 1)")
    pg.assert_equal("items")
    assert pg.snapshots_of("items") == before


def test_tables_and_views_follow_rewrites(pg: Source) -> None:
    query = "SELECT mood::text, sum(qty) AS qty, sum(price) AS price FROM {}items GROUP BY mood"
    pg.run(ITEMS)
    pg.create()
    pg.platform.run(f"CREATE MATERIALIZED VIEW sums AS {query.format(f'{pg.name}.')}")

    for migration in WITH_SNAPSHOT:
        print(migration)
        pg.run(f"{migration}; UPDATE items SET qty = qty + 1 WHERE note = 'n3'")
        pg.assert_equal("items")
        assert_same(pg.platform.run("TABLE sums"), pg.run(query.format("")))


def test_a_family_stays_together_when_it_is_rebuilt(pg: Source) -> None:
    sql = pg.platform
    pg.run(ITEMS)
    pg.create()
    for number in range(4):
        sql.run(f"CREATE MATERIALIZED VIEW panel{number} AS SELECT max(qty) FROM {pg.name}.items")

    pg.run("ALTER TABLE items ALTER qty TYPE bigint USING qty * 2")
    sql.run("FLUSH")
    assert sql.run("TABLE panel3") == [("100",)]
    assert "shared by 2" in str(sql.run("EXPLAIN MATERIALIZED VIEW panel3"))


def test_views_keep_a_renamed_column_and_fail_for_a_dropped_one(pg: Source) -> None:
    sql = pg.platform
    pg.run(ITEMS)
    pg.create()
    sql.run(f"CREATE VIEW plain AS SELECT sum(qty) FROM {pg.name}.items")
    sql.run("CREATE MATERIALIZED VIEW total AS TABLE plain")

    pg.run("""ALTER TABLE items RENAME qty TO amount; ALTER TABLE items RENAME price TO qty;
        ALTER TABLE items DROP note; UPDATE items SET amount = 1000 WHERE id = 1""")
    sql.run("FLUSH total")
    assert (
        sql.run("TABLE total") == sql.run("TABLE plain") == pg.run("SELECT sum(amount) FROM items")
    )

    pg.run("ALTER TABLE items DROP amount, DROP qty")
    assert "was dropped" in sql.error("FLUSH total")
    assert "was dropped" in sql.warnings("TABLE total")
    assert "does not exist" in sql.error("TABLE plain")

    pg.run("ALTER TABLE items ADD qty int DEFAULT 2")
    sql.run("FLUSH total")
    assert sql.run("TABLE total") == [("100",)]


def test_large_values_stay_when_other_columns_change(pg: Source) -> None:
    pg.run(f"""CREATE TABLE tickets (id int PRIMARY KEY, state text, body text);
        INSERT INTO tickets VALUES (1, 'open', {LONG_TEXT.format(40_000)})""")
    pg.create()
    pg.run(f"""INSERT INTO tickets VALUES (2, 'open', {LONG_TEXT.format(500)});
        UPDATE tickets SET state = 'closed'; ALTER TABLE tickets RENAME body TO story; UPDATE tickets SET id = id + 10""")
    pg.assert_equal("tickets")
    assert pg.snapshots_of("tickets") == 0

    pg.run("INSERT INTO tickets VALUES (3, 'open', repeat('x', 9000000))")
    pg.platform.run("FLUSH")
    error = pg.platform.error(f"TABLE {pg.name}.tickets")
    assert "the maximum is" in error
    pg.run("DELETE FROM tickets WHERE id = 3")
    pg.platform.run(remedy(error))
    pg.assert_equal("tickets")


def test_a_table_without_a_key_blocks_nobody(pg: Source) -> None:
    pg.run(
        f"{ITEMS}; CREATE TABLE visits (page text, n int); INSERT INTO visits VALUES ('a', 1), ('a', 1), ('b', NULL)"
    )
    warning = pg.create()
    pg.run("UPDATE visits SET n = n + 1; CREATE TABLE later AS TABLE visits; DELETE FROM later")
    pg.assert_equal("items")
    assert warning in pg.platform.error(f"TABLE {pg.name}.visits")

    pg.run(remedy(warning))
    pg.assert_equal("visits")
    before = pg.snapshots_of("visits")
    pg.run("""INSERT INTO visits TABLE visits; UPDATE visits SET n = 5 WHERE n IS NULL; ALTER TABLE visits ADD c int DEFAULT 7;
        DELETE FROM visits WHERE ctid = (SELECT min(ctid) FROM visits WHERE page = 'a')""")
    pg.assert_equal("visits")
    assert pg.snapshots_of("visits") == before

    pg.platform.run(f"CREATE MATERIALIZED VIEW counted AS SELECT count(*) FROM {pg.name}.items")
    pg.run("ALTER TABLE items DROP CONSTRAINT items_pkey")
    assert "has stopped" in pg.platform.error("FLUSH")
    pg.run("DELETE FROM items WHERE id > 9; ALTER TABLE items ADD PRIMARY KEY (id)")
    pg.assert_equal("items")
    assert pg.platform.run("TABLE counted") == [("9",)]


def test_partitions_are_one_table(pg: Source) -> None:
    pg.run("""CREATE TABLE pay (id int PRIMARY KEY, n int) PARTITION BY RANGE (id);
        CREATE TABLE low PARTITION OF pay FOR VALUES FROM (0) TO (10); INSERT INTO pay VALUES (1, 1), (2, 2)""")
    pg.create()
    for change in (
        """CREATE TABLE high (n int, id int NOT NULL); INSERT INTO high VALUES (5, 15);
           ALTER TABLE pay ATTACH PARTITION high FOR VALUES FROM (10) TO (20)""",
        "UPDATE pay SET id = 11 WHERE id = 1",
        "ALTER TABLE pay ADD kind text DEFAULT 'card'",
        "TRUNCATE low",
        "DROP TABLE high",
    ):
        pg.run(change)
        pg.assert_equal("pay")


def test_tables_come_and_go(pg: Source) -> None:
    pg.run("CREATE TABLE _mainstem_sinks (id int PRIMARY KEY)")
    pg.create()
    assert "does not exist" in pg.platform.error(f"TABLE {pg.name}._mainstem_sinks")

    pg.run(ITEMS)
    until("the new table", lambda: not pg.platform.error(f"TABLE {pg.name}.items"))

    pg.run("ALTER TABLE items RENAME TO goods")
    pg.assert_equal("goods")
    pg.platform.run(remedy(pg.platform.error(f"TABLE {pg.name}.items")))
    assert "does not exist" in pg.platform.error(f"TABLE {pg.name}.items")
    assert f"{pg.name}-items" not in pg.platform.command("topic", "list")


def test_each_missing_right_comes_with_its_remedy(pg: Source) -> None:
    pg.run(f"{ITEMS}; CREATE ROLE app; ALTER TABLE items OWNER TO app; CREATE USER bob")
    error = pg.platform.error(pg.statement("bob"))
    assert all(
        it in error for it in ("REPLICATION", "GRANT SELECT", "GRANT app", "CREATE ON DATABASE")
    ), error

    pg.run(remedy(error))
    pg.platform.run(pg.statement("bob"))
    pg.assert_equal("items")


def test_nobody_is_advised_to_grant_the_role_of_a_superuser(pg: Source) -> None:
    pg.run(f"{ITEMS}; CREATE USER kim REPLICATION; GRANT SELECT ON items TO kim")
    error = pg.platform.error(pg.statement("kim"))
    assert "CREATE PUBLICATION" in error and "GRANT" not in error, error

    pg.run("""CREATE ROLE chief SUPERUSER; CREATE ROLE deputy IN ROLE chief;
        ALTER TABLE items OWNER TO deputy""")
    error = pg.platform.error(pg.statement("kim"))
    assert "let deputy create a publication" in error and "GRANT" not in error, error

    pg.run("CREATE PUBLICATION advised FOR TABLE items WITH (publish_via_partition_root)")
    pg.platform.run(pg.statement("kim", ", publication = 'advised'"))
    pg.assert_equal("items")


def test_a_superuser_publishes_its_later_table_itself(pg: Source) -> None:
    pg.run(f"""{ITEMS}; CREATE USER lee REPLICATION; ALTER TABLE items OWNER TO lee;
        GRANT CREATE ON DATABASE {pg.name} TO lee""")
    pg.platform.run(pg.statement("lee"))

    pg.run("CREATE TABLE later (id int PRIMARY KEY); GRANT SELECT ON later TO lee")
    later = f"TABLE {pg.name}.later"
    until("the advice", lambda: "only by its owner" in pg.platform.error(later))
    error = pg.platform.error(later)
    assert "GRANT" not in error, error

    pg.run(remedy(error))
    pg.run("INSERT INTO later VALUES (1)")
    until("the table", lambda: not pg.platform.error(later))
    pg.assert_equal("later")


def test_a_reader_uses_the_publication_of_the_owner(pg: Source) -> None:
    pg.run(f"""{ITEMS}; CREATE TABLE hidden (id int PRIMARY KEY); CREATE USER eve REPLICATION;
        GRANT SELECT ON items TO eve; CREATE PUBLICATION chosen FOR TABLE items""")
    pg.platform.run(pg.statement("eve", ", publication = 'chosen'"))
    pg.run("DELETE FROM items WHERE id > 5")
    pg.assert_equal("items")
    assert "does not exist" in pg.platform.error(f"TABLE {pg.name}.hidden")

    pg.drop()
    assert pg.run("SELECT pubname FROM pg_publication") == [("chosen",)]


def test_only_the_named_tables_are_published(pg: Source) -> None:
    pg.run(f"{ITEMS}; CREATE TABLE other (id int PRIMARY KEY)")
    assert "no table public.itmes" in pg.platform.error(f"{pg.statement()} FOR TABLES (itmes)")
    assert "column.exclude.list" in pg.platform.error(
        pg.statement(options=""", "column.exclude.list" = 'x'""")
    )

    pg.platform.run(f"{pg.statement()} FOR TABLES (items)")
    assert pg.run("SELECT tablename FROM pg_publication_tables") == [("items",)]


@pytest.mark.parametrize(
    ("url", "advice"), [("{}", "wal_level = logical"), ("shop", "must have the form")]
)
def test_a_wrong_server_creates_nothing(platform: Platform, url: str, advice: str) -> None:
    server = Postgres("--wal_level=replica")
    error = platform.error(
        f"CREATE SOURCE wrong FROM POSTGRES (url = '{url.format(server.url('postgres'))}')"
    )
    server.stop()
    assert advice in error
    assert platform.run("SHOW SOURCES") == []


def test_a_value_that_sql_lacks_fails_a_view_until_it_is_corrected(pg: Source) -> None:
    sql = pg.platform
    pg.run(ITEMS)
    pg.create()
    sql.run(f"CREATE MATERIALIZED VIEW prices AS SELECT sum(price) FROM {pg.name}.items")

    pg.run("UPDATE items SET price = 'NaN' WHERE id = 1")
    sql.run("FLUSH")
    assert "cannot read" in sql.error("TABLE prices")

    pg.run("UPDATE items SET price = 1 WHERE id = 1")
    sql.run("FLUSH")
    assert sql.run("TABLE prices") == pg.run("SELECT sum(price) FROM items")


def test_a_slot_that_stays_is_named(pg: Source) -> None:
    pg.run(ITEMS)
    pg.create()
    pg.server.stop()
    warning = pg.platform.warnings(f"DROP SOURCE {pg.name}")
    pg.server.start()

    pg.run(remedy(warning))
    assert not pg.run("SELECT 1 FROM pg_replication_slots")
    assert f"{pg.name}-" not in pg.platform.command("topic", "list")


def test_a_new_table_waits_alone_for_a_long_transaction(pg: Source) -> None:
    pg.run(ITEMS)
    pg.create()
    with psycopg.connect(pg.server.url(pg.name)) as slow:
        slow.execute("DELETE FROM items WHERE id = 1")
        time.sleep(12)  # The source looks at least once in this time.
        pg.run("CREATE TABLE later (id int PRIMARY KEY); INSERT INTO later VALUES (1)")
        until("the publication", lambda: len(pg.run("TABLE pg_publication_tables")) == 2)

        pg.run("DELETE FROM items WHERE id > 1")
        until("the deletion", lambda: len(pg.platform.run(f"TABLE {pg.name}.items")) == 1)
    pg.assert_equal("items", "later")


def test_a_view_is_rebuilt_when_its_table_has_the_first_topic_name_again(pg: Source) -> None:
    sql = pg.platform
    pg.run(ITEMS)
    pg.create()
    sql.run(f"CREATE MATERIALIZED VIEW twice AS SELECT sum(qty) FROM {pg.name}.items")

    # Without its column, the view misses the topic in between.
    pg.run("ALTER TABLE items DROP qty")
    for key in ("note", "id"):
        pg.run(f"ALTER TABLE items DROP CONSTRAINT items_pkey, ADD PRIMARY KEY ({key})")
        sql.run(f"FLUSH {pg.name}.items")

    pg.run("ALTER TABLE items ADD qty int DEFAULT 2")
    sql.run("FLUSH twice")
    assert sql.run("TABLE twice") == [("100",)]
