"""Compares the token that the binary sends to a stand-in broker with that of Amazon's signer."""

import base64
import os
import socket
import struct
import subprocess
from datetime import datetime
from pathlib import Path
from unittest import mock
from urllib.parse import parse_qs

from aws_msk_iam_sasl_signer import MSKAuthTokenProvider

from suitekit import processes

SASL_HANDSHAKE, API_VERSIONS, SASL_AUTHENTICATE = 17, 18, 36
UNSUPPORTED_VERSION = 35
PACKAGE = "software.amazon.msk.auth.iam"
LOGINS = {
    "AWS_MSK_IAM": f"sasl.jaas.config={PACKAGE}.IAMLoginModule required;\n"
    f"sasl.client.callback.handler.class={PACKAGE}.IAMClientCallbackHandler",
    "OAUTHBEARER": f"sasl.login.callback.handler.class={PACKAGE}.IAMOAuthBearerLoginCallbackHandler",
}
ENVIRONMENT = {
    "AWS_ACCESS_KEY_ID": "TESTKEY",
    "AWS_SECRET_ACCESS_KEY": "test/secret+key",
    "AWS_SESSION_TOKEN": "a/b+c=~d",
    "AWS_REGION": "eu-west-1",
    "AWS_EC2_METADATA_DISABLED": "true",
}


def receive_token(connection: socket.socket) -> str:
    stream = connection.makefile("rb")
    while True:
        request = stream.read(struct.unpack(">i", stream.read(4))[0])
        key, version, correlation_id = struct.unpack_from(">hhi", request)
        if key == SASL_AUTHENTICATE:
            return request.split(b"auth=Bearer ")[1].split(b"\x01")[0].decode()

        if key == API_VERSIONS:
            offered = (SASL_HANDSHAKE, 0, 1, API_VERSIONS, 0, 0, SASL_AUTHENTICATE, 0, 1)
            body = struct.pack(">hi9h", UNSUPPORTED_VERSION if version else 0, 3, *offered)
        else:
            assert request.endswith(b"OAUTHBEARER"), request
            body = struct.pack(">hi", 0, 0)
        connection.sendall(struct.pack(">ii", 4 + len(body), correlation_id) + body)


def parts_of(token: str) -> tuple[str, dict[str, list[str]]]:
    url, query = base64.urlsafe_b64decode(token + "==").decode().split("?")
    parameters = parse_qs(query)
    assert parameters.pop("User-Agent")
    return url, parameters


@mock.patch.dict(os.environ, ENVIRONMENT)
def check(folder: Path, mechanism: str) -> None:
    settings = folder / "msk.properties"
    settings.write_text(
        f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\n{LOGINS[mechanism]}\n"
    )
    tool = folder / mechanism / "kafka-topics.sh"
    tool.parent.mkdir()
    tool.symlink_to(Path(os.environ["MAINSTEM_BINARY"]).resolve())

    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(60)
        address = f"127.0.0.1:{server.getsockname()[1]}"
        client = processes.start(
            tool,
            "--list",
            "--bootstrap-server",
            address,
            "--command-config",
            settings,
            stdout=subprocess.DEVNULL,
        )
        with server.accept()[0] as connection:
            url, parameters = parts_of(receive_token(connection))
        processes.kill(client)

    signed_at = datetime.strptime(parameters["X-Amz-Date"][0], "%Y%m%dT%H%M%S%z")
    with mock.patch("botocore.auth.get_current_datetime", return_value=signed_at):
        expected, _ = MSKAuthTokenProvider.generate_auth_token("eu-west-1")
    assert (url, parameters) == parts_of(expected), (parameters, parts_of(expected))
