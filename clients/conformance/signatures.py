"""Signs a push as consign does."""

import base64
import hmac
from collections.abc import Mapping
from datetime import UTC, datetime

from standardwebhooks.webhooks import Webhook


def sign_push(
    secret: str, key: str, body: str, headers: Mapping[str, str], sent: datetime | None = None
) -> dict[str, str]:
    """Returns the headers with both signatures. The official library makes that of Standard Webhooks."""
    sent = sent or datetime.now(UTC)
    timestamp = str(int(sent.timestamp()))
    covered = (headers.get(name, "") for name in ("Consign-Event-Type", "Consign-Headers"))
    content = "\n".join(["consign", key, timestamp, *covered]).encode()
    digest = hmac.digest(base64.b64decode(secret.removeprefix("whsec_")), content, "sha256")
    return {
        **headers,
        "webhook-id": key,
        "webhook-timestamp": timestamp,
        "webhook-signature": Webhook(secret).sign(key, sent, body),
        "Consign-Signature": f"v1,{base64.b64encode(digest).decode()}",
    }
