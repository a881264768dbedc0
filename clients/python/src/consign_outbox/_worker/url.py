"""Writes the URL with which consign reaches the database of the application's connection.

A setting that affects the server's identity or the encryption is translated, or else refused. The URL
states the connection's TLS mode, or consign would verify a public host that the application does not.
"""

import os
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NoReturn
from urllib.parse import quote, urlencode

from .options import INVALID_USAGE, WorkerError

Parameters = Mapping[str, Any]

_SECURITY = re.compile("ssl|tls|gss|auth|require|oauth|passfile|service|read_default|option_|dsn|sock")
_LIBPQ_KEPT = ("sslmode", "sslrootcert", "sslcert", "sslkey", "options", "connect_timeout")
# With these values, a parameter of libpq asks for nothing that consign lacks. psycopg2 also lists defaults.
_LIBPQ_HARMLESS = {
    "gssdelegation": ("0",),
    "gssencmode": ("disable", "prefer"),
    "ssl_min_protocol_version": ("TLSv1.2",),
    "sslcertmode": ("allow",),
    "sslcompression": ("0",),
    "sslnegotiation": ("postgres",),
    "sslsni": ("1",),
}
# libpq has already merged these files into the other parameters.
_LIBPQ_RESOLVED = ("passfile", "service", "servicefile")
# From the weakest to the strictest.
_MYSQL_MODES = ("disabled", "preferred", "required", "verify_ca", "verify_identity")
_PORTS = {"postgres": 5432, "mysql": 3306}


def refuse(reason: str) -> NoReturn:
    raise WorkerError(
        f"cannot derive the database's URL for consign, because {reason}: "
        "pass the URL in the worker's option database_url",
        INVALID_USAGE,
    )


def is_libpq(connection: object) -> bool:
    return hasattr(getattr(connection, "info", None), "backend_pid")


def libpq_url(connection: Any, configured: Parameters, role: str | None = None) -> str:
    """Asks an open connection of psycopg 2 or 3, which also knows the settings from variables and files.

    That connection shows only the server that it has chosen, so `configured` has the application's settings.
    """
    info = connection.info
    given = info.get_parameters() if hasattr(info, "get_parameters") else info.dsn_parameters
    given = {name: value for name, value in given.items() if value}
    hosts = f"{given.get('host')}{configured.get('host')}"
    if "," in hosts or given.get("target_session_attrs", "any") != "any":
        refuse("the connection chooses among several servers")
    if configured.get("hostaddr"):
        refuse("the connection has the parameter hostaddr")

    query = {"sslmode": "prefer"} | {name: given.pop(name) for name in _LIBPQ_KEPT if name in given}
    if role:
        escaped = re.sub(r"([\\\s])", r"\\\1", role)
        query["options"] = f"{query.get('options', '')} -c role={escaped}".lstrip()
    if given.pop("channel_binding", None) == "require":
        query["channel_binding"] = "require"
    for name, value in given.items():
        is_harmless = name in _LIBPQ_RESOLVED or value in _LIBPQ_HARMLESS.get(name, ())
        if _SECURITY.search(name) and not is_harmless:
            refuse(f"consign does not support the parameter {name}")

    _add_default_authority(query)
    return _write("postgres", info.host, info.port, info.user, info.password, info.dbname, query)


def postgres_url(parameters: Parameters, database: str, user: str) -> str:
    """Translates the arguments of asyncpg's or pg8000's `connect`."""
    given = {name: value for name, value in parameters.items() if value is not None}
    query = {"sslmode": os.environ.get("PGSSLMODE") or "prefer"}
    if isinstance(given.get("ssl"), bool | str):
        mode = given.pop("ssl")
        query["sslmode"] = {True: "verify-full", False: "disable"}.get(mode, mode)
        _add_default_authority(query)
    _refuse_unknown(given)

    if not isinstance(given.get("host"), str) or "target_session_attrs" in given:
        refuse("the connection does not name exactly one server")
    return _write("postgres", given["host"], given.get("port"), user, given.get("password"), database, query)


def mysql_url(parameters: Parameters, database: str) -> str:
    """Translates the arguments of `connect` in mysqlclient, PyMySQL, aiomysql and their like."""
    given = {name: value for name, value in parameters.items() if value not in (None, "")}
    query = _take_mysql_tls(given)
    if socket := given.pop("unix_socket", None):
        query["socket"] = socket
    _refuse_unknown(given)

    if not given.get("user") or not (socket or given.get("host")):
        refuse("the connection does not name its server and its user")
    host, password = given.get("host", "localhost"), given.get("password", given.get("passwd"))
    return _write("mysql", host, given.get("port"), given["user"], password, database, query)


def with_database(url: str, database: str) -> str:
    return re.sub(r"^([^/]*//[^/?]*)[^?]*", lambda found: f"{found[1]}/{quote(database, safe='')}", url)


def _take_mysql_tls(given: dict[str, Any]) -> dict[str, Any]:
    """Removes the known TLS arguments, and returns consign's parameters for them."""

    def take_switch(name: str) -> bool:
        return str(given.pop(name, False)).lower() not in ("false", "0", "no", "none")

    modes = {str(given.pop("ssl_mode")).lower()} if "ssl_mode" in given else set()
    if isinstance(given.get("ssl"), dict):
        settings = given.pop("ssl")
        given |= {f"ssl_{name}": value for name, value in settings.items() if name != "check_hostname"}
        if settings.get("ca") and not modes:
            modes.add("verify_identity" if settings.get("check_hostname", True) else "verify_ca")
        elif settings and not modes:  # even without files, this argument turns TLS on
            modes.add("required")

    switches = {
        "ssl_disabled": "disabled",
        "ssl_verify_cert": "verify_ca",
        "ssl_verify_identity": "verify_identity",
    }
    modes |= {mode for name, mode in switches.items() if take_switch(name)}
    if not modes <= set(_MYSQL_MODES):
        refuse("consign does not know the connection's ssl_mode")

    query = {name: given.pop(name) for name in ("ssl_ca", "ssl_cert", "ssl_key") if name in given}
    if not modes and "ssl_ca" not in query:  # with an authority, consign verifies the server
        modes.add("required" if query else "preferred")
    return query | ({"ssl-mode": max(modes, key=_MYSQL_MODES.index)} if modes else {})


def _refuse_unknown(parameters: Parameters) -> None:
    for name in parameters:
        if _SECURITY.search(name):
            refuse(f"consign cannot use the connection's argument {name}")


def _add_default_authority(query: dict[str, Any]) -> None:
    """libpq and asyncpg verify the server against this file if it exists, and consign does not read it."""
    if query.get("sslmode") in ("require", "verify-ca", "verify-full") and "sslrootcert" not in query:
        authority = Path("~/.postgresql/root.crt").expanduser()
        if authority.is_file():
            query["sslrootcert"] = authority


def _write(
    scheme: str, host: str, port: Any, user: str, password: object, database: str, query: Parameters
) -> str:
    if not isinstance(password, str | bytes | None):
        refuse("the password is not a string")
    port = port or _PORTS[scheme]
    if host.startswith("/"):
        host, query = "localhost", {"host": host, **query}

    account = quote(user, safe="") + (f":{quote(password, safe='')}" if password else "")
    address = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    url = f"{scheme}://{account}@{address}/{quote(database, safe='')}"
    return f"{url}?{urlencode(query, quote_via=quote)}" if query else url
