"""The sink in a table that pyiceberg has created, and goes on changing."""

import json
import os
import subprocess

import pyarrow
from catalogs import FlakyCatalog
from confluent_kafka import Producer
from pyarrow import parquet
from pyiceberg.catalog.rest import RestCatalog
from pyiceberg.table.sorting import NullOrder
from pyiceberg.transforms import IdentityTransform, TruncateTransform
from readers import ids, rows
from stage import Stage

from suitekit.waiting import TIMEOUT_S, until, until_matches

MONTH_MS = 30 * 24 * 3_600_000


class SteadyCatalog(FlakyCatalog):
    def commit(self, body: dict[str, object]) -> int:
        before = self.commits
        super().commit(body)
        return 200 if self.commits > before else 409

    def backdate(self) -> None:
        snapshots = [
            it.model_copy(update={"timestamp_ms": it.timestamp_ms - MONTH_MS})
            for it in self.metadata.snapshots
        ]
        self.metadata = self.metadata.model_copy(update={"snapshots": snapshots})


def an_imported_table_keeps_its_history_and_is_loaded_again(stage: Stage) -> None:
    server = SteadyCatalog(f"file://{stage.folder}/guest")
    catalog = RestCatalog("owner", uri=server.url, token="reader")
    imported = pyarrow.table({"id": [1, 2]})
    parquet.write_table(imported, stage.folder / "imported.parquet")
    table = catalog.create_table("kafka.guest", imported.schema)
    table.add_files([str(stage.folder / "imported.parquet")])
    first_snapshot = table.current_snapshot().snapshot_id
    server.backdate()

    stage.create_topic("guest", 1)
    stage.produce("guest", [{"id": 2}, {"id": 3}])
    settings = {"iceberg.catalog.token": "reader", "iceberg.tables.default-id-columns": "id"}
    stage.make_table("guest", ["--format=json", "--upsert", "--catalog", server.url], settings)
    until("upserts", lambda: ids(catalog, "kafka.guest") == [1, 2, 3])

    def command(verb: str, *options: str) -> None:
        program = [os.environ["MAINSTEM_BINARY"], "connect", verb, "iceberg-guest"]
        subprocess.check_output([*program, "--url", stage.worker.url, *options])

    command("stop")
    until("no task", lambda: not stage.worker.tasks("iceberg-guest"))
    table.refresh().delete()
    assert ids(catalog, "kafka.guest") == []
    command("offsets", "--reset")
    command("resume")
    until("rows of the topic", lambda: ids(catalog, "kafka.guest") == [2, 3])

    assert table.refresh().scan(snapshot_id=first_snapshot).to_arrow()["id"].to_pylist() == [1, 2]
    stage.worker.delete("iceberg-guest")


def merged_files_follow_the_sort_order(stage: Stage) -> None:
    server = SteadyCatalog(f"file://{stage.folder}/sorted")
    catalog = RestCatalog("owner", uri=server.url, token="reader")
    table = catalog.create_table("kafka.sorted", pyarrow.schema({"id": "int64", "name": "string"}))
    with table.update_sort_order() as order:
        order.desc("name", TruncateTransform(1), NullOrder.NULLS_FIRST)
        order.asc("id", IdentityTransform())

    names = [None, "bx", "ay", "ba", "az"]
    written = [{"id": it * 37 % 400, "name": names[it % 5]} for it in range(400)]
    for start in range(8):
        table.append(pyarrow.Table.from_pylist(written[start::8], table.schema().as_arrow()))
    stage.create_topic("sorted", 1)
    stage.make_table(
        "sorted", ["--format=json", "--catalog", server.url], {"iceberg.catalog.token": "reader"}
    )
    until("one file", lambda: len(list(table.refresh().scan().plan_files())) == 1)

    rank = {None: 0, "bx": 1, "ba": 1, "ay": 2, "az": 2}
    wanted = sorted(written, key=lambda row: (rank[row["name"]], row["id"]))
    assert table.scan().to_arrow().to_pylist() == wanted
    stage.worker.delete("iceberg-sorted")


def an_update_without_its_document_keeps_the_other_columns(stage: Stage) -> None:
    text = {"type": "string", "optional": True}

    def struct(**fields: dict) -> dict:
        named = [schema | {"field": name} for name, schema in fields.items()]
        return {"type": "struct", "optional": True, "fields": named}

    def update(fields: dict, *removed: str) -> dict:
        description = {"updatedFields": json.dumps(fields), "removedFields": removed}
        return {"op": "u", "updateDescription": description}

    description = struct(updatedFields=text, removedFields={"type": "array", "items": text})
    schema = struct(op=text, after=text, updateDescription=description) | {"name": "t.Envelope"}
    key = json.dumps({"schema": struct(id=text), "payload": {"id": "1"}})
    first = {"_id": 1, "a": 1, "b": 1, "c": 1}
    unwrap = {"transforms": "u", "transforms.u.type": "ExtractNewDocumentState"}
    stage.create_topic("partial", 1)
    stage.make_table(
        "partial", ["--format=connect-json", "--upsert", "--warehouse", stage.warehouse], unwrap
    )

    producer = Producer({"bootstrap.servers": stage.address})
    for events, wanted in [
        ([{"op": "c", "after": json.dumps(first)}, update({"a": 2})], {"a": 2}),
        ([update({}, "b"), update({"d": 4}), update({"a": None})], {"a": None, "b": None, "d": 4}),
    ]:
        for event in events:
            producer.produce("partial", json.dumps({"schema": schema, "payload": event}), key)
        assert producer.flush(TIMEOUT_S) == 0
        until_matches(lambda: rows(stage.worker, "kafka.partial", "_id"), [first | wanted])
    stage.worker.delete("iceberg-partial")

    # If the source has the transformation, its headers come through the topic.
    stage.create_topic("marked", 1)
    stage.make_table(
        "marked",
        ["--format=json", "--upsert", "--warehouse", stage.warehouse],
        {"iceberg.tables.default-id-columns": "_id"},
    )
    headers = {"__mainstem.partial": "fields", "__mainstem.removed": "b"}
    producer.produce("marked", json.dumps(first))
    producer.produce("marked", json.dumps({"_id": 1, "a": 2}), headers=headers)
    assert producer.flush(TIMEOUT_S) == 0
    until_matches(lambda: rows(stage.worker, "kafka.marked", "_id"), [first | {"a": 2, "b": None}])
    stage.worker.delete("iceberg-marked")
