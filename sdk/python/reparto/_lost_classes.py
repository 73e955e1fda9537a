"""Tells a class of errors that a deploy has moved or renamed from one that is not loaded yet.

A step may import its library only when it runs, so a new process lacks the class without any
deploy. Stored data must not make a worker import anything, so this looks at the module's source.
"""

import contextlib
import importlib.util
import re
import sys
from importlib.machinery import ModuleSpec, PathFinder
from typing import Any

# The origins of a class, which are stored. Any other class has none, nor has one up to 0.10.0.
_EAGER = "eager"  # the program has imported its module at its start
_GENERATED = "generated"  # a library makes it on demand, as botocore does

_eager_modules: set[str] = set()


def note_imports() -> None:
    """Call it when a handler is defined. The same program imports these modules in each process."""
    _eager_modules.clear()
    _eager_modules.update(sys.modules.copy())


def origin_of(kind: type) -> str:
    """Return what `is_lost` needs to know later; empty for nothing."""
    module = str(kind.__module__)
    if _is_standard(module):
        return ""
    outermost = kind.__qualname__.partition(".")[0]
    is_named = outermost in getattr(sys.modules.get(module), "__dict__", {})
    if not is_named and not _is_local(kind.__qualname__):
        return _GENERATED
    return _EAGER if module in _eager_modules else ""


def is_lost(name: str, origin: str) -> bool:
    """Report whether today's code has no class of this name, which is not loaded."""
    module, _, qualname = name.rpartition(":")
    if _is_standard(module):
        return False
    is_imported = module in sys.modules
    if not is_imported and (origin == _EAGER or not _find_spec(module)):
        return True
    if origin == _GENERATED:
        return False
    if is_imported and not _is_local(qualname):
        return True
    return not _may_define(module, qualname.rpartition(".")[2])


def _is_standard(module: str) -> bool:
    return module.partition(".")[0] in sys.stdlib_module_names


def _is_local(name: str) -> bool:
    return "<locals>" in name


def _find_spec(module: str) -> ModuleSpec | None:
    """Unlike the function of importlib, it does not import the packages around the module."""
    if module in sys.modules:
        return getattr(sys.modules[module], "__spec__", None)
    package, _, last = module.rpartition(".")
    with contextlib.suppress(Exception):  # the name is invalid, or another finder has failed
        if not package or package in sys.modules:
            return importlib.util.find_spec(module)
        if (outer := _find_spec(package)) and outer.submodule_search_locations:
            return PathFinder.find_spec(last, list(outer.submodule_search_locations))
    return None


def _may_define(module: str, short_name: str) -> bool:
    """Any use of the name counts, and so does `import *`: the class may be an extension's."""
    source = _source_of(module)
    return source is None or bool(re.search(rf"\b{re.escape(short_name)}\b|\bimport\s+\*", source))


def _source_of(module: str) -> str | None:
    """Return None if there is none to read, as for an extension."""
    spec = _find_spec(module)
    # A script has a loader, but no spec.
    loader: Any = spec.loader if spec else getattr(sys.modules.get(module), "__loader__", None)
    with contextlib.suppress(Exception):
        source: str | None = loader.get_source(spec.name if spec else module)
        return source
    return None
