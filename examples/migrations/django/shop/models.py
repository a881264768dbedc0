import uuid

from django.db import models


class PayloadField(models.JSONField):
    """Reads the type json, which psycopg has already parsed. JSONField expects jsonb."""

    def from_db_value(self, value, expression, connection):
        return value


class OutboxEvent(models.Model):
    event_id = models.CharField(primary_key=True, max_length=64, default=uuid.uuid4)
    aggregate_type = models.CharField(max_length=64, null=True)
    aggregate_id = models.CharField(max_length=128, null=True)
    event_type = models.CharField(max_length=64)
    payload = PayloadField()

    class Meta:
        managed = False
        db_table = '"consign"."outbox_event"'
