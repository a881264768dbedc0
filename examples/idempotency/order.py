"""An idempotent API handler (docs/guides/idempotent-apis.md).

Arguments: host, port, database, user. Password: $MYSQL_PWD.
Reads one request per input line: caller, key, method, target, content type and body, separated by tabs.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
import sys
from decimal import Decimal

import pymysql
from pymysql.cursors import Cursor

INSERT_REQUEST = "INSERT INTO consign_idempotency (caller, token, fingerprint) VALUES (%s, %s, %s)"
SELECT_REQUEST = "SELECT fingerprint, status, body FROM consign_idempotency WHERE caller = %s AND token = %s"
STORE_RESPONSE = (
    "UPDATE consign_idempotency SET status = %s, headers = %s, body = %s WHERE caller = %s AND token = %s"
)


def stored(caller: str) -> bytes:
    name = caller.encode()
    return name if len(name) <= 64 else b"\xff" + hashlib.sha256(name).digest()


def once(db: pymysql.Connection[Cursor], caller: str, token: str, fingerprint: bytes) -> str:
    sql = db.cursor()
    key = (stored(caller), token)
    db.begin()
    try:
        try:
            sql.execute(INSERT_REQUEST, (*key, fingerprint))
        except pymysql.MySQLError as error:
            if error.args[0] not in (1062, 1205, 1213):
                raise
            db.rollback()
            sql.execute(SELECT_REQUEST, key)
            if (row := sql.fetchone()) is None:
                return "409"
            first, status, body = row
            if first != fingerprint:
                return "422"
            return "410" if status is None else f"{status} {body.decode()} replayed"
        sql.execute("INSERT INTO api_order (caller) VALUES (%s)", (caller,))
        body = f'{{"id":{sql.lastrowid}}}'
        sql.execute(STORE_RESPONSE, (201, "content-type: application/json\n", body, *key))
        db.commit()
        return f"201 {body}"
    finally:
        db.rollback()


def escape(character: re.Match[str]) -> str:
    return "\\" + (character[0] if character[0] >= " " else f"u{ord(character[0]):04x}")


def canonical(value: object) -> str:
    if isinstance(value, dict):
        return "{" + ",".join(f"{canonical(key)}:{canonical(value[key])}" for key in sorted(value)) + "}"
    if isinstance(value, list):
        return "[" + ",".join(map(canonical, value)) + "]"
    if isinstance(value, str):
        return '"' + re.sub(r'["\\\x00-\x1f]', escape, value) + '"'
    if not isinstance(value, Decimal):
        return json.dumps(value)
    sign, written, exponent = value.as_tuple()
    assert isinstance(exponent, int)  # JSON numbers are finite
    digits = "".join(map(str, written)).rstrip("0")
    exponent += len(written) - len(digits)
    short = f"{'-' * sign}{digits}e{exponent}"
    return "0" if not digits else short if len(digits) + abs(exponent) > 1000 else f"{Decimal(short):f}"


def fingerprint_of(method: str, target: str, content_type: str, body: str) -> bytes:
    if re.match(r"(application/|[^;]*\+)json *(;|$)", content_type, re.IGNORECASE):
        body = canonical(json.loads(body, parse_int=Decimal, parse_float=Decimal))
    return hashlib.sha256(f"{method}\n{target}\n{body}".encode()).digest()


def main() -> None:
    host, port, database, user = sys.argv[1:]
    db = pymysql.connect(
        host=host,
        port=int(port),
        database=database,
        user=user,
        password=os.environ.get("MYSQL_PWD", ""),
        init_command="SET SESSION wait_timeout = 60, innodb_lock_wait_timeout = 5",
    )
    for line in sys.stdin.buffer:
        caller, token, *request = line.decode().rstrip("\n").split("\t")
        print(once(db, caller, token, fingerprint_of(*request)))


if __name__ == "__main__":
    main()
