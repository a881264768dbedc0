from django.apps.registry import Apps
from django.db import migrations
from django.db.backends.base.schema import BaseDatabaseSchemaEditor

from consign_outbox.django._ownership import record_project, refuse_foreign_outbox
from consign_outbox.django._tables import create_tables, limiting_lock_waits


def create(_: Apps, editor: BaseDatabaseSchemaEditor) -> None:
    with limiting_lock_waits(editor.connection):
        refuse_foreign_outbox(editor.connection)
        create_tables(editor.connection)
        record_project(editor.connection)


def reverse(_: Apps, editor: BaseDatabaseSchemaEditor) -> None:
    """Drops nothing, because the tables hold unsent events and markers."""
    with limiting_lock_waits(editor.connection):
        record_project(editor.connection)


class Migration(migrations.Migration):
    operations = (migrations.RunPython(create, reverse, atomic=False),)
