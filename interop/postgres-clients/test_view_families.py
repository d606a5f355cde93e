"""Views over the same tables share a trunk, and still equal PostgreSQL's results."""

import json
import os
import shutil
from base64 import b64encode
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import count, islice
from random import Random

import psycopg
import pytest
import tpch
from queries import relational
from team_platform import Platform
from test_queries import outcome
from test_random_views import KINDS, Tables, combined, judge, random_queries
from test_view_moments import create, new_rows, read, see_equal_columns
from view_fixtures import (
    MirroredTable,
    Row,
    Table,
    accounts,
    command,
    difference,
    kafka,
    postgres,
    produce,
    statuses,
)

from suitekit import waiting
from suitekit.measurements import CpuTimer
from suitekit.processes import kill
from suitekit.seeds import SEED
from suitekit.servers import SqlServer, until

StartServer = Callable[..., SqlServer]
TPCH = [int(it) for it in os.environ.get("TPCH_QUERIES", "").split(",") if it] or range(1, 23)
JOINS = [
    "sales s JOIN buyers b ON b.id = s.parent",
    "buyers b JOIN sales s ON s.parent = b.id AND s.n <> b.n",
    "sales s JOIN buyers b ON b.id = s.id",
    "sales s LEFT JOIN buyers b ON b.id = s.parent",
    "sales s LEFT JOIN buyers b ON b.id = s.parent AND b.n > 2",
    "sales s RIGHT JOIN buyers b ON b.id = s.parent",
    "sales s JOIN buyers b ON b.n = s.n",
    "sales s JOIN buyers b ON b.id = s.parent JOIN areas a ON a.id = b.parent",
    "areas a JOIN buyers b ON a.id = b.parent AND a.n > 1 JOIN sales s ON b.id = s.parent",
    "sales s LEFT JOIN buyers b ON b.id = s.parent JOIN areas a ON a.id = b.parent",
    "sales s LEFT JOIN (buyers b JOIN areas a ON a.id = b.parent) ON b.id = s.parent",
]
CONDITIONS = ["true", "s.n > 1", "b.n IS NULL", "s.n < b.n", "b.n < 4 AND s.n <> 0"]
RESULTS = [
    "SELECT s.id, b.n FROM {}",
    "SELECT b.n, count(*), sum(s.n), max(s.id) FROM {} GROUP BY 1",
    "SELECT s.n + b.n AS total FROM {}",
    "SELECT s.id, b.n FROM {} ORDER BY 2, 1 LIMIT 5",
]


@pytest.fixture(scope="module")
def server(start_sql_server: StartServer) -> SqlServer:
    return start_sql_server(kafka(), service="families")


def families(server: SqlServer) -> dict[str, str]:
    """Returns the group of the trunk of each view that has one."""
    return {name: it["family"]["group"] for name, it in statuses(server).items() if "family" in it}


def log_of(trunk: str) -> str:
    return f"{trunk.rpartition('.')[0]}.results"


def members(group: str) -> list[Row]:
    return json.loads(command("group", "describe", group, "-o", "json"))["members"]


def check(server: SqlServer, queries: dict[str, str]) -> None:
    assert not [it for name, query in queries.items() if (it := difference(server, name, query))]


def start_pair(start: StartServer, service: str) -> list[SqlServer]:
    return [start(kafka(), f"client.id=server{it}", service=service) for it in range(2)]


def faults(servers: list[SqlServer], change: Callable[[], object]) -> Iterator[SqlServer]:
    """Kills servers while their tables change, and yields a live one after each fault."""
    first, second = servers
    yield second

    change()
    kill(first.process)
    change()
    yield second

    shutil.rmtree(first.home / "state")
    change()
    kill(second.process)
    first.start()
    change()
    yield first
    first.stop()


class TestMembers:
    def test_the_third_related_view_starts_a_family_that_goes_with_its_last_member(
        self, server: SqlServer
    ) -> None:
        table = accounts(server, "staff")
        queries = {
            "teams": "SELECT team, count(*) FROM staff GROUP BY 1",
            "total": "SELECT sum(n) FROM staff",
            "large": "SELECT count(*) FROM staff WHERE n > 10",
            "ratio": "SELECT team, sum(100 / n) FROM staff GROUP BY 1",
        }
        create(server, **queries)
        trunk = families(server)["large"]
        assert families(server) == {"large": trunk, "ratio": trunk}

        table.write([{"id": 15, "n": 0}], [{"id": 16}])
        check(server, {"large": queries["large"]})
        with pytest.raises(psycopg.errors.DivisionByZero):
            check(server, queries)

        # A dropped member misses nothing, and an unreadable record is a warning in each.
        group = statuses(server)["ratio"]["group"]
        server.query("DROP MATERIALIZED VIEW ratio")
        table.write([{"id": 15, "n": 50}])
        produce("staff", ["1|{"])
        create(server, ratio=queries["ratio"])
        check(server, queries)
        assert statuses(server)["ratio"]["group"] == group
        assert "records do not fit" in read(server, "TABLE large")[1]

        create(server, "family = false", large=queries["large"])
        assert families(server) == {"ratio": trunk}
        assert log_of(trunk) in command("topic", "list", "--internal")
        server.query("DROP MATERIALIZED VIEW ratio DELETE TOPIC")
        until(lambda: trunk.rpartition(".")[0] not in command("topic", "list", "--internal"))


class TestLimits:
    def test_a_view_that_cannot_share_says_why(self, server: SqlServer) -> None:
        accounts(server, "expiring")
        command("topic", "alter", "expiring", "--config", "cleanup.policy=compact,delete")
        server.query(
            "CREATE STREAM beeps (n INT) WITH (KAFKA_TOPIC='beeps', FORMAT='JSON', PARTITIONS=1)"
        )
        for options, source, reason in [
            ("partitions = 2", "expiring", "several partitions"),
            ("max_state_bytes = 9999", "expiring", "max_state_bytes"),
            ("partitions = 1", "expiring", "cleanup.policy"),
            ("partitions = 1", "beeps", "no stream"),
        ]:
            with pytest.raises(psycopg.errors.FeatureNotSupported, match=reason):
                create(server, f"family = true, {options}", refused=f"TABLE {source}")

    def test_a_column_that_only_the_trunk_has_can_change(self, server: SqlServer) -> None:
        server.query("CREATE TABLE items (id int PRIMARY KEY, n int)")
        server.query("CREATE VIEW first_columns AS TABLE items")
        server.query("ALTER TABLE items ADD COLUMN extra int")
        server.query("INSERT INTO items VALUES (1, 1, 1), (2, 2, 2)")
        server.query("""BEGIN;
            CREATE MATERIALIZED VIEW wide WITH (family = true) AS TABLE items;
            CREATE MATERIALIZED VIEW twin WITH (family = true) AS TABLE items;
            COMMIT""")
        create(server, narrow="SELECT sum(n) FROM first_columns")
        assert statuses(server)["narrow"]["family"]["views"] == 3

        server.query("DROP MATERIALIZED VIEW wide, twin")
        server.query("ALTER TABLE items DROP COLUMN extra")
        server.query("ALTER TABLE items ADD COLUMN extra text")
        server.query("UPDATE items SET n = 40, extra = 'text' WHERE id = 1")
        server.query("FLUSH narrow")
        assert read(server, "TABLE narrow") == ((42,), "")

    def test_bad_values_and_a_lost_source_look_as_in_a_view_that_runs_alone(
        self, server: SqlServer
    ) -> None:
        table = Table("forms", "id INT, n INT, price DECIMAL(4,2), due DATE, note VARCHAR")
        table.declare(server, partitions=1)
        query = "SELECT sum(n) FROM forms"
        create(server, single=query)
        create(server, "family = true", all_columns="TABLE forms", member=query)
        assert families(server)["member"] == families(server)["all_columns"]

        odd = [
            {},
            {"price": "NaN"},
            {"price": 1e9},
            {"due": "soon"},
            {"due": 1 << 40},
            {"note": "\0"},
        ]
        table.write([{"id": key, "n": 1 << key} | values for key, values in enumerate(odd)])
        server.query("FLUSH single")
        server.query("FLUSH member")
        assert read(server, "TABLE member") == read(server, "TABLE single")

        def both(field: str) -> set[object]:
            return {statuses(server)[it][field] for it in ["single", "member"]}

        (skipped,) = both("skippedRecords")
        assert skipped
        command("topic", "delete", "forms")
        until(lambda: both("error") == {"the topic forms was deleted after the view was created"})
        assert "out of date" in read(server, "TABLE member")[1]

    def test_the_group_of_a_member_has_the_offsets_of_its_tables(self, server: SqlServer) -> None:
        table = accounts(server, "watched")
        server.query("CREATE TABLE noted (id int PRIMARY KEY)")
        query = "SELECT count(*) FROM watched JOIN noted USING (id)"
        create(server, unshared=query)
        create(server, "family = true", sharing=query, halted=query)
        groups = {name: it["group"] for name, it in statuses(server).items()}

        def lags(view: str) -> dict[tuple[str, int], int]:
            group = json.loads(command("group", "describe", groups[view], "-o", "json"))
            sources = (it for it in group["partitions"] if "query_view." not in it["topic"])
            return {(it["topic"], it["partition"]): it["lag"] for it in sources}

        server.query("INSERT INTO noted VALUES (1)")
        server.query("FLUSH unshared")
        caught_up = dict.fromkeys(lags("unshared"), 0)
        assert len(caught_up) > 3
        until(lambda: lags("sharing") == lags("halted") == caught_up)

        server.query("DROP MATERIALIZED VIEW halted")
        until(lambda: not members(groups["halted"]))
        table.write([{"id": key} for key in range(7)])
        until(lambda: lags("sharing") == caught_up)
        assert sum(lags("halted").values()) == 7

    def test_a_new_view_does_not_inherit_skipped_records(self, server: SqlServer) -> None:
        accounts(server, "smudged")
        produce("smudged", ["1|{"])
        create(server, "family = true", before="TABLE smudged")
        create(server, afterwards="TABLE smudged")
        assert "afterwards" not in families(server)

    def test_members_meet_each_other_and_a_view_that_runs_alone(self, server: SqlServer) -> None:
        Table("pings", "id INT, n INT").declare(server)
        create(server, loner="SELECT count(*) AS a FROM pings")
        with new_rows("pings"):
            create(server, "family = true", one="SELECT count(n) AS b FROM pings")
            create(server, "family = true", two="SELECT coalesce(sum(n), 0) AS c FROM pings")
            create(server, above="SELECT * FROM loner, one, two")
            see_equal_columns(server, "TABLE above")
            see_equal_columns(server, "SELECT * FROM loner, one, two")

    def test_a_stopped_member_stops_no_other_and_a_loss_is_an_error(
        self, start_sql_server: StartServer
    ) -> None:
        server = start_sql_server(kafka(), service="stops")
        table = accounts(server, "crew")
        sound = {"sound": "SELECT sum(n) FROM crew"}
        huge = {"huge": "SELECT repeat('x', max(n)) AS text FROM crew"}
        create(server, "family = true", **sound, **huge)
        trunk = families(server)["sound"]
        assert families(server)["huge"] == trunk

        command("topic", "alter", "huge", "--config", "max.message.bytes=70")
        table.write([{"id": 1, "n": 900}])
        until(lambda: statuses(server)["huge"]["state"] == "ERROR")
        table.write([{"id": 1, "n": 30}])
        check(server, sound)

        server.stop()
        command("topic", "empty", log_of(trunk), "--yes")
        server.start()
        until(lambda: "log of its family" in str(statuses(server)["huge"]["error"]))
        command("topic", "alter", "huge", "--config", "max.message.bytes=1000000")
        create(server, **huge)
        check(server, sound | huge)
        assert families(server)["huge"] == trunk

        # A trunk without its state and its offsets would begin anew.
        server.stop()
        command("group", "delete", trunk)
        command("topic", "delete", f"{trunk}-state-changelog")
        shutil.rmtree(server.home / "state")
        table.write([{"id": 2, "n": 40}])
        server.start()
        until(lambda: all(it["state"] == "ERROR" for it in statuses(server).values()))
        create(server, **sound, **huge)
        check(server, sound | huge)
        server.stop()

    def test_a_joined_row_of_any_size_stops_no_member(
        self, start_sql_server: StartServer, dice: Random
    ) -> None:
        server = start_sql_server(kafka(), service="wide")
        tables = [MirroredTable(name, "id INT, body VARCHAR") for name in ["fronts", "backs"]]
        for table in tables:
            table.declare(server, partitions=1)
            command("topic", "alter", table.name, "--config", f"max.message.bytes={8 << 20}")

        def write(table: Table) -> None:
            body = b64encode(dice.randbytes(7 << 19)).decode()
            produce(table.name, [f'1|{{"body": "{body}"}}'], "-X", f"max.request.size={8 << 20}")
            postgres().query(f"TRUNCATE {table.name}")
            postgres().query(f"INSERT INTO {table.name} VALUES (1, %s)", [body])

        join = "fronts f JOIN backs b ON f.id = b.id"
        queries = {
            "digests": f"SELECT md5(f.body) AS front, md5(b.body) AS back FROM {join}",
            "pairs": f"SELECT count(*) FROM {join}",
        }
        for table in tables:
            write(table)
        create(server, "family = true", **queries)
        assert families(server)["digests"] == families(server)["pairs"]
        check(server, queries)

        # The row must also come back from the changelog, to be retracted.
        server.stop()
        shutil.rmtree(server.home / "state")
        server.start()
        write(tables[0])
        check(server, queries)
        server.stop()

    def test_a_family_has_one_owner(self) -> None:
        site = Platform()
        site.ksql(
            "ada",
            """CREATE TABLE goods (id INT PRIMARY KEY, n INT)
            WITH (KAFKA_TOPIC='shop-goods', FORMAT='JSON', PARTITIONS=1)""",
        )
        site.query("ada", "INSERT INTO goods VALUES (1, 7)")
        site.query("ada", "CREATE SCHEMA shop")
        for name in ["kept", "given"]:
            site.query(
                "ada", f"CREATE MATERIALIZED VIEW shop.{name} WITH (family = true) AS TABLE goods"
            )

        def trunk_count() -> int:
            return len(
                {it["family"]["group"] for it in site.ok("admin", "sql", "GET /views")["views"]}
            )

        assert trunk_count() == 1
        site.query("admin", "ALTER MATERIALIZED VIEW shop.given OWNER TO admin")
        assert trunk_count() == 2
        assert site.query("admin", "TABLE shop.given") == [(1, 7)]

        # A member with a history stays, and outlasts the rights of its earlier owner.
        site.query("ada", "CREATE MATERIALIZED VIEW shop.third AS TABLE goods")
        site.run("admin", "topic alter shop-goods --config cleanup.policy=compact,delete")
        assert "in 3 materialized views" in site.attempt("admin", "topic empty shop-goods").stderr
        site.query("ada", "ALTER MATERIALIZED VIEW shop.kept SET (max_state_bytes = 999999)")

        def states() -> dict[str, str]:
            return {
                it["name"]: it["state"] for it in site.ok("admin", "sql", "GET /views")["views"]
            }

        site.run("first", "acl deny Group:shop read --topic shop-goods")
        until(lambda: states()["shop.kept"] == states()["shop.third"] == "ERROR")
        site.query("admin", "ALTER MATERIALIZED VIEW shop.kept OWNER TO admin")
        site.query("admin", "INSERT INTO goods VALUES (2, 8)")
        site.query("admin", "FLUSH shop.kept")
        assert site.query("admin", "TABLE shop.kept ORDER BY 1") == [(1, 7), (2, 8)]
        assert states()["shop.third"] == "ERROR"


class KeyedTables(Tables):
    """The relations of the random queries, all as tables."""

    def __init__(self, server: SqlServer) -> None:
        self.random, self.event_ids = Random(SEED), count()
        columns = ", ".join(f"`{it.name.upper()}` {it.stream_type}" for it in relational.COLUMNS)
        for name in KINDS:
            server.query(f"""CREATE TABLE {name} (id INT PRIMARY KEY, {columns})
                WITH (KAFKA_TOPIC='{name}', FORMAT='JSON', PARTITIONS=2)""")

    def produce(self, name: str, lines: Iterator[str]) -> None:
        produce(name, lines)


class TestKills:
    def test_joins_come_and_go(self, start_sql_server: StartServer, dice: Random) -> None:
        servers = start_pair(start_sql_server, "joins")
        sizes = {"sales": 300, "buyers": 20, "areas": 15}
        tables = [MirroredTable(name, "id INT, parent INT, n INT") for name in sizes]

        def row(key: int) -> Row:
            return {
                "id": key,
                "parent": dice.choice([None, *range(22)]),
                "n": dice.choice([None, *range(6)]),
            }

        def change() -> None:
            for table in tables:
                size = sizes[table.name]
                rows = [row(key) for key in dice.sample(range(size), size // 2)]
                table.write(rows[size // 8 :], rows[: size // 8])

        for table in tables:
            table.declare(servers[0])
        change()

        queries, numbers = dict[str, str](), count()
        for server in faults(servers, change):
            new = {
                f"join{next(numbers)}": dice.choice(RESULTS).format(
                    f"{it} WHERE {dice.choice(CONDITIONS)}"
                )
                for it in JOINS
            }
            with ThreadPoolExecutor() as pool:
                changes = pool.submit(lambda: [change() for _ in range(3)])
                create(server, "family = true", **new)
                changes.result()
            queries |= new
            check(server, queries)
            assert max(Counter(families(server).values()).values()) > 1

            for name in dice.sample(list(queries), 5):
                server.query(f"DROP MATERIALIZED VIEW {name}")
                del queries[name]

    def test_random_queries_come_and_go(self, start_sql_server: StartServer) -> None:
        servers = start_pair(start_sql_server, "random")
        tables = KeyedTables(servers[0])
        tables.change(10)

        # This view gives the family all columns, and the empty part of each other one all tables.
        everything = [f"TABLE {name}" for name in KINDS]
        create(servers[0], "family = true", everything=combined(everything))
        empty = [f"SELECT id FROM {name} WHERE id < 0" for name in KINDS]

        queries, texts, numbers, rows = dict[str, str](), random_queries(), count(), 0
        for server in faults(servers, lambda: tables.change(4)):
            new = {
                f"random{next(numbers)}": combined([*islice(texts, 15), *empty]) for _ in range(3)
            }
            create(server, "family = true", **new)
            queries |= new
            assert len(set(families(server).values())) == 1

            tables.change(4)
            with server.connect() as connection:
                for name, query in queries.items():
                    connection.execute(f"FLUSH {name}")
                    expected = outcome(judge(), query)
                    assert outcome(connection, f"TABLE {name}") == expected, query
                    rows += len(expected.rows)
            server.query(f"DROP MATERIALIZED VIEW {queries.popitem()[0]}")
        assert rows > 100

    def test_tpch_comes_and_goes(self, start_sql_server: StartServer, dice: Random) -> None:
        servers = start_pair(start_sql_server, "warehouse")
        tables = tpch.generate(float(os.environ.get("TPCH_SCALE", "0.001")), MirroredTable)
        for table, rows in tables.items():
            table.declare(servers[0])
            table.write(rows)
        postgres().query("CREATE INDEX ON lineitem (l_partkey); ANALYZE")

        texts = {}
        for number in TPCH:
            *preparations, texts[number] = tpch.statements(number)
            for statement in preparations:
                servers[0].query(statement)
                postgres().query(statement)

        # Each query gets a second member after the first fault, and loses its first one.
        rounds = faults(servers, lambda: tpch.change(tables, 0.04, dice))
        early, late = ({f"{it}{n}": text for n, text in texts.items()} for it in ["early", "late"])
        server = next(rounds)
        create(server, "family = true", **early)
        check(server, early)

        server = next(rounds)
        create(server, **late)
        check(server, early | late)
        trunks = families(server)
        assert {trunks[it] for it in late} <= {trunks[it] for it in early}
        server.query(f"DROP MATERIALIZED VIEW {', '.join(early)}")

        for server in rounds:
            check(server, late)
            assert sum(bool(server.query(f"TABLE {it} LIMIT 1")) for it in late) > len(late) / 2


class TestPlacement:
    def test_an_idle_server_takes_one_of_two_busy_views(
        self, start_sql_server: StartServer
    ) -> None:
        servers = start_pair(start_sql_server, "placement")
        first = servers[0]
        tables = {f"load{n}": accounts(first, f"load{n}_rows", 1) for n in range(3)}
        queries = {
            name: f"SELECT sum(g + n) FROM {table.name}, generate_series(1, 20000 + n) g"
            for name, table in tables.items()
        }
        create(first, **queries)
        groups = {name: it["group"] for name, it in statuses(first).items()}
        size = 1

        def work(name: str) -> str:
            """Changes the table of a view, and returns the server that has applied the change."""
            nonlocal size
            size += 1
            timers = [CpuTimer(it.process.pid) for it in servers]
            tables[name].write([{"id": 1, "n": size}])
            first.query(f"FLUSH {name}")

            # A faster build needs a longer series to be as busy.
            if sum(it.seconds() for it in timers) < 0.3:
                size += 10_000 + size // 4
            return until(
                lambda: [it["client"] for it in members(groups[name]) if it["assignment"]]
            )[0]

        def balancer_parts_a_pair() -> bool:
            # Two of three views are on the same server.
            places = {name: work(name) for name in tables}
            ((crowded, _),) = Counter(places.values()).most_common(1)
            pair = [name for name, place in places.items() if place == crowded][:2]

            assert any(work(pair[0]) != work(pair[1]) for _ in waiting.attempts(180))
            return any("from a busier server" in (it.home / "log").read_text() for it in servers)

        # Each view may still move once by itself, after the second server has joined its group.
        until(lambda: all(len(members(group)) == 2 for group in groups.values()))
        assert any(balancer_parts_a_pair() for _ in range(len(tables) + 1))
        check(first, queries)
