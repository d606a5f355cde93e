"""As much of Kafka's encoding as the light clients of the large cluster need."""

import asyncio
import struct
from contextlib import closing


class RefusedError(Exception):
    """A response has an error code, which is the argument."""


def encode(*fields: int | str | bytes) -> bytes:
    """Writes numbers as INT32, texts as STRING, and bytes as they are."""
    encoded = b""
    for field in fields:
        if isinstance(field, int):
            encoded += struct.pack(">i", field)
        elif isinstance(field, str):
            encoded += struct.pack(">h", len(field)) + field.encode()
        else:
            encoded += field
    return encoded


class Connection:
    """Sends a request, and then gives the fields of its response one by one."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader, self.writer, self.unread = reader, writer, b""

    async def ask(self, api: tuple[int, int], *fields: int | str | bytes) -> None:
        request = encode(struct.pack(">hh", *api), 0, "large", *fields)
        self.writer.write(encode(len(request), request))
        size, _correlation_id = struct.unpack(">ii", await self.reader.readexactly(8))
        self.unread = await self.reader.readexactly(size - 4)

    def take(self, size: int) -> bytes:
        taken, self.unread = self.unread[:size], self.unread[size:]
        return taken

    def number(self, size: int = 4) -> int:
        return int.from_bytes(self.take(size), "big", signed=True)

    def text(self) -> str:
        return self.take(self.number(2)).decode()

    def check_error(self) -> None:
        if code := self.number(2):
            raise RefusedError(code)

    def close(self) -> None:
        self.writer.close()


async def connect(port: int) -> closing[Connection]:
    return closing(Connection(*await asyncio.open_connection("127.0.0.1", port)))
