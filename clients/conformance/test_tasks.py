"""Tasks, limits on runs, and the reports of failures."""

import os
import re
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from uuid import UUID, uuid4

import pytest
from sqlalchemy import Connection, NullPool, create_engine, text

from cases import also_on_spring, on_both, rule_of_consign
from selection import IS_FULL
from workers import PATIENT, Site, Worker, read_lines

pytestmark = [pytest.mark.servers, pytest.mark.pooled]

IDLE_SECONDS = 10 if IS_FULL else 1
LOCATED = re.compile(r"ProviderError at \S*[wW]orker\.(py|js|ts|java):\d+")
# A part of ProviderError's message, which stands for a quoted payload.
PRIVATE = "card 4242"
ALWAYS = 1000


class Job:
    """An event whose runs are recorded."""

    def __init__(self, site: Site, event_type: str = "Task", aggregate: str = "", **fields: object) -> None:
        self._site = site
        self._calls = site.folder / f"calls-{uuid4().hex}"
        self.id = site.emit(event_type, aggregate, calls=str(self._calls), **fields)

    def calls(self, field: str = "attempt") -> list[Any]:
        return [call[field] for call in read_lines(self._calls)]

    def read(self, column: str) -> Any:
        return self._site.events(column)[self.id]

    def until(self, status: str) -> None:
        self._site.until(f"the status {status}", lambda: self.read("status"), status)

    def until_error(self, part: str) -> None:
        self._site.until(f"the error {part!r}", lambda: part in str(self.read("last_error")))

    def hurry_until(self, status: str) -> None:
        """Ends each of the event's waits early."""

        def hurry_and_read_status() -> str:
            self._site.database.execute(
                f"UPDATE {self._site.prefix}outbox_event SET available_at = created_at "
                f"WHERE event_id = '{self.id}' AND status = 'NEW' AND available_at > created_at"
            )
            return str(self.read("status"))

        self._site.until(f"the status {status}", hurry_and_read_status, status)


def start(site: Site, *, inbox: str = "{}", **limits: object) -> Worker:
    """The types Task and Limited get the limits. Job is an ordinary handler."""
    limits = {"backoff_seconds": [0], **limits}
    return site.start(
        handlers={"Task": {"task": True, **limits}, "Limited": limits, "Job": {}},
        variables={"INBOX_OPTIONS": inbox},
        timeout_seconds=PATIENT,
    )


def read_leases(site: Site) -> list[Any]:
    """Returns the end of each running task's lease."""
    table = f"{site.prefix}consign_progress"
    return [
        end for (end,) in site.database.rows(f"SELECT updated_at FROM {table} WHERE state LIKE 'running%'")
    ]


def count_run_rows(site: Site) -> int:
    return len(site.database.rows(f"SELECT 1 FROM {site.prefix}consign_progress"))


def limit_idle_transactions(site: Site) -> None:
    setting = f"idle_in_transaction_session_timeout = '{IDLE_SECONDS}s'"
    site.database.execute(f"ALTER DATABASE {site.url.database} SET {setting}")


@contextmanager
def connecting_as_the_workers_do(site: Site) -> Iterator[Connection]:
    engine = create_engine(site.url, poolclass=NullPool, isolation_level="AUTOCOMMIT")
    with engine.connect() as connection:
        yield connection


def outlast_the_idle_limit(site: Site) -> None:
    """Returns when the server has ended a transaction that became idle during this call."""
    connection = create_engine(site.database.url, poolclass=NullPool).connect()
    sql = f"SELECT 1 FROM pg_stat_activity WHERE pid = {connection.scalar(text('SELECT pg_backend_pid()'))}"
    site.until("the end of an idle transaction", lambda: site.database.rows(sql), [])
    connection.invalidate()


@pytest.mark.in_ci(library="sqlalchemy plain", database="pgbouncer")
@pytest.mark.only_worker(database="postgres pgbouncer")
def test_slow_tasks_hold_no_transaction_and_no_connection(site: Site) -> None:
    """Four open transactions would hide the state, block the ALTER, and take all PgBouncer connections."""
    site.database.execute(
        "CREATE TABLE video (id INT PRIMARY KEY, state TEXT)",
        "INSERT INTO video SELECT generate_series(1, 4), 'UPLOADED'",
    )
    update = "UPDATE video SET state = '{}' WHERE id = {}".format
    jobs = [
        Job(site, before=[update("PROCESSING", video)], sql=[update("DONE", video)], emit="Job", **site.held)
        for video in range(1, 5)
    ]
    start(site)
    site.until_started(4)

    with connecting_as_the_workers_do(site) as web:
        assert web.scalars(text("SELECT DISTINCT state FROM video")).all() == ["PROCESSING"]
        web.execute(
            text("DO $$ BEGIN SET LOCAL lock_timeout = '60s'; ALTER TABLE video ADD title TEXT; END $$")
        )
    site.release()

    site.until("the tasks' own events", lambda: list(site.events().values()), ["SENT"] * 8)
    assert site.database.rows("SELECT DISTINCT state FROM video") == [("DONE",)]
    assert ([job.calls() for job in jobs], count_run_rows(site)) == ([[1]] * 4, 0)


@pytest.mark.in_ci(database="pgbouncer")
@pytest.mark.only_worker(database="postgres pgbouncer")
def test_task_outlasts_the_idle_transaction_timeout(site: Site) -> None:
    limit_idle_transactions(site)
    start(site)

    def count_calls_of_a_slow_task() -> int:
        gate = site.folder / uuid4().hex
        job = Job(site, wait_for=str(gate))
        site.until("the call", lambda: bool(job.calls()))
        outlast_the_idle_limit(site)
        gate.touch()
        job.hurry_until("SENT")
        assert site.effects().count(job.id) == 1
        return len(job.calls())

    # A busy machine can stall for a second inside the last transaction, which repeats the call.
    assert any(count_calls_of_a_slow_task() == 1 for _ in range(3))


@pytest.mark.in_ci(database="pgbouncer")
@pytest.mark.only_worker(database="postgres pgbouncer")
def test_handler_whose_idle_transaction_was_ended_is_advised_to_become_a_task(site: Site) -> None:
    limit_idle_transactions(site)
    job = Job(site, "Job", **site.held)
    worker = start(site)
    site.until_started(1)

    outlast_the_idle_limit(site)
    site.release()

    job.until("SENT")
    assert worker.log(job.id, "idle", "task")


@on_both
def test_six_attempts_are_six_calls_and_one_recorded_failure(site: Site) -> None:
    """The limit also covers a task whose `finish` fails after its call. The callback does not."""
    failing = [Job(site, fail=ALWAYS), Job(site, "Limited", fail=ALWAYS)]
    unstored = Job(site, sql=["INSERT INTO effect (job) VALUES ('undone')", "INSERT INTO missing VALUES (1)"])
    recovering = Job(site, fail=5)
    jobs = [*failing, unstored, recovering]

    start(site, attempts=6, on_give_up=True)

    expected = {job.id: "SENT" if job is recovering else "DEAD" for job in jobs}
    site.until("the last attempts", site.events, expected)
    assert [job.calls() for job in jobs] == [[1, 2, 3, 4, 5, 6]] * 4
    assert sorted(site.failures()) == sorted((job.id, "ProviderError") for job in failing)
    assert "the outcome is unknown" in unstored.read("last_error")
    assert site.effects() == [recovering.id]

    (first,), (second,) = (set(job.calls("idempotency_key")) for job in (unstored, recovering))
    assert first != second and UUID(first).version == 8


def test_failed_run_waits_for_its_own_backoff_and_a_requested_retry_is_no_run(site: Site) -> None:
    job = Job(site, retry_until=site.held["wait_for"], fail=ALWAYS)
    start(site, attempts=3, backoff_seconds=[0, 7200])
    site.until("a second call", lambda: len(job.calls()) >= 2)

    site.release()

    is_postponed = "available_at BETWEEN created_at + INTERVAL '2' HOUR AND created_at + INTERVAL '3' HOUR"
    site.until("the second backoff", lambda: bool(job.read(is_postponed)))
    *earlier, last = job.calls()
    assert (set(earlier), last) == ({1}, 2)


def test_rejection_ends_an_event_without_a_second_run(site: Site) -> None:
    jobs = [Job(site, event_type, reject=True) for event_type in ("Task", "Limited", "Job")]

    start(site, on_give_up=True)

    site.until("the dead letters", site.events, {job.id: "DEAD" for job in jobs})
    assert [job.calls() for job in jobs] == [[1]] * 3
    assert sorted(job for job, _ in site.failures()) == sorted(job.id for job in jobs[:2])
    assert all("rejected on request" in job.read("last_error") for job in jobs)


def test_first_and_last_failure_are_errors_and_operators_see_their_place(site: Site) -> None:
    """An error tracker such as Sentry reports only the level ERROR by default."""
    task, handler = Job(site, fail=ALWAYS), Job(site, "Job", fail=2)

    worker = start(site, attempts=3)
    task.until("DEAD")
    handler.hurry_until("SENT")

    def read_log(*words: str) -> list[str]:
        return [f"{entry['level']} {entry['exception']}" for entry in worker.log(*words)]

    error, warning = "error ProviderError", "warning ProviderError"
    assert read_log(task.id, "Task") == [error, warning, error]
    assert read_log(handler.id, "Job") == [error, warning]
    # `trace` exits with 3 for an event that is not done, and wraps its lines.
    for command, code in ((["trace"], 3), (["dead", "show"], 0)):
        shown = " ".join(site.run(*command, task.id, code=code).output.split())
        assert LOCATED.search(shown) and PRIVATE not in shown
    assert site.failures() == []


@on_both
def test_operators_find_the_key_that_the_provider_got_and_mark_a_task_as_done(site: Site) -> None:
    failing = Job(site, fail=ALWAYS)
    finished = [Job(site), Job(site, "Job", order=1)]
    limits = {"task": True, "attempts": 2, "backoff_seconds": [0], "on_give_up": True}
    site.start(handlers={"Task": limits, "Job": {**limits, "key": "order:{order}"}}, timeout_seconds=PATIENT)
    ended = {failing.id: "DEAD"} | {job.id: "SENT" for job in finished}
    site.until("the last attempts", site.events, ended)
    (key,) = set(failing.calls("idempotency_key"))

    assert f"idempotency key {key}" in " ".join(site.run("trace", failing.id, code=3).output.split())
    for job in finished:
        assert f"{job.id}: done" in site.run("trace", *job.calls("idempotency_key")).output
    site.run("dead", "resolve", failing.id, "--done", "ch_1")

    assert f"{failing.id}: done" in site.run("trace", key).output
    site.resend_all()
    site.until_all_sent()
    assert (failing.calls(), len(site.failures()), count_run_rows(site)) == ([1, 2], 1, 0)


def test_option_stores_the_errors_message(site: Site) -> None:
    job = Job(site, fail=ALWAYS)

    start(site, attempts=1, inbox='{"error_messages": true}')

    job.until("DEAD")
    assert PRIVATE in site.run("dead", "show", job.id).output


def test_last_run_that_crashes_has_an_unknown_outcome_and_no_further_call(site: Site) -> None:
    job = Job(site, **site.held)
    handlers = {"Task": {"task": True, "attempts": 1, "on_unknown_outcome": True}}
    worker = site.start(handlers=handlers, timeout_seconds=PATIENT)
    site.until_started(1)

    for pid in (worker.child(), worker.process.pid):  # as if the machine had failed
        os.kill(pid, signal.SIGKILL)
    worker.wait()
    site.database.execute(
        f"UPDATE {site.prefix}outbox_event SET locked_until = created_at WHERE status = 'SENDING'",
        f"UPDATE {site.prefix}consign_progress SET updated_at = updated_at - INTERVAL '1' HOUR",
    )
    site.start(handlers=handlers, timeout_seconds=PATIENT)

    job.hurry_until("DEAD")
    ((recorded, error),) = site.failures()
    assert (job.calls(), recorded) == ([1], job.id) and error != "ProviderError"


@pytest.mark.full
def test_run_that_fails_after_its_timeout_still_counts(site: Site) -> None:
    """consign has returned the event to its table when the answer arrives."""
    job = Job(site, fail=ALWAYS, **site.held)
    start(site, attempts=1, timeout_seconds=1)
    site.until("consign's timeout", lambda: job.read("last_error") is not None)

    site.release()

    job.hurry_until("DEAD")
    assert job.calls() == [1]


def test_failed_callback_is_repeated_without_the_task(site: Site) -> None:
    job = Job(site, fail=ALWAYS, give_up_sql=["INSERT INTO late VALUES (1)"])
    worker = start(site, attempts=1, on_give_up=True)
    site.until("the failed callback", lambda: job.read("last_error") is not None)
    assert job.read("status") != "DEAD" and "error" in [entry["level"] for entry in worker.log(job.id)]

    site.database.execute("CREATE TABLE late (id INT)")

    job.hurry_until("DEAD")
    assert (job.calls(), site.database.rows("SELECT id FROM late")) == ([1], [(1,)])


def test_given_up_event_blocks_nothing_and_runs_anew_after_a_requeue_and_a_lost_claim(site: Site) -> None:
    site.database.execute("CREATE TABLE repaired (id INT NOT NULL)")
    job = Job(site, "Task", "a", sql=["INSERT INTO repaired (id, added) VALUES (1, 1)"])
    follower = Job(site, "Task", "a")
    handlers = {"Task": {"task": True, "attempts": 2, "backoff_seconds": [0], "on_unknown_outcome": True}}
    worker = site.start(handlers=handlers, timeout_seconds=PATIENT)
    follower.until("SENT")
    assert job.read("status") == "DEAD"
    worker.process.terminate()
    worker.wait()

    site.database.execute("ALTER TABLE repaired ADD added INT")
    site.run("dead", "requeue", job.id, "--allow", "out-of-order")
    site.database.execute(f"UPDATE {site.prefix}outbox_event SET attempts = 1 WHERE event_id = '{job.id}'")
    site.start(handlers=handlers, timeout_seconds=PATIENT)

    job.until("SENT")
    assert job.calls() == [1, 2, 1]
    assert (len(site.failures()), count_run_rows(site)) == (1, 0)


@pytest.mark.in_ci(database="mysql")
@pytest.mark.only_worker(database="mysql")
def test_running_handler_locks_no_row_of_another_key(site: Site) -> None:
    """MySQL prefers to scan a table of a few rows."""
    waiting = Job(site, "Limited", **site.held)
    start(site)
    site.until_started(1)

    for other in (Job(site), Job(site, "Limited")):
        other.until("SENT")

    assert waiting.read("status") == "SENDING"


@also_on_spring
def test_events_with_one_key_never_overlap(site: Site) -> None:
    handlers = {"Task": {"task": True, "key": "order:{order}", "fingerprint": []}}
    first = Job(site, order=1, **site.held)
    site.start(handlers=handlers, timeout_seconds=PATIENT)
    site.until_started(1)

    second = Job(site, order=1)
    second.until_error("another run holds the key")
    site.release()

    first.until("SENT")
    second.hurry_until("SENT")
    assert (first.calls(), second.calls(), site.effects()) == ([1], [], [first.id])


@on_both
@also_on_spring
def test_lease_outlasts_the_timeout_and_its_loss_stops_the_task(site: Site) -> None:
    """One test covers both rules, because each has to wait five seconds for a renewal."""
    timed_out, lost = site.folder / "timed-out", site.folder / "lost"
    overdue = Job(site, "Overdue", stopped=str(timed_out), **site.held)
    robbed = Job(site, "Robbed", order=1, stopped=str(lost), sql=None, **site.recorded)
    handlers = {
        "Overdue": {"task": True, "timeout_seconds": 1},
        "Robbed": {"task": True, "key": "order:{order}"},
    }
    site.start(handlers=handlers, timeout_seconds=PATIENT)
    site.until_started(2)

    site.database.execute(
        f"UPDATE {site.prefix}consign_progress SET state = 'taken' "
        "WHERE aggregate = 'order:1' AND state LIKE 'running%'"
    )
    site.until("the stop signal at the timeout", timed_out.exists)
    lease = read_leases(site)
    site.until("a renewal", lambda: read_leases(site) > lease)
    site.until("the stop signal after the lost lease", lost.exists)
    site.release()

    overdue.until("SENT")
    assert (overdue.calls(), site.effects()) == ([1], [overdue.id])
    site.until("the failure of the stopped task", lambda: robbed.read("last_error") is not None)
    assert len(site.markers()) == 1


@pytest.mark.in_ci(library="asyncio plain")
@pytest.mark.only_worker(library="asyncio plain", database="postgres")
def test_task_that_blocks_the_event_loop_is_not_stopped(site: Site) -> None:
    """The renewal is late, but it has not failed."""
    job = Job(site, block=11)

    start(site)

    job.until("SENT")
    assert job.calls() == [1]


@pytest.mark.in_ci(library="sqlalchemy plain")
@pytest.mark.only_worker(database="postgres")
@also_on_spring
def test_call_is_not_repeated_because_the_pool_has_lost_its_connections(site: Site) -> None:
    jobs = [Job(site, before=["SELECT 1"], **site.held), Job(site, sql=None, **site.held)]
    start(site)
    site.until_started(2)

    site.database.execute(
        "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE datname = current_database() "
        "AND pid <> pg_backend_pid() AND backend_type = 'client backend'"
    )
    site.release()

    for job in jobs:
        job.hurry_until("SENT")
    assert ([job.calls() for job in jobs], site.effects()) == ([[1], [1]], [jobs[0].id])


def test_task_without_a_last_transaction_is_done_once(site: Site) -> None:
    job = Job(site, sql=None)
    start(site)
    job.until("SENT")

    site.resend_all()

    job.until("SENT")
    assert (job.calls(), len(site.markers()), count_run_rows(site)) == ([1], 1, 0)


@rule_of_consign
@pytest.mark.only_worker(database="postgres pgbouncer")
def test_slow_call_is_made_once_while_others_fail_and_succeed(site: Site) -> None:
    """One customer's webhook is slow, and thirty fail. A handler may be slow if nothing limits idleness."""
    slow = Job(site, "Task" if site.is_pooled else "Job", **site.held)
    failing = [Job(site, fail=ALWAYS) for _ in range(30)]
    healthy = Job(site)
    start(site, backoff_seconds=[3600])

    healthy.until("SENT")
    site.until("each failure", lambda: all(job.calls() for job in failing))
    site.until_started(1)
    # Prisma's own limit for a transaction is five seconds.
    if site.program.library == "prisma" and not site.is_pooled:
        old = (
            "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND xact_start < now() - '6s'"
        )
        site.until("an old transaction", lambda: bool(site.database.rows(f"{old}::interval")))
    site.release()

    slow.until("SENT")
    assert [job.calls() for job in (slow, healthy, *failing)] == [[1]] * 32
