"""The marker protocol, through `handle`."""

import base64
import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from cases import on_postgres
from service import NOTHING, ONCE, TYPE, Order, Service, encode

pytestmark = pytest.mark.servers

VECTORS = json.loads(Path(__file__).with_name("vectors.json").read_text())
LOCK_ACCOUNT = "SELECT 1 FROM account WHERE id = 1 FOR UPDATE"
UPDATE_ACCOUNT = "UPDATE account SET points = 1 WHERE id = 1"


def test_duplicates_have_no_effect(service: Service) -> None:
    order = Order()

    assert service.handle(order, "first") == "ack applied"
    assert service.handle(order, "first") == "ack duplicate"
    assert service.handle(order | {"amount": 1e2, "note": "not compared"}, None) == "ack duplicate"
    assert service.stored(order) == ONCE
    assert service.markers(order.key)[0][:2] == (service.name, "first")


def test_other_content_under_an_applied_key_is_a_conflict(service: Service) -> None:
    order = Order()

    assert service.handle(order) == "ack applied"
    assert service.handle(order | {"amount": 101}) == "reject conflict"
    assert service.stored(order) == ONCE


def test_unique_violation_in_the_handlers_table_is_no_duplicate(service: Service) -> None:
    order = Order("INSERT INTO account VALUES (1, 0)")

    assert service.handle(order) == "retry failed"
    assert service.stored(order) == NOTHING


@on_postgres
def test_handler_can_reject_a_message(service: Service) -> None:
    order = Order(then="reject")

    expected = {"action": "reject", "outcome": "rejected", "reason": "no account", "retry_after_ms": None}
    assert service.result(order) == expected
    assert service.stored(order) == NOTHING
    assert service.handle(order | {"then": None}) == "ack applied"


def test_invalid_messages_are_rejected(service: Service) -> None:
    order = Order()
    payloads = [
        encode(order).replace(b"100", b'"\xff"'),
        encode(order).decode().encode("utf-16"),
        order | {"sql": 5},  # does not have the handler's type
        order | {"id": "a\0b"},
        order | {"amount": json.loads("[" * 129 + "]" * 129)},
        encode(order).replace(b"100", b"[" * 100_000),
        encode(order).replace(b"100", b"1e1000"),
        encode(order).replace(b"100", b"1e-999999999999999999999"),
    ]
    for payload in payloads:
        assert service.handle(payload) == "reject rejected", payload
    for message_id in ("é" * 128, "a\0b"):
        assert service.handle(order, message_id) == "reject rejected"
    assert service.handle(order, "i" * 255) == "ack applied"


def test_overlong_key_is_rejected_and_not_truncated(service: Service) -> None:
    longest = Order()
    longest["id"] += "😀" * (128 - len(longest.key))

    result = service.result(longest | {"id": longest["id"] + "x"})

    assert (result["action"], result["reason"]) == (
        "reject",
        "the key has 129 characters, but the limit is 128",
    )
    assert service.handle(longest) == "ack applied"


@on_postgres
def test_oversized_payload_is_rejected(service: Service) -> None:
    order = Order()

    assert service.handle(encode(order).ljust(2**20 + 1)) == "reject rejected"
    assert service.handle(encode(order).ljust(2**20)) == "ack applied"


def test_keys_and_fingerprints_are_those_of_consign(service: Service) -> None:
    """crates/core/tests/it/client_vectors.rs checks the same vectors against consign's consumers."""
    table = f"{service.prefix}consumed_operation"
    ours = f"consumer_name = '{service.name}' AND event_id = '{VECTORS['event_id']}'"
    for vector in VECTORS["messages"]:
        options = {name: vector.get(name) for name in ("key", "fingerprint")} | {"shared_key": True}
        assert service.ask("register", type=vector["name"], bind=vector.get("bind", {}), **options) == {}

        result = service.handle(vector["payload"].encode(), VECTORS["event_id"], vector["name"])

        markers = service.database.rows(f"SELECT business_key, fingerprint FROM {table} WHERE {ours}")
        service.database.execute(f"DELETE FROM {table} WHERE {ours}")
        expected = ("ack applied", [tuple(vector["marker"])]) if vector["marker"] else ("reject rejected", [])
        assert (result, markers) == expected, vector["name"]


@on_postgres
def test_handler_gets_the_id_the_type_and_the_headers(service: Service) -> None:
    for adapter in (None, *service.variant.adapters):
        order = Order()
        order["record"] = f"INSERT INTO note VALUES ('{order['id']}', '{{id}}, {{type}}, {{tenant}}')"
        headers = service.sign(encode(order), forwarded='{"Tenant":"acme"}')

        if adapter:
            service.push(adapter, order, headers)
        else:
            body = base64.b64encode(encode(order)).decode()
            service.ask("handle", id=headers["webhook-id"], type=TYPE, body=body, headers={"Tenant": "acme"})

        assert service.notes(order) == [f"{headers['webhook-id']}, {TYPE}, acme"], adapter


@on_postgres
def test_invalid_settings_are_refused(service: Service) -> None:
    valid = {"name": "n" * 57, "schema": "s" * 63, "secret": f"whsec_{'A' * 32}\n"}
    invalid = {
        "name": ["", "n" * 58],
        "schema": ["s" * 64, "a.b", "a b"],
        "secret": ["", "A" * 32, f"whsec_{'A' * 31}=", f"whsec_{'A' * 32}!", f"whsk_{'A' * 32}"],
    }
    for setting, values in invalid.items():
        for value in values:
            assert setting in service.ask("create", **{**valid, setting: value})["error"], value
    for change in ({"attempts_max": -1}, {"retry_delay_ms": -1}, {"retry_delay_max_ms": -1}):
        assert "error" in service.ask("create", **valid, **change), change
    assert service.ask("create", **valid) == {}


@on_postgres
def test_invalid_handlers_are_refused(service: Service) -> None:
    valid: dict[str, object] = {"type": "Refused", "key": "{id}", "fingerprint": None, "bind": {}}
    changes = [{"key": key} for key in VECTORS["invalid_keys"]]
    for change in (*changes, {"fingerprint": ["event_id"]}, {"bind": {"id": "id"}}, {"type": TYPE}):
        assert "error" in service.ask("register", **{**valid, **change}), change
    assert service.ask("register", **valid) == {}


def test_lost_commit_request_is_retried(service: Service) -> None:
    order, lost_before = Order(), service.link.lost_commits
    assert service.handle(Order()) == "ack applied"

    service.link.lose_commit("request")

    assert service.handle(order) == "retry failed"
    assert service.link.lost_commits == lost_before + 1
    assert service.stored(order) == NOTHING
    service.until_healthy()
    assert service.handle(order) == "ack applied"
    assert service.stored(order) == ONCE


def test_lost_commit_reply_never_rejects_the_applied_message(service: Service) -> None:
    order, lost_before = Order(), service.link.lost_commits
    service.create(attempts_max=1)
    assert service.handle(Order()) == "ack applied"

    service.link.lose_commit("reply")

    # The probe after the failure may already find the final marker.
    assert service.handle(order) in ("retry failed", "ack duplicate")
    assert service.link.lost_commits == lost_before + 1
    service.until_healthy()
    assert service.handle(order) == "ack duplicate"
    assert service.stored(order) == ONCE


def test_connection_lost_inside_the_handler_is_retried(service: Service) -> None:
    order = Order(UPDATE_ACCOUNT)

    with ThreadPoolExecutor() as threads, service.database.holding(LOCK_ACCOUNT):
        result = threads.submit(service.handle, order)
        service.until("the handler's UPDATE", lambda: service.database.waiting("UPDATE account%"), 1)
        service.reconnect()
        assert result.result() == "retry failed"

    service.until_healthy()
    assert service.handle(order) == "ack applied"
    assert service.stored(order) == ONCE


def test_kill_inside_the_handler_has_one_effect(service: Service) -> None:
    order, adapter = Order(UPDATE_ACCOUNT), service.variant.adapters[0]

    with ThreadPoolExecutor() as threads, service.database.holding(LOCK_ACCOUNT):
        reply = threads.submit(service.push, adapter, order)
        service.until("the handler's UPDATE", lambda: service.database.waiting("UPDATE account%"), 1)
        service.processes.kill(service.process)
    service.start()

    assert isinstance(reply.exception(), ConnectionError)
    assert service.stored(order) == NOTHING
    assert service.push(adapter, order)[0] == 204
    assert service.stored(order) == ONCE
