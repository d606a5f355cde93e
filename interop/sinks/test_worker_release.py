"""SQL gives no connector to Connect workers that are older than the last release."""

import json
from collections.abc import Iterator

import psycopg
import pytest
from services import Service

from suitekit.processes import CommandError, run
from suitekit.servers import MAINSTEM
from suitekit.web import http

OLD_RELEASE = (200, {"version": "4.3.1", "commit": "0.3.0"})
LAST_RELEASE = (200, {"version": "4.4.0", "commit": "0.5.0", "release_level": 7})
OUTAGE = (503, {"message": "no worker is ready"})
NO_SUCH_ROUTE = (404, {})


class Proxy(Service):
    """Passes requests on to a real worker, but answers `GET /` itself."""

    worker: str
    about: tuple[int, object]

    def answer(self, method: str, path: str, body: str) -> tuple[int, object]:
        if path == "/":
            return self.about
        status, response = http(method, self.worker + path, body.encode() or None)
        return status, json.loads(response or "null")


@pytest.fixture(scope="module")
def proxy(dev) -> Iterator[Proxy]:
    with Proxy() as server:
        server.worker = dev.addresses["connect"]
        yield server


@pytest.fixture(scope="module")
def sql(dev, proxy, start_sql_server):
    return start_sql_server(dev.addresses["kafka"], f"ksql.connect.url={proxy.url}")


@pytest.mark.parametrize(
    ("about", "reason"),
    [(OLD_RELEASE, "is older than Mainstem 0.5.0"), (OUTAGE, "no worker is ready")],
)
def test_a_sink_is_refused(sql, proxy, name, tmp_path, about, reason):
    proxy.about = about
    sql.query(f"CREATE TABLE {name} (id int PRIMARY KEY, price numeric)")
    target = f"url = 'sqlite:{tmp_path}/copy.db', decimals = 'round'"

    with pytest.raises(psycopg.Error, match=reason):
        sql.query(f"CREATE SINK {name} FROM {name} INTO JDBC ({target})")


def test_a_file_changes_a_sink_only_after_the_upgrade(sql, proxy, tmp_path):
    def apply(options: str) -> None:
        file = tmp_path / "prices.sql"
        file.write_text(
            "CREATE TABLE prices (id int PRIMARY KEY, price numeric);"
            f"CREATE SINK copy FROM prices INTO JDBC (url = 'sqlite:{tmp_path}/copy.db'{options});"
        )
        run(MAINSTEM, "sql", "apply", file, "--url", sql.http)

    def settings() -> str:
        return http("GET", f"{proxy.worker}/connectors/copy-sink/config")[1].decode()

    proxy.about = LAST_RELEASE
    apply("")
    before = settings()

    proxy.about = OLD_RELEASE
    with pytest.raises(CommandError, match="is older than Mainstem"):
        apply(", decimals = 'round'")
    assert settings() == before

    proxy.about = NO_SUCH_ROUTE
    apply(", decimals = 'round'")
    assert '"round"' in settings()
