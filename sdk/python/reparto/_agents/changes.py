"""Finds what has changed in the context object of a run, and makes these changes in another.

A change is `[verb, path, argument]`. Making it twice does no harm, so paths may share an object.
"""

import copy
import dataclasses
import functools
import logging
import sys
import types
from collections import deque
from collections.abc import Iterator
from typing import Any, NamedTuple

import pydantic

from .._errors import Fail
from .._steps import nested, values
from .._steps.descriptions import _fields_of

log = logging.getLogger("reparto")

_FLAT = set, deque, bytearray  # they are saved whole
_NEUTRAL_BASES = "abc", "typing"


class Snapshot(NamedTuple):
    value: Any
    #: A dict with a Snapshot for each key, index or field; or the copy of a flat value; or None.
    parts: Any


def snapshot(context: object) -> Snapshot:
    seen: dict[int, Snapshot] = {}

    def take(value: Any) -> Snapshot:
        if isinstance(value, _FLAT):
            return Snapshot(value, copy.copy(value))
        if id(value) not in seen:
            seen[id(value)] = Snapshot(value, None)  # this ends a cycle
            if (parts := _parts(value, is_root=value is context)) is not None:
                seen[id(value)] = Snapshot(value, {key: take(part) for key, part in parts.items()})
        return seen[id(value)]

    return take(context)


def between(old: Snapshot | None, new: Snapshot, path: tuple[Any, ...] = ()) -> Iterator[list[Any]]:
    if old is None or old.value is not new.value:
        yield from _change("set", path, new.value)
    elif isinstance(new.value, _FLAT):
        if old.parts != new.parts:
            yield from _change("fill", path, list(new.parts))
    elif old.parts is not None and new.parts is not None:
        if gone := [key for key in old.parts if key not in new.parts]:
            yield from _change("drop", path, gone)
        for key, part in new.parts.items():
            yield from between(old.parts.get(key), part, (*path, key))


def make(context: object, change: list[Any]) -> None:
    verb, path, argument = change
    if verb == "lost":
        raise ValueError(argument)
    keys, value = _read(path), _read(argument)
    owner: Any = functools.reduce(_get, keys[:-1] if verb == "set" else keys, context)
    if verb == "set":
        _set(owner, keys[-1], value)
    elif verb == "fill":
        owner.clear()
        (owner.update if isinstance(owner, set) else owner.extend)(value)
    elif isinstance(owner, list):
        del owner[value[0] :]
    else:
        for key in value:
            (owner if isinstance(owner, dict) else vars(owner)).pop(key, None)


def _change(verb: str, path: tuple[Any, ...], value: object) -> Iterator[list[Any]]:
    try:
        yield [verb, _write(list(path)), _write(value)]
    except (Fail, TypeError, RecursionError):
        what = f"the {type(value).__name__} at {'.'.join(map(str, ('context', *path)))}"
        log.warning("%s can't be saved: keep plain data there, of classes in a module", what)
        is_private = any(str(key).startswith("_") for key in path)
        if _parts(value) is not None and not is_private:  # and so no connection or cache
            yield ["lost", None, f"{what} could not be saved"]


def _write(value: Any) -> list[Any]:
    if type(value) is list:
        return ["list", [_write(item) for item in value]]
    if type(value) is dict:
        return ["dict", [[_write(key), _write(item)] for key, item in value.items()]]
    if not isinstance(value, (dict, list, tuple)) and (fields := _parts(value)) is not None:
        nested.find_class(name := nested.class_name(type(value)))
        return [name, _write(fields)]
    return ["value", values.encode("", value, Any).decode()]


def _read(written: list[Any]) -> Any:
    form, content = written
    if form == "value":
        return values.decode("context", content.encode(), Any)
    if form == "list":
        return [_read(item) for item in content]
    if form == "dict":
        return {_read(key): _read(item) for key, item in content}
    kind: Any = nested.find_class(form)
    if not _is_data(kind):
        raise TypeError(f"can't read a {form}")
    value = kind.__new__(kind)
    for name, field in _read(content).items():
        _set(value, name, field)
    return value


def _get(owner: Any, key: Any) -> Any:
    return owner[key] if isinstance(owner, (dict, list, tuple)) else getattr(owner, key)


def _set(owner: Any, key: Any, value: object) -> None:
    if isinstance(owner, list):
        owner[key : key + 1] = [value]
    elif isinstance(owner, dict):
        owner[key] = value
    else:
        object.__setattr__(owner, key, value)  # it may be frozen


def _parts(value: Any, is_root: bool = False) -> dict[Any, Any] | None:
    if isinstance(value, dict):
        return dict(value)
    if isinstance(value, (list, tuple)):
        return dict(enumerate(value))
    kind: Any = type(value)
    if not (_is_data(kind) or is_root and not _is_ours_or_standard(kind)):
        return None
    return {name: field for name, field in _fields_of(value).items() if name != "__dict__"}


@functools.lru_cache(maxsize=1024)
def _is_data(kind: type) -> bool:
    """The fields of a library's client, or of an ORM's row, must not be set back by a replay."""
    if _is_ours_or_standard(kind) or hasattr(kind, "__mapper__"):
        return kind is types.SimpleNamespace
    if dataclasses.is_dataclass(kind) or issubclass(kind, pydantic.BaseModel):
        return True
    bases = (base for base in kind.__mro__[:-1] if base.__module__ not in _NEUTRAL_BASES)
    return not any(_is_ours_or_standard(base) or _is_installed(base) for base in bases)


def _is_ours_or_standard(kind: type) -> bool:
    package = kind.__module__.partition(".")[0]
    return package == "reparto" or package in sys.stdlib_module_names


def _is_installed(kind: type) -> bool:
    return "-packages" in (getattr(sys.modules.get(kind.__module__), "__file__", None) or "")
