"""rolling.py OLD NEW

Upgrades three nodes, a registry, two workers, two SQL servers and a console, as the manual says.
Then it rolls them back, upgrades them again, and confirms that. All work must go on after each
process, and every result must be exact after the rollback and at the end.
"""

import json
import sys
from pathlib import Path
from typing import Any

from clients import SHOPS, Reader, Writer
from servers import BOOTSTRAP, CONNECT_PORTS, SQL_PORTS, Platform, Server

from suitekit import processes
from suitekit.checks import run_check
from suitekit.waiting import eventually, until

CONNECTORS = {
    "lines": {"connector.class": "FileStreamSource", "file": "lines.txt", "topic": "lines"},
    "archive": {"connector.class": "FileStreamSink", "file": "archive.txt", "topics": "orders"},
}
SERVERS = [
    *(f"--connect=https://localhost:{port}" for port in CONNECT_PORTS),
    *(f"--sql=https://localhost:{port}" for port in SQL_PORTS),
]
QUERIES = """
    CREATE STREAM orders (id BIGINT, shop INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');
    CREATE STREAM typed WITH (VALUE_FORMAT='AVRO') AS SELECT * FROM orders;
    CREATE TABLE totals AS SELECT shop, COUNT(*) AS n, SUM(id) AS total FROM typed GROUP BY shop EMIT CHANGES;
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
        self.tables = ["totals"]
        self.writer = Writer()
        self.orders = Reader("orders", "shop-orders")
        self.lines = Reader("lines", "shop-lines")
        for client in (self.writer, self.orders, self.lines):
            client.start()

    def rows(self, table: str, port: int) -> list[tuple[int, ...]]:
        printed = self.platform.sql(f"SELECT shop, n, total FROM {table};", port)
        return sorted(tuple(map(int, line.split())) for line in printed.splitlines()[1:])

    def expected_rows(self, count: int) -> list[tuple[int, ...]]:
        orders = [range(shop, count, SHOPS) for shop in range(SHOPS)]
        return [(shop, len(ids), sum(ids)) for shop, ids in enumerate(orders)]

    def wait_for_results(self, count: int) -> None:
        def has_counted(port: int) -> None:
            for table in self.tables:
                assert sum(n for _, n, _ in self.rows(table, port)) >= count, f"{table} lags"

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

    def replace_node(self, number: int, binary: str) -> None:
        self.platform.run(f"cluster maintenance {number}")
        self.platform.nodes[number].restart(binary)
        self.platform.run(f"cluster maintenance {number} --end")
        self.work_goes_on()
        self.tiering_goes_on()

    def replace_service(self, server: Server, binary: str) -> None:
        server.restart(binary)
        self.work_goes_on()

    def roll_forward(self, phase: str) -> None:
        binary = self.new_binary
        for number in self.platform.nodes:
            run_check(f"{phase}: node-{number}", self.replace_node, number, binary)
        for server in self.platform.services:
            run_check(f"{phase}: {server.name}", self.replace_service, server, binary)

    def roll_back(self, binary: str) -> None:
        for server in reversed(self.platform.services):
            run_check(f"rollback: {server.name}", self.replace_service, server, binary)
        for number in reversed(self.platform.nodes):
            run_check(f"rollback: node-{number}", self.replace_node, number, binary)

    def results_are_exact(self) -> None:
        with self.writer.paused() as count:
            self.wait_for_results(count)
            print(f"figure: {count} orders and lines", file=sys.stderr)

            history = Reader("orders", f"shop-history-{count}")
            history.start()
            until("the records of the tier", lambda: len(history.values) >= count)

            numbers = list(range(count))
            for orders in (list(self.orders.values.values()), history.finish()):
                assert sorted(json.loads(value)["id"] for value in orders) == numbers
            assert [int(value) for value in list(self.lines.values.values())] == numbers
            assert sorted(archived()) == numbers
            for table in self.tables:
                for port in SQL_PORTS:
                    assert self.rows(table, port) == self.expected_rows(count), (table, port)

    def a_new_view_works(self, name: str) -> None:
        self.platform.sql(
            f"CREATE MATERIALIZED VIEW {name} AS"
            " SELECT shop, count(*) AS n, sum(id)::bigint AS total FROM orders GROUP BY shop;"
        )
        self.tables.append(name)
        self.work_goes_on()

    def status(self) -> dict[str, Any]:
        printed = processes.run(self.new_binary, "upgrade", "status", "-o", "json", *SERVERS)
        status: dict[str, Any] = json.loads(printed)
        assert len(status["new_formats"]) == len(SERVERS), status
        return status

    def rollback_is_possible(self, earlier_brokers: list[int], reason: str) -> None:
        status = self.status()
        assert (status["state"], status["can_go_back"]) == ("unconfirmed", True), status
        assert status["earlier_brokers"] == earlier_brokers, status
        for server in status["new_formats"]:
            assert server["is_allowed"] is False and reason in server["reason"], status

    def confirmation_is_refused(self) -> None:
        try:
            processes.run(self.new_binary, "upgrade", "confirm")
        except processes.CommandError as error:
            assert "does not have this release" in str(error), error
        else:
            raise AssertionError("the upgrade was confirmed")

    def confirm(self) -> None:
        def allows_new_formats() -> None:
            status = self.status()
            assert (status["state"], status["can_go_back"]) == ("confirmed", False), status
            assert all(server["is_allowed"] for server in status["new_formats"]), status

        processes.run(self.new_binary, "upgrade", "confirm")
        eventually(allows_new_formats)
        self.work_goes_on()

    def doctor_is_content(self) -> None:
        report = processes.run(self.new_binary, "doctor", "--parts=all", *SERVERS)

        version = processes.run(self.new_binary, "--version").split()[1]
        lines = [line for line in report.splitlines() if line.startswith("version ")]
        assert len(lines) == 1 and lines[0].startswith(f"version {version}: "), report
        # Three brokers, the registry, and the servers above.
        assert len(lines[0].split(", ")) == 4 + len(SERVERS), report


def main(old_binary: str, new_binary: str) -> None:
    processes.run("ip", "link", "set", "lo", "up")
    platform = Platform(old_binary)
    platform.start()
    create_work(platform)

    upgrade = Upgrade(platform, new_binary)
    run_check("the last release does the work", upgrade.work_goes_on)
    run_check("the last release tiers the orders", upgrade.tiering_goes_on)

    is_unconfirmed = (eventually, upgrade.rollback_is_possible, [], "`mainstem upgrade confirm`")
    upgrade.roll_forward("upgrade")
    run_check("new formats wait for the confirmation", *is_unconfirmed)
    run_check("a new view works before the confirmation", upgrade.a_new_view_works, "early")

    upgrade.roll_back(old_binary)
    run_check("the rollback has lost and doubled no record", upgrade.results_are_exact)
    is_rolled_back = (upgrade.rollback_is_possible, list(platform.nodes), "earlier release")
    run_check("the status shows the last release", eventually, *is_rolled_back)
    run_check("the last release cannot be confirmed as this one", upgrade.confirmation_is_refused)

    upgrade.roll_forward("second upgrade")
    run_check("new formats still wait for the confirmation", *is_unconfirmed)
    run_check("the confirmation allows new formats", upgrade.confirm)
    run_check("a new view works after the confirmation", upgrade.a_new_view_works, "late")
    run_check("no record is lost or doubled", upgrade.results_are_exact)
    run_check("doctor shows one version, and nothing broken", eventually, upgrade.doctor_is_content)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2])
