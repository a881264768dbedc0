"""SQLAlchemy on pg8000, whose errors have their code in another place than those of other drivers."""

import base64
import os

import pytest
from consign_outbox.sqlalchemy import Inbox
from sqlalchemy import create_engine, text
from werkzeug.test import Client

from sales import IS_MYSQL, ONCE, PREFIX, SCHEMA, URL, Sale, engine
from signatures import sign_push


@pytest.mark.skipif(IS_MYSQL, reason="concerns PostgreSQL")
def test_push_that_finds_its_marker_locked_asks_for_a_later_retry() -> None:
    sale, secret = Sale(), f"whsec_{base64.b64encode(os.urandom(32)).decode()}"
    inbox = Inbox("billing", create_engine(URL.set(drivername="postgresql+pg8000")), schema=SCHEMA)
    inbox.handler("Sold")(lambda *_: pytest.fail("the handler ran"))
    headers = sign_push(secret, sale.id, "{}", {"Consign-Event-Type": "Sold"})

    with engine.connect() as other:
        table = f"{PREFIX}consumed_operation (consumer_name, business_key)"
        other.execute(text(f"INSERT INTO {table} VALUES ('billing:pushed', '{sale.id}')"))
        response = Client(inbox.wsgi(secret)).post(data=b"{}", headers=headers)

    assert (response.status_code, response.headers.get("Retry-After")) == (500, "15")


@pytest.mark.skipif(IS_MYSQL, reason="concerns PostgreSQL")
@pytest.mark.parametrize("style", ["format", "qmark", "numeric", "named", "pyformat"])
def test_message_is_applied_once_with_each_style_of_parameters(
    style: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("pg8000.paramstyle", style)
    sale, styled = Sale(), create_engine(URL.set(drivername="postgresql+pg8000"))
    inbox = Inbox("billing", styled, schema=SCHEMA)
    inbox.handler("Sold")(lambda session, _: session.execute(text(sale.insert)))

    assert [inbox.handle(*sale.message).outcome for _ in range(2)] == ["applied", "duplicate"]
    assert (styled.dialect.paramstyle, sale.stored()) == (style, ONCE)
