"""What stays prepared on a connection after `emit_many`."""

from collections.abc import Iterator
from random import Random
from uuid import uuid4

import pytest

from service import Service, running

pytestmark = pytest.mark.servers

LENGTH_MAX = 40
# psycopg and pgjdbc prepare a statement after five runs on a connection, and a pool may use four in turn.
REPEATS = 30
OPTIONS: dict[str, object] = {
    "aggregate_id": "a",
    "headers": {"tenant": "t"},
    "delay_ms": 3_600_000,
    "routing_key": "eu",
    "business_key": "k",
}
# pgjdbc's default, which the other tests turn off, and the settings that HikariCP recommends for MySQL.
JDBC_CACHE = {"prepareThreshold": "5", "useServerPrepStmts": "true", "cachePrepStmts": "true"}
JDBC_CACHE |= {"prepStmtCacheSize": "250", "prepStmtCacheSqlLimit": "2048"}
POSTGRES_STATEMENTS = "SELECT statement AS content FROM pg_prepared_statements"
MYSQL_STATEMENTS = """SELECT sql_text AS content FROM performance_schema.prepared_statements_instances
    WHERE owner_thread_id = PS_CURRENT_THREAD_ID()"""


@pytest.fixture
def producer(service: Service) -> Iterator[Service]:
    """A program of its own, whose connections no other test has used."""
    url = service.database.url.update_query_dict(JDBC_CACHE if service.variant.language == "java" else {})
    with running(service.variant, service.database, url) as started:
        yield started


def test_lists_of_many_lengths_and_shapes_leave_few_and_short_statements(producer: Service) -> None:
    random, event_type, database = Random(1), uuid4().hex, producer.database
    seen = f"seen_{event_type}"
    database.execute(f"CREATE TABLE {seen} (statements INT, long_ones INT)")
    # Only a session itself can see its statements on PostgreSQL, so each transaction begins with this.
    record = f"""INSERT INTO {seen} SELECT COUNT(*), COUNT(CASE WHEN LENGTH(content) > 1000 THEN 1 END)
        FROM ({MYSQL_STATEMENTS if database.is_mysql else POSTGRES_STATEMENTS}) AS prepared"""

    ids = []
    for length in [*range(LENGTH_MAX, 0, -1), *(random.randint(1, 3) for _ in range(60))]:
        shapes = [random.sample(list(OPTIONS), random.randint(0, len(OPTIONS))) for _ in range(length)]
        events = [{"type": event_type, "payload": {}, **{n: OPTIONS[n] for n in shape}} for shape in shapes]
        for _ in range(REPEATS if length == LENGTH_MAX else 1):
            ids += producer.ask("emit", sql=record, end="commit", events=events)["id"]

    ((statements, long_ones),) = database.rows(f"SELECT MAX(statements), MAX(long_ones) FROM {seen}")
    # asyncpg closes a statement only when it prepares the next one.
    assert long_ones <= (1 if producer.variant.library == "asyncio" else 0)
    assert statements <= 25
    table = f"{producer.prefix}outbox_event"
    rows = database.rows(f"SELECT event_id FROM {table} WHERE event_type = '{event_type}' ORDER BY sequence")
    assert [event_id for (event_id,) in rows] == ids
