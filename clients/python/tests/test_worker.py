"""What the worker derives from each library's connection. The conformance suite tests the rest."""

import asyncio
import json
import sys
import tomllib
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlsplit

import pytest
from consign_outbox import WorkerError, sqlalchemy, sqlalchemy_asyncio
from sqlalchemy import create_engine, text
from sqlalchemy.ext.asyncio import create_async_engine
from sqlalchemy.orm import scoped_session, sessionmaker

from sales import IS_MYSQL, NOTHING, SCHEMA, URL, Sale

# Records its URL and its config beside itself, and then waits for the request to drain unless it is idle.
STUB = f"""#!{sys.executable} -S
import json, os, sys
if sys.argv[1] == "worker-config":
    os.execv(os.environ["CONSIGN_TEST_BINARY"], sys.argv)
record = [os.environ["DATABASE_URL"], open(os.environ["CONSIGN_CONFIG"]).read()]
with open(__file__ + ".json", "w") as file:
    json.dump(record, file)
if "--until-idle" not in sys.argv:
    sys.stdin.readline()
    open(__file__ + ".drained", "w").close()
"""
# The stub stores nothing. With a hook, the worker does not compare its database with that of consign.
Inbox = partial(sqlalchemy.Inbox, around=nullcontext)
AsyncInbox = partial(sqlalchemy_asyncio.Inbox, around=nullcontext)
on_postgres = pytest.mark.skipif(IS_MYSQL, reason="concerns PostgreSQL")
on_mysql = pytest.mark.skipif(not IS_MYSQL, reason="concerns MySQL")
ASYNC_URL = URL.set(drivername="mysql+aiomysql" if IS_MYSQL else "postgresql+asyncpg")


@pytest.fixture
def stub(tmp_path: Path) -> Path:
    path = tmp_path / "consign"
    path.write_text(STUB)
    path.chmod(0o755)
    return path


def read_record(stub: Path) -> tuple[str, dict[str, str], dict[str, str]]:
    """Returns the database's name, the URL's parameters and the section [store]."""
    url, config = json.loads(stub.with_suffix(".json").read_text())
    parts = urlsplit(url)
    assert (parts.hostname, parts.port, parts.username) == (URL.host, URL.port, URL.username)
    return parts.path[1:], dict(parse_qsl(parts.query)), tomllib.loads(config)["store"]


def derive(
    stub: Path, schema: str | None = None, **arguments: Any
) -> tuple[str, dict[str, str], dict[str, str]]:
    Inbox("billing", create_engine(URL, connect_args=arguments), schema=schema).run_worker(
        binary=stub, until_idle=True
    )
    return read_record(stub)


def test_the_drivers_default_tls_mode_is_stated(stub: Path) -> None:
    Inbox("billing", create_engine(URL.set(query={}))).run_worker(binary=stub, until_idle=True)

    assert read_record(stub)[1] == ({"ssl-mode": "preferred"} if IS_MYSQL else {"sslmode": "prefer"})


@on_postgres
def test_connect_args_give_the_database_the_tls_mode_and_the_search_path(stub: Path) -> None:
    options = "-c search_path=consign,public"

    database, parameters, store = derive(stub, sslmode="disable", options=options)

    assert (database, parameters) == (URL.database, {"sslmode": "disable", "options": options})
    assert store["schema"] == "consign, public"
    assert derive(stub, dbname="postgres")[0] == "postgres"


@on_postgres
@pytest.mark.parametrize(
    "arguments",
    [{"sslcrl": "revoked.pem"}, {"target_session_attrs": "read-write"}, {"hostaddr": "127.0.0.1"}],
)
def test_setting_that_consign_would_lose_asks_for_the_url(stub: Path, arguments: dict[str, str]) -> None:
    with pytest.raises(WorkerError, match="database_url"):
        derive(stub, **arguments)


def test_mistyped_tls_parameter_never_reaches_consign(stub: Path) -> None:
    """The drivers refuse a parameter that they do not know."""
    url = URL.update_query_dict({"sslMode": "require"})

    with pytest.raises(Exception, match="sslMode"):
        Inbox("billing", create_engine(url)).run_worker(binary=stub, until_idle=True)

    assert not stub.with_suffix(".json").exists()


@on_mysql
def test_mysqls_schema_and_time_zone_are_kept(stub: Path) -> None:
    database, parameters, store = derive(
        stub, "other", ssl_disabled=True, init_command="SET time_zone = '+09:13'"
    )

    assert (database, parameters) == ("other", {"ssl-mode": "disabled"})
    assert (store.get("schema"), store["time_zone"]) == (None, "+09:13")


@on_mysql
def test_mysqls_schema_replaces_the_database_of_a_given_url(stub: Path) -> None:
    url = URL.set(query={"ssl-mode": "disabled"}).render_as_string(hide_password=False)

    Inbox("billing", create_engine(URL), schema="other").run_worker(
        binary=stub, until_idle=True, database_url=url
    )

    assert read_record(stub)[:2] == ("other", {"ssl-mode": "disabled"})


@on_mysql
def test_mysqls_tls_is_kept(stub: Path) -> None:
    assert derive(stub, ssl={"check_hostname": False})[1] == {"ssl-mode": "required"}
    with pytest.raises(WorkerError, match=r"ssl_cipher.*database_url"):
        derive(stub, ssl={"cipher": "HIGH"})


@on_postgres
def test_asyncpgs_tls_mode_is_kept_and_its_own_connections_are_refused(stub: Path) -> None:
    async def run(**arguments: Any) -> None:
        engine = create_async_engine(ASYNC_URL, connect_args=arguments)
        try:
            await AsyncInbox("billing", engine).run_worker(binary=stub, until_idle=True)
        finally:
            await engine.dispose()

    asyncio.run(run(ssl="disable"))
    assert read_record(stub)[:2] == (URL.database, {"sslmode": "disable"})
    with pytest.raises(WorkerError, match="database_url"):
        asyncio.run(run(password=lambda: URL.password or ""))


def test_database_url_replaces_the_derived_one(stub: Path) -> None:
    other = URL.set(database="other").render_as_string(hide_password=False)

    Inbox("billing", create_engine(URL)).run_worker(binary=stub, until_idle=True, database_url=other)

    assert read_record(stub)[0] == "other"


def test_command_package_is_found_without_the_path(stub: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """pip lists a wheel's script by its path from site-packages."""
    metadata = stub.parent / "site-packages/consign_outbox_cli-0.3.0.dist-info"
    metadata.mkdir(parents=True)
    (metadata / "METADATA").write_text("Name: consign-outbox-cli\nVersion: 0.3.0\n")
    (metadata / "RECORD").write_text("../consign,,\n")
    monkeypatch.syspath_prepend(metadata.parent)
    monkeypatch.setenv("PATH", "")

    Inbox("billing", create_engine(URL)).run_worker(until_idle=True)

    assert read_record(stub)[0] == URL.database


def test_open_transaction_of_a_scoped_session_is_refused_and_not_committed(stub: Path) -> None:
    sale, sessions = Sale(), scoped_session(sessionmaker(create_engine(URL)))
    sessions.execute(text(sale.insert))

    with pytest.raises(WorkerError, match="open transaction"):
        Inbox("billing", sessions).run_worker(binary=stub, until_idle=True)

    sessions.remove()
    assert sale.stored() == NOTHING


def test_small_pool_is_reported(stub: Path, caplog: pytest.LogCaptureFixture) -> None:
    inbox = Inbox("billing", create_engine(URL, pool_size=2, max_overflow=1), schema=SCHEMA)

    inbox.run_worker(binary=stub, until_idle=True, concurrency=3)
    assert caplog.text == ""
    inbox.run_worker(binary=stub, until_idle=True, concurrency=4)
    assert "at most 3 connections" in caplog.text


@pytest.mark.parametrize(
    "option",
    [
        {"concurrency": 0},
        {"concurrency": "4"},
        {"timeout": 0},
        {"retention_days": 1},
        {"own_connections": 0},
        {"health_port": 0},
        {"only_types": "Sold"},
        {"workers": 2},
    ],
)
def test_invalid_option_is_refused_by_name(stub: Path, option: dict[str, Any]) -> None:
    with pytest.raises((TypeError, ValueError), match=next(iter(option))):
        Inbox("billing", create_engine(URL)).run_worker(binary=stub, **option)


def test_cancelled_task_lets_consign_drain(stub: Path) -> None:
    async def cancel() -> None:
        engine = create_async_engine(ASYNC_URL)
        task = asyncio.create_task(AsyncInbox("billing", engine).run_worker(binary=stub))
        while not stub.with_suffix(".json").exists() and not task.done():
            await asyncio.sleep(0.02)

        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        await engine.dispose()

    asyncio.run(cancel())

    assert stub.with_suffix(".drained").exists()
