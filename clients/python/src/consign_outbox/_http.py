"""Receives the requests that consign pushes, which are signed as Standard Webhooks specifies.

That signature covers only the id, the time and the body. Consign-Signature covers the type and the headers.
"""

import base64
import hashlib
import hmac
import json
import math
import re
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping, MutableMapping
from http import HTTPStatus
from typing import Any, NamedTuple
from urllib.parse import quote, unquote
from wsgiref.types import StartResponse, WSGIEnvironment

from ._event import PAYLOAD_BYTES_MAX
from ._log import log
from ._result import Answer, Result

SECRET_BYTES_MIN = 24
CLOCK_SKEW_SECONDS_MAX = 300
CONTENT_TYPE = "text/plain; charset=utf-8"
OLD_SENDER = "the request has no Consign-Signature: upgrade consign to the version of this package"

AsgiMessage = MutableMapping[str, Any]
Handle = Callable[[str, str, bytes, Mapping[str, str]], Result]
AsyncHandle = Callable[[str, str, bytes, Mapping[str, str]], Awaitable[Result]]


class Reply(NamedTuple):
    status: HTTPStatus
    text: bytes
    retry_after: float | None = None
    answer: Answer | None = None
    key: str | None = None

    @property
    def headers(self) -> dict[str, str]:
        later = {} if self.retry_after is None else {"Retry-After": str(math.ceil(self.retry_after))}
        result = {} if self.answer is None else {"Consign-Result": self.answer.value}
        key = {} if self.key is None else {"Consign-Key": quote(self.key, safe="")}
        return {"Content-Type": CONTENT_TYPE, **later, **result, **key}


class Endpoint:
    def __init__(self, secret: str) -> None:
        secret = secret.strip()
        try:
            self._key = base64.b64decode(secret.removeprefix("whsec_"), validate=True)
        except ValueError:
            self._key = b""
        if not secret.startswith("whsec_") or len(self._key) < SECRET_BYTES_MIN:
            raise ValueError(f"the secret must be whsec_ and at least {SECRET_BYTES_MIN} bytes in base64")

    def refuse(self, method: str | None, headers: Mapping[str, str], body: bytes) -> Reply | None:
        """Returns the reply to a request that must not reach a handler."""
        if method != "POST":
            return Reply(HTTPStatus.METHOD_NOT_ALLOWED, b"use POST")
        if len(body) > PAYLOAD_BYTES_MAX:
            return Reply(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, b"the body is larger than 1 MiB")
        message_id, timestamp = headers.get("webhook-id", ""), headers.get("webhook-timestamp", "")
        content = f"{message_id}.{timestamp}.".encode() + body
        if not message_id or not self._is_signed(content, headers.get("webhook-signature", "")):
            return Reply(HTTPStatus.UNAUTHORIZED, b"the signature is missing or wrong")

        if "consign-signature" not in headers:
            log.warning("refused a push, because %s", OLD_SENDER)
            return Reply(HTTPStatus.UNAUTHORIZED, OLD_SENDER.encode())
        covered = (headers.get(name, "") for name in ("consign-event-type", "consign-headers"))
        content = "\n".join(["consign", message_id, timestamp, *covered]).encode()
        if not self._is_signed(content, headers["consign-signature"]):
            return Reply(HTTPStatus.UNAUTHORIZED, b"the signature of the type and the headers is wrong")

        if (
            not re.fullmatch("[0-9]{1,12}", timestamp)
            or abs(time.time() - int(timestamp)) > CLOCK_SKEW_SECONDS_MAX
        ):
            return Reply(HTTPStatus.UNAUTHORIZED, b"the timestamp is more than five minutes off")
        return None

    def _is_signed(self, content: bytes, signatures: str) -> bool:
        expected = b"v1," + base64.b64encode(hmac.digest(self._key, content, hashlib.sha256))
        return any(hmac.compare_digest(expected, each) for each in signatures.encode().split())

    def respond(
        self,
        handle: Handle,
        method: str | None,
        headers: Mapping[str, str],
        body: bytes,
    ) -> Reply:
        return self.refuse(method, headers, body) or _reply(handle(*_message(headers, body)))


def _message(headers: Mapping[str, str], body: bytes) -> tuple[str, str, bytes, Mapping[str, str]]:
    event_type = unquote(headers.get("consign-event-type", ""))
    # Idempotency-Key has the same value as webhook-id, but the signature does not cover it.
    return headers["webhook-id"], event_type, body, _event_headers(headers)


def _event_headers(headers: Mapping[str, str]) -> dict[str, str]:
    """Returns the event's own headers, which consign sends as a JSON object."""
    try:
        entries = json.loads(headers.get("consign-headers", "{}"))
    except (ValueError, RecursionError):
        return {}
    if not isinstance(entries, dict):
        return {}
    return {name.lower(): value for name, value in entries.items() if isinstance(value, str)}


def _reply(result: Result) -> Reply:
    if result.action == "ack":
        return Reply(HTTPStatus.NO_CONTENT, b"", None, result.answer or Answer(result.outcome), result.key)
    text = result.reason.encode(errors="replace")
    if result.action == "reject":
        answer = result.answer or Answer.REJECTED
        return Reply(HTTPStatus.UNPROCESSABLE_ENTITY, text, None, answer, result.key)

    # After an ordinary failure, consign chooses the wait.
    has_wait = result.answer in (Answer.RETRY, Answer.LATER, Answer.BUSY)
    retry_after = result.retry_after if has_wait else None
    answer = result.answer or Answer.ERROR
    return Reply(HTTPStatus.INTERNAL_SERVER_ERROR, text, retry_after, answer, result.key)


def read_body(read: Callable[[int], bytes], length: int = PAYLOAD_BYTES_MAX + 1) -> bytes:
    """Reads one byte more than the limit at most."""
    body = bytearray()
    while (missing := min(length, PAYLOAD_BYTES_MAX + 1) - len(body)) > 0 and (chunk := read(missing)):
        body += chunk
    return bytes(body)


class WsgiApp:
    def __init__(self, secret: str, handle: Handle) -> None:
        self._endpoint = Endpoint(secret)
        self._handle = handle

    def __call__(self, environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        headers = {k[5:].lower().replace("_", "-"): v for k, v in environ.items() if k.startswith("HTTP_")}
        if content_type := environ.get("CONTENT_TYPE"):
            headers["content-type"] = content_type
        length = environ.get("CONTENT_LENGTH") or ""
        if environ.get("wsgi.input_terminated"):
            body = read_body(environ["wsgi.input"].read)
        else:  # reading beyond the length would block
            body = read_body(
                environ["wsgi.input"].read, int(length) if re.fullmatch("[0-9]{1,18}", length) else 0
            )
        reply = self._endpoint.respond(self._handle, environ["REQUEST_METHOD"], headers, body)
        start_response(f"{reply.status.value} {reply.status.phrase}", list(reply.headers.items()))
        return [reply.text]


class AsgiApp:
    def __init__(self, secret: str, handle: AsyncHandle) -> None:
        self._endpoint = Endpoint(secret)
        self._handle = handle

    async def __call__(
        self,
        scope: AsgiMessage,
        receive: Callable[[], Awaitable[AsgiMessage]],
        send: Callable[[AsgiMessage], Awaitable[None]],
    ) -> None:
        if scope["type"] != "http":  # the specification's way to decline the lifespan protocol
            raise ValueError(f"the ASGI scope {scope['type']!r} is not supported")
        headers = {
            name.decode("latin-1").lower(): value.decode("latin-1") for name, value in scope["headers"]
        }
        chunks, has_more = bytearray(), True
        while has_more and len(chunks) <= PAYLOAD_BYTES_MAX:
            message = await receive()
            if message["type"] == "http.disconnect":
                return
            chunks += message.get("body", b"")
            has_more = message.get("more_body", False)
        body = bytes(chunks)
        refusal = self._endpoint.refuse(scope["method"], headers, body)
        reply = refusal or _reply(await self._handle(*_message(headers, body)))
        encoded = [(name.lower().encode(), value.encode()) for name, value in reply.headers.items()]
        await send({"type": "http.response.start", "status": reply.status.value, "headers": encoded})
        await send({"type": "http.response.body", "body": reply.text})
