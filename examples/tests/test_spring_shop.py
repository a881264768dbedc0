"""Follows the Java guide's story, with the commands that the page prints."""

import os
import re
from pathlib import Path

import pytest

from projects import MAVEN, Project
from rocketmq_shop import code_blocks
from servers import variable
from spring_shop import PATH, copied
from variants_java import PACKAGE

GUIDE = "docs/guides/java.md"


def test_example_builds() -> None:
    Project(PATH, build=[[*MAVEN, "test-compile"]], package=PACKAGE).check()


@pytest.mark.servers
def test_each_order_earns_its_points_and_one_text(tmp_path: Path) -> None:
    PACKAGE.prepare()  # this is the first command of `build`
    *_, build, orders, points, pay, trace, _, replay, lose, repair, conflict, trace_conflict = code_blocks(
        GUIDE, "Quick start"
    )
    path = os.pathsep.join([str(Path(variable("BINARY")).parent), os.environ["PATH"]])

    with copied(tmp_path, path) as shop:

        def until_account(points: int, count: int) -> None:
            select = "SELECT points, orders, (SELECT COUNT(*) FROM sent_text) FROM account"
            shop.processes.until("the account", lambda: shop.points.rows(select), [(points, count, count)])

        def until_sent() -> None:
            unsent = "SELECT 1 FROM outbox_event WHERE status <> 'SENT'"
            shop.processes.until("the relay", lambda: shop.orders.rows(unsent), [])

        shop.run(build.splitlines()[1])
        shop.start(orders)
        shop.start(points)

        shop.run(pay)
        until_account(100, 1)
        until_sent()
        assert "order:1:paid was applied by this event" in shop.run(trace)

        shop.run(replay)
        shop.until_logged("skipped a duplicate of order 1")

        shop.orders.execute(lose.replace(":", r"\:"))
        assert "order:2:paid" in shop.run(repair, 3)
        until_account(120, 2)

        shop.orders.execute(conflict.replace(":", r"\:"))
        shop.until_logged("order 1 was already applied with other values")
        until_sent()
        assert "a conflict: order:1:paid" in shop.run(trace_conflict, 3)
        until_account(120, 2)
        assert (shop.count_logged("text to user 7: 100 points"), shop.count_logged("text to user")) == (1, 2)

        shop.points.execute("RENAME TABLE account TO hidden")
        shop.run(pay.replace("orderId=1", "orderId=3"))
        failures = "SELECT 1 FROM consign_process WHERE facts LIKE '%error 1146%'"
        shop.processes.until("the failure", lambda: shop.points.rows(failures), [(1,)])
        until_sent()
        assert "the listener failed at" in shop.run(trace.replace("--aggregate 1", "--aggregate 3"), 3)
        shop.points.execute("RENAME TABLE hidden TO account")
        until_account(220, 3)

        shop.services.close()
        # The starter creates the tables in a test, even without the property.
        for properties in tmp_path.glob("*/src/main/resources/application.properties"):
            properties.write_text(properties.read_text().replace("consign.create=true\n", ""))
        shop.points.execute("DROP TABLE outbox_event")
        output = re.sub(r"\x1b\[[\d;]*m", "", shop.run(code_blocks(GUIDE, "Test end to end")[-1]))
        # Maven reports each service's test, and then the service's total.
        assert output.count("Tests run: 1, Failures: 0, Errors: 0, Skipped: 0") == 4
