"""Compares values more strictly than ==, for which True is 1 and all named tuples are alike."""

import dataclasses
import enum
from collections import abc, deque
from collections.abc import Callable, Iterator
from datetime import datetime
from typing import Any

from . import models

#: Reports whether a field may differ. It gets the class that has the field, and the field's name.
Excuse = Callable[[type, str], bool]

_COLLECTIONS = list, tuple, deque, abc.Set
# Between values of exactly these classes, == is as strict as `differences`.
_SCALARS = frozenset([type(None), int, float, str])


def difference(a: Any, b: Any, excuse: Excuse | None = None) -> str | None:
    """Return the path of the first difference, such as ".items[0]", or None if there is none."""
    return next((path for path, _, _ in differences(a, b, excuse)), None)


def differences(
    a: Any, b: Any, excuse: Excuse | None = None, path: str = ""
) -> Iterator[tuple[str, Any, Any]]:
    """Yield the path and the two values of each difference, also within containers that differ.

    A model's own == is not enough: it may compare only an ID, and takes the members of two enums
    for equal if their numbers are.
    """
    if _is_same(a, b):
        return
    ours, theirs = _by_name(a), _by_name(b)
    if ours is not None and theirs is not None:
        is_record = not isinstance(a, abc.Mapping)
        alike = type(a) is type(b) or not is_record and isinstance(b, abc.Mapping)
        if not alike or ours.keys() != theirs.keys():
            yield path, a, b
        in_order = len(ours) == len(theirs) and ours.keys() != theirs.keys()
        for key, other in zip(ours, theirs if in_order else ours, strict=True):
            if other not in theirs or key is other and _is_same(ours[key], theirs[other]):
                continue
            if not (is_record and excuse and excuse(type(a), key)):
                yield from differences(key, other, excuse, path)
                yield from differences(ours[key], theirs[other], excuse, f"{path}.{key}")
    elif isinstance(a, _COLLECTIONS) and isinstance(b, _COLLECTIONS) and len(a) == len(b):
        if not related(type(a), type(b)):
            yield path, a, b
        if not _same_members(a, b):
            for index, (x, y) in enumerate(zip(a, b, strict=True)):
                yield from differences(x, y, excuse, f"{path}[{index}]")
    elif not _equal(a, b):
        yield path, a, b


def _is_same(a: Any, b: Any) -> bool:
    """Report whether two values are identical, or equal scalars or lists of those."""
    if type(a) is list and type(b) is list:
        return _SCALARS.issuperset(map(type, a)) and _SCALARS.issuperset(map(type, b)) and a == b
    return a is b or type(a) in _SCALARS and type(b) in _SCALARS and a == b


def related(a: type, b: type) -> bool:
    return issubclass(a, b) or issubclass(b, a)


def clash(a: type, b: type) -> bool:
    """Report whether JSON means something else in one class than in the other.

    That holds for two classes of the program's own, and for bytes, whose base64 is not their text.
    A list and a tuple, or a dict and a dataclass, are two forms of the same data.
    """
    if issubclass(a, (bytes, bytearray)) != issubclass(b, (bytes, bytearray)):
        return True
    return a is not b and _is_own(a) and _is_own(b)


def _is_own(kind: type) -> bool:
    return _is_record(kind) or issubclass(kind, enum.Enum) or hasattr(kind, "_fields")


def _is_record(kind: type) -> bool:
    return models.is_model(kind) or dataclasses.is_dataclass(kind)


def _by_name(value: Any) -> abc.Mapping[Any, Any] | None:
    if models.is_model(type(value)):
        return models.values(value)
    if dataclasses.is_dataclass(type(value)):
        return {field.name: getattr(value, field.name, None) for field in dataclasses.fields(value)}
    return value if isinstance(value, abc.Mapping) else None


def _same_members(a: Any, b: Any) -> bool:
    """Report whether one of two collections is a set, and has the items of the other."""
    try:
        unordered = isinstance(a, abc.Set) or isinstance(b, abc.Set)
        return unordered and {(type(x), x) for x in a} == {(type(x), x) for x in b}
    except TypeError:  # an item has no hash
        return False


def _equal(a: Any, b: Any) -> bool:
    if isinstance(a, bool) or isinstance(b, bool):
        return False  # equal ones are identical
    if isinstance(a, datetime) and isinstance(b, datetime):  # == fails in a repeated hour
        return a.isoformat() == b.isoformat()
    interchangeable = related(type(a), type(b)) or {type(a), type(b)} == {int, float}
    return interchangeable and bool(a == b or a != a and b != b)
