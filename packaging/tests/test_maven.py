"""The Maven artifacts take a Spring Boot service to an event in RabbitMQ, without consign on the PATH."""

import os
from pathlib import Path

from installation import read_section, shell_blocks
from projects import ROOT
from spring_shop import copied


def test_the_order_is_published(tmp_path: Path) -> None:
    paths = [path for path in os.environ["PATH"].split(os.pathsep) if not Path(path, "consign").exists()]
    classifier = f"linux-{os.uname().machine.replace('aarch64', 'aarch_64')}"
    (install,) = shell_blocks(read_section("reference/spring.md", "The binary"))
    pay = next(
        block for block in shell_blocks(read_section("guides/java.md", "Quick start")) if "curl" in block
    )

    with copied(tmp_path, os.pathsep.join(paths)) as shop:
        pom = tmp_path / "orders/pom.xml"
        pom.write_text(pom.read_text().replace("linux-x86_64", classifier))
        shop.run(f"cd {ROOT / 'dist'}\n{install.replace('linux-x86_64', classifier)}")

        shop.start("mvn -f orders -Pbinary spring-boot:run")
        shop.run(pay)

        shop.processes.until(
            "the event", lambda: shop.orders.rows("SELECT status FROM outbox_event"), [("SENT",)]
        )
