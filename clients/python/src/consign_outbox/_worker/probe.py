"""Checks that the handlers use the database of consign, which has just stored a random value there."""

import time
from collections.abc import Callable

from .._driver import Driver, Transaction
from .._errors import DENIED, NO_SUCH_TABLE, database_code
from .._event import qualify
from .._pgpool import on_primary
from .options import INVALID_USAGE, WorkerError

# Behind a balancer, the pool may read from a node that lags.
_LAG_SECONDS = 3
_PAUSE_SECONDS = 0.2

FindsProbe = Callable[[str], bool]


def finds_probe(driver: Driver[Transaction], schema: str | None, value: str) -> bool:
    try:
        with driver.transaction() as transaction:
            table = qualify(schema or driver._default_schema(), "consign_process")
            sql = f"SELECT holder FROM {table} WHERE subject = %(subject)s"
            sql = on_primary(sql, driver.dialect(transaction))
            return bool(driver.query(transaction, sql, {"subject": f"probe {value}"}))
    except Exception as error:
        code = database_code(error)
        if code in NO_SUCH_TABLE:
            return False
        if code in DENIED:
            raise WorkerError(
                "cannot check that the inbox's pool and consign use the same database: "
                "grant the pool's account SELECT on the table consign_process",
                INVALID_USAGE,
            ) from error
        raise WorkerError(f"cannot use the inbox's database: {error}") from error


def require_probe(finds: FindsProbe, value: str) -> None:
    deadline = time.monotonic() + _LAG_SECONDS
    while not finds(value):
        if time.monotonic() > deadline:
            raise WorkerError(
                "the inbox's pool and consign use different databases or schemas, so the handlers would "
                "apply the events of one in the other: correct the option database_url, "
                "or the variables CONSIGN__STORE__*",
                INVALID_USAGE,
            )
        time.sleep(_PAUSE_SECONDS)
