"""Uses a deployed cluster as a person would: a file goes through Connect into a SQL table in Avro, by way of the console."""

import base64
import json
import ssl
from urllib import error, request

from commands import contains, same
from engine import Container

from suitekit.processes import run
from suitekit.waiting import eventually

# An open worker may use the temporary folder of its container.
TEMPORARY_FOLDER = "/tmp"
FILE = f"{TEMPORARY_FOLDER}/lines.txt"
CONNECTOR = {
    "connector.class": "FileStreamSource",
    "file": FILE,
    "topic": "lines",
    "value.converter": "org.apache.kafka.connect.storage.StringConverter",
}
STATEMENTS = """
    CREATE STREAM lines (item STRING) WITH (KAFKA_TOPIC='lines', VALUE_FORMAT='DELIMITED');
    CREATE TABLE counts WITH (VALUE_FORMAT='AVRO') AS SELECT item, COUNT(*) AS n FROM lines GROUP BY item;
"""


class Http:
    """A client that keeps its cookies."""

    def __init__(self, tls: ssl.SSLContext | None = None, login: str = "") -> None:
        self.opener = request.build_opener(
            request.HTTPSHandler(context=tls), request.HTTPCookieProcessor()
        )
        self.login = login

    def call(self, url: str, body: object = None, method: str | None = None) -> str:
        headers = {"Content-Type": "application/json"}
        if self.login:
            headers["Authorization"] = "Basic " + base64.b64encode(self.login.encode()).decode()
        data = None if body is None else json.dumps(body).encode()
        try:
            with self.opener.open(
                request.Request(url, data, headers, method=method), timeout=90
            ) as response:
                return response.read().decode()
        except error.HTTPError as response:
            raise AssertionError(
                f"{url}: status {response.code}: {response.read().decode()}"
            ) from None


def produce(client: list[str], topic: str, value: str) -> None:
    run("kcat", *client, "-P", "-t", topic, stdin=value)


def consume(client: list[str], topic: str) -> list[str]:
    return run("kcat", *client, "-C", "-e", "-t", topic).split()


def check_pipeline(containers: list[Container], browser: Http, console: str, replicas: int) -> None:
    node = next(container for container in containers if container.arguments[0] == "server")
    workers = [container for container in containers if container.arguments[0] == "connect"]

    def append(lines: str, teas: int) -> None:
        for worker in workers:
            worker.run("tee", "-a", FILE, stdin=lines)
        query = {"ksql": "SELECT n FROM counts WHERE item = 'tea';"}
        node.until(lambda: contains(browser.call(f"{console}/sql/query", query), f"[{teas}]"))

    for path in ("registry/subjects", "connect/default/health", "sql/healthcheck"):
        eventually(browser.call, f"{console}/{path}")
    node.run("mainstem", "topic", "create", "lines")
    # Workers refuse changes while they rebalance.
    eventually(browser.call, f"{console}/connect/default/connectors/lines/config", CONNECTOR, "PUT")
    browser.call(
        f"{console}/sql/ksql",
        {"ksql": STATEMENTS, "streamsProperties": {"auto.offset.reset": "earliest"}},
    )
    append("tea\ntea\ncake\n", teas=2)
    eventually(browser.call, f"{console}/registry/subjects/COUNTS-value/versions/1")
    eventually(lambda: contains(browser.call(f"{console}/api/topics"), "COUNTS"))
    contains(browser.call(f"{console}/sql/ksql", {"ksql": "SHOW CONNECTORS;"}), "lines")
    for topic in json.loads(node.run("mainstem", "topic", "list", "--internal", "-o", "json")):
        assert topic["replication_factor"] == replicas, topic

    # A node comes back with its volume, and the pipeline goes on.
    node.kill()
    node.start().until(browser.call, f"http://{node.host.address}:9644/readyz")
    append("tea\n", teas=3)
    for container in containers:
        container.check_running()
        same(
            [
                line
                for line in container.log.read_text().splitlines()
                if "AUTHORIZATION_FAILED" in line
            ],
            [],
        )
