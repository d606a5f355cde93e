"""Puts a server at a distance, and counts the round trips to it."""

import queue
import socket
import socketserver
import threading
import time
from contextlib import suppress


class Link(socketserver.ThreadingTCPServer):
    """Passes connections on to a local port. Each direction takes half of the round trip."""

    daemon_threads = True

    def __init__(self, port: int, round_trip_s: float = 0.02) -> None:
        super().__init__(("127.0.0.1", 0), Crossing)
        self.far_port = port
        self.port: int = self.server_address[1]
        self.delay_s = round_trip_s / 2
        self.round_trips = 0
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()

    def reroute(self, text: str) -> str:
        """Changes the address in a URL or a statement."""
        return text.replace(f":{self.far_port}/", f":{self.port}/")


class Crossing(socketserver.BaseRequestHandler):
    server: Link

    def handle(self) -> None:
        self.has_response = True
        with (
            suppress(OSError),
            socket.create_connection(("127.0.0.1", self.server.far_port)) as far,
        ):
            back = threading.Thread(target=self.carry, args=(far, self.request), daemon=True)
            back.start()
            self.carry(self.request, far)
            back.join()

    def carry(self, sender: socket.socket, receiver: socket.socket) -> None:
        receiver.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        under_way: queue.Queue[tuple[float, bytes]] = queue.Queue()
        arrival = threading.Thread(target=deliver, args=(under_way, receiver), daemon=True)
        arrival.start()

        is_request = sender is self.request
        with suppress(OSError):
            while data := sender.recv(1 << 16):
                self.server.round_trips += is_request and self.has_response
                self.has_response = not is_request
                under_way.put((time.monotonic() + self.server.delay_s, data))
        under_way.put((0, b""))
        arrival.join()


def deliver(under_way: queue.Queue[tuple[float, bytes]], receiver: socket.socket) -> None:
    with suppress(OSError):
        for due, data in iter(under_way.get, (0, b"")):
            time.sleep(max(0, due - time.monotonic()))
            receiver.sendall(data)
        receiver.shutdown(socket.SHUT_RDWR)
