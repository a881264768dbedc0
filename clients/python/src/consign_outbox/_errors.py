"""Reads the database's error code from the exceptions of drivers and frameworks."""

from collections.abc import Iterator

# Django replaces some of MySQL's errors with its own, without a cause.
_MYSQL_MODULES = ("MySQLdb", "asyncmy.", "django.db.", "mysql.connector.", "pymysql.")
NO_SUCH_TABLE = ("42P01", "1049", "1146")
DENIED = ("42501", "1044", "1142", "1143")
_CAUSES_MAX = 16
_MYSQL_DEADLOCK = "1213"
_MYSQL_NO_SUCH_SAVEPOINT = "1305"


def causes(error: BaseException | None) -> Iterator[BaseException]:
    """Yields the error and its causes, the root cause last."""
    for _ in range(_CAUSES_MAX):
        if error is None:
            break
        yield error
        error = error.__cause__


def database_code(error: BaseException) -> str | None:
    """Returns PostgreSQL's SQLSTATE or MySQL's error number, from the error or from one of its causes."""
    for cause in causes(error):
        if type(cause).__module__.startswith(_MYSQL_MODULES) and cause.args and type(cause.args[0]) is int:
            return str(cause.args[0])
        if state := getattr(cause, "sqlstate", None) or getattr(cause, "pgcode", None):
            return str(state)
        # pg8000 passes the fields of the server's error message, in which C is the code.
        fields = cause.args[0] if type(cause).__module__.startswith("pg8000.") and cause.args else None
        if isinstance(fields, dict) and "C" in fields:
            return str(fields["C"])
    return None


def find_hidden_deadlock(error: BaseException) -> BaseException | None:
    """Returns MySQL's deadlock error, if `error` comes from the rollback to a savepoint that followed it."""
    for _ in range(_CAUSES_MAX):
        if database_code(error) != _MYSQL_NO_SUCH_SAVEPOINT or error.__context__ is None:
            break
        error = error.__context__
        if database_code(error) == _MYSQL_DEADLOCK:
            return error
    return None


def unsupported(value: object, expected: str) -> TypeError:
    kind = type(value)
    return TypeError(
        f"{kind.__module__}.{kind.__qualname__} is not supported here: pass {expected}. "
        "For another library, implement consign_outbox.driver.Driver"
    )
