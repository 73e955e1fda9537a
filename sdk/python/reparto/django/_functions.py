"""Finds Django's tasks, and names their functions.

A task that `discover` finds is a function of its own, so it has its own limits and metrics. All
others share the function of their queue, and so does a task that `using` has moved there.
"""

from __future__ import annotations

import dataclasses
import importlib
import pkgutil
import re
import sys
from collections.abc import Iterator
from types import ModuleType

from django.apps import apps
from django.utils.module_loading import import_string, module_has_submodule

from .._text import quote
from ._config import Config
from ._framework import Task

_NAME = re.compile(r"(?!_)[A-Za-z0-9._/-]{1,128}")
_NEVER_IMPORTED = re.compile(r"\.(tests|test_\w*|conftest|__main__)(\.|$)")

#: The tasks with the option `name` that this process has found so far, by that name.
_named: dict[str, Task] = {}


@dataclasses.dataclass
class Catalog:
    """The tasks of one backend, by the functions that stand for them alone.

    Attributes:
        current: The functions for which `enqueue` stores tasks.
        former: Other paths that lead to a task, such as the import that remains after its move. An
            earlier release may have stored tasks for them.
    """

    current: dict[str, Task] = dataclasses.field(default_factory=dict)
    former: dict[str, Task] = dataclasses.field(default_factory=dict)


def name_of(task: Task) -> str:
    """Return the name by which `find` finds a task."""
    return _given_name(task) or str(task.module_path)


def of_queue(config: Config, queue: str) -> str:
    return config.in_namespace(f"{config.prefix}.{queue}")


def of_task(config: Config, task: Task) -> str:
    """Raise ImportError for a task that no worker could import."""
    stays = not is_moved(config, task)
    if (name := _given_name(task)) and not _is_discoverable(task) and not _find_named(name):
        raise ImportError(
            f"workers can't find the task {name!r} by its name: "
            "define or import it in the module tasks of an installed app"
        )
    function = config.in_namespace(name_of(task))
    alone = _NAME.fullmatch(function) and not is_outside_tasks(task)
    if config.function_per_task and stays and alone:
        return function
    return of_queue(config, task.queue_name)


def is_moved(config: Config, task: Task) -> bool:
    """Report whether `using` has changed a task's queue or backend, or raise ImportError."""
    declared = _import(task.module_path)
    return (declared.backend, declared.queue_name) != (config.alias, task.queue_name)


def is_outside_tasks(task: Task) -> bool:
    """Report whether a task has neither a name nor a module by which `discover` finds it."""
    return not _given_name(task) and not _is_discoverable(task)


def is_in_tests(task: Task) -> bool:
    return bool(_NEVER_IMPORTED.search(f".{task.func.__module__}"))


def name_in(config: Config, function: str, noted: str | None) -> str:
    """Return the name of a stored task, or raise ImportError if it is another project's.

    `noted` is the name in its metadata. A task from before the namespace counts as the project's.
    """
    if noted is None:
        return function.removeprefix(config.in_namespace(""))
    if function.startswith((config.in_namespace(""), f"{config.prefix}.")):
        return noted
    raise ImportError(f"the function {quote(function)} is not in the namespace {config.namespace}")


def find(name: str) -> Task:
    """Return the task with a name or a path, or raise ImportError. It may come from any client."""
    try:
        return _named.get(name) or _import(name)
    except ImportError:
        if found := _find_named(name):
            return found
        raise


def discover(config: Config) -> Catalog:
    """Import the module or package `tasks` of each installed app, and return a backend's tasks.

    Raises:
        NameClash: Two tasks have the same name.
    """
    found = list(_declared_tasks())
    _remember_names(found)
    catalog = Catalog()
    for path, task in found:
        function = config.in_namespace(name_of(task))
        alone = _given_name(task) or path == task.module_path
        if alone and task.backend == config.alias and _NAME.fullmatch(function):
            catalog.current[function] = task
    for path, task in found:
        function = config.in_namespace(path)
        is_new = function not in catalog.current
        if is_new and task.backend == config.alias and _NAME.fullmatch(function):
            catalog.former[function] = task
    return catalog


class NameClash(ValueError):
    """Two tasks, or a task and a queue, would be one function."""


def _given_name(task: Task) -> str | None:
    name: str | None = getattr(task, "options", {}).get("name")
    return name


def _find_named(name: str) -> Task | None:
    if name not in _named:
        _remember_names(list(_declared_tasks()))
    return _named.get(name)


def _remember_names(found: list[tuple[str, Task]]) -> None:
    seen: dict[str, Task] = {}
    for _, task in found:
        if (other := seen.setdefault(name_of(task), task)) is not task:
            paths = f"{other.module_path} and {task.module_path}"
            raise NameClash(f"the tasks {paths} have the same name {name_of(task)!r}: change one")
    _named.update({name: task for name, task in seen.items() if _given_name(task)})


def _import(path: str) -> Task:
    parts = path.split(".")
    foreign = parts[0] in sys.stdlib_module_names and parts[0] not in sys.modules
    importable = all(parts) and "__main__" not in parts and not foreign
    if not importable or not isinstance(found := import_string(path), Task):
        raise ImportError(
            f"{quote(path)} is not a task: define it in a module that workers can import, "
            "with @task as its outermost decorator"
        )
    return found


def _declared_tasks() -> Iterator[tuple[str, Task]]:
    """Yield each variable of the modules `tasks` that has a task, but no copy made by `using`."""
    for app in apps.get_app_configs():
        if not module_has_submodule(app.module, "tasks"):
            continue
        for module in _import_all(f"{app.name}.tasks"):
            for variable, task in list(vars(module).items()):
                # isinstance would evaluate a lazy object.
                if issubclass(type(task), Task) and _is_declared(task):
                    yield f"{module.__name__}.{variable}", task


def _is_declared(task: Task) -> bool:
    return getattr(sys.modules.get(task.func.__module__), task.func.__qualname__, None) is task


def _import_all(name: str) -> Iterator[ModuleType]:
    yield (module := importlib.import_module(name))
    for below in pkgutil.iter_modules(getattr(module, "__path__", ()), f"{name}."):
        if not _NEVER_IMPORTED.search(below.name):
            yield from _import_all(below.name)


def _is_discoverable(task: Task) -> bool:
    """Report whether a task is defined in one of the modules that `discover` imports."""
    module = task.func.__module__
    if _NEVER_IMPORTED.search(module):
        return False
    while not (module.endswith(".tasks") and apps.is_installed(module.removesuffix(".tasks"))):
        if not getattr(sys.modules.get(module), "__file__", None):  # pkgutil omits a namespace
            return False
        module = module.rpartition(".")[0]
    return True
