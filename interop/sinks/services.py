"""A web server that notes its requests, and the answers of the services that cannot run here."""

import json
import threading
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
        time = {"updateTime": "2024-01-01T00:00:00Z"}
        if method == "GET":
            fields = self.documents.get(unquote(path).removeprefix("/v1/"))
            return (200, {"fields": fields, **time}) if fields else (404, {})

        documents = dict(self.documents)
        for write in json.loads(body).get("writes", []):
            if "delete" in write:
                documents.pop(write["delete"], None)
            else:
                documents[write["update"]["name"]] = write["update"]["fields"]
        self.documents = documents
        return 200, {"writeResults": [time]}


class Snowflake(Service):
    """Has one channel, and any table."""

    token: str | None = None

    def answer(self, method: str, path: str, body: str) -> tuple[int, object]:
        if "describe pipe" in body:
            return 422, {}
        if "show tables" in body:
            columns = {"rowType": [{"name": "name"}, {"name": "error_logging"}]}
            return 200, {"resultSetMetaData": columns, "data": [[body.split("'")[1], "Y"]]}
        if "/rows?" in path:
            self.rows.extend(json.loads(line) for line in body.splitlines())
            [self.token] = parse_qs(urlsplit(path).query)["endOffsetToken"]

        status = {"channel_status_code": "SUCCESS", "last_committed_offset_token": self.token}
        if path.endswith(":bulk-channel-status"):
            names = json.loads(body)["channel_names"]
            return 200, {"channel_statuses": dict.fromkeys(names, status)}
        if "/channels/" in path:
            return 200, {"next_continuation_token": "next", "channel_status": status}
        return 200, {"hostname": self.host, "token": "token"}
