"""Writes and reads the events of sinks with Confluent's client, and compares them with queries."""

import itertools
import json
from collections import Counter, defaultdict
from collections.abc import Iterable
from datetime import UTC, datetime
from typing import Any

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaError,
    Message,
    Producer,
    TopicPartition,
)

from suitekit.processes import run
from suitekit.servers import MAINSTEM, Server

PARTITIONS = 3
USERS = 17
# Event times count seconds from the start of yesterday.
START_S = (int(datetime.now(UTC).timestamp()) // 86_400 - 1) * 86_400
COLUMNS = """id int, who int, ms int, tags text[], extra jsonb, at timestamptz,
  WATERMARK FOR at AS at - INTERVAL '1 hour'"""

LOOKUP = """SELECT id, c.who, city FROM {0} c
  LEFT JOIN {0}_users FOR SYSTEM_TIME AS OF PROCTIME() u ON u.who = c.who"""
FIRST_ROWS = "SELECT DISTINCT ON (who, ms) id, who, ms FROM {0}"
JOIN = """SELECT a.id, b.id AS later FROM {0} a
  JOIN {0} b ON a.who = b.who
  AND b.at > a.at AND b.at < a.at + INTERVAL '40 seconds'"""
WINDOWS = """SELECT window_end, who, count(*) AS n FROM TUMBLE({0}, at, INTERVAL '1 minute')
  WHERE id >= 0 GROUP BY window_end, who"""

numbers = itertools.count()


class Clicks:
    """A new topic of clicks, with a source and a table of users. `{0}` in a statement is its name."""

    def __init__(self, kafka: str, server: Server) -> None:
        self.kafka = kafka
        self.server = server
        self.name = f"clicks{next(numbers)}"
        self.count = 0
        self.producer = Producer(
            {
                "bootstrap.servers": kafka,
                "partitioner": "murmur2_random",
                "enable.idempotence": True,
            }
        )

        self.command("topic", "create", self.name, "--partitions", PARTITIONS)
        self.query(f"CREATE SOURCE {{0}} ({COLUMNS}) FROM KAFKA (topic = '{{0}}')")
        self.query("CREATE TABLE {0}_users (who int PRIMARY KEY, city text)")
        self.query("INSERT INTO {0}_users SELECT n, 'city ' || n FROM generate_series(0, 12) n")

    def command(self, *arguments: object) -> str:
        return run(MAINSTEM, *arguments, "--bootstrap-server", self.kafka)

    def query(self, text: str) -> list[tuple[Any, ...]]:
        return self.server.query(text.replace("{0}", self.name))

    def notices(self, text: str) -> str:
        found = []
        with self.server.connect() as connection:
            connection.add_notice_handler(lambda it: found.append(it.message_primary))
            connection.execute(text.replace("{0}", self.name))
        return "\n".join(found)

    def sink(self, query: str, options: str = "", name: str = "out") -> str:
        """Creates or replaces a sink, and returns its warnings."""
        more = options and f", {options}"
        return self.notices(
            f"CREATE OR REPLACE SINK {{0}}_{name} FROM ({query}) INTO KAFKA (topic = '{{0}}_{name}'{more})"
        )

    def add(self, count: int) -> None:
        for n in range(self.count, self.count + count):
            click = {
                "id": n,
                "who": n % USERS,
                "ms": n * 37 % 100,
                "tags": ["z", "a", "a"][: n % 4],
                "extra": {"path": [n]},
                "at": time_text(n),
            }
            self.producer.produce(
                self.name,
                json.dumps(click),
                f"user {n % USERS}",
                timestamp=(START_S + n) * 1000 + 7,
                headers=[("trace", str(n)), ("empty", None)],
            )
        self.count += count
        assert self.producer.flush(120) == 0

    def send(self, value: str, **parts: Any) -> None:
        self.producer.produce(self.name, value, **parts)
        assert self.producer.flush(120) == 0

    def close_windows(self) -> None:
        """Moves the watermark past all clicks, with rows whose id is negative."""
        for partition in range(PARTITIONS):
            self.send(
                json.dumps({"id": -1, "at": time_text(self.count + 7200)}), partition=partition
            )

    def output(self, name: str = "out") -> list[Message]:
        self.query(f"FLUSH {{0}}_{name}")
        return read(self.kafka, f"{self.name}_{name}")

    def assert_equal(self, records: Iterable[Message], query: str) -> None:
        found = Counter(json.dumps(it, sort_keys=True) for it in values(records))
        rows = self.query(f"SELECT to_jsonb(q) FROM ({query}) q")
        expected = Counter(json.dumps(it, sort_keys=True) for (it,) in rows)
        assert expected
        assert (list(expected - found)[:5], list(found - expected)[:5]) == ([], [])


def time_text(second: int) -> str:
    return datetime.fromtimestamp(START_S + second, UTC).isoformat()


def read(kafka: str, topic: str) -> list[Message]:
    """Returns the committed records, those of each partition in their order."""
    consumer = Consumer(
        {
            "bootstrap.servers": kafka,
            "group.id": "judge",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "isolation.level": "read_committed",
            "fetch.wait.max.ms": 10,
        }
    )
    unread = set(consumer.list_topics(topic, 120).topics[topic].partitions)
    consumer.assign([TopicPartition(topic, it, OFFSET_BEGINNING) for it in unread])

    records = []
    while unread:
        record = consumer.poll(120)
        if record.error():
            assert record.error().code() == KafkaError._PARTITION_EOF
            unread.discard(record.partition())
        else:
            records.append(record)
    consumer.close()
    return records


def values(records: Iterable[Message]) -> list[Any]:
    return [json.loads(it.value()) for it in records]


def latest(records: Iterable[Message]) -> list[Message]:
    """Returns what compaction would leave."""
    return [it for it in {it.key(): it for it in records}.values() if it.value() is not None]


def assert_ordered(records: Iterable[Message], column: str = "id") -> None:
    by_key = defaultdict(list)
    for record in records:
        by_key[record.key()].append(json.loads(record.value())[column])
    assert all(it == sorted(it) for it in by_key.values())


def assert_origins(records: list[Message]) -> None:
    """Checks that each record has the key, the timestamp and the headers of its click."""
    for record, value in zip(records, values(records), strict=True):
        if (n := value["id"]) >= 0:
            assert record.key() == f"user {n % USERS}".encode()
            assert record.timestamp()[1] == (START_S + n) * 1000 + 7
            assert record.headers() == [("trace", str(n).encode()), ("empty", None)]
