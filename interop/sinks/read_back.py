"""Every kind of target, with the values and the column types that its own client finds.

A reader returns each value in a form whose text PostgreSQL can read.
"""

import base64
import json
import os
import signal
from abc import ABC, abstractmethod
from datetime import datetime, timedelta
from decimal import Decimal
from typing import Any

import pyarrow
import pymongo
import services
import targets
from bson import DatetimeMS
from pyarrow import parquet
from sinks import Record, replay

from suitekit.ports import free_port
from suitekit.processes import run
from suitekit.servers import folder
from suitekit.services import PortService
from suitekit.web import fetch

JULIAN_DAY_OF_1970 = 2_440_588
MILLIS_PER_DAY = 86_400_000


class Reader(ABC):
    into: str
    """What follows INTO in the statement."""

    @abstractmethod
    def types(self, table: str) -> dict[str, str]:
        """Returns the type of each column, in the target's words."""

    @abstractmethod
    def rows(self, table: str) -> list[Record]: ...

    def read_bytes(self, text: str) -> bytes:
        """Decodes bytes that the client has returned as text."""
        return bytes.fromhex(text.removeprefix("\\x"))

    def stop(self) -> None:
        """Stops its server, if it has one."""


def instant(millis: int) -> str:
    """Returns a time since 1970 with a Julian day, because Python has only the years 1 to 9999."""
    days, rest = divmod(millis, MILLIS_PER_DAY)
    return f"J{JULIAN_DAY_OF_1970 + days} {timedelta(milliseconds=rest)}"


def latest(rows: list[Record]) -> list[Record]:
    """Replays the changes of a table. Other events stay as they are."""
    return replay(rows, "id") if rows and "_sequence" in rows[0] else rows


def types_of_values(documents: list[dict[str, str]]) -> dict[str, str]:
    """Joins the types that each field has in the documents, as in `int|str`."""
    names = {name for document in documents for name in document}
    return {name: "|".join(sorted({it[name] for it in documents if name in it})) for name in names}


def python_types(documents: list[Record]) -> dict[str, str]:
    return types_of_values(
        [{k: type(v).__name__ for k, v in it.items() if v is not None} for it in documents]
    )


def arrow_rows(table: pyarrow.Table) -> list[Record]:
    columns = {}
    for name, column in zip(table.column_names, table.columns, strict=True):
        if column.type == pyarrow.date32():
            days = column.cast(pyarrow.int32()).to_pylist()
            columns[name] = [None if it is None else instant(it * MILLIS_PER_DAY) for it in days]
        else:
            columns[name] = column.to_pylist()
    return [dict(zip(columns, row, strict=True)) for row in zip(*columns.values(), strict=True)]


class Postgres(targets.Postgres, Reader):
    def types(self, table: str) -> dict[str, str]:
        columns = self.server.query(
            "SELECT attname, format_type(atttypid, atttypmod) FROM pg_attribute "
            f"WHERE attrelid = '{table}'::regclass AND attnum > 0 AND NOT attisdropped"
        )
        return dict(columns)

    def rows(self, table: str) -> list[Record]:
        columns = ", ".join(f"{name}::text" for name in self.types(table))
        return self.query(f"SELECT {columns} FROM {table}")


class MariaDb(targets.MariaDb, Reader):
    def types(self, table: str) -> dict[str, str]:
        return {it["Field"]: it["Type"] for it in self.query(f"SHOW COLUMNS FROM {table}")}

    def rows(self, table: str) -> list[Record]:
        # The client's XML has no bytes, and does not tell an empty text from NULL.
        members = []
        for name, kind in self.types(table).items():
            value = f"hex({name})" if "blob" in kind else f"concat({name})"
            members.append(f"'{name}', {value}")

        found = self.query(f"SELECT json_object({', '.join(members)}) AS doc FROM {table}")
        zero_date = "0000-00-00 00:00:00.000000"
        return [json.loads(it["doc"].replace(zero_date, "-infinity")) for it in found]


class Sqlite(targets.Sqlite, Reader):
    def types(self, table: str) -> dict[str, str]:
        return {it["name"]: it["type"] for it in self.query(f"PRAGMA table_info({table})")}

    def rows(self, table: str) -> list[Record]:
        return self.read(table)


class Iceberg(targets.Iceberg, Reader):
    def types(self, table: str) -> dict[str, str]:
        return {it.name: str(it.field_type) for it in self.table(table).schema().fields}

    def rows(self, table: str) -> list[Record]:
        return arrow_rows(self.table(table).scan().to_arrow())


class Parquet(Reader):
    def __init__(self) -> None:
        self.home = folder()
        self.into = f"FILES (url = '{self.home}', format = 'parquet', interval_ms = 200)"

    def files(self, table: str) -> list[pyarrow.Table]:
        return [parquet.ParquetFile(it).read() for it in (self.home / table).rglob("*.parquet")]

    def types(self, table: str) -> dict[str, str]:
        def name(kind: pyarrow.DataType) -> str:
            return f"list<{kind.value_type}>" if pyarrow.types.is_list(kind) else str(kind)

        schemas = [file.schema for file in self.files(table)]
        return types_of_values([{it.name: name(it.type) for it in fields} for fields in schemas])

    def rows(self, table: str) -> list[Record]:
        return latest([row for file in self.files(table) for row in arrow_rows(file)])


class OpenSearch(Reader):
    def __init__(self) -> None:
        self.url = os.environ["OPENSEARCH_URL"]
        self.into = f"OPENSEARCH (url = '{self.url}')"

    def types(self, table: str) -> dict[str, str]:
        mapping = json.loads(fetch(f"{self.url}/{table}/_mapping"))[table]["mappings"]
        return {name: field["type"] for name, field in mapping["properties"].items()}

    def rows(self, table: str) -> list[Record]:
        types = self.types(table)
        # `_source` only repeats what was sent, so dates come from the index itself.
        dates = [it for it in types if types[it] == "date"]
        wanted = [{"field": it, "format": "epoch_millis"} for it in dates]
        wanted.append({"field": "*.nanos", "format": "strict_date_optional_time_nanos"})
        fetch(f"{self.url}/{table}/_refresh", method="POST")
        found = fetch(f"{self.url}/{table}/_search", {"size": 1000, "docvalue_fields": wanted})

        rows = []
        for hit in json.loads(found, parse_float=Decimal)["hits"]["hits"]:
            row = hit["_source"]
            fields = hit.get("fields", {})
            for name in dates:
                if exact := fields.get(f"{name}.nanos"):
                    row[name] = exact[0]
                elif millis := fields.get(name):
                    row[name] = instant(int(millis[0]))
            rows.append(row)
        return rows

    def read_bytes(self, text: str) -> bytes:
        return base64.b64decode(text)


class MongoDb(PortService, Reader):
    stop_signal = signal.SIGTERM

    def __init__(self) -> None:
        home = folder()
        port = free_port()
        command = [os.environ["MONGOD"], f"--dbpath={home}", f"--port={port}", "--nounixsocket"]
        super().__init__(port, command, home / "log")
        self.start()

        self.url = f"mongodb://127.0.0.1:{port}"
        self.into = f"MONGODB (url = '{self.url}', database = 'shop')"

    def documents(self, table: str) -> list[Record]:
        with pymongo.MongoClient(self.url, datetime_conversion="DATETIME_MS") as client:
            return list(client.shop[table].find())

    def types(self, table: str) -> dict[str, str]:
        return python_types(self.documents(table))

    def rows(self, table: str) -> list[Record]:
        return [
            {k: instant(int(v)) if isinstance(v, DatetimeMS) else v for k, v in it.items()}
            for it in self.documents(table)
        ]


class StandIn[S: services.Service](Reader):
    service: S

    def stop(self) -> None:
        self.service.__exit__()


class Snowflake(StandIn[services.Snowflake]):
    def __init__(self) -> None:
        self.service = services.Snowflake()
        key = run("openssl", "genpkey", "-algorithm", "RSA")
        login = f"url = '{self.service.url}', user = 'ada', private_key = '{key}'"
        self.into = f"SNOWFLAKE ({login}, database = 'd', schema = 's')"

    def types(self, table: str) -> dict[str, str]:
        return {name.lower(): kind for name, kind in self.service.columns[table.upper()].items()}

    def rows(self, table: str) -> list[Record]:
        rows = [{k.lower(): v for k, v in it.items()} for it in self.service.tables[table.upper()]]
        return latest(rows)


class Firestore(StandIn[services.Firestore]):
    def __init__(self) -> None:
        self.service = services.Firestore()
        self.into = f"FIRESTORE (url = '{self.service.url}', project = 'shop')"

    def documents(self, table: str) -> list[Record]:
        return [it for path, it in self.service.documents.items() if f"/documents/{table}/" in path]

    def types(self, table: str) -> dict[str, str]:
        return types_of_values(
            [
                {name: kind for name, [kind] in it.items() if kind != "nullValue"}
                for it in self.documents(table)
            ]
        )

    def rows(self, table: str) -> list[Record]:
        return [{k: self.decode(v) for k, v in it.items()} for it in self.documents(table)]

    def decode(self, field: dict[str, Any]) -> object:
        [(kind, value)] = field.items()
        match kind:
            case "nullValue":
                return None
            case "bytesValue":
                return base64.b64decode(value)
            case "timestampValue":
                return datetime.fromisoformat(value)
            case "arrayValue":
                return [self.decode(it) for it in value.get("values", [])]
        return value


class Firebase(StandIn[services.Realtime]):
    def __init__(self) -> None:
        self.service = services.Realtime()
        self.into = f"FIREBASE (url = '{self.service.url}/shop')"

    def documents(self, table: str) -> list[Record]:
        found = [it for path, it in self.service.documents.items() if path.startswith(f"{table}/")]
        # The service stores every number as a double.
        return json.loads(json.dumps(found), parse_int=lambda digits: int(float(digits)))

    def types(self, table: str) -> dict[str, str]:
        types = python_types(self.documents(table))
        return {k: v.replace("float|int", "float") for k, v in types.items()}

    def rows(self, table: str) -> list[Record]:
        return self.documents(table)

    def read_bytes(self, text: str) -> bytes:
        return base64.b64decode(text)
