"""The errors and warnings for mistakes in keys and fingerprints."""

import pytest

from cases import on_postgres
from service import Order, Service

pytestmark = [pytest.mark.servers, on_postgres]


def assert_two_types_are_applied(service: Service, **options: object) -> None:
    for event_type in ("Sold", "Refunded"):
        service.register(event_type, **options)
    for event_type in ("Sold", "Refunded") * 2:
        assert service.handle(Order(), event_type=event_type) == "ack applied"
    assert service.warnings("Sold", "Refunded") == []


@pytest.mark.parametrize("key", ["sale:{id}", "sale:{saleId}"])
def test_one_key_for_two_types_is_refused(service: Service, key: str) -> None:
    service.register("Sold", key="sale:{id}")

    error = service.ask("register", type="Refunded", key=key, fingerprint=None, bind={})["error"]

    assert all(word in error for word in (service.name, "Sold", "Refunded", "same key"))
    assert service.handle(Order(saleId=1), event_type="Refunded") == "retry failed"


def test_shared_key_can_be_declared(service: Service) -> None:
    assert_two_types_are_applied(service, key="sale:{id}", shared_key=True)


def test_key_with_the_events_id_or_type_is_not_shared(service: Service) -> None:
    for key in ("{event_id}", "{event_type}:{id}"):
        service.create()

        assert_two_types_are_applied(service, key=key)


def warnings_about_a_fingerprint(service: Service, **options: object) -> list[str]:
    service.register("Sold", key="sale:{id}:sold", **options)
    for _ in range(2):
        assert service.handle(Order(userId=7), event_type="Sold") == "ack applied"
    return service.warnings("Sold", "fingerprint")


def test_fingerprint_whose_names_match_nothing_is_reported_once(service: Service) -> None:
    (warning,) = warnings_about_a_fingerprint(service, fingerprint=["user_id"])

    assert service.name in warning
    assert "user_id" in warning


def test_optional_fingerprint_can_be_declared(service: Service) -> None:
    assert warnings_about_a_fingerprint(service, fingerprint=["user_id"], optional_fingerprint=True) == []


def test_fingerprint_that_matches_a_name_or_lists_none_is_not_reported(service: Service) -> None:
    for names in (["coupon", "userId"], [], None):
        service.create()

        assert warnings_about_a_fingerprint(service, fingerprint=names) == []
