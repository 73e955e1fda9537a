"""Shapes check parsed JSON, and convert it to the values of one annotation."""

from __future__ import annotations

import abc
import dataclasses
import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any

from .._text import quote, shorten, warn_once
from . import models
from .compare import difference
from .constraints import Constraint
from .texts import PARSERS, is_timestamp, text_of
from .write import key_of, same_json

#: The loss for a text that its class writes otherwise. Conversions and defaults count 1.
REWRITTEN = 1 << 32
#: The loss for a key that is ignored.
IGNORED = 1 << 64


class Mismatch(ValueError):
    """The JSON at `path` is not of the expected type.

    `redacted` has the path and the problem without any of the JSON's data, for logs.
    """

    def __init__(self, problem: str, path: str = "", *, redacted: str = "") -> None:
        self.problem, self.path = shorten(problem), shorten(path, 200)
        self.redacted = shorten(redacted or f"{self.path}: {self.problem}")
        super().__init__(self.problem, self.path)

    def __str__(self) -> str:
        return f"${self.path}: {self.problem}"

    def within(self, step: str, *, is_data: bool = False) -> Mismatch:
        redacted = (".*" if is_data else step) + self.redacted
        return type(self)(self.problem, step + self.path, redacted=redacted)


class OtherChoice(Mismatch):
    """The JSON is none of the values of a Literal or an enum."""


@dataclass
class Fit:
    """Measures how much JSON differs from what a member of a union would have written.

    Attributes:
        known: What inner unions have found. Without it, nesting would take exponential time.
    """

    known: dict[tuple[int, int], tuple[Any, int] | Mismatch]
    loss: int = 0


@dataclass(eq=False)
class Shape(abc.ABC):
    """`kind` is the class of the values that `read` returns."""

    kind: Any

    @abc.abstractmethod
    def read(self, value: Any, fit: Fit | None) -> Any:
        """Convert parsed JSON, or raise Mismatch. `fit` is None outside a union."""

    def decode(self, data: bytes) -> Any:
        """Like `read`, for JSON that is not parsed."""
        return self.read(json.loads(data), None)


class Anything(Shape):
    def read(self, value: Any, fit: Fit | None) -> Any:
        return value


class Scalar(Shape):
    def read(self, value: Any, fit: Fit | None) -> Any:
        if type(value) is self.kind:
            return value
        if self.kind is not float or type(value) is not int:
            raise _expected(self.kind, value)
        if fit:
            fit.loss += 1
        # An int that no float equals stays an int, as the annotation allows.
        return float(value) if value.bit_length() < 1024 and float(value) == value else value


class Text(Shape):
    def read(self, value: Any, fit: Fit | None) -> Any:
        try:
            result = PARSERS[self.kind](_expect(str, value))
        except (ValueError, ArithmeticError):
            form = "in base64" if self.kind in (bytes, bytearray) else "as a string"
            raise Mismatch(f"expected a {self.kind.__name__} {form}") from None
        if fit and text_of(result) != value:
            fit.loss += 1 if is_timestamp(value) else REWRITTEN
        return result


@dataclass(eq=False)
class Choice(Shape):
    """A Literal or an enum. `members` has the JSON and the value of each, by `Choice.key`."""

    members: dict[object, tuple[Any, Any]]

    @staticmethod
    def key(value: Any) -> object:
        if isinstance(value, (bool, list, dict)):  # True would equal 1; the others have no hash
            return (json.dumps(value, sort_keys=True),)
        return value

    def read(self, value: Any, fit: Fit | None) -> Any:
        if not (member := self.members.get(self.key(value))):
            raise OtherChoice(f"expected one of {[form for form, _ in self.members.values()]}")
        if fit:
            fit.loss += type(member[0]) is not type(value)
        return member[1]


@dataclass(eq=False)
class Constrained(Shape):
    inner: Shape
    constraints: list[Constraint]

    def read(self, value: Any, fit: Fit | None) -> Any:
        result = self.inner.read(value, fit)
        for constraint in self.constraints:
            _build(constraint.check, result)
        return result


def bare(shape: Shape) -> Shape:
    return shape.inner if isinstance(shape, Constrained) else shape


class Flags(Shape):
    def read(self, value: Any, fit: Fit | None) -> Any:
        try:
            if (flags := self.kind(_expect(int, value))).value == value:
                return flags
        except (ValueError, TypeError):
            pass
        raise Mismatch(f"expected a combination of {self.kind.__name__} as a number")


@dataclass(eq=False)
class Items(Shape):
    """A collection of any length."""

    item: Shape

    def read(self, value: Any, fit: Fit | None) -> Any:
        read, items = self.item.read, []
        _expect(list, value)
        try:
            for item in value:
                items.append(read(item, fit))
        except Mismatch as error:
            raise error.within(f"[{len(items)}]") from None
        result = items if self.kind is list else _build(self.kind, items)
        if fit:
            fit.loss += len(items) - len(result)
        return result


@dataclass(eq=False)
class Row(Shape):
    """A tuple with a type for each item. A named one has `defaults` for its last items."""

    items: list[Shape] = field(default_factory=list)
    defaults: int = 0

    def read(self, value: Any, fit: Fit | None) -> Any:
        absent = len(self.items) - len(_expect(list, value))
        if not 0 <= absent <= self.defaults:
            raise Mismatch(f"expected {len(self.items)} items, got {len(value)}")
        items: list[Any] = []
        try:
            for shape, item in zip(self.items, value, strict=False):
                items.append(shape.read(item, fit))
        except Mismatch as error:
            raise error.within(f"[{len(items)}]") from None
        if fit:
            fit.loss += absent
        return tuple(items) if self.kind is tuple else _build(self.kind, *items)


@dataclass(eq=False)
class Key(Shape):
    """A key that is not a string. A number, a bool or None is JSON inside the key's text."""

    inner: Shape

    def read(self, value: Any, fit: Fit | None) -> Any:
        forms, found, problem = [value], [], None
        try:
            if key_of(parsed := json.loads(value)) == value:
                forms.append(parsed)
        except (ValueError, TypeError):
            pass
        for form in forms:
            try:
                found.append(self.inner.read(form, fit))
            except Mismatch as error:
                problem = error.problem
        if len(found) != 1:
            why = "it may be text or not" if found else problem
            raise Mismatch(f"invalid key: {why}", redacted=": invalid key")
        return found[0]


@dataclass(eq=False)
class Pairs(Shape):
    """A mapping."""

    key: Shape
    item: Shape

    def read(self, value: Any, fit: Fit | None) -> Any:
        read_key, read, result = self.key.read, self.item.read, self.kind()
        for key, item in _expect(dict, value).items():
            try:
                result[read_key(key, fit)] = read(item, fit)
            except Mismatch as error:
                raise error.within(f".{key}", is_data=True) from None
        if len(result) != len(value):
            raise Mismatch("two keys have the same value")
        return result


@dataclass(eq=False)
class Extensible(Shape):
    """A class whose values may be of a subclass. `shape_of` builds the shape for some of those."""

    shape_of: Callable[[tuple[type, ...]], Shape]

    def read_subclass(self, value: dict[str, Any], fit: Fit | None) -> Any:
        """Read the known subclass that writes exactly these keys. Return None if there is none."""
        if self.kind is dict or not (found := tuple(_subclasses(self.kind, set(value)))):
            return None
        try:
            result = self.shape_of(found).read(value, own := fit and Fit(fit.known))
        except (TypeError, Mismatch):
            names = " or ".join(each.__name__ for each in found)
            warn_once(
                f"a value with the fields of {names} arrives as {self.kind.__name__}, without the "
                "further ones: it is invalid, fits several subclasses, or needs type arguments"
            )
            return None
        if fit and own:
            fit.loss += own.loss
        return result


@dataclass(eq=False)
class Record(Extensible):
    """A dataclass or a TypedDict. It ignores unknown keys, so that senders can add some.

    Attributes:
        late: The fields that are no arguments of the constructor.
        aliases: The alias of each field that the constructor may ignore under its name.
    """

    fields: dict[str, Shape] = field(default_factory=dict)
    required: set[str] = field(default_factory=set)
    late: set[str] = field(default_factory=set)
    aliases: dict[str, str] = field(default_factory=dict)

    def read(self, value: Any, fit: Fit | None) -> Any:
        if missing := self.required - _expect(dict, value).keys():
            raise Mismatch(f"missing {', '.join(sorted(missing))}")
        fields, late, found = self.fields, self.late, {}
        if not value.keys() <= fields.keys():
            if (extended := self.read_subclass(value, fit)) is not None:
                return extended
        for key, item in value.items():
            if key in fields and key not in late:
                try:
                    found[key] = fields[key].read(item, fit)
                except Mismatch as error:
                    raise error.within(f".{key}") from None
        if fit:
            known = len(value.keys() & fields.keys())
            fit.loss += IGNORED * (len(value) - known)
            fit.loss += 0 if self.kind is dict else len(fields) - known
        if self.kind is dict:
            return found
        result = _build(self.kind, **found)
        for key in late:
            if key in value:
                self._set_late(result, key, value[key], fit)
        for key, alias in self.aliases.items():
            lost = key in found and difference(found[key], getattr(result, key)) is not None
            if lost or alias in value and alias not in fields:
                raise Mismatch(
                    "a dataclass loses a field with an alias: use a BaseModel", f".{key}"
                )
        return result

    def _set_late(self, result: Any, key: str, item: Any, fit: Fit | None) -> None:
        """Keep what the class has computed itself, if that is what was sent."""
        if hasattr(result, key) and same_json(getattr(result, key), item):
            return
        try:
            object.__setattr__(result, key, self.fields[key].read(item, fit))  # it may be frozen
        except Mismatch as error:
            raise error.within(f".{key}") from None


@dataclass(eq=False)
class Model(Extensible):
    """A model of Pydantic. `fields` has the annotations by key."""

    fields: dict[str, Any]

    def read(self, value: Any, fit: Fit | None) -> Any:
        return self.decode(_build(models.json_of, self.kind, value), fit)

    def decode(self, data: bytes, fit: Fit | None = None) -> Any:
        try:
            result = models.load(self.kind, data)
        except (ValueError, TypeError) as error:
            keys_of(data)  # raises the error of json, as other shapes do, if the data is no JSON
            raise Mismatch(str(error), redacted=self._redact(error)) from None
        if self._has_keys_of_subclass(data, result):
            if (extended := self.read_subclass(json.loads(data), fit)) is not None:
                return extended
        if fit:
            fit.loss += _loss(json.loads(data), models.dump(result))
        return result

    def _has_keys_of_subclass(self, data: bytes, result: Any) -> bool:
        """Report whether `result` has lost keys of the JSON that a subclass would keep."""
        if not self.kind.__subclasses__():
            return False
        keys = set(keys_of(data))
        is_known = not keys <= self.fields.keys() and any(_subclasses(self.kind, keys))
        return is_known and not keys <= models.dump(result).keys()

    def _redact(self, error: Exception) -> str:
        """Describe Pydantic's first finding. Its location may have the keys of a mapping."""
        is_pydantic = type(error).__module__.startswith("pydantic")
        if not is_pydantic or not hasattr(error, "errors"):
            return f": {type(error).__name__} in {self.kind.__name__}"
        first = error.errors()[0]
        missing = first["loc"][-1:] if first["type"].endswith("missing") else ()
        known = {*self.fields, *missing}
        path = "".join(f".{part}" if part in known else ".*" for part in first["loc"])
        return f"{path}: {first['type']}"


def keys_of(data: bytes) -> list[str]:
    """Return the keys of a JSON object, also repeated ones. Any other value has none."""
    # Converting the floats would take most of the time.
    value = json.loads(data, object_pairs_hook=tuple, parse_float=len)
    return [key for key, _ in value] if isinstance(value, tuple) else []


def _loss(sent: Any, kept: Any) -> int:
    if isinstance(sent, dict) and isinstance(kept, dict):
        changes = sum(_loss(sent[key], kept[key]) if key in kept else IGNORED for key in sent)
        return changes + len(kept.keys() - sent.keys())
    if isinstance(sent, list) and isinstance(kept, list) and len(sent) == len(kept):
        return sum(map(_loss, sent, kept))
    return int(type(sent) is not type(kept) or sent != kept)


def _subclasses(kind: type, keys: set[str]) -> Iterator[type]:
    for subclass in kind.__subclasses__():
        if _keys(subclass) == keys != _keys(kind):
            yield subclass
        yield from _subclasses(subclass, keys)


def _keys(kind: type) -> set[str]:
    if models.is_model(kind):
        return {*models.fields(kind), *models.computed(kind)}
    return {each.name for each in dataclasses.fields(kind)}


def _build(kind: Any, /, *args: object, **named: object) -> Any:
    try:
        return kind(*args, **named)
    except (ValueError, TypeError) as error:
        redacted = f": its type rejects it with a {type(error).__name__}"
        raise Mismatch(str(error) or quote(error), redacted=redacted) from error


def _expect(kind: type, value: Any) -> Any:
    if type(value) is not kind:
        raise _expected(kind, value)
    return value


def _expected(kind: type, value: object) -> Mismatch:
    return Mismatch(f"expected {kind.__name__}, got {type(value).__name__}")
