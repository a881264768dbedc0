from django.apps.registry import Apps
from django.db import migrations
from django.db.backends.base.schema import BaseDatabaseSchemaEditor

from consign_outbox.django._tables import create_tables, refuse_foreign_outbox


def create(_: Apps, editor: BaseDatabaseSchemaEditor) -> None:
    refuse_foreign_outbox(editor.connection)
    create_tables(editor.connection)


class Migration(migrations.Migration):
    # Reversing drops nothing, because the tables hold unsent events and markers.
    operations = (migrations.RunPython(create, migrations.RunPython.noop, atomic=False),)
