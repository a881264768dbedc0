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

from ._driver import Driver, Transaction, is_postgres
from ._errors import DENIED, database_code, find_hidden_deadlock
from ._event import qualify
from ._identity import KEY_CHARACTERS_MAX, is_same_operation
from ._lock_wait import LIMITED_POSTGRES_INSERT, LOCK_TIMEOUTS, MarkerLockedError, limiting_mysql_wait
from ._log import Warnings, log
from ._result import Conflict, PartlyApplied

# A marker has such a fingerprint until its handler has returned.
PROVISIONAL = "partial:"
PUSHED_SUFFIX = ":pushed"
_TABLE = "consumed_operation"
_WHERE = "WHERE consumer_name = %(name)s AND business_key = %(key)s"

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

    @property
    def other_key(self) -> str:
        """Returns the key as the other path computes it, which would reject one that is too long."""
        key = self.key.replace(self.event_id, self.own_id) if self.event_id and self.own_id else self.key
        return key if len(key) <= KEY_CHARACTERS_MAX else self.key

    @property
    def other_name(self) -> str:
        return self.name.removesuffix(PUSHED_SUFFIX) if self.is_pushed else self.name + PUSHED_SUFFIX


class BrokenTransactionError(Exception):
    """The handler returned, but its transaction can no longer commit the marker."""

    def __init__(self) -> None:
        super().__init__(
            "the transaction ended inside the handler: do not roll back or hide a database error"
        )


class AlreadyApplied(Exception):
    def __init__(self) -> None:
        super().__init__("the business key has already been applied, so this transaction is skipped")


class Undo(Exception):
    """Rolls back a block that has served its purpose."""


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
                is_provisional = self._check_privilege(transaction)
                first = PROVISIONAL + secrets.token_hex(28) if is_provisional else marker.fingerprint
                try:
                    self._insert(transaction, marker, first)
                except Exception as error:
                    insert_error = error
                    raise

                if not marker.is_from_queue and not self._insert_copy(transaction, marker, first):
                    other = self._read_other(transaction, marker, locks=is_provisional or within is not None)
                if other:
                    _check_duplicate(marker, other[0])
                else:
                    yield transaction
                # A duplicate keeps this marker too, because consign's verification looks for it.
                self._complete(transaction, marker, first)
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
        return bool(
            self._read(transaction, marker, is_joined=False)
            or self._read_other(transaction, marker, locks=False)
        )

    def probe(self, marker: Marker) -> Literal["absent", "partial", "final", "database failing"]:
        """Returns the marker's state after a failed attempt, and tests whether the database takes writes."""
        try:
            # This never commits, because a scoped session may have the changes of a failed task.
            with suppress(Undo), self._driver.transaction() as transaction:
                if not (stored := self._read(transaction, marker, is_joined=False)):
                    self._insert(transaction, Marker(marker.name, f"probe:{secrets.token_hex(16)}"), None)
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

    def _insert(self, transaction: Transaction, marker: Marker, fingerprint: str | None) -> None:
        sql = (
            f"INSERT INTO {self._table} (consumer_name, business_key, event_id, fingerprint) "
            "VALUES (%(name)s, %(key)s, %(event_id)s, %(fingerprint)s)"
        )
        is_mysql = not is_postgres(self._driver.dialect(transaction))
        if not is_mysql:
            limited = LIMITED_POSTGRES_INSERT.format(table=self._table)
            sql = limited if marker.is_pushed else f"{sql} ON CONFLICT DO NOTHING"
        values = {"name": marker.name, "key": marker.key, "event_id": marker.event_id}

        limits_session = is_mysql and marker.is_pushed
        with limiting_mysql_wait(self._driver, transaction) if limits_session else nullcontext():
            count = self._driver.execute(transaction, sql, values | {"fingerprint": fingerprint})
        if count != 1:
            raise RuntimeError("the marker exists but cannot be read: it may have just been deleted")

    def _insert_copy(self, transaction: Transaction, marker: Marker, fingerprint: str | None) -> bool:
        """Returns false if the other name has a row. Waits for a transaction that is inserting one."""
        into = (
            f"INTO {self._table} (consumer_name, business_key, event_id, fingerprint, comparison_version) "
            "VALUES (%(name)s, %(key)s, %(event_id)s, %(fingerprint)s, 0)"
        )
        is_mysql = not is_postgres(self._driver.dialect(transaction))
        # IGNORE hides only a duplicate, because the table has just accepted these values.
        sql = f"INSERT IGNORE {into}" if is_mysql else f"INSERT {into} ON CONFLICT DO NOTHING"
        values = {"name": marker.other_name, "key": marker.other_key, "event_id": marker.event_id}
        return self._driver.execute(transaction, sql, values | {"fingerprint": fingerprint}) == 1

    def _read_other(self, transaction: Transaction, marker: Marker, locks: bool) -> list[str | None]:
        """Skips consign's own markers and copies, which have a version and prove no effect by themselves."""
        sql = f"SELECT fingerprint FROM {self._table} {_WHERE} AND comparison_version IS NULL"
        if locks and not is_postgres(self._driver.dialect(transaction)):
            sql += " LOCK IN SHARE MODE"
        values = {"name": marker.other_name, "key": marker.other_key}
        return [row[0] for row in self._driver.query(transaction, sql, values)]

    def _read(self, transaction: Transaction, marker: Marker, is_joined: bool) -> list[str | None]:
        sql = f"SELECT fingerprint FROM {self._table} {_WHERE}"
        if is_joined and not is_postgres(self._driver.dialect(transaction)):
            sql += " LOCK IN SHARE MODE"  # the transaction's snapshot may be older than the marker
        return [
            row[0] for row in self._driver.query(transaction, sql, {"name": marker.name, "key": marker.key})
        ]

    def _complete(self, transaction: Transaction, marker: Marker, first: str | None) -> None:
        # After an error that the handler caught, COMMIT can report success for a rolled-back transaction.
        try:
            if is_partial(first):
                sql = f"UPDATE {self._table} SET fingerprint = %(final)s {_WHERE} AND fingerprint = %(first)s"
                values = {"name": marker.name, "key": marker.key, "first": first, "final": marker.fingerprint}
                count = self._driver.execute(transaction, sql, values)
                if not marker.is_from_queue:
                    copy = {"name": marker.other_name, "key": marker.other_key}
                    self._driver.execute(transaction, sql, values | copy)
            else:
                count = len(self._read(transaction, marker, is_joined=False))
        except Exception as error:
            raise BrokenTransactionError from error
        if count != 1:
            raise BrokenTransactionError


def _check_duplicate(marker: Marker, stored: str | None) -> None:
    """Raises unless the stored fingerprint is that of a finished attempt with the same content."""
    if is_partial(stored):
        raise partly_applied()
    if not is_same_operation(marker.fingerprint, stored):
        raise Conflict("conflict: the business key was already applied with other content")


def is_partial(fingerprint: str | None) -> bool:
    return fingerprint is not None and fingerprint.startswith(PROVISIONAL)


def partly_applied() -> PartlyApplied:
    return PartlyApplied(
        "partly applied: an attempt committed its marker and did not finish. Check its effects; then delete "
        "the marker from consumed_operation and requeue the message, or discard the dead letter"
    )
