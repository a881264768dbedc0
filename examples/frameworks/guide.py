"""The recipes of docs/guides/replace-your-poller.md."""

import re

from projects import ROOT

SOURCE = "[outbox.source]"


def read_recipes() -> dict[str, str]:
    """Returns the code block under each heading of the section "Recipes"."""
    page = (ROOT / "docs/guides/replace-your-poller.md").read_text()
    section = page.split("\n## Recipes\n")[1].split("\n## ")[0]
    return dict(re.findall(r"^### ([^\n]+)$.*?^```toml\n(.*?)^```$", section, re.MULTILINE | re.DOTALL))


def apply_recipe(config: str, recipe: str) -> str:
    """Puts the recipe's lines into [outbox.source], in place of any with the same key, as the guide says."""
    keys = {line.split(" = ")[0] for line in recipe.splitlines()}
    lines = [line for line in config.splitlines() if line.split(" = ")[0] not in keys]
    lines.insert(lines.index(SOURCE) + 1, recipe)
    return "\n".join(lines)
