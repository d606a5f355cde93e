"""sql_first.py OLD NEW

Upgrades the SQL servers before the Connect workers, as the manual says for a source that follows a
database. In between, new servers give their settings to old workers. Then both go back to OLD,
unless that is release 0.3.0, which has no such way. PostgreSQL judges the rows.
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

    def error_of(self, statement: str) -> str:
        try:
            self.platform.sql(f"{statement};")
        except processes.CommandError as error:
            return str(error)
        raise AssertionError(f"it has succeeded: {statement}")

    def no_column_can_be_left_out(self) -> None:
        """Release 0.3.0 lacks this choice. If it ignored it, it would copy what must stay out."""
        for statement in (
            f"CREATE SOURCE narrow FROM {ORIGIN} {WITHOUT_CARD}",
            f"ALTER SOURCE later FOR ALL TABLES {WITHOUT_CARD}",
        ):
            assert "must be a JSON array of names" in self.error_of(statement)

        assert "narrow" not in self.platform.sql("SHOW SOURCES;")
        assert "EXCEPT" not in self.platform.sql("SHOW CREATE later;")
        self.work_goes_on()

    def nothing_new_is_ignored(self) -> None:
        """A worker of 0.3.0 would accept these settings, and not act on them."""
        self.platform.sql("CREATE SOURCE clicks (page text) FROM WEBHOOK;")
        origin, target = f"url = '{url('shop')}'", f"url = '{url('copy')}', table = 'new'"
        for statement in (
            f"CREATE SOURCE new FROM POSTGRES ({origin}, connections = 2)",
            f"CREATE SOURCE new FROM POSTGRES ({origin}, replica_identity = 'full')",
            f"CREATE SINK new FROM totals INTO JDBC ({target}, decimals = 'round')",
            f"CREATE SINK new FROM totals INTO JDBC ({target}, zero_dates = 'null')",
            f"CREATE SINK new FROM clicks INTO JDBC ({target})",
        ):
            error = self.error_of(statement)
            assert "needs a later Connect worker than 0.3.0" in error, error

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
    is_from_0_3 = processes.run(old_binary, "--version").split()[1].startswith("0.3.")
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
    if is_from_0_3:
        check("old workers refuse to leave out a column", upgrade.no_column_can_be_left_out)
        check("old workers get no option that they would ignore", upgrade.nothing_new_is_ignored)
    else:
        check("old workers get the options that they know", upgrade.the_options_of_old_workers_work)

    check("new workers", upgrade.restart, platform.workers, new_binary)
    check("new workers leave out a column", upgrade.a_column_can_be_left_out)

    if not is_from_0_3:
        services = [*platform.workers, *platform.sql_servers]
        check("workers and SQL servers go back", upgrade.restart, services, old_binary)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2])
