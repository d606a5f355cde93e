"""A proxy that gives S3 the latency of a cloud, and its faults."""

import contextlib
import enum
import time
from http.server import BaseHTTPRequestHandler

from gateway import Gateway, Handler

WRITE_DELAY_S = 0.1
READ_DELAY_S = 0.04


class Fault(enum.Enum):
    HANGS = enum.auto()
    READS_HANG = enum.auto()
    THROTTLES = enum.auto()
    LOSES_OBJECTS = enum.auto()
    RETURNS_WRONG_BYTES = enum.auto()


class DistantBucket(Gateway):
    def __init__(self, address: str, port: int) -> None:
        self.fault: Fault | None = None
        super().__init__(port, self.delay_or_refuse, address, DistantHandler)
        self.url = f"http://{address}:{self.server_port}"

    def delay_or_refuse(self, request: BaseHTTPRequestHandler) -> int | None:
        """Delays a request, and returns the status with which it is refused."""
        is_read = request.command == "GET"
        time.sleep(READ_DELAY_S if is_read else WRITE_DELAY_S)
        while self.fault is Fault.HANGS or (is_read and self.fault is Fault.READS_HANG):
            time.sleep(0.1)

        if self.fault is Fault.THROTTLES:
            return 503
        return 404 if self.fault is Fault.LOSES_OBJECTS and is_download(request) else None


class DistantHandler(Handler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self) -> None:
        # Brokers give slow requests up.
        with contextlib.suppress(ConnectionError):
            super().handle()

    def respond(self, status: int, headers: list[tuple[str, str]], body: bytes) -> None:
        if self.server.fault is Fault.RETURNS_WRONG_BYTES and is_download(self) and body:
            # This raises the first batch's offset, which its own CRC does not cover.
            body = body[:4] + b"\x01" + body[5:]
        super().respond(status, headers, body)


def is_download(request: BaseHTTPRequestHandler) -> bool:
    return request.command == "GET" and "/relay/" in request.path
