"""`cancel`, and moving a scheduled event under its id."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from cases import on_both, rule_of_consign
from workers import PATIENT, Site, Worker

pytestmark = [pytest.mark.servers, pytest.mark.only_worker(language="python node")]

Step = dict[str, object]

HOUR = 3600
REMINDER = "reminder-7"
CANCEL: Step = {"cancel": REMINDER}
# Waits until the block of `paused` ends.
PAUSE: Step = {"sql": "UPDATE gate SET id = 1"}
# What the manual asks for.
PRIVILEGES = "SELECT, INSERT, UPDATE"

only_mysql = pytest.mark.only_worker(database="mysql")


@pytest.fixture(autouse=True)
def gate(site: Site) -> None:
    site.database.execute("CREATE TABLE gate (id INT)", "INSERT INTO gate VALUES (1)")


def schedule(job: str, delay_seconds: float = HOUR) -> Step:
    payload = {"sql": [f"INSERT INTO effect (job) VALUES ('{job}')"]}
    return {"emit": REMINDER, "payload": payload, "delay_seconds": delay_seconds}


def start(site: Site, *transactions: list[Step]) -> Worker:
    return site.start(variables={"TRANSACTIONS": json.dumps(transactions)})


def results_of(producer: Worker) -> Any:
    assert producer.wait() == 0
    return json.loads(producer.stdout.read_text())


def insert_reminder(site: Site) -> None:
    site.database.execute(
        f"INSERT INTO {site.prefix}outbox_event (event_id, event_type, payload, available_at) "
        f"VALUES ('{REMINDER}', 'Job', '{{}}', NOW() + INTERVAL '1' HOUR)"
    )


def statuses(site: Site) -> list[str]:
    return sorted(site.events().values())


@contextmanager
def paused(site: Site, steps: list[Step]) -> Iterator[Worker]:
    """Runs a transaction up to its PAUSE before the block, and the rest after it."""
    with site.database.holding(str(PAUSE["sql"])):
        producer = start(site, steps)
        site.until("the pause", lambda: producer.process.poll() or site.database.waiting("UPDATE gate%"))
        assert producer.process.poll() is None
        yield producer


@contextmanager
def limited_to(site: Site, privileges: str) -> Iterator[None]:
    grants = {f"{site.prefix}outbox_event": privileges, "gate": "SELECT, UPDATE"}
    with site.database.account(grants, site.schema) as site.url:
        yield
    site.url = site.database.url


@on_both
def test_only_an_event_that_still_waits_for_its_time_can_be_cancelled(site: Site) -> None:
    scheduled, next_one = site.emit(aggregate="a"), site.emit(aggregate="a")
    site.database.execute(
        f"UPDATE {site.prefix}outbox_event SET available_at = available_at + INTERVAL '1' HOUR "
        f"WHERE event_id = '{scheduled}'"
    )
    retried, follower = site.emit("Other", "b", fail=1), site.emit(aggregate="b")
    started = site.emit(**site.held)
    site.start(handlers={"Job": {}, "Other": {"backoff_seconds": [3600]}}, timeout_seconds=PATIENT)
    site.until_started(1)
    site.until("the failure", lambda: site.events("last_error")[retried] is not None)

    too_late = [scheduled, retried, follower, started, "unknown", "u" * 65]
    committed: list[list[Step]] = [[{"cancel": job}] for job in (scheduled, *too_late)]
    results = results_of(start(site, [{"cancel": scheduled}, {"rollback": True}], *committed))
    site.release()

    assert results == [True, True, *(False for _ in too_late)]
    (cancelled,) = (job for job, text in site.events("last_error").items() if scheduled in (text or ""))
    expected = {cancelled: "DISCARDED", next_one: "SENT", retried: "NEW", follower: "NEW", started: "SENT"}
    site.until("the other events", site.events, expected)
    assert sorted(site.effects()) == sorted([next_one, started])


@on_both
def test_moved_event_is_delivered_once_at_its_new_time(site: Site) -> None:
    site.start()
    moves = [CANCEL, schedule("second"), CANCEL, schedule("third")]

    with limited_to(site, PRIVILEGES):
        producer = start(site, [CANCEL, schedule("first")], moves, [CANCEL, schedule("last", 1)])
        assert results_of(producer) == [False, True, True, True]

    site.until("the event", lambda: site.events()[REMINDER], "SENT")
    assert site.effects() == ["last"]
    assert site.events("sent_at >= created_at + INTERVAL '1' SECOND")[REMINDER]
    assert "NEW" not in statuses(site)


@on_both
def test_id_of_an_event_that_was_not_cancelled_stays_taken(site: Site) -> None:
    producer = start(site, [schedule("due", 0)], [CANCEL, schedule("again")])

    assert producer.wait() != 0
    assert "duplicate" in producer.output.lower()
    assert site.events() == {REMINDER: "NEW"}


@on_both
def test_cancel_that_waits_for_a_move_cancels_the_moved_event(site: Site) -> None:
    insert_reminder(site)

    with paused(site, [CANCEL, schedule("moved"), PAUSE]) as mover:
        canceller = start(site, [CANCEL])
        site.until("the wait for the move", lambda: site.database.waiting("%outbox_event%"), 1)

    assert results_of(mover) + results_of(canceller) == [True, True]
    assert statuses(site) == ["DISCARDED", "DISCARDED"]


@on_both
@only_mysql
@pytest.mark.parametrize(("privileges", "discarded"), [("ALL", 1), (PRIVILEGES, 2)])
def test_cancel_blocks_no_other_producer(site: Site, privileges: str, discarded: int) -> None:
    insert_reminder(site)
    # One for each gap between the ids that the transaction uses. Each also gets the highest `sequence`.
    others = ["0", "g", "reminder-75", "s"]

    with limited_to(site, privileges):
        with paused(site, [CANCEL, {"cancel": "reminder-8"}, PAUSE]) as producer:
            rows = ", ".join(f"('{event_id}', 'Job')" for event_id in others)
            site.database.execute(
                "SET innodb_lock_wait_timeout = 1",
                f"INSERT INTO outbox_event (event_id, event_type) VALUES {rows}",
            )
        assert results_of(producer) == [True, False]

    assert statuses(site) == ["DISCARDED"] * discarded + ["NEW"] * len(others)
    assert not {REMINDER, "reminder-8"} & site.events().keys()


@on_both
@only_mysql
def test_cancel_finds_an_event_that_is_newer_than_the_snapshot(site: Site) -> None:
    with paused(site, [{"sql": "SELECT * FROM effect"}, PAUSE, CANCEL]) as producer:
        insert_reminder(site)

    assert results_of(producer) == [True]


@on_both
@only_mysql
def test_cancel_needs_neither_insert_nor_the_column_sequence(site: Site) -> None:
    site.database.execute("ALTER TABLE outbox_event DROP COLUMN sequence")
    insert_reminder(site)

    with limited_to(site, "SELECT, UPDATE"):
        assert results_of(start(site, [CANCEL, CANCEL])) == [True, False]

    assert statuses(site) == ["DISCARDED"]


def test_trace_explains_a_cancelled_event(site: Site) -> None:
    assert results_of(start(site, [schedule("first"), CANCEL, schedule("second"), CANCEL])) == [True, True]

    output = site.run("trace", REMINDER).output

    assert "cancelled by its producer" in output
    assert "nothing is pending" in output


@rule_of_consign
def test_trace_finishes_at_a_discarded_push(site: Site) -> None:
    insert_reminder(site)
    assert "not done" in site.run("trace", REMINDER, code=3).output

    site.database.execute(f"UPDATE {site.prefix}outbox_event SET status = 'DISCARDED'")

    assert "nothing is pending" in site.run("trace", REMINDER).output
