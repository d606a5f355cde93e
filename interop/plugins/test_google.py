"""Google's storage, as a stand-in that unpacks objects and demands a token."""

import gzip
import json

from aws import Aws, error
from stand_in import Request, Response
from workers import PLAIN_JSON, Worker

from suitekit.servers import Dev
from suitekit.waiting import until, until_matches

VARIABLES = {"NO_GCE_CHECK": "true"}


class Google(Aws):
    """Its XML API is that of S3."""

    token = ""

    def respond(self, request: Request) -> Response:
        if self.token and request.headers["Authorization"] != f"Bearer {self.token}":
            return error(403, "AccessDenied")

        must_be_new = request.headers["x-goog-if-generation-match"] == "0"
        if must_be_new and request.path.removeprefix("/lake/") in self.objects:
            return error(412, "PreconditionFailed")

        status, content = super().respond(request)
        return status, content if self.obeys_range(request) else gzip.decompress(content)

    def is_packed(self, request: Request) -> bool:
        return request.path.endswith("packed.json")

    def obeys_range(self, request: Request) -> bool:
        return not self.is_packed(request) or request.headers["Accept-Encoding"] == "gzip"

    def headers_for(self, request: Request) -> dict[str, str]:
        if not self.is_packed(request):
            return {}
        sent = {"Content-Encoding": "gzip"} if self.obeys_range(request) else {}
        return sent | {"x-goog-stored-content-encoding": "gzip"}


def test_an_object_that_google_would_unpack_is_read(dev: Dev) -> None:
    google = Google()
    dev.produce("unpacked", ['{"n":0}'])
    google.objects["in/packed.json"] = gzip.compress(b'{"n":1}\n')
    config = PLAIN_JSON | {
        "connector.class": "GcsSourceConnector",
        "format.class": "JsonFormat",
        "mode": "GENERIC",
        "topic.regex.list": "unpacked:.*",
        "topics.dir": "in",
        "gcs.bucket.name": "lake",
        "gcs.endpoint": google.url,
    }

    worker = Worker(dev.addresses["kafka"], {"offset.storage.file.filename": "offsets"})
    worker.variables |= VARIABLES
    with worker:
        worker.create("unpacked", config)
        dev.query("CREATE SOURCE unpacked (n int) FROM KAFKA (topic = 'unpacked')")
        until_matches(lambda: dev.query("SELECT n + 41 FROM unpacked"), "42")


def test_an_iceberg_table_is_written_with_an_access_token(dev: Dev) -> None:
    google = Google()
    google.token = "vended"
    dev.produce("vended", [json.dumps({"id": 1})])
    config = PLAIN_JSON | {
        "connector.class": "IcebergSinkConnector",
        "topics": "vended",
        "iceberg.control.commit.interval-ms": "100",
        "iceberg.tables": "db.vended",
        "iceberg.tables.auto-create-enabled": "true",
        "iceberg.catalog.type": "hadoop",
        "iceberg.catalog.warehouse": "gs://lake/tables",
        "iceberg.catalog.gcs.service.host": google.url,
        "iceberg.catalog.gcs.oauth2.token": "vended",
    }

    worker = Worker(dev.addresses["kafka"], {"offset.storage.file.filename": "offsets"})
    worker.variables |= VARIABLES
    with worker:
        worker.create("vended", config)
        until("a data file", lambda: any(it.endswith(".parquet") for it in list(google.objects)))
