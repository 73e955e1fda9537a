"""What `manage.py check` reports. It connects to nothing."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from django.apps import apps
from django.conf import settings
from django.core import checks
from django.db import connections
from django.utils.module_loading import import_string

from .. import _keywords
from .._client.sync import SyncClient
from .._transport.address import _SCHEMES
from . import _functions, _offers, _schedules, _sharing, _worker
from ._configured import Configured
from ._framework import InvalidTaskBackend
from ._functions import Catalog, NameClash

_MOST_NAMED = 5  # tasks in one message


def problems(backend: Configured) -> Iterator[checks.CheckMessage]:
    where = f"TASKS[{backend.alias!r}]"
    if not apps.is_installed("reparto.django"):
        message = 'there is no command reparto_worker: add "reparto.django" to INSTALLED_APPS'
        yield checks.Warning(message, obj=where, id="reparto.W001")
    for id, check in _CHECKS.items():
        try:
            check(backend)
        except InvalidTaskBackend as error:
            yield checks.Error(str(error), obj=where, id="reparto.E001")
            return
        except OSError as error:  # secrets are often absent while an image is built
            yield checks.Warning(str(error), obj=where, id="reparto.W002")
        except (TypeError, ValueError, ImportError) as error:
            yield checks.Error(str(error), obj=where, id=id)
    # Projects that work get the messages below too, so they must pass --fail-level WARNING.
    yield from _unserved(backend, where)
    if paths := _sharing.outside_tasks_modules(backend.config):
        names = ", ".join(paths[:_MOST_NAMED]) + (" and others" if paths[_MOST_NAMED:] else "")
        message = f"these tasks share the function, limits and metrics of their queue: {names}"
        hint = f"To give a task its own function, {_sharing.MOVE_OR_NAME}."
        yield checks.Info(message, hint=hint, obj=where, id="reparto.W007")


def _unserved(backend: Configured, where: str) -> Iterator[checks.CheckMessage]:
    """Say why no worker might run a task that `enqueue` accepts."""
    if not backend.queues:
        message = (
            "QUEUES is empty, so enqueue accepts any queue, but a worker finds only those whose "
            "tasks it may see: with --auth, give it the right observe, or list all queues"
        )
        yield checks.Info(message, obj=where, id="reparto.W004")
    try:
        offers = _offers.of_queues(backend, _functions.discover(backend.config))
    except NameClash as error:
        yield checks.Error(str(error), obj=where, id="reparto.E006")
    except Exception as error:  # the machine of a web server may lack what only workers import
        message = f"a worker can't start here: {type(error).__name__}: {error}"
        yield checks.Info(message, obj=where, id="reparto.W005")
    else:
        if excess := offers.excess():
            message = f"no worker serves all queues: {excess}"
            yield checks.Info(message, obj=where, id="reparto.W006")


def _entry(backend: Configured) -> None:
    entry = settings.TASKS.get(backend.alias, {})
    _keywords.check(entry, ["BACKEND", "QUEUES", "OPTIONS"])
    if isinstance(entry.get("QUEUES"), str):
        raise TypeError(f"invalid QUEUES {entry['QUEUES']!r}: give a list of names")
    _offers.of_queues(backend, Catalog())


def _client_and_worker(backend: Configured) -> None:
    config = backend.config
    scheme, is_url, _ = config.address.partition("://")
    if is_url and scheme.lower() not in (*_SCHEMES, "dns", "unix"):  # such as a broker's URL
        raise ValueError(f"invalid address {scheme}://...: give the balancer's, as HOST:9090")
    SyncClient(config.address, **config.access).close()
    _worker.without_handlers(config, {})
    if config.configure_worker and not callable(import_string(config.configure_worker)):
        raise TypeError(f"invalid configure_worker {config.configure_worker!r}: name a function")


def _outbox(backend: Configured) -> None:
    if not backend._outbox:
        return
    if (alias := backend._outbox.database) not in connections:
        raise ValueError(f"invalid outbox {alias!r}: give an alias from DATABASES")
    if connections[alias].vendor != "postgresql":
        raise ValueError(f"invalid outbox {alias!r}: that database is not PostgreSQL")


_CHECKS: dict[str, Callable[[Configured], object]] = {
    "reparto.E002": _entry,
    "reparto.E003": _client_and_worker,
    "reparto.E004": _outbox,
    "reparto.E005": lambda backend: _schedules.definitions(backend.config),
}
