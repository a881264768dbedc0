"""The worker program for Python. LIBRARY chooses the inbox, and ../../README.md describes the rest."""

import asyncio
import json
import os
import sys
import time
from collections.abc import Callable
from contextvars import ContextVar
from pathlib import Path
from typing import Any

from consign_outbox import Reject

NAME, URL, SCHEMA = os.environ["NAME"], os.environ["DATABASE_URL"], os.environ.get("SCHEMA") or None
OPTIONS = {
    name.removesuffix("_seconds"): value
    for name, value in json.loads(os.environ.get("WORKER_OPTIONS", "{}")).items()
}

Job = dict[str, Any]
has_handled = ContextVar("has_handled", default=False)


def begin(job: Job) -> list[str]:
    """Returns the job's statements."""
    announce(job)
    if "wait_for" in job:
        wait_for(job["wait_for"])
    return decide(job)


def announce(job: Job) -> None:
    if job.get("fork") and os.fork() == 0:
        wait_for(job["fork"])
        os._exit(0)
    if "started" in job:
        with open(job["started"], "a") as file:
            file.write(f"{os.getpid()}\n")


def decide(job: Job) -> list[str]:
    if has_handled.get():
        raise Reject("the handler has inherited a context variable")
    has_handled.set(True)
    if job.get("exit"):
        sys.exit(3)
    if job.get("reject"):
        raise Reject("rejected on request")
    return list(job.get("sql", []))


def wait_for(path: str) -> None:
    while not Path(path).exists():
        time.sleep(0.02)


def register(inbox: Any, handler: Callable[..., object]) -> None:
    for event_type in ("Job", "Other"):
        inbox.handler(event_type)(handler)


def on_sqlalchemy() -> None:
    from consign_outbox.sqlalchemy import Inbox
    from sqlalchemy import create_engine, text

    inbox = Inbox(NAME, create_engine(URL), schema=SCHEMA)
    register(inbox, lambda db, job: [db.execute(text(sql)) for sql in begin(job)])
    inbox.main(**OPTIONS)


def on_flask() -> None:
    from consign_outbox.sqlalchemy import Inbox
    from flask import Flask
    from flask_sqlalchemy import SQLAlchemy
    from sqlalchemy import text

    app = Flask(__name__)
    app.config["SQLALCHEMY_DATABASE_URI"] = URL
    db = SQLAlchemy(app)
    inbox = Inbox(NAME, db.session, schema=SCHEMA)
    register(inbox, lambda _, job: [db.session.execute(text(sql)) for sql in begin(job)])
    with app.app_context():
        inbox.main(**OPTIONS)


def on_asyncio() -> None:
    from consign_outbox.sqlalchemy_asyncio import Inbox
    from sqlalchemy import text
    from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

    async def handler(db: AsyncSession, job: Job) -> None:
        await asyncio.to_thread(announce, job)
        # Python would not exit while a thread waits for the file.
        while "wait_for" in job and not await asyncio.to_thread(os.path.exists, job["wait_for"]):
            await asyncio.sleep(0.02)
        for sql in decide(job):
            await db.execute(text(sql))

    url = URL.replace("+pymysql", "+aiomysql").replace("+psycopg", "+asyncpg")
    inbox = Inbox(NAME, create_async_engine(url), schema=SCHEMA)
    register(inbox, handler)
    inbox.main(**OPTIONS)


def on_psycopg() -> None:
    from consign_outbox.psycopg import Inbox
    from psycopg_pool import ConnectionPool

    # SQLAlchemy leaves a password's spaces as they are, and libpq refuses them.
    with ConnectionPool(URL.replace("+psycopg", "").replace(" ", "%20"), min_size=1, max_size=10) as pool:
        inbox = Inbox(NAME, pool.connection, schema=SCHEMA)
        register(inbox, lambda db, job: [db.execute(sql) for sql in begin(job)])
        inbox.main(**OPTIONS)


def on_django() -> None:
    import pymysql
    from consign_outbox.django import Inbox
    from django.conf import settings
    from django.core.management import execute_from_command_line
    from django.db import connection
    from sqlalchemy import make_url

    def handler(job: Job) -> None:
        with connection.cursor() as cursor:
            for sql in begin(job):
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
    inbox = Inbox(NAME)
    register(inbox, handler)
    execute_from_command_line([sys.argv[0], "consign", *sys.argv[1:]])


globals()[f"on_{os.environ.get('LIBRARY', 'sqlalchemy')}"]()
