from pathlib import Path

from alembic import op

revision = "0001"
down_revision = None


def upgrade():
    for statement in Path(__file__).with_suffix(".sql").read_text().split(";\n")[:-1]:
        op.execute(statement)
