"""The statements about schemas and views. PostgreSQL judges their rows, error codes and catalog."""

import re

import psycopg
from servers import HERE, Case, pair

from suitekit.processes import run
from suitekit.servers import MAINSTEM, Server

PLAIN = """
    CREATE SCHEMA plain
    CREATE SCHEMA plain
    CREATE VIEW nowhere.v AS SELECT 1
    CREATE VIEW plain.a (land) AS SELECT DISTINCT country, price > 9 AS dear FROM "orders"
    CREATE VIEW plain.a AS SELECT 1
    CREATE VIEW plain.twice AS SELECT id, id FROM orders
    CREATE VIEW plain.wrong AS SELECT nothing FROM orders
    CREATE VIEW plain.b AS SELECT plain.a.land, count(*) FROM plain.a GROUP BY 1
    WITH orders AS (SELECT 1) SELECT * FROM plain.b x JOIN plain.b y USING (land) ORDER BY 1
    CREATE OR REPLACE VIEW plain.a AS SELECT 1 AS land
    CREATE VIEW plain.star AS SELECT * FROM plain.a
    CREATE OR REPLACE VIEW plain.a AS SELECT 'x' AS land, true AS dear, 3 AS more
    TABLE plain.star
    ALTER TABLE plain.a RENAME TO c
    CREATE VIEW plain.a AS SELECT 'other' AS land
    TABLE plain.b
    ALTER VIEW plain.c RENAME TO b
    SET search_path = plain, public
    SET TimeZone = 'Asia/Tokyo'
    CREATE VIEW early AS SELECT count(*) FROM orders WHERE placed < '2026-01-03'
    RESET TimeZone
    TABLE early
    COMMENT ON VIEW early IS $a$it's; early$a$
    COMMENT ON COLUMN plain.early.count IS 'rows'
    SELECT obj_description('early'::regclass), col_description('early'::regclass, 1)
    CREATE VIEW names AS SELECT viewname FROM pg_views WHERE schemaname = current_schema
    TABLE names ORDER BY 1
    CREATE TEMPORARY VIEW orders AS SELECT max(id) FROM orders
    TABLE orders
    SELECT attname FROM pg_attribute WHERE attrelid = 'orders'::regclass
    DISCARD TEMP
    SELECT count(*) FROM orders
    DROP VIEW c
    DROP TABLE plain.c
    DROP VIEW IF EXISTS c, missing CASCADE
    TABLE names ORDER BY 1
    DROP SCHEMA plain
    DROP SCHEMA plain CASCADE
    TABLE plain.a
"""
WITHOUT_SCHEMA = """
    CREATE VIEW logs AS SELECT id, log(100.0 + ratio * 0) AS l, 'a' || label AS t FROM kinds
    TABLE logs ORDER BY 1
    CREATE VIEW few AS SELECT id, l FROM logs WHERE id < 3
    CREATE OR REPLACE VIEW logs AS SELECT id, log(10.0 + ratio * 0) AS l, label AS t FROM kinds
    TABLE few ORDER BY 1
    BEGIN
    CREATE VIEW brief AS SELECT id FROM kinds
    SAVEPOINT first
    CREATE OR REPLACE VIEW brief AS SELECT id FROM kinds WHERE id > 2
    CREATE OR REPLACE VIEW brief AS SELECT id FROM kinds WHERE id > 3
    DROP VIEW few
    CREATE VIEW public.briefer AS TABLE brief
    ROLLBACK TO first
    TABLE brief ORDER BY 1
    TABLE few ORDER BY 1
    TABLE briefer
    ROLLBACK
    TABLE brief
    CREATE VIEW towns AS SELECT DISTINCT address ->> 'city' AS city FROM kinds
    TABLE towns ORDER BY 1
    DROP VIEW towns
    DROP VIEW logs CASCADE
    TABLE few
"""
TRANSACTIONS = """
    BEGIN
    CREATE SCHEMA work
    CREATE MATERIALIZED VIEW work.tmp AS SELECT country, sum(price) FROM orders GROUP BY 1
    CREATE TABLE work.frozen AS SELECT max(sum) FROM work.tmp
    ALTER MATERIALIZED VIEW work.tmp RENAME TO sums
    SAVEPOINT before
    DROP TABLE work.frozen
    TABLE work.frozen
    ROLLBACK TO before
    TABLE work.frozen
    CREATE UNIQUE INDEX by_country ON work.sums (country)
    COMMIT
    REFRESH MATERIALIZED VIEW work.sums
    TABLE work.sums ORDER BY 1
    SELECT relname, relkind FROM pg_class WHERE relnamespace = 'work'::regnamespace ORDER BY 1
    SELECT indexdef FROM pg_indexes WHERE schemaname = 'work'
    SELECT i::text, pg_table_is_visible(i), pg_get_indexdef(i, 0, true) FROM to_regclass('work.by_country') i
    SET search_path = work
    SELECT i::text, pg_table_is_visible(i), pg_get_indexdef(i, 0, true) FROM to_regclass('by_country') i
    BEGIN
    DROP SCHEMA work CASCADE
    ROLLBACK
    DROP VIEW work.sums
    DROP MATERIALIZED VIEW work.sums
    TABLE work.frozen
    BEGIN READ ONLY
    DROP TABLE work.frozen
    COMMIT
    DROP SCHEMA work CASCADE
"""


def play(server: Server, script: str) -> list[tuple[str, object]]:
    """Returns the columns and rows of each line, or its error code."""
    outcomes: list[tuple[str, object]] = []
    with server.connect() as connection:
        for line in script.strip().splitlines():
            try:
                cursor = connection.execute(line)
                columns = [(it.name, it.type_code) for it in cursor.description or []]
                outcomes.append((line, columns and (columns, cursor.fetchall())))
            except psycopg.Error as error:
                outcomes.append((line, error.sqlstate))
    return outcomes


class Views(Case):
    def setUp(self) -> None:
        self.dev = pair()[0]
        self.execute = self.enterContext(self.dev.connect()).execute

    def prompt(self, statements: str) -> str:
        return run(MAINSTEM, "sql", "--url", self.dev.addresses["sql"], "-e", statements)

    def test_scripts_end_as_in_postgres(self) -> None:
        for script in [PLAIN, WITHOUT_SCHEMA, TRANSACTIONS]:
            self.same(play, script)

    def test_a_view_keeps_the_dialect_of_the_session_that_creates_it(self) -> None:
        self.dev.create("STREAM", "drinks", "name STRING", 1)
        self.execute("INSERT INTO drinks VALUES ('tea')")
        query = "SELECT SUBSTRING(name, -2) AS ending FROM drinks"
        self.execute(f"CREATE VIEW of_postgres AS {query}")
        self.dev.psql("SET mainstem.sql.dialect = ksql", f"CREATE VIEW of_ksqldb AS {query}")
        self.execute(f"CREATE OR REPLACE VIEW of_ksqldb AS {query} WHERE name <> ''")

        self.assertEqual(self.dev.query("TABLE of_postgres"), [("tea",)])
        self.assertEqual(self.dev.query("TABLE of_ksqldb"), [("ea",)])
        self.execute("DROP VIEW of_postgres; DROP VIEW of_ksqldb")

    def test_the_second_of_two_conflicting_transactions_fails(self) -> None:
        self.execute("CREATE VIEW public.raced AS SELECT 1 AS n")
        self.execute("BEGIN; CREATE OR REPLACE VIEW raced AS SELECT 2 AS n")
        self.assertEqual(self.dev.query("TABLE raced"), [(1,)])
        self.dev.query("CREATE OR REPLACE VIEW raced AS SELECT 3 AS n")
        self.fails("40001", "another session", self.execute, "COMMIT")
        self.assertEqual(self.execute("TABLE raced").fetchall(), [(3,)])

    def test_a_view_follows_and_protects_what_it_reads(self) -> None:
        self.dev.create("STREAM", "levels", "n INT", 1)
        self.execute("""
            CREATE VIEW high AS SELECT n FROM levels WHERE n > 1;
            CREATE MATERIALIZED VIEW highs AS SELECT count(*) AS n FROM high;
            INSERT INTO levels VALUES (1), (2), (3)""")
        self.assertEqual(self.execute("TABLE highs", prepare=True).fetchall(), [(2,)])
        self.execute("CREATE OR REPLACE VIEW high AS SELECT n FROM levels WHERE n > 2")
        self.assertEqual(self.execute("TABLE highs", prepare=True).fetchall(), [(1,)])

        self.fails("42000", "reads it", self.execute, "DROP STREAM levels")
        self.fails("42P19", "itself", self.execute, "CREATE OR REPLACE VIEW high AS TABLE high")
        self.execute("DROP VIEW high CASCADE; DROP STREAM levels")
        self.fails("42P01", "highs", self.execute, "TABLE highs")

    def test_names_in_a_schema_work_in_calls_and_in_the_catalog(self) -> None:
        self.execute("""
            CREATE SCHEMA diary;
            CREATE TABLE diary.days (id INT PRIMARY KEY, n BIGINT)
                WITH (KAFKA_TOPIC='diary-days', FORMAT='JSON', PARTITIONS=1);
            CREATE FUNCTION diary.start(n BIGINT) RETURNS TIMESTAMP
                RETURN CAST('1970-01-01T00:00:00' AS TIMESTAMP);
            CREATE FUNCTION diary.age(n BIGINT) RETURNS BIGINT
                RETURN EXTRACT(YEAR FROM diary.start(n))""")
        query = "SELECT diary.age(0), pg_get_indexdef('diary.days_pkey'::regclass, 0, true)"
        index = "CREATE UNIQUE INDEX days_pkey ON diary.days USING btree (id)"
        self.assertEqual(self.execute(query).fetchall(), [(1970, index)])
        self.execute("DROP TABLE diary.days")

    def test_the_examples_of_the_manual_run_at_the_prompt(self) -> None:
        for page in ["views.md", "schemas.md"]:
            text = (HERE / "../../docs/sql" / page).read_text()
            self.prompt("".join(re.findall(r"(?ms)^> (.*?;\n)", text)))

        for statements, expected in [
            ("SELECT total, orders FROM revenue WHERE city = 'Bern'", r"orders\s+25\s+2\s*$"),
            ("SHOW MATERIALIZED VIEWS", r"public.revenue +RUNNING +revenue"),
            ("DESCRIBE revenue", r"city +text +KEY"),
            ("INSERT INTO shop.orders VALUES ('CH', 'x', 3); TABLE shop.swiss", r"cents\s+300"),
        ]:
            self.assertRegex(self.prompt(statements), expected)

        self.execute("BEGIN; DECLARE changes CURSOR FOR SUBSCRIBE revenue")
        self.assertIn(self.execute("FETCH 1 changes").fetchone()[3], ["Bern", "Porto", None])
