"""Finds Django's tasks, and names their functions.

A task that `discover` finds is a function of its own, so it has its own limits and metrics. All
others share the function of their queue, and so does a task that `using` has moved there.
"""

from __future__ import annotations

import importlib
import pkgutil
import re
import sys
from collections.abc import Iterator
from types import ModuleType

from django.apps import apps
from django.tasks import Task
from django.utils.module_loading import import_string, module_has_submodule

from .._text import quote
from ._config import Config

_NAME = re.compile(r"(?!_)[A-Za-z0-9._]{1,128}")
_NEVER_IMPORTED = re.compile(r"\.(tests|test_\w*|conftest|__main__)(\.|$)")


def of_queue(config: Config, queue: str) -> str:
    return f"{config.prefix}.{queue}"


def of_task(config: Config, task: Task) -> str:
    """Raise ImportError for a task that no worker could import."""
    declared = find(task.module_path)
    stays = (declared.backend, declared.queue_name) == (config.alias, task.queue_name)
    if config.function_per_task and stays and _is_discoverable(task):
        return str(task.module_path)
    return of_queue(config, task.queue_name)


def find(path: str) -> Task:
    """Import a task, or raise ImportError. The path may come from any client."""
    parts = path.split(".")
    foreign = parts[0] in sys.stdlib_module_names and parts[0] not in sys.modules
    importable = all(parts) and "__main__" not in parts and not foreign
    if not importable or not isinstance(found := import_string(path), Task):
        raise ImportError(
            f"{quote(path)} is not a task: define it in a module that workers can import, "
            "with @task as its outermost decorator"
        )
    return found


def discover(alias: str) -> list[Task]:
    """Import the module or package `tasks` of each installed app, and return a backend's tasks."""
    return [
        task
        for app in apps.get_app_configs()
        if module_has_submodule(app.module, "tasks")
        for module in _import_all(f"{app.name}.tasks")
        for name, task in list(vars(module).items())
        if issubclass(type(task), Task)  # isinstance would evaluate a lazy object
        and task.module_path == f"{module.__name__}.{name}"
        and task.backend == alias
        and _is_discoverable(task)
    ]


def _import_all(name: str) -> Iterator[ModuleType]:
    yield (module := importlib.import_module(name))
    for below in pkgutil.iter_modules(getattr(module, "__path__", ()), f"{name}."):
        if not _NEVER_IMPORTED.search(below.name):
            yield from _import_all(below.name)


def _is_discoverable(task: Task) -> bool:
    module = task.func.__module__
    if not _NAME.fullmatch(task.module_path) or _NEVER_IMPORTED.search(module):
        return False
    while not (module.endswith(".tasks") and apps.is_installed(module.removesuffix(".tasks"))):
        if not getattr(sys.modules.get(module), "__file__", None):  # pkgutil omits a namespace
            return False
        module = module.rpartition(".")[0]
    return True
