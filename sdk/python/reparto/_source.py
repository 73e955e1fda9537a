"""Finds a worker by importing its program: for the command line, and again in each process."""

from __future__ import annotations

import functools
import importlib
import inspect
import sys
import traceback
import types
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NoReturn

from ._text import quote

if TYPE_CHECKING:
    from ._worker import Worker

#: Set while a program is imported. `Worker.run` calls it instead of starting.
intercept_run: Callable[[Worker], NoReturn] | None = None


class LoadError(Exception):
    """The worker can't be loaded. The text is for the user."""


class ImportFailed(LoadError):
    """The program's own code has raised an exception."""


@dataclass(frozen=True)
class Source:
    """Where a worker is.

    Attributes:
        module, attribute: The worker, or a function without arguments that returns it.
        imports: Further modules that may add handlers.
        script, package: The file of `__main__` and its package, if it must be run again.
    """

    module: str
    attribute: str
    imports: list[str] = field(default_factory=list)
    script: str = ""
    package: str | None = None

    def load(self, on_run: Callable[[Worker], NoReturn]) -> Worker:
        """Import the worker. If the import runs a worker, call `on_run` instead."""
        global intercept_run

        def intercept(worker: Worker) -> NoReturn:
            global intercept_run
            intercept_run = None
            on_run(worker)

        intercept_run = intercept
        try:
            if self.script:
                _run_script(self.script, self.package)
            for name in self.imports:
                importlib.import_module(name)
            return self._worker_in(_import(self.module))
        except LoadError:
            raise
        except Exception as error:
            raise ImportFailed(
                f"the import of {self.module} failed:\n{_traceback(error)}"
            ) from None
        finally:
            intercept_run = None

    def _worker_in(self, module: types.ModuleType) -> Worker:
        from ._worker import Worker

        try:
            found: Any = functools.reduce(getattr, self.attribute.split("."), module)
        except AttributeError:
            names = [name for name, value in vars(module).items() if isinstance(value, Worker)]
            advice = (
                f"did you mean {self.module}:{names[0]}?"
                if names
                else ('make the Worker at its top level, outside of `if __name__ == "__main__":`')
            )
            raise LoadError(
                f"the module {self.module} has no {self.attribute!r}: {advice}"
            ) from None
        if inspect.isfunction(found) and _takes_nothing(found):
            found = found()
        if not isinstance(found, Worker):
            raise LoadError(
                f"{self.module}:{self.attribute} is of type {type(found).__name__}: "
                "name a reparto.Worker, or a function without arguments that returns one"
            )
        return found


def parse(target: str) -> Source:
    """Convert MODULE:ATTRIBUTE, or raise ValueError."""
    module, _, attribute = target.partition(":")
    names = f"{module}.{attribute or 'worker'}".split(".")
    if not all(name.isidentifier() for name in names) or module.endswith(".py"):
        raise ValueError(
            f"invalid worker {quote(target)}: give MODULE:ATTRIBUTE, "
            "such as shop.tasks:worker for the variable worker in shop/tasks.py"
        )
    return Source(module, attribute or "worker")


def find(worker: Worker, functions: Iterable[object]) -> Source:
    """Return how another process gets this worker with its functions, or raise RuntimeError."""
    holders = {}
    for name, module in sys.modules.copy().items():
        if name != "__mp_main__" and issubclass(type(module), types.ModuleType):
            # Not vars(), which would load a lazy module.
            for attribute, value in object.__getattribute__(module, "__dict__").copy().items():
                if value is worker:
                    holders[name] = attribute
    needed = [*holders, *map(module_of, functions)]
    main = sys.modules["__main__"]
    script = getattr(main, "__file__", "") if "__main__" in needed else ""
    if not holders or "__main__" in needed and script in ("", "<stdin>"):
        raise RuntimeError(
            "each process imports the worker: keep it in a variable at the top level of a module "
            "that is a file, or start it with `python -m reparto MODULE:FUNCTION`"
        )
    holder = min(holders, key=lambda name: name == "__main__")
    imports = [name for name in dict.fromkeys(needed) if name in sys.modules]
    return Source(holder, holders[holder], imports, script, main.__package__)


def module_of(function: object) -> str:
    return getattr(function, "__module__", None) or ""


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
