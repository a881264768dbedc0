import json
import os
from urllib.parse import unquote, urlsplit

url = urlsplit(os.environ["DATABASE_URL"])
if url.scheme == "mysql":
    import pymysql

    pymysql.install_as_MySQLdb()  # mysqlclient would have to be compiled

DATABASES = {
    "default": {
        "ENGINE": f"django.db.backends.{'mysql' if url.scheme == 'mysql' else 'postgresql'}",
        "HOST": url.hostname,
        "PORT": url.port,
        "USER": url.username,
        "PASSWORD": unquote(url.password or ""),
        "NAME": url.path[1:],
    },
    "local": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"},
}
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"

INSTALLED_APPS = ["bookshop", "consign_outbox.django"]
CONSIGN_WORKER = {"concurrency": 4, "timeout": 120}  # optional

globals().update(json.loads(os.environ["SETTINGS"]))
