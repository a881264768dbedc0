"""Nothing imports this module at the start, so the management command has to find it."""

from consign_outbox.django import Inbox

from .models import Invoice

inbox = Inbox("bookshop")


@inbox.handler("OrderSaved", key="order:{id}:saved")
def bill(order: dict[str, int]) -> None:
    Invoice.objects.create(pk=order["id"])
