"""A proxy that gives S3 the latency of a cloud, and its faults."""

import contextlib
import enum
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from gateway import Handler

WRITE_DELAY_S = 0.1
READ_DELAY_S = 0.04


class Fault(enum.Enum):
    HANGS = enum.auto()
    READS_HANG = enum.auto()
    THROTTLES = enum.auto()
    LOSES_OBJECTS = enum.auto()
    RETURNS_WRONG_BYTES = enum.auto()


class DistantBucket(ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, address: str, port: int) -> None:
        super().__init__((address, 0), DistantHandler)
        self.port = port
        self.url = f"http://{address}:{self.server_port}"
        self.fault: Fault | None = None
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def rule(self, request: BaseHTTPRequestHandler) -> int | None:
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
