"""Writes each package's copy of statements.sql. A package cannot read a file beyond its own folder."""

import json
import re
from collections.abc import Iterator
from pathlib import Path

CLIENTS = Path(__file__).resolve().parents[1]
DIALECTS = ("postgres", "mysql")
NOTICE = "Generated from clients/tasks/statements.sql, which explains each statement. Do not edit."

_SECTION = re.compile(r"^-- (statement|macro) (\w+) ?(\w*)\n", re.MULTILINE)
_MACRO = re.compile(r"@(?!table\b)(\w+)")
_PARAMETER = re.compile(r":([a-z_]+)")


def read_statements(dialect: str) -> dict[str, list[str]]:
    """Returns the statements under each name, without comments, and with only `@table` left to replace."""
    _, *parts = _SECTION.split((CLIENTS / "tasks/statements.sql").read_text())
    texts: dict[str, str] = {}
    statements = {}

    for kind, name, only, body in zip(*(parts[offset::4] for offset in range(4)), strict=True):
        if only in ("", dialect):
            sql = "\n".join(line for line in body.splitlines() if line and not line.startswith("--"))
            texts[name] = _MACRO.sub(lambda found: texts[found[1]], sql)
            if kind == "statement":
                statements[name] = texts[name].split(";\n")
    return statements


def python_lines() -> Iterator[str]:
    yield f'"""{NOTICE}"""'
    yield "\n# ruff: noqa: E501"
    for dialect in DIALECTS:
        yield f"\n{dialect.upper()} = {{"
        for name, statements in read_statements(dialect).items():
            yield f'    "{name}": ['
            for sql in statements:
                text = _PARAMETER.sub(r"%(\1)s", sql).replace("@table", "{table}")
                yield f'        """{text}""",'
            yield "    ],"
        yield "}"


def typescript_lines() -> Iterator[str]:
    yield f"// {NOTICE}"
    yield "export const STATEMENTS = {"
    for dialect in DIALECTS:
        yield f"  {dialect}: {{"
        for name, statements in read_statements(dialect).items():
            yield f"    {name}: ["
            for sql in statements:
                text = _PARAMETER.sub("?", sql).replace("@table", "@consign_progress")
                yield f"      {{ sql: `{text}`, parameters: {json.dumps(_PARAMETER.findall(sql))} }},"
            yield "    ],"
        yield "  },"
    yield "} as const;"


def java_lines() -> Iterator[str]:
    def describe(sql: str) -> dict[str, object]:
        text = _PARAMETER.sub("?", sql).replace("@table", "@consign_progress")
        return {"sql": text, "parameters": _PARAMETER.findall(sql)}

    dialects = {
        dialect: {name: [describe(sql) for sql in texts] for name, texts in read_statements(dialect).items()}
        for dialect in DIALECTS
    }
    yield json.dumps({"notice": NOTICE, **dialects}, indent=2)


COPIES = {
    "python/src/consign_outbox/_run_statements.py": python_lines,
    "node/src/run-statements.ts": typescript_lines,
    "java/outbox/src/main/resources/consign/outbox/run-statements.json": java_lines,
}


def generate() -> dict[Path, str]:
    return {CLIENTS / path: "".join(f"{line}\n" for line in lines()) for path, lines in COPIES.items()}


if __name__ == "__main__":
    for path, text in generate().items():
        path.write_text(text)
