"""Writes a value as JSON, according to its class."""

import dataclasses
import enum
import json
import math
import re
from collections import abc, deque
from decimal import Decimal
from typing import Any

from .._text import quote, shorten, warn_once
from . import models
from .compare import clash, difference, differences, related
from .model_input import with_quoted_strings
from .outlines import outline_of
from .texts import text_of

# The end of a key that json may have made from a number, a bool or None.
_CONVERTED_KEY = re.compile(r'":(?:(?<=\d":)|(?<="true":)|(?<="false":)|(?<="null":))')


class Lossy(ValueError):
    """JSON can be written for a value, but would lose a part of it."""


def encode(value: object) -> bytes:
    """Raise TypeError or ValueError for a value that JSON would not preserve."""
    try:
        text = _encoder.encode(value)
        if not _CONVERTED_KEY.search(text):
            return text.encode()
    except TypeError:
        pass  # it may be about a key, for which json does not call _simplify
    return _encoder.encode(plain(value)).encode()


def encode_result(value: object) -> bytes:
    """Like `encode`, but only warn of a loss: a handler that has done its work must not fail."""
    try:
        return encode(value)
    except Lossy as error:
        warn_once(f"a result is sent although {error}")
        return _lossy_encoder.encode(value).encode()


def plain(value: Any) -> Any:
    """Convert a value to the classes that json writes itself, with strings as keys."""
    if value is None or isinstance(value, (str, int, float)):
        return value
    if isinstance(value, (list, tuple)):
        return [plain(item) for item in value]
    if isinstance(value, dict):
        return {key: plain(item) for key, item in _with_text_keys(value).items()}
    return plain(_simplify(value))


def same_json(a: object, b: object) -> bool:
    """Report whether two values are written alike. Pydantic 2 writes Z for UTC."""
    try:
        return encode(a).replace(b'+00:00"', b'Z"') == encode(b).replace(b'+00:00"', b'Z"')
    except (TypeError, ValueError):
        return False


def key_of(key: object) -> str:
    simple = plain(key)
    if isinstance(simple, (list, dict)):
        raise TypeError(f"can't encode the key {quote(key)} as JSON: use a list of pairs")
    return simple if isinstance(simple, str) else _encoder.encode(simple)


def _with_text_keys(mapping: abc.Mapping[Any, Any]) -> dict[str, Any]:
    result = {}
    for key, item in mapping.items():
        if (text := key_of(key)) in result:
            raise Lossy(f"two keys are both {quote(text)} in JSON: use keys of one type")
        result[text] = item
    return result


def _simplify(value: Any) -> object:
    kind = type(value)
    if models.is_model(kind):
        return _dump_whole(value)
    if dataclasses.is_dataclass(kind):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(kind)}
    if isinstance(value, enum.Enum):
        return value.value
    if (text := text_of(value)) is not None:
        return text
    if isinstance(value, (abc.Set, deque)):
        return list(value)
    if isinstance(value, abc.Mapping):
        return _with_text_keys(value)
    raise TypeError(f"can't encode {kind.__name__} as JSON: convert it, or use a Codec")


def _simplify_with_loss(value: Any) -> object:
    return _dump(value) if models.is_model(type(value)) else _simplify(value)


def _dump(model: Any) -> object:
    """Return what the model writes, unless the strings in its `Json` fields need quotes."""
    kind: Any = type(model)
    dumped, outline = models.dump(model), outline_of(kind)
    if not outline.has_json:
        return dumped
    quoted = with_quoted_strings(outline, dumped)
    is_better = quoted != dumped and _count_changes(model, quoted) < _count_changes(model, dumped)
    return quoted if is_better else dumped


def _count_changes(model: Any, dumped: object) -> float:
    try:
        return len(list(differences(model, models.load(type(model), dumped))))
    except Exception:  # a validator may raise anything
        return math.inf


def _dump_whole(model: Any) -> object:
    """Refuse a model that masks or rounds a field by accident: only its sender can notice that."""
    kind, dumped = type(model), _dump(model)
    if not models.fields(kind):
        return dumped
    try:
        copy = models.load(kind, dumped)
    except Exception:  # a validator may raise anything
        return dumped  # it is for another class; a receiver with this one reports the error
    encoded = models.encoded_types(kind)
    changes = [
        (f"{kind.__name__}{shorten(path, 200)}", sent, read)
        for path, sent, read in differences(model, copy, models.has_own_form)
        if not isinstance(sent, encoded) and (_is_lost(sent, read) or not same_json(sent, read))
    ]
    if not changes or _is_normal_form(copy, model):
        return dumped
    stable = _dump(copy) == dumped
    for place, sent, read in changes:
        if _is_lost(sent, read) or not stable and _is_misread(sent, read):
            raise Lossy(
                f"{place} would arrive changed, since the model's JSON does not preserve it: "
                "give the field another type or serializer, or send a dict"
            )
    field = re.match(r"[^.[]*\.?[^.[]*", changes[0][0])
    warn_once(f"{field and field[0]} changes if the receiver reads it with the same class")
    return dumped


def _is_lost(sent: Any, read: Any) -> bool:
    """Report whether a change masks a secret, drops digits, or gives a value another class."""
    if hasattr(sent, "get_secret_value"):
        return True
    if isinstance(sent, (Decimal, int)) and type(read) in (float, Decimal):
        return Decimal(str(read)) != sent
    return clash(type(sent), type(read)) and not isinstance(read, str)


def _is_misread(sent: Any, read: Any) -> bool:
    """Report whether a value has become another one of another type, and not just plain JSON."""
    is_plain = type(read) in (str, float, list, dict)
    return not is_plain and not related(type(sent), type(read)) and bool(sent != read)


def _is_normal_form(copy: Any, model: Any) -> bool:
    """Report whether `copy` is what validation makes of `model`, and then leaves as it is."""
    try:
        forms = models.revalidated(model), models.revalidated(copy)
    except Exception:
        return False
    return all(difference(form, copy, models.has_own_form) is None for form in forms)


_FORMAT: dict[str, Any] = {"separators": (",", ":"), "ensure_ascii": False, "allow_nan": False}
_encoder = json.JSONEncoder(default=_simplify, **_FORMAT)
_lossy_encoder = json.JSONEncoder(default=_simplify_with_loss, **_FORMAT)
