"""Makes the Worker for a backend's tasks."""

from __future__ import annotations

import asyncio
import contextlib
import copy
import dataclasses
import logging
import sys
from collections.abc import Callable
from typing import Any

from django.core.cache import caches
from django.db import Error, connections, reset_queries
from django.utils.module_loading import import_string

from .._client import environment as _environment
from .._processes import limits
from .._worker.context import Context
from .._worker.handler import Handler
from .._worker.hooks import PlainNext
from .._worker.source import Source
from .._worker.worker import Worker
from . import _any_queue, _functions, _offers, _pools, _transactions
from ._attempt import Attempts, is_no_repeat
from ._children import Start
from ._config import Config
from ._configured import Configured
from ._framework import task_backends
from ._offers import Offers

#: Each slot may hold a connection to each database.
_SLOTS = 8


def for_command(start: Start) -> tuple[Worker, Offers]:
    """Raise TypeError or ValueError for invalid settings or flags."""
    backend = task_backends[start.alias]
    worker = without_handlers(backend.config, start.flags)
    worker._settings = dataclasses.replace(worker._settings, source=Source(__name__, "in_child"))
    logging.getLogger("reparto").addFilter(is_no_repeat)
    worker.middleware(_like_a_request)
    catalog = _functions.discover(backend.config)
    offers = _offers.of_queues(backend, catalog, start.queues)
    if excess := offers.excess():
        raise ValueError(excess)
    in_threads = not worker._settings.limits
    attempts = Attempts(backend, catalog, start.flags["id"], in_threads=in_threads)
    offers = equip(worker, backend, offers, attempts, attempts.run)
    _report_lost_attempts(worker, attempts)
    if serves_any_queue(start):
        _any_queue.accept(worker, backend.config)
    if "sentry_sdk" in sys.modules and hasattr(sys.modules["sentry_sdk"], "isolation_scope"):
        from .. import sentry

        sentry.install(worker)
    _close_connections()  # those that imports and checks have opened
    if in_threads:
        _pools.fit(worker._settings.slots)
    return worker, offers


def _report_lost_attempts(worker: Worker, attempts: Attempts) -> None:
    async def report(ctx: Context, error: BaseException) -> None:
        handler = worker._handlers.get(ctx.function)
        is_of_django = handler is not None and handler.policy is attempts.policy
        if is_of_django:  # the ORM refuses to run on the event loop
            await asyncio.to_thread(_like_a_request, ctx, error, attempts.report_lost)

    worker._settings.hooks.on_lost.append(report)


def serves_any_queue(start: Start) -> bool:
    return not start.queues and not task_backends[start.alias].queues


def in_child() -> Worker:
    start = Start.of_parent()
    start.repeat()
    return for_command(start)[0]


def without_handlers(config: Config, flags: dict[str, Any]) -> Worker:
    access: dict[str, Any] = dict(config.access)
    access.pop("connect_timeout", None)
    access["client_middleware"] = access.pop("middleware", ())
    options = {**access, **_from_environment(), **config.worker}
    if "processes" in flags or "processes" in options:
        options.pop("slots", None)
    if not (options := options | flags).get("processes"):
        options.setdefault("slots", _SLOTS)
    return Worker(config.address, **options)


def warn_of_overrides(config: Config, flags: dict[str, Any]) -> None:
    """Log each of the command's flags that hides a different value."""
    sources = {"REPARTO_SLOTS": _from_environment(), "the setting TASKS": config.worker}
    for name in "slots", "processes", "max_tasks", "max_memory":
        for source, values in sources.items():
            if name in flags and name in values and not _is_same(name, flags[name], values[name]):
                message = "--%s overrides a different value in %s: remove one of the two"
                logging.getLogger("reparto").warning(message, name.replace("_", "-"), source)


def _is_same(name: str, one: Any, other: Any) -> bool:
    if name != "max_memory":
        return bool(one == other)
    try:
        return limits.checked(1, None, one) == limits.checked(1, None, other)
    except (TypeError, ValueError):
        return False


def _from_environment() -> dict[str, Any]:
    """Return the settings that the chart passes to each worker."""
    slots, drain = _environment._text("SLOTS"), _environment._text("DRAIN_TIMEOUT")
    found = {
        "all_addresses": _environment._flag("ALL_ADDRESSES"),
        "slots": int(slots) if slots and slots.isdecimal() else slots,
        "drain_timeout": drain,
    }
    return {name: value for name, value in found.items() if value}


def equip(
    worker: Worker,
    backend: Configured,
    offers: Offers,
    attempts: Attempts,
    run: Callable[[Context, bytes], Any],
) -> Offers:
    """Add the handlers. Return the offers without earlier names that the project uses itself."""
    handler = Handler(run, policy=attempts.policy)
    exclusive = copy.copy(handler)  # it has the same pool_owner, so all tasks share their threads
    exclusive.exclusive = True
    worker.middleware(attempts.finish)
    worker.middleware(_transactions.watch)
    for function in offers.current:
        worker._add(function, exclusive if attempts.is_exclusive(function) else handler)
    if backend.config.configure_worker:
        worker.middleware(_transactions.watch_async)
        import_string(backend.config.configure_worker)(worker)
    earlier = [function for function in offers.earlier if function not in worker._handlers]
    for function in earlier:
        worker._add(function, exclusive if attempts.is_exclusive(function) else handler)
    return Offers(offers.current, earlier)


def _like_a_request(ctx: Context, payload: object, call_next: PlainNext) -> Any:
    reset_queries()
    for alias in caches:  # context variables would share those of the import between threads
        with contextlib.suppress(AttributeError):
            del caches[alias]
    try:
        return call_next(ctx, payload)
    finally:
        _close_connections()
        caches.close_all()


def _close_connections() -> None:
    """Ignore CONN_MAX_AGE: an idle slot would keep its connection for any time."""
    for connection in connections.all(initialized_only=True):
        with contextlib.suppress(Error):
            connection.close()
        if connection.in_atomic_block:  # Django would refuse all later queries of this thread
            del connections[connection.alias]
