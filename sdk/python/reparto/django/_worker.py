"""Makes the Worker for a backend's tasks."""

from __future__ import annotations

import contextlib
import dataclasses
import json
import logging
import os
import sys
from collections.abc import Callable, Sequence
from typing import Any

import django
from django.core.cache import caches
from django.db import Error, connections, reset_queries
from django.tasks import DEFAULT_TASK_QUEUE_NAME, Task, task_backends
from django.utils.module_loading import import_string

from .. import _environment
from .._context import Context
from .._handler import Handler
from .._hooks import PlainNext
from .._settings import random_id
from .._source import Source
from .._worker import Worker, check_function
from . import _functions
from ._attempt import Attempts, is_no_repeat
from ._config import Config
from ._configured import Configured

#: The most functions that a balancer accepts from one worker.
_MAX_FUNCTIONS = 256

#: Each slot may hold a connection to each database.
_SLOTS = 8

#: The variable that has the arguments of `for_command`, for child processes.
_ARGUMENTS = "_REPARTO_DJANGO_WORKER"


def for_command(alias: str, queues: Sequence[str], flags: dict[str, Any]) -> Worker:
    """Raise TypeError or ValueError for invalid settings or flags."""
    backend = task_backends[alias]
    flags = {"id": backend.config.worker.get("id") or random_id(), **flags}
    os.environ[_ARGUMENTS] = json.dumps([alias, queues, flags])
    worker = without_handlers(backend.config, flags)
    worker._settings = dataclasses.replace(worker._settings, source=Source(__name__, "in_child"))
    logging.getLogger("reparto").addFilter(is_no_repeat)
    worker.middleware(_like_a_request)
    tasks = _functions.discover(alias)
    attempts = Attempts(backend, tasks, flags["id"])
    equip(
        worker, backend, _fitting(backend, offers(backend, tasks, queues)), attempts, attempts.run
    )
    if "sentry_sdk" in sys.modules and hasattr(sys.modules["sentry_sdk"], "isolation_scope"):
        from .. import sentry

        sentry.install(worker)
    _close_connections()  # those that imports and checks have opened
    return worker


def in_child() -> Worker:
    django.setup()
    return for_command(*json.loads(os.environ[_ARGUMENTS]))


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


def _from_environment() -> dict[str, Any]:
    """Return the settings that the chart passes to each worker."""
    slots, drain = _environment._text("SLOTS"), _environment._text("DRAIN_TIMEOUT")
    found = {
        "all_addresses": _environment._flag("ALL_ADDRESSES"),
        "slots": int(slots) if slots and slots.isdecimal() else slots,
        "drain_timeout": drain,
    }
    return {name: value for name, value in found.items() if value}


def offers(backend: Configured, tasks: list[Task], queues: Sequence[str] = ()) -> list[str]:
    """Return the functions of some queues, or of all: first the shared ones."""
    if backend.queues and (unknown := set(queues) - backend.queues):
        raise ValueError(f"unknown queue {min(unknown)!r}: give one of {sorted(backend.queues)}")
    served = {*queues} or backend.queues
    served = served or {DEFAULT_TASK_QUEUE_NAME, *(task.queue_name for task in tasks)}
    shared = [_functions.of_queue(backend.config, queue) for queue in sorted(served)]
    for function in shared:
        check_function(function)
    return [*shared, *sorted({task.module_path for task in tasks if task.queue_name in served})]


def equip(
    worker: Worker,
    backend: Configured,
    functions: list[str],
    attempts: Attempts,
    run: Callable[[Context, bytes], Any],
) -> None:
    handler = Handler(run, policy=attempts.policy)  # one for all, so they share its threads
    for function in functions:
        worker._add(function, handler)
    if backend.config.configure_worker:
        import_string(backend.config.configure_worker)(worker)


def _fitting(backend: Configured, functions: list[str]) -> list[str]:
    if not backend.config.function_per_task:  # some may still have tasks from before
        return functions[: _MAX_FUNCTIONS - 32]  # the rest is for configure_worker
    if len(functions) > _MAX_FUNCTIONS:
        raise ValueError(
            f"these queues have {len(functions)} functions, and a worker may offer "
            f'{_MAX_FUNCTIONS}: select fewer with --queue, or set "function_per_task" to False'
        )
    return functions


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
