"""A web server that notes its requests, and the answers of the services that cannot run here."""

import json
import re
import threading
from datetime import date, datetime, time
from decimal import ROUND_HALF_UP, Context, Decimal
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs, unquote, urlsplit


class Handler(BaseHTTPRequestHandler):
    server: Service

    def respond(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        status, answer = self.server.answer(self.command, self.path, body)
        text = json.dumps(answer).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = respond

    def log_message(self, *_: object) -> None:
        pass


class Service(ThreadingHTTPServer):
    """Collects the rows that are posted to it."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.host = f"127.0.0.1:{self.server_port}"
        self.url = f"http://{self.host}"
        self.status = 200
        self.rows: list[dict[str, Any]] = []
        self.documents: dict[str, Any] = {}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()

    def answer(self, method: str, path: str, body: str) -> tuple[int, object]:
        status = self.status
        if status == 200 and body:
            sent = json.loads(body)
            self.rows.extend(sent if isinstance(sent, list) else [sent])
        return status, {}


class Realtime(Service):
    def answer(self, method: str, path: str, body: str) -> tuple[int, object]:
        merged = self.documents | json.loads(body)
        self.documents = {key: value for key, value in merged.items() if value is not None}
        return 200, {}


class Firestore(Service):
    def answer(self, method: str, path: str, body: str) -> tuple[int, object]:
        written = {"updateTime": "2024-01-01T00:00:00Z"}
        if method == "GET":
            fields = self.documents.get(unquote(path).removeprefix("/v1/"))
            return (200, {"fields": fields, **written}) if fields else (404, {})

        documents = dict(self.documents)
        for write in json.loads(body).get("writes", []):
            if "delete" in write:
                documents.pop(write["delete"], None)
            else:
                documents[write["update"]["name"]] = write["update"]["fields"]
        self.documents = documents
        return 200, {"writeResults": [written]}


class Snowflake(Service):
    """Has tables with schema evolution, and drops the rows that do not fit them.

    A column that nobody has declared gets its type from its first value.
    """

    def __init__(self) -> None:
        self.columns: dict[str, dict[str, str]] = {}
        self.tables: dict[str, list[dict[str, Any]]] = {}
        self.channels: dict[str, dict[str, Any]] = {}
        super().__init__()

    def answer(self, method: str, path: str, body: str) -> tuple[int, object]:
        if path.startswith("/api/v2/statements"):
            return self.execute(json.loads(body)["statement"])
        if path.endswith(":bulk-channel-status"):
            names = set(json.loads(body)["channel_names"]) & set(self.channels)
            return 200, {"channel_statuses": {name: self.channels[name] for name in names}}

        url = urlsplit(path)
        route = re.search(r'/pipes/"(.+)-STREAMING"/channels/([^/]+)', unquote(url.path))
        if not route:
            return 200, {"hostname": self.host, "token": "token"}

        table, name = route.groups()
        status = {"channel_status_code": "SUCCESS", "rows_error_count": 0}
        status = self.channels.setdefault(name, status)
        if url.path.endswith("/rows"):
            for line in body.splitlines():
                try:
                    self.insert(table, json.loads(line, parse_float=Decimal))
                except ArithmeticError, ValueError:
                    status["rows_error_count"] += 1
                    status["last_error_message"] = "cannot cast"
            [status["last_committed_offset_token"]] = parse_qs(url.query)["endOffsetToken"]
        return 200, {"next_continuation_token": "next", "channel_status": status}

    def execute(self, statement: str) -> tuple[int, object]:
        if statement.startswith("show tables"):
            columns = {"rowType": [{"name": "name"}, {"name": "error_logging"}]}
            return 200, {"resultSetMetaData": columns, "data": [[statement.split("'")[1], "Y"]]}
        if statement.startswith("describe schema"):
            return 200, {}

        table = statement.split('"')[5]
        if statement.startswith("create table"):
            self.columns.setdefault(table, {"RECORD_METADATA": "VARIANT"})
        if statement.startswith("describe pipe") or table not in self.columns:
            return 422, {}

        columns = self.columns[table]
        for name, kind in re.findall(r'if not exists "([^"]+)" (\w+(?:\(.+?\))?)', statement):
            columns.setdefault(name, kind.replace("DOUBLE", "FLOAT"))
        return 200, {"data": [[name, kind, "COLUMN", "Y"] for name, kind in columns.items()]}

    def insert(self, table: str, sent: dict[str, Any]) -> None:
        row = {}
        for name, value in sent.items():
            if value is not None:
                guess = GUESSED_TYPES.get(type(value), "VARIANT")
                row[name.upper()] = cast(value, self.columns[table].setdefault(name.upper(), guess))
        self.tables.setdefault(table, []).append(row)
        self.rows.append(row)


GUESSED_TYPES = {bool: "BOOLEAN", int: "NUMBER(38,0)", Decimal: "FLOAT", str: "VARCHAR"}


def cast(value: Any, kind: str) -> object:
    """Returns what a column of Snowflake stores. It rounds a number without an error."""
    match re.split(r"[(,)]", kind):
        case ["NUMBER", precision, scale, _]:
            digits = Context(int(precision), ROUND_HALF_UP)
            return digits.quantize(Decimal(value), Decimal(1).scaleb(-int(scale)))
        case ["FLOAT"]:
            return float(value)
        case ["DATE"]:
            return date.fromisoformat(value)
        case ["TIME"] if value.startswith("24"):
            raise ValueError(value)
        case ["TIME"]:
            return time.fromisoformat(value)
        case ["TIMESTAMP_NTZ" | "TIMESTAMP_LTZ"]:
            return datetime.fromisoformat(value)
    return value
