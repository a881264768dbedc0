"""The rows of the task protocol, which count the runs of a key and keep two of them apart.

clients/tasks/README.md describes the protocol.
"""

import secrets
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from enum import Enum, StrEnum, auto
from typing import Generic

from ._driver import Driver, Rows, Transaction, is_postgres
from ._event import qualify
from ._markers import BrokenTransactionError, Marker, Markers
from ._run_statements import MYSQL, POSTGRES

TABLE = "consign_progress"
# The statements have the same length.
LEASE_SECONDS = 15
# A token follows, which identifies the run.
RUNNING = "running:"


class State(StrEnum):
    """The state of a key that no run holds."""

    FAILED = "failed"
    ENDING = "ending"
    UNKNOWN = "unknown"
    GIVEN_UP = "given up"


class Obstacle(Enum):
    """Why a step has changed nothing."""

    MARKED = auto()
    """The key has a marker."""
    BUSY = auto()
    """The key belongs to another push."""


@dataclass(frozen=True)
class Request:
    """What a push asks for."""

    marker: Marker
    attempts: int
    is_task: bool
    # The relay's count of the attempts.
    push_attempt: int | None
    # The time of the event's latest requeue, or 0.
    requeued: int
    # Applies unless an earlier run of the key has stored one.
    idempotency_key: str


@dataclass
class Run:
    marker: Marker
    number: int
    # The row has this state for as long as the key belongs to this run.
    state: str
    idempotency_key: str
    # The lease began after this time on the monotonic clock.
    leased_at: float = field(default_factory=time.monotonic)
    has_deleted_rows: bool = False
    # A task has begun its `finish`, or was stopped. Its failure then says nothing about its call.
    may_have_succeeded: bool = False


@dataclass(frozen=True)
class Ended:
    """No further run may begin."""

    state: State
    earlier_state: str


@dataclass(frozen=True)
class _Row:
    runs: int
    state: str
    has_lease: bool


class Runs(Generic[Transaction]):
    def __init__(
        self, name: str, driver: Driver[Transaction], schema: str | None, markers: Markers[Transaction]
    ) -> None:
        self._names = {"runs_name": f"{name}:runs", "call_name": f"{name}:runs:call"}
        self._driver = driver
        self._schema = schema
        self._markers = markers

    def begin(self, request: Request) -> Run | Ended | Obstacle:
        """Counts a run and takes the key's lease, if a run may begin."""
        marker = request.marker
        with self._driver._read_committed_transaction() as transaction:
            first = Run(marker, 1, RUNNING + secrets.token_hex(16), request.idempotency_key)
            row = self._insert_or_lock(transaction, first)
            if row is None:
                return Obstacle.BUSY
            if self._delete_if_marked(transaction, marker):
                return Obstacle.MARKED

            if row.state == first.state:
                self._write_call(transaction, first, request.requeued)
                return first
            if row.has_lease:
                return Obstacle.BUSY
            return self._begin_again(transaction, request, row, first.state)

    def _begin_again(self, transaction: Transaction, request: Request, row: _Row, state: str) -> Run | Ended:
        marker = request.marker
        seen_requeue, idempotency_key = self._read_call(transaction, marker) or (0, request.idempotency_key)
        if request.push_attempt == 1 or request.requeued > seen_requeue:
            row = _Row(0, State.FAILED, has_lease=False)

        if row.state in (State.ENDING, State.UNKNOWN, State.GIVEN_UP):
            return Ended(State(row.state), row.state)
        if row.runs >= request.attempts:
            ended = Ended(State.UNKNOWN if request.is_task else State.ENDING, row.state)
            self._execute(transaction, "end_run", marker, runs=row.runs, state=ended.state.value)
            return ended

        run = Run(marker, row.runs + 1, state, idempotency_key)
        self._execute(transaction, "start_run", marker, runs=run.number, state=run.state)
        self._write_call(transaction, run, max(request.requeued, seen_requeue))
        return run

    def renew(self, run: Run) -> bool:
        """Returns false if the run has lost the key."""
        with self._driver._read_committed_transaction() as transaction:
            began_at = time.monotonic()
            self._execute(transaction, "renew_run", run.marker, state=run.state)
            is_held = _belongs_to(run, self._read_run(transaction, "read_run", run.marker))
        run.leased_at = began_at
        return is_held

    def take(self, transaction: Transaction, run: Run) -> bool:
        """Deletes the rows in a handler's transaction, whose lock then replaces the lease.

        Returns false if the run has lost the key.
        """
        if _belongs_to(run, self._read_run(transaction, "lock_run", run.marker)):
            self._execute(transaction, "delete_rows", run.marker)
            run.has_deleted_rows = True
        return run.has_deleted_rows

    def delete_in_finish(self, transaction: Transaction, run: Run) -> None:
        """If this deletes the rows, their lock replaces the lease until the transaction ends."""
        run.has_deleted_rows = self._execute(transaction, "delete_rows_in_finish", run.marker) > 0

    def forget(self, marker: Marker) -> None:
        """Deletes the rows of a key that has a marker."""
        with self._driver._read_committed_transaction() as transaction:
            self._execute(transaction, "delete_rows", marker)

    def end(self, run: Run, state: State, counts: bool) -> Obstacle | None:
        """Records a run without success. After a COMMIT whose reply was lost, its key has a marker."""
        with self._driver._read_committed_transaction() as transaction:
            row = self._read_run(transaction, "lock_run", run.marker)
            if self._delete_if_marked(transaction, run.marker):
                return Obstacle.MARKED
            if not _belongs_to(run, row):
                return Obstacle.BUSY

            runs = run.number if counts else run.number - 1
            self._execute(transaction, "end_run", run.marker, runs=runs, state=state.value)
            return None

    def give_up(
        self, marker: Marker, state: State, call_back: Callable[[Transaction], None]
    ) -> Obstacle | None:
        """Commits the callback together with the state `given up`, if the key still has `state`."""
        with self._markers.begin(None) as transaction:
            row = self._read_run(transaction, "lock_run", marker)
            if self._delete_if_marked(transaction, marker):
                return Obstacle.MARKED
            if row is None or row.state != state:
                return Obstacle.BUSY

            self._execute(transaction, "end_run", marker, runs=row.runs, state=State.GIVEN_UP.value)
            call_back(transaction)

            # If the callback has caught an error, COMMIT can report success for a rolled-back transaction.
            row = self._read_run(transaction, "read_run", marker)
            if row is None or row.state != State.GIVEN_UP:
                raise BrokenTransactionError
            return None

    def _insert_or_lock(self, transaction: Transaction, first: Run) -> _Row | None:
        """Inserts the first run's row, unless the key has one. Returns None if another push has locked it."""
        marker = first.marker
        values = {"state": first.state, "new_runs_name": self._names["runs_name"], "new_key": marker.key}

        if is_postgres(self._driver.dialect(transaction)):
            if self._execute(transaction, "insert_run", marker, **values) == 1:
                return _Row(1, first.state, has_lease=True)
        elif not self._read_run(transaction, "read_run", marker):
            self._execute(transaction, "insert_run", marker, **values)
        return self._read_run(transaction, "try_lock_run", marker)

    def _delete_if_marked(self, transaction: Transaction, marker: Marker) -> bool:
        """Needs the run row's lock. Without it, another run could commit its marker after this read."""
        if is_marked := self._markers.exists(transaction, marker):
            self._execute(transaction, "delete_rows", marker)
        return is_marked

    def _read_run(self, transaction: Transaction, statement: str, marker: Marker) -> _Row | None:
        for (text,) in self._query(transaction, statement, marker):
            runs, lease, state = text.split(",")
            return _Row(int(runs), state, lease == "live" and state.startswith(RUNNING))
        return None

    def _read_call(self, transaction: Transaction, marker: Marker) -> tuple[int, str] | None:
        for (text,) in self._query(transaction, "read_call", marker):
            requeued, idempotency_key = text.split(",")
            return int(requeued), idempotency_key
        return None

    def _write_call(self, transaction: Transaction, run: Run, requeued: int) -> None:
        values = {"requeued": requeued, "idempotency_key": run.idempotency_key}
        self._execute(transaction, "write_call", run.marker, **values)

    def _execute(self, transaction: Transaction, name: str, marker: Marker, **own: object) -> int:
        values = {**self._names, "key": marker.key, **own}
        return sum(self._driver.execute(transaction, sql, values) for sql in self._render(transaction, name))

    def _query(self, transaction: Transaction, name: str, marker: Marker) -> Rows:
        (sql,) = self._render(transaction, name)
        return self._driver.query(transaction, sql, {**self._names, "key": marker.key})

    def _render(self, transaction: Transaction, name: str) -> list[str]:
        statements = POSTGRES if is_postgres(self._driver.dialect(transaction)) else MYSQL
        table = qualify(self._schema or self._driver._default_schema(), TABLE)
        return [sql.format(table=table) for sql in statements[name]]


def _belongs_to(run: Run, row: _Row | None) -> bool:
    return row is not None and row.state == run.state
