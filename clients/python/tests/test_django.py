"""Django's other aliases, and its atomic blocks."""

import unittest
from typing import Any

import django
import django.test
import pymysql
import pytest
from consign_outbox import Job, Reject
from consign_outbox.django import Inbox, atomic_save, cancel, emit
from django.conf import settings
from django.db import connection, connections, models, transaction
from django.db.models.signals import post_delete, post_save
from django.utils import timezone, translation

from sales import IS_MYSQL, NOTHING, ONCE, PREFIX, SCHEMA, SECRET, URL, Sale, rows

pymysql.install_as_MySQLdb()  # mysqlclient would have to be compiled
DATABASE = {
    "ENGINE": f"django.db.backends.{URL.get_backend_name()}",
    "HOST": URL.host,
    "PORT": URL.port,
    "USER": URL.username,
    "PASSWORD": URL.password or "",
    "NAME": URL.database,
}
SQLITE = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}
settings.configure(DATABASES={"default": DATABASE, "other": dict(DATABASE), "sqlite": SQLITE})
django.setup()


def execute(alias: str, sql: str) -> None:
    with connections[alias].cursor() as cursor:
        cursor.execute(sql)


def deliver_twice(using: str, alias: str, statement: str | None = None, **options: Any) -> Sale:
    """The handler runs a statement on the alias, and fails the first time."""
    sale, inbox, failures = Sale(), Inbox("billing", using=using, schema=SCHEMA), [KeyError()]

    @inbox.handler("Sold", key="{id}", **options)
    def handler(_: object) -> None:
        execute(using, "SELECT 1")
        execute(alias, statement or sale.insert)
        if failures:
            raise failures.pop()

    assert [inbox.handle(*sale.message).outcome for _ in range(2)] == ["failed", "applied"]
    return sale


def test_write_to_another_alias_is_reported_once(caplog: pytest.LogCaptureFixture) -> None:
    deliver_twice("default", "other")

    assert caplog.text.count("'billing': the handler for 'Sold' wrote to ['other']") == 1


def test_read_or_declared_write_on_another_alias_is_not_reported(caplog: pytest.LogCaptureFixture) -> None:
    deliver_twice("default", "other", "SELECT 1")
    deliver_twice("default", "other", outside_transaction=True)

    assert "outside_transaction" not in caplog.text


def test_inbox_can_use_another_alias() -> None:
    assert deliver_twice("other", "other").stored() == ONCE


@atomic_save
class Effect(models.Model):
    order_id: Any = models.CharField(max_length=32, primary_key=True)

    class Meta:
        app_label = "sales"
        db_table = "effect"


class Router:
    def db_for_write(self, *_: object, **__: object) -> str:
        return "other"


def announce(instance: Effect, **_: object) -> None:
    emit("Changed", {}, aggregate_id=instance.pk, schema=SCHEMA)


post_save.connect(announce, Effect)
post_delete.connect(announce, Effect)


@django.test.override_settings(DATABASE_ROUTERS=[Router()])
def test_event_commits_with_its_row_in_the_database_of_a_router() -> None:
    sale = Sale()

    with pytest.raises(KeyError), transaction.atomic():  # as with ATOMIC_REQUESTS
        Effect(sale.id).save(force_insert=True)
        raise KeyError

    events = rows(f"SELECT event_type FROM {PREFIX}outbox_event WHERE aggregate_id = '{sale.id}'")
    assert (sale.stored(), events) == ((1, 0), ["Changed"])


@django.test.override_settings(DATABASE_ROUTERS=[Router()])
def test_emit_needs_using_while_another_database_is_in_an_atomic_block() -> None:
    sale = Sale()
    execute("other", sale.insert)

    with transaction.atomic():
        with pytest.raises(transaction.TransactionManagementError, match=r"'other'.*using="):
            Effect(sale.id).delete()
        with transaction.atomic("other"):
            emit("Chosen", {}, using="default", schema=SCHEMA)

    assert sale.stored() == (1, 0)


def test_handler_starts_without_the_language_and_time_zone_of_an_earlier_one() -> None:
    inbox = Inbox("billing", schema=SCHEMA)
    seen = []

    @inbox.handler("Sold", key="{id}", outside_transaction=True)
    def handler(_: object) -> None:
        seen.append((translation.get_language(), timezone.get_current_timezone_name()))
        translation.activate("de")
        timezone.activate("Asia/Tokyo")

    assert [inbox.handle(*Sale().message).outcome for _ in range(2)] == ["applied"] * 2
    assert seen == [(settings.LANGUAGE_CODE, settings.TIME_ZONE)] * 2


def test_handler_that_marks_its_transaction_for_rollback_fails() -> None:
    sale, inbox = Sale(), Inbox("billing", schema=SCHEMA)
    inbox.handler("Sold", key="{id}")(lambda _: transaction.set_rollback(True))

    assert (inbox.handle(*sale.message).outcome, sale.stored()) == ("failed", NOTHING)


def test_once_is_refused_in_an_atomic_block_unless_it_is_within() -> None:
    sale = Sale()
    inbox = Inbox("billing", schema=SCHEMA)

    with transaction.atomic():
        with pytest.raises(RuntimeError, match="within="):
            inbox.once(sale.id, lambda: pytest.fail("the work ran"))
        assert inbox.once(sale.id, lambda: execute("default", sale.insert), within=connection)
        assert sale.stored() == NOTHING

    assert sale.stored() == ONCE


def test_once_joins_only_an_atomic_block_of_the_inboxs_alias() -> None:
    inbox = Inbox("billing", schema=SCHEMA)

    with transaction.atomic("other"):
        for within in (connection, connections["other"]):
            with pytest.raises(transaction.TransactionManagementError, match="'default'"):
                inbox.once("key", lambda: pytest.fail("the work ran"), within=within)


def test_once_is_allowed_in_the_transaction_of_a_test_case() -> None:
    sale = Sale()
    inbox = Inbox("billing", schema=SCHEMA)

    class Case(django.test.TestCase):
        def test_task(self) -> None:
            assert inbox.once(sale.id, lambda: execute("default", sale.insert))

    result = unittest.TestSuite([Case("test_task")]).run(unittest.TestResult())

    assert (result.testsRun, result.errors, result.failures, sale.stored()) == (1, [], [], NOTHING)


def test_emit_in_only_a_test_cases_transaction_warns_without_the_app(
    caplog: pytest.LogCaptureFixture,
) -> None:
    class Case(django.test.TestCase):
        def test_view(self) -> None:
            with transaction.atomic():
                emit("Guarded", {}, schema=SCHEMA)
            emit("Unguarded", {}, schema=SCHEMA)

    result = unittest.TestSuite([Case("test_view")]).run(unittest.TestResult())

    assert (result.testsRun, result.errors, result.failures) == (1, [], [])
    assert "emit('Unguarded'), which fails in production" in caplog.text and "'Guarded'" not in caplog.text


if IS_MYSQL:

    def test_outer_block_raises_if_its_transaction_ended_inside_once() -> None:
        inbox = Inbox("billing", schema=SCHEMA)

        def hide_a_rollback() -> None:
            with pytest.raises(Exception, match="ended inside the handler"), transaction.atomic():
                inbox.once(Sale().id, connection.connection.rollback, within=connection)

        with pytest.raises(RuntimeError, match="ended inside once"), transaction.atomic():
            hide_a_rollback()
        with pytest.raises(KeyError), transaction.atomic():
            hide_a_rollback()
            raise KeyError
        with transaction.atomic():
            transaction.set_rollback(True)


def test_sqlite_is_refused_by_name() -> None:
    with transaction.atomic("sqlite"), pytest.raises(ValueError, match="'sqlite' is not supported"):
        emit("Sold", {}, using="sqlite")
    with pytest.raises(ValueError, match="'sqlite' is not supported"):
        Inbox("billing", using="sqlite").once("key", lambda: None)


def test_task_holds_no_connection_and_its_callback_takes_none() -> None:
    sale, inbox = Sale(), Inbox("billing", schema=SCHEMA)

    @inbox.task("Sold", key="{id}", on_give_up=lambda payload, error: execute("default", sale.insert))
    def reject(_: object, job: Job[Any]) -> None:
        raise Reject(f"the connection is {connection.connection}")

    request = django.test.RequestFactory().post(
        "/", sale.message[2], "application/json", headers=sale.headers()
    )
    response = inbox.as_view(SECRET)(request)

    assert (response["Consign-Result"], response.content) == ("given-up", b"the connection is None")
    assert sale.stored() == (1, 0)


def test_cancel_needs_an_atomic_block() -> None:
    with transaction.atomic():
        event_id = emit("Reminder", {}, delay=3600, schema=SCHEMA)

    with pytest.raises(transaction.TransactionManagementError):
        cancel(event_id, schema=SCHEMA)
    with transaction.atomic():
        assert [cancel(event_id, schema=SCHEMA) for _ in range(2)] == [True, False]
