"""The guide's driver for PyMySQL. These tests run only on MySQL."""

from contextlib import suppress
from typing import Any

import pymysql
import pytest
from consign_outbox.driver import Inbox, emit
from consign_outbox.testing import assert_emitted, deliver
from pymysql_driver import PyMySqlDriver

from sales import NOTHING, ONCE, URL, Sale

driver = PyMySqlDriver(lambda: pymysql.connect(**URL.translate_connect_args(username="user")))
inbox = Inbox("billing", driver)


@inbox.handler("Sold", key="{id}", fingerprint=[])
def bill(connection: Any, sale: dict[str, Any]) -> None:
    connection.cursor().execute("INSERT INTO effect VALUES (%s)", [sale["id"]])
    emit(driver, connection, sale["id"], {})
    if sale.get("fails"):
        raise KeyError


def test_message_is_applied_once() -> None:
    sale = Sale()

    assert [inbox.handle(*sale.message).outcome for _ in range(2)] == ["applied", "duplicate"]
    assert sale.stored() == ONCE


def test_default_savepoint_undoes_only_the_failed_work() -> None:
    applied, failed = Sale(), Sale()

    with driver.transaction() as connection:
        assert deliver(connection, inbox, "Sold", {"id": applied.id}) == "applied"
        with suppress(KeyError):
            inbox.once(
                failed.id, lambda each: bill(each, {"id": failed.id, "fails": True}), within=connection
            )
        assert_emitted(connection, applied.id, driver=driver)

    assert (applied.stored(), failed.stored()) == (ONCE, NOTHING)


def test_commit_that_the_driver_cannot_refuse_is_partly_applied() -> None:
    sale, committing = Sale(), Inbox("billing", driver)

    @committing.handler("Sold", key="{id}")
    def handler(connection: Any, _: object) -> None:
        connection.commit()
        raise KeyError

    assert committing.handle(*sale.message).reason.startswith("partly applied")


def test_joined_transaction_that_ended_inside_once_cannot_commit() -> None:
    with pytest.raises(pymysql.OperationalError), driver.transaction() as connection, suppress(Exception):
        inbox.once(Sale().id, lambda each: each.rollback(), within=connection)
