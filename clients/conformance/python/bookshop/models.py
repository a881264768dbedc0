from typing import Any

from consign_outbox.django import atomic_save, emit
from django.db import models
from django.db.models.signals import post_save


@atomic_save
class Order(models.Model):
    pass


class Review(models.Model):
    """Its receiver runs after the commit."""


class Invoice(models.Model):
    pass


def announce(sender: type[models.Model], instance: models.Model, **_: Any) -> None:
    emit(f"{sender.__name__}Saved", {"id": instance.pk})
    if instance.pk == 13:
        raise KeyError("failed on request")


post_save.connect(announce, Order)
post_save.connect(announce, Review)
