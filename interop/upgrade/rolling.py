"""rolling.py OLD NEW

Upgrades three nodes, a registry, two workers, two SQL servers and a console, as the manual says.
All work must go on after each process, and every result must be exact at the end.
"""

import json
import sys
from pathlib import Path

from clients import SHOPS, Reader, Writer
from servers import BOOTSTRAP, CONNECT_PORTS, SQL_PORTS, Platform, Server

from suitekit import processes
from suitekit.checks import run_check
from suitekit.waiting import eventually, until

CONNECTORS = {
    "lines": {"connector.class": "FileStreamSource", "file": "lines.txt", "topic": "lines"},
    "archive": {"connector.class": "FileStreamSink", "file": "archive.txt", "topics": "orders"},
}
QUERIES = """
    CREATE STREAM orders (id BIGINT, shop INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');
    CREATE STREAM typed WITH (VALUE_FORMAT='AVRO') AS SELECT * FROM orders;
    CREATE TABLE totals AS SELECT shop, COUNT(*) AS n, SUM(id) AS total FROM typed GROUP BY shop;
"""


def create_work(platform: Platform) -> None:
    platform.run("user create shop --file shop.properties")
    platform.run("acl allow shop read,write --topic orders --topic lines")
    platform.run("acl allow shop read --group shop-*")
    platform.run("topic create lines")
    platform.run(
        "topic create orders --partitions 3 --config remote.storage.enable=true"
        " --config segment.ms=3000 --config local.retention.ms=1000"
    )

    converters = {"key.converter": "StringConverter", "value.converter": "StringConverter"}
    for name, settings in CONNECTORS.items():
        Path(settings["file"]).touch()
        Path(f"{name}.json").write_text(json.dumps({"name": name, "config": settings | converters}))
        eventually(platform.run, f"connect create {name}.json")
    platform.sql(QUERIES)


def archived() -> set[int]:
    """Returns the orders that the sink has written. It may repeat some."""
    *lines, _unfinished = Path("archive.txt").read_text().split("\n")
    return {json.loads(line)["id"] for line in lines}


class Upgrade:
    def __init__(self, platform: Platform, new_binary: str) -> None:
        self.platform = platform
        self.new_binary = new_binary
        self.writer = Writer()
        self.orders = Reader("orders", "shop-orders")
        self.lines = Reader("lines", "shop-lines")
        for client in (self.writer, self.orders, self.lines):
            client.start()

    def rows(self, table: str, port: int) -> list[tuple[int, ...]]:
        printed = self.platform.sql(f"SELECT shop, n, total FROM {table};", port)
        return sorted(tuple(map(int, line.split())) for line in printed.splitlines()[1:])

    def expected_rows(self) -> list[tuple[int, ...]]:
        orders = [range(shop, self.writer.count, SHOPS) for shop in range(SHOPS)]
        return [(shop, len(ids), sum(ids)) for shop, ids in enumerate(orders)]

    def wait_for_results(self, count: int) -> None:
        def has_counted(port: int) -> None:
            assert sum(n for _, n, _ in self.rows("totals", port)) >= count, "the queries lag"

        until("the consumer", lambda: len(self.orders.values) >= count)
        until("the source", lambda: len(self.lines.values) >= count)
        until("the sink", lambda: len(archived()) >= count)
        for port in SQL_PORTS:
            eventually(has_counted, port)

    def work_goes_on(self) -> None:
        self.wait_for_results(self.writer.count + 1)

    def tiering_goes_on(self) -> None:
        """Waits until records that are written from now on are only in the tier."""

        def offsets(time: str) -> list[int]:
            printed = self.platform.run(
                f"kafka-get-offsets --bootstrap-server {BOOTSTRAP} --topic orders --time {time}"
                " --command-config secure/admin.properties"
            )
            return [int(line.rpartition(":")[2]) for line in printed.split()]

        ends = offsets("latest")
        assert len(ends) == 3, ends
        until(
            "the disks to shrink",
            lambda: all(a > b for a, b in zip(offsets("earliest-local"), ends, strict=True)),
        )

    def upgrade_node(self, number: int) -> None:
        self.platform.run(f"cluster maintenance {number}")
        self.platform.nodes[number].restart(self.new_binary)
        self.platform.run(f"cluster maintenance {number} --end")
        self.work_goes_on()
        self.tiering_goes_on()

    def upgrade_service(self, server: Server) -> None:
        server.restart(self.new_binary)
        self.work_goes_on()

    def results_are_exact(self) -> None:
        self.writer.finish()
        count = self.writer.count
        self.wait_for_results(count)
        print(f"figure: {count} orders and lines", file=sys.stderr)

        history = Reader("orders", "shop-history")
        history.start()
        until("the records of the tier", lambda: len(history.values) >= count)

        numbers = list(range(count))
        for reader in (self.orders, history):
            assert sorted(json.loads(value)["id"] for value in reader.finish()) == numbers
        assert [int(value) for value in self.lines.finish()] == numbers
        assert sorted(archived()) == numbers
        for port in SQL_PORTS:
            assert self.rows("totals", port) == self.expected_rows()

    def a_new_view_has_all_orders(self) -> None:
        self.platform.binary = self.new_binary
        self.platform.sql(
            "CREATE MATERIALIZED VIEW again AS"
            " SELECT shop, count(*) AS n, sum(id)::bigint AS total FROM orders GROUP BY shop;"
        )
        assert self.rows("again", SQL_PORTS[0]) == self.expected_rows()

    def doctor_is_content(self) -> None:
        servers = [f"--connect=https://localhost:{port}" for port in CONNECT_PORTS]
        servers += [f"--sql=https://localhost:{port}" for port in SQL_PORTS]
        report = processes.run(self.new_binary, "doctor", "--parts=all", *servers)

        version = processes.run(self.new_binary, "--version").split()[1]
        lines = [line for line in report.splitlines() if line.startswith("version ")]
        assert len(lines) == 1 and lines[0].startswith(f"version {version}: "), report
        # Three brokers, the registry, and the servers above.
        assert len(lines[0].split(", ")) == 4 + len(servers), report


def main(old_binary: str, new_binary: str) -> None:
    processes.run("ip", "link", "set", "lo", "up")
    platform = Platform(old_binary)
    platform.start()
    create_work(platform)

    upgrade = Upgrade(platform, new_binary)
    run_check("the last release does the work", upgrade.work_goes_on)
    run_check("the last release tiers the orders", upgrade.tiering_goes_on)
    for number in platform.nodes:
        run_check(f"work goes on after node-{number}", upgrade.upgrade_node, number)
    for server in platform.services:
        run_check(f"work goes on after {server.name}", upgrade.upgrade_service, server)

    run_check("no record is lost or doubled", upgrade.results_are_exact)
    run_check("a new view has all orders", upgrade.a_new_view_has_all_orders)
    run_check("doctor shows one version, and nothing broken", eventually, upgrade.doctor_is_content)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2])
