from collections.abc import Iterator
from uuid import uuid4

import pytest

from servers import Broker, Database


@pytest.fixture
def database(request: pytest.FixtureRequest) -> Iterator[Database]:
    """A PostgreSQL database, unless the test names another kind."""
    database = Database(getattr(request, "param", "postgres"), f"example_{uuid4().hex[:12]}")
    yield database
    database.drop()


@pytest.fixture
def broker() -> Iterator[Broker]:
    broker = Broker()
    yield broker
    broker.connection.close()
