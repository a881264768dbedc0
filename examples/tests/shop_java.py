"""How to build, lint, test and start the Java shop."""

from projects import JVM, MAVEN, Project
from shops import EXAMPLES, PAID, Language
from variants_java import PACKAGE, jdbc_url

JAVAC = ["javac", *(f"-J{flag}" for flag in JVM), "-Xlint:all", "-Werror", "-d", "target/lint"]
APPLICATION = ["java", *JVM, "-cp", "target/classes:target/dependency/*", "shop.Application"]
JAVA = Language(
    "java",
    Project(
        "examples/java",
        build=[[*MAVEN, "test-compile"]],
        lint=[[*JAVAC, str(EXAMPLES / "idempotency/Order.java")]],  # the step `clients` runs Checkstyle
        package=PACKAGE,
    ),
    jdbc_url,
    pay=[*APPLICATION, "pay", *PAID],
    serve=[*APPLICATION, "serve"],
    consume=[*APPLICATION, "consume"],
    test=[*MAVEN, "surefire:test", "-DfailIfNoTests", f"-DargLine={' '.join(JVM)}"],
)
