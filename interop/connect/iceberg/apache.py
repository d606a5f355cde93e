"""Runs Apache's sink and its transformations beside ours, with the same records and settings."""

import os
import subprocess
from contextlib import AbstractContextManager
from pathlib import Path

from pyiceberg.schema import index_by_name
from pyiceberg.table import StaticTable
from readers import plain
from servers import JAVA, Settings
from stage import Stage

from suitekit.ports import free_port
from suitekit.processes import running
from suitekit.services import write_settings
from suitekit.waiting import until

OURS = [os.environ["MAINSTEM_BINARY"], "connect", "run"]
CLASSES = os.pathsep.join([os.environ["CONNECT_CLASSES"], os.environ["ICEBERG_CLASSES"]])
MAIN = ["-cp", CLASSES, "org.apache.kafka.connect.cli.ConnectStandalone"]
APACHE = ["java", "-Xms256m", "-Xmx2g", *MAIN]
JSON = "org.apache.kafka.connect.json.JsonConverter"
STRING = "org.apache.kafka.connect.storage.StringConverter"
Fields = dict[str, object]


def standalone(
    stage: Stage, folder: Path, command: list[str], sinks: list[Settings]
) -> AbstractContextManager[subprocess.Popen[str]]:
    """Starts a worker whose warehouse is its folder."""
    worker = {
        "bootstrap.servers": stage.address,
        "listeners": f"http://127.0.0.1:{free_port()}",
        "offset.storage.file.filename": "offsets",
        "plugin.discovery": "service_load",
        # Without records, Apache's task reads its control topic only this often.
        "offset.flush.interval.ms": "500",
        "key.converter": STRING,
        "value.converter": JSON,
        "value.converter.schemas.enable": "false",
    }
    common = {
        "connector.class": "org.apache.iceberg.connect.IcebergSinkConnector",
        "iceberg.catalog.type": "hadoop",
        "iceberg.catalog.warehouse": f"file://{folder}",
        "iceberg.tables.auto-create-enabled": "true",
    }
    files = {
        f"{index}.properties": it
        for index, it in enumerate([worker, *(common | sink for sink in sinks)])
    }
    folder.mkdir()
    for name, settings in files.items():
        write_settings(folder / name, settings)
    return running([*command, *files], folder)


def transforms(**chain: Settings) -> Settings:
    settings = {"transforms": ",".join(chain)}
    for name, own in chain.items():
        kind = {"type": f"org.apache.iceberg.connect.transforms.{name}"}
        settings |= {f"transforms.{name}.{key}": value for key, value in (kind | own).items()}
    return settings


def struct(**fields: str | Fields) -> Fields:
    parts = [
        {"field": name} | ({"type": it} if isinstance(it, str) else it)
        for name, it in fields.items()
    ]
    return {"type": "struct", "optional": True, "fields": parts}


def logical(kind: str, name: str, **parameters: str) -> Fields:
    return {
        "type": kind,
        "name": f"org.apache.kafka.connect.data.{name}",
        "version": 1,
        "parameters": parameters,
    }


ROW = struct(
    id="int16",
    price=logical("bytes", "Decimal", scale="2"),
    day=logical("int32", "Date"),
    clock=logical("int32", "Time"),
    at=logical("int64", "Timestamp"),
    ratio="float",
    absent=struct(deep="string"),
    token={"type": "string", "name": "uuid"},
    labels={"type": "map", "keys": {"type": "string"}, "values": struct(n="int64")},
)
VALUES = {
    "price": "/zg=",
    "day": -3,
    "clock": 1001,
    "at": -1,
    "ratio": 0.1,
    "labels": {"a": {"n": 1}},
    "token": "00112233-4455-6677-8899-aabbccddeeff",
}
ENVELOPE = struct(
    before=ROW, after=ROW, op="string", ts_ms="int64", source=struct(db="string", table="string")
)
EVENTS = [
    {
        "before" if op == "d" else "after": VALUES | {"id": index},
        "op": op,
        "ts_ms": 5,
        "source": {"db": "d", "table": "t"},
    }
    for index, op in enumerate("crud")
]
DOCUMENT = {
    "id": 1,
    "long": 2**40,
    "huge": 2**70,
    "half": 0.5,
    "null": None,
    "none": [],
    "empty": {},
    "mixed": [1, "a", None, 1e20],
    "lists": [[1], [2]],
    "unlike": [[1], ["a"]],
    "objects": [{"a": 1}],
    "object": {"a": {"b": [True, "é😀"]}, "c": None},
}
DMS = {"timestamp": "2020-01-01T00:00:00Z", "schema-name": "s", "table-name": "t"}
COPY = {"source.field": "id", "target.field": "copy"}
# All instances of Apache's class share their settings.
METADATA = {"external_field": "site,a"}
CASES = {
    "typed": (
        [{"schema": ENVELOPE, "payload": it} for it in EVENTS],
        transforms(
            DebeziumTransform={"cdc.target.pattern": "x.{db}_{table}"},
            CopyValue=COPY,
            KafkaMetadataTransform=METADATA,
        )
        | {
            "value.converter": JSON,
            "iceberg.tables.default-partition-by": "hours(at),truncate(price,7),bucket(day,9),month(_cdc.ts)",
        },
    ),
    "plain": (
        EVENTS,
        transforms(DebeziumTransform={}, CopyValue=COPY, KafkaMetadataTransform=METADATA)
        | {"key.converter": JSON, "key.converter.schemas.enable": "false"},
    ),
    "dms": (
        [
            {
                "data": {"id": index, f"odd name-{op}": {"a": [0.5]}, "empty": {}},
                "metadata": DMS | {"operation": op},
            }
            for index, op in enumerate(["load", "update", "delete"])
        ],
        transforms(DmsTransform={}),
    ),
    "maps": ([DOCUMENT], transforms(JsonToMapTransform={}) | {"value.converter": STRING}),
    "root": (
        [DOCUMENT],
        transforms(JsonToMapTransform={"json.root": "true"}) | {"value.converter": STRING},
    ),
}


def describe(folder: Path) -> Fields:
    """Returns what must be the same in both tables. The order of columns, and their ids, may differ."""
    newest = max(
        folder.glob("metadata/v*.metadata.json"),
        key=lambda it: (len(it.name), it.name),
        default=None,
    )
    if not newest:
        return {"rows": []}
    table = StaticTable.from_metadata(str(newest))
    fields = {name: table.schema().find_field(name) for name in index_by_name(table.schema())}
    return {
        "rows": sorted(plain(table.scan().to_arrow().to_pylist()), key=lambda row: row.get("id")),
        "columns": {
            name: (it.required, it.field_type.is_primitive and it.field_type)
            for name, it in fields.items()
        },
        "spec": [(it.name, it.transform) for it in table.spec().fields],
        "partitions": {repr(it.file.partition) for it in table.scan().plan_files()},
    }


def both_sinks_write_the_same_tables(stage: Stage) -> None:
    for name, (values, _) in CASES.items():
        stage.produce(name, values)
    common = {
        "iceberg.tables.evolve-schema-enabled": "true",
        "iceberg.control.commit.interval-ms": "2000",
        "iceberg.control.commit.timeout-ms": "2000",
    }
    for side, command in [("ours", OURS), ("apache", [*JAVA, *MAIN])]:
        sinks = [
            common
            | own
            | {"name": f"{side}-{name}", "topics": name, "iceberg.tables": f"db.{name}"}
            for name, (_, own) in CASES.items()
        ]
        with standalone(stage, stage.folder / side, command, sinks):
            for name, (values, _) in CASES.items():
                table = stage.folder / side / "db" / name
                until(
                    str(table),
                    lambda table=table, values=values: len(describe(table)["rows"]) >= len(values),
                )
    for name in CASES:
        ours, theirs = (describe(stage.folder / side / "db" / name) for side in ("ours", "apache"))
        for part, wanted in theirs.items():
            assert ours[part] == wanted, (
                f"the {part} of {name} are\n{ours[part]}, and not\n{wanted}"
            )
