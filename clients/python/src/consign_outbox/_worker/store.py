"""Finds the database and the schema that an inbox uses."""

from dataclasses import dataclass, field

from .._driver import Driver, Transaction, is_postgres
from .options import Invocation, WorkerError
from .url import with_database


@dataclass(frozen=True)
class Store:
    """The section [store] of the config, and the most connections that the inbox's pool can have."""

    url: str = field(repr=False)
    schema: str | None = None
    time_zone: str | None = None
    pool_size: int | None = None


def find_store(driver: Driver[Transaction], schema: str | None, invocation: Invocation) -> Store:
    url = invocation.options.get("database_url") or ""
    # An inbox whose `around` hook selects the database cannot connect here.
    if url.startswith(("mysql", "mariadb")):
        return Store(with_database(url, schema) if schema else url)
    if url and schema:
        return Store(url, schema)

    try:
        # A scoped session's transaction would be committed here, or else stay open while the worker runs.
        if driver.current() is not None:
            raise WorkerError(
                "the worker cannot start inside an open transaction, whose events it would not see: "
                "commit or roll back first. To test with Django, use TransactionTestCase instead of TestCase"
            )
        with driver.transaction() as transaction:
            return _ask(driver, transaction, schema or driver._default_schema(), invocation)
    except WorkerError:
        raise
    except Exception as error:
        raise WorkerError(f"cannot use the inbox's database: {error}") from error


def _ask(
    driver: Driver[Transaction], transaction: Transaction, schema: str | None, invocation: Invocation
) -> Store:
    time_zone = search_path = None
    if is_postgres(driver.dialect(transaction)):
        sql = "SELECT current_database(), session_user, array_to_string(current_schemas(false), ', ')"
        ((database, user, search_path),) = driver.query(transaction, sql, {})
        # With public after the schema, consign would find the tables of another inbox there.
        search_path = schema or search_path
    else:
        sql = "SELECT DATABASE(), USER(), @@session.time_zone, @@global.time_zone"
        ((database, user, own_zone, usual_zone),) = driver.query(transaction, sql, {})
        database = schema or database  # a schema is a database on MySQL
        # An event's due time is in the zone of the session that wrote it.
        time_zone = None if own_zone == usual_zone else own_zone

    url = invocation.options.get("database_url") or ""
    if not url and not invocation.prints_config:
        url = driver._derive_url(transaction, database, user)
    return Store(url, search_path, time_zone, driver._pool_size(transaction))
