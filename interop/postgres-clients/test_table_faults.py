"""Tables, views and subscribers equal PostgreSQL on two servers, through kills and compaction.

KAFKA names other brokers than Mainstem's. They need a short log.cleaner.backoff.ms.
"""

import itertools
import os
import random
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import cache

import psycopg
from servers import Case
from subscriber import Subscriber, ordered
from test_tables import outcome
from view_fixtures import difference, postgres

from suitekit.processes import kill, run
from suitekit.seeds import SEED
from suitekit.servers import MAINSTEM, Dev, SqlServer, folder, until

TRANSACTIONS = int(os.environ.get("TRANSACTIONS", "120"))
KILL_INTERVAL = 40
RELOAD_INTERVAL = 9
EAGER_COMPACTION = ["min.compaction.lag.ms=0", "segment.ms=50", "min.cleanable.dirty.ratio=0"]

# One row that depends on all tables, and has the number of the last transaction.
SUMMARY = """SELECT (SELECT max(n) FROM clock) AS n, (SELECT sum(id * n) FROM stock) AS stock,
    (SELECT count(*) FROM moves) AS moves, (SELECT sum(n) FROM moves) AS moved,
    (SELECT sum(id * n) FROM filed) AS filed"""
# What PostgreSQL has for each relation with a subscriber.
FOLLOWED = {
    "stock": "TABLE stock",
    "moves": "TABLE moves",
    "filed": "SELECT id, n FROM filed",
    "summary": SUMMARY,
}
JOINED = "SELECT id, s.n, m.n AS moved FROM stock s FULL JOIN moves m USING (id)"


@cache
def kafka() -> str:
    return os.environ.get("KAFKA") or Dev("log.cleaner.backoff.ms=50").addresses["kafka"]


@cache
def servers() -> list[SqlServer]:
    return [SqlServer(kafka(), service="tables") for _ in range(2)]


def command(*arguments: str) -> str:
    return run(MAINSTEM, *arguments, "--bootstrap-server", kafka())


def record_count(topic: str) -> int:
    return len(command("consume", topic, "-o", "beginning", "-e", "-K", "|").splitlines())


def run_on_all(statement: str) -> None:
    """Changes the catalog, and waits until the second server has heard of it."""
    first, second = servers()
    first.query(statement)
    columns = "SELECT attrelid, attname FROM pg_attribute JOIN pg_class c ON c.oid = attrelid"
    columns += " WHERE relnamespace = 'public'::regnamespace ORDER BY 1, 2"
    until(lambda: second.query(columns) == first.query(columns))


def random_write(rng: random.Random) -> str:
    key = rng.randrange(20)
    n = rng.randrange(1, 50)
    table = rng.choice(["stock", "moves"])
    rows = f"SELECT k, {n} FROM generate_series({key}, {key + rng.randrange(6)}) k"
    return rng.choice(
        [
            f"INSERT INTO {table} VALUES ({key}, {n})",
            f"INSERT INTO {table} {rows} ON CONFLICT DO NOTHING RETURNING *",
            f"INSERT INTO stock {rows} ON CONFLICT (id) DO UPDATE SET n = stock.n + excluded.n",
            f"INSERT INTO moves SELECT id, n FROM stock WHERE id % 5 = {n % 5}",
            f"UPDATE {table} SET n = n - {n % 9} WHERE id > {key} RETURNING *",
            f"UPDATE {table} SET id = {n % 20} WHERE id = {key}",
            "UPDATE stock s SET n = s.n + 1 FROM moves m WHERE m.id = s.id",
            f"DELETE FROM {table} WHERE id % 4 = {n % 4} RETURNING *",
            f"UPDATE filed SET n = n + 1 WHERE id < {key}",
            f"TRUNCATE {table}" if n < 8 else f"TABLE {table}",
        ]
    )


def reload_file(rng: random.Random) -> None:
    """Loads one of two files again. Many of its rows are as before, and some are there twice."""
    file = folder() / rng.choice(["a.csv", "b.csv"])
    rows = [(rng.randrange(8), rng.randrange(2, 4)) for _ in range(rng.randrange(2, 12))]
    file.write_text("id,n\n" + "".join(f"{key},{n}\n" for key, n in rows))
    options = ["--table", "--name", "filed", "--deletions", "allow"]
    run(
        MAINSTEM,
        "load",
        file.name,
        *options,
        "--sql-url",
        rng.choice(servers()).http,
        cwd=file.parent,
    )

    values = ", ".join(str((*row, file.name)) for row in rows)
    postgres().query(
        f"DELETE FROM filed WHERE _file = '{file.name}'; INSERT INTO filed VALUES {values}"
    )


class Witness:
    """A subscriber whose copy must pass only through PostgreSQL's states, and in their order."""

    def __init__(self, relation: str) -> None:
        self.subscriber = Subscriber(servers()[0], relation)
        self.states = []
        self.note_state()
        assert self.states == [self.subscriber.state]

    def note_state(self) -> None:
        self.states.append(ordered(postgres().query(FOLLOWED[self.subscriber.relation])))

    def catch_up(self, server: SqlServer) -> None:
        """Resumes on a server if the connection was closed, or its server was killed."""
        while self.subscriber.state != self.states[-1]:
            try:
                state = self.subscriber.next_state()
            except psycopg.OperationalError:
                if not self.subscriber.connection.closed:
                    raise
                self.subscriber.resume(server)
                state = self.subscriber.next_state()
            del self.states[: self.states.index(state)]


class Histories(Case):
    def test_a_random_history_equals_postgres(self) -> None:
        rng = random.Random(SEED)
        self.change_catalog(
            "CREATE TABLE stock (id int PRIMARY KEY, n int CHECK (n >= 0));"
            "CREATE TABLE filed (id int, n int);"
            "CREATE TABLE moves (id int, n int); CREATE TABLE clock (n int); INSERT INTO clock VALUES (0)"
        )
        postgres().query("ALTER TABLE filed ADD _file text")
        reload_file(rng)
        run_on_all(f"CREATE MATERIALIZED VIEW summary WITH (partitions = 2) AS {SUMMARY}")
        for topic in [
            "stock",
            "moves",
            "clock",
            "filed",
            "_confluent-ksql-tablesquery_journal.public",
        ]:
            command("config", "set", "topic", topic, *EAGER_COMPACTION)

        states = set(postgres().query(SUMMARY))
        witnesses = {name: Witness(name) for name in FOLLOWED}
        for number in range(1, TRANSACTIONS + 1):
            if number % RELOAD_INTERVAL == 0:
                reload_file(rng)
            else:
                self.transact(rng, number)
            states.update(postgres().query(SUMMARY))
            self.assertEqual(rng.choice(servers()).query(SUMMARY), postgres().query(SUMMARY))

            for name, witness in witnesses.items():
                witness.note_state()
                if rng.random() < 0.1:
                    witness.subscriber.close()
                # After a kill, a view pauses until its group has noticed.
                elif rng.random() < (0.02 if name == "summary" else 0.3):
                    witness.catch_up(rng.choice(servers()))

            if number % 25 == 0:
                witnesses["stock"].catch_up(rng.choice(servers()))
                self.change_catalog(f"ALTER TABLE stock ADD c{number} int DEFAULT {number}")
                witnesses["stock"].subscriber.close()
                witnesses["stock"] = Witness("stock")

        for witness in witnesses.values():
            witness.catch_up(rng.choice(servers()))
            witness.subscriber.close()

        # This view starts on compacted topics.
        until(lambda: record_count("clock") < TRANSACTIONS / 2)
        run_on_all(f"CREATE MATERIALIZED VIEW joined AS {JOINED}")
        for server in servers():
            self.assertEqual(difference(server, "summary", SUMMARY), "")
            self.assertEqual(difference(server, "joined", JOINED), "")

        # The view has never published half a transaction.
        published = servers()[0].query(
            "SELECT n, stock, moves, moved, filed FROM topics.summary WHERE n IS NOT NULL"
        )
        self.assertGreater(len(published), 1)
        self.assertEqual(set(published) - states, set())

    def change_catalog(self, statement: str) -> None:
        postgres().query(statement)
        run_on_all(statement)

    def transact(self, rng: random.Random, number: int) -> None:
        server, other = rng.sample(servers(), 2)
        with server.connect() as found, postgres().connect() as expected:

            def compare(statement: str) -> object:
                result = outcome(expected, statement)
                self.assertEqual(outcome(found, statement), result, f"{number}: {statement}")
                return result

            compare(f"BEGIN; UPDATE clock SET n = {number}")
            for _ in range(rng.randrange(1, 5)):
                has_failed = isinstance(compare(f"SAVEPOINT s; {random_write(rng)}"), bytes)
                if has_failed or rng.random() < 0.1:
                    compare("ROLLBACK TO s")

            if number % KILL_INTERVAL != KILL_INTERVAL // 2:
                compare("ROLLBACK" if rng.random() < 0.1 else "COMMIT")
                return

            killer = threading.Timer(rng.uniform(0, 0.03), kill, [server.process])
            killer.start()
            was_acknowledged = outcome(found, "COMMIT") == (b"COMMIT", [], [])
            killer.join()
            found.close()

            # A write on the other server settles the transaction of the dead one.
            was_committed = other.query("UPDATE clock SET n = n RETURNING n") == [(number,)]
            self.assertTrue(was_committed or not was_acknowledged)
            expected.execute("COMMIT" if was_committed else "ROLLBACK")
            server.start()

    def test_competing_writers_lose_and_repeat_no_increment(self) -> None:
        run_on_all("CREATE TABLE counter (n int); INSERT INTO counter VALUES (0)")

        def in_one_statement(server: SqlServer) -> int:
            return server.query("UPDATE counter SET n = n + 1 RETURNING n")[0][0]

        def in_a_transaction(server: SqlServer) -> int:
            while True:
                try:
                    with server.connect() as connection, connection.transaction():
                        (n,) = connection.execute("SELECT n + 1 FROM counter").fetchone()
                        connection.execute("UPDATE counter SET n = %s", [n])
                    return n
                except psycopg.errors.SerializationFailure:
                    continue

        with ThreadPoolExecutor(4) as pool:
            ways = [in_one_statement, in_a_transaction] * 20
            results = [pool.submit(way, server) for way in ways for server in servers()]
        self.assertEqual(sorted(it.result() for it in results), list(range(1, 81)))

    def test_shared_commits_lose_and_repeat_no_write_through_kills(self) -> None:
        run_on_all(
            "CREATE TABLE entries (id int, n int CHECK (n > 0)); CREATE TABLE seats (id int PRIMARY KEY)"
        )
        acknowledged, refused, seats_won, seats_taken = [], [], [], []
        is_done = threading.Event()

        def write(server: SqlServer, key: int) -> None:
            try:
                # The second row of every third statement fails, which must take back the first.
                server.query(f"INSERT INTO entries VALUES ({key}, 9), ({key}, {key % 3})")
                acknowledged.append(key)
            except psycopg.errors.CheckViolation:
                refused.append(key)

            # All clients want the same seats. The row that refuses one may not be committed yet.
            seat = key // 8
            try:
                server.query(f"INSERT INTO seats VALUES ({seat})")
                seats_won.append(seat)
            except psycopg.errors.UniqueViolation:
                seats_taken.append(seat)

            if key % 3:
                # No server may lack an acknowledged write.
                count = f"SELECT count(*) FROM entries WHERE id = {key}"
                self.assertEqual(servers()[1].query(count), [(2,)])

        def keep_writing(client: int) -> None:
            # The one client of the second server lets that fence the first.
            server = servers()[1] if client == 0 else servers()[0]
            for key in itertools.count(client, 8):
                if is_done.wait(0.1 if client == 0 else 0.001):
                    return
                with suppress(psycopg.OperationalError):
                    write(server, key)

        def advance() -> None:
            wanted = len(acknowledged) + 40
            until(lambda: len(acknowledged) >= wanted)

        with ThreadPoolExecutor(8) as pool:
            clients = [pool.submit(keep_writing, client) for client in range(8)]
            try:
                for _ in range(3):
                    advance()
                    kill(servers()[0].process)
                    servers()[0].start()
                advance()
            finally:
                is_done.set()
        for client in clients:
            client.result()

        self.assertEqual(len(seats_won), len(set(seats_won)))
        self.assertTrue(refused and seats_taken)
        for server in servers():
            counts = dict(server.query("SELECT id, count(*) FROM entries GROUP BY id"))
            self.assertEqual(set(counts.values()), {2})
            self.assertLessEqual(set(acknowledged), set(counts))
            self.assertEqual([key for key in counts if key % 3 == 0], [])
            seats = {seat for (seat,) in server.query("TABLE seats")}
            self.assertLessEqual({*seats_won, *seats_taken}, seats)

    def test_a_server_that_has_missed_a_tombstone_starts_again(self) -> None:
        first, second = servers()
        run_on_all("CREATE TABLE few (id int PRIMARY KEY); INSERT INTO few VALUES (1), (2)")
        command("config", "set", "topic", "few", "delete.retention.ms=0", *EAGER_COMPACTION)
        self.assertEqual(second.query("TABLE few"), [(1,), (2,)])
        subscriber = Subscriber(first, "few")
        subscriber.close()
        first.query("DELETE FROM few WHERE id = 1")

        def has_expired() -> bool:
            first.query("UPDATE few SET id = 2")
            return '"id":1' not in command("consume", "few", "-o", "beginning", "-e", "-K", "|")

        until(has_expired)
        self.assertEqual(second.query("TABLE few"), [(2,)])
        resume = f"SUBSCRIBE few WITH (progress, after = '{subscriber.moment}')"
        self.fails("55000", "compaction", second.query, resume)
