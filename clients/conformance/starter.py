"""Starts the worker program on Spring Boot with properties, further beans and optional libraries."""

import json
import os
import re
from collections.abc import Mapping, Sequence
from typing import Any
from urllib.request import ProxyHandler, build_opener

from sqlalchemy import make_url

from servers import DEADLINE_SECONDS
from workers import Site, Worker

# The names of the jars that each library needs.
LIBRARIES = {
    "actuator": "actuator|health|micrometer|HdrHistogram|LatencyUtils|jackson",
    "flyway": "flyway|jackson",
    "h2": "h2",
    "kafka": "kafka|messaging|retry|lz4|snappy|zstd",
    "rabbitmq": "amqp|rabbit|messaging|retry|netty",
}


def start(
    site: Site,
    properties: Mapping[str, object],
    *arguments: str,
    handlers: Mapping[str, object] | None = None,
    beans: str = "",
    libraries: Sequence[str] = (),
    jars: Sequence[str] = (),
    **variables: str,
) -> Worker:
    """The application has no handlers unless they are named. The properties may have passwords."""
    usual = site.program.variables["CLASSPATH"]
    folder = site.program.project.folder / usual.split("/classes")[0] / "optional"
    optional = (
        jar for jar in folder.iterdir() if any(re.search(LIBRARIES[it], jar.name) for it in libraries)
    )
    own = {
        "CLASSPATH": os.pathsep.join([usual, *map(str, optional), *jars]),
        "SPRING_APPLICATION_JSON": json.dumps(properties),
        "HANDLERS": json.dumps(handlers or {}),
        "BEANS": beans,
    }
    return site.start(*arguments, variables={**own, **variables})


def until_started(site: Site, application: Worker) -> None:
    def has_started() -> bool:
        assert application.process.poll() is None, "the application has exited"
        return "Started Application" in application.output

    site.until("the application's start", has_started)


def refusal(application: Worker, code: int = 2) -> str:
    assert application.wait() == code
    return " ".join(application.output.split())


def rabbitmq_properties(url: str) -> dict[str, object]:
    parsed = make_url(url)
    names = ("host", "port", "username", "password")
    return {f"spring.rabbitmq.{name}": getattr(parsed, name) for name in names}


def actuator_properties(port: int) -> dict[str, object]:
    """For the bean HealthPort. Without a web server, Actuator creates an endpoint only for JMX."""
    return {"health.port": port, "spring.jmx.enabled": True, "management.health.rabbit.enabled": False}


def read_actuator(port: int, endpoint: str = "health") -> Any:
    url = f"http://127.0.0.1:{port}/{endpoint}"
    with build_opener(ProxyHandler({})).open(url, timeout=DEADLINE_SECONDS) as response:
        return json.load(response)
