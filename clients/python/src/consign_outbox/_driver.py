"""The interface between the package and a database library."""

import inspect
import re
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Any, Generic, NoReturn, TypeVar
from uuid import uuid4

from ._errors import database_code
from ._pgpool import STAY_ON_PRIMARY
from ._worker.url import refuse

Transaction = TypeVar("Transaction")
Rows = Sequence[Sequence[Any]]
Values = Mapping[str, Any]

_MYSQL_TRANSACTION_HAS_BEGUN = "1568"
_COMMENTS = r"(?:\s|;|--[^\n]*|\#[^\n]*|/\*.*?\*/)*+"
_TRANSACTION_CONTROL = re.compile(
    _COMMENTS
    + r"(COMMIT|END|ABORT|BEGIN(?!\s+NOT\s+ATOMIC)|START\s+TRANSACTION|PREPARE\s+TRANSACTION"
    + r"|ROLLBACK(?!\s+(?:WORK\s+|TRANSACTION\s+)?TO\b))\b",
    re.IGNORECASE | re.DOTALL,
)
_WRITE = re.compile(_COMMENTS + r"(INSERT|UPDATE|DELETE|REPLACE|MERGE|TRUNCATE)\b", re.IGNORECASE | re.DOTALL)


class Guard:
    """Watches what a handler does with its transaction."""

    def __init__(self) -> None:
        self.is_used = False
        self.other_databases: set[str] = set()
        self.refusal: Exception | None = None
        # Only the package's own drivers report when the transaction is idle.
        self._idle_since: float | None = None
        self._longest_idle_seconds = 0.0

    def check(self, sql: str) -> None:
        """Call this before each statement in the transaction. It raises for COMMIT, ROLLBACK and BEGIN."""
        self.is_used = True
        self._end_idle()
        if found := _TRANSACTION_CONTROL.match(sql):
            self.refuse(found[1].upper())

    def check_other(self, database: str, sql: str) -> None:
        """Call this before each statement in another database, so that the inbox can warn about writes."""
        if is_write(sql):
            self.other_databases.add(database)

    def refuse(self, operation: str) -> NoReturn:
        """Raises an error. The attempt fails even if the handler catches it."""
        self.fail(
            f"{operation} is refused: a handler must not commit, roll back or begin a transaction. "
            "The inbox commits when the handler returns; use a savepoint to undo a part of the change"
        )

    def fail(self, reason: str) -> NoReturn:
        """Like `refuse`, with a reason of your own."""
        self.refusal = RuntimeError(reason)
        raise self.refusal

    def _begin_idle(self) -> None:
        self._idle_since = time.monotonic()

    def _end_idle(self) -> None:
        if (since := self._idle_since) is not None:
            self._longest_idle_seconds = max(self._longest_idle_seconds, time.monotonic() - since)
            self._idle_since = None


class Driver(ABC, Generic[Transaction]):
    """Runs the package's statements through a library. `Transaction` is the type that handlers get.

    Statements have parameters such as `%(name)s`. Errors must be those of the database's driver, or have them
    as their `__cause__`.
    """

    @abstractmethod
    def dialect(self, transaction: Transaction) -> str:
        """Returns "postgresql", "mysql" or "mariadb". The package refuses any other database."""

    @abstractmethod
    def transaction(self) -> AbstractContextManager[Transaction]:
        """Opens a transaction that commits when the block ends, or rolls back if the block raises."""

    @abstractmethod
    def execute(self, transaction: Transaction, sql: str, values: Values) -> int:
        """Runs a statement, and returns the number of affected rows."""

    @abstractmethod
    def query(self, transaction: Transaction, sql: str, values: Values) -> Rows:
        """Runs a SELECT, and returns its rows as sequences. On PostgreSQL, its WITH clause may write."""

    def current(self) -> Transaction | None:
        """Returns the framework's open transaction, in which `once` refuses to run without `within`."""
        return None

    @contextmanager
    def savepoint(self, transaction: Transaction) -> Iterator[None]:
        """Undoes the block's statements if it raises. An ORM must also forget its pending changes."""
        name = f"consign_{uuid4().hex}"
        self.execute(transaction, f"SAVEPOINT {name}", {})
        try:
            yield
        except BaseException:
            self.execute(transaction, f"ROLLBACK TO SAVEPOINT {name}", {})
            if is_postgres(self.dialect(transaction)):
                self.execute(transaction, STAY_ON_PRIMARY, {})
            raise
        self.execute(transaction, f"RELEASE SAVEPOINT {name}", {})

    def prevent_commit(self, transaction: Transaction) -> None:
        """Makes the commit of a joined transaction fail, after MySQL has rolled that transaction back."""
        self.execute(transaction, "ROLLBACK RELEASE", {})  # the server closes the connection

    @contextmanager
    def guard(self, transaction: Transaction, guard: Guard) -> Iterator[Transaction]:
        """Surrounds the handler, and yields its argument. An ORM must flush at the end of the block.

        Override this to show the handler's statements to `guard`. Without that, the inbox cannot refuse a
        COMMIT, and rejects the message as partly applied if the handler commits and then fails.
        """
        guard.is_used = True
        yield transaction

    # Only the package's own drivers override the following methods.

    def _default_schema(self) -> str | None:
        """Returns the schema of consign's tables, for a caller that names none."""
        return None

    def _native_connection(self, transaction: Transaction) -> object:
        """Returns the object that keeps the transaction's prepared statements."""
        return transaction

    def _separate_transaction(self) -> AbstractContextManager[Transaction]:
        """Like `transaction`, but never in a session that the application's code shares."""
        return self.transaction()

    @contextmanager
    def _read_committed_transaction(self) -> Iterator[Transaction]:
        """That level takes no gap locks on MySQL, and lets each statement see the latest commits."""
        with self._separate_transaction() as transaction:
            self._set_read_committed(transaction)
            yield transaction

    def _set_read_committed(self, transaction: Transaction) -> None:
        try:
            self.execute(transaction, "SET TRANSACTION ISOLATION LEVEL READ COMMITTED", {})
        except Exception as error:
            if database_code(error) != _MYSQL_TRANSACTION_HAS_BEGUN:  # as an application's driver may do
                raise

    def _release_connection(self) -> None:
        """Gives up a connection that the thread has kept after its last transaction."""

    def _derive_url(self, transaction: Transaction, database: str, user: str) -> str:
        """Returns the URL with which the worker's child connects."""
        refuse("the inbox has a driver of your own")

    def _pool_size(self, transaction: Transaction) -> int | None:
        """Returns the most connections that handlers can have at once, if that is known."""
        return None

    def _push_scope(self) -> Callable[[], AbstractContextManager[object]]:
        """Returns what surrounds each push in a worker, in place of a web framework's request cycle."""
        return nullcontext

    def _thread_scope(self) -> AbstractContextManager[object]:
        """Surrounds all pushes of one of the worker's threads."""
        return nullcontext()


@contextmanager
def guarding(driver: Driver[Transaction], transaction: Transaction, guard: Guard) -> Iterator[Transaction]:
    """Surrounds the application's code, and fails after a refusal even if that code has caught it."""
    try:
        with driver.guard(transaction, guard) as guarded:
            yield guarded
    finally:
        guard._end_idle()
    if guard.refusal:
        raise guard.refusal


def require_has_run(returned: object) -> None:
    if inspect.isawaitable(returned) or inspect.isgenerator(returned) or inspect.isasyncgen(returned):
        if inspect.iscoroutine(returned):
            returned.close()
        raise TypeError(
            f"the handler returned a {type(returned).__name__}, whose code has not run: await it, "
            "do not yield, and use consign_outbox.sqlalchemy_asyncio.Inbox for `async def`"
        )


def is_write(sql: str) -> bool:
    return _WRITE.match(sql) is not None


def is_postgres(dialect: str) -> bool:
    """Returns false for MySQL and MariaDB, and raises for any other database."""
    if dialect not in ("postgresql", "mysql", "mariadb"):
        raise ValueError(f"the database {dialect!r} is not supported: use PostgreSQL, MySQL or MariaDB")
    return dialect == "postgresql"
