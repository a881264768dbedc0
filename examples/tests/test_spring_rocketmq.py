"""Follows the README of examples/spring-rocketmq, and the guides that build on that example."""

from collections.abc import Iterator
from itertools import count
from pathlib import Path

import pytest

from projects import ROOT, plain_url
from rocketmq_shop import CONFIG, PROJECT, Shop, code_blocks, running
from servers import Database
from spring_service import new_database

README = f"{PROJECT.path}/README.md"
GUIDE = code_blocks("docs/guides/rocketmq.md", "Verify your consumers")
POINTS = "SELECT points FROM account"
on_mysql = pytest.mark.parametrize(
    "database", [pytest.param("mysql", marks=[pytest.mark.servers, pytest.mark.full])], indirect=True
)


@pytest.fixture
def points() -> Iterator[Database]:
    with new_database("mysql") as database:
        schema = (ROOT / PROJECT.path / "schema.sql").read_text()
        database.execute("DROP TABLE account", *filter(None, schema.split(";\n")))
        yield database


def lose_a_message(shop: Shop, database: Database) -> None:
    """Returns when `status` reports the loss."""
    database.execute(code_blocks(README, "Lose a message")[0])
    orders = count(100)

    def overdue_after_another_order() -> object:
        shop.pay(next(orders), 0)
        return shop.verification()["overdue"]

    shop.processes.until("the report", overdue_after_another_order, 1)


def test_example_builds() -> None:
    PROJECT.check()


@on_mysql
@pytest.mark.parametrize("setting", ["", 'message_ids = "rocketmq"'], ids=["event_ids", "native_ids"])
def test_each_order_earns_its_points_once(database: Database, setting: str, tmp_path: Path) -> None:
    before, after = CONFIG.split("[destination.main]\n")
    with running(database, tmp_path, f"{before}[destination.main]\n{setting}\n{after}") as shop:
        until, rows = shop.processes.until, database.rows

        shop.run(code_blocks(README, "Pay an order")[0])
        until("the points", lambda: rows(POINTS), [(100,)])
        assert rows("SELECT * FROM purchase_order") == [(1, 7, 100)]
        marked = rows("SELECT event_id FROM consumed_operation WHERE comparison_version IS NULL")
        assert marked == rows("SELECT event_id FROM outbox_event")

        shop.run(code_blocks(README, "Delay an event")[0])
        until("the delayed points", lambda: rows(POINTS), [(120,)])
        assert rows(
            """SELECT applied_at >= created_at + INTERVAL 5 SECOND
               FROM outbox_event JOIN consumed_operation USING (event_id)
               WHERE aggregate_id = '2' AND comparison_version IS NULL"""
        ) == [(1,)]
        shop.until_verified(2)

        database.execute(*code_blocks(README, "Send a duplicate"))
        shop.until_logged("skipped a duplicate of order 1")
        assert rows(POINTS) == [(120,)]

        lose_a_message(shop, database)
        plan, repair = code_blocks(README, "Repair the loss")
        assert discrepancies(shop, plan) == [("missing", "order:3:paid")]
        assert rows(POINTS) == [(120,)]
        shop.run(repair, exit_code=3)
        until("the repaired points", lambda: rows(POINTS), [(123,)])
        shop.until_verified(len(rows("SELECT 1 FROM outbox_event")))

        conflict, check = code_blocks(README, "Send a conflict")
        database.execute(conflict)
        shop.until_logged("ConflictException")
        until("the relay", lambda: rows("SELECT 1 FROM outbox_event WHERE status <> 'SENT'"), [])
        assert discrepancies(shop, check) == [("different", "order:1:paid")]
        assert rows(POINTS) == [(123,)]


@on_mysql
def test_a_table_of_the_service_reveals_a_loss(database: Database, tmp_path: Path) -> None:
    consumer, commands = GUIDE
    before, after = CONFIG.split("[[destination.main.group]]")
    config = before + consumer + after[after.index("[reconcile]") :]
    database.execute("CREATE TABLE points_log (order_id BIGINT PRIMARY KEY)")
    with running(database, tmp_path, config) as shop:
        # The trigger stands for a listener that writes its own table.
        database.execute(
            """CREATE TRIGGER log_points AFTER INSERT ON consumed_operation FOR EACH ROW
               INSERT IGNORE INTO points_log VALUES (REGEXP_SUBSTR(NEW.business_key, '[0-9]+'))"""
        )
        shop.pay(1, 100)
        shop.until_verified(1)

        lose_a_message(shop, database)
        plan, repair = commands.splitlines()
        assert discrepancies(shop, plan) == [("missing", "3")]
        shop.run(repair, exit_code=3)

        shop.processes.until("the repaired points", lambda: database.rows(POINTS), [(103,)])


@on_mysql
def test_ds_on_the_listener_selects_the_database(
    database: Database, points: Database, tmp_path: Path
) -> None:
    config = CONFIG.replace("external = true\n", 'external = true\napplied = { database = "points" }\n')
    config += f'[database.points]\nurl = "{plain_url(points.url)}"\n'
    with running(database, tmp_path, config, points) as shop:
        shop.pay(1, 100)
        shop.until_verified(1)

    markers = "SELECT DISTINCT business_key FROM consumed_operation"
    assert (points.rows(POINTS), points.rows(markers)) == ([(100,)], [("order:1:paid",)])
    assert (database.rows(POINTS), database.rows(markers)) == ([], [])


def discrepancies(shop: Shop, command: str) -> list[tuple[str, str]]:
    (check,) = shop.report(command, exit_code=3)["checks"]
    return [(each["kind"], each["key"]) for each in check["discrepancies"]]
