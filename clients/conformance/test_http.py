"""The HTTP adapters. Each test runs on every adapter of its variant."""

import json
from datetime import timedelta

import pytest

from service import Order, Service, encode, new_secret

pytestmark = pytest.mark.servers


def test_each_result_has_its_status(service: Service) -> None:
    for adapter in service.variant.adapters:
        order = Order()

        status, text = service.push(adapter, order | {"then": "reject"})
        assert (status, text.strip()) == (422, "no account")
        assert service.push(adapter, b"")[0] == 422
        assert [service.push(adapter, order) for _ in range(2)] == [(204, "")] * 2
        assert service.push(adapter, order | {"amount": 101})[0] == 422
        assert service.stored(order) == (1, 1)


def test_failing_handler_leaves_the_count_of_attempts_to_consign(service: Service) -> None:
    order = Order(then="fail")

    assert {service.push(service.variant.adapters[0], order)[0] for _ in range(9)} == {500}


def test_consigns_own_marker_does_not_hide_a_pushed_message(service: Service) -> None:
    order = Order()
    columns = f"{service.prefix}consumed_operation (consumer_name, business_key)"
    service.database.execute(f"INSERT INTO {columns} VALUES ('{service.name}', '{order.key}')")
    headers = service.sign(encode(order)) | {"Idempotency-Key": "not signed"}

    assert service.push(service.variant.adapters[0], order, headers)[0] == 204
    assert service.stored(order) == (1, 2)
    assert (f"{service.name}:pushed", headers["webhook-id"]) in [
        row[:2] for row in service.markers(order.key)
    ]


def test_handler_gets_the_events_own_headers(service: Service) -> None:
    cases = [
        ({"Consign-Headers": json.dumps({"Tenant": "café", "other": 5})}, "café"),
        ({"Consign-Headers": json.dumps({"tenant": "event"}), "Tenant": "request"}, "request"),
        *(({"Consign-Headers": damaged, "Tenant": "kept"}, "kept") for damaged in ("{", "null", "[" * 4000)),
    ]
    for adapter in service.variant.adapters:
        for headers, tenant in cases:
            order = Order()
            order["record"] = f"INSERT INTO note VALUES ('{order['id']}', '{{tenant}}')"

            assert service.push(adapter, order, service.sign(encode(order)) | headers)[0] == 204
            assert service.notes(order) == [tenant], adapter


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
