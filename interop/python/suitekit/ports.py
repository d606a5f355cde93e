"""Ports on loopback that stay reserved until this process ends."""

import atexit
import socket
import sys


def free_port() -> int:
    """Returns a port that no other process gets, before its server starts or between two starts.

    A socket stays bound to it. Only Linux lets a server with SO_REUSEADDR listen there all the
    same, so other systems get no reservation.
    """
    reservation = socket.socket()
    reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reservation.bind(("127.0.0.1", 0))
    port = reservation.getsockname()[1]

    if sys.platform == "linux":
        atexit.register(reservation.close)
    else:
        reservation.close()
    return port


def free_ports(count: int) -> list[int]:
    return [free_port() for _ in range(count)]


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0
