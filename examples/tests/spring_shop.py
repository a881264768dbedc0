"""Follows the quick start of the Java guide on a copy of examples/spring-shop."""

import os
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from uuid import uuid4

from sqlalchemy import make_url

from end_to_end import kill_group
from projects import JVM, ROOT, list_files, read_files
from servers import Broker, Database, Processes, reserved_port
from variants_java import jdbc_url

PATH = "examples/spring-shop"


@dataclass(frozen=True)
class Shop:
    folder: Path
    variables: Mapping[str, str]
    port: int
    orders: Database
    points: Database
    processes: Processes
    services: ExitStack

    def run(self, command: str, code: int = 0) -> str:
        environment = {name: value for name, value in os.environ.items() if not name.startswith("CONSIGN_")}
        done = subprocess.run(
            ["sh", "-ec", command.replace("8000", str(self.port))],
            cwd=self.folder,
            env={**environment, **self.variables},
            capture_output=True,
            text=True,
            timeout=600,
        )
        assert done.returncode == code, done.stdout + done.stderr
        return " ".join(done.stdout.split())

    def start(self, command: str) -> None:
        """Returns when the service has started. Maven starts a second process, so each is a process group."""
        earlier = self.count_logged("Started Application")
        shell = ["setsid", "sh", "-ec", f"{command.strip()} >> log"]
        self.services.callback(kill_group, self.processes.start(shell, self.folder, self.variables))
        self.processes.until("the service", lambda: self.count_logged("Started Application") > earlier)

    def count_logged(self, text: str) -> int:
        return (self.folder / "log").read_text().count(text)

    def until_logged(self, text: str) -> None:
        self.processes.until(f"the line {text!r}", lambda: self.count_logged(text) > 0)


@contextmanager
def copied(folder: Path, path: str) -> Iterator[Shop]:
    """Only the port and the broker's names change, so that test runs can share a machine."""
    name = f"shop_{uuid4().hex[:12]}"
    with ExitStack() as cleanup:
        port = cleanup.enter_context(reserved_port())
        for file, content in read_files(list_files(PATH), ROOT / PATH).items():
            text = content.decode().replace("8000", str(port))
            (folder / file).parent.mkdir(parents=True, exist_ok=True)
            (folder / file).write_text(text.replace("shop-events", name).replace("shop-points", name))
        (folder / "log").touch()
        cleanup.callback(lambda: print((folder / "log").read_text()))

        broker = Broker()
        cleanup.callback(broker.connection.close)
        cleanup.callback(broker.delete, name, [name, f"{name}-dead"])
        orders, points = (Database("mysql", f"{name}_{service}") for service in ("orders", "points"))
        cleanup.callback(orders.drop)
        cleanup.callback(points.drop)

        url = make_url(broker.url)
        variables = {
            "ORDERS_DATABASE": jdbc_url(orders.url),
            "POINTS_DATABASE": jdbc_url(points.url),
            "SPRING_RABBITMQ_HOST": str(url.host),
            "SPRING_RABBITMQ_PORT": str(url.port),
            "SPRING_RABBITMQ_USERNAME": str(url.username),
            "SPRING_RABBITMQ_PASSWORD": str(url.password),
            "PATH": path,
            "JAVA_TOOL_OPTIONS": " ".join(JVM),
        }
        processes = Processes()
        cleanup.callback(processes.kill_all)
        yield Shop(folder, variables, port, orders, points, processes, cleanup.enter_context(ExitStack()))
