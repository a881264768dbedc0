"""The worker, which runs an inbox's handlers with consign as its child process."""

import json
import os
import re
import signal
import socket
import stat
import tomllib
from collections import Counter
from contextlib import closing, suppress
from http.client import HTTPConnection
from itertools import pairwise
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit
from urllib.request import HTTPCookieProcessor, ProxyHandler, build_opener
from uuid import uuid4

import pytest

import variants_python
from cases import also_on_spring, on_both, only_scripts, rule_of_consign
from projects import plain_url
from servers import DEADLINE_SECONDS, Database, Processes, reserved_port
from service import running
from signatures import sign_push
from workers import PATIENT, Site, Worker, command_line, is_running

pytestmark = pytest.mark.servers

BROKER_RELAY = """
store = {{ url = "${{DATABASE_URL}}"{schema} }}
relay.mode = "competing"
destination.main = {{ type = "embedded", path = "queues.db", queue = [{{ name = "q", bindings = ["#"] }}] }}
route = [{{ event_type = "*", destination = "main" }}]
"""


def start_with_running_handler(site: Site, **fields: object) -> tuple[Worker, str]:
    job = site.emit("Job", "", **site.held, **fields)
    worker = site.start(timeout_seconds=PATIENT)
    site.until_started(1)
    return worker, job


def until_draining(site: Site, worker: Worker) -> None:
    site.until("the drain", lambda: "draining" in worker.output)


def derived_config(site: Site) -> Path:
    (config,) = site.temporary.glob("*/consign.toml")
    return config


@on_both
@pytest.mark.in_ci(library="sqlalchemy asyncio django flask prisma")
@also_on_spring
def test_each_event_is_applied_once(site: Site) -> None:
    """Each library has its own code to start a worker."""
    jobs = [site.emit(event_type) for event_type in ("Job", "Other") * 10]
    # The worker must use neither this config nor this proxy.
    with reserved_port() as port:
        stray = {
            "CONSIGN_CONFIG": str(site.folder / "missing.toml"),
            "HTTP_PROXY": f"http://127.0.0.1:{port}",
        }
        worker = site.start(variables=stray)
        site.until_all_sent()
        site.resend_all()
        site.until_all_sent()

    worker.process.terminate()
    assert worker.wait() == 0
    assert sorted(site.effects()) == sorted(jobs)
    assert [name for name, *_ in site.markers()] == ["jobs:pushed"] * len(jobs)
    assert not list(site.temporary.glob("*/consign.toml"))


@rule_of_consign
def test_concurrency_is_reached_and_not_exceeded(site: Site) -> None:
    jobs = [site.emit(**site.held) for _ in range(9)]

    site.start(concurrency=3, timeout_seconds=PATIENT)
    site.until_started(3)
    site.start("status").wait()  # gives a fourth handler time to start

    assert len(site.starts()) == 3
    site.release()
    site.until_all_sent()
    assert sorted(site.effects()) == sorted(jobs)


@rule_of_consign
def test_event_waits_for_the_earlier_one_of_its_aggregate_in_order(site: Site) -> None:
    ordered = [site.emit(aggregate="a", **site.held), *(site.emit(aggregate="a") for _ in range(5))]
    other = site.emit(aggregate="b")

    site.start(create_tables=True, timeout_seconds=PATIENT)
    site.until("the other aggregate", lambda: site.events()[other], "SENT")
    site.until_started(1)

    assert site.effects() == [other]
    site.release()
    site.until_all_sent()
    assert site.effects() == [other, *ordered]


@rule_of_consign
def test_worker_needs_the_index_for_its_order_unless_it_gives_the_order_up(site: Site) -> None:
    index = "outbox_event_aggregate_id_status_sequence_aggregate_type_idx"
    site.database.execute(
        f"DROP INDEX idx_aggregate ON {site.prefix}outbox_event"
        if site.database.is_mysql
        else f"DROP INDEX {site.prefix}{index}"
    )
    held, later = site.emit(aggregate="a", **site.held), site.emit(aggregate="a")

    refused = site.start()
    assert refused.wait() == 1
    assert "lacks the index on aggregates" in refused.output

    site.start(ordered=False, timeout_seconds=PATIENT)
    site.until("the later event", lambda: site.events()[later], "SENT")
    site.release()
    site.until_all_sent()
    assert site.effects() == [later, held]


def test_handler_that_exceeds_the_timeout_is_applied_once(site: Site) -> None:
    job = site.emit(**site.held)

    site.start(timeout_seconds=1)
    site.until_started(1)
    site.until("the timeout", lambda: site.events("last_error")[job] is not None)
    site.release()

    site.until_all_sent()
    assert (site.effects(), len(site.starts())) == ([job], 1)


def test_type_with_a_stuck_handler_cannot_exceed_the_concurrency(site: Site) -> None:
    site.emit(**site.held)
    site.start(concurrency=1, timeout_seconds=1)
    site.until_started(1)
    config = derived_config(site)
    port = urlsplit(tomllib.loads(config.read_text())["consumer"][0]["push_to"]).port
    secret = config.with_name("webhook.key").read_text().strip()

    def push(event_type: str) -> int:
        """Pushes as consign does once it has stopped counting the stuck handler, after five minutes."""
        body = '{"sql": []}'
        headers = sign_push(secret, str(uuid4()), body, {"Consign-Event-Type": event_type})
        with closing(HTTPConnection("127.0.0.1", port, timeout=DEADLINE_SECONDS)) as connection:
            connection.request("POST", "/", body, headers)
            return connection.getresponse().status

    site.until("the refusal", lambda: push("Job"), 503)
    assert push("Other") == 204
    site.release()
    site.until_all_sent()
    assert push("Job") == 204


@rule_of_consign
def test_timeout_sets_the_lease_and_the_drain(empty_site: Site) -> None:
    usual = tomllib.loads(empty_site.run("config").stdout.read_text())
    longer = tomllib.loads(empty_site.run("config", timeout_seconds=300, retention_days=9).stdout.read_text())

    relay = longer["relay"]
    assert relay["publish_deadline_seconds"] == 300
    assert relay["lease_seconds"] == 20 and relay["drain_seconds"] >= 300
    assert longer["outbox"][0]["retention_days"] == 9
    assert "retention" not in repr(usual) and "dashboard" not in usual


@rule_of_consign
def test_changed_key_holds_back_the_replays_of_its_type(site: Site) -> None:
    before = {"Job": {"key": "order:{order}"}, "Other": {}}
    added, changed = {**before, "New": {}}, {**before, "Job": {"key": "order:{order}:paid"}}
    job, other = site.emit(order=1), site.emit("Other")
    site.run_until_idle(handlers=before)

    site.run("replay", "--id", job, handlers=added)
    site.run_until_idle(handlers=added)
    refusal = site.start("replay", "--id", job, handlers=changed)
    assert refusal.wait() != 0 and "changed the key" in " ".join(refusal.output.split())
    site.run("replay", "--id", other, handlers=changed)
    site.run_until_idle(handlers=changed)

    assert sorted(site.effects()) == sorted([job, other])
    assert "changed the key" in site.run("confirm", "--consumer", site.name, handlers=changed).output


def test_workers_share_the_work_and_a_killed_one_loses_nothing(site: Site) -> None:
    first, second = (site.start(concurrency=2, timeout_seconds=PATIENT) for _ in range(2))
    both = {first.process.pid: 2, second.process.pid: 2}
    jobs = []

    def add_job_and_count_handlers() -> dict[int, int]:
        jobs.append(site.emit(**site.held))
        return Counter(site.starts())

    site.until("two handlers in each worker", add_job_and_count_handlers, both)
    for pid in (first.child(), first.process.pid):  # as if the machine had failed
        os.kill(pid, signal.SIGKILL)
    first.wait()
    site.release()

    def end_leases_and_read_statuses() -> set[str]:
        """The leases of the other worker end too, which may only cause duplicates."""
        statuses = site.events()
        for job in (job for job, status in statuses.items() if status == "SENDING"):
            site.database.execute(
                f"UPDATE {site.prefix}outbox_event SET locked_until = created_at "
                f"WHERE event_id = '{job}' AND status = 'SENDING'"
            )
        return set(statuses.values())

    site.until("all events to be sent", end_leases_and_read_statuses, {"SENT"})
    assert sorted(site.effects()) == sorted(jobs)


@rule_of_consign
def test_first_worker_leaves_a_part_of_the_backlog_to_the_second(site: Site) -> None:
    for _ in range(100):
        site.emit(**site.held)
    first = site.start(concurrency=2, timeout_seconds=PATIENT)
    site.until_started(2)

    second = site.start(concurrency=2, timeout_seconds=PATIENT)

    site.until_started(4)
    assert Counter(site.starts()) == {first.process.pid: 2, second.process.pid: 2}


def test_outbox_of_another_inbox_is_refused_until_it_is_taken_over(site: Site) -> None:
    site.run_until_idle()
    job, site.name = site.emit(), "billing"

    refusal = site.run_until_idle(code=2).output

    assert "jobs" in refusal and re.search("take.?over", refusal, re.IGNORECASE)
    assert site.events() == {job: "NEW"}
    site.run_until_idle(take_over=True)
    site.run_until_idle()
    assert site.effects() == [job]


def test_migrate_refuses_the_outbox_of_another_inbox_but_not_its_own(site: Site) -> None:
    site.run("migrate")
    site.run_until_idle()
    site.run("migrate")
    site.name = "billing"

    assert 'the worker of the inbox "jobs"' in site.run("migrate", code=2).output

    site.run("migrate", take_over=True)


@rule_of_consign
@pytest.mark.only_worker(database="postgres")
def test_schema_gives_a_second_inbox_its_own_outbox(empty_site: Site) -> None:
    site = empty_site
    site.schema, site.prefix = "public", "public."
    site.run_until_idle(create_tables=True)
    other = site.emit()
    site.name, site.schema, site.prefix = "billing", "billing", "billing."

    site.run_until_idle(create_tables=True)

    assert site.events() == {}
    assert site.database.rows("SELECT event_id, status FROM public.outbox_event") == [(other, "NEW")]


@on_both
@pytest.mark.also_in_ci(library="boot4", database="mysql")
def test_pool_on_another_database_than_consign_is_refused(site: Site, tmp_path: Path) -> None:
    job = site.emit()
    url = plain_url(site.database.url)
    database = Database("mysql" if site.database.is_mysql else "postgres", f"worker_{uuid4().hex[:12]}")
    (tmp_path / "other").mkdir()

    try:
        with closing(Site(site.program, database, tmp_path / "other")) as other:
            without_tables = other.run_until_idle(code=2, variables={"CONSIGN__STORE__URL": url})
            other.create_tables()
            with_tables = other.run_until_idle(code=2, database_url=url)

            assert all("different databases" in each.output for each in (without_tables, with_tables))
            assert (site.events(), other.effects()) == ({job: "NEW"}, [])
    finally:
        database.drop()

    site.name = "billing"  # the refused worker has not reserved the outbox
    site.run_until_idle(database_url=url)
    assert site.effects() == [job]


@rule_of_consign
@pytest.mark.only_worker(database="postgres")
@only_scripts
def test_url_that_consign_cannot_use_names_the_workers_option(site: Site) -> None:
    url = plain_url(site.database.url.update_query_dict({"options": "--no_such_setting=1"}))

    worker = site.start("--until-idle", "--timeout", "5s", database_url=url)

    assert worker.wait() != 0
    assert "no_such_setting" in worker.output and "database_url (Node: databaseUrl)" in worker.output


@rule_of_consign
def test_outbox_of_a_brokers_relay_is_refused(site: Site) -> None:
    config = BROKER_RELAY.format(schema=site.schema and f', schema = "{site.schema}"')
    site.consign(config, "topology", "apply")
    site.consign(config, "run", "--until-idle", "--timeout", f"{DEADLINE_SECONDS}s")
    job = site.emit()

    refusal = site.run_until_idle(code=2).output

    assert re.search("take.?over", refusal, re.IGNORECASE)
    assert site.events() == {job: "NEW"}


@pytest.mark.parametrize("how", ["SIGTERM", "Ctrl-C", "SIGTERM to both"])
def test_signal_lets_the_running_handler_finish(site: Site, how: str) -> None:
    # A shell's background job ignores SIGINT, and a JVM that inherits this keeps ignoring it.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    worker, job = start_with_running_handler(site)
    child = worker.child()

    if how == "Ctrl-C":
        os.killpg(worker.process.pid, signal.SIGINT)
    else:
        worker.process.terminate()
    if how == "SIGTERM to both":  # as systemd does
        os.kill(child, signal.SIGTERM)
    until_draining(site, worker)
    site.release()

    assert worker.wait() == 0
    assert (site.effects(), site.events(), is_running(child)) == ([job], {job: "SENT"}, False)


@only_scripts
def test_second_signal_ends_both_processes_at_once(site: Site) -> None:
    worker, _ = start_with_running_handler(site)
    child = worker.child()

    worker.process.terminate()
    until_draining(site, worker)

    def signal_again() -> bool:  # signals in quick succession count as one
        worker.process.terminate()
        return is_running(child)

    site.until("consign to end", signal_again, False)

    assert worker.wait() != 0
    assert site.effects() == []


@also_on_spring
def test_consign_ends_with_a_killed_worker(site: Site) -> None:
    # A Python handler also forks a process, which inherits the pipe and outlives the worker.
    worker, job = start_with_running_handler(site, fork=site.held["wait_for"])
    child = worker.child()

    worker.process.kill()

    site.until("consign to end", lambda: is_running(child), False)
    site.release()
    # Unless consign has seen the broken connection first, it has left the event claimed.
    site.database.execute(f"UPDATE {site.prefix}outbox_event SET locked_until = created_at")
    site.run_until_idle()
    assert site.effects() == [job]


@only_scripts
def test_worker_fails_with_a_killed_consign(site: Site) -> None:
    worker, _ = start_with_running_handler(site)

    os.kill(worker.child(), signal.SIGKILL)
    site.release()

    assert worker.wait() != 0
    assert "consign" in worker.stderr.read_text().splitlines()[-1]


def test_until_idle_fails_at_its_time_limit(site: Site) -> None:
    job = site.emit("Unknown")

    site.run("--until-idle", "--timeout", "1s", code=3)

    assert site.events()[job] != "SENT"


@only_scripts
def test_missing_binary_is_one_clear_error(empty_site: Site) -> None:
    empty_site.binary.unlink()

    worker = empty_site.start()

    assert worker.wait() != 0
    (error,) = worker.output.splitlines()
    assert "consign-outbox-cli" in error and "PATH" in error


@pytest.mark.parametrize("script", ["""echo '{"data_format": 9, "version": "0.1.0"}'""", "exit 2"])
@only_scripts
def test_old_binary_is_one_clear_error(empty_site: Site, script: str) -> None:
    empty_site.binary.unlink()
    empty_site.binary.write_text(f"#!/bin/sh\n{script}\n")
    empty_site.binary.chmod(0o755)

    worker = empty_site.start()

    assert worker.wait() != 0
    (error,) = worker.output.splitlines()
    assert "too old" in error


@only_scripts
def test_missing_tables_are_one_clear_error(empty_site: Site) -> None:
    worker = empty_site.start()

    assert worker.wait() != 0
    assert len(re.findall("error", worker.output, re.IGNORECASE)) == 1
    assert "migrate" in worker.output and "Traceback" not in worker.output


@rule_of_consign
def test_workers_that_start_together_create_the_tables(empty_site: Site) -> None:
    arguments = ("--until-idle", "--timeout", f"{DEADLINE_SECONDS}s")

    workers = [empty_site.start(*arguments, create_tables=True) for _ in range(3)]

    assert [worker.wait() for worker in workers] == [0, 0, 0]
    assert (empty_site.events(), empty_site.markers()) == ({}, set())


@pytest.mark.only_worker(database="postgres")
def test_password_and_secret_stay_private(site: Site) -> None:
    user, marker = f"user_{uuid4().hex[:12]}", uuid4().hex
    password = f"{marker} @/?#%&$é"
    site.database.execute(f"CREATE USER {user} SUPERUSER PASSWORD '{password}'")
    try:
        site.url = site.url.set(username=user, password=password)
        worker, _ = start_with_running_handler(site)
        folder = derived_config(site).parent
        secret = (folder / "webhook.key").read_text().strip().removeprefix("whsec_")

        assert marker in Path(f"/proc/{worker.child()}/environ").read_text()
        assert {stat.S_IMODE(path.stat().st_mode) & 0o077 for path in (folder, *folder.iterdir())} == {0}
        visible = [
            command_line(worker.process.pid),
            command_line(worker.child()),
            derived_config(site).read_text(),
        ]
        site.release()
        worker.process.terminate()
        assert worker.wait() == 0
        visible += [worker.output, site.run("config").output, site.run("doctor").output]
        assert [text for text in visible if marker in text or secret in text] == []
    finally:
        site.database.execute(f"DROP USER {user}")


@also_on_spring
def test_server_refuses_what_consign_has_not_signed(site: Site) -> None:
    first = site.emit()
    site.start()
    site.until_all_sent()
    port = urlsplit(tomllib.loads(derived_config(site).read_text())["consumer"][0]["push_to"]).port
    assert port

    def post(body: bytes) -> int:
        headers = {"Consign-Event-Type": "Job", "webhook-id": "1", "webhook-signature": "v1,AAAA"}
        with closing(HTTPConnection("127.0.0.1", port, timeout=DEADLINE_SECONDS)) as connection:
            connection.request("POST", "/", body, headers)
            return connection.getresponse().status

    assert post(b"""{"sql": ["INSERT INTO effect (job) VALUES ('unsigned')"]}""") == 401
    with socket.create_connection(("127.0.0.1", port)) as stalled:
        stalled.sendall(b"POST / HTTP/1.1\r\nHost: worker\r\nContent-Length: 10\r\n\r\n{")
        second = site.emit()
        site.until_all_sent()
    assert site.effects() == [first, second]


def test_operators_commands_see_the_workers_events(site: Site) -> None:
    applied = site.emit()
    site.start()
    site.until_all_sent()

    site.run("status")
    assert "webhook.key" not in site.run("doctor").output
    assert "jobs" in site.run("trace", applied).output

    rejected = site.emit(reject=True)
    site.until("the dead letter", lambda: site.events()[rejected], "DEAD")
    assert rejected in site.run("dead", "list").output
    advice = site.run("status").output
    assert " dead " in advice and "`consign dead" not in advice and "--config" not in advice


@pytest.mark.only_worker(database="postgres")
def test_worker_closes_its_new_tables_to_an_http_api_and_refuses_open_ones(empty_site: Site) -> None:
    site = empty_site
    site.database.open_to_http_api("consign")

    site.run_until_idle(create_tables=True)
    assert site.database.tables_open_to_http_api() == set()

    site.database.execute("GRANT INSERT ON consign.outbox_event TO web_anon")
    site.emit()
    assert "REVOKE ALL ON consign.outbox_event FROM web_anon" in site.run_until_idle(code=1).output
    assert site.effects() == []


def test_dashboard_shows_the_workers_events(site: Site) -> None:
    with reserved_port() as port:
        dashboard = site.start("dashboard", "--print-link", "--listen", f"127.0.0.1:{port}")
        link = re.compile(r"(http://\S+/login\S+)\n")
        site.until("the link", lambda: bool(link.search(dashboard.output)))

        browser = build_opener(ProxyHandler({}), HTTPCookieProcessor())
        with browser.open(link.findall(dashboard.output)[0], timeout=DEADLINE_SECONDS) as page:
            assert b"jobs" in page.read()
        dashboard.process.terminate()
        assert dashboard.wait() == 0


def test_commands_that_deliver_do_not_push_to_nowhere(site: Site) -> None:
    job = site.emit()

    for command in ("run", "relay", "consume"):
        site.start(command, "--until-idle").wait()

    assert site.events("last_error") == {job: None}


def test_move_to_the_printed_config_and_back_repeats_nothing(site: Site) -> None:
    """The web service is the Python program for every worker, because all packages write the same markers."""
    variant = variants_python.VARIANTS[0]
    variant.program.prepare()
    with running(variant, site.database) as service:
        service.register("Job", key="{event_id}", fingerprint=None)
        site.name = service.name
        jobs = [site.emit()]
        site.run_until_idle()
        markers = site.markers()

        config = site.run("config").stdout.read_text()
        example = tomllib.loads(config)["consumer"][0]["push_to"]
        config = config.replace(example, f"http://127.0.0.1:{service.ports['wsgi']}/wsgi")
        (site.folder / "webhook.key").touch(0o600)
        (site.folder / "webhook.key").write_text(service.secret)
        site.resend_all()
        jobs.append(site.emit())
        site.consign(config, "run", "--until-idle", "--timeout", f"{DEADLINE_SECONDS}s")

    assert (site.effects(), set(site.events().values())) == (jobs, {"SENT"})
    assert len(site.markers() - markers) == 1
    markers = site.markers()

    site.resend_all()
    site.run_until_idle()
    assert (site.effects(), set(site.events().values()), site.markers()) == (jobs, {"SENT"}, markers)


@pytest.mark.in_ci(library="psycopg asyncio")
@pytest.mark.only_worker(language="python", database="postgres")
def test_sys_exit_in_a_handler_is_logged_and_ends_no_other_handler(site: Site) -> None:
    worker, job = start_with_running_handler(site)

    exiting = site.emit("Other", exit=True)
    site.until("the log of the exit", lambda: "SystemExit: 3" in worker.output)
    site.until("the stored cause", lambda: "(SystemExit at " in str(site.events("last_error")[exiting]))
    site.release()

    site.until("the effect of the running handler", site.effects, [job])
    assert worker.process.poll() is None


@pytest.mark.only_worker(library="django", database="postgres")
def test_djangos_connections_are_kept_and_replaced_after_a_restart(site: Site) -> None:
    record_session = ["INSERT INTO effect (job) SELECT pg_backend_pid()"]
    for _ in range(10):
        site.emit(sql=record_session)
    site.start(concurrency=1, timeout_seconds=PATIENT)
    site.until_all_sent()
    sessions = set(site.effects())
    assert len(sessions) < 10

    site.database.execute(*(f"SELECT pg_terminate_backend({pid}, 60000)" for pid in sessions))
    site.emit(sql=record_session)

    site.until_all_sent()
    assert len(site.effects()) == 11 and site.effects()[-1] not in sessions


def test_largest_headers_of_emit_reach_a_handler_and_larger_ones_fail(site: Site) -> None:
    # In the push, each of these characters takes six bytes.
    lengths = {site.emit(): 8180, site.emit(): 11_000}
    for job, length in lengths.items():
        headers = json.dumps({"a": "\x7f" * length}, ensure_ascii=False)
        site.database.execute(
            f"UPDATE {site.prefix}outbox_event SET headers = '{headers}' WHERE event_id = '{job}'"
        )
    fitting, larger = lengths

    site.start()

    site.until("both results", site.events, {fitting: "SENT", larger: "DEAD"})
    assert site.effects() == [fitting]
    assert "the limit of a push" in site.events("last_error")[larger]


@pytest.mark.in_ci(language="python")
@pytest.mark.in_ci(language="node", database="postgres mysql")
def test_workers_with_different_types_keep_the_order_of_an_aggregate(site: Site) -> None:
    jobs = [site.emit(event_type, "a", **site.recorded) for event_type in ("Job", "Other") * 10]

    only = site.start("--only", "Job", timeout_seconds=PATIENT)
    others = site.start(except_types=["Job"], timeout_seconds=PATIENT)

    site.until_all_sent()
    assert site.effects() == jobs
    assert site.starts() == [only.process.pid, others.process.pid] * 10

    # A pause would delay every change of the worker, and a busy machine delays only some.
    sent_at = site.events("sent_at")
    changes = [(sent_at[later] - sent_at[earlier]).total_seconds() for earlier, later in pairwise(jobs)]
    assert max(min(changes[0::2]), min(changes[1::2])) < 0.5, changes


@rule_of_consign
def test_status_names_a_type_that_no_worker_takes(site: Site) -> None:
    taken, untaken = site.emit("Job"), site.emit("Other")
    hour_ago = "created_at - INTERVAL '1' HOUR"
    site.database.execute(
        f"UPDATE {site.prefix}outbox_event SET available_at = {hour_ago}, created_at = {hour_ago}"
    )

    site.start("--except", "Other")
    site.until("the other type's event", lambda: site.events()[taken], "SENT")

    site.until("the problem", lambda: "type-untaken" in site.run("status", "--json").output)
    assert "Other" in site.run("status").output
    assert site.events()[untaken] == "NEW"


def test_chosen_type_without_a_handler_is_refused(empty_site: Site) -> None:
    for flag in ("--only", "--except"):
        assert "Jbo" in empty_site.run(flag, "Jbo", code=2).output


@pytest.mark.pooled
@only_scripts
def test_health_probe_fails_while_every_slot_is_past_its_timeout(site: Site) -> None:
    handlers = {"Job": {"timeout_seconds": 1}, "Other": {"task": True, "timeout_seconds": 1}}

    def probe() -> int | None:
        with closing(HTTPConnection("127.0.0.1", port, timeout=DEADLINE_SECONDS)) as connection:
            with suppress(ConnectionRefusedError):
                connection.request("GET", "/health")
                return connection.getresponse().status
            return None

    with reserved_port() as port:
        site.emit("Job", **site.held)
        site.start(handlers=handlers, concurrency=2, timeout_seconds=PATIENT, health_port=port)
        site.until_started(1)
        assert probe() == 200

        site.emit("Other", **site.held)
        site.until("the failing probe", probe, 503)
        assert len(site.starts()) == 2

        site.release()
        site.until("the working probe", probe, 200)


@rule_of_consign
@pytest.mark.only_worker(database="postgres")
@pytest.mark.parametrize(
    ("options", "limit"), [({}, 4), pytest.param({"own_connections": 3}, 3, marks=pytest.mark.full)]
)
def test_consign_keeps_to_its_own_connections_in_a_burst(
    site: Site, options: dict[str, Any], limit: int
) -> None:
    """A small hosted database admits few connections, and the web application needs some of them."""
    user = f"user_{uuid4().hex[:12]}"
    site.database.execute(f"CREATE USER {user} SUPERUSER PASSWORD '{user}'")
    url = plain_url(site.url.set(username=user, password=user))
    samples: list[set[tuple[Any, ...]]] = []

    def sample_and_read_statuses() -> set[str]:
        samples.append(set(site.database.rows(f"SELECT pid FROM pg_stat_activity WHERE usename = '{user}'")))
        return set(site.events().values())

    try:
        for number in range(150):
            site.emit(("Job", "Other")[number % 2], f"aggregate-{number % 50}")
        site.start(database_url=url, timeout_seconds=PATIENT, **options)
        until = Processes().until  # polls more often than a site
        until("the first effect", lambda: bool(site.effects()))
        until("all events to be sent", sample_and_read_statuses, {"SENT"})
        sample_and_read_statuses()
    finally:
        site.database.execute(f"DROP USER {user}")

    # The server lists a closed session for a moment, so only those in two samples in a row count.
    assert 0 < max(len(first & second) for first, second in pairwise(samples)) <= limit


def test_first_error_ends_a_worker_that_raises_errors(site: Site) -> None:
    site.emit(fail=1)

    worker = site.start(raise_errors=True)

    assert worker.wait() != 0
    assert "card 4242 was declined" in worker.stderr.read_text()
