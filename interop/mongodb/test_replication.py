"""Our connectors on real replica sets. PyMongo reads the results."""

import json
import random
import subprocess
import time
import unittest
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from bson.timestamp import Timestamp
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient
from pymongo import MongoClient
from pymongo.collection import Collection
from rig import (
    CANONICAL,
    CHANGES,
    FREQUENT_NOOPS,
    JSON,
    PACKAGE,
    WITH_SCHEMAS,
    Broker,
    Mongod,
    ReplicaSet,
    Router,
    Worker,
    all_types,
    contents,
    until,
)


class Case(unittest.TestCase):
    flush_ms = 500

    def setUp(self) -> None:
        self.stack = self.enterContext(ExitStack())
        self.broker = Broker(self.stack)
        self.worker = Worker(self.stack, self.broker, flush_ms=self.flush_ms)

    def start_the_manuals_copy(
        self, database: ReplicaSet | Router
    ) -> tuple[Collection, Collection]:
        page = (Path(__file__).parents[2] / "docs/connect/mongodb.md").read_text("utf-8")
        for block in page.split("```json")[1:]:
            connector = json.loads(block.split("```")[0])
            settings = connector["config"] | {"connection.uri": database.uri}
            until(
                "connector",
                partial(
                    self.worker.request, "PUT", f"/connectors/{connector['name']}/config", settings
                ),
            )
        return database.client.shop.orders, database.client.archive.orders

    def expect_equal(self, source: Collection, copy: Collection) -> None:
        until("document in the source", lambda: contents(source))
        until(f"equal copy in {copy.full_name}", lambda: contents(copy) == contents(source))


def write_at_random(collection: Collection, seed: int) -> None:
    generator = random.Random(seed)

    def write(number: int) -> bool:
        key = {"_id": generator.randrange(30)}
        match generator.randrange(5):
            case 0:
                collection.delete_one(key)
            case 1:
                collection.replace_one(key, {"n": number, "list": list(range(50))}, upsert=True)
            case 2:
                collection.update_one(
                    key, {"$inc": {"n": 1}, "$set": {f"field{seed}": generator.random()}}
                )
            case 3:
                collection.update_one(key, {"$unset": {"n": ""}})
            case _:
                collection.update_one(
                    key, [{"$set": {"list": {"$slice": ["$list", generator.randrange(40, 50)]}}}]
                )
        return True

    # A busy machine has more elections than PyMongo's one retry covers.
    for number in range(100):
        until("write", partial(write, number))


class Quick(Case):
    # A copy must not wait for the periodic commit.
    flush_ms = 600_000

    def test_all_types_are_copied_through_an_election(self) -> None:
        database = ReplicaSet(self.stack, 3)
        orders = database.client.shop.orders
        until("write", lambda: orders.count_documents({}) or orders.insert_one(all_types()))
        source, copy = self.start_the_manuals_copy(database)
        self.expect_equal(source, copy)
        write_at_random(source, 0)
        until("killed primary", lambda: database.primary().kill() is None)
        write_at_random(source, 1)
        self.expect_equal(source, copy)


class Faults(Case):
    def test_copies_end_equal_after_kills(self) -> None:
        database = ReplicaSet(self.stack, 3)
        database.client.shop.orders.insert_many(
            [all_types(), *({"_id": number} for number in range(3000))]
        )
        source, copy = self.start_the_manuals_copy(database)
        self.worker.create(
            "events",
            database.debezium("shop")
            | {"topic.prefix": "d", "json.serialization.mode": "extended"},
        )
        handler = {
            "change.data.capture.handler": PACKAGE + "sink.cdc.debezium.mongodb.ChangeStreamHandler"
        }
        self.worker.create("apply", database.sink("d.shop.orders") | WITH_SCHEMAS | handler)
        for seed in range(9):
            before = self.broker.count("shop.orders")
            write_at_random(source, seed)
            self.broker.wait_for("shop.orders", before + 1)
            [self.worker, database.primary(), self.broker][seed % 3].restart()
        self.expect_equal(source, copy)
        self.expect_equal(source, database.client["copy"]["d.shop.orders"])

    def test_a_stream_is_exactly_once_through_kills(self) -> None:
        with Path(self.worker.command_line[-1]).open("a") as settings:
            settings.write("exactly.once.source.support=enabled\n")
        self.worker.restart()
        database, found = ReplicaSet(self.stack), []
        self.worker.create(
            "source",
            database.source("d")
            | {
                "startup.mode": "latest",
                "exactly.once.support": "required",
                "poll.max.batch.size": "7",
            },
        )
        until("offset", lambda: self.worker.request("GET", "/connectors/source/offsets")["offsets"])
        for turn, server in enumerate((self.worker, database.members[0], self.worker)):
            before = self.broker.count("d.c")
            with database.client.start_session() as session, session.start_transaction():
                database.client.d.c.insert_many(
                    ({"_id": 500 * turn + number} for number in range(500)), session=session
                )
            self.broker.wait_for("d.c", before + 1)
            server.restart()
        self.broker.consumer.assign([TopicPartition("d.c", 0, 0)])

        def has_last() -> bool:
            found.extend(
                json.loads(record.key())["_id"] for record in self.broker.consumer.consume(1500, 1)
            )
            return found[-1:] == [1499]

        until("last record", has_last)
        self.assertEqual(found, list(range(1500)))

    def test_a_backlog_of_large_records_needs_little_memory(self) -> None:
        database, count = ReplicaSet(self.stack), 500
        self.broker.write("t", [(None, json.dumps({"text": "x" * 550_000}))] * count)
        self.worker.create(
            "sink",
            database.sink("t")
            | {"value.converter": JSON, "value.converter.schemas.enable": "false"},
        )
        until("documents", lambda: database.client["copy"].t.estimated_document_count() == count)
        self.assertLess(self.worker.peak_mebibytes(), 256)

    def test_descriptions_of_updates_are_applied(self) -> None:
        database = ReplicaSet(self.stack)
        database.client.d.c.insert_one({})
        self.worker.create("source", database.source("d") | CANONICAL)
        self.broker.wait_for("d.c", 1)
        self.worker.create("sink", database.sink("d.c") | CHANGES)
        write_at_random(database.client.d.c, 0)
        until(
            "equal copy",
            lambda: (
                list(database.client["copy"]["d.c"].find().sort("_id"))
                == list(database.client.d.c.find().sort("_id"))
            ),
        )
        database.client["copy"]["d.c"].drop()
        self.worker.accept_loss("sink", "was dropped or replaced")
        database.client.d.c.insert_one({})
        until("new document", database.client["copy"]["d.c"].find_one)

    def test_a_lost_resume_token_stays_an_error_until_it_is_accepted(self) -> None:
        database = ReplicaSet(self.stack, options=["--oplogSize=1", "--syncdelay=1"])
        database.client.shop.orders.insert_one({"_id": 1})
        source, copy = self.start_the_manuals_copy(database)
        self.expect_equal(source, copy)
        self.worker.stop_connector("orders")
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
        until(
            "accepted loss", lambda: self.worker.request("POST", "/connectors/orders/accept-loss")
        )
        self.expect_equal(source, copy)

    def test_an_unconfirmed_write_is_applied_once_and_only_a_bad_record_is_skipped(self) -> None:
        database = ReplicaSet(self.stack)
        failure = {
            "failCommands": ["insert"],
            "appName": "mainstem",
            "writeConcernError": {"code": 91, "errmsg": "shutdown"},
        }
        database.client.admin.command(
            "configureFailPoint", "failCommand", mode={"times": 2}, data=failure
        )
        self.broker.write(
            "t",
            [
                (None, value)
                for value in ("{n: 0}", "{_id: 1, n: 1}", "{_id: 1, n: 2}", "no JSON", "{n: 4}")
            ],
        )
        queue = {
            "errors.tolerance": "all",
            "errors.deadletterqueue.topic.name": "dead",
            "errors.deadletterqueue.topic.replication.factor": "1",
        }
        self.worker.create(
            "sink",
            database.sink("t")
            | queue
            | {
                "writemodel.strategy": PACKAGE + "sink.writemodel.strategy.InsertOneDefaultStrategy"
            },
        )
        self.assertEqual(
            [record.value() for record in self.broker.read("dead", 2)],
            [b"{_id: 1, n: 2}", b"no JSON"],
        )
        self.assertEqual(
            [document["n"] for document in database.client["copy"].t.find()], [0, 1, 4]
        )

    def test_a_signal_starts_a_snapshot(self) -> None:
        database = ReplicaSet(self.stack)
        database.client.d.c.insert_many([{"_id": 1}, {"_id": 2}])
        self.worker.create(
            "events",
            database.debezium("d") | {"topic.prefix": "p", "signal.data.collection": "s.signals"},
        )
        self.broker.wait_for("p.d.c", 2)
        data = {
            "data-collections": ["d.c"],
            "additional-conditions": [{"data-collection": "d.c", "filter": "{_id: 2}"}],
        }
        database.client.s.signals.insert_one({"type": "execute-snapshot", "data": data})
        database.client.d.c.insert_one({"_id": 3})
        self.assertEqual(
            [json.loads(record.key())["payload"]["id"] for record in self.broker.read("p.d.c", 4)],
            list("1223"),
        )

    def test_logins_over_tls(self) -> None:
        folder = self.worker.folder
        for name, more in (
            ("ca", ""),
            ("server", "-addext subjectAltName=IP:127.0.0.1"),
            ("client", ""),
        ):
            issuer = (
                "" if name == "ca" else "-CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE"
            )
            command = f"openssl req -x509 -newkey rsa:2048 -nodes -subj /O={name} -keyout {name}.key -out {name}.crt {issuer} {more}"
            subprocess.run(command.split(), cwd=folder, check=True, capture_output=True)
            (folder / f"{name}.pem").write_text(
                (folder / f"{name}.crt").read_text() + (folder / f"{name}.key").read_text()
            )
        server = Mongod(
            self.stack,
            [
                "--tlsMode=preferTLS",
                f"--tlsCertificateKeyFile={folder}/server.pem",
                f"--tlsCAFile={folder}/ca.crt",
            ],
        )
        roles = [{"role": "readWrite", "db": "d"}]
        for user, mechanism in (("old", "SCRAM-SHA-1"), ("new", "SCRAM-SHA-256")):
            server.client.admin.command(
                "createUser", user, pwd="p@\u2168", roles=roles, mechanisms=[mechanism]
            )
        server.client["$external"].command("createUser", "O=client", roles=roles)
        self.broker.write("t", [(None, "{}")])
        tls = (
            f"{server.address}/?tlsCAFile={folder}/ca.crt&tlsCertificateKeyFile={folder}/client.pem"
        )
        sink = {"connector.class": "MongoSinkConnector", "topics": "t", "database": "d"}
        # The profile tells who has written.
        server.client.d.command("profile", 2)
        for index, uri in enumerate(
            (
                f"old:p%40%E2%85%A8@{tls}",
                f"new:p%40%E2%85%A8@{tls}",
                f"{tls}&authMechanism=MONGODB-X509",
            )
        ):
            self.worker.create(f"sink{index}", sink | {"connection.uri": f"mongodb://{uri}"})
        users = {"old@admin", "new@admin", "O=client@$external"}
        until(
            "writes of all users",
            lambda: (
                set(server.client.d["system.profile"].distinct("user", {"op": "update"})) == users
            ),
        )
        for uri, reason in (
            (f"new:wrong@{tls}", "Authentication failed"),
            (f"{server.address}/?tls=true", "certificate"),
        ):
            settings = sink | {"name": "bad", "connection.uri": f"mongodb://{uri}"}
            result = self.worker.request(
                "PUT", "/connector-plugins/MongoSinkConnector/config/validate", settings
            )
            self.assertIn(reason, str([entry["value"]["errors"] for entry in result["configs"]]))

    def test_a_restore_is_noticed_without_any_event(self) -> None:
        database, standalone = ReplicaSet(self.stack), Mongod(self.stack, [])
        servers = [database.members[0], standalone]
        for server in servers:
            server.client["copy"].create_collection("d.c")
            server.client.admin.command("fsync")
            server.copy_files("data", "backup")
        database.client.d.c.insert_one({"_id": 1})
        self.worker.create("source", database.source("d"))
        self.broker.wait_for("d.c", 1)
        for server in servers:
            self.worker.create(
                str(server.port),
                database.sink("d.c") | CHANGES | {"connection.uri": f"mongodb://{server.address}"},
            )
            until("document", server.client["copy"]["d.c"].find_one)
            until(
                "commit",
                lambda port=server.port: self.worker.request("GET", f"/connectors/{port}/offsets")[
                    "offsets"
                ],
            )
            self.worker.stop_connector(str(server.port))
        for server in servers:
            server.copy_files("backup", "data")
            self.worker.request("PUT", f"/connectors/{server.port}/resume")
        self.worker.wait_for_status(str(standalone.port), "or MongoDB was restored")
        self.worker.accept_loss("source", "a restored or another deployment")
        self.worker.accept_loss(str(servers[0].port), "was restored or has rolled back")
        servers[0].client.d.c.insert_one({"_id": 2})
        self.expect_equal(servers[0].client.d.c, servers[0].client["copy"]["d.c"])

    def test_a_new_topic_overwrites_no_document_of_the_old(self) -> None:
        database, admin = (
            ReplicaSet(self.stack),
            AdminClient({"bootstrap.servers": self.broker.address}),
        )
        self.broker.write("t", [(None, "{n: 1}")])
        self.worker.create(
            "sink",
            database.sink("t")
            | {
                "document.id.strategy": PACKAGE + "sink.processor.id.strategy.KafkaMetaDataStrategy"
            },
        )
        until("document", database.client["copy"].t.find_one)
        admin.delete_topics(["t"])["t"].result()
        self.broker.write("t", [(None, "{n: 2}")])
        self.worker.accept_loss("sink", "was created again")
        self.worker.wait_for_status("sink", "would overwrite")
        self.assertEqual(database.client["copy"].t.distinct("n"), [1])
        self.worker.accept_loss("sink", "would overwrite")
        until("new document", lambda: database.client["copy"].t.distinct("n") == [2])


class Deployments(Case):
    def test_a_source_reads_the_preferred_member_and_leaves_it_when_it_is_cut_off(self) -> None:
        database = ReplicaSet(self.stack, 3)
        chosen = next(member for member in database.members if not member.is_primary())
        until(
            "secondary",
            lambda: (
                {"secondary": True, "primary": database.primary().address}.items()
                <= chosen.client.admin.command("hello").items()
            ),
        )
        database.uri += (
            f"&readPreference=nearest&readPreferenceTags=port:{chosen.port}&readPreferenceTags="
        )
        write_at_random(database.client.shop.orders, 0)
        source, copy = self.start_the_manuals_copy(database)
        self.expect_equal(source, copy)
        until(
            "change stream",
            lambda: chosen.client.admin.command("currentOp", appName="mainstem", op="getmore")[
                "inprog"
            ],
        )
        # Without the others it gets no changes, and its cursor stays open.
        others = [member for member in database.members if member is not chosen]
        for member in others:
            member.kill()
        self.worker.wait_for_status("orders", "knows no primary")
        chosen.kill()
        for member in others:
            member.start()
        write_at_random(source, 1)
        self.expect_equal(source, copy)

    def test_a_sharded_collection_is_copied_while_a_chunk_moves(self) -> None:
        shards = [
            ReplicaSet(self.stack, options=["--shardsvr", FREQUENT_NOOPS], name=name)
            for name in "ab"
        ]
        router = Router(self.stack, shards)
        router.client.admin.command("enableSharding", "shop", primaryShard="a")
        router.client.admin.command("shardCollection", "shop.orders", key={"_id": 1})
        router.client.admin.command("shardCollection", "archive.orders", key={"_id": "hashed"})
        write_at_random(router.client.shop.orders, 0)
        source, copy = self.start_the_manuals_copy(router)
        self.expect_equal(source, copy)
        router.client.admin.command("moveRange", "shop.orders", min={"_id": 15}, toShard="b")
        for seed in (1, 2):
            write_at_random(source, seed)
            self.expect_equal(source, copy)
            router.restart()

        # A router does not say which deployment it serves, so another address may have lost changes.
        self.worker.stop_connector("orders")
        settings = self.worker.request("GET", "/connectors/orders/config")
        settings["connection.uri"] = router.uri.replace("127.0.0.1", "localhost")
        self.worker.request("PUT", "/connectors/orders/config", settings)
        self.worker.request("PUT", "/connectors/orders/resume")
        self.worker.accept_loss("orders", "an offset for other hosts")
        source.insert_one({"_id": "after the loss"})
        self.expect_equal(source, copy)

    def test_users_with_the_least_roles_copy_and_notice_a_restore(self) -> None:
        key = self.worker.folder / "key"
        key.write_text("sharedsecret")
        key.chmod(0o600)
        database = ReplicaSet(self.stack, options=[f"--keyFile={key}", "--transitionToAuth"])
        server = database.members[0]
        database.client.admin.command("createUser", "root", pwd="root", roles=["root"])
        roles = [{"role": "read", "db": "shop"}, {"role": "readWrite", "db": "archive"}]
        database.client.admin.command("createUser", "user", pwd="hunter2", roles=roles)
        database.client.shop.orders.insert_one({})
        server.command_line.remove("--transitionToAuth")
        server.copy_files("data", "backup")
        database.client = self.stack.enter_context(
            MongoClient(database.uri, username="root", password="root")
        )
        database.uri = database.uri.replace("//", "//user:hunter2@") + "&compressors=zstd"
        database.client.admin.command("ping")
        source, copy = self.start_the_manuals_copy(database)
        self.expect_equal(source, copy)
        for seed in (0, 1):
            server.restart()
            write_at_random(source, seed)
            self.expect_equal(source, copy)
        self.assertNotIn("hunter2", str(self.worker.request("GET", "/connectors/orders/offsets")))
        path = "/connectors/archive/offsets"
        until(
            "commit",
            lambda: (
                f"'kafka_offset': {self.broker.count('shop.orders')}"
                in str(self.worker.request("GET", path))
            ),
        )
        server.copy_files("backup", "data")
        self.worker.accept_loss("archive", "was dropped or replaced")
        self.worker.accept_loss("orders", "a restored or another deployment")
        # The first client takes a primary of an earlier term for a stale one.
        client = self.stack.enter_context(
            MongoClient(server.address, username="root", password="root")
        )
        write_at_random(client.shop.orders, 2)
        self.expect_equal(client.shop.orders, client.archive.orders)
