"""Writes and reads topics with librdkafka."""

import os
import time
from collections.abc import Iterable

from confluent_kafka import Consumer, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from suitekit.waiting import TIMEOUT_S

CLIENT = {"bootstrap.servers": os.environ["BOOTSTRAP"]}


def create(topic: str, partitions: int = 1) -> None:
    admin = AdminClient(CLIENT)
    admin.create_topics([NewTopic(topic, partitions, 1)])[topic].result()


def produce(topic: str, values: Iterable[bytes], partitions: int = 1) -> None:
    producer = Producer(CLIENT)
    for index, value in enumerate(values):
        producer.produce(topic, value, partition=index % partitions)
    assert producer.flush(TIMEOUT_S) == 0


def consume(topic: str, count: int, partitions: int = 1) -> list[Message]:
    """Waits for so many committed records, and returns them with all that follow at once."""
    consumer = Consumer(
        CLIENT | {"group.id": "judge", "enable.auto.commit": False, "fetch.wait.max.ms": 50}
    )
    consumer.assign([TopicPartition(topic, partition, 0) for partition in range(partitions)])
    messages, deadline = [], time.monotonic() + TIMEOUT_S
    while (more := consumer.consume(10_000, 0.15)) or len(messages) < count:
        assert time.monotonic() < deadline, f"{topic} has {len(messages)} of {count} records"
        messages += [message for message in more if not message.error()]
    consumer.close()
    return messages


def await_records(topic: str, count: int) -> None:
    """Returns as soon as there are so many committed records."""
    consumer = Consumer(
        CLIENT | {"group.id": "judge", "enable.auto.commit": False, "fetch.wait.max.ms": 10}
    )
    consumer.assign([TopicPartition(topic, 0, 0)])
    assert len(consumer.consume(count, TIMEOUT_S)) == count, (
        f"{topic} has fewer than {count} records"
    )
    consumer.close()


def end_offset(topic: str) -> int:
    consumer = Consumer(CLIENT | {"group.id": "judge"})
    _, end = consumer.get_watermark_offsets(TopicPartition(topic, 0), TIMEOUT_S)
    consumer.close()
    return end
