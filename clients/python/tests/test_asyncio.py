"""Mistakes in coroutines."""

import asyncio
import json
import threading
from collections.abc import Callable, Coroutine
from contextvars import ContextVar
from functools import wraps
from typing import Any

import pytest
from consign_outbox import Event
from consign_outbox.sqlalchemy_asyncio import AsyncJob, Inbox, emit, emit_many
from consign_outbox.testing import assert_emitted, deliver_async
from sqlalchemy import NullPool, text
from sqlalchemy.ext.asyncio import AsyncSession, async_scoped_session, async_sessionmaker, create_async_engine

from sales import IS_MYSQL, NOTHING, ONCE, SCHEMA, SECRET, URL, Effect, Numbered, Sale

engine = create_async_engine(
    URL.set(drivername="mysql+aiomysql" if IS_MYSQL else "postgresql+asyncpg"), poolclass=NullPool
)


def in_event_loop(test: Callable[..., Coroutine[Any, Any, None]]) -> Callable[..., None]:
    return wraps(test)(lambda **fixtures: asyncio.run(test(**fixtures)))


def inbox_for(handler: Callable[[AsyncSession, Any], object], sessions: Any = engine) -> Inbox:
    inbox = Inbox("billing", sessions, schema=SCHEMA)
    inbox.handler("Sold", key="{id}")(handler)
    return inbox


async def bill(session: AsyncSession, sale: dict[str, str]) -> None:
    session.add(Effect(order_id=sale["id"]))


@in_event_loop
async def test_wrapper_that_does_not_await_the_handler_fails() -> None:
    async def wrapper(session: AsyncSession, sale: dict[str, str]) -> object:
        return bill(session, sale)

    sale = Sale()
    result = await inbox_for(wrapper).handle(*sale.message)

    assert (result.outcome, sale.stored()) == ("failed", NOTHING)
    assert "has not run" in str(result.error)


@in_event_loop
async def test_plain_function_fails() -> None:
    result = await inbox_for(lambda *_: None).handle(*Sale().message)

    assert "async def" in str(result.error)


@in_event_loop
async def test_task_that_outlives_the_attempt_cannot_write() -> None:
    sale, has_ended, tasks = Sale(), asyncio.Event(), []

    async def write_late(session: AsyncSession) -> None:
        await has_ended.wait()
        await session.execute(text(sale.insert))
        await session.commit()

    async def handler(session: AsyncSession, _: object) -> None:
        tasks.append(asyncio.create_task(write_late(session)))
        raise KeyError

    await inbox_for(handler).handle(*sale.message)
    has_ended.set()

    with pytest.raises(RuntimeError, match="has ended"):
        await tasks[0]
    assert sale.stored() == NOTHING


@in_event_loop
async def test_cancelled_attempt_stores_nothing_and_releases_its_marker() -> None:
    sale, has_written = Sale(), asyncio.Event()

    async def hang(session: AsyncSession, _: object) -> None:
        await session.execute(text(sale.insert))
        has_written.set()
        await asyncio.Event().wait()

    attempt = asyncio.create_task(inbox_for(hang).handle(*sale.message))
    await has_written.wait()
    attempt.cancel()

    with pytest.raises(asyncio.CancelledError):
        await attempt
    assert (await inbox_for(bill).handle(*sale.message)).outcome == "applied"
    assert sale.stored() == ONCE


@in_event_loop
async def test_scoped_session_is_joined(caplog: pytest.LogCaptureFixture) -> None:
    sale, later = Sale(), Sale()
    scoped = async_scoped_session(async_sessionmaker(engine), asyncio.current_task)
    inbox = inbox_for(lambda _, sale: bill(scoped(), sale), scoped)

    await scoped.execute(text("SELECT 1"))
    await inbox.handle(*sale.message)
    event_id = await emit(scoped, "Lost", {}, schema=SCHEMA)
    assert await inbox.once(later.id, lambda session: bill(session, {"id": later.id}), within=scoped)
    await scoped.remove()

    assert (sale.stored(), later.stored()) == (ONCE, NOTHING)
    assert f"lost the event {event_id} (Lost), the work of once" in caplog.text


@in_event_loop
async def test_child_task_cannot_write_through_its_own_scoped_session() -> None:
    scoped = async_scoped_session(async_sessionmaker(engine), asyncio.current_task)

    async def child(statement: str) -> None:
        try:
            await scoped.execute(text(statement))
        finally:
            await scoped.remove()

    async def handler(session: AsyncSession, sale: dict[str, str]) -> None:
        await bill(session, sale)
        await asyncio.gather(child(sale["statement"]), return_exceptions=True)

    for statement, outcome in (("SELECT 1", "applied"), ("DELETE FROM effect WHERE 1 = 0", "failed")):
        sale = Sale()
        body = json.dumps({"id": sale.id, "statement": statement}).encode()

        assert (await inbox_for(handler, scoped).handle(sale.id, "Sold", body)).outcome == outcome
    await scoped.remove()


@in_event_loop
async def test_once_is_refused_after_a_query_unless_it_is_within() -> None:
    sale = Sale()
    scoped = async_scoped_session(async_sessionmaker(engine), asyncio.current_task)
    inbox = Inbox("billing", scoped, schema=SCHEMA)
    await scoped.execute(text("SELECT 1"))

    with pytest.raises(RuntimeError, match="within="):
        await inbox.once(sale.id, lambda _: pytest.fail("the work ran"))
    assert await inbox.once(sale.id, lambda session: bill(session, {"id": sale.id}), within=scoped)
    await scoped.commit()
    await scoped.remove()

    assert sale.stored() == ONCE


@in_event_loop
async def test_handler_has_the_context_variables_of_its_caller_and_not_of_earlier_handlers() -> None:
    user = ContextVar[str]("user")
    seen = []

    async def handler(session: AsyncSession, sale: dict[str, str]) -> None:
        seen.append(user.get())
        user.set(sale["id"])
        await bill(session, sale)

    user.set("caller")
    for _ in range(2):
        assert (await inbox_for(handler).handle(*Sale().message)).outcome == "applied"

    assert seen == ["caller", "caller"]


async def push(inbox: Inbox, sale: Sale) -> tuple[int, bytes]:
    sent: list[Any] = []

    async def receive() -> dict[str, Any]:
        return {"type": "http.request", "body": sale.message[2]}

    async def send(message: Any) -> None:
        sent.append(message)

    headers = [(name.encode(), value.encode()) for name, value in sale.headers().items()]
    await inbox.asgi(SECRET)({"type": "http", "method": "POST", "headers": headers}, receive, send)
    return sent[0]["status"], sent[1]["body"]


@in_event_loop
async def test_task_is_cancelled_at_its_timeout_and_the_reason_says_where() -> None:
    sale, inbox = Sale(), Inbox("billing", engine, schema=SCHEMA)

    @inbox.task("Sold", key="{id}", timeout=0.01)
    async def hang(_: object, job: AsyncJob) -> None:
        await asyncio.Event().wait()

    status, text = await push(inbox, sale)

    assert (status, sale.stored()) == (500, NOTHING)
    assert b"test_asyncio.py:" in text and b"exceeded its timeout" in text


@in_event_loop
async def test_cancelled_task_keeps_its_key_until_its_thread_has_ended() -> None:
    sale, inbox = Sale(), Inbox("billing", engine, schema=SCHEMA)
    loop, cancelled, released = asyncio.get_running_loop(), asyncio.Event(), threading.Event()
    calls: list[int] = []

    def send(job: AsyncJob) -> None:
        calls.append(job.attempt)
        loop.call_soon_threadsafe(job._signal_stop, "the timeout")
        released.wait(120)

    @inbox.task("Sold", key="{id}")
    async def mail(_: object, job: AsyncJob) -> None:
        try:
            await asyncio.gather(asyncio.to_thread(send, job))
        finally:
            cancelled.set()

    first = asyncio.create_task(push(inbox, sale))
    await cancelled.wait()
    try:
        # Each push gives the first one time to record its end.
        assert [(await push(inbox, sale))[1] for _ in range(3)] == [b"another run holds the key"] * 3
    finally:
        released.set()

    assert (b"the timeout" in (await first)[1], calls) == (True, [1])


@in_event_loop
async def test_timeout_does_not_cancel_a_finish() -> None:
    sessions = async_scoped_session(async_sessionmaker(engine), asyncio.current_task)
    sale, inbox = Sale(), Inbox("billing", sessions, schema=SCHEMA)

    @inbox.task("Sold", key="{id}", timeout=0.01)
    async def store(payload: dict[str, str], job: AsyncJob) -> None:
        async with job.finish() as db:
            await asyncio.sleep(0.2)
            await bill(db, payload)

    assert (await push(inbox, sale), sale.stored()) == ((204, b""), ONCE)
    await sessions.remove()


@in_event_loop
async def test_timeout_just_before_a_finish_does_not_cancel_it() -> None:
    sale, inbox = Sale(), Inbox("billing", engine, schema=SCHEMA)

    @inbox.task("Sold", key="{id}")
    async def store(payload: dict[str, str], job: AsyncJob) -> None:
        job._signal_stop("the timeout")  # the loop has not delivered the cancellation yet
        async with job.finish() as db:
            await bill(db, payload)

    assert (await push(inbox, sale), sale.stored()) == ((204, b""), ONCE)


@in_event_loop
async def test_task_finishes_in_the_transaction_of_a_test() -> None:
    sale, inbox = Sale(), Inbox("billing", engine, schema=SCHEMA)

    @inbox.task("Sold", key="{id}")
    async def store(payload: dict[str, str], job: AsyncJob) -> None:
        async with job.finish() as db:
            await bill(db, payload)

    async with AsyncSession(engine) as db:
        assert await deliver_async(db, inbox, "Sold", {"id": sale.id}) == "applied"
        assert await db.get(Effect, sale.id)
    assert sale.stored() == NOTHING


@in_event_loop
async def test_idle_transaction_is_named_although_the_driver_reports_a_closed_connection() -> None:
    async def idle(db: AsyncSession, _: object) -> None:
        await db.execute(text("SELECT 1"))
        await asyncio.sleep(2)

    mysql = {"init_command": "SET SESSION wait_timeout = 1"}
    postgres = {"server_settings": {"idle_in_transaction_session_timeout": "1s"}}
    limited = create_async_engine(
        engine.url, poolclass=NullPool, connect_args=mysql if IS_MYSQL else postgres
    )
    inbox = inbox_for(idle, limited)

    # A busy machine can stall for a second in the inbox's own transactions too.
    for _ in range(3):
        if "into a task" in (await inbox.handle(*Sale().message)).reason:
            return
    pytest.fail("no reason recommends a task")


@in_event_loop
async def test_many_events_are_serialized_after_the_flush() -> None:
    sale, row = Sale(), Numbered()

    async with AsyncSession(engine) as session:
        session.add(row)
        await emit_many(session, [Event(sale.id, row)], schema=SCHEMA)

        assert row.order_id is not None
        assert await session.run_sync(assert_emitted, sale.id, schema=SCHEMA) == {"order_id": row.order_id}
        await session.rollback()
