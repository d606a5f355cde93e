"""Sources and sinks of teams, with logins and a distributed worker."""

import psycopg
import pytest
from psycopg.errors import InsufficientPrivilege, UndefinedObject, UndefinedTable
from sinks import await_rows, execute
from team_platform import Platform

from suitekit.ports import free_port
from suitekit.servers import Server
from suitekit.waiting import until, until_matches

INTO = "INTO JDBC (url = SECRET 'env:SHOP_COPY')"
# What a user may not see does not exist.
REFUSALS = (InsufficientPrivilege, UndefinedObject, UndefinedTable)


class Site(Platform):
    """The team `shop` may use two databases, and the variables that begin with its name."""

    def __init__(self, origin: Server, copy: Server) -> None:
        self.origin = origin
        self.copy = copy
        super().__init__()

    def write_settings(self) -> None:
        super().write_settings()
        self.environment.update(
            SHOP_ORIGIN=self.origin.url, SHOP_COPY=self.copy.url, PAY_COPY=self.copy.url
        )
        self.configure(
            "connect",
            "config.providers=env",
            "config.providers.env.class=EnvVarConfigProvider",
            "mainstem.team.shop.secrets=env:SHOP_*",
            f"mainstem.team.shop.addresses=127.0.0.1:{self.origin.port},127.0.0.1:{self.copy.port}",
        )


@pytest.fixture(scope="module")
def site(origin: Server, postgres: Server) -> Site:
    site = Site(origin, postgres)
    for user, team in [("ada", "shop"), ("eve", "pay")]:
        site.query(user, f"CREATE SCHEMA {team}")
        site.query(user, f"CREATE TABLE {team}.notes (id int PRIMARY KEY)")
        site.query(user, f"INSERT INTO {team}.notes VALUES (1)")
    site.query("ada", f"CREATE SINK shop.copy FROM shop.notes {INTO}")
    return site


def test_a_team_shares_its_sink(site: Site) -> None:
    assert site.query("bob", "CHECK SINK shop.copy")[0][1] == "equal"
    assert site.copy.query("TABLE notes") == [(1,)]
    assert "Group:shop" in site.query("bob", "SHOW SINKS")[0]
    assert site.query("eve", "SHOW SINKS") == []


def test_a_team_delivers_a_view(site: Site) -> None:
    site.query("ada", "CREATE MATERIALIZED VIEW shop.size AS SELECT count(*) n FROM shop.notes")
    site.query("ada", f"CREATE SINK shop.size FROM shop.size {INTO}")
    await_rows(site.copy, "SELECT n FROM size", [(1,)])
    site.query("bob", "DROP SINK shop.size")


@pytest.mark.parametrize("user", ["eve", "viewer"])
@pytest.mark.parametrize(
    "statement",
    ["CHECK SINK {}", "REFRESH SINK {}", "DROP SINK {}", 'ALTER SINK {} OWNER TO "Group:pay"'],
)
def test_others_are_refused(site: Site, user: str, statement: str) -> None:
    with pytest.raises(REFUSALS):
        site.query(user, statement.format("shop.copy"))


@pytest.mark.parametrize(
    ("rest", "reason"),
    [
        (f"pay.notes {INTO}", "does not exist"),
        ("shop.notes INTO JDBC (url = SECRET 'env:PAY_COPY')", "secrets"),
        (f"shop.notes INTO HTTP (url = 'http://127.0.0.1:{free_port()}')", "addresses"),
    ],
    ids=["table", "secret", "address"],
)
def test_a_sink_uses_only_what_its_team_may(site: Site, rest: str, reason: str) -> None:
    with pytest.raises(psycopg.Error, match=reason):
        site.query("ada", f"CREATE SINK shop.more FROM {rest}")
    assert len(site.query("ada", "SHOW SINKS")) == 1


def test_a_team_delivers_events_and_queries(site: Site) -> None:
    site.query("ada", "CREATE SOURCE shop.taps (id int) FROM WEBHOOK")
    site.run("ada", 'produce shop-taps {"id":7}')
    site.query("ada", f"CREATE SINK shop.taps FROM shop.taps {INTO}")
    site.query("ada", f"CREATE SINK shop.sums FROM (SELECT sum(id) FROM shop.taps) {INTO}")
    await_rows(site.copy, "SELECT id, sum FROM taps, sums", [(7, 7)])

    replace = f"CREATE OR REPLACE SINK shop.taps FROM (SELECT -id id FROM shop.taps) {INTO}"
    for user, statement in [
        ("eve", replace),
        ("eve", "DROP SINK shop.taps"),
        ("ada", f"CREATE SINK shop.more FROM (TABLE pay.notes) {INTO}"),
    ]:
        with pytest.raises(REFUSALS):
            site.query(user, statement)
    site.query("bob", replace)
    site.run("ada", 'produce shop-taps {"id":1}')
    await_rows(site.copy, "SELECT sum(id) FROM taps", [(6,)])
    site.query("bob", "DROP SOURCE shop.taps CASCADE")
    site.query("bob", "DROP SINK shop.taps")


def test_a_team_follows_a_database(site: Site) -> None:
    execute(site.origin, "CREATE TABLE loans (id int PRIMARY KEY)", "INSERT INTO loans VALUES (1)")
    site.query("ada", """CREATE SOURCE "shop-db" FROM POSTGRES (url = SECRET 'env:SHOP_ORIGIN')""")
    site.query("bob", f'CREATE SINK shop.loans FROM SCHEMA "shop-db" {INTO}')
    await_rows(site.copy, "TABLE loans", [(1,)])

    # Anybody may wait for a source, but only its operators get the warnings about its tables.
    flush = {"id": 1, "request": {"action": "flush", "table": '{"tables": [], "choice": {}}'}}
    route = "POST /connectors/shop-db-source/tables"
    until_matches(lambda: site.ok("ada", "connect", route, flush), "loans")
    until_matches(lambda: site.ok("eve", "connect", route, flush), {"tables": []})

    for statement in ['SELECT * FROM "shop-db".loans', 'DROP SOURCE "shop-db" CASCADE']:
        with pytest.raises(REFUSALS):
            site.query("eve", statement)
    site.query("bob", 'DROP SOURCE "shop-db" CASCADE')
    await_rows(site.origin, "SELECT slot_name FROM pg_replication_slots", [])


def test_a_sink_ends_with_its_owners_right(site: Site) -> None:
    site.run("first", "acl allow Group:shop read --topic pay-notes")
    create = f"CREATE SINK shop.lent FROM pay.notes {INTO[:-1]}, table = 'lent')"
    until("the right is known", lambda: site.query("ada", create) == [], ignoring=REFUSALS)
    await_rows(site.copy, "TABLE lent", [(1,)])

    site.run("first", "acl deny Group:shop read --topic pay-notes")
    until_matches(lambda: site.query("ada", "SHOW SINK shop.lent"), "pay-notes")
    site.query("eve", "INSERT INTO pay.notes VALUES (2)")
    assert site.copy.query("TABLE lent") == [(1,)]

    site.query("admin", "ALTER SINK shop.lent OWNER TO admin")
    assert (
        site.ok("admin", "connect", "GET /connectors/shop-lent-sink/status")["owner"]
        == "User:admin"
    )
