"""The suite `buckets`: logins, proxies and the stores of three clouds. It prints one line of JSON for each check.

Usage: clouds.py buckets FOLDER [PART OF A NAME]

Moto judges the signatures and roles of AWS, and Azurite is Azure. Google's XML API is that of S3 with other headers, so Moto serves it too.
Each worker has an environment of its own, in which every login service is a stand-in on loopback.
"""

import base64
import contextlib
import datetime
import json
import logging
import os
import sys
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from unittest import mock

import boto3
from azure.storage.blob import BlobServiceClient, generate_container_sas
from moto import settings as moto_settings
from moto.server import DomainDispatcherApplication, create_backend_app
from run import check
from servers import Proxy, Settings, Worker
from topics import consume, create, produce
from werkzeug import Request, Response
from werkzeug.serving import make_server

from suitekit.ports import free_ports
from suitekit.processes import running
from suitekit.waiting import until
from suitekit.web import http

FOLDER = Path(sys.argv[2])
BYTES = {
    "format.class": "ByteArrayFormat",
    "value.converter": "org.apache.kafka.connect.converters.ByteArrayConverter",
}
GOOGLE_TOKEN, POD_TOKEN = "token-of-google", "token-of-the-pod"


def serve(application: Callable[..., Any], tls: str | None = None) -> str:
    server = make_server("127.0.0.1", 0, application, threaded=True, ssl_context=tls)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"127.0.0.1:{server.port}"


def after(seconds: int) -> str:
    return f"{datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=seconds):%Y-%m-%dT%H:%M:%SZ}"


def policy(**statement: object) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **statement}]})


def sts_response(keys: Settings) -> str:
    xml = "".join(f"<{name}>{value}</{name}>" for name, value in keys.items())
    action = "AssumeRoleWithWebIdentity"
    for element in ("Credentials", f"{action}Result", f"{action}Response"):
        xml = f"<{element}>{xml}</{element}>"
    return xml


class Clouds:
    """A bucket that only a role may use, a user who may only assume that role, and the services that issue credentials."""

    def __init__(self) -> None:
        self.aws = "http://" + serve(DomainDispatcherApplication(create_backend_app))
        self.storage = create_backend_app("s3")
        self.host = serve(Request.application(self.respond))
        self.url = f"http://{self.host}"
        self.lifetime_s, self.is_down = 3600, False
        iam = self.client("iam")
        trust = policy(Action="sts:AssumeRole", Principal={"AWS": "*"})
        self.role = iam.create_role(RoleName="writer", AssumeRolePolicyDocument=trust)["Role"][
            "Arn"
        ]
        iam.put_role_policy(
            RoleName="writer",
            PolicyName="p",
            PolicyDocument=policy(Action="s3:*", Resource="*"),
        )
        iam.create_user(UserName="caller")
        iam.put_user_policy(
            UserName="caller",
            PolicyName="p",
            PolicyDocument=policy(Action="sts:*", Resource="*"),
        )
        self.user = iam.create_access_key(UserName="caller")["AccessKey"]
        self.session = self.client("sts").assume_role(RoleArn=self.role, RoleSessionName="machine")[
            "Credentials"
        ]
        self.s3 = self.client(
            "s3",
            *(self.session[it] for it in ("AccessKeyId", "SecretAccessKey", "SessionToken")),
        )
        self.s3.create_bucket(Bucket="data")
        self.s3.put_bucket_policy(
            Bucket="data", Policy=policy(Action="s3:*", Principal="*", Resource="*")
        )
        self.s3_sink = {
            "connector.class": "S3SinkConnector",
            "s3.bucket.name": "data",
            "store.url": self.aws,
        }
        self.gcs_sink = {
            "connector.class": "GcsSinkConnector",
            "gcs.bucket.name": "data",
            "store.url": self.url,
        }

    def client(
        self,
        service: str,
        key: str = "setup",
        secret: str = "setup",
        token: str | None = None,
    ) -> Any:
        return boto3.Session(key, secret, token, "us-east-1").client(service, endpoint_url=self.aws)

    def read(self, key: str) -> bytes | None:
        with contextlib.suppress(self.s3.exceptions.NoSuchKey):
            return self.s3.get_object(Bucket="data", Key=key)["Body"].read()
        return None

    def respond(self, request: Request) -> Callable[..., Any]:
        if self.is_down:
            return Response("try later", 503)
        if (
            request.path.startswith("/data")
            and request.headers.get("Authorization") == f"Bearer {GOOGLE_TOKEN}"
        ):
            if source := request.headers.get("x-goog-copy-source"):
                request.environ["HTTP_X_AMZ_COPY_SOURCE"] = source
            if request.headers.get("x-goog-if-generation-match") == "0":
                request.environ["HTTP_IF_NONE_MATCH"] = "*"
            return self.storage
        is_allowed, body = self.login(request)
        return (
            Response(body if isinstance(body, str) else json.dumps(body))
            if is_allowed
            else Response("refused", 401)
        )

    def login(self, request: Request) -> tuple[bool, object]:
        header, form = request.headers.get, request.form.get
        keys = self.session | {
            "Token": self.session["SessionToken"],
            "Expiration": after(self.lifetime_s),
        }
        lasting_keys = {name: self.user[name] for name in ("AccessKeyId", "SecretAccessKey")}
        lasting_keys["Expiration"] = keys["Expiration"]
        token = {"access_token": GOOGLE_TOKEN, "expires_in": self.lifetime_s}
        has_session = header("X-aws-ec2-metadata-token") == "session"
        return {
            "/latest/api/token": (request.method == "PUT", "session"),
            "/latest/meta-data/iam/security-credentials/": (has_session, "writer"),
            "/latest/meta-data/iam/security-credentials/writer": (has_session, keys),
            # A service of version 1, which refuses sessions, and whose keys need no token.
            "/plain/latest/meta-data/iam/security-credentials/": (True, "user"),
            "/plain/latest/meta-data/iam/security-credentials/user": (True, lasting_keys),
            "/container": (header("Authorization") == POD_TOKEN, keys),
            "/sts": (form("WebIdentityToken") == POD_TOKEN, sts_response(keys)),
            "/computeMetadata/v1/instance/service-accounts/default/token": (
                header("Metadata-Flavor") == "Google",
                token,
            ),
            "/refresh": (form("refresh_token") == "r", token),
            "/exchange": (
                form("subject_token") == POD_TOKEN,
                token | {"access_token": "federated"},
            ),
            "/impersonate": (
                header("Authorization") == "Bearer federated",
                {"accessToken": GOOGLE_TOKEN, "expireTime": after(3600)},
            ),
            "/shop.json": (header("Authorization") == f"Bearer {GOOGLE_TOKEN}", {}),
        }.get(request.path, (False, ""))

    @contextlib.contextmanager
    def worker(self, **variables: str) -> Iterator[Worker]:
        own = {it: os.environ[it] for it in ("BOOTSTRAP", "MAINSTEM_BINARY")} | {
            "HOME": str(FOLDER)
        }
        own |= {
            "AWS_ENDPOINT_URL_STS": self.aws,
            "AWS_EC2_METADATA_SERVICE_ENDPOINT": f"{self.url}/none",
        }
        own |= {
            "GCE_METADATA_HOST": f"{self.host}/none",
            "IDENTITY_ENDPOINT": f"{self.url}/none",
        }
        with mock.patch.dict(os.environ, own | variables, clear=True):
            worker = Worker(FOLDER / "worker", {})
        with worker:
            yield worker


def file(name: str, text: str) -> str:
    (FOLDER / name).write_text(text)
    return str(FOLDER / name)


def key_of(topic: str, offset: int) -> str:
    return f"{topic}/{topic}/partition=0/{topic}+0+{offset:010}.bin"


def writes(
    worker: Worker,
    topic: str,
    sink: Settings,
    read: Callable[[str], bytes | None],
    values: list[bytes],
) -> None:
    create(topic)
    produce(topic, values)
    worker.create(
        topic,
        sink | BYTES | {"topics": topic, "topics.dir": topic, "flush.size": str(len(values))},
    )
    until(f"file of {topic}", lambda: read(key_of(topic, 0)), 60)
    assert read(key_of(topic, 0)) == b"".join(it + b"\n" for it in values)


def round_trip(
    worker: Worker, topic: str, sink: Settings, read: Callable[[str], bytes | None]
) -> None:
    """The file has two parts."""
    values = [str(it).encode() * 700_000 for it in range(9)]
    writes(
        worker,
        topic,
        sink | {"gcs.part.size" if topic == "gcs" else "azblob.block.size": "5242880"},
        read,
        values,
    )
    worker.delete(topic)
    source = {
        "connector.class": sink["connector.class"].replace("Sink", "Source"),
        "topics.dir": topic,
    }
    worker.create(f"{topic}-back", sink | BYTES | source)
    assert [it.value() for it in consume(topic, 18)] == values * 2


def errors(worker: Worker, config: Settings) -> str:
    results = json.loads(worker.validate(config | {"topics": "t"}))["configs"]
    return " ".join(error for it in results for error in it["value"]["errors"])


def sink_errors(worker: Worker, sink: Settings) -> str:
    return errors(worker, sink | BYTES | {"flush.size": "1"})


def each_source_of_the_default_chain_of_aws(clouds: Clouds) -> None:
    token = file("token", POD_TOKEN + "\n")
    profiles = f"[default]\nrole_arn={clouds.role}\nsource_profile=a\n[profile a]\n"
    profiles += "aws_access_key_id={AccessKeyId}\naws_secret_access_key={SecretAccessKey}".format(
        **clouds.user
    )
    cases = {
        "profile": {"AWS_CONFIG_FILE": file("config", profiles)},
        "pod": {
            "AWS_WEB_IDENTITY_TOKEN_FILE": token,
            "AWS_ROLE_ARN": clouds.role,
            "AWS_ENDPOINT_URL_STS": f"{clouds.url}/sts",
        },
        "container": {
            "AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{clouds.url}/container",
            "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": token,
        },
        "machine": {"AWS_EC2_METADATA_SERVICE_ENDPOINT": clouds.url},
    }
    for name, variables in cases.items():
        with clouds.worker(**variables) as worker:
            assert sink_errors(worker, clouds.s3_sink) == "", name
    with clouds.worker(AWS_EC2_METADATA_SERVICE_ENDPOINT=f"{clouds.url}/plain") as worker:
        # The login succeeds, but only the role may use the bucket.
        assert "AccessDenied" in sink_errors(worker, clouds.s3_sink)
    with clouds.worker() as worker:
        assert "the machine gives no role" in sink_errors(worker, clouds.s3_sink)


def a_role_is_assumed_through_a_proxy(clouds: Clouds) -> None:
    sink = clouds.s3_sink | {
        "aws.access.key.id": clouds.user["AccessKeyId"],
        "aws.secret.access.key": clouds.user["SecretAccessKey"],
    }
    with clouds.worker() as worker, Proxy(int(clouds.aws.split(":")[2])) as proxy:
        assert "AccessDenied" in sink_errors(worker, sink)
        # The stand-in at these addresses refuses both, and the proxy leads to Moto.
        sink |= {
            "store.url": clouds.url,
            "s3.credentials.provider.sts.endpoint": clouds.url,
            "s3.proxy.url": proxy.url,
        }
        sink |= {
            "s3.credentials.provider.class": "AwsAssumeRoleCredentialsProvider",
            "s3.credentials.provider.sts.role.arn": clouds.role,
        }
        assert sink_errors(worker, sink) == ""
        assert "cannot assume the role" in sink_errors(
            worker, sink | {"aws.secret.access.key": "wrong"}
        )
        proxy.shutdown()


def credentials_are_renewed_after_an_outage(clouds: Clouds) -> None:
    with (
        clouds.worker(AWS_EC2_METADATA_SERVICE_ENDPOINT=clouds.url) as worker,
        mock.patch.object(clouds, "lifetime_s", 0),
    ):
        writes(worker, "renewed", clouds.s3_sink, clouds.read, [b"a"])
        with mock.patch.object(clouds, "is_down", True):
            produce("renewed", [b"b"])
            until(
                "outage",
                lambda: "503" in worker.tasks("renewed")[0].get("waits_for", ""),
                60,
            )
        until("second file", lambda: clouds.read(key_of("renewed", 1)) == b"b\n", 60)


def an_untrusted_certificate_is_named(clouds: Clouds) -> None:
    with clouds.worker(AWS_ACCESS_KEY_ID="a", AWS_SECRET_ACCESS_KEY="b") as worker:
        found = sink_errors(
            worker,
            clouds.s3_sink | {"store.url": "https://" + serve(clouds.storage, "adhoc")},
        )
        assert "invalid peer certificate" in found, found


def each_kind_of_googles_default_credentials(clouds: Clouds) -> None:
    user = {
        "type": "authorized_user",
        "client_id": "i",
        "client_secret": "s",
        "refresh_token": "r",
        "token_uri": f"{clouds.url}/refresh",
    }
    federation = {
        "type": "external_account",
        "audience": "pool",
        "subject_token_type": "urn:ietf:params:oauth:token-type:jwt",
        "token_url": f"{clouds.url}/exchange",
        "credential_source": {"file": file("token", POD_TOKEN), "url": "", "format": {}},
        "service_account_impersonation_url": f"{clouds.url}/impersonate",
    }
    file("application_default_credentials.json", json.dumps(user))
    firebase = {
        "connector.class": "FirebaseSinkConnector",
        "gcp.firebase.database.reference": f"{clouds.url}/shop",
    }
    for variables, expected in [
        ({"GCE_METADATA_HOST": clouds.host}, ""),
        ({"CLOUDSDK_CONFIG": str(FOLDER)}, ""),
        (
            {"GOOGLE_APPLICATION_CREDENTIALS": file("federation", json.dumps(federation))},
            "",
        ),
        (
            {
                "GOOGLE_APPLICATION_CREDENTIALS": "missing",
                "GCE_METADATA_HOST": clouds.host,
            },
            "missing cannot be read",
        ),
        ({}, "the machine gives no service account"),
    ]:
        with clouds.worker(**variables) as worker:
            for found in (
                errors(worker, firebase),
                sink_errors(worker, clouds.gcs_sink),
            ):
                assert expected in found if expected else not found, (variables, found)


def files_go_to_google_and_back(clouds: Clouds) -> None:
    with clouds.worker(GCE_METADATA_HOST=clouds.host) as worker:
        round_trip(worker, "gcs", clouds.gcs_sink, clouds.read)


def files_go_to_azure_and_back(clouds: Clouds) -> None:
    [port], key = free_ports(1), base64.b64encode(b"key of the tests").decode()
    url = f"http://127.0.0.1:{port}/tester"
    command = [
        "env",
        f"AZURITE_ACCOUNTS=tester:{key}",
        os.environ["AZURITE"],
        "--blobHost",
        "127.0.0.1",
        "--blobPort",
        str(port),
    ]
    with (
        running(
            [*command, "--disableTelemetry", "--skipApiVersionCheck"],
            FOLDER / "azurite",
        ),
        clouds.worker() as worker,
    ):
        until("Azurite", lambda: http("GET", url)[0])
        container = BlobServiceClient(
            url, {"account_name": "tester", "account_key": key}
        ).create_container("data")

        def read(name: str) -> bytes | None:
            return (
                container.download_blob(name).readall()
                if container.get_blob_client(name).exists()
                else None
            )

        sink = {
            "connector.class": "AzureBlobStorageSinkConnector",
            "azblob.account.name": "tester",
            "azblob.container.name": "data",
            "store.url": url,
        }
        round_trip(worker, "azure", sink | {"azblob.account.key": key}, read)
        token = generate_container_sas(
            "tester", "data", key, permission="racwdl", expiry=after(3600)
        )
        writes(worker, "signed", sink | {"azblob.sas.token": token}, read, [b"a"])
        produce("signed", [b"b"])
        until("second file", lambda: read(key_of("signed", 1)), 60)
        assert "ContainerNotFound" in sink_errors(
            worker,
            sink | {"azblob.account.key": key, "azblob.container.name": "missing"},
        )
        assert "Authorization" in sink_errors(worker, sink | {"azblob.account.key": "d3Jvbmc="})


def main() -> None:
    logging.getLogger("werkzeug").setLevel(logging.ERROR)
    FOLDER.mkdir(parents=True, exist_ok=True)
    clouds = Clouds()
    with mock.patch.object(moto_settings, "INITIAL_NO_AUTH_ACTION_COUNT", 0):
        check(each_source_of_the_default_chain_of_aws, clouds)
        check(a_role_is_assumed_through_a_proxy, clouds)
    check(credentials_are_renewed_after_an_outage, clouds)
    check(an_untrusted_certificate_is_named, clouds)
    check(each_kind_of_googles_default_credentials, clouds)
    check(files_go_to_google_and_back, clouds)
    check(files_go_to_azure_and_back, clouds)


if __name__ == "__main__":
    main()
