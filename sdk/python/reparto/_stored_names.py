"""Keeps the names under which journals, failures and pickles store the SDK's classes.

Such a name includes a module: `TaskInfo` is stored as reparto._info.TaskInfo, although its file is
_client/info.py. Workers of different releases read each other's data, so these names are a stored
format. A new module needs no entry here; its classes are stored under its own name.
"""

import importlib.util
import sys
from types import FunctionType, ModuleType

#: For each package, the modules whose stored name is reparto._MODULE.
_MODULES = {
    "_client": """
        after background base calls connection direct enqueue environment filters graphs info
        limit_calls options outbox outgoing output_items queries reports results schedule_info
        schedules storing submit sync sync_queries sync_schedules waits watches
    """,
    "_proto": """
        limits_pb2 outcomes_pb2 server_info_pb2 status_pb2
    """,
    "_transport": """
        address blobs channels credentials endpoint following forks green liveness lookup
        standing status store_errors store_refusals stream unary wire
    """,
    "_worker": """
        answers capture contact context elsewhere executor exits failure handler handler_clients
        handover hooks identity inputs isolation loading method output pool programs reload
        retry_policy runner runners servicer_context services session settings signals signature
        source stack watchdog
    """,
}


def install() -> None:
    """Make the stored names importable, and give them to the classes and functions."""
    for package, names in _MODULES.items():
        for name in names.split():
            actual = f"reparto.{package}.{name}"
            # A bundler such as PyInstaller leaves out the modules that the program can't reach.
            if not importlib.util.find_spec(actual):
                continue
            module = importlib.import_module(actual)
            stored = f"reparto._{name}"
            sys.modules[stored] = module
            setattr(sys.modules["reparto"], f"_{name}", module)
            _rename_members(module, stored)
    # These two stored names belong to packages. Clients and workers are not values, so it is
    # enough that a reference to their class can be read.
    for package, name in ("reparto._client", "Client"), ("reparto._worker", "Worker"):
        setattr(sys.modules[package], name, getattr(sys.modules["reparto"], name))


def _rename_members(module: ModuleType, stored: str) -> None:
    for member in vars(module).values():
        if type(member) is not FunctionType and not issubclass(type(member), type):
            continue
        if member.__module__ != module.__name__:
            continue
        # Python 3.13 forgets this line when the module changes, and `inspect.getsource` needs it.
        line = vars(member).get("__firstlineno__")
        member.__module__ = stored
        if line:
            setattr(member, "__firstlineno__", line)  # noqa: B010 (unknown to mypy)
