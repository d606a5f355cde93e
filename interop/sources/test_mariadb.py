"""Types, migrations and cascades of a source on MariaDB, which is the judge."""

from stage import Session, Source, assert_same

from suitekit.waiting import until_matches

ITEMS = """
    CREATE TABLE items (id int PRIMARY KEY, qty int NOT NULL, price decimal(10, 2), note varchar(9));
    INSERT INTO items SELECT seq, seq, seq * 1.25, IF(seq % 2, 'odd', NULL) FROM seq_1_to_50"""

# A type, a literal, and PostgreSQL's text for it.
VALUES = [
    ("int(6) zerofill", "42", "42"),
    ("bigint unsigned", "18446744073709551615", "18446744073709551615"),
    ("decimal(8, 3) zerofill", "0.5", "0.500"),
    ("float", "1.1", "1.1"),
    ("double", "1e300", "1e+300"),
    ("bit(1)", "1", "t"),
    ("bit(12)", "258", "258"),
    ("year", "2024", "2024"),
    ("date", "'0000-00-00'", "-infinity"),
    ("time(3)", "'-838:00:01.5'", "-838:00:01.5"),
    ("datetime", "'2020-01-02 03:04:00'", "2020-01-02 03:04:00"),
    ("timestamp(6) NULL", "'2020-01-02 03:04:05.25'", "2020-01-02 03:04:05.25+00"),
    ("char(5) charset latin1", "'é'", "é"),
    ("text", "'🙂'", "🙂"),
    ("binary(3)", "X'ff'", "\\xff0000"),
    ("enum('a', 'b')", "'b'", "b"),
    ("set('a', 'b')", "'a,b'", "a,b"),
    ("uuid", "'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"),
    ("inet6", "'::1'", "::1"),
    ("int AS (7) VIRTUAL", "DEFAULT", "7"),
]


def test_values_are_the_same_from_snapshot_and_log(maria: Source) -> None:
    kinds, literals, expected = zip(*VALUES, strict=True)
    columns = ", ".join(f"c{index} {kind}" for index, kind in enumerate(kinds))
    insert = f"INSERT INTO kinds VALUES ({', '.join(literals)})"
    maria.run(f"CREATE TABLE kinds ({columns}); {insert}; {insert}")
    maria.create()

    # Without a key, the deletion finds its row only if the log has the snapshot's texts.
    maria.run(f"DELETE FROM kinds LIMIT 1; {insert}")
    assert not maria.check()
    assert maria.platform.run(f"TABLE {maria.name}.kinds") == [expected, expected]
    assert maria.snapshots_of("kinds") == 0


def test_cheap_migrations_need_no_snapshot(maria: Source) -> None:
    maria.run(ITEMS)
    maria.create()
    maria.platform.run(
        f"CREATE MATERIALIZED VIEW total AS SELECT sum(price) FROM {maria.name}.items"
    )
    before = maria.snapshots_of("items")

    for migration in (
        "ALTER TABLE items ADD active bool NOT NULL DEFAULT true, ADD kind varchar(9) DEFAULT 'it''s' FIRST",
        "ALTER TABLE items ALTER active SET DEFAULT false",
        "ALTER TABLE items RENAME COLUMN price TO cost",
        "ALTER TABLE items CHANGE note remark varchar(400), MODIFY qty int",
        "ALTER TABLE items DROP remark; CREATE INDEX by_qty ON items (qty)",
    ):
        maria.run(f"{migration}; UPDATE items SET qty = qty + 1 ORDER BY rand() LIMIT 2")
        maria.assert_equal("items")
    assert maria.platform.run("TABLE total") == maria.run("SELECT sum(cost) FROM items")

    maria.run("TRUNCATE items")
    maria.assert_equal("items")
    assert maria.snapshots_of("items") == before


def test_tables_and_views_follow_rewrites(maria: Source) -> None:
    maria.run(ITEMS)
    maria.create()
    maria.platform.run(
        f"CREATE MATERIALIZED VIEW sums AS SELECT sum(price), count(note) FROM {maria.name}.items"
    )

    for migration in (
        "ALTER TABLE items MODIFY price decimal(10, 0); ALTER TABLE items MODIFY price decimal(10, 2)",
        "ALTER TABLE items MODIFY price decimal(12, 4), MODIFY id bigint",
        "ALTER TABLE items ADD c int DEFAULT 1; ALTER TABLE items ALTER c SET DEFAULT 2",
        "ALTER TABLE items DROP c, ADD c int",
        "ALTER TABLE items ADD d int NOT NULL, ADD made datetime DEFAULT now()",
        "SET sql_mode = ''; ALTER TABLE items MODIFY note varchar(9) NOT NULL",
        "ALTER TABLE items DROP PRIMARY KEY, ADD PRIMARY KEY (note, id)",
        "SET binlog_format = STATEMENT; DELETE FROM items WHERE id > 40",
        """CREATE TABLE next LIKE items; INSERT INTO next SELECT * FROM items LIMIT 30;
           RENAME TABLE items TO old, next TO items""",
        "ALTER IGNORE TABLE items ADD UNIQUE (note)",
    ):
        print(migration)
        maria.run(f"{migration}; UPDATE items SET qty = qty + 1 WHERE id = 2")
        maria.assert_equal("items")
        assert_same(
            maria.platform.run("TABLE sums"), maria.run("SELECT sum(price), count(note) FROM items")
        )


def test_a_cascade_is_a_warning_until_the_table_is_read_again(maria: Source) -> None:
    sql = maria.platform
    maria.run(f"""{ITEMS};
        CREATE TABLE parts (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES items (id) ON DELETE CASCADE);
        INSERT INTO parts SELECT id FROM items""")
    maria.create()
    sql.run(f"CREATE MATERIALIZED VIEW counted AS SELECT count(*) FROM {maria.name}.parts")
    maria.run("UPDATE items SET qty = 0")
    sql.run("FLUSH")
    assert not sql.warnings("TABLE counted")

    with Session(maria) as app:
        # The lock keeps the source from reading the table again.
        app.run("LOCK TABLES items WRITE, parts WRITE; DELETE FROM items WHERE id <= 10")
        until_matches(lambda: sql.warnings("TABLE counted"), "may be wrong")
        assert "may be wrong" in sql.warnings(f"TABLE {maria.name}.parts")

    maria.assert_equal("parts")
    assert not sql.warnings("TABLE counted")


def test_changes_outside_the_log_are_found_and_repaired(maria: Source) -> None:
    maria.run(ITEMS)
    maria.create()
    maria.run(
        "SET sql_log_bin = 0; UPDATE items SET id = 99 WHERE id = 1; UPDATE items SET qty = 0 WHERE id IN (2, 3)"
    )

    for _ in range(2):
        *counts, details = maria.check()["items"]
        assert counts == ["different", "50", "1", "1", "2"]
        assert 'missing {"id":99}' in details

    maria.platform.run(f"REFRESH SOURCE {maria.name}")
    maria.assert_equal("items")


def test_the_server_and_the_user_are_checked_first(maria: Source) -> None:
    maria.run(
        f"CREATE USER bob; GRANT SELECT ON {maria.name}.* TO bob; SET GLOBAL binlog_row_metadata = MINIMAL"
    )
    error = maria.platform.error(maria.statement("bob"))
    maria.run("SET GLOBAL binlog_row_metadata = FULL")
    assert "binlog_row_metadata = 'FULL'" in error
    assert "GRANT REPLICATION SLAVE" in error
