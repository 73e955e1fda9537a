"""Finds what has changed in the context object of a run, and makes these changes in another.

A change is `[verb, path, argument]`. Making it twice does no harm, so paths may share an object.
"""

import contextlib
import copy
import dataclasses
import functools
import itertools
import logging
import sys
import types
from collections import deque
from collections.abc import Iterator
from typing import Any, NamedTuple, NoReturn

import pydantic

from .._errors import Fail
from .._lost import Lost
from .._steps import nested, values
from .._steps.descriptions import _fields_of

log = logging.getLogger("reparto")

_FLAT = set, deque, bytearray  # they are saved whole
_NEUTRAL_BASES = "abc", "typing"
_ADVICE = "keep plain data there, of classes in a module"
_UNSAVABLE = Fail, TypeError, RecursionError


class Snapshot(NamedTuple):
    value: Any
    #: A dict with a Snapshot for each key, index or field; or the copy of a flat value; or None.
    parts: Any


def snapshot(context: object) -> Snapshot:
    seen: dict[int, Snapshot] = {}

    def take(value: Any) -> Snapshot:
        if issubclass(type(value), _FLAT):  # isinstance would use a Lost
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
    elif issubclass(type(new.value), _FLAT):
        if old.parts != new.parts:
            yield from _change("fill", path, list(new.parts))
    elif old.parts is not None and new.parts is not None:
        if gone := [key for key in old.parts if key not in new.parts]:
            yield from _change("drop", path, gone)
        for key, part in new.parts.items():
            yield from between(old.parts.get(key), part, (*path, key))


class Replay:
    """Makes saved changes in a context."""

    def __init__(self, context: object) -> None:
        #: The error of a use of a lost value. The framework would only tell it to the model.
        self.failure: Fail | None = None
        self._context = context
        self._skipped: set[
            tuple[Any, ...]
        ] = set()  # the paths of what stays as the handler made it

    def make(self, change: list[Any]) -> None:
        verb, path, argument = change
        keys, value = tuple(self._read(path)), self._read(argument)
        if verb == "skip":
            self._skipped.add(keys)
            return
        if verb == "set":
            self._skipped = {each for each in self._skipped if each[: len(keys)] != keys}
        owner: Any = self._context
        for depth, key in enumerate(keys[:-1] if verb == "set" else keys, 1):
            if keys[:depth] in self._skipped or type(owner := _get(owner, key)) is Lost:
                return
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

    def _read(self, written: list[Any]) -> Any:
        form, content = written
        if form == "lost":
            return Lost(functools.partial(self._fail, content))
        if form == "value":
            return values.decode("context", content.encode(), Any)
        if form == "list":
            return [self._read(item) for item in content]
        if form == "dict":
            return {self._read(key): self._read(item) for key, item in content}
        kind: Any = nested.find_class(form)
        if not _is_data(kind):
            raise TypeError(f"can't read a {form}")
        value = kind.__new__(kind)
        for name, field in self._read(content).items():
            _set(value, name, field)
        return value

    def _fail(self, what: str) -> NoReturn:
        self.failure = values.invalid(f"{what} is needed, but could not be saved", _ADVICE)
        raise self.failure


def _change(verb: str, path: tuple[Any, ...], value: object) -> Iterator[list[Any]]:
    written = _Writer(path)
    argument = written.write(value)
    keys = list(itertools.takewhile(_is_savable, path))
    where = _Writer(()).write(keys)
    if not written.lost and len(keys) == len(path):
        yield [verb, where, argument]
        return
    log.warning("%s can't be saved: %s", _describe(value, path), _ADVICE)
    is_private = any(str(key).startswith("_") for key in keys)
    is_field = verb == "set" and isinstance(path[-1], str)  # a list must not lose a member
    if not keys or is_private or is_field and _is_service(value, written):
        yield ["skip", where, ["list", []]]
    elif verb == "set" and len(keys) == len(path):
        yield [verb, where, argument]
    else:  # the collection has a key or a member that can't be saved
        yield ["set", where, ["lost", _describe(value, path)]]


class _Writer:
    """Writes the value at a path, with a mark for each part that can't be saved."""

    def __init__(self, path: tuple[Any, ...]) -> None:
        self.lost: list[Any] = []
        self._path = path

    def write(self, value: Any, outer: tuple[int, ...] = ()) -> list[Any]:
        if type(value) is not Lost and id(value) not in outer:
            with contextlib.suppress(*_UNSAVABLE):
                return self._whole(value, (*outer, id(value)))
        self.lost.append(value)
        return ["lost", _describe(value, self._path)]

    def _whole(self, value: Any, outer: tuple[int, ...]) -> list[Any]:
        write = functools.partial(self.write, outer=outer)
        if type(value) is list:
            return ["list", [write(item) for item in value]]
        if type(value) is dict and all(map(_is_savable, value)):
            return ["dict", [[write(key), write(item)] for key, item in value.items()]]
        if not isinstance(value, (dict, list, tuple)) and (fields := _parts(value)) is not None:
            content = write(fields)
            nested.find_class(name := nested.class_name(type(value)))
            return [name, content]
        return ["value", values.encode("", value, Any).decode()]


def _is_savable(key: object) -> bool:
    if type(key) in (str, int):
        return True
    writer = _Writer(())
    writer.write(key)
    return not writer.lost


def _is_service(value: object, written: _Writer) -> bool:
    """Report whether it is a library's object such as a connection, or a plain class around one."""
    kind = type(value)
    collections = dict, list, tuple, types.SimpleNamespace, pydantic.BaseModel, *_FLAT
    if issubclass(kind, collections) or dataclasses.is_dataclass(kind):
        return False
    return any(type(each) is not Lost and _parts(each) is None for each in written.lost)


def _describe(value: object, path: tuple[Any, ...]) -> str:
    return f"the {type(value).__name__} at {'.'.join(map(str, ('context', *path)))}"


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
    if type(value) is Lost:
        return None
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
