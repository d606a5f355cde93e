"""Measures what subscribers cost: `cargo xtask bench subscribers [--seconds N]`.

A view has a total for each customer, and one of those changes each second. Either each subscriber
follows one customer, or each follows all. The processor time includes the broker and the view.
"""

import argparse
import json
import resource
import socket
import statistics
import time
from contextlib import ExitStack, closing
from urllib.parse import urlsplit

from suitekit.measurements import CpuTimer, own_memory_mib, report
from suitekit.servers import Dev
from suitekit.waiting import TIMEOUT_S

CUSTOMERS = 1000
COUNTS = [1, 90, 1000]
OWN_ROW = "SUBSCRIBE (SELECT * FROM totals WHERE customer = {customer}) WITH (snapshot = false)"
ALL_ROWS = "SUBSCRIBE totals WITH (progress, snapshot = false)"
WORKLOADS = {
    "own-http": ("their own row over HTTP", OWN_ROW, "http"),
    "own-postgres": ("their own row on the PostgreSQL port", OWN_ROW, "postgres"),
    "all-http": ("all rows over HTTP", ALL_ROWS, "http"),
}


def subscribe(dev: Dev, statement: str, port: str, stack: ExitStack) -> socket.socket:
    """Returns the bare socket, so that a thousand clients take little time from the server."""
    if port == "postgres":
        connection = stack.enter_context(closing(dev.connect()))
        connection.pgconn.send_query(statement.encode())
        return socket.fromfd(connection.fileno(), socket.AF_INET, socket.SOCK_STREAM)

    url = urlsplit(dev.addresses["sql"])
    body = json.dumps({"sql": statement + ";"})
    head = f"POST /query-stream HTTP/1.1\r\nHost: {url.netloc}\r\nContent-Length: {len(body)}"
    client = socket.create_connection((url.hostname, url.port))
    client.sendall(f"{head}\r\nContent-Type: application/json\r\n\r\n{body}".encode())
    return client


def read_commit(client: socket.socket) -> bytes:
    received = b""
    while b"commit" not in received:
        more = client.recv(1 << 16)
        assert more, received
        received += more
    return received


def measure(dev: Dev, workload: str, count: int, seconds: int) -> None:
    title, statement, port = WORKLOADS[workload]
    with ExitStack() as stack:
        clients = []
        for customer in range(count):
            client = subscribe(dev, statement.format(customer=customer), port, stack)
            clients.append(stack.enter_context(client))
            client.settimeout(TIMEOUT_S)
            read_commit(client)

        writer = stack.enter_context(dev.connect())
        time.sleep(1)
        delays = []
        timer = CpuTimer(dev.process.pid)
        start = time.monotonic()
        for second in range(seconds):
            customer = second % count
            began = time.monotonic()
            writer.execute("UPDATE orders SET amount = amount + 1 WHERE id = %s", [customer])
            for client in clients if statement == ALL_ROWS else [clients[customer]]:
                assert b"upsert" in read_commit(client)
            delays.append(time.monotonic() - began)
            time.sleep(max(0, 1 - delays[-1]))

        name = f"{count:,} subscribing to {title}"
        report(
            f"{name}: processor time a second",
            "ms",
            1000 * timer.seconds() / (time.monotonic() - start),
        )
        report(f"{name}: median delay", "ms", 1000 * statistics.median(delays))
        report(f"{name}: memory", "MiB", own_memory_mib(dev.process.pid))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=int, default=6)
    parser.add_argument("--counts", type=int, nargs="+", default=COUNTS)
    parser.add_argument("--workloads", nargs="+", choices=WORKLOADS, default=list(WORKLOADS))
    options = parser.parse_args()

    _, max_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))

    for workload in options.workloads:
        dev = Dev("ksql.max.push.queries=2000", "mainstem.postgres.max.connections=2000")
        dev.query("CREATE TABLE orders (id int PRIMARY KEY, customer int, amount int)")
        dev.query(f"INSERT INTO orders SELECT n, n, 1 FROM generate_series(0, {CUSTOMERS - 1}) n")
        dev.query(
            "CREATE MATERIALIZED VIEW totals AS SELECT customer, sum(amount) FROM orders GROUP BY 1"
        )
        for count in options.counts:
            measure(dev, workload, count, options.seconds)
        dev.stop()


if __name__ == "__main__":
    main()
