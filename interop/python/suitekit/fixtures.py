"""The fixtures of all suites that run under pytest: `pytest -p suitekit.fixtures`.

The tests of one module share their servers, which stop when the module has run.
"""

import random
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from typing import Any

import pytest

from .seeds import SEED
from .servers import Dev, Server, SqlServer, start_postgres


def starter[S: Server](start: Callable[..., S]) -> Iterator[Callable[..., S]]:
    """Yields a function that starts servers, and afterwards stops them in reverse order."""
    with ExitStack() as started:

        def start_one(*arguments: Any, **options: Any) -> S:
            server = start(*arguments, **options)
            started.callback(server.stop)
            return server

        yield start_one


@pytest.fixture(scope="module")
def start_dev() -> Iterator[Callable[..., Dev]]:
    """Starts `mainstem dev` with settings such as `num.partitions=3`."""
    yield from starter(Dev)


@pytest.fixture(scope="module")
def start_sql_server(start_dev: Callable[..., Dev]) -> Iterator[Callable[..., SqlServer]]:
    """Starts a SQL server for a broker's address. It stops before the brokers of `start_dev`."""
    yield from starter(SqlServer)


@pytest.fixture(scope="module")
def dev(start_dev: Callable[..., Dev]) -> Dev:
    """The whole platform with its default settings."""
    return start_dev()


@pytest.fixture(scope="module")
def postgres() -> Iterator[Server]:
    """An empty PostgreSQL, as a judge or a source."""
    server = start_postgres()
    yield server
    server.stop()


@pytest.fixture
def dice() -> random.Random:
    """Random numbers that MAINSTEM_TEST_SEED repeats."""
    return random.Random(SEED)
