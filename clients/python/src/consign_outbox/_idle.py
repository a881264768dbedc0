"""Recognizes a transaction that the server has ended because the handler left it idle."""

from ._driver import Driver, Transaction, is_postgres
from ._errors import causes, database_code

IDLE = (
    "the database ended the transaction because it was idle for too long: "
    "move slow work, such as a call to another service, into a task, before its finish()"
)
# PostgreSQL's idle_in_transaction_session_timeout, and MySQL's ER_CLIENT_INTERACTION_TIMEOUT.
_IDLE_CODES = ("25P03", "4031")
# PgBouncer has no code of its own for its idle_transaction_timeout.
_PGBOUNCER_TIMEOUT = "idle transaction timeout"
# PostgreSQL's class of connection errors, and the two errors of MySQL's clients for a closed connection.
_LOST_CODES = ("08", "2006", "2013")
# The DB-API's classes for an error that has no code, because it does not come from the server.
_LOST_CLASSES = ("InterfaceError", "OperationalError")
_POSTGRES_LIMIT = """SELECT CAST(setting AS FLOAT) / 1000 FROM pg_settings
    WHERE name = 'idle_in_transaction_session_timeout'"""


def was_ended_for_idleness(driver: Driver[Transaction], error: Exception, idle_seconds: float) -> bool:
    """Some drivers report only a closed connection. The transaction's longest pause then shows the cause."""
    code = database_code(error)
    if code in _IDLE_CODES or any(_PGBOUNCER_TIMEOUT in str(cause) for cause in causes(error)):
        return True
    has_lost_class = any(type(cause).__name__ in _LOST_CLASSES for cause in causes(error))
    if not (has_lost_class if code in (None, "0") else str(code).startswith(_LOST_CODES)):
        return False

    try:
        with driver._separate_transaction() as transaction:
            sql = _POSTGRES_LIMIT if is_postgres(driver.dialect(transaction)) else "SELECT @@wait_timeout"
            ((limit,),) = driver.query(transaction, sql, {})
    except Exception:
        return False
    return 0 < float(limit) <= idle_seconds
