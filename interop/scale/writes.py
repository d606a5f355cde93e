"""Writes to thousands of partitions with one request for each leader.

librdkafka sends a request for each partition, and would take more CPU time than the cluster.
"""

import asyncio
import struct
import time
from collections import defaultdict

from wire import connect, encode

PRODUCE = (0, 3)
TIMEOUT_MS = 30_000

Partition = tuple[str, int]


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def record_batch() -> bytes:
    """Returns a batch without a producer id, whose one record has the value `x`."""
    now_ms, record = int(time.time() * 1000), b"\x0e\0\0\0\x01\x02x\0"
    checked = struct.pack(">hiqqqhii", 0, 0, now_ms, now_ms, -1, -1, -1, 1) + record
    body = struct.pack(">ibI", -1, 2, crc32c(checked)) + checked
    return struct.pack(">qi", 0, len(body)) + body


async def produce(port: int, partitions: list[Partition]) -> dict[Partition, int]:
    batch = record_batch()
    topics = defaultdict(list)
    for topic, index in partitions:
        topics[topic].append(encode(index, len(batch), batch))
    data = [encode(topic, len(batches), *batches) for topic, batches in topics.items()]

    no_transaction = acks_all = struct.pack(">h", -1)
    try:
        with await connect(port) as leader:
            await leader.ask(PRODUCE, no_transaction, acks_all, TIMEOUT_MS, len(data), *data)
    except OSError, EOFError:
        return {}

    offsets = {}
    for _ in range(leader.number()):
        topic = leader.text()
        for _ in range(leader.number()):
            index, error, offset, _append_time = struct.unpack(">ihqq", leader.take(22))
            if not error:
                offsets[topic, index] = offset
    return offsets


async def produce_to_all(by_port: dict[int, list[Partition]]) -> dict[Partition, int]:
    """Returns the offsets of the records that were acknowledged."""
    responses = await asyncio.gather(*(produce(*entry) for entry in by_port.items()))
    return {partition: offset for it in responses for partition, offset in it.items()}
