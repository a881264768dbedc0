"""Runs the recipe for Java 8. CONSIGN_TEST_JAVA8 can name the `java` of a real Java 8."""

import json
import os
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from projects import JVM, ROOT, Project
from rocketmq_shop import classpath, compile_with_classpath, running
from servers import DEADLINE_SECONDS, Database, Processes
from spring_service import new_database
from variants_java import jdbc_url

PROJECT = Project("examples/java8", build=[compile_with_classpath("test")])
AWARD = "UPDATE account SET points = points + 1"
POINTS = "SELECT points FROM account"


@pytest.fixture
def store() -> Iterator[Database]:
    with new_database("mysql") as database:
        yield database


def call(key: str, values: object = None, *then: str, **fields: object) -> dict[str, object]:
    """Describes a call whose work awards one point, and then runs further statements."""
    return {"key": key, "values": values, "statements": [AWARD, *then], **fields}


def run(database: Database, *calls: object) -> Any:
    """Returns the result of each call, or the message of its exception."""
    java = [os.environ.get("CONSIGN_TEST_JAVA8", "java"), *JVM, "-cp", classpath(PROJECT, "test")]
    command = [*java, "shop.Calls", f"--spring.datasource.url={jdbc_url(database.url)}"]
    output = subprocess.check_output(command, input=json.dumps(calls), text=True, timeout=DEADLINE_SECONDS)
    return json.loads(output.splitlines()[-1])


def test_recipe_compiles_for_java_8() -> None:
    PROJECT.check()


@pytest.mark.servers
def test_recipe_follows_the_marker_protocol(store: Database) -> None:
    own_duplicate = "INSERT INTO account VALUES (1, 0)"
    cases = [
        (call("paid", {"amount": 1}), "True"),
        (call("paid", {"amount": 1.0}), "False"),
        (call("paid"), "False"),
        (call("paid", {"amount": 2}), "other values"),
        (call("retried", None, own_duplicate), "Duplicate entry"),
        (call("retried", None, "ROLLBACK", AWARD), "was rolled back"),
        (call("retried"), "True"),
        (call("partial", None, "COMMIT", own_duplicate), "Duplicate entry"),
        (call("partial"), "partly applied"),
        (call("k" * 129), "1 to 128 characters"),
        (call("list", {"items": [1]}), "a value must be"),
        (call("nested", isNested=True), "remove @Transactional"),
    ]

    results = run(store, *(each for each, _ in cases))

    for (each, expected), result in zip(cases, results, strict=True):
        assert expected in str(result), each
    markers = store.rows("SELECT business_key FROM consumed_operation ORDER BY 1")
    assert (markers, store.rows(POINTS)) == ([("paid",), ("partial",), ("retried",)], [(3,)])


@pytest.mark.servers
def test_fingerprints_equal_the_shared_vectors(store: Database) -> None:
    vectors = json.loads((ROOT / "clients/conformance/vectors.json").read_text())["messages"]
    by_name = {vector["name"]: vector for vector in vectors}
    flat = ["fields", "absent and null fields", "decimal and boolean in the key", "escapes"]

    def values(name: str) -> dict[str, object]:
        payload = json.loads(by_name[name]["payload"])
        return {field: payload.get(field) for field in by_name[name]["fingerprint"]}

    run(store, *(call(name, values(name), eventId=f"id of {name}") for name in flat))

    markers = store.rows("SELECT business_key, event_id, fingerprint FROM consumed_operation")
    assert set(markers) == {(name, f"id of {name}", by_name[name]["marker"][1]) for name in flat}


@pytest.mark.servers
def test_a_concurrent_delivery_is_a_duplicate(store: Database) -> None:
    PROJECT.prepare()
    marker = "INSERT INTO consumed_operation (consumer_name, business_key) VALUES ('points', 'paid')"
    with ThreadPoolExecutor() as threads, store.holding(marker) as first:
        second = threads.submit(run, store, call("paid"))
        Processes().until("the second delivery", lambda: store.waiting("INSERT INTO consumed_operation%"), 1)
        first.commit()

    assert (second.result(), store.rows(POINTS)) == ([False], [(0,)])


@pytest.mark.servers
@pytest.mark.full
@pytest.mark.parametrize("database", ["mysql"], indirect=True)
def test_the_package_and_the_verification_accept_its_markers(database: Database, tmp_path: Path) -> None:
    values = {"userId": 7, "amount": 100}
    with running(database, tmp_path) as shop:
        shop.pay(1, 100)
        shop.until_verified(1)

        assert run(database, call("order:1:paid", values), call("order:2:paid", values)) == [False, True]
        shop.pay(2, 100)

        shop.until_logged("skipped a duplicate of order 2")
        shop.until_verified(2)
        (check,) = shop.report("consign reconcile --grace 0s")["checks"]
        assert (check["left"], check["right"], check["discrepancies"]) == (2, 2, [])
        assert database.rows(POINTS) == [(101,)]
