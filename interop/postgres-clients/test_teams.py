"""Owners, rights, limits and the audit trail of teams, with the settings of `security init`."""

import contextlib
import socket
from functools import cache

import psycopg
from servers import Case
from team_platform import Platform

from suitekit.ports import free_port
from suitekit.processes import stop
from suitekit.servers import until

USERS = ["eve", "viewer", "ada"]
TEAM = {"ada"}
READERS = {"ada", "viewer"}
# Each statement builds on those before it.
STATEMENTS = [
    (READERS, "SELECT * FROM orders"),
    (READERS, 'SELECT * FROM topics."shop-orders"'),
    (READERS, "COPY (SELECT * FROM orders) TO STDOUT"),
    (READERS, "EXPLAIN ANALYZE SELECT * FROM orders"),
    (TEAM, "INSERT INTO orders VALUES (9, 'private')"),
    (TEAM, "CREATE VIEW shop.notes AS SELECT note FROM orders"),
    (READERS, "SELECT * FROM shop.notes"),
    (TEAM, "CREATE OR REPLACE VIEW shop.notes AS SELECT note FROM orders WHERE id > 0"),
    (TEAM, "GRANT SELECT ON shop.notes TO bob"),
    (TEAM, "REVOKE SELECT ON shop.notes FROM bob"),
    (TEAM, "ALTER VIEW shop.notes RENAME TO texts"),
    (TEAM, 'ALTER VIEW shop.texts OWNER TO "Group:shop"'),
    (set(), 'ALTER VIEW shop.texts OWNER TO "Group:pay"'),
    (TEAM, "CREATE MATERIALIZED VIEW shop.kept AS SELECT DISTINCT note FROM shop.texts"),
    (READERS, "SELECT * FROM shop.kept"),
    (
        set(),
        "CREATE MATERIALIZED VIEW leak WITH (kafka_topic = 'pay-leak') AS SELECT note FROM orders",
    ),
    (TEAM, "DROP MATERIALIZED VIEW shop.kept"),
    (TEAM, "DROP VIEW shop.texts"),
    (TEAM, "CREATE TABLE shop.goals (id int PRIMARY KEY, note text)"),
    (set(), "CREATE TABLE goals (id int)"),
    (TEAM, "INSERT INTO shop.goals VALUES (1, 'private')"),
    (READERS, "SELECT * FROM shop.goals"),
    (READERS, "BEGIN; DECLARE c CURSOR FOR SUBSCRIBE shop.goals; FETCH c"),
    (TEAM, "UPDATE shop.goals SET id = 2 RETURNING *"),
    (TEAM, "ALTER TABLE shop.goals ADD n int"),
    (TEAM, "GRANT SELECT ON shop.goals TO eve"),
    (set(USERS), "SELECT id FROM shop.goals"),
    (TEAM, "DELETE FROM shop.goals"),
    (TEAM, "TRUNCATE shop.goals"),
    (TEAM, "DROP TABLE shop.goals"),
    (TEAM, "CREATE SOURCE shop.typed (note text) FROM KAFKA (topic = 'shop-orders')"),
    (READERS, "SELECT * FROM shop.typed"),
    (READERS, "BEGIN; DECLARE c CURSOR FOR SUBSCRIBE shop.typed; FETCH c"),
    (TEAM, "DROP SOURCE shop.typed"),
    (TEAM, "CREATE SOURCE posted FROM WEBHOOK (topic = 'shop-posted')"),
    (TEAM, "DROP SOURCE posted DELETE TOPIC"),
    (set(), "CREATE FUNCTION loud(s text) RETURNS text RETURN upper(s)"),
    (TEAM, "CREATE FUNCTION shop.loud(s text) RETURNS text RETURN upper(s)"),
    (TEAM, "DROP FUNCTION shop.loud"),
    (TEAM, "GRANT CREATE ON SCHEMA shop TO bob"),
]
AS_JSON = {
    "key.converter": "StringConverter",
    "value.converter": "JsonConverter",
    "value.converter.schemas.enable": "false",
}


@cache
def platform() -> Platform:
    started = Platform()
    started.ksql(
        "ada",
        "CREATE STREAM orders (id INT, note STRING) WITH (KAFKA_TOPIC='shop-orders', VALUE_FORMAT='JSON', PARTITIONS=1)",
    )
    started.run("ada", "produce shop-orders", '{"id": 1, "note": "private"}\n' * 3)
    started.query("bob", "CREATE SCHEMA shop")
    return started


class TeamCase(Case):
    def setUp(self) -> None:
        self.site = platform()

    def put_sink(self, user: str, name: str, more: dict[str, str] | None = None) -> None:
        sink = {
            "connector.class": "FileStreamSink",
            "topics": "shop-orders",
            "file": f"{self.site.home}/shop/{name}",
        }
        self.site.ok(
            user, "connect", f"PUT /connectors/{name}/config", sink | AS_JSON | (more or {})
        )

    def wait_for_file(self, name: str, part: str) -> None:
        file = self.site.home / "shop" / name
        until(lambda: file.exists() and part in file.read_text())

    def connector_owner(self, name: str) -> str:
        return self.site.ok("admin", "connect", f"GET /connectors/{name}/status")["owner"]

    def put_query(self, user: str, name: str, select: str) -> str:
        statement = f"CREATE OR REPLACE STREAM {name} WITH (KAFKA_TOPIC='shop-{name}') AS {select}"
        return self.site.ksql(user, statement)["commandStatus"]["queryId"]

    def query_owner(self, query: str) -> str:
        return self.site.ksql("admin", f"EXPLAIN {query}")["queryDescription"]["owner"]


class Owners(TeamCase):
    def test_a_team_shares_a_deployment(self) -> None:
        site = self.site
        file = site.home / "shared.sql"
        file.write_text("CREATE TABLE shop.shared (n int);")
        url = f"--url {site.url('sql')}"
        apply = f"sql apply shared.sql {url}"
        site.run("ada", apply)
        self.assertIn("--owner", site.attempt("bob", f"{apply} --owner Group:shop").stderr)
        self.assertIn("must be member", site.attempt("ada", f"{apply} --owner Group:pay").stderr)

        site.run("ada", f"{apply} --owner Group:shop")
        site.run("bob", f"sql plan shared.sql {url} --owner Group:shop --check")
        self.assertIn("must be owner", site.attempt("eve", apply).stderr)
        file.write_text("")
        self.assertIn("shop.shared", site.run("bob", f"{apply} --prune --accept-loss"))

    def test_work_outlasts_the_colleague_who_made_and_edited_it(self) -> None:
        site = self.site
        site.add_user("leaver", "join shop leaver")
        site.query("leaver", "CREATE MATERIALIZED VIEW shop.ids AS SELECT DISTINCT id FROM orders")
        for turn, user in enumerate(["leaver", "admin", "bob", "leaver"]):
            self.put_sink(user, "shop-copy", {"errors.retry.timeout": str(turn)})
            query = self.put_query(user, "copied", f"SELECT * FROM orders WHERE id > {turn}")
            self.assertEqual(
                {self.connector_owner("shop-copy"), self.query_owner(query)}, {"Group:shop"}, user
            )
        self.assertNotIn("would stop", site.run("admin", "user delete leaver --dry-run"))

        idle = self.enterContext(site.connect("leaver"))
        site.run("admin", "user delete leaver")
        until(
            lambda: (
                not site.query("admin", "SELECT 1 FROM pg_stat_activity WHERE usename = 'leaver'")
            )
        )
        self.assertRaises(psycopg.OperationalError, idle.execute, "SELECT 1")

        site.run("ada", "produce shop-orders", '{"id": 77, "note": "private"}')
        self.wait_for_file("shop-copy", "77")
        until(
            lambda: site.query("ada", "SELECT * FROM copied JOIN shop.ids USING (id) WHERE id = 77")
        )
        site.query("ada", "DROP MATERIALIZED VIEW shop.ids")

    def test_personal_work_is_listed_and_a_member_hands_it_over(self) -> None:
        site = self.site
        site.add_user("loner", "join shop loner", "allow loner read --topic lent")
        site.ksql(
            "admin",
            "CREATE STREAM lent (id INT) WITH (KAFKA_TOPIC='lent', VALUE_FORMAT='JSON', PARTITIONS=1)",
        )
        self.put_sink("loner", "shop-lent", {"topics": "lent"})
        query = self.put_query("loner", "borrowed", "SELECT * FROM lent")
        site.query("loner", "CREATE MATERIALIZED VIEW shop.loans AS SELECT count(*) FROM lent")

        listed = site.run("admin", "user delete loner --dry-run")
        for name in ["shop-lent", query, "shop.loans"]:
            self.assertIn(f"`{name}`", listed)
        site.query("loner", "DROP MATERIALIZED VIEW shop.loans")

        def hand_over(user: str, owner: str) -> list[bool]:
            calls = [
                ("connect", "PUT /connectors/shop-lent/owner", {"owner": owner}),
                ("sql", "POST /ksql", {"ksql": f"ALTER QUERY {query} OWNER TO '{owner}';"}),
            ]
            return [site.http(user, *call)[0] == 200 for call in calls]

        self.assertEqual(hand_over("loner", "Group:shop"), [False, False])
        site.run("admin", "acl allow Group:shop read --topic lent")
        self.put_sink("bob", "shop-lent", {"topics": "lent"})
        self.assertEqual(self.connector_owner("shop-lent"), "User:loner")

        for user, owner in [("loner", "Group:pay"), ("loner", "User:ada"), ("eve", "Group:pay")]:
            self.assertEqual(hand_over(user, owner), [False, False], (user, owner))
        self.assertEqual(hand_over("loner", "Group:shop"), [True, True])
        site.audit("loner", "change", "OWNER TO 'Group:shop'")

    def test_a_group_is_no_way_around_a_denial(self) -> None:
        self.site.add_user("intern", "join shop intern", "deny intern read --topic shop-wages")
        self.put_sink("intern", "shop-intern")
        self.assertEqual(self.connector_owner("shop-intern"), "User:intern")
        done = self.site.attempt("intern", "connect hand-over shop-intern --to Group:shop")
        self.assertEqual(done.returncode, 4, done.stderr)

        self.put_query("ada", "taken", "SELECT * FROM orders")
        edit = (
            "CREATE OR REPLACE STREAM taken WITH (KAFKA_TOPIC='shop-taken') AS SELECT * FROM orders"
        )
        self.assertIn("now belongs to User:intern", str(self.site.ksql("intern", edit)))

    def test_administrators_keep_each_others_connectors(self) -> None:
        self.site.add_user("operator", "allow operator all --cluster --topic * --group *")
        self.put_sink("operator", "operated")
        self.put_sink("admin", "operated", {"errors.retry.timeout": "1"})
        self.assertEqual(self.connector_owner("operated"), "User:operator")

    def test_defaults_work_with_the_role_owner(self) -> None:
        site = self.site
        site.run("ada", "produce shop-bad", "no JSON")
        queue = {
            "topic.name": "shop-dead",
            "topic.replication.factor": "1",
            "context.headers.enable": "true",
        }
        queue = {f"errors.deadletterqueue.{key}": value for key, value in queue.items()}
        self.put_sink("ada", "shop-bad", {"topics": "shop-bad", "errors.tolerance": "all", **queue})
        until(lambda: site.attempt("ada", "consume shop-dead -e").stdout)

        self.assertNotEqual(site.attempt("eve", "connect dlq replay shop-dead").returncode, 0)
        for line in [
            "connect dlq replay shop-dead",
            f"connect iceberg shop-orders --format json --warehouse {site.home}/shop/lake",
            "connect pause iceberg-shop-orders",
            "produce __debezium-heartbeat.shop-db beat",
            "produce __mongodb_heartbeats beat",
        ]:
            site.run("ada", line)

    def test_a_converter_can_name_the_platforms_registry(self) -> None:
        self.site.ksql(
            "ada",
            "CREATE STREAM typed (note STRING) WITH (KAFKA_TOPIC='shop-typed', VALUE_FORMAT='AVRO', PARTITIONS=1)",
        )
        self.site.query("ada", "INSERT INTO typed VALUES ('decoded')")
        avro = {
            "value.converter": "io.confluent.connect.avro.AvroConverter",
            "value.converter.schema.registry.url": self.site.url("registry"),
        }
        self.put_sink("ada", "shop-typed", {"topics": "shop-typed", **avro})
        self.wait_for_file("shop-typed", "decoded")

    def test_final_results_without_a_grace_period_get_a_warning(self) -> None:
        create = "CREATE TABLE shop.counts AS SELECT id, count(*) AS n FROM orders"
        created = self.site.ksql(
            "ada", f"{create} WINDOW TUMBLING (SIZE 1 MINUTE) GROUP BY id EMIT FINAL"
        )
        self.assertIn("without GRACE PERIOD", str(created))
        self.site.ksql("ada", "DROP TABLE shop.counts")

    def test_a_colleague_sees_why_a_source_fails(self) -> None:
        site = self.site
        (site.home / "shop/lines").write_text("private\n")
        source = {
            "connector.class": "FileStreamSource",
            "file": f"{site.home}/shop/lines",
            "topic": "shop-lines",
            "transforms": "c",
            "transforms.c.type": "org.apache.kafka.connect.transforms.Cast$Value",
            "transforms.c.spec": "int32",
        }
        site.ok("ada", "connect", "PUT /connectors/shop-lines/config", source | AS_JSON)
        until(
            lambda: "private" in site.http("bob", "connect", "GET /connectors/shop-lines/status")[1]
        )

    def test_every_server_tells_only_readers_why_a_query_fails(self) -> None:
        site = self.site
        site.add_user("monitor", "allow monitor describe --cluster --topic *")
        site.ports["second"] = free_port()
        (site.home / "secure/second").mkdir()
        site.configure(
            "second",
            (site.home / "secure/sql/server.properties").read_text(),
            f"listeners={site.url('second')}",
            f"ksql.advertised.listener={site.url('second')}",
            f"ksql.streams.state.dir={site.home}/second",
            f"mainstem.postgres.listeners=127.0.0.1:{free_port()}",
        )
        self.addCleanup(stop, site.start("second", "sql server"))
        query = self.put_query("ada", "numbers", "SELECT CAST(note AS INT) AS n FROM orders")

        for server in ["sql", "second"]:
            explain = (server, "POST /ksql", {"ksql": f"EXPLAIN {query};"})
            until(lambda call=explain: "private" in site.http("bob", *call)[1])
            self.assertNotIn("private", str(site.ok("monitor", *explain)))
            self.assertNotIn("private", str(site.ok("monitor", server, "GET /_sql/v1/queries")))
            self.assertEqual(site.ok("eve", server, "GET /_sql/v1/queries")["queries"], {})
            self.assertNotIn("private", (site.home / f"{server}.log").read_text())
        self.assertIn("private", str(site.query("bob", f"EXPLAIN {query}")))


class Rights(TeamCase):
    def test_each_user_tries_each_statement(self) -> None:
        for audience, statement in STATEMENTS:
            for user in USERS:
                with self.subTest(user=user, statement=statement):
                    if user in audience:
                        self.execute(user, statement)
                        continue
                    with self.assertRaises(psycopg.Error) as caught:
                        self.execute(user, statement)
                    self.assertIn(caught.exception.sqlstate, ["42501", "42P01"], caught.exception)

    def test_a_team_loads_files_into_its_schema(self) -> None:
        load = "load - --table --schema shop --name sales"
        self.site.run("ada", load, "id,n\n1,1\n")
        self.site.run("bob", load, "id,n\n1,1\n2,2.5\n")
        for user in ["viewer", "eve"]:
            refusal = self.site.attempt(user, load, "id,n\n1,1\n")
            self.assertRegex(refusal.stderr, "permission denied|Write")
        self.assertEqual(self.site.query("viewer", "SELECT sum(n) FROM shop.sales"), [(3.5,)])

    def test_a_subscription_ends_with_its_grant(self) -> None:
        self.site.query("ada", "CREATE TABLE shop.lent (n int); GRANT SELECT ON shop.lent TO eve")
        with contextlib.closing(self.site.connect("eve")) as eve:
            eve.execute("BEGIN; DECLARE c CURSOR FOR SUBSCRIBE shop.lent WITH (progress)")
            moment, *_ = eve.execute("FETCH c").fetchone()
            resume = f"SUBSCRIBE shop.lent WITH (progress, after = '{moment}')"
            self.fails("42501", "only a grant", self.site.query, "eve", resume)

            self.site.query("ada", "REVOKE SELECT ON shop.lent FROM eve")
            self.fails("42501", "shop-lent", eve.execute, "FETCH c")

    def test_subscribers_of_one_reader_keep_their_own_rights(self) -> None:
        subscribe = "SUBSCRIBE (SELECT n FROM shop.common WHERE n > 0)"
        self.site.query("ada", "CREATE TABLE shop.common (n int)")
        for statement in [subscribe, subscribe.replace("n > 0", "unknown > 0")]:
            self.fails("42501", "shop-common", self.site.query, "eve", statement)

        self.site.query("ada", "GRANT SELECT ON shop.common TO eve")
        with (
            contextlib.closing(self.site.connect("eve")) as eve,
            contextlib.closing(self.site.connect("ada")) as ada,
        ):
            for connection in [eve, ada]:
                connection.execute(f"BEGIN; DECLARE c CURSOR FOR {subscribe}; FETCH c")
            self.site.query("ada", "REVOKE SELECT ON shop.common FROM eve")
            self.fails("42501", "shop-common", eve.execute, "FETCH c")

            self.site.query("ada", "INSERT INTO shop.common VALUES (0), (7)")
            self.assertEqual(ada.execute("FETCH c").fetchone()[3], 7)

    def test_a_webhook_needs_a_writer_or_the_secret_of_one(self) -> None:
        site = self.site
        site.query("ada", "CREATE SOURCE shop.hook FROM WEBHOOK")
        for user, status in [("nobody", 401), ("viewer", 403), ("bob", 200)]:
            self.assertEqual(site.http(user, "sql", "POST /sources/shop.hook", {})[0], status)

        def post() -> int:
            return site.request("Bearer sesame", "sql", "POST /sources/lone", {})[0]

        site.add_user("lone", "grant lone owner --prefix lone")
        site.query("lone", "CREATE SOURCE lone FROM WEBHOOK (token = SECRET 'env:SQL_SECRET_HOOK')")
        until(lambda: post() == 200)
        site.run("first", "user delete lone")
        until(lambda: post() == 403)

    def execute(self, user: str, statement: str) -> None:
        if not statement.startswith("COPY"):
            self.site.query(user, statement)
            return
        with self.site.connect(user) as connection, connection.cursor().copy(statement) as rows:
            list(rows)

    def test_only_the_team_loads_files_into_its_topics(self) -> None:
        for rows, option in [(1, "--stream"), (2, "--existing replace")]:
            (self.site.home / "shop-prices.csv").write_text("id,price\n" + f"{rows},5\n" * rows)
            for user in USERS:
                done = self.site.attempt(user, f"load shop-prices.csv {option}")
                self.assertEqual(done.returncode == 0, user in TEAM, (user, done.stderr))
            self.assertEqual(
                self.site.query("bob", 'SELECT count(*) FROM topics."shop-prices"'), [(rows,)]
            )

    def refused(self, name: str, config: dict[str, str], part: str) -> None:
        with self.subTest(config):
            status, text = self.site.http(
                "ada", "connect", f"PUT /connectors/{name}/config", config
            )
            self.assertEqual(status, 403, text)
            self.assertIn(part, text)

    def test_no_connector_takes_the_topics_of_another_team(self) -> None:
        for plugin in self.site.ok("ada", "connect", "GET /connector-plugins"):
            config = {"connector.class": plugin["class"]}
            own_key = "topics" if plugin["type"] == "sink" else "offsets.storage.topic"
            for key in [own_key, "errors.deadletterqueue.topic.name"]:
                self.refused("shop-x", config | {key: "pay-data"}, "pay-data")

    def test_connectors_reach_no_unlisted_server(self) -> None:
        server = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        port = str(server.getsockname()[1])
        web, mongodb = (
            f"http://127.0.0.1:{port}",
            f"mongodb://127.0.0.1:{port}/?directConnection=true",
        )
        mysql = {
            "database.hostname": "127.0.0.1",
            "database.port": port,
            "database.user": "u",
            "database.server.id": "7",
            "topic.prefix": "shop-db",
        }
        sink = {"topics": "shop-orders"}

        for name, config in {
            "HttpSourceConnector": {"url": web, "topic.name.pattern": "shop-web"},
            "OpensearchSinkConnector": {"connection.url": web, **sink},
            "IcebergSinkConnector": {"iceberg.catalog.uri": web, "iceberg.tables": "a.b", **sink},
            "MongoSinkConnector": {"connection.uri": mongodb, "database": "d", **sink},
            "MongoSourceConnector": {"connection.uri": mongodb},
            "MongoDbConnector": {"mongodb.connection.string": mongodb, "topic.prefix": "shop-db"},
            "MySqlConnector": mysql,
            "MariaDbConnector": mysql,
        }.items():
            self.refused("shop-x", {"connector.class": name, **config}, "mainstem.team.NAME.")

        server.setblocking(False)
        self.assertRaises(BlockingIOError, server.accept)


class Audit(TeamCase):
    def test_listings_write_no_denial(self) -> None:
        site = self.site
        site.add_user("lister", "grant lister reader --prefix pay-")
        site.run("admin", "topic create " + " ".join(f"other-{n}" for n in range(110)))
        self.put_sink("ada", "shop-listed")

        for statement in ["SHOW TOPICS", "SHOW STREAMS", "SHOW QUERIES", "SHOW CONNECTORS"]:
            site.ksql("lister", statement)
        site.query("lister", "SELECT * FROM information_schema.tables")
        site.ok("lister", "registry", "GET /subjects")
        for page in ["overview", "topics", "groups"]:
            site.ok("lister", "console", f"GET /api/{page}")

        site.attempt("lister", "topic create shop-new")
        denials = site.audit("lister", "denial", "CreateTopics")
        self.assertEqual([it for it in denials if "shop-new" not in it], [])

    def test_a_query_on_a_hidden_relation_is_a_denial(self) -> None:
        site = self.site
        site.add_user("curious", "grant curious reader --prefix pay-")
        for relation, right in [("orders", "Describe"), ('topics."shop-orders"', "Read")]:
            with self.assertRaises(psycopg.errors.UndefinedTable):
                site.query("curious", f"SELECT * FROM {relation}")
            self.assertIn("shop-orders", site.audit("curious", "denial", right)[-1])

    def test_a_reset_is_audited_and_a_viewer_cannot_do_it(self) -> None:
        site = self.site
        site.add_user("reader", "grant reader reader --prefix shop-")
        site.run("reader", "consume shop-orders --group shop-billing --max-messages 1")
        reset = "group reset shop-billing --topic shop-orders --execute --to-offset"
        self.assertEqual(site.attempt("viewer", f"{reset} 2").returncode, 4)

        site.run("reader", f"{reset} 2")
        site.run("reader", f"{reset} 0")
        self.assertEqual(len(site.audit("reader", "change", "shop-orders-0 to offset 0")), 2)

    def test_an_entry_says_what_has_changed_in_a_connector(self) -> None:
        site = self.site
        site.add_user("editor", "join shop editor")
        self.put_sink("editor", "shop-edited")
        config = site.ok("editor", "connect", "GET /connectors/shop-edited/config")
        site.ok(
            "editor", "connect", "PUT /connector-plugins/FileStreamSink/config/validate", config
        )
        self.put_sink("editor", "shop-edited", {"errors.retry.timeout": "987654"})

        entries = site.audit("editor", "change", "changed errors.retry.timeout;")
        self.assertEqual(len(entries), 2, entries)
        for part in [
            "FileStreamSink",
            "topics=shop-orders",
            "shop/shop-edited",
            "owner=Group:shop",
        ]:
            self.assertIn(part, entries[0])

    def test_reads_are_audited_at_every_entrance(self) -> None:
        site = self.site
        site.add_user("analyst", "grant analyst viewer --prefix shop-")
        site.query("analyst", "SELECT count(*) FROM orders")
        site.http(
            "analyst", "sql", "POST /query", {"ksql": "PRINT 'shop-orders' FROM BEGINNING LIMIT 1;"}
        )
        site.http("analyst", "sql", "POST /query-stream", {"sql": "SELECT * FROM orders;"})
        site.http("analyst", "console", "GET /api/topics/shop-orders/records?from=oldest")
        for entrance in ["PostgreSQL", 'POST /query"', "POST /query-stream", "console"]:
            entries = site.audit("analyst", "read", entrance)
        self.assertEqual(["TOPIC:shop-orders" in it for it in entries], [True] * 4)

        site.add_user("grantee")
        site.query("ada", "CREATE VIEW shop.granted AS SELECT id FROM orders")
        site.query("ada", "GRANT SELECT ON shop.granted TO grantee")
        site.query("grantee", "SELECT * FROM shop.granted")
        site.audit("grantee", "read", "TOPIC:shop-orders")


class Limits(TeamCase):
    def test_users_cannot_take_all_sessions(self) -> None:
        with contextlib.ExitStack() as pool:
            for user, setting in [("eve", "user.max.connections"), ("bob", "postgres.max.conn")]:
                with self.assertRaisesRegex(psycopg.OperationalError, setting):
                    for _ in range(100):
                        pool.enter_context(self.site.connect(user))
            self.assertEqual(self.site.query("admin", "SELECT 1"), [(1,)])
        until(lambda: len(self.site.query("admin", "SELECT 1 FROM pg_stat_activity")) == 1)

    def test_the_cursors_of_one_user_leave_memory_for_others(self) -> None:
        select = "SELECT n, repeat('x', 100000) || n AS t FROM generate_series(1, 60) n ORDER BY t"
        with self.site.connect("eve") as connection:
            connection.execute("BEGIN")
            with self.assertRaisesRegex(psycopg.errors.OutOfMemory, "user.max.memory.percent"):
                for number in range(90):
                    connection.execute("SAVEPOINT s")
                    connection.execute(f"DECLARE c{number} CURSOR FOR {select}")
                    connection.execute(f"FETCH 1 FROM c{number}")
            self.assertEqual(len(self.site.query("bob", select)), 60)

    def test_rules_bind_every_way_to_make_or_change_a_topic(self) -> None:
        site = self.site
        self.assertIn(
            "partitions=..1000", site.attempt("eve", "topic create pay-a --partitions 9000").stderr
        )
        site.run("eve", "topic create pay-old --partitions 5 --config retention.ms=-1")
        rules = "pay-*:partitions=..4,pay-*:total.partitions=..16,pay-*:retention.ms=..604800000,pay-wide:partitions=..6,pay-safe*:replicas=3"
        site.run("admin", f"config set broker mainstem.topic.rules={rules}")

        for line, broken in [
            ("topic create pay-a --partitions 5", "partitions"),
            ("topic create pay-a --config retention.ms=-1", "retention.ms"),
            ("topic create pay-safe", "replicas"),
            ("topic create pay-wide --partitions 6", None),
            ("topic alter pay-wide --partitions 7", "partitions"),
            ("topic alter pay-wide --config retention.ms=-1", "retention.ms"),
            ("topic alter pay-old --config segment.ms=600000", None),
            ("topic create pay-t --config retention.ms=-1 --config cleanup.policy=compact", None),
            ("topic alter pay-t --config cleanup.policy=delete", "retention.ms"),
            ("topic create pay-b pay-c --partitions 3", "total.partitions"),
            ("topic alter pay-t --partitions 3", "total.partitions"),
        ]:
            with self.subTest(line):
                done = site.attempt("eve", line)
                self.assertEqual(done.returncode == 0, broken is None, done.stderr)
                self.assertTrue(
                    broken is None or f"`{broken}` would be" in done.stderr, done.stderr
                )

        create = (
            "CREATE STREAM wide (id INT) WITH (KAFKA_TOPIC='pay-s', FORMAT='JSON', PARTITIONS=5);"
        )
        self.assertIn(
            "pay-*:partitions=..4", site.http("eve", "sql", "POST /ksql", {"ksql": create})[1]
        )
        self.assertIn("a policy forbids", site.attempt("eve", "produce pay-safe-auto x").stderr)

    def test_a_refused_topic_makes_no_bad_records(self) -> None:
        site = self.site
        rules = "config set broker mainstem.topic.rules=*:partitions=..1000,_*:partitions=..1000"
        site.run("admin", f"{rules},shop-ruled:replicas=3")
        file = site.home / "shop/ruled"
        file.write_text("first\nsecond\n")
        source = {
            "connector.class": "FileStreamSource",
            "file": str(file),
            "topic": "shop-ruled",
            "errors.tolerance": "all",
            "key.converter": "StringConverter",
            "value.converter": "StringConverter",
        }
        route = "/connectors/shop-ruled"
        site.ok("ada", "connect", f"PUT {route}/config", source)
        until(lambda: "which rule" in site.http("ada", "connect", f"GET {route}/status")[1])

        site.run("admin", rules)
        site.http("ada", "connect", f"POST {route}/restart?includeTasks=true")
        consume = "consume shop-ruled --from-beginning -e"
        until(lambda: site.attempt("ada", consume).stdout.split() == ["first", "second"])
