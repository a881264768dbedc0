"""The guards and warnings of the Java package. test_spring.py covers Spring Boot."""

import pytest

from service import NOTHING, ONCE, Order, Service

pytestmark = [pytest.mark.servers, pytest.mark.only(language="java")]


def test_handlers_connection_stops_working_when_the_attempt_ends(service: Service) -> None:
    for then in (None, "fail"):
        late = Order()
        service.handle(Order(then=then))

        assert "transaction has ended" in service.ask("late", sql=late["sql"][0])["error"]
        assert service.stored(late) == NOTHING


@pytest.mark.only(library="jdbc")
def test_transaction_control_as_sql_text_fails_the_attempt_even_if_the_error_is_hidden(
    service: Service,
) -> None:
    for statement in ("/* done */ commit", "-- undo\nROLLBACK", "START TRANSACTION", "SET autocommit = 1"):
        order = Order(ignore=statement)

        assert (service.handle(order), service.stored(order)) == ("retry failed", NOTHING), statement


@pytest.mark.only(library="jdbc")
def test_handler_can_use_savepoints(service: Service) -> None:
    undone = Order()
    order = Order("SAVEPOINT mine", *undone["sql"], "ROLLBACK TO SAVEPOINT mine")

    assert service.handle(order) == "ack applied"
    assert (service.stored(order), service.stored(undone)) == (ONCE, NOTHING)


@pytest.mark.only(library="jdbc")
def test_handler_that_never_uses_its_connection_is_reported_once_unless_declared(service: Service) -> None:
    for is_allowed, expected in ((False, 1), (True, 0)):
        service.create(allow_unused_transactions=is_allowed)
        assert service.handle(Order()) == "ack applied"
        assert service.warnings("never used") == []

        assert [service.handle(Order(sql=[])) for _ in range(2)] == ["ack applied"] * 2
        assert len(service.warnings("never used", service.name)) == expected


def test_string_payload_that_is_json_is_reported_once(service: Service) -> None:
    order = Order()

    for payload, expected in (("{not JSON", 0), ('{"a": 1}', 1), ('{"a": 2}', 0)):
        assert "id" in service.ask(
            "emit", sql=order["sql"][0], end="commit", type=order["id"], payload=payload
        )
        assert len(service.warnings("RawJson", order["id"])) == expected


@pytest.mark.only(library="spring")
def test_tree_of_the_other_jackson_keeps_its_data(service: Service) -> None:
    assert service.ask("trees") == ['{"a":2}', '{"a":3}']
