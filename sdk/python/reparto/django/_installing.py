"""Decides where and when `migrate` installs the outbox."""

import importlib
import logging
import pkgutil
import re
from collections.abc import Iterator
from typing import Any

from django.apps import apps
from django.db import DatabaseError, connections, transaction
from django.db.migrations.loader import MigrationLoader

from .._client.outbox import outbox_schema
from ._configured import Configured
from ._framework import task_backends

log = logging.getLogger("reparto")


def databases() -> set[str]:
    """Return the aliases of the databases that have an outbox."""
    outboxes = [each._outbox for each in task_backends.all() if isinstance(each, Configured)]
    return {outbox.database for outbox in outboxes if outbox}


def install_missing(*, using: str, **_: object) -> None:
    """Install the outbox before all migrations, since any of them may enqueue a task."""
    if using not in databases():
        return
    try:
        with transaction.atomic(using), connections[using].cursor() as cursor:
            cursor.execute("SELECT to_regnamespace('reparto_outbox')")
            if cursor.fetchone()[0] is None:
                cursor.execute(outbox_schema())
    except DatabaseError as error:  # another role may install it, and this one fake the migration
        log.warning("can't install the outbox before the migrations: %s", error)


def is_installed(database: str) -> bool:
    """Report whether the outbox has this version or a later one. Another role may own it."""
    wanted = int(re.findall(r"Installs version (\d+)", outbox_schema())[0])
    with connections[database].cursor() as cursor:
        cursor.execute("SELECT to_regprocedure('reparto_outbox.schema_version()')")
        if cursor.fetchone()[0] is None:
            return False
        cursor.execute("SELECT reparto_outbox.schema_version()")
        return int(cursor.fetchone()[0]) >= wanted


def is_depended_on() -> bool:
    """Report whether a migration of the project depends on one of the outbox."""
    dependencies = (each for migration in _other_migrations() for each in migration.dependencies)
    return any(app == "reparto" for app, _ in dependencies)


def _other_migrations() -> Iterator[Any]:
    """Django's loader can't list them, since it is loading those of the outbox at this moment."""
    for app in apps.get_app_configs():
        name, _ = MigrationLoader.migrations_module(app.label)
        if not name or app.label == "reparto":
            continue
        try:
            package = importlib.import_module(name)
        except ModuleNotFoundError:
            continue
        for each in pkgutil.iter_modules(getattr(package, "__path__", ())):
            if not each.ispkg and each.name[0] not in "_~":
                module = importlib.import_module(f"{name}.{each.name}")
                if hasattr(module, "Migration"):
                    yield module.Migration
