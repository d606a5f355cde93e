"""Logins, regions and endpoints beside botocore, and the buckets that refuse plain writes.

Every address of AWS is that of a stand-in, also as the proxy for any other request.
"""

import base64
import json
import os
import socket
from unittest import mock

import botocore.session
import pytest
from aws import Aws, scope_of
from workers import PLAIN_JSON, Settings, Worker, group

from suitekit.msk import receive_token
from suitekit.servers import Dev
from suitekit.waiting import until, until_matches

OFFSET_FILE = "offset.storage.file.filename"
ROLE = "arn:aws:iam::123456789012:role"
KEYS = {"AWS_ACCESS_KEY_ID": "variable", "AWS_SECRET_ACCESS_KEY": "s"}
POD = {"AWS_WEB_IDENTITY_TOKEN_FILE": "{home}/token", "AWS_ROLE_ARN": f"{ROLE}/pod"}
CONTAINER = {"AWS_CONTAINER_CREDENTIALS_FULL_URI": "{url}/container"}
MACHINE = {"AWS_EC2_METADATA_DISABLED": "false"}
ENDPOINT = {"AWS_ENDPOINT_URL": "{url}"}
FILE_KEYS = "aws_access_key_id=file\naws_secret_access_key=s\n"
ASSUMED = f"role_arn={ROLE}/writer\nsource_profile=base\n[profile base]\n{FILE_KEYS}"
SINK = PLAIN_JSON | {
    "connector.class": "S3Sink",
    "topics": "visits",
    "s3.bucket.name": "lake",
    "format.class": "JsonFormat",
    "flush.size": "1",
}
ICEBERG = PLAIN_JSON | {
    "connector.class": "IcebergSinkConnector",
    "topics": "visits",
    "iceberg.control.commit.interval-ms": "100",
    "iceberg.tables": "db.visits",
    "iceberg.tables.auto-create-enabled": "true",
    "iceberg.catalog.warehouse": "s3://lake/tables",
}


@pytest.fixture(scope="module")
def kafka(dev: Dev) -> str:
    dev.produce("visits", ['{"id":1}'])
    return dev.addresses["kafka"]


def machine(kafka: str, aws: Aws, variables: Settings, profile: str = "") -> Worker:
    """Returns a worker whose default profile has this text."""
    worker = Worker(kafka, {OFFSET_FILE: "offsets"})
    places = {"url": aws.url, "home": worker.home}
    worker.variables |= {name: value.format(**places) for name, value in variables.items()}
    worker.variables |= {
        "AWS_EC2_METADATA_SERVICE_ENDPOINT": aws.url,
        "HTTPS_PROXY": aws.url,
        "NO_PROXY": "127.0.0.1",
    }
    (worker.home / "token").write_text("token")
    (worker.home / ".aws").mkdir()
    (worker.home / ".aws/config").write_text(f"[default]\n{profile.format(**places)}")
    return worker


def key_of_botocore(worker: Worker) -> str:
    with mock.patch.dict(os.environ, worker.variables, AWS_DEFAULT_REGION="us-west-2", clear=True):
        return botocore.session.Session().get_credentials().access_key


def key_of_sink(worker: Worker, aws: Aws) -> str:
    with worker:
        worker.create(f"sink-{worker.port}", SINK)
        return scope_of(until("a request", aws.bucket_requests)[0])[0]


@pytest.mark.parametrize(
    ("expected", "variables", "profile"),
    [
        ("variable", KEYS | POD | CONTAINER | MACHINE, FILE_KEYS),
        ("file", CONTAINER | MACHINE, FILE_KEYS),
        ("writer-by-file", CONTAINER, ASSUMED),
        ("pod", POD | CONTAINER | MACHINE, ""),
        ("container", CONTAINER | MACHINE, ""),
        ("machine", MACHINE, ""),
    ],
    ids=["variable", "file", "role", "pod", "container", "machine"],
)
def test_the_login_is_botocores(
    kafka: str, expected: str, variables: Settings, profile: str
) -> None:
    aws = Aws()
    worker = machine(kafka, aws, variables | ENDPOINT, profile)
    assert key_of_sink(worker, aws) == key_of_botocore(worker) == expected
    assert "two logins" not in worker.log.read_text()


@pytest.mark.parametrize(
    ("variables", "profile"), [(POD, FILE_KEYS), ({}, FILE_KEYS + ASSUMED)], ids=["pod", "role"]
)
def test_another_choice_than_botocores_gets_a_warning(
    kafka: str, variables: Settings, profile: str
) -> None:
    aws = Aws()
    worker = machine(kafka, aws, variables | ENDPOINT, profile)
    assert key_of_sink(worker, aws) == "file" != key_of_botocore(worker)
    assert "two logins" in worker.log.read_text()


@pytest.mark.parametrize(
    ("variables", "profile"),
    [
        ({"AWS_ENDPOINT_URL_S3": "{url}", "AWS_ENDPOINT_URL": "{url}/wrong"}, ""),
        ({"AWS_DEFAULT_REGION": "sa-east-1"}, "endpoint_url={url}"),
        ({}, "endpoint_url={url}/wrong\nservices=a\n[services a]\ns3 =\n  endpoint_url = {url}"),
    ],
    ids=["variable", "profile", "services"],
)
def test_endpoint_and_region_are_botocores(kafka: str, variables: Settings, profile: str) -> None:
    aws = Aws()
    aws.has_object_lock = True
    with machine(kafka, aws, KEYS | variables, f"region=eu-north-1\n{profile}") as worker:
        worker.create(f"sink-{worker.port}", ICEBERG | {"iceberg.catalog.type": "hadoop"})
        until("a data file", lambda: any(name.endswith(".parquet") for name in list(aws.objects)))

    with mock.patch.dict(os.environ, worker.variables, clear=True):
        judge = botocore.session.Session().create_client("s3").meta
    assert (aws.url, scope_of(aws.requests[0])[2]) == (judge.endpoint_url, judge.region_name)


@pytest.mark.parametrize("has_offset_file", [True, False])
def test_defaults_are_the_same_in_a_check_and_after_a_restart(
    dev: Dev, kafka: str, has_offset_file: bool
) -> None:
    aws = Aws()
    worker = machine(kafka, aws, KEYS, "region=eu-north-1")
    if not has_offset_file:
        del worker.settings[OFFSET_FILE]

    name = f"sink-{worker.port}"
    catalog = {"iceberg.catalog.type": "hadoop", "iceberg.catalog.s3.endpoint": aws.url}
    config = ICEBERG | catalog | {"name": name, "topics": name}
    file = worker.home / "sink.json"
    file.write_text(json.dumps(config))

    for count in (1, 2):
        dev.produce(name, ['{"id":1}'])
        with worker:
            worker.command("validate", file)
            worker.create(name, config)
            until_matches(lambda: sum("/snap-" in key for key in list(aws.objects)), count)
    assert {scope_of(request)[2] for request in aws.requests} == {"eu-north-1"}


def test_glue_gets_the_region_and_its_throttling_is_an_outage(kafka: str) -> None:
    aws = Aws()
    with machine(kafka, aws, KEYS | ENDPOINT, "region=eu-north-1") as worker:
        worker.create("glue", ICEBERG | {"iceberg.catalog.type": "glue"})
        until_matches(lambda: worker.task("glue"), "Rate exceeded")
        assert worker.task("glue")["state"] == "RUNNING"
    assert scope_of(aws.requests[0])[2:] == ["eu-north-1", "glue"]


def test_a_file_in_parts_is_written_under_object_lock(dev: Dev, kafka: str) -> None:
    aws = Aws()
    aws.has_object_lock = True
    lines = [json.dumps(str(number) * 700_000) for number in range(8)]
    dev.produce("large", lines)
    settings = {"topics": "large", "flush.size": "8", "s3.part.size": str(5 << 20)}

    with machine(kafka, aws, KEYS | ENDPOINT) as worker:
        worker.create("locked", SINK | settings)
        name = "topics/large/partition=0/large+0+0000000000.json"
        assert until("the file", lambda: aws.objects.get(name)).decode().splitlines() == lines
    assert any("partNumber" in request.query for request in aws.requests)
    assert not aws.uploads


def test_a_file_that_is_too_large_to_copy_is_moved_in_parts(dev: Dev, kafka: str) -> None:
    aws = Aws()
    aws.max_copy_bytes = 5 << 20
    lines = [json.dumps(str(number) * 700_000) for number in range(8)]
    dev.produce("huge", lines)
    settings = {"topics": "huge", "flush.size": "8", "s3.part.size": str(5 << 20)}

    with machine(kafka, aws, KEYS | ENDPOINT) as worker:
        worker.create("huge", SINK | settings)
        name = "topics/huge/partition=0/huge+0+0000000000.json"
        assert until("the file", lambda: aws.objects.get(name)).decode().splitlines() == lines


def test_throttling_by_kms_is_an_outage(kafka: str) -> None:
    aws = Aws()
    aws.throttles = True
    with machine(kafka, aws, KEYS | ENDPOINT) as worker:
        worker.create("throttled", SINK | {"errors.restart.delay.ms": "-1"})
        until_matches(lambda: worker.task("throttled"), "Throttling")
        aws.throttles = False
        until(
            "the file", lambda: "topics/visits/partition=0/visits+0+0000000000.json" in aws.objects
        )


def test_msk_gets_rotated_keys() -> None:
    def next_token() -> str:
        with broker.accept()[0] as connection:
            return base64.urlsafe_b64decode(receive_token(connection) + "==").decode()

    with socket.create_server(("127.0.0.1", 0)) as broker:
        broker.settimeout(120)
        worker = machine(f"127.0.0.1:{broker.getsockname()[1]}", Aws(), {}, "region=eu-north-1")
        worker.settings |= group("msk")
        worker.settings |= {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "AWS_MSK_IAM"}
        file = worker.home / ".aws/credentials"
        file.write_text(f"[default]\n{FILE_KEYS}")

        worker.launch()
        assert "Credential=file" in next_token()
        file.write_text(file.read_text().replace("=file", "=rotated"))
        until_matches(next_token, "Credential=rotated")
        worker.process.kill()
