"""A Kafka proxy on loopback that responds to one commit with UNKNOWN_SERVER_ERROR.

The broker must advertise the proxy's address, or clients use the proxy only to bootstrap.
"""

import select
import socket
import socketserver
import struct
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass

END_TXN = 26
NO_ERROR = 0
UNKNOWN_SERVER_ERROR = -1

# In these versions, a request ends with the transactional id, the producer's id and epoch,
# `committed` and empty tagged fields.
END_TXN_VERSIONS = range(3, 6)
TRANSACTIONAL_ID_END = -12
COMMITTED_INDEX = -2
# A response's error code follows the correlation id, empty tagged fields and the throttle time.
ERROR_CODE_INDEX = 9


@dataclass
class Fault:
    transactional_id_suffix: str
    takes_effect: bool
    # The broker's own error code, once the proxy has replaced it.
    replaced_code: int | None = None

    def matches(self, request: bytearray) -> bool:
        api_key, version = struct.unpack_from(">hh", request)
        if api_key != END_TXN:
            return False

        assert version in END_TXN_VERSIONS, f"the proxy cannot read EndTxn v{version}"
        suffix = self.transactional_id_suffix.encode()
        return request[COMMITTED_INDEX] == 1 and request[:TRANSACTIONAL_ID_END].endswith(suffix)


class CommitProxy(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = socket.SOMAXCONN

    def __init__(self, broker_port: int) -> None:
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self.broker_port = broker_port
        self.address = f"127.0.0.1:{self.server_address[1]}"
        self.pending: Fault | None = None
        self.lock = threading.Lock()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()

    @contextmanager
    def failing_commit(self, transactional_id_suffix: str, *, takes_effect: bool) -> Iterator[None]:
        """Fails the next commit of a matching producer, and asserts that there was one.

        Unless it `takes_effect`, the broker gets an abort in its place. Kafka also aborts the
        transaction of a producer that it fences.
        """
        fault = Fault(transactional_id_suffix, takes_effect)
        self.pending = fault
        try:
            yield
        finally:
            self.pending = None
        assert fault.replaced_code == NO_ERROR, f"{fault} was not injected"

    def finish_request(self, request: socket.socket, client_address: object) -> None:
        with (
            suppress(OSError, EOFError),
            socket.create_connection(("127.0.0.1", self.broker_port)) as broker,
        ):
            self.relay(request, broker)

    def relay(self, client: socket.socket, broker: socket.socket) -> None:
        faults_by_correlation_id: dict[bytes, Fault] = {}
        while True:
            readable, _, _ = select.select([client, broker], [], [])

            if client in readable:
                request = read_frame(client)
                if fault := self.take_fault(request):
                    faults_by_correlation_id[bytes(request[4:8])] = fault
                    request[COMMITTED_INDEX] = fault.takes_effect
                write_frame(broker, request)

            if broker in readable:
                response = read_frame(broker)
                if fault := faults_by_correlation_id.pop(bytes(response[:4]), None):
                    (fault.replaced_code,) = struct.unpack_from(">h", response, ERROR_CODE_INDEX)
                    struct.pack_into(">h", response, ERROR_CODE_INDEX, UNKNOWN_SERVER_ERROR)
                write_frame(client, response)

    def take_fault(self, request: bytearray) -> Fault | None:
        with self.lock:
            fault = self.pending
            if fault is None or not fault.matches(request):
                return None
            self.pending = None
            return fault


def read_frame(connection: socket.socket) -> bytearray:
    (size,) = struct.unpack(">i", read_exactly(connection, 4))
    return read_exactly(connection, size)


def write_frame(connection: socket.socket, frame: bytearray) -> None:
    connection.sendall(struct.pack(">i", len(frame)) + frame)


def read_exactly(connection: socket.socket, size: int) -> bytearray:
    data = bytearray()
    while len(data) < size:
        chunk = connection.recv(size - len(data))
        if not chunk:
            raise EOFError
        data += chunk
    return data
