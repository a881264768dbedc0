import os
from urllib.parse import unquote, urlsplit

url = urlsplit(os.environ["DATABASE_URL"])
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "HOST": url.hostname,
        "PORT": url.port,
        "USER": url.username,
        "PASSWORD": unquote(url.password or ""),
        "NAME": url.path[1:],
    }
}
INSTALLED_APPS = ["django_shop"]
ROOT_URLCONF = "django_shop.urls"
ALLOWED_HOSTS = ["127.0.0.1"]
