"""The shop on Django, in one module."""

import os

from consign_outbox import Reject
from consign_outbox.django import Inbox, emit
from django.db import transaction
from django.db.models import F
from django.urls import path

from .models import Account, Order


@transaction.atomic
def pay(order_id: int, user_id: int, amount: int) -> None:
    Order.objects.create(id=order_id, user_id=user_id, amount=amount)
    order = {"orderId": order_id, "userId": user_id, "amount": amount}
    emit("OrderPaid", order, aggregate_type="order", aggregate_id=order_id)


inbox = Inbox("points")


@inbox.handler("OrderPaid", key="order:{orderId}:paid", fingerprint=["userId", "amount"])
def award_points(order: dict[str, int]) -> None:
    if not Account.objects.filter(user_id=order["userId"]).update(points=F("points") + order["amount"]):
        raise Reject("the user has no account")


urlpatterns = [path("events", inbox.as_view(os.environ["WEBHOOK_SECRET"]))]
