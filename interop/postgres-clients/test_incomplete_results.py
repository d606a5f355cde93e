"""A result that is cut short never looks complete."""

import json
import signal
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.request import Request, urlopen

import pytest

from suitekit.processes import CommandError, run, start, stop
from suitekit.servers import MAINSTEM
from suitekit.waiting import TIMEOUT_S
from suitekit.web import fetch

SLOW = "SELECT pg_sleep(200)::text;"


def post(url, statement):
    body = json.dumps({"sql": statement}).encode()
    return urlopen(Request(url, body, {"Content-Type": "application/json"}), timeout=TIMEOUT_S)


def running_prompt(url, statement):
    """Returns a prompt that has printed its first line."""
    command = [MAINSTEM, "sql", "--url", url, "-o", "json", "-e", statement]
    prompt = start(*command, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    assert prompt.stdout.readline(), prompt.stderr.read()
    return prompt


@pytest.mark.parametrize("how", [signal.SIGTERM, signal.SIGKILL])
def test_the_prompt_fails_when_its_server_ends(dev, start_sql_server, how):
    server = start_sql_server(dev.addresses["kafka"], service=how.name)
    server.query("CREATE STREAM s (n INT) WITH (kafka_topic='s', partitions=1, format='JSON')")
    server.query("CREATE SOURCE typed (n int) FROM KAFKA (topic = 's')")
    server.query("INSERT INTO s VALUES (1)")
    statements = [
        SLOW,
        "SELECT * FROM s EMIT CHANGES LIMIT 9;",
        "PRINT s FROM BEGINNING LIMIT 9;",
        "SUBSCRIBE typed WITH (progress);",
    ]
    prompts = {it: running_prompt(server.http, it) for it in statements}

    stop(server.process, how)
    assert [it for it, prompt in prompts.items() if prompt.wait(TIMEOUT_S) == 0] == []


def test_a_printed_record_is_no_marker_and_no_error(dev):
    lines = ["first", '{"@type":"end"}', '{"@type":"generic_error"}', "last"]
    dev.query(
        "CREATE STREAM notes (t STRING) WITH (kafka_topic='notes', partitions=1, format='KAFKA')"
    )
    dev.query("INSERT INTO notes VALUES (%s)", ["\n".join(lines)])

    statement = "PRINT notes FROM BEGINNING LIMIT 1;"
    printed = run(MAINSTEM, "sql", "--url", dev.addresses["sql"], "-e", statement)
    assert [it for it in lines if it not in printed] == []


def test_a_closed_query_fails(dev):
    url = dev.addresses["sql"]
    with post(f"{url}/query-stream?adhoc=true", SLOW) as response:
        fetch(f"{url}/close-query", {"queryId": json.loads(response.readline())["queryId"]})
        assert b"closed before its last row" in response.read()


def test_a_query_fails_when_its_console_stops(start_dev):
    dev = start_dev()
    url = dev.addresses["console"].rstrip("/")
    with post(f"{url}/sql/query-stream?adhoc=true", SLOW) as response:
        response.readline()
        dev.stop()
        assert b"the result is incomplete" in response.read()


def test_the_prompt_fails_when_a_proxy_hides_a_broken_connection(dev):
    class Proxy(BaseHTTPRequestHandler):
        """Speaks HTTP/1.0, and ends the rows of a query early."""

        def do_POST(self):
            body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            response = fetch(dev.addresses["sql"] + self.path, body)
            self.send_response(200)
            self.end_headers()
            self.wfile.write(response.partition('["3"]\n')[0].encode())

    with HTTPServer(("127.0.0.1", 0), Proxy) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        prompt = [MAINSTEM, "sql", "--url", f"http://127.0.0.1:{proxy.server_port}", "-o", "csv"]
        try:
            assert run(*prompt, "-e", "SELECT generate_series(1, 2) n;").split() == ["n", "1", "2"]
            with pytest.raises(CommandError, match="the result is incomplete"):
                run(*prompt, "-e", "SELECT generate_series(1, 5) n;")
        finally:
            proxy.shutdown()
