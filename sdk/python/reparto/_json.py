"""JSON that is checked against type annotations."""

import dataclasses
import enum
import functools
import json
import types
import typing
from collections import abc
from datetime import date, datetime
from decimal import Decimal
from typing import Any, Callable
from uuid import UUID

#: Checks and converts a parsed value. The text is the value's path, for error messages.
Converter = Callable[[Any, str], Any]

_FROM_TEXT: dict[object, Callable[[str], object]] = {
    datetime: lambda text: datetime.fromisoformat(text.replace("Z", "+00:00")),
    date: date.fromisoformat,
    Decimal: Decimal,
    UUID: UUID,
}


def _simplify(value: Any) -> object:
    if hasattr(value, "model_dump"):
        return value.model_dump(mode="json", by_alias=True)
    if hasattr(value, "parse_raw"):  # Pydantic 1
        return json.loads(value.json(by_alias=True))
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, date):
        return value.isoformat()
    if isinstance(value, (Decimal, UUID)):
        return str(value)
    if isinstance(value, abc.Set):
        return list(value)
    if isinstance(value, abc.Mapping):
        return dict(value)
    raise TypeError(f"can't encode {type(value).__name__} as JSON: convert it, or use a Codec")


_encoder = json.JSONEncoder(
    default=_simplify, separators=(",", ":"), ensure_ascii=False, allow_nan=False
)


def encode(value: object) -> bytes:
    return _encoder.encode(value).encode()


def decoder(annotation: Any) -> Callable[[bytes], Any]:
    """Return a function that raises ValueError for JSON of another type. No bytes mean null."""
    convert = _converter(annotation, {})
    return lambda data: convert(json.loads(data or b"null"), "$")


def _converter(annotation: Any, records: dict[type, Converter]) -> Converter:
    kind, args = typing.get_origin(annotation) or annotation, typing.get_args(annotation)
    if kind in (Any, object):
        return lambda value, path: value
    if kind in (str, int, float, bool, type(None)):
        return functools.partial(_expect, kind)
    if kind in _FROM_TEXT:
        return functools.partial(_parse, kind)
    if kind is typing.Literal:
        return functools.partial(_choice, {arg: arg for arg in args})
    if isinstance(kind, enum.EnumMeta):
        return functools.partial(_choice, {member.value: member for member in annotation})
    if hasattr(kind, "__supertype__"):  # NewType
        return _converter(kind.__supertype__, records)
    if hasattr(kind, "model_validate_json"):  # Pydantic 2
        return lambda value, path: annotation.model_validate_json(encode(value))
    if hasattr(kind, "parse_raw"):  # Pydantic 1
        return lambda value, path: annotation.parse_raw(encode(value))
    if dataclasses.is_dataclass(kind) or typing.is_typeddict(kind):
        return records.get(kind) or _record(kind, records)

    parts = [_converter(arg, records) for arg in args or [Any] if arg is not ...]
    if kind in (typing.Union, types.UnionType):
        return functools.partial(_union, parts)
    if kind is tuple and args and args[-1] is not ...:
        return functools.partial(_tuple, parts)
    if kind in (list, tuple, set, frozenset, abc.Sequence):
        collect = list if kind is abc.Sequence else kind
        return lambda value, path: collect(
            [parts[0](item, f"{path}[{i}]") for i, item in enumerate(_expect(list, value, path))]
        )
    if kind in (dict, abc.Mapping) and (not args or args[0] in (str, Any)):
        return lambda value, path: {
            key: parts[-1](item, f"{path}.{key}")
            for key, item in _expect(dict, value, path).items()
        }
    raise TypeError(f"can't decode {annotation!r} from JSON: use another type, or a Codec")


def _expect(kind: type, value: Any, path: str) -> Any:
    if type(value) is kind:
        return value
    if kind is float and type(value) is int:
        return float(value)
    raise ValueError(f"{path}: expected {kind.__name__}, got {type(value).__name__}")


def _parse(kind: type, value: Any, path: str) -> object:
    try:
        return _FROM_TEXT[kind](_expect(str, value, path))
    except (ValueError, ArithmeticError):
        raise ValueError(f"{path}: expected a {kind.__name__} as a string") from None


def _choice(choices: dict[object, object], value: Any, path: str) -> object:
    if isinstance(value, abc.Hashable) and value in choices:
        return choices[value]
    raise ValueError(f"{path}: expected one of {list(choices)}")


def _union(choices: list[Converter], value: Any, path: str) -> object:
    problems = []
    for convert in choices:
        try:
            return convert(value, path)
        except ValueError as error:
            problems.append(str(error))
    raise ValueError("; or ".join(problems))


def _tuple(parts: list[Converter], value: Any, path: str) -> object:
    if len(_expect(list, value, path)) != len(parts):
        raise ValueError(f"{path}: expected {len(parts)} items, got {len(value)}")
    return tuple(convert(value[i], f"{path}[{i}]") for i, convert in enumerate(parts))


def _record(kind: Any, records: dict[type, Converter]) -> Converter:
    """Convert to a dataclass or TypedDict. Ignore unknown keys, so that senders can add some."""
    hints = typing.get_type_hints(kind)
    if typing.is_typeddict(kind):
        required = kind.__required_keys__
    else:
        declared = [field for field in dataclasses.fields(kind) if field.init]
        hints = {field.name: hints[field.name] for field in declared}
        required = {f.name for f in declared if f.default is f.default_factory}  # both MISSING

    def convert(value: Any, path: str) -> object:
        if missing := required - _expect(dict, value, path).keys():
            raise ValueError(f"{path}: missing {', '.join(sorted(missing))}")
        return kind(**{k: fields[k](v, f"{path}.{k}") for k, v in value.items() if k in fields})

    records[kind] = convert  # first, since a field may refer to its own class
    fields = {name: _converter(hint, records) for name, hint in hints.items()}
    return convert
