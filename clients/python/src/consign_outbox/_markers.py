"""The marker protocol: the marker and the handler's change commit in one transaction.

A push's marker is under NAME:pushed, because a consumer of a queue has its own marker for the message under
NAME. `handle` and `once` use NAME. So that a key is applied once on either path, an attempt also writes a
*copy* of its marker under the other name, where every version of the package finds it.
"""

import secrets
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass
from typing import Generic, Literal, get_args

from ._driver import Driver, Transaction, Values, is_postgres
from ._errors import DENIED, database_code, find_hidden_deadlock
from ._event import qualify
from ._identity import KEY_CHARACTERS_MAX, is_same_operation, with_type
from ._lock_wait import LOCK_TIMEOUTS, MarkerLockedError, limit_postgres_wait, limiting_mysql_wait
from ._log import Warnings, log
from ._pgpool import on_primary
from ._result import Conflict, PartlyApplied

# A marker has such a fingerprint until its handler has returned.
PROVISIONAL = "partial:"
PUSHED_SUFFIX = ":pushed"
_TABLE = "consumed_operation"
_IS_MARKER = "consumer_name = %(name)s AND business_key = %(key)s"
_IS_COPY = "consumer_name = %(other_name)s AND business_key = %(other_key)s"
# consign's own markers and copies have a version, and prove no effect by themselves.
_IS_PACKAGES_COPY = f"{_IS_COPY} AND comparison_version IS NULL"
_COLUMNS = "consumer_name, business_key, event_id, fingerprint"
_MARKER_ROW = "%(name)s, %(key)s, %(event_id)s, %(fingerprint)s"
_COPY_ROW = "%(other_name)s, %(other_key)s, %(event_id)s, %(fingerprint)s, 0"

Isolation = Literal["read committed", "repeatable read", "serializable"]


@dataclass(frozen=True)
class Marker:
    name: str
    key: str
    event_id: str | None = None
    fingerprint: str | None = None
    is_pushed: bool = False
    # The other name then belongs to consign's consumer, which would take a copy for its own marker.
    is_from_queue: bool = False
    # The event's own id, from which the id of a direct push can differ.
    own_id: str | None = None
    # See `Identified`.
    typed: str | None = None

    @property
    def final_fingerprint(self) -> str | None:
        return with_type(self.fingerprint, self.typed)

    @property
    def other_key(self) -> str:
        """Returns the key as the other path computes it, which would reject one that is too long."""
        key = self.key.replace(self.event_id, self.own_id) if self.event_id and self.own_id else self.key
        return key if len(key) <= KEY_CHARACTERS_MAX else self.key

    @property
    def other_name(self) -> str:
        return self.name.removesuffix(PUSHED_SUFFIX) if self.is_pushed else self.name + PUSHED_SUFFIX

    @property
    def primary_keys(self) -> Values:
        return {
            "name": self.name,
            "key": self.key,
            "other_name": self.other_name,
            "other_key": self.other_key,
        }


class BrokenTransactionError(Exception):
    """The handler returned, but its transaction can no longer commit the marker."""

    def __init__(self) -> None:
        super().__init__(
            "the transaction ended inside the handler: do not roll back or hide a database error. "
            "If consumed_operation has row security, it needs a policy for UPDATE"
        )


class AlreadyApplied(Exception):
    def __init__(self) -> None:
        super().__init__("the business key has already been applied, so this transaction is skipped")


class Undo(Exception):
    """Rolls back a block that has served its purpose."""


@dataclass(frozen=True)
class _Attempt(Generic[Transaction]):
    transaction: Transaction
    on_postgres: bool
    marker: Marker
    # The fingerprint with which the marker is inserted.
    first: str | None


class Markers(Generic[Transaction]):
    def __init__(
        self, driver: Driver[Transaction], schema: str | None, isolation: Isolation | None, warnings: Warnings
    ) -> None:
        if isolation not in (None, *get_args(Isolation)):
            raise ValueError(f"invalid isolation {isolation!r}: use one of {get_args(Isolation)}")
        self._driver = driver
        self._named_table = schema is not None and qualify(schema, _TABLE)
        self._isolation = isolation
        self._warnings = warnings
        self._may_update: bool | None = None

    @property
    def _table(self) -> str:
        return self._named_table or qualify(self._driver._default_schema(), _TABLE)

    def apply(
        self, marker: Marker, work: Callable[[Transaction], object], within: Transaction | None
    ) -> bool:
        """Runs the work in a new transaction, or a savepoint of `within`. Returns false for a duplicate."""
        if within is None or is_postgres(self._driver.dialect(within)):
            return self._apply(marker, work, within)
        # A deadlock makes MySQL roll back the whole transaction. Libraries can hide that their own savepoint
        # is gone, so this one shows whether the caller's earlier changes still exist.
        savepoint = f"consign_{secrets.token_hex(16)}"
        self._driver.execute(within, f"SAVEPOINT {savepoint}", {})
        failure: BaseException | None = None
        try:
            has_run = self._apply(marker, work, within)
        except Exception as error:
            failure = find_hidden_deadlock(error) or error
        if not self._release(within, savepoint):
            log.warning(
                "consumer %r: the joined transaction has ended, as after a deadlock, and cannot commit: "
                "repeat the whole transaction, including its earlier calls of once()",
                marker.name,
            )
            with suppress(Exception):  # the connection may be closed already
                self._driver.prevent_commit(within)
            raise failure or BrokenTransactionError
        if failure is not None:
            raise failure
        return has_run

    def _release(self, within: Transaction, savepoint: str) -> bool:
        try:
            self._driver.execute(within, f"RELEASE SAVEPOINT {savepoint}", {})
        except Exception:
            return False
        return True

    def _apply(
        self, marker: Marker, work: Callable[[Transaction], object], within: Transaction | None
    ) -> bool:
        try:
            with self.applying(marker, within) as transaction:
                work(transaction)
        except AlreadyApplied:
            return False
        return True

    @contextmanager
    def applying(self, marker: Marker, within: Transaction | None) -> Iterator[Transaction]:
        """Commits the block with the marker. For a duplicate, raises `AlreadyApplied` before the block."""
        other: list[str | None] = []
        if marker.is_from_queue:
            # On MySQL, this read would fix the snapshot of the handler's transaction, or lock a gap.
            with self.begin(within) as transaction:
                other = self._read_other(transaction, marker, locks=False)

        insert_error = None
        try:
            with self.begin(within) as transaction:
                on_postgres = is_postgres(self._driver.dialect(transaction))
                is_provisional = self._check_privilege(transaction)
                first = PROVISIONAL + secrets.token_hex(28) if is_provisional else marker.final_fingerprint
                attempt = _Attempt(transaction, on_postgres, marker, first)
                try:
                    has_copy = self._insert(attempt, needs_copy=not marker.is_from_queue)
                except Exception as error:
                    insert_error = error
                    raise

                if not marker.is_from_queue and not has_copy:
                    other = self._read_other(transaction, marker, locks=is_provisional or within is not None)
                if other:
                    _check_duplicate(marker, other[0])
                else:
                    yield transaction
                # A duplicate keeps this marker too, because consign's verification looks for it.
                self._complete(attempt, has_copy)
            if not other:
                return
        except Exception as error:
            # If the rollback to the savepoint has failed too, as after a deadlock, `within` is lost.
            if error is not insert_error:
                raise
            if marker.is_pushed and database_code(error) in LOCK_TIMEOUTS:
                raise MarkerLockedError from error
            # Libraries hide or change error codes, so only the marker itself proves a duplicate.
            with self.begin(within) as transaction:
                stored = self._read(transaction, marker, is_joined=within is not None)
            if not stored:
                raise
        else:
            raise AlreadyApplied
        _check_duplicate(marker, stored[0])
        raise AlreadyApplied

    def exists(self, transaction: Transaction, marker: Marker) -> bool:
        """Returns whether `apply` would find the key under either name. This takes no lock."""
        select = f"SELECT 1 FROM {self._table} WHERE"
        sql = f"{select} {_IS_MARKER} UNION ALL {select} {_IS_PACKAGES_COPY}"
        return bool(self._select(transaction, sql, marker, locks=False))

    def probe(self, marker: Marker) -> Literal["absent", "partial", "final", "database failing"]:
        """Returns the marker's state after a failed attempt, and tests whether the database takes writes."""
        try:
            # This never commits, because a scoped session may have the changes of a failed task.
            with suppress(Undo), self._driver.transaction() as transaction:
                if not (stored := self._read(transaction, marker, is_joined=False)):
                    on_postgres = is_postgres(self._driver.dialect(transaction))
                    probe = Marker(marker.name, f"probe:{secrets.token_hex(16)}")
                    self._insert(_Attempt(transaction, on_postgres, probe, None), needs_copy=False)
                raise Undo
        except Exception:
            return "database failing"
        if not stored:
            return "absent"
        return "partial" if is_partial(stored[0]) else "final"

    @contextmanager
    def begin(self, within: Transaction | None) -> Iterator[Transaction]:
        """Opens a savepoint of `within`, or else a transaction with the inbox's isolation level."""
        if within is not None:
            is_postgres(self._driver.dialect(within))
            with self._driver.savepoint(within):
                yield within
            return
        with self._driver.transaction() as transaction:
            is_postgres(self._driver.dialect(transaction))
            if self._isolation:
                self._driver.execute(transaction, f"SET TRANSACTION ISOLATION LEVEL {self._isolation}", {})
            yield transaction

    def _check_privilege(self, transaction: Transaction) -> bool:
        if self._may_update is None:
            try:
                with self._driver.savepoint(transaction):
                    self._driver.execute(
                        transaction, f"UPDATE {self._table} SET fingerprint = NULL WHERE 1 = 0", {}
                    )
                self._may_update = True
            except Exception as error:
                if database_code(error) not in DENIED:
                    raise
                self._may_update = False
                self._warnings.warn(
                    f"the database account may not update {self._table}, so a handler that commits and then "
                    f"fails will look like a duplicate: run GRANT UPDATE ON {self._table} TO your_account, "
                    "and restart the service"
                )
        return self._may_update

    def _insert(self, attempt: _Attempt[Transaction], needs_copy: bool) -> bool:
        """Raises unless it inserts the marker, and returns whether it has also inserted the copy.

        The copy waits for a transaction that is inserting a row under the other name.
        """
        transaction, marker = attempt.transaction, attempt.marker
        values = {**marker.primary_keys, "event_id": marker.event_id, "fingerprint": attempt.first}

        if attempt.on_postgres:
            sql = _build_postgres_insert(self._table, marker.is_pushed, needs_copy)
            count = len(self._driver.query(transaction, sql, values))
        else:
            with limiting_mysql_wait(self._driver, transaction) if marker.is_pushed else nullcontext():
                sql = f"INSERT INTO {self._table} ({_COLUMNS}) VALUES ({_MARKER_ROW})"
                count = self._driver.execute(transaction, sql, values)
            if count == 1 and needs_copy:
                # IGNORE hides only a duplicate, because the table has just accepted these values.
                sql = (
                    f"INSERT IGNORE INTO {self._table} ({_COLUMNS}, comparison_version) VALUES ({_COPY_ROW})"
                )
                count += self._driver.execute(transaction, sql, values)

        if count < 1:
            raise RuntimeError("the marker exists but cannot be read: it may have just been deleted")
        return count == 2

    def _read_other(self, transaction: Transaction, marker: Marker, locks: bool) -> list[str | None]:
        sql = f"SELECT fingerprint FROM {self._table} WHERE {_IS_PACKAGES_COPY}"
        return self._select(transaction, sql, marker, locks)

    def _read(self, transaction: Transaction, marker: Marker, is_joined: bool) -> list[str | None]:
        """The snapshot of a joined transaction may be older than the marker."""
        sql = f"SELECT fingerprint FROM {self._table} WHERE {_IS_MARKER}"
        return self._select(transaction, sql, marker, locks=is_joined)

    def _select(self, transaction: Transaction, sql: str, marker: Marker, locks: bool) -> list[str | None]:
        """Only MySQL takes the lock."""
        dialect = self._driver.dialect(transaction)
        sql = on_primary(sql, dialect) + (" LOCK IN SHARE MODE" if locks and not is_postgres(dialect) else "")
        return [row[0] for row in self._driver.query(transaction, sql, marker.primary_keys)]

    def _complete(self, attempt: _Attempt[Transaction], has_copy: bool) -> None:
        """After an error that the handler caught, COMMIT can report success for a rolled-back transaction."""
        transaction, marker = attempt.transaction, attempt.marker
        values = {**marker.primary_keys, "first": attempt.first, "final": marker.final_fingerprint}

        try:
            if not is_partial(attempt.first):
                is_intact = len(self._read(transaction, marker, is_joined=False)) == 1
            elif attempt.on_postgres:
                sql = _build_postgres_update(self._table, has_copy)
                is_intact = bool(self._driver.query(transaction, sql, values))
            else:
                sql = _build_mysql_update(self._table, has_copy)
                is_intact = self._driver.execute(transaction, sql, values) == 1 + has_copy
        except Exception as error:
            raise BrokenTransactionError from error
        if not is_intact:
            raise BrokenTransactionError


def _build_postgres_insert(table: str, limits_wait: bool, needs_copy: bool) -> str:
    """The statement returns a row for each inserted one. It inserts the copy only after the marker."""
    insert = f"INSERT INTO {table} ({_COLUMNS}) SELECT {_MARKER_ROW}"
    insert = limit_postgres_wait(insert) if limits_wait else f"{insert} ON CONFLICT DO NOTHING RETURNING 1"
    if not needs_copy:
        return f"WITH marker AS ({insert}) SELECT 1 FROM marker"
    return f"""WITH marker AS ({insert}), other AS (
        INSERT INTO {table} ({_COLUMNS}, comparison_version)
        SELECT {_COPY_ROW} FROM marker ON CONFLICT DO NOTHING RETURNING 1)
    SELECT 1 FROM marker UNION ALL SELECT 1 FROM other"""


def _build_postgres_update(table: str, has_copy: bool) -> str:
    """The statement gives the marker and its copy their final fingerprint, and returns a row for the marker.

    For one UPDATE of both keys, the planner would scan a young table, and a prepared statement would keep
    that plan.
    """
    update = f"UPDATE {table} SET fingerprint = %(final)s WHERE fingerprint = %(first)s"
    other = f", other AS ({update} AND {_IS_COPY})" if has_copy else ""
    return f"WITH marker AS ({update} AND {_IS_MARKER} RETURNING 1){other} SELECT 1 FROM marker"


def _build_mysql_update(table: str, has_copy: bool) -> str:
    """A key without a row would lock a gap."""
    rows = f"({_IS_MARKER} OR {_IS_COPY})" if has_copy else _IS_MARKER
    return f"UPDATE {table} SET fingerprint = %(final)s WHERE {rows} AND fingerprint = %(first)s"


def _check_duplicate(marker: Marker, stored: str | None) -> None:
    """Raises unless the stored fingerprint is that of a finished attempt with the same content."""
    if is_partial(stored):
        raise partly_applied()
    if not is_same_operation(marker.fingerprint, marker.typed, stored):
        raise Conflict("conflict: the business key was already applied with other content")


def is_partial(fingerprint: str | None) -> bool:
    return fingerprint is not None and fingerprint.startswith(PROVISIONAL)


def partly_applied() -> PartlyApplied:
    return PartlyApplied(
        "partly applied: an attempt committed its marker and did not finish. Check its effects; then delete "
        "the marker from consumed_operation and requeue the message, or discard the dead letter"
    )
