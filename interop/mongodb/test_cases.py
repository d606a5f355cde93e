"""Unusual documents, events and settings, on one replica set."""

import json
import unittest
from contextlib import ExitStack

import bson
from bson.raw_bson import RawBSONDocument
from pymongo.collection import Collection
from rig import (
    CANONICAL,
    CHANGES,
    JSON,
    PACKAGE,
    Broker,
    Json,
    ReplicaSet,
    Worker,
    all_types,
    contents,
    until,
)


class Cases(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        stack = cls.enterClassContext(ExitStack())
        cls.database, cls.broker = ReplicaSet(stack), Broker(stack)
        cls.client, cls.worker = cls.database.client, Worker(stack, cls.broker)

    def create(self, name: str, settings: Json) -> None:
        self.worker.create(name, settings)
        self.addCleanup(self.worker.request, "DELETE", f"/connectors/{name}")

    def capture(self, name: str, settings: Json) -> Collection:
        """Returns a collection whose first document is in the topic."""
        collection = self.client[name].create_collection(
            "c", changeStreamPreAndPostImages={"enabled": True}
        )
        collection.insert_one({"_id": 0})
        self.create(name, settings | {"topic.prefix": "p"})
        self.broker.wait_for(f"p.{name}.c", 1)
        return collection

    def values(self, name: str, count: int) -> list[Json]:
        return [
            json.loads(record.value() or "null")
            for record in self.broker.read(f"p.{name}.c", count)
        ]

    def test_each_compressor_is_used(self) -> None:
        for name in ("snappy", "zlib", "zstd"):
            uri = {
                "connection.uri": f"{self.database.uri}&compressors={name}&useUnifiedTopology=true&maxPoolSize=5"
            }
            source, copy = (
                self.capture(name, self.database.source(name) | CANONICAL | uri),
                self.client["copy"][f"p.{name}.c"],
            )
            source.insert_many([all_types(), {"text": "x" * 200_000}])
            self.create(f"{name}-sink", self.database.sink(copy.name) | CHANGES | uri)
            until("equal copy", lambda source=source, copy=copy: contents(copy) == contents(source))
            counters = self.client.admin.command("serverStatus")["network"]["compression"][name]
            self.assertGreater(
                min(counters["compressor"]["bytesIn"], counters["decompressor"]["bytesOut"]),
                200_000,
            )

    def test_a_filtered_stream_goes_on_after_drops_and_renames(self) -> None:
        only_inserts = {
            "collection": "c",
            "pipeline": "[{$match: {operationType: 'insert', 'ns.coll': 'c'}}]",
        }
        collection = self.capture("drops", self.database.source("drops") | only_inserts)
        for number, remove in enumerate(
            (
                collection.drop,
                lambda: collection.rename("x"),
                lambda: self.client.drop_database("drops"),
            )
        ):
            remove()
            collection.insert_one({"_id": number + 1})
        self.assertEqual(
            [event["documentKey"]["_id"] for event in self.values("drops", 4)], [0, 1, 2, 3]
        )

    def test_a_restart_repeats_no_copy_and_views_are_left_out(self) -> None:
        self.client.restart.command("create", "a_view", viewOn="c")
        collection = self.capture(
            "restart", self.database.source("restart") | {"heartbeat.interval.ms": "100"}
        )
        self.broker.wait_for("__mongodb_heartbeats", 1)
        self.worker.stop_connector("restart")
        collection.insert_one({"_id": 1})
        self.worker.request("PUT", "/connectors/restart/resume")
        self.assertEqual(
            [event["documentKey"]["_id"] for event in self.values("restart", 2)], [0, 1]
        )
        self.assertEqual(self.broker.count("p.restart.a_view"), 0)

    def test_a_database_that_comes_later_is_captured_into_its_mapped_topic(self) -> None:
        self.create(
            "later",
            self.database.source("later")
            | {"topic.namespace.map": '{"/lat.*": "p.{db}{sep_coll}"}'},
        )
        until("offset", lambda: self.worker.request("GET", "/connectors/later/offsets")["offsets"])
        self.client.later.c.insert_one({"_id": 1, "ns": "mine"})
        self.assertEqual(self.values("later", 1)[0]["fullDocument"], {"_id": 1, "ns": "mine"})

    def test_a_signal_from_kafka_starts_one_snapshot(self) -> None:
        self.broker.write(
            "p-signal",
            [
                (
                    "p",
                    json.dumps(
                        {"type": "execute-snapshot", "data": {"data-collections": ["signal.c"]}}
                    ),
                )
            ],
        )
        collection = self.capture(
            "signal", self.database.debezium("signal") | {"signal.enabled.channels": "kafka"}
        )
        self.broker.wait_for("p.signal.c", 2)
        self.worker.stop_connector("signal")
        self.broker.write("p-signal", [("p", '{"type": "unheard-of"}')])
        self.worker.request("PUT", "/connectors/signal/resume")
        self.worker.wait_for_status("signal", "unheard-of")
        collection.insert_one({})
        markers = [event["payload"]["source"]["snapshot"] for event in self.values("signal", 3)]
        self.assertEqual(markers, ["last", "incremental", "false"])

    def test_a_write_that_has_timed_out_overwrites_no_later_one(self) -> None:
        block = {
            "failCommands": ["update"],
            "appName": "slow",
            "blockConnection": True,
            "blockTimeMS": 4000,
        }
        self.client.admin.command(
            "configureFailPoint", "failCommand", mode={"times": 1}, data=block
        )
        self.broker.write("slow", [(None, "{_id: 0, n: 1}"), (None, "{_id: 0, n: 2}")])
        uri = self.database.uri + "&retryWrites=false&socketTimeoutMS=1000&appName=slow"
        self.create(
            "slow", self.database.sink("slow") | {"connection.uri": uri, "max.batch.size": "1"}
        )
        until("second write", lambda: self.client["copy"].slow.find_one({"n": 2}))
        until(
            "end of the first",
            lambda: not self.client.admin.command("currentOp", appName="slow")["inprog"],
        )
        self.assertEqual(self.client["copy"].slow.distinct("n"), [2])

    def test_invalid_utf8_is_replaced_once_that_is_accepted(self) -> None:
        collection = self.capture("text", self.database.source("text"))
        collection.insert_one(
            RawBSONDocument(bson.encode({"_id": 1, "t": "a?"}).replace(b"?", b"\xff"))
        )
        self.worker.accept_loss("text", "invalid UTF-8")
        self.assertEqual(self.values("text", 2)[1]["fullDocument"]["t"], "a\ufffd")
        self.worker.wait_for_status("text", "which is replaced")

    def test_a_rule_that_hides_nothing_stops_the_source(self) -> None:
        self.client["hidden"].c.insert_many([{"_id": 0, "card": {"pan": "secret"}}, {"_id": 1}])
        settings = self.database.debezium("hidden") | {"topic.prefix": "p"}
        for name, rule, reason in [
            ("wrong-field", "hidden.c.card.pam", "matches no field"),
            ("wrong-collection", "hidden.d.card.pan", "matches no captured collection"),
        ]:
            self.create(name, settings | {"field.exclude.list": rule})
            self.worker.wait_for_status(name, reason)

        self.create("hidden", settings | {"field.exclude.list": "hidden.c.card.pan"})
        self.assertNotIn("secret", str(self.values("hidden", 2)))

    def test_an_event_above_16_mb_is_joined_or_skipped_or_waits_for_that(self) -> None:
        for mode in ("split", "skip", "fail"):
            settings = {
                "cursor.oversize.handling.mode": mode,
                "cursor.oversize.skip.threshold": "1000",
            }
            settings |= {
                "capture.mode": "change_streams_update_full_with_pre_image",
                "field.exclude.list": "*.*.large",
                "errors.missing.hidden.fields": "ignore",
            }
            collection = self.capture(mode, self.database.debezium(mode) | settings)
            collection.update_one({}, {"$set": {"large": bytes(9_000_000)}})
            collection.insert_one({"_id": 1})
        self.assertEqual([event["payload"]["op"] for event in self.values("split", 3)], list("ruc"))
        self.assertEqual([event["payload"]["op"] for event in self.values("skip", 2)], list("rc"))
        self.worker.wait_for_status("skip", "cursor.oversize.skip.threshold")
        self.worker.wait_for_status("fail", "more than 16 MB")
        remedy = self.worker.request("GET", "/connectors/fail/config")
        remedy |= self.database.debezium("fail") | {"cursor.oversize.handling.mode": "split"}
        self.worker.request("PUT", "/connectors/fail/config", remedy)
        self.assertEqual([event["payload"]["op"] for event in self.values("fail", 3)], list("ruc"))

    def test_another_name_of_the_server_keeps_the_position(self) -> None:
        settings = self.database.source("moved") | {"topic.prefix": "p"}
        collection = self.capture("moved", settings)
        self.worker.stop_connector("moved")
        collection.insert_one({"_id": 1})

        settings["connection.uri"] = self.database.uri.replace("127.0.0.1", "localhost")
        self.assertNotEqual(settings["connection.uri"], self.database.uri)
        self.worker.request("PUT", "/connectors/moved/config", settings)
        self.worker.request("PUT", "/connectors/moved/resume")
        self.assertEqual([event["documentKey"]["_id"] for event in self.values("moved", 2)], [0, 1])

    def test_unwrapped_partial_updates_are_a_warning(self) -> None:
        settings = {
            "capture.mode": "change_streams",
            "transforms": "u",
            "transforms.u.type": "io.debezium.connector.mongodb.transforms.ExtractNewDocumentState",
        }
        self.capture("partial", self.database.debezium("partial") | settings)
        self.worker.wait_for_status("partial", "only the changed fields")

    def test_a_copy_goes_on_where_it_has_stopped(self) -> None:
        """A document that is too large stops the task between ids of different types."""
        for name, source in [("resume", self.database.source), ("again", self.database.debezium)]:
            ids = [*range(50), *(f"{it:02}" for it in range(50)), bson.ObjectId()]
            self.client[name].a.insert_one({})
            collection = self.client[name].c
            collection.insert_many({"_id": it} for it in reversed(ids))
            collection.update_one({"_id": 40}, {"$set": {"text": "x" * 2_000_000}})
            batches = {"poll.max.batch.size" if name == "resume" else "max.batch.size": 5}
            self.create(name, source(name) | batches | {"topic.prefix": "p"})
            self.worker.wait_for_status(name, "max.request.size")
            self.worker.stop_connector(name)

            collection.delete_one({"_id": 40})
            self.worker.request("PUT", f"/connectors/{name}/resume")

            def keys(name: str = name) -> list[bytes]:
                return [it.key() for it in self.broker.read(f"p.{name}.c", 100)]

            until("all documents", lambda keys=keys: len(set(keys())) == 101)
            self.assertEqual((keys().count(keys()[0]), self.broker.count(f"p.{name}.a")), (1, 1))

    def test_a_replaced_collection_is_a_warning(self) -> None:
        self.capture("out", self.database.debezium("out") | {"collection.include.list": "out.c"})
        self.client.out.staging.insert_one({"_id": 1})
        self.client.out.staging.aggregate([{"$out": "c"}])
        self.worker.wait_for_status("out", "`out.c` was replaced")

    def test_a_pipeline_that_removes_the_token_is_no_loss(self) -> None:
        settings = self.database.source("token") | {"topic.prefix": "p"}
        self.capture("token", settings | {"pipeline": "[{$project: {_id: 0}}]"}).insert_one(
            {"_id": 1}
        )
        self.worker.wait_for_status("token", "modified by the pipeline")
        self.worker.request("PUT", "/connectors/token/config", settings)
        until("event", lambda: self.values("token", 2)[-1]["fullDocument"] == {"_id": 1})

    def test_icebergs_transformation_gives_whole_rows(self) -> None:
        settings = {
            "transforms": "t",
            "transforms.t.type": "MongoDebeziumTransform",
            "capture.mode": "change_streams_with_pre_image",
        }
        collection = self.capture("rows", self.database.debezium("rows") | settings)
        collection.update_one({}, {"$set": {"a": 1, "b": [2]}})
        collection.update_one({}, {"$unset": {"a": ""}})
        collection.delete_one({})
        rows = [event and event["payload"].get("after") for event in self.values("rows", 5)]
        self.assertEqual(
            rows, [{"_id": 0}, {"_id": 0, "a": 1, "b": [2]}, {"_id": 0, "b": [2]}, None, None]
        )

    def test_a_placeholder_keeps_the_stored_value(self) -> None:
        marker = b"__debezium_unavailable_value"
        old = {"text": "a", "hex": "00", "texts": ["b"], "numbers": [1], "n": 1}
        new = {
            "text": marker.decode(),
            "hex": marker.hex(),
            "texts": [marker.decode()],
            "numbers": list(marker),
            "n": 2,
        }
        self.broker.write(
            "toast",
            [
                ("{id: 1}", json.dumps({"op": op, "after": row}))
                for op, row in (("c", old), ("u", new))
            ],
        )
        sink = self.database.sink("toast") | {
            "change.data.capture.handler": PACKAGE + "sink.cdc.debezium.rdbms.RdbmsHandler"
        }
        for name, more in (
            ("texts", {}),
            ("maps", {"value.converter": JSON, "value.converter.schemas.enable": "false"}),
        ):
            self.create(name, sink | more | {"collection": name})
            until("update", lambda name=name: self.client["copy"][name].find_one({"n": 2}))
            self.assertEqual(self.client["copy"][name].find_one({}, {"_id": 0}), old | {"n": 2})

    def test_fields_name_the_collections_of_time_series(self) -> None:
        self.broker.write(
            "series",
            [
                (None, json.dumps({"to": to, "at": "2026-01-02 03:04:05"}))
                for to in ("m1", "m2", "m1")
            ],
        )
        settings = {"timeseries.timefield": "at", "timeseries.timefield.auto.convert": "true"}
        settings |= {
            "namespace.mapper": PACKAGE + "sink.namespace.mapping.FieldPathNamespaceMapper"
        }
        self.create(
            "series",
            self.database.sink("series")
            | settings
            | {"namespace.mapper.value.collection.field": "to"},
        )
        until("measurements", lambda: self.client["copy"].m1.count_documents({}) == 2)
        self.assertEqual(str(self.client["copy"].m2.find_one()["at"]), "2026-01-02 03:04:05")
        self.assertIn("timeseries", self.client["copy"].m2.options())
