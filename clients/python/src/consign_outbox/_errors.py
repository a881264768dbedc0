"""Reads the database's error code from the exceptions of drivers and frameworks."""

UNIQUE_VIOLATIONS = frozenset({"23505", "1062"})
# A value or a constraint (SQLSTATE classes 22 and 23), an index row that is too large, or a trigger's error.
_POSTGRES_REFUSALS = ("22", "23", "54000", "P0001")
# The same by MySQL's and MariaDB's numbers, because their SQLSTATE is often the general HY000.
_MYSQL_REFUSALS = frozenset(
    {1048, 1062, 1264, 1265, 1292, 1366, 1406, 1451, 1452, 1644, 1690, 3140, 3819, 4025}
)
# Django replaces some of MySQL's errors with its own, without a cause.
_MYSQL_MODULES = ("MySQLdb", "asyncmy.", "django.db.", "mysql.connector.", "pymysql.")
_CAUSES_MAX = 16


def database_code(error: BaseException | None) -> str | None:
    """Returns PostgreSQL's SQLSTATE or MySQL's error number, from the error or from one of its causes."""
    for _ in range(_CAUSES_MAX):
        if error is None:
            break
        if type(error).__module__.startswith(_MYSQL_MODULES) and error.args and type(error.args[0]) is int:
            return str(error.args[0])
        if state := getattr(error, "sqlstate", None) or getattr(error, "pgcode", None):
            return str(state)
        error = error.__cause__
    return None


def is_refusal(code: str) -> bool:
    """Returns true if the database refused the message's data, so that a retry would fail too."""
    return code.startswith(_POSTGRES_REFUSALS) if len(code) == 5 else int(code) in _MYSQL_REFUSALS
