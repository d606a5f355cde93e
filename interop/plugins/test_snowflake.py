"""Snowflake's OAuth. The expected requests are those of its SDK, snowpipe-streaming 1.9.1."""

import json
from pathlib import Path

import pytest
from stand_in import Request, Response, StandIn
from workers import PLAIN_JSON, Client, Settings

from suitekit.processes import CommandError
from suitekit.servers import Dev, folder
from suitekit.waiting import until_matches


class Account(StandIn):
    """Its access tokens expire at once, and each comes with a new refresh token."""

    issued = 0

    def respond(self, request: Request) -> Response:
        if request.path in ("/oauth/token-request", "/provider"):
            if request.headers["Authorization"] != "Basic aTpz":
                return 400, '{"error": "invalid_client"}'
            self.issued += 1
            tokens = {"access_token": f"a{self.issued}", "refresh_token": f"r{self.issued}"}
            return 200, json.dumps(tokens | {"expires_in": 0})

        kind = request.headers["X-Snowflake-Authorization-Token-Type"]
        if (kind, request.headers["Authorization"]) != ("OAUTH", f"Bearer a{self.issued}"):
            return 401, "{}"
        return 200, self.address if request.path.endswith("/hostname") else "{}"

    def forms(self, path: str) -> list[Settings]:
        return [request.form for request in self.requests if request.path == path]

    def config(self) -> Settings:
        return PLAIN_JSON | {
            "connector.class": "SnowflakeStreamingSinkConnector",
            "topics": "orders",
            "snowflake.url.name": self.url,
            "snowflake.user.name": "loader",
            "snowflake.role.name": "writer",
            "snowflake.database.name": "shop",
            "snowflake.schema.name": "public",
            "snowflake.authenticator": "oauth",
            "snowflake.oauth.client.id": "i",
            "snowflake.oauth.client.secret": "s",
        }

    def validate(self, dev: Dev, more: Settings) -> None:
        file: Path = folder() / "snowflake.json"
        file.write_text(json.dumps(self.config() | more))
        Client(dev.addresses["connect"]).command("validate", file)


class Channel(Account):
    """An account with one channel, which takes only the token of the last exchange."""

    def __init__(self) -> None:
        super().__init__()
        self.scoped_token = ""
        self.offset: str | None = None
        self.ids: list[int] = []

    def respond(self, request: Request) -> Response:
        if "/pipes/" in request.path:
            return self.stream(request)

        status, content = super().respond(request)
        if (status, request.path) == (200, "/oauth/token"):
            content = self.scoped_token = f"scoped{self.issued}"
        return status, content

    def stream(self, request: Request) -> Response:
        if request.headers["Authorization"] != f"Bearer {self.scoped_token}":
            return 401, "{}"

        names = []
        if request.path.endswith("/rows"):
            self.ids += [json.loads(line)["id"] for line in request.body.splitlines()]
            self.offset = request.query["endOffsetToken"]
        elif request.path.endswith(":bulk-channel-status"):
            names = json.loads(request.body)["channel_names"]

        status = {"last_committed_offset_token": self.offset}
        statuses = {"channel_status": status, "channel_statuses": dict.fromkeys(names, status)}
        return 200, json.dumps(statuses | {"next_continuation_token": "next"})


def test_rows_arrive_once_although_a_token_is_revoked(dev: Dev) -> None:
    channel = Channel()
    connect = Client(dev.addresses["connect"])
    dev.produce("orders", ['{"id": 1}'])
    connect.create("orders", channel.config() | {"snowflake.oauth.refresh.token": "r0"})
    until_matches(lambda: channel.ids, [1])

    channel.scoped_token = "revoked"
    dev.produce("orders", ['{"id": 2}'])
    until_matches(lambda: channel.ids, [1, 2])
    connect.command("delete", "orders")
    assert channel.ids == [1, 2]


def test_a_refresh_token_is_exchanged_and_replaced(dev: Dev) -> None:
    account = Account()
    account.validate(dev, {"snowflake.oauth.refresh.token": "r0"})

    assert account.forms("/oauth/token-request")[:2] == [
        {"grant_type": "refresh_token", "refresh_token": token} for token in ("r0", "r1")
    ]
    [exchange] = account.forms("/oauth/token")
    assert set(exchange.pop("scope").split()) == {account.address, "session:role:writer"}
    assert exchange == {
        "grant_type": "urn:ietf:params:oauth:grant-type:token-exchange",
        "subject_token_type": "urn:ietf:params:oauth:token-type:access_token",
    }


def test_another_provider_gets_client_credentials(dev: Dev) -> None:
    account = Account()
    endpoint = {"snowflake.oauth.token.endpoint": f"{account.url}/provider"}
    account.validate(dev, endpoint | {"snowflake.oauth.include.scope": "true"})
    grant = {"grant_type": "client_credentials", "scope": "session:role:writer"}
    assert account.forms("/provider")[-1] == grant


def test_a_wrong_secret_names_its_setting(dev: Dev) -> None:
    with pytest.raises(CommandError, match=r"snowflake\.oauth\.client\.id.*invalid_client"):
        Account().validate(dev, {"snowflake.oauth.client.secret": "wrong"})
