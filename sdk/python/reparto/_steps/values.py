"""Encodes the values of steps and checkpoints.

A value is JSON, unless its type is a Codec or a protobuf message. If no type is declared, one of
another class than JSON's own is saved as {"$class": "uuid:UUID", "value": ...}. Tasks keep their
values across deployments, so this format may be extended but never changed.
"""

import contextlib
import functools
import inspect
import json
import sys
import types
import typing
from collections.abc import Callable
from typing import Any

from .. import _json
from .._errors import Fail
from .._function import DECLARED
from .._json import models
from .._json.compare import differences
from .._text import quote, shorten

_PLAIN = type(None), bool, int, float, str, list, dict


def kind_of(returns: Any, function: Any = None) -> Any:
    """Return `returns`, or the function's annotation, or Any. Raise TypeError for an unfit type."""
    if returns is not DECLARED:
        if not _own_decoder(returns):
            _reader(returns)
        return returns
    while isinstance(function, functools.partial):
        function = function.func
    with contextlib.suppress(AttributeError, KeyError, NameError, TypeError):
        holder: Any = types.SimpleNamespace(
            __annotations__={"value": function.__annotations__["return"]}
        )
        names = inspect.unwrap(function).__globals__
        return kind_of(typing.get_type_hints(holder, names, include_extras=True)["value"])
    return Any


def encode(name: str, value: Any, kind: Any) -> bytes:
    """Raise Fail unless `decode` would return the same value."""
    try:
        if loads := _own_decoder(kind):
            data = kind.dumps(value) if hasattr(kind, "dumps") else value.SerializeToString()
            loads(data)
            return data.encode() if isinstance(data, str) else bytes(data)
        if kind is Any and type(value) not in _PLAIN or _names_class(value):
            own = f"{type(value).__module__}:{type(value).__qualname__}"
            named = {"$class": own.replace("__mp_main__:", "__main__:"), "value": value}
            with contextlib.suppress(TypeError, ValueError):  # it may still be a kind of dict
                return _checked(_json.encode(named), value, kind)
        return _checked(_json.encode(value), value, kind)
    except Exception as error:
        raise invalid(f"can't save the value of {quote(name)}", error) from None


def decode(name: str, data: bytes, kind: Any) -> Any:
    try:
        return loads(data) if (loads := _own_decoder(kind)) else _read(data, kind)
    except Exception as error:
        raise invalid(f"the saved value of {quote(name)} does not fit its type", error) from None


def invalid(what: str, why: object) -> Fail:
    return Fail(f"{what}: {shorten(str(why))}", reason="STEP_VALUE_INVALID")


def _checked(data: bytes, value: object, kind: Any) -> bytes:
    for path, sent, read in differences(value, _read(data, kind), models.has_own_form):
        raise ValueError(
            f"the {type(sent).__name__} at ${path} would come back changed, as "
            f"{type(read).__name__}: pass the value's type as returns="
        )
    return data


def _read(data: bytes, kind: Any) -> Any:
    value = json.loads(data or b"null")
    if _names_class(value):
        kind, value = _find_class(value["$class"]) if kind is Any else kind, value["value"]
    return value if kind is Any else _reader(kind)(value)


def _names_class(value: object) -> bool:
    return isinstance(value, dict) and value.keys() == {"$class", "value"}


def _find_class(name: str) -> type:
    """Stored data must not make a worker import anything."""
    module, _, path = name.partition(":")
    found: object = sys.modules.get(module)
    for part in path.split("."):
        found = getattr(found, "__dict__", {}).get(part)
    if not isinstance(found, type):
        raise TypeError(f"its class {name} is not imported: pass the type as returns=")
    return found


def _own_decoder(kind: Any) -> Callable[[bytes], Any] | None:
    return getattr(kind, "loads", None) or getattr(kind, "FromString", None)


def _reader(kind: Any) -> Callable[[Any], Any]:
    try:
        return _cached_reader(kind, repr(kind))
    except TypeError:  # it may have no hash
        return _json.reader(kind)


@functools.lru_cache(maxsize=1024)
def _cached_reader(kind: Any, spelling: str) -> Callable[[Any], Any]:
    return _json.reader(kind)
