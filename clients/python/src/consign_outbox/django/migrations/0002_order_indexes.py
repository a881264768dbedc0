from django.apps.registry import Apps
from django.db import migrations
from django.db.backends.base.schema import BaseDatabaseSchemaEditor

from consign_outbox.django._tables import create_order_indexes


def create(_: Apps, editor: BaseDatabaseSchemaEditor) -> None:
    create_order_indexes(editor.connection)


class Migration(migrations.Migration):
    # PostgreSQL cannot build an index concurrently in a transaction.
    atomic = False
    dependencies = (("consign_outbox", "0001_initial"),)
    # Reversing drops nothing, because every release can use a table with these indexes.
    operations = (migrations.RunPython(create, migrations.RunPython.noop, atomic=False),)
