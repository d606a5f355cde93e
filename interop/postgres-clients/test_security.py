"""TLS, logins, ACLs and the audit log, on a cluster with SASL."""

import socket
import ssl
import struct
import subprocess

import psycopg
from servers import TIMEOUT, Case
from test_protocol import message, startup

from suitekit.ports import free_port, is_listening
from suitekit.processes import run, start
from suitekit.servers import MAINSTEM, Server, folder, until
from suitekit.services import PortService

JAAS = 'org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="secret"'


class Security(Case):
    @classmethod
    def setUpClass(cls) -> None:
        cls.home, cls.server, kafka = folder(), Server(free_port()), free_port()
        home = cls.home
        cls.url = f"https://127.0.0.1:{free_port()}"
        run(
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "rsa:2048",
            "-nodes",
            "-subj",
            "/CN=sql",
            "-addext",
            "subjectAltName=IP:127.0.0.1",
            "-keyout",
            "key.pem",
            "-out",
            "ca.pem",
            cwd=home,
        )
        (home / "both.pem").write_text(
            (home / "ca.pem").read_text() + (home / "key.pem").read_text()
        )
        (home / "broker").write_text(f"""
            listeners=SASL_PLAINTEXT://127.0.0.1:{kafka}
            log.dirs={home}/data
            mainstem.admin.listener=127.0.0.1:0
            sasl.enabled.mechanisms=PLAIN
            sasl.mechanism.inter.broker.protocol=PLAIN
            security.inter.broker.protocol=SASL_PLAINTEXT
            listener.name.sasl_plaintext.plain.sasl.jaas.config={JAAS} user_admin="secret" user_ada="secret" user_bob="secret" user_eve="secret";
            authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
            super.users=User:admin""")
        client = f"bootstrap.servers=127.0.0.1:{kafka}\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={JAAS};"
        (home / "client").write_text(client)
        (home / "sql").write_text(f"""{client}
            listeners={cls.url}
            mainstem.postgres.listeners=127.0.0.1:{cls.server.port}
            mainstem.http.authentication=cluster
            ssl.keystore.location={home}/both.pem
            state.dir={home}/state""")
        cls.acls = [
            MAINSTEM,
            "kafka-acls",
            "--bootstrap-server",
            f"127.0.0.1:{kafka}",
            "--command-config",
            home / "client",
            "--force",
        ]
        log = home / "log"
        PortService(kafka, [MAINSTEM, "server", home / "broker"], log).start()
        PortService(cls.server.port, [MAINSTEM, "sql", "server", home / "sql"], log).start()

    def connect(
        self, user: str, password: str = "secret", mode: str = "verify-full"
    ) -> psycopg.Connection:
        return self.enterContext(
            self.server.connect(
                user=user, password=password, sslmode=mode, sslrootcert=self.home / "ca.pem"
            )
        )

    def audited(self, *parts: str) -> None:
        until(
            lambda: any(
                all(part in line for part in ["PostgreSQL", *parts])
                for line in (self.home / "log").read_text().splitlines()
            )
        )

    def test_a_login_needs_tls_and_the_password(self) -> None:
        self.assertRaisesRegex(
            psycopg.OperationalError, "needs TLS", self.connect, "ada", mode="disable"
        )
        self.assertRaisesRegex(psycopg.OperationalError, "are wrong", self.connect, "ada", "guess")
        self.audited("User:ada", "wrong credentials")
        self.assertEqual(self.connect("ada").execute("SELECT current_user").fetchall(), [("ada",)])

    def test_a_load_needs_the_rights_on_its_table(self) -> None:
        def load(user: str, text: str) -> str:
            (self.home / "ledger.csv").write_text(text)
            login = ["--sql-url", self.url, "--user", f"{user}:secret", "--ca-file", "ca.pem"]
            done = subprocess.run(
                [MAINSTEM, "load", "ledger.csv", "--table", *login],
                cwd=self.home,
                capture_output=True,
                text=True,
                timeout=TIMEOUT,
                check=False,
            )
            return done.stdout + done.stderr

        rows = "id,n\n1,1\n"
        self.assertIn("Create", load("eve", rows))
        self.assertIn("Loaded", load("admin", rows))
        for operation in ["Write", "Read"]:
            until(lambda operation=operation: operation in load("eve", rows))
            run(
                *self.acls,
                "--add",
                "--allow-principal",
                "User:eve",
                "--operation",
                operation,
                "--topic",
                "ledger",
            )

        until(lambda: "1 added" in load("eve", rows + "2,2\n"))
        self.assertIn("must be owner", load("eve", rows + "2,2.5\n"))
        with self.connect("admin") as admin:
            admin.execute("DROP TABLE ledger")

    def test_tls_can_begin_with_the_first_byte(self) -> None:
        with self.server.connect(
            password="secret",
            sslmode="verify-full",
            sslrootcert=self.home / "ca.pem",
            sslnegotiation="direct",
        ) as direct:
            self.assertEqual(direct.execute("SELECT current_user").fetchall(), [("ada",)])

    def test_only_an_administrator_sees_and_ends_the_sessions_of_others(self) -> None:
        admin, ada, second = map(self.connect, ["admin", "ada", "ada"])
        users = "SELECT DISTINCT usename FROM pg_stat_activity ORDER BY 1"
        self.assertEqual(
            [it.execute(users).fetchall() for it in [admin, ada]],
            [[("ada",), ("admin",)], [("ada",)]],
        )
        second.execute("DEFINE word = 'secret'")
        self.assertEqual(
            ada.execute(
                f"SELECT query FROM pg_stat_activity WHERE pid = {second.info.backend_pid}"
            ).fetchall(),
            [("DEFINE word = ?",)],
        )
        self.fails(
            "42501",
            "Alter on the cluster",
            ada.execute,
            f"SELECT pg_terminate_backend({admin.info.backend_pid})",
        )
        for caller, ended in [(ada, second), (admin, ada)]:
            self.assertEqual(
                caller.execute(f"SELECT pg_terminate_backend({ended.info.backend_pid})").fetchall(),
                [(True,)],
            )
            self.assertRaises(psycopg.OperationalError, ended.execute, "SELECT 1")
        self.audited("User:admin", "Terminate the session", "User:ada")

    def test_a_certificate_is_a_login(self) -> None:
        home, server = self.home, Server(free_port())
        settings = [
            "listeners=https://127.0.0.1:0",
            f"mainstem.postgres.listeners=127.0.0.1:{server.port}",
            "ksql.service.id=certified",
            f"state.dir={home}/certified",
            "mainstem.http.authentication=certificate",
            "ssl.client.authentication=REQUIRED",
            f"ssl.truststore.location={home}/ca.pem",
        ]
        start(
            MAINSTEM,
            "sql",
            "server",
            home / "sql",
            *(f"--override={it}" for it in settings),
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        run(
            "openssl",
            "req",
            "-CA",
            "ca.pem",
            "-CAkey",
            "key.pem",
            "-key",
            "key.pem",
            "-new",
            "-subj",
            "/CN=grace",
            "-addext",
            "basicConstraints=CA:FALSE",
            "-out",
            "grace.pem",
            cwd=home,
        )
        until(lambda: is_listening(server.port))
        with server.connect(
            user="admin",
            sslmode="verify-full",
            sslrootcert=home / "ca.pem",
            sslcert=home / "grace.pem",
            sslkey=home / "key.pem",
        ) as grace:
            self.assertEqual(grace.execute("SELECT current_user").fetchall(), [("CN=grace",)])
            self.fails("42501", "needs the right", grace.execute, "CREATE TYPE amount AS INT")

    def test_bytes_before_the_handshake_are_dropped(self) -> None:
        with socket.create_connection(("127.0.0.1", self.server.port), TIMEOUT) as plain:
            plain.sendall(message("", struct.pack("!hh", 1234, 5679)) + startup(2))
            self.assertEqual(plain.recv(100), b"S")
            with ssl.create_default_context(cafile=self.home / "ca.pem").wrap_socket(
                plain, server_hostname="127.0.0.1"
            ) as secure:
                secure.sendall(startup())
                self.assertEqual(secure.recv(100), message("R", struct.pack("!i", 3)))

    def test_passwords_cross_no_network_in_plain_text(self) -> None:
        settings = [
            "listeners=http://127.0.0.1:0",
            "mainstem.postgres.listeners=:0",
            "mainstem.http.authentication=cluster",
        ]
        command = [
            MAINSTEM,
            "sql",
            "server",
            self.home / "client",
            *(f"--override={it}" for it in settings),
        ]
        done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, check=False)
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("plain text", done.stderr)

    def test_acls_decide_now_and_later(self) -> None:
        def change(verb: str, operation: str, topic: str) -> None:
            run(
                *self.acls,
                verb,
                "--allow-principal",
                "User:ada",
                "--operation",
                operation,
                "--topic",
                topic,
            )

        change("--add", "Read", "shop")
        change("--add", "Describe", "wages")
        admin, ada = self.connect("admin").execute, self.connect("ada").execute
        for name in ["shop", "wages", "hidden", "plain"]:
            admin(
                f"CREATE STREAM {name} (n INT) WITH (KAFKA_TOPIC='{name}', FORMAT='JSON', PARTITIONS=1); INSERT INTO {name} VALUES (7)"
            )
        admin("DROP STREAM plain")
        self.audited("User:admin", "INSERT INTO shop VALUES (?)")
        visible = "SELECT tablename, has_table_privilege(tablename, 'select') FROM pg_tables WHERE schemaname = 'public' ORDER BY 1"
        self.assertEqual(ada(visible).fetchall(), [("shop", True), ("wages", False)])
        self.assertEqual(
            [ada("TABLE shop").fetchall(), admin("SELECT n FROM plain").fetchall()], [[(7,)]] * 2
        )
        for text in ["TABLE hidden", "TABLE plain", "SELECT 'hidden'::regclass"]:
            self.fails("42P01", "does not exist", ada, text)
        for text in [
            "SELECT (TABLE wages) FROM shop",
            "COPY wages TO STDOUT",
            "SELECT * FROM wages EMIT CHANGES",
            "INSERT INTO shop VALUES (1)",
        ]:
            self.fails("42501", "needs the right", ada, text)
        self.audited("User:ada", "Read on the topic `wages`")
        ada("SET mainstem.sql.dialect = ksql")
        for source in ["hidden", "shop s JOIN hidden h WITHIN 1 HOUR ON s.n = h.n"]:
            self.fails(
                "42501", "needs the right", ada, f"CREATE VIEW guess AS SELECT nn FROM {source}"
            )
        ada("SET mainstem.sql.dialect = postgres")
        ada("DECLARE pull CURSOR WITH HOLD FOR SELECT pg_sleep(100) FROM shop")
        ada("DECLARE push CURSOR WITH HOLD FOR SELECT * FROM shop EMIT CHANGES")
        change("--remove", "Read", "shop")
        for name in ["push", "pull"]:
            self.fails("42501", "needs the right", ada, f"FETCH {name}")

    def test_views_lend_rights_and_names_have_owners(self) -> None:
        def change(verb: str, user: str, prefix: str) -> None:
            rule = ["--operation", "All", "--resource-pattern-type", "prefixed", "--topic", prefix]
            run(*self.acls, verb, "--allow-principal", f"User:{user}", *rule)

        def is_denied() -> bool:
            try:
                eve("TABLE pay.own")
            except psycopg.errors.InsufficientPrivilege:
                return True
            return False

        change("--add", "bob", "pay-")
        change("--add", "eve", "eve-")
        bob, eve = self.connect("bob").execute, self.connect("eve").execute
        topic = "WITH (KAFKA_TOPIC='{}', FORMAT='JSON', PARTITIONS=1)".format
        self.fails("42501", "pay-", eve, "CREATE SCHEMA pay")
        bob(f"""
            CREATE SCHEMA pay;
            CREATE STREAM pay.slips (who STRING, n STRING) {topic("pay-slips")};
            INSERT INTO pay.slips VALUES ('eve', '1'), ('ada', 'private');
            CREATE FUNCTION pay.twice(n INT) RETURNS INT RETURN n * 2;
            CREATE VIEW pay.own AS SELECT n FROM pay.slips WHERE who IN (SELECT current_user)""")
        self.fails("42P01", "does not exist", eve, "TABLE pay.own")

        bob("GRANT SELECT ON pay.own TO eve")
        self.audited("User:bob", "GRANT SELECT ON pay.own TO eve")
        until(lambda: not is_denied())
        self.assertEqual(eve("SELECT n FROM pay.own WHERE n::int > 0").fetchall(), [("1",)])
        for code, text in [
            ("42P01", "SELECT * FROM pay.own, pay.slips"),
            ("42501", "DROP VIEW pay.own"),
            ("42501", "GRANT SELECT ON pay.own TO ada"),
            ("42501", "CREATE OR REPLACE VIEW pay.own AS SELECT 'x' AS n"),
            ("42501", "CREATE VIEW pay.mine AS SELECT 1"),
            ("42501", 'CREATE VIEW public."pay-slips" AS SELECT 1'),
            ("42000", f"CREATE STREAM pay.mine (n INT) {topic('eve-notes')}"),
            ("42501", "DROP FUNCTION pay.twice"),
        ]:
            self.fails(code, "", eve, text)

        hiding = f"CREATE STREAM `pay-slips` (n INT) {topic('eve-notes')}"
        self.fails("42501", "Write on the topic `pay-slips`", eve, hiding)
        self.assertEqual(bob('SELECT count(*) FROM "pay-slips"').fetchall(), [(2,)])

        # A grantee's subscription has none of the rows that the view had earlier.
        bob("""
            CREATE MATERIALIZED VIEW pay.size AS SELECT who, count(*) AS n FROM pay.slips GROUP BY 1;
            CREATE OR REPLACE MATERIALIZED VIEW pay.size AS
                SELECT who, count(*) AS n FROM pay.slips WHERE who <> 'ada' GROUP BY 1""")
        self.fails("42501", "pay-size", eve, "COPY (SUBSCRIBE pay.size) TO STDOUT")
        bob("GRANT SELECT ON pay.size TO eve")
        eve("BEGIN; DECLARE changes CURSOR FOR SUBSCRIBE pay.size")

        def next_moment() -> tuple[tuple[object, ...], str]:
            row, commit = (eve("FETCH 1 changes").fetchone() for _ in range(2))
            return row[3:], commit[1]

        self.assertEqual(next_moment(), (("eve", 1), "commit"))
        bob("INSERT INTO pay.slips VALUES ('eve', '2')")
        self.assertEqual(next_moment(), (("eve", 2), "commit"))
        bob("REVOKE SELECT ON pay.size FROM eve")
        self.fails("42501", "pay-size", eve, "FETCH 1 changes")
        eve("ROLLBACK")

        # A reader can drop their own view.
        rule = ["--allow-principal", "User:eve", "--operation", "Read", "--topic", "pay-open"]
        run(*self.acls, "--add", *rule)
        bob(f"CREATE STREAM pay.open (n INT) {topic('pay-open')}")
        eve("CREATE VIEW peek AS SELECT n FROM pay.open; DROP VIEW peek")

        change("--remove", "bob", "pay-")
        until(is_denied)
