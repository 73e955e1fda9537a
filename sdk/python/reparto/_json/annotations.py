"""Turns a type annotation into a shape."""

import collections
import contextlib
import dataclasses
import enum
import functools
import types
import typing
from collections import abc
from collections.abc import Iterable, Iterator
from typing import Any, TypeVar, get_args, get_origin

from .._text import quote
from . import models, shapes
from .constraints import Constraint, constraints_in
from .shapes import Shape
from .texts import PARSERS
from .unions import Union
from .write import encode, plain

_COLLECTIONS: dict[object, type] = {
    **{kind: kind for kind in (list, tuple, set, frozenset, collections.deque)},
    **dict.fromkeys([abc.Sequence, abc.MutableSequence, abc.Collection, abc.Iterable], list),
    **dict.fromkeys([abc.Set, abc.MutableSet], set),
}
_MAPPINGS: dict[object, type] = {
    **dict.fromkeys([dict, abc.Mapping, abc.MutableMapping], dict),
    collections.OrderedDict: collections.OrderedDict,
}
# By name, since typing_extensions has its own.
_QUALIFIERS = {"Annotated", "Final", "NotRequired", "ReadOnly", "Required"}


def shape_of(annotation: Any) -> Shape:
    """Raise TypeError for a type that JSON can't preserve."""
    builder = _Builder()
    shape = builder.build(annotation)
    for union in builder.unions:  # only now are the members of recursive ones complete
        union.warn()
    return shape


@functools.lru_cache(maxsize=1024)
def _shape_of_subclasses(kinds: tuple[type, ...]) -> Shape:
    if any(getattr(kind, "__parameters__", ()) for kind in kinds):
        raise TypeError("name it in a union, with its type arguments")
    return _Builder().build(typing.Union[kinds])


def unwrap(annotation: Any) -> Any:
    """Return the type behind Annotated, NewType, an alias, a type variable and the like."""
    return _unwrap(annotation, [])


def constraints_of(annotation: Any) -> list[Constraint]:
    """Return the constraints in what `unwrap` removes."""
    notes: list[Any] = []
    _unwrap(annotation, notes)
    return constraints_in(notes)


def _unwrap(annotation: Any, notes: list[Any]) -> Any:
    if annotation is None:
        return type(None)
    if _qualifier(annotation):
        notes += get_args(annotation)[1:]
        return _unwrap(get_args(annotation)[0], notes)
    if isinstance(annotation, TypeVar):
        return _unwrap(annotation.__bound__ or Any, notes)
    if hasattr(annotation, "__supertype__"):
        return _unwrap(annotation.__supertype__, notes)
    alias = get_origin(annotation) or annotation
    if type(alias).__name__ == "TypeAliasType":
        bindings = dict(zip(alias.__type_params__, get_args(annotation), strict=False))
        return _unwrap(_substitute(alias.__value__, bindings), notes)
    return annotation


class _Builder:
    def __init__(self) -> None:
        self.unions: list[Union] = []
        self._begun: dict[object, Shape] = {}  # a type may refer to itself

    def build(self, annotation: Any) -> Shape:
        shape, constraints = self._build(unwrap(annotation)), constraints_of(annotation)
        return shapes.Constrained(shape.kind, shape, constraints) if constraints else shape

    def _build(self, annotation: Any) -> Shape:
        kind, args = get_origin(annotation) or annotation, get_args(annotation)
        if shape := self._begun.get(_identity(annotation)) or _leaf(kind, args):
            return shape
        if kind in (typing.Union, types.UnionType):
            return self._union(annotation)
        if dataclasses.is_dataclass(kind) or hasattr(kind, "__required_keys__"):
            return self._record(annotation, kind)
        if isinstance(kind, type) and issubclass(kind, tuple) and hasattr(kind, "_fields"):
            return self._named_tuple(annotation, kind)
        if kind is tuple and args and args[-1] is not ...:
            return shapes.Row(tuple, [self.build(arg) for arg in args])
        if kind in _COLLECTIONS:
            return shapes.Items(_COLLECTIONS[kind], self.build(args[0] if args else Any))
        if kind in _MAPPINGS:
            key, item = args or (Any, Any)
            return shapes.Pairs(_MAPPINGS[kind], self._key(key), self.build(item))
        raise TypeError(f"can't decode {quote(annotation)} from JSON: use another type, or a Codec")

    def _key(self, annotation: Any) -> Shape:
        checked = self.build(annotation)
        shape = shapes.bare(checked)
        if isinstance(shape, shapes.Anything) or unwrap(annotation) is str:
            return shapes.Anything(str) if shape is checked else checked
        for member in map(shapes.bare, shape.members if isinstance(shape, Union) else [shape]):
            simple = isinstance(member, (shapes.Text, shapes.Choice, shapes.Flags))
            if not simple and not (isinstance(member, shapes.Scalar) and member.kind is not str):
                raise TypeError(f"can't decode keys of {quote(annotation)}: use a list of pairs")
        return shapes.Key(shape.kind, checked)

    def _union(self, annotation: Any) -> Shape:
        union = self._begun[_identity(annotation)] = Union(object)
        self.unions.append(union)
        for arg in get_args(annotation):
            if unwrap(arg) is type(None):
                union.optional = True
            else:
                union.members.append(self.build(arg))
        return union

    def _record(self, annotation: Any, kind: Any) -> Shape:
        is_dict = not dataclasses.is_dataclass(kind)
        record = shapes.Record(dict if is_dict else kind, _shape_of_subclasses)
        self._begun[_identity(annotation)], record.aliases = record, models.sole_aliases(kind)
        hints = _hints(annotation)
        if is_dict:
            record.fields.update((key, self.build(hint)) for key, hint in hints.items())
            record.required.update(_required_keys(kind, hints))
            return record
        for field in dataclasses.fields(kind):
            if field.init:
                record.fields[field.name] = self.build(hints[field.name])
                if field.default is field.default_factory:  # both are MISSING
                    record.required.add(field.name)
                continue
            begun = dict(self._begun)
            try:
                record.fields[field.name] = self.build(hints[field.name])
                record.late.add(field.name)
            except TypeError:  # a lock, for example: the class makes it, and nobody can send it
                self._begun = begun
        return record

    def _named_tuple(self, annotation: Any, kind: Any) -> Shape:
        row = shapes.Row(kind, defaults=len(kind._field_defaults))
        self._begun[_identity(annotation)], hints = row, _hints(annotation)
        row.items.extend(self.build(hints.get(name, Any)) for name in kind._fields)
        return row


def _identity(annotation: Any) -> object:
    """Return a key for an annotation, which may have no hash because of Annotated."""
    try:
        hash(annotation)
        return annotation, repr(annotation)  # == ignores the order of a union
    except TypeError:
        return repr(annotation)


def _leaf(kind: Any, args: tuple[Any, ...]) -> Shape | None:
    if kind in (Any, object):
        return shapes.Anything(object)
    if kind in (str, int, float, bool, type(None)):
        return shapes.Scalar(kind)
    if kind in PARSERS:
        return shapes.Text(kind)
    if kind is typing.Literal:
        classes = set(map(type, args))
        return _choice(classes.pop() if len(classes) == 1 else object, args)
    if isinstance(kind, enum.EnumMeta):
        members: Any = kind.__members__
        return (
            shapes.Flags(kind) if issubclass(kind, enum.Flag) else _choice(kind, members.values())
        )
    if models.is_model(kind):
        return shapes.Model(kind, _shape_of_subclasses, models.fields(kind))
    return None


def _choice(kind: type, values: Iterable[Any]) -> Shape:
    members: dict[object, tuple[Any, Any]] = {}
    for value in values:
        try:
            encode(value)
        except (TypeError, ValueError):
            continue  # its sender gets that error
        form = plain(value)
        while isinstance(form, enum.Enum):
            form = form.value
        if members.setdefault(shapes.Choice.key(form), (form, value))[1] != value:
            raise TypeError(f"can't tell {quote(value)} from another value of its type in JSON")
    return shapes.Choice(kind, members)


def _qualifier(annotation: Any) -> str | None:
    origin = get_origin(annotation)
    name = getattr(origin, "__name__", None)
    return name if name in _QUALIFIERS and origin.__module__.startswith("typing") else None


def _required_keys(kind: Any, hints: dict[str, Any]) -> Iterator[str]:
    """Unlike __required_keys__, this sees Required and NotRequired in postponed annotations."""
    for key, hint in hints.items():
        required = key in kind.__required_keys__
        while qualifier := _qualifier(hint):
            required = {"Required": True, "NotRequired": False}.get(qualifier, required)
            hint = get_args(hint)[0]
        if required:
            yield key


def _hints(annotation: Any) -> dict[str, Any]:
    """Return the annotations of a class's fields, with its type arguments filled in."""
    kind = get_origin(annotation) or annotation
    hints = None
    with contextlib.suppress(NameError):
        hints = typing.get_type_hints(kind, include_extras=True)
    if hints is None:
        names = {each.__name__: each for each in (kind, *getattr(kind, "__type_params__", ()))}
        try:
            hints = typing.get_type_hints(kind, localns=names, include_extras=True)
        except NameError as error:
            remedy = "define or import it at the top of the module"
            raise TypeError(f"the fields of {kind.__name__}: {error}: {remedy}") from None
    bindings = _bindings(annotation)
    return {name: _substitute(hint, bindings.get(name, {})) for name, hint in hints.items()}


def _bindings(annotation: Any) -> dict[str, dict[Any, Any]]:
    """Return for each field the type arguments of the class that declares it."""
    kind = get_origin(annotation) or annotation
    own = dict(zip(getattr(kind, "__parameters__", ()), get_args(annotation), strict=False))
    found: dict[str, dict[Any, Any]] = {}
    for base in reversed(getattr(kind, "__dict__", {}).get("__orig_bases__", ())):
        if get_origin(base) is not typing.Generic:
            found |= _bindings(_substitute(base, own))
    if isinstance(kind, type) and "__orig_bases__" not in vars(kind):
        for base in reversed(kind.__bases__):
            found |= _bindings(base)
    declared = dict.fromkeys(getattr(kind, "__annotations__", ()), own)
    # A TypedDict lists the fields of its bases among its own.
    return declared | found if hasattr(kind, "__required_keys__") else found | declared


def _substitute(hint: Any, bindings: dict[Any, Any]) -> Any:
    if isinstance(hint, TypeVar):
        return bindings.get(hint, hint)
    if bindings and get_origin(hint) and (parameters := getattr(hint, "__parameters__", ())):
        return hint[tuple(bindings.get(each, each) for each in parameters)]
    return hint
