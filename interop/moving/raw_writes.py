"""Writes to a copy without the mirror, to reach offsets and errors that no producer can."""

import socket
import struct

from clusters import Cluster
from crc32c import crc32c

MAX_BATCH_OFFSETS = 2**31 - 1
WRITES_TAG = 10_000


def varint(number: int) -> bytes:
    rest, low = divmod(number, 128)
    return bytes([low | 128]) + varint(rest) if rest else bytes([low])


def sized(data: bytes) -> bytes:
    return varint(len(data)) + data


def empty_batch(base: int, producer_id: int = -1) -> bytes:
    """A batch without records that covers as many offsets as a batch can."""
    checked = struct.pack(">hiqqqhii", 0, MAX_BATCH_OFFSETS - 1, -1, -1, producer_id, -1, -1, 0)
    return struct.pack(">qiibI", base, len(checked) + 9, 0, 2, crc32c(checked)) + checked


def write_copy(cluster: Cluster, topic: str, origin: str, batches: bytes) -> int:
    """Writes to the first partition, and returns the error code."""
    header = struct.pack(">hhihb", 0, 9, 1, -1, 0)
    empty_produce = struct.pack(">bhib", 0, -1, 20_000, 1)
    write = bytes(4) + sized(topic.encode()) + sized(origin.encode()) + sized(batches)
    request = header + empty_produce + varint(1) + varint(WRITES_TAG) + sized(write)

    host, port = cluster.address.split(":")
    with socket.create_connection((host, int(port))) as connection:
        connection.sendall(struct.pack(">i", len(request)) + request)
        stream = connection.makefile("rb")
        response = stream.read(int.from_bytes(stream.read(4)))
    _partitions, _index, code = struct.unpack_from(">bih", response.split(topic.encode(), 1)[1])
    return code
