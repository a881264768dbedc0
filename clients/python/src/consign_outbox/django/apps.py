import sys
from typing import Any

from django.apps import AppConfig
from django.db import connections
from django.db.migrations.loader import MigrationLoader
from django.db.models.signals import post_migrate, pre_migrate

from ._tables import create_order_indexes, create_tables, empty_tables


class ConsignConfig(AppConfig):
    name = "consign_outbox.django"
    label = "consign_outbox"

    def ready(self) -> None:
        pre_migrate.connect(self._create_without_migrations, sender=self)
        post_migrate.connect(self._empty_after_test, sender=self)

    def _create_without_migrations(self, using: str, **_: Any) -> None:
        """Test suites often turn migrations off, and Django then creates only the tables of models."""
        if MigrationLoader.migrations_module(self.label)[0] is None:
            create_tables(connections[using])
            create_order_indexes(connections[using])

    def _empty_after_test(self, using: str, **arguments: Any) -> None:
        """TransactionTestCase ends with `flush`, which empties only the tables of models.

        `flush` sends this signal without a plan, but so does other code. So it counts only in a test run.
        """
        if "plan" not in arguments and _is_test_run():
            empty_tables(connections[using])


def _is_test_run() -> bool:
    """Every test runner calls `setup_test_environment`, which sets this attribute."""
    return hasattr(getattr(sys.modules.get("django.test.utils"), "_TestState", None), "saved_data")
