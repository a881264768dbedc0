from django.test import TestCase

from shop.models import OutboxEvent


class OutboxTest(TestCase):
    def test_the_test_database_has_an_empty_outbox(self):
        OutboxEvent.objects.create(event_type="OrderPaid", payload={"orderId": 2})

        self.assertEqual(OutboxEvent.objects.get().payload, {"orderId": 2})
