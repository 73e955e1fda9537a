"""Describes an error for the journal, and makes a copy from that.

A description is stored JSON. It has the names of the error's `classes`, the nearest first, and its
`text`; where they exist, its `args`, its `fields`, its `cause` and a group's `members`; and `lossy`
if something was left out. An argument or field that is an error is {"$class": "error", "value": its
description}. A copy imports nothing, and runs no constructor of the application.
"""

import contextlib
import enum
import json
import sys
import types
from collections.abc import Iterator
from typing import Any

from .._text import clip
from . import nested, zones

_TEXT_BYTES = 512
_VALUE_BYTES = 640  # of one argument or field
_TOTAL_BYTES = 2048  # of all these in one error, with its causes and members
_MOST_ARGS = 16
_MOST_ERRORS = 8  # in one description


def describe(error: BaseException) -> dict[str, Any]:
    return _Describer().describe(error)


def rebuild(saved: dict[str, Any]) -> tuple[BaseException, bool]:
    """Return a copy, of the nearest class that is loaded, and whether it is exact."""
    members = [rebuild(each) for each in saved.get("members", ())]
    for name in saved.get("classes", ()):
        for kind in (found := _classes_named(name))[-1:]:
            with contextlib.suppress(Exception):  # a class of an extension may refuse this
                args = [_read(each) for each in saved.get("args", [saved["text"]])]
                error = _instance(kind, [arg for arg, _ in args], [each for each, _ in members])
                exact = name == saved["classes"][0] and len(found) == 1 and "lossy" not in saved
                exact &= _restore_fields(error, saved) and text_of(error) == saved["text"]
                if "cause" in saved:
                    error.__cause__ = rebuild(saved["cause"])[0]
                return error, exact and all(each for _, each in members + args)
    return Exception(saved.get("text", "")), False


def class_name(kind: type) -> str:
    return nested.class_name(kind).removeprefix("builtins:")


def members_of(error: BaseException) -> tuple[BaseException, ...]:
    # By name, since Python 3.10 has groups only from a package.
    is_group = any(kind.__name__ == "BaseExceptionGroup" for kind in type(error).__mro__)
    return getattr(error, "exceptions", ()) if is_group else ()


class _Describer:
    def __init__(self) -> None:
        self._bytes, self._errors = _TOTAL_BYTES, _MOST_ERRORS  # that are left
        self._lossy = False

    def describe(self, error: BaseException) -> dict[str, Any]:
        self._errors -= 1
        kinds = [kind for kind in type(error).__mro__ if issubclass(kind, BaseException)]
        last = next(i for i, kind in enumerate(kinds) if kind.__module__ == "builtins")
        saved: dict[str, Any] = {"classes": [class_name(kind) for kind in kinds[: last + 1]]}
        saved["text"] = text_of(error)
        if members := members_of(error):
            saved["args"] = [clip(getattr(error, "message", ""), _TEXT_BYTES)]
            saved["members"] = [self.describe(members[0])]
            saved["members"] += [self.describe(each) for each in members[1:] if self._errors > 0]
            self._lossy |= len(saved["members"]) < len(members)
        elif (args := [self._argument(arg) for arg in error.args[:_MOST_ARGS]]) != [saved["text"]]:
            saved["args"] = args
            self._lossy |= len(args) < len(error.args)
        if fields := dict(self._fields(error)):
            saved["fields"] = fields
        if error.__cause__ is not None and self._errors > 0:
            saved["cause"] = self.describe(error.__cause__)
        if self._lossy:
            saved["lossy"] = True
        return saved

    def _argument(self, value: object) -> object:
        try:
            return self._small(value)
        except ValueError:
            self._lossy = True
            text = text_of(value) if self._bytes > _TEXT_BYTES else ""
            self._bytes -= len(text)
            return text

    def _fields(self, error: BaseException) -> Iterator[tuple[str, object]]:
        for name, value in {**dict(_slots(error)), **vars(error)}.items():
            try:
                yield name, self._small(value)
            except ValueError:
                self._lossy = True

    def _small(self, value: object) -> object:
        if isinstance(value, BaseException) and self._errors > 0:  # as the reason of a URLError
            return {"$class": "error", "value": self.describe(value)}
        try:
            written = nested.write(value, _is_harmless)
            size = len(json.dumps(written))
        except Exception as error:
            raise ValueError("it is not plain") from error
        if size > min(_VALUE_BYTES, self._bytes):
            raise ValueError("it is too large")
        self._bytes -= size + 16  # for its name
        self._lossy |= bool(zones.of(value))
        return written


def _is_harmless(kind: type) -> bool:
    """Report whether reading a value of this class runs no constructor of the application."""
    standard = kind.__module__.partition(".")[0] in sys.stdlib_module_names
    return issubclass(kind, enum.Enum) or standard and not issubclass(kind, BaseException)


def _slots(error: BaseException) -> Iterator[tuple[str, object]]:
    """Yield the attributes that are not in __dict__, such as the errno of an OSError."""
    for kind in type(error).__mro__:
        for name, slot in vars(kind).items():
            if isinstance(slot, types.MemberDescriptorType) and not name.startswith("__"):
                value = getattr(error, name, None)
                is_builtin = kind.__module__ == "builtins"
                if not is_builtin or value is not None and not members_of(error):
                    yield name, value


def _classes_named(name: str) -> list[type[BaseException]]:
    """Return the loaded classes with this name, the newest last. A function may define many."""
    with contextlib.suppress(TypeError):
        kind = nested.find_class(name if ":" in name else f"builtins:{name}")
        return [kind] if issubclass(kind, BaseException) else []
    found, waiting = {}, [BaseException]
    for kind in waiting:
        waiting += type.__subclasses__(kind)
        if kind.__qualname__ == name.rpartition(":")[2] and class_name(kind) == name:
            found[id(kind)] = kind
    return list(found.values())


def _instance(kind: type, args: list[Any], members: list[BaseException]) -> BaseException:
    if members:
        args.append(members)
    builtins: list[Any] = [each for each in kind.__mro__ if each.__module__ == "builtins"]
    for builtin in builtins:  # only the one that has the class's layout accepts it
        with contextlib.suppress(TypeError):
            error: BaseException = builtin.__new__(kind, *(args if members else ()))
            BaseException.__init__(error, *args)
            return error
    raise TypeError(f"can't copy a {kind.__name__}")


def _restore_fields(error: BaseException, saved: dict[str, Any]) -> bool:
    complete = True
    for name, written in saved.get("fields", {}).items():
        try:
            value, exact = _read(written)
            complete &= exact
            slot = getattr(type(error), name, None)
            if isinstance(slot, types.MemberDescriptorType):
                slot.__set__(error, value)
            else:
                vars(error)[name] = value
        except Exception:
            complete = False
    return complete


def _read(written: Any) -> tuple[Any, bool]:
    """Return an argument or a field, and whether it is exact."""
    if nested.names_class(written) and written["$class"] == "error":
        return rebuild(written["value"])
    return nested.read(written, _is_harmless), True


def text_of(value: object) -> str:
    try:
        return clip(str(value), _TEXT_BYTES)
    except Exception:
        return f"<{type(value).__name__}>"
