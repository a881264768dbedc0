import os

from alembic import context
from sqlalchemy import JSON, Column, MetaData, String, Table, create_engine

url = os.environ["DATABASE_URL"]
url = url.replace("postgres:", "postgresql+psycopg:").replace("mysql:", "mysql+pymysql:")

# The application maps only the columns that it writes.
metadata = MetaData()
Table(
    "outbox_event",
    metadata,
    Column("event_id", String(64), primary_key=True),
    Column("event_type", String(64)),
    Column("payload", JSON),
    schema="consign" if url.startswith("postgres") else None,
)


def include_object(item, name, type_, reflected, compare_to):
    if type_ != "table":
        return True
    return name not in ("outbox_event", "consumed_operation") and not name.startswith("consign_")


with create_engine(url).connect() as connection:
    context.configure(connection=connection, target_metadata=metadata, include_object=include_object)
    with context.begin_transaction():
        context.run_migrations()
