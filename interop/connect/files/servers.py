"""The servers of the suites for files: workers, S3, HDFS and Firestore's emulator. All listen on loopback, and S3 always has keys."""

import base64
import contextlib
import json
import os
import select
import socket
import socketserver
import threading
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, Self

from suitekit.ports import free_port, free_ports
from suitekit.processes import peak_memory_mib, running
from suitekit.services import HttpService, write_settings
from suitekit.waiting import until
from suitekit.web import http

Settings = dict[str, str]
ACCESS_KEY, SECRET_KEY = "tester", "secret-of-the-tests"
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m"]


class Worker(HttpService):
    """It starts at once, and is killed at the end of a `with` block."""

    def __init__(self, folder: Path, settings: Settings) -> None:
        self.folder, self.url = folder, f"http://127.0.0.1:{free_port()}"
        common = {
            "bootstrap.servers": os.environ["BOOTSTRAP"],
            "listeners": self.url,
            "offset.flush.interval.ms": "500",
            "key.converter": "org.apache.kafka.connect.storage.StringConverter",
            "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        }
        write_settings(folder / "worker.properties", common | settings)

        command = [os.environ["MAINSTEM_BINARY"], "connect", "run", "worker.properties"]
        variables = os.environ | {"XDG_DATA_HOME": str(folder.resolve())}
        super().__init__(f"{self.url}/health", command, folder / "log", cwd=folder, env=variables)
        self.start()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def validate(self, config: Settings) -> bytes:
        url = f"{self.url}/connector-plugins/{config['connector.class']}/config/validate"
        return http("PUT", url, json.dumps(config | {"name": "validated"}).encode())[1]

    def create(self, name: str, config: Settings) -> None:
        def is_created() -> bool:
            status, body = http(
                "PUT", f"{self.url}/connectors/{name}/config", json.dumps(config).encode()
            )
            assert status in (200, 201, 409), body
            return status != 409

        until(f"connector {name}", is_created)

    def delete(self, name: str) -> None:
        assert http("DELETE", f"{self.url}/connectors/{name}")[0] == 204

    def tasks(self, name: str) -> list[dict[str, Any]]:
        return json.loads(http("GET", f"{self.url}/connectors/{name}/status")[1]).get("tasks", [])

    def peak_memory_mib(self) -> int:
        return int(peak_memory_mib(self.process.pid))


class Folder:
    """A store, with the settings that reach it. Its files are read and written by other people's clients."""

    name = "folder"

    def __init__(self, root: Path) -> None:
        self.root = root
        self.uri = f"file://{root}"
        self.source: Settings = {}
        self.sink = {
            "connector.class": "io.confluent.connect.hdfs.HdfsSinkConnector",
            "store.url": self.uri,
        }
        self.restore = self.sink | {
            "connector.class": "Hdfs2SourceConnector",
            "hdfs.poll.interval.ms": "200",
        }

    def put(self, path: str, content: bytes) -> None:
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / "draft").write_bytes(content)
        (self.root / "draft").rename(self.root / path)

    def get(self, path: str) -> bytes:
        return (self.root / path).read_bytes()

    def paths(self, folder: str) -> list[str]:
        return sorted(
            str(it.relative_to(self.root)) for it in (self.root / folder).rglob("*") if it.is_file()
        )


class S3(Folder):
    name = "s3"

    def __init__(self, port: int) -> None:
        import boto3

        self.port, self.uri = port, "s3a://data"
        url = f"http://127.0.0.1:{port}"
        self.client = boto3.client(
            "s3",
            "us-east-1",
            endpoint_url=url,
            aws_access_key_id=ACCESS_KEY,
            aws_secret_access_key=SECRET_KEY,
        )
        self.source = {
            "policy.fs.fs.s3a.endpoint": url,
            "policy.fs.fs.s3a.access.key": ACCESS_KEY,
            "policy.fs.fs.s3a.secret.key": SECRET_KEY,
        }
        self.sink = {
            "connector.class": "io.confluent.connect.s3.S3SinkConnector",
            "s3.bucket.name": "data",
            "store.url": url,
            "aws.access.key.id": ACCESS_KEY,
            "aws.secret.access.key": SECRET_KEY,
        }
        self.restore = self.sink | {
            "connector.class": "S3SourceConnector",
            "s3.poll.interval.ms": "200",
        }

    def put(self, path: str, content: bytes) -> None:
        self.client.put_object(Bucket="data", Key=path, Body=content)

    def get(self, path: str) -> bytes:
        return self.client.get_object(Bucket="data", Key=path)["Body"].read()

    def paths(self, folder: str) -> list[str]:
        pages = self.client.get_paginator("list_objects_v2").paginate(
            Bucket="data", Prefix=f"{folder}/"
        )
        return sorted(it["Key"] for page in pages for it in page.get("Contents", []))


@contextlib.contextmanager
def seaweedfs(folder: Path, catalog_port: int = 0) -> Iterator[S3]:
    folder.mkdir(parents=True)
    credentials = [{"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}]
    identity = {
        "name": "tester",
        "credentials": credentials,
        "actions": ["Admin", "Read", "Write", "List"],
    }
    writer = {
        "name": "writer",
        "credentials": [{"accessKey": "writer", "secretKey": SECRET_KEY}],
        "actions": ["Write"],
    }
    (folder / "keys.json").write_text(json.dumps({"identities": [identity, writer]}))
    names = [
        f"{part}.port{kind}"
        for part in ("s3", "master", "volume", "filer")
        for kind in ("", ".grpc")
    ]
    ports = free_ports(len(names))
    command = [
        os.environ["SEAWEEDFS"],
        "server",
        "-dir=.",
        "-ip=127.0.0.1",
        "-s3",
        "-s3.config=keys.json",
    ]
    command += [
        f"-s3.port.iceberg={catalog_port}",
        "-master.volumeSizeLimitMB=1024",
        "-volume.max=50",
        "-master.telemetry=false",
    ]
    with running(
        command + [f"-{name}={port}" for name, port in zip(names, ports, strict=True)], folder
    ):
        until("S3", lambda: http("GET", f"http://127.0.0.1:{ports[0]}")[0])
        store = S3(ports[0])
        store.client.create_bucket(Bucket="data")
        store.put("ready", b"ready")
        yield store


class Hdfs(Folder):
    name = "hdfs"

    def __init__(self, port: int, http_port: int, key_provider: str) -> None:
        self.uri, self.http_port, self.key_provider = (
            f"hdfs://127.0.0.1:{port}",
            http_port,
            key_provider,
        )
        self.source = {}
        self.sink = {
            "connector.class": "io.confluent.connect.hdfs3.Hdfs3SinkConnector",
            "store.url": self.uri,
        }
        self.restore = self.sink | {
            "connector.class": "Hdfs3SourceConnector",
            "hdfs.poll.interval.ms": "200",
        }

    def call(
        self, method: str, path: str, operation: str, body: bytes | None = None
    ) -> tuple[int, bytes]:
        user = Path("/proc/self").owner()
        path = urllib.parse.quote(path)
        return http(
            method,
            f"http://127.0.0.1:{self.http_port}/webhdfs/v1/{path}?user.name={user}&op={operation}",
            body,
        )

    def put(self, path: str, content: bytes) -> None:
        """Writes under the name that `hdfs dfs -put` uses, and renames."""
        _, answer = self.call("PUT", f"{path}._COPYING_", "CREATE&noredirect=true")
        assert http("PUT", json.loads(answer)["Location"], content)[0] == 201
        assert (
            self.call(
                "PUT", f"{path}._COPYING_", f"RENAME&destination=/{urllib.parse.quote(path)}"
            )[0]
            == 200
        )

    def get(self, path: str) -> bytes:
        return self.call("GET", path, "OPEN")[1]

    def paths(self, folder: str) -> list[str]:
        status, answer = self.call("GET", folder, "LISTSTATUS")
        found = []
        for child in json.loads(answer)["FileStatuses"]["FileStatus"] if status == 200 else []:
            path = f"{folder}/{child['pathSuffix']}"
            found += self.paths(path) if child["type"] == "DIRECTORY" else [path]
        return sorted(found)


class KeyServer(BaseHTTPRequestHandler):
    """Stands in for Hadoop's KMS, with one key for all files."""

    def do_GET(self) -> None:
        def key(version: str, byte: bytes) -> Settings:
            return {
                "name": "key",
                "versionName": version,
                "material": base64.urlsafe_b64encode(byte * 16).decode().rstrip("="),
            }

        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        answer: object = {
            "name": "key",
            "cipher": "AES/CTR/NoPadding",
            "length": 128,
            "created": 2**40,
            "versions": 1,
        }
        if "eek_op=generate" in self.path:
            answer = [
                {"versionName": "key@0", "iv": "A" * 22, "encryptedKeyVersion": key("EEK", b"e")}
            ] * 100
        elif "eek_op=decrypt" in self.path:
            answer = key("EK", b"\xfb")
        self.send_response_only(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())

    do_POST = do_OPTIONS = do_GET


@contextlib.contextmanager
def mini_dfs(folder: Path) -> Iterator[Hdfs]:
    port, http_port = free_ports(2)
    command = [*JAVA, f"-Dtest.build.data={folder}", "-cp", os.environ["HADOOP_CLASSES"]]
    command += [
        "org.apache.hadoop.test.MiniDFSClusterManager",
        "-format",
        "-writeDetails",
        "details.json",
    ]
    keys = ThreadingHTTPServer(("127.0.0.1", 0), KeyServer)
    threading.Thread(target=keys.serve_forever, daemon=True).start()
    key_provider = f"kms://http@127.0.0.1:{keys.server_port}/kms"
    command += ["-D", f"hadoop.security.key.provider.path={key_provider}"]
    with running([*command, "-nnport", str(port), "-httpport", str(http_port)], folder):
        until("HDFS", (folder / "details.json").exists)
        yield Hdfs(port, http_port, key_provider)


@contextlib.contextmanager
def firestore(folder: Path) -> Iterator[str]:
    [port] = free_ports(1)
    main = "com.google.cloud.datastore.emulator.firestore.CloudFirestore"
    with running(
        [
            *JAVA,
            "-cp",
            os.environ["FIRESTORE_EMULATOR_JAR"],
            main,
            "--host=127.0.0.1",
            f"--port={port}",
        ],
        folder,
    ):
        until("Firestore's emulator", lambda: http("GET", f"http://127.0.0.1:{port}")[0])
        yield f"127.0.0.1:{port}"


class Proxy(socketserver.ThreadingTCPServer):
    """Stands before an HTTP server, and answers 503 in its place while `is_down`. It passes nothing while `is_silent`."""

    daemon_threads = True

    def __init__(self, port: int) -> None:
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self.port, self.is_down, self.is_silent, self.refused = port, False, False, 0
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, request: socket.socket, client_address: object) -> None:
        with (
            contextlib.suppress(OSError),
            socket.create_connection(("127.0.0.1", self.port)) as server,
        ):
            while True:
                sender = select.select([request, server], [], [])[0][0]
                if not (data := sender.recv(1 << 16)):
                    return
                until("end of the silence", lambda: not self.is_silent)
                if self.is_down:
                    self.refused += 1
                    request.sendall(
                        b"HTTP/1.1 503 Slow Down\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"
                    )
                    return
                (server if sender is request else request).sendall(data)
