"""Mistakes and rare failures in tasks, through an endpoint. The conformance suite tests them in a worker."""

import logging
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from typing import Any
from unittest.mock import Mock

import pytest
from consign_outbox import Job, Message, Reject, _lease, _task_run
from consign_outbox._run_statements import MYSQL, POSTGRES
from consign_outbox.sqlalchemy import Inbox
from consign_outbox.testing import deliver
from sqlalchemy import event, text
from sqlalchemy.orm import Session, scoped_session, sessionmaker
from werkzeug.test import Client

from sales import NOTHING, ONCE, PREFIX, SCHEMA, SECRET, Effect, Sale, engine, rows

DEADLINE_SECONDS = 120
Log = pytest.LogCaptureFixture
Task = Callable[[Any, Job[Session]], object]


def inbox_for(task: Task, inbox: Inbox | None = None, **options: Any) -> Inbox:
    inbox = inbox or Inbox("billing", engine, schema=SCHEMA)
    inbox.task("Sold", key="{id}", **options)(task)
    return inbox


def push(inbox: Inbox, sale: Sale, attempt: int = 1) -> str:
    """Returns "ack", or the header Consign-Result and the body."""
    response = Client(inbox.wsgi(SECRET)).post(data=sale.message[2], headers=sale.headers(attempt))
    return "ack" if response.status_code == 204 else f"{response.headers['Consign-Result']}: {response.text}"


def store(sale: dict[str, str], job: Job[Session]) -> None:
    with job.finish() as db:
        db.add(Effect(order_id=sale["id"]))


def fail(*_: object) -> None:
    raise KeyError


def read_runs(sale: Sale, column: str) -> list[Any]:
    condition = f"consumer_name = 'billing:runs' AND aggregate = '{sale.id}'"
    return rows(f"SELECT {column} FROM {PREFIX}consign_progress WHERE {condition}")


def end_lease(sale: Sale) -> None:
    with engine.begin() as db:
        db.execute(
            text(
                f"UPDATE {PREFIX}consign_progress SET updated_at = '2020-01-01' WHERE aggregate = '{sale.id}'"
            )
        )


@pytest.fixture
def fast_leases(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_lease, "_RENEWAL_SECONDS", 0.01)
    monkeypatch.setattr(_lease, "_TICK_SECONDS", 0.01)
    monkeypatch.setattr(_task_run, "needs_renewal", lambda _: False)
    monkeypatch.setattr(_lease, "_UNRENEWED_SECONDS_MAX", DEADLINE_SECONDS)


def test_failed_finish_that_the_task_catches_fails_the_run() -> None:
    def task(_: object, job: Job[Session]) -> None:
        with suppress(KeyError), job.finish():
            fail()

    sale = Sale()

    assert push(inbox_for(task), sale).startswith(
        "retry: the attempt failed (KeyError at tests/test_tasks.py:"
    )
    assert sale.stored() == NOTHING


def test_finish_without_with_fails_the_run() -> None:
    sale = Sale()

    assert "write `with job.finish()`" in push(inbox_for(lambda _, job: job.finish()), sale)
    assert sale.stored() == NOTHING


def test_commit_inside_finish_is_refused() -> None:
    def task(sale: dict[str, str], job: Job[Session]) -> None:
        with job.finish() as db:
            db.add(Effect(order_id=sale["id"]))
            db.commit()

    sale = Sale()

    assert (push(inbox_for(task), sale)[:5], sale.stored()) == ("retry", NOTHING)


def test_second_finish_is_logged_and_the_event_is_done(caplog: Log) -> None:
    def task(payload: dict[str, str], job: Job[Session]) -> None:
        store(payload, job)
        store(payload, job)

    sale = Sale()

    assert (push(inbox_for(task), sale), sale.stored(), read_runs(sale, "state")) == ("ack", ONCE, [])
    assert [record.levelno for record in caplog.records] == [logging.ERROR]
    assert "already called" in caplog.text


def test_finish_after_the_task_has_ended_is_refused() -> None:
    def task(_: object, job: Job[Session]) -> None:
        jobs.append(job)
        fail()

    jobs: list[Job[Session]] = []
    push(inbox_for(task), Sale())

    with pytest.raises(RuntimeError, match="has ended"):
        jobs[0].finish()


def test_finish_is_skipped_if_the_key_was_applied_meanwhile() -> None:
    def task(payload: dict[str, str], job: Job[Session]) -> None:
        inbox.once(payload["id"], lambda _: None)
        store(payload, job)

    sale, inbox = Sale(), inbox_for(task)

    assert (push(inbox, sale), sale.stored()[0], read_runs(sale, "state")) == ("ack", 0, [])


def test_late_task_fails_only_if_it_has_seen_the_stop_signal() -> None:
    def ignore(_: object, job: Job[Session]) -> None:
        threading.Event.wait(job.stop)  # waits as an outside call does, which knows nothing of the signal

    assert "exceeded its timeout" in push(inbox_for(lambda _, job: job.stop.wait(), timeout=0.01), Sale())
    assert push(inbox_for(ignore, timeout=0.01), Sale()) == "ack"


def test_hanging_renewal_stops_the_task(fast_leases: None, monkeypatch: pytest.MonkeyPatch) -> None:
    def task(_: object, job: Job[Session]) -> None:
        with engine.connect() as db:
            db.execute(text(f"SELECT 1 FROM {PREFIX}consign_progress WHERE {condition} FOR UPDATE"))
            assert job.stop.wait(DEADLINE_SECONDS)

    monkeypatch.setattr(_lease, "_UNRENEWED_SECONDS_MAX", 0.3)
    sale = Sale()
    condition = f"consumer_name = 'billing:runs' AND aggregate = '{sale.id}'"

    assert "could not be renewed" in push(inbox_for(task), sale)


def test_renewal_runs_in_the_hook_and_does_not_disturb_a_repeatable_read_finish(fast_leases: None) -> None:
    renewed = threading.Semaphore(0)

    @contextmanager
    def around(_: Message) -> Iterator[None]:
        yield
        renewed.release()

    def task(payload: dict[str, str], job: Job[Session]) -> None:
        assert all(renewed.acquire(timeout=DEADLINE_SECONDS) for _ in range(3))
        store(payload, job)

    sessions = scoped_session(sessionmaker(engine.execution_options(isolation_level="REPEATABLE READ")))
    inbox = inbox_for(task, Inbox("billing", sessions, schema=SCHEMA, around=around))

    assert {push(inbox, Sale()) for _ in range(5)} == {"ack"}


@pytest.mark.parametrize("level", ["REPEATABLE READ", "SERIALIZABLE"])
def test_task_runs_although_a_session_hook_queries_first(level: str) -> None:
    sessions = sessionmaker(engine.execution_options(isolation_level=level))
    event.listen(sessions, "after_begin", lambda _, __, connection: connection.execute(text("SELECT 1")))
    inbox, sales = inbox_for(store, Inbox("billing", sessions, schema=SCHEMA)), [Sale(), Sale()]

    assert [(push(inbox, sale), sale.stored(), read_runs(sale, "state")) for sale in sales] == [
        ("ack", ONCE, [])
    ] * 2


def test_failed_task_commits_nothing_of_a_scoped_session() -> None:
    def task(payload: dict[str, str], _: object) -> None:
        sessions.add(Effect(order_id=payload["id"]))
        sessions.flush()
        fail()

    sale, sessions = Sale(), scoped_session(sessionmaker(engine))

    assert push(inbox_for(task, Inbox("billing", sessions, schema=SCHEMA)), sale).startswith("retry")
    assert (sale.stored(), read_runs(sale, "state")) == (NOTHING, ["failed"])


def test_running_handler_keeps_its_key_after_its_lease(monkeypatch: pytest.MonkeyPatch) -> None:
    for statements in (POSTGRES, MYSQL):
        monkeypatch.setitem(statements, "insert_run", [statements["insert_run"][0].replace("'15'", "'0'")])
    sale, inbox = Sale(), Inbox("billing", engine, schema=SCHEMA)

    @inbox.handler("Sold", key="{id}", attempts=1, on_give_up=fail)
    def handler(db: Session, _: object) -> None:
        with ThreadPoolExecutor() as threads:
            assert threads.submit(push, inbox, sale, 2).result() == "busy: another run holds the key"
        db.execute(text(sale.insert))

    assert (push(inbox, sale), sale.stored()) == ("ack", ONCE)


def test_run_that_has_lost_its_key_does_not_give_up() -> None:
    def task(_: object, job: Job[Session]) -> None:
        end_lease(sale)
        assert push(inbox_for(store), sale) == "ack"
        fail()

    sale = Sale()
    inbox = inbox_for(task, attempts=1, on_give_up=fail)

    assert (push(inbox, sale), sale.stored()) == ("ack", ONCE)


@pytest.mark.parametrize(("error", "attempts"), [(KeyError(), 1), (Reject("no account"), 5)])
def test_last_run_is_not_repeated_if_consign_misses_its_answer(error: Exception, attempts: int) -> None:
    calls: list[int] = []

    def task(_: object, job: Job[Session]) -> None:
        calls.append(job.attempt)
        raise error

    sale, inbox = Sale(), inbox_for(task, attempts=attempts)

    assert [push(inbox, sale, attempt)[:8] for attempt in (1, 2, 3)] == ["rejected"] * 3
    assert calls == [1]


@pytest.mark.parametrize("backoff", [None, fail, lambda _: "soon", lambda _: -1, lambda _: float("nan")])
def test_default_backoff_also_replaces_a_broken_one(backoff: Any) -> None:
    sale, client = Sale(), Client(inbox_for(fail, backoff=backoff).wsgi(SECRET))

    responses = [client.post(data=sale.message[2], headers=sale.headers(attempt)) for attempt in (1, 2)]

    first, second = (int(response.headers["Retry-After"]) for response in responses)
    assert 8 <= first <= 10 and 23 <= second <= 30


def test_missing_table_names_the_remedy() -> None:
    answer = push(inbox_for(store, Inbox("billing", engine, schema="missing")), Sale())

    assert answer.startswith("unavailable") and "`migrate`" in answer


@pytest.mark.parametrize(
    "option",
    [
        {"attempts": 0},
        {"attempts": 1.5},
        {"backoff": 5},
        {"timeout": 0},
        {"on_give_up": 1},
        {"on_unknown_outcome": 1},
        {"retries": 3},
    ],
)
def test_invalid_option_is_refused_by_name(option: dict[str, Any]) -> None:
    with pytest.raises((TypeError, ValueError), match=next(iter(option))):
        inbox_for(store, **option)


def test_own_loop_cannot_run_a_task() -> None:
    result = inbox_for(fail).handle(*Sale().message)

    assert (result.action, "use a worker" in result.reason) == ("retry", True)


def test_own_loop_logs_the_first_failure_and_the_rejection_as_errors(caplog: Log) -> None:
    sale, inbox = Sale(), Inbox("billing", engine, schema=SCHEMA, attempts_max=3, retry_delay=0)
    inbox.handler("Sold", attempts=1)(fail)

    assert [inbox.handle(*sale.message).action for _ in range(3)] == ["retry", "retry", "reject"]
    assert "apply only in a worker" in caplog.messages[0]
    assert [record.levelname for record in caplog.records[1:]] == ["ERROR", "WARNING", "ERROR"]


@pytest.mark.parametrize(("version", "count"), [("2.78.0", 0), ("3.1.0", 2)])
def test_sentry_gets_the_first_and_the_last_failure_if_it_ignores_the_log(
    version: str, count: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    capture = Mock(side_effect=OSError)
    monkeypatch.setitem(sys.modules, "sentry_sdk", Mock(VERSION=version, capture_exception=capture))
    sale, inbox = Sale(), inbox_for(fail, attempts=3)

    answers = [push(inbox, sale, attempt).partition(":")[0] for attempt in (1, 2, 3)]

    assert answers == ["retry", "retry", "rejected"]
    tags = {"consign.event_type": "Sold", "consign.event_id": sale.id}
    reports = [(type(call.args[0]), call.kwargs["tags"]) for call in capture.call_args_list]
    assert reports == [(KeyError, tags)] * count


def test_deliver_runs_a_task_once_in_the_tests_transaction() -> None:
    sale, inbox = Sale(), inbox_for(store)

    with Session(engine) as db:
        assert [deliver(db, inbox, "Sold", {"id": sale.id}) for _ in range(2)] == ["applied", "duplicate"]
        assert db.get(Effect, sale.id)
    assert sale.stored() == NOTHING
