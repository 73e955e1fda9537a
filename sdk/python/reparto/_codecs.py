"""Converts between values and the bytes of payloads and results."""

import contextlib
import functools
import io
import json
import types
from typing import (
    IO,
    Any,
    BinaryIO,
    Callable,
    Iterator,
    Literal,
    Protocol,
    TypeVar,
    Union,
    cast,
    get_args,
    get_origin,
)

from google.protobuf.message import Message

from . import _json
from ._json_string import JsonString, of_result

T = TypeVar("T")

#: A payload or a result, in memory or in a file.
Content = Union[bytes, IO[bytes]]

_BYTES_IO = IO[bytes]


class Codec(Protocol[T]):
    """A format of your own: any object or module with these two functions, such as `msgpack`."""

    def dumps(self, value: T, /) -> bytes:
        """Encode a value."""

    def loads(self, data: bytes, /) -> T:
        """Decode a value, or raise an exception if the bytes are invalid."""


def is_file(annotation: object) -> bool:
    return annotation is BinaryIO or annotation == _BYTES_IO


def encode_result(value: object) -> Content:
    """Like `encode`, but it returns a `JsonString` for a value such as a UUID."""
    return encode(value, _result_as_json)


def _result_as_json(value: object) -> bytes:
    return of_result(_json.encode_result(value), True)


def decode_result(kind: Any, data: bytes) -> Any:
    """Decode a result, which is a `JsonString` if it has the mark."""
    if type(data) is JsonString:
        return decoder(kind, quoted=True)(bytes(data))
    return decoder(kind)(data)


def encode(value: object, as_json: Callable[[object], bytes] = _json.encode) -> Content:
    """Encode a value according to its own type."""
    if type(value) is bytes or type(value) is JsonString:
        return value
    if isinstance(value, str):
        return value.encode()
    if value is None:
        return b""
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    if isinstance(value, Message):
        return bytes(value.SerializeToString())
    if isinstance(value, io.TextIOBase):
        raise TypeError('the file is open in text mode: open it with "rb"')
    if callable(getattr(value, "read", None)):
        return cast(IO[bytes], value)
    return as_json(value)


def decoder(kind: Any, *, quoted: bool = False) -> Callable[[bytes], Any]:
    """Return the decoder for an annotation or a Codec. Raise TypeError if there is none.

    `quoted` is for data that is known to be a JSON string.
    """
    if loads := getattr(kind, "loads", None):
        return cast(Callable[[bytes], Any], loads)
    quoted = quoted and any(_is_raw(each) and issubclass(each, str) for each in _members(kind))
    try:
        hash(kind)
    except TypeError:  # because of a note in Annotated
        return _checked_decoder.__wrapped__(kind, None, quoted)
    return _checked_decoder(kind, isinstance(kind, type) or repr(kind), quoted)


def needs_json(kind: Any) -> bool:
    """Report whether the decoder for an annotation or a Codec takes nothing but JSON."""
    if hasattr(kind, "loads") or hasattr(_json.unwrap(kind), "FromString") or is_file(kind):
        return False
    members = set(_members(kind)) - {type(None)}
    return bool(members) and not members & {Any, object} and not any(map(_is_raw, members))


@functools.lru_cache(maxsize=1024)
def _checked_decoder(annotation: Any, spelling: object, quoted: bool) -> Callable[[bytes], Any]:
    """`spelling` is for the cache: unions are equal whatever the order of their members."""
    decode, constraints = _decoder(annotation), _json.constraints_of(annotation)
    if quoted:
        decode = _json.decoder(_json.unwrap(annotation))
    if set(_members(annotation)) == {bytes, type(None)}:  # no shape reads its members
        for member in get_args(_json.unwrap(annotation)):
            constraints += _json.constraints_of(member)

    def checked(data: bytes) -> Any:
        value = decode(data)
        for constraint in constraints:
            constraint.check(value)
        return value

    return checked if constraints else decode


def _decoder(annotation: Any) -> Callable[[bytes], Any]:
    annotation = _json.unwrap(annotation)
    if annotation is bytes:
        return bytes
    if annotation is str:
        return bytes.decode
    if is_file(annotation):
        return io.BytesIO
    members = set(_members(annotation))
    optional = type(None) in members
    members.discard(type(None))
    if members & {Any, object}:
        return functools.partial(_json_or_text, _json.decoder(annotation))
    if not any(map(_is_raw, members)):
        return getattr(annotation, "FromString", None) or _json.decoder(annotation)
    if members in ({bytes}, {bytearray}):
        convert = members.pop()
        return lambda data: None if optional and not data else convert(data)
    if get_origin(annotation) is Literal and (read := _mixed_literal(annotation)):
        return read
    if not all(_is_raw(member) and issubclass(member, str) for member in members):
        raise TypeError(f"can't tell text from JSON in {annotation!r}: put it into a dataclass")
    check = _json.reader(annotation)
    return lambda data: None if optional and not data else check(data.decode())


def _mixed_literal(annotation: Any) -> Callable[[bytes], Any] | None:
    """Read texts beside other values, with or without quotes, if no two have the same bytes."""
    values = get_args(annotation)
    plain = {encode(value): value for value in values}
    if all(isinstance(value, str) for value in values) or len(plain) < len(values):
        return None
    quoted = _json.decoder(annotation)
    return lambda data: plain[data] if data in plain else quoted(data)


def _members(annotation: Any) -> Iterator[Any]:
    """Yield the classes that a value of this type may have."""
    annotation = _json.unwrap(annotation)
    origin = get_origin(annotation)
    if origin is Literal:
        yield from map(type, get_args(annotation))
    elif origin in (Union, types.UnionType):
        for member in get_args(annotation):
            yield from _members(member)
    else:
        yield origin or annotation


def _is_raw(kind: object) -> bool:
    """Report whether `encode` writes the values of a class without JSON's quotes."""
    return isinstance(kind, type) and issubclass(kind, (str, bytes, bytearray))


def _json_or_text(decode: Callable[[bytes], Any], data: bytes) -> Any:
    if data.strip() not in (b"NaN", b"Infinity", b"-Infinity"):  # only Python takes these for JSON
        with contextlib.suppress(json.JSONDecodeError, UnicodeDecodeError):
            return decode(data)
    return data.decode()
