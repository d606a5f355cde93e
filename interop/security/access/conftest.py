"""All tests of who may read share one platform."""

import pytest
from company import Company


@pytest.fixture(scope="session")
def company() -> Company:
    return Company()
