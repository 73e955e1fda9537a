"""Compares values more strictly than ==, for which True is 1 and all named tuples are alike."""

import dataclasses
from collections import abc
from collections.abc import Callable
from datetime import datetime
from typing import Any

from . import models

#: Reports whether two values of a model's field may differ. It gets the model's class and the name.
Excuse = Callable[[type, str, Any, Any], bool]


def difference(a: Any, b: Any, excuse: Excuse | None = None) -> str | None:
    """Return the path of the first difference, such as ".items[0]", or None if there is none."""
    if a is b:
        return None
    if (is_model := models.is_model(type(a))) or dataclasses.is_dataclass(a):
        if type(a) is not type(b):
            return ""
        ours, theirs = _fields(a), _fields(b)
        for name in ours:
            path = difference(ours[name], other := theirs.get(name), excuse)
            if path is not None and not (
                is_model and excuse and excuse(type(a), name, ours[name], other)
            ):
                return f".{name}{path}"
        return None if ours.keys() == theirs.keys() else ""
    if isinstance(a, bool) or isinstance(b, bool):
        return ""
    if isinstance(a, abc.Mapping) and isinstance(b, abc.Mapping):
        if a.keys() != b.keys():
            return ""
        for key in a:
            if (path := difference(a[key], b[key], excuse)) is not None:
                return f".{key}{path}"
        return None
    if isinstance(a, (list, tuple)) and related(type(a), type(b)) and len(a) == len(b):
        for index, (x, y) in enumerate(zip(a, b, strict=True)):
            if (path := difference(x, y, excuse)) is not None:
                return f"[{index}]{path}"
        return None
    if isinstance(a, datetime) and isinstance(b, datetime):  # == fails in a repeated hour
        return None if a.isoformat() == b.isoformat() else ""
    interchangeable = related(type(a), type(b)) or {type(a), type(b)} == {int, float}
    return None if interchangeable and (a == b or a != a and b != b) else ""


def related(a: type, b: type) -> bool:
    return issubclass(a, b) or issubclass(b, a)


def _fields(value: Any) -> dict[str, Any]:
    if models.is_model(type(value)):
        return models.values(value)
    return {field.name: getattr(value, field.name, None) for field in dataclasses.fields(value)}
