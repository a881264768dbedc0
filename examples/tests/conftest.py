from collections.abc import Iterator
from uuid import uuid4

import pytest

from servers import DRIVERS, Broker, Database


@pytest.fixture(params=DRIVERS)
def database(request: pytest.FixtureRequest) -> Iterator[Database]:
    database = Database(request.param, f"example_{uuid4().hex[:12]}")
    yield database
    database.drop()


@pytest.fixture
def broker() -> Iterator[Broker]:
    broker = Broker()
    yield broker
    broker.connection.close()
