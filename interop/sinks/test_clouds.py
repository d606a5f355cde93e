"""Buckets and catalogs. Moto is S3, Azurite is Azure, and pyiceberg reads the catalogs' tables."""

import json
import os
from collections.abc import Iterator
from pathlib import Path

import boto3
import pytest
from azure.storage.blob import BlobServiceClient
from catalogs import FlakyCatalog
from moto.server import ThreadedMotoServer
from pyiceberg.catalog.rest import RestCatalog
from pyiceberg.table import StaticTable
from sinks import Record, check_totals, replay, results

from suitekit.ports import free_port, is_listening
from suitekit.processes import running
from suitekit.servers import Dev, Server
from suitekit.waiting import until


@pytest.fixture(scope="module")
def endpoint() -> Iterator[str]:
    port = free_port()
    server = ThreadedMotoServer("127.0.0.1", port, verbose=False)
    server.start()
    yield f"http://127.0.0.1:{port}"
    server.stop()


@pytest.mark.parametrize("folder", ["", "a/b/"])
def test_files_in_s3(dev: Dev, name: str, endpoint: str, folder: str) -> None:
    session = boto3.Session("key", "sesame", region_name="us-east-1")
    bucket = session.resource("s3", endpoint_url=endpoint).create_bucket(Bucket=f"lake-{name}")

    def read() -> list[Record]:
        files = bucket.objects.filter(Prefix=f"{folder}{name}/")
        bodies = [it.get()["Body"] for it in files if it.key.endswith(".json")]
        return replay([json.loads(line) for body in bodies for line in body.iter_lines()])

    into = f"""FILES (url = 's3://{bucket.name}/{folder}', interval_ms = 100,
        "store.url" = '{endpoint}', "s3.region" = 'us-east-1',
        "aws.access.key.id" = 'key', "aws.secret.access.key" = 'sesame')"""
    check_totals(dev, name, into, read)


def test_files_in_azure(dev: Dev, name: str, tmp_path: Path) -> None:
    port, key = free_port(), "c2VzYW1l"
    url = f"http://127.0.0.1:{port}/tester"
    command = ["env", f"AZURITE_ACCOUNTS=tester:{key}", os.environ["AZURITE"], "--disableTelemetry"]
    command += ["--blobHost", "127.0.0.1", "--blobPort", str(port), "--skipApiVersionCheck"]

    def read() -> list[Record]:
        files = container.list_blob_names(name_starts_with=f"a/{name}/")
        bodies = [container.download_blob(it).readall() for it in files if it.endswith(".json")]
        return replay([json.loads(line) for body in bodies for line in body.splitlines()])

    with running(command, tmp_path):
        until("Azurite listens", lambda: is_listening(port))
        client = BlobServiceClient(url, {"account_name": "tester", "account_key": key})
        container = client.create_container("lake")
        into = f"""FILES (url = 'az://lake/a', interval_ms = 100, "store.url" = '{url}',
            "azblob.account.name" = 'tester', "azblob.account.key" = '{key}')"""
        check_totals(dev, name, into, read)


def test_a_rest_catalog_that_loses_responses(dev: Dev, name: str, tmp_path: Path) -> None:
    catalog = FlakyCatalog(f"file://{tmp_path}")
    reader = RestCatalog("reader", uri=catalog.url, token="reader")

    def read() -> list[Record]:
        return reader.load_table(f"public.{name}").scan().to_arrow().to_pylist()

    login = """"iceberg.catalog.credential" = 'sink:sesame'"""
    check_totals(dev, name, f"ICEBERG (url = '{catalog.url}', {login}, interval_ms = 100)", read)
    assert results(dev, name) == {name: "equal"}


def test_a_jdbc_catalog(dev: Dev, postgres: Server, name: str, tmp_path: Path) -> None:
    def read() -> list[Record]:
        [(location,)] = postgres.query("SELECT metadata_location FROM iceberg_tables")
        return StaticTable.from_metadata(location).scan().to_arrow().to_pylist()

    catalog = f"catalog = 'jdbc', url = 'jdbc:{postgres.url}', warehouse = '{tmp_path}'"
    check_totals(dev, name, f"ICEBERG ({catalog}, interval_ms = 100)", read)
    assert results(dev, name) == {name: "equal"}
