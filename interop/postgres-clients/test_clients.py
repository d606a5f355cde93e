"""Each client sees the same on Mainstem as on PostgreSQL."""

import asyncio
import os
import sys
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from uuid import UUID

import asyncpg
import pandas as pd
import sqlalchemy
from psycopg.types.json import Jsonb
from servers import HERE, PACKAGES, Case

from suitekit.processes import run
from suitekit.servers import Server, folder

PARAMETERS = [
    True,
    -2,
    2**20,
    2**40,
    10**30,
    0.1,
    float("-inf"),
    "é'",
    b"\0\xff",
    date(1, 1, 1),
    time(1, 2, 3, 4),
    UUID(int=255),
    datetime(1969, 12, 31, 23, 59, 59, 999999, UTC),
    timedelta(-1, 2, 3),
    Jsonb({"a": [1.5]}),
    [1, None],
    [Decimal("1.5")],
    *map(Decimal, ["0", "0.000", "-0.00001", "10000", "1e20", "99990000.00009999", "1234.5"]),
]

# What tools for charts and for browsing ask, and which are not run here.
CATALOG_QUERIES = [
    """SELECT table_name, table_type FROM information_schema.tables WHERE table_schema IN (
       SELECT trim(s[i]) FROM string_to_array(current_setting('search_path'), ',') s, generate_series(1, 2) i) ORDER BY 1""",
    """SELECT quote_ident(column_name), data_type, udt_name, is_nullable, numeric_precision, numeric_scale, datetime_precision,
       col_description(format('%I.%I', table_schema, table_name)::regclass, ordinal_position)
       FROM information_schema.columns WHERE table_name = (parse_ident('public.Kinds'))[2] ORDER BY ordinal_position""",
    """SELECT * FROM information_schema.table_constraints NATURAL JOIN information_schema.key_column_usage
       NATURAL JOIN information_schema.constraint_column_usage WHERE table_schema = 'public'""",
    """SELECT t.*, has_table_privilege(current_user, format('%I', tablename), 'select'), has_schema_privilege(schemaname, 'usage')
       FROM pg_tables t JOIN pg_stat_user_tables s USING (schemaname) WHERE relname = tablename ORDER BY tablename""",
    """SELECT c.oid::regclass, relkind, pg_get_expr(relpartbound, c.oid), pg_get_partkeydef(c.oid), description FROM pg_class c
       LEFT JOIN pg_description ON objoid = c.oid AND classoid = 'pg_class'::regclass
       WHERE relnamespace = 'public'::regnamespace ORDER BY relname""",
    """SELECT oid, typname, typlen, typcategory, typelem, typarray, typsend, typinput = 'array_in'::regproc FROM pg_type
       WHERE oid IN (SELECT atttypid FROM pg_attribute WHERE attrelid = 'kinds'::regclass AND attnum > 0) ORDER BY 1""",
    "SELECT * FROM pg_timezone_names WHERE name IN ('UTC', 'Asia/Kolkata', 'Europe/Zurich', 'Australia/Sydney') ORDER BY 1",
    """SELECT datname, usename, application_name, state, query, backend_type, query_start = statement_timestamp() FROM pg_stat_activity
       WHERE pid = pg_backend_pid()""",
    "SELECT *, to_regclass('none'), to_regtype('hstore') FROM pg_indexes WHERE schemaname = current_schema",
]


def with_psycopg(server: Server, is_binary: bool) -> list[str]:
    seen, mark = [], "%b" if is_binary else "%t"
    with server.connect() as connection, connection.cursor(binary=is_binary) as cursor:
        for _ in range(10):
            seen += cursor.execute("SELECT * FROM kinds ORDER BY id")
            seen += [cursor.execute(f"SELECT {mark}", [value]).fetchone() for value in PARAMETERS]
        for microseconds in [122999, 123000, 123001]:
            moment = datetime(2026, 1, 31, 10, 0, 0, microseconds, UTC)
            seen.append(
                cursor.execute(f"SELECT id FROM kinds WHERE moment >= {mark}", [moment]).fetchall()
            )
        with connection.transaction(), connection.cursor("pages", binary=is_binary) as pages:
            pages.execute("SELECT * FROM orders WHERE id < %s ORDER BY id", [20])
            pages.scroll(3)
            seen += [pages.fetchmany(2), list(pages)]
        with connection.pipeline():
            cursors = [
                connection.execute("SELECT label FROM kinds WHERE id = %s", [key])
                for key in range(5)
            ]
        return [repr(it) for it in seen + [it.fetchall() for it in cursors]]


async def with_asyncpg(server: Server) -> list[str]:
    seen = []
    async with asyncpg.create_pool(server.url, min_size=1) as pool:
        for _ in range(10):
            seen += await pool.fetch(
                "SELECT * FROM kinds WHERE id = ANY($1) ORDER BY id", [1, 2, 3, 4]
            )
        async with pool.acquire() as connection, connection.transaction():
            seen += [
                row
                async for row in connection.cursor("SELECT * FROM orders ORDER BY id", prefetch=7)
            ]
    return list(map(repr, seen))


def with_sqlalchemy(server: Server, driver: str) -> list[str]:
    engine = sqlalchemy.create_engine(server.url.replace("postgresql", f"postgresql+{driver}"))
    inspector = sqlalchemy.inspect(engine)
    seen = [
        inspector.get_schema_names(),
        sorted(inspector.get_table_names()),
        inspector.get_view_names(),
        inspector.has_table("none"),
    ]
    seen += [
        *inspector.get_columns("kinds"),
        inspector.get_pk_constraint("kinds"),
        inspector.get_table_comment("kinds"),
    ]
    orders = sqlalchemy.Table("orders", sqlalchemy.MetaData(), autoload_with=engine).c
    totals = (
        sqlalchemy.select(orders.country, sqlalchemy.func.avg(orders.price))
        .group_by(orders.country)
        .order_by(orders.country)
    )
    for frame in [
        pd.read_sql_table("kinds", engine).sort_values("id"),
        pd.read_sql(totals.limit(2), engine),
    ]:
        seen += [frame.dtypes, frame.to_dict("records")]
    engine.dispose()
    return list(map(repr, seen))


def with_django(server: Server) -> str:
    project = folder()
    database = {
        "ENGINE": "django.db.backends.postgresql",
        "HOST": "127.0.0.1",
        "PORT": server.port,
        "USER": "ada",
        "NAME": "postgres",
    }
    (project / "settings.py").write_text(f"DATABASES = {{'default': {database}}}")
    return run(
        sys.executable, "-m", "django", "inspectdb", "--settings=settings", "kinds", cwd=project
    )


def with_jdbc(server: Server) -> str:
    url = f"jdbc:postgresql://127.0.0.1:{server.port}/postgres?user=ada"
    return run(
        "java", "-XX:TieredStopAtLevel=1", "-cp", PACKAGES / "libs/*", HERE / "Jdbc.java", url
    )


class Clients(Case):
    def test_psql(self) -> None:
        for command in [
            "dt",
            "d",
            "d kinds",
            "d+ kinds",
            "d kinds_pkey",
            "di",
            "dv",
            "dm",
            "ds",
            "df",
            "dT",
            "dD",
            "dp",
            "dn pg_cat*",
            "l postgres",
        ]:
            self.same(Server.psql, f"\\{command}", "SELECT 1")
        self.same(
            Server.psql,
            "\\set FETCH_COUNT 3",
            "TABLE kinds ORDER BY id",
            "\\copy (TABLE kinds ORDER BY id) TO STDOUT CSV HEADER",
        )

    def test_psycopg(self) -> None:
        for is_binary in [False, True]:
            self.same(with_psycopg, is_binary)

    def test_asyncpg(self) -> None:
        self.same(lambda server: asyncio.run(with_asyncpg(server)))

    def test_sqlalchemy_with_pandas(self) -> None:
        for driver in ["psycopg", "psycopg2"]:
            self.same(with_sqlalchemy, driver)

    def test_django(self) -> None:
        self.same(with_django)

    def test_jdbc(self) -> None:
        self.same(with_jdbc)

    def test_node(self) -> None:
        self.same(
            lambda server: run(
                "node",
                HERE / "node.js",
                server.url,
                env=os.environ | {"NODE_PATH": PACKAGES / "node_modules"},
            )
        )

    def test_catalog_queries(self) -> None:
        for query in CATALOG_QUERIES:
            self.same(Server.psql, query)


class Go(Case):
    def test_pgx(self) -> None:
        self.same(lambda server: run(PACKAGES / "pgx", server.url))
