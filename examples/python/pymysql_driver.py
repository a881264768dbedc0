"""A driver for a library that the package does not know."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from consign_outbox.driver import Driver, Rows, Values
from pymysql import Connection


class PyMySqlDriver(Driver[Connection]):
    def __init__(self, connect: Callable[[], Connection]) -> None:
        self.connect = connect

    def dialect(self, transaction: Connection) -> str:
        return "mysql"

    @contextmanager
    def transaction(self) -> Iterator[Connection]:
        with self.connect() as connection:  # closing it rolls back
            connection.begin()
            yield connection
            connection.commit()

    def execute(self, transaction: Connection, sql: str, values: Values) -> int:
        with transaction.cursor() as cursor:
            return cursor.execute(sql, values)

    def query(self, transaction: Connection, sql: str, values: Values) -> Rows:
        with transaction.cursor() as cursor:
            cursor.execute(sql, values)
            return cursor.fetchall()
