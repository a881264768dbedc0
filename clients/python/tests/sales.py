"""The database of these tests, which clients/conformance/test_python.py creates and names in DATABASE_URL."""

import json
import os
from typing import Any
from uuid import uuid4

from sqlalchemy import String, create_engine, make_url, text
from sqlalchemy.orm import DeclarativeBase, Mapped, MappedAsDataclass, mapped_column

from signatures import sign_push

URL = make_url(os.environ["DATABASE_URL"])
IS_MYSQL = URL.get_backend_name() == "mysql"
SCHEMA = None if IS_MYSQL else "consign"
PREFIX = f"{SCHEMA}." if SCHEMA else ""
NOTHING, ONCE = (0, 0), (1, 1)
SECRET = f"whsec_{'A' * 32}"
engine = create_engine(URL)


class Base(DeclarativeBase):
    pass


class Effect(Base):
    __tablename__ = "effect"
    order_id: Mapped[str] = mapped_column(String(32), primary_key=True)


class Numbered(MappedAsDataclass, Base):
    """A payload whose id comes from the flush."""

    __tablename__ = "note"
    order_id: Mapped[str] = mapped_column(primary_key=True, init=False, insert_default=lambda: uuid4().hex)


def rows(sql: str) -> list[Any]:
    with engine.connect() as connection:
        return list(connection.scalars(text(sql)))


class Sale:
    """A message whose id is also its business key."""

    def __init__(self) -> None:
        self.id = uuid4().hex
        self.message = (self.id, "Sold", json.dumps({"id": self.id}).encode())
        self.insert = f"INSERT INTO effect VALUES ('{self.id}')"

    def stored(self) -> tuple[int, int]:
        """Returns the numbers of effects and of markers."""
        effects = rows(f"SELECT 1 FROM effect WHERE order_id = '{self.id}'")
        condition = f"business_key = '{self.id}' AND comparison_version IS NULL"  # without the copies
        markers = rows(f"SELECT 1 FROM {PREFIX}consumed_operation WHERE {condition}")
        return len(effects), len(markers)

    def headers(self, attempt: int = 1) -> dict[str, str]:
        """Returns the headers with which consign pushes this message."""
        event = {
            "Consign-Event-Type": "Sold",
            "Consign-Headers": json.dumps({"consign-attempt": str(attempt)}),
        }
        return sign_push(SECRET, self.id, self.message[2].decode(), event)
