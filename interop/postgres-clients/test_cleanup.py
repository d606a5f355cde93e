"""What was deleted goes away and does not come back: the keys of tables, and topics."""

import json
import signal
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor, wait

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
from servers import Case
from view_fixtures import Table, command, kafka, statuses

from suitekit.processes import kill, stop
from suitekit.servers import SqlServer, until
from suitekit.web import fetch

# Each of two workers needs more than one chunk to forget them.
KEYS = range(1, 3001)
# A view has more state than this while it keeps the deletions of all those keys.
SMALL_STATE_BYTES = 2000
EXPIRY_TIMEOUT_S = 180
DAY_MS = 86_400_000


def write_old_rows(producer: Producer, topic: str, keys: Iterable[int], partition: int = 0) -> None:
    timestamp = int(time.time() * 1000) - DAY_MS
    for key in keys:
        producer.produce(topic, '{"n": 1}', str(key), partition, timestamp=timestamp)
    producer.flush()


class Service(Case):
    def setUp(self) -> None:
        self.client = {"bootstrap.servers": kafka()}
        self.admin = AdminClient(self.client)
        self.producer = Producer(self.client)

    def start(self, service: str) -> SqlServer:
        server = SqlServer(kafka(), "ksql.streams.num.stream.threads=1", service=service)
        self.addCleanup(lambda: kill(server.process))
        return server


class DeletedKeys(Service):
    def create(self, name: str, retention_ms: int) -> None:
        """Makes a table with two partitions, and a view with a worker for each."""
        settings = {"cleanup.policy": "compact", "delete.retention.ms": str(retention_ms)}
        self.admin.create_topics([NewTopic(name, 2, config=settings)])[name].result()
        Table(name, "id INT, n INT").declare(self.server, 2)
        self.server.query(
            f"CREATE MATERIALIZED VIEW {name}_ids WITH (partitions = 2) AS SELECT id FROM {name}"
        )

    def delete(self, name: str, keys: Iterable[int]) -> None:
        for key in keys:
            self.producer.produce(name, None, str(key), 1)
        self.producer.flush()

    def ids(self, name: str) -> list[int]:
        self.server.query(f"FLUSH {name}_ids")
        return [row[0] for row in self.server.query(f"SELECT id FROM {name}_ids ORDER BY id")]

    def have_forgotten(self, *names: str) -> list[bool]:
        """Only an epoch forgets deletions, so this starts one in each view."""
        for name in names:
            write_old_rows(self.producer, name, [0], partition=1)
        time.sleep(3)

        views = statuses(self.server)
        return [views[f"{name}_ids"]["stateBytes"] < SMALL_STATE_BYTES for name in names]

    def test_a_deletion_stays_only_while_an_older_row_can_come(self) -> None:
        self.server = self.start("expiry")
        tables = {"lagging": 0, "retained": DAY_MS, "expiring": 0}
        for name, retention_ms in tables.items():
            self.create(name, retention_ms)

        settings = {"transactional.id": "slow", "transaction.timeout.ms": 600_000}
        slow = Producer(self.client | settings)
        slow.init_transactions()
        slow.begin_transaction()
        write_old_rows(slow, "lagging", KEYS)

        for name in tables:
            self.delete(name, KEYS)
            self.assertEqual(self.ids(name), [])
        write_old_rows(self.producer, "expiring", [7], partition=1)
        self.assertEqual(self.have_forgotten(*tables), [False, False, False])

        stop(self.server.process)
        self.server.start()
        until(lambda: self.have_forgotten(*tables)[-1], EXPIRY_TIMEOUT_S)

        # The expiry has left the row alone that followed a deletion.
        self.assertEqual(self.ids("expiring"), [0, 7])
        self.delete("expiring", [7])
        self.assertEqual(self.ids("expiring"), [0])

        write_old_rows(self.producer, "retained", KEYS[100:])
        self.assertEqual(self.ids("retained"), [0])

        slow.commit_transaction()
        until(lambda: self.have_forgotten("lagging")[0], EXPIRY_TIMEOUT_S)
        self.assertEqual(self.ids("lagging"), [0])

    def test_the_first_row_outside_its_usual_partition_does_not_revive_a_key(self) -> None:
        self.server = self.start("strays")
        self.create("usual", DAY_MS)

        # Java's partitioner puts this key into partition 1.
        self.delete("usual", [1])
        self.assertEqual(self.ids("usual"), [])

        write_old_rows(self.producer, "usual", [1, 2])
        self.assertEqual(self.ids("usual"), [2])

    def test_a_row_that_a_filter_rejects_takes_little_state_and_hides_older_ones(self) -> None:
        self.server = self.start("rejected")
        for name, partitions in [("single", 1), ("double", 2)]:
            Table(name, "id INT, n INT, body VARCHAR").declare(self.server, partitions)
            self.server.query(
                f"CREATE MATERIALIZED VIEW {name}_ids AS SELECT id, body FROM {name} WHERE n = 1"
            )
            write_old_rows(self.producer, name, [0, 1])
            self.assertEqual(self.ids(name), [0, 1])

            for key in KEYS:
                value = json.dumps({"n": 2, "body": "x" * 100})
                self.producer.produce(name, value, str(key), partitions - 1)
            self.producer.flush()
            self.assertEqual(self.ids(name), [0])
            size = statuses(self.server)[f"{name}_ids"]["stateBytes"]
            self.assertLess(size, SMALL_STATE_BYTES + 25 * len(KEYS))

            # Within one partition, the later record counts whatever its timestamp is.
            write_old_rows(self.producer, name, [2])
            self.assertEqual(self.ids(name), [0, 2] if partitions == 1 else [0])

        command("topic", "alter", "single", "--partitions", "2")
        self.producer.list_topics("single")
        write_old_rows(self.producer, "single", [3], partition=1)
        self.assertEqual(self.ids("single"), [0, 2])


class DeletedTopics(Service):
    def check(self, name: str, creation: str, delete: Callable[[SqlServer], object]) -> None:
        """Deletes the topic `name` while a second server, which writes to it, is frozen."""
        first = self.start(name)
        second = self.start(name)
        Table(f"{name}_rows", "id INT, n INT").declare(first, 2)
        emit = " EMIT CHANGES" if creation.startswith("CREATE TABLE") else ""
        first.query(f"{creation} AS SELECT * FROM {name}_rows{emit}")
        until(lambda: self.members(name) == 2)
        self.assertIn(name, self.admin.list_topics().topics)

        # The freeze must end within the session timeout, so the producer connects before it.
        write_old_rows(self.producer, f"{name}_rows", [2])
        second.process.send_signal(signal.SIGSTOP)
        write_old_rows(self.producer, f"{name}_rows", [2], partition=0)
        write_old_rows(self.producer, f"{name}_rows", [1], partition=1)
        with ThreadPoolExecutor() as pool:
            deletion = pool.submit(delete, first)
            has_waited = not wait([deletion], timeout=4).done
            second.process.send_signal(signal.SIGCONT)
            deletion.result()

        for server in [first, second]:
            stop(server.process)
        self.assertNotIn(name, self.admin.list_topics().topics)
        self.assertTrue(has_waited)

    def members(self, service: str) -> int:
        groups = self.admin.list_consumer_groups().result().valid
        own = [it.group_id for it in groups if f"-{service}query_" in it.group_id]
        described = self.admin.describe_consumer_groups(own) if own else {}
        return sum(len(it.result().members) for it in described.values())

    def test_drop_of_a_table(self) -> None:
        self.check(
            "dropped",
            "CREATE TABLE dropped WITH (KAFKA_TOPIC='dropped')",
            lambda server: server.query("DROP TABLE dropped DELETE TOPIC"),
        )

    def test_drop_of_a_view(self) -> None:
        self.check(
            "viewed",
            "CREATE MATERIALIZED VIEW viewed WITH (partitions = 2)",
            lambda server: server.query("DROP MATERIALIZED VIEW viewed DELETE TOPIC"),
        )

    def test_termination_of_the_service(self) -> None:
        self.check(
            "ended",
            "CREATE TABLE ended WITH (KAFKA_TOPIC='ended')",
            lambda server: fetch(f"{server.http}/ksql/terminate", {"deleteTopicList": ["ended"]}),
        )
