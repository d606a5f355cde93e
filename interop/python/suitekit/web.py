"""HTTP requests to a suite's own servers: always with a timeout, and never through a proxy."""

import json
import urllib.error
import urllib.request
from collections.abc import Iterator

REQUEST_TIMEOUT_S = 120
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class StatusError(OSError):
    """A server has refused a request. The message is the body of its response."""

    def __init__(self, status: int, body: str) -> None:
        super().__init__(body)
        self.status = status


def fetch(
    url: str, body: object = None, method: str | None = None, headers: dict[str, str] | None = None
) -> str:
    """Returns the response to a request that must succeed. The body is sent as JSON."""
    request = urllib.request.Request(url, headers=headers or {}, method=method)
    if body is not None:
        request.data = json.dumps(body).encode()
        request.add_header("Content-Type", "application/json")

    try:
        with HTTP.open(request, timeout=REQUEST_TIMEOUT_S) as response:
            return response.read().decode()
    except urllib.error.HTTPError as error:
        raise StatusError(error.code, error.read().decode()) from error


def http(method: str, url: str, body: bytes | Iterator[bytes] | None = None) -> tuple[int, bytes]:
    """Returns the status, which is 0 if the server is not there, and the body."""
    headers = {"Content-Type": "application/json"} if body else {}
    try:
        with HTTP.open(
            urllib.request.Request(url, body, headers, method=method), timeout=REQUEST_TIMEOUT_S
        ) as response:
            return response.status, response.read()
    except urllib.error.HTTPError as error:
        return error.code, error.read()
    except OSError:
        return 0, b""
