"""manage.py reparto_worker"""

import argparse
import logging
import os
import sys
from typing import Any

from django.conf import settings
from django.core import checks
from django.core.management.base import BaseCommand, CommandError
from django.db import connections

from ...._errors import WorkerError
from ...._worker import reload as _reload
from ...._worker import source as _source
from ...._worker.settings import random_id
from ...._worker.worker import Worker
from ... import Backend, _functions, _worker, testing
from ..._any_queue import QueueFinder
from ..._children import Start
from ..._framework import DEFAULT_TASK_BACKEND_ALIAS, task_backends
from ..._offers import EarlierNames
from ..._publisher import Publisher

_OF_WORKER = "slots", "processes", "max_tasks", "max_memory"


class Command(BaseCommand):
    help = "Runs tasks. SIGTERM or Ctrl-C drains the worker; a second signal ends it at once."

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        add = parser.add_argument
        add("--backend", metavar="ALIAS", default=DEFAULT_TASK_BACKEND_ALIAS, help="in TASKS")
        add("--queue", metavar="NAME,...", action="append", help="only these queues (default: all)")
        add("--slots", metavar="N", type=int, help="run N tasks at once, in threads (default: 8)")
        add("--processes", metavar="N", type=int, help="instead, in N processes, a task in each")
        add("--max-tasks", metavar="N", type=int, help="replace a process after N tasks")
        add("--max-memory", metavar="SIZE", help="end a process above this, such as 500MiB")
        add(
            "--reload",
            action=argparse.BooleanOptionalAction,
            help="restart when a Python file changes (default: the setting DEBUG)",
        )

    def check(self, *args: Any, **options: Any) -> None:
        if _in_child():
            checks.run_checks()  # for their imports; the parent has printed the messages
        else:
            super().check(*args, **options)

    def handle(self, *args: str, **options: Any) -> None:
        if _in_child():
            worker, _ = _worker.for_command(Start.of_parent())
            return worker.run()
        alias = options["backend"]
        backend = task_backends[alias] if alias in task_backends else None
        if not isinstance(backend, Backend) or isinstance(backend, testing.Backend):
            message = f"TASKS[{alias!r}] does not use reparto.django.Backend: set it, or --backend"
            raise CommandError(message, returncode=_reload.USAGE)
        if self._reloads(options["reload"]) and not _reload.is_supervised():
            connections.close_all()
            raise SystemExit(_reload.supervise(_reload.directories(["__main__"])))
        _configure_logging(options["verbosity"])
        _functions.discover(backend.config)  # an error in the project's code keeps its traceback
        start = self._start(backend, options)
        _worker.warn_of_overrides(backend.config, start.flags)
        start.pass_on()
        try:
            worker, offers = _worker.for_command(start)
            schedules = Publisher(backend.config, worker)
        except (TypeError, ValueError, OSError) as error:
            raise CommandError(error, returncode=_reload.USAGE) from error
        if _worker.serves_any_queue(start):
            QueueFinder(worker, backend.config)
        try:
            _run(worker, EarlierNames(worker, offers.earlier))
        except WorkerError as error:
            raise CommandError(error) from None
        if schedules.problem:
            raise CommandError(schedules.problem)

    def _start(self, backend: Backend, options: dict[str, Any]) -> Start:
        queues = [name.strip() for names in options["queue"] or () for name in names.split(",")]
        flags = {name: options[name] for name in _OF_WORKER if options[name] is not None}
        flags["id"] = backend.config.worker.get("id") or random_id()
        start = Start(backend.alias, queues, flags, checked=not options.get("skip_checks"))
        # Any other program may do what must not be done twice.
        named = sys.argv[1:2] == [type(self).__module__.rpartition(".")[2]]
        reruns = self._called_from_command_line and named and backend.config.rerun_manage_py
        return start.with_main_program() if reruns else start

    def _reloads(self, flag: bool | None) -> bool:
        if flag is not None:
            return flag
        # It starts the whole command line again, which is wrong for call_command.
        possible = self._called_from_command_line and hasattr(os, "posix_spawn")
        return bool(possible and settings.DEBUG)


def _in_child() -> bool:
    return _source.intercept_run is not None


def _run(worker: Worker, earlier: EarlierNames) -> None:
    try:
        worker.run()
    except WorkerError as error:
        if not earlier.withdraw_after(error):
            raise
        worker.run()


def _configure_logging(verbosity: int) -> None:
    """Log to standard error, unless the application has given the root logger a handler."""
    handler = logging.StreamHandler()
    if settings.DEBUG and not settings.LOGGING:  # Django then prints its own records
        handler.addFilter(lambda record: record.name.partition(".")[0] != "django")
    level = [logging.WARNING, logging.INFO, logging.DEBUG][min(verbosity, 2)]
    handler.setLevel(level)
    form = "%(asctime)s %(levelname)s %(name)s: %(message)s"
    logging.basicConfig(level=level, format=form, handlers=[handler])
    # A mere call of logging.info() adds a handler too, and leaves the root's level at WARNING.
    own = logging.getLogger("reparto")
    config = settings.LOGGING if isinstance(settings.LOGGING, dict) else {}
    root = config.get("root") or config.get("loggers", {}).get("", {})
    has_chosen_level = own.level != logging.NOTSET or "level" in root
    may_lower = verbosity > 1 or not has_chosen_level
    if may_lower and level < own.getEffectiveLevel():
        own.setLevel(level)
