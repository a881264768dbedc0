"""The worker's consign.toml, which follows that of `consign init --push-to`."""

import json
import math

from .options import Invocation
from .store import Store

KEY_FILE = "webhook.key"
URL_VARIABLE = "DATABASE_URL"
EXAMPLE_ENDPOINT = "http://127.0.0.1:8000/"
# consign renews the lease while a handler runs, so this is only how long a killed worker's events wait.
_LEASE_SECONDS = 20
# consign's default has the same distance from its default timeout.
_DRAIN_MARGIN_SECONDS = 5


def write_config(name: str, invocation: Invocation, store: Store, endpoint: str) -> str:
    """The text has no secret. The database's URL is in a variable, and the signing key in a file."""
    options = invocation.options
    # Without the option, consign chooses ordered mode, and refuses a table that lacks its index.
    stated = options.get("ordered")
    ordered = stated is None or bool(stated)
    timeout = math.ceil(invocation.timeout_seconds)
    sections: dict[str, dict[str, object]] = {
        "[store]": {"url": f"${{{URL_VARIABLE}}}", "schema": store.schema, "time_zone": store.time_zone},
        "[[outbox]]": {"table": "outbox_event", "retention_days": options.get("retention_days")},
        "[relay]": {
            "mode": None if stated is None else "ordered" if ordered else "competing",
            "sweep_delay_seconds": None if ordered else 0,
            "publish_deadline_seconds": timeout,
            "lease_seconds": _LEASE_SECONDS,
            "drain_seconds": timeout + _DRAIN_MARGIN_SECONDS,
        },
        "[[consumer]]": {
            "name": name,
            "push_to": endpoint,
            "concurrency": invocation.concurrency,
            "signing_files": [KEY_FILE],
        },
    }
    return "\n".join(_write_section(header, keys) for header, keys in sections.items())


def _write_section(header: str, keys: dict[str, object]) -> str:
    # TOML reads these values as JSON writes them.
    lines = [
        f"{key} = {json.dumps(value, ensure_ascii=False)}" for key, value in keys.items() if value is not None
    ]
    return "\n".join([header, *lines, ""])
