"""Compares the token that the binary sends to a stand-in broker with that of Amazon's signer."""

import base64
import os
import socket
import subprocess
from datetime import datetime
from pathlib import Path
from unittest import mock
from urllib.parse import parse_qs

from aws_msk_iam_sasl_signer import MSKAuthTokenProvider

from suitekit import processes
from suitekit.msk import receive_token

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
