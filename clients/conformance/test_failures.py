"""The failure rule: which failures count, and when a message is rejected."""

import time

import pytest

from cases import on_both, on_postgres
from service import NOTHING, ONCE, Order, Service, encode

pytestmark = [pytest.mark.servers, on_postgres]

RETRY, REJECT = "retry failed", "reject rejected"
MISSING_TABLE = "DELETE FROM not_migrated_yet"


@on_both
def test_poison_message_is_rejected_after_eight_failures(service: Service) -> None:
    service.create_impatient()
    poison = Order(then="fail")

    for _ in range(7):
        assert service.attempt(poison) == RETRY
        assert service.handle(Order()) == "ack applied"
    assert service.attempt(poison) == REJECT
    assert service.stored(poison) == NOTHING
    assert service.attempt(poison) == RETRY, "a requeued message starts with no failures"


def test_first_delay_is_one_second(service: Service) -> None:
    assert service.result(Order(then="fail"))["retry_after_ms"] == 1000


def test_delay_doubles_up_to_its_limit(service: Service) -> None:
    service.create(attempts_max=5, retry_delay_ms=10, retry_delay_max_ms=30)
    poison, delays = Order(then="fail"), []

    for _ in range(5):
        delays.append(service.result(poison)["retry_after_ms"])
        time.sleep(((delays[-1] or 0) + 2) / 1000)

    assert delays == [10, 20, 30, 30, None]


def test_retry_before_the_delay_has_passed_does_not_count(service: Service) -> None:
    service.create(attempts_max=2, retry_delay_ms=600_000, retry_delay_max_ms=600_000)
    poison = Order(then="fail")

    for _ in range(4):
        result = service.result(poison)

        assert result["action"] == "retry"
        assert 0 < result["retry_after_ms"] <= 600_000


@on_both
def test_database_error_counts_like_any_other_and_its_values_stay_out_of_the_reason(service: Service) -> None:
    statements = [
        MISSING_TABLE,
        "UPDATE account SET points = 77777",
        "UPDATE account SET points = 777777777777",
        "INSERT INTO card VALUES (77777)",
    ]
    if not service.database.is_mysql:
        statements.append("INSERT INTO seat VALUES (77777), (77777)")  # fails at COMMIT
    service.create_impatient(attempts_max=2)
    for statement in statements:
        order = Order(statement)

        assert service.attempt(order) == RETRY, statement
        result = service.result(order)

        assert result["action"] == "reject", statement
        assert "77777" not in result["reason"]
        assert service.stored(order) == NOTHING
        assert service.handle(Order()) == "ack applied"


@on_both
def test_child_that_overtakes_its_parent_is_applied_later(service: Service) -> None:
    for parent, adapter in enumerate(service.variant.adapters, start=2):
        child = Order(f"INSERT INTO card VALUES ({parent})")

        assert service.push(adapter, child)[0] == 500
        service.database.execute(f"INSERT INTO account VALUES ({parent}, 0)")
        status = service.push(adapter, child)[0]
        service.database.execute("DELETE FROM card", f"DELETE FROM account WHERE id = {parent}")

        assert (status, service.stored(child)) == (204, ONCE)


@on_both
def test_messages_that_fail_in_the_same_way_wait_until_one_is_applied(service: Service) -> None:
    service.create_impatient(attempts_max=2)
    # The errors have the same code, but different texts.
    first, second = Order(MISSING_TABLE), Order(f"{MISSING_TABLE}_either")

    assert {service.attempt(order) for _ in range(3) for order in (first, second)} == {RETRY}
    assert service.warnings("shared")
    assert service.handle(Order()) == "ack applied"
    assert service.attempt(first) == REJECT


def test_only_the_first_of_successive_failing_messages_is_rejected(service: Service) -> None:
    service.create_impatient(attempts_max=2)
    first, second = Order(then="fail"), Order(then="fail")

    assert [service.attempt(first) for _ in range(2)] == [RETRY, REJECT]
    assert [service.attempt(second) for _ in range(4)] == [RETRY] * 4


def test_applied_message_of_another_type_does_not_end_the_wait(service: Service) -> None:
    service.create_impatient(attempts_max=2)
    service.register("Other", key="other:{id}")
    first, second = Order(then="fail"), Order(then="fail")

    assert [service.attempt(order) for order in (first, second)] == [RETRY] * 2
    assert service.handle(Order(), event_type="Other") == "ack applied"
    assert service.attempt(first) == RETRY


@on_both
def test_messages_that_fail_in_different_ways_are_each_rejected(service: Service) -> None:
    service.create_impatient(attempts_max=2)
    service.register("Other", key="other:{id}")
    orders = [
        Order(then="fail"),
        Order(then="fail_otherwise"),
        Order(MISSING_TABLE),
        Order("SELECT no_such_column FROM account"),
    ]
    other = Order(then="fail")

    for expected in (RETRY, REJECT):
        assert [service.attempt(order) for order in orders] == [expected] * len(orders)
        assert service.attempt(other, event_type="Other") == expected


def test_handler_can_ask_for_a_later_retry(service: Service) -> None:
    service.create(attempts_max=1)
    order = Order(then="retry_later")

    for _ in range(2):
        result = service.result(order)
        assert (result["action"], result["outcome"], result["retry_after_ms"]) == ("retry", "failed", 7000)
    for adapter in service.variant.adapters:
        status, _, headers = service.request(adapter, order)
        assert (status, headers["Retry-After"]) == (500, "7")
        # The header would pause all of consign's pushes.
        assert "Retry-After" not in service.request(adapter, Order(then="fail"))[2]
    assert service.stored(order) == NOTHING


def test_type_without_a_handler_is_a_failure(service: Service) -> None:
    service.create_impatient(attempts_max=2)
    order = Order()

    assert [service.attempt(order, "first", "New") for _ in range(2)] == [RETRY, REJECT]
    assert [service.attempt(Order(), "second", "New") for _ in range(3)] == [RETRY] * 3
    assert not service.handle(order, event_type=None).startswith("ack")
    for adapter in service.variant.adapters:
        assert service.push(adapter, order, service.sign(encode(order), event_type="New"))[0] == 500


def test_type_without_a_handler_can_be_skipped(service: Service) -> None:
    service.create(skip_unknown_types=True)
    order = Order()

    result = service.result(order, event_type="New")

    assert (result["action"], result["outcome"]) == ("ack", "applied")
    assert result["reason"].startswith("skipped")
    assert service.stored(order) == NOTHING


@on_both
def test_read_only_database_is_retried_without_limit(service: Service) -> None:
    service.create_impatient(attempts_max=1)
    order = Order()
    code = "3989" if service.database.is_mysql else "25006"
    refusals = []

    def count_refusals() -> int:
        result = service.result(order)
        assert result["action"] == "retry"
        assert result["retry_after_ms"] > 0
        if code in result["reason"]:
            refusals.append(result)
        return len(refusals)

    with service.database.read_only():
        service.reconnect()
        service.until("errors about the read-only database", count_refusals, 3)
        assert service.push(service.variant.adapters[0], order)[0] == 500
    service.reconnect()
    service.until_healthy()

    assert service.handle(order) == "ack applied"
    assert service.stored(order) == ONCE
    assert service.warnings("GRANT") == [], "a read-only database is no missing privilege"
