from consign_outbox import WorkerError
from consign_outbox.django import emit
from consign_outbox.testing import assert_emitted, deliver
from django.core.management import call_command
from django.db import connection
from django.db.models.signals import post_save
from django.db.transaction import TransactionManagementError, atomic
from django.test import TestCase, TransactionTestCase

from .handlers import inbox
from .models import Invoice, Order, Review


class InTransaction(TestCase):
    databases = frozenset({"default", "local"})  # type: ignore[assignment]

    def test_helpers_find_the_tables(self) -> None:
        order = Order.objects.create()

        payload = assert_emitted(connection, "OrderSaved")
        assert deliver(connection, inbox, "OrderSaved", payload) == "applied"
        assert Invoice.objects.get().pk == order.pk

    def test_emit_without_atomic_fails_as_in_production(self) -> None:
        with self.assertRaisesMessage(TransactionManagementError, "atomic_save"):
            Review.objects.create()

    def test_emit_is_one_query(self) -> None:
        with atomic(), self.assertNumQueries(1):
            emit("Counted", {})

    def test_sqlite_is_refused_by_name(self) -> None:
        with atomic("local"), self.assertRaisesMessage(ValueError, "'sqlite' is not supported"):
            emit("Local", {}, using="local")

    def test_worker_is_refused(self) -> None:
        with self.assertRaisesMessage(WorkerError, "TransactionTestCase"):
            inbox.run_worker(until_idle=True)


class Committed(TransactionTestCase):
    """Both tests use the same order, so the second fails if the first leaves its event or its marker."""

    def test_failed_save_leaves_neither_row_nor_event(self) -> None:
        def fail(**_: object) -> None:
            raise KeyError("failed on request")

        post_save.connect(fail, Order)
        with self.assertRaises(KeyError):
            Order.objects.create(pk=2)
        post_save.disconnect(fail, Order)
        assert not Order.objects.exists()
        Order.objects.create(pk=1)

        inbox.run_worker(until_idle=120)

        assert_emitted(connection, "OrderSaved")
        assert Invoice.objects.get().pk == 1

    def test_management_command_runs_the_worker(self) -> None:
        Order.objects.create(pk=1)

        call_command("consign", "--until-idle", "--timeout=120s")

        assert_emitted(connection, "OrderSaved")
        assert Invoice.objects.get().pk == 1
