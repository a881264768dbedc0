"""Behind Pgpool-II, the statements of the inbox and of its handlers reach the primary."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack

import psycopg
import pytest

from pgpool import PRIMARY, ask_standby, lagging_standby, through_pgpool
from projects import plain_url
from servers import Database
from service import NOTHING, ONCE, Order, Service, encode, running
from variants import VARIANTS
from workers import Site

pytestmark = pytest.mark.servers

IN_CI = {"python-psycopg", "python-sqlalchemy", "node-pg", "java-jdbc", "go-sql"}
BY_NAME = {f"{each.language}-{each.library}": each for each in VARIANTS if "postgres" in each.databases}
# The first attempt checks the account's privileges, and drivers prepare a statement after five uses.
ROUNDS = 7


@pytest.fixture(
    scope="module",
    params=[pytest.param(name, marks=[] if name in IN_CI else [pytest.mark.full]) for name in BY_NAME],
)
def started(request: pytest.FixtureRequest, databases: Callable[[str], Database]) -> Iterator[Service]:
    variant, database = BY_NAME[request.param], databases(PRIMARY)
    variant.program.prepare()
    with ExitStack() as cleanup:
        with lagging_standby():  # a login needs the database on both nodes
            service = cleanup.enter_context(running(variant, database, through_pgpool(database.url)))
        yield service


@pytest.fixture
def balanced(started: Service) -> Iterator[Service]:
    with lagging_standby():
        yield started


def require_row(rows: str) -> str:
    """Returns a plain SELECT that fails if it finds no row."""
    return f"SELECT 1 / count(*) FROM {rows}"


def require_effect(order: Order) -> str:
    return require_row(f"effect WHERE order_id = '{order['id']}'")


def require_marker(service: Service, order: Order) -> str:
    return require_row(f"{service.prefix}consumed_operation WHERE business_key = '{order.key}'")


def apply(service: Service, path: str, order: Order) -> str:
    """Returns "applied", "duplicate", or the reason of a failure."""
    if path == "handle":
        result = service.result(order)
        return str(result["outcome"] if result["action"] == "ack" else result["reason"])
    if path in ("once", "joined once"):
        answer = service.ask("once", key=order.key, payload=order, join=path != "once", after=[])
        return str(answer.get("error") or ("applied" if answer["ran"] else "duplicate"))

    headers = service.sign(encode(order), forwarded='{"consign-source":"queue"}' if path == "queue" else None)
    status, reason, answer_headers = service.request(service.variant.adapters[0], order, headers)
    return answer_headers["Consign-Result"] if status == 204 else reason


PATHS = ("handle", "push", "queue", "once", "joined once")


def test_duplicate_is_recognized_before_the_standby_has_its_marker(balanced: Service) -> None:
    """This test comes first, because a prepared statement stays on the node that has prepared it."""
    for path in PATHS:
        order = Order()
        assert balanced.handle(order) == "ack applied"

        assert (path, apply(balanced, path, order), balanced.stored(order)[0]) == (path, "duplicate", 1)

    # A push from a queue looks for a marker without a copy in a transaction that only reads.
    order, table = Order(), f"{balanced.prefix}consumed_operation (consumer_name, business_key)"
    balanced.database.execute(f"INSERT INTO {table} VALUES ('{balanced.name}', '{order.key}')")
    assert (apply(balanced, "queue", order), balanced.stored(order)[0]) == ("duplicate", 0)


def test_handler_reads_the_latest_commit_before_its_first_write(balanced: Service) -> None:
    previous = Order()
    assert balanced.handle(previous) == "ack applied"

    for path in PATHS * ROUNDS:
        order = Order()
        order["sql"].insert(0, require_effect(previous))

        assert (path, apply(balanced, path, order)) == (path, "applied")
        previous = order

    with (
        psycopg.connect(plain_url(balanced.url), autocommit=True) as other,
        pytest.raises(psycopg.errors.DivisionByZero),
    ):
        other.execute(require_effect(previous).encode())


def test_handler_stays_on_the_primary_after_its_librarys_savepoint(balanced: Service) -> None:
    for path in PATHS:
        order = Order()
        order["undo"] = order["sql"][0]
        order["sql"].insert(0, require_marker(balanced, order))

        assert (path, apply(balanced, path, order), balanced.stored(order)) == (path, "applied", ONCE)


def test_handler_stays_on_the_primary_after_a_savepoint_in_sql(balanced: Service) -> None:
    # The package cannot see the statements of these libraries.
    release = ["RELEASE SAVEPOINT step"] if balanced.name in ("go-sql", "java-spring") else []
    for path in PATHS:
        order = Order()
        effect, marker = order["sql"][0], require_marker(balanced, order)
        order["sql"] = [
            "SAVEPOINT step",
            marker,
            effect,
            "ROLLBACK TO SAVEPOINT step",
            *release,
            marker,
            effect,
        ]

        assert (path, apply(balanced, path, order), balanced.stored(order)) == (path, "applied", ONCE)


def test_joined_transaction_stays_on_the_primary_after_once_has_failed(balanced: Service) -> None:
    previous, order = Order(), Order(then="fail")
    assert balanced.handle(previous) == "ack applied"
    after = [require_effect(previous), f"INSERT INTO note VALUES ('{order['id']}', 'after')"]

    answer = balanced.ask("once", key=order.key, payload=order, join=True, after=after)

    if balanced.name == "java-spring":
        assert "rollback-only" in answer["error"]
    else:
        assert ("failed on request" in answer["error"], balanced.notes(order)) == (True, ["after"])


def test_attempt_ends_its_transaction_on_both_nodes(balanced: Service) -> None:
    """Pgpool-II sends a text with several statements only to the primary, even if it ends with COMMIT."""
    failed, unmarked = Order(then="fail"), Order()
    table = f"{balanced.prefix}consumed_operation"
    unmarked["sql"].append(f"DELETE FROM {table} WHERE business_key = '{unmarked.key}'")

    for order in (failed, unmarked):
        assert (balanced.handle(order), balanced.stored(order)) == ("retry failed", NOTHING)
    assert balanced.handle(Order()) == "ack applied"

    sessions = "SELECT count(*) FROM pg_stat_activity WHERE state LIKE %s"
    balanced.until("the standby's commit", lambda: ask_standby(sessions, "idle in transaction%"), 0)


def test_worker_starts_and_a_tasks_finish_reads_the_latest_commit(pgpool_site: Site) -> None:
    first = pgpool_site.emit(aggregate="a")
    statements = [require_row(f"effect WHERE job = '{first}'"), "INSERT INTO effect (job) VALUES ('task')"]
    pgpool_site.emit("Task", aggregate="a", sql=statements)

    pgpool_site.run_until_idle(handlers={"Job": {}, "Task": {"task": True, "attempts": 1}})

    assert (pgpool_site.effects(), set(pgpool_site.events().values())) == ([first, "task"], {"SENT"})
