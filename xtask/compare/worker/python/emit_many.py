"""Writes events with `emit_many` and with one plain INSERT in turn, and prints the milliseconds of each pair.

Both start from the same objects, make the ids and the JSON, and commit. The INSERT goes straight to the
library's driver, because building it with an ORM would take longer than running it.

Usage: emit_many.py psycopg|sqlalchemy|django PAIRS EVENTS PAYLOAD
"""

import json
import os
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import NamedTuple
from uuid import uuid4

import consign_outbox.django
import consign_outbox.psycopg
import consign_outbox.sqlalchemy
import django
import psycopg
import sqlalchemy
from consign_outbox import Event
from django.db import connection, transaction

URL = os.environ["DATABASE_URL"]


class Library(NamedTuple):
    begin: Callable[[], AbstractContextManager[object]]
    emit_many: Callable[[list[Event]], object]
    execute: Callable[[str, tuple[str, ...]], object]


@contextmanager
def open_psycopg() -> Iterator[Library]:
    with psycopg.connect(URL) as db:
        yield Library(
            db.transaction,
            lambda events: consign_outbox.psycopg.emit_many(db, events, schema="consign"),
            db.execute,
        )


@contextmanager
def open_sqlalchemy() -> Iterator[Library]:
    url = sqlalchemy.make_url(URL).set(drivername="postgresql+psycopg")
    with sqlalchemy.create_engine(url).connect() as db:
        yield Library(
            db.begin,
            lambda events: consign_outbox.sqlalchemy.emit_many(db, events, schema="consign"),
            db.exec_driver_sql,
        )


@contextmanager
def open_django() -> Iterator[Library]:
    os.environ["DJANGO_SETTINGS_MODULE"] = "django_settings"
    django.setup()
    with connection.cursor() as cursor:
        yield Library(transaction.atomic, consign_outbox.django.emit_many, cursor.execute)


def emit(library: Library, orders: list[object]) -> None:
    library.emit_many([Event("OrderPaid", order) for order in orders])


def insert(library: Library, orders: list[object]) -> None:
    values: list[str] = []
    for order in orders:
        # Like a version 7 UUID, the id starts with the time and has 36 characters.
        now = f"{time.time_ns() // 1_000_000:012x}"
        values += now + uuid4().hex[:24], "OrderPaid", json.dumps(order)

    rows = ", ".join(["(%s, %s, %s)"] * len(orders))
    sql = f"INSERT INTO consign.outbox_event (event_id, event_type, payload) VALUES {rows}"
    library.execute(sql, tuple(values))


def measure(write: Callable[[Library, list[object]], None], library: Library, orders: list[object]) -> float:
    start = time.perf_counter()
    with library.begin():
        write(library, orders)
    return (time.perf_counter() - start) * 1000


def main(name: str, pairs: str, events: str, payload: str) -> None:
    orders = [json.loads(payload) for _ in range(int(events))]
    with {"psycopg": open_psycopg, "sqlalchemy": open_sqlalchemy, "django": open_django}[name]() as library:
        for _ in range(int(pairs)):
            print(measure(emit, library, orders), measure(insert, library, orders))


main(*sys.argv[1:])
