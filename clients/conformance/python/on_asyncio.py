import asyncio
from collections.abc import Callable, Coroutine
from contextlib import suppress
from functools import partial
from typing import Any

from consign_outbox import Result
from consign_outbox.sqlalchemy_asyncio import Inbox, emit, emit_many
from consign_outbox.testing import assert_emitted, deliver_async
from sqlalchemy import text
from sqlalchemy.exc import DBAPIError
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

import fixture
from fixture import SCHEMA

url = fixture.URL.replace("+pymysql", "+aiomysql").replace("+psycopg", "+asyncpg")
engine = create_async_engine(url, connect_args={} if fixture.IS_MYSQL else {"ssl": False})
inbox = Inbox(fixture.NAME, engine, schema=SCHEMA, skip_unknown_types=fixture.SKIPS_UNKNOWN_TYPES)
port, loop = fixture.serve_asgi(inbox.asgi(fixture.SECRET))
ports = {"asgi": port}


def blocking(function: Callable[..., Coroutine[Any, Any, object]]) -> Callable[..., object]:
    return lambda *arguments: asyncio.run_coroutine_threadsafe(function(*arguments), loop).result()


def create(name: str, secret: str, **options: Any) -> Inbox:
    created = Inbox(name, engine, **options)
    created.asgi(secret)
    return created


@blocking
async def handle(*message: Any) -> Result:
    return await inbox.handle(*message)


@blocking
async def once(key: str, options: dict[str, Any], order: fixture.Order, after: list[str] | None) -> bool:
    if after is None:
        return await inbox.once(key, lambda db: handler(db, order), **options)
    with fixture.deferring_errors() as catching:
        async with AsyncSession(engine) as session, session.begin():
            with catching:
                has_run = await inbox.once(key, lambda db: handler(db, order), **options, within=session)
            for statement in after:
                await session.execute(text(statement))
    return has_run


@blocking
async def batch(calls: list[dict[str, Any]], results: list[str]) -> None:
    async with AsyncSession(engine) as session, session.begin():
        for call in calls:
            with fixture.recording_errors(results):
                work = partial(handler, order=call["payload"])
                results.append(str(await inbox.once(call["key"], work, within=session)).lower())


async def handler(session: AsyncSession, order: fixture.Order) -> None:
    if "undo" in order:
        nested = await session.begin_nested()
        await session.execute(text(order["undo"]))
        await nested.rollback()
    for statement in order["sql"]:
        await session.execute(text(statement))
    if "ignore" in order:
        with suppress(DBAPIError):
            await session.execute(text(order["ignore"]))
    if "emit" in order:
        await emit(session, order["emit"], fixture.FOLLOW_UP, schema=SCHEMA)
    if "record" in order:
        await session.execute(text(fixture.record(order)))
    if order.get("then") == "commit":
        await session.commit()
    fixture.finish_handler(order)


@blocking
async def produce(sql: str, end: str, event: dict[str, Any]) -> object:
    write: Any = emit_many if "events" in event else emit
    bind = engine.execution_options(isolation_level="AUTOCOMMIT") if end == "autocommit" else engine
    async with AsyncSession(bind) as session, session.begin():
        await session.execute(text(sql))
        event_id = await write(session, schema=SCHEMA, **event)
        fixture.finish_producer(end)
    return event_id


@blocking
async def run_steps(steps: list[dict[str, Any]]) -> list[str]:
    results: list[str] = []
    async with AsyncSession(engine) as session:
        for step in steps:
            with fixture.recording_errors(results):
                if "deliver" in step:
                    results.append(await deliver_async(session, inbox, step["deliver"], step["payload"]))
                else:
                    await session.run_sync(
                        assert_emitted, step["emitted"], step.get("payload", ...), schema=SCHEMA
                    )
                    results.append("passed")
    return results
