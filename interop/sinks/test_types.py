"""Columns of every type go into every target, as tables and as events.

A target has equal values and fitting types, or its sink names the column that it cannot hold.
PostgreSQL keeps the original rows, and judges whether two values are equal.
The only option is `interval_ms`, without which lakes and files would wait a minute for each step.
"""

import json
import random
import re
import uuid
from abc import ABC, abstractmethod
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from decimal import Decimal

import psycopg
import pytest
import read_back
from psycopg import sql
from read_back import Reader

from suitekit.seeds import SEED
from suitekit.servers import Dev, Server
from suitekit.waiting import TIMEOUT_S, until

Columns = dict[str, str]
"""The type of each column, by its name."""

# The first value of each type suggests another type, or a narrower one.
VALUES = {
    "boolean": ["false", "true"],
    "smallint": ["0", "-32768", "32767"],
    "integer": ["1", "-2147483648", "2147483647"],
    "bigint": ["1", "9007199254740993", "9223372036854775807", "-9223372036854775808"],
    "real": ["2", "0.1", "3.4e38"],
    "double precision": ["20", "19.49", "1e-300", "1.7976931348623157e308"],
    "numeric": ["20", "19.49", "0.000033333333333", "-123456789012.345"],
    "numeric(12,2)": ["20", "19.49", "-9999999999.99"],
    "numeric(18,0)": ["1", "999999999999999999"],
    "text": ["2026-01-31", "call back", "", "007", "1e3", "null", " ü🙂 \\ \"x\" 'y'\n"],
    "varchar(9)": ["12", "12 b ", "true"],
    "bytea": ["\\x3132", "\\x00ff80", "\\x"],
    "date": ["1970-01-01", "1969-12-25", "0001-01-01", "9999-12-31"],
    "time": ["00:00:00", "00:00:02", "23:59:59.999999"],
    "timestamp(3)": ["2026-01-31 00:00", "1970-01-01 00:00:02.026", "1582-10-10 01:02:03.456"],
    "timestamptz(3)": ["2026-01-31 00:00Z", "1969-12-31 23:59:59.999Z", "2040-02-29 01:02:03.4+05"],
    "interval": ["01:00:00", "1 year 2 mons -3 days +00:00:04.000005", "1000:00:00"],
    "uuid": ["00000000-0000-0000-0000-000000000000", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"],
    "json": ['{"a": 1}', '{"a": "one"}', "[1, {}]"],
    "jsonb": ["5", '"5"', '{"a": [1.10, null, 12345678901234567890.5]}'],
    "bigint[]": ["{}", "{1}", "{9223372036854775807,NULL}"],
    "numeric[]": ["{20}", "{19.49,NULL}"],
    "text[]": ["{2026-01-31}", '{"call, back","NULL",NULL,""}'],
}

# The types that a target gives to columns. All others get that of `text`.
TARGET_TYPES = {
    read_back.Postgres: {kind: kind for kind in VALUES}
    | {
        "varchar(9)": "text",
        "time": "time without time zone",
        "timestamp": "timestamp without time zone",
        "timestamptz": "timestamp with time zone",
    },
    read_back.MariaDb: {
        "boolean": "tinyint(1)",
        "smallint": "smallint(6)",
        "integer": "int(11)",
        "bigint": "bigint(20)",
        "real": "double",
        "double precision": "double",
        "numeric": "decimal(65,30)",
        "numeric(12,2)": "decimal(12,2)",
        "numeric(18,0)": "decimal(18,0)",
        "text": "longtext",
        "bytea": "longblob",
        "date": "date",
        "time": "time(6)",
        "timestamp": "datetime(6)",
        "timestamptz": "datetime(6)",
        "uuid": "char(36)",
    },
    read_back.Sqlite: {
        **dict.fromkeys(["boolean", "smallint", "integer", "bigint", "numeric(18,0)"], "INTEGER"),
        **dict.fromkeys(["real", "double precision", "numeric", "numeric(12,2)"], "REAL"),
        "text": "TEXT",
        "bytea": "BLOB",
    },
    read_back.Iceberg: {
        **{kind: kind for kind in ["boolean", "date", "time", "timestamp", "timestamptz"]},
        "smallint": "int",
        "integer": "int",
        "bigint": "long",
        "real": "float",
        "double precision": "double",
        "numeric": "decimal(38, 20)",
        "numeric(12,2)": "decimal(12, 2)",
        "numeric(18,0)": "decimal(18, 0)",
        "text": "string",
        "bytea": "binary",
        "bigint[]": "list<long>",
        "numeric[]": "list<decimal(38, 20)>",
        "text[]": "list<string>",
    },
    read_back.Parquet: {
        "boolean": "bool",
        "smallint": "int32",
        "integer": "int32",
        "bigint": "int64",
        "real": "float",
        "double precision": "double",
        "numeric": "decimal128(38, 20)",
        "numeric(12,2)": "decimal128(12, 2)",
        "numeric(18,0)": "decimal128(18, 0)",
        "text": "string",
        "bytea": "binary",
        "date": "date32[day]",
        "time": "time64[us]",
        "timestamp": "timestamp[us]",
        "timestamptz": "timestamp[us, tz=UTC]",
        "bigint[]": "list<int64>",
        "numeric[]": "list<decimal128(38, 20)>",
        "text[]": "list<string>",
    },
    read_back.OpenSearch: {
        **dict.fromkeys(["smallint", "integer"], "integer"),
        **dict.fromkeys(["bigint", "bigint[]"], "long"),
        **dict.fromkeys([kind for kind in VALUES if kind.startswith("numeric")], "double"),
        **dict.fromkeys(["date", "timestamp", "timestamptz"], "date"),
        "boolean": "boolean",
        "real": "float",
        "double precision": "double",
        "text": "text",
        "bytea": "binary",
    },
    read_back.MongoDb: {
        **dict.fromkeys(["smallint", "integer"], "int"),
        **dict.fromkeys(["real", "double precision"], "float"),
        **dict.fromkeys(["numeric", "numeric(12,2)", "numeric(18,0)"], "Decimal128"),
        **dict.fromkeys(["date", "timestamp", "timestamptz"], "DatetimeMS"),
        **dict.fromkeys(["bigint[]", "numeric[]", "text[]"], "list"),
        "boolean": "bool",
        "bigint": "Int64",
        "text": "str",
        "bytea": "bytes",
    },
    read_back.Snowflake: {
        **dict.fromkeys(["smallint", "integer", "bigint", "numeric(18,0)"], "NUMBER(38,0)"),
        **dict.fromkeys(["real", "double precision"], "FLOAT"),
        **dict.fromkeys(["bigint[]", "numeric[]", "text[]"], "VARIANT"),
        "boolean": "BOOLEAN",
        "numeric": "NUMBER(38,20)",
        "numeric(12,2)": "NUMBER(38,2)",
        "text": "VARCHAR",
        "date": "DATE",
        "time": "TIME",
        "timestamp": "TIMESTAMP_NTZ",
        "timestamptz": "TIMESTAMP_LTZ",
    },
    read_back.Firestore: {
        **dict.fromkeys(["smallint", "integer", "bigint"], "integerValue"),
        **dict.fromkeys(["real", "double precision"], "doubleValue"),
        **dict.fromkeys(["timestamp", "timestamptz"], "timestampValue"),
        **dict.fromkeys(["bigint[]", "numeric[]", "text[]"], "arrayValue"),
        "boolean": "booleanValue",
        "text": "stringValue",
        "bytea": "bytesValue",
    },
    read_back.Firebase: {
        **dict.fromkeys(["smallint", "integer"], "int"),
        **dict.fromkeys(["real", "double precision"], "float"),
        **dict.fromkeys(["bigint[]", "numeric[]", "text[]"], "list"),
        "boolean": "bool",
        "bigint": "int|str",
        "text": "str",
    },
}

# Values that some targets cannot hold. Each has a column of its own.
EXTREMES = {
    "many_digits": ("numeric(20,4)", "1234567890123456.7891"),
    "huge_number": ("numeric", "1234567890" * 3 + "1"),
    "long_fraction": ("numeric", "0." + "1234567" * 5),
    "wide_decimal": ("numeric(50,10)", "123456789" * 4 + ".0123456789"),
    "long_element": ("numeric[]", "{0." + "1234567" * 5 + "}"),
    "not_a_number": ("double precision", "NaN"),
    "endless_real": ("real", "-Infinity"),
    "endless_date": ("date", "infinity"),
    "endless_past": ("timestamp(3)", "-infinity"),
    "ancient_date": ("date", "0044-03-15 BC"),
    "distant_date": ("date", "12345-01-01"),
    "end_of_day": ("time", "24:00:00"),
    "with_micros": ("timestamptz", "2026-01-31 01:02:03.456789Z"),
    "local_micros": ("timestamp", "2026-01-31 01:02:03.000001"),
    "long_text": ("text", "é" * 40_000),
    "long_bytes": ("bytea", "\\x" + "00ff" * 35_000),
}

# The extremes that a target may refuse. It must hold all others.
LONG_DECIMALS = {"long_fraction", "long_element"}
NO_NUMBERS = {"not_a_number", "endless_real"}
ENDLESS_TIMES = {"endless_date", "endless_past"}
FAR_DATES = {"ancient_date", "distant_date"}
BEYOND_COLUMNS = LONG_DECIMALS | ENDLESS_TIMES | FAR_DATES | {"huge_number", "end_of_day"}
REFUSALS = {
    read_back.Postgres: set(),
    read_back.MariaDb: NO_NUMBERS | FAR_DATES | {"long_fraction", "endless_date"},
    read_back.Sqlite: NO_NUMBERS | {"many_digits", "huge_number", "long_fraction", "wide_decimal"},
    read_back.Iceberg: BEYOND_COLUMNS | {"wide_decimal"},
    read_back.Parquet: BEYOND_COLUMNS,
    read_back.OpenSearch: NO_NUMBERS | ENDLESS_TIMES,
    read_back.MongoDb: LONG_DECIMALS | {"wide_decimal", "with_micros", "local_micros"},
    read_back.Snowflake: BEYOND_COLUMNS,
    read_back.Firestore: FAR_DATES,
    read_back.Firebase: set(),
}

# It leaves room for random values after the longest list of `VALUES`.
ROWS_PER_ROUND = 10

every_target = pytest.mark.parametrize("kind", TARGET_TYPES, ids=lambda kind: kind.__name__)


def random_value(kind: str, dice: random.Random) -> str:
    """Returns a value that every target holds."""
    moment = datetime(1900, 1, 1, tzinfo=UTC) + timedelta(milliseconds=dice.randrange(6 * 10**12))
    match kind:
        case "smallint" | "integer" | "bigint":
            bits = {"smallint": 15, "integer": 31, "bigint": 63}[kind]
            return str(dice.randrange(-(2**bits), 2**bits))
        case "real" | "double precision":
            return str(dice.uniform(-1, 1) * 10 ** dice.randint(-30, 30))
        case "numeric":
            return f"{Decimal(dice.randrange(-(10**15), 10**15)).scaleb(-dice.randint(0, 15)):f}"
        case "numeric(12,2)":
            return str(Decimal(dice.randrange(-(10**12) + 1, 10**12)).scaleb(-2))
        case "text":
            return "".join(dice.choices("a1 é🙂\\\"'\t,{%", k=dice.randrange(300)))
        case "bytea":
            return "\\x" + dice.randbytes(dice.randrange(50)).hex()
        case "date" | "timestamp(3)" | "timestamptz(3)":
            return str(moment)
        case "time":
            return str(moment.time())
        case "uuid":
            return str(uuid.UUID(bytes=dice.randbytes(16)))
    return dice.choice(VALUES[kind])


def literal(value: object) -> str | None:
    """Returns a client's value as a text for PostgreSQL."""
    match value:
        case None:
            return None
        case bytes():
            return "\\x" + value.hex()
        case list():
            items = [literal(item) for item in value]
            texts = ["NULL" if it is None else json.dumps(it, ensure_ascii=False) for it in items]
            return "{" + ",".join(texts) + "}"
    return str(value)


def declarations(columns: Columns) -> str:
    return ", ".join(f"{name} {kind}" for name, kind in columns.items())


def addition(table: str, columns: Columns) -> str:
    additions = ", ".join(f"ADD {name} {kind}" for name, kind in columns.items())
    return f"ALTER TABLE {table} {additions}"


class Input(ABC):
    """What the sinks read. A table of the same name in PostgreSQL has the same rows."""

    def __init__(self, dev: Dev, judge: Server, subject: str) -> None:
        self.dev = dev
        self.judge = judge
        self.name = f"{subject}_{type(self).__name__.lower()}"
        self.columns: Columns = {}
        self.next_id = 0
        self.sinks: dict[str, str] = {}

        judge.query(f"CREATE TABLE {self.name} (id int PRIMARY KEY)")

    @abstractmethod
    def declare(self, added: Columns) -> None:
        """Gives the new columns to the input in Mainstem, and to its sinks."""

    @abstractmethod
    def send(self, insert: str, row_id: int) -> None:
        """Writes the row that this statement has added to the original."""

    def rejections(self, sink: str) -> list[str]:
        return []

    def add_columns(self, added: Columns) -> None:
        self.judge.query(addition(self.name, added))
        self.columns |= added
        self.declare(added)

    def insert(self, values: dict[str, str | None]) -> None:
        row = {"id": self.next_id} | values
        literals = ", ".join(sql.quote(it) for it in row.values())
        statement = f"INSERT INTO {self.name} ({', '.join(row)}) VALUES ({literals})"
        self.judge.query(statement)
        self.send(statement, self.next_id)
        self.next_id += 1

    def create_sink(self, sink: str, reader: Reader, relation: str) -> None:
        into = f"{reader.into.removesuffix(')')}, table = '{sink}')"
        definition = f"SINK {sink} FROM {relation} INTO {into}"
        self.dev.query(f"CREATE {definition}")
        self.sinks[sink] = definition

    def drop_sink(self, sink: str) -> None:
        del self.sinks[sink]
        self.dev.query(f"DROP SINK {sink} DELETE TOPIC")

    def status(self, sink: str) -> str:
        return " ".join(row[-1] or "" for row in self.dev.query(f"SHOW SINK {sink}"))

    def flush(self, sink: str) -> list[str]:
        """Waits for the target. Returns why the sink has stopped, or has rejected events."""
        with self.dev.connect() as connection:
            connection.execute(f"SET statement_timeout = '{TIMEOUT_S}s'")
            try:
                connection.execute(f"FLUSH {sink}")
            except psycopg.errors.QueryCanceled as error:
                raise AssertionError(f"{sink} hangs: {self.status(sink)}") from error
            except psycopg.Error as error:
                return [until(f"{sink} says why: {error}", lambda: self.status(sink).strip())]
        return self.rejections(sink)

    def differences(self, reader: Reader, table: str, columns: Columns) -> list[str]:
        """Describes each value of these columns that the target has changed or lacks."""
        found = sorted(reader.rows(table), key=lambda row: int(row["id"]))
        assert [int(row["id"]) for row in found] == list(range(self.next_id))

        differences = []
        with self.judge.connect() as connection:
            for name, kind in columns.items():
                values = [row.get(name) for row in found]
                if kind == "bytea":
                    values = [reader.read_bytes(it) if isinstance(it, str) else it for it in values]

                # A cast must not round, and `1 mon` must differ from `30 days`.
                exact = re.sub(r"\(.*\)", "", kind)
                exact = {"json": "jsonb", "interval": "text"}.get(exact, exact)
                query = f"""SELECT {name}::text, found FROM {self.name}
                    JOIN unnest(%s::text[]) WITH ORDINALITY t (found, place) ON place = id + 1
                    WHERE {name}::{exact} IS DISTINCT FROM found::{exact}"""
                for sent, arrived in connection.execute(query, [[literal(it) for it in values]]):
                    differences.append(f"{name}: {sent!r:.80} became {arrived!r:.80}")
        return differences


class Table(Input):
    def declare(self, added: Columns) -> None:
        if added == self.columns:
            self.dev.query(f"CREATE TABLE {self.name} (id int PRIMARY KEY, {declarations(added)})")
        else:
            self.dev.query(addition(self.name, added))

    def send(self, insert: str, row_id: int) -> None:
        self.dev.query(insert)


class Events(Input):
    def __init__(self, dev: Dev, judge: Server, subject: str) -> None:
        super().__init__(dev, judge, subject)
        dev.command("topic", "create", self.name)

    def declare(self, added: Columns) -> None:
        columns = declarations(self.columns)
        self.dev.query(f"CREATE OR REPLACE SOURCE {self.name} (id int, {columns}) FROM KAFKA")
        for definition in self.sinks.values():
            self.dev.query(f"CREATE OR REPLACE {definition}")

    def send(self, insert: str, row_id: int) -> None:
        query = f"SELECT row_to_json(t)::text FROM {self.name} t WHERE id = {row_id}"
        self.dev.produce(self.name, self.judge.query(query)[0])

    def rejections(self, sink: str) -> list[str]:
        return [row[3] for row in self.dev.query(f"SHOW REJECTED ROWS FROM {sink}")]


@pytest.fixture(scope="module")
def targets() -> Iterator[dict[type[Reader], Reader]]:
    with ExitStack() as stack:
        started = {}
        for kind in TARGET_TYPES:
            started[kind] = kind()
            stack.callback(started[kind].stop)
        yield started


def sink_name(source: Input, kind: type[Reader]) -> str:
    return f"{source.name}_{kind.__name__.lower()}"


def plan_columns(prefix: str, dice: random.Random) -> tuple[Columns, dict[str, list[str | None]]]:
    """Returns two columns of each type, and their values. One of the two begins with NULL."""
    columns = {}
    values = {}
    for kind in dice.sample(list(VALUES), len(VALUES)):
        first, *others = VALUES[kind]
        name = prefix + re.sub(r"\W+", "_", kind.replace("[]", " array")).rstrip("_")
        for column, start in [(name, [first]), (f"{name}_null", [None, first])]:
            columns[column] = kind
            values[column] = start + dice.sample(others, len(others))
    return columns, values


@pytest.fixture(scope="module", params=[Table, Events])
def delivered(request, dev, postgres, targets) -> Iterator[Input]:
    """An input that all targets have followed, through its first and its later columns."""
    dice = random.Random(SEED)
    source = request.param(dev, postgres, "typed")

    def flush_all() -> None:
        # The test of each target reports a stop, so that one hides no other.
        for sink in source.sinks:
            source.flush(sink)

    for prefix in ["early_", "later_"]:
        columns, planned = plan_columns(prefix, dice)
        source.add_columns(columns)

        for step in range(ROWS_PER_ROUND):
            row = {name: random_value(kind, dice) for name, kind in source.columns.items()}
            source.insert(row | {name: it[step] for name, it in planned.items() if step < len(it)})

            if not source.sinks:
                for kind, reader in targets.items():
                    source.create_sink(sink_name(source, kind), reader, source.name)
            # The misleading values arrive alone: NULL, and then the first of each type.
            if step < 2:
                flush_all()
        flush_all()

    yield source
    for sink in list(source.sinks):
        source.drop_sink(sink)


@every_target
def test_a_target_has_equal_values_and_fitting_types(delivered, targets, kind):
    sink = sink_name(delivered, kind)
    assert delivered.flush(sink) == []
    assert delivered.differences(targets[kind], sink, delivered.columns) == []

    types = TARGET_TYPES[kind]
    # No target declares the places of a timestamp, which are three for the sake of MongoDB.
    kinds = {name: it.removesuffix("(3)") for name, it in delivered.columns.items()}
    expected = {name: types.get(it, types["text"]) for name, it in kinds.items()}
    found = targets[kind].types(sink)
    assert {name: found.get(name) for name in expected} == expected


def deliver_columns(source: Input, reader: Reader, sink: str, columns: Columns) -> str:
    """Checks that these columns arrive, or returns why their sink is refused or stops."""
    try:
        source.create_sink(sink, reader, f"(SELECT id, {', '.join(columns)} FROM {source.name})")
    except psycopg.Error as error:
        return str(error)

    try:
        if not (reasons := " ".join(source.flush(sink))):
            assert source.differences(reader, sink, columns) == []
        return reasons
    finally:
        source.drop_sink(sink)


def deliver_extremes(source: Input, reader: Reader) -> set[str]:
    """Sends all columns, then those that the sink has not named, and so on. Returns the named."""
    refused: set[str] = set()
    while True:
        columns = {name: kind for name, kind in source.columns.items() if name not in refused}
        sink = f"{sink_name(source, type(reader))}{len(refused)}"
        if not (reasons := deliver_columns(source, reader, sink, columns)):
            return refused

        named = {name for name in columns if name in reasons}
        assert named, f"the sink names no column: {reasons}"
        refused |= named


@pytest.fixture(scope="module", params=[Table, Events])
def refusals(request, dev, postgres, targets) -> dict[type[Reader], Future[set[str]]]:
    source = request.param(dev, postgres, "extreme")
    source.add_columns({name: kind for name, (kind, _) in EXTREMES.items()})
    for name in random.Random(SEED).sample(list(EXTREMES), len(EXTREMES)):
        source.insert({name: EXTREMES[name][1]})

    with ThreadPoolExecutor(len(targets)) as pool:
        return {kind: pool.submit(deliver_extremes, source, it) for kind, it in targets.items()}


@every_target
def test_an_extreme_value_arrives_or_its_column_is_named(refusals, kind):
    assert refusals[kind].result() <= REFUSALS[kind]
