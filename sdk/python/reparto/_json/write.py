"""Writes a value as JSON, according to its class."""

import dataclasses
import enum
import itertools
import json
import math
import re
from collections import abc, deque
from collections.abc import Callable
from decimal import Decimal
from typing import Any

from .._text import quote, shorten, warn_once
from . import models
from .compare import clash, difference, differences, related
from .model_input import with_quoted_strings
from .outlines import outline_of
from .spelling import respelled
from .texts import text_of

# The end of a key that json may have made from a number, a bool or None.
_CONVERTED_KEY = re.compile(r'":(?:(?<=\d":)|(?<="true":)|(?<="false":)|(?<="null":))')
# Stands for a model. It is half of a surrogate pair, so no value that UTF-8 can encode has it.
_GAP = "\ud800"


class Lossy(ValueError):
    """JSON can be written for a value, but would lose a part of it."""


def encode(value: object) -> bytes:
    """Raise TypeError or ValueError for a value that JSON would not preserve."""
    encoder = _Encoder(_write_whole)
    try:
        text = encoder.encode(value)
        if not _CONVERTED_KEY.search(text):
            return encoder.with_models(text)
    except TypeError:
        pass  # it may be about a key, for which json does not call `default`
    return _Encoder(_write_whole).bytes_of(plain(value, keeps_models=True))


def encode_result(value: object) -> bytes:
    """Like `encode`, but only warn of a loss: a handler that has done its work must not fail."""
    try:
        return encode(value)
    except Lossy as error:
        warn_once(f"a result is sent although {error}")
        return _Encoder(_write).bytes_of(value)


class _Encoder(json.JSONEncoder):
    """Writes one value. Each model writes itself, and its JSON then replaces a `_GAP`."""

    def __init__(self, write_model: Callable[[Any], bytes]) -> None:
        super().__init__(separators=(",", ":"), ensure_ascii=False, allow_nan=False)
        self._write_model = write_model
        self._models: list[bytes] = []

    def default(self, value: Any) -> object:
        if not models.is_model(type(value)):
            return _simplify(value)
        self._models.append(self._write_model(value))
        return _GAP

    def bytes_of(self, value: object) -> bytes:
        return self.with_models(self.encode(value))

    def with_models(self, text: str) -> bytes:
        if not self._models:
            return text.encode()
        # If the value itself has such a string, one stays in the last part, and fails to encode.
        parts = [part.encode() for part in text.split(f'"{_GAP}"', len(self._models))]
        pairs = zip(parts, [*self._models, b""], strict=True)
        return respelled(b"".join(itertools.chain.from_iterable(pairs)))


def plain(value: Any, *, keeps_models: bool = False) -> Any:
    """Convert a value to the classes that json writes itself, with strings as keys."""
    if value is None or isinstance(value, (str, int, float)):
        return value
    if isinstance(value, (list, tuple)):
        return [plain(item, keeps_models=keeps_models) for item in value]
    if isinstance(value, dict):
        pairs = _with_text_keys(value).items()
        return {key: plain(item, keeps_models=keeps_models) for key, item in pairs}
    if models.is_model(type(value)):
        return value if keeps_models else json.loads(_write_whole(value))
    return plain(_simplify(value), keeps_models=keeps_models)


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
    return simple if isinstance(simple, str) else json.dumps(simple, allow_nan=False)


def _with_text_keys(mapping: abc.Mapping[Any, Any]) -> dict[str, Any]:
    result = {}
    for key, item in mapping.items():
        if (text := key_of(key)) in result:
            raise Lossy(f"two keys are both {quote(text)} in JSON: use keys of one type")
        result[text] = item
    return result


def _simplify(value: Any) -> object:
    kind = type(value)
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


def _write(model: Any) -> bytes:
    """Return what the model writes, unless the strings in its `Json` fields need quotes."""
    kind: Any = type(model)
    dumped, outline = models.dump(model), outline_of(kind)
    data = _json_of(kind, dumped)
    if not outline.has_json:
        return data
    quoted = _json_of(kind, with_quoted_strings(outline, dumped))
    is_better = quoted != data and _count_changes(model, quoted) < _count_changes(model, data)
    return quoted if is_better else data


def _json_of(kind: Any, dumped: object) -> bytes:
    return models.json_of(kind, dumped) if models.has_core(kind) else encode(dumped)


def _count_changes(model: Any, data: bytes) -> float:
    try:
        return len(list(differences(model, models.load(type(model), data))))
    except Exception:  # a validator may raise anything
        return math.inf


def _write_whole(model: Any) -> bytes:
    """Refuse a model that masks or rounds a field by accident: only its sender can notice that."""
    kind, data = type(model), _write(model)
    if not models.declared(kind):
        return data
    try:
        copy = models.load(kind, data)
    except Exception:  # a validator may raise anything
        return data  # it is for another class; a receiver with this one reports the error
    encoded = models.encoded_types(kind)
    changes = [
        (f"{kind.__name__}{shorten(path, 200)}", sent, read)
        for path, sent, read in differences(model, copy, models.has_own_form)
        if not isinstance(sent, encoded) and (_is_lost(sent, read) or not same_json(sent, read))
    ]
    if not changes or _is_normal_form(copy, model):
        return data
    stable = json.loads(_write(copy)) == json.loads(data)
    for place, sent, read in changes:
        if _is_lost(sent, read) or not stable and _is_misread(sent, read):
            raise Lossy(
                f"{place} would arrive changed, since the model's JSON does not preserve it: "
                "give the field another type or serializer, or send a dict"
            )
    field = re.match(r"[^.[]*\.?[^.[]*", changes[0][0])
    warn_once(f"{field and field[0]} changes if the receiver reads it with the same class")
    return data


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
