"""The settings of the programs that use Django."""

import os

from psycopg.conninfo import conninfo_to_dict

_options = conninfo_to_dict(os.environ["DATABASE_URL"])
_server = {name.upper(): _options.pop(name) for name in ("host", "port", "user")}
_name = _options.pop("dbname")

DATABASES = {
    "default": {"ENGINE": "django.db.backends.postgresql", "NAME": _name, "OPTIONS": _options, **_server}
}
INSTALLED_APPS = ["consign_outbox.django"]
CONSIGN_SCHEMA = "consign"
CONSIGN_WORKER = {"concurrency": 8}
