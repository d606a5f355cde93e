"""The servers' own topics, positions and keys give away nothing that their source would not."""

import json
import shutil
import signal
import subprocess
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import ClassVar

import pytest
from company import MARK, Company
from entrances import delivered
from secured import BINARY, FOLDER, properties, serve, wait

from suitekit.ports import free_port
from suitekit.processes import run, stop

COMMAND_TOPIC = "_confluent-ksql-default__command_topic"
KEY = "made-up-key"


class Pages(BaseHTTPRequestHandler):
    requests: ClassVar[list[str]] = []

    def do_GET(self) -> None:
        self.requests.append(self.path)
        page = {"rows": [{"id": 2}]}
        if self.path.startswith("/first"):
            page = {"rows": [{"id": 1}], "next": f"/second?api_key={KEY}"}
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(page).encode())

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture
def service() -> Iterator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), Pages) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def file_sink(name: str) -> dict[str, str]:
    return {
        "connector.class": "FileStreamSink",
        "topics": "pay-wages",
        "file": f"{FOLDER}/targets/{name}",
    }


def test_no_topic_gets_around_a_denied_prefix(company: Company) -> None:
    company.add_user("analyst", "allow analyst all --topic *", "deny analyst all --topic pay-*")
    company.sql(
        "pay",
        "CREATE MATERIALIZED VIEW pay.notes AS SELECT id, max(note) FROM pay.wages GROUP BY id",
    )
    failing = {
        "value.converter": "org.apache.kafka.connect.converters.IntegerConverter",
        "errors.tolerance": "all",
        "errors.deadletterqueue.topic.name": "pay-dead",
        "errors.deadletterqueue.topic.replication.factor": "1",
    }
    company.create_connector("pay", "pay-failing", file_sink("failing") | failing)
    wait("there are dead letters", lambda: MARK in company.command("consume pay-dead -e"))

    listed = {it["object"] for it in company.who("pay-wages", "--all")}
    topics = company.command("topic list --internal -o name").split()
    marked = {it for it in topics if MARK in company.attempt("admin", f"consume {it} -e").stdout}
    assert any(it.endswith("results") for it in marked)
    assert marked <= listed

    positions = {it for it in topics if "journal" in it or "offset" in it}
    assert [it for it in listed | positions if company.consumes("analyst", it)] == []

    company.http("pay", "sql", "/ksql", {"ksql": "DROP CONNECTOR `pay-failing`;"})
    company.command("topic delete pay-dead --yes")
    wait("it is kept", lambda: "pay-dead" in company.command("undo list"))
    assert company.attempt("analyst", "undo topic pay-dead --as open").returncode != 0
    assert company.attempt("pay", "undo topic pay-dead").returncode == 0
    company.sql("pay", "DROP MATERIALIZED VIEW pay.notes")


def test_a_position_has_no_key(company: Company, service: str) -> None:
    def offsets() -> str:
        return company.http("pay", "connect", "/connectors/pay-feed/offsets")[1]

    source = {
        "connector.class": "HttpSourceConnector",
        "url": f"{service}/first?api_key={KEY}",
        "topic.name.pattern": "pay-feed",
        "http.offset.mode": "CURSOR_PAGINATION",
        "http.response.data.json.pointer": "/rows",
        "http.next.page.json.pointer": "/next",
    }
    company.create_connector("pay", "pay-feed", source)
    wait("the link is stored", lambda: "/second" in offsets())
    assert KEY not in offsets() + company.command("consume _connect-offset -e")

    Pages.requests.clear()
    company.http("pay", "connect", "/connectors/pay-feed/tasks/0/restart", b"{}")
    wait("it goes on", lambda: Pages.requests)
    assert Pages.requests[0] == f"/second?api_key={KEY}"
    company.http("pay", "sql", "/ksql", {"ksql": "DROP CONNECTOR `pay-feed`;"})


def test_only_sinks_of_tables_get_the_variables_of_sql(company: Company) -> None:
    company.sql("pay", "CREATE SINK pay.out FROM pay.wages INTO JDBC (url = SECRET 'env:COPY_URL')")
    wait("the rows arrive", lambda: MARK in delivered("by-variable"))
    settings = json.loads(company.http("pay", "connect", "/connectors/pay-out-sink/config")[1])
    company.sql("pay", "DROP SINK pay.out")

    marks = {
        key: value
        for key, value in settings.items()
        if key.startswith("mainstem.") and key.endswith(".id")
    }
    assert marks
    inserting = {
        "transforms": "wrap",
        "transforms.wrap.type": "org.apache.kafka.connect.transforms.HoistField$Value",
        "transforms.wrap.field": "${env:COPY_URL}",
    }
    with pytest.raises(AssertionError, match="no configuration provider env"):
        company.create_connector("pay", "pay-plain", file_sink("plain") | marks | inserting)


def test_a_key_is_retired(company: Company) -> None:
    def query_ids() -> list[str]:
        return [row[0] for row in company.sql("pay", "SHOW QUERIES")]

    company.sql(
        "pay", "CREATE STREAM pay.raw (note STRING) WITH (kafka_topic='pay-wages', format='JSON')"
    )
    assert company.attempt("pay", "security secrets reencrypt").returncode == 4

    # The second turn copies the copies of the first, and the statements after them.
    keys = Path("secure/sql/secrets.keys")
    for turn in range(2):
        company.sql("pay", f"CREATE STREAM pay.turn{turn} AS SELECT * FROM pay.raw EMIT CHANGES")
        run(BINARY, "security", "secrets", "rotate", keys)
        company.command("security secrets reencrypt")
        company.command(f"undo purge {COMMAND_TOPIC} --yes")
        company.sql("pay", f"CREATE VIEW pay.after{turn} AS TABLE pay.wages")
        ids = query_ids()

        lines = keys.read_text().splitlines(keepends=True)
        (old,) = (line for line in lines if line.startswith("old"))
        keys.write_text("".join(line for line in lines if line != old))
        assert old.split()[1] not in company.command(f"consume {COMMAND_TOPIC} -e")

        company.restart_sql()
        assert query_ids() == ids
        assert company.reads("pay", f"pay.after{turn}")
    company.sql("pay", "DROP STREAM pay.turn0; DROP STREAM pay.turn1")


@pytest.fixture
def second(company: Company) -> Iterator[subprocess.Popen[str]]:
    """A further SQL server, with its own copy of the keys."""
    company.ports["second"] = port = free_port()
    own = {
        "listeners": f"https://localhost:{port}",
        "ksql.advertised.listener": f"https://localhost:{port}",
        "ksql.streams.state.dir": FOLDER / "second",
        "mainstem.postgres.listeners": f"127.0.0.1:{free_port()}",
        "mainstem.secrets.key.file": shutil.copy("secure/sql/secrets.keys", "second.keys"),
    }
    settings = Path("second.properties")
    settings.write_text(Path("secure/sql/server.properties").read_text() + properties(own))

    process = serve("second", port, BINARY, "sql", "server", settings)
    yield process
    process.send_signal(signal.SIGCONT)
    stop(process)


def test_no_server_keeps_a_revoked_grant(company: Company, second: subprocess.Popen[str]) -> None:
    def read(view: str) -> str:
        body = {"sql": f"SELECT * FROM {view};", "properties": {"mainstem.sql.dialect": "postgres"}}
        return company.http("temp", "second", "/query-stream", body)[1]

    def lend(view: str) -> None:
        company.sql("pay", f"CREATE VIEW {view} AS TABLE pay.wages; GRANT SELECT ON {view} TO temp")
        wait("the second server has the grant", lambda: MARK in read(view))

    company.add_user("temp")
    lend("pay.brief")

    # It gets the comment with its waiting fetch, and the revocation only as a copy.
    second.send_signal(signal.SIGSTOP)
    company.sql("pay", "COMMENT ON VIEW pay.brief IS 'fetched'")
    company.sql("pay", "REVOKE SELECT ON pay.brief FROM temp")
    company.command("security secrets reencrypt")
    second.send_signal(signal.SIGCONT)
    lend("pay.last")
    assert "does not exist" in read("pay.brief")

    # It lacks the key for this revocation.
    run(BINARY, "security", "secrets", "rotate", "secure/sql/secrets.keys")
    company.sql("pay", "REVOKE SELECT ON pay.last FROM temp")
    wait("it refuses grants", lambda: "must be restarted" in read("pay.last"))
