"""Limits how long a push waits for a marker that another transaction has locked.

consign repeats a push whose handler does not answer. Without a limit, each repetition would wait for that
handler's marker with a connection of its own, until the application's pool is empty.
"""

from collections.abc import Iterator
from contextlib import contextmanager, suppress

from ._driver import Driver, Transaction
from ._result import RetryLater

# PostgreSQL's lock_not_available, and MySQL's ER_LOCK_WAIT_TIMEOUT.
LOCK_TIMEOUTS = ("55P03", "1205")


class BusyError(RetryLater):
    """Nothing has run, because another attempt has the key."""

    def __init__(self, reason: str, retry_seconds: float) -> None:
        super().__init__(retry_seconds)
        self.reason = reason

    def __str__(self) -> str:
        return self.reason


class MarkerLockedError(BusyError):
    def __init__(self) -> None:
        # `consign status` recognizes the text before the colon.
        super().__init__("the marker is locked: an earlier attempt may still be running", 15)


def limit_postgres_wait(insert: str) -> str:
    """Completes an INSERT … SELECT of one row, which then skips a duplicate, and returns an inserted row.

    WHERE sets the limit before the row is inserted, and RETURNING then restores the application's value.
    If no row is inserted, the handler does not run, and the limit ends with the transaction.
    """
    return f"""WITH usual AS MATERIALIZED (SELECT current_setting('lock_timeout') AS timeout)
        {insert}
        FROM usual WHERE set_config('lock_timeout', '1s', true) IS NOT NULL
        ON CONFLICT DO NOTHING
        RETURNING set_config('lock_timeout', (SELECT timeout FROM usual), true)"""


@contextmanager
def limiting_mysql_wait(driver: Driver[Transaction], transaction: Transaction) -> Iterator[None]:
    """MySQL's timeout belongs to the session, so a rollback does not restore it."""
    limit = "SET @consign_lock_wait = @@innodb_lock_wait_timeout, SESSION innodb_lock_wait_timeout = 1"
    restore = "SET SESSION innodb_lock_wait_timeout = @consign_lock_wait"

    try:
        driver.execute(transaction, limit, {})
        yield
    except BaseException:
        with suppress(Exception):  # the connection may be closed already
            driver.execute(transaction, restore, {})
        raise
    driver.execute(transaction, restore, {})
