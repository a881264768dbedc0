"""The hook around an attempt. The header `hook` tells a program's hook what to do."""

import base64
from typing import Any

import pytest

from cases import on_postgres
from service import NOTHING, ONCE, TYPE, Order, Service, encode

pytestmark = [pytest.mark.servers, on_postgres]


def handle(service: Service, order: Order, hook: str, event_type: str = TYPE) -> Any:
    body = base64.b64encode(encode(order)).decode()
    return service.ask("handle", id=order["id"], type=event_type, body=body, headers={"Hook": hook})


def test_attempt_runs_in_the_hooks_context_and_keeps_its_result(service: Service) -> None:
    service.create(around=True)
    order = Order()
    order["record"] = f"INSERT INTO note VALUES ('{order['id']}', '{{tenant}}')"

    assert [handle(service, order, "acme")["outcome"] for _ in range(2)] == ["applied", "duplicate"]
    assert (service.stored(order), service.notes(order)) == (ONCE, ["acme"])
    assert handle(service, Order(then="fail"), "acme")["action"] == "retry"


def test_message_is_not_acknowledged_unless_the_hook_runs_the_attempt(service: Service) -> None:
    service.create_impatient(around=True, attempts_max=1)
    order = Order()

    results = [handle(service, order, hook) for hook in ("reject", "retry_later", "return")]

    expected = [("reject", None), ("retry", 7000), ("retry", 1)]
    assert [(result["action"], result["retry_after_ms"]) for result in results] == expected
    assert service.stored(order) == NOTHING
    assert len(service.warnings("around hook failed")) == 2


def test_skipped_type_does_not_reach_the_hook(service: Service) -> None:
    service.create(around=True, skip_unknown_types=True)

    assert handle(service, Order(), "reject", "Unknown")["action"] == "ack"
