import itertools
from collections.abc import Iterator

import pytest

from suitekit.servers import Dev, Server, start_postgres

NUMBERS = itertools.count()


@pytest.fixture
def name(dev: Dev) -> Iterator[str]:
    """A new name for a table and its sink. The sink is dropped afterwards."""
    name = f"t{next(NUMBERS)}"
    yield name
    dev.query(f"DROP SINK IF EXISTS {name} DELETE TOPIC")


@pytest.fixture(scope="module")
def origin() -> Iterator[Server]:
    """A PostgreSQL that a source can follow."""
    server = start_postgres("--wal_level=logical")
    yield server
    server.stop()
