"""The types that `emit` takes as a payload."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import date
from decimal import Decimal
from enum import Enum

import pytest
import sqlmodel
from consign_outbox import Json
from consign_outbox.sqlalchemy import emit
from consign_outbox.testing import assert_emitted
from pydantic import BaseModel, Field
from sqlalchemy.orm import Session

from sales import SCHEMA, Sale, engine


class Size(Enum):
    LARGE = 3


class Line(BaseModel):
    unit_price: Decimal = Field(alias="unitPrice")
    size: Size


@dataclass(slots=True)
class Invoice:
    due: date
    size: Size
    lines: list[Line]


class Effect(sqlmodel.SQLModel, table=True):
    order_id: str = sqlmodel.Field(primary_key=True)


LINE = Line(unitPrice=Decimal("1.10"), size=Size.LARGE)


@pytest.fixture
def session() -> Iterator[Session]:
    with Session(engine) as session:
        yield session
        session.rollback()


def stored(session: Session, payload: object) -> object:
    event_type = Sale().id
    emit(session, event_type, payload, schema=SCHEMA)
    return assert_emitted(session, event_type, payload, schema=SCHEMA)


def test_models_dataclasses_and_enums_become_json(session: Session) -> None:
    line = {"unitPrice": "1.10", "size": 3}

    assert Line.model_validate(stored(session, LINE)) == LINE
    invoice = Invoice(date(2030, 1, 2), Size.LARGE, [LINE])
    assert stored(session, invoice) == {"due": "2030-01-02", "size": 3, "lines": [line]}
    assert stored(session, Json(LINE.model_dump_json(by_alias=True).encode())) == line


def test_string_that_looks_like_json_is_reported(session: Session, caplog: pytest.LogCaptureFixture) -> None:
    assert stored(session, "plain text") == "plain text"
    assert caplog.messages == []

    stored(session, LINE.model_dump_json())

    assert "pass consign_outbox.Json(text)" in caplog.text


def test_other_types_are_refused_by_name(session: Session) -> None:
    for payload, name in ((b"{}", "bytes"), ({1}, "set"), ([Json("1")], "Json")):
        with pytest.raises(TypeError, match=f"cannot write a {name} as JSON"):
            stored(session, payload)


def test_sqlmodel_row_keeps_its_expired_attributes(session: Session) -> None:
    sale = Sale()
    row = Effect(order_id=sale.id)
    session.add(row)
    session.flush()
    session.expire(row)

    emit(session, sale.id, row, schema=SCHEMA)

    assert_emitted(session, sale.id, {"order_id": sale.id}, schema=SCHEMA)
