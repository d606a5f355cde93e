"""A proxy before S3 that counts requests, and can refuse single ones as a bucket's policy does."""

import contextlib
import threading
from collections.abc import Callable
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

Rule = Callable[[BaseHTTPRequestHandler], int | None]


class Gateway(ThreadingHTTPServer):
    """`rule` returns the status with which a request is refused, or nothing."""

    request_queue_size = 128

    def __init__(
        self,
        port: int,
        rule: Rule,
        address: str = "127.0.0.1",
        handler: type[Handler] | None = None,
    ) -> None:
        super().__init__((address, 0), handler or Handler)
        self.port, self.rule = port, rule
        # The method and path of each forwarded request, with the bytes of both bodies.
        self.requests: list[tuple[str, str, int]] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Handler(BaseHTTPRequestHandler):
    server: Gateway

    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if status := self.server.rule(self):
            self.respond(status, [], b"")
            return

        with contextlib.closing(HTTPConnection("127.0.0.1", self.server.port)) as connection:
            connection.request(self.command, self.path, body, dict(self.headers))
            response = connection.getresponse()
            content = response.read()
            self.server.requests.append((self.command, self.path, len(body) + len(content)))
            self.respond(response.status, response.getheaders(), content)

    do_PUT = do_DELETE = do_GET

    def respond(self, status: int, headers: list[tuple[str, str]], body: bytes) -> None:
        self.send_response_only(status)
        for name, value in headers:
            if name.lower() not in ("content-length", "transfer-encoding"):
                self.send_header(name, value)
        self.send_header("Content-Length", str(len(body)))

        # The checks kill clients.
        with contextlib.suppress(ConnectionError):
            self.end_headers()
            self.wfile.write(body)
