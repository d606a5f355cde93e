"""Our connectors on real replica sets. PyMongo reads the results."""

import json
import random
import subprocess
import time
import unittest
from contextlib import ExitStack
from pathlib import Path

from bson.timestamp import Timestamp
from pymongo.collection import Collection
from rig import (
    CANONICAL,
    CHANGES,
    PACKAGE,
    WITH_SCHEMAS,
    Broker,
    Mongod,
    ReplicaSet,
    Worker,
    all_types,
    contents,
    until,
)


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.stack = self.enterContext(ExitStack())
        self.broker = Broker(self.stack)
        self.worker = Worker(self.stack, self.broker)

    def start_the_manuals_copy(self, database: ReplicaSet) -> tuple[Collection, Collection]:
        page = (Path(__file__).parents[2] / "docs/connect/mongodb.md").read_text("utf-8")
        for block in page.split("```json")[1:]:
            connector = json.loads(block.split("```")[0])
            self.worker.create(connector["name"], connector["config"] | {"connection.uri": database.uri})
        return database.client.shop.orders, database.client.archive.orders

    def expect_equal(self, source: Collection, copy: Collection) -> None:
        self.assertTrue(contents(source))
        until(f"equal copy in {copy.full_name}", lambda: contents(copy) == contents(source))


def write_at_random(collection: Collection, seed: int) -> None:
    generator = random.Random(seed)
    for number in range(100):
        key = {"_id": generator.randrange(30)}
        match generator.randrange(5):
            case 0:
                collection.delete_one(key)
            case 1:
                collection.replace_one(key, {"n": number, "list": list(range(50))}, upsert=True)
            case 2:
                collection.update_one(key, {"$inc": {"n": 1}, "$set": {f"field{seed}": generator.random()}})
            case 3:
                collection.update_one(key, {"$unset": {"n": ""}})
            case _:
                collection.update_one(key, [{"$set": {"list": {"$slice": ["$list", generator.randrange(40, 50)]}}}])


class Quick(Case):
    def test_all_types_are_copied_through_an_election(self) -> None:
        database = ReplicaSet(self.stack, 3)
        database.client.shop.orders.insert_one(all_types())
        source, copy = self.start_the_manuals_copy(database)
        self.expect_equal(source, copy)
        write_at_random(source, 0)
        database.primary().kill()
        write_at_random(source, 1)
        self.expect_equal(source, copy)


class Faults(Case):
    def test_copies_end_equal_after_kills(self) -> None:
        database = ReplicaSet(self.stack, 3)
        database.client.shop.orders.insert_many([all_types(), *({"_id": number} for number in range(20_000))])
        source, copy = self.start_the_manuals_copy(database)
        self.worker.create("events", database.debezium("shop") | {"topic.prefix": "d", "json.serialization.mode": "extended"})
        handler = {"change.data.capture.handler": PACKAGE + "sink.cdc.debezium.mongodb.ChangeStreamHandler"}
        self.worker.create("apply", database.sink("d.shop.orders") | WITH_SCHEMAS | handler)
        for seed in range(9):
            before = self.broker.count("shop.orders")
            write_at_random(source, seed)
            self.broker.wait_for("shop.orders", before + 1)
            [self.worker, database.primary(), self.broker][seed % 3].restart()
        self.expect_equal(source, copy)
        self.expect_equal(source, database.client["copy"]["d.shop.orders"])

    def test_descriptions_of_updates_are_applied(self) -> None:
        database = ReplicaSet(self.stack)
        database.client.d.c.insert_one({})
        self.worker.create("source", database.source("d") | CANONICAL)
        self.broker.wait_for("d.c", 1)
        self.worker.create("sink", database.sink("d.c") | CHANGES)
        write_at_random(database.client.d.c, 0)
        until(
            "equal copy",
            lambda: list(database.client["copy"]["d.c"].find().sort("_id")) == list(database.client.d.c.find().sort("_id")),
        )
        database.client["copy"]["d.c"].drop()
        self.worker.wait_for_status("sink", "was dropped or replaced")

    def test_a_lost_resume_token_stays_an_error_until_it_is_accepted(self) -> None:
        database = ReplicaSet(self.stack, options=["--oplogSize=1", "--syncdelay=1"])
        database.client.shop.orders.insert_one({"_id": 1})
        source, copy = self.start_the_manuals_copy(database)
        self.expect_equal(source, copy)
        self.worker.stop("orders")
        source.insert_one({"_id": 2})
        stopped = Timestamp(int(time.time()) + 2, 0)

        def overwrite_oplog() -> bool:
            database.client.other.c.insert_one({"filler": bytes(500_000)})
            return database.client.local["oplog.rs"].find_one()["ts"] > stopped

        until("truncated oplog", overwrite_oplog)
        self.worker.request("PUT", "/connectors/orders/resume")
        self.worker.wait_for_status("orders", "changes of MongoDB are missing")
        self.worker.restart()
        self.worker.wait_for_status("orders", "changes of MongoDB are missing")
        self.assertEqual(copy.count_documents({}), 1)
        until("accepted loss", lambda: self.worker.request("POST", "/connectors/orders/accept-loss"))
        self.expect_equal(source, copy)

    def test_an_unconfirmed_write_is_applied_once_and_only_a_bad_record_is_skipped(self) -> None:
        database = ReplicaSet(self.stack)
        failure = {"failCommands": ["insert"], "appName": "mainstem", "writeConcernError": {"code": 91, "errmsg": "shutdown"}}
        database.client.admin.command("configureFailPoint", "failCommand", mode={"times": 2}, data=failure)
        self.broker.write("t", [(None, value) for value in ("{n: 0}", "{_id: 1, n: 1}", "{_id: 1, n: 2}", "no JSON", "{n: 4}")])
        queue = {
            "errors.tolerance": "all",
            "errors.deadletterqueue.topic.name": "dead",
            "errors.deadletterqueue.topic.replication.factor": "1",
        }
        self.worker.create(
            "sink",
            database.sink("t") | queue | {"writemodel.strategy": PACKAGE + "sink.writemodel.strategy.InsertOneDefaultStrategy"},
        )
        self.assertEqual([record.value() for record in self.broker.read("dead", 2)], [b"{_id: 1, n: 2}", b"no JSON"])
        self.assertEqual([document["n"] for document in database.client["copy"].t.find()], [0, 1, 4])

    def test_a_signal_starts_a_snapshot(self) -> None:
        database = ReplicaSet(self.stack)
        database.client.d.c.insert_many([{"_id": 1}, {"_id": 2}])
        self.worker.create("events", database.debezium("d") | {"topic.prefix": "p", "signal.data.collection": "s.signals"})
        self.broker.wait_for("p.d.c", 2)
        data = {"data-collections": ["d.c"], "additional-conditions": [{"data-collection": "d.c", "filter": "{_id: 2}"}]}
        database.client.s.signals.insert_one({"type": "execute-snapshot", "data": data})
        database.client.d.c.insert_one({"_id": 3})
        self.assertEqual([json.loads(record.key())["payload"]["id"] for record in self.broker.read("p.d.c", 4)], list("1223"))

    def test_logins_over_tls(self) -> None:
        folder = self.worker.folder
        for name, more in (("ca", ""), ("server", "-addext subjectAltName=IP:127.0.0.1"), ("client", "")):
            issuer = "" if name == "ca" else "-CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE"
            command = (
                f"openssl req -x509 -newkey rsa:2048 -nodes -subj /O={name} -keyout {name}.key -out {name}.crt {issuer} {more}"
            )
            subprocess.run(command.split(), cwd=folder, check=True, capture_output=True)
            (folder / f"{name}.pem").write_text((folder / f"{name}.crt").read_text() + (folder / f"{name}.key").read_text())
        server = Mongod(
            self.stack, ["--tlsMode=preferTLS", f"--tlsCertificateKeyFile={folder}/server.pem", f"--tlsCAFile={folder}/ca.crt"]
        )
        roles = [{"role": "readWrite", "db": "d"}]
        for user, mechanism in (("old", "SCRAM-SHA-1"), ("new", "SCRAM-SHA-256")):
            server.client.admin.command("createUser", user, pwd="p@\u2168", roles=roles, mechanisms=[mechanism])
        server.client["$external"].command("createUser", "O=client", roles=roles)
        self.broker.write("t", [(None, "{}")])
        tls = f"{server.address}/?tlsCAFile={folder}/ca.crt&tlsCertificateKeyFile={folder}/client.pem"
        sink = {"connector.class": "MongoSinkConnector", "topics": "t", "database": "d"}
        # The profile tells who has written.
        server.client.d.command("profile", 2)
        for index, uri in enumerate(
            (f"old:p%40%E2%85%A8@{tls}", f"new:p%40%E2%85%A8@{tls}", f"{tls}&authMechanism=MONGODB-X509")
        ):
            self.worker.create(f"sink{index}", sink | {"connection.uri": f"mongodb://{uri}"})
        users = {"old@admin", "new@admin", "O=client@$external"}
        until("writes of all users", lambda: set(server.client.d["system.profile"].distinct("user", {"op": "update"})) == users)
        for uri, reason in ((f"new:wrong@{tls}", "Authentication failed"), (f"{server.address}/?tls=true", "certificate")):
            settings = sink | {"name": "bad", "connection.uri": f"mongodb://{uri}"}
            result = self.worker.request("PUT", "/connector-plugins/MongoSinkConnector/config/validate", settings)
            self.assertIn(reason, str([entry["value"]["errors"] for entry in result["configs"]]))
