"""Subscribers and sources stay right through a restore, compaction, and an outage of the registry."""

import json
import threading
from collections.abc import Callable
from contextlib import ExitStack, closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from psycopg import errors
from subscriber import Subscriber, with_warnings
from test_table_faults import EAGER_COMPACTION

from suitekit.ports import free_port
from suitekit.processes import kill, run
from suitekit.servers import MAINSTEM, Dev, SqlServer, until
from suitekit.services import PortService
from suitekit.web import http

HOUR_MS = 3_600_000


class Node(PortService):
    """A cluster of one node, with backups."""

    def __init__(self, home: Path) -> None:
        self.home = home
        self.port = free_port()
        self.address = f"127.0.0.1:{self.port}"
        self.file = home / "server.properties"

        controller = f"127.0.0.1:{free_port()}"
        self.file.write_text(f"""node.id=1
            process.roles=broker,controller
            listeners=PLAINTEXT://{self.address},CONTROLLER://{controller}
            controller.listener.names=CONTROLLER
            controller.quorum.voters=1@{controller}
            mainstem.admin.listener=127.0.0.1:{free_port()}
            mainstem.backup.url=file://{home}/bucket
            log.dirs={home}/data
            group.initial.rebalance.delay.ms=0
            offsets.topic.num.partitions=1
            transaction.state.log.num.partitions=1""")
        cluster_id = run(MAINSTEM, "kafka-storage", "random-uuid").strip()
        run(MAINSTEM, "storage", "format", "-c", self.file, "-t", cluster_id)
        super().__init__(self.port, [MAINSTEM, "server", self.file], home / "log")
        self.start()

    def restore(self, point: str) -> None:
        self.kill()
        (self.home / "data").rename(self.home / "lost")
        run(MAINSTEM, "restore", "-c", self.file, "--point", point, "--adopt")
        self.start()


def test_no_moment_outlives_a_restore(tmp_path: Path) -> None:
    def write(numbers: range) -> None:
        for n in numbers:
            server.query(f"INSERT INTO t VALUES ({n})")
            assert http("POST", f"{server.http}/sources/s", b'{"n": %d}' % n)[0] == 200
            server.query("FLUSH")

    with ExitStack() as running:
        node = Node(tmp_path)
        running.callback(node.kill)
        server = SqlServer(node.address)
        running.callback(server.stop)
        server.query("CREATE TABLE t (n int PRIMARY KEY); CREATE SOURCE s (n int) FROM WEBHOOK")
        server.query("CREATE MATERIALIZED VIEW v AS TABLE t")
        point = run(MAINSTEM, "backup", "now", "-b", node.address).split()[2]
        write(range(1))
        subscribers = [Subscriber(server, name) for name in "tsv"]

        node.restore(point)
        for subscriber in subscribers:
            with pytest.raises((errors.SystemError, errors.ObjectNotInPrerequisiteState)):
                subscriber.next_state()

        # The logs grow beyond the old moments.
        kill(server.process)
        server.start()
        write(range(1, 5))
        for old in subscribers:
            with pytest.raises(errors.ObjectNotInPrerequisiteState, match="restored"):
                server.query(
                    f"SET statement_timeout = '30s'; SUBSCRIBE {old.relation} WITH (progress, after = '{old.moment}')"
                )
            with closing(Subscriber(server, old.relation)) as new:
                new.resume(server)
                assert new.next_state() == [(1,), (2,), (3,), (4,)]


def test_a_view_resumes_after_compaction(start_dev: Callable[..., Dev]) -> None:
    dev = start_dev("log.cleaner.backoff.ms=50")
    dev.query(
        "CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0), (2, 0), (3, 0)"
    )
    dev.query("CREATE MATERIALIZED VIEW v AS TABLE t")
    topics = dev.command("topic", "list", "--internal").split()
    (log,) = [it for it in topics if it.endswith(".results")]
    dev.command("config", "set", "topic", log, *EAGER_COMPACTION)

    # With the log's own settings, only the records after an old moment are compacted.
    subscriber = Subscriber(dev, "v")
    subscriber.close()
    identity, time_ms, rest = subscriber.moment.split("-", 2)
    old_moment = f"{identity}-{int(time_ms) - HOUR_MS}-{rest}"

    def is_compacted() -> bool:
        ((updates,),) = dev.query("UPDATE t SET n = n + 1 WHERE id = 2 RETURNING n")
        dev.query("FLUSH")
        return (
            len(dev.command("consume", log, "-o", "beginning", "-e", "-f", "%o ").split()) < updates
        )

    dev.query("DELETE FROM t WHERE id = 1")
    until(is_compacted)
    subscriber.moment = old_moment
    subscriber.resume(dev)
    assert subscriber.next_state() == dev.query("SELECT * FROM t ORDER BY id")

    dev.command("config", "set", "topic", log, f"delete.retention.ms={HOUR_MS}")
    with pytest.raises(errors.ObjectNotInPrerequisiteState, match="compaction"):
        dev.query(f"SUBSCRIBE v WITH (progress, after = '{old_moment}')")


def test_an_outage_of_the_registry_costs_no_record(
    dev: Dev, start_sql_server: Callable[..., SqlServer], tmp_path: Path
) -> None:
    registry = dev.addresses["registry"]
    is_down = threading.Event()

    class Relay(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            status, body = (503, b"") if is_down.is_set() else http("GET", registry + self.path)
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    relay = ThreadingHTTPServer(("127.0.0.1", 0), Relay)
    threading.Thread(target=relay.serve_forever, daemon=True).start()
    server = start_sql_server(
        dev.addresses["kafka"], f"ksql.schema.registry.url=http://127.0.0.1:{relay.server_port}"
    )
    dev.command("topic", "create", "s")
    dev.command("config", "set", "topic", "s", "cleanup.policy=compact")
    server.query(
        "CREATE SOURCE s (id int PRIMARY KEY, n int) FROM KAFKA (format = 'avro', key_format = 'text')"
    )
    server.query("CREATE MATERIALIZED VIEW v AS TABLE s")
    subscriber = Subscriber(server, "s")

    is_down.set()
    schema = tmp_path / "row.avsc"
    schema.write_text(
        json.dumps({"type": "record", "name": "Row", "fields": [{"name": "n", "type": "int"}]})
    )
    dev.produce("s", ['1|{"n": 5}'], "-K", "|", "--schema", str(schema), "--registry", registry)
    for read in [subscriber.next_state, lambda: server.query("TABLE s")]:
        with pytest.raises(errors.SystemError, match="schema registry"):
            read()
    until(lambda: "registry" in str(server.query("SHOW MATERIALIZED VIEWS")))

    is_down.clear()
    subscriber.resume(server)
    assert subscriber.next_state() == [(1, 5)]
    until(lambda: server.query("TABLE v"))

    # After an outage of 20 seconds, the view counts as stalled until the server's next look.
    until(lambda: "no work done" not in with_warnings(server, "TABLE v")[1])
    for name in "sv":
        assert with_warnings(server, f"TABLE {name}") == ([(1, 5)], "")
