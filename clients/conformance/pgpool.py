"""Pgpool-II, which sends every statement that it may balance to a standby."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import psycopg
from sqlalchemy import URL, make_url

from servers import Processes, variable

# The kind of a `Database` on Pgpool-II's primary. The test's own statements go there directly.
PRIMARY = "pgpool_primary"


def through_pgpool(url: URL) -> URL:
    pgpool = make_url(variable("PGPOOL_URL"))
    return url.set(host=pgpool.host, port=pgpool.port)


def ask_standby(sql: str, *values: object) -> Any:
    with psycopg.connect(variable("PGPOOL_STANDBY_URL"), autocommit=True) as standby:
        ((answer,),) = standby.execute(sql.encode(), values)
        return answer


@contextmanager
def lagging_standby() -> Iterator[None]:
    """The standby has all that was committed before the block, and nothing that is committed in it."""
    with psycopg.connect(variable("PGPOOL_PRIMARY_URL"), autocommit=True) as primary:
        until = Processes().until
        # Tests of other processes pause the same standby.
        until("its turn", lambda: primary.execute("SELECT pg_try_advisory_lock(1)").fetchone(), (True,))
        ((position,),) = primary.execute("SELECT pg_current_wal_lsn()")

        ask_standby("SELECT pg_wal_replay_resume()")  # a killed test leaves it paused
        until("the standby", lambda: ask_standby("SELECT pg_last_wal_replay_lsn() >= %s", position))
        ask_standby("SELECT pg_wal_replay_pause()")
        try:
            until("the pause", lambda: ask_standby("SELECT pg_get_wal_replay_pause_state()"), "paused")
            yield
        finally:
            ask_standby("SELECT pg_wal_replay_resume()")
