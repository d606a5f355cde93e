"""The tests of a module share their servers. Each gets a database and a source of its own."""

import itertools
import os
from collections.abc import Iterator

import pytest
from stage import Mariadb, Mysql, Platform, Postgres, Source

NUMBERS = itertools.count(1)


@pytest.fixture(scope="module")
def platform() -> Iterator[Platform]:
    server = Platform()
    yield server
    server.kill()


@pytest.fixture(scope="module")
def postgres_server() -> Iterator[Postgres]:
    server = Postgres()
    yield server
    server.stop()


@pytest.fixture(scope="module")
def mariadb_server() -> Iterator[Mariadb]:
    server = Mariadb()
    yield server
    server.stop()


@pytest.fixture(scope="module")
def mysql_server() -> Iterator[Mysql]:
    if "MAINSTEM_TEST_MYSQLD" not in os.environ:
        pytest.skip("MySQL is not installed")
    server = Mysql(os.environ["MAINSTEM_TEST_MYSQLD"])
    # Newer versions have GTIDs by default, and a source must not need them.
    if server.run("SELECT @@gtid_mode") == [("ON",)]:
        for mode in ("ON_PERMISSIVE", "OFF_PERMISSIVE", "OFF"):
            server.run(f"SET GLOBAL gtid_mode = {mode}")
    server.run(
        "CREATE USER ada; GRANT SELECT, RELOAD, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO ada"
    )
    yield server
    server.stop()


def new_source(platform: Platform, server: Postgres | Mariadb) -> Iterator[Source]:
    source = Source(platform, server, f"db{next(NUMBERS)}")
    earlier = len(platform.log())
    yield source

    # Pytest shows this for a test that has failed.
    print(platform.log()[earlier:][-6000:])
    source.drop()


@pytest.fixture
def pg(platform: Platform, postgres_server: Postgres) -> Iterator[Source]:
    yield from new_source(platform, postgres_server)


@pytest.fixture
def maria(platform: Platform, mariadb_server: Mariadb) -> Iterator[Source]:
    yield from new_source(platform, mariadb_server)


@pytest.fixture
def mysql(platform: Platform, mysql_server: Mysql) -> Iterator[Source]:
    yield from new_source(platform, mysql_server)


@pytest.fixture(params=["pg", "maria"])
def source(request: pytest.FixtureRequest) -> Source:
    return request.getfixturevalue(request.param)
