"""The HTTP adapters. Each test runs on every adapter of its variant."""

import json
from copy import copy
from datetime import UTC, datetime, timedelta
from pathlib import Path
from urllib.parse import unquote

import pytest

from cases import on_both, on_postgres
from service import ENCODED_TYPE, TYPE, Order, Service, encode, new_secret
from signatures import sign_push

pytestmark = [pytest.mark.servers, on_postgres]


@on_both
def test_each_result_has_its_status(service: Service) -> None:
    for adapter in service.variant.adapters:
        order = Order()

        status, text = service.push(adapter, order | {"then": "reject"})
        assert (status, text.strip()) == (422, "no account")
        assert service.push(adapter, b"")[0] == 422
        assert [service.push(adapter, order) for _ in range(2)] == [(204, "")] * 2
        assert service.push(adapter, order | {"amount": 101})[0] == 422
        assert service.stored(order) == (1, 1)


def test_each_answer_names_its_result(service: Service) -> None:
    for adapter in service.variant.adapters:
        order = Order()
        pushes = [*(order | {"then": then} for then in ("fail", "retry_later", "reject")), b"", order]

        answers = [service.request(adapter, each) for each in (*pushes, order, order | {"amount": 101})]

        assert [(status, headers["Consign-Result"]) for status, _, headers in answers] == [
            (500, "error"),
            (500, "later"),
            (422, "rejected"),
            (422, "rejected"),
            (204, "applied"),
            (204, "duplicate"),
            (422, "rejected"),
        ]
        keys = [unquote(headers.get("Consign-Key", "")) for _, _, headers in answers]
        assert keys == [order.key] * 3 + [""] + [order.key] * 3


def test_answer_encodes_its_key(service: Service) -> None:
    for adapter in service.variant.adapters:
        order = Order()
        order["id"] += " +%41é订/\r\n"

        status, _, headers = service.request(adapter, order)

        assert (status, unquote(headers["Consign-Key"])) == (204, f"order:{order['id']}:paid")


def test_answer_names_a_skipped_type(service: Service) -> None:
    # An endpoint keeps the inbox with which its program has started.
    skipping = copy(service)
    skipping.start(SKIP_UNKNOWN_TYPES="1")
    signed = skipping.sign(b"{}", event_type="Unknown")

    status, _, headers = skipping.request(service.variant.adapters[0], b"{}", signed)
    skipping.processes.kill(skipping.process)

    assert (status, headers["Consign-Result"], headers["Consign-Key"]) == (204, "skipped", None)


@on_both
def test_answer_names_a_locked_marker(service: Service) -> None:
    order = Order()
    table = f"{service.prefix}consumed_operation (consumer_name, business_key)"

    with service.database.holding(f"INSERT INTO {table} VALUES ('{service.name}:pushed', '{order.key}')"):
        status, _, headers = service.request(service.variant.adapters[0], order)

    assert (status, headers["Consign-Result"]) == (500, "busy")


@on_both
def test_answer_names_a_failing_database(service: Service) -> None:
    if service.variant.library == "flask":
        pytest.skip("the program's before_request hook fails first")

    with service.outage():
        status, _, headers = service.request(service.variant.adapters[0], Order())

    assert (status, headers["Consign-Result"]) == (500, "unavailable")


def test_failing_handler_leaves_the_count_of_attempts_to_consign(service: Service) -> None:
    order = Order(then="fail")

    assert {service.push(service.variant.adapters[0], order)[0] for _ in range(9)} == {500}


def test_handler_gets_only_the_events_own_headers(service: Service) -> None:
    events = [{"Tenant": "café", "other": 5}, {"tenant": "café", "token": "x" * 5000}]
    for adapter in service.variant.adapters:
        for event in events:
            order = Order()
            order["record"] = f"INSERT INTO note VALUES ('{order['id']}', '{{tenant}}')"
            headers = service.sign(encode(order), forwarded=json.dumps(event)) | {"Tenant": "not signed"}

            assert service.push(adapter, order, headers)[0] == 204
            assert service.notes(order) == ["café"], adapter


@on_both
@pytest.mark.parametrize("fingerprint", [None, []])
def test_key_that_another_outbox_has_applied_is_a_conflict(
    service: Service, fingerprint: list[str] | None
) -> None:
    service.ask("create", name=service.name, schema=service.schema, secret=service.secret)
    service.register(TYPE, fingerprint=fingerprint)

    def push(order: Order, outbox: str | None) -> int:
        forwarded = outbox and json.dumps({"consign-outbox": outbox})
        return service.push(
            service.variant.adapters[0], order, service.sign(encode(order), forwarded=forwarded)
        )[0]

    order, earlier = Order(), Order()

    assert [push(order, outbox) for outbox in ("eu", "eu", None, "us")] == [204, 204, 204, 422]
    assert [push(earlier, outbox) for outbox in (None, "us")] == [204, 204]
    assert [service.stored(each)[0] for each in (order, earlier)] == [1, 1]


@on_both
def test_event_id_that_another_outbox_has_used_is_a_conflict(service: Service) -> None:
    service.ask("create", name=service.name, schema=service.schema, secret=service.secret)
    service.register(TYPE, key="{event_id}")
    order = Order()
    for outbox, status in (("eu", 204), ("eu", 204), ("us", 422)):
        forwarded = {
            "Consign-Event-Type": ENCODED_TYPE,
            "Consign-Headers": json.dumps({"consign-outbox": outbox}),
        }
        headers = sign_push(service.secret, order.key, encode(order).decode(), forwarded, datetime.now(UTC))
        headers["Content-Type"] = "application/json"

        assert service.push(service.variant.adapters[0], order, headers)[0] == status


def test_damaged_event_headers_count_as_none(service: Service) -> None:
    for damaged in ("{", "null", "[" * 4000):
        order = Order()
        headers = service.sign(encode(order), forwarded=damaged)

        assert service.push(service.variant.adapters[0], order, headers)[0] == 204


def test_type_and_headers_must_be_those_that_were_signed(service: Service) -> None:
    service.register("Other", key="other:{id}")
    for adapter in service.variant.adapters:
        order = Order()
        signed = service.sign(encode(order), forwarded='{"tenant":"a"}')
        another = service.sign(encode(order), forwarded='{"tenant":"a"}')
        refused = [
            signed | {"Consign-Event-Type": "Other"},
            signed | {"Consign-Headers": '{"tenant":"b"}'},
            signed | {"Consign-Signature": another["Consign-Signature"]},
            {name: value for name, value in signed.items() if name != "Consign-Headers"},
        ]
        for headers in refused:
            assert service.push(adapter, order, headers)[0] == 401, headers
        assert service.stored(order) == (0, 0)

        rotating = f"{another['Consign-Signature']} {signed['Consign-Signature']}"
        assert service.push(adapter, order, signed | {"Consign-Signature": rotating})[0] == 204


def test_push_of_an_earlier_consign_is_refused_with_the_remedy(service: Service) -> None:
    order = Order()
    headers = service.sign(encode(order))
    del headers["Consign-Signature"]

    status, text = service.push(service.variant.adapters[0], order, headers)

    assert (status, "upgrade consign" in text) == (401, True)
    assert service.stored(order) == (0, 0)


def test_this_suite_signs_the_headers_as_consign_does() -> None:
    """crates/broker/src/http/signing.rs checks the same vector."""
    vector = json.loads(Path(__file__).with_name("vectors.json").read_text())["header_signature"]
    headers = {"Consign-Event-Type": vector["type"], "Consign-Headers": vector["headers"]}

    signed = sign_push(
        vector["secret"], vector["id"], "{}", headers, datetime.fromtimestamp(vector["timestamp"], UTC)
    )

    assert signed["Consign-Signature"] == vector["signature"]


def test_wrong_signature_is_refused(service: Service) -> None:
    for adapter in service.variant.adapters:
        order = Order()
        body = encode(order)
        signed = service.sign(body)
        refused = [
            service.sign(body, secret=new_secret()),
            service.sign(body + b" "),
            service.sign(body, age=timedelta(minutes=6)),
            service.sign(body, age=timedelta(minutes=-8)),
            signed | {"webhook-id": "another"},
            signed | {"webhook-timestamp": str(int(signed["webhook-timestamp"]) + 1)},
            signed | {"webhook-signature": "v1,"},
            signed | {"webhook-signature": signed["webhook-signature"].replace("v1,", "v2,")},
            {name: value for name, value in signed.items() if name != "webhook-signature"},
            {},
        ]
        for headers in refused:
            assert service.push(adapter, body, headers)[0] == 401, headers
        assert service.push(adapter, body, method="PUT")[0] in (404, 405)
        assert service.stored(order) == (0, 0)

        rotating = f"{refused[0]['webhook-signature']} {signed['webhook-signature']}"
        assert service.push(adapter, body, signed | {"webhook-signature": rotating})[0] == 204


def test_oversized_body_is_refused(service: Service) -> None:
    for adapter in service.variant.adapters:
        order = Order()

        assert service.push(adapter, encode(order).ljust(2**20 + 1))[0] == 413
        assert service.stored(order) == (0, 0)
        assert service.push(adapter, encode(order).ljust(2**20))[0] == 204
