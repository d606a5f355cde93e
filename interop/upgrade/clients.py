"""Clients of librdkafka that keep working through the upgrade, and remember what they saw."""

import json
import re
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from confluent_kafka import Consumer, KafkaError, Message, Producer
from servers import BOOTSTRAP

SHOPS = 7
BATCH = 50
PAUSE_S = 0.5


def login() -> dict[str, object]:
    password = re.findall(r'password="(.*?)"', Path("shop.properties").read_text())[0]
    return {
        "bootstrap.servers": BOOTSTRAP,
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": "secure/ca.pem",
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": "shop",
        "sasl.password": password,
        "log_level": 0,
    }


class Writer(threading.Thread):
    """Writes the numbers from 0 on, as orders to a topic and as lines to a file."""

    def __init__(self) -> None:
        super().__init__(daemon=True)
        self.producer = Producer(login() | {"enable.idempotence": True})
        self.count = 0
        self.errors: list[KafkaError] = []
        self.writing = threading.Lock()

    def run(self) -> None:
        while True:
            time.sleep(PAUSE_S)
            with self.writing:
                self.write_batch()

    def write_batch(self) -> None:
        numbers = range(self.count, self.count + BATCH)
        for number in numbers:
            order = json.dumps({"id": number, "shop": number % SHOPS})
            self.producer.produce("orders", order, str(number), on_delivery=self.note_result)
        with open("lines.txt", "a") as file:
            file.writelines(f"{number}\n" for number in numbers)

        self.count += BATCH
        self.producer.poll(0)

    def note_result(self, error: KafkaError | None, _: Message) -> None:
        if error:
            self.errors.append(error)

    @contextmanager
    def paused(self) -> Iterator[int]:
        """Writes nothing meanwhile. Gives the count of the numbers, which are all acknowledged."""
        with self.writing:
            assert self.producer.flush(60) == 0
            assert not self.errors, self.errors[:5]
            yield self.count


class Reader(threading.Thread):
    """Reads the committed records of a topic from its beginning, as a member of a group."""

    def __init__(self, topic: str, group: str) -> None:
        super().__init__(daemon=True)
        self.consumer = Consumer(login() | {"group.id": group, "auto.offset.reset": "earliest"})
        self.consumer.subscribe([topic])
        # By partition and offset, because a rebalance may deliver a record again.
        self.values: dict[tuple[int, int], bytes] = {}
        self.stopping = threading.Event()

    def run(self) -> None:
        while not self.stopping.is_set():
            for record in self.consumer.consume(1000, PAUSE_S):
                if record.error():
                    print(record.error(), file=sys.stderr)
                else:
                    self.values[record.partition(), record.offset()] = record.value()
        self.consumer.close()

    def finish(self) -> list[bytes]:
        self.stopping.set()
        self.join()
        return list(self.values.values())
