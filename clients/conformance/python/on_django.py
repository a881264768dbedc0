from contextlib import nullcontext, suppress
from functools import partial
from typing import Any
from urllib.parse import unquote, urlsplit

import pymysql
from consign_outbox import Result
from consign_outbox.django import Inbox, emit, emit_many
from consign_outbox.testing import assert_emitted, deliver
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import DatabaseError, connection, connections, transaction
from django.urls import path

import fixture
from fixture import SCHEMA

pymysql.install_as_MySQLdb()  # mysqlclient would have to be compiled
url = urlsplit(fixture.URL)
database = {
    "ENGINE": f"django.db.backends.{'mysql' if fixture.IS_MYSQL else 'postgresql'}",
    "HOST": url.hostname,
    "PORT": url.port,
    "USER": url.username,
    "PASSWORD": unquote(url.password or ""),
    "NAME": url.path[1:],
    "OPTIONS": fixture.WITHOUT_TLS,
    "ATOMIC_REQUESTS": True,
}
settings.configure(
    DATABASES={"default": database},
    ROOT_URLCONF=__name__,
    ALLOWED_HOSTS=["127.0.0.1"],
    MIDDLEWARE=["django.middleware.csrf.CsrfViewMiddleware"],
)

inbox = Inbox(fixture.NAME, schema=SCHEMA, skip_unknown_types=fixture.SKIPS_UNKNOWN_TYPES)
urlpatterns = [path("view", inbox.as_view(fixture.SECRET))]
ports = {"view": fixture.serve_wsgi(get_wsgi_application())}


def create(name: str, secret: str, **options: Any) -> Inbox:
    created = Inbox(name, **options)
    created.as_view(secret)
    return created


def handle(*message: Any) -> Result:
    return inbox.handle(*message)


def once(key: str, options: dict[str, Any], order: fixture.Order, after: list[str] | None) -> bool:
    if after is None:
        return inbox.once(key, lambda: handler(order), **options)
    with fixture.deferring_errors() as catching, transaction.atomic():
        with catching:
            has_run = inbox.once(key, lambda: handler(order), **options, within=connections["default"])
        for statement in after:
            execute(statement)
    return has_run


def batch(calls: list[dict[str, Any]], results: list[str]) -> None:
    with transaction.atomic():
        for call in calls:
            with fixture.recording_errors(results):
                work = partial(handler, order=call["payload"])
                results.append(str(inbox.once(call["key"], work, within=connections["default"])).lower())


def execute(statement: str) -> None:
    with connection.cursor() as cursor:
        cursor.execute(statement)


def handler(order: fixture.Order) -> None:
    if "undo" in order:
        with transaction.atomic():
            execute(order["undo"])
            transaction.set_rollback(True)
    for statement in order["sql"]:
        execute(statement)
    if "ignore" in order:
        with suppress(DatabaseError):
            execute(order["ignore"])
    if "emit" in order:
        emit(order["emit"], fixture.FOLLOW_UP, schema=SCHEMA)
    if "record" in order:
        execute(fixture.record(order))
    if order.get("then") == "commit":
        transaction.commit()
    fixture.finish_handler(order)


def produce(sql: str, end: str, event: dict[str, Any]) -> object:
    write: Any = emit_many if "events" in event else emit
    with nullcontext() if end == "autocommit" else transaction.atomic():
        execute(sql)
        event_id = write(schema=SCHEMA, **event)
        fixture.finish_producer(end)
    return event_id


@transaction.atomic
def run_steps(steps: list[dict[str, Any]]) -> list[str]:
    results: list[str] = []
    for step in steps:
        with fixture.recording_errors(results):
            if "deliver" in step:
                results.append(deliver(connection, inbox, step["deliver"], step["payload"]))
            else:
                assert_emitted(connection, step["emitted"], step.get("payload", ...), schema=SCHEMA)
                results.append("passed")
    transaction.set_rollback(True)
    return results
