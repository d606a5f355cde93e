"""The original jars and our connectors get the same input, and must give the same records, documents and offsets."""

import json
import unittest
from contextlib import ExitStack
from datetime import UTC, datetime

from bson import Binary, Code, Decimal128, ObjectId, Regex, Timestamp
from rig import (
    CANONICAL,
    CHANGES,
    JSON,
    PACKAGE,
    WITH_SCHEMAS,
    Broker,
    Json,
    ReplicaSet,
    Worker,
    all_types,
    contents,
    until,
)

PLAIN = {
    "_id": ObjectId(bytes(12)),
    "z": Decimal128("1.50"),
    "at": datetime(2020, 1, 2, tzinfo=UTC),
    "list": [{"b": 1}, {"a": "x"}],
    "none": None,
}
STRUCTS = {"output.format.key": "schema", "output.format.value": "schema"}
SIMPLIFIED = {"output.json.formatter": PACKAGE + "source.json.formatter.SimplifiedJson"}
UNWRAP = {
    "transforms": "u",
    "transforms.u.type": "io.debezium.connector.mongodb.transforms.ExtractNewDocumentState",
}
POST_IMAGES = {"capture.mode.full.update.type": "post_image"}
KEY_SCHEMA = {
    "type": "record",
    "name": "K",
    "fields": [
        {"name": "documentKey._id", "type": "string"},
        {"name": "x", "type": "int", "default": 3},
    ],
}

SOURCES = [
    {},
    CANONICAL
    | {
        "change.stream.full.document": "required",
        "change.stream.full.document.before.change": "whenAvailable",
    },
    SIMPLIFIED | {"change.stream.document.key.as.key": "false"},
    {"output.format.value": "bson", "pipeline": "[{$addFields: {mark: /a/i}}]"},
    STRUCTS | {"output.schema.key": json.dumps(KEY_SCHEMA)},
]
DEBEZIUM = [
    {"capture.mode": "change_streams"},
    POST_IMAGES | {"capture.mode": "change_streams_update_full_with_pre_image"},
    POST_IMAGES
    | {"field.exclude.list": "*.c.inner.a", "field.renames": "*.*.n:number"}
    | {"errors.missing.hidden.fields": "ignore"},
]


def ids(name: str) -> Json:
    return {
        "document.id.strategy": f"{PACKAGE}sink.processor.id.strategy.{name}Strategy",
        "document.id.strategy.overwrite.existing": "true",
    }


def chain(*names: str) -> Json:
    return {"post.processor.chain": ",".join(f"{PACKAGE}sink.processor.{name}" for name in names)}


SINKS = [
    {},
    {"value.converter": JSON, "value.converter.schemas.enable": "false"},
    ids("KafkaMetaData") | chain("KafkaMetaAdder", "NullFieldValueRemover"),
    ids("PartialValue")
    | {"value.projection.type": "AllowList", "value.projection.list": "n,inner.a"},
    ids("FullKey")
    | chain("BlockListValueProjector")
    | {"value.projection.type": "BlockList", "value.projection.list": "inner.*,no*"},
    chain("AllowListValueProjector")
    | {"value.projection.type": "AllowList", "value.projection.list": "_id,n,inner.b.**"},
    chain("field.renaming.RenameByMapping")
    | {"field.renamer.mapping": '[{"oldName": "value.inner.a", "newName": "z"}]'},
    chain("field.renaming.RenameByRegExp")
    | {"field.renamer.regexp": '[{"regexp": "value.*", "pattern": "n", "replace": "m"}]'},
    {"writemodel.strategy": PACKAGE + "sink.writemodel.strategy.UpdateOneDefaultStrategy"},
    ids("PartialKey")
    | {"key.projection.type": "AllowList", "key.projection.list": "_id"}
    | {"writemodel.strategy": PACKAGE + "sink.writemodel.strategy.ReplaceOneBusinessKeyStrategy"},
]


def comparable(data: bytes | None) -> Json | None:
    """Removes the worker's name, its version, and the times of its own clock."""
    if data is None:
        return None
    parsed = json.loads(data.replace(b"theirs", b"ours"))
    if isinstance(event := parsed["payload"], dict) and "source" in event:
        del event["ts_ms"], event["source"]["version"]
        if event["op"] == "r":
            event["source"] |= dict.fromkeys(("ts_ms", "ts_us", "ts_ns"))
    return parsed


def differences(ours: object, theirs: object, path: str = "") -> list[str]:
    if isinstance(ours, dict) and isinstance(theirs, dict) and ours.keys() == theirs.keys():
        return [
            line for key in ours for line in differences(ours[key], theirs[key], f"{path}.{key}")
        ]
    if isinstance(ours, list) and isinstance(theirs, list) and len(ours) == len(theirs):
        return differences(dict(enumerate(ours)), dict(enumerate(theirs)), path)
    return [] if ours == theirs else [f"{path}\n  ours:   {ours}\n  theirs: {theirs}"]


class Originals(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        stack = cls.enterClassContext(ExitStack())
        cls.database, cls.broker = ReplicaSet(stack, 2), Broker(stack)
        cls.workers = [Worker(stack, cls.broker, name) for name in ("ours", "theirs")]

    def expect_equal(self, ours: object, theirs: object) -> None:
        if lines := differences(ours, theirs):
            self.fail("\n" + "\n".join(lines))

    def compare_sources(self, name: str, settings: Json, document: Json, count: int) -> None:
        collection = self.database.client[name].create_collection(
            "c", changeStreamPreAndPostImages={"enabled": True}
        )
        collection.insert_one(document)
        for worker in self.workers:
            worker.create(name, settings | WITH_SCHEMAS | {"topic.prefix": worker.name})
            self.broker.wait_for(f"{worker.name}.{name}.c", 1)
        key = {"_id": {"a": 1, "b": "x"}}
        with self.database.client.start_session() as session, session.start_transaction():
            collection.insert_one(
                key | {"n": 1, "gone": True, "inner": {"a": 1, "b": 2}, "list": list(range(50))},
                session=session,
            )
        collection.update_one(key, {"$set": {"inner.a": 2**40}, "$unset": {"gone": ""}})
        collection.update_one(key, [{"$set": {"list": {"$slice": ["$list", 49]}}}])
        collection.replace_one(key, {"n": 2})
        collection.delete_one(key)
        found = []
        for worker in self.workers:
            found.append(
                [
                    [comparable(it.key()), comparable(it.value())]
                    for it in self.broker.read(f"{worker.name}.{name}.c", count)
                ]
            )
            worker.request("DELETE", f"/connectors/{name}")
        with self.subTest(settings):
            self.expect_equal(*found)

    def compare_sinks(self, topic: str, settings: Json, records: list) -> None:
        self.broker.write(topic, records)
        for worker in self.workers:
            path = f"/connectors/{worker.name}-{topic}"
            worker.create(
                f"{worker.name}-{topic}",
                self.database.sink(topic) | settings | {"database": worker.name},
            )
            until(
                "commit",
                lambda worker=worker, path=path: (
                    f"'kafka_offset': {len(records)}"
                    in str(worker.request("GET", f"{path}/offsets"))
                ),
            )
            worker.request("DELETE", path)
        ours, theirs = (
            contents(self.database.client[worker.name][topic]) for worker in self.workers
        )
        with self.subTest(settings):
            self.assertTrue(theirs)
            self.expect_equal(ours, theirs)

    def test_source(self) -> None:
        for index, settings in enumerate(SOURCES):
            self.compare_sources(
                f"m{index}", self.database.source(f"m{index}") | settings, all_types(), 6
            )
        self.compare_sources(
            "inferred",
            self.database.source("inferred") | STRUCTS | {"output.schema.infer.value": "true"},
            PLAIN,
            6,
        )
        documents = {
            "publish.full.document.only": "true",
            "publish.full.document.only.tombstone.on.delete": "true",
        }
        documents["pipeline"] = "[{$match: {operationType: {$ne: 'update'}}}]"
        self.compare_sources("documents", self.database.source("documents") | documents, PLAIN, 4)
        for index in (0, 1):
            events = [
                (None, json.loads(record.value())["payload"])
                for record in self.broker.read(f"theirs.m{index}.c", 6)
            ]
            self.compare_sinks(f"events{index}", CHANGES, events[:3])

    def test_debezium(self) -> None:
        for index, settings in enumerate(DEBEZIUM):
            self.compare_sources(
                f"d{index}", self.database.debezium(f"d{index}") | settings, all_types(), 7
            )
        rewrite = {
            "delete.tombstone.handling.mode": "rewrite",
            "add.fields": "op",
            "flatten.struct": "true",
            "array.encoding": "document",
        }
        for index, more in enumerate(
            ({}, {f"transforms.u.{key}": value for key, value in rewrite.items()})
        ):
            self.compare_sources(
                f"u{index}",
                self.database.debezium(f"u{index}") | POST_IMAGES | UNWRAP | more,
                PLAIN,
                6,
            )

    def compare_documents(
        self, name: str, settings: Json, documents: list[Json], count: int
    ) -> None:
        """Compares a snapshot, with the headers that do not name the run."""
        self.database.client[name].c.insert_many(documents)
        found = []
        for worker in self.workers:
            more = {
                key: value.replace("TOPIC", f"{worker.name}.{name}.c")
                for key, value in settings.items()
            }
            worker.create(name, more | WITH_SCHEMAS | {"topic.prefix": worker.name})
            records = self.broker.read(f"{worker.name}.{name}.c", count)
            headers = [
                [header for header in it.headers() or [] if "context" not in header[0]]
                for it in records
            ]
            found.append(
                [headers, *([comparable(it.key()), comparable(it.value())] for it in records)]
            )
            worker.request("DELETE", f"/connectors/{name}")
        with self.subTest(name):
            self.expect_equal(*found)

    def test_keys_and_inferred_structs(self) -> None:
        # In the order of `_id`, so that both sides mark the same records as first and last.
        documents = [
            {"_id": 1, "v": {}},
            {"_id": Decimal128("2.5"), "v": {"a": {"b": [{"c": [{"d": 1}]}]}}},
            {"_id": 1e10, "v": [None]},
            {"_id": 2**40, "v": []},
            {"_id": "a\u00fc", "v": [[1], [2, 3]]},
            {"_id": {"a": 2**40, "b": PLAIN["at"]}, "v": Code("f")},
            {"_id": b"\0", "v": [{"a": None}, {"a": 1}]},
            {"_id": Binary(bytes(16), 4), "v": Regex("a", "i")},
            {"_id": PLAIN["at"], "v": Timestamp(5, 1)},
        ]
        self.compare_documents("k0", self.database.debezium("k0"), documents, 9)
        self.compare_documents(
            "k1",
            self.database.source("k1") | STRUCTS | {"output.schema.infer.value": "true"},
            documents,
            9,
        )
        # Debezium refuses this array.
        documents[6]["v"] = [{"a": 1}]
        self.compare_documents(
            "k2",
            self.database.debezium("k2") | UNWRAP | {"transforms.u.add.headers": "op,collection"},
            documents,
            9,
        )

    def test_only_our_copy_is_in_the_order_of_ids(self) -> None:
        """This difference lets an interrupted copy go on at its last document."""
        inserted = [3, "a", 1, 2.5]
        for name, settings, field in (
            ("o0", self.database.source("o0") | STRUCTS | SIMPLIFIED, "fullDocument"),
            ("o1", self.database.debezium("o1"), "after"),
        ):
            self.database.client[name].c.insert_many({"_id": key} for key in inserted)
            found = {}
            for worker in self.workers:
                worker.create(name, settings | WITH_SCHEMAS | {"topic.prefix": worker.name})
                records = self.broker.read(f"{worker.name}.{name}.c", len(inserted))
                events = [json.loads(record.value())["payload"] for record in records]
                found[worker.name] = [json.loads(event[field])["_id"] for event in events]
                worker.request("DELETE", f"/connectors/{name}")
            with self.subTest(name):
                self.assertEqual(found, {"ours": [1, 2.5, 3, "a"], "theirs": inserted})

    def test_outbox(self) -> None:
        payload = {
            "id": ObjectId(bytes(12)),
            "lines": [{"n": 1}, {"n": 2}],
            "text": 'a,{"',
            "none": [],
        }
        event = {
            "aggregatetype": "order",
            "aggregateid": ObjectId(bytes(12)),
            "type": "new",
            "at": 5,
            "payload": payload,
        }
        for expands in ("false", "true"):
            router = {
                "type": "io.debezium.connector.mongodb.transforms.outbox.MongoEventRouter",
                "route.topic.replacement": "TOPIC",
            }
            router |= {
                "collection.expand.json.payload": expands,
                "collection.fields.additional.placement": "type:header:eventType",
            }
            settings = {"transforms": "o"} | {
                f"transforms.o.{key}": value for key, value in router.items()
            }
            self.compare_documents(expands, self.database.debezium(expands) | settings, [event], 1)

    def test_qlik(self) -> None:
        changes = (
            (1, "INSERT", 1),
            (2, "REFRESH", 1),
            (1, "UPDATE", 2),
            (3, "UPDATE", 2),
            (2, "DELETE", 1),
        )
        records = [
            (
                f"{{id: {key}}}",
                json.dumps(
                    {
                        "message": {
                            "headers": {"operation": op},
                            "data": {"a": 0, "n": n},
                            "beforeData": {"a": 0, "n": 1},
                        }
                    }
                ),
            )
            for key, op, n in changes
        ]
        self.compare_sinks(
            "qlik",
            {"change.data.capture.handler": PACKAGE + "sink.cdc.qlik.rdbms.RdbmsHandler"},
            records,
        )

    def test_sink(self) -> None:
        records = [
            (
                json.dumps({"_id": n % 3}),
                json.dumps(
                    {"_id": n % 2, "n": n, "none": None, "inner": {"b": {"c": 0.5}, "a": n}}
                ),
            )
            for n in range(5)
        ]
        for index, settings in enumerate(SINKS):
            self.compare_sinks(f"s{index}", settings, records)
        self.compare_sinks(
            "deletes",
            ids("ProvidedInKey") | {"delete.on.null.values": "true"},
            [*records, ('{"_id": 1}', None)],
        )
        rows = [
            (key, json.dumps({"op": op, "after": {"id": 1, "op": op}}))
            for key, op in (("{id: 1}", "c"), ("{id: 2}", "r"), ("{id: 1}", "u"), ("{id: 2}", "d"))
        ]
        self.compare_sinks(
            "rows",
            {"change.data.capture.handler": PACKAGE + "sink.cdc.debezium.rdbms.RdbmsHandler"},
            rows,
        )

    def test_offsets_move_both_ways(self) -> None:
        for name, settings in (
            ("moved", self.database.source("moved")),
            ("events", self.database.debezium("events")),
        ):
            collection, offsets = self.database.client[name].c, None
            for turn, worker in enumerate([*self.workers, self.workers[0]]):
                connector = f"{name}{turn}"
                collection.insert_one({"_id": 2 * turn})
                worker.create(connector, settings | {"topic.prefix": "move"}, "STOPPED")
                worker.wait_for_status(connector, "STOPPED")
                if offsets:
                    worker.request("PATCH", f"/connectors/{connector}/offsets", offsets)
                worker.request("PUT", f"/connectors/{connector}/resume")
                self.broker.wait_for(f"move.{name}.c", 2 * turn + 1)
                collection.insert_one({"_id": 2 * turn + 1})
                self.broker.wait_for(f"move.{name}.c", 2 * turn + 2)
                worker.stop_connector(connector)
                offsets = worker.request("GET", f"/connectors/{connector}/offsets")
            keys = [record.key() for record in self.broker.read(f"move.{name}.c", 6)]
            self.assertEqual((len(keys), len(set(keys))), (6, 6))
