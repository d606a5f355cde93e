"""sql_first.py OLD NEW

Upgrades the SQL servers before the Connect workers. In between, new servers give their settings to
old workers. Then both are rolled back to OLD. PostgreSQL judges the rows.
"""

import json
import sys

import database
from database import psql, url
from servers import SQL_PORTS, Platform, Server

from suitekit import processes
from suitekit.checks import run_check
from suitekit.waiting import eventually

TOTALS = "SELECT shop, count(*) AS n, sum(amount) AS total FROM {} GROUP BY shop"
ORDERS = "SELECT id, shop, amount FROM {}"
ORIGIN = f"POSTGRES (url = '{url('shop')}')"
TARGET = f"JDBC (url = '{url('copy')}')"
WITHOUT_CARD = "EXCEPT COLUMNS (orders.card)"
SERVERS_GROUP = "_confluent-ksql-default_.servers"


class Upgrade:
    def __init__(self, platform: Platform, new_binary: str) -> None:
        self.platform = platform
        self.new_binary = new_binary
        # Each table of the target, with the table of a source that it copies.
        self.copies = {"orders": "shop.orders"}

    def create_work(self) -> None:
        psql("shop", "CREATE TABLE orders (id serial PRIMARY KEY, shop int, amount int, card text)")
        self.platform.sql(f"""
            CREATE SOURCE shop FROM {ORIGIN};
            CREATE MATERIALIZED VIEW totals AS {TOTALS.format("shop.orders")};
            CREATE SINK copy FROM SCHEMA shop INTO {TARGET};
        """)

    def rows(self, query: str, port: int = SQL_PORTS[0]) -> list[list[str]]:
        printed = self.platform.sql(f"{query};", port)
        return sorted(line.split() for line in printed.splitlines()[1:])

    def assert_equal_to_origin(self) -> None:
        orders = psql("shop", ORDERS.format("orders"))
        for target, source in self.copies.items():
            assert self.rows(ORDERS.format(source)) == orders, source
            assert psql("copy", ORDERS.format(target)) == orders, target

        totals = psql("shop", TOTALS.format("orders"))
        for port in SQL_PORTS:
            assert self.rows("SELECT * FROM totals", port) == totals, port

    def work_goes_on(self) -> None:
        changes = """
            INSERT INTO orders (shop, amount, card) SELECT n % 3, n, 'card' FROM generate_series(1, 9) n;
            UPDATE orders SET amount = amount + 1 WHERE shop = 1;
            DELETE FROM orders WHERE id = (SELECT min(id) FROM orders);
        """
        psql("shop", changes)
        eventually(self.assert_equal_to_origin)

    def restart(self, servers: list[Server], binary: str) -> None:
        for server in servers:
            server.restart(binary)
            self.work_goes_on()

    def a_migration_arrives(self) -> None:
        psql("shop", "ALTER TABLE orders ALTER amount TYPE numeric USING amount + 0.5")
        self.work_goes_on()

    def a_new_source_and_sink_work(self) -> None:
        self.platform.sql(f"""
            CREATE SOURCE later FROM {ORIGIN} FOR TABLES (orders);
            CREATE SINK later_copy FROM later.orders INTO JDBC (url = '{url("copy")}', table = 'later');
        """)
        self.copies["later"] = "later.orders"
        self.work_goes_on()

    def a_column_can_be_left_out(self) -> None:
        self.platform.sql(f"CREATE SOURCE chosen FROM {ORIGIN} {WITHOUT_CARD};")
        assert self.rows("SELECT * FROM chosen.orders") == psql("shop", ORDERS.format("orders"))

    def the_servers_register(self) -> None:
        """The ACLs are those that the last release has written."""

        def has_members() -> None:
            described = json.loads(self.platform.run(f"group describe {SERVERS_GROUP} -o json"))
            assert len(described["members"]) == len(SQL_PORTS), described

        eventually(has_members)
        assert SERVERS_GROUP not in self.platform.run("audit --event denial")

    def the_options_of_old_workers_work(self) -> None:
        target = f"url = '{url('copy')}', table = 'rounded', decimals = 'round'"
        self.platform.sql(f"CREATE SINK rounded FROM later.orders INTO JDBC ({target});")
        self.copies["rounded"] = "later.orders"
        self.work_goes_on()


def main(old_binary: str, new_binary: str) -> None:
    processes.run("ip", "link", "set", "lo", "up")
    database.start("shop", "copy")
    platform = Platform(old_binary)
    platform.start()
    upgrade = Upgrade(platform, new_binary)
    upgrade.create_work()

    def check(name: str, *call: object) -> None:
        run_check(f"SQL first: {name}", *call)

    earlier = [*platform.nodes.values(), platform.registry]
    check("the last release copies a database", upgrade.work_goes_on)
    check("new nodes", upgrade.restart, earlier, new_binary)
    check("new SQL servers", upgrade.restart, platform.sql_servers, new_binary)
    check("new SQL servers register their level", upgrade.the_servers_register)

    check("old workers start again", upgrade.restart, platform.workers, old_binary)
    check("old workers follow a migration", upgrade.a_migration_arrives)
    check("old workers run a new source and sink", upgrade.a_new_source_and_sink_work)
    check("old workers get the options that they know", upgrade.the_options_of_old_workers_work)

    check("new workers", upgrade.restart, platform.workers, new_binary)
    check("new workers leave out a column", upgrade.a_column_can_be_left_out)

    services = [*platform.workers, *platform.sql_servers]
    check("workers and SQL servers are rolled back", upgrade.restart, services, old_binary)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2])
