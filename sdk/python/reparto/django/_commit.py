"""Defers an action until the caller's transactions have committed."""

import functools
from collections.abc import Callable

from django.db import connections, transaction


def open_transactions() -> list[str]:
    """Return the databases for which this thread is within `transaction.atomic`."""
    return [each.alias for each in connections.all(initialized_only=True) if each.in_atomic_block]


def after(databases: list[str], action: Callable[[], object]) -> None:
    """Call `action` at the last of their commits, and never if one of them rolls back."""
    uncommitted = set(databases)

    def committed(database: str) -> None:
        uncommitted.discard(database)
        if not uncommitted:
            action()

    for database in databases:
        transaction.on_commit(functools.partial(committed, database), database)
