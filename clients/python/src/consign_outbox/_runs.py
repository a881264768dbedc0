"""Counts the runs of a task or a limited handler, and keeps two runs of one key apart.

Each unfinished key has a row in consign_progress, under the name NAME:runs. `aggregate` is the business key,
`version` the number of runs that have begun, and `updated_at` the end of the lease on the database's clock.
Every statement uses the primary key. The transaction that writes the key's marker deletes the row.
"""

import secrets
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Generic

from ._driver import Driver, Transaction, Values, is_postgres
from ._errors import database_code
from ._event import qualify
from ._lock_wait import BusyError
from ._markers import BrokenTransactionError, Marker, Markers

TABLE = "consign_progress"
LEASE_SECONDS = 15
# The values of `state`. That of a running key is followed by the run's token.
_RUNNING = "running:"
_FAILED = "failed"
_ENDING = "ending"
_GIVEN_UP = "given up"

_WHERE = "WHERE consumer_name = %(name)s AND aggregate = %(key)s"
_WHERE_IN_STATE = f"{_WHERE} AND state = %(expected)s"
_MYSQL_TRANSACTION_HAS_BEGUN = "1568"


class KeyHeldError(BusyError):
    def __init__(self) -> None:
        super().__init__("another run holds the key", 5)


@dataclass(frozen=True)
class Run:
    key: str
    number: int
    # The row has this state for as long as the key belongs to this run.
    state: str
    # The lease began after this time on the monotonic clock.
    began_at: float = field(default_factory=time.monotonic)


class NoRun(Enum):
    """Why a push begins no run."""

    APPLIED = auto()
    """The key has a marker."""
    CRASHED = auto()
    """The runs are used up, and the last one has recorded no result."""
    ENDING = auto()
    """The runs have ended, but the give-up callback has not committed, or consign has missed the answer."""
    GIVEN_UP = auto()
    """The give-up callback has committed."""


class Runs(Generic[Transaction]):
    def __init__(
        self, name: str, driver: Driver[Transaction], schema: str | None, markers: Markers[Transaction]
    ) -> None:
        self._name = f"{name}:runs"
        self._driver = driver
        self._schema = schema
        self._markers = markers

    @property
    def _table(self) -> str:
        return qualify(self._schema or self._driver._default_schema(), TABLE)

    def begin(self, marker: Marker, attempts: int, is_fresh: bool) -> Run | NoRun:
        """Takes the key's lease, or raises `KeyHeldError`. A fresh event starts from zero runs."""
        key = marker.key
        with self._transaction() as transaction:
            first = Run(key, 1, _RUNNING + secrets.token_hex(16))
            row = None if self._insert(transaction, first) else self._lock(transaction, key)
            # Without the lock, another run could commit its marker after this read.
            if self._markers.exists(transaction, marker):
                self.delete(transaction, key)
                return NoRun.APPLIED
            if row is None:
                return first

            begun, state, has_lease = row
            if state.startswith(_RUNNING) and has_lease:
                raise KeyHeldError

            if is_fresh:
                begun = 0
            elif state == _GIVEN_UP:
                return NoRun.GIVEN_UP
            elif state == _ENDING or begun >= attempts:
                self._update(transaction, Run(key, begun, _ENDING), state)
                return NoRun.ENDING if state == _ENDING else NoRun.CRASHED

            run = Run(key, begun + 1, first.state)
            self._update(transaction, run, state, LEASE_SECONDS)
            return run

    def renew(self, run: Run) -> bool:
        """Returns false if the run has lost the key."""
        with self._transaction() as transaction:
            return self._update(transaction, run, run.state, LEASE_SECONDS)

    def fail(self, run: Run, counts: bool) -> None:
        with self._transaction() as transaction:
            self._update(
                transaction, Run(run.key, run.number if counts else run.number - 1, _FAILED), run.state
            )

    def end(self, run: Run) -> bool:
        """Allows no further run, even if consign misses the answer. Returns false if the key is lost."""
        with self._transaction() as transaction:
            return self._update(transaction, Run(run.key, run.number, _ENDING), run.state)

    def forget(self, run: Run) -> bool:
        """Deletes the row of a key that already has a marker."""
        with self._transaction() as transaction:
            return self.take(transaction, run)

    def take(self, transaction: Transaction, run: Run) -> bool:
        """Deletes the row if the run still has the key. The row's lock then replaces the lease."""
        sql = f"DELETE FROM {self._table} {_WHERE_IN_STATE}"
        return self._execute(transaction, sql, {"key": run.key, "expected": run.state})

    def delete(self, transaction: Transaction, key: str) -> None:
        self._execute(transaction, f"DELETE FROM {self._table} {_WHERE}", {"key": key})

    def give_up(self, transaction: Transaction, marker: Marker) -> None:
        """Begins the callback's transaction. Raises `KeyHeldError` if the callback must not run."""
        sql = f"UPDATE {self._table} SET state = %(state)s {_WHERE_IN_STATE}"
        is_ending = self._execute(
            transaction, sql, {"key": marker.key, "expected": _ENDING, "state": _GIVEN_UP}
        )
        if not is_ending or self._markers.exists(transaction, marker):
            raise KeyHeldError

    def confirm_give_up(self, transaction: Transaction, key: str) -> None:
        """If the callback has caught an error, COMMIT can report success for a rolled-back transaction."""
        sql = f"SELECT 1 FROM {self._table} {_WHERE_IN_STATE}"
        if not self._driver.query(transaction, sql, {"name": self._name, "key": key, "expected": _GIVEN_UP}):
            raise BrokenTransactionError

    @contextmanager
    def _transaction(self) -> Iterator[Transaction]:
        """READ COMMITTED takes no gap locks on MySQL, and lets each statement see the latest commits."""
        with self._driver._separate_transaction() as transaction:
            try:
                self._driver.execute(transaction, "SET TRANSACTION ISOLATION LEVEL READ COMMITTED", {})
            except Exception as error:
                if database_code(error) != _MYSQL_TRANSACTION_HAS_BEGUN:  # as an application's driver may do
                    raise
            yield transaction

    def _insert(self, transaction: Transaction, run: Run) -> bool:
        """Begins a key's first run, or returns false if the key has a row.

        A running handler keeps the row locked, and an INSERT would wait for it, so this looks first.
        """
        table = self._table
        into = f"INTO {table} (consumer_name, aggregate, version, state, updated_at)"
        row = f"%(new_name)s, %(new_key)s, 1, %(state)s, {self._after(transaction, LEASE_SECONDS)}"
        select = f"SELECT 1 FROM {table} {_WHERE}"
        values = {"key": run.key, "new_name": self._name, "new_key": run.key, "state": run.state}

        if is_postgres(self._driver.dialect(transaction)):
            sql = f"INSERT {into} SELECT {row} WHERE NOT EXISTS ({select}) ON CONFLICT DO NOTHING"
            return self._execute(transaction, sql, values)
        # Within an INSERT, MySQL's SELECT could take locks.
        if self._driver.query(transaction, select, {"name": self._name, "key": run.key}):
            return False
        return self._execute(transaction, f"INSERT IGNORE {into} VALUES ({row})", values)

    def _lock(self, transaction: Transaction, key: str) -> tuple[int, str, bool]:
        """Returns the runs that have begun, the state, and whether the lease lasts. It skips a locked row."""
        has_lease = f"updated_at > {self._after(transaction, 0)}"
        sql = f"SELECT version, state, {has_lease} FROM {self._table} {_WHERE} FOR UPDATE SKIP LOCKED"
        for begun, state, is_leased in self._driver.query(transaction, sql, {"name": self._name, "key": key}):
            return begun or 0, state or "", bool(is_leased)
        raise KeyHeldError

    def _update(self, transaction: Transaction, run: Run, expected: str, lease_seconds: int = 0) -> bool:
        """MySQL counts only the rows that change, which the new time ensures."""
        end = self._after(transaction, lease_seconds)
        sql = (
            f"UPDATE {self._table} SET version = %(number)s, state = %(state)s, updated_at = {end} "
            f"{_WHERE_IN_STATE}"
        )
        values = {"key": run.key, "number": run.number, "state": run.state, "expected": expected}
        return self._execute(transaction, sql, values)

    def _execute(self, transaction: Transaction, sql: str, values: Values) -> bool:
        return self._driver.execute(transaction, sql, {"name": self._name, **values}) == 1

    def _after(self, transaction: Transaction, seconds: int) -> str:
        now = "clock_timestamp()" if is_postgres(self._driver.dialect(transaction)) else "UTC_TIMESTAMP(6)"
        return f"{now} + INTERVAL '{seconds}' SECOND"
