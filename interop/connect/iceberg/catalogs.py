"""The sink with REST catalogs and buckets."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import boto3
from pyiceberg.catalog.rest import CreateTableRequest, RestCatalog
from pyiceberg.exceptions import CommitFailedException
from pyiceberg.table import CommitTableRequest
from pyiceberg.table.metadata import new_table_metadata
from pyiceberg.table.sorting import UNSORTED_SORT_ORDER
from pyiceberg.table.update import update_table_metadata
from readers import catalog_of, ids
from servers import ACCESS_KEY, SECRET_KEY, Proxy, Settings, seaweedfs
from stage import Stage

from suitekit.ports import free_ports
from suitekit.waiting import until
from suitekit.web import http


class FlakyCatalog(ThreadingHTTPServer):
    """A catalog of one table, whose requests pyiceberg parses and applies. It reports two of three applied commits as failed."""

    def __init__(self, location: str, vended: Settings | None = None) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.location, self.metadata, self.commits, self.lock = (
            location,
            None,
            0,
            threading.Lock(),
        )
        self.vended = vended or {}
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def respond(self, path: str, authorization: str, body: bytes) -> tuple[int, object]:
        # Tokens are revoked now and then.
        token = f"token-{self.commits // 4}"
        if path == "/v1/oauth/tokens":
            return (200, {"access_token": token}) if b"client_secret=sesame" in body else (401, {})
        if authorization not in (f"Bearer {token}", "Bearer reader"):
            return 401, {}
        # As with Nessie, only the first request may name a branch.
        if path == "/branch/v1/config":
            return 200, {"defaults": {"prefix": "lake"}, "overrides": {"uri": f"{self.url}/"}}
        if path.startswith("/branch"):
            return 404, {}
        if path in ("/v1/config", "/v1/lake/namespaces"):
            return 200, {"defaults": {}, "overrides": {"prefix": "lake"}}
        status = 200
        if body:
            status = (
                self.create(json.loads(body))
                if path.endswith("/tables")
                else self.commit(json.loads(body))
            )
        if not self.metadata:
            return 404, {
                "error": {"message": "no table", "type": "NoSuchTableException", "code": 404}
            }
        return status, {
            "config": self.vended,
            "metadata-location": f"{self.location}/unused.json",
            "metadata": json.loads(self.metadata.model_dump_json()),
        }

    def create(self, body: dict[str, object]) -> int:
        if self.metadata:
            return 409
        request = CreateTableRequest.model_validate({"location": None, "write-order": None} | body)
        self.metadata = new_table_metadata(
            request.table_schema,
            request.partition_spec,
            UNSORTED_SORT_ORDER,
            self.location,
            request.properties,
        )
        return 200

    def commit(self, body: dict[str, object]) -> int:
        request = CommitTableRequest.model_validate(
            {"identifier": {"namespace": ["kafka"], "name": "table"}} | body
        )
        try:
            for requirement in request.requirements:
                requirement.validate(self.metadata)
        except CommitFailedException:
            return 409
        self.metadata = update_table_metadata(self.metadata, request.updates)
        self.commits += 1
        return (200, 503, 409)[self.commits % 3]


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        with self.server.lock:
            status, answer = self.server.respond(
                self.path.split("?")[0], self.headers["Authorization"], body
            )
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())

    do_POST = do_GET


def check_appends(
    stage: Stage, topic: str, catalog: RestCatalog, options: list[str], settings: Settings
) -> None:
    """Three tasks race for the table, and each step adds a nested column."""
    for step in range(3):
        count = step * 100 + 100
        stage.produce(
            topic, ({"id": it, "nested": {f"step{step}": [it]}} for it in range(count - 100, count))
        )
        if step == 0:
            stage.make_table(topic, ["--format=json", *options], {"tasks.max": "3"} | settings)
        until(f"{count} rows", lambda count=count: len(ids(catalog, f"kafka.{topic}")) >= count)
    rows = catalog.load_table(f"kafka.{topic}").scan().to_arrow().sort_by("id").to_pylist()
    assert [row["nested"][f"step{row['id'] // 100}"] for row in rows] == [[it] for it in range(300)]


def commits_with_lost_responses_count_once(stage: Stage) -> None:
    server = FlakyCatalog(f"file://{stage.folder}/flaky")
    reader = RestCatalog("reader", uri=server.url, token="reader")
    check_appends(
        stage,
        "flaky",
        reader,
        ["--catalog", server.url],
        {"iceberg.catalog.credential": "sink:sesame"},
    )
    stage.worker.delete("iceberg-flaky")


def a_catalog_overrides_its_uri(stage: Stage) -> None:
    server = FlakyCatalog(f"file://{stage.folder}/moved")
    reader = RestCatalog("reader", uri=server.url, token="reader")
    options = ["--catalog", f"{server.url}/branch"]
    check_appends(stage, "moved", reader, options, {"iceberg.catalog.token": "reader"})
    stage.worker.delete("iceberg-moved")


def a_silent_catalog_shows_in_the_status(stage: Stage) -> None:
    server = FlakyCatalog(f"file://{stage.folder}/silent")
    proxy, reader = (
        Proxy(server.server_port),
        RestCatalog("reader", uri=server.url, token="reader"),
    )
    check_appends(
        stage, "silent", reader, ["--catalog", proxy.url], {"iceberg.catalog.token": "reader"}
    )
    proxy.is_silent = True
    stage.produce("silent", [{"id": 300}])
    until(
        "unhealthy task",
        lambda: any(it.get("health") == "unhealthy" for it in stage.worker.tasks("iceberg-silent")),
        30,
    )
    proxy.is_silent = False
    until("last row", lambda: ids(reader, "kafka.silent") == list(range(301)))
    stage.worker.delete("iceberg-silent")


def records_choose_their_tables(stage: Stage) -> None:
    stage.produce(
        "routed",
        ({"id": it, "to": ["routed.a", "routed.B", "../outside"][it % 3]} for it in range(9)),
    )
    settings = {
        "iceberg.tables": "",
        "iceberg.tables.dynamic-enabled": "true",
        "iceberg.tables.route-field": "to",
    }
    stage.make_table(
        "routed",
        ["--format=json", "--warehouse", stage.warehouse],
        settings | {"errors.tolerance": "all"},
    )
    catalog = catalog_of(stage.worker)
    until(
        "routed rows",
        lambda: (ids(catalog, "routed.a"), ids(catalog, "routed.b")) == ([0, 3, 6], [1, 4, 7]),
    )
    assert catalog.list_tables("routed") == [("routed", "a"), ("routed", "b")]
    assert ("routed",) in catalog.list_namespaces() and not list(stage.folder.rglob("outside"))
    stage.worker.delete("iceberg-routed")


def a_bucket_alone_and_with_a_signed_catalog(stage: Stage) -> None:
    def prefixed(properties: Settings) -> Settings:
        return {f"iceberg.catalog.{key}": value for key, value in properties.items()}

    [port] = free_ports(1)
    with seaweedfs(stage.folder / "s3", port) as s3:
        endpoint, url = f"http://127.0.0.1:{s3.port}", f"http://127.0.0.1:{port}"
        store = {
            "s3.endpoint": endpoint,
            "s3.region": "us-east-1",
            "s3.access-key-id": ACCESS_KEY,
            "s3.secret-access-key": SECRET_KEY,
        }
        check_appends(
            stage,
            "bucket",
            catalog_of(stage.worker, **store),
            ["--warehouse=s3://data/lake"],
            prefixed(store),
        )
        stage.worker.delete("iceberg-bucket")
        vendor = FlakyCatalog("s3://data/vended", store)
        reader = RestCatalog("reader", uri=vendor.url, token="reader")
        wrong = store | {"token": "reader", "s3.secret-access-key": "only the vended key works"}
        check_appends(stage, "vended", reader, ["--catalog", vendor.url], prefixed(wrong))
        stage.worker.delete("iceberg-vended")
        tables = boto3.client(
            "s3tables",
            "us-east-1",
            endpoint_url=endpoint,
            aws_access_key_id=ACCESS_KEY,
            aws_secret_access_key=SECRET_KEY,
        )
        tables.create_table_bucket(name="tables")
        until("catalog", lambda: http("GET", url)[0])
        signed = store | {
            "prefix": "tables",
            "rest.sigv4-enabled": "true",
            "rest.signing-name": "s3",
            "rest.signing-region": "us-east-1",
        }
        login = {
            "client.access-key-id": ACCESS_KEY,
            "client.secret-access-key": SECRET_KEY,
            "client.region": "us-east-1",
        }
        check_appends(
            stage,
            "signed",
            RestCatalog("reader", uri=url, **signed, **login),
            ["--catalog", url],
            prefixed(signed),
        )
        stage.worker.delete("iceberg-signed")
