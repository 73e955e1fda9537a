"""Defers an action until the caller's transactions have committed."""

from __future__ import annotations

import itertools
import logging
import weakref
from collections.abc import Callable

from django.db import connections, transaction

from .._errors import NoVerdict, TaskFateUnknown

log = logging.getLogger("reparto")

_numbers = itertools.count()

#: For each connection, the hooks that have not run, in their order. Only Django keeps a hook
#: alive, so a rollback removes it here too.
_pending: weakref.WeakKeyDictionary[object, weakref.WeakValueDictionary[int, _Hook]]
_pending = weakref.WeakKeyDictionary()


def open_transactions() -> list[str]:
    """Return the databases for which this thread is within `transaction.atomic`."""
    return [each.alias for each in connections.all(initialized_only=True) if each.in_atomic_block]


def after(databases: list[str], action: Callable[[set[str]], object], label: str) -> None:
    """Call `action` at the last of their commits, and never if one of them rolls back.

    The commit raises the first error of its actions. `label` names the action's task in the log.
    The actions of a commit share their argument, for the IDs of the tasks that were not stored.
    """
    uncommitted = set(databases)

    def committed(database: str, unsent: set[str]) -> None:
        uncommitted.discard(database)
        if not uncommitted:
            action(unsent)

    for database in databases:
        transaction.on_commit(_Hook(database, committed, label).run, database)


class _Hook:
    """Django skips all hooks after one that raises, so each leaves its errors to the next."""

    def __init__(
        self, database: str, committed: Callable[[str, set[str]], None], label: str
    ) -> None:
        self._database, self._committed, self._label = database, committed, label
        self._errors: list[Exception] = []  # of this commit so far
        self._unsent: set[str] = set()  # likewise
        self._number = next(_numbers)
        self._peers = _pending.setdefault(connections[database], weakref.WeakValueDictionary())
        self._peers[self._number] = self

    def run(self) -> None:
        self._peers.pop(self._number, None)
        try:
            self._committed(self._database, self._unsent)
        except Exception as error:
            self._errors.append(error)
            if _shows_outage(self._errors):
                raise  # each further task would wait as long, in vain
            log.exception("enqueuing %s has failed after its commit", self._label)
        if not self._errors:
            return
        later = (hook for number, hook in self._peers.items() if number > self._number)
        successor = next(later, None)
        if successor is None:
            raise self._errors[0]
        successor._errors, successor._unsent = self._errors, self._unsent


def _shows_outage(errors: list[Exception]) -> bool:
    """One call without an answer shows none: its task may have been too large to send in time."""
    last = errors[-1]
    if isinstance(last, TaskFateUnknown):
        return any(isinstance(each, TaskFateUnknown) for each in errors[:-1])
    return isinstance(last, NoVerdict) and last.reason == "NO_CONNECTION"
