"""Business keys and fingerprints, as consign computes them. clients/conformance/vectors.json has examples."""

import hashlib
import json
import re
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from ._result import Reject

KEY_CHARACTERS_MAX = 128
DEPTH_MAX = 128
_CONTENT_DIGITS = 48
_KEY_HASH_DIGITS = 12
_OUTBOX_DIGITS = 15
# Starts the default fingerprint of consign's own consumers, which also covers the type.
_OTHER_KIND = "content:"
_TYPED_DIGITS = 15
_STORED_TYPED = re.compile(rf"(?:^{_OTHER_KIND}|#)(.{{{_TYPED_DIGITS}}})")
DIGITS_MAX = 1000

_NAME = r"[A-Za-z_][A-Za-z0-9_]*"
_TEMPLATE = re.compile(rf"[^{{}}]*\{{{_NAME}\}}([^{{}}]+\{{{_NAME}\}})*[^{{}}]*")
_POINTER = re.compile(r"(/([^/~]|~[01])*)*")
_BUILT_IN = frozenset({"event_id", "event_type"})
_ABSENT = object()
_ESCAPED = re.compile(r'["\\\x00-\x1f]')


class _Number(str):
    """A JSON number in its shortest exact form, without an exponent."""


class Identified(NamedTuple):
    key: str
    fingerprint: str | None
    # The fingerprint lists names, and the payload has none of them.
    lacks_names: bool = False
    # A hash of the payload and the type, if the key has the event's id, which two producers can share.
    typed: str | None = None


class Identity:
    """The rule that gives a message its business key and its fingerprint."""

    def __init__(self, key: str, fingerprint: Sequence[str] | None, bind: Mapping[str, str]) -> None:
        if not _TEMPLATE.fullmatch(key):
            raise ValueError(f"invalid key {key!r}: use at least one {{name}}, and text between any two")
        if isinstance(fingerprint, str) or "event_id" in (fingerprint or ()):
            raise ValueError("invalid fingerprint: pass a list of payload fields, without event_id")
        for name, pointer in bind.items():
            if not _POINTER.fullmatch(pointer):
                raise ValueError(f"invalid binding {name!r}: write a JSON pointer, such as /order/id")
        self._parts = re.split(r"[{}]", key)  # text and names alternate
        self._fingerprint = fingerprint
        self._names_event = not _BUILT_IN.isdisjoint(self._parts[1::2])
        self._has_event_id = "{event_id}" in key
        self._bind = bind

    def hash_key(self) -> str:
        """The hash changes with the key or the source of a value, but not with a binding's name."""
        parts = self._parts.copy()
        parts[1::2] = [
            name if name in _BUILT_IN else self._bind.get(name, f"/{name}") for name in parts[1::2]
        ]
        return hashlib.sha256("\n".join(parts).encode()).hexdigest()[:_KEY_HASH_DIGITS]

    def collides_with(self, other: "Identity") -> bool:
        """Returns whether messages of two types get the same key from equal values, under whatever names."""
        return self._parts[::2] == other._parts[::2] and not (self._names_event or other._names_event)

    def of(self, message_id: str | None, event_type: str, body: bytes) -> Identified:
        """Returns the business key and the fingerprint, or raises `Reject`."""
        try:
            payload = _parse(body.decode())
            content = _canonical(payload).encode()
        except (ValueError, RecursionError) as error:
            raise Reject("the payload is not valid JSON in UTF-8") from error

        def value(name: str) -> object:
            built_in = {"event_id": message_id, "event_type": event_type}
            return built_in[name] if name in built_in else _find(payload, self._bind.get(name, f"/{name}"))

        key = self._render([value(name) for name in self._parts[1::2]])
        if self._fingerprint is None:
            fingerprint = hashlib.sha256(content).hexdigest()
            typed = _hash_with_type(fingerprint, event_type) if self._has_event_id else None
            return Identified(key, fingerprint, typed=typed)
        if not self._fingerprint:
            return Identified(key, None)
        values = {name: value(name) for name in self._fingerprint}
        content = _canonical(values, depth=-1).encode()
        fields = [each for name, each in values.items() if name not in _BUILT_IN]
        lacks_names = bool(fields) and all(each is _ABSENT for each in fields)
        return Identified(key, hashlib.sha256(content).hexdigest(), lacks_names)

    def _render(self, values: list[object]) -> str:
        key = self._parts[0]
        for index, value in enumerate(values):
            name, suffix = self._parts[2 * index + 1 : 2 * index + 3]
            text = _canonical(value) if isinstance(value, bool) else value
            if not isinstance(text, str) or not text or "\0" in text:
                raise Reject(f"the key needs {name} as a number, a boolean or a non-empty string without NUL")
            if index + 1 < len(values) and (text + suffix).find(suffix) != len(text):
                raise Reject(
                    f"{name} contains {suffix!r}, which follows it in the key: use another separator"
                )
            key += text + suffix
        if len(key) > KEY_CHARACTERS_MAX:
            raise Reject(f"the key has {len(key)} characters, but the limit is {KEY_CHARACTERS_MAX}")
        return key


def with_outbox(fingerprint: str | None, outbox: str | None) -> str | None:
    """Ends the fingerprint with a hash of the outbox's name, because two tenants can have the same key."""
    if not outbox:
        return fingerprint
    digest = hashlib.sha256(outbox.encode(errors="replace")).hexdigest()
    return f"{(fingerprint or '')[:_CONTENT_DIGITS]}@{digest[:_OUTBOX_DIGITS]}"


def _hash_with_type(fingerprint: str, event_type: str) -> str:
    """Returns the first digits of the default fingerprint of consign's own consumers."""
    digest = hashlib.sha256(f"fingerprint={fingerprint}{event_type}".encode(errors="replace")).hexdigest()
    return digest[len(_OTHER_KIND) :][:_TYPED_DIGITS]


def with_type(fingerprint: str | None, typed: str | None) -> str | None:
    """Returns what a marker stores. The column has room for the hash of either the outbox or the type."""
    if not fingerprint or not typed or "@" in fingerprint:
        return fingerprint
    return f"{fingerprint[:_CONTENT_DIGITS]}#{typed}"


def is_same_operation(fingerprint: str | None, typed: str | None, stored: str | None) -> bool:
    """Compares each of the type, the content and the outbox that both sides know."""
    if typed and (found := _STORED_TYPED.search(stored or "")) and found[1] != typed:
        return False

    content, _, outbox = (fingerprint or "").partition("@")
    stored_content, _, stored_outbox = (stored or "").partition("@")
    is_comparable = content and stored_content and not stored_content.startswith(_OTHER_KIND)
    has_same_content = not is_comparable or content[:_CONTENT_DIGITS] == stored_content[:_CONTENT_DIGITS]
    return has_same_content and (not outbox or stored_outbox in ("", outbox))


def fingerprint_of(text: str) -> str:
    return hashlib.sha256(_canonical(_parse(text), depth=-1).encode()).hexdigest()


def _find(value: object, pointer: str) -> object:
    for token in pointer.split("/")[1:]:
        if isinstance(value, list):
            value = {str(index): item for index, item in enumerate(value)}
        name = token.replace("~1", "/").replace("~0", "~")
        value = value.get(name, _ABSENT) if isinstance(value, dict) else _ABSENT
    return value


def _number(token: str) -> _Number:
    if not token[-1].isdigit():
        raise ValueError("NaN and Infinity are not JSON")
    mantissa, _, exponent = token.lower().partition("e")
    whole, _, fraction = mantissa.lstrip("-").partition(".")
    digits = (whole + fraction).strip("0")
    if not digits:
        return _Number("0")
    shift = int(exponent or 0) + len(whole) - len((whole + fraction).rstrip("0"))
    if abs(shift) + len(digits) > DIGITS_MAX:
        raise Reject(f"the payload has a number with more than {DIGITS_MAX} digits")
    sign = "-" if token.startswith("-") else ""
    if shift >= 0:
        return _Number(sign + digits + "0" * shift)
    padded = digits.rjust(1 - shift, "0")
    return _Number(f"{sign}{padded[:shift]}.{padded[shift:]}")


# `json.loads` would build this decoder for each call.
_parse = json.JSONDecoder(parse_int=_number, parse_float=_number, parse_constant=_number).decode


def _canonical(value: object, depth: int = 0) -> str:
    if depth > DEPTH_MAX:
        raise Reject(f"the payload is nested deeper than {DEPTH_MAX}")
    match value:
        case _Number():
            return value
        case str():
            return f'"{_ESCAPED.sub(_escape, value)}"'
        case list():
            return "[" + ",".join(_canonical(item, depth + 1) for item in value) + "]"
        case dict():
            entries = (f"{_canonical(name)}:{_canonical(value[name], depth + 1)}" for name in sorted(value))
            return "{" + ",".join(entries) + "}"
        case _:
            return json.dumps(None if value is _ABSENT else value)


def _escape(found: re.Match[str]) -> str:
    return f"\\{found[0]}" if found[0] in '"\\' else f"\\u{ord(found[0]):04x}"
