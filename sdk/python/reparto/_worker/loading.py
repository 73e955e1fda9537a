"""Imports a worker: for the command line, and again in each process."""

import functools
import importlib
import inspect
import sys
import traceback
import types
from collections.abc import Callable
from typing import Any, NoReturn

from . import source as _source
from .source import Source
from .worker import Worker


class LoadError(Exception):
    """The worker can't be loaded. The text is for the user."""


class ImportFailed(LoadError):
    """The program's own code has raised an exception."""


def load(source: Source, on_run: Callable[[Worker], NoReturn]) -> Worker:
    """Import the worker. If the import runs a worker, call `on_run` instead."""

    def intercept(worker: Worker) -> NoReturn:
        _source.intercept_run = None
        on_run(worker)

    _source.intercept_run = intercept
    try:
        if source.script:
            _run_script(source.script, source.package)
        for name in source.imports:
            importlib.import_module(name)
        return _worker_in(source, _import(source.module))
    except LoadError:
        raise
    except Exception as error:
        raise ImportFailed(f"the import of {source.module} failed:\n{_traceback(error)}") from None
    finally:
        _source.intercept_run = None


def _worker_in(source: Source, module: types.ModuleType) -> Worker:
    try:
        found: Any = functools.reduce(getattr, source.attribute.split("."), module)
    except AttributeError:
        names = [name for name, value in vars(module).items() if isinstance(value, Worker)]
        advice = (
            f"did you mean {source.module}:{names[0]}?"
            if names
            else ('make the Worker at its top level, outside of `if __name__ == "__main__":`')
        )
        raise LoadError(
            f"the module {source.module} has no {source.attribute!r}: {advice}"
        ) from None
    if inspect.isfunction(found) and _takes_nothing(found):
        found = found()
    if not isinstance(found, Worker):
        raise LoadError(
            f"{source.module}:{source.attribute} is of type {type(found).__name__}: "
            "name a reparto.Worker, or a function without arguments that returns one"
        )
    return found


def _import(name: str) -> types.ModuleType:
    try:
        return importlib.import_module(name)
    except ModuleNotFoundError as error:
        if not f"{name}.".startswith(f"{error.name}."):
            raise
        raise LoadError(
            f"there is no module {name!r}: run this in its directory, or add that to PYTHONPATH"
        ) from None


def _run_script(path: str, package: str | None) -> None:
    """Run the main module under the name that `multiprocessing` uses, so that its guard holds."""
    module = types.ModuleType("__mp_main__")
    module.__file__, module.__package__ = path, package
    sys.modules["__main__"] = sys.modules["__mp_main__"] = module
    with open(path, "rb") as file:
        code = compile(file.read(), path, "exec", dont_inherit=True)
    exec(code, vars(module))


def _takes_nothing(function: Callable[..., object]) -> bool:
    try:
        inspect.signature(function).bind()
    except TypeError:
        return False
    return not inspect.iscoroutinefunction(function)


def _traceback(error: Exception) -> str:
    """Format an error without the frames of the import itself."""
    first = error.__traceback__
    while first and first.tb_frame.f_globals["__name__"].startswith((__name__, "importlib")):
        first = first.tb_next
    return "".join(traceback.format_exception(type(error), error, first)).rstrip()
