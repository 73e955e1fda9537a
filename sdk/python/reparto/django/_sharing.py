"""Finds the tasks that share the function of their queue, and says how to give one its own."""

from __future__ import annotations

import sys
from collections.abc import Iterator

from django.conf import settings
from django.urls import get_resolver

from . import _functions
from ._config import Config
from ._framework import Task

MOVE_OR_NAME = (
    "define it in the module tasks of an installed app, "
    "or import it there and give it a name with reparto.django.task(name=...)"
)

#: The paths of the tasks that this process has defined.
_defined: set[str] = set()


def note(task: Task) -> None:
    """Remember a task for `outside_tasks_modules`."""
    _defined.add(task.module_path)


def outside_tasks_modules(config: Config) -> list[str]:
    """Return the paths of a backend's tasks that share a function only because of their module.

    It finds those that the apps and the URLconf import, and none in a module of tests.
    """
    if not config.function_per_task:
        return []
    if getattr(settings, "ROOT_URLCONF", None):
        _ = get_resolver().url_patterns  # Django's own check imports them too, but perhaps later
    return sorted(
        task.module_path
        for task in _declared()
        if task.backend == config.alias
        and _functions.is_outside_tasks(task)
        and not _functions.is_in_tests(task)
    )


def _declared() -> Iterator[Task]:
    """Yield the noted tasks as their modules have them, without the changes of `using`."""
    for path in _defined.copy():
        module, _, name = path.rpartition(".")
        if isinstance(task := getattr(sys.modules.get(module), name, None), Task):
            yield task


def cure(config: Config, task: Task) -> str:
    """Say how a task that shares a function gets its own."""
    if not config.function_per_task:
        return 'set "function_per_task" to True'
    if _functions.is_outside_tasks(task):
        return MOVE_OR_NAME
    if _functions.is_moved(config, task):
        return "leave it in the queue and the backend of its definition"
    return "give it a name of up to 128 letters, digits and ._/- with reparto.django.task(name=...)"
