from typing import Any

from consign_outbox.django import atomic_save, emit
from django.db import models
from django.db.models.signals import post_save
from django.dispatch import receiver


class Order(models.Model):
    pass


class Review(models.Model):
    """Its receiver runs after the commit."""


class Invoice(models.Model):
    pass


atomic_save(Order)  # the row and its event commit together


@receiver(post_save, sender=Order)
def announce_order(instance: Order, using: str, **_: Any) -> None:
    emit("OrderSaved", {"id": instance.pk}, using=using)


@receiver(post_save, sender=Review)
def announce_review(instance: Review, **_: Any) -> None:
    emit("ReviewSaved", {"id": instance.pk})
