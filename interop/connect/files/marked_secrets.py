"""Configurations with a mark in every place that can hold a secret."""

import json
import re
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from servers import Settings

from suitekit.web import fetch

MARK = "hush0"
# These names count whatever type their connector gives them.
SECRET_NAME = re.compile(
    r"(password|passphrase|secret|[.-]token|credential|credentials\.json|\.authorization"
    r"|(secret|access|account|private|customer)[.-]key|request\.(body|parameters|headers))$",
    re.IGNORECASE,
)
ADDRESS_NAME = re.compile(r"(url|uris?|endpoint|connection\.string)$")
UNDECLARED = [
    "consumer.override.sasl.jaas.config",
    "producer.override.ssl.keystore.key",
    "value.converter.basic.auth.user.info",
    "value.converter.bearer.auth.token",
    "source.cluster.ssl.key.password",
    "iceberg.catalog.header.X-Auth",
    "iceberg.catalog.adls.connection-string.lake",
    "policy.fs.fs.azure.account.key.lake",
]


class Refuser(BaseHTTPRequestHandler):
    """Refuses each request, and quotes its secrets one by one."""

    timeout = 0.2

    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        secrets = re.findall(rf"{MARK}\w*", f"{self.path} {self.headers} {body}")
        answer = json.dumps({"error": {"message": f"refused {secrets}"}}).encode()
        self.send_response(400)
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer)

    do_POST = do_PUT = do_GET

    def log_message(self, *_: object) -> None:
        pass


def start_refuser() -> str:
    server = ThreadingHTTPServer(("127.0.0.1", 0), Refuser)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"127.0.0.1:{server.server_port}"


def for_each_class(worker_url: str, refuser: str) -> list[Settings]:
    """These are only stored. They lack what they would need to run."""
    configs = []
    for plugin in json.loads(fetch(f"{worker_url}/connector-plugins")):
        config = {"connector.class": plugin["class"]} | dict.fromkeys(UNDECLARED, MARK)
        for key in json.loads(fetch(f"{worker_url}/connector-plugins/{plugin['class']}/config")):
            if key["type"] == "PASSWORD" or SECRET_NAME.search(key["name"]):
                config[key["name"]] = MARK
            elif ADDRESS_NAME.search(key["name"]):
                urls = [f"http://ada:{MARK}{n}@{refuser}/?key={MARK}" for n in range(2)]
                config[key["name"]] = ",".join(urls)
        configs.append(config)
    return configs


def failing(refuser: str) -> dict[str, Settings]:
    """These run, and get errors from their other side."""
    url = f"http://{refuser}"
    sink = {
        "topics": "input",
        "value.converter": "JsonConverter",
        "value.converter.schemas.enable": "false",
    }
    return {
        "poll": {
            "connector.class": "HttpSourceConnector",
            "topic.name.pattern": "input",
            "url": f"{url}/?api_key={MARK}a",
            "http.request.method": "POST",
            "http.request.parameters": f"page=1&access_token={MARK}b",
            "http.request.body": json.dumps({"user": "ada", "password": f"{MARK}c"}),
            "http.request.headers": f"X-Api-Key: {MARK}d|Authorization: Bearer {MARK}e",
        },
        "post": sink
        | {
            "connector.class": "io.confluent.connect.http.HttpSinkConnector",
            "http.api.url": f"{url}/?key={MARK}a",
            "headers": f"X-Auth-Token:{MARK}b",
            "max.retries": "0",
        },
        "lake": sink
        | {
            "connector.class": "org.apache.iceberg.connect.IcebergSinkConnector",
            "iceberg.tables": "db.t",
            "iceberg.catalog.uri": url,
            "iceberg.catalog.credential": f"ada:{MARK}a",
            "iceberg.catalog.header.X-Auth": f"{MARK}b",
        },
        "rows": sink
        | {
            "connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector",
            "connection.url": f"jdbc:postgresql://{refuser}/db?user=ada&password={MARK}a",
            "connection.attempts": "1",
        },
    }
