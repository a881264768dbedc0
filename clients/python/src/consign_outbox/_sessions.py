"""The driver for SQLAlchemy's sessions."""

import functools
import re
import sys
import weakref
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress
from typing import Any, NoReturn, cast

from sqlalchemy import Connection, CursorResult, Engine, QueuePool, event, table, update
from sqlalchemy.exc import SQLAlchemyError, UnboundExecutionError
from sqlalchemy.orm import Session, SessionTransaction, SessionTransactionOrigin, scoped_session

from ._driver import Driver, Guard, Rows, Values, is_postgres
from ._errors import database_code, unsupported
from ._log import log
from ._pgpool import STAY_ON_PRIMARY
from ._scoped import refusing_other_sessions
from ._watching import watching
from ._worker.url import Parameters, is_libpq, libpq_url, mysql_url, postgres_url, refuse

_UNCOMMITTED_NAMES_MAX = 10
_TRANSACTION_HAS_QUERIED = "25001"
_PARAMETER = re.compile(r"%\((\w+)\)s")
# The DB-API's values of `paramstyle`, and SQLAlchemy's own for asyncpg.
_POSITIONAL_STYLES = {"format": "%s", "qmark": "?", "numeric": ":{}", "numeric_dollar": "${}"}
# Makes a session whose `get_bind` sends reads to a replica choose the primary. It is never executed.
_A_WRITE = update(table("outbox_event"))
_uncommitted: weakref.WeakKeyDictionary[Session | Connection, list[str]] = weakref.WeakKeyDictionary()


class SessionDriver(Driver[Session]):
    def __init__(self, sessions: Callable[[], Session], *, are_disposable: bool = False) -> None:
        """`are_disposable` says that `sessions` is known to create a session that nothing else uses."""
        self.sessions = sessions
        self.are_disposable = are_disposable
        self._hook_queries_first = False
        self.registered: Callable[[], Session | None] | None = None
        if isinstance(sessions, scoped_session):
            self.registered = functools.partial(_registered, sessions)

    def dialect(self, transaction: Session) -> str:
        return _connection(transaction).dialect.name

    @contextmanager
    def transaction(self) -> Iterator[Session]:
        session = self.sessions()
        if not isinstance(session, Session):
            raise unsupported(session, "a function that returns a Session")
        with self._transaction_of(session, closes=not isinstance(self.sessions, scoped_session)):
            yield session

    @contextmanager
    def _separate_transaction(self) -> Iterator[Session]:
        if isinstance(self.sessions, scoped_session):
            with self.sessions.session_factory() as session, session.begin():
                yield session
        else:
            with self.transaction() as session:
                yield session

    @contextmanager
    def _read_committed_transaction(self) -> Iterator[Session]:
        """After a query of a session's hook, PostgreSQL refuses SET TRANSACTION.

        The level is then chosen when the session takes its connection. That is no default, because it would
        hide an engine's AUTOCOMMIT, and because pg8000 changes the server's session for it.
        """
        if not self._hook_queries_first:
            with ExitStack() as stack:
                try:
                    session = stack.enter_context(super()._read_committed_transaction())
                except Exception as error:
                    if database_code(error) != _TRANSACTION_HAS_QUERIED:
                        raise
                    self._hook_queries_first = True
                else:
                    yield session
                    return

        with self._separate_transaction() as session:
            _connection(session, execution_options={"isolation_level": "READ COMMITTED"})
            self._set_read_committed(session)  # fails if the session already had its connection
            yield session

    @contextmanager
    def _transaction_of(self, session: Session, closes: bool) -> Iterator[None]:
        # An earlier query of the request, such as in Flask's `before_request`, has begun a transaction.
        begun = session.get_transaction()
        is_implicit = begun is not None and begun.origin is SessionTransactionOrigin.AUTOBEGIN
        try:
            with begun if begun and is_implicit else session.begin():
                yield
        finally:
            if self.are_disposable:
                _disable(session)
            if closes:
                session.close()

    def execute(self, transaction: Session, sql: str, values: Values) -> int:
        return _execute(transaction, sql, values).rowcount

    def query(self, transaction: Session, sql: str, values: Values) -> Rows:
        return _execute(transaction, sql, values).all()

    def current(self) -> Session | None:
        if isinstance(self.sessions, scoped_session) and self.sessions().in_transaction():
            return cast(Session, self.sessions())
        return None

    @contextmanager
    def savepoint(self, transaction: Session) -> Iterator[None]:
        connection = _connection(transaction)
        _require_transaction(connection)
        try:
            with transaction.begin_nested():
                yield
        except Exception:
            if is_postgres(connection.dialect.name):
                with suppress(SQLAlchemyError):  # the connection may be closed already
                    connection.exec_driver_sql(STAY_ON_PRIMARY)
            raise

    def prevent_commit(self, transaction: Session) -> None:
        _connection(transaction).invalidate()

    @contextmanager
    def guard(self, transaction: Session, guard: Guard) -> Iterator[Session]:
        with (
            watching(transaction, _connection(transaction), guard),
            refusing_other_sessions(transaction, self.registered, guard)
            if self.registered
            else nullcontext(),
        ):
            guard._begin_idle()
            yield transaction
            if not guard.refusal:
                transaction.flush()

    def _native_connection(self, transaction: Session) -> object:
        connection = _connection(transaction)
        pooled = connection.connection
        return pooled.dbapi_connection if connection.dialect.driver == "asyncpg" else pooled.driver_connection

    def _derive_url(self, transaction: Session, database: str, user: str) -> str:
        connection = _connection(transaction)
        arguments = _connect_arguments(connection.engine)
        if is_libpq(raw := connection.connection.driver_connection):
            return libpq_url(raw, arguments or {})
        if not arguments:
            refuse("the engine gets its connections from a function of your own")
        if is_postgres(connection.dialect.name):
            return postgres_url(arguments, database, user)
        return mysql_url(arguments, database)

    def _pool_size(self, transaction: Session) -> int | None:
        pool = _connection(transaction).engine.pool
        overflow = getattr(pool, "_max_overflow", -1)  # -1 is no limit
        return pool.size() + overflow if isinstance(pool, QueuePool) and overflow >= 0 else None

    def _push_scope(self) -> Callable[[], AbstractContextManager[object]]:
        sessions, flask = self.sessions, sys.modules.get("flask")
        app = flask.current_app._get_current_object() if flask and flask.has_app_context() else None

        @contextmanager
        def scope() -> Iterator[None]:
            with app.app_context() if app else nullcontext():
                try:
                    yield
                finally:
                    if isinstance(sessions, scoped_session):
                        sessions.remove()

        return scope


def _connect_arguments(engine: Engine) -> Parameters | None:
    """Opens a connection to see the driver's arguments, because the engine's URL lacks `connect_args`."""
    seen: list[Parameters] = []

    def record(_: object, __: object, positional: object, named: Parameters) -> None:
        seen.append({**named, "dsn": positional} if positional else dict(named))

    pool = engine.pool.recreate()
    event.listen(engine, "do_connect", record)
    try:
        pool.connect().close()
    finally:
        event.remove(engine, "do_connect", record)
        pool.dispose()
    return seen[0] if seen else None


def resolve(db: object) -> Session | Connection:
    """Returns the session that a `scoped_session` stands for, and refuses what has no transaction."""
    db = db() if isinstance(db, scoped_session) else db
    if not isinstance(db, Session | Connection):
        raise unsupported(db, "SQLAlchemy's Session, scoped_session or Connection")
    return db


def _connection(db: Session | Connection, **options: Any) -> Connection:
    if isinstance(db, Connection):
        return db
    try:
        return db.connection(bind_arguments={"clause": _A_WRITE}, **options)
    except UnboundExecutionError as error:
        # `binds` is public since SQLAlchemy 2.1.
        engines = set(getattr(db, "binds", getattr(db, "_Session__binds", {})).values())
        if len(engines) != 1:
            raise ValueError(
                f"the session has no default engine, and {len(engines)} in `binds`: "
                "also pass bind= with the engine of the database that has consign's tables"
            ) from error
        return db.connection(bind_arguments={"bind": engines.pop()}, **options)


def _execute(db: Session | Connection, sql: str, values: Values) -> CursorResult[Any]:
    connection = _connection(db)
    _require_transaction(connection)

    # Compiling a `text()` would take longer than running it.
    style = connection.dialect.paramstyle
    if style == "pyformat":
        return connection.exec_driver_sql(sql, values)
    if style == "named":
        return connection.exec_driver_sql(_PARAMETER.sub(r":\1", sql), values)

    positional: list[object] = []

    def place(found: re.Match[str]) -> str:
        positional.append(values[found[1]])
        return _POSITIONAL_STYLES[style].format(len(positional))

    sql = _PARAMETER.sub(place, sql)
    return connection.exec_driver_sql(sql, tuple(positional))


def _require_transaction(connection: Connection) -> None:
    driver = connection.connection.dbapi_connection
    if driver is not None and connection.dialect.detect_autocommit_setting(driver):
        raise RuntimeError("the connection has no transaction: use an isolation level other than AUTOCOMMIT")


def _registered(sessions: scoped_session[Session]) -> Session | None:
    try:
        return sessions() if sessions.registry.has() else None
    except RuntimeError:  # Flask has no application context in another thread
        return None


def _disable(session: Session) -> None:
    """A closed session would begin a new transaction for a task or thread that the handler left running."""

    def refuse(*_: object, **__: object) -> NoReturn:
        raise RuntimeError("the handler's transaction has ended: finish all work before the handler returns")

    session.autobegin = False
    vars(session)["get_bind"] = refuse  # each statement and each flush calls this


def expect_commit(db: Session | Connection, what: str) -> None:
    """Logs a warning if `db` is closed or dropped before its next commit or rollback.

    SQLAlchemy begins a transaction by itself, so a forgotten commit is no error at the time of the write.
    """
    if db not in _uncommitted:
        _uncommitted[db] = _watch(db)
    if len(_uncommitted[db]) < _UNCOMMITTED_NAMES_MAX:
        _uncommitted[db].append(what)


def _watch(db: Session | Connection) -> list[str]:
    pending: list[str] = []

    def report() -> None:
        if pending:
            log.warning(
                "lost %s: the transaction ended without a commit; commit after the call", ", ".join(pending)
            )
            pending.clear()

    def after_commit_or_rollback(session: Session) -> None:
        if not session.in_nested_transaction():
            pending.clear()

    def after_transaction_end(_: Session, transaction: SessionTransaction) -> None:
        if transaction.parent is None:
            report()

    def rollback(_: Connection) -> None:
        # A Connection has the same event for close() and rollback(), so only an exception shows the intent.
        if sys.exception():
            pending.clear()
        report()

    if isinstance(db, Session):
        event.listen(db, "after_commit", after_commit_or_rollback)
        event.listen(db, "after_rollback", after_commit_or_rollback)
        event.listen(db, "after_transaction_end", after_transaction_end)
    else:
        event.listen(db, "commit", lambda _: pending.clear())
        event.listen(db, "rollback", rollback)
    weakref.finalize(db, report)
    return pending
