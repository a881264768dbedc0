"""consign's worker with a handler on Django, as `manage.py consign` runs it."""

import os
import sys

from consign_outbox.django import Inbox
from django.core.management import execute_from_command_line
from django.db import connection

os.environ["DJANGO_SETTINGS_MODULE"] = "django_settings"
inbox = Inbox("app")


@inbox.handler("OrderPaid", key="order:{n}:paid")
def record(order: dict[str, str]) -> None:
    with connection.cursor() as cursor:
        cursor.execute("INSERT INTO effect (n) VALUES (%s)", [order["n"]])


execute_from_command_line([sys.argv[0], "consign", *sys.argv[1:]])
