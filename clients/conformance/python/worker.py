"""The worker program for Python. LIBRARY chooses the inbox, and ../../README.md describes the rest."""

import asyncio
import json
import logging
import os
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from contextvars import ContextVar
from functools import partial
from pathlib import Path
from typing import Any

from consign_outbox import Job, Reject, RetryLater, current_message

Payload = dict[str, Any]


def in_seconds(options: dict[str, Any]) -> dict[str, Any]:
    return {name.removesuffix("_seconds"): value for name, value in options.items()}


NAME, URL, SCHEMA = os.environ["NAME"], os.environ["DATABASE_URL"], os.environ.get("SCHEMA") or None
OPTIONS = in_seconds(json.loads(os.environ.get("WORKER_OPTIONS", "{}")))
INBOX_OPTIONS = json.loads(os.environ.get("INBOX_OPTIONS", "{}"))
HANDLERS = json.loads(os.environ.get("HANDLERS", '{"Job": {}, "Other": {}}'))
TRANSACTIONS = json.loads(os.environ.get("TRANSACTIONS", "[]"))
PSYCOPG_ARGUMENTS = {"prepare_threshold": None} if "CONSIGN__STORE__POOLED" in os.environ else {}

has_handled = ContextVar("has_handled", default=False)


class ProviderError(Exception):
    pass


class Undo(Exception):
    pass


class Recorder(logging.StreamHandler[Any]):
    def emit(self, record: logging.LogRecord) -> None:
        error = record.exc_info and record.exc_info[1]
        entry = {"level": record.levelname.lower(), "text": record.getMessage()}
        append(os.environ["LOG"], entry | {"exception": type(error).__name__ if error else None})
        super().emit(record)


def append(path: str, value: object) -> None:
    with open(path, "a") as file:
        file.write(f"{json.dumps(value)}\n")


def begin(payload: Payload, job: Job[Any] | None = None) -> None:
    announce(payload, job)
    if job and "stopped" in payload:
        job.stop.wait()
        Path(payload["stopped"]).touch()
    if "wait_for" in payload:
        wait_for(payload["wait_for"])
    decide(payload)


async def begin_async(payload: Payload, job: Any = None) -> None:
    await asyncio.to_thread(announce, payload, job)
    if "block" in payload:
        time.sleep(payload["block"])
        await asyncio.sleep(0.1)
    if job and "stopped" in payload:
        with suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
        await asyncio.to_thread(Path(payload["stopped"]).touch)
    # Python would not exit while a thread waits for the file.
    while "wait_for" in payload and not os.path.exists(payload["wait_for"]):
        with suppress(*([asyncio.CancelledError] if job else [])):
            await asyncio.sleep(0.02)
    decide(payload)


def announce(payload: Payload, job: Job[Any] | None) -> None:
    if payload.get("fork") and os.fork() == 0:
        wait_for(payload["fork"])
        os._exit(0)
    if "started" in payload:
        append(payload["started"], os.getpid())
    if "calls" in payload:
        attempt = (job or current_message()).attempt
        append(payload["calls"], {"attempt": attempt, "idempotency_key": job and job.idempotency_key})


def decide(payload: Payload) -> None:
    if has_handled.get():
        raise Reject("the handler has inherited a context variable")
    has_handled.set(True)
    if payload.get("exit"):
        sys.exit(3)
    if "retry_until" in payload and not Path(payload["retry_until"]).exists():
        raise RetryLater(1)
    if (current_message().attempt or 1) <= payload.get("fail", 0):
        raise ProviderError("card 4242 was declined")
    if payload.get("reject"):
        raise Reject("rejected on request")


def wait_for(path: str) -> None:
    while not Path(path).exists():
        time.sleep(0.02)


def give_up_sql(callback: str, payload: Payload, error: Exception) -> list[str]:
    return [sql.format(callback=callback, error=type(error).__name__) for sql in payload["give_up_sql"]]


def register(inbox: Any, handler: Any, task: Any, give_up: Any) -> None:
    for event_type, given in HANDLERS.items():
        options = in_seconds(given)
        if waits := options.get("backoff"):
            options["backoff"] = lambda failed, waits=waits: waits[min(failed, len(waits)) - 1]
        for option, callback in (("on_give_up", "give up"), ("on_unknown_outcome", "unknown")):
            if options.pop(option, False):
                options[option] = partial(give_up, callback)
        if options.pop("task", False):
            inbox.task(event_type, **options)(task)
        else:
            inbox.handler(event_type, **options)(handler)


def emit_options(step: dict[str, Any]) -> dict[str, Any]:
    return {"event_id": step["emit"], "delay": step["delay_seconds"], "schema": SCHEMA}


def prepare(
    inbox: Any,
    module: Any,
    transaction: Callable[[], AbstractContextManager[Any]],
    execute: Callable[[Any, str], object],
) -> None:
    """Registers the functions of a synchronous library. With Django, they get no `db`."""

    def run(db: Any, statements: list[str]) -> None:
        for sql in statements:
            execute(db, sql)

    def arguments(db: Any) -> list[Any]:
        return [] if module.__name__.endswith("django") else [db]

    def store(db: Any, payload: Payload) -> None:
        run(db, payload.get("sql", []))
        if "emit" in payload:
            module.emit(*arguments(db), payload["emit"], {}, schema=SCHEMA)

    def handler(*given: Any) -> None:
        begin(given[-1])
        store(given[0], given[-1])

    def task(payload: Payload, job: Job[Any]) -> None:
        if "before" in payload:
            with transaction() as db:
                run(db, payload["before"])
        begin(payload, job)
        if payload.get("sql") is not None:
            with job.finish() as db:
                store(db, payload)

    register(inbox, handler, task, lambda kind, *given: run(given[0], give_up_sql(kind, *given[-2:])))
    results = []
    for steps in TRANSACTIONS:
        with suppress(Undo), transaction() as db:
            for step in steps:
                if "cancel" in step:
                    results.append(module.cancel(*arguments(db), step["cancel"], schema=SCHEMA))
                elif "emit" in step:
                    module.emit(*arguments(db), "Job", step["payload"], **emit_options(step))
                elif "sql" in step:
                    execute(db, step["sql"])
                else:
                    raise Undo
    if TRANSACTIONS:
        print(json.dumps(results))
        sys.exit(0)


def on_sqlalchemy() -> None:
    from consign_outbox import sqlalchemy as module
    from sqlalchemy import create_engine, text

    engine = create_engine(URL, connect_args=PSYCOPG_ARGUMENTS)
    inbox = module.Inbox(NAME, engine, schema=SCHEMA, **INBOX_OPTIONS)
    prepare(inbox, module, engine.begin, lambda db, sql: db.execute(text(sql)))
    inbox.main(**OPTIONS)


def on_flask() -> None:
    from consign_outbox import sqlalchemy as module
    from flask import Flask
    from flask_sqlalchemy import SQLAlchemy
    from sqlalchemy import text

    @contextmanager
    def transaction() -> Iterator[Any]:
        with db.session.begin():
            yield db.session

    app = Flask(__name__)
    app.config["SQLALCHEMY_DATABASE_URI"] = URL
    db = SQLAlchemy(app, engine_options={"connect_args": PSYCOPG_ARGUMENTS})
    inbox = module.Inbox(NAME, db.session, schema=SCHEMA, **INBOX_OPTIONS)
    with app.app_context():
        prepare(inbox, module, transaction, lambda _, sql: db.session.execute(text(sql)))
        inbox.main(**OPTIONS)


def on_asyncio() -> None:
    from consign_outbox.sqlalchemy_asyncio import AsyncJob, Inbox, cancel, emit
    from sqlalchemy import text
    from sqlalchemy.ext.asyncio import create_async_engine

    async def run(db: Any, statements: list[str]) -> None:
        for sql in statements:
            await db.execute(text(sql))

    async def store(db: Any, payload: Payload) -> None:
        await run(db, payload.get("sql", []))
        if "emit" in payload:
            await emit(db, payload["emit"], {}, schema=SCHEMA)

    async def handler(db: Any, payload: Payload) -> None:
        await begin_async(payload)
        await store(db, payload)

    async def task(payload: Payload, job: AsyncJob) -> None:
        if "before" in payload:
            async with engine.begin() as connection:
                await run(connection, payload["before"])
        await begin_async(payload, job)
        if payload.get("sql") is not None:
            async with job.finish() as db:
                await store(db, payload)

    async def run_transactions() -> list[bool]:
        results = []
        for steps in TRANSACTIONS:
            async with engine.begin() as db:
                for step in steps:
                    if "cancel" in step:
                        results.append(await cancel(db, step["cancel"], schema=SCHEMA))
                    elif "emit" in step:
                        await emit(db, "Job", step["payload"], **emit_options(step))
                    elif "sql" in step:
                        await run(db, [step["sql"]])
                    else:
                        await db.rollback()
        await engine.dispose()
        return results

    url = URL if PSYCOPG_ARGUMENTS else URL.replace("+pymysql", "+aiomysql").replace("+psycopg", "+asyncpg")
    engine = create_async_engine(url, connect_args=PSYCOPG_ARGUMENTS)
    inbox = Inbox(NAME, engine, schema=SCHEMA, **INBOX_OPTIONS)
    register(inbox, handler, task, lambda kind, db, *given: run(db, give_up_sql(kind, *given)))
    if TRANSACTIONS:
        print(json.dumps(asyncio.run(run_transactions())))
    else:
        inbox.main(**OPTIONS)


def on_psycopg() -> None:
    from consign_outbox import psycopg as module
    from psycopg_pool import ConnectionPool

    @contextmanager
    def transaction() -> Iterator[Any]:
        with pool.connection() as db, db.transaction():
            yield db

    # SQLAlchemy leaves a password's spaces as they are, and libpq refuses them.
    url = URL.replace("+psycopg", "").replace(" ", "%20")
    with ConnectionPool(url, min_size=1, max_size=10, kwargs=PSYCOPG_ARGUMENTS) as pool:
        inbox = module.Inbox(NAME, pool.connection, schema=SCHEMA, **INBOX_OPTIONS)
        prepare(inbox, module, transaction, lambda db, sql: db.execute(sql))
        inbox.main(**OPTIONS)


def on_django() -> None:
    import django
    import pymysql
    from consign_outbox import django as module
    from django.conf import settings
    from django.core.management import execute_from_command_line
    from django.db import connection
    from django.db.transaction import atomic
    from sqlalchemy import make_url

    def execute(_: object, sql: str) -> None:
        with connection.cursor() as cursor:
            cursor.execute(sql)

    pymysql.install_as_MySQLdb()  # mysqlclient would have to be compiled
    url = make_url(URL)
    database = {
        "ENGINE": f"django.db.backends.{url.get_backend_name()}",
        "HOST": url.host,
        "PORT": url.port,
        "USER": url.username,
        "PASSWORD": url.password or "",
        "NAME": url.database,
    }
    settings.configure(
        DATABASES={"default": database},
        INSTALLED_APPS=["consign_outbox.django"],
        CONSIGN_WORKER=OPTIONS,
        CONSIGN_SCHEMA=None if SCHEMA == "consign" else SCHEMA,  # the app finds its usual schema
    )
    django.setup()
    inbox = module.Inbox(NAME, **INBOX_OPTIONS)
    prepare(inbox, module, atomic, execute)
    execute_from_command_line([sys.argv[0], "consign", *sys.argv[1:]])


if "LOG" in os.environ:
    logging.getLogger("consign_outbox").addHandler(Recorder())
globals()[f"on_{os.environ.get('LIBRARY', 'sqlalchemy')}"]()
