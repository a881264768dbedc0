"""How to build, lint and start the Java package and its conformance programs."""

import os
import re

from sqlalchemy import URL

from projects import JVM, MAVEN, ROOT, Command, Project, Variant
from selection import IS_FULL
from workers import Program

PACKAGE = Project(
    "clients/java",
    build=[[*MAVEN, "install"]],
    # One run covers the conformance program and the examples too, because Maven starts slowly.
    lint=[[*MAVEN, "--non-recursive", "checkstyle:check", f"-Dcheckstyle.repository={ROOT}"]],
    install=[[*MAVEN, "--projects", "outbox,starter", "jar:jar", "install:install"]],
)
PROGRAM = Project("clients/conformance/java", build=[[*MAVEN, "compile"]], package=PACKAGE)
SPRING_PROGRAM = Project(
    "clients/conformance/spring",
    build=[[*MAVEN, "compile"], *([[*MAVEN, "compile", "-Pboot3"]] if IS_FULL else [])],
    package=PACKAGE,
)
OPTIONAL = re.compile(r"spring|jackson-(core|databind)-2")


def jdbc_url(url: URL) -> str:
    """Turns off TLS, which is slow in a new JVM, and the short timeouts of PostgreSQL's driver."""
    options = {
        "mysql": {"sslMode": "DISABLED", "allowPublicKeyRetrieval": "true"},
        # A prepared COMMIT would be invisible to `Link.lose_commit`.
        "postgresql": {"sslmode": "disable", "connectTimeout": "60", "prepareThreshold": "0"},
    }[url.get_backend_name()]
    login = {"user": url.username or "", "password": url.password or ""}
    query = {**options, **url.query, **login}
    bare = URL.create(url.get_backend_name(), None, None, url.host, url.port, url.database, query)
    return f"jdbc:{bare}"


def launch(variant: Variant, url: URL) -> tuple[Command, str]:
    # The variant on plain JDBC runs without Spring and Jackson 2, to show that they are optional.
    jars = (variant.program.folder / "target/dependency").iterdir()
    needed = (str(jar) for jar in jars if variant.library == "spring" or not OPTIONAL.match(jar.name))
    classpath = os.pathsep.join(["target/classes", *needed])
    return ["java", *JVM, "-cp", classpath, "conformance.Program", variant.library], jdbc_url(url)


# Spring's transaction manager sends its own COMMIT. On MySQL, auto-commit is switched off and on, and the
# driver asks before the handler's statement whether the session is read-only.
VARIANTS = [
    Variant("java", "jdbc", ("servlet",), PROGRAM, launch, round_trips={"postgres": 3, "mysql": 11}),
    Variant("java", "spring", ("mvc",), PROGRAM, launch, full=True, round_trips={"postgres": 4, "mysql": 11}),
]

# A start takes seconds, so CI runs only the tests that have the marker `also_in_ci`.
WORKERS = [
    Program(
        "java",
        boot,
        SPRING_PROGRAM,
        [
            "sh",
            "-c",
            f'exec java {" ".join(JVM)} -Djava.io.tmpdir="$TMPDIR" conformance.Application "$@"',
            "sh",
        ],
        jdbc_url,
        {"CLASSPATH": f"target/{boot}/classes:target/{boot}/dependency/*"},
    )
    for boot in ("boot4", "boot3")
]
