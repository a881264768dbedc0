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


def record_handle(service: Service) -> list[bytes]:
    """Returns the round trips of a new message, after the inbox has checked its privileges."""
    assert service.handle(Order()) == "ack applied"
    with service.link.recording() as round_trips:
        assert service.handle(Order()) == "ack applied"
    return round_trips


@pytest.mark.only(library="jdbc", database="postgres")
def test_connection_that_arrives_without_auto_commit_is_committed_through_jdbc(service: Service) -> None:
    def commits_with_update() -> bool:
        (commit,) = (request for request in record_handle(service) if b"COMMIT" in request)
        return b"UPDATE" in commit

    assert commits_with_update()
    service.create(without_auto_commit=True)
    assert not commits_with_update()


@pytest.mark.only(library="jdbc", database="postgres")
def test_isolation_level_leaves_the_session_unchanged(service: Service) -> None:
    service.create(isolation="serializable")

    requests = b"".join(record_handle(service))

    assert b"SERIALIZABLE" in requests
    assert b"SET SESSION" not in requests


@pytest.mark.only(database="postgres")
def test_failed_commit_is_not_blamed_on_the_handlers_transaction_control(service: Service) -> None:
    order = Order("INSERT INTO seat VALUES (1), (1)")

    error = service.ask("once", key=order.key, payload=order, join=False)["error"]

    assert ("seat_id_key" in error, "ended inside the handler" in error) == (True, False)
    assert service.stored(order) == NOTHING


def test_probe_after_a_failure_commits_no_marker(service: Service) -> None:
    with service.link.recording() as round_trips:
        assert service.handle(Order(then="fail")) == "retry failed"

    probes = f"SELECT 1 FROM {service.prefix}consumed_operation WHERE business_key LIKE 'probe:%'"
    assert b"probe:" in b"".join(round_trips)
    assert service.database.rows(probes) == []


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
