"""The constraints in `Annotated`: Pydantic's `Field`, and those of annotated-types and msgspec."""

import operator
import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

from .._text import quote, warn_once

_TESTS: dict[str, Callable[[Any, Any], object]] = {
    "gt": operator.gt,
    "ge": operator.ge,
    "lt": operator.lt,
    "le": operator.le,
    "multiple_of": lambda value, step: not Decimal(str(value)) % Decimal(str(step)),
    "min_length": lambda value, least: len(value) >= least,
    "max_length": lambda value, most: len(value) <= most,
    "min_items": lambda value, least: len(value) >= least,
    "max_items": lambda value, most: len(value) <= most,
    "pattern": lambda value, pattern: re.search(pattern, value),
    "regex": lambda value, pattern: re.match(pattern, value),
}
_LIBRARIES = "pydantic", "annotated_types", "msgspec"
# What needs Pydantic itself. Most change a value, which could make it meet the other constraints.
_UNCHECKED = (
    *("func", "tz", "max_digits", "decimal_places", "unique_items", "uuid_version", "path_type"),
    *("strip_whitespace", "to_lower", "to_upper", "encoder"),
)


@dataclass(frozen=True)
class Constraint:
    name: str
    bound: Any

    def check(self, value: Any) -> None:
        """Raise ValueError unless a value meets it. None, and a value of another type, do."""
        try:
            met = value is None or _TESTS[self.name](value, self.bound)
        except (TypeError, ArithmeticError):
            return
        if not met:
            raise ValueError(f"expected a value with {self.name}={quote(self.bound)}")


def constraints_in(notes: Iterable[Any]) -> list[Constraint]:
    """Return the constraints of one value. If one can't be checked, warn and return none."""
    found, complete = [], True
    for note in _flattened(notes):
        bounds = ((name, getattr(note, name, None)) for name in _TESTS)
        found += [Constraint(name, bound) for name, bound in bounds if bound is not None]
        unchecked = any(getattr(note, name, None) is not None for name in _UNCHECKED)
        if unchecked and "Serializer" not in type(note).__name__:
            warn_once(f"an annotation with {quote(note)} is not applied: put it into a model")
            complete = False
    return found if complete else []


def _flattened(notes: Iterable[Any]) -> Iterator[Any]:
    for note in notes:
        if any(kind.__module__.startswith(_LIBRARIES) for kind in type(note).__mro__):
            yield note
            yield from _flattened(getattr(note, "metadata", ()))
