"""A catalog in PostgreSQL, one that signs requests, and what is left to Apache's sink."""

import json
import os
from unittest import mock

import psycopg
from apache import MAIN, standalone
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from capture import postgres
from catalogs import FlakyCatalog, check_appends
from pyiceberg.catalog.noop import NoopCatalog
from pyiceberg.exceptions import NoSuchTableError
from pyiceberg.io import load_file_io
from pyiceberg.table import StaticTable
from servers import ACCESS_KEY, JAVA, SECRET_KEY, Settings, Worker, seaweedfs
from stage import Stage

from suitekit.waiting import until
from suitekit.web import http


class DatabaseReader:
    def __init__(self, database: psycopg.Connection) -> None:
        self.database = database

    def load_table(self, name: str) -> StaticTable:
        query = """SELECT metadata_location FROM iceberg_tables
            WHERE catalog_name = 'lake' AND table_namespace = %s AND table_name = %s"""
        try:
            [row] = self.database.execute(query, name.split("."))
        except (psycopg.errors.UndefinedTable, ValueError) as error:
            raise NoSuchTableError(name) from error
        return StaticTable.from_metadata(row["metadata_location"])


def tasks_share_a_catalog_in_postgres(stage: Stage) -> None:
    with postgres() as database:
        settings = {
            "iceberg.catalog": "lake",
            "iceberg.catalog.type": "jdbc",
            "iceberg.catalog.uri": f"jdbc:postgresql://127.0.0.1:{database.info.port}/postgres",
            "iceberg.catalog.jdbc.user": "ada",
        }
        options = ["--warehouse", str(stage.folder / "jdbc")]
        check_appends(stage, "jdbc", DatabaseReader(database), options, settings)
        stage.worker.delete("iceberg-jdbc")


class SigningCatalog(FlakyCatalog):
    """Keeps the keys to itself, and signs with AWS's library. Some requests meet an outage."""

    signatures = 0

    def respond(self, path: str, authorization: str, body: bytes) -> tuple[int, object]:
        if path != "/v1/sign" or authorization != "Bearer reader":
            return super().respond(path, authorization, body)
        self.signatures += 1
        if self.signatures in (1, 5):
            return 503, {}

        wanted = json.loads(body)
        headers = {name: value for name, [value] in wanted["headers"].items()}
        headers["X-Amz-Content-SHA256"] = "UNSIGNED-PAYLOAD"
        request = AWSRequest(wanted["method"], wanted["uri"], headers)
        SigV4Auth(Credentials(ACCESS_KEY, SECRET_KEY), "s3", wanted["region"]).add_auth(request)
        signed = {name: [value] for name, value in request.headers.items()}
        return 200, {"uri": request.url, "headers": signed}

    def load_table(self, name: str) -> StaticTable:
        if not self.metadata:
            raise NoSuchTableError(name)
        keys: Settings = {"s3.access-key-id": ACCESS_KEY, "s3.secret-access-key": SECRET_KEY}
        files = load_file_io(self.vended | keys, self.location)
        return StaticTable((name,), self.metadata, "", files, NoopCatalog("reader"))


def a_catalog_signs_the_requests_to_its_bucket_if_asked(stage: Stage) -> None:
    with seaweedfs(stage.folder / "signed-s3") as s3:
        properties = {
            "s3.endpoint": f"http://127.0.0.1:{s3.port}",
            "s3.region": "us-east-1",
            "s3.remote-signing-enabled": "true",
            "s3.signer.endpoint": "v1/sign",
        }
        server = SigningCatalog("s3://data/remote", properties)
        login = {"iceberg.catalog.token": "reader"}
        choice = {"iceberg.catalog.s3.remote-signing-enabled": "true"}
        check_appends(stage, "remote", server, ["--catalog", server.url], login | choice)
        stage.worker.delete("iceberg-remote")
        assert server.signatures > 0

        # A worker without a login takes the offer.
        server = SigningCatalog("s3://data/accepted", properties)
        check_appends(stage, "accepted", server, ["--catalog", server.url], login)
        stage.worker.delete("iceberg-accepted")
        assert server.signatures > 0

        # The offer alone does not replace the worker's login.
        keys = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}
        with mock.patch.dict(os.environ, keys):
            stage.worker.restart()
        server = SigningCatalog("s3://data/offered", properties)
        check_appends(stage, "offered", server, ["--catalog", server.url], login)
        stage.worker.delete("iceberg-offered")
        assert server.signatures == 0
        stage.worker.restart()


def files_of_another_format_are_left_to_apaches_sink(stage: Stage) -> None:
    folder = stage.folder / "java"
    sink = {
        "connector.class": "org.apache.iceberg.connect.IcebergSinkConnector",
        "topics": "forwarded",
        "iceberg.catalog.type": "hadoop",
        "iceberg.catalog.warehouse": f"file://{folder}",
        "iceberg.tables": "db.forwarded",
        "iceberg.tables.auto-create-enabled": "true",
        "iceberg.tables.write-props.write.format.default": "avro",
    }
    stage.produce("forwarded", [{"id": 1}])
    with standalone(stage, folder, [*JAVA, *MAIN], []):
        url = (folder / "0.properties").read_text().split("listeners=")[1].split()[0]
        until("Java worker", lambda: http("GET", f"{url}/connectors")[0] == 200)
        with Worker(stage.folder / "front", {"mainstem.java.worker.url": url}) as worker:
            upserts = sink | {"iceberg.tables.upsert-mode-enabled": "true"}
            assert b"the sink writes Parquet" in worker.validate(upserts)
            worker.create("forwarded", sink)
            until("file", lambda: list(folder.glob("db/forwarded/data/*.avro")))
