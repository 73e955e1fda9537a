"""Finds the member of a union that has written some JSON.

Of members that fit equally well, the first is taken, unless they `clash`.
"""

import itertools
import logging
from dataclasses import dataclass, field
from pathlib import PurePath
from typing import Any

from . import models
from .compare import clash, differences, related
from .shapes import (
    IGNORED,
    REWRITTEN,
    Anything,
    Choice,
    Fit,
    Flags,
    Items,
    Mismatch,
    Model,
    OtherChoice,
    Pairs,
    Record,
    Row,
    Scalar,
    Shape,
    Text,
    bare,
)

log = logging.getLogger("reparto")


@dataclass(eq=False)
class Union(Shape):
    """`members` is without None, for which `optional` stands."""

    members: list[Shape] = field(default_factory=list)
    optional: bool = False

    def read(self, value: Any, fit: Fit | None) -> Any:
        if value is None and self.optional:
            return None
        if len(self.members) == 1:
            return self.members[0].read(value, fit)
        known, key = fit.known if fit else {}, (id(self), id(value))
        if not (found := known.get(key)):
            found = self._choose(value, known)
            if isinstance(value, (list, dict)):  # these live as long as `known` does
                known[key] = found
        if isinstance(found, Mismatch):
            raise found
        if fit:
            fit.loss += found[1]
        return found[0]

    def decode(self, data: bytes) -> Any:
        is_only_choice = len(self.members) == 1 and data.strip() != b"null"
        return self.members[0].decode(data) if is_only_choice else super().decode(data)

    def warn(self) -> None:
        """Log the members whose values will all be refused, or taken by a catch-all."""
        for a, b in itertools.combinations(self.members, 2):
            alike = _covers(a, b, set()) or _covers(b, a, set())
            if alike and _clash(a, b):
                log.warning("a value will be refused if it %s", _ambiguity(a, b))
            elif alike and _tolerance(b, a) and not related(a.kind, b.kind):
                message = "a value of %s will arrive as %s: change their order in the union"
                log.warning(message, _name(b), _name(a))

    def _choose(self, value: Any, known: dict[Any, Any]) -> tuple[Any, int] | Mismatch:
        """Return the value that is closest to the JSON, and its loss."""
        found: dict[Shape, tuple[Any, int]] = {}
        problems: dict[Shape, Mismatch] = {}
        for member in self.members:
            if any(loss < _tolerance(earlier, member) for earlier, (_, loss) in found.items()):
                continue
            try:
                found[member] = member.read(value, fit := Fit(known)), fit.loss
            except Mismatch as error:
                problems[member] = error
        if not found:
            texts = (f"{e.path}: {e.problem}".removeprefix(": ") for e in problems.values())
            parts = dict.fromkeys(e.redacted.removeprefix(": ") for e in problems.values())
            return Mismatch("; or ".join(dict.fromkeys(texts)), redacted=": " + "; or ".join(parts))
        closest = min(found, key=lambda member: found[member][1])
        best, least = found[closest]
        if least >= IGNORED and isinstance(value, dict):
            # An invalid Refund must not become a Charge by losing the key that is wrong.
            for member, problem in problems.items():
                if _has_keys(member, value) and not isinstance(problem, OtherChoice):
                    return problem
        for member, (other, loss) in found.items():
            changes = differences(best, other) if loss == least else ()
            if any(clash(type(ours), type(theirs)) for _, ours, theirs in changes):
                return Mismatch(f"the value {_ambiguity(closest, member)}")
        return best, least


def _tolerance(specific: Shape, general: Shape) -> int:
    """Return the loss below which `specific` wins over a catch-all, or 0 if `general` is none."""
    specific, general = bare(specific), bare(general)
    anything = isinstance(general, Anything)
    if isinstance(specific, (Record, Model)):
        mapping = isinstance(general, Pairs) and isinstance(general.key, Anything)
        return IGNORED if anything or mapping else 0
    if isinstance(specific, (Text, Choice, Flags)):
        takes_words = issubclass(specific.kind, (bytes, bytearray, PurePath))
        scalar = isinstance(general, Scalar) and general.kind in (str, int)
        return REWRITTEN if (anything or scalar) and not takes_words else 0
    if isinstance(specific, (Items, Pairs)) and isinstance(general, (Items, Pairs)):
        return _tolerance(specific.item, general.item) if specific.kind is general.kind else 0
    if isinstance(specific, Union):
        return min(_tolerance(member, general) for member in specific.members)
    return REWRITTEN if anything else 0


def _clash(a: Shape, b: Shape) -> bool:
    for _ in range(8):  # a type may contain itself
        if isinstance(a, (Items, Pairs)) and isinstance(b, (Items, Pairs)):
            a, b = a.item, b.item
    return clash(a.kind, b.kind)


def _ambiguity(first: Shape, second: Shape) -> str:
    remedy = "keep one of them, or use classes that differ in a Literal field"
    return f"may be {_name(first)} or {_name(second)}: {remedy}"


def _name(shape: Shape) -> str:
    if isinstance(shape, (Items, Pairs)) and shape.item.kind is not object:
        return f"{shape.kind.__name__} of {shape.item.kind.__name__}"
    return str(shape.kind.__name__)


def _has_keys(shape: Shape, value: dict[str, Any]) -> bool:
    if isinstance(shape, Record):
        return shape.required <= value.keys() <= shape.fields.keys()
    return isinstance(shape, Model) and value.keys() == shape.fields.keys()


def _covers(a: Shape, b: Shape, seen: set[tuple[Shape, Shape]]) -> bool:
    """Report whether `a` could have written all JSON that `b` writes. In doubt, return False."""
    if a is b or isinstance(a, Anything) or (a, b) in seen:
        return True
    if models.has_checks(a.kind):
        return False

    def covers(x: Shape, y: Shape) -> bool:
        return _covers(x, y, seen | {(a, b)})

    if isinstance(b, Union):
        takes_none = isinstance(a, Union) and a.optional
        return takes_none >= b.optional and all(covers(a, member) for member in b.members)
    if isinstance(a, Union):
        return any(covers(member, b) for member in a.members)
    if isinstance(a, Scalar) and isinstance(b, Choice):
        return all(type(form) is a.kind for form, _ in b.members.values())
    if isinstance(a, Scalar):
        return a.kind is (str if isinstance(b, Text) else int if isinstance(b, Flags) else b.kind)
    if isinstance(a, Choice) and isinstance(b, Choice):
        return b.members.keys() <= a.members.keys()
    if isinstance(a, Items) and isinstance(b, (Items, Row)):
        return all(covers(a.item, item) for item in (b.items if isinstance(b, Row) else [b.item]))
    if isinstance(a, Row) and isinstance(b, Row):
        return len(a.items) == len(b.items) and all(map(covers, a.items, b.items))
    if isinstance(a, Pairs) and isinstance(b, Pairs):
        return covers(a.key, b.key) and covers(a.item, b.item)
    if isinstance(a, Pairs) and isinstance(b, Record) and isinstance(a.key, Anything):
        return all(covers(a.item, item) for item in b.fields.values())
    if isinstance(a, Pairs) and isinstance(b, Model):
        return isinstance(a.key, Anything) and isinstance(a.item, Anything)
    if isinstance(a, Record) and isinstance(b, Record) and a.fields.keys() == b.fields.keys():
        return all(covers(a.fields[key], item) for key, item in b.fields.items())
    if isinstance(a, Model) and isinstance(b, Model):
        return bool(a.fields) and a.fields == b.fields
    return isinstance(a, (Text, Flags)) and a.kind is b.kind
