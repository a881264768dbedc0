"""The command of pip and npm behaves like the binary itself."""

import os
import shutil
import signal
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from end_to_end import kill_group
from installation import create_project, install_script
from projects import ROOT, VERSION
from servers import DEADLINE_SECONDS, Processes


@dataclass
class Relay:
    process: subprocess.Popen[bytes]
    log: Path

    def until_logged(self, text: str) -> None:
        Processes().until(f"{text!r} in {self.log}", lambda: text in self.log.read_text())


@pytest.fixture(scope="module", params=["pip", "npm"])
def environment(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    """Has the installed command on its PATH."""
    folder, environment = create_project(tmp_path_factory.mktemp(request.param))
    script = install_script(request.param) + 'echo "$PATH"'
    output = subprocess.check_output(["sh", "-ec", script], cwd=folder, env=environment, text=True)
    return {**environment, "PATH": output.splitlines()[-1]}


@pytest.fixture
def relay(environment: dict[str, str], tmp_path: Path) -> Iterator[Relay]:
    for name in ("consign.sqlite.toml", "schema.sqlite.sql", "order-paid.schema.json"):
        shutil.copy(ROOT / "examples/points" / name, tmp_path)

    command = ["consign", "run", "--config", "consign.sqlite.toml"]
    with (tmp_path / "log").open("w") as log:
        process = subprocess.Popen(command, cwd=tmp_path, env=environment, stderr=log, start_new_session=True)

    try:
        relay = Relay(process, tmp_path / "log")
        relay.until_logged("destination is available")
        yield relay
    finally:
        kill_group(process)


def test_arguments_and_the_exit_code_pass_through(environment: dict[str, str]) -> None:
    argument = "two words; $HOME"

    done = subprocess.run(["consign", argument], env=environment, capture_output=True, text=True)

    assert done.returncode == 2
    assert argument in done.stderr


@pytest.mark.parametrize("stop", [signal.SIGINT, signal.SIGTERM], ids=["SIGINT", "SIGTERM"])
def test_a_signal_drains_the_relay(relay: Relay, stop: signal.Signals) -> None:
    relay.process.send_signal(stop)

    assert relay.process.wait(DEADLINE_SECONDS) == 0
    assert "draining" in relay.log.read_text()
    with pytest.raises(ProcessLookupError):
        os.killpg(relay.process.pid, 0)


def test_a_hangup_reloads_the_config(relay: Relay) -> None:
    relay.process.send_signal(signal.SIGHUP)

    relay.until_logged("reloaded: nothing changed")
    assert relay.process.poll() is None


def test_the_caller_sees_the_signal_that_ended_the_binary(relay: Relay) -> None:
    relay.process.send_signal(signal.SIGQUIT)

    assert relay.process.wait(DEADLINE_SECONDS) == -signal.SIGQUIT
    with pytest.raises(ProcessLookupError):
        os.killpg(relay.process.pid, 0)


def test_the_launcher_names_a_missing_binary_package(tmp_path: Path) -> None:
    launcher = ROOT / f"dist/command/consign-outbox-cli-{VERSION}.tgz"
    (tmp_path / "package.json").write_text("{}")
    subprocess.run(["npm", "install", "--offline", "--omit=optional", launcher], cwd=tmp_path, check=True)

    done = subprocess.run([tmp_path / "node_modules/.bin/consign"], capture_output=True, text=True)

    assert done.returncode == 127
    assert "cannot find the package consign-outbox-cli-linux-" in done.stderr
