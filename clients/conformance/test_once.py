"""`once`, which makes existing code idempotent."""

import hashlib
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from sqlalchemy import text

from projects import ROOT
from service import NOTHING, ONCE, Order, Service

pytestmark = pytest.mark.servers

RAN, DUPLICATE = {"ran": True}, {"ran": False}


def once(service: Service, order: Order, join: bool = False, **arguments: object) -> Any:
    return service.ask("once", **{"key": order.key, "payload": order, "join": join, "after": [], **arguments})


def test_work_runs_once(service: Service) -> None:
    order = Order()

    assert [once(service, order) for _ in range(2)] == [RAN, DUPLICATE]
    assert service.stored(order) == ONCE
    assert service.markers(order.key) == [(service.name, None, None)]


@pytest.mark.full
def test_records_that_the_java_guide_carries_over_are_duplicates(service: Service) -> None:
    order = Order()
    recipe = (ROOT / "docs/guides/java.md").read_text().split("### Carry existing")[1].split("```")[1]
    recipe = recipe.removeprefix("sql").replace("'app'", f"'{service.name}'").replace(":", r"\:")
    records = f"(SELECT '{order.key}' AS order_id) AS processed_event"
    service.database.execute(
        recipe.replace("processed_event", records).replace("consumed_", f"{service.prefix}consumed_")
    )

    key = f"order:{order.key}:paid"
    assert once(service, order, key=key) == DUPLICATE
    assert once(service, order, key=key, id="e-1", values={"amount": 5}) == DUPLICATE


@pytest.mark.parametrize("join", [False, True])
def test_marker_has_the_id_of_the_event_that_was_applied(service: Service, join: bool) -> None:
    order = Order()

    assert "255" in once(service, order, id="e" * 256)["error"]
    assert [once(service, order, join, id=event_id) for event_id in ("first", "second")] == [RAN, DUPLICATE]
    assert service.markers(order.key) == [(service.name, "first", None)]


def test_only_the_given_values_are_compared(service: Service) -> None:
    order = Order()

    assert once(service, order, values={"user": "é", "amount": 100}) == RAN
    assert once(service, order, values={"amount": 100, "user": "é"}) == DUPLICATE
    assert once(service, order) == DUPLICATE
    assert "conflict" in once(service, order, values={"user": "é", "amount": 101})["error"]
    assert service.stored(order) == ONCE
    assert (
        service.markers(order.key)[0][2] == hashlib.sha256('{"amount":100,"user":"é"}'.encode()).hexdigest()
    )


def test_handler_and_once_share_their_markers(service: Service) -> None:
    order = Order()

    assert service.handle(order) == "ack applied"
    assert once(service, order, values={"amount": 100}) == DUPLICATE


def test_key_that_two_functions_share_is_reported_once(service: Service) -> None:
    first, second = Order(), Order()
    assert [once(service, first) for _ in range(2)] == [RAN, DUPLICATE]
    assert once(service, second, join=True) == RAN
    assert service.warnings("two functions") == []

    assert [once(service, first, join=True), once(service, second)] == [DUPLICATE] * 2

    assert len(service.warnings("two functions", service.name)) == 1


def test_failure_is_thrown_and_never_counted(service: Service) -> None:
    service.create_impatient(attempts_max=1)
    order = Order(then="fail")

    for _ in range(2):
        assert "failed on request" in once(service, order)["error"]
    assert service.stored(order) == NOTHING
    assert once(service, order, payload=order | {"then": None}) == RAN


def test_invalid_key_is_refused(service: Service) -> None:
    order = Order()

    for key in ("", order.key.ljust(129, "k"), "a\0b"):
        assert "key" in once(service, order, key=key)["error"]
    assert service.stored(order) == NOTHING


def test_provisional_marker_is_thrown_as_partly_applied(service: Service) -> None:
    order = Order()
    service.insert_provisional_marker(order.key)

    assert "partly applied" in once(service, order)["error"]
    assert service.stored(order) == (0, 1)


def test_work_commits_and_rolls_back_with_a_joined_transaction(service: Service) -> None:
    order = Order()

    assert "error" in once(service, order, join=True, after=["DELETE FROM not_migrated_yet"])
    assert service.stored(order) == NOTHING
    assert once(service, order, join=True) == RAN
    assert service.stored(order) == ONCE


def test_duplicate_leaves_a_joined_transaction_usable(service: Service) -> None:
    order, later = Order(), Order()
    assert once(service, order) == RAN

    assert once(service, order, join=True, after=later["sql"]) == DUPLICATE
    assert (service.stored(order), service.stored(later)) == (ONCE, (1, 0))


def test_caught_failure_commits_neither_the_marker_nor_the_work(service: Service) -> None:
    order = Order(then="fail")

    assert "error" in once(service, order, join=True, after=Order()["sql"])
    assert service.stored(order) == NOTHING


def batch(service: Service, orders: list[Order]) -> Any:
    return service.ask("batch", calls=[{"key": order.key, "payload": order} for order in orders])


@pytest.mark.only(database="mysql")
def test_batch_commits_without_the_call_that_failed(service: Service) -> None:
    orders = [Order(), Order("INSERT INTO account VALUES (1, 0)"), Order()]

    answer = batch(service, orders)

    # Spring marks the whole transaction as rollback-only.
    expected = (
        (False, [NOTHING] * 3) if service.variant.library == "spring" else (True, [ONCE, NOTHING, ONCE])
    )
    assert (answer["committed"], [service.stored(order) for order in orders]) == expected


@pytest.mark.only(database="mysql")
@pytest.mark.parametrize("later_calls", [0, 1])
def test_batch_cannot_commit_after_a_deadlock_undid_its_earlier_calls(
    service: Service, later_calls: int
) -> None:
    ours, theirs = (f"INSERT INTO account VALUES ({account}, 0)" for account in (901, 902))
    orders = [Order(), Order(ours, theirs), *(Order() for _ in range(later_calls))]

    with ThreadPoolExecutor() as threads, service.database.holding(theirs) as rival:
        # MySQL rolls back the transaction that has changed fewer rows.
        rival.execute(text(f"INSERT INTO scratch VALUES {', '.join(['(1)'] * 100)}"))
        call = threads.submit(batch, service, orders)
        service.until("the blocked call", lambda: service.database.waiting(theirs), 1)
        rival.execute(text(ours))
    answer = call.result()

    assert not answer["committed"]
    assert [service.stored(order) for order in orders] == [NOTHING] * len(orders)
    assert answer["results"][0] == "true"
    assert "deadlock" in answer["results"][1].lower()
    assert batch(service, orders[:1]) == {"results": ["true"], "committed": True}
