"""The marker and the effect commit together, or the message is not acknowledged."""

import re

import pytest

from service import NOTHING, ONCE, Order, Service, running

pytestmark = pytest.mark.servers

# MySQL commits before this statement, and no guard can prevent that.
IMPLICIT_COMMIT = "TRUNCATE TABLE scratch"


def is_partly_applied(result: dict[str, str]) -> bool:
    is_rejected = (result["action"], result["outcome"]) == ("reject", "rejected")
    return is_rejected and result["reason"].startswith("partly applied")


def marker_of(service: Service, order: Order) -> str:
    return f"{service.prefix}consumed_operation WHERE business_key = '{order.key}'"


def test_marker_is_provisional_while_the_handler_runs(service: Service) -> None:
    order = Order()
    order["sql"].append(
        f"INSERT INTO note SELECT '{order['id']}', fingerprint FROM {marker_of(service, order)}"
    )

    assert service.handle(order) == "ack applied"
    assert re.fullmatch("partial:[0-9a-f]{56}", service.notes(order)[0])
    assert re.fullmatch("[0-9a-f]{64}", service.markers(order.key)[0][2])


def test_provisional_marker_rejects_the_message_until_it_is_deleted(service: Service) -> None:
    service.register("Uncompared", fingerprint=[], shared_key=True)
    order = Order()
    service.insert_provisional_marker(order.key)
    service.insert_provisional_marker(order.key, ":pushed")

    assert is_partly_applied(service.result(order))
    assert is_partly_applied(service.result(order, event_type="Uncompared"))
    status, text = service.push(service.variant.adapters[0], order)
    assert (status, text[:14]) == (422, "partly applied")
    assert service.stored(order) == (0, 2)

    service.database.execute(f"DELETE FROM {marker_of(service, order)}")
    assert service.handle(order) == "ack applied"


def test_handlers_commit_is_refused_or_reported(service: Service) -> None:
    order = Order(then="commit")

    result = service.result(order)

    if service.variant.guarded:
        assert (result["action"], service.stored(order)) == ("retry", NOTHING)
    else:
        assert (is_partly_applied(result), service.stored(order)) == (True, ONCE)


def test_commit_as_sql_text_never_makes_a_failed_attempt_a_duplicate(service: Service) -> None:
    order = Order("COMMIT", then="fail")

    for _ in range(2):
        result = service.result(order)

        # Some frameworks run SQL that the package cannot see.
        if is_partly_applied(result):
            assert service.stored(order) == ONCE
        else:
            assert (result["action"], service.stored(order)) == ("retry", NOTHING)


def test_rollback_as_sql_text_never_acknowledges_a_missing_effect(service: Service) -> None:
    order = Order(ignore="ROLLBACK")

    result = service.result(order)

    if service.variant.guarded:
        assert (result["outcome"], service.stored(order)) in [("failed", NOTHING), ("applied", ONCE)]
    else:  # any later statement of the handler has committed by itself
        assert (is_partly_applied(result), service.stored(order)) == (True, (0, 1))


def test_writes_after_a_hidden_rollback_and_begin_are_not_committed(service: Service) -> None:
    # No guard reads MySQL's executable comments, or PostgreSQL's nested ones.
    restart = "/*! ROLLBACK AND CHAIN */" if service.database.is_mysql else "/* /* */ */ ROLLBACK AND CHAIN"
    order = Order(restart)
    order["sql"].append(order["sql"][0])

    error = service.ask("once", key=order.key, payload=order, join=False)["error"]

    assert "the transaction ended inside the handler" in error
    assert service.handle(order) == "retry failed"
    assert service.push(service.variant.adapters[0], order)[0] == 500
    assert service.stored(order) == NOTHING


def test_new_push_takes_the_stated_round_trips(service: Service) -> None:
    expected = service.variant.round_trips["mysql" if service.database.is_mysql else "postgres"]

    def push() -> None:
        assert service.push(service.variant.adapters[0], Order())[0] == 204

    def record_push() -> list[bytes]:
        with service.link.recording() as round_trips:
            push()
        return round_trips

    # Drivers prepare a statement after some uses on each connection.
    for _ in range(30):
        push()
    # A pool's health check or a stalled process can only add round trips.
    fewest = min((record_push() for _ in range(5)), key=len)

    assert len(fewest) == expected, "\n".join(f"{request!r:.300}" for request in fewest)


@pytest.mark.only(database="postgres")
def test_hidden_error_that_aborted_the_transaction_is_a_counted_failure(service: Service) -> None:
    service.create_impatient(attempts_max=2)
    order = Order(ignore="INSERT INTO account VALUES (1, 0)")

    assert [service.attempt(order) for _ in range(2)] == ["retry failed", "reject rejected"]
    assert service.stored(order) == NOTHING


def test_attempt_whose_marker_is_gone_is_not_committed(service: Service) -> None:
    order = Order()
    order["sql"].append(f"DELETE FROM {marker_of(service, order)}")

    assert service.handle(order) == "retry failed"
    assert service.stored(order) == NOTHING


@pytest.mark.only(database="mysql")
def test_failure_after_an_implicit_commit_is_partly_applied(service: Service) -> None:
    order, pushed = Order(IMPLICIT_COMMIT, then="fail"), Order(IMPLICIT_COMMIT, then="fail")

    assert is_partly_applied(service.result(order))
    assert is_partly_applied(service.result(order | {"then": None}))
    assert service.push(service.variant.adapters[0], pushed)[0] == 422
    assert service.stored(order) == service.stored(pushed) == ONCE


@pytest.mark.only(database="mysql")
def test_success_after_an_implicit_commit_is_applied(service: Service) -> None:
    order = Order(IMPLICIT_COMMIT)

    assert [service.handle(order) for _ in range(2)] == ["ack applied", "ack duplicate"]
    assert service.stored(order) == ONCE


@pytest.mark.only(database="mysql")
def test_exit_after_an_implicit_commit_is_partly_applied_for_the_next_process(service: Service) -> None:
    order = Order(IMPLICIT_COMMIT, then="exit")

    with pytest.raises(AssertionError, match="the program has exited"):
        service.handle(order)
    assert service.processes.wait_for_exit(service.process) == 9
    service.start()

    assert is_partly_applied(service.result(order | {"then": None}))
    assert service.stored(order) == ONCE


@pytest.mark.only(database="postgres")
def test_inbox_sets_the_isolation_level(service: Service) -> None:
    service.create(isolation="serializable")
    order = Order()
    order["sql"].append(
        f"INSERT INTO note VALUES ('{order['id']}', current_setting('transaction_isolation'))"
    )

    assert service.handle(order) == "ack applied"
    assert service.notes(order) == ["serializable"]


@pytest.mark.full
def test_account_without_the_update_privilege_keeps_working_and_gets_one_warning(service: Service) -> None:
    grants = {f"{service.prefix}consumed_operation": "SELECT, INSERT", "effect": "INSERT"}
    with (
        service.database.account(grants, service.schema) as account,
        running(service.variant, service.database, account) as limited,
    ):
        order = Order()

        assert limited.handle(order | {"then": "fail"}) == "retry failed"
        assert [limited.handle(order) for _ in range(2)] == ["ack applied", "ack duplicate"]
        assert limited.handle(order | {"amount": 101}) == "reject conflict"
        assert len(limited.warnings("GRANT UPDATE")) == 1
    assert service.handle(order) == "ack duplicate"
    assert service.stored(order) == ONCE


@pytest.mark.full
@pytest.mark.only(database="postgres", library="sqlalchemy pg jdbc sql")
def test_error_names_row_security_if_it_hides_the_marker_from_an_update(service: Service) -> None:
    table, order = f"{service.prefix}consumed_operation", Order()
    service.database.execute(
        f"ALTER TABLE {table} ENABLE ROW LEVEL SECURITY",
        f"CREATE POLICY reads ON {table} FOR SELECT USING (true)",
        f"CREATE POLICY inserts ON {table} FOR INSERT WITH CHECK (true)",
    )
    try:
        with (
            service.database.account({table: "ALL", "effect": "INSERT"}, service.schema) as account,
            running(service.variant, service.database, account) as limited,
        ):
            error = limited.ask("once", key=order.key, payload=order, join=False)["error"]
    finally:
        drops = (f"DROP POLICY {name} ON {table}" for name in ("reads", "inserts"))
        service.database.execute(f"ALTER TABLE {table} DISABLE ROW LEVEL SECURITY", *drops)

    assert ("row security" in error, service.stored(order)) == (True, NOTHING)
