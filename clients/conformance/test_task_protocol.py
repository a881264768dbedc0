"""Pushes straight to each worker, so that a test chooses what the relay would say. See ../tasks/README.md."""

import hashlib
import json
import runpy
import tomllib
from collections.abc import Mapping
from contextlib import closing
from http.client import HTTPConnection
from typing import Any
from urllib.parse import urlsplit
from uuid import UUID

import pytest

from cases import on_both
from projects import ROOT
from servers import DEADLINE_SECONDS
from signatures import sign_push
from workers import PATIENT, Site, read_lines

TASKS = ROOT / "clients/tasks"
STORED_KEY = "11111111-2222-8333-8444-555555555555"
LIMITS = {"key": "{case}", "attempts": 2, "shared_key": True}
BOTH_CALLBACKS = {"task": True, "on_give_up": True, "on_unknown_outcome": True}
HANDLERS = {
    "Task": {**LIMITS, **BOTH_CALLBACKS},
    "Plain": {**LIMITS, "task": True, "on_give_up": True},
    "Bare": {**LIMITS, "task": True},
    "Overdue": {**LIMITS, **BOTH_CALLBACKS, "timeout_seconds": 1},
    "Limited": {**LIMITS, "on_give_up": True},
    "Job": {},
}


class Relay:
    """Starts a worker, and takes the place of its child."""

    def __init__(self, site: Site) -> None:
        self._site = site
        site.emit()
        site.start(handlers=HANDLERS, timeout_seconds=PATIENT)
        site.until_all_sent()

        (config,) = site.temporary.glob("*/consign.toml")
        self._address = urlsplit(tomllib.loads(config.read_text())["consumer"][0]["push_to"]).netloc
        self._secret = config.with_name("webhook.key").read_text().strip()

    def payload(self, case: str, code: str) -> str:
        """Returns canonical JSON, whose hash is the fingerprint."""
        instructions: Mapping[str, Mapping[str, object]] = {
            "succeed": {},
            "fail": {"fail": 2},
            "fail in finish": {"sql": ["INSERT INTO missing VALUES (1)"]},
            "reject": {"reject": True},
            "retry later": {"retry_until": str(self._site.folder / "never")},
            "stop": {"stopped": str(self._site.folder / "stopped"), "sql": None},
        }
        payload = {
            "case": case,
            "calls": str(self._site.folder / case),
            "sql": ["SELECT 1"],
            "give_up_sql": [f"INSERT INTO callback VALUES ('{case}', '{{callback}}')"],
        }
        return json.dumps({**payload, **instructions[code]}, sort_keys=True, separators=(",", ":"))

    def push(self, event_type: str, body: str, **stated: object) -> str | None:
        event_headers = {f"consign-{name}": str(value) for name, value in stated.items() if value}
        headers = {"Consign-Event-Type": event_type, "Consign-Headers": json.dumps(event_headers)}

        with closing(HTTPConnection(self._address, timeout=DEADLINE_SECONDS)) as connection:
            connection.request("POST", "/", body, sign_push(self._secret, "event", body, headers))
            return connection.getresponse().getheader("Consign-Result")


def derive_key(site: Site, case: str, body: str) -> str:
    """This value must never change: a provider has it from the runs of earlier releases."""
    text = f"{site.name}\n{case}\n{hashlib.sha256(body.encode()).hexdigest()}"
    digest = bytearray(hashlib.sha256(text.encode()).digest()[:16])
    digest[6], digest[8] = digest[6] & 0x0F | 0x80, digest[8] & 0x3F | 0x80
    return str(UUID(bytes=bytes(digest)))


def insert_rows(site: Site, name: str, case: Mapping[str, Any]) -> None:
    rows = [("runs", *case["before"].split(" ", 1))] if "before" in case else []
    rows += [("runs:call", case["call_row"], STORED_KEY)] if "call_row" in case else []
    lease_end = "2999-01-01" if case.get("is_leased") else "2020-01-01"

    for suffix, version, state in rows:
        values = f"'{site.name}:{suffix}', '{name}', {version}, '{state}', '{lease_end}'"
        site.database.execute(f"INSERT INTO {site.prefix}consign_progress VALUES ({values})")


def check_case(site: Site, relay: Relay, name: str, case: Mapping[str, Any]) -> None:
    event_type = case.get("type", "Task")
    key = STORED_KEY if "call_row" in case else None
    runs: list[dict[str, object]] = []
    callbacks: list[tuple[str]] = []
    insert_rows(site, name, case)

    for push in case["pushes"]:
        body = relay.payload(name, push.get("code", "succeed"))
        if "run" in push:
            key = key or derive_key(site, name, body)
            runs.append({"attempt": push["run"], "idempotency_key": None if event_type == "Limited" else key})
        callbacks += [(push["callback"],)] if "callback" in push else []

        answer = relay.push(event_type, body, attempt=push["attempt"], requeued=push.get("requeued"))

        assert answer == push["answer"], push
        assert [{"idempotency_key": None, **call} for call in read_lines(site.folder / name)] == runs, push
        assert site.database.rows(f"SELECT kind FROM callback WHERE name = '{name}'") == callbacks, push

    select = (
        f"SELECT CONCAT(version, ' ', state) FROM {site.prefix}consign_progress WHERE aggregate = '{name}'"
    )
    if "after" in case:
        assert site.database.rows(f"{select} AND consumer_name = '{site.name}:runs'") == [(case["after"],)]
    else:
        assert site.database.rows(select) == []


@pytest.mark.servers
@pytest.mark.pooled
@on_both
@pytest.mark.also_in_ci(library="boot4", database="postgres mysql")
def test_package_follows_the_table_of_cases(site: Site) -> None:
    """The cases share a worker, because its start takes longer than all of them."""
    site.database.execute("CREATE TABLE callback (name VARCHAR(128), kind VARCHAR(16))")
    relay = Relay(site)
    failures = []

    for name, case in tomllib.loads((TASKS / "cases.toml").read_text()).items():
        try:
            check_case(site, relay, name, case)
        except AssertionError as error:
            failures.append(f"{name}: {error}")

    assert not failures, "\n".join(failures)


@pytest.mark.servers
@pytest.mark.only_worker(database="postgres")
def test_task_does_not_start_if_its_lease_was_lost_before_the_commit_has_returned(site: Site) -> None:
    """The trigger stands for a stalled connection, and for the worker that takes the key meanwhile."""
    site.database.execute(
        f"""CREATE FUNCTION stall() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            PERFORM pg_sleep(6);
            UPDATE {site.prefix}consign_progress SET state = 'running:other' WHERE state = NEW.state;
            RETURN NULL;
        END $$""",
        f"""CREATE CONSTRAINT TRIGGER stall AFTER INSERT ON {site.prefix}consign_progress INITIALLY DEFERRED
            FOR EACH ROW WHEN (NEW.state LIKE 'running%') EXECUTE FUNCTION stall()""",
    )
    relay = Relay(site)

    answer = relay.push("Task", relay.payload("late", "succeed"), attempt=1)

    assert (answer, read_lines(site.folder / "late")) == ("busy", [])


def test_each_package_has_the_current_statements() -> None:
    copies = runpy.run_path(str(TASKS / "generate.py"))["generate"]()

    assert [path for path, text in copies.items() if path.read_text() != text] == [], "run tasks/generate.py"
